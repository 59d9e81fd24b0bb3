"""Sessions on the core's threads commit without the event loop, and still obey its policy."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pymysql
import pytest

from aurora_mysql.redo.codec import CommitAssembler, encode_commit
from aurora_mysql.session.mysql import native_session
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server

INSERT = "INSERT INTO t VALUES ('{}', 'Key', {})"
UPDATE = "UPDATE t SET s = '{}' WHERE id = {} AND name = 'key'"
DELETE = "DELETE FROM t WHERE id = {} AND name = 'key'"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("commits")) as running:
        with running.connect() as session:
            query(session, "CREATE TABLE t (s VARCHAR(4000), name VARCHAR(9), id INT, PRIMARY KEY (id, name))")
        yield running


@pytest.fixture
def sessions(server, monkeypatch):
    """Three sessions whose sockets are lent, with an empty table."""
    for name in ("LEND_AFTER", "_MAX_LEND_AFTER"):
        monkeypatch.setattr(native_session, name, 1)
    with ExitStack() as stack:
        opened = [stack.enter_context(server.connect(read_timeout=30)) for _ in range(3)]
        query(opened[0], "DELETE FROM t")
        for key, session in enumerate(opened * 4):
            for sql in ("BEGIN", INSERT.format(f"a{key}", key), UPDATE.format(f"b{key}", key), "COMMIT"):
                query(session, sql)
            query(session, DELETE.format(key))
        yield opened
        server.volume.holding = False


@pytest.fixture
def pool():
    with ThreadPoolExecutor(3) as threads:
        yield threads


def wait_for_appends(server, count):
    wait_for(lambda: server.volume.next == server.volume.vdl + count, 10, "the commits", every_s=0.001)


def test_commits_do_not_need_the_event_loop(server, sessions):
    statements = (INSERT.format("a", 1), "BEGIN", UPDATE.format("b", 1), "COMMIT")
    server.call(lambda: [query(sessions[0], sql) for sql in statements])  # this blocks the loop
    assert query(sessions[1], "SELECT * FROM t") == [("b", "Key", 1)]


def test_records_have_the_format_of_python(server, sessions, monkeypatch):
    monkeypatch.setattr(server.volume.memory, "records", records := [])
    statements = (INSERT.format("a", 1), UPDATE.format("b", 1), DELETE.format(1), INSERT.format("x" * 2000, 1))
    server.call(lambda: [query(sessions[0], sql) for sql in statements])
    commits = list(map(CommitAssembler().feed, records))
    assert [encode_commit(commit) for commit in commits[:3]] == [[record.payload] for record in records[:3]]
    assert list(commits[2].changes[0].deletes) == [(1, "Key")]
    assert list(commits[3].changes[0].upserts) == [("x" * 2000, "Key", 1)] and len(records[3].payload) < 200


def test_global_read_lock_waits_for_earlier_commits_and_stops_later_ones(server, sessions, pool):
    early, late, locker = sessions
    engine = server.services.engine
    query(late, "BEGIN")
    query(late, INSERT.format("a", 2))
    server.volume.holding = True
    pool.submit(query, early, INSERT.format("a", 1))
    wait_for_appends(server, 1)
    locking = pool.submit(query, locker, "FLUSH TABLES WITH READ LOCK")
    wait_for(lambda: engine.global_read_lock.is_requested, 10, "the lock", every_s=0.001)
    committing = pool.submit(query, late, "COMMIT")
    wait_for(lambda: engine.locks.statistics.waiting, 10, "a lock wait", every_s=0.001)
    assert not locking.done()
    server.volume.holding = False
    locking.result()
    assert query(locker, "SELECT id FROM t") == [(1,)]
    query(locker, "UNLOCK TABLES")
    committing.result()
    assert query(locker, "SELECT id FROM t") == [(1,), (2,)]


def test_group_behind_a_stalled_one_times_out_too(server, sessions, pool, monkeypatch):
    monkeypatch.setattr(server.volume.commit_log, "_timeout_s", 0.1)
    server.volume.holding = True
    first = pool.submit(query, sessions[0], INSERT.format("a", 1))
    wait_for_appends(server, 1)
    second = pool.submit(query, sessions[1], INSERT.format("a", 2))
    assert first.exception().args[0] == second.exception().args[0] == 1180
    assert query(sessions[2], "SELECT id FROM t") == []
    server.volume.holding = False
    assert query(sessions[2], "SELECT id FROM t FOR UPDATE") == [(1,), (2,)]


@pytest.mark.parametrize("start", [None, "LOCK TABLES t WRITE", "SET aurora_memory_plans = OFF"])
def test_session_waits_for_the_locks_of_its_own_undecided_commit(server, sessions, pool, monkeypatch, start):
    session, observer, _ = sessions
    locks = server.services.engine.locks
    query(session, INSERT.format("a", 1))
    if start is not None:
        query(session, start)
    with monkeypatch.context() as patch:
        patch.setattr(server.volume.commit_log, "_timeout_s", 0.1)
        server.volume.holding = True
        with pytest.raises(pymysql.MySQLError, match="commits when copies return"):
            query(session, UPDATE.format("b", 1))
    later = pool.submit(query, session, "UPDATE t SET s = CONCAT(s, 'c')")
    volume = server.volume
    wait_for(lambda: locks.statistics.waiting or volume.next > volume.vdl + 1, 10, "the update", every_s=0.001)
    waits = query(observer, "SELECT * FROM performance_schema.data_lock_waits")
    server.volume.holding = False
    later.result()
    assert query(session, "SELECT s FROM t") == [("bc",)]
    assert len(waits) == 1


def test_throttle_paces_the_commits_of_the_core(server, sessions):
    engine = server.services.engine
    table_id = engine.catalog.tables["d", "t"].id
    engine.throttle.set_table_row_s(table_id, 0.02)
    server.call(lambda: [query(sessions[0], INSERT.format("a", key)) for key in range(5)])
    engine.throttle.set_table_row_s(table_id, 0)
    assert engine.throttle.throttled_s == pytest.approx(0.1)  # unpaced commits would exceed the limit of the debt
