"""Test bulk inserts that stay columnar in the write set, the redo and the applier until a key lookup needs rows."""

from __future__ import annotations

import asyncio
import gc
import weakref
from dataclasses import replace
from pathlib import Path
from typing import Any

import duckdb
import pytest

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import Index, IndexPart
from aurora_mysql.engine.commit_log import MAX_INLINE_ENCODED_ROWS
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, collation_keys
from aurora_mysql.engine.rows.bulk_checks import foreign_key_values, has_missing_parent, sort_by_key
from aurora_mysql.engine.rows.changes import CHANGE_ROWS
from aurora_mysql.engine.rows.own_rows import SLICE_ROWS, OwnRows
from aurora_mysql.engine.transaction.bulk_rows import try_insert_columns, try_lock_parents
from aurora_mysql.engine.transaction.locking import get_for_update, lock_keys
from aurora_mysql.engine.transaction.queries import query_columns, run_query
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import RowsBefore, TableChange
from tests.support.column_rows import to_columns
from tests.support.engine_world import ITEMS, World, find_by_code, until, with_world
from tests.support.standalone_core import WriteSet

KEYS = TableKeys(ITEMS)
LAYOUT = ArrowLayout(ITEMS)
UNIQUE = list(ITEMS.indexes)


def columns(*keys: int) -> ColumnRows:
    return to_columns(LAYOUT, [(key, f"Code {key}" if key % 3 else None, key * 10) for key in keys])


def insertion(*keys: int) -> TableChange:
    return TableChange(ITEMS.id, columns(*keys), (), RowsBefore())


def row(key: int) -> tuple[int, str | None, int]:
    return (key, f"Code {key}" if key % 3 else None, key * 10)


def test_columns_read_as_rows() -> None:
    rows = columns(1, 2, 3, 4)
    assert list(rows) == [row(1), row(2), row(3), row(4)] and len(rows) == 4
    assert (rows[0], rows[-1]) == (row(1), row(4))
    assert list(rows[1:3]) == [row(2), row(3)]
    with pytest.raises(IndexError):
        _ = rows[4]


def test_buffer_finds_columnar_rows_by_key() -> None:
    buffer = WriteSet(KEYS)
    buffer.add_batch(insertion(1, 2))
    buffer.add_batch(insertion(3))
    assert buffer.handle.has_writes and [list(c.upserts) for c in buffer.list_changes()] == [[row(1), row(2)], [row(3)]]
    buffer.expand()
    assert buffer.find((2,)) == (True, row(2))
    assert buffer.find_unique("code", ("code 2",)) == row(2)
    assert buffer.find((9,)) == (False, None)
    (change,) = buffer.list_changes()
    assert list(change.upserts) == [row(1), row(2), row(3)] and change.before is not None
    assert change.before.upserts is None


@pytest.mark.parametrize("settle_after", [0, 1, 2, 3])
def test_savepoints_work_before_and_after_conversion_to_rows(settle_after: int) -> None:
    """A rollback gives the same result whenever the columns were converted to rows."""
    buffer = WriteSet(KEYS)

    def step(number: int) -> None:
        if number == settle_after:
            buffer.expand()

    empty = buffer.mark()
    buffer.add_batch(insertion(1, 2))
    step(0)
    first = buffer.mark()
    if settle_after != 0:
        buffer.add_batch(insertion(3, 4))
    step(1)
    second = buffer.mark()
    buffer.put((2, "changed", 0), row(2))
    buffer.delete(row(1))
    step(2)
    buffer.rollback_to(second)
    kept = [1, 2] if settle_after == 0 else [1, 2, 3, 4]
    assert buffer.read_images() == {(k,): row(k) for k in kept}
    buffer.rollback_to(first)
    assert buffer.read_images() == {(k,): row(k) for k in (1, 2)}
    assert buffer.find_unique("code", ("code 4",)) is None
    buffer.rollback_to(empty)
    assert not buffer.handle.has_writes and not buffer.list_changes()
    assert buffer.find_unique("code", ("code 1",)) is None


def test_bulk_rows_are_logged_in_key_order(tmp_path: Path) -> None:
    """Unsorted keys would spread over all of DuckDB's row groups, and each lookup would read them all."""
    assert list(sort_by_key(ITEMS, columns(3, 1, 20, 2))) == [row(1), row(2), row(3), row(20)]
    two = replace(ITEMS, indexes=(Index("PRIMARY", (IndexPart("code"), IndexPart("id")), unique=True),))
    rows = to_columns(LAYOUT, [(20, "b", 0), (1, "a", 0), (2, "B", 0), (10, "A", 0)])
    assert [found[0] for found in sort_by_key(two, rows)] == [1, 10, 2, 20]

    async def work(w: World) -> None:
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(*range(CHANGE_ROWS + 10, 0, -1)), UNIQUE)
        await tx.commit()
        tx = w.begin()
        assert (await run_query(tx, "SELECT id FROM t1 LIMIT 3", tables=[ITEMS])).rows == [(1,), (2,), (3,)]
        await tx.rollback()

    with_world(tmp_path, work)


def test_collation_keys_of_a_column_are_those_of_its_values() -> None:
    from aurora_mysql.catalog.collations.keys import collation_key

    texts: list[str | None] = ["a", "B ", "Éa", None, "", "ß", "abc  "]
    for sample in (texts, ["A", "b ", None]):
        array: Any = to_columns(LAYOUT, [(0, text, 0) for text in sample]).column(1)
        for collation in ("utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_bin", "utf8mb4_0900_as_cs", None):
            expected = [None if text is None else collation_key(text, collation) for text in sample]
            assert collation_keys(array, collation).to_pylist() == expected, collation


def test_bulk_rows_reach_duckdb_and_other_sessions(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        await w.put(ITEMS, (5, "five", 5))
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(10, 11, 12), UNIQUE)
        assert await try_insert_columns(tx, ITEMS, columns(13), UNIQUE)
        other = w.begin()
        assert await read_row(other, ITEMS, (11,)) is None
        assert await read_row(tx, ITEMS, (11,)) == row(11)
        await tx.commit()
        assert await read_row(other, ITEMS, (11,)) is None, "its view is older"
        await other.rollback()
        late = w.begin()
        assert await read_row(late, ITEMS, (13,)) == row(13)
        found = await run_query(late, "SELECT id, code FROM t1 ORDER BY id", tables=[ITEMS])
        assert [r[0] for r in found.rows] == [5, 10, 11, 12, 13]
        assert await find_by_code(late, "CODE 11") == row(11)
        await late.rollback()

    with_world(tmp_path, work)


@pytest.mark.parametrize("keys", [(20, 20), (20, 5), (20, 10)], ids=["among themselves", "in the table", "earlier"])
def test_bulk_insert_declines_duplicate_values(tmp_path: Path, keys: tuple[int, ...]) -> None:
    async def work(w: World) -> None:
        await w.put(ITEMS, (5, "five", 5))
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(10, 11), UNIQUE)
        assert not await try_insert_columns(tx, ITEMS, columns(*keys), UNIQUE)
        code = to_columns(LAYOUT, [(30, {20: "code 11", 5: "FIVE", 10: "CODE 10"}[keys[-1]], 1)])
        assert not await try_insert_columns(tx, ITEMS, code, UNIQUE)
        assert await try_insert_columns(tx, ITEMS, columns(30), UNIQUE), "nothing of it was kept"
        await tx.commit()

    with_world(tmp_path, work)


def test_bulk_insert_declines_with_concurrent_locks_or_earlier_row_writes(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        other, tx = w.begin(), w.begin()
        await lock_keys(other, ITEMS, [(1,)])
        assert not await try_insert_columns(tx, ITEMS, columns(10), UNIQUE)
        await other.rollback()
        await lock_keys(tx, ITEMS, [(1,)])
        tx.insert(ITEMS, (1, "a", 1))
        assert not await try_insert_columns(tx, ITEMS, columns(10), UNIQUE)
        await tx.rollback()
        reading = w.begin(read_only=True)
        with pytest.raises(MySQLError) as raised:
            await try_insert_columns(reading, ITEMS, columns(10), UNIQUE)
        assert raised.value.errno == 1792
        await reading.rollback()

    with_world(tmp_path, work)


def test_parents_are_found_and_locked(tmp_path: Path) -> None:
    """Parents are found in the table and in the columnar write set. Missing and locked parents are reported."""

    async def work(w: World) -> None:
        for key in (5, 6):
            await w.put(ITEMS, (key, f"code {key}", 0))
        tx, other = w.begin(), w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(10, 11), UNIQUE)
        await tx.rollback()
        tx = w.begin()

        def wanted(*keys: int | None) -> Any:
            return foreign_key_values(ITEMS, ["v"], to_columns(LAYOUT, [(1, None, key) for key in keys]))

        assert await try_lock_parents(tx, ITEMS, ["id"], wanted(5, 6, 5, None))
        assert not await try_lock_parents(tx, ITEMS, ["id"], wanted(5, 7))
        with pytest.raises(MySQLError) as raised:
            await lock_keys(other, ITEMS, [(6,)], nowait=True)
        assert raised.value.errno == 3572
        await tx.rollback()
        tx = w.begin()
        await lock_keys(other, ITEMS, [(6,)])
        assert await try_lock_parents(tx, ITEMS, ["id"], wanted(5))
        assert not await try_lock_parents(tx, ITEMS, ["id"], wanted(6)), "it may be gone soon"
        assert not await try_lock_parents(tx, ITEMS, ["code"], wanted(5)), "not its key"
        await other.rollback()
        await tx.rollback()
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(10, 11), UNIQUE)
        assert await try_lock_parents(tx, ITEMS, ["id"], wanted(5, 10, 11))
        assert not await try_lock_parents(tx, ITEMS, ["id"], wanted(12))
        await get_for_update(tx, ITEMS, (5,))
        tx.delete(ITEMS, (5, "code 5", 0))
        assert not await try_lock_parents(tx, ITEMS, ["id"], wanted(5)), "single rows were written"
        await tx.rollback()

    with_world(tmp_path, work)


def test_parents_are_matched_by_composite_string_keys(tmp_path: Path) -> None:
    named = replace(ITEMS, indexes=(Index("PRIMARY", (IndexPart("code"), IndexPart("id")), unique=True),))
    rows = to_columns(LAYOUT, [(1, "a", 7), (1, "B", 7), (2, "a", 7)])
    found = foreign_key_values(named, ["code", "id"], to_columns(LAYOUT, [(1, "A", 0), (1, "b", 0), (1, "A", 1)]))
    assert found.num_rows == 2
    with duckdb.connect() as cursor:
        cursor.execute("ATTACH ':memory:' AS vol")
        for statement in create_table_statements(named):
            cursor.execute(statement.replace(" t1 ", " vol.main.t1 "))
        assert not has_missing_parent(cursor, named, ["code", "id"], found, [rows])
        assert has_missing_parent(cursor, named, ["code", "id"], found, [])
        other = foreign_key_values(named, ["code", "id"], to_columns(LAYOUT, [(3, "A", 0)]))
        assert has_missing_parent(cursor, named, ["code", "id"], other, [rows])


def test_finished_transaction_frees_its_rows(tmp_path: Path) -> None:
    """The rows may take a gigabyte, so they must be freed without waiting for the cycle collector."""

    async def work(w: World) -> None:
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(10, 11, 12), UNIQUE)
        found = await query_columns(tx, "SELECT id FROM t1", tables=[ITEMS])
        assert isinstance(found, ColumnRows) and len(found) == 3
        await tx.commit()
        gone = [weakref.ref(tx), weakref.ref(found.table)]
        del tx, found
        await until(lambda: [ref() for ref in gone] == [None, None], "the last reference")

    gc.disable()
    try:
        with_world(tmp_path, work)
    finally:
        gc.enable()


@pytest.mark.parametrize("as_columns", [True, False])
def test_commit_has_each_bulk_row_once(as_columns: bool, tmp_path: Path) -> None:
    """Another session may convert the columns to rows while the transaction commits."""
    count = max(MAX_INLINE_ENCODED_ROWS, 3 * SLICE_ROWS) + 1

    async def work(w: World) -> None:
        tx = w.begin()
        assert await try_insert_columns(tx, ITEMS, columns(*range(count)), UNIQUE)
        async with asyncio.TaskGroup() as group:
            if not as_columns:
                group.create_task(OwnRows(tx.handle, KEYS).expand_in_slices())
                await asyncio.sleep(0)
                await asyncio.sleep(0)
            await tx.commit()
        assert sum(len(change.upserts) for change in w.commits[-1].changes) == count
        assert len(await w.rows()) == count

    with_world(tmp_path, work)
