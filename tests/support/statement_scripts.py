"""Run scripts of statements through one engine's executor and check the expected answers."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import LATER, EncoderFactory
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.execution.executor import Executor
from aurora_mysql.sql.execution.fast_path import Shortcut, begun, done, ended
from aurora_mysql.sql.execution.text_cache import cut
from aurora_mysql.sql.result import Ok, Result, ResultColumn, ResultSet
from aurora_mysql.sql.syntax.text_patterns import Cut
from tests.support.schema_session import SchemaSession, with_session

#: (statement, expected): an int is affected rows, a pair (affected, insert id), a list rows, and a str an error number.
Script = Sequence[tuple[str, Any]]


class PlainEncoding:
    """A fast-path row encoding that leaves rows as tuples."""

    def encoder_of(self, columns: Sequence[ResultColumn]) -> EncoderFactory:
        return lambda positions: lambda row: tuple([row[at] for at in positions])

    def finish(self, shortcut: Shortcut) -> Shortcut:
        return shortcut


PLAIN = PlainEncoding()


async def run_shortcut(executor: Executor, ctx: SessionContext, found: Cut) -> Result | None:
    """Run the statement on its cached fast path and wait for durability. Return None if no fast path applies."""
    table = executor.shortcuts(ctx, PLAIN)
    shortcut = None if table is None else table.of_text(ctx, found[0])
    if shortcut is None:
        return None
    status = executor.services.status
    if isinstance(shortcut, Shortcut):
        rows = shortcut.run(ctx, found[1])
        if rows is None:
            return None
        done(shortcut, ctx, status)
        return ResultSet(shortcut.columns, list(rows))
    completion: asyncio.Future[tuple[Ok, Exception | None]] = asyncio.get_running_loop().create_future()
    ok = shortcut.run(ctx, found[1], lambda *outcome: completion.set_result(outcome))
    if ok is None:
        return None
    begun(shortcut, ctx, status)
    ok, error = await completion if ok is LATER else (ok, None)
    ended(ctx, ok, error)
    if error is not None:
        raise error
    return ok


async def run_text(executor: Executor, ctx: SessionContext, sql: str) -> AsyncIterator[Result]:
    """Run `sql` as the session layer does, using the fast paths for statements seen before."""
    found = cut(sql)
    fast_result = None if found is None else await run_shortcut(executor, ctx, found)
    if fast_result is not None:
        yield fast_result
        return
    work = executor.try_run_cached(ctx, sql, found)
    if work is not None:
        yield await work
        return
    async for result in executor.execute(ctx, sql):
        yield result


async def answer(executor: Executor, session: SchemaSession, sql: str) -> Any:
    try:
        (result,) = [r async for r in run_text(executor, session.ctx, sql)]
    except MySQLError as error:
        return error
    if isinstance(result, ResultSet):
        assert isinstance(result.rows, list)
        return [tuple(row) for row in result.rows]
    return result


def run_script(path: Path, script: Script) -> None:
    """Run `script` on a fresh engine in `path` and compare every answer."""

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql, expected in script:
            actual = await answer(executor, session, sql)
            if isinstance(expected, str):
                assert isinstance(actual, MySQLError) and actual.errno == int(expected), (sql, actual)
            elif isinstance(expected, list):
                assert actual == expected, (sql, actual)
            elif isinstance(expected, tuple):
                assert isinstance(actual, Ok) and (actual.affected_rows, actual.insert_id) == expected, (sql, actual)
            else:
                assert isinstance(actual, Ok) and actual.affected_rows == expected, (sql, actual)

    with_session(path, work)
