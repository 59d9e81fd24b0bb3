"""InnoDB's dictionary and statistics tables. Their columns for pages, tablespaces and flags are 0."""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Iterator

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, Rows, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.information_schema.objects import refresh_statistics, visible_tables
from aurora_mysql.sql.statements.show.system_table_builders import bigint, columns_of, datetime_type, text, utc_datetime
from aurora_mysql.sql.statements.show.table_sizes import PAGE_BYTES, TableSizes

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


def _indexes(ctx: SessionContext, services: InstanceServices) -> Iterator[tuple[int, Table, Index]]:
    for table in visible_tables(ctx, services):
        for number, index in enumerate(table.indexes):
            yield table.id * _MAX_INDEXES + number, table, index


def _tables(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (t.id, _name(t), 0, sum(c.generated is None or c.generated_stored for c in t.user_columns) + _SYSTEM_COLUMNS, 0,
         "Dynamic", 0, "Single", 0, 0)
        for t in visible_tables(ctx, services)
    ]  # fmt: skip


def _columns(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (table.id, column.name, position, 0, 0, 0, 0, None)
        for table in visible_tables(ctx, services)
        for position, column in enumerate(table.user_columns)
    ]


def _index_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (number, index.name, table.id,
         _INDEX_KINDS.get(index.kind, 0) | _UNIQUE * index.unique | _CLUSTERED * (index is table.key_index),
         len(index.parts), 0, 0, 0)
        for number, table, index in _indexes(ctx, services)
    ]  # fmt: skip


def _fields(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (str(number), column, position)
        for number, _, index in _indexes(ctx, services)
        for position, column in enumerate(index.columns)
    ]


def _foreign_keys(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (f"{table.database}/{fk.name}", _name(table), f"{fk.ref_database}/{fk.ref_table}", len(fk.columns),
         _ON_DELETE.get(fk.on_delete, 0) | _ON_UPDATE.get(fk.on_update, 0))
        for table in visible_tables(ctx, services)
        for fk in table.foreign_keys
    ]  # fmt: skip


def _foreign_key_columns(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (f"{table.database}/{fk.name}", *columns, position)
        for table in visible_tables(ctx, services)
        for fk in table.foreign_keys
        for position, columns in enumerate(zip(fk.columns, fk.ref_columns, strict=True), 1)
    ]


def _tablestats(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    sizes, counters = TableSizes(services), services.engine.auto_increment
    return [
        (t.id, _name(t), "Initialized", sizes.estimate_rows(t), sizes.estimate_size(t)[2] // PAGE_BYTES, 0, 0,
         0 if t.auto_increment_column is None else min(counters.peek(t), 2**63 - 1), 0)
        for t in visible_tables(ctx, services)
    ]  # fmt: skip


def _last_update(table: Table, services: InstanceServices) -> dt.datetime:
    """Return the time of the table's analysis. The estimates for other tables are always current."""
    analysis = services.analyses.get(table.id)
    return utc_datetime(time.time_ns() // 1000 if analysis is None else analysis.time_us)


def _table_stats(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    sizes = TableSizes(services)
    return [
        (t.database, t.name, _last_update(t, services), sizes.estimate_rows(t), sizes.estimate_size(t)[2] // PAGE_BYTES,
         0)
        for t in visible_tables(ctx, services)
    ]  # fmt: skip


def _index_stats(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    sizes = TableSizes(services)
    rows: list[Row] = []
    for _, table, index in _indexes(ctx, services):
        if index.kind != "BTREE":
            continue
        start = (table.database, table.name, index.name, _last_update(table, services))
        for length in range(1, len(index.parts) + 1):
            cardinality = sizes.estimate_cardinality(table, index, length)
            rows.append((*start, f"n_diff_pfx{length:02d}", cardinality, None, ",".join(index.columns[:length])))
        pages = sizes.estimate_size(table)[2] // PAGE_BYTES if index is table.key_index else 0
        rows += [(*start, name, pages, None, "Estimated pages") for name in ("n_leaf_pages", "size")]
    return rows


#: The rows of tables whose columns are listed in information_schema.txt.
ROW_SOURCES: dict[str, Rows] = {
    "innodb_tables": _tables,
    "innodb_columns": _columns,
    "innodb_indexes": _index_rows,
    "innodb_fields": _fields,
    "innodb_foreign": _foreign_keys,
    "innodb_foreign_cols": _foreign_key_columns,
    "innodb_tablestats": _tablestats,
}
MYSQL: dict[str, SystemTable] = {
    "innodb_table_stats": SystemTable(
        columns_of("database_name", "table_name", ("last_update", datetime_type()), ("n_rows", bigint()),
                   ("clustered_index_size", bigint()), ("sum_of_other_index_sizes", bigint())),
        _table_stats,
    ),
    "innodb_index_stats": SystemTable(
        columns_of("database_name", "table_name", "index_name", ("last_update", datetime_type()), "stat_name",
                   ("stat_value", bigint()), ("sample_size", bigint()), ("stat_description", text(1024))),
        _index_stats,
        refreshes={"stat_value": refresh_statistics},
    ),
}  # fmt: skip
