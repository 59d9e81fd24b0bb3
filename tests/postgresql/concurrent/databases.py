"""A database with two sessions, on PostgreSQL or on the endpoint, which runs scripts and reports what clients see."""

from __future__ import annotations

import re
import select
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from typing import NamedTuple

from psycopg import pq

from tests.postgresql.concurrent.script import SESSIONS, Script, Step, list_objects
from tests.support.postgresql import Endpoint, Server

#: These stand in place of a command tag or an SQLSTATE.
WAITS, DEADLOCK, TABLES = "waits", "40P01", "tables"
_INT4_OID = 23
_INTEGER = re.compile(r"(?<![\w$'])\d+\b")
_TRIGGER = re.compile(r"CREATE (?:CONSTRAINT )?TRIGGER (\w+) .*? ON (\w+)")
_TIMEOUT_S = 60


class Event(NamedTuple):
    """The end or the wait of the step with the number `at`. The last event of a script has the rows of all tables."""

    at: int
    status: str
    rows: Sequence[str] = ()
    notices: Sequence[str] = ()
    error: str = ""


class Session:
    """A connection that sends a statement without waiting for its result."""

    def __init__(self, dsn: str) -> None:
        self.connection = pq.PGconn.connect(dsn.encode())
        assert self.connection.status == pq.ConnStatus.OK, self.connection.error_message
        self.connection.notice_handler = self._keep_notice
        #: The number of the running step.
        self.at: int | None = None
        self._notices: list[str] = []
        self._result = None

    def _keep_notice(self, notice) -> None:
        if notice.error_field(pq.DiagnosticField.SQLSTATE) == b"00000":
            self._notices.append(notice.error_field(pq.DiagnosticField.MESSAGE_PRIMARY).decode())

    @property
    def is_in_transaction(self) -> bool:
        return self.connection.transaction_status != pq.TransactionStatus.IDLE

    def send(self, at: int, sql: str, protocol: str = "text") -> None:
        self.at, self._notices = at, []
        if protocol == "text" or not sql.startswith(("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "WITH")):
            self.connection.send_query(sql.encode())
        else:
            values = [value.encode() for value in _INTEGER.findall(sql)]
            numbers = iter(range(1, len(values) + 1))
            sql = _INTEGER.sub(lambda _: f"${next(numbers)}", sql)
            self.connection.send_query_params(sql.encode(), values, [_INT4_OID] * len(values))
        while self.connection.flush():
            select.select([], [self.connection.socket], [])

    def receive(self, timeout_s: float) -> Event | None:
        while True:
            while not self.connection.is_busy():
                if (result := self.connection.get_result()) is None:
                    return self._finish()
                self._result = result
            if not select.select([self.connection.socket], [], [], timeout_s)[0]:
                return None
            self.connection.consume_input()

    def _finish(self) -> Event:
        at, result, self.at = self.at, self._result, None
        if result.error_message:
            sqlstate = result.error_field(pq.DiagnosticField.SQLSTATE) or b"08006"
            # How far a failed statement gets is not defined, so its notices are only part of the text.
            error = "; ".join([result.error_message.decode().splitlines()[0], *self._notices])
            return Event(at, sqlstate.decode(), error=error)
        rows = [
            b" ".join(result.get_value(row, column) or b"NULL" for column in range(result.nfields)).decode()
            for row in range(result.ntuples)
        ]
        return Event(at, result.command_status.decode(), sorted(rows), self._notices)

    def wait(self) -> Event:
        event = self.receive(_TIMEOUT_S)
        assert event is not None, "a statement doesn't end"
        return event

    def execute(self, sql: str) -> Sequence[str]:
        self.send(0, sql)
        event = self.wait()
        assert not event.error, f"{sql}: {event.error}"
        return event.rows


class Database:
    #: The time between two questions whether a statement waits, and how long an unexpected wait must last to count.
    poll_s: float
    patience_s: float

    def __init__(self, server: Server, schema: tuple[str, ...]) -> None:
        with ExitStack() as stack:
            self._name = stack.enter_context(server.use_new_database())
            self._admin = self._connect(server, stack)
            for sql in schema:
                self._admin.execute(sql)
            self._sessions = {name: self._connect(server, stack) for name in SESSIONS}
            self._prepare(server, stack)
            self.close = stack.pop_all().close
        self.schema, self._level = schema, ""
        self._tables = list_objects(schema, "TABLE")

    def _connect(self, server: Server, stack: ExitStack) -> Session:
        session = Session(server.dsn(self._name))
        stack.callback(session.connection.finish)
        return session

    def _prepare(self, server: Server, stack: ExitStack) -> None:
        raise NotImplementedError

    def _load(self, statements: list[str]) -> None:
        """Run writes without triggers and foreign keys."""
        raise NotImplementedError

    def _is_waiting(self, session: Session) -> bool:
        raise NotImplementedError

    def _end_deadlock(self) -> None:
        """End the waits if both sessions wait and the server doesn't soon choose a victim itself."""

    def try_change_triggers(self, schema: tuple[str, ...]) -> bool:
        """Change to a schema that differs only in its triggers, which is faster than a new database."""
        changed = [sql for sql in (*self.schema, *schema) if (sql in schema) != (sql in self.schema)]
        if not all(map(_TRIGGER.match, changed)):
            return False
        for sql in changed:
            self._admin.execute(sql if sql in schema else _TRIGGER.match(sql).expand(r"DROP TRIGGER \1 ON \2"))
        self.schema = schema
        return True

    def run(self, script: Script, expected: Sequence[Event] = ()) -> list[Event]:
        """Run a script to its end, or to a deadlock. The events in `expected` only make the waits quicker to find."""
        self._reset(script)
        events: list[Event] = []
        try:
            for event in self._run_steps(script, {event.at for event in expected if event.status == WAITS}):
                events.append(event)
                if event.status == DEADLOCK:
                    return events
        finally:
            self._roll_back()
        rows = [f"{table} {row}" for table in self._tables for row in self._admin.execute(f"SELECT * FROM {table}")]
        return [*events, Event(len(script.steps), TABLES, rows)]

    def _reset(self, script: Script) -> None:
        self._load([*(f"DELETE FROM {table}" for table in self._tables), *script.data])
        if any("ticket" in step.sql for step in script.steps):
            self._admin.execute("SELECT setval('ticket_id_seq', 1)")
        if script.level != self._level:
            self._level = script.level
            for session in self._sessions.values():
                session.execute(f"SET default_transaction_isolation = '{script.level.lower()}'")

    def _run_steps(self, script: Script, expected_waits: set[int]) -> Iterator[Event]:
        left: list[tuple[int, Step]] = list(enumerate(script.steps))
        while ready := next((pair for pair in left if self._sessions[pair[1].session].at is None), None):
            left.remove(ready)
            at, step = ready
            session = self._sessions[step.session]
            waiting = next((other for other in self._sessions.values() if other.at is not None), None)
            session.send(at, step.sql, script.protocol)
            event = self._settle(session, at in expected_waits)
            if waiting is None:
                yield event or Event(at, WAITS)
                continue
            resumed = event and self._settle(waiting, expects_wait=self._keeps_locks(step, event))
            if event is None or (resumed and resumed.status == DEADLOCK):
                yield Event(at, DEADLOCK)
            else:
                yield from filter(None, (event, resumed))

    @staticmethod
    def _keeps_locks(step: Step, event: Event) -> bool:
        return not event.error and not step.sql.startswith(("COMMIT", "ROLLBACK"))

    def _settle(self, session: Session, expects_wait: bool) -> Event | None:
        """Return the result of the running statement, or None if the server says that it waits for a lock."""
        began_s = running_s = time.monotonic()
        while (
            event := session.receive(self.poll_s if expects_wait else max(self.poll_s, self.patience_s / 2))
        ) is None:
            now_s = time.monotonic()
            assert now_s < began_s + _TIMEOUT_S, f"step {session.at} neither ends nor waits for a lock"
            if not self._is_waiting(session):
                running_s = now_s
            elif expects_wait or now_s - running_s >= self.patience_s:
                return None
        return event

    def _roll_back(self) -> None:
        if all(session.at is not None for session in self._sessions.values()):
            self._end_deadlock()
        for session in sorted(self._sessions.values(), key=lambda session: session.at is not None):
            if session.at is not None:
                session.wait()
            if session.is_in_transaction:
                session.execute("ROLLBACK")


class ReferenceDatabase(Database):
    poll_s, patience_s = 0.002, 0

    def _prepare(self, server: Server, stack: ExitStack) -> None:
        self._admin.execute("SET session_replication_role = replica; SET jit = off")
        self._plan: Sequence[str] | None = None

    def choose_plans(self, disabled: Sequence[str]) -> None:
        """Keep the planner from using some kinds of nodes."""
        if disabled != self._plan:
            self._plan, self._level = disabled, ""
            settings = "".join(f"SET enable_{node} = off; " for node in disabled)
            for session in self._sessions.values():
                session.execute(f"RESET ALL; SET jit = off; {settings}DISCARD PLANS")

    def _load(self, statements: list[str]) -> None:
        self._admin.execute("; ".join(statements))

    def _is_waiting(self, session: Session) -> bool:
        return self._admin.execute(f"SELECT pg_blocking_pids({session.connection.backend_pid})") != ["{}"]

    def _end_deadlock(self) -> None:
        for session in self._sessions.values():
            self._admin.execute(f"SELECT pg_cancel_backend({session.connection.backend_pid})")


class EndpointDatabase(Database):
    """`native_count` is the number of the last script's statements that ran in the core."""

    # The endpoint can answer a COMMIT a moment before it wakes the waiting session.
    poll_s, patience_s = 0.01, 0.5

    def _prepare(self, server: Endpoint, stack: ExitStack) -> None:
        self._mysql = stack.enter_context(server.connect_mysql(self._name)).cursor()
        self._mysql.execute("SET foreign_key_checks = 0")

    def _load(self, statements: list[str]) -> None:
        for sql in ("BEGIN", *statements, "COMMIT"):
            self._mysql.execute(sql)

    def _run_steps(self, script: Script, expected_waits: set[int]) -> Iterator[Event]:
        before = self._read_status("Aurora_native_statements")
        self.native_count = 0
        yield from super()._run_steps(script, expected_waits)
        self.native_count = self._read_status("Aurora_native_statements") - before

    def _read_status(self, name: str) -> int:
        self._mysql.execute(f"SHOW GLOBAL STATUS LIKE '{name}'")
        return int(self._mysql.fetchone()[1])

    def _is_waiting(self, session: Session) -> bool:
        if all(other.at is not None for other in self._sessions.values()):
            return False  # The endpoint ends a deadlock at once.
        if self._read_status("Innodb_row_lock_current_waits"):
            return True
        self._mysql.execute("SHOW PROCESSLIST")
        return any("lock" in (state or "") for *_, state, _ in self._mysql.fetchall())
