"""Run the same programs with psycopg, asyncpg and JDBC on the endpoint and on real PostgreSQL."""

import asyncio
import datetime as dt
import subprocess
from decimal import Decimal
from pathlib import Path

import asyncpg
import pytest

from tests.support.skips import needs_programs

JDBC_DRIVER = Path("/usr/share/java/postgresql.jar")
TABLE = "CREATE TABLE t (id int PRIMARY KEY, name text, price numeric(8, 2), at timestamptz, data bytea, ok boolean)"
ROWS = [(i, f"é'{i}", Decimal(i) / 4, dt.datetime(2024, 3, i, tzinfo=dt.UTC), b"\0\xff", i > 3) for i in range(1, 9)]


def use_psycopg(connection):
    connection.execute(TABLE)
    with connection.transaction():
        connection.cursor().executemany("INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s)", ROWS)
    for binary in (False, True):
        yield connection.execute("SELECT * FROM t WHERE id = ANY(%s) ORDER BY 1", [[1, 5]], binary=binary).fetchall()
        yield connection.execute("SELECT * FROM t WHERE id = %s", [2], binary=binary, prepare=True).fetchall()
    yield sorted(connection.cursor().stream("SELECT id, n FROM t, generate_series(1, 2000) n"))


def test_psycopg(pg, oracle):
    assert list(use_psycopg(pg)) == list(use_psycopg(oracle))


async def use_asyncpg(server):
    async with asyncpg.create_pool(server.dsn(server.create_database()), min_size=1) as pool:
        await pool.execute(TABLE)
        await pool.executemany("INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6)", ROWS)
        rows = await pool.fetch("SELECT * FROM t WHERE id = $1", 2)
        await pool.execute("ALTER TABLE t ADD extra int")
        rows += await pool.fetch("SELECT * FROM t WHERE id = $1", 2)
        rows += await pool.fetch("SELECT avg(price), array_agg(id ORDER BY id) FROM t WHERE id = ANY($1)", [1, 2])
        async with pool.acquire() as connection, connection.transaction():
            async for row in connection.cursor("SELECT id FROM t ORDER BY id", prefetch=3):
                rows += await connection.fetch("UPDATE t SET extra = id * 2 WHERE id = $1 RETURNING *", row["id"])
        return [dict(row) for row in rows]


def test_asyncpg(endpoint, reference):
    assert asyncio.run(use_asyncpg(endpoint)) == asyncio.run(use_asyncpg(reference))


@needs_programs("java", "javac")
@pytest.mark.skipif(not JDBC_DRIVER.exists(), reason="not installed: libpostgresql-jdbc-java")
def test_jdbc(endpoint, reference):
    command = ["java", "-XX:TieredStopAtLevel=1", "-Duser.timezone=Europe/Berlin", "-cp", JDBC_DRIVER]
    command.append(Path(__file__).with_name("JdbcClient.java"))
    for server in (endpoint, reference):
        command.append(f"jdbc:postgresql://127.0.0.1:{server.port}/{server.create_database()}?user=admin&password=pw")
    ours, theirs = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    assert ours == theirs and "item 7|8.75|" in ours
