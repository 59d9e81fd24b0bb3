"""Whole answers in the turn in which the command arrives: shortcuts of the SQL layer, as packets.

What does not depend on the rows is made once: the packets that announce the columns, and those that end the rows.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from time import perf_counter
from typing import Final

from aurora_mysql.catalog.collations.charsets import COLLATIONS
from aurora_mysql.core._native import RowEncoder, join_packets
from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.prepared_fast_path import ShortExecution, types_of
from aurora_mysql.session.mysql.protocol import binary_encoding, server_packets, text_encoding
from aurora_mysql.session.mysql.protocol.charsets import codec_of
from aurora_mysql.session.mysql.protocol.prepare_cache import PreparedText
from aurora_mysql.session.mysql.protocol.results import ResultEncoder
from aurora_mysql.session.mysql.protocol.session_tracking import tracks_every_statement
from aurora_mysql.session.mysql.protocol.wire import frame
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.context.plan import LATER, EncoderFactory
from aurora_mysql.sql.context.statement_record import FastPathFacts
from aurora_mysql.sql.context.statement_recorder import identify_client
from aurora_mysql.sql.execution import fast_path
from aurora_mysql.sql.execution.fast_path import Action, Shortcut, Shortcuts
from aurora_mysql.sql.result import Ok, ResultColumn, Value
from aurora_mysql.sql.syntax.column_names import format_literals, list_used_params, name_columns
from aurora_mysql.sql.syntax.text_patterns import LONGEST_CHARS, Cut, same_values
from aurora_mysql.sql.transactions.statements import settings_flags, transaction_flags
from aurora_mysql.util.memoize import bounded_cache

#: An answer beyond this is written piece by piece, at the client's pace.
_MAX_BYTES = 256 * 1024


class Reply:
    """What answers one statement for one kind of session."""

    __slots__ = ("_announcement", "_deprecate_eof", "_ends", "_first", "_headed", "_used_params", "shortcut")

    def __init__(self, shortcut: Shortcut, announcement: bytes, first: int, *, deprecate_eof: bool) -> None:
        self.shortcut = shortcut
        self._announcement = announcement
        self._first = first
        self._deprecate_eof = deprecate_eof
        self._ends: dict[int, tuple[bytes, bytes, bytes]] = {}
        #: The last literals that its columns were headed by, and the reply that is.
        self._headed: tuple[Sequence[Value], Reply] | None = None
        self._used_params = list_used_params(shortcut.headings, shortcut.columns)

    def under(self, values: Sequence[Value], encoding: WireEncoding) -> Reply:
        """This reply with the headings that it has for the literals `values`."""
        used = [values[index] for index in self._used_params]
        if self._headed is None or not same_values(self._headed[0], used):
            shortcut = self.shortcut
            columns = name_columns(shortcut.columns, shortcut.headings, values, format_literals(values))
            self._headed = used, encoding.finish(replace(shortcut, columns=columns))
        return self._headed[1]

    def answer(self, rows: Sequence[bytes], status: int) -> bytes | None:
        """The packets of the answer; None when it is too large to be written at once. `rows` are packets numbered as if
        each was the first."""
        ends = self._ends.get(status)
        if ends is None:
            ends = self._ends[status] = (self._begin(status), self._end(status, 0), self._end(status, 1))
        count = len(rows)
        if not count:
            return ends[0] + ends[1]
        if count == 1:
            only = rows[0]
            return b"".join((ends[0], only, ends[2])) if len(only) <= _MAX_BYTES else None
        data = join_packets(rows, self._first, _MAX_BYTES)
        return None if data is None else b"".join((ends[0], data, self._end(status, count)))

    def _begin(self, status: int) -> bytes:
        if self._deprecate_eof:
            return self._announcement
        return self._announcement + frame(server_packets.eof(status), self._first - 1)

    def _end(self, status: int, rows: int) -> bytes:
        return frame(server_packets.end_of_rows(status, 0, deprecate_eof=self._deprecate_eof), self._first + rows)


class WireEncoding:
    """Rows as packets for sessions with one collation, end of rows and protocol (text or binary)."""

    def __init__(self, collation: str, *, deprecate_eof: bool, binary: bool) -> None:
        self._collation, self._deprecate_eof, self._binary = collation, deprecate_eof, binary

    @staticmethod
    @lru_cache(256)
    def of(collation: str, deprecate_eof: bool, binary: bool) -> WireEncoding:
        """The one of its kind."""
        return WireEncoding(collation, deprecate_eof=deprecate_eof, binary=binary)

    @property
    def charset(self) -> str:
        return COLLATIONS[self._collation].charset

    def encode_header(self, columns: Sequence[ResultColumn]) -> tuple[bytes, int]:
        """Return the packets with the column count and definitions, and the next sequence number."""
        return ResultEncoder(columns, self._collation).encode_header(1)

    def _first(self, columns: Sequence[ResultColumn]) -> int:
        """The sequence number of the first row."""
        return len(columns) + 2 + (not self._deprecate_eof) & 0xFF

    def encoder_of(self, columns: Sequence[ResultColumn]) -> EncoderFactory:
        codec = codec_of(self.charset)
        kinds = tuple((x.type_code, x.flags, x.length_bytes, x.decimals) for x in columns)
        first = self._first(columns)
        return lambda positions: _make_encoder(tuple(zip(positions, kinds, strict=True)), codec, first, self._binary)

    def finish(self, shortcut: Shortcut) -> Reply:
        announcement, _ = self.encode_header(shortcut.columns)
        return Reply(shortcut, announcement, self._first(shortcut.columns), deprecate_eof=self._deprecate_eof)


#: Of each value: its position in the row, and its column's type code, flags, length and decimals.
_Kinds = tuple[tuple[int, tuple[int, int, int, int]], ...]


def _column(kind: tuple[int, int, int, int]) -> ResultColumn:
    type_code, flags, length_bytes, decimals = kind
    return ResultColumn("", type_code, 0, length_bytes, flags, decimals)


@bounded_cache(calls=4096, items=100_000)
def _make_encoder(kinds: _Kinds, codec: str, first: int, is_binary: bool) -> RowEncoder:
    protocol = binary_encoding if is_binary else text_encoding
    columns = [(at, _column(kind)) for at, kind in kinds]
    parts = [(at, protocol.choose_native_format(c, codec), protocol.column_encoder(c, codec)) for at, c in columns]
    return RowEncoder(parts, is_binary, first)


#: What stands for an answer that is written when its commit is durable.
PENDING: Final = b""


@lru_cache(1024)
def _ok(status: int, affected_rows: int, info: str) -> bytes:
    return frame(server_packets.ok(status, affected_rows=affected_rows, info=info.encode()), 1)


class Replies:
    """One session's answers at once. Each method gives the packets of the answer, None for the long way: nothing has
    happened then; :data:`PENDING` when the answer is written later, and the connection is busy until then.
    :meth:`forget` must be called whenever a command takes the long way."""

    __slots__ = (
        "_binary", "_client", "_deferred", "_handler", "_recorder", "_sampled", "_settings_flags", "_state_told",
        "_status", "_text", "_times",
    )  # fmt: skip

    def __init__(self, handler: ResponseWriter) -> None:
        self._handler = handler
        self._status = handler.server.services.status
        self._times = handler.server.services.times
        #: The status variable of the action under way, and when it began, if it is timed.
        self._sampled = ("", 0.0)
        self._recorder = handler.server.services.statements
        self._client = identify_client(handler.ctx)
        #: The arguments for the record of the statement whose commit is pending.
        self._deferred: tuple[FastPathFacts, str, Sequence[Value] | None, float] | None = None
        self._text: Shortcuts | None = None
        self._binary: Shortcuts | None = None
        self._settings_flags = 0
        self._state_told = False

    def forget(self) -> None:
        """A command may have changed the session's settings."""
        self._text = self._binary = None
        self._state_told = False

    def to_text(self, sql: str, found: Cut) -> bytes | None:
        """The answer to a text (COM_QUERY), of which `found` was cut."""
        table = self.get_text_table()
        if table is None:
            return None
        ctx = self._handler.ctx
        reply = table.of_text(ctx, found.key)
        if reply is None or (found.has_unusual_spelling and isinstance(reply, Reply) and reply.shortcut.headings):
            return None  # a heading may show how a literal is written
        return self._answer(table, reply, found.literals, sql, None)

    def to_execution(self, statement: Statement, payload: bytes) -> bytes | None:
        """The answer to COM_STMT_EXECUTE."""
        table, source = self._binary_table(), statement.prepared.source
        if table is None:
            return None
        short = statement.fast_path
        if short is None or short.table is not table:
            # Another session may have executed the same text.
            types = types_of(payload, statement.param_count, statement.types)
            short = None if types is None else table.executions.get((source, types))
            if short is None:
                return None
            statement.fast_path, statement.types = short, short.types
        if len(payload) > LONGEST_CHARS:
            self._recorder.flush()  # so that a batch of records doesn't keep many large values alive
        params = short.params(payload)
        return None if params is None else self._answer(table, short.reply, short.merge(params), statement.sql, params)

    def learn(self, statement: Statement, params: Sequence[Value]) -> None:
        """A prepared statement has been executed the long way: next time it may be shorter."""
        handler = self._handler
        if handler.password_expired or (statement.param_count and statement.types is None):
            return
        table, short = self._table(binary=True), statement.fast_path
        source = statement.prepared.source
        if table is None or source.database != handler.ctx.database:  # the table's plans are for another database
            statement.fast_path = None
        elif short is None or not short.is_for(table, statement.types or ()):
            statement.fast_path = short = ShortExecution.of(
                table, handler.ctx, statement.prepared, statement.types or (), params
            )
            if short is not None and len(statement.sql) <= LONGEST_CHARS:
                table.keep(table.executions, (source, short.packed_types), short, len(statement.sql))

    def text_of(self, sql: str) -> PreparedText | None:
        """What a session like this one has prepared."""
        table = self._binary_table()
        return None if table is None else table.texts.get(sql)

    def learn_text(self, text: PreparedText) -> None:
        """A text has been prepared the long way."""
        if text.prepared.shared and len(text.prepared.sql) <= LONGEST_CHARS:
            table = self._binary_table()
            if table is not None:
                table.keep(table.texts, text.prepared.sql, text, len(text.prepared.sql))

    def get_text_table(self) -> Shortcuts | None:
        """Return the fast paths for the text protocol, or None if the session's state allows none."""
        if self._text is None or not self._text.hold():
            self._text = self._table(binary=False)
        return self._text

    def _binary_table(self) -> Shortcuts | None:
        table = self._binary
        if table is None or not table.hold():
            table = self._binary = self._table(binary=True)
        return table

    def _table(self, *, binary: bool) -> Shortcuts | None:
        handler = self._handler
        ctx = handler.ctx
        if handler.password_expired or codec_of(ctx.variables.get("character_set_client")) != "utf-8":
            return None
        if handler.tracker is not None and tracks_every_statement(ctx):
            return None
        self._client = identify_client(ctx)
        encoding = WireEncoding.of(handler.results_collation(), handler.deprecate_eof, binary)
        return handler.executor.shortcuts(ctx, encoding)

    def _answer(
        self, table: Shortcuts, reply: Reply | Action, params: Sequence[Value], sql: str, bound: Sequence[Value] | None
    ) -> bytes | None:
        """Run a statement. `params` are all its literals, and `bound` its parameters' values if it is prepared."""
        ctx = self._handler.ctx
        began_s = perf_counter()
        if isinstance(reply, Action):
            return self._act(reply, params, sql, bound, began_s)
        rows = reply.shortcut.run(ctx, params)
        if rows is None:
            return None
        status = settings_flags(ctx)
        if ctx.transaction is not None:
            status |= transaction_flags(ctx.transaction)
        if reply.shortcut.headings:
            reply = reply.under(params, table.encoding)  # type: ignore[arg-type]  # it is the one that made the reply
        data = reply.answer(rows, status)
        if data is not None:
            shortcut = reply.shortcut
            fast_path.done(shortcut, ctx, self._status)
            if self._times.sample():
                self._times.record_sample(shortcut.counter, began_s)
            latency_s = perf_counter() - began_s
            self._recorder.record_fast(
                ctx, (self._client, shortcut.facts, sql, bound, began_s, latency_s, len(rows), 0, 0)
            )
        return data

    def _act(
        self,
        action: Action,
        params: Sequence[Value],
        sql: str,
        bound: Sequence[Value] | None,
        began_s: float,
    ) -> bytes | None:
        handler = self._handler
        ctx = handler.ctx
        done = action.run(ctx, params, self._ended)
        if done is None:
            return None
        fast_path.begun(action, ctx, self._status)
        self._settings_flags = settings_flags(ctx)
        if action.changes_session:
            self.forget()
            self._settings_flags = handler.executor.status_flags(ctx)
        if done is not LATER:
            if self._times.sample():
                self._times.record_sample(action.counter, began_s)
            latency_s, affected = perf_counter() - began_s, done.affected_rows
            self._recorder.record_fast(
                ctx, (self._client, action.facts, sql, bound, began_s, latency_s, 0, affected, 0)
            )
            ctx.row_count = done.affected_rows
            return self._of_ok(done)
        self._sampled = (action.counter, began_s if self._times.sample() else 0.0)
        self._deferred = (action.facts, sql, bound, began_s)
        ctx.command, ctx.state, ctx.info = "Query", "executing", sql
        ctx.command_started_s = time.time()
        handler.connection.defer_response()
        return PENDING

    def _ended(self, ok: Ok, error: Exception | None) -> None:
        """A commit is durable, or has failed."""
        handler = self._handler
        if self._sampled[1]:
            self._times.record_sample(*self._sampled)
        fast_path.ended(handler.ctx, ok, error)
        assert self._deferred is not None
        (facts, sql, bound, began_s), self._deferred = self._deferred, None
        affected, errno = ok.affected_rows, 0
        if error is not None:
            affected, errno = 0, error.errno if isinstance(error, MySQLError) else 1815
        latency_s = perf_counter() - began_s
        self._recorder.record_fast(
            handler.ctx, (self._client, facts, sql, bound, began_s, latency_s, 0, affected, errno)
        )
        handler.connection.send_deferred(self._of_ok(ok) if error is None else error)

    def _of_ok(self, ok: Ok) -> bytes:
        handler = self._handler
        status, transaction = self._settings_flags, handler.ctx.transaction
        if transaction is not None:
            status |= transaction_flags(transaction)
        state = b""
        if not self._state_told:
            # What may change it takes the long way: see :meth:`forget`.
            self._state_told = True
            if handler.tracker is not None:
                state = handler.tracker.changes()
        if not state and not ok.insert_id:
            return _ok(status, ok.affected_rows, ok.info)
        payload = server_packets.ok(
            status, affected_rows=ok.affected_rows, insert_id=ok.insert_id, info=ok.info.encode(), state=state
        )
        return frame(payload, 1)
