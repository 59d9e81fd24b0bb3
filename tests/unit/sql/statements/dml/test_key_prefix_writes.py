"""Test that UPDATE and DELETE by key or index prefix give the same result with and without the row store."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.engine.transaction import queries
from aurora_mysql.engine.transaction.row_reads import open_table
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok
from aurora_mysql.sql.run import row_runner
from tests.support.exhaustive import mark_seeds
from tests.support.outcomes import Outcome, outcomes_of
from tests.support.query_session import bypass_row_store
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text

TABLES = (
    "CREATE TABLE line (w INT, d INT, o INT, n INT, v INT, s VARCHAR(5), PRIMARY KEY (w, d, o, n), KEY by_v (v, s))",
    "CREATE TABLE one (id INT PRIMARY KEY, v INT, UNIQUE KEY by_v (v))",
    "CREATE VIEW cheap AS SELECT * FROM line WHERE v < 5 WITH CHECK OPTION",
)
#: Statements that the row store can serve for a small table in memory.
STATEMENTS = (
    "UPDATE line SET v = v + 1 WHERE w = {w} AND d = {d}",
    "UPDATE line SET v = v - 2.5, s = 'x' WHERE w = {w} AND d = {d} AND o = {o}",
    "UPDATE line SET n = n + 1 WHERE w = {w} AND d = {d} AND o = {o}",
    "UPDATE line SET n = n + 10 WHERE w = {w} AND d = {d} AND n < 10 AND o = {o}",
    "UPDATE line SET s = 'long text' WHERE w = {w} AND d = {d} AND o > {o}",
    "UPDATE cheap SET v = v + 1 WHERE w = {w} AND d = {d}",
    "UPDATE line SET s = 'y' WHERE v = {o} AND s = 'X'",
    "DELETE FROM line WHERE w = {w} AND d = {d} AND o = {o}",
    "DELETE FROM line WHERE w = {w} AND o = {o} AND n = 1",
    "DELETE FROM line WHERE w = {w} AND d = {d} LIMIT 1",
    "INSERT INTO line VALUES ({w}, {d}, {o}, 1, 3, NULL)",
    "INSERT INTO line VALUES ({w}, {d}, {o}, 2, 4.4, 'new')",
    "UPDATE one SET v = v + 1 WHERE id BETWEEN {o} AND 6",
    "DELETE FROM one WHERE id IN ({o}, {d})",
    "INSERT INTO one VALUES ({o}, {d})",
    "SAVEPOINT a",
    "ROLLBACK TO a",
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
)
READS = ("SELECT * FROM line ORDER BY w, d, o, n", "SELECT * FROM one ORDER BY id")


def random_statements(seed: int) -> Iterator[str]:
    rng = random.Random(seed)
    for w in (1, 2):
        yield f"INSERT INTO line VALUES {', '.join(f'({w}, {d}, {o}, 1, {o}, NULL)' for d in (1, 2) for o in range(6))}"
    for _ in range(120):
        text = rng.choice(STATEMENTS)
        yield text.format(w=rng.randint(1, 2), d=rng.randint(1, 2), o=rng.randrange(6))
    yield "COMMIT"


def outcomes(path: Path, seed: int) -> list[Outcome]:
    return outcomes_of(path, (*TABLES, *random_statements(seed), *READS))


@pytest.mark.parametrize("seed", mark_seeds(range(4), default=[0]))
def test_row_store_writes_match_duckdb(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    found: list[Any] = []

    async def noting(*arguments: Any, **options: Any) -> Any:
        found.append(await open_table(*arguments, **options))
        return found[-1]

    for module in (row_runner, queries):
        monkeypatch.setattr(module, "open_table", noting)
    from_memory = outcomes(tmp_path / "memory", seed)
    assert len(found) - found.count(None) > 10
    bypass_row_store(monkeypatch)
    assert from_memory == outcomes(tmp_path / "duckdb", seed)


@pytest.mark.parametrize("change", ["UPDATE line SET v = 1", "DELETE FROM line"])
def test_searched_range_is_locked(change: str, tmp_path: Path) -> None:
    """The search waits for other sessions' rows in the range and blocks later inserts."""
    change += " WHERE w = 1 AND d = 1"

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        one, other = (
            SessionContext(n, User("admin"), database="d", variables={"innodb_lock_wait_timeout": 0.02}) for n in (8, 9)
        )

        async def run(ctx: SessionContext, sql: str) -> int:
            """Return the affected row count, or the negated error number."""
            try:
                (result,) = [r async for r in run_text(executor, ctx, sql)]
            except MySQLError as error:
                return -error.errno
            assert isinstance(result, Ok)
            return result.affected_rows

        await run(one, TABLES[0])
        await run(one, "INSERT INTO line VALUES (1, 1, 1, 1, 0, NULL), (1, 2, 1, 1, 0, NULL)")
        for _ in range(3):  # caches the statement and loads its rows
            await run(one, "BEGIN")
            assert await run(one, change) == 1
            await run(one, "ROLLBACK")
        await run(other, "BEGIN")
        assert await run(other, "INSERT INTO line VALUES (1, 1, 2, 1, 0, NULL)") == 1
        await run(one, "BEGIN")
        assert await run(one, change) == -1205
        await run(other, "ROLLBACK")
        assert await run(one, change) == 1
        await run(other, "BEGIN")
        assert await run(other, "INSERT INTO line VALUES (1, 1, 2, 1, 0, NULL)") == -1205
        assert await run(other, "INSERT INTO line VALUES (1, 2, 2, 1, 0, NULL)") == 1
        assert await run(one, "INSERT INTO line VALUES (1, 1, 3, 1, 0, NULL)") == 1
        assert await run(other, "UPDATE line SET v = 3 WHERE w = 1 AND d = 2") == 2
        assert await run(other, "UPDATE line SET v = 5 WHERE w = 1 AND d = 1 AND o = 1 AND n = 1") == -1205
        await run(one, "COMMIT")
        await run(other, "COMMIT")

    with_session(tmp_path, work)
