"""Test that a copy is formatted only for damage, and never while it has the last copy of a record."""

from __future__ import annotations

import dataclasses
import errno

import pytest

from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.remote.wire import UnreachableError
from aurora_mysql.storage.volume.reader import VolumeReader
from tests.unit.storage.volume.test_volume import OPTIONS, flip_bit, is_healthy, rig, states, until, write

__all__ = ["rig"]

NO_SCRUB = dataclasses.replace(OPTIONS, scrub_bytes_per_s=0)


def wait_for_scrubs(volume, count):
    rounds = volume.status().scrub.rounds
    until(lambda: volume.status().scrub.rounds > rounds + count)


def count_readable(rig, last_lsn):
    return sum(1 for _ in VolumeReader(rig.root, rig.layout, "c").read(1, last_lsn))


@pytest.mark.parametrize(
    ("error", "is_refilled"),
    [
        (OSError(errno.EMFILE, "Too many open files"), False),
        (UnreachableError("no answer"), False),
        (OSError(errno.EIO, "Input/output error"), True),
    ],
)
def test_only_a_bad_block_makes_a_failed_scrub_refill_the_copy(rig, monkeypatch, error, is_refilled):
    scrub = LocalCopy.scrub

    def failing(self, *arguments):
        if self.id == 3:
            raise error
        return scrub(self, *arguments)

    monkeypatch.setattr(LocalCopy, "scrub", failing)
    volume = rig.open()
    write(volume, 5)
    wait_for_scrubs(volume, 4)
    assert bool(volume.status().scrub.damaged) is is_refilled


@pytest.mark.parametrize("found_by", ["scrubber", "bring-up"])
def test_damaged_copy_keeps_a_record_that_all_others_have_lost(rig, caplog, found_by):
    volume = rig.open(NO_SCRUB)
    last_lsn = write(volume, 60, 1000)
    until(lambda: is_healthy(volume))
    rig.volumes.pop().close()
    for copy in range(2, 7):
        flip_bit(rig.segments(copy)[0], 300)
    flip_bit(*((rig.segments(1)[1], 300) if found_by == "scrubber" else (rig.path(1) / "fence", 9)))
    assert count_readable(rig, last_lsn) == last_lsn
    if found_by == "scrubber":
        volume = rig.open()
        until(lambda: is_healthy(volume))
        wait_for_scrubs(volume, 3)
    else:
        rig.open(NO_SCRUB)
        until(lambda: "no readable LSN 1" in caplog.text or "have no LSN 1" in caplog.text)
    assert count_readable(rig, last_lsn) == last_lsn


def test_last_full_copy_is_not_refilled_from_tail_copies(rig, caplog):
    volume = rig.open(dataclasses.replace(NO_SCRUB, tail_copies=True))
    last_lsn = write(volume, 60, 1000)
    until(lambda: is_healthy(volume))
    volume.collect(1, last_lsn)
    assert rig.first_lsn(2) > 1
    rig.board.add([rig.path(3), rig.path(5)], 100, 60)
    until(lambda: not any(writer.live for writer in volume.writers() if writer.id in (3, 5)))
    flip_bit(rig.path(1) / "fence", 9)
    until(lambda: "copy 1 is being refilled" in caplog.text or "copy 1 is kept" in caplog.text)
    assert states(volume)[1] != "ok" and "copy 1 is being refilled" not in caplog.text
    rig.board.clear()
    until(lambda: is_healthy(volume))
    assert rig.first_lsn(1) == 1
