"""Test the lock manager: compatibility, queue order, timeouts and deadlocks."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.core.lock_names import Resource
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.locks.manager import LockManager, LockOwner
from aurora_mysql.engine.locks.report import get_latest_deadlock, list_locks
from aurora_mysql.errors import MySQLError
from tests.support.engine_world import World, get_held, owner, until, waiting, with_world
from tests.support.standalone_core import row_lock, with_locks

A, B, C, D, H, Q, R, S = map(row_lock, "abcdhqrs")
TABLE = ("t", 1)


def start_acquire(
    locks: LockManager, who: LockOwner, resource: Resource, mode: LockMode, timeout_s: float = 10.0
) -> asyncio.Task[bool]:
    return asyncio.create_task(locks.acquire(who, resource, mode, timeout_s))


async def errno(task: Awaitable[Any]) -> int:
    with pytest.raises(MySQLError) as caught:
        await task
    return caught.value.errno


@pytest.mark.parametrize("held", ["IS", "IX", "S", "X"])
@pytest.mark.parametrize("wanted", ["IS", "IX", "S", "X"])
def test_mode_compatibility(held: LockMode, wanted: LockMode) -> None:
    together = {("IS", "IS"), ("IS", "IX"), ("IX", "IS"), ("IX", "IX"), ("IS", "S"), ("S", "IS"), ("S", "S")}

    async def work(locks: LockManager) -> None:
        assert locks.is_free(R, wanted)
        assert locks.try_acquire(owner(locks, 1), R, held)
        assert locks.is_free(R, wanted) == ((held, wanted) in together)
        assert locks.try_acquire(owner(locks, 2), R, wanted) == ((held, wanted) in together)

    with_locks(work)


@pytest.mark.parametrize(
    ("held", "wanted", "both"), [("IS", "IX", "IX"), ("IX", "S", "X"), ("S", "IS", "S"), ("X", "IS", "X")]
)
def test_joined_mode_covers_both_modes(held: LockMode, wanted: LockMode, both: LockMode) -> None:
    async def work(locks: LockManager) -> None:
        one = owner(locks, 1)
        for modes in ((held, wanted), (wanted, held)):
            assert all(locks.try_acquire(one, TABLE, mode) for mode in modes)
            assert locks.get_mode(one, TABLE) == both
            locks.release_all(one)

    with_locks(work)


def test_a_lock_is_held_once_and_ends_with_its_owner() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        assert not await locks.acquire(one, R, "X", 1)
        assert not await locks.acquire(one, R, "S", 1), "X covers S"
        assert get_held(locks, one) == {R: "X"}
        task = start_acquire(locks, two, R, "X")
        await until(lambda: waiting(locks) == {2})
        locks.release_all(one)
        assert await task, "it had to wait"
        locks.release_all(two)
        assert len(locks) == 0

    with_locks(work)


def test_first_come_first_served() -> None:
    async def work(locks: LockManager) -> None:
        reader, writer, late = owner(locks, 1), owner(locks, 2), owner(locks, 3)
        await locks.acquire(reader, R, "S", 1)
        first = start_acquire(locks, writer, R, "X")
        await until(lambda: waiting(locks) == {2})
        second = start_acquire(locks, late, R, "S")
        await until(lambda: waiting(locks) == {2, 3})
        locks.release_all(reader)
        assert await first
        assert not second.done(), "a writer is not overtaken by a reader that came later"
        locks.release_all(writer)
        assert await second

    with_locks(work)


def test_compatible_request_bypasses_the_queue() -> None:
    async def work(locks: LockManager) -> None:
        await locks.acquire(owner(locks, 1), TABLE, "IX", 1)
        task = start_acquire(locks, owner(locks, 2), TABLE, "S")
        await until(lambda: waiting(locks) == {2})
        assert locks.try_acquire(owner(locks, 3), TABLE, "IS"), "IS conflicts neither with IX nor with S"
        task.cancel()

    with_locks(work)


def test_a_waiter_that_gives_up_frees_those_behind_it() -> None:
    """IX is held, and S, X and IS wait. When X leaves, IS is granted although S still waits ahead of it."""

    async def work(locks: LockManager) -> None:
        holder = owner(locks, 1)
        await locks.acquire(holder, TABLE, "IX", 1)
        shared = start_acquire(locks, owner(locks, 2), TABLE, "S")
        await until(lambda: waiting(locks) == {2})
        exclusive = start_acquire(locks, owner(locks, 3), TABLE, "X")
        await until(lambda: waiting(locks) == {2, 3})
        intention = start_acquire(locks, owner(locks, 4), TABLE, "IS")
        await until(lambda: waiting(locks) == {2, 3, 4})
        exclusive.cancel()
        assert await intention
        assert not shared.done()
        locks.release_all(holder)
        assert await shared

    with_locks(work)


def test_an_upgrade_goes_first() -> None:
    async def work(locks: LockManager) -> None:
        one, two, late = owner(locks, 1), owner(locks, 2), owner(locks, 3)
        await locks.acquire(one, R, "S", 1)
        await locks.acquire(two, R, "S", 1)
        newcomer = start_acquire(locks, late, R, "X")
        await until(lambda: waiting(locks) == {3})
        upgrade = start_acquire(locks, one, R, "X")
        await until(lambda: waiting(locks) == {1, 3})
        locks.release_all(two)
        assert await upgrade
        assert get_held(locks, one)[R] == "X"
        assert not newcomer.done()
        locks.release_all(one)
        assert await newcomer

    with_locks(work)


def test_two_upgrades_are_a_deadlock() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        await locks.acquire(one, R, "S", 1)
        await locks.acquire(two, R, "S", 1)
        first = start_acquire(locks, one, R, "X")
        await until(lambda: waiting(locks) == {1})
        assert await errno(locks.acquire(two, R, "X", 5)) == 1213
        locks.release_all(two)
        assert await first

    with_locks(work)


def test_lock_wait_times_out_and_unblocks_the_queue() -> None:
    async def work(locks: LockManager) -> None:
        one, two, three = (owner(locks, n) for n in (1, 2, 3))
        await locks.acquire(one, R, "S", 1)
        behind = None
        task = start_acquire(locks, two, R, "X", 0.05)
        await until(lambda: waiting(locks) == {2})
        behind = start_acquire(locks, three, R, "S")
        assert await errno(task) == 1205
        assert await behind, "the waiter behind the one that timed out is granted"
        assert locks.statistics.timeouts == 1
        assert get_held(locks, two) == {} and not waiting(locks)

    with_locks(work)


def test_kill_while_waiting() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        await locks.acquire(one, R, "X", 1)
        task = start_acquire(locks, two, R, "X")
        await until(lambda: waiting(locks) == {2})
        two.session.interrupt(whole_connection=False)  # type: ignore[attr-defined]
        assert await errno(task) == 1317
        assert two.session.on_kill == []
        locks.release_all(one)
        assert len(locks) == 0

    with_locks(work)


def test_killed_session_does_not_wait() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        await locks.acquire(one, R, "X", 1)
        two.session.kill_query = True
        assert await errno(locks.acquire(two, R, "X", 5)) == 1317

    with_locks(work)


def test_a_cancelled_waiter_leaves_nothing() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        await locks.acquire(one, R, "X", 1)
        task = start_acquire(locks, two, R, "X")
        await until(lambda: waiting(locks) == {2})
        # The lock is granted and cancelled in one loop iteration, and must not leak.
        locks.release_all(one)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert get_held(locks, two) == {} and len(locks) == 0

    with_locks(work)


def test_lightest_transaction_is_the_deadlock_victim() -> None:
    async def work(locks: LockManager) -> None:
        light, heavy = owner(locks, 1, weight=1), owner(locks, 2, weight=50)
        await locks.acquire(light, A, "X", 1)
        await locks.acquire(heavy, B, "X", 1)
        task = start_acquire(locks, light, B, "X")
        await until(lambda: waiting(locks) == {1})
        closing = start_acquire(locks, heavy, A, "X")
        assert await errno(task) == 1213, "not the one that closed the cycle, but the lighter one"
        assert not closing.done()
        locks.release_all(light)
        assert await closing
        assert locks.statistics.deadlocks == 1
        deadlock = get_latest_deadlock(locks)
        assert deadlock is not None and deadlock.victim_id == 1
        assert {(entry.owner_id, entry.resource) for entry in deadlock.cycle} == {(1, B), (2, A)}

    with_locks(work)


def test_among_equal_weights_the_last_waiter_is_the_victim() -> None:
    async def work(locks: LockManager) -> None:
        owners = [owner(locks, n) for n in range(4)]
        for number, who in enumerate(owners):
            await locks.acquire(who, row_lock(number), "X", 1)
        tasks = [asyncio.create_task(locks.acquire(owners[n], row_lock(n + 1), "X", 5)) for n in range(3)]
        await until(lambda: waiting(locks) == {0, 1, 2})
        assert await errno(locks.acquire(owners[3], row_lock(0), "X", 5)) == 1213
        for who, task in reversed(list(zip(owners, [*tasks, None], strict=True))):
            if task is not None:
                await task
            locks.release_all(who)
        assert len(locks) == 0

    with_locks(work)


def test_both_cycles_that_a_wait_closes_are_broken() -> None:
    async def work(locks: LockManager) -> None:
        heavy = owner(locks, 1, weight=9)
        one, two = owner(locks, 2), owner(locks, 3)
        await locks.acquire(heavy, H, "X", 1)
        await locks.acquire(one, S, "S", 1)
        await locks.acquire(two, S, "S", 1)
        tasks = [start_acquire(locks, one, H, "S"), start_acquire(locks, two, H, "S")]
        await until(lambda: waiting(locks) == {2, 3})
        closing = start_acquire(locks, heavy, S, "X")
        assert [await errno(t) for t in tasks] == [1213, 1213]
        locks.release_all(one)
        locks.release_all(two)
        assert await closing

    with_locks(work)


def test_granted_waiter_no_longer_counts_as_waiting() -> None:
    """A granted waiter whose task has not run yet must not count as waiting, or false deadlocks are reported."""

    async def work(locks: LockManager) -> None:
        holder, one, two, three = (owner(locks, n) for n in range(1, 5))
        await locks.acquire(holder, R, "X", 1)
        await locks.acquire(one, Q, "X", 1)
        granted = start_acquire(locks, one, R, "S")
        await until(lambda: waiting(locks) == {2})
        also = start_acquire(locks, three, R, "S")
        await until(lambda: waiting(locks) == {2, 4})
        behind = start_acquire(locks, two, R, "X")
        await until(lambda: waiting(locks) == {2, 3, 4})
        locks.release_all(holder)  # one and three have S now; two waits for both; no task has run yet
        beside = LockOwner(5, three.session)
        closing = start_acquire(locks, beside, Q, "S")
        assert three.id not in waiting(locks)
        await granted
        await also
        await until(lambda: waiting(locks) == {3, 5})
        locks.release_all(one)
        assert await closing
        locks.release_all(three)
        assert await behind

    with_locks(work)


def test_downgrade_lets_others_in() -> None:
    """An upgrade that is granted and then cancelled returns to its earlier mode."""

    async def work(locks: LockManager) -> None:
        one, two, three = (owner(locks, n) for n in (1, 2, 3))
        await locks.acquire(one, R, "S", 1)
        await locks.acquire(three, R, "S", 1)
        upgrade = start_acquire(locks, one, R, "X")
        task = start_acquire(locks, two, R, "S")
        await until(lambda: waiting(locks) == {1, 2})
        locks.release_all(three)
        assert locks.get_mode(one, R) == "X"
        upgrade.cancel()
        assert await task
        assert not locks.try_acquire(two, R, "X")

    with_locks(work)


def test_release_of_one_lock() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        await locks.acquire(one, A, "X", 1)
        await locks.acquire(one, B, "X", 1)
        locks.release(one, A)
        assert locks.try_acquire(two, A, "X")
        assert not locks.try_acquire(two, B, "X")
        locks.release(two, B)
        assert get_held(locks, one) == {B: "X"}

    with_locks(work)


def test_many_locks_are_released_in_batches(tmp_path: Path) -> None:
    """Waiters get their locks whether they arrive before or during the batched release."""

    async def work(w: World) -> None:
        locks, one, two, three = w.engine.locks, w.begin(), w.begin().owner, w.begin().owner
        first, last = row_lock(0), row_lock(6999)
        assert locks.try_acquire_all(one.owner, [row_lock(number) for number in range(7000)], "X")
        waiter = start_acquire(locks, two, last, "X")
        await until(lambda: waiting(locks) == {two.id})
        one.discard()
        assert 0 < len(locks) < 7000
        assert await locks.acquire(three, first, "X", 10) and await waiter  # they had to wait
        assert get_held(locks, two) == {last: "X"} and get_held(locks, three) == {first: "X"}
        assert len(locks) == 2 and not get_held(locks, one.owner)

    with_world(tmp_path, work)


def test_many_locks_are_acquired_up_to_the_first_conflict() -> None:
    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        assert locks.try_acquire_all(one, [A, B, C], "S")
        assert not locks.try_acquire_all(two, [A, D], "X") and locks.is_free(D, "X")
        assert locks.try_acquire(two, A, "S") and not locks.try_acquire(two, B, "X")
        assert sorted((entry.resource, entry.owner_id, entry.mode) for entry in list_locks(locks)) == [
            (A, 1, "S"), (A, 2, "S"), (B, 1, "S"), (C, 1, "S"),
        ]  # fmt: skip
        assert not locks.try_acquire_all(one, [B, A, D], "X")
        assert get_held(locks, one) == {A: "S", B: "X", C: "S"}
        assert locks.try_acquire_all(one, [B, C, D], "S") and locks.get_mode(one, D) == "S"
        locks.release_all(one)
        assert get_held(locks, two) == {A: "S"} and len(locks) == 1

    with_locks(work)
