"""Estimates of the rows, size and index cardinality of tables, for information_schema and SHOW."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.ddl.table_builder import storage_bytes

PAGE_BYTES = 16384


class TableSizes:
    """The estimates at one moment. They combine the column store's row counts with the last ANALYZE TABLE."""

    def __init__(self, services: InstanceServices) -> None:
        self._services = services
        self._stored_rows: dict[str, int] | None = None

    def estimate_rows(self, table: Table) -> int:
        if self._stored_rows is None:
            self._stored_rows = self._read_stored_rows()
        stored = self._stored_rows.get(table.storage_name, 0)
        analysis = self._services.analyses.get(table.id)
        if analysis is None or stored < analysis.stored_rows:  # a checkpoint has removed the deleted rows since
            return stored
        return analysis.rows + stored - analysis.stored_rows

    def _read_stored_rows(self) -> dict[str, int]:
        """Return the column store's row counts. That takes milliseconds, so they are kept until it changes."""
        services, engine = self._services, self._services.engine
        version = engine.applied_lsn, engine.apply_queue.checkpointed_lsn
        if services.stored_rows is None or services.stored_rows[0] != version:
            services.stored_rows = version, engine.column_store.table_rows()
        return services.stored_rows[1]

    def estimate_size(self, table: Table) -> tuple[int, int, int]:
        """Estimate (rows, average row length, data length) as InnoDB would store the table, in whole pages."""
        rows = self.estimate_rows(table)
        width = sum(min(storage_bytes(c), 64) for c in table.user_columns) + 20
        return rows, width if rows else 0, max(-(-rows * width // PAGE_BYTES), 1) * PAGE_BYTES

    def estimate_cardinality(self, table: Table, index: Index, length: int) -> int:
        """Estimate the distinct values of the first `length` parts of `index`, after :func:`refresh_cardinalities`.

        For a table that was not counted, return the last known number of rows.
        """
        counted = self._services.cardinalities.get(table, index, length)
        return self._services.engine.table_sizes.get_last_estimate(table) if counted is None else counted


async def refresh_cardinalities(ctx: SessionContext, services: InstanceServices, tables: Iterable[Table]) -> None:
    """Update the outdated cardinalities of `tables`, outside the session's transaction."""
    tx = services.engine.begin(NoSession(), read_only=True, autocommit=True)
    try:
        await services.cardinalities.refresh(tx, tables, services.variables.get("information_schema_stats_expiry", ctx))
    finally:
        await tx.rollback()
