"""Clients that keep one session each through an upgrade, and record every commit that is acknowledged."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from decimal import Decimal
from typing import Any

import pymysql

from tests.support.cluster import wait_for

#: Opens a session on the "cluster" or the "reader" endpoint.
Connect = Callable[[str], Any]

#: An upgrade gives running statements this long to finish, and then closes their sessions.
_DRAIN_S = 2
_SCHEMA = (
    "CREATE DATABASE d",
    "CREATE TABLE d.entries (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40) NOT NULL UNIQUE, n DECIMAL(12, 2))",
    "CREATE TABLE d.total (id INT PRIMARY KEY, n INT NOT NULL)",
    "INSERT INTO d.total VALUES (1, 0)",
    "CREATE TABLE d.altered (id INT PRIMARY KEY, n DECIMAL(20, 2), name VARCHAR(20))",
    "INSERT INTO d.altered VALUES (1, 1.25, 'Größe'), (2, -7, 'x')",
    "CREATE PROCEDURE d.add_entry(given VARCHAR(40)) INSERT INTO d.entries (name, n) VALUES (given, 3)",
)
#: Without CONNECTION_ID(): a session gets another id if its own is in use on the instance that it moves to.
_SESSION_STATE = "SELECT DATABASE(), @number, @text, @@time_zone, USER()"


def run(session: Any, *statements: str) -> tuple[Any, ...]:
    """Run the statements and return the rows of the last one."""
    with session.cursor() as cursor:
        for sql in statements:
            cursor.execute(sql)
        return cursor.fetchall()


class UpgradeLoad:
    """Runs the clients, as a context manager. No client reconnects, and an error fails the test."""

    def __init__(self, connect: Connect) -> None:
        self._connect = connect
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(8)
        self._clients: list[Future[None]] = []
        self._acknowledged: list[str] = []
        self._transactions = self._most_rows_read = 0
        self._idle: list[tuple[Any, tuple[Any, ...]]] = []

    def __enter__(self) -> UpgradeLoad:
        with self._connect("cluster") as session:
            run(session, *_SCHEMA)
        wait_for(self._reader_has_schema, 30, "the schema to reach the readers")
        for endpoint in ("cluster", "reader"):
            session = self._connect(endpoint)
            run(session, "USE d", "SET @number = 1.50, @text = 'ä', time_zone = '+02:00'", "PREPARE p FROM 'SELECT 7'")
            self._idle.append((session, run(session, _SESSION_STATE)))
        steps = (self._insert, self._transact, self._alter, self._read)
        self._clients = [self._pool.submit(self._repeat, step) for step in steps]
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._pool.shutdown()
        for session, _state in self._idle:
            session.close()

    def wait_for_commits(self) -> None:
        """Wait until more commits are acknowledged, and raise the error of a client that has got one."""
        wanted = len(self._acknowledged) + 20
        wait_for(lambda: len(self._acknowledged) >= wanted or any(map(Future.done, self._clients)), 60, "commits")
        for client in filter(Future.done, self._clients):
            client.result()

    def stop_and_check_sessions(self) -> None:
        """Stop the clients, and check that none got an error and that the idle sessions kept their state."""
        self._stop.set()
        for client in self._clients:
            client.result()
        assert self._transactions and self._most_rows_read
        for session, state in self._idle:
            assert state[0][:4] == ("d", Decimal("1.50"), "ä", "+02:00")
            now, executed = run(session, _SESSION_STATE), run(session, "EXECUTE p")
            assert (now, executed) == (state, ((7,),)), f"{state} has become {now}; EXECUTE gives {executed}"

    def check_rows(self, session: Any) -> None:
        """Check that the session's instance comes to have exactly the acknowledged commits."""
        count = "SELECT COUNT(*) FROM d.entries"
        wait_for(lambda: run(session, count)[0][0] >= len(self._acknowledged), 30, "every acknowledged row")
        assert sorted(name for (name,) in run(session, "SELECT name FROM d.entries")) == sorted(self._acknowledged)
        assert run(session, "SELECT n FROM d.total") == ((self._transactions,),)
        assert run(session, "SELECT n, name FROM d.altered ORDER BY id") == ((Decimal("1.25"), "Größe"), (-7, "x"))

    def _reader_has_schema(self) -> bool:
        with self._connect("reader") as session:
            return bool(run(session, "SELECT 1 FROM information_schema.routines WHERE routine_name = 'add_entry'"))

    def _repeat(self, step: Callable[[Any, int], None]) -> None:
        pause_s = 2.0 if step == self._alter else 0.2
        with self._connect("reader" if step == self._read else "cluster") as session:
            for number in itertools.count():
                step(session, number)
                if self._stop.wait(pause_s):
                    return

    def _insert(self, session: Any, number: int) -> None:
        name = f"single é {number}"
        insert = f"INSERT INTO d.entries (name, n) VALUES ('{name}', {number}.5)"
        run(session, insert if number % 2 else f"CALL d.add_entry('{name}')")
        self._acknowledged.append(name)

    def _transact(self, session: Any, number: int) -> None:
        names = [f"pair {number} {half}" for half in "ab"]
        inserts = [f"INSERT INTO d.entries (name) VALUES ('{name}')" for name in names]
        run(session, "BEGIN", *inserts, "UPDATE d.total SET n = n + 1 WHERE id = 1", "COMMIT")
        self._acknowledged.extend(names)
        self._transactions += 1

    def _alter(self, session: Any, number: int) -> None:
        """Log schema changes, whose DuckDB statements the instances of both releases must be able to run."""
        digits, collation = ((50, "utf8mb4_general_ci"), (20, "utf8mb4_0900_ai_ci"))[number % 2]
        sql = f"ALTER TABLE d.altered MODIFY n DECIMAL({digits}, 2), MODIFY name VARCHAR(20) COLLATE {collation}"
        began_s = time.monotonic()
        try:
            run(session, sql)
        except pymysql.OperationalError as error:
            # On a busy host, this statement can take longer than the old writer waits for it.
            if error.args[0] not in (1053, 2013) or time.monotonic() - began_s < _DRAIN_S:
                raise
            self._stop.wait()

    def _read(self, session: Any, _number: int) -> None:
        ((rows,),) = run(session, "BEGIN", "SELECT COUNT(*) FROM d.entries WHERE name LIKE 'pair%'")
        ((expected,),) = run(session, "SELECT 2 * n FROM d.total")
        run(session, "COMMIT")
        assert rows == expected, f"a reader showed part of a transaction: {rows} rows, not {expected}"
        self._most_rows_read = max(self._most_rows_read, rows)
