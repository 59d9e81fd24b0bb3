"""Run a statement that uses none of the engine's tables in the mirror, and relay its rows."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator, Sequence

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.code.clock_keywords import pin_clock
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters, Response, encode_portal
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, Statement, get_demand
from aurora_mysql.postgresql.translate.call_counts import is_counted, list_functions
from aurora_mysql.postgresql.write.self_contained import is_self_contained
from aurora_mysql.util.closing_stream import ClosingStream

_FIRST_BATCH_ROWS, _MAX_BATCH_ROWS, _BATCH_BYTES = 200, 10_000, 1 << 20
_portal_numbers = itertools.count()


async def must_defer(session: Session, statement: Statement, *, is_in_code: bool) -> bool:
    """Return True if a cursor reads the statement, and could tell when the mirror computes each row."""
    if not get_demand(session, statement).is_stepwise:
        return False
    builtins = await load_builtins(session.mirror, statement.schema.added)
    names = {one.name for one in list_functions(statement.tree, builtins) if is_counted(one)}
    if not is_in_code:
        return bool(names)
    # Each row of a paused query costs the code a request, and most functions are volatile only by default.
    return not all(is_self_contained(statement.schema, builtins, name.partition(".")[2]) for name in names)


async def relay(
    session: Session,
    mirror: MirrorConnection,
    statement: Statement,
    params: Parameters,
    formats: Sequence[int],
    *,
    defers: bool = False,
) -> Outcome:
    """If the call `defers` the rows, the connection must stay in its transaction until the stream is closed."""
    name = f"relay{next(_portal_numbers)}"

    async def fetch(request: bytes, max_rows: int) -> Response:
        response = await mirror.request(request + messages.encode_execute(name, max_rows))
        for notice in response.notices:
            session.client.send(messages.encode_notice(b"N", notice))
        return response

    async def stream(response: Response) -> AsyncIterator[RowBatch]:
        while not response.tag:
            yield (batch := _join_rows(response))
            max_rows = min(_MAX_BATCH_ROWS, 1 + _BATCH_BYTES * batch.row_count // len(batch.data))
            response = await fetch(b"", max_rows)
        yield _join_rows(response)

    async def close_portal() -> None:
        await mirror.close_portal(name)

    async def stream_on_demand() -> AsyncIterator[RowBatch]:
        response = Response()
        while not response.tag:
            mirror.runs_code = runs_code
            response = await fetch(b"", min(demand.next_rows or _FIRST_BATCH_ROWS, _FIRST_BATCH_ROWS))
            yield _join_rows(response)

    sql = statement.sql if statement.tree is None else pin_clock(statement.sql)
    portal, demand = encode_portal(sql, params, statement.param_types, formats, name), get_demand(session, statement)
    if defers:
        runs_code = mirror.runs_code
        await mirror.request(portal)
        demand.is_deferred = True
        return Outcome("SELECT", ClosingStream(stream_on_demand(), close_portal))
    first = await fetch(portal, demand.max_rows or _FIRST_BATCH_ROWS)
    tag = "SELECT" if statement.tree is not None else first.tag or statement.keyword
    if not first.tag and not demand.max_rows:
        return Outcome(tag, ClosingStream(stream(first), close_portal))
    await close_portal()
    return Outcome(tag, _join_rows(first))


def _join_rows(response: Response) -> RowBatch:
    return RowBatch(b"".join(response.data_rows), len(response.data_rows))
