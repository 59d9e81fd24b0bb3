"""Test statements whose pages are in neither the store's cache nor the kernel's."""

import asyncio
import hashlib
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from unittest.mock import AsyncMock

import pymysql
import pytest

from aurora_mysql.core._native import MissedPages, PageCache, Store, call_without_waiting
from aurora_mysql.engine.rowstore import store_file
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.sql.lower.rows import attempt
from aurora_mysql.sql.statements.row_writer import requests
from tests.support.local_server import query, run_local_server
from tests.support.native_server import THREADS, count_native, use_core_at_once

KEYS = [hashlib.sha256(b"%d" % number).hexdigest()[:32] for number in range(1500)]
READS = [
    f"SELECT n FROM t WHERE id IN {tuple(KEYS[:40])}",
    "SELECT id, pad FROM t WHERE k BETWEEN 3 AND 5",
    "SELECT pad FROM t WHERE k = 1 OR n < 30",
    "SELECT pad FROM t WHERE n > 1400 ORDER BY k DESC LIMIT 20",
    "SELECT k, MIN(id), COUNT(*) FROM t WHERE k < 9 GROUP BY k",
    "SELECT a.n, b.pad FROM t a JOIN t b ON b.n = a.n + 1 WHERE a.k = 7",
    "SELECT n, MATCH (word) AGAINST ('word5') FROM t WHERE MATCH (word) AGAINST ('word5')",
]


@pytest.fixture(scope="module")
def cold(tmp_path_factory):
    """Yield a server whose store has no cache, and the function that empties the stand-in for the kernel's."""
    cache = PageCache()

    def open_store(file, secret, _cache_bytes, limit_bytes):
        return Store(file, secret, 0, limit_bytes, cache)

    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        server = stack.enter_context(run_local_server(tmp_path_factory.mktemp("cold")))
        patch.setattr(store_file, "Store", open_store)
        engine, rows = (
            server.services.engine,
            [(key, n, n % 50, f"word{n % 70}", key * 9) for n, key in enumerate(KEYS)],
        )
        with server.connect() as client:
            columns = "id CHAR(32) PRIMARY KEY, n INT UNIQUE, k INT, word TEXT, pad TEXT"
            query(client, f"CREATE TABLE t ({columns}, KEY (k), FULLTEXT (word))")
            query(client, f"INSERT INTO t VALUES {', '.join(map(repr, rows))}")
        stored = server.call(lambda: engine.row_store.table(engine.catalog.tables["d", "t"].id))
        assert asyncio.run_coroutine_threadsafe(engine.row_store.require(stored), server.loop).result(30)
        engine.row_store.file.flush(engine.row_store.file.store, NEWEST)
        cache.clear()
        assert isinstance(call_without_waiting(lambda: stored.scan(0, [((), ())], NEWEST, 9999)), MissedPages)
        yield server, cache.clear


@pytest.mark.parametrize("locking", ["", " FOR UPDATE"])
def test_results_do_not_depend_on_the_cache(cold, locking):
    server, evict = cold
    with server.connect() as client:
        for sql in READS:
            evict()
            first = query(client, sql + locking)
            assert first and query(client, sql + locking) == first, sql
            evict()
            assert query(client, sql + locking) == first, sql


@pytest.mark.parametrize("thread", THREADS)
def test_the_core_repeats_a_statement_after_its_pages_have_arrived(cold, thread, monkeypatch):
    use_core_at_once(monkeypatch, thread)
    server, evict = cold
    with server.connect() as client:
        query(client, "BEGIN")
        for number, key in enumerate(KEYS[:6]):
            before = count_native(server)
            evict()
            query(client, f"UPDATE t SET n = n + 5000 WHERE id = '{key}'")
            evict()
            assert query(client, f"SELECT id FROM t WHERE n = {number + 5000}") == [(key,)]
        assert count_native(server) == before + 2


def test_an_uncached_duplicate_is_found(cold, monkeypatch):
    (server, evict), fetch = cold, AsyncMock(wraps=requests.fetch_pages)
    monkeypatch.setattr(requests, "fetch_pages", fetch)
    with server.connect() as client:
        for values in (f"('{KEYS[900].upper()}', -1)", "('new', 900)"):
            evict()
            with pytest.raises(pymysql.IntegrityError):
                query(client, f"INSERT INTO t (id, n) VALUES {values}")
    assert fetch.await_count


@pytest.mark.parametrize("key", ["id", "p, id"])
def test_a_search_for_children_does_not_restart_for_each_page(cold, monkeypatch, key):
    (server, evict), fetch = cold, AsyncMock(wraps=requests.fetch_pages)
    engine = server.services.engine
    monkeypatch.setattr(requests, "fetch_pages", fetch)
    with server.connect() as client:
        query(client, "DROP TABLE IF EXISTS child, parent")
        query(client, "CREATE TABLE parent (id INT PRIMARY KEY) SELECT 1 AS id")
        link = "FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE"
        query(client, f"CREATE TABLE child (id CHAR(32), p INT, pad TEXT, PRIMARY KEY ({key}), {link})")
        query(client, "INSERT INTO child SELECT id, 1, REPEAT(pad, 4) FROM t")
        stored = server.call(lambda: engine.row_store.table(engine.catalog.tables["d", "child"].id))
        assert asyncio.run_coroutine_threadsafe(engine.row_store.require(stored), server.loop).result(30)
        engine.row_store.file.flush(engine.row_store.file.store, NEWEST)
        evict()
        fetch.reset_mock()
        query(client, "DELETE FROM parent WHERE id = 1")
        assert 0 < fetch.await_count < 60
        assert query(client, "SELECT COUNT(*) FROM child") == [(0,)]


def test_other_sessions_commit_while_one_waits_for_a_page(cold, monkeypatch):
    (server, evict), is_waiting, may_read, fetch = cold, threading.Event(), threading.Event(), attempt.fetch_pages

    async def fetch_slowly(executor, pages, session):
        if not is_waiting.is_set():
            is_waiting.set()
            await asyncio.to_thread(may_read.wait, 60)
        await fetch(executor, pages, session)

    monkeypatch.setattr(attempt, "fetch_pages", fetch_slowly)
    with server.connect() as slow, server.connect() as other, ThreadPoolExecutor(1) as pool:
        evict()
        waiting = pool.submit(query, slow, "SELECT LENGTH(pad) FROM t WHERE k = 20 FOR SHARE")
        assert is_waiting.wait(30)
        query(other, "INSERT INTO t (id, n, k) VALUES ('other', 9000, 99)")
        assert not waiting.done()
        may_read.set()
        assert waiting.result(30) == [(288,)] * 30
