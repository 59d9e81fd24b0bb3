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
from aurora_mysql.sql.parse.tokens import lexer, scanner, statement
from aurora_mysql.sql.parse.tokens.statement import split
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


def test_large_parameters_are_bound_off_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    threads: list[int] = []

    def bind(*args: Any) -> Any:
        threads.append(threading.get_ident())
        return bound_values.bind(*args)

    monkeypatch.setattr(planning, "bind", bind)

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
