"""Test which I/O the native log asks for, and how its threads perform it. tests/simulation covers its races."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import pytest

from aurora_mysql.core._native import LogFile, LogJob, VolumeLog
from aurora_mysql.errors import FencedError, QuorumLostError, StorageError
from aurora_mysql.storage.copies.batch import build_batch
from aurora_mysql.storage.copies.journal_format import decode_extents
from aurora_mysql.storage.copies.preallocation import NO_LSN
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.volume.local_writer import OpenSegment
from tests.unit.storage.volume.test_volume import until

FENCE = b"fence"
SEED = 7
COPIES = range(1, 7)
OPTIONS = VolumeOptions(max_queued_bytes=100, journal_round_s=3600.0, journal_after_batches=0)


def grant(log: VolumeLog, copy: int, file: LogFile, fence: LogFile, offset: int = 0) -> None:
    log.set_segment(copy, OpenSegment(file, fence, 1, SEED, offset, 1 << 30, NO_LSN, NO_LSN, 0.0))
    log.grant(copy)


def simulate_log(disks: str = "aaaaaa") -> VolumeLog:
    log = VolumeLog(1, 0, FENCE, OPTIONS, None, is_simulated=True)
    log.regroup([COPIES], 4)
    file = LogFile.simulate(0)
    journals = {disk: log.add_journal(file, SEED) for disk in sorted(set(disks)) if disks.count(disk) > 1}
    for copy, disk in zip(COPIES, disks, strict=True):
        log.join(copy, 0)
        grant(log, copy, file, file)
        if disk in journals:
            log.join_journal(copy, journals[disk], file)
    return log


def finish(log: VolumeLog, jobs: list[LogJob]) -> list[str]:
    """Let the jobs succeed, and return the kinds of their steps."""
    for job in jobs:
        log.finish_simulated_job(job, 0, [FENCE] * 6, False)
    return [kind for job in jobs for kind, *_ in job.list_steps()]


@pytest.mark.parametrize("disks", ["aaaaaa", "aabbcc", "aaaaab", "abcdef"])
@pytest.mark.parametrize("lost", [(), (1,)])
def test_commit_takes_one_sync_per_disk_and_no_python(disks: str, lost: tuple[int, ...]) -> None:
    log = simulate_log(disks)
    for copy in lost:
        log.withdraw(copy)
    log.take_notices(0.0)
    for lsn in range(1, 20):
        log.append_group([[b"row"]])
        kinds = finish(log, log.take_simulated_jobs())
        assert kinds.count("write_synced") == len(set(disks[len(lost) :])) and "sync" not in kinds
        assert log.vdl == lsn and not log.has_notices()


def test_commits_during_a_write_form_the_next_batch_and_a_lagging_disk_merges_batches() -> None:
    log = simulate_log("aabbcc")
    for _ in range(5):
        log.append_group([[b"row"]])
    hung, *others = log.take_simulated_jobs()
    finish(log, others)
    finish(log, log.take_simulated_jobs())
    assert (log.vdl, log.batches) == (5, 2)
    log.append_group([[b"row"]])
    finish(log, [hung])
    finish(log, log.take_simulated_jobs())
    assert [log.get_progress(copy).scl for copy in COPIES] == [6] * 6


def test_slow_path_check_is_requested_once_and_delays_commits_only_when_overdue() -> None:
    log = simulate_log()
    log.set_simulated_time(0.09)
    log.append_group([[b"row"]])
    write, *checks = log.take_simulated_jobs()
    finish(log, [write])
    log.set_simulated_time(0.11)
    log.append_group([[b"row"]])
    assert "check_path" not in finish(log, log.take_simulated_jobs())
    assert log.vdl == 1
    finish(log, checks)
    assert log.vdl == 2


def test_refused_commits_take_no_lsn() -> None:
    log = simulate_log()
    assert log.append_group([[bytes(60)], [bytes(60)], [b"small"]]) == [1]
    with pytest.raises(QuorumLostError):
        log.append_group([[bytes(60)]])
    log.set_writable(False, True)
    with pytest.raises(StorageError, match="is full"):
        log.append_group([[bytes(60)]])
    log.fence()
    with pytest.raises(FencedError):
        log.append_group([[b"small"]])
    finish(log, log.take_simulated_jobs())
    assert (log.last_lsn, log.vdl) == (1, 0)


def share(path: Path, content: bytes = b"") -> LogFile:
    """Close Python's descriptor at once, because the log has its own."""
    path.write_bytes(content)
    with closing(LOCAL_DISK.open(path, "write")) as file:
        return file.share(path)


def open_log(directory: Path, *, has_journal: bool, offset: int = 0) -> VolumeLog:
    """Return a log with two copies, both of which it needs."""
    log = VolumeLog(1, 0, FENCE, OPTIONS, None)
    log.regroup([[1, 2]], 2)
    file = share(directory / "journal", bytes(OPTIONS.journal_bytes))
    journal = log.add_journal(file, SEED)
    for copy in (1, 2):
        log.join(copy, 0)
        grant(log, copy, share(directory / f"segment-{copy}"), share(directory / f"fence-{copy}", FENCE), offset)
        if has_journal:
            log.join_journal(copy, journal, file)
    return log


@pytest.mark.parametrize("has_journal", [False, True])
def test_direct_and_cached_appends_are_contiguous(tmp_path: Path, has_journal: bool) -> None:
    expected = b""
    with closing(open_log(tmp_path, has_journal=has_journal)) as log:
        for size in (1, 100, 3812, 4035, 4096, 70_000, 300_000, 3):
            payload = os.urandom(size)
            (lsn,) = log.append_group([[payload]])
            until(lambda: log.vdl == log.last_lsn)
            expected += b"".join(build_batch(1, lsn, [(payload, True)], lsn - 1).encode(SEED))
            assert (tmp_path / "segment-2").read_bytes().rstrip(b"\0") == expected.rstrip(b"\0")
    extents = decode_extents((tmp_path / "journal").read_bytes(), SEED, 2).get((1, SEED), [])
    assert len(extents) == 2 * has_journal  # the largest batch bypasses the journal
    assert all(expected.startswith(data, offset) for offset, data in extents)


@pytest.mark.parametrize("has_journal", [False, True])
@pytest.mark.parametrize("fault", ["newer fence", "empty fence", "moved segment", "failed write"])
def test_anomaly_hands_the_copy_back_with_its_batch(tmp_path: Path, has_journal: bool, fault: str) -> None:
    with closing(open_log(tmp_path, has_journal=has_journal, offset=(fault == "failed write") << 63)) as log:
        if fault == "moved segment":
            (tmp_path / "segment-2").rename(tmp_path / "moved")
        elif fault != "failed write":
            (tmp_path / "fence-2").write_bytes(b"newer" if fault == "newer fence" else b"")
        log.append_group([[b"row"]])
        until(lambda: log.start_held_batch(2) is not None)
        assert log.vdl == 0 and 2 in log.take_notices(0.0).copies
    assert fault != "failed write" or not any((tmp_path / "journal").read_bytes())
