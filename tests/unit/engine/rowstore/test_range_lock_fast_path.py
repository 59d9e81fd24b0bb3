"""Test non-blocking range locks, and non-blocking writes inside and outside a locked range."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.engine.locks.gaps import key_range
from tests.support.engine_world import LINES, World, insert, with_world


def test_range_lock_blocks_only_inserts_into_the_range(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        await world.create(LINES)
        await world.put(LINES, (1, 1, 0), (1, 2, 0), (2, 1, 0))
        keeper, writer = world.begin(), world.begin()
        await writer.get(LINES, (1, 1))
        memory = keeper.memory_now(LINES)
        assert memory is not None and keeper.keep_ranges_now(LINES, [key_range(LINES, ("a",), (1,), (1,))])
        assert writer.insert_now(LINES, (2, 2, 0))
        assert not writer.insert_now(LINES, (1, 3, 0)), "it would come into the range"
        assert keeper.insert_now(LINES, (1, 4, 0)), "one's own range is not in the way"
        known, row = writer.lock_row_now(LINES, (1, 2))
        assert known and row is not None
        assert writer.update_now(LINES, row, (1, 2, 7)), "the row was there before"
        await writer.rollback()
        await keeper.rollback()

    with_world(tmp_path, work)


def test_fast_range_lock_declines_if_the_range_has_uncommitted_rows(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        await world.create(LINES)
        await world.put(LINES, (1, 1, 0))
        keeper, writer = world.begin(), world.begin()
        await writer.get(LINES, (1, 1))
        await insert(writer, LINES, (1, 3, 0))
        assert keeper.memory_now(LINES) is not None
        assert keeper.keep_ranges_now(LINES, [key_range(LINES, ("a",), (2,), (2,))])
        assert not keeper.keep_ranges_now(LINES, [key_range(LINES, ("a",), (1,), (1,))])
        assert not keeper.keep_ranges_now(LINES, None)
        await writer.rollback()
        assert keeper.keep_ranges_now(LINES, [key_range(LINES, ("a",), (1,), (1,))])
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
    wanted = key_range(LINES, ("a", "v"), low, high, low_open=low_open, high_open=high_open)
    keys = {(None, 1), (1, None), (1, 1), (1, 2), (2, None), (2, 1)}
    assert {key for key in keys if wanted.has((key[0], 0, key[1]))} == inside
