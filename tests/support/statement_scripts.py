"""Run scripts of statements through one engine's executor and check the expected answers."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Any

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.text_cache import cut_in_mode
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, Result, ResultSet
from tests.support.schema_session import SchemaSession
from tests.support.shared_engine import with_shared_session

#: (statement, expected): an int is affected rows, a pair (affected, insert id), a list rows, and a str an error number.
Script = Sequence[tuple[str, Any]]


async def run_text(executor: Executor, ctx: SessionContext, sql: str) -> AsyncIterator[Result]:
    """Run `sql` as the session layer does, using the text cache for statements seen before."""
    work = executor.try_run_cached(ctx, sql, cut_in_mode(sql, ctx.settings))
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


def run_script(script: Script) -> None:
    """Run `script` in an empty database and compare every answer."""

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

    with_shared_session(work)
