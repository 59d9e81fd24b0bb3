"""Test overlays on pooled cursors, whose slots serve one table and transaction after another."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pyarrow as pa
import pytest

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.engine.columnstore import arrow_slots
from aurora_mysql.engine.transaction.queries import run_query
from tests.support.engine_world import ITEMS, World, with_world

WIDER = replace(ITEMS, id=2, name="wider", columns=(*ITEMS.columns, Column("w", ColumnType("double"))))


@pytest.mark.parametrize("latest", [False, True])
def test_overlays_of_every_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, latest: bool) -> None:
    async def work(w: World) -> None:
        await w.create(WIDER)
        tables = [(ITEMS, [(n, f"c{n}", 0) for n in range(-5, 15)]), (WIDER, [(n, f"c{n}", 0, 0.5) for n in range(20)])]
        for table, rows in tables:
            await w.engine.apply_queue.wait(await w.put(table, *rows))
        for table, rows in tables * 2:
            tx, expected = w.begin(), set(rows)
            for number, row in enumerate(rows):
                expected.remove(row)
                if number % 4:
                    expected.add(new := (*row[:2], number, *row[3:]))
                    tx.update(table, row, new)
                else:
                    tx.delete(table, row)
                found = await run_query(tx, f"FROM {table.physical_name} ORDER BY id", tables=[table], latest=latest)
                assert [one[: len(row)] for one in found.rows] == sorted(expected)
            await tx.rollback()

    monkeypatch.setattr(arrow_slots, "_MAX_SLOT_ROWS", 12)
    with_world(tmp_path, work)


def test_slot_outlives_its_transaction_without_the_rows(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        store, names = w.engine.column_store, []
        cursor = store.borrow()
        for column, value in (("a", 1), ("b", "x"), ("c", 0.5)):
            cursor.execute("BEGIN")
            names.append(store.get_slots(cursor).put(column, pa.table({column: [value]})))
            assert cursor.execute(f"SELECT {column} FROM {names[-1]}").fetchall() == [(value,)]
            cursor.execute("ROLLBACK")
            store.get_slots(cursor).clear()
        assert names[1] == names[2]
        assert cursor.execute(f"FROM {names[2]}").fetchall() == []
        store.release(cursor)

    with_world(tmp_path, work)
