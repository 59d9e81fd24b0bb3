"""A session that runs statements with a fast path enabled and disabled, and compares the results."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultColumn
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession
from tests.support.shared_engine import with_shared_session

_NOT_NULL = 1


class Session:
    """A session whose `switch` callback turns the fast path on or off."""

    def __init__(self, schema: SchemaSession, switch: Callable[[bool], None]) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        self.executor, self.ctx, self._switch = Executor(schema.services), schema.ctx, switch

    async def answer(self, sql: str) -> object:
        """Return everything that a client would see, with duplicate warnings removed."""
        try:
            result = await anext(self.executor.execute(self.ctx, sql))
            if isinstance(result, Ok):
                return result.affected_rows
            return result.columns, await rows_in(result), set(map(str, self.ctx.warnings))
        except MySQLError as error:
            return error.errno, error.message

    async def rows(self, sql: str) -> object:
        return (await self.answer(sql))[1]

    async def compare(self, *statements: str) -> None:
        """Run the statements without and then with the fast path, each time with an empty plan cache."""
        answers = []
        for use_fast_path in (False, True):
            self._switch(use_fast_path)
            self.executor = Executor(self.executor.services)
            answers.append([await self.answer(sql) for sql in statements])
        for sql, general, fast in zip(statements, *answers, strict=True):
            message = f"{sql}\n  general path: {general}\n  fast path: {fast}"
            if isinstance(general, tuple) and isinstance(fast, tuple) and len(general) == len(fast) == 3:
                assert fast[1:] == general[1:], message
                assert all(_is_equal_or_wider(*pair) for pair in zip(fast[0], general[0], strict=True)), message
            elif isinstance(general, tuple) and isinstance(fast, tuple) and general[0] == 1690:
                assert fast[0] == 1690, message  # the message has the value of whichever row was computed first
            else:
                assert fast == general, message


def _is_equal_or_wider(fast: ResultColumn, general: ResultColumn) -> bool:
    """Return True if the columns are equal, except that a rewritten expression may be longer or nullable."""
    if fast.length_bytes > general.length_bytes:
        fast = replace(fast, length_bytes=general.length_bytes, type_code=general.type_code)
    return replace(fast, flags=fast.flags | general.flags & _NOT_NULL) == general


def in_session(
    table: Sequence[str], switch: Callable[[bool], None], work: Callable[[Session], Awaitable[None]]
) -> None:
    """Run `work` in a new session. `table` holds a CREATE TABLE and an INSERT statement."""

    async def prepared(schema: SchemaSession) -> None:
        await schema.run(table[0])
        session = Session(schema, switch)
        inserted = await session.answer(table[1])
        assert isinstance(inserted, int), inserted
        await work(session)

    with_shared_session(prepared)
