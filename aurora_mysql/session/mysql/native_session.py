"""Moves a client session into the native core and back.

A session enters the core with any compiled statement, and brings its open transaction along. The event loop still reads
its commands at first. After a run of native commands it lends the socket to a worker thread. The session leaves the
core for a command that the core declines, and when Python needs the session's state.
"""

from __future__ import annotations

import asyncio
import logging
import struct
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Protocol

from aurora_mysql.core import _native
from aurora_mysql.core.types import Departure, Effects, LinkOptions, NativeRecord
from aurora_mysql.engine.commit_log import Done
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.native_lookup import PARAMETERS_OFFSET, NativeLookup
from aurora_mysql.session.mysql.reply_recorder import MAX_COMMAND_BYTES
from aurora_mysql.session.mysql.session_states import SessionState
from aurora_mysql.session.mysql.shape_recorder import Sighting, record_shape
from aurora_mysql.session.mysql.shared_statements import SharedStatements
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.context import fd_limit
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.statistics.native_statistics import ClientTag, expand_record
from aurora_mysql.sql.context.statistics.statement_recorder import identify_client, keep_last_statement
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.parse.text_patterns import MAX_NATIVE_BYTES, Cut
from aurora_mysql.sql.statements.dispatch.autocommit import rolls_back_on_timeout

log = logging.getLogger(__name__)

#: The socket is lent after this many native commands in a row, because moving it costs as much as several commands.
LEND_AFTER = 8
#: A new session waits this many times longer, because many connections end after one page.
_NEW_SESSION_FACTOR = 4
#: A link's command costs this many times more on the event loop, because the session leaves the core for its report.
_LINK_COMMAND_WEIGHT = 4
#: The number doubles up to this limit whenever the socket comes back too soon.
_MAX_LEND_AFTER = 256
#: A lock wait counts as this many commands, because the lock's whole queue waits for a session on the event loop.
_LOCK_WAIT_WEIGHT = _NEW_SESSION_FACTOR * LEND_AFTER
#: The event loop checks a wait that the core has not ended at its timeout, but no sooner than this.
_MIN_CHECK_DELAY_S = 0.1
#: COM_QUERY and COM_STMT_EXECUTE.
_STATEMENT_COMMANDS = (b"\x03", b"\x17")
_CLOSE_COMMAND = b"\x19"
_QUIT_COMMAND = b"\x01"
#: COM_QUERY, COM_PING and COM_STMT_PREPARE.
_FIRST_COMMANDS = (b"\x03", b"\x0e", b"\x16")


class PreparedOwner(Protocol):
    """The session's prepared statements."""

    @property
    def last_id(self) -> int: ...

    def count_room(self) -> int: ...

    def forget_all(self) -> None: ...

    def apply_changes(self, last_id: int, changes: Iterable[tuple[int, Prepared | None, bytes | None]]) -> None: ...


class NativeSession:
    """Belongs to the event loop. While `is_in_core`, Python must call :meth:`leave` before it uses the session."""

    prepared: PreparedOwner

    def __init__(self, client: Client, shared: SharedStatements) -> None:
        self._client, self._shared = client, shared
        self._channel, self._services = client.connection, client.server.services
        self._session: _native.Session | None = None
        #: The state that Python has last given `_session`, and the tag of the one that Python has last seen it in.
        self._state: SessionState | None = None
        self._state_tag: object = None
        #: Python's handle on the transaction with which the session has entered the core.
        self._transaction: Transaction | None = None
        #: The id of the transaction whose command waits for a lock on the event loop, and the timer for its timeout.
        self._wait: tuple[int, asyncio.TimerHandle] | None = None
        self.is_in_core = self._is_lent = False
        #: The running command is a routed query that any reader may run.
        self.is_replicated_read = False
        #: The core has declined the next command already.
        self._skips_next = False
        #: Why the core has declined a command when the session last left it, if the core knew.
        self._declined: PythonReason | None = None
        self.lookup = NativeLookup(client)
        self._inline_commands, self._link_commands, self._lend_after = 0, 0, LEND_AFTER
        self._lock_waits = 0
        if not self._channel.is_link:
            self._lend_after = min(_NEW_SESSION_FACTOR * LEND_AFTER, _MAX_LEND_AFTER)

    # -- entering the core ------------------------------------------------------------------------------------------

    def try_command(self, payload: bytes) -> bool:
        """Start a command in the core without parsing it, or leave the core and return False."""
        if not (self.is_in_core or self._try_enter_for(payload)):
            return False
        if payload == _QUIT_COMMAND and self._try_discard():
            return False
        if self._try_run(payload):
            return True
        # The statement may still run in the core once it is compiled or bound.
        self._skips_next = self._declined is not None
        return False

    def _try_enter_for(self, payload: bytes) -> bool:
        """Enter the core for a command that it replays, or for a session's first, which it usually knows."""
        if self._skips_next or len(payload) > MAX_COMMAND_BYTES or payload == _QUIT_COMMAND:
            return False
        if not self._channel.may_use_core or (state := self._shared.find_state()) is None:
            return False
        is_first = self._session is None and payload[:1] in _FIRST_COMMANDS
        if not (is_first or (self._client.ctx.autocommit, payload) in state.replies) or not self._may_enter(state):
            return False
        self._move_to_core(self._open(state))
        return True

    def try_query(self, payload: bytes, sql: str, normalized: Cut | None) -> bool:
        """Start a COM_QUERY in the core. Return False, having only noted the reason, if Python must run it."""
        if (native := self._find_statements()) is None:
            record_shape(self._client, Sighting(sql if normalized is None else normalized.key), sql)
            return self.decline(PythonReason.SESSION_STATE)
        reason, obstacle = self.lookup.find_text(native, payload, sql, normalized), self._find_obstacle()
        record_shape(self._client, self.lookup.take_sighting(), sql)
        if reason is not None:
            return self.decline(reason)
        if obstacle is not None:
            return self.decline(obstacle)
        return self._enter(self._open(), payload) or self.decline(self._declined or PythonReason.LITERAL)

    def try_execute(self, payload: bytes, statement_id: int, statement: Statement) -> bool:
        """Start a COM_STMT_EXECUTE in the core. Return False, having only noted the reason, if Python must run it."""
        if payload[5:6] != b"\0" or statement.long_data or statement.error or statement.cursor:
            return self.decline(PythonReason.PARAMETER)
        if len(payload) > MAX_NATIVE_BYTES:
            return self.decline(PythonReason.TOO_LARGE)
        ctx, source = self._client.ctx, statement.prepared.source
        if source.database != ctx.database or ctx.has_become_binary(source):
            return self.decline(PythonReason.SESSION_STATE)
        packed = read_types(payload, statement)
        if packed is None or len(packed) != 2 * statement.param_count:
            return self.decline(PythonReason.PARAMETER)
        types = struct.unpack(f"<{statement.param_count}H", packed)
        if (native := self._find_statements()) is None:
            record_shape(self._client, Sighting((statement.sql, types)), statement.sql, payload, types)
            return self.decline(PythonReason.SESSION_STATE)
        text, obstacle = self.lookup.find_prepared(native, payload, statement, types), self._find_obstacle()
        record_shape(self._client, self.lookup.take_sighting(), statement.sql, payload, types)
        if isinstance(text, PythonReason):
            return self.decline(text)
        statement.types = types
        session = self._open()
        session.bind_prepared(statement_id, text, packed)
        if obstacle is not None:
            return self.decline(obstacle)
        return self._enter(session, payload) or self.decline(self._declined or PythonReason.PARAMETER)

    def decline(self, reason: PythonReason) -> bool:
        """Note why Python runs the command, and return False."""
        if not self._channel.may_use_core:
            reason = PythonReason.INSTANCE_STATE
        self._client.ctx.activity.python_reason, self._skips_next = reason, False
        return False

    def unbind(self, statement_id: int) -> None:
        """Keep the core from running a prepared statement whose state may change."""
        if self._session is not None:
            self._session.unbind_prepared(statement_id)

    def reset(self) -> None:
        """Forget all prepared statements."""
        self._session = None

    def _find_statements(self) -> NativeStatements | None:
        return self._shared.find() if self._channel.may_use_core else None

    def _find_obstacle(self) -> PythonReason | None:
        """Return what keeps the session from entering the core with this command, if anything does."""
        skips, self._skips_next = self._skips_next, False
        if skips and self._declined is not None:
            return self._declined
        if skips:
            return PythonReason.JUST_LEFT_CORE
        state = self._shared.find_state()
        return None if state is not None and self._may_enter(state) else PythonReason.SESSION_STATE

    def _may_enter(self, state: SessionState) -> bool:
        ctx, tracker = self._client.ctx, self._client.tracker
        if ctx.transaction is not None and (ctx.next_isolation is not None or ctx.next_read_only is not None):
            return False  # the core would take these for the modes that the open transaction has used
        return state.may_use_core and not ctx.killed and not (tracker is not None and tracker.has_changes)

    def _open(self, state: SessionState | None = None) -> _native.Session:
        """Return a native session in the session's current state."""
        ctx, engine, state = self._client.ctx, self._services.engine, state or self._shared.find_state()
        assert state is not None
        if self._session is not None and state is self._state and state.variables is self._state_tag:
            return self._session
        tag = ClientTag(identify_client(ctx), ctx.long_query_time_s)
        if self._session is not None and self._state is not None and self._state.statements.is_current:
            self._session.configure(state.native, tag)
        else:  # the prepared statements of the old object would keep outdated plans in memory
            self._session = _native.Session(engine.native.core, ctx.session_id, state.native, tag)
            engine.locks.add_session(ctx)
        self._session.set_values(ctx.user_variables.native, ctx.describe_scope())
        self._state, self._state_tag = state, state.variables
        return self._session

    def _enter(self, session: _native.Session, payload: bytes) -> bool:
        self._move_to_core(session)
        return self._try_run(payload)

    def _move_to_core(self, session: _native.Session) -> None:
        ctx, prepared = self._client.ctx, self.prepared
        self._transaction, ctx.transaction = ctx.transaction, None
        handle = None if self._transaction is None else self._transaction.handle
        modes = ctx.autocommit, ctx.next_isolation, ctx.next_read_only
        may_reset = not (ctx.user_variables or ctx.prepared_sql) and ctx.lock_owner is None
        session.enter(handle, prepared.last_id, prepared.count_room(), modes, may_reset, ctx.client.multi_statements)
        self._services.engine.native.clients[session.id] = self
        self.is_in_core, self._inline_commands, ctx.kill_query = True, 0, False
        self._lock_waits = 0

    def lend_link_if_due(self, describe: Callable[[], LinkOptions | None]) -> None:
        """Count a link's command that the core has run, and after enough of them lend the idle link to a worker."""
        self._link_commands += 1
        if self._link_commands * _LINK_COMMAND_WEIGHT < self._lend_after:
            return
        self._link_commands = 0
        if self._find_statements() is None or self._find_obstacle() or (link := describe()) is None:
            return
        self._move_to_core(self._open())
        if not self._try_lend(link):
            self.leave()

    # -- in the core ------------------------------------------------------------------------------------------------

    def _try_run(self, payload: bytes) -> bool:
        assert self._session is not None
        response = self._session.execute(payload, self.is_replicated_read, self._channel.more_results != 0)
        if response is None:
            self.leave()
            return False
        self._inline_commands += 1
        if response:
            self._channel.write_response(response)
            self._lend_if_due()
        elif payload[:1] != _CLOSE_COMMAND:
            self._client.runner.defer_response()
            self._await_response()
        return True

    def _await_response(self) -> None:
        """Have the event loop continue a command that waits for a lock or for its commit."""
        assert self._session is not None
        engine, owner_id = self._services.engine, self._session.get_waiting_owner()
        if owner_id is None:
            engine.commit_log.pipeline.flush()
        else:
            engine.locks.on_woken[owner_id] = self._resume
            left_s = self._session.get_lock_time_left_s()
            self._lock_waits += left_s is not None
            self._wait = owner_id, self._channel.loop.call_later(max(left_s or 0, _MIN_CHECK_DELAY_S), self._resume)

    def _resume(self) -> None:
        assert self._session is not None
        self._stop_waiting()
        response = self._session.resume()
        if response is None:
            self.leave()
        elif response:
            self.send_commit_response(response)
        else:
            self._await_response()

    def _stop_waiting(self) -> None:
        if self._wait is not None:
            (owner_id, timer), self._wait = self._wait, None
            del self._services.engine.locks.on_woken[owner_id]
            timer.cancel()

    def send_commit_response(self, response: bytes) -> None:
        self._client.runner.send_deferred(response)
        self._lend_if_due()

    def _lend_if_due(self) -> None:
        if self._channel.more_results:
            return
        commands = self._inline_commands + self._lock_waits * _LOCK_WAIT_WEIGHT
        if commands >= self._lend_after and self.is_in_core and not self._try_lend():
            self._inline_commands = 0
            self._lock_waits = 0

    def _try_lend(self, link: LinkOptions | None = None) -> bool:
        assert self._session is not None
        sessions = self._services.engine.native
        try:
            if sessions.lent_sockets < fd_limit.get_max_lent_sockets():
                self._is_lent = self._channel.try_lend_socket(self._session, link)
        except OSError as error:
            log.debug("connection %d stays on the event loop: %s", self._channel.connection_id, error)
        sessions.lent_sockets += self._is_lent
        return self._is_lent

    def refresh_activity(self) -> None:
        """Update the session's variables, its idle time and its row in the process list."""
        assert self._session is not None
        age_s, running = self._session.get_activity()
        ctx = self._client.ctx
        variables, ctx.autocommit, ctx.next_isolation, ctx.next_read_only = self._session.get_state()
        if variables is not self._state_tag:
            self._state_tag = variables
            ctx.replace_variables(variables)
            self._shared.forget()
        if self._client.tracker is not None:
            self._client.tracker.skip_changes()  # the core has reported them
        ctx.activity.command_started_s = time.time() - age_s
        self._channel.idle_since_s = self._channel.loop.time() - (age_s if running is None else 0)
        if running is None:
            ctx.activity.command, ctx.activity.state, ctx.activity.info = "Sleep", "", None
        else:
            ctx.activity.command, ctx.activity.state, ctx.activity.info = (
                "Query",
                "executing",
                expand_record(NativeRecord(*running)).sql,
            )

    # -- leaving the core -------------------------------------------------------------------------------------------

    def leave(self) -> None:
        if self.is_in_core and self._session is not None:
            self._services.engine.native.take_back((self._session.id,))

    def _try_discard(self) -> bool:
        """Leave the core without taking the state of an ending session back, unless it has something to clean up."""
        assert self._session is not None
        if self._is_lent or self._channel.is_link or not self._session.is_disposable():
            return False
        del self._services.engine.native.clients[self._session.id]
        self.is_in_core, self._session, self._transaction = False, None, None
        self._services.native_statistics.collect_records()  # the logs need them before the disconnect
        return True

    def try_keep_waiting(self) -> bool:
        return self._session is not None and self._session.try_keep_waiting()

    def continue_in_python(self) -> None:
        """Take the session's state back from the core. Only `NativeSessions.take_back` calls this."""
        assert self._session is not None
        engine, ctx = self._services.engine, self._client.ctx
        left, was_lent = Departure(*self._session.leave(ctx.kill_query)), self._is_lent
        self.is_in_core = self._is_lent = False
        self._stop_waiting()
        self.refresh_activity()
        effects = Effects(*left.effects)
        self._apply_effects(effects)
        self.prepared.apply_changes(*self._session.take_prepared_changes())
        transaction, self._transaction = self._transaction, None
        if left.transaction is not None:
            if transaction is None or transaction.id != left.transaction.id:
                transaction = Transaction(engine, ctx, left.transaction)
            ctx.seen_lsn = max(ctx.seen_lsn, transaction.snapshot_lsn)
            if left.commit is None:
                ctx.transaction = transaction
            else:
                ticket, response, record = left.commit
                transaction.follow_commit(ticket, self._defer(response, record))
                ctx.usage.wait = Wait.COMMIT
        if left.failed is not None:
            self._fail_wait(*left.failed)
        if was_lent:
            engine.native.lent_sockets -= 1
            is_soon = effects.statements - self._inline_commands < LEND_AFTER // (
                _LINK_COMMAND_WEIGHT if self._channel.is_link else 1
            )
            self._lend_after = min(2 * self._lend_after, _MAX_LEND_AFTER) if is_soon else LEND_AFTER
        self._declined = None if left.declined is None else PythonReason(left.declined)
        is_statement = left.unread[4:5] in _STATEMENT_COMMANDS and not (was_lent and self._channel.is_link)
        self._skips_next = is_statement or bool(left.continuation and left.continuation[1])
        self._channel.take_back(left, was_lent=was_lent)

    def _fail_wait(self, errno: int, record: tuple[Any, ...]) -> None:
        """Answer a statement whose lock wait has ended with an error, and roll its transaction back if MySQL would."""
        ctx = self._client.ctx
        ctx.warnings.clear()
        if errno == ER.LOCK_DEADLOCK:
            self._services.engine.locks.report_deadlock(expand_record(NativeRecord(*record)).sql)
        if ctx.transaction is not None and (
            errno == ER.LOCK_DEADLOCK or (errno == ER.LOCK_WAIT_TIMEOUT and rolls_back_on_timeout(self._services, ctx))
        ):
            ctx.transaction.roll_back_without_waiting()
            ctx.transaction = None
        self._channel.loop.call_soon(self._defer(b"", record), mysql_error(errno))

    def _apply_effects(self, effects: Effects) -> None:
        if effects.resets:
            self._services.status["Questions"] += effects.resets
            self.prepared.forget_all()
        elif not effects.statements:
            return
        ctx = self._client.ctx
        ctx.warnings.clear()
        for number, message in () if effects.warned is None else effects.warned.warnings:
            ctx.warn("Warning", number, message)
        ctx.row_count, ctx.seen_lsn = effects.row_count, max(ctx.seen_lsn, effects.commit_lsn)
        if effects.found_rows is not None:
            ctx.found_rows = effects.found_rows
        if effects.last_insert_id is not None:
            ctx.last_insert_id = effects.last_insert_id
        self._services.native_statistics.collect_records()  # so that the logs have the session's statements in order

    def _defer(self, response: bytes, fields: tuple[Any, ...]) -> Done:
        """Show the statement that the core has started as running, and return the callback that answers it."""
        ctx, record = self._client.ctx, NativeRecord(*fields)
        ctx.last_statement = expand_record(record)
        ctx.activity.command, ctx.activity.state, ctx.activity.info = "Query", "executing", ctx.last_statement.sql
        return partial(self._answer, response, record, time.perf_counter() - record.age_s)

    def _answer(self, response: bytes, record: NativeRecord, began_s: float, error: Exception | None) -> None:
        ctx, latency_s = self._client.ctx, time.perf_counter() - began_s
        ctx.seen_lsn, ctx.usage.wait = self._services.engine.visible_lsn, Wait.CPU
        ctx.row_count = record.rows_affected if error is None else -1
        if isinstance(error, MySQLError):
            ctx.warn("Error", error.errno, error.message)
        errno = 0 if error is None else error.errno if isinstance(error, MySQLError) else ER.INTERNAL_ERROR
        record = record._replace(age_s=latency_s, latency_s=latency_s)
        keep_last_statement(ctx, expand_record(record, errno))
        self._services.native_statistics.add_record(record, errno)
        self._client.runner.send_deferred(error or response)


def read_types(payload: bytes, statement: Statement) -> bytes | None:
    """Return the packed parameter types of a COM_STMT_EXECUTE, or None if the client has never sent any."""
    count, at = statement.param_count, PARAMETERS_OFFSET + (statement.param_count + 7) // 8
    if count and payload[at : at + 1] == b"\1":
        return payload[at + 1 : at + 1 + 2 * count]
    return None if count and statement.types is None else struct.pack(f"<{count}H", *(statement.types or ()))
