"""Test the commit pipeline: ordering, timeouts, quorum loss and fencing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Commit
from tests.support.commit_pipeline import Pipeline, run
from tests.support.engine_world import until


async def errno(task: Awaitable[Any]) -> int:
    with pytest.raises(MySQLError) as caught:
        await task
    return caught.value.errno


def test_commits_become_visible_in_order_when_durable(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        tasks = [p.commit(str(n)) for n in range(3)]
        await until(lambda: p.volume.next == 3)
        assert p.visible == [] and p.finished == []
        p.volume.make_durable(2)
        assert [await tasks[0], await tasks[1]] == [1, 2]
        assert p.visible == [1, 2] and p.finished == ["0", "1"] and not tasks[2].done()
        p.volume.make_durable()
        assert await tasks[2] == 3

    run(tmp_path, work)


def test_an_older_vdl_changes_nothing(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        tasks = [p.commit(), p.commit()]
        await until(lambda: p.volume.next == 2)
        p.volume.make_durable(2)
        p.volume.make_durable(1)
        await asyncio.gather(*tasks)
        assert p.visible == [1, 2]

    run(tmp_path, work)


def test_timed_out_commit_may_still_succeed(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        assert await errno(p.commit("late")) == 1180
        assert p.finished == [], "its locks stay: it may yet commit"
        p.volume.make_durable()
        await until(lambda: p.finished == ["late"])
        assert p.visible == [1]

    run(tmp_path, work, timeout_s=0.05)


def test_without_a_quorum_nothing_is_written(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.log.writable_changed(False)
        assert await errno(p.commit("no")) == 1180
        assert p.volume.next == 0 and p.finished == ["no"]
        p.log.writable_changed(True)
        assert await p.commit() == 1

    run(tmp_path, work, timeout_s=0.05)


def test_commit_succeeds_if_the_quorum_returns_in_time(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.log.writable_changed(False)
        task = p.commit()
        await asyncio.sleep(0.01)
        p.log.writable_changed(True)
        assert await task == 1

    run(tmp_path, work)


@pytest.mark.parametrize("number", [1836, 1180, 1114])
def test_refused_commit_releases_its_locks(tmp_path: Path, number: int) -> None:
    async def work(p: Pipeline) -> None:
        if number == 1836:
            p.volume.log.fence()
        else:
            p.volume.refuse(is_full=number == 1114)
        assert await errno(p.commit("gone")) == number
        assert p.finished == ["gone"] and p.visible == []

    run(tmp_path, work, timeout_s=0.05)


def test_fencing_fails_commits_in_flight(tmp_path: Path) -> None:
    """Fencing fails every waiting client, releases every lock, and makes no further commit visible."""

    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        tasks = [p.commit("a"), p.commit("b")]
        await until(lambda: p.volume.next == 2)
        p.log.fenced()
        assert [await errno(t) for t in tasks] == [1836, 1836]
        assert p.finished == ["a", "b"]
        p.volume.make_durable()
        await asyncio.sleep(0.01)
        assert p.visible == []
        assert await errno(p.commit("c")) == 1836
        assert p.finished == ["a", "b", "c"]

    run(tmp_path, work)


def test_fencing_after_a_timeout_logs_no_exception(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        unseen: list[Any] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: unseen.append(context))
        p.volume.holding = True
        assert await errno(p.commit("a")) == 1180
        p.log.fenced()
        await asyncio.sleep(0.01)
        assert p.finished == ["a"] and unseen == []

    run(tmp_path, work, timeout_s=0.02)


def test_a_client_that_leaves_does_not_undo_its_commit(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        task = p.commit("gone")
        await until(lambda: p.volume.next == 1)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert p.finished == []
        p.volume.make_durable()
        await until(lambda: p.finished == ["gone"])
        assert p.visible == [1]

    run(tmp_path, work)


def test_fencing_fails_commits_not_yet_appended(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.refuse(is_full=False)
        task = p.commit("a")
        await asyncio.sleep(0)
        p.log.fenced()
        assert await errno(task) == 1836
        assert p.finished == ["a"] and p.volume.next == 0

    run(tmp_path, work)


def test_commit_that_cannot_be_encoded_blocks_no_other(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        with pytest.raises(OverflowError):
            await p.log.commit(Commit(counters={1: 1 << 64}))
        assert await p.commit() == 1

    run(tmp_path, work)


def test_refused_commit_of_a_single_session_is_reported_asynchronously(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        await p.commit()
        events: list[Any] = []
        p.volume.refuse(is_full=True)
        commit = Commit()
        p.log.submit(commit, lambda: events.append("free"), lambda error: events.append(error.errno))  # type: ignore
        assert events == []
        await p.log.settled()
        assert events == ["free", 1114]

    run(tmp_path, work)


def test_submitted_commit_releases_its_locks_before_notifying_its_client(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        events: list[Any] = []

        def submit(name: str) -> None:
            commit = Commit()
            p.log.submit(commit, lambda: events.append(f"free {name}"), lambda error: events.append((name, error)))

        def told_badly(error: Exception | None) -> None:
            raise ValueError("a client's fault")

        assert p.log.accepts_without_waiting
        submit("a")
        p.log.submit(Commit(), None, told_badly)
        submit("b")
        settled = asyncio.create_task(p.log.settled())
        await until(lambda: p.volume.next == 3)
        assert events == [] and not settled.done()
        p.volume.make_durable()
        await settled
        assert events == ["free a", ("a", None), "free b", ("b", None)] and p.visible == [1, 2, 3]
        events.clear()
        submit("c")
        p.log.fenced()
        assert events[0] == "free c" and events[1][1].errno == 1836
        assert not p.log.accepts_without_waiting

    run(tmp_path, work)


def test_timeout_of_a_submitted_commit_is_reported_once(tmp_path: Path) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        outcomes: list[Any] = []
        p.log.submit(Commit(), lambda: p.finished.append("late"), outcomes.append)
        await until(lambda: bool(outcomes))
        assert outcomes[0].errno == 1180 and p.finished == []
        p.volume.make_durable()
        await until(lambda: p.finished == ["late"])
        assert len(outcomes) == 1

    run(tmp_path, work, timeout_s=0.05)
