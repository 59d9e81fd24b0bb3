"""Read offload: decide whether the writer may run a query on a reader instance, and send it there."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from functools import partial

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.admission import LONG_QUERY_S
from aurora_mysql.engine.transaction.queries import EncodedStream
from aurora_mysql.engine.transaction.read_view import begins_with_newest
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery
from aurora_mysql.sql.context.read_offload import ReadRequest
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.parse.samples import get_list_work
from aurora_mysql.sql.result import EncodedRows, ResultColumn, Value


async def can_offload(
    services: InstanceServices, ctx: SessionContext, tx: Transaction, tables: Sequence[Table]
) -> bool:
    """Return True if the session allows offloading and the query reads the latest committed state of `tables`.

    A transaction with a long-lived read view qualifies only while the tables haven't changed since the view was opened.
    """
    if services.read_offloader is None or not services.engine.is_writer or not tx.uses_columnar_copy:
        return False
    if tx.has_writes or tx.isolation == "READ-UNCOMMITTED" or not services.variables.get("aurora_offload_reads", ctx):
        return False
    return not tx.keeps_view or await begins_with_newest(tx, tables)


async def try_offload(
    select: CompiledQuery,
    columns: Sequence[ResultColumn],
    services: InstanceServices,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
) -> EncodedStream[EncodedRows] | None:
    """Run the query on a reader that has applied all current commits. Return None if it must run locally.

    Raises:
        MySQLError, duckdb.Error: see :mod:`aurora_mysql.sql.context.read_offload`.
    """
    offloader, engine = services.read_offloader, services.engine
    if offloader is None or select.relations or any(table.temporary for table in select.tables):
        return None
    for table in select.tables:
        await tx.use_table(table)
    bind = partial(bind_sources, select.sources, ctx, tx, params)
    values = await asyncio.to_thread(bind) if get_list_work(params) else bind()
    request = ReadRequest(
        engine.visible_lsn,
        engine.catalog.version,
        select.sql,
        values,
        [n for n, source in enumerate(select.sources) if source is warning_token],
        [table.id for table in select.tables],
        columns,
        ctx.activity.wire_format == "binary",
        list(select.lower().assumed),
        ctx.settings.zone_name,
    )
    started_s = time.monotonic()
    stream = await offloader.read(ctx, request)
    if stream is not None:
        # A query that was fast on the reader runs locally next time.
        tx.took_long = time.monotonic() - started_s >= LONG_QUERY_S
        ctx.usage.used_duckdb = True
        services.status["Aurora_offloaded_reads"] += 1
    return stream
