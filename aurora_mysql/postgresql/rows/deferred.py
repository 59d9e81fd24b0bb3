"""Return the rows of a query whose functions or locks must affect only the rows that its caller reads."""

from __future__ import annotations

import struct
from collections.abc import AsyncIterator

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.rows.results import read_all
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.util.closing_stream import ClosingStream, close

MAX_COUNT = 1 << 62


async def deliver(session: Session, demand: Demand, batches: AsyncIterator[RowBatch]) -> Outcome:
    """Read all `batches` now, or for a cursor each one when it is fetched. They must respect `demand.next_rows`."""
    if not demand.is_stepwise:
        return Outcome("SELECT", await read_all(session, Outcome("", batches)))
    runs_code, demand.is_deferred = session.mirror.runs_code, True

    async def resume() -> AsyncIterator[RowBatch]:
        while True:
            session.mirror.runs_code = runs_code  # Other statements have run since the last batch.
            if (batch := await anext(batches, None)) is None:
                return
            yield batch

    return Outcome("SELECT", ClosingStream(resume(), lambda: close(batches)))


def refuse_pause(demand: Demand, batch: RowBatch) -> None:
    """Fail if a cursor stops within a batch, because the functions of its later rows have already had effects."""
    if 0 < demand.next_rows <= batch.row_count:
        feature = "fetching only some rows of a cursor whose subquery or WITH query calls a function with effects"
        raise unsupported(feature, "Fetch all rows at once, or call the function in the outermost select list.")


def replace_limit(query: Node, count: int | None) -> Node:
    """Return a query that has `count` as its LIMIT, and no OFFSET."""
    limit = {"node": "CONST", "consttype": types.INT8, "consttypmod": -1, "constisnull": count is None}
    limit["constvalue"] = struct.pack("=q", min(count or 0, MAX_COUNT))
    return {**query, "limitOffset": None, "limitCount": limit}
