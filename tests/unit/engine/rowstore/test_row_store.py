"""Test how tables enter and leave the row store, and that DuckDB answers correctly while they are out."""

import asyncio
import datetime as dt
import gc
import random
import shutil
import threading
from decimal import Decimal
from pathlib import Path

import pytest

from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.rowstore import loader, retry_delay, store_file, table_copy
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.errors import MySQLError
from aurora_mysql.util.formats import FixedFormats
from tests.support.engine_world import ITEMS, find_by_code, insert, until, with_world
from tests.support.query_session import QuerySession, flush_constantly, rows_of, slow_queries
from tests.support.random_text import make_text
from tests.support.schema_session import with_session

VALUES = {
    "BIGINT": [-(2**63), 0, 2**63 - 1],
    "BIGINT UNSIGNED": [0, 2**64 - 1],
    "FLOAT": [-1.5, 0.0],
    "DOUBLE": [-1e308, 5e-324],
    "DECIMAL(10,2)": [Decimal("-0.05"), Decimal("0.00"), Decimal("99999999.90")],
    "DECIMAL(18,12)": [Decimal("0E-12"), Decimal("-1E-12")],
    "DECIMAL(65,30)": [Decimal("1E-30"), Decimal("9" * 35 + "." + "9" * 30)],
    "VARCHAR(9)": ["", "A\0b", "ß😀"],
    "VARBINARY(9)": [b"", b"\0", b"\xff"],
    "DATE": [dt.date.min, dt.date.max, ZeroDate(0, 0, 0), ZeroDate(2024, 0, 15)],
    "DATETIME(6)": [dt.datetime.min, dt.datetime.max, ZeroDate(0, 0, 0, 0), ZeroDate(2024, 2, 31, 5)],
    "TIME(6)": [dt.timedelta(hours=-838), dt.timedelta(microseconds=-1), dt.timedelta(hours=838)],
}


def items(keys, v=0):
    return [(key, f"code {key}", v) for key in keys]


async def load(engine, table=ITEMS):
    stored = engine.row_store.table(table.id)
    await engine.row_store.load(stored)
    await engine.row_store.loader.wait_until_idle()
    return stored


async def update(w, rows):
    tx = w.begin()
    for row in rows:
        tx.update(ITEMS, await get_for_update(tx, ITEMS, row[:1]), row)
    await tx.commit()


async def get(w, key):
    tx = w.begin(autocommit=True)
    try:
        return await read_row(tx, ITEMS, (key,))
    finally:
        await tx.rollback()


def test_every_type_is_the_same_from_a_commit_and_from_duckdb(tmp_path):
    async def work(schema):
        engine = schema.engine
        for number, (kind, values) in enumerate(VALUES.items()):
            await schema.run(f"CREATE TABLE t{number} (k {kind} PRIMARY KEY, a {kind}, b {kind}, KEY (a), KEY (b))")
            table, rows = engine.catalog.tables["d", f"t{number}"], [(value, value, None) for value in values]
            await load(engine, table)
            await schema.rows(table.name, rows)
            for _ in ("committed", "loaded"):
                stored = await load(engine, table)
                assert repr([stored.get(stored.keys.row_key(row), NEWEST)[0] for row in rows]) == repr(rows)
                await engine.apply_queue.wait(engine.visible_lsn)
                stored.unload()

    with_session(tmp_path, work)


def test_large_table_is_loaded_while_it_changes(tmp_path, monkeypatch):
    flush_constantly(monkeypatch)
    monkeypatch.setattr(loader, "SMALL_TABLE_ROWS", 10)
    monkeypatch.setattr(loader, "_LOAD_BYTES", 1)
    monkeypatch.setattr(loader, "_FETCH_ROWS", 50)

    async def work(w):
        rows, rng = items(range(5000)), random.Random(1)
        await w.put(ITEMS, *rows)
        await w.rows()
        stored = await load(w.engine)
        stored.unload()
        while stored.readable is None:
            changed = items(rng.sample(range(5000), rng.choice([1, 5])), rng.randrange(100))
            await update(w, changed)
            for row in changed:
                rows[row[0]] = row
        for index in range(len(stored.layout.indexes)):
            assert list(stored.scan(index, [((), ())], NEWEST, 9999, sort_by_key=True)) == rows

    with_world(tmp_path, work, apply_interval_s=0.01)


def test_unloaded_table_sees_keys_and_unique_values_that_duckdb_lacks(tmp_path):
    async def work(w):
        w.engine.row_store.table(ITEMS.id).suspend("test")
        await w.put(ITEMS, (1, "a", 0), (2, "b", 0))
        await w.rows()
        await update(w, [(2, "a", 1), (1, "c", 1)])
        for _ in ("unapplied", "applied"):
            tx = w.begin()
            found = [await find_by_code(tx, code) for code in "ABC"]
            assert found == [(2, "a", 1), None, (1, "c", 1)]
            assert await get(w, 2) == (2, "a", 1)
            await tx.rollback()
            await w.rows()
        assert not w.engine.row_store.table(ITEMS.id).unapplied.index_rows()

    with_world(tmp_path, work, apply_interval_s=100.0)


def test_old_snapshot_cannot_make_the_memtable_grow(tmp_path):
    async def work(w):
        await w.put(ITEMS, *items(range(500)))
        stored, old = await load(w.engine), w.begin()
        assert await read_row(old, ITEMS, (1,)) == (1, "code 1", 0)
        for v in range(1, 5):
            await update(w, items(range(500), v))
        await until(lambda: stored.copy.native.memtable_bytes < 1 << 17, "the flush")
        assert list(stored.scan(0, [((), ())], old.snapshot_lsn, 999)) == items(range(500))
        assert await read_row(old, ITEMS, (1,)) == (1, "code 1", 0)

    with_world(tmp_path, work, row_store_bytes=1 << 20)


def test_commits_wait_while_a_flush_is_stuck(tmp_path):
    async def write(w):
        for start in range(0, 2000, 500):
            await w.put(ITEMS, *items(range(start, start + 500)))

    async def work(w):
        stored, file, resume = await load(w.engine), w.engine.row_store.file, threading.Event()
        flush = file.flush
        file.flush, file.overload_bytes = lambda *it: resume.wait(30) and flush(*it), 1 << 19
        writing = asyncio.create_task(write(w))
        await until(lambda: not w.engine.row_store.has_room(for_large=False))
        assert not writing.done()
        resume.set()
        await writing
        assert list(stored.get((1999,), NEWEST)) == [(1999, "code 1999", 0)]

    with_world(tmp_path, work, row_store_bytes=1 << 20)


def test_full_file_leaves_the_table_to_duckdb(tmp_path, caplog):
    async def work(w):
        stored = await load(w.engine)
        await w.put(ITEMS, *[(key, make_text(key, 1000), 0) for key in range(1000)])
        await until(lambda: stored.copy is None, "the failed flush")
        assert (await get(w, 999))[0] == 999
        assert "size limit" in caplog.text and w.engine.row_store.file.size_bytes == 0

    with_world(tmp_path, work, row_store_bytes=1 << 20, cache_file_bytes=0)


def test_file_is_released_on_a_full_disk_before_the_upgrade_has_finished(tmp_path, monkeypatch, request):
    monkeypatch.setattr(store_file, "_NEGLIGIBLE_BYTES", 0)
    monkeypatch.setattr(store_file, "_FLUSH_INTERVAL_S", 0.01)
    usage = [shutil.disk_usage(tmp_path)._replace(free=1 << 40)]
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage[0])
    gc.disable()
    request.addfinalizer(gc.enable)

    def has_file():
        return any(link.resolve().match(f"{tmp_path}/writer/* (deleted)") for link in Path("/proc/self/fd").iterdir())

    async def work(w):
        await w.put(ITEMS, (1, "a", 0), *[(key, make_text(key, 1000), 0) for key in range(2, 1000)])
        await load(w.engine)
        assert has_file()
        usage[0] = usage[0]._replace(free=0)
        await until(lambda: w.engine.row_store.file.store is None and not has_file(), "the file to be closed")
        assert await get(w, 1) == (1, "a", 0)

    with_world(tmp_path, work, row_store_bytes=1 << 20, formats=FixedFormats())


def test_damaged_file_is_rebuilt(tmp_path):
    class Damaged:
        def get(self, *_):
            raise StoreError("page 1 is damaged")

    async def work(w):
        await w.put(ITEMS, (1, "a", 0))
        stored = await load(w.engine)
        damaged_store, stored._readable = w.engine.row_store.file.store, Damaged()
        assert await get(w, 1) == (1, "a", 0)
        stored.retry = retry_delay.RetryDelay()
        assert list((await load(w.engine)).get((1,), NEWEST)) == [(1, "a", 0)]
        assert w.engine.row_store.file.store is not damaged_store

    with_world(tmp_path, work)


def test_a_long_row_leaves_the_row_executor(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, body LONGTEXT, KEY (k))")
        rows, q = [(1, 1, "x" * (2 << 20)), (2, 2, "small")], QuerySession(schema)
        await schema.rows("t", rows)
        queries = [f"SELECT * FROM t WHERE {name} = {value}" for value in (1, 2) for name in ("id", "k")]
        assert [await q.select(sql) for sql in queries] == [rows[:1], rows[:1], rows[1:], rows[1:]]
        assert await slow_queries(q, queries) == queries[:2]

    with_session(tmp_path, work)


@pytest.mark.parametrize("condition", ["a = 1", "a + 0 = 1"])
def test_string_keys_are_sorted_by_their_collation(condition, tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (a INT, b VARCHAR(9), PRIMARY KEY (a, b))")
        await schema.rows("t", [(1, "x1"), (1, "x~"), (1, "x_"), (1, "xa")])
        q, sql = QuerySession(schema), f"SELECT b FROM t WHERE {condition} ORDER BY b"
        assert await slow_queries(q, [sql]) == []
        assert await q.select(sql) == [("x_",), ("x~",), ("x1",), ("xa",)]
        assert await q.select(sql.removesuffix(" ORDER BY b")) == await q.select(sql)
        assert await q.select("SELECT b FROM t LIMIT 1, 2") == [("x~",), ("x1",)]

    with_session(tmp_path, work)


def test_keys_with_enums_and_dates_support_prefix_and_index_searches(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (a INT, d DATE, e ENUM('z', 'y'), n INT, PRIMARY KEY (a, d, e), KEY (n))")
        await schema.rows("t", [(1, dt.date(2024, 3, 1), "z", 1), (1, ZeroDate(2024, 0, 1), "y", 2)])
        q = QuerySession(schema)
        queries = ["SELECT n FROM t WHERE a = 1 ORDER BY d", "SELECT a FROM t WHERE n = 2 AND e IN ('Y')"]
        assert await slow_queries(q, queries) == []
        assert [await q.select(sql) for sql in queries] == [[(2,), (1,)], [(1,)]]
        tx, table = schema.engine.begin(schema.ctx), schema.engine.catalog.tables["d", "t"]
        await insert(tx, table, (1, ZeroDate(0, 0, 0), "y", 3))
        assert await rows_of(q.plan(queries[0]), schema.ctx, tx) == [(3,), (2,), (1,)]

    with_session(tmp_path, work)


def test_enum_keys_are_read_in_declaration_order(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (k ENUM('z', 'a', 'm') PRIMARY KEY, v INT, KEY (v))")
        await schema.rows("t", [(key, 1) for key in "amz"])
        q, queries = QuerySession(schema), ["SELECT k FROM t", "SELECT k FROM t WHERE v = 1 LIMIT 1"]
        assert await slow_queries(q, queries) == []
        assert [await q.select(sql) for sql in queries] == [[("z",), ("a",), ("m",)], [("z",)]]

    with_session(tmp_path, work)


def test_table_that_cannot_fit_is_not_read_while_blocks_are_missing(tmp_path, monkeypatch, caplog):
    async def work(schema):
        engine = schema.engine
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a TEXT)")
        await schema.rows("t", [(key, "a" * 100) for key in range(loader.SMALL_TABLE_ROWS + 1)])
        await engine.apply_queue.wait(engine.visible_lsn)
        stored = engine.row_store.table(engine.catalog.tables["d", "t"].id)
        stored.unload()
        with monkeypatch.context() as patch:
            patch.setattr(type(engine.column_store.file), "is_complete", False)
            patch.setattr(engine.row_store.file, "update_limit", lambda _: 900_000)
            patch.setattr(engine.row_store.loader, "_fetch", None)
            engine.row_store.loader.request(stored)
            await until(lambda: "doesn't fit in the row store" in caplog.text)
        assert stored.readable is None

    with_session(tmp_path, work)


def test_large_rows_are_fetched_in_small_batches(tmp_path, monkeypatch):
    monkeypatch.setattr(loader, "_LOAD_BYTES", 10_000)

    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a LONGTEXT, b LONGBLOB)")
        await schema.rows("t", [(key, "a" * 3000, b"b" * 3000) for key in range(10)])
        engine = schema.engine
        await engine.apply_queue.wait(engine.visible_lsn)
        stored = await load(engine, engine.catalog.tables["d", "t"])
        assert [batch.num_rows for batch in engine.row_store.loader._fetch(stored, 10)] == [2] * 5

    with_session(tmp_path, work)


def test_kill_ends_the_wait_for_a_large_commit(tmp_path, monkeypatch):
    flush_constantly(monkeypatch)
    resume = threading.Event()

    async def work(w):
        stored, session = await load(w.engine), NoSession()
        monkeypatch.setattr(table_copy, "apply_change", lambda *_: resume.wait(30))
        await w.put(ITEMS, *items(range(10)))
        stored.release_waiters()
        waiting = asyncio.create_task(w.engine.row_store.load(stored, session))
        await until(lambda: session.on_kill)
        session.kill_query = True
        session.on_kill[0]()
        with pytest.raises(MySQLError, match="interrupted"):
            await waiting
        resume.set()

    with_world(tmp_path, work)
