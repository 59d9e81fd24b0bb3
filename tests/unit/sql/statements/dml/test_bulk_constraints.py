"""Test that bulk UPDATE and DELETE enforce unique and foreign keys exactly as small ones do."""

from __future__ import annotations

import random
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import ResultSet
from tests.support.exhaustive import mark_seeds
from tests.support.large_writes import treat_writes_as_large
from tests.support.outcomes import outcomes_of
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text

TABLES = (
    "CREATE TABLE parent (id INT PRIMARY KEY, code VARCHAR(6) UNIQUE, n INT, UNIQUE (n, code))",
    "CREATE TABLE kept (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id))",
    "CREATE TABLE follows (p INT, q INT, v INT, PRIMARY KEY (p, q),"
    " FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE freed (id INT PRIMARY KEY, c VARCHAR(6), u INT UNIQUE, t TIME,"
    " FOREIGN KEY (c) REFERENCES parent (code) ON DELETE SET NULL ON UPDATE CASCADE)",
    "CREATE TABLE last (p INT, q INT, w INT, FOREIGN KEY (p, q) REFERENCES follows (p, q) ON DELETE CASCADE"
    " ON UPDATE SET NULL)",
    "CREATE TABLE tree (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE)",
)
NAMES = ("parent", "kept", "follows", "freed", "last", "tree")
ROWS = (
    "INSERT IGNORE INTO parent VALUES (1, 'a', 1), (2, 'B', 1), (3, 'c', 2), (4, NULL, 3), (5, 'É', 3), (6, 'f', 4)",
    "INSERT IGNORE INTO follows VALUES (1, 1, 1), (1, 2, 1), (2, 1, 1), (5, 1, 1), (6, 3, 4)",
    "INSERT IGNORE INTO freed VALUES (1, 'A', 1, '9:0'), (2, 'b', 2, NULL), (3, 'c', NULL, '-11:00'), (4, 'e', 4, '0')",
    "INSERT IGNORE INTO last VALUES (1, 2, 1), (1, 2, 2), (2, 1, 3), (6, 3, 4), (NULL, 1, 5)",
    "INSERT IGNORE INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, NULL)",
)  # fmt: skip


def random_statement(rng: random.Random) -> str:
    n = rng.choice((1, 1, 2, 7, 20))
    where = rng.choice(("", "", f"WHERE id > {n}", f"WHERE n = {n}", "WHERE id IN (2, 3, 4)"))
    return rng.choice(
        (
            f"UPDATE parent SET id = id + {n} {where}",
            f"UPDATE parent SET id = id + {n} {where} ORDER BY id DESC",
            f"UPDATE parent SET n = n + {n} {where}",
            f"UPDATE parent SET code = CONCAT(code, 'x'), n = 5 {where}",
            f"UPDATE parent SET code = UPPER(code) {where}",
            f"UPDATE parent SET code = NULL {where}",
            f"UPDATE parent SET id = id + 50, code = CONCAT('y', id) {where}",
            f"UPDATE follows SET q = q + {n}, v = v + 1",
            f"UPDATE follows SET p = {n}",
            f"UPDATE freed SET u = u + {n}, c = 'a'",
            "UPDATE freed SET id = id + 10, t = NULL",
            "UPDATE last SET w = w + 1, q = NULL",
            f"UPDATE tree SET id = id + {n}",
            f"DELETE FROM parent {where}",
            f"DELETE FROM parent {where}",
            "DELETE FROM follows WHERE q = 1",
            "DELETE FROM tree",
            f"DELETE p FROM parent p JOIN follows f ON f.p = p.id WHERE f.q = {rng.choice((1, 2, 3))}",
            "INSERT IGNORE INTO kept VALUES (1, 1), (2, 1), (3, 2)",
            "DELETE FROM kept",
            "DELETE FROM kept",
            *("BEGIN", "COMMIT", "ROLLBACK", "SET foreign_key_checks = 0", "SET foreign_key_checks = 1"),
        )
    )


async def run_random_script(seed: int, schema: SchemaSession) -> list[Any]:
    """Run random statements. Return each outcome and the table contents after it."""
    rng = random.Random(seed)
    schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
    runs, ctx = Executor(schema.services), SessionContext(2, schema.ctx.user, database="d")

    async def run_sql(sql: str) -> Any:
        try:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
        except MySQLError as error:
            return sql, error.errno, error.message
        warnings = [(w.level, w.errno, w.message) for w in ctx.warnings]
        return sql, result.rows if isinstance(result, ResultSet) else result, warnings

    found = [await run_sql(sql) for sql in TABLES]
    for _ in range(25):
        if rng.random() < 0.5:
            found += [await run_sql(sql) for sql in ROWS]
        found.append(await run_sql(random_statement(rng)))
        found += [
            await run_sql(f"SELECT * FROM {name} ORDER BY 1, 2, 3") for name in NAMES if name not in ("kept", "tree")
        ]
        found += [sorted((await run_sql(f"SELECT * FROM {name}"))[1], key=repr) for name in NAMES]
    await run_sql("COMMIT")
    return found


@pytest.mark.parametrize("seed", mark_seeds(range(8), default=(0, 1)))
def test_large_writes_match_small_ones(seed: int, tmp_path: Path, monkeypatch) -> None:
    by_rows = with_session(tmp_path / "rows", partial(run_random_script, seed))
    used = treat_writes_as_large(monkeypatch)
    for name in ("require", "load") if seed % 2 else ():  # DuckDB then answers the lookups in batches.
        monkeypatch.setattr(RowStore, name, AsyncMock(return_value=False))
    by_columns = with_session(tmp_path / "columns", partial(run_random_script, seed))
    for rows, columns in zip(by_rows, by_columns, strict=True):
        assert columns == rows
    assert used["update"] and used["spill"]


def test_bulk_writes_cascade_to_child_rows(tmp_path: Path, monkeypatch) -> None:
    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), SessionContext(2, schema.ctx.user, database="d")

        async def run_sql(sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result.rows if isinstance(result, ResultSet) else result.affected_rows

        for sql in (*TABLES, *ROWS[:4]):
            await run_sql(sql)
        used = treat_writes_as_large(monkeypatch)
        assert await run_sql("UPDATE parent SET id = id + 100, code = CONCAT(code, id)") == 6
        assert await run_sql("SELECT p, q FROM follows ORDER BY 1, 2") == [
            (101, 1),
            (101, 2),
            (102, 1),
            (105, 1),
            (106, 3),
        ]
        assert await run_sql("SELECT c FROM freed ORDER BY id") == [("a101",), ("B102",), ("c103",), ("É105",)]
        assert await run_sql("SELECT COUNT(*) FROM last WHERE p IS NULL") == [(5,)]
        assert await run_sql("DELETE FROM parent WHERE id < 106") == 5
        assert await run_sql("SELECT p, q FROM follows") == [(106, 3)]
        assert await run_sql("SELECT c, t IS NULL FROM freed ORDER BY id") == [
            (None, 0),
            (None, 1),
            (None, 0),
            (None, 0),
        ]
        assert used["update"] and used["delete"]

    with_session(tmp_path, work)


@pytest.mark.parametrize("is_bulk", [False, True])
@pytest.mark.parametrize(
    ("child", "action", "statement", "errno"),
    [
        ("p INT, CHECK (p IS NOT NULL OR q IS NOT NULL)", "DELETE SET NULL", "DELETE FROM p", 3819),
        ("p INT, CHECK (p < 10)", "UPDATE CASCADE", "UPDATE p SET p = p + 10", 3819),
        ("p INT, CHECK (p IS NOT NULL)", "UPDATE SET NULL", "UPDATE p SET p = p + 10", 3819),
        ("p INT, g INT AS (p * 2), CHECK (g < 10)", "UPDATE CASCADE", "UPDATE p SET p = p + 10", 3819),
        ("p INT, g INT AS (p * 2) NOT NULL", "DELETE SET NULL", "DELETE FROM p", 1048),
        ("p INT NOT NULL", "UPDATE CASCADE", "UPDATE p SET p = NULL", 1451),
        ("p VARCHAR(2)", "UPDATE CASCADE", "UPDATE p SET p = CONCAT(p, 'long')", 1451),
    ],
)
def test_cascade_that_violates_a_rule_of_the_child_changes_nothing(
    tmp_path, monkeypatch, is_bulk, child, action, statement, errno
):
    used = treat_writes_as_large(monkeypatch) if is_bulk else None
    statements = [
        f"CREATE TABLE p (id INT PRIMARY KEY, p {'VARCHAR(9)' if 'VARCHAR' in child else 'INT'}, KEY (p))",
        f"CREATE TABLE c (id INT PRIMARY KEY, q INT, {child}, FOREIGN KEY (p) REFERENCES p (p) ON {action})",
        "INSERT INTO p VALUES (1, 1), (2, 2)",
        "INSERT INTO c (id, p) VALUES (1, 1), (2, 2)",
        statement,
        "SELECT COUNT(*) FROM p JOIN c USING (id) WHERE p.p = id AND c.p = id",
    ]
    *_, refused, unchanged = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert (refused[0], unchanged) == (errno, [(2,)])
    assert used is None or used


def test_cascade_passes_a_check_that_is_true_or_not_enforced(tmp_path):
    statements = [
        "CREATE TABLE p (id INT PRIMARY KEY)",
        "CREATE TABLE c (p INT, CHECK (p < 10), CHECK (p < 2) NOT ENFORCED,"
        " FOREIGN KEY (p) REFERENCES p (id) ON UPDATE CASCADE)",
        "INSERT INTO p VALUES (1), (2)",
        "INSERT INTO c VALUES (1), (2)",
        "UPDATE IGNORE p SET id = id + 8",
        "SELECT p FROM c ORDER BY p",
    ]
    assert outcomes_of(tmp_path, statements)[-1][1] == [(2,), (9,)]
