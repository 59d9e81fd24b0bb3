"""The threads that transfer, audit and change the schema, and the counts of what they did."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial

import pymysql
from pymysql.constants import ER

from tests.support.both_forms import compare_forms
from tests.support.chaos import bank, items
from tests.support.chaos.history import CLIENT_KINDS, History
from tests.support.chaos.testbed import Testbed
from tests.support.cluster import wait_for
from tests.support.local_server import query

#: Uses one session, and yields the mean pause in seconds after each step.
Work = Callable[[pymysql.Connection], Iterator[float]]

#: Failovers, lock waits, deadlocks and lost connections cause these. With 1412, a table is newer than the snapshot.
_EXPECTED_ERRORS = {1053, 1180, 1205, 1213, 1412, 1836, 2003, 2006, 2013}
_ALREADY_CHANGED = {ER.DUP_FIELDNAME, ER.DUP_KEYNAME, ER.CANT_DROP_FIELD_OR_KEY}
_DIGEST_INTERVAL_S = 4.0
#: A session ends after this time, so that the clients also reach restarted instances.
_SESSION_S = 60.0
_REQUIRED_PATHS = (
    "autocommits in the core on the writer",
    "commits in the core on the writer",
    "commits in Python on the writer",
    *(f"reads in {place} on {role}" for place in ("the core", "DuckDB") for role in ("the writer", "a reader")),
)


class Clients:
    """Runs from :meth:`start` to :meth:`stop`, with at most about `rate` transfers a second, or no limit if it is 0.

    A client always reconnects to the same machine, and has no timeout, so a statement that hangs fails the run.
    """

    def __init__(self, testbed: Testbed, history: History, seed: int, rate: float) -> None:
        self._testbed = testbed
        self._history = history
        self._rng = random.Random(seed)
        self._pause_s = len(CLIENT_KINDS) / rate if rate else 0.0
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._threads: list[threading.Thread] = []
        self._failures: list[Exception] = []
        #: When each client began its last successful step.
        self._succeeded_s: dict[str, float] = {}
        self._last_errors: dict[str, str] = {}
        self._attempted_change = -1
        #: All machines have the working tree.
        self.is_upgraded = False
        self.counts: Counter[str] = Counter()
        self.errors: Counter[str] = Counter()
        #: Each client's first error of each number that no fault explains.
        self.unexpected: dict[tuple[str, int], str] = {}
        #: Where the statements ran, according to samples of the servers' digests.
        self.paths: Counter[str] = Counter()

    def start(self) -> None:
        jobs = [(f"transfer_{kind}", "cluster", partial(self._transfer, n)) for n, kind in enumerate(CLIENT_KINDS)]
        jobs += [("audit_reader", "reader", partial(self._audit, is_current=False))] * 3
        jobs += [("audit_writer", "cluster", partial(self._audit, is_current=True))] * 2
        jobs.append(("schema", "cluster", self._change_schema))
        if self._testbed.compares_forms:
            jobs += [("compare", endpoint, self._compare_forms) for endpoint in ("cluster", "reader", "reader")]
        hosts = self._testbed.hosts
        with self._testbed.connect() as session:
            bank.create_tables(session)
            bank.add_unused_rows(session)
            if self._history.has_items:
                items.create_table(session)
            for number, (kind, endpoint, work) in enumerate(jobs):
                # Digests are kept by default database, so each client gets its own.
                name = f"{kind}_{number}"
                query(session, f"CREATE DATABASE {name}")
                self._add(name, partial(self._testbed.connect, hosts[number % len(hosts)], endpoint, name), work)
        self._testbed.wait_caught_up()
        for thread in self._threads:
            thread.start()

    def _add(self, name: str, connect: Callable[[], pymysql.Connection], work: Work) -> None:
        self._succeeded_s[name] = 0.0
        self._threads.append(threading.Thread(target=self._run, args=(name, connect, work), name=name, daemon=True))

    def request_stop(self) -> None:
        self._stop.set()

    def stop(self) -> None:
        self.request_stop()
        self._wait(lambda: [thread.name for thread in self._threads if thread.is_alive()], "the clients to end")
        self.watch(0)

    def watch(self, duration_s: float) -> None:
        """Let the clients run, and raise the first one's failure."""
        self._stop.wait(duration_s)
        if self._failures:
            raise self._failures[0]

    def wait_for_commit(self) -> None:
        began_s = time.monotonic()
        names = [name for name in self._succeeded_s if name.startswith("transfer")]
        self._wait(lambda: [] if max(map(self._succeeded_s.get, names)) > began_s else names, "any commit")

    def wait_for_all(self) -> None:
        began_s = time.monotonic()
        self._wait(lambda: [name for name, at_s in self._succeeded_s.items() if at_s < began_s], "each client")

    def wait_for_all_paths(self) -> None:
        self._wait(lambda: [path for path in _REQUIRED_PATHS if not self.paths[path]], "each execution path")

    def _wait(self, list_missing: Callable[[], list[str]], what: str) -> None:
        try:
            wait_for(lambda: self._failures or not list_missing(), self._testbed.timeout_s, what, every_s=0.1)
        except AssertionError as error:
            for name in list_missing():
                error.add_note(f"missing: {name}; last error: {self._last_errors.get(name)}")
            raise
        self.watch(0)

    def _count(self, counter: Counter[str], key: str, count: int = 1) -> None:
        with self._lock:
            counter[key] += count

    def _run(self, name: str, connect: Callable[[], pymysql.Connection], work: Work) -> None:
        try:
            while not self._stop.wait(0.3):
                try:
                    with connect() as session:
                        self._run_steps(name, work(session))
                except pymysql.MySQLError as error:
                    code = error.args[0]
                    if code not in _EXPECTED_ERRORS | self._testbed.fault_errors:
                        self.unexpected.setdefault((name, code), f"{time.strftime('%T')} {name}: {error!r}")
                    self._count(self.errors, str(code))
                    self._last_errors[name] = f"{time.strftime('%T')} {error}"
        except Exception as error:
            error.add_note(f"in the client {name} at {time.strftime('%T')}")
            self._failures.append(error)
            self._stop.set()

    def _run_steps(self, name: str, steps: Iterator[float]) -> None:
        began_s = time.monotonic()
        deadline_s = began_s + _SESSION_S
        for pause_s in steps:
            self._succeeded_s[name] = began_s
            if self._stop.wait(self._rng.uniform(0, 2 * pause_s)) or began_s > deadline_s:
                return
            began_s = time.monotonic()

    def _transfer(self, client: int, session: pymysql.Connection) -> Iterator[float]:
        kind = CLIENT_KINDS[client]
        if kind == "python":
            query(session, "CREATE TEMPORARY TABLE keeps_python (id INT)")  # the core serves no session that has one
        what, pattern = ("autocommits", "INSERT%") if kind == "autocommit" else ("commits", "COMMIT%")
        for _ in self._sample_digests(session, what, pattern):
            if kind == "autocommit":
                bank.append_to_journal(session, self._history, client)
            else:
                if self._rng.random() < 0.03:
                    bank.transfer(session, self._history, client, commits=False)
                bank.transfer(session, self._history, client)
            self._count(self.counts, f"{kind} transfers")
            yield max(self._pause_s, 1.5) if kind == "large" else self._pause_s

    def _audit(self, session: pymysql.Connection, *, is_current: bool) -> Iterator[float]:
        """Check each read. The writer must have all that is durable, and a reader all that this session has seen."""
        reads = (bank.read_state, partial(bank.read_state, uses_duckdb=True), bank.read_snapshot)
        reads += (partial(bank.read_items, rng=self._rng),)
        seen = [0] * len(CLIENT_KINDS)
        for _ in self._sample_digests(session, "reads", "%UNION%"):
            minimums = self._history.get_durable() if is_current else seen
            (read,) = self._rng.choices(reads, (15, 4, 1, 15 * self._history.has_items))
            state = read(session)
            try:
                self._history.check_state(state, minimums)
            except AssertionError as error:
                error.add_note(f"read by {read}")
                raise
            seen = state.positions
            self._count(self.counts, "checked reads of items" if read is reads[-1] else "checked reads")
            yield self._pause_s

    def _compare_forms(self, session: pymysql.Connection) -> Iterator[float]:
        tables = ["account", "progress", "bulk", "journal", *["item"] * self._history.has_items]
        while True:
            if self.is_upgraded:
                try:
                    has_copy = compare_forms(session, f"bank.{self._rng.choice(tables)}")
                except pymysql.MySQLError as error:
                    # A transaction on a reader holds no metadata lock, so a column may be dropped meanwhile.
                    if error.args[0] != ER.BAD_FIELD_ERROR or query(session, "SELECT @@innodb_read_only") != [(1,)]:
                        raise
                    return  # a new session has neither the open transaction nor the changed variable
                self._count(self.counts, "tables with equal copies and runs" if has_copy else "tables without a copy")
            yield 2.0

    def _change_schema(self, session: pymysql.Connection) -> Iterator[float]:
        # A waiting change blocks the transfers, and it may wait for a session of a paused machine.
        query(session, "SET lock_wait_timeout = 5")
        while True:
            number = self.counts["schema changes"]
            is_retry = self._attempted_change == number
            self._attempted_change = number
            began_s = time.monotonic()
            try:
                query(session, bank.SCHEMA_CHANGES[number % len(bank.SCHEMA_CHANGES)])
            except pymysql.MySQLError as error:
                if not (is_retry and error.args[0] in _ALREADY_CHANGED):
                    raise
            self._count(self.counts, "schema changes")
            # As the journal grows, the changes must leave time for everything else.
            for _ in range(5 + int(time.monotonic() - began_s)):
                yield 1.0

    def _sample_digests(self, session: pymysql.Connection, what: str, pattern: str) -> Iterator[None]:
        """Yield forever, and now and then count where the session's statements that match `pattern` have run."""
        sql = (
            "SELECT SUM(COUNT_NATIVE), SUM(COUNT_DUCKDB), SUM(COUNT_STAR) - SUM(COUNT_NATIVE) - SUM(COUNT_DUCKDB),"
            " @@aurora_server_id, @@innodb_read_only FROM performance_schema.events_statements_summary_by_digest"
            f" WHERE SCHEMA_NAME = DATABASE() AND DIGEST_TEXT LIKE '{pattern}'"
        )
        (before,) = query(session, sql)
        while True:
            due_s = time.monotonic() + _DIGEST_INTERVAL_S
            while time.monotonic() < due_s:
                yield
            (after,) = query(session, sql)
            if after[3:] == before[3:]:
                role = "a reader" if after[4] else "the writer"
                for place, old, new in zip(("the core", "DuckDB", "Python"), before[:3], after[:3], strict=True):
                    self._count(self.paths, f"{what} in {place} on {role}", max(0, int(new or 0) - int(old or 0)))
            before = after
