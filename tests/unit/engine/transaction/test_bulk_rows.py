"""Test how the rows of a large transaction reach the redo, and rows in columns."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.engine.rows import own_rows
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, collation_keys
from aurora_mysql.engine.transaction.large_writes import spill_rows
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.redo.column_rows import ColumnRows
from tests.support.column_rows import to_columns
from tests.support.engine_world import ITEMS, World, with_world

LAYOUT = ArrowLayout(ITEMS)


def columns(*keys: int) -> ColumnRows:
    return to_columns(LAYOUT, [(key, f"Code {key}" if key % 3 else None, key * 10) for key in keys])


def row(key: int) -> tuple[int, str | None, int]:
    return (key, f"Code {key}" if key % 3 else None, key * 10)


def test_columns_read_as_rows() -> None:
    rows = columns(1, 2, 3, 4)
    assert list(rows) == [row(1), row(2), row(3), row(4)] and len(rows) == 4
    assert (rows[0], rows[-1]) == (row(1), row(4))
    assert list(rows[1:3]) == [row(2), row(3)]
    with pytest.raises(IndexError):
        _ = rows[4]


@pytest.mark.parametrize("spills", [False, True])
def test_many_rows_are_logged_once_in_parts_in_key_order(tmp_path: Path, monkeypatch, spills: bool) -> None:
    monkeypatch.setattr(own_rows, "PART_BYTES", 250_000)

    async def work(w: World) -> None:
        tx, older = w.begin(), w.begin()
        for number, key in enumerate(random.Random(1).sample(range(6000), 6000)):
            tx.insert(ITEMS, row(key))
            if spills and number % 500 == 1:
                await spill_rows(tx)
        assert [await read_row(one, ITEMS, (11,)) for one in (tx, older)] == [row(11), None]
        await tx.commit()
        changes = w.commits[-1].changes
        assert len(changes) == 3
        assert [one for change in changes for one in change.upserts] == list(map(row, range(6000))) == await w.rows()
        assert await read_row(older, ITEMS, (11,)) is None
        await older.rollback()

    with_world(tmp_path, work)


def test_collation_keys_of_a_column_are_those_of_its_values() -> None:
    from aurora_mysql.catalog.collations.keys import collation_key

    texts: list[str | None] = ["a", "B ", "Éa", None, "", "ß", "abc  "]
    for sample in (texts, ["A", "b ", None]):
        array: Any = to_columns(LAYOUT, [(0, text, 0) for text in sample]).column(1)
        for collation in ("utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_bin", "utf8mb4_0900_as_cs", None):
            expected = [None if text is None else collation_key(text, collation) for text in sample]
            assert collation_keys(array, collation).to_pylist() == expected, collation
