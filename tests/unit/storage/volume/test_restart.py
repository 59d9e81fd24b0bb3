"""Test the restart of a log at a seed's LSN, which may be below, at or above the log's end."""

from __future__ import annotations

import shutil
from contextlib import closing

import pytest

from aurora_mysql.errors import QuorumLostError
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.volume.restart import LogEnd, try_restart_log
from replicas.history import HistoryProof, RedoUnavailableError
from tests.unit.storage.volume.test_other_history import Zones
from tests.unit.storage.volume.test_volume import is_healthy, until

OLD_END = LogEnd(0, 9)


@pytest.fixture
def zones(tmp_path):
    with closing(Zones(tmp_path)) as made:
        made.write(4, 5)
        yield made


def restart(zones, lsn, replaced=OLD_END, time_us=77):
    return try_restart_log(zones.rig.root, "c", replaced, lsn, time_us, lambda: None)


def check_log(zones, lsn, payloads):
    """Check every copy alone, after a writer has repaired them all."""
    volume = zones.rig.open()
    until(lambda: is_healthy(volume))
    assert (volume.vdl, zones.reader.first_lsn()) == (lsn + len(payloads), lsn + 1)
    for copy in (LocalCopy(layout, "c") for layout in zones.rig.layout):
        assert [record.payload for record in copy.read(volume.history, lsn + 1, 1000)] == payloads
        assert list(copy.read(volume.history, 1, lsn)) == [] and not list(copy.path.glob("discarded-*"))
        assert copy.truncation_lsn() <= lsn + 1


@pytest.mark.parametrize("lsn", [2, 9, 50])
@pytest.mark.parametrize("is_zone_away", [False, True])
def test_only_the_new_records_are_left_on_every_copy(zones, lsn, is_zone_away):
    zones.rig.open().collect(8)
    zones.rig.volumes.pop().close()
    if is_zone_away:
        with zones.without(1):
            assert restart(zones, lsn)
            payloads = zones.write(3)
    else:
        assert restart(zones, lsn)
        payloads = zones.write(0, 3)
    check_log(zones, lsn, payloads + zones.write(9))


@pytest.mark.parametrize("stored", [1, 3])
@pytest.mark.parametrize("absent_zone", [0, 2])
def test_an_interrupted_restart_is_completed_by_the_next(zones, monkeypatch, stored, absent_zone):
    write_history = LocalCopy.write_history

    def fail_on_the_others(copy, history):
        if copy.id > stored:
            raise OSError("the process has ended")
        write_history(copy, history)

    with monkeypatch.context() as patch, pytest.raises(QuorumLostError):
        patch.setattr(LocalCopy, "write_history", fail_on_the_others)
        restart(zones, 5)
    with zones.without(absent_zone):
        assert restart(zones, 5)
    check_log(zones, 5, zones.write(2))


def test_a_log_that_has_grown_is_not_restarted(zones):
    before = zones.read()
    assert not restart(zones, 5, LogEnd(0, 8)) and zones.read() == before
    assert restart(zones, 5)
    payloads = zones.write(4)  # the log ends at the same LSN as the replaced one
    assert not restart(zones, 5)
    check_log(zones, 5, payloads)


def test_an_instance_of_the_earlier_log_is_refused_even_at_the_seeds_lsn(zones, tmp_path):
    (directory := tmp_path / "instance").mkdir()
    assert restart(zones, 9)
    proof = HistoryProof(directory, zones.reader)
    with pytest.raises(RedoUnavailableError):
        proof.prove(zones.reader.open_view(), 9, 76)
    proof.prove(zones.reader.open_view(), 9, 77)
    assert restart(zones, 9, LogEnd(proof.history.base_epoch, 9), time_us=0)
    for stale in (proof, HistoryProof(directory, zones.reader)):
        with pytest.raises(RedoUnavailableError):
            stale.prove(zones.reader.open_view(), 9, 77)
    shutil.rmtree(directory)
    HistoryProof(directory, zones.reader).prove(zones.reader.open_view(), 9, 78)
