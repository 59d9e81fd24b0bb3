"""Record the outcomes of session scripts on MySQL 8.0.

    python -m tests.golden.transactions.record [--port PORT] [FILE ...]

Without files, all scripts of this directory are recorded. Without a port, a private server is started. Outcomes marked
``~`` are kept.
"""

from __future__ import annotations

import argparse
import re
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pymysql

from tests.support.mysql_server import MySqlServer
from tests.support.sessions_script import Case, Step, load, run_on_connection

HERE = Path(__file__).parent
_POLL_S = 0.02
#: A wait counts once it was seen this many times in a row, because InnoDB finds deadlocks in a background thread.
_STABLE_POLLS = 5
_MAX_POLLS = 3000
_WAITING = """
    SELECT t.PROCESSLIST_ID FROM performance_schema.data_lock_waits w
    JOIN performance_schema.threads t ON t.THREAD_ID = w.REQUESTING_THREAD_ID
    UNION SELECT ID FROM performance_schema.processlist
    WHERE STATE LIKE 'Waiting for % lock' OR STATE IN ('User lock', 'Waiting for table flush')
"""


class Connection:
    """Run the statements of one session, each in a thread of its own."""

    def __init__(self, port: int, database: str | None = None) -> None:
        self.connection = pymysql.connect(host="127.0.0.1", port=port, user="root", database=database, autocommit=None)
        self.id = self.connection.thread_id()
        self.thread = threading.Thread()
        self.outcome = ""

    def start(self, sql: str) -> None:
        self.thread = threading.Thread(target=self._run, args=(sql,), daemon=True)
        self.thread.start()

    def _run(self, sql: str) -> None:
        self.outcome = run_on_connection(self.connection, sql)

    def ids(self, sql: str) -> set[int]:
        """Run `sql` in the calling thread and return its first column."""
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return {row[0] for row in cursor.fetchall()}


class Recorder:
    """Run one case on the server at `port`."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._monitor = Connection(port)
        self._sessions: dict[str, Connection] = {}
        self._running: set[str] = set()

    def record(self, case: Case) -> None:
        """Put the server's outcomes into the steps of `case`."""
        for sql in ("DROP DATABASE IF EXISTS txn_case", "CREATE DATABASE txn_case"):
            self._monitor.ids(sql)
        try:
            for step in case.steps:
                found = self._step(step)
                assert step.session != "setup" or found[0].startswith("ok"), f"{case.name}: {step.sql}: {found}"
                if step.mark != "~":
                    step.expected, step.mark = found, ""
        finally:
            self._close()

    def _step(self, step: Step) -> list[str]:
        name = step.session
        if name not in self._sessions:
            self._sessions[name] = Connection(self._port, "txn_case")
        session = self._sessions[name]
        if step.sql == "wait":
            session.thread.join(60)
            assert not session.thread.is_alive(), f"{name} never ends"
        else:
            assert name not in self._running, f"{name} is blocked and can't run {step.sql}"
            session.start(step.sql)
            self._running.add(name)
        self._settle()
        done = sorted(other for other in self._running if not self._sessions[other].thread.is_alive())
        self._running.difference_update(done)
        woken = [f"{other}: {self._sessions[other].outcome}" for other in done if other != name]
        return [session.outcome if name in done else "blocks", *woken]

    def _settle(self) -> None:
        """Wait until every statement has ended or waits for a lock."""
        stable = 0
        for _ in range(_MAX_POLLS):
            active = [self._sessions[name] for name in self._running if self._sessions[name].thread.is_alive()]
            if not active:
                return
            stable = stable + 1 if {session.id for session in active} <= self._monitor.ids(_WAITING) else 0
            if stable == _STABLE_POLLS:
                return
            active[0].thread.join(_POLL_S)
        raise TimeoutError("a statement neither ends nor waits for a lock")

    def _close(self) -> None:
        for session in self._sessions.values():
            if session.thread.is_alive():
                self._monitor.ids(f"KILL QUERY {session.id}")
                session.thread.join()
        for session in (*self._sessions.values(), self._monitor):
            session.connection.close()


def write(path: Path, cases: list[Case]) -> None:
    """Rewrite the file with the outcomes of `cases`, keeping its comments."""
    steps = iter([s for c in cases for s in c.steps])
    out: list[str] = []
    for line in path.read_text().splitlines():
        if line.startswith("    "):
            continue
        out.append(line)
        if re.fullmatch(r"\w+: .*", line):
            step = next(steps)
            if step.session != "setup":
                first, *rest = step.expected
                out += [f"    {step.mark + ' ' if step.mark else ''}{first}", *(f"    {text}" for text in rest)]
    path.write_text("\n".join(out) + "\n")


@contextmanager
def _server(port: int | None) -> Iterator[int]:
    """Yield `port`, or the port of a private server."""
    if port is not None:
        yield port
        return
    with tempfile.TemporaryDirectory() as directory:
        server = MySqlServer(Path(directory) / "mysql")
        try:
            server.start()
            yield server.port
        finally:
            server.close()


def main() -> None:
    parser = argparse.ArgumentParser(description="Record the outcomes of session scripts on MySQL 8.0.")
    parser.add_argument("--port", type=int, help="of a MySQL on 127.0.0.1 whose root has no password")
    parser.add_argument("files", nargs="*", type=Path, help="paths, or names of files in this directory")
    arguments = parser.parse_args()
    paths = [path if path.exists() else HERE / path for path in arguments.files] or sorted(HERE.glob("*.txt"))
    with _server(arguments.port) as port:
        for path in paths:
            cases = list(load(path))
            for case in cases:
                Recorder(port).record(case)
            write(path, cases)
            print(path.name, len(cases), "cases")


if __name__ == "__main__":
    main()
