"""Run a script on the server under test and on a reference, in lockstep, and compare after every step."""

from __future__ import annotations

import operator
import re
from collections import Counter
from collections.abc import Iterable
from itertools import takewhile

from tests.rig.observation import LostConnection, Observation
from tests.stateful import invariants
from tests.stateful.difference import Aspect, Difference
from tests.stateful.expressions import AUDIT_TABLE, LARGE_TABLE
from tests.stateful.invariants import Contents
from tests.stateful.known import find_known
from tests.stateful.schema import Schema, read_schema
from tests.stateful.script import CONNECT, Step
from tests.stateful.server import DUCKDB, NATIVE, QueryError, Server

_INTERNAL_ERRORS = (1105, 1815)
_ISOLATION = re.compile(r"SET SESSION TRANSACTION ISOLATION LEVEL (.*)")
_DEADLOCK = 1213
_MAX_SHOWN_ROWS = 8
#: The kinds of statements whose executions are counted.
_KINDS = {"SELECT": "reads", **dict.fromkeys(("INSERT", "REPLACE", "UPDATE", "DELETE"), "writes")}
_LARGE_SEARCH = re.compile(rf"(SELECT|UPDATE|DELETE) .*\b{LARGE_TABLE}\b")

Answers = dict[int, Observation]


class _Stop(Exception):
    """The two servers have diverged, so the script ends. `difference` is None if the cause is a known difference."""

    def __init__(self, difference: Difference | None) -> None:
        self.difference = difference


class Runner:
    """Run one script. Known differences are counted in `known`, except those that `reported` names."""

    def __init__(self, ours: Server, theirs: Server, reported: Iterable[str] = ()) -> None:
        self._ours, self._theirs, self._reported = ours, theirs, set(reported)
        self.schema: Schema = {}
        self._schema_before: Schema = {}
        self.known: Counter[str] = Counter()
        #: By place and kind, the statements that succeeded without waiting and could run there, and those that did.
        self.eligible: Counter[tuple[str, str]] = Counter()
        self.executed: Counter[tuple[str, str]] = Counter()
        #: The number of rows in each table, as the last session to read them saw it.
        self.row_counts: dict[str, int] = {}
        #: The steps that the caller supplied.
        self.script: list[Step] = []
        self._transcript: list[Step] = []
        #: The statement that each session ran last, and the servers on which that statement has waited.
        self._current: dict[int, Step] = {}
        self._waited_on: dict[int, set[str]] = {}
        self._isolation: dict[int, str] = {}
        #: Sessions whose snapshot may lack another session's commit.
        self._stale: set[int] = set()
        #: The session that read all tables last, and what it saw, until the next step.
        self._last_contents: tuple[int, Contents] | None = None
        #: The last locking read of each open transaction that has not written since, with its rows.
        self._locking_reads: dict[int, tuple[Step, list[list[str | None]]]] = {}
        self._foreign_keys_enforced = True

    def is_blocked(self, session: int) -> bool:
        return session in self._theirs.blocked

    def run(self, steps: Iterable[Step]) -> Difference | None:
        """Return the first difference that is not a known one."""
        try:
            for step in steps:
                self.script.append(step)
                if not self.is_blocked(step.session):
                    self._run_step(step)
            self._commit_all()
        except _Stop as stop:
            return stop.difference
        except (LostConnection, QueryError) as error:
            return Difference(Aspect.INTERNAL_ERROR, self._transcript[-1], repr(error), transcript=self._transcript)
        return None

    def _report(self, aspect: Aspect, session: int, detail: str, *answers: Observation) -> None:
        """Raise _Stop, unless this is a known difference after which both servers still have the same state."""
        difference = Difference(aspect, self._current[session], detail, *answers)
        difference.schema, difference.transcript = self._schema_before, self._transcript
        difference.waited_on = frozenset(self._waited_on[session])
        known = find_known(difference) if self._theirs.is_mysql else None
        if known is None or known.name in self._reported:
            raise _Stop(difference)
        self.known[known.name] += 1
        if known.diverges:
            raise _Stop(None)

    def _run_step(self, step: Step) -> None:
        if step.is_ddl:
            self._commit_all(keep=step.session)  # Waiting for metadata locks is not compared.
            self._forget_prepared()
        if step.verb == "REVOKE":
            self._locking_reads.clear()  # They may not be allowed again.
        if step.verb == CONNECT:
            self._commit_all()  # A server rolls a closed connection back at a time of its own choice.
            self._isolation.pop(step.session, None)
        if isolation := _ISOLATION.fullmatch(step.sql):
            self._isolation[step.session] = isolation[1]
        self._foreign_keys_enforced &= "foreign_key_checks = 0" not in step.sql
        before, self._schema_before = self._contents_before(step.session), self.schema
        ours, theirs = self._execute(step)
        if ours.keys() != theirs.keys():
            self._resolve_one_sided_wait(ours, theirs)
        for session in sorted(ours):
            self._compare_answers(session, ours[session], theirs[session])
        if len(self._theirs.blocked) > 1:
            self._roll_back_all()  # Two statements that wake together would race.
        for session in sorted(ours):
            self._note_ended(session, ours[session])
        for session in sorted(ours):
            is_alone = len(ours) == 1 and session == step.session and not self._waited_on[session]
            self._check_state(session, ours[session], theirs[session], before if is_alone else None)
        self._check_locking_reads(step.session)
        # If the step has woken another statement, that one has generated the ids.
        last = next((session for session in sorted(ours) if self._waited_on[session]), step.session)
        self._compare_counters(last, ours.get(last), theirs.get(last))

    def _execute(self, step: Step) -> tuple[Answers, Answers]:
        self._transcript.append(step)
        self._current[step.session], self._waited_on[step.session] = step, set()
        self._locking_reads.pop(step.session, None)
        self._last_contents = None
        kind = _KINDS.get(step.verb) if not self._ours.blocked else None
        place = DUCKDB if _LARGE_SEARCH.match(step.sql) else NATIVE
        before = self._ours.count_executions(place) if kind and step.session in self._ours.sessions else None
        # A reference on the same cluster raises DuckDB's counters too, so it starts after they have been read.
        is_sequential = place == DUCKDB and not self._theirs.is_mysql
        for server in (self._ours,) if is_sequential else (self._ours, self._theirs):
            server.start(step.session, step.sql, step.sending)
        ours = self._ours.settle()
        if kind and before is not None and step.session in ours and not ours[step.session].error:
            self.eligible[place, kind] += 1
            self.executed[place, kind] += self._ours.count_executions(place) > before
        if is_sequential:
            self._theirs.start(step.session, step.sql, step.sending)
        answers = ours, self._theirs.settle()
        for name, server in (("ours", self._ours), ("theirs", self._theirs)):
            for session in server.blocked:
                self._waited_on[session].add(name)
        return answers

    def _forget_prepared(self) -> None:
        self._ours.forget_prepared()
        self._theirs.forget_prepared()

    def _commit_all(self, keep: int | None = None) -> None:
        """Commit every session but `keep`. A session that waits commits last, once the others have woken it."""
        sessions = sorted(set(self._theirs.sessions) - {keep}, key=self.is_blocked)
        for session in sessions:
            if not self.is_blocked(session) and self._has_transaction(session):
                self._run_step(Step(session, "COMMIT"))
        if keep is not None and self._theirs.blocked:
            self._run_step(Step(keep, "COMMIT"))
            self._commit_all(keep)
        for session in sessions:
            # Without autocommit, the tester's own reads have opened another transaction.
            self._ours.query("COMMIT", session)
            self._theirs.query("COMMIT", session)

    def _has_transaction(self, session: int) -> bool:
        return self._ours.is_in_transaction(session) or self._theirs.is_in_transaction(session)

    def _roll_back_all(self) -> None:
        self._transcript += [Step(session, "ROLLBACK") for session in self._theirs.sessions]
        if not all([self._ours.roll_back_all(), self._theirs.roll_back_all()]):
            raise _Stop(None)
        self._locking_reads.clear()
        self._last_contents = None
        self._align_counters()

    def _resolve_one_sided_wait(self, ours: Answers, theirs: Answers) -> None:
        """Handle a statement that waits on one server only, and add its answer to `ours` or `theirs`.

        Committing the other sessions lets the statement end. If the missing lock mattered, the answers, the tables or
        a repeated locking read then differ.
        """
        waiter = min(ours.keys() ^ theirs.keys())
        aspect = Aspect.MISSING_WAIT if waiter in ours else Aspect.EXTRA_WAIT
        deadlocks = [
            next((answer for answer in answers.values() if answer.error == _DEADLOCK), Observation())
            for answers in (ours, theirs)
        ]
        self._report(aspect, waiter, f"session {waiter + 1} waits on one server only", *deadlocks)
        if len(self._ours.blocked | self._theirs.blocked) > 1 or len(ours.keys() & theirs.keys()) > 1:
            raise _Stop(None)  # The servers have run statements in different orders.
        if aspect is Aspect.MISSING_WAIT:
            self._check_locking_reads(waiter)
        for session in self._theirs.sessions:
            if session != waiter:
                self._transcript.append(Step(session, "COMMIT"))
                self._ours.query("COMMIT", session)
                self._theirs.query("COMMIT", session)
        self._stale.add(waiter)
        self._locking_reads.clear()
        ours.update(self._ours.settle())
        theirs.update(self._theirs.settle())

    def _compare_answers(self, session: int, ours: Observation, theirs: Observation) -> None:
        sql = self._current[session].sql
        errors = f"error {ours.error}, reference {theirs.error}"
        if ours.error in _INTERNAL_ERRORS:
            self._report(Aspect.INTERNAL_ERROR, session, errors, ours, theirs)
        if ours.error != theirs.error:
            aspect = Aspect.ACCEPTED if not ours.error else Aspect.ERROR_NUMBER if theirs.error else Aspect.REFUSED
            self._report(aspect, session, errors, ours, theirs)
            return  # A statement that failed has nothing else to compare.
        order = list if " ORDER BY " in sql else lambda rows: sorted(rows, key=repr)
        for aspect, one, other in (
            (Aspect.RESULT, order(ours.rows), order(theirs.rows)),
            (Aspect.HEADINGS, _list_headings(ours), _list_headings(theirs)),
            (Aspect.AFFECTED, ours.affected, theirs.affected),
            (Aspect.INSERT_ID, ours.insert_id, theirs.insert_id),
        ):
            if one != other:
                self._report(aspect, session, _describe(one, other), ours, theirs)

    def _note_ended(self, session: int, answer: Observation) -> None:
        """Track which snapshots are current, and remember a locking read."""
        step, in_transaction = self._current[session], self._ours.is_in_transaction(session)
        if not in_transaction:
            self._stale.discard(session)
        if not in_transaction or step.verb in ("BEGIN", "START", "CALL", "SET"):
            self._stale |= set(self._ours.sessions) - {session}
        is_repeatable = self._isolation.get(session) != "READ COMMITTED"
        if in_transaction and is_repeatable and not answer.error and step.sql.endswith(("FOR UPDATE", "FOR SHARE")):
            self._locking_reads[session] = step, sorted(answer.rows, key=repr)

    def _check_locking_reads(self, writer: int) -> None:
        """Repeat the other sessions' locking reads on our server: no write may have changed their rows."""
        for session, (read, rows) in self._locking_reads.items():
            if session != writer and session not in self._ours.blocked:
                self._ours.start(session, read.sql, read.sending)
                answer = self._ours.settle().get(session)
                if answer is None or answer.error or sorted(answer.rows, key=repr) != rows:
                    self._transcript.append(read)
                    self._report(
                        Aspect.INVARIANT, writer, f"the locking read of session {session + 1} is not repeatable"
                    )

    def _read_contents(self, server: Server, session: int) -> Contents | None:
        """Return all tables as the session sees them, or None if reading them would take locks.

        For a session that may lack privileges, return the committed rows.
        """
        if self._isolation.get(session) == "SERIALIZABLE":
            return None
        reader = None if session in server.restricted else session
        return {
            name: Counter(map(tuple, server.query(f"SELECT * FROM {server.database}.{name}", reader)))
            for name, table in self.schema.items()
            if not table.is_view
        }

    def _contents_before(self, session: int) -> Contents | None:
        """Return the contents that the session read after its last step, if no other step came between."""
        if self._last_contents is None or self._last_contents[0] != session or session in self._stale:
            return None
        return None if session in self._ours.restricted else self._last_contents[1]

    def _open_snapshot(self, session: int) -> None:
        """Read a table in the session's transaction. MySQL's plan decides whether the last statement has read one."""
        if self._ours.is_in_transaction(session):
            for server in (self._ours, self._theirs):
                server.try_query(f"SELECT * FROM {server.database}.{AUDIT_TABLE}", session)

    def _check_state(self, session: int, ours: Observation, theirs: Observation, before: Contents | None) -> None:
        step = self._current[session]
        if step.is_ddl:
            self._compare_schemas(session, ours, theirs)
        if step.verb in ("BEGIN", "SAVEPOINT"):
            return  # Reading would open the snapshot earlier than the script does.
        if LARGE_TABLE in self.schema or self._ours.restricted:
            self._open_snapshot(session)
            if step.verb in ("SELECT", "WITH", "GRANT", "REVOKE"):
                return  # This saves time. These scripts have no function that writes.
        after, expected = self._read_contents(self._ours, session), self._read_contents(self._theirs, session)
        if after is None or expected is None:
            return
        self._last_contents = session, after
        self.row_counts = {name: rows.total() for name, rows in expected.items()}
        if after == expected and self._theirs.is_mysql:
            return  # MySQL has the last word: it bends a few of the invariants itself.
        violations = []
        if session not in self._stale:
            violations += invariants.find_duplicate_keys(self.schema, after)
            violations += invariants.find_orphans(self.schema, after) if self._foreign_keys_enforced else ()
        if before is not None:
            violations += invariants.find_unexplained_changes(self.schema, step.sql, ours, before, after)
        if violations:
            self._report(Aspect.INVARIANT, session, violations[0], ours, theirs)
        for name, rows in after.items():
            if rows != expected[name]:
                extra, missing = list((rows - expected[name]).elements()), list((expected[name] - rows).elements())
                self._report(Aspect.CONTENTS, session, f"{name} has {_describe(extra, missing)}", ours, theirs)

    def _compare_schemas(self, session: int, *answers: Observation) -> None:
        ours, theirs = read_schema(self._ours.query), read_schema(self._theirs.query)
        if ours.keys() != theirs.keys():
            self._report(Aspect.SCHEMA, session, f"tables {list(ours)}, reference {list(theirs)}", *answers)
        for name, table in theirs.items():
            for part in () if table.is_view else vars(table):
                one, other = (_entries(getattr(schema[name], part)) for schema in (ours, theirs))
                if one != other:
                    one, other = [e for e in one if e not in other] or one, [e for e in other if e not in one] or other
                    self._report(Aspect.SCHEMA, session, f"{part} of {name}: {one}, reference {other}", *answers)
        self.schema = theirs

    def _compare_counters(self, session: int, ours: Observation | None, theirs: Observation | None) -> None:
        """Compare the next generated ids. After a known difference, make them equal again."""
        is_alone = not self._theirs.blocked and not self._waited_on[session]
        if self._current[session].verb in ("SELECT", "BEGIN", "SAVEPOINT") and is_alone:
            return
        one, other = self._read_counters()
        if one != other:
            answers = ours or Observation(), theirs or Observation()
            for name in one:
                if one[name] <= (largest := self._largest_id(name)) < other[name]:
                    detail = f"the next id of {name} is {one[name]}, but the table holds {largest}"
                    self._report(Aspect.INVARIANT, session, detail, *answers)
            self._report(Aspect.COUNTER, session, f"{one}, reference {other}", *answers)
            self._roll_back_all()

    def _largest_id(self, table: str) -> int:
        column = next(column.name for column in self.schema[table].columns.values() if column.auto_increment)
        return int(self._ours.query(f"SELECT MAX({column}) FROM {table}")[0][0] or 0)

    def _read_counters(self) -> tuple[dict[str, int], dict[str, int]]:
        names = [name for name, table in self.schema.items() if table.has_auto_increment]
        ours, theirs = (server.read_counters() if names else {} for server in (self._ours, self._theirs))
        return {name: ours.get(name, 1) for name in names}, {name: theirs.get(name, 1) for name in names}

    def _align_counters(self) -> None:
        ours, theirs = self._read_counters()
        for name in ours:
            if ours[name] != theirs[name]:
                column = next(one for one in self.schema[name].columns.values() if one.auto_increment)
                if ours[name] > column.max_integer:
                    raise _Stop(None)  # MySQL's counter stops at the maximum, and one set above it gives 1467.
                step = Step(0, f"ALTER TABLE {name} AUTO_INCREMENT = {max(ours[name], theirs[name])}")
                self._transcript.append(step)
                self._forget_prepared()
                try:
                    (self._ours if ours[name] < theirs[name] else self._theirs).query(step.sql)
                except QueryError:
                    raise _Stop(None) from None  # The table holds a value that only a laxer sql_mode accepts.


def _list_headings(answer: Observation) -> list[str]:
    return [column[0] for column in answer.columns or ()]


def _describe(ours: object, theirs: object) -> str:
    """Return both values. Of long lists, return only the first few items from where they differ."""
    if isinstance(ours, list) and isinstance(theirs, list) and max(len(ours), len(theirs)) > _MAX_SHOWN_ROWS:
        start = sum(1 for _ in takewhile(bool, map(operator.eq, ours, theirs, strict=False)))
        one, other = (f"{len(rows)} rows with {rows[start : start + _MAX_SHOWN_ROWS]}" for rows in (ours, theirs))
        return f"{one}, reference {other}"
    return f"{ours}, reference {theirs}"


def _entries(part: object) -> list[object]:
    return list(part.values()) if isinstance(part, dict) else part if isinstance(part, list) else [part]
