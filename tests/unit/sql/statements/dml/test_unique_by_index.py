"""Test that uniqueness checks through an in-memory index agree with DuckDB."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.lookup import ValueLookup
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from tests.support.exhaustive import mark_seeds
from tests.support.schema_session import SchemaSession, with_session

CREATE = (
    "CREATE TABLE t (id BIGINT UNSIGNED PRIMARY KEY AUTO_INCREMENT, mail VARCHAR(20), a INT, b VARCHAR(5), n INT"
    " NOT NULL DEFAULT 0, UNIQUE KEY (mail), UNIQUE KEY ab (a, b))",
    "CREATE TABLE s (x INT, y INT, code VARBINARY(9), PRIMARY KEY (x, y), UNIQUE KEY (code))",
    "CREATE TABLE k (id VARCHAR(20) PRIMARY KEY, n INT, u INT, UNIQUE KEY (u))",
)
MAILS = ["NULL", "'a'", "'A'", "'b '", "'b'", "'é'", "'e'", "'ß'", "'ss'", "''", "'c1'", "'c2'", "'c3'", "'c4'"]


def random_statement(rng: random.Random) -> str:
    mail, a, b = rng.choice(MAILS), rng.choice(["NULL", 1, 2, 3]), rng.choice(["'x'", "'X'", "'y'", "NULL"])
    row, key = f"({mail}, {a}, {b})", rng.randint(1, 40)
    return rng.choice(
        [
            f"INSERT INTO t (mail, a, b) VALUES {row}",
            f"INSERT INTO t (mail, a, b) VALUES {row}",
            f"INSERT IGNORE INTO t (mail, a, b) VALUES {row}, ({mail}, 9, 'z')",
            f"INSERT INTO t (mail, a, b) VALUES {row} ON DUPLICATE KEY UPDATE n = n + 1, b = 'w'",
            f"REPLACE INTO t (mail, a, b) VALUES {row}",
            f"UPDATE t SET mail = {mail} WHERE id = {key}",
            f"UPDATE t SET a = {a}, b = {b} WHERE id = {key}",
            f"DELETE FROM t WHERE id BETWEEN {key} AND {key + 3}",
            f"DELETE FROM t WHERE mail = {mail}",
            f"INSERT INTO s VALUES ({rng.randint(1, 3)}, {rng.randint(1, 9)}, {mail})",
            f"UPDATE s SET code = {mail} WHERE x = {rng.randint(1, 3)} AND y = {rng.randint(1, 9)}",
            f"INSERT INTO k VALUES ({mail}, 1, {rng.randint(1, 60)})",
            f"INSERT IGNORE INTO k VALUES ({mail}, 2, NULL), ('d{key}', 2, NULL)",
            f"INSERT INTO k VALUES ('d{key}', 3, {key}) ON DUPLICATE KEY UPDATE n = n + 10",
            f"REPLACE INTO k VALUES ({mail}, 4, {key})",
            f"UPDATE k SET id = {mail}, n = 5 WHERE id = 'd{key}'",
            f"DELETE FROM k WHERE id IN ({mail}, 'd{key}')",
            *(["BEGIN", "COMMIT", "ROLLBACK"] if rng.random() < 0.4 else ["COMMIT"]),
        ]
    )


def outcomes(path: Path, seed: int) -> list[Any]:
    """Run the random statements of `seed`. Return their outcomes and the final table contents."""
    rng = random.Random(seed)

    async def main(schema: SchemaSession) -> list[Any]:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        executor = Executor(schema.services)

        async def outcome(sql: str) -> Any:
            try:
                results = [result async for result in executor.execute(schema.ctx, sql)]
            except MySQLError as error:
                return error.errno
            (result,) = results
            if isinstance(result, Ok):
                return result.affected_rows, result.insert_id
            assert isinstance(result, ResultSet)
            return list(result.rows)

        for sql in CREATE:
            await schema.run(sql)
        found = []
        for _ in range(250):
            sql = random_statement(rng)
            found.append((sql, await outcome(sql)))
            await schema.engine.row_store.loader.wait_until_idle()
            if rng.random() < 0.1:
                await schema.engine.apply_queue.wait(schema.engine.visible_lsn)
        await outcome("COMMIT")
        found += [await outcome(f"SELECT * FROM {name} ORDER BY 1, 2") for name in ("t", "s", "k")]
        return found

    return with_session(path, main)


@pytest.mark.parametrize("seed", mark_seeds(range(3), default=[0]))
def test_index_uniqueness_checks_match_duckdb(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    found = outcomes(tmp_path / "index", seed)
    monkeypatch.setattr(TableLoader, "request", lambda *_: None)
    monkeypatch.setattr(RowStore, "_create_copy", lambda *_: None)
    assert found == outcomes(tmp_path / "duckdb", seed)


def test_write_set_is_not_scanned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A scan would make a transaction of many rows take quadratic time."""

    def among(self: ValueLookup, own: Any) -> Any:
        raise AssertionError(f"{len(own)} own rows were compared")

    async def main(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        executor = Executor(schema.services)

        async def run(sql: str) -> None:
            async for _ in executor.execute(schema.ctx, sql):
                pass

        await schema.run(CREATE[0])
        await run("INSERT INTO t (mail) VALUES ('a'), ('b')")
        await run("REPLACE INTO t (mail) VALUES ('x')")  # requests the index
        await schema.engine.row_store.loader.wait_until_idle()
        monkeypatch.setattr(ValueLookup, "find_own", among)
        await run("BEGIN")
        for mail in "cde":
            await run(f"REPLACE INTO t (mail) VALUES ('{mail}')")
        await run("COMMIT")

    with_session(tmp_path, main)
