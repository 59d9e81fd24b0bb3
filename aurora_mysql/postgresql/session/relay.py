"""Run a statement that uses none of the engine's tables in the mirror, and relay its rows."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator, Sequence

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.mirror.clock import pin_clock
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters, Response, encode_portal
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, Statement
from aurora_mysql.util.closing_stream import ClosingStream

_FIRST_BATCH_ROWS, _MAX_BATCH_ROWS, _BATCH_BYTES = 200, 10_000, 1 << 20
_portal_numbers = itertools.count()


async def relay(
    session: Session, mirror: MirrorConnection, statement: Statement, params: Parameters, formats: Sequence[int]
) -> Outcome:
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

    sql = statement.sql if statement.tree is None else pin_clock(statement.sql)
    first = await fetch(encode_portal(sql, params, statement.param_types, formats, name), _FIRST_BATCH_ROWS)
    tag = "SELECT" if statement.tree is not None else first.tag or statement.keyword
    if not first.tag:
        return Outcome(tag, ClosingStream(stream(first), close_portal))
    await close_portal()
    return Outcome(tag, _join_rows(first))


def _join_rows(response: Response) -> RowBatch:
    return RowBatch(b"".join(response.data_rows), len(response.data_rows))
