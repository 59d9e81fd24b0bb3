"""Finds the compiled and the prepared statements that a session shares with equivalent ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.catalog.collations.charsets import COLLATIONS
from aurora_mysql.session.mysql.protocol.charsets import codec_of
from aurora_mysql.session.mysql.protocol.prepare_cache import PreparedText
from aurora_mysql.session.mysql.protocol.results import ResultEncoder
from aurora_mysql.session.mysql.protocol.session_tracking import tracks_every_statement
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.sql.executor.native_statements import NativeStatements
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS
from aurora_mysql.sql.result import ResultColumn


class _ResultFormat(NamedTuple):
    collation: str
    deprecates_eof: bool

    @property
    def charset(self) -> str:
        return COLLATIONS[self.collation].charset

    def encode_header(self, columns: Sequence[ResultColumn]) -> tuple[bytes, int]:
        """Return the packets with the column count and definitions, and the next sequence number."""
        return ResultEncoder(columns, self.collation).encode_header(1)


class SharedStatements:
    """One session's view of them. Call :meth:`forget` before each command that may change the session's settings."""

    __slots__ = ("_found", "_handler")

    def __init__(self, handler: ResponseWriter) -> None:
        self._handler = handler
        self._found: NativeStatements | None = None

    def forget(self) -> None:
        self._found = None

    def find(self) -> NativeStatements | None:
        """Return the statements of the session's kind, or None if its state allows none."""
        if self._found is not None and self._found.is_current:
            return self._found
        handler, ctx, self._found = self._handler, self._handler.ctx, None
        if handler.password_expired or codec_of(ctx.variables.get("character_set_client")) != "utf-8":
            return None
        if handler.tracker is None or not tracks_every_statement(ctx):
            results = _ResultFormat(handler.results_collation(), handler.deprecate_eof)
            self._found = handler.executor.find_native_statements(ctx, results)
        return self._found

    def find_prepared(self, sql: str) -> PreparedText | None:
        """Return what an equivalent session has prepared for a text."""
        shared = self.find()
        return None if shared is None else shared.prepared_texts.get(sql)

    def add_prepared(self, text: PreparedText) -> None:
        if text.prepared.shared and len(text.prepared.sql) <= LONGEST_CHARS and (shared := self.find()) is not None:
            shared.add_prepared_text(text.prepared.sql, text)
