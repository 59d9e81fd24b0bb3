"""Test the commit pipeline: ordering, group commit, timeouts, quorum loss and fencing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from aurora_mysql.engine.commit_log import FULL_BATCH_COMMITS, CommitLog, InFlight
from aurora_mysql.errors import FencedError, MySQLError, QuorumLostError, StorageError
from aurora_mysql.redo.record import Commit, TableChange
from tests.support.engine_world import MemoryVolume, until


class Pipeline:
    def __init__(self, timeout_s: float) -> None:
        self.volume = MemoryVolume()
        self.visible: list[int] = []
        self.finished: list[str] = []
        self.log = CommitLog(self.volume, timeout_s=timeout_s, on_durable=self._durable)
        self.volume.log = self.log

    def _durable(self, items: list[InFlight]) -> None:
        self.visible += [i.commit.lsn for i in items]

    def commit(self, name: str = "") -> asyncio.Task[int]:
        change = TableChange(1, [(1, "a", 1)])
        return asyncio.create_task(
            self.log.commit(Commit(commit_time_us=1, changes=[change]), lambda: self.finished.append(name))
        )


def run(work: Callable[[Pipeline], Awaitable[None]], timeout_s: float = 5.0) -> None:
    async def main() -> None:
        async with asyncio.timeout(20):
            await work(Pipeline(timeout_s))

    asyncio.run(main())


async def errno(task: Awaitable[Any]) -> int:
    with pytest.raises(MySQLError) as caught:
        await task
    return caught.value.errno


def test_commits_become_visible_in_order_when_durable() -> None:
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

    run(work)


def test_an_older_vdl_changes_nothing() -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        tasks = [p.commit(), p.commit()]
        await until(lambda: p.volume.next == 2)
        p.log.vdl_advanced(2)
        p.log.vdl_advanced(1)
        await asyncio.gather(*tasks)
        assert p.visible == [1, 2]

    run(work)


def test_timed_out_commit_may_still_succeed() -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        assert await errno(p.commit("late")) == 1180
        assert p.finished == [], "its locks stay: it may yet commit"
        p.volume.make_durable()
        await until(lambda: p.visible == [1])
        assert p.finished == ["late"]

    run(work, timeout_s=0.05)


def test_without_a_quorum_nothing_is_written() -> None:
    async def work(p: Pipeline) -> None:
        p.log.writable_changed(False)
        assert await errno(p.commit("no")) == 1180
        assert p.volume.next == 0 and p.finished == ["no"]
        p.log.writable_changed(True)
        assert await p.commit() == 1

    run(work, timeout_s=0.05)


def test_commit_succeeds_if_the_quorum_returns_in_time() -> None:
    async def work(p: Pipeline) -> None:
        p.log.writable_changed(False)
        task = p.commit()
        await asyncio.sleep(0.01)
        p.log.writable_changed(True)
        assert await task == 1

    run(work)


@pytest.mark.parametrize(
    ("refusal", "number"), [(FencedError("x"), 1836), (QuorumLostError("x"), 1180), (StorageError("full"), 1114)]
)
def test_refused_commit_releases_its_locks(refusal: Exception, number: int) -> None:
    async def work(p: Pipeline) -> None:
        p.volume.refuse = refusal
        assert await errno(p.commit("gone")) == number
        assert p.finished == ["gone"] and p.visible == []

    run(work, timeout_s=0.05)


def test_fencing_fails_commits_in_flight() -> None:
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

    run(work)


def test_fencing_after_a_timeout_logs_no_exception() -> None:
    async def work(p: Pipeline) -> None:
        unseen: list[Any] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: unseen.append(context))
        p.volume.holding = True
        assert await errno(p.commit("a")) == 1180
        p.log.fenced()
        await asyncio.sleep(0.01)
        assert p.finished == ["a"] and unseen == []

    run(work, timeout_s=0.02)


def test_a_client_that_leaves_does_not_undo_its_commit() -> None:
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

    run(work)


def test_commits_of_one_loop_iteration_form_a_group() -> None:
    async def work(p: Pipeline) -> None:
        groups: list[int] = []
        append_group = p.volume.append_group
        p.volume.append_group = lambda commits: groups.append(len(commits)) or append_group(commits)  # type: ignore
        assert await asyncio.gather(*(p.commit() for _ in range(5))) == [1, 2, 3, 4, 5]
        assert groups == [5]

    run(work)


def test_fencing_fails_commits_not_yet_appended() -> None:
    async def work(p: Pipeline) -> None:
        task = p.commit("a")
        await asyncio.sleep(0)
        p.log.fenced()
        assert await errno(task) == 1836
        assert p.finished == ["a"] and p.volume.next == 0

    run(work)


def test_group_grows_while_commits_keep_arriving() -> None:
    async def work(p: Pipeline) -> None:
        groups: list[int] = []
        append_group = p.volume.append_group
        p.volume.append_group = lambda commits: groups.append(len(commits)) or append_group(commits)  # type: ignore
        tasks = []
        for _ in range(FULL_BATCH_COMMITS + 3):
            tasks.append(p.commit())
            await asyncio.sleep(0)
        await asyncio.gather(*tasks)
        assert groups[0] == FULL_BATCH_COMMITS and sum(groups) == FULL_BATCH_COMMITS + 3

    run(work)


def test_single_session_does_not_wait_for_a_group() -> None:
    async def work(p: Pipeline) -> None:
        groups: list[int] = []
        append_group = p.volume.append_group
        p.volume.append_group = lambda commits: groups.append(len(commits)) or append_group(commits)  # type: ignore
        commit = Commit(changes=[TableChange(1, [(1, "a", 1)])])
        await p.commit()
        p.log.submit(commit, None, lambda error: None)
        assert groups == [1, 1]
        await asyncio.gather(*(p.commit() for _ in range(3)))
        assert groups == [1, 1, 1, 2]
        p.log.submit(Commit(changes=[TableChange(1, [(1, "b", 1)])]), None, lambda error: None)
        assert groups == [1, 1, 1, 2]  # other sessions committed recently, so this commit waits for a group
        await p.log.settled()
        assert groups == [1, 1, 1, 2, 1]

    run(work)


def test_refused_commit_of_a_single_session_is_reported_asynchronously() -> None:
    async def work(p: Pipeline) -> None:
        await p.commit()
        events: list[Any] = []

        def refuse(commits: Any) -> list[int]:
            raise StorageError("no")

        p.volume.append_group = refuse  # type: ignore
        commit = Commit(changes=[TableChange(1, [(1, "a", 1)])])
        p.log.submit(commit, lambda: events.append("free"), lambda error: events.append(error.errno))  # type: ignore
        assert events == []
        await asyncio.sleep(0)
        assert events == ["free", 1114]

    run(work)


def test_submitted_commit_releases_its_locks_before_notifying_its_client() -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        events: list[Any] = []

        def submit(name: str) -> None:
            commit = Commit(changes=[TableChange(1, [(1, "a", 1)])])
            p.log.submit(commit, lambda: events.append(f"free {name}"), lambda error: events.append((name, error)))

        def told_badly(error: Exception | None) -> None:
            raise ValueError("a client's fault")

        assert p.log.accepts_without_waiting
        submit("a")
        p.log.submit(Commit(changes=[TableChange(1, [(1, "a", 1)])]), None, told_badly)
        submit("b")
        settled = asyncio.create_task(p.log.settled())
        await until(lambda: p.volume.next == 3)
        assert events == [] and not settled.done()
        p.volume.make_durable()
        await settled
        assert events == ["free a", "free b", ("a", None), ("b", None)] and p.visible == [1, 2, 3]
        events.clear()
        submit("c")
        p.log.fenced()
        assert events[0] == "free c" and events[1][1].errno == 1836
        assert not p.log.accepts_without_waiting

    run(work)


def test_timeout_of_a_submitted_commit_is_reported_once() -> None:
    async def work(p: Pipeline) -> None:
        p.volume.holding = True
        outcomes: list[Any] = []
        p.log.submit(
            Commit(changes=[TableChange(1, [(1, "a", 1)])]), lambda: p.finished.append("late"), outcomes.append
        )
        await until(lambda: bool(outcomes))
        assert outcomes[0].errno == 1180 and p.finished == []
        p.volume.make_durable()
        await until(lambda: p.finished == ["late"])
        assert len(outcomes) == 1

    run(work, timeout_s=0.05)
