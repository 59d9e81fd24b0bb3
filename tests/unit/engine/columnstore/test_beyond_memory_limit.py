"""Test commits, lookups, bulk checks and copies when indexes or values are larger than DuckDB's memory limit."""

import asyncio
import hashlib
import shutil
from dataclasses import replace
from functools import partial
from unittest.mock import AsyncMock

import duckdb
import pymysql
import pytest

from aurora_mysql.catalog.model import Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.transaction import run_reads
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange
from tests.support import schema_session
from tests.support.engine_world import OPTIONS, World
from tests.support.local_server import query, run_local_server

ROWS, LIMIT_BYTES = 150_000, 24 << 20
BY_KEY = (Index("PRIMARY", (IndexPart("id"),), unique=True),)
HASHES = Table(1, "d", "hashes", (Column("id", ColumnType("varbinary", 200), nullable=False),), BY_KEY)
SMALL = [replace(HASHES, id=number, name=f"small{number}") for number in range(2, 42)]


def make_key(number):
    return hashlib.sha256(b"%d" % number).hexdigest().encode() * 3


def with_engine(path, work, **options):
    async def main():
        world = await World(path, replace(OPTIONS, cache_file_bytes=0, row_store_bytes=1 << 20, **options)).open()
        try:
            async with asyncio.timeout(120):
                await work(world)
        finally:
            await world.close()

    asyncio.run(main())


def fill(path, tables, rows):
    async def work(world):
        await world.create(*tables)
        keys = f"SELECT encode(repeat(sha256(range::VARCHAR), 3)) FROM range({rows})"
        for table in tables:
            world.engine.column_store.root.execute(f"INSERT INTO {table.physical_name} {keys}")
        await world.engine.checkpoint()

    with_engine(path, work)


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    path = tmp_path_factory.mktemp("filled")
    fill(path, [HASHES], ROWS)
    return path


@pytest.fixture
def large(filled, tmp_path):
    return shutil.copytree(filled, tmp_path / "copy")


async def insert_and_apply(engine, tables, numbers):
    rows = [(make_key(number),) for number in numbers]
    await engine.commit_log.commit(Commit(changes=[TableChange(one.id, rows, (), RowsBefore()) for one in tables]))
    await engine.apply_queue.wait(engine.visible_lsn)


def test_a_small_commit_may_load_a_whole_index(large):
    async def work(world):
        await insert_and_apply(world.engine, [HASHES], range(ROWS, ROWS + 1000))
        tables = list(world.engine.catalog.tables.values())
        counted = await run_query(world.begin(autocommit=True), "SELECT count(*) FROM t1", tables=tables)
        assert (counted.rows, world.engine.failure) == ([(ROWS + 1000,)], None)

    with_engine(large, work, memory_limit_bytes=LIMIT_BYTES)


def test_a_small_commit_may_load_many_small_indexes(tmp_path):
    async def work(world):
        await insert_and_apply(world.engine, SMALL, [100])
        assert len(await world.rows(table=SMALL[-1])) == 101

    fill(tmp_path, SMALL, 100)
    with_engine(tmp_path, work, memory_limit_bytes=LIMIT_BYTES)


def test_lookups_never_run_out_of_memory_for_the_index_blocks_that_they_load(large):
    async def work(world):
        tx, table = world.begin(), world.engine.catalog.tables_by_id[HASHES.id]
        for number in range(0, ROWS, ROWS // 300):
            assert await get_for_update(tx, table, (make_key(number),)) == (make_key(number),)
        assert world.engine.column_store.memory.index_bytes > LIMIT_BYTES // 2

    with_engine(large, work, memory_limit_bytes=LIMIT_BYTES)


@pytest.mark.parametrize(("failures", "errno", "rows"), [(1, None, 1), (100, 1041, 0)])
def test_a_check_without_memory_is_repeated_and_then_gives_1041(tmp_path, monkeypatch, failures, errno, rows):
    with_cursor, calls = run_reads.with_cursor, []

    def starved(work, cursor):
        calls.append(work)
        if len(calls) <= failures:
            raise duckdb.OutOfMemoryException("Out of Memory Error: failed to pin block of size 256.0 KiB")
        return work(cursor)

    monkeypatch.setattr(run_reads, "with_cursor", lambda tx, work, _: with_cursor(tx, partial(starved, work)))
    for name in ("require", "load"):
        monkeypatch.setattr(RowStore, name, AsyncMock(return_value=False))
    (tmp_path / "rows").write_text("1\n")
    with run_local_server(tmp_path) as server, server.connect(local_infile=True) as session:
        query(session, "CREATE TABLE t (name VARCHAR(9), UNIQUE (name(5)))")
        server.services.engine.auto_increment.raise_above_stored(server.services.engine.catalog.tables["d", "t"], {})
        assert find_errno(session, f"LOAD DATA LOCAL INFILE '{tmp_path}/rows' INTO TABLE t") == errno
        assert (query(session, "SELECT COUNT(*) FROM t"), len(calls)) == ([(rows,)], 2)


def find_errno(session, sql):
    try:
        query(session, sql)
    except pymysql.MySQLError as error:
        return error.args[0]
    return None


def test_alter_table_copies_values_of_which_a_scan_holds_more_than_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(schema_session, "EngineOptions", lambda **_: replace(OPTIONS, memory_limit_bytes=LIMIT_BYTES))
    with run_local_server(tmp_path) as server, server.connect() as session:
        engine = server.services.engine
        query(session, "CREATE TABLE t (id INT PRIMARY KEY, v LONGBLOB)")
        for first in range(0, 2000, 100):
            rows = ", ".join(f"({number}, REPEAT(RANDOM_BYTES(1000), 20))" for number in range(first, first + 100))
            query(session, f"INSERT INTO t VALUES {rows}")
        asyncio.run_coroutine_threadsafe(engine.checkpoint(), server.loop).result(60)
        query(session, "ALTER TABLE t FORCE")
        assert query(session, "SELECT COUNT(*) FROM t") == [(2000,)]
        assert query(session, "SELECT LENGTH(v) FROM t WHERE id = 1999") == [(20_000,)]
        assert engine.column_store.memory.reserved_bytes == 0
