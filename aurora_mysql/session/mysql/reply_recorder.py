"""Records a command whose response and effects follow from the session's state, so that the core can replay it.

These are COM_RESET_CONNECTION, USE of the current database, and SET and SELECT statements that use only system
variables and constants.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.core import _native
from aurora_mysql.core.types import Template
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.session.mysql.session_states import SessionState
from aurora_mysql.session.mysql.shared_statements import SharedStatements
from aurora_mysql.sql.context.statement_record import StatementFacts, StatementShape
from aurora_mysql.sql.context.statistics.native_statistics import StatementTag
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.context.variables.variable_definitions import READ_CONSISTENCY
from aurora_mysql.sql.parse.session_statements import NEXT_TRANSACTION, list_session_variables
from aurora_mysql.sql.result import Ok, Result, ResultSet

#: `core/native/src/session/state.rs` has the same limit.
MAX_COMMAND_BYTES = 4096
_MAX_ROW_BYTES = 16 << 10
#: Python reads these without asking the core for the session's state, so no reply may change them.
_FIXED_VARIABLES = ("long_query_time", "sql_log_off", "min_examined_row_limit", READ_CONSISTENCY)


def record_statement(responses: ResponseWriter, shared: SharedStatements, payload: bytes, sql: str) -> None:
    """Record the COM_QUERY that Python is about to run, if the core could replay it."""
    if len(payload) > MAX_COMMAND_BYTES or not payload.isascii() or (names := list_session_variables(sql)) is None:
        return
    ctx = responses.client.ctx
    if ctx.next_isolation is not None or ctx.next_read_only is not None:
        return  # these would hide what the statement sets
    if names.count("autocommit") > 1:
        return  # turning it on and off again commits
    if NEXT_TRANSACTION not in names or ctx.transaction is None:
        record_command(responses, shared, payload, [name for name in names if name != NEXT_TRANSACTION])


def record_command(
    responses: ResponseWriter, shared: SharedStatements, payload: bytes, names: Sequence[str] = ()
) -> None:
    """Record the next command if it succeeds without a warning. It uses the variables `names`."""
    client, state = responses.client, shared.find_state()
    shared.forget()
    is_reported = client.tracker is None or not client.tracker.has_changes
    if state is None or not state.may_use_core or not is_reported or len(payload) > MAX_COMMAND_BYTES:
        return
    if all(map(client.server.services.variables.is_replayable, names)):
        responses.on_result = _Recording(client, shared, state, payload).finish


class _Recording:
    def __init__(self, client: Client, shared: SharedStatements, state: SessionState, payload: bytes) -> None:
        self._client, self._shared, self._state = client, shared, state
        self._key = client.ctx.autocommit, payload
        self._transaction, self._fixed = client.ctx.transaction, self._get_fixed()

    def _get_fixed(self) -> tuple[object, ...]:
        return tuple(map(self._client.ctx.get_variable, _FIXED_VARIABLES))

    def finish(self, result: Result, tracked: bytes) -> None:
        ctx, state, target = self._client.ctx, self._state, self._shared.find_state()
        self._shared.forget()  # a link may still change the variables
        if target is None or not target.may_use_core or target.kind != state.kind or self._get_fixed() != self._fixed:
            return
        if target.is_on_writer != state.is_on_writer:
            return
        keeps_transaction = ctx.transaction is self._transaction and ctx.autocommit == self._key[0]
        if ctx.warnings or self._key in state.replies or not (ctx.statement.running is None or keeps_transaction):
            return
        if isinstance(result, Ok):
            statement = None if ctx.statement.running is None else self._describe(None)
            modes = ctx.autocommit, ctx.next_isolation, ctx.next_read_only
            state.native.add_transition(self._key, statement, target.native, modes, tracked)
            self._keep(len(tracked))
        elif isinstance(result, ResultSet) and isinstance(result.rows, Sequence) and len(result.rows) == 1:
            encoder = self._client.server.result_encoders.get(result.columns, self._client.results_collation())
            header, sequence = encoder.encode_header(1)
            row, _ = encoder.encode_rows(result.rows, sequence + (not self._client.deprecate_eof) & 0xFF, binary=False)
            if len(row) <= _MAX_ROW_BYTES:
                state.native.add_row(self._key, self._describe((header, sequence)), row)
                self._keep(len(header) + len(row))

    def _keep(self, response_bytes: int) -> None:
        self._state.replies.add(self._key)
        self._client.server.session_states.charge(3 * len(self._key[1]) + response_bytes)

    def _describe(self, header: tuple[bytes, int] | None) -> _native.Statement:
        """Return the running statement as the logs and the statistics need it."""
        running = self._client.ctx.statement.running
        assert running is not None
        shape = running.shape or StatementShape(
            running.type, running.backslash_escapes, running.ansi_quotes, version=self._client.ctx.get_engine_version()
        )
        facts = StatementFacts(shape, "", frozenset(running.privileges))
        return _native.Statement(
            "REPLAY", StatementTag(facts, counter_of(running.type), running.sql), Template(), header, 0
        )
