"""Test that a bulk write runs on worker threads, and that the redo which is encoded meanwhile has the final rows."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pymysql
import pytest

from aurora_mysql.engine.commit_log import CommitLog
from aurora_mysql.engine.rows import commit_encoder
from aurora_mysql.engine.transaction import queries
from aurora_mysql.redo.codec import CommitAssembler, encode_large_commit
from aurora_mysql.redo.record import Commit
from aurora_mysql.sql.statements.ddl.rows import batches, online, table_scan
from aurora_mysql.sql.statements.ddl.rows.hidden_table import HiddenTable
from aurora_mysql.sql.statements.dml.files import load_data
from aurora_mysql.sql.statements.row_writer import requests, worker_steps
from aurora_mysql.storage.quorum.layout import Record
from tests.support.local_server import query, run_local_server

ROWS = 12_000
FILL = "INSERT INTO t SELECT n, n, 'text' FROM n ORDER BY n"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as session:
        query(session, "CREATE TABLE n (n INT PRIMARY KEY)")
        query(session, "INSERT INTO n VALUES " + ", ".join(f"({n})" for n in range(ROWS)))
        yield server


@pytest.fixture
def session(server):
    with server.connect(local_infile=True) as session:
        query(session, "DROP TABLE IF EXISTS t")
        query(session, "CREATE TABLE t (id INT PRIMARY KEY, v INT, text TEXT)")
        yield session


@pytest.fixture
def redo(monkeypatch):
    """Have the encoder catch up after each slice of the row writer, and decode the redo of each large commit."""
    seen = SimpleNamespace(early_rows=0, rows=[], deletes=[])
    run_on_worker = requests.run_on_worker
    compress = CommitLog._compress

    async def run_and_encode(tx, table, run):
        step = await run_on_worker(tx, table, run)
        if tx._encoder is not None and tx._encoder._job is not None:
            await tx._encoder._job
            seen.early_rows = sum(len(one.upserts) + len(one.deletes) for one in tx._encoder.compressed.changes)
        return step

    def decode(log, commit, changes):
        changes = compress(log, commit, changes)
        parts = encode_large_commit(Commit(changes=commit.changes), changes)
        assembler = CommitAssembler(None)
        *_, logged = (assembler.feed(Record(lsn, 0, lsn == len(parts), part)) for lsn, part in enumerate(parts, 1))
        seen.rows = [row for change in logged.changes for row in change.upserts]
        seen.deletes = [key for change in logged.changes for key in change.deletes]
        return changes

    monkeypatch.setattr(requests, "run_on_worker", run_and_encode)
    monkeypatch.setattr(CommitLog, "_compress", decode)
    monkeypatch.setattr(commit_encoder, "MIN_BYTES", 10_000)
    monkeypatch.setattr(commit_encoder, "MIN_PART_BYTES", 10_000)
    monkeypatch.setattr(worker_steps, "SLICE_S", 0.0)
    return seen


@pytest.mark.parametrize("limit_bytes", [1 << 30, 1 << 20], ids=["in_memory", "spilled"])
def test_ascending_rows_are_encoded_while_the_statement_runs(server, session, redo, limit_bytes):
    server.services.engine.native.core.limit_uncommitted_rows(limit_bytes)
    query(session, FILL)
    assert redo.early_rows > ROWS // 4 and redo.rows == [(n, n, "text") for n in range(ROWS)]
    redo.early_rows = 0
    query(session, "UPDATE t SET v = -v - 1")
    assert redo.early_rows > ROWS // 4 and redo.rows == [(n, -n - 1, "text") for n in range(ROWS)]
    assert query(session, "SELECT * FROM t ORDER BY id") == redo.rows
    redo.early_rows = 0
    query(session, "DELETE FROM t WHERE v < -1")
    assert redo.early_rows > ROWS // 4 and redo.deletes == [(n,) for n in range(1, ROWS)]


@pytest.mark.parametrize("limit_bytes", [1 << 30, 1 << 20], ids=["in_memory", "spilled"])
@pytest.mark.parametrize(("last_id", "changed"), [(5, (5, -1, "text")), (-1, (-1, ROWS - 1, "text"))])
def test_a_write_behind_the_encoded_rows_reaches_the_redo(server, session, redo, limit_bytes, last_id, changed):
    server.services.engine.native.core.limit_uncommitted_rows(limit_bytes)
    rows = f"SELECT IF(n = {ROWS - 1}, {last_id}, n), n, 'text' FROM n ORDER BY n"
    query(session, f"INSERT INTO t {rows} ON DUPLICATE KEY UPDATE v = -1")
    expected = {n: (n, n, "text") for n in range(ROWS - 1)} | {last_id: changed}
    assert redo.early_rows > ROWS // 4
    assert redo.rows == sorted(expected.values()) == query(session, "SELECT * FROM t ORDER BY id")


def test_encoded_rows_that_are_undone_are_not_logged(session, redo):
    query(session, "DROP FUNCTION IF EXISTS fill")
    failing = FILL.replace("SELECT n,", f"SELECT n % {ROWS - 1},")
    body = f"DECLARE CONTINUE HANDLER FOR 1062 BEGIN END; {failing}; {FILL.replace('text', 'kept')}; RETURN 1;"
    query(session, f"CREATE FUNCTION fill() RETURNS INT DETERMINISTIC BEGIN {body} END")
    query(session, "DO fill()")
    assert redo.early_rows > ROWS // 4
    assert redo.rows == [(n, n, "kept") for n in range(ROWS)] == query(session, "SELECT * FROM t ORDER BY id")


def test_lines_that_cross_the_pieces_of_a_file_are_loaded(session, redo, tmp_path, monkeypatch):
    monkeypatch.setattr(load_data, "_BLOCK_BYTES", 200_000)
    monkeypatch.setattr(load_data, "_PIECE_BYTES", 30_001)
    rows = [(n, n, "é" * (30_000 if n == 700 else n % 40)) for n in range(ROWS)]
    lines = ["\t".join(map(str, row)) + ("\textra" if row[0] == 9000 else "") for row in rows]
    (tmp_path / "rows").write_text("\n".join(lines), encoding="utf-8")
    query(session, f"LOAD DATA LOCAL INFILE '{tmp_path / 'rows'}' INTO TABLE t")
    assert [(code, "Row 9001 " in text) for _, code, text in query(session, "SHOW WARNINGS")] == [(1262, True)]
    assert redo.early_rows > ROWS // 4 and redo.rows == rows == query(session, "SELECT * FROM t ORDER BY id")


@pytest.mark.parametrize("ending", ["kill", "cancel"])
def test_an_interrupted_slice_leaves_no_rows_locks_or_waits(server, session, monkeypatch, ending):
    """The event loop serves other sessions during the slice, which ends in the queue of a lock."""
    has_started, may_continue, tasks = threading.Event(), threading.Event(), []
    run_on_worker = requests.run_on_worker

    async def run_blocked(tx, table, run):
        def wait_and_run(slice_s):
            has_started.set()
            assert may_continue.wait(30)
            return run(slice_s)

        tasks.append(asyncio.current_task())
        return await run_on_worker(tx, table, wait_and_run if len(tasks) == 2 else run)

    with server.connect() as holder, server.connect() as writer, ThreadPoolExecutor(1) as pool:
        query(holder, "BEGIN")
        query(holder, "INSERT INTO t VALUES (2000, 0, 'held')")
        monkeypatch.setattr(requests, "run_on_worker", run_blocked)
        running = pool.submit(query, writer, FILL)
        assert has_started.wait(30)
        if ending == "kill":
            query(session, f"KILL QUERY {writer.thread_id()}")
        else:
            query(session, f"KILL {writer.thread_id()}")
            server.call(tasks[-1].cancel)
        may_continue.set()
        with pytest.raises(pymysql.OperationalError):
            running.result()
        query(holder, "ROLLBACK")
    query(session, "SET innodb_lock_wait_timeout = 10")
    query(session, FILL)
    assert query(session, "SELECT COUNT(*), SUM(text = 'text') FROM t") == [(ROWS, ROWS)]


@pytest.fixture
def spooled_bytes(monkeypatch):
    """Record the size of each batch of arrays that a spool copies."""
    sizes = []
    add_batch = queries.add_batch

    def add_and_measure(spool, batch, are_decimal):
        def add_arrays(arrays, are_decimal):
            sizes.append(sum(array.get_total_buffer_size() for array in arrays))
            spool.add_arrays(arrays, are_decimal)

        add_batch(SimpleNamespace(add_arrays=add_arrays), batch, are_decimal)

    monkeypatch.setattr(queries, "add_batch", add_and_measure)
    return sizes


def test_large_values_reach_the_spool_in_batches_of_bounded_size(session, spooled_bytes):
    fill = "INSERT INTO t SELECT n, n, IF(n % 7, REPEAT(CHAR(65 + n % 20), 50000), NULL) FROM n WHERE n % 30 = 0"
    copy = "INSERT INTO t SELECT -1 - id, v, text FROM t WHERE id >= 0"
    for statement in (fill, copy, "UPDATE t SET v = v + 140"):
        spooled_bytes.clear()
        query(session, statement)
        assert sum(spooled_bytes) > 16 << 20 and max(spooled_bytes) <= 8 << 20
    is_right = "text <=> IF(v % 7, REPEAT(CHAR(65 + v % 20 USING utf8mb4), 50000), NULL)"
    assert query(session, f"SELECT COUNT(*), SUM({is_right}) FROM t") == [(800, 800)]


def test_the_copy_of_a_few_large_rows_is_created_before_the_scan(session, monkeypatch):
    """DuckDB keeps the rows of a table that is newer than an open transaction in memory."""
    monkeypatch.setattr(batches, "BATCH_BYTES", 100_000)
    query(session, "INSERT INTO t SELECT n, n, REPEAT('x', 10000) FROM n WHERE n < 50")
    events, create, open_scan = [], HiddenTable.create, online.open_scan
    monkeypatch.setattr(HiddenTable, "create", lambda *args, **more: events.append("create") or create(*args, **more))
    monkeypatch.setattr(online, "open_scan", lambda *args, **more: events.append("scan") or open_scan(*args, **more))
    query(session, "ALTER TABLE t FORCE")
    assert events == ["create", "scan"]
    assert query(session, "SELECT COUNT(*), SUM(LENGTH(text)) FROM t") == [(50, 500_000)]


def test_a_copy_of_wide_rows_begins_after_their_scan_has_ended(server, session, monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ROWS", 10)
    size = server.services.engine.options.memory_limit_bytes // 7000
    query(session, "ALTER TABLE t MODIFY text LONGTEXT")
    query(session, f"INSERT INTO t SELECT n, n, REPEAT('x', {size}) FROM n WHERE n < 150")
    events, fetch, write = [], table_scan.ColumnarScan._fetch, HiddenTable.write
    monkeypatch.setattr(table_scan.ColumnarScan, "_fetch", lambda *args: events.append("fetch") or fetch(*args))
    monkeypatch.setattr(HiddenTable, "write", lambda *args, **more: events.append("write") or write(*args, **more))
    query(session, "ALTER TABLE t MODIFY v BIGINT")
    assert events == sorted(events) and events.count("write") > 1
    assert query(session, "SELECT COUNT(*), SUM(v), MIN(LENGTH(text)) FROM t") == [(150, 11175, size)]
