"""Estimates of the rows, size and index cardinality of tables, for information_schema and SHOW."""

from __future__ import annotations

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.sql.context.services import InstanceServices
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
        """Estimate the distinct values of the first `length` columns of `index`. Return 0 if they were not counted.

        Migration tools read the indexes of many tables, so only an analyzed table costs a query of the column store.
        """
        analysis = self._services.analyses.get(table.id)
        if analysis is None:
            return 0
        if index.kind != "BTREE" or (index.unique and length == len(index.parts)):
            return self.estimate_rows(table)
        return analysis.distinct.get(index.columns[:length], 0)
