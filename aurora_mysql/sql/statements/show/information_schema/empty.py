"""System tables that are always empty here, but must exist because client tools query them.

In a table definition, a column name ending in ``#`` is a BIGINT and one ending in ``@`` is a datetime. All other
columns are strings.
"""

from __future__ import annotations

from pathlib import Path

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter, Rows, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.system_table_builders import bigint, datetime_type, empty, text


def _parse_column(name: str) -> tuple[str, ColumnType]:
    if name.endswith("#"):
        return name[:-1], bigint(False)
    if name.endswith("@"):
        return name[:-1], datetime_type()
    return name, text(256)


def parse_empty_tables(definitions: str) -> dict[str, SystemTable]:
    """Build empty system tables from lines that each hold a table name followed by its column names."""
    tables = {}
    for line in definitions.strip().splitlines():
        name, *columns = line.split()
        tables[name] = empty(*map(_parse_column, columns))
    return tables


def add_missing_tables(
    database: str, implemented: dict[str, SystemTable], row_sources: dict[str, Rows]
) -> dict[str, SystemTable]:
    """Add to `implemented` the MySQL 8.0.33 tables and columns that it lacks, as listed in ``<database>.txt``.

    The added tables are empty unless `row_sources` has their rows.
    """
    reference = parse_empty_tables(Path(__file__).with_name(f"{database}.txt").read_text())
    reference |= {name: SystemTable(reference[name].columns, rows) for name, rows in row_sources.items()}
    return reference | {
        name: _add_missing_columns(table, reference[name]) if name in reference else table
        for name, table in implemented.items()
    }


def _add_missing_columns(implemented: SystemTable, reference: SystemTable) -> SystemTable:
    """Append the columns of `reference` that `implemented` lacks. They hold 0 if they are numeric, otherwise NULL."""
    names = {name.lower() for name, _ in implemented.columns}
    missing = [column for column in reference.columns if column[0].lower() not in names]
    values = tuple(0 if kind.name == "bigint" else None for _, kind in missing)

    def rows(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
        return [(*row, *values) for row in implemented.scan(ctx, services, name_filter)]

    return SystemTable([*implemented.columns, *missing], rows, rows) if missing else implemented


MYSQL = parse_empty_tables(
    """
    func name ret# dl type
    general_log event_time@ user_host thread_id# server_id# command_type argument
    plugin name dl
    servers Server_name Host Db Username Password Port# Socket Wrapper Owner
    slow_log start_time@ user_host query_time lock_time rows_sent# rows_examined# db last_insert_id# insert_id# server_id# sql_text thread_id#
    """  # noqa: E501
)

#: These list the metrics that MySQL 8.4 exports to OpenTelemetry.
PERFORMANCE_SCHEMA_OF_84 = parse_empty_tables(
    """
    setup_meters NAME FREQUENCY# ENABLED DESCRIPTION
    setup_metrics NAME METER METRIC_TYPE NUM_TYPE UNIT DESCRIPTION
    """
)
