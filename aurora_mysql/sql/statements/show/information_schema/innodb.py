"""InnoDB's dictionary and statistics tables. Their columns for pages, tablespaces and flags are 0."""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Iterator

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    DATETIME,
    INFORMATION_SCHEMA,
    MYSQL,
    UBIGINT,
    text,
    to_datetime,
)
from aurora_mysql.sql.statements.show.table_sizes import (
    count_pages,
    estimate_cardinality,
    estimate_rows,
    refresh_statistics,
)

#: N_COLS counts InnoDB's row id, transaction id and undo pointer.
_SYSTEM_COLUMNS = 3
_MAX_INDEXES = 64
#: The bits of INNODB_FOREIGN.TYPE and INNODB_INDEXES.TYPE.
_ON_DELETE = {"CASCADE": 1, "SET NULL": 2, "NO ACTION": 16}
_ON_UPDATE = {"CASCADE": 4, "SET NULL": 8, "NO ACTION": 32}
_CLUSTERED, _UNIQUE = 1, 2
_INDEX_KINDS = {"FULLTEXT": 32, "SPATIAL": 64}


def _name(table: Table) -> str:
    return f"{table.database}/{table.name}"


def _indexes(scan: Scan) -> Iterator[tuple[int, Table, Index]]:
    for table in scan.list_tables():
        for number, index in enumerate(table.indexes):
            yield table.id * _MAX_INDEXES + number, table, index


@INFORMATION_SCHEMA.table("innodb_tables")
def _tables(scan: Scan) -> list[Row]:
    return [
        (t.id, _name(t), 0, sum(c.generated is None or c.generated_stored for c in t.user_columns) + _SYSTEM_COLUMNS, 0,
         "Dynamic", 0, "Single", 0, 0)
        for t in scan.list_tables()
    ]  # fmt: skip


@INFORMATION_SCHEMA.table("innodb_columns")
def _columns(scan: Scan) -> list[Row]:
    return [
        (table.id, column.name, position, 0, 0, 0, 0, None)
        for table in scan.list_tables()
        for position, column in enumerate(table.user_columns)
    ]


@INFORMATION_SCHEMA.table("innodb_indexes")
def _index_rows(scan: Scan) -> list[Row]:
    return [
        (number, index.name, table.id,
         _INDEX_KINDS.get(index.kind, 0) | _UNIQUE * index.unique | _CLUSTERED * (index is table.key_index),
         len(index.parts), 0, 0, 0)
        for number, table, index in _indexes(scan)
    ]  # fmt: skip


@INFORMATION_SCHEMA.table("innodb_fields")
def _fields(scan: Scan) -> list[Row]:
    return [
        (str(number), column, position)
        for number, _, index in _indexes(scan)
        for position, column in enumerate(index.columns)
    ]


@INFORMATION_SCHEMA.table("innodb_foreign")
def _foreign_keys(scan: Scan) -> list[Row]:
    return [
        (f"{table.database}/{fk.name}", _name(table), f"{fk.ref_database}/{fk.ref_table}", len(fk.columns),
         _ON_DELETE.get(fk.on_delete, 0) | _ON_UPDATE.get(fk.on_update, 0))
        for table in scan.list_tables()
        for fk in table.foreign_keys
    ]  # fmt: skip


@INFORMATION_SCHEMA.table("innodb_foreign_cols")
def _foreign_key_columns(scan: Scan) -> list[Row]:
    return [
        (f"{table.database}/{fk.name}", *columns, position)
        for table in scan.list_tables()
        for fk in table.foreign_keys
        for position, columns in enumerate(zip(fk.columns, fk.ref_columns, strict=True), 1)
    ]


@INFORMATION_SCHEMA.table("innodb_tablestats")
def _tablestats(scan: Scan) -> list[Row]:
    counters = scan.services.engine.auto_increment
    return [
        (t.id, _name(t), "Initialized", estimate_rows(scan.services, t), count_pages(scan.services, t), 0, 0,
         0 if t.auto_increment_column is None else min(counters.peek(t), 2**63 - 1), 0)
        for t in scan.list_tables()
    ]  # fmt: skip


def _last_update(table: Table, scan: Scan) -> dt.datetime:
    """Return the time of the table's analysis. The estimates for other tables are always current."""
    analysis = scan.services.analyses.get(table.id)
    return to_datetime(int(time.time()) if analysis is None else analysis.time_us // 1_000_000)


@MYSQL.table("innodb_table_stats", [
    "database_name", "table_name", ("last_update", DATETIME), ("n_rows", UBIGINT), ("clustered_index_size", UBIGINT),
    ("sum_of_other_index_sizes", UBIGINT),
])  # fmt: skip
def _table_stats(scan: Scan) -> list[Row]:
    return [
        (t.database, t.name, _last_update(t, scan), estimate_rows(scan.services, t), count_pages(scan.services, t), 0)
        for t in scan.list_tables()
    ]


@MYSQL.table("innodb_index_stats", [
    "database_name", "table_name", "index_name", ("last_update", DATETIME), "stat_name", ("stat_value", UBIGINT),
    ("sample_size", UBIGINT), ("stat_description", text(1024)),
], refreshes={"stat_value": refresh_statistics})  # fmt: skip
def _index_stats(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for _, table, index in _indexes(scan):
        if index.kind != "BTREE":
            continue
        start = (table.database, table.name, index.name, _last_update(table, scan))
        for length in range(1, len(index.parts) + 1):
            cardinality = estimate_cardinality(scan.services, table, index, length)
            rows.append((*start, f"n_diff_pfx{length:02d}", cardinality, None, ",".join(index.columns[:length])))
        pages = count_pages(scan.services, table) if index is table.key_index else 0
        rows += [(*start, name, pages, None, "Estimated pages") for name in ("n_leaf_pages", "size")]
    return rows
