"""Test a copy that joins a new writer only after that writer's first commits."""

from __future__ import annotations

import dataclasses
import threading
from contextlib import closing

from aurora_mysql.storage.copies.batch import build_batch
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.volume.copy_writer import CopyWriter
from tests.unit.storage.remote.test_remote_copy import FakeLink
from tests.unit.storage.volume.test_volume import OPTIONS, VolumeHarness, is_healthy, until, write


def test_records_of_an_incomplete_commit_do_not_count_for_their_successors(tmp_path, monkeypatch):
    may_join = threading.Event()
    bring_up = CopyWriter._bring_up

    def bring_up_late(writer):
        assert writer.id != 3 or may_join.wait(20)
        bring_up(writer)

    with closing(VolumeHarness(tmp_path)) as rig:
        old = rig.open()
        last_lsn = write(old, 2)
        until(lambda: all(writer.scl == last_lsn for writer in old.writers()))
        rig.volumes.pop().close()
        copy = RemoteCopy(rig.layout[2], rig.path(3).relative_to(tmp_path), "c", FakeLink(tmp_path), LOCAL_DISK)
        copy.begin(old.fence, old.history, last_lsn + 1, 4096)
        copy.append(old.fence, build_batch(old.epoch, last_lsn + 1, ((b"part", False),) * 2, last_lsn))

        monkeypatch.setattr(CopyWriter, "_bring_up", bring_up_late)
        volume = rig.open(dataclasses.replace(OPTIONS, scrub_bytes_per_s=0))
        assert write(volume, 3) == 5
        may_join.set()
        until(lambda: is_healthy(volume))
        assert list(LocalCopy(rig.layout[2], "c").read(volume.history, 1, 5)) == list(volume.read(1, 5))
