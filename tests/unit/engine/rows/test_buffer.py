"""Test the transaction's write set: row images, savepoints and unique values."""

from __future__ import annotations

import random

from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.transaction.transaction import Mark
from tests.support.engine_world import ITEMS
from tests.support.standalone_core import WriteSet

KEYS = TableKeys(ITEMS)


def test_changes_are_reduced_to_their_net_effect() -> None:
    buffer = WriteSet(KEYS)
    buffer.put((1, "a", 1))
    buffer.put((1, "a", 2))
    buffer.put((2, "b", 1))
    buffer.delete((2, "b", 1))
    buffer.delete((3, "c", 1))
    (change,) = buffer.list_changes()
    assert change.upserts == [(1, "a", 2)]
    assert change.deletes == [(3,)], "row 2 was never committed"


def test_rolled_back_writes_produce_no_redo() -> None:
    buffer = WriteSet(KEYS)
    mark = buffer.mark()
    buffer.put((1, "a", 1))
    assert buffer.handle.has_writes
    buffer.rollback_to(mark)
    assert not buffer.handle.has_writes and buffer.list_changes() == []


def test_find_distinguishes_absent_written_and_deleted_rows() -> None:
    buffer = WriteSet(KEYS)
    assert buffer.find((1,)) == (False, None)
    buffer.put((1, "a", 1))
    assert buffer.find((1,)) == (True, (1, "a", 1))
    buffer.delete((1, "a", 1))
    assert buffer.find((1,)) == (True, None)


def test_every_change_increments_the_version() -> None:
    buffer = WriteSet(KEYS)
    buffer.put((1, "a", 1))
    mark, version = buffer.mark(), buffer.native.version
    buffer.put((1, "a", 2))
    after = buffer.native.version
    buffer.rollback_to(mark)
    assert version < after < buffer.native.version, "an overlay built in between is out of date"


def test_uncommitted_rows_are_found_by_unique_value() -> None:
    buffer = WriteSet(KEYS)
    buffer.put((1, "A", 1))
    assert buffer.find_unique("code", ("a",)) == (1, "A", 1)
    buffer.put((1, "B", 1))
    assert buffer.find_unique("code", ("a",)) is None
    buffer.put((2, "A", 1))
    assert buffer.find_unique("code", ("a",)) == (2, "A", 1)
    buffer.put((3, None, 1))
    assert buffer.find_unique("code", ("b",)) == (1, "B", 1)


def test_rollback_restores_unique_values() -> None:
    """A value moves from row 1 to row 2. After the rollback, a lookup must find row 1."""
    buffer = WriteSet(KEYS)
    buffer.put((1, "A", 1))
    mark = buffer.mark()
    buffer.put((1, "B", 1))
    buffer.put((2, "A", 1))
    buffer.rollback_to(mark)
    assert buffer.find_unique("code", ("a",)) == (1, "A", 1)
    assert buffer.find_unique("code", ("b",)) is None


def test_savepoints_match_a_model() -> None:
    """Compare random writes and nested savepoints with a dictionary that is copied at each savepoint."""
    for seed in range(20):
        dice = random.Random(seed)
        buffer = WriteSet(KEYS)
        model: dict[int, tuple[int, str, int] | None] = {}
        marks: list[tuple[Mark, dict[int, tuple[int, str, int] | None]]] = []
        for step in range(200):
            choice = dice.random()
            key = dice.randrange(8)
            if choice < 0.5:
                taken = {r[1] for k, r in model.items() if r is not None and k != key}
                code = dice.choice([c for c in "abcdefghij" if c not in taken])
                row = (key, code, step)
                buffer.put(row)
                model[key] = row
            elif choice < 0.7:
                buffer.delete((key, "x", 0))
                model[key] = None
            elif choice < 0.85:
                marks.append((buffer.mark(), dict(model)))
            elif marks:
                del marks[dice.randrange(len(marks)) + 1 :]
                mark, model = marks.pop()
                buffer.rollback_to(mark)
            assert buffer.read_images() == {(k,): r for k, r in model.items()}, (seed, step)
            for code in "abcdefghij":
                expected = next((r for r in model.values() if r is not None and r[1] == code), None)
                assert buffer.find_unique("code", (code,)) == expected, (seed, step, code)
