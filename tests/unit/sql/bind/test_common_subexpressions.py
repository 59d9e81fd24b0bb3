"""Test that translated SQL grows linearly with the nesting of expressions and keeps their values."""

from __future__ import annotations

import datetime as dt
import re
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.compiler.queries import compile_select
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.lower.duckdb import common_subexpressions, duckdb_forms, subqueries
from tests.support.exhaustive import mark_seeds
from tests.support.grown.kinds.nesting import filled, templates
from tests.support.query_session import DuckDbSession, parse
from tests.support.schema_session import SchemaSession, with_session

#: Each form repeats its argument, `{0}`, in the translated SQL.
FORMS = [
    "REPLACE({0}, 'a', s)", "NULLIF({0}, 'x')", "GREATEST({0}, 'a')", "LEAST({0}, 2)", "CONCAT_WS({0}, 'a', s)",
    "SQRT({0})", "LN({0})", "{0} / 3", "{0} % 3", "{0} DIV i", "{0} BETWEEN 1 AND 3", "{0} IN (1, 2.5, s)",
    "CASE {0} WHEN 1 THEN 2 WHEN s THEN 3 END", "IF(i, ROUND({0}, 2), 'x')", "CAST({0} AS SIGNED)",
    "CAST({0} AS DECIMAL(9, 2))", "d + INTERVAL {0} DAY", "{0} + INTERVAL 1 MONTH", "FROM_UNIXTIME({0})",
    "TIMESTAMPDIFF(MONTH, {0}, d)", "CONCAT(ROUND({0} * 1.5e0, 2), '')", "{0} << 1", "MONTHNAME({0})",
    "(({0}, i) IN ((1, 2), (2, 3)))",
]  # fmt: skip


@pytest.fixture
def deep_calls() -> Iterator[None]:
    """Raise Python's recursion limit for the parser, as an instance does."""
    usual = sys.getrecursionlimit()
    sys.setrecursionlimit(5000)
    yield
    sys.setrecursionlimit(usual)


PLAIN_FUNCTIONS = {name: f for name, f in sorted(FUNCTIONS.items()) if name.isidentifier() and not f.is_special}


def all_forms() -> list[str]:
    """Return a call of every translated function, once for each argument position."""
    found = []
    for name, function in PLAIN_FUNCTIONS.items():
        count = max(function.min_args, 1) if function.max_args > 3 else function.max_args
        for place in range(count):
            arguments = ["s"] * count
            arguments[place] = "{0}"
            found.append(f"{name}({', '.join(arguments)})")
    for template in templates():
        if template.partition("(")[0].lower() not in PLAIN_FUNCTIONS:
            holes = len(re.findall(r"\{\w+\}", template))
            found += ["{0}".join(filled(template, hole)) for hole in range(holes)]
    return found


def nested(form: str, depth: int, innermost: str = "s") -> str:
    for _ in range(depth):
        innermost = f"({form.replace('{0}', innermost)})"
    return innermost


def test_translated_sql_grows_linearly(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (i INT, s VARCHAR(20), d DATETIME)")
        q = DuckDbSession(schema)
        for form in FORMS:
            few, more, most = (
                len(compile_select(parse(sql), q.context(sql)).sql)
                for sql in (f"SELECT {nested(form, depth)} FROM t" for depth in (2, 5, 8))
            )
            assert most - more < 1.5 * (more - few) + 1000, (form, few, more, most)

    with_session(tmp_path, work)


@pytest.mark.parametrize("quarter", mark_seeds(range(4), default=[0]))
def test_no_function_doubles_sql_per_nesting_level(tmp_path: Path, deep_calls: None, quarter: int) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (i INT, s VARCHAR(20), d DATETIME)")
        q = DuckDbSession(schema)
        grown, tried = [], 0
        for form in all_forms()[quarter::4]:
            lengths = []
            for depth in (6, 9, 12):
                sql = f"SELECT {nested(form, depth)} FROM t"
                try:
                    lengths.append(len(compile_select(parse(sql), q.context(sql)).sql))
                except MySQLError:
                    break  # the function does not accept its own result
                if lengths[-1] > 100_000:
                    break
            if lengths:
                tried += 1
                steps = [more - less for less, more in pairwise(lengths)]
                if lengths[-1] > 100_000 or (len(steps) > 1 and steps[1] > 1.5 * steps[0] + 2000):
                    grown.append((form, lengths))
        assert grown == []
        assert tried > 300 / 4

    with_session(tmp_path, work)


def test_rows_in_lists_and_queries_are_translated_once(tmp_path: Path, deep_calls: None) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (i INT PRIMARY KEY, s VARCHAR(20), d DATETIME)")
        await schema.rows("t", [(1, "1", None), (2, "b", None)])
        q = DuckDbSession(schema)
        for form in ("({0}, 2) IN ((1, 2), (0, 3))", "({0}, 2) IN (SELECT i, i + 1 FROM t)"):
            assert await q.select(f"SELECT {nested(form, 25, 'i')} FROM t ORDER BY i") == [(1,), (0,)], form

    with_session(tmp_path, work)


def test_row_in_subquery_works_in_all_forms(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE a (i INT, s VARCHAR(9), c CHAR(5) COLLATE utf8mb4_bin, d DATETIME)")
        await schema.run("CREATE TABLE b (n INT, s VARCHAR(9), c CHAR(5), d DATE)")
        day = dt.datetime(2024, 1, 2)
        await schema.rows("a", [(1, "a", "a", day), (2, "B", "b", day), (3, None, None, None), (None, "a", "a", day)])
        await schema.rows("b", [(1, "A", "a", day.date()), (2, "b ", "B", day.date()), (4, None, "x", None)])
        q = DuckDbSession(schema)
        conditions = [
            "(i, s) IN (SELECT n, s FROM b)", "(i, s) NOT IN (SELECT n, s FROM b)", "(s, c) IN (SELECT s, c FROM b)",
            "(i, s) IN (SELECT n, s FROM b WHERE n > 9)", "(i, d) IN (SELECT n, d FROM b)",
            "('1', s) IN (SELECT n, s FROM b)", "(i, s) IN (SELECT n, s FROM b WHERE b.n = a.i)",
            "(i, 1) = (SELECT MAX(n) - 3, 1 FROM b)",
        ]  # fmt: skip
        queries = [f"SELECT i, s, {condition} FROM a ORDER BY i, s" for condition in conditions]
        usual = [await q.select(sql) for sql in queries]
        monkeypatch.setattr(subqueries, "_MAX_REPEATED_LENGTH", 0)
        assert [await q.select(sql) for sql in queries] == usual

    with_session(tmp_path, work)


def test_naming_a_subexpression_keeps_its_value(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (i INT PRIMARY KEY, s VARCHAR(20), d DATETIME)")
        moments = dt.datetime(2024, 1, 31), dt.datetime(1999, 12, 31, 23, 59, 59)
        await schema.rows("t", [(1, "3", moments[0]), (2, "Ab", moments[1]), (3, None, None)])
        q = DuckDbSession(schema)
        queries = [f"SELECT i, {nested(form, 1)} FROM t ORDER BY i" for form in FORMS]
        queries += [
            "SELECT MAX(i) + 1, NULLIF(SUM(i), (SELECT MAX(i) * 2 FROM t)) FROM t GROUP BY i > 1 ORDER BY 1",
            "SELECT REPLACE(LOWER(s), (SELECT 'a'), 'b') FROM t WHERE NULLIF(LOWER(s), 'x') = 'AB'",
        ]
        usual = [await q.select(sql) for sql in queries]
        longest, duckdb_forms.MAX_REPEATED_LENGTH = duckdb_forms.MAX_REPEATED_LENGTH, 8
        try:
            named = [await q.select(sql) for sql in queries]
        finally:
            duckdb_forms.MAX_REPEATED_LENGTH = longest
        for sql, expected, found in zip(queries, usual, named, strict=True):
            assert found == expected, sql

    with_session(tmp_path, work)


def test_excessive_nesting_is_rejected_early(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, deep_calls: None) -> None:
    """DuckDB would plan it for minutes. REPLACE with a replacement that is not longer needs no lambda at any depth."""
    monkeypatch.setattr(common_subexpressions, "_MAX_LEVELS", 8)
    monkeypatch.setattr(common_subexpressions, "_MAX_REPEATED", 100)

    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (s VARCHAR(20))")
        await schema.rows("t", [("abc", 1)])
        q = DuckDbSession(schema)
        assert await q.select("SELECT " + nested("REPLACE({0}, 'a', 'b')", 25) + " FROM t") == [("bbc",)]
        with pytest.raises(MySQLError) as caught:
            await q.select("SELECT " + nested("NULLIF({0}, 'nothing')", 25) + " FROM t")
        assert caught.value.errno == 1436

    with_session(tmp_path, work)
