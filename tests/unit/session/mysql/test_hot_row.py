"""The work for a session that queues for a row depends neither on the length of the queue nor on that of the wait."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from aurora_mysql.session.mysql import native_session
from aurora_mysql.session.mysql.native_session import NativeSession
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_server import list_waiters, wait_until_applied

WAITERS = 20


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as running:
        with running.connect() as session:
            query(session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, n INT, KEY (k))")
            query(session, "INSERT INTO t VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0)")
        wait_until_applied(running)
        yield running


@pytest.mark.parametrize("condition", ["id = 1", "k = 2"])
def test_each_waiter_queues_once_and_needs_the_event_loop_only_the_first_time(server, monkeypatch, condition):
    resumed = Counter()
    resume = NativeSession._resume

    def count_and_resume(session):
        resumed[session] += 1
        resume(session)

    monkeypatch.setattr(NativeSession, "_resume", count_and_resume)
    monkeypatch.setattr(native_session, "_MIN_CHECK_DELAY_S", 0)
    update = f"UPDATE t SET n = n + 1 WHERE {condition}"
    locks = server.services.engine.locks
    with ThreadPoolExecutor(WAITERS) as pool, ExitStack() as stack:
        holder, *waiters = (stack.enter_context(server.connect(read_timeout=30)) for _ in range(WAITERS + 1))
        for _ in range(3):
            query(holder, update)
        for resumptions in ([1] * WAITERS, []):
            query(holder, "BEGIN")
            query(holder, update)
            resumed.clear()
            waits = locks.statistics.waits
            pending = [pool.submit(waiter.query, update) for waiter in waiters]
            wait_for(lambda: sum(list_waiters(server).values()) == WAITERS, 30, "all sessions to wait in the core")
            query(holder, "COMMIT")
            assert [one.result() for one in pending] == [1] * WAITERS
            assert list(resumed.values()) == resumptions
            assert locks.statistics.waits - waits == WAITERS
        assert query(holder, f"SELECT n FROM t WHERE {condition}") == [(5 + 2 * WAITERS,)]
