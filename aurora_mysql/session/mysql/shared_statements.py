"""Finds the compiled and the prepared statements that a session shares with equivalent ones."""

from __future__ import annotations

from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.protocol.prepare_cache import PreparedText
from aurora_mysql.session.mysql.session_states import SessionState
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.parse.text_patterns import MAX_CACHED_CHARS
from aurora_mysql.sql.statements.transactions.statements import reads_lock


class SharedStatements:
    """One session's view of them. Call :meth:`forget` before each command that may change the session's settings."""

    __slots__ = ("_client", "_found")

    def __init__(self, client: Client) -> None:
        self._client = client
        self._found: SessionState | None = None

    def set_state(self, state: SessionState) -> None:
        self._found = state

    def forget(self) -> None:
        self._found = None

    def find_state(self) -> SessionState | None:
        """Return the session's state, or None if it can share no statements."""
        client, found = self._client, self._found
        if found and found.statements.is_current and found.is_on_writer == client.server.services.engine.is_writer:
            return found
        if not client.password_expired:
            self._found = client.server.session_states.find(
                client.ctx, client.capabilities, client.collation_id, client.connection.max_packet_bytes
            )
        return self._found

    def find(self) -> NativeStatements | None:
        """Return the statements for the session's next command, or None if its state allows none."""
        if (state := self.find_state()) is None:
            return None
        client = self._client
        return state.locking_statements if reads_lock(client.server.services, client.ctx) else state.statements

    def find_prepared(self, sql: str) -> PreparedText | None:
        """Return what an equivalent session has prepared for a text."""
        shared = self.find()
        return None if shared is None else shared.find_answer(sql)

    def add_prepared(self, text: PreparedText) -> None:
        if text.prepared.shared and len(text.prepared.sql) <= MAX_CACHED_CHARS and (shared := self.find()) is not None:
            shared.add_answer(text)
