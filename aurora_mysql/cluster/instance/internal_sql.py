"""Run one statement for the manager, by default with all privileges, and without a client connection."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from contextlib import aclosing
from decimal import Decimal

from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.cluster.process.instance_rpc import SqlResult, SqlValue
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, Result, ResultSet, Value
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

#: A response is one line of the control protocol. The remainder is for the column names.
_MAX_ROWS_BYTES = MAX_LINE_BYTES * 3 // 4
_TIMEOUT_S = 30.0


async def run_internal_sql(
    executor: Executor,
    sql: str,
    params: Sequence[Value] = (),
    max_rows: int = 1000,
    database: str = "",
    account: Sequence[str] = (),
    variables: Mapping[str, Value] | None = None,
) -> SqlResult:
    """Return `columns` (names), `rows`, `affected`, and `truncated` if rows were left out. Raises ControlError.

    The session is not in the process list, and its statement is neither logged nor counted in the digests, so that
    monitoring doesn't show up in its own results. With the user and the host of an `account`, the session has only the
    privileges that a login of that account starts with. `variables` has valid values of session variables.
    """
    user = executor.engine.catalog.users.get((account[0], account[1])) if account else INTERNAL_USER
    if user is None:
        raise ControlError(f"the account {'@'.join(account)} no longer exists")
    ctx = SessionContext(executor.services.processes.next_id(), user, ClientInfo(user.user, user.host))
    (executor.begin_session if account else executor.services.variables.begin_session)(ctx)
    ctx.get_engine_version = executor.services.processes.get_engine_version
    ctx.autocommit, ctx.database = True, database
    ctx.set_variables(variables or {})
    timer = asyncio.get_running_loop().call_later(_TIMEOUT_S, lambda: ctx.interrupt(whole_connection=True))
    try:
        answer: SqlResult = {"columns": [], "rows": [], "affected": 0, "truncated": False}
        async for result in _execute(executor, ctx, sql, params):
            if isinstance(result, Ok):
                answer["affected"] = result.affected_rows
            elif isinstance(result, ResultSet):
                answer["columns"] = [column.name for column in result.columns]
                answer["rows"], answer["truncated"] = await _collect_rows(result, max_rows)
            else:
                raise ControlError("the statement needs a client connection")
        if len(json.dumps(answer["columns"])) > (MAX_LINE_BYTES - _MAX_ROWS_BYTES) // 2:
            raise ControlError("the names of the result's columns are too long")
        return answer
    except MySQLError as error:
        raise ControlError(f"ERROR {error.errno}: {error.message}") from None
    finally:
        timer.cancel()
        await executor.close_session(ctx)


async def _execute(executor: Executor, ctx: SessionContext, sql: str, params: Sequence[Value]) -> AsyncIterator[Result]:
    if params:
        prepared = await executor.prepare(ctx, ctx.make_source(sql))
        if prepared.param_count != len(params):
            raise ControlError(f"the statement has {prepared.param_count} parameters, not {len(params)}")
        results = executor.call_prepared(ctx, prepared, params)
        if results is None:
            yield await executor.execute_prepared(ctx, prepared, params)
            return
    else:
        results = executor.execute(ctx, sql)
    async for result in results:
        yield result


async def _collect_rows(result: ResultSet, max_rows: int) -> tuple[list[list[SqlValue]], bool]:
    """Return the rows that fit the limits, and whether there were more."""
    rows: list[list[SqlValue]] = []
    size_bytes = 0
    async with aclosing(_iterate_batches(result)) as batches:
        async for batch in batches:
            for row in batch:
                values = [_to_json(value) for value in row]
                size_bytes += len(json.dumps(values)) + 2
                if len(rows) >= max_rows or size_bytes > _MAX_ROWS_BYTES:
                    return rows, True
                rows.append(values)
    return rows, False


async def _iterate_batches(result: ResultSet) -> AsyncGenerator[Sequence[Sequence[Value]]]:
    if isinstance(result.rows, Sequence):
        yield result.rows
        return
    try:
        async for batch in result.rows:
            yield batch
    finally:
        if (close := getattr(result.rows, "aclose", None)) is not None:
            await close()


def _to_json(value: Value) -> SqlValue:
    """Return integers and floats as numbers, and other values as MySQL's text."""
    if value is None or isinstance(value, float):
        return value
    if isinstance(value, int) or (isinstance(value, Decimal) and value.as_tuple().exponent == 0):
        return int(value)
    return to_text(value)
