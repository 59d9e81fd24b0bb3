"""Logs the transactions that the native core has queued, as one redo record per group."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from aurora_mysql.engine.commit_log import CommitLog, Done, InFlight
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange

#: The next group doesn't wait for a slower one, so that the commit timeout applies to every commit.
_MAX_WAIT_S = 0.1


@dataclass(slots=True)
class _Group:
    sessions: list[int]
    commit: Commit
    #: The transactions and callbacks of the sessions that were recalled while the group was in flight.
    recalled: list[tuple[Transaction, Done]] = field(default_factory=list)
    is_decided: bool = False

    def release_locks(self) -> None:
        self.is_decided = True
        for transaction, _ in self.recalled:
            transaction.discard()


class NativeCommits:
    """Belongs to the event loop. One group is in flight while the next one collects in the core."""

    def __init__(self, engine: EngineState) -> None:
        self._engine, self._sessions, self._core = engine, engine.native, engine.native.core
        self._loop = asyncio.get_running_loop()
        self._group: _Group | None = None
        self._timer: asyncio.TimerHandle | None = None
        #: Called whenever the core may have queued statement records.
        self.on_records: Callable[[], None] = lambda: None
        self._loop.add_reader(self._core.fileno(), self._poll)

    def close(self) -> None:
        self._loop.remove_reader(self._core.fileno())
        self._core.stop()

    def submit(self) -> None:
        """Log the queued transactions, unless a group is in flight."""
        if self._group is not None:
            return
        engine, log = self._engine, self._engine.log
        if log is None or not engine.can_commit_now:
            self._sessions.recall(self._core.clear_commits())  # Python repeats their commands, and waits or fails
            return
        try:
            self._log_group(log)
        except Exception as error:
            self._sessions.on_failure(error)
            raise

    def _log_group(self, log: CommitLog) -> None:
        engine = self._engine
        sessions, queued_s, tables = self._core.take_commits()
        if not sessions:
            return
        changes = []
        for table_id, rows, old_values, deleted in tables:
            keys = deleted and list(map(engine.keys_of(engine.catalog.tables_by_id[table_id]).key_values, deleted))
            changes.append(TableChange(table_id, rows, keys, RowsBefore(old_values, deleted)))
        commit = Commit(changes=changes, counters=engine.auto_increment.unlogged_counters([t[0] for t in tables]))
        group = self._group = _Group(sessions, commit)
        if self._timer is None:
            self._timer = self._loop.call_later(_MAX_WAIT_S, self._check_progress, group)
        begun_s = time.perf_counter() - queued_s / len(sessions)
        log.enqueue(InFlight(commit, [], group.release_locks, partial(self._finish, group), begun_s, len(sessions)))

    def follow(self, transaction: Transaction, done: Done) -> None:
        """Keep the locks of a recalled member of the group in flight until the group is decided, and call `done`."""
        assert self._group is not None
        transaction.deactivate()
        self._group.recalled.append((transaction, done))

    def _poll(self) -> None:
        if returned := self._core.poll():
            self._sessions.recall(returned)
        self.submit()
        self.on_records()

    def _finish(self, group: _Group, error: Exception | None) -> None:
        if group is self._group and error is not None:
            self._recall_group(group)
        elif group is self._group:
            self._group = None
            for session_id, response in self._core.finish_commits(group.sessions, group.commit.lsn):
                self._sessions.clients[session_id].send_commit_response(response)
        if group.is_decided:
            group.release_locks()
        for _, done in group.recalled:
            done(error)

    def _check_progress(self, earlier: _Group) -> None:
        self._timer = None
        if self._group is earlier:
            self._recall_group(earlier)
        elif self._group is not None:
            self._timer = self._loop.call_later(_MAX_WAIT_S, self._check_progress, self._group)

    def _recall_group(self, group: _Group) -> None:
        self._sessions.recall(group.sessions)
        self._group = None
        self._loop.call_soon(self.submit)
