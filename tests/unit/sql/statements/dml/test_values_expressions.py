"""Test that a bulk INSERT of rows with expressions gives the same result as the row path."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor import executor
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.planning import long_statements
from aurora_mysql.sql.planning import statement_plans as planning
from aurora_mysql.sql.result import ResultSet
from aurora_mysql.sql.statements.dml import scanned_insert
from aurora_mysql.sql.statements.dml.values_expressions import ValuesEvaluator
from tests.support.exhaustive import mark_seeds
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text

TABLES = (
    "CREATE TABLE plain (id INT PRIMARY KEY, n SMALLINT NOT NULL, s VARCHAR(8), d DECIMAL(6,2), f DOUBLE,"
    " at DATETIME(3), day DATE, made TIMESTAMP DEFAULT CURRENT_TIMESTAMP, k INT NOT NULL DEFAULT 7)",
    "CREATE TABLE counted (id INT PRIMARY KEY AUTO_INCREMENT, n SMALLINT NOT NULL, s VARCHAR(8) UNIQUE, d DECIMAL(6,2),"
    " f FLOAT, at TIMESTAMP NULL, day DATE)",
    "CREATE TABLE made (id INT PRIMARY KEY, n SMALLINT NOT NULL, s VARCHAR(8), d DECIMAL(6,2), f DOUBLE, at DATETIME,"
    " day DATE, g INT AS (n * 2) STORED, CHECK (n < 60))",
    "CREATE TABLE watched (id INT PRIMARY KEY, n SMALLINT NOT NULL, s VARCHAR(8), d DECIMAL(6,2), f DOUBLE,"
    " at DATETIME, day DATE)",
    "CREATE TABLE log (id INT PRIMARY KEY AUTO_INCREMENT, what VARCHAR(40))",
    "CREATE TRIGGER t1 BEFORE INSERT ON watched FOR EACH ROW SET NEW.n = NEW.n + 1",
    "CREATE TRIGGER t2 AFTER INSERT ON watched FOR EACH ROW INSERT INTO log (what) VALUES (CONCAT(NEW.id, NEW.s))",
)
NAMES = ("plain", "counted", "made", "watched", "log")

#: Value templates for each column, with a placeholder for a number.
VALUES = {
    "id": ("{}", "{}", "{} + 0", "NULL", "'{}'"),
    "n": (
        "{}", "{} + 1", "LENGTH('ab')", "{} * 900", "IF({} > 30, NULL, 5)", "'{}'", "{} / 2", "ABS(-{})", "DEFAULT",
    ),
    "s": (
        "'a{}'", "CONCAT('a', {})", "UPPER('it''s')", "CONCAT('a\\'b', {}, '\\n')", "{}", "REPEAT('x', {})", "NULL",
        "SUBSTRING('abcdefgh', {}, 2)", "CONV({}, 10, 2)", "INET_NTOA({})", "DATE_ADD('2024-01-30', INTERVAL {} DAY)",
        "JSON_OBJECT('a', {})", "{} > '7'", "ELT({}, 'a', 'b')", "FORMAT({}.5, 1)", "LPAD('é{}', 5, '0')",
        "LAST_INSERT_ID()", "CONCAT(n, '!')", "'é{}'", "NOW()", "1.50", "_binary 'b{}'", "x'41{}0'", "0x4{}",
    ),
    "d": (
        "{}.5", "{} * 1.005", "ROUND({}.257, 1)", "ROUND(9.8765, {})", "TRUNCATE({} / 7, 1)", "POW({}, 2)", "'{}' + 1",
        "MOD({}, 7.5)", "CAST(1 / 7 AS DECIMAL({}, 2))", "'{}'", "{} - 0.1", "{}", "-{}", "DEFAULT",
    ),
    "f": ("{}", "{} / 3", "{}.25", "'1.5'", "1.5e0 * {}", "'x{}' + 1"),
    "at": (
        "NOW()", "NOW(6)", "'2024-02-03 04:05:06'", "NULL", "CURRENT_DATE", "NOW() + INTERVAL {} DAY",
        "FROM_UNIXTIME({})", "STR_TO_DATE('2024-02-{}', '%Y-%m-%d')", "DATE_SUB('2024-02-03 04:05', INTERVAL {} HOUR)",
        "'2024-02-{}' + INTERVAL 1 DAY", "TIMESTAMP('2024-02-03', '{}:00')", "MAKEDATE(2024, {})",
    ),
    "day": ("CURRENT_DATE", "'2024-02-{}'", "DATE('2024-02-03')", "NOW()", "LAST_DAY('2024-02-03')"),
}  # fmt: skip


def random_statement(rng: random.Random) -> str:
    """Return an INSERT of similar rows whose keys and values sometimes conflict or are invalid."""
    table = rng.choice(NAMES[:4])
    names = ["id", *(["n"] if rng.random() < 0.9 else []), *rng.sample(list(VALUES)[2:], rng.randint(1, 3))]
    shape = [rng.choice(VALUES[name][: 3 if rng.random() < 0.6 else None]) for name in names]
    start, count = rng.randint(1, 60), rng.randint(2, 15)
    numbers = [start + at if rng.random() < 0.98 else rng.randint(1, 99) for at in range(count)]
    shapes = [shape] if rng.random() < 0.6 else [shape, [rng.choice(VALUES[name]) for name in names]]
    rows = ", ".join(f"({', '.join(value.replace('{}', str(n)) for value in rng.choice(shapes))})" for n in numbers)
    verb = rng.choice(("INSERT", "INSERT", "INSERT IGNORE", "REPLACE"))
    end = rng.choice(("", "", " ON DUPLICATE KEY UPDATE n = VALUES(n) + 1, s = 'dup'")) if verb == "INSERT" else ""
    return f"{verb} INTO {table} ({', '.join(names)}) VALUES {rows}{end}"


async def run_random_script(seed: int, schema: SchemaSession) -> list[Any]:
    """Run random statements. Return each outcome and the table contents after it."""
    rng = random.Random(seed)
    schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
    runs = Executor(schema.services)
    ctx = SessionContext(2, schema.ctx.user, database="d", variables={"timestamp": 1_700_000_000.25})

    async def run_sql(sql: str) -> Any:
        try:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
        except MySQLError as error:
            return sql, error.errno, error.message, [(w.errno, w.message) for w in ctx.warnings]
        warnings = [(w.level, w.errno, w.message) for w in ctx.warnings]
        if isinstance(result, ResultSet):
            assert isinstance(result.rows, list)
            return sql, [tuple(row) for row in result.rows], warnings
        return sql, result, warnings

    found = [await run_sql(sql) for sql in TABLES]
    for _ in range(15):
        mode = rng.choice(("", "", "STRICT_TRANS_TABLES", "ANSI_QUOTES", "NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES"))
        await run_sql(f"SET sql_mode = '{mode}'")
        await run_sql(rng.choice(("SET time_zone = '+03:00'", "SET time_zone = 'UTC'")))
        sql = random_statement(rng)
        found.append(await run_sql(sql))
        found.append(await run_sql("SELECT LAST_INSERT_ID(), ROW_COUNT()"))
        found += [await run_sql(f"SELECT * FROM {name} ORDER BY 1, 2") for name in NAMES]
        await run_sql(f"DELETE FROM {rng.choice(NAMES)}")
    return found


@pytest.fixture
def by_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(planning, "try_read_token_rows", lambda _: None)
    monkeypatch.setattr(long_statements, "try_read_rows", lambda *_: None)


@pytest.fixture
def as_columns(monkeypatch: pytest.MonkeyPatch) -> Callable[[], Counter[str]]:
    """Return a function that forces the bulk path for small statements and returns its usage counters."""

    def switch() -> Counter[str]:
        monkeypatch.undo()
        used: Counter[str] = Counter()
        for kind, method in ((ValuesEvaluator, "evaluate"), (scanned_insert.ScannedInsert, "run")):

            async def counted(*arguments: Any, name: str = kind.__name__, real: Any = getattr(kind, method)) -> Any:
                found = await real(*arguments)
                used[name, bool(found)] += 1
                return found

            monkeypatch.setattr(kind, method, counted)
        monkeypatch.setattr(scanned_insert, "MIN_BATCH_ROWS", 2)
        monkeypatch.setattr(executor, "LONG_SQL_THRESHOLD", 40)
        monkeypatch.setattr(executor, "is_worth_folding", lambda sql: len(sql) > 40)
        return used

    return switch


@pytest.mark.parametrize("seed", mark_seeds(range(5), default=[0]))
@pytest.mark.usefixtures("by_rows")
def test_bulk_path_matches_row_path(seed: int, tmp_path: Path, as_columns: Callable[[], Counter[str]]) -> None:
    expected = with_session(tmp_path / "rows", partial(run_random_script, seed))
    used = as_columns()
    found = with_session(tmp_path / "columns", partial(run_random_script, seed))
    for mine, wanted in zip(found, expected, strict=True):
        assert mine == wanted
    assert used["ScannedInsert", True]


def test_only_volatile_functions_differ_per_row(tmp_path: Path, as_columns: Callable[[], Counter[str]]) -> None:
    async def work(schema: SchemaSession) -> None:
        used = as_columns()
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), SessionContext(2, schema.ctx.user, database="d")

        async def rows(sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result.rows if isinstance(result, ResultSet) else None

        await rows("CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, u CHAR(36), r DOUBLE, at DATETIME(6), last INT)")
        await rows("INSERT INTO t (u) VALUES ('first')")
        listed = ", ".join(f"({n}, UUID(), RAND(), NOW(6), LAST_INSERT_ID())" for n in range(5, 25))
        await rows(f"INSERT INTO t VALUES {listed}")
        alone = ", ".join(f"({n}, UUID(), NOW(6), 1)" for n in range(25, 45))
        await rows(f"INSERT INTO t (id, u, at, last) VALUES {alone}")
        assert used["ScannedInsert", True]
        for first in (5, 25):
            run_sql = (
                "SELECT COUNT(DISTINCT u), COUNT(DISTINCT r), COUNT(DISTINCT at), MIN(last), MAX(last) FROM t WHERE id"
            )
            assert await rows(f"{run_sql} BETWEEN {first} AND {first + 19}") == [(20, 20 if first == 5 else 0, 1, 1, 1)]

    with_session(tmp_path, work)


def test_literals_after_many_rows_are_bound_correctly(tmp_path: Path) -> None:
    """The text cache extracts literals in text order, so equal literals must not make a statement look cacheable."""

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), SessionContext(2, schema.ctx.user, database="d")

        async def run(sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result.rows if isinstance(result, ResultSet) else result.affected_rows

        await run("CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL DEFAULT 0)")
        for _ in range(3):
            await run(f"INSERT INTO t (id) VALUES {', '.join(['(1)'] * 20)} ON DUPLICATE KEY UPDATE n = n + 1")
        assert await run("SELECT * FROM t") == [(1, 59)]
        await run(
            f"INSERT INTO t (id) VALUES {', '.join(f'({n})' for n in range(20))} ON DUPLICATE KEY UPDATE n = n + 7"
        )
        assert await run("SELECT COUNT(*), SUM(n), MAX(id) FROM t") == [(20, 66, 19)]

    with_session(tmp_path, work)
