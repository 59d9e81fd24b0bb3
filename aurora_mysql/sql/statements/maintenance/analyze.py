"""Count a table's rows and the distinct values of its indexes for ANALYZE TABLE.

Only information_schema, SHOW and the statistics tables read the result. Query plans don't depend on it.
"""

from __future__ import annotations

import time

import duckdb

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.context.services import InstanceServices, TableAnalysis
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error


async def analyze_table(table: Table, services: InstanceServices, ctx: SessionContext) -> None:
    """Measure `table`, and keep the result in `services`. The session must have no open transaction."""
    engine = services.engine
    tx = engine.begin(ctx, autocommit=True)
    try:
        rows = await services.cardinalities.analyze(tx, table)
    except duckdb.Error as error:
        raise map_duckdb_error(error) from error
    finally:
        await tx.rollback()
    stored_rows = engine.local_indexes.stored_rows[table.storage_name]
    existing = engine.catalog.tables_by_id
    services.analyses = {table_id: kept for table_id, kept in services.analyses.items() if table_id in existing}
    services.analyses[table.id] = TableAnalysis(rows, stored_rows, time.time_ns() // 1000)
