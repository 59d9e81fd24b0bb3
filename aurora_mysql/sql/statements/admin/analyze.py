"""Count a table's rows and the distinct values of its indexes for ANALYZE TABLE.

Only information_schema, SHOW and the statistics tables read the result. Query plans don't depend on it.
"""

from __future__ import annotations

import time

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Table
from aurora_mysql.sql.context.services import InstanceServices, TableAnalysis
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.admin.set_statement import evaluate
from aurora_mysql.sql.statements.transactions import statements

_SAMPLE_ROWS = 50_000
#: If more than one in this many sampled rows has a new value, the rest of the table is assumed to have new values too.
_ROWS_PER_GROWING_VALUE = 10


async def analyze_table(table: Table, services: InstanceServices, ctx: SessionContext) -> None:
    """Measure `table` with the session's privileges, and keep the result in `services.analyses`."""
    engine = services.engine
    source = f"{backtick(table.database)}.{backtick(table.name)}"
    try:
        rows = int(await evaluate(f"(SELECT COUNT(*) FROM {source})", services, ctx))
        distinct = {prefix: await _count_distinct(prefix, source, rows, services, ctx) for prefix in _prefixes(table)}
    finally:
        await statements.rollback(ctx)  # without autocommit, the queries have begun a transaction
    await engine.apply_queue.wait(engine.visible_lsn)
    stored_rows = engine.column_store.table_rows().get(table.storage_name, 0)
    services.stored_rows = None  # Estimates must not combine the analysis with older counts.
    existing = {other.id for other in engine.catalog.tables.values()}
    services.analyses = {table_id: kept for table_id, kept in services.analyses.items() if table_id in existing}
    services.analyses[table.id] = TableAnalysis(rows, stored_rows, distinct, time.time_ns() // 1000)


def _prefixes(table: Table) -> set[tuple[str, ...]]:
    """Return the leading columns of the indexes, except whole unique keys and prefixes that have an expression."""
    prefixes = {
        index.columns[:length]
        for index in table.indexes
        if index.kind == "BTREE"
        for length in range(1, len(index.columns) + (not index.unique))
    }
    return {prefix for prefix in prefixes if not any(name.startswith(FUNCTIONAL_PREFIX) for name in prefix)}


async def _count_distinct(
    prefix: tuple[str, ...], source: str, rows: int, services: InstanceServices, ctx: SessionContext
) -> int:
    if rows <= 1:
        return rows
    columns = ", ".join(map(backtick, prefix))
    sample = f"(SELECT {columns} FROM {source} LIMIT {_SAMPLE_ROWS}) AS sampled"
    count = int(await evaluate(f"(SELECT COUNT(*) FROM (SELECT DISTINCT * FROM {sample}) AS found)", services, ctx))
    is_growing = rows > _SAMPLE_ROWS and count * _ROWS_PER_GROWING_VALUE > _SAMPLE_ROWS
    return count * rows // _SAMPLE_ROWS if is_growing else count
