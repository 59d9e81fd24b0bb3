"""Apply the session state that arrives with a link's request, and describe the session after the command."""

from __future__ import annotations

import time

from aurora_mysql.core._native import is_query
from aurora_mysql.core.types import LinkOptions
from aurora_mysql.engine.locks.report import count_held
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.routing import link_protocol as link
from aurora_mysql.session.routing.commands import (
    CHANGE_USER,
    EXECUTE,
    QUERY,
    RESET_CONNECTION,
    get_text,
)
from aurora_mysql.session.routing.link_protocol import Report, Request
from aurora_mysql.session.routing.read_policy import GLOBAL
from aurora_mysql.session.routing.state_tracker import StateTracker
from aurora_mysql.sql.context.variables.variable_definitions import READ_CONSISTENCY
from aurora_mysql.sql.statements.transactions import statements


class SessionReporter:
    """Belongs to one session's copy at the instance's end of a link. The front is a reader if `is_forwarded`."""

    def __init__(self, handler: CommandHandler, *, is_forwarded: bool) -> None:
        self._handler, self._services, self._is_forwarded = handler, handler.client.server.services, is_forwarded
        self.tracker = StateTracker(handler)
        #: The transaction that `Request.read_only_isolation` has begun.
        self._read_only_transaction: object = None

    def apply(self, request: Request) -> None:
        """Bring the session to the state in which the client has sent the command."""
        self.tracker.apply(request.changes, request.counters)
        ctx = self._handler.client.ctx
        if request.read_only_isolation is not None and ctx.transaction is None:
            statements.begin(self._services, ctx, read_only=True, isolation=request.read_only_isolation)
            self._read_only_transaction = ctx.transaction

    def finish_command(self, payload: bytes, began_s: float) -> Report:
        """Count a command that began at this `time.perf_counter`, and return its report."""
        handler, tracker, ctx = self._handler, self.tracker, self._handler.client.ctx
        if self._is_forwarded:
            if payload and payload[0] in (QUERY, EXECUTE):
                kind = "select" if is_query(get_text(payload, tracker.find_sql)) else "dml"
                self._services.status[f"Aurora_fwd_writer_{kind}_stmt_count"] += 1
                duration_us = int((time.perf_counter() - began_s) * 1e6)
                self._services.status[f"Aurora_fwd_writer_{kind}_stmt_duration"] += duration_us
        elif not ctx.variables.get(READ_CONSISTENCY):
            ctx.set_variables({READ_CONSISTENCY: GLOBAL})
            handler.shared.forget()
        elif payload and payload[0] in (RESET_CONNECTION, CHANGE_USER):
            self.drop_implied_consistency()
        isolation = None if ctx.transaction is None else ctx.transaction.isolation
        # A native commit is acknowledged just before it becomes visible, so the session's own LSN may be higher.
        lsn = max(self._services.engine.visible_lsn, ctx.seen_lsn)
        return Report(self._compute_flags(), isolation, lsn, tracker.counters, tracker.collect(payload))

    def describe_for_core(self, flags: int) -> LinkOptions | None:
        """Return what the core needs to write the reports that follow one with `flags`, or None if it can't."""
        ctx, tracker = self._handler.client.ctx, self.tracker
        if ctx.warnings or ctx.xa:
            return None
        fixed_flags = flags & (link.HOLDS_RESOURCES | link.HOLDS_DATA | link.READ_ONLY_BY_DEFAULT)
        settings = tracker.pack_settings(autocommit=False), tracker.pack_settings(autocommit=True)
        return LinkOptions(ctx.variables.get(READ_CONSISTENCY) or GLOBAL, fixed_flags, settings)

    def _compute_flags(self) -> int:
        ctx, services = self._handler.client.ctx, self._services
        flags = link.AUTOCOMMIT if ctx.autocommit else 0
        if ctx.temporary.tables or self._handler.statements.has_long_data:
            flags |= link.HOLDS_DATA | link.HOLDS_RESOURCES
        if ctx.lock_owner is not None and count_held(services.engine.locks, ctx.lock_owner.id).all:
            flags |= link.HOLDS_RESOURCES
        if statements.read_only_of(services, ctx):
            flags |= link.READ_ONLY_BY_DEFAULT
        transaction = ctx.transaction
        if transaction is None:
            self._read_only_transaction = None
        elif transaction is self._read_only_transaction:
            flags |= link.CONTINUES_READ_ONLY
        elif not (
            ctx.autocommit or ctx.xa or transaction.uses_tables or transaction.snapshot_lsn or transaction.read_only
        ) and transaction.isolation == statements.isolation_of(services, ctx):
            flags |= link.TRANSACTION_IS_EMPTY
        return flags

    def drop_implied_consistency(self) -> None:
        """Keep a new routed session from inheriting write forwarding's default, which is weaker than GLOBAL."""
        if not self._is_forwarded and self._services.variables.is_read_consistency_implied:
            self._handler.client.ctx.set_variables({READ_CONSISTENCY: GLOBAL})
            self._handler.shared.forget()
