"""Test that a statement is bound once, and that DuckDB's SQL is written only when a plan needs it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.bind.statement import StatementBinder
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.compiler.compiled_query import DeferredQuery
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.run.row_query import RowQuery
from tests.support.schema_session import SchemaSession, with_session
from tests.unit.sql.statements.dml.test_concurrent_writes import Harness

SHORT = (
    "SELECT 1",
    "SELECT * FROM t WHERE id = 1",
    "SELECT CONCAT(s, 'x'), n + 1 FROM t WHERE id IN (1, 2) AND s LIKE 'a%' ORDER BY n LIMIT 1",
    "SELECT a.s, SUM(b.n) FROM t a JOIN t b ON b.id = a.n WHERE a.id = 1 GROUP BY a.s",
    "SELECT id FROM (SELECT * FROM t) d WHERE id = 1 AND EXISTS (SELECT 1 FROM t WHERE id = d.n)",
    "SELECT n FROM t WHERE id = 1 UNION SELECT n FROM t WHERE id = 2",
    "SELECT n INTO @n FROM t WHERE id = 1",
    "SELECT GET_LOCK('a', 0)",
    "SELECT s FROM t WHERE id = 1 FOR UPDATE",
    "SELECT s FROM t WHERE id > 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
    "INSERT INTO t VALUES (3, 1 + 2, UPPER('c'), 1)",
    "INSERT INTO t (id) VALUES (3) ON DUPLICATE KEY UPDATE n = n + 1",
    "INSERT INTO t (id, n) SELECT id + 10, n FROM t WHERE id = 1",
    "UPDATE t SET n = n + 1, s = 'd' WHERE id = 3",
    "DELETE FROM t WHERE id > 2 ORDER BY id LIMIT 5",
)


def run(tmp_path: Path, work: Callable[[Harness], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        world = Harness(schema)
        await execute(world, "CREATE TABLE t (id INT PRIMARY KEY, n INT, s VARCHAR(20), price DECIMAL(15, 2))")
        await execute(world, "INSERT INTO t VALUES (1, 2, 'a', 1), (2, 1, 'b', 2)")
        await work(world)

    with_session(tmp_path, main)


async def execute(world: Harness, sql: str) -> Any:
    answer = await world.run(world.first, sql)
    assert isinstance(answer, list) or answer[0] < 1000, (sql, answer)
    return answer


def collect_instances(monkeypatch: pytest.MonkeyPatch, kind: type) -> list[Any]:
    created, initialize = [], kind.__init__
    monkeypatch.setattr(kind, "__init__", lambda one, *a, **k: created.append(one) or initialize(one, *a, **k))
    return created


def skip_row_programs(monkeypatch: pytest.MonkeyPatch) -> None:
    async def decline(*_: object) -> None:
        return None

    monkeypatch.setattr(RowQuery, "_try_run", decline)


def test_short_statements_generate_no_duckdb_sql(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(world: Harness) -> None:
        builders = collect_instances(monkeypatch, Builder)
        for sql in SHORT:
            await execute(world, sql)
            assert not builders, sql
        await execute(world, "SELECT SLEEP(0)")  # the control: it has no row program
        assert builders

    run(tmp_path, work)


def test_statement_is_bound_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(world: Harness) -> None:
        binders, builders = collect_instances(monkeypatch, StatementBinder), collect_instances(monkeypatch, Builder)
        skip_row_programs(monkeypatch)
        assert await execute(world, "SELECT SUM(price * price) FROM t") == [(5,)]
        assert [builder.optimistic for builder in builders] == [True, False]
        assert len(binders) == 1
        await execute(world, "SELECT s FROM t WHERE id = 1 FOR UPDATE")
        assert len(binders) == 2

    run(tmp_path, work)


@pytest.mark.parametrize("added", ["SS", "ß"])
def test_deferred_sql_suits_later_literals_and_rows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, added: str
) -> None:
    """Between binding and lowering, the column gains another letter case or an irregular character."""

    async def work(world: Harness) -> None:
        sql = "SELECT id FROM t WHERE id > {} AND s = '{}'"
        assert await execute(world, sql.format(0, "a")) == [(1,)]
        await execute(world, f"INSERT INTO t (id, s) VALUES (3, 'ss'), (4, '{added}')")
        skip_row_programs(monkeypatch)
        assert await world.run(world.session(7), sql.format(3, "ss")) == [(4,)]

    run(tmp_path, work)


def test_estimated_size_is_near_measured_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(world: Harness) -> None:
        await execute(world, f"CREATE TABLE wide (id INT PRIMARY KEY, {', '.join(f'c{n} INT' for n in range(60))})")
        deferred = collect_instances(monkeypatch, DeferredQuery)
        larger = (
            "SELECT id FROM wide WHERE id = 1",
            "SELECT * FROM wide WHERE id = 1",
            "SELECT id FROM (SELECT * FROM (SELECT * FROM wide) a) b WHERE id = 1",
            "SELECT table_name FROM information_schema.tables WHERE table_schema = 'd'",
            "DELETE FROM wide WHERE id = 1",
            f"SELECT id FROM t WHERE id IN ({', '.join(map(str, range(30)))})",
            f"SELECT id FROM t WHERE id = 1 AND ({' OR '.join(f'LEFT(s, n) = {n}' for n in range(20))})",
        )
        for sql in (*SHORT, *larger):
            deferred.clear()
            await execute(world, sql)
            for one in deferred:
                ratio = one.size_bytes / measure(one, world.services, pinned=())
                assert 0.7 < ratio < 2, sql

    run(tmp_path, work)
