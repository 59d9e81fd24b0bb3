"""Test that INSERT and CREATE ... SELECT give the same result from a spool as from a list of rows."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from tests.support.exhaustive import mark_variants
from tests.support.large_writes import treat_writes_as_large
from tests.support.schema_session import SchemaSession, with_session

SETUP = (
    "CREATE TABLE s (id INT PRIMARY KEY, n BIGINT, d DECIMAL(10,2), x DOUBLE, a VARCHAR(20), b DATE, t DATETIME(3))",
    "INSERT INTO s VALUES "
    + ",".join(f"({i}, {i * 7}, {i}.25, {i}.5, 'Text {i % 50}', '2024-01-{i % 28 + 1:02d}', NULL)" for i in range(600)),
    "CREATE TABLE k (id INT PRIMARY KEY, n INT, a VARCHAR(20), UNIQUE (n))",
    "CREATE TABLE auto (id INT PRIMARY KEY AUTO_INCREMENT, a VARCHAR(6), e INT DEFAULT 9)",
    "CREATE TABLE h (a VARCHAR(20), d DECIMAL(12,4))",
    "CREATE TABLE child (id INT PRIMARY KEY, s INT, FOREIGN KEY (s) REFERENCES s (id))",
)
STATEMENTS = {
    "as they are": "INSERT INTO k SELECT id, n, a FROM s",
    "in another order": "INSERT INTO k (a, id) SELECT a, id FROM s WHERE id >= 3",
    "hidden keys": "INSERT INTO h SELECT a, d * 2 FROM s",
    "generated numbers, texts that are too long": "INSERT IGNORE INTO auto (a) SELECT a FROM s",
    "generated numbers": "INSERT INTO auto (a) SELECT LEFT(a, 6) FROM s ORDER BY id",
    "a duplicate": "INSERT INTO k SELECT id, id DIV 2, a FROM s",
    "duplicates passed over": "INSERT IGNORE INTO k SELECT id, id DIV 2, a FROM s ORDER BY id",
    "a value out of range": "INSERT INTO k SELECT id + 4000000000, 1, a FROM s",
    "NULL where none may be": "INSERT INTO k SELECT NULLIF(id, 599), id, a FROM s",
    "parents": "INSERT INTO child SELECT id, id FROM s",
    "a missing parent": "INSERT INTO child SELECT id, id + 1 FROM s",
    "into itself": "INSERT INTO s SELECT id + 1000, n, d, x, a, b, t FROM s",
    "a row that is replaced": "REPLACE INTO k SELECT id, id DIV 2, a FROM s ORDER BY id",
    "doubles into decimals": "INSERT INTO h SELECT a, x FROM s",
}  # fmt: skip
#: These repeat a feature of another statement, so they need ``--exhaustive``.
SIMILAR_STATEMENTS = {"as they are", "hidden keys", "generated numbers"}


async def outcome(executor: Executor, session: SchemaSession, sql: str) -> Any:
    """Return the client's result and the table contents."""
    try:
        done: Any = await executor.execute(session.ctx, sql).__anext__()
        said: Any = (done.affected_rows, done.insert_id, done.info) if isinstance(done, Ok) else done
    except MySQLError as error:
        said = (error.errno, error.message)
    warnings = [(w.errno, w.message) for w in session.ctx.warnings]
    held = []
    for table in ("k", "auto", "h", "child", "s"):
        rows = await executor.execute(session.ctx, f"SELECT * FROM {table} ORDER BY 1, 2").__anext__()
        assert isinstance(rows, ResultSet) and isinstance(rows.rows, list)
        held.append([tuple(row) for row in rows.rows])
    return said, warnings, held


@pytest.mark.parametrize("name", mark_variants(STATEMENTS, default=STATEMENTS.keys() - SIMILAR_STATEMENTS))
def test_bulk_insert_select_matches_a_small_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    async def work(session: SchemaSession) -> Any:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql in (*SETUP, "SET aurora_memory_plans = OFF"):
            await executor.execute(session.ctx, sql).__anext__()
        used.clear()
        return await outcome(executor, session, STATEMENTS[name])

    used = Counter()
    from_list = with_session(tmp_path / "list", work)
    used = treat_writes_as_large(monkeypatch, batch_rows=200)
    assert with_session(tmp_path / "spool", work) == from_list and used["insert"]


TABLES_OF_SELECTS = {
    "as they are": "CREATE TABLE new AS SELECT * FROM s",
    "with a key": "CREATE TABLE new (PRIMARY KEY (id), UNIQUE (n)) AS SELECT id, n, a FROM s ORDER BY id DESC",
    "generated numbers": "CREATE TABLE new (i INT PRIMARY KEY AUTO_INCREMENT) AS SELECT a, d FROM s ORDER BY id",
    "computed": "CREATE TABLE new AS SELECT CONCAT(a, id) c, d * 2 e, COUNT(*) n FROM s GROUP BY id, a, d ORDER BY id",
    "another type": "CREATE TABLE new (n INT UNSIGNED NOT NULL, d DECIMAL(20,4)) AS SELECT n, d FROM s ORDER BY id",
    "a duplicate": "CREATE TABLE new (UNIQUE (m)) AS SELECT id DIV 2 m FROM s",
    "a duplicate passed over": "CREATE TABLE new (UNIQUE (m)) IGNORE AS SELECT id DIV 2 m, id FROM s ORDER BY id",
    "a value out of range": "CREATE TABLE new (n TINYINT) AS SELECT n FROM s",
    "a default": "CREATE TABLE new (x INT DEFAULT 7) AS SELECT id FROM s ORDER BY id",
}  # fmt: skip


@pytest.mark.parametrize("name", mark_variants(TABLES_OF_SELECTS, default=list(TABLES_OF_SELECTS)[::2]))
def test_bulk_create_table_select_matches_a_small_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    async def work(session: SchemaSession) -> Any:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql in SETUP:
            await executor.execute(session.ctx, sql).__anext__()
        used.clear()
        seen = await outcome(executor, session, TABLES_OF_SELECTS[name])
        for sql in ("SHOW CREATE TABLE new", "SELECT * FROM new", "INSERT INTO new SELECT * FROM new LIMIT 0"):
            try:
                done: Any = await executor.execute(session.ctx, sql).__anext__()
            except MySQLError as error:
                seen = (*seen, error.errno)
            else:
                seen = (*seen, [tuple(row) for row in done.rows] if isinstance(done, ResultSet) else done)
        return seen

    used = Counter()
    from_list = with_session(tmp_path / "list", work)
    used = treat_writes_as_large(monkeypatch, batch_rows=200)
    assert with_session(tmp_path / "spool", work) == from_list and used["insert"]
