"""Test that one statement reads one committed state, even if other sessions commit while it waits."""

from __future__ import annotations

import itertools
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.queries import STREAM_BATCH_ROWS
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.engine_world import has_read_views
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session

_SETUP = (
    "CREATE TABLE entries (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE total (id INT PRIMARY KEY, n INT)",
    "INSERT INTO entries VALUES (1, 1)",
    "INSERT INTO total VALUES (1, 1)",
    "CREATE FUNCTION read_total() RETURNS INT READS SQL DATA RETURN (SELECT n FROM total WHERE id = 1)",
    """CREATE FUNCTION count_matches() RETURNS INT READS SQL DATA
       RETURN (SELECT (SELECT n FROM total WHERE total.id = entries.n) FROM entries WHERE id = 1)""",
)
_ENTRIES = "FROM entries WHERE id BETWEEN 1 AND 200"
#: Each returns the number of entries twice: counted, and as `total` records it.
_QUERIES = (
    f"SELECT COUNT(*), (SELECT n FROM total WHERE id = 1) {_ENTRIES}",
    f"SELECT (SELECT COUNT(*) {_ENTRIES}), (SELECT n FROM total WHERE id = 1)",
    f"SELECT n, (SELECT COUNT(*) {_ENTRIES} AND entries.n = total.id) FROM total WHERE id = 1",
    f"SELECT c, n FROM (SELECT COUNT(*) AS c {_ENTRIES}) AS counted JOIN total ON total.id = 1",
    f"SELECT n FROM total WHERE id = 1 UNION ALL (SELECT id {_ENTRIES} ORDER BY id DESC LIMIT 1)",
    "SELECT COUNT(*), MAX(total.n) FROM total JOIN entries ON entries.id BETWEEN 1 AND 200 WHERE total.id = 1",
    "SELECT COUNT(*), read_total() FROM entries",
    "SELECT COUNT(*), count_matches() FROM entries",
    "SELECT c, n FROM (SELECT @c := COUNT(*) AS c FROM entries) AS counted, total",
)


class Sessions:
    """A reading session, and a writing one that adds an entry whenever the first is about to read a table."""

    def __init__(self, schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        self.engine, self._executor = schema.engine, Executor(schema.services)
        self.reading, self.writing = schema.ctx, SessionContext(2, schema.ctx.user, database="d")
        self._ids = itertools.count(2)

    async def run(self, sql: str, ctx: SessionContext | None = None) -> list[tuple[Any, ...]]:
        (result,) = [result async for result in self._executor.execute(ctx or self.reading, sql)]
        return await rows_in(result)

    async def add_entry(self) -> None:
        insert = f"INSERT INTO entries VALUES ({next(self._ids)}, 1)"
        for sql in ("BEGIN", insert, "UPDATE total SET n = n + 1 WHERE id = 1", "COMMIT"):
            await self.run(sql, self.writing)

    def commit_before_each_read(self, patch: pytest.MonkeyPatch) -> None:
        use_table = Transaction.use_table

        async def use_after_commit(tx: Transaction, table: Table) -> None:
            if tx.owner.session is self.reading:
                await self.add_entry()
            await use_table(tx, table)

        patch.setattr(Transaction, "use_table", use_after_commit)


def with_sessions(path: Path, work: Callable[[Sessions], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        sessions = Sessions(schema)
        for sql in _SETUP:
            await sessions.run(sql)
        await work(sessions)

    with_session(path, main)


@pytest.mark.parametrize(
    ("isolation", "in_transaction"),
    [
        ("REPEATABLE READ", False),
        ("READ COMMITTED", False),
        ("SERIALIZABLE", False),
        ("REPEATABLE READ", True),
        ("READ COMMITTED", True),
    ],
)
def test_all_parts_of_a_query_see_the_same_commits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, isolation: str, *, in_transaction: bool
) -> None:
    async def work(sessions: Sessions) -> None:
        await sessions.run(f"SET SESSION TRANSACTION ISOLATION LEVEL {isolation}")
        sessions.commit_before_each_read(monkeypatch)
        disagreeing = {}
        for sql in _QUERIES:
            if in_transaction:
                await sessions.run("BEGIN")
            first, second = itertools.chain.from_iterable(await sessions.run(sql))
            await sessions.run("COMMIT")
            if first != second:
                disagreeing[sql] = first, second
        assert not disagreeing
        assert not has_read_views(sessions.engine)

    with_sessions(tmp_path, work)


def test_subqueries_of_one_set_statement_see_the_same_commits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(sessions: Sessions) -> None:
        sessions.commit_before_each_read(monkeypatch)
        for assignments in (
            "@a = (SELECT COUNT(*) FROM entries), @b = (SELECT n FROM total)",
            f"@a = (SELECT n FROM total WHERE id = 1), @c = 'x', @b = (SELECT COUNT(*) {_ENTRIES})",
            "@a = 1 + (SELECT MAX(id) FROM entries), @d = 1 / 4, @b = (select n + 1 from total), @e = (SELECT NULL)",
        ):
            await sessions.run(f"SET {assignments}")
            ((first, second),) = await sessions.run("SELECT @a, @b")
            assert first == second > 1, assignments
        assert await sessions.run("SELECT @c, @d = 0.25, @e") == [("x", 1, None)]

    with_sessions(tmp_path, work)


def test_read_committed_sees_new_commits_after_a_statement_that_held_a_view(tmp_path: Path) -> None:
    async def work(sessions: Sessions) -> None:
        many_rows = STREAM_BATCH_ROWS * 3
        await sessions.run("CREATE TABLE many (id INT PRIMARY KEY)")
        await sessions.run("INSERT INTO many VALUES " + ", ".join(f"({n})" for n in range(many_rows)))
        for sql in ("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN"):
            await sessions.run(sql)
        assert await sessions.run("SELECT COUNT(*), read_total() FROM entries") == [(1, 1)]
        await sessions.add_entry()
        streamed = "SELECT id, t FROM many, (SELECT @t := n AS t FROM total) AS known ORDER BY id"
        assert await sessions.run(streamed) == [(n, 2) for n in range(many_rows)]
        await sessions.add_entry()
        with pytest.raises(MySQLError, match="more than 1 row"):
            await sessions.run("SELECT read_total(), (SELECT id FROM entries)")
        assert not has_read_views(sessions.engine)
        await sessions.add_entry()
        assert await sessions.run("SELECT n FROM total WHERE id = 1") == [(4,)]
        assert await sessions.run("SELECT COUNT(*), read_total() FROM entries") == [(4, 4)]

    with_sessions(tmp_path, work)
