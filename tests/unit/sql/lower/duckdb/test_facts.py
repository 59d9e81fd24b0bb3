"""Test that DuckDB's SQL follows from what an expression does, and not from the words in its literals."""

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.statements.select import select_plan
from tests.support.query_session import DuckDbSession, rows_of
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_script


async def _open(schema: SchemaSession) -> DuckDbSession:
    await schema.run("CREATE TABLE t (id INT PRIMARY KEY, k VARCHAR(20) COLLATE utf8mb4_bin, v VARCHAR(20))")
    await schema.rows("t", [(1, "a", "1"), (2, "b", "ა")])
    return DuckDbSession(schema)


@pytest.mark.parametrize("word", ["SELECT ", "r9.x", "my_call_", "(", "random()"])
def test_literals_do_not_change_the_guards_of_warnings(tmp_path: Path, word: str) -> None:
    async def work(schema: SchemaSession) -> None:
        q = await _open(schema)
        condition = f"REPLACE(a.v, '{word}', '') = b.id AND CONCAT(a.k, '{word}') = 'a{word}'"
        # An outer join converts the values of all rows of its left side.
        sql = f"SELECT b.id FROM t a LEFT JOIN t b ON {condition} ORDER BY a.id"
        assert await q.select(sql) == [(1,), (None,)]
        assert not q.ctx.warnings

    with_session(tmp_path, work)


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT LENGTH(REPLACE(UUID(), (SELECT '-'), '')) FROM t", [(32,), (32,)]),
        ("SELECT TIMESTAMPDIFF(DAY, CONCAT('2024-01-0', id), (SELECT DATE'2024-01-05')) FROM t", [(4,), (3,)]),
        ("SELECT DISTINCT COLLATION(k), k FROM t", [("utf8mb4_bin", "a"), ("utf8mb4_bin", "b")]),
        ("SELECT DISTINCT IF(ROW_NUMBER() OVER () = 1, 'a', 'A') FROM t", [("a",)]),
        ("SELECT DISTINCT id FROM t ORDER BY NTILE(2) OVER (ORDER BY id DESC)", [(2,), (1,)]),
        ("SELECT id FROM t UNION SELECT 3 ORDER BY RANK() OVER (ORDER BY id DESC)", [(3,), (2,), (1,)]),
        ("SELECT v FROM t GROUP BY v COLLATE utf8mb4_general_ci HAVING v = '1'", [("1",)]),
        ("SELECT COERCIBILITY(MAX(v)) FROM t", [(2,)]),
        ("SELECT (SELECT ABS(COUNT(*)) FROM t u WHERE u.id > t.id) FROM t", [(1,), (0,)]),
        ("SELECT LEFT('abc', CAST(id AS DECIMAL(40,30))) FROM t", [("a",), ("ab",)]),
        # The collation is older than the Georgian capitals, so only DuckDB takes them for the small letters.
        ("SELECT id FROM t WHERE v = UPPER(v)", [(1,)]),
    ],
)
def test_results(tmp_path: Path, sql: str, expected: list[Any]) -> None:
    async def work(schema: SchemaSession) -> None:
        assert await (await _open(schema)).select(sql) == expected

    with_session(tmp_path, work)


def test_each_execution_of_greatest_has_the_digits_of_its_literal() -> None:
    texts = ["2024-01-02 03:04:05" + fraction for fraction in ("", ".5", ".250", "", ".123456")]
    setup = [("CREATE TABLE t (seen DATETIME)", 0), ("INSERT INTO t VALUES ('2020-01-01')", 1)]
    run_script([*setup, *((f"SELECT GREATEST(seen, '{text}') AS g FROM t", [(text,)]) for text in texts)])


def test_large_join_loses_only_its_sort(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(schema: SchemaSession) -> None:
        q = await _open(schema)
        plan = q.plan("WITH c AS (SELECT k FROM t) SELECT a.id FROM t a, c b WHERE a.k = b.k AND NOW() IS NOT NULL")
        sorted_sql, tx = plan.select.lower().sql, q.engine.begin(q.ctx, autocommit=True)
        assert sorted(await rows_of(plan, q.ctx, tx)) == [(1,), (2,)]
        await tx.rollback()
        assert sorted_sql.startswith(plan.select.lower().sql + " ORDER BY")

    monkeypatch.setattr(select_plan, "MAX_SORTED_JOIN_ROWS", -1)
    with_session(tmp_path, work)
