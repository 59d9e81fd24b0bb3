"""Test random lock schedules, with several owners per session: no session waits needlessly or forever."""

from __future__ import annotations

import asyncio
import gc
import random
import time
from collections import defaultdict

import pytest

from aurora_mysql.core.lock_names import Resource
from aurora_mysql.core.types import LockEntry
from aurora_mysql.engine.locks.manager import LockManager, LockOwner
from aurora_mysql.engine.locks.report import list_first_blockers, list_locks
from aurora_mysql.errors import MySQLError
from tests.support.engine_world import owner, until, waiting
from tests.support.standalone_core import row_lock, with_locks

SESSIONS, STEPS = 12, 40
COMPATIBLE = {"IS": {"IS", "IX", "S"}, "IX": {"IS", "IX"}, "S": {"IS", "S"}, "X": set()}
TABLE, ROW, NAME = ("t", 1), row_lock(1), ("n", "name")


def _blockers(locks: LockManager) -> dict[int, set[int]]:
    """Return the sessions that block each waiting session, computed directly from the locking rules."""
    held: dict[Resource, list[LockEntry]] = defaultdict(list)
    lines: dict[Resource, list[LockEntry]] = defaultdict(list)
    for entry in list_locks(locks):
        (held if entry.waited_s is None else lines)[entry.resource].append(entry)
    found: dict[int, set[int]] = {}
    for resource, arrivals in lines.items():
        holders = {entry.session_id for entry in held[resource]}
        line = sorted(arrivals, key=lambda entry: entry.session_id not in holders)  # upgrades go first
        for number, waiter in enumerate(line):
            others = [entry for entry in held[resource] if entry.session_id != waiter.session_id]
            if waiter.session_id not in holders:
                others += line[:number]
            found[waiter.session_id] = {one.session_id for one in others if one.mode not in COMPATIBLE[waiter.mode]}
    return found


def _check(locks: LockManager) -> None:
    blockers = _blockers(locks)
    assert all(blockers.values()), "a session waits without a blocker"
    first = {request.session_id: blocker.session_id for request, blocker in list_first_blockers(locks)}
    assert first.keys() == blockers.keys() and all(first[waiter] in blockers[waiter] for waiter in first)
    while blockers:  # a session that waits only for running sessions can eventually proceed
        free = [who for who, others in blockers.items() if not others & blockers.keys()]
        assert free, "sessions wait for each other, and none was chosen as the victim"
        for who in free:
            del blockers[who]


@pytest.mark.parametrize("seed", range(12))
def test_no_session_waits_forever(seed: int) -> None:
    chance = random.Random(seed)
    sent_away = 0

    async def session(locks: LockManager, number: int) -> None:
        nonlocal sent_away
        transaction = owner(locks, number)
        beside = LockOwner(number + 100, transaction.session)
        for _ in range(STEPS):
            who = beside if chance.random() < 0.3 else transaction
            try:
                await locks.acquire(who, ("t", chance.randrange(5)), chance.choice(["IS", "IX", "S", "S", "X"]), 60)
            except MySQLError as error:
                assert error.errno == 1213
                sent_away += 1
                locks.release_all(transaction)
                locks.release_all(beside)
            _check(locks)
            if chance.random() < 0.3:
                await asyncio.sleep(0)
            if chance.random() < 0.3:
                locks.release_all(who)
                _check(locks)
        locks.release_all(transaction)
        locks.release_all(beside)

    async def work(locks: LockManager) -> None:
        await asyncio.gather(*(session(locks, number) for number in range(SESSIONS)))
        assert len(locks) == 0 and not locks.statistics.waiting and sent_away

    with_locks(work)


def test_session_never_blocks_itself() -> None:
    """A session does not queue behind its own waiters, even if another of its owners holds the lock."""

    async def work(locks: LockManager) -> None:
        transaction, other = owner(locks, 1), owner(locks, 2)
        tables = LockOwner(3, transaction.session)
        assert locks.try_acquire(tables, TABLE, "X")
        changing = asyncio.create_task(locks.acquire(other, TABLE, "X", 60))
        await until(lambda: waiting(locks) == {2})
        assert locks.try_acquire(transaction, TABLE, "S")
        locks.release_all(transaction)
        assert not changing.done()
        locks.release_all(tables)
        await changing

    with_locks(work)


def test_a_cycle_through_several_owners_is_found() -> None:
    """One session holds a named lock and the other a row lock, and each requests the other's lock."""

    async def work(locks: LockManager) -> None:
        one, two = owner(locks, 1), owner(locks, 2)
        names = LockOwner(3, one.session)
        assert locks.try_acquire(names, NAME, "X") and locks.try_acquire(two, ROW, "X")
        task = asyncio.create_task(locks.acquire(one, ROW, "X", 60))
        await until(lambda: waiting(locks) == {1})
        closing = asyncio.create_task(locks.acquire(two, NAME, "X", 60, deadlock_errno=3058))
        with pytest.raises(MySQLError) as caught:
            await task
        assert caught.value.errno == 1213, "it has no rows locked, the other one has"
        locks.release_all(names)
        await closing

    with_locks(work)


def test_row_deadlocks_time_out_when_detection_is_off() -> None:
    async def work(locks: LockManager) -> None:
        locks.native.set_deadlock_detection(False)
        one, two = owner(locks, 1), owner(locks, 2)
        for kind, first, second in (("r", row_lock(1), row_lock(2)), ("m", ("m", 1), ("m", 2))):
            assert locks.try_acquire(one, first, "X") and locks.try_acquire(two, second, "X")
            task = asyncio.create_task(locks.acquire(one, second, "X", 60))
            await until(lambda: waiting(locks) == {1})
            with pytest.raises(MySQLError) as caught:
                await locks.acquire(two, first, "X", 0.05)
            assert caught.value.errno == (1205 if kind == "r" else 1213), "metadata deadlocks are always detected"
            locks.release_all(two)
            await task
            locks.release_all(one)

    with_locks(work)


def test_cost_per_waiter_is_constant() -> None:
    """The total cost must grow linearly with the number of waiters for one row."""

    async def lined_up(locks: LockManager, count: int) -> float:
        holder = owner(locks, 0)
        assert locks.try_acquire(holder, ROW, "X")

        async def wait(who: LockOwner) -> None:
            assert locks.try_acquire(who, TABLE, "IX")
            await locks.acquire(who, ROW, "X", 60)
            locks.release_all(who)

        began_s = time.thread_time()
        tasks = [asyncio.create_task(wait(owner(locks, number))) for number in range(1, count)]
        await until(lambda: locks.statistics.waiting == count - 1)
        locks.release_all(holder)
        await asyncio.gather(*tasks)
        return time.thread_time() - began_s

    async def work(locks: LockManager) -> None:
        few_s = min([await lined_up(locks, 300) for _ in range(3)])
        assert min([await lined_up(locks, 3000) for _ in range(3)]) < 50 * few_s

    gc.disable()  # a collection would traverse the objects that other tests left
    try:
        with_locks(work)
    finally:
        gc.enable()
