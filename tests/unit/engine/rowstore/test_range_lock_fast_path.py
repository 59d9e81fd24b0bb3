"""Test non-blocking range locks, and non-blocking writes inside and outside a locked range."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.engine.locks.gaps import Leading
from aurora_mysql.engine.locks.manager import LockManager
from aurora_mysql.engine.transaction.fast_path import insert_now, keep_ranges_now, lock_row_now, memory_now, update_now
from aurora_mysql.engine.transaction.row_reads import read_row
from tests.support.engine_world import LINES, World, insert, owner, with_world
from tests.support.standalone_core import with_locks

BY_A = Leading(LINES, ("a",))


def test_range_lock_blocks_only_inserts_into_the_range(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        await world.create(LINES)
        await world.put(LINES, (1, 1, 0), (1, 2, 0), (2, 1, 0))
        keeper, writer = world.begin(), world.begin()
        await read_row(writer, LINES, (1, 1))
        memory = memory_now(keeper, LINES)
        assert memory is not None and keep_ranges_now(keeper, LINES, [BY_A.between((1,), (1,))])
        assert insert_now(writer, LINES, (2, 2, 0))
        assert not insert_now(writer, LINES, (1, 3, 0)), "it would come into the range"
        assert insert_now(keeper, LINES, (1, 4, 0)), "one's own range is not in the way"
        known, row = lock_row_now(writer, LINES, (1, 2))
        assert known and row is not None
        assert update_now(writer, LINES, row, (1, 2, 7)), "the row was there before"
        await writer.rollback()
        await keeper.rollback()

    with_world(tmp_path, work)


def test_fast_range_lock_declines_if_the_range_has_uncommitted_rows(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        await world.create(LINES)
        await world.put(LINES, (1, 1, 0))
        keeper, writer = world.begin(), world.begin()
        await read_row(writer, LINES, (1, 1))
        await insert(writer, LINES, (1, 3, 0))
        assert memory_now(keeper, LINES) is not None
        assert keep_ranges_now(keeper, LINES, [BY_A.between((2,), (2,))])
        assert not keep_ranges_now(keeper, LINES, [BY_A.between((1,), (1,))])
        assert not keep_ranges_now(keeper, LINES, None)
        await writer.rollback()
        assert keep_ranges_now(keeper, LINES, [BY_A.between((1,), (1,))])
        await keeper.rollback()

    with_world(tmp_path, work)


@pytest.mark.parametrize(
    ("low", "high", "low_open", "high_open", "inside"),
    [
        ((1,), (1,), False, False, {(1, None), (1, 1), (1, 2)}),
        ((1, 1), (1, 1), False, False, {(1, 1)}),
        ((1,), (2,), True, False, {(2, None), (2, 1)}),
        ((1,), (2,), False, True, {(1, None), (1, 1), (1, 2)}),
        ((1, 1), None, True, False, {(1, 2), (2, None), (2, 1)}),
        ((1, None), (1, 1), False, False, {(1, None), (1, 1)}),
        ((1, None), (1, None), False, False, {(1, None)}),
        ((1, None), (1, 2), True, True, {(1, 1)}),
        (None, (1, 1), False, True, {(None, 1), (1, None)}),
        (None, (None,), False, False, {(None, 1)}),
    ],
)
def test_range_contains_the_expected_keys(
    low: tuple[int | None, ...] | None,
    high: tuple[int | None, ...] | None,
    low_open: bool,
    high_open: bool,
    inside: set[tuple[int | None, int | None]],
) -> None:
    wanted = Leading(LINES, ("a", "v")).between(low, high, low_open=low_open, high_open=high_open)
    keys = {(None, 1), (1, None), (1, 1), (1, 2), (2, None), (2, 1)}

    async def work(locks: LockManager) -> None:
        keeper, writer = owner(locks, 1), owner(locks, 2)
        locks.add_gap(keeper, LINES.id, wanted)
        assert {key for key in keys if not locks.may_insert(writer, LINES.id, (key[0], 0, key[1]), None)} == inside

    with_locks(work)
