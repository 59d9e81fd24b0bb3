"""Test that a table is marked as crashed when DuckDB refuses the same redo twice, and other tables keep working."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import duckdb
import pytest

from aurora_mysql.catalog.duckdb_schema import drop_table_statements
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.crashed_tables import CrashedTables
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.errors import ChunkUnavailableError, UnappliableError
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from tests.support.engine_world import ITEMS, refuse_rows_with
from tests.unit.engine.columnstore.test_apply import PAIRS, close, create_commit, read_rows, upsert_commit

#: A row with this value fails to apply.
POISON = "poison"


@pytest.fixture(autouse=True)
def poison(monkeypatch: pytest.MonkeyPatch) -> None:
    refuse_rows_with(monkeypatch, POISON)


def open_applier(path: Path, failed_before: range = range(0)) -> Applier:
    duck = ColumnStore(path / "m.duckdb", threads=1, memory_limit_bytes=256 << 20, bootstrap=bootstrap)
    return Applier(duck, failed_before)


LOG = [
    create_commit(1, ITEMS, PAIRS),
    upsert_commit(2, (1, "a", 1)),
    upsert_commit(3, ("x", 1, "v"), table_id=2),
    upsert_commit(4, (2, POISON, 1)),
    upsert_commit(5, ("x", 2, "w"), table_id=2),
]


def test_first_failure_stops_the_instance_and_the_second_marks_the_table(tmp_path: Path) -> None:
    applier = open_applier(tmp_path / "first")
    applier.apply(LOG[:2], None)
    with pytest.raises(UnappliableError, match=r"redo 3\.\.5 could not be applied") as caught:
        applier.apply(LOG[2:], None)
    assert applier.applied_lsn == 2 and caught.value.lsns == range(3, 6)
    close(applier)

    applier = open_applier(tmp_path / "second", caught.value.lsns)
    applier.apply(LOG, None)
    assert applier.crashed.ids == {ITEMS.id} and applier.applied_lsn == 5
    assert read_rows(applier, PAIRS) == [("x", 1, "v"), ("x", 2, "w")]
    applier.checkpoint()
    close(applier)

    # The mark survives a restart, and the table's redo is skipped.
    applier = open_applier(tmp_path / "second")
    assert applier.crashed.ids == {ITEMS.id}
    applier.apply([upsert_commit(6, (3, POISON, 1)), upsert_commit(7, ("x", 3, "z"), table_id=2)], None)
    assert len(read_rows(applier, PAIRS)) == 3

    # Dropping the table clears the mark.
    delta = CatalogDelta(tables={("d", "items"): None})
    applier.apply([Commit(8, schema=SchemaChange(delta, drop_table_statements([ITEMS])))], None)
    assert not applier.crashed.ids and PAIRS.id in applier.catalog.tables_by_id
    close(applier)


def test_other_redo_that_fails_ends_the_instance_again(tmp_path: Path) -> None:
    applier = open_applier(tmp_path, range(2, 4))
    applier.apply(LOG[:3], None)
    with pytest.raises(UnappliableError):
        applier.apply(LOG[3:], None)
    close(applier)


@pytest.mark.parametrize(
    ("error", "failed", "gives_up"),
    [
        (duckdb.ConversionException("no number"), range(7, 9), True),
        (OverflowError("too large"), range(1, 6), True),
        (duckdb.ConversionException("no number"), range(1, 5), False),
        (duckdb.ConversionException("no number"), range(8, 9), False),
        (duckdb.ConversionException("no number"), range(0), False),
        # The machine is at fault, not the row.
        (duckdb.IOException("no space left"), range(5, 8), False),
        (duckdb.OutOfMemoryException("no memory"), range(5, 8), False),
        (OSError("no space left"), range(5, 8), False),
    ],
)
def test_only_repeated_data_errors_mark_a_table_crashed(error: Exception, failed: range, gives_up: bool) -> None:
    assert CrashedTables(None, failed).should_mark_crashed(error, range(5, 8)) is gives_up


def test_failed_read_gives_1030_and_is_not_blamed_on_a_row(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def open_store() -> ColumnStore:
        return ColumnStore(tmp_path / "m.duckdb", threads=1, memory_limit_bytes=256 << 20, bootstrap=())

    with closing(open_store()) as store:
        store.root.execute("CREATE TABLE t AS SELECT hash(n) h FROM range(100000) r(n)")
        store.checkpoint()
    with closing(open_store()) as store:
        with monkeypatch.context() as patch, pytest.raises(duckdb.Error) as caught:
            patch.setattr(store.file, "read", Mock(side_effect=ChunkUnavailableError("the bucket is down")))
            store.root.execute("SELECT bit_xor(h) FROM t").fetchall()
        error = map_duckdb_error(caught.value)
        assert (error.errno, error.message) == (1030, "Got error 5 - 'the bucket is down' from storage engine")
        assert not CrashedTables(None, range(1, 2)).should_mark_crashed(caught.value, range(1, 2))
        assert store.root.execute("SELECT count(DISTINCT h) FROM t").fetchall() == [(100000,)]
