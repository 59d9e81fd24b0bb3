"""Make a :class:`LocalServer` run statements in the native core at once, and observe the core."""

from __future__ import annotations

import asyncio
import math

import pymysql
import pytest

from aurora_mysql.engine.locks.report import list_waits
from aurora_mysql.session.mysql import native_session
from tests.support.local_server import LocalServer, query

#: Where the core may run a session's commands.
THREADS = ("event_loop", "worker")


def use_core_at_once(monkeypatch: pytest.MonkeyPatch, thread: str) -> None:
    """Run the statements of new sessions on one of `THREADS`."""
    for name in ("LEND_AFTER", "_MAX_LEND_AFTER"):
        monkeypatch.setattr(native_session, name, 1 if thread == "worker" else math.inf)


def count_native(server: LocalServer) -> int:
    server.call(server.services.statements.flush)
    return server.services.status["Aurora_native_statements"]


def list_waiters(server: LocalServer) -> dict[int, bool]:
    """Return the connection ids of the sessions that wait for a lock, each with whether it waits in the core."""
    engine = server.services.engine

    def find() -> dict[int, bool]:
        ids = [wait.request.session_id for wait in list_waits(engine.locks)]
        return {engine.locks.sessions[id_].connection_id: id_ in engine.native.clients for id_ in ids}

    return server.call(find)


def wait_until_applied(server: LocalServer) -> None:
    """Wait until DuckDB has every commit."""
    engine = server.services.engine
    asyncio.run_coroutine_threadsafe(engine.apply_queue.wait(engine.visible_lsn), server.loop).result(30)


class Client:
    """Runs statements on one connection. A call returns the rows of its last statement."""

    def __init__(self, server, database):
        self.server, self.database, self.connection = server, database, server.connect(database=database)

    def __call__(self, *statements):
        return [query(self.connection, sql) for sql in statements][-1]

    def run_natively(self, sql):
        """Repeat a statement until the core runs it, and return that execution's result sets."""
        for _ in range(12):
            before = count_native(self.server)
            with self.connection.cursor() as cursor:
                cursor.execute(sql)
                results = [list(cursor)]
                while cursor.nextset():
                    results.append(list(cursor))
            if count_native(self.server) > before:
                return results
        raise AssertionError(f"{sql} stays in Python")

    def fail(self, sql):
        with pytest.raises(pymysql.MySQLError) as caught:
            self(sql)
        return caught.value.args[0]
