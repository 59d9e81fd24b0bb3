"""Test SELECT plans on an engine: point lookups, streaming, locks, variables and system tables."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from sqlglot import exp

from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.target_rows import bind_target_rows
from aurora_mysql.sql.compiler.queries import compile_target_rows
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.result import EncodedResult, EncodedRows
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.select.explain.plan import plan_explain
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import ENCODING_THRESHOLD_ROWS, SelectPlan
from tests.support.query_session import QuerySession, parse
from tests.support.schema_session import SchemaSession, with_session

ROWS = [(1, "Ann", 10, Decimal("1.50")), (2, "bob", 20, None), (3, "ANN", None, Decimal("2.25"))]


def run(path: Path, work: Callable[[QuerySession], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(20), b INT, c DECIMAL(10,2))")
        await schema.run("CREATE TABLE u (a VARCHAR(10), n INT, PRIMARY KEY (a, n))")
        await schema.rows("t", ROWS)
        await schema.rows("u", [("x", 1), ("y", 2)])
        await work(QuerySession(schema))

    with_session(path, main)


def is_key_lookup(q: QuerySession, sql: str) -> bool:
    plan = plan_select(parse(sql), q.context(sql))
    return isinstance(plan, RowQuery) and all(use.is_fetched for use in plan.program.tables)


def test_key_lookup_bypasses_duckdb(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        for sql, rows in (
            ("SELECT * FROM t WHERE id = 2", [(2, "bob", 20, None)]),
            ("SELECT b, x.id FROM t x WHERE 3 = x.id", [(None, 3)]),
            ("SELECT n FROM u WHERE n = 1 AND a = 'X'", [(1,)]),
            ("SELECT a AS label FROM t WHERE id = 9", []),
        ):
            assert is_key_lookup(q, sql)
            assert await q.select(sql) == rows
        assert [c.name for c in q.columns] == ["label"]
        for sql in (
            "SELECT * FROM t WHERE id > 2",
            "SELECT n FROM u WHERE n = 1",
        ):
            assert not is_key_lookup(q, sql)

    run(tmp_path, work)


def test_the_key_comes_from_the_parameters(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        sql = "SELECT a FROM t WHERE id = 1"
        ast = parse(sql)
        for literal in ast.find_all(exp.Literal):
            PARAM.set(literal, 0)
        plan = plan_select(ast, q.context(sql))
        tx = q.engine.begin(q.ctx, autocommit=True)
        first, second = [await plan.run(q.ctx, tx, [n]) for n in (2, 3)]
        await tx.rollback()
        assert [first.rows, second.rows] == [[("bob",)], [("ANN",)]]  # type: ignore[union-attr]
        assert first.columns is second.columns  # type: ignore[union-attr]

    run(tmp_path, work)


def test_large_results_stream(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        q.ctx.set_variables({"cte_max_recursion_depth": 10000})
        rows = await q.select(
            "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 5000) SELECT n FROM c ORDER BY n"
        )
        assert len(rows) == 5000 == q.ctx.found_rows

    run(tmp_path, work)


def test_unbounded_recursion_raises_error(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        with pytest.raises(MySQLError) as caught:
            await q.select("WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT * FROM c")
        assert caught.value.errno == 3636

    run(tmp_path, work)


def test_found_rows_reports_the_row_count(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        assert await q.select("SELECT SQL_CALC_FOUND_ROWS id FROM t ORDER BY id LIMIT 1, 1") == [(2,)]
        assert await q.select("SELECT FOUND_ROWS()") == [(3,)]
        await q.select("SELECT id FROM t LIMIT 2")
        assert await q.select("SELECT FOUND_ROWS()") == [(2,)]

    run(tmp_path, work)


def test_select_into_sets_user_variables(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        await q.select("SELECT 5 INTO @A")
        await q.select("SELECT 'x' INTO @b")
        assert q.ctx.user_variables == {"a": 5, "b": "x"}
        assert await q.select("SELECT @a + 1, @B, @nothing") == [(6, "x", None)]

    run(tmp_path, work)


def test_locking_reads_see_the_newest_rows_and_wait(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        table = q.engine.catalog.tables["d", "t"]
        holder = q.engine.begin(SessionContext(9, q.ctx.user, database="d"))
        row = await get_for_update(holder, table, (1,))
        assert row is not None
        sql = "SELECT id, b FROM t WHERE a = 'ann' ORDER BY id FOR UPDATE"
        for suffix, expected in ((" SKIP LOCKED", [(3, None)]), (" NOWAIT", 3572)):
            try:
                found: Any = await q.select(sql + suffix)
            except MySQLError as error:
                found = error.errno
            assert found == expected
        assert await q.select("SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED") == [(2,)]
        waiting = asyncio.ensure_future(q.select(sql))
        await asyncio.sleep(0)
        holder.update(table, row, (1, "Ann", 99, row[3]))
        await holder.commit()
        assert await waiting == [(1, 99), (3, None)]

    run(tmp_path, work)


def test_row_query_for_dml_is_translated(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        update = parse("UPDATE t SET c = b * 2 WHERE b > 5 ORDER BY id DESC LIMIT 1")
        bound = bind_target_rows(update, update.this, [e.expression for e in update.expressions], q.context(""))
        made = compile_target_rows(bound)
        assert (made.targets[0].alias, made.targets[0].start, made.extra_start) == ("t", 0, 4)
        tx = q.engine.begin(q.ctx)
        values = bind_sources(made.sources, q.ctx, tx, [])
        found = await run_query(tx, made.sql, values, tables=made.tables, latest=True)
        await tx.rollback()
        assert found.rows == [(2, "bob", 20, None, 40)]

    run(tmp_path, work)


def test_own_writes_are_seen(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        table = q.engine.catalog.tables["d", "t"]
        tx = q.engine.begin(q.ctx)
        tx.insert(table, (7, "new", 1, None))
        sql = "SELECT count(*), max(a) FROM t WHERE a IN ('NEW', 'bob')"
        result: Any = await plan_select(parse(sql), q.context(sql)).run(q.ctx, tx, [])
        await tx.rollback()
        assert result.rows == [(2, "new")]

    run(tmp_path, work)


def test_system_tables_can_be_queried(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        sql = "SELECT table_name FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'd' ORDER BY 1"
        assert await q.select(sql) == [("t",), ("u",)]
        assert [c.name for c in q.columns] == ["TABLE_NAME"]

    run(tmp_path, work)


def test_explain_reports_access_type(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        for sql, access in (("SELECT * FROM t WHERE id = 1", "const"), ("SELECT * FROM t", "ALL")):
            plan = plan_explain(parse(sql), q.context(sql))
            tx = q.engine.begin(q.ctx, autocommit=True)
            result: Any = await plan.run(q.ctx, tx, [])
            await tx.rollback()
            assert (result.rows[0][4], len(result.columns)) == (access, 12)
        sql = "SELECT a FROM t, JSON_TABLE('[1]', '$[*]' COLUMNS (n FOR ORDINALITY)) j"
        tx = q.engine.begin(q.ctx, autocommit=True)
        result = await plan_explain(parse(sql), q.context(sql), form="JSON").run(q.ctx, tx, [])
        await tx.rollback()
        assert "SEQ_SCAN" in result.rows[0][0]

    run(tmp_path, work)


def test_killed_bare_sleep_returns_a_value(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        running = asyncio.ensure_future(q.select("SELECT SLEEP(60)"))
        while not q.ctx.on_kill:
            await asyncio.sleep(0)
        q.ctx.interrupt(whole_connection=False)
        assert await running == [(1,)]

    run(tmp_path, work)


def test_sleep_ends_with_kill(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        running = asyncio.ensure_future(q.select("SELECT 1 FROM DUAL WHERE SLEEP(60)"))
        while not q.ctx.on_kill:
            await asyncio.sleep(0)
        q.ctx.interrupt(whole_connection=False)
        with pytest.raises(MySQLError) as caught:
            await running
        assert caught.value.errno == 1317

    run(tmp_path, work)


def test_expressions_over_a_row(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        table = q.engine.catalog.tables["d", "t"]
        for sql, expected in (
            ("b + 1", 11),
            ("-b", -10),
            ("c * 2.5", Decimal("3.750")),
            ("CONCAT(a, '-', b)", "Ann-10"),
            ("b + NULL", None),
            ("COALESCE(b, 0)", 10),
            ("UPPER(a)", "ANN"),
        ):
            function = try_compile_expression(parse(f"SELECT {sql}").expressions[0], table, q.context(sql))
            assert function is not None
            assert function.compute(ROWS[0], [], q.ctx) == expected
        for sql in ("nosuch", "(SELECT 1)", "@v"):
            assert try_compile_expression(parse(f"SELECT {sql}").expressions[0], table, q.context(sql)) is None
        overflow = try_compile_expression(parse("SELECT b * 9223372036854775").expressions[0], table, q.context(""))
        assert overflow is not None
        with pytest.raises(MySQLError) as caught:
            await overflow.evaluate((1, "", 10**6, None), [], q.ctx, None)
        assert caught.value.errno == 1690

    run(tmp_path, work)


def test_plan_with_many_rows_returns_encoded_rows(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        ast = parse("SELECT id, a, c FROM t WHERE c > 1.4 ORDER BY id")
        plan = through_duckdb(plan_select(ast, q.context("")))
        assert isinstance(plan, SelectPlan)
        q.ctx.activity.wire_format = "text"
        found = []
        for _ in range(2):
            plan.last_rows = ENCODING_THRESHOLD_ROWS
            tx = q.engine.begin(q.ctx, autocommit=True)
            result = await plan.run_packed(q.ctx, tx, ())
            await tx.rollback()
            assert isinstance(result, EncodedResult) and isinstance(result.rows, EncodedRows)
            found.append(bytes(result.rows.data))
        assert found[0] == found[1] and b"\x03Ann\x041.50" in found[0]

    run(tmp_path, work)
