"""Test that the commit timeout counts from the write quorum's last progress."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.storage.quorum.progress import CopyPosition, QuorumProgress
from tests.support.commit_pipeline import Pipeline, run
from tests.support.engine_world import until

TIMEOUT_S = 0.05


async def outlast_timeout(*tasks: asyncio.Task[int]) -> None:
    finished, _ = await asyncio.wait(tasks, timeout=6 * TIMEOUT_S)
    assert not finished


@pytest.mark.parametrize("max_queued_bytes", [1 << 20, 1])
def test_commits_wait_as_long_as_the_quorum_advances(tmp_path: Path, max_queued_bytes: int) -> None:
    async def work(p: Pipeline) -> None:
        volume = p.volume
        volume.holding = volume.is_advancing = True
        large = p.commit()
        await until(lambda: volume.next == 1)
        small = [p.commit(), p.commit()]
        await outlast_timeout(large, *small)
        volume.holding = False
        volume.make_durable()
        assert await asyncio.gather(large, *small) == [1, 2, 3]

    run(tmp_path, work, TIMEOUT_S, max_queued_bytes)


def test_each_client_learns_whether_its_commit_was_written_when_progress_stops(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        volume = p.volume
        volume.holding = volume.is_advancing = True
        written = p.commit()
        await until(lambda: volume.next == 1)
        blocked = p.commit()
        await outlast_timeout(written, blocked)
        volume.is_advancing = False
        with pytest.raises(MySQLError, match="commits when copies return"):
            await written
        with pytest.raises(MySQLError, match="nothing was committed"):
            await blocked
        volume.holding = False
        volume.make_durable()
        assert await p.commit() == 2

    run(tmp_path, work, TIMEOUT_S, max_queued_bytes=1)


def test_a_newer_writer_ends_blocked_commits(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        volume = p.volume
        volume.holding = volume.is_advancing = True
        volume.refuse(is_full=False)
        blocked = p.commit()
        await outlast_timeout(blocked)
        p.log.fenced()
        with pytest.raises(MySQLError) as raised:
            await blocked
        assert raised.value.errno == 1836

    run(tmp_path, work, TIMEOUT_S, max_queued_bytes=1)


def four_of_six(copies: Collection[int]) -> bool:
    return len(copies) >= 4


@pytest.mark.parametrize(
    ("changed", "complete_lsn", "has_advanced"),
    [
        ({}, 10, False),
        ({3: (10, 500)}, 10, False),
        ({3: (10, 500), 4: (10, 1)}, 10, True),
        ({3: (11, 0), 4: (11, 0)}, 11, True),
    ],
)
def test_progress_needs_a_quorum_of_copies(
    changed: dict[int, tuple[int, int]], complete_lsn: int, has_advanced: bool
) -> None:
    """Two local copies have the batch already; four remote ones are receiving it."""
    progress = QuorumProgress()
    before = {copy: CopyPosition(11 if copy < 3 else 10, 0) for copy in range(1, 7)}
    assert progress.has_advanced(before, complete_lsn=10, can_write=four_of_six)
    after = before | {copy: CopyPosition(*position) for copy, position in changed.items()}
    assert progress.has_advanced(after, complete_lsn=complete_lsn, can_write=four_of_six) == has_advanced
