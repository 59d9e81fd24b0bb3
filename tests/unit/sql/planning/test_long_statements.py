"""Test that long statements behave like short ones and take proportional work."""

from __future__ import annotations

import random
import threading
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.collations import keys
from aurora_mysql.catalog.values import conversion_errors
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.parse import bound_values, parser
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.parser import parse_fingerprint
from aurora_mysql.sql.parse.rewrites import list_parameters
from aurora_mysql.sql.parse.tokens import lexer, scanner, statement
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.planning import prepared_plans
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.fast_path_session import Session, in_session
from tests.support.local_server import in_duckdb
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session

_PARTS = ("a", "\\\\", "\\'", "''", "\\0", "\\%", "\\x", "é", "\\n", '"', '\\"')
_TAILS = ("", " + 0x12ab, x'12ef' /* x */ , 5", ", 0x1g", "'", "\\", " /* x")


def _read(sql: str) -> Any:
    found: list[Any] = []
    for read in (lambda: [(one.tokens, one.literals) for one in split(sql)], lambda: lexer.tokenize(sql)):
        try:
            found.append(read())
        except MySQLError as error:
            found.append(repr(error))
    return found


def test_tokenizing_in_slices_gives_the_same_tokens(monkeypatch: pytest.MonkeyPatch) -> None:
    chosen = random.Random(1)
    texts = []
    for _ in range(1500):
        body = "".join(chosen.choices(_PARTS, k=chosen.randrange(25)))
        texts.append(f"SELECT '{body}'{chosen.choice(_TAILS)}")
    whole = [_read(text) for text in texts]
    monkeypatch.setattr(statement, "SLICE_CHARS", 3)
    for size in (2, 3, 7):
        monkeypatch.setattr(scanner, "SLICE_CHARS", size)
        monkeypatch.setattr(lexer, "SLICE_CHARS", size + 2)
        monkeypatch.setattr(lexer, "_BULK_UNESCAPE_THRESHOLD", size)
        assert [_read(text) for text in texts] == whole


def test_long_bytes_are_read_in_slices(monkeypatch: pytest.MonkeyPatch) -> None:
    """Cover all lengths, and bytes that are invalid UTF-8."""
    for module, name in ((statement, "SLICE_CHARS"), (parser, "SLICE_CHARS"), (conversion_errors, "_SLICE_DIGITS")):
        monkeypatch.setattr(module, name, 4)
    value = "aé\U0001f600".encode() + bytes(range(128, 256)) + b"\xe2\x82"
    for length in (*range(12), len(value)):
        data = value[:length]
        assert parser.literal_text(data) == data.decode("utf-8", "surrogateescape")
        assert conversion_errors.BytesLiteral.from_digits(data.hex()) == data
        text = data.decode("utf-8", "surrogateescape")
        expected = data if any("\ud800" <= letter <= "\udfff" for letter in text) else text
        assert parameterize(split(f"INSERT INTO t VALUES ('{text}')")[0]).params == [expected]


def test_a_long_list_is_one_literal() -> None:
    late = split(f"SELECT {'c, ' * 500} d FROM t WHERE a IN ({', '.join(map(str, range(5000)))})")[0]
    assert len(late.literals) == 1
    sql = f"SELECT 7 FROM t WHERE a IN ({', '.join(map(str, range(5000)))}) AND b = 'x'"
    shape = parameterize(split(sql)[0])
    assert shape.params == [7, tuple(range(5000)), "x"]
    tree, _ = parse_fingerprint(shape, sql)
    assert sum(1 for _ in tree.walk()) < 30


_CONDITIONS = (
    "id IN ({ints})", "v IN ({ints})", "v NOT IN ({ints})", "s IN ({texts})", "NOT s IN ({texts}) OR v IS NULL",
    "id IN ({texts})", "id IN ({quoted})", "s IN ({ints})", "v IN ({ints}) AND s IN ({texts})", "id + 0.5 IN ({ints})",
    "(CASE WHEN v IN ({ints}) THEN 1 ELSE 0 END) = 1", "u IN ({texts})", "id IN ({ints}) AND v > 1",
    "(id, v) IN ({rows})", "(id, v) NOT IN ({rows})", "((id, v) IN ({rows})) IS NULL", "(v, s) IN ({texts_rows})",
    "NOT (v, s) IN ({texts_rows}) OR id = 4", "(id + 0.5, v) IN ({rows})", "ROW(id, v) IN ({rows})",
    "id = 1 OR id = 3 OR id = 4 OR id = 2", "v = 3 AND id = 1 OR id = 2 OR id = 3 OR id = 4 OR id = 1 + 2",
    "id > 1 AND (v = 1 OR v = 7 OR v = 3 OR v = 5)", "s = 'A' OR s = '4' OR s = 'x' OR s = 'y'",
    "v <> 1 AND v <> 5 AND v <> 6 AND v <> 9", "id BETWEEN 0 AND v <> 7 AND v <> 3 AND v <> 1 AND v <> 2 AND v <> 0",
    "(id = 1 AND v = 5) OR (id = 3 AND v = 7) OR (id = 2 AND v = 7) OR (id = 4 AND v = 5)",
    "id = 1 AND s = 'a' OR id = 2 AND s = 'b' OR id = 3 AND s = 'c' OR id = 4 AND s = 'd' OR v IS NULL",
    "id = 9 OR id = 3 OR id = 2 OR id = 7 OR id = 1 XOR id = 3",
    "id = 9 OR v > 6 OR id = 8 OR v > 9 OR id = 2 OR v > 7 OR t.id < 0 OR t.id < 2 OR v > 1 AND 0",
    "id BETWEEN 0 AND v <> 7 AND id <= 3 AND v <> 5 AND id <= 9 AND v <> 0 AND id <= 4 AND v > 1 AND v > 2",
    "1 AND id > 0 AND id = 3 AND v > 1 AND id = 3 AND v > 2 AND id = 3 AND v > 0",
    "NOT (0 OR id > 9 OR v <> 5 OR s > 3 OR v <> 5 OR s > 5 OR v <> 5 OR s > 9)",
    "NOT (v = 1 OR v = 5 OR v = 7 OR v = 8)", "CASE v WHEN 5 THEN 1 WHEN 6 THEN 0 WHEN 7 THEN 1 WHEN 5 THEN 0 END",
)  # fmt: skip
_UNIONS = (
    "SELECT 0 a, 'a' b UNION ALL SELECT 1, 'a' UNION ALL SELECT 1, 'a' UNION ALL SELECT 3, 'c' UNION ALL SELECT 4, '4'",
    "SELECT 0 a, 'a' b UNION SELECT 1, 'a' UNION SELECT 1, 'b' UNION SELECT 3, 'c' UNION SELECT id, v FROM t",
    "SELECT id a, 'a' b FROM t UNION SELECT 1, 2 UNION SELECT 3, 4 UNION SELECT 5, 6 UNION SELECT 1.5, 'x'",
)
#: Select list items.
_ITEMS = (
    "CASE id WHEN 1 THEN 'x' WHEN 2 THEN 'y' WHEN 3 THEN 'z' WHEN 1 THEN 'w' END",
    "CASE WHEN id = 1 THEN 10 WHEN id = 2 THEN 20 WHEN id = 9 THEN 30 ELSE v END",
    "CASE WHEN (t.s = 'A') THEN 10 WHEN (t.s = 'b') THEN 20 WHEN (t.s = 'c') THEN 30 ELSE 'none' END",
    "CASE v + 0.5 WHEN 1 THEN 10 WHEN 2 THEN 20 WHEN 3 THEN 30 WHEN 5 THEN 7 ELSE 1.5 END",
    "CASE u WHEN 'A' THEN 10 WHEN 'a' THEN 20 WHEN 'c' THEN 30 ELSE CASE WHEN v THEN 1 END END",
    "CASE v WHEN 1 THEN 2 WHEN 5 THEN 3 WHEN 7 THEN 4 WHEN s THEN 9 END",
)


def test_long_lists_match_short_lists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), schema.ctx

        async def run(sql: str) -> list[tuple[Any, ...]]:
            return [row async for result in runs.execute(ctx, sql) for row in await rows_in(result)]

        await schema.run(
            "CREATE TABLE t (id INT PRIMARY KEY, v INT, s VARCHAR(20), u VARCHAR(20) COLLATE utf8mb4_bin, KEY (s))"
        )
        await run("INSERT INTO t VALUES (1, 5, 'a', 'a'), (2, NULL, 'B', 'B'), (3, 7, NULL, NULL), (4, 3, '4', 'x')")
        lists = {"ints": "1, 4, 5, 3", "quoted": "'1', '04', '5', '3'", "texts": "'A', 'b', '4', '3'"}
        lists |= {"rows": "(1, 5), (2, 5), (3, 3), (4, 3)", "texts_rows": "(5, 'A'), (6, 'b'), (7, 'c'), (3, '4')"}
        queries = [f"SELECT id FROM t WHERE {condition.format(**lists)} ORDER BY id" for condition in _CONDITIONS]
        queries += [f"SELECT id, {item} FROM t ORDER BY id" for item in _ITEMS]
        queries += [f"SELECT {item}, COUNT(*) FROM t GROUP BY 1 ORDER BY 1" for item in _ITEMS]
        queries += [f"SELECT MAX({item}), SUM({item}) FROM t" for item in _ITEMS]
        queries += [f"SELECT id FROM t WHERE v > 3 ORDER BY {item}, id" for item in _ITEMS]
        queries += [f"SELECT * FROM ({union}) u ORDER BY 1, 2" for union in _UNIONS]
        queries += [f"SELECT COUNT(*), MAX(a) FROM ({union}) u" for union in _UNIONS]
        queries += [f"SELECT id, s FROM t WHERE (id, s) IN ({union})" for union in _UNIONS]
        short = [await run(query) for query in queries]
        monkeypatch.setattr(list_parameters, "LIST_THRESHOLD", 3)
        for _ in range(2):  # with a new plan, then with the cached plan
            assert [await run(query + " ") for query in queries] == short
        await run("UPDATE t SET v = 100 WHERE id IN (1, 3, 4, 9)")
        await run("DELETE FROM t WHERE s IN ('b', 'C', 'd', 'e')")
        assert await run("SELECT id, v FROM t ORDER BY id") == [(1, 100), (3, 100), (4, 100)]
        await run(
            "UPDATE t SET v = CASE id WHEN 1 THEN 7 WHEN 2 THEN 8 WHEN 3 THEN 9 END, s = CASE WHEN id = 1 "
            "THEN 'p' WHEN id = 2 THEN 'q' WHEN id = 4 THEN 'r' ELSE s END WHERE id = 1 OR id = 3 OR id = 4"
        )
        assert await run("SELECT id, v, s FROM t ORDER BY id") == [(1, 7, "p"), (3, 9, None), (4, None, "r")]

    with_session(tmp_path, work)


def test_large_parameters_are_bound_off_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    threads: list[int] = []

    def bind(*args: Any) -> Any:
        threads.append(threading.get_ident())
        return bound_values.bind(*args)

    monkeypatch.setattr(planning, "bind", bind)
    monkeypatch.setattr(prepared_plans, "bind", bind)

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx, here = Executor(schema.services), schema.ctx, threading.get_ident()
        for count, value, off_loop in ((1, "a", False), (2, "a" * 10_000, True), (500, "a", True)):
            prepared = await runs.prepare(ctx, ctx.make_source(f"SELECT LENGTH(CONCAT({', '.join('?' * count)}))"))
            threads.clear()
            result = await runs.execute_prepared(ctx, prepared, [value] * count)
            assert await rows_in(result) == [(count * len(value),)]
            assert len(threads) == 1 and (threads[0] != here) == off_loop

    with_session(tmp_path, work)


def test_long_views_and_literals_are_processed_off_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    here, long_ones = threading.get_ident(), []

    def watched(function):
        def call(text, *others, **options):
            if len(text) > 5_000:
                long_ones.append(threading.get_ident() != here)
            return function(text, *others, **options)

        return call

    monkeypatch.setattr(parser, "split", watched(parser.split))
    monkeypatch.setitem(keys._KEY_FUNCTIONS, "utf8mb4_0900_ai_ci", watched(keys._KEY_FUNCTIONS["utf8mb4_0900_ai_ci"]))

    async def work(session: Session) -> None:
        for sql, answer in (
            (f"CREATE VIEW wide AS SELECT id, {', '.join(f'id + {n} AS c{n}' for n in range(400))} FROM t", None),
            ("CREATE VIEW Over_it AS SELECT c7 FROM wide", None),
            ("SELECT * FROM `Over_it`", [(8,)]),
            (in_duckdb(f"SELECT id FROM t WHERE s IN ('a', '{'é' * 40_000}')"), [(1,)]),
            (in_duckdb(f"SELECT id FROM t WHERE s <> '{'é' * 40_000}'"), [(1,)]),
        ):
            long_ones.clear()
            assert await (session.answer(sql) if answer is None else session.rows(sql)) == (answer or 0)
            assert all(long_ones) and long_ones, sql[:40]

    in_session(("CREATE TABLE t (id INT PRIMARY KEY, s TEXT)", "INSERT INTO t VALUES (1, 'a')"), lambda _: None, work)
