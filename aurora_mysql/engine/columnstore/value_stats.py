"""Initializes the statistics about a new table's values, which plans depend on."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.key_upgrade import record_changed_collations
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.case_stats import CaseStats
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rows.irregular_values import IrregularValues
from aurora_mysql.redo.record import SchemaChange


def inherit_value_stats(
    irregular_values: IrregularValues, case_stats: CaseStats, table: Table, dropped: Sequence[Table]
) -> None:
    """Initialize the statistics of a table that DuckDB lacks. The row store adds those of its rows."""
    case_stats.add_table(table)
    for old in dropped:
        if old.storage_name == table.storage_name:
            irregular_values.add(table.id, irregular_values.get_recorded(old.id))


def init_value_stats(
    store: ColumnStore,
    irregular_values: IrregularValues,
    case_stats: CaseStats,
    change: SchemaChange,
    table: Table,
    dropped: Sequence[Table],
) -> None:
    """Initialize the value statistics of a new table, which may have taken over the rows of a dropped one."""
    case_stats.add_table(table)
    if table.storage_name in store.unwritten:
        return
    before = next((old for old in dropped if old.storage_name == table.storage_name), None)
    if before is None and not any(
        s.startswith(f"INSERT INTO vol.main.{table.physical_name} ") for s in change.statements
    ):
        return
    for old in dropped:
        irregular_values.add(table.id, irregular_values.get_recorded(old.id))
    record_changed_collations(store, table, dropped, irregular_values)
    if any(old.id in irregular_values.unscanned for old in dropped):
        irregular_values.add_unscanned([table.id])
    # An added column has the same value in every row, so one row is enough.
    names = ", ".join(quote(column.name) for column in table.columns)
    sample = fetch_all(store.root.execute(f"SELECT {names} FROM vol.main.{table.physical_name} LIMIT 1"))
    ArrowLayout(table, irregular_values, case_stats).rows(sample)
    if before is not None:
        case_stats.inherit(before, table)
    else:
        case_stats.scan(table, lambda sql: store.root.execute(sql).fetchall()[0])
