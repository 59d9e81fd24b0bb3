"""Run the session scripts through the MySQL protocol, with as many statements as possible in the native core."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import closing
from itertools import takewhile
from pathlib import Path
from time import monotonic

import pymysql
import pytest

from tests.support.cluster import wait_for
from tests.support.local_server import LocalServer, query, run_local_server
from tests.support.native_server import THREADS, count_native, list_waiters, use_core_at_once, wait_until_applied
from tests.support.sessions_script import Case, Step, load, run_on_connection

#: Each script's least share of native statements, and least number of lock waits in the core. They are about a fifth
#: below the measured values. Raise them when the core covers more.
MINIMUMS = {
    "deadlocks": (0.75, 6),
    "deleted_rows": (0.55, 0),
    "enum_locks": (0.5, 1),
    "gap_key_types": (0.4, 0),
    "gap_waiters": (0.5, 0),
    "gaps": (0.45, 1),
    "index_entry_locks": (0.55, 10),
    "isolation": (0.5, 2),
    "limits_and_joins": (0.5, 8),
    "lock_holder_progress": (0.25, 1),
    "lock_queues": (0.7, 11),
    "locking": (0.6, 14),
    "outer_join_locks": (0.65, 1),
    "phantoms": (0.4, 0),
    "read_view_start": (0.6, 0),
    "reads_of_values": (0.65, 0),
    "reads_of_writes": (0.55, 19),
    "savepoints": (0.45, 0),
    "skip_locked": (0.45, 0),
    "snapshot_after_ddl": (0.25, 0),
    "snapshot_after_errors": (0.3, 0),
    "table_locks": (0.25, 0),
    "unlocked_tables": (0.55, 0),
}
#: The other scripts run only with ``--exhaustive``.
DEFAULT_SCRIPTS = {
    "event_loop": ("deadlocks", "deleted_rows", "gap_waiters", "gaps", "lock_queues", "locking", "savepoints"),
    "worker": ("deadlocks", "lock_queues", "outer_join_locks", "reads_of_values", "savepoints", "unlocked_tables"),
}


class Clients:
    """Runs one case, with a connection for each session. `counts` gets the statements and the waits in the core."""

    def __init__(self, server: LocalServer, counts: Counter[str]) -> None:
        self._server, self._counts = server, counts
        self._connections: dict[str, pymysql.Connection] = {}
        self._running: dict[str, Future[str]] = {}
        self._pool = ThreadPoolExecutor(8)
        self._admin = server.connect(read_timeout=30)
        query(self._admin, "CREATE DATABASE txn_case")

    def close(self) -> None:
        for connection in self._connections.values():
            run_on_connection(self._admin, f"KILL {connection.thread_id()}")
        self._pool.shutdown()
        for connection in self._connections.values():
            connection.close()
        query(self._admin, "DROP DATABASE txn_case")
        self._admin.close()

    def find_difference(self, case: Case) -> str | None:
        """Run `case`, and describe the first step that doesn't have its recorded outcome."""
        setup = list(takewhile(lambda step: step.session == "setup", case.steps))
        for step in setup:
            assert self._run(step)[0].startswith("ok"), step.sql
        steps = case.steps[len(setup) :]
        self._warm_up(steps, may_insert=not any("AUTO_INCREMENT" in step.sql for step in setup))
        before = count_native(self._server)
        for step in steps:
            found = self._run(step)
            if not (found[0].startswith("ok") if step.session == "setup" else found == step.expected):
                return f"{case.name}: {step.session}: {step.sql}\n    {found} instead of {step.expected}"
        self._counts.update(sent=len(steps), native=count_native(self._server) - before)
        return None

    def _warm_up(self, steps: list[Step], *, may_insert: bool) -> None:
        """Have the statements cached and compiled, without changing any rows."""
        wait_until_applied(self._server)  # the applier's statistics are part of a plan's key
        keywords = ("SELECT", "UPDATE", "DELETE", *(["INSERT"] if may_insert else []))
        with self._connect() as connection:
            for sql in dict.fromkeys(step.sql for step in steps if step.sql.startswith(keywords)):
                for text in ("BEGIN", sql, "ROLLBACK") * 2:
                    run_on_connection(connection, text)
            for _ in range(2):
                query(connection, "COMMIT")

    def _connect(self) -> pymysql.Connection:
        return self._server.connect(database="txn_case", read_timeout=30)

    def _run(self, step: Step) -> list[str]:
        """Return the statement's outcome (or ``blocks``), then ``session: outcome`` for each that it unblocked."""
        name = step.session
        if name not in self._connections:
            self._connections[name] = self._connect()
        if step.sql == "wait":
            self._running[name].result()
        else:
            assert name not in self._running, f"{name} is blocked"
            self._running[name] = self._pool.submit(run_on_connection, self._connections[name], step.sql)
        waiting = self._settle()
        self._counts["native waits"] += waiting.get(name, False)
        ended = {other: self._running.pop(other).result() for other in sorted(self._running.keys() - waiting.keys())}
        return [ended.pop(name, "blocks"), *(f"{other}: {outcome}" for other, outcome in ended.items())]

    def _settle(self) -> dict[str, bool]:
        """Wait until every statement has ended or waits for a lock. Return whether each waiter is in the core."""
        deadline_s = monotonic() + 30
        while active := {name: future for name, future in self._running.items() if not future.done()}:
            if wait(active.values(), 0.005, FIRST_COMPLETED).done:
                continue
            waiters = list_waiters(self._server)
            ids = {name: self._connections[name].thread_id() for name in active}
            if waiters.keys() >= set(ids.values()):
                return {name: waiters[connection_id] for name, connection_id in ids.items()}
            assert monotonic() < deadline_s, "a statement neither ends nor waits for a lock"
        return {}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("native")) as running:
        yield running


@pytest.mark.parametrize(
    ("script", "thread"),
    [
        pytest.param(script, thread, marks=() if script in DEFAULT_SCRIPTS[thread] else pytest.mark.exhaustive)
        for script in MINIMUMS
        for thread in THREADS
    ],
)
def test_warm_script_matches_mysql(server, monkeypatch, script, thread):
    use_core_at_once(monkeypatch, thread)
    engine, counts, wrong = server.services.engine, Counter(), []
    for case in load(Path(__file__).with_name(f"{script}.txt")):
        with closing(Clients(server, counts)) as clients:
            if difference := clients.find_difference(case):
                wrong.append(difference)
        wait_for(lambda: not server.call(lambda: len(engine.locks) or engine.transactions), 10, "every lock to end")
    assert not wrong, "\n".join(wrong)
    min_share, min_waits = MINIMUMS[script]
    assert counts["native"] >= min_share * counts["sent"] and counts["native waits"] >= min_waits, counts
