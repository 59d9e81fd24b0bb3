"""Estimates of the rows, size and index cardinality of tables, for information_schema and SHOW."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.sql.context.services import InstanceServices, ObjectFilter
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.ddl.table_builder import storage_bytes
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.util.memoize import attribute_cache

PAGE_BYTES = 16384


@attribute_cache
def _estimate_row_bytes(table: Table) -> int:
    return sum(min(storage_bytes(column), 64) for column in table.user_columns) + 20


def estimate_rows(services: InstanceServices, table: Table) -> int:
    """Combine the column store's row count with that of the last ANALYZE TABLE."""
    stored = services.engine.apply_queue.deferral.estimate_stored_rows(table)
    analysis = services.analyses.get(table.id)
    if analysis is None or stored < analysis.stored_rows:  # a checkpoint has removed the deleted rows since
        return stored
    return analysis.rows + stored - analysis.stored_rows


def estimate_size(services: InstanceServices, table: Table) -> tuple[int, int, int]:
    """Estimate (rows, average row length, data length) as InnoDB would store the table, in whole pages."""
    rows = estimate_rows(services, table)
    width = _estimate_row_bytes(table)
    return rows, width if rows else 0, max(-(-rows * width // PAGE_BYTES), 1) * PAGE_BYTES


def count_pages(services: InstanceServices, table: Table) -> int:
    return estimate_size(services, table)[2] // PAGE_BYTES


def estimate_cardinality(services: InstanceServices, table: Table, index: Index, length: int) -> int:
    """Estimate the distinct values of the first `length` parts of `index`, after :func:`refresh_cardinalities`.

    For a table that was not counted, return the last known number of rows.
    """
    counted = services.cardinalities.get(table, index, length)
    return services.engine.table_sizes.get_last_estimate(table) if counted is None else counted


async def refresh_cardinalities(ctx: SessionContext, services: InstanceServices, tables: Iterable[Table]) -> None:
    """Update the outdated cardinalities of `tables`, outside the session's transaction."""
    tx = services.engine.begin(NoSession(), read_only=True, autocommit=True)
    try:
        await services.cardinalities.refresh(tx, tables, services.variables.get("information_schema_stats_expiry", ctx))
    finally:
        await tx.rollback()


async def refresh_statistics(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter) -> None:
    await refresh_cardinalities(ctx, services, Scan(ctx, services, name_filter).list_tables())
