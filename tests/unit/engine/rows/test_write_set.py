"""Test that lookups in a transaction's write set match a full scan of it."""

from __future__ import annotations

import random

import pytest

from aurora_mysql.engine.keys import TableKeys, make_normalizer
from aurora_mysql.redo.record import Row
from tests.support.engine_world import ITEMS
from tests.support.standalone_core import WriteSet

KEYS = TableKeys(ITEMS)
CODE = make_normalizer(ITEMS, ["code"])


def _compare(rows: WriteSet, chance: random.Random) -> None:
    there = [row for row in rows.read_images().values() if row is not None]
    code = chance.choice("abcde")
    assert sorted(rows.having((1,), CODE, CODE((code,)))) == sorted(r for r in there if (r[1] or "").lower() == code)


@pytest.mark.parametrize("seed", range(5))
def test_lookups_match_a_scan_after_writes_and_rollbacks(seed: int, tmp_path) -> None:
    chance = random.Random(seed)
    rows = WriteSet(KEYS)
    rows.put((0, "a", 0))
    marks = [rows.mark()]
    for _ in range(400):
        key = chance.randrange(60)
        row: Row = (key, chance.choice([*"abcdeABCDE", None]), chance.choice([*range(9), None]))
        action = chance.randrange(12)
        if action < 8:
            rows.put(row)
        elif action < 10:
            if (key,) not in rows:
                rows.put(row)  # without a committed image, every row counts as incoming
            rows.delete(row)
        elif action == 10:
            marks.append(rows.mark())
        else:
            at = chance.randrange(len(marks))
            rows.rollback_to(marks[at])
            del marks[at + 1 :]
        if seed % 2 and chance.random() < 0.1:
            rows.handle.spill(tmp_path)
            rows.handle.merge_runs()
        if chance.random() < 0.3:
            _compare(rows, chance)


def test_lookup_index_is_updated_incrementally(monkeypatch: pytest.MonkeyPatch) -> None:
    """A lookup indexes only the rows written since the previous lookup."""
    rows = WriteSet(KEYS)
    counted = 0

    def counting(values: object) -> object:
        nonlocal counted
        counted += 1
        return CODE(values)  # type: ignore[arg-type]

    for key in range(1000):
        rows.put((key, f"code {key}", 0))
        assert rows.having((1,), counting, CODE((f"code {key}",))) == [(key, f"code {key}", 0)]  # type: ignore[arg-type]
    assert counted < 2000
