"""Test the columnar changes of earlier releases in the redo, DuckDB, other transactions and undo."""

from __future__ import annotations

from pathlib import Path

import pyarrow as pa
import pytest

from aurora_mysql.backup.redo_diff import RedoDiff
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rowstore import table_copy
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.redo.codec import CommitAssembler, encode_commit
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
from aurora_mysql.redo.record import Commit, Row, RowsBefore, TableChange
from tests.support.column_rows import to_columns
from tests.support.engine_world import ITEMS, World, with_world

KEYS = TableKeys(ITEMS)
LAYOUT = ArrowLayout(ITEMS)


def old(key: int) -> Row:
    return (key, f"Code {key}", key)


def new(key: int) -> Row:
    return (key, f"Code {key}", key * 100)


def changed(*keys: int) -> tuple[ColumnRows, ColumnsBefore]:
    """Return the update from `old` to `new` rows, which changes only the last column."""
    before = to_columns(LAYOUT, [old(key) for key in keys]).table.select([2])
    return to_columns(LAYOUT, [new(key) for key in keys]), ColumnsBefore([2], before)


def change(changed_keys: list[int], deleted: list[int]) -> list[TableChange]:
    rows, before = changed(*changed_keys)
    gone = to_columns(LAYOUT, [old(key) for key in deleted])
    return [
        TableChange(1, rows, (), RowsBefore(before)),
        TableChange(1, (), ColumnRows(gone.table.select([0])), RowsBefore(None, gone)),
    ]


def test_columnar_before_images_read_like_row_before_images() -> None:
    before = ColumnsBefore([0, 2], pa.table({"a": [1, 2, 3], "c": ["x", None, "z"]}))
    assert list(before) == [(0, 1, 2, "x"), (0, 2, 2, None), (0, 3, 2, "z")]
    assert before[-1] == (0, 3, 2, "z") and list(before[1:]) == list(before)[1:] and len(before[:2]) == 2


def test_changes_stay_columnar_in_the_redo() -> None:
    commit = Commit(commit_time_us=5, changes=change([1, 2], [3, 4]))
    (payload,) = encode_commit(commit)
    assert payload[1] & 16, "this flag makes older versions refuse the record"

    class Stored:
        lsn, epoch, cpl = 1, 1, True

    Stored.payload = payload  # type: ignore[attr-defined]
    found = CommitAssembler().feed(Stored())  # type: ignore[arg-type]
    assert found is not None
    for one, other in zip(found.changes, commit.changes, strict=True):
        assert one.before is not None and other.before is not None
        assert [type(part) is ColumnRows for part in (one.upserts, one.deletes)] == [
            type(part) is ColumnRows for part in (other.upserts, other.deletes)
        ]
        assert (list(one.upserts), list(one.deletes)) == (list(other.upserts), list(other.deletes))
        assert list(one.before.old_rows(one.upserts)) == list(other.before.old_rows(other.upserts))
        assert list(one.before.deletes) == list(other.before.deletes)


def test_changes_are_applied_isolated_and_reversible(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        lsn = await w.put(ITEMS, *(old(key) for key in range(1, 9)))
        older = w.begin()
        assert await read_row(older, ITEMS, (1,)) == old(1)
        await w.engine.commit_log.commit(Commit(changes=change([1, 2, 8], [3, 4])))
        expected = [new(1), new(2), old(5), old(6), old(7), new(8)]
        assert await w.rows() == expected
        assert [await read_row(older, ITEMS, (key,)) for key in (2, 3)] == [old(2), old(3)], "its view is older"
        late = w.begin()
        assert [await read_row(late, ITEMS, (key,)) for key in (2, 3, 5)] == [new(2), None, old(5)]
        touched = RedoDiff(w.engine.catalog)
        for commit in w.commits:
            if commit.lsn > lsn:
                touched.feed(commit)
        (back,) = touched.tables[1].list_undo_changes()
        assert back is not None and sorted(back.upserts) == [old(1), old(2), old(3), old(4), old(8)]
        await older.rollback()
        await late.rollback()

    with_world(tmp_path, work)


@pytest.mark.parametrize("inline_rows", [1, 2000])
def test_row_store_follows_columnar_changes(inline_rows: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_copy, "MAX_INLINE_ROWS", inline_rows)

    async def work(w: World) -> None:
        await w.put(ITEMS, *(old(key) for key in range(1, 9)))
        await w.engine.apply_queue.wait(w.engine.visible_lsn)
        stored = w.engine.row_store.table(1)
        assert stored is not None
        await w.engine.row_store.load(stored)
        await w.engine.row_store.loader.wait_until_idle()

        async def change(rows: ColumnRows, before: ColumnsBefore) -> None:
            await w.engine.commit_log.commit(Commit(changes=[TableChange(1, rows, (), RowsBefore(before))]))

        named = to_columns(LAYOUT, [(key, f"other {key}", key) for key in (3, 4)])
        await change(named, ColumnsBefore([1], to_columns(LAYOUT, [old(3), old(4)]).table.select([1])))
        await change(*changed(1, 2))
        await w.engine.row_store.loader.wait_until_idle()
        expected = [new(1), new(2), (3, "other 3", 3), (4, "other 4", 4), *map(old, range(5, 9))]
        for index in range(len(stored.layout.indexes)):
            assert list(stored.scan(index, [((), ())], w.engine.visible_lsn, 99, sort_by_key=True)) == expected

    with_world(tmp_path, work)
