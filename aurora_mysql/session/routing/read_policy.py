"""Decide on an instance whether a command can run on a reader, and wait until the reader's data is fresh enough."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from time import perf_counter
from typing import Final, Protocol

from aurora_mysql.core._native import LagMeter
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.routing.state_tracker import StateTracker
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.classifier import MAX_CLASSIFIED_CHARS, Access, Classifier
from aurora_mysql.sql.statements.transactions import statements
from aurora_mysql.util.lsn import Lsn

EVENTUAL: Final = "EVENTUAL"
GLOBAL: Final = "GLOBAL"

#: Levels at which a plain SELECT in a transaction neither locks nor reads uncommitted rows.
_SNAPSHOT_LEVELS = ("REPEATABLE-READ", "READ-COMMITTED")
_OBVIOUS_WRITE = re.compile(rb".\s*(?:insert|update|delete|replace|load)\b", re.IGNORECASE | re.DOTALL)


class Replication(Protocol):
    """A reader's connection to the writer's redo stream."""

    def request_sync(self, callback: Callable[[bool], None]) -> None:
        """Call back with True when all commits acknowledged so far are visible, or with False if that takes long."""

    def get_lag_ms(self) -> float | None: ...


class ReadPolicy:
    """The rules that the routing endpoint and write forwarding share. There is one per instance."""

    def __init__(self, services: InstanceServices, replication: Replication) -> None:
        self._services, self._replication = services, replication
        self._engine = services.engine
        self._classifier = Classifier()

    def try_classify(self, handler: CommandHandler, tracker: StateTracker, payload: bytes) -> Access | None:
        """Return what a command needs on a reader, or None if :meth:`classify` must be used."""
        source = _find_source(handler, tracker, payload)
        if source is None:
            return Access.WRITE
        access = self._classifier.try_classify(self._engine.catalog, handler.client.ctx, source)
        return None if access is None else self._apply_session_state(handler, payload, access)

    async def classify(self, handler: CommandHandler, tracker: StateTracker, payload: bytes) -> Access:
        source = _find_source(handler, tracker, payload)
        if source is None:
            return Access.WRITE
        access = await self._classifier.classify(self._engine.catalog, handler.client.ctx, source)
        return self._apply_session_state(handler, payload, access)

    def _apply_session_state(self, handler: CommandHandler, payload: bytes, access: Access) -> Access:
        """Return WRITE if the statement would begin a transaction that a reader cannot serve, else `access`."""
        ctx = handler.client.ctx
        if handler.client.password_expired:
            return Access.WRITE
        if access in (Access.WRITE, Access.LOCAL, Access.END):
            return access
        begins = access in (Access.BEGIN, Access.BEGIN_READ_ONLY)
        if not begins and (ctx.transaction is not None or payload[0] == 0x16):
            return access
        isolation = statements.isolation_of(self._services, ctx)
        if not begins and ctx.autocommit:
            return Access.WRITE if isolation == "READ-UNCOMMITTED" else access
        is_read_only = access is Access.BEGIN_READ_ONLY or statements.read_only_of(self._services, ctx)
        if not is_read_only or isolation not in _SNAPSHOT_LEVELS:
            return Access.WRITE
        return Access.BEGIN_READ_ONLY if begins else access

    def must_wait(self, ctx: SessionContext, level: str, lsn: Lsn) -> bool:
        """Return True if a read at the consistency `level` must wait. `lsn` is the newest commit the session saw."""
        transaction = ctx.transaction
        if self._engine.is_writer or level == EVENTUAL:
            return False
        if transaction is not None and transaction.snapshot_lsn and transaction.isolation == "REPEATABLE-READ":
            return False
        newest_lsn = self._engine.native.core.find_newest_lsn() if level == GLOBAL else lsn
        # A commit is visible on the writer shortly before its mark says so, and the session may have seen it.
        return newest_lsn is None or self._engine.visible_lsn < max(newest_lsn, lsn)

    def is_far_behind(self, ctx: SessionContext) -> bool:
        """Return True if this reader should be bypassed although the session need not wait."""
        if self._engine.is_writer or ctx.transaction is not None:
            return False
        lag_ms = self._replication.get_lag_ms()
        return lag_ms is None or lag_ms > LagMeter.MAX_LAG_MS

    def wait(self, callback: Callable[[bool], None], reads: int = 1) -> None:
        """Call back with True when the reader has caught up with the writer, or with False if it is lagging."""
        status, began_s = self._services.status, perf_counter()

        def finish(has_caught_up: bool) -> None:
            status["Aurora_fwd_replica_read_wait_count"] += reads
            status["Aurora_fwd_replica_read_wait_duration"] += int((perf_counter() - began_s) * 1e6) * reads
            callback(has_caught_up)

        self._replication.request_sync(finish)

    def wait_for_native_reads(self, reads: list[tuple[int, int]]) -> None:
        """Send a SYNC for the core's reads, and then continue those that have a ticket."""
        sessions, waiting = self._engine.native, [read for read in reads if read[1]]

        def finish(has_caught_up: bool) -> None:
            if has_caught_up:
                sessions.core.resume_reads(waiting)
            else:
                sessions.take_back([session_id for session_id, _ in waiting])

        self.wait(finish, len(waiting))

    async def catch_up(self) -> bool:
        """Wait as :meth:`wait` does, and return the outcome."""
        outcome: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self.wait(lambda has_caught_up: None if outcome.done() else outcome.set_result(has_caught_up))
        return await outcome


def _find_source(handler: CommandHandler, tracker: StateTracker, payload: bytes) -> StatementSource | None:
    """Return the statement that a command runs or prepares, or None if the command needs the writer in any case."""
    if payload[0] == 0x17:
        opens_cursor = payload[5:6] != b"\0"  # COM_STMT_FETCH goes to the writer
        return None if opens_cursor else tracker.find_source(payload)
    if len(payload) > MAX_CLASSIFIED_CHARS or _OBVIOUS_WRITE.match(payload):
        return None
    return handler.client.ctx.make_source(handler.client.decode(payload[1:].rstrip(b"\0")))
