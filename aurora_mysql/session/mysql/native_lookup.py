"""Finds or compiles the statement with which the core can run a command: for its exact text, or else folded."""

from __future__ import annotations

import struct
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Protocol

from aurora_mysql.core import _native
from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.protocol.binary_encoding import read_parameters
from aurora_mysql.session.mysql.protocol.wire import Reader
from aurora_mysql.session.mysql.shape_recorder import Sighting
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.caches.text_cache import Key, KnownStatement
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import RunningStatement
from aurora_mysql.sql.native.folded_statements import ClientCommand
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.parse.bound_values import convert_numbers, list_value_kinds
from aurora_mysql.sql.parse.text_patterns import MAX_CACHED_CHARS, Cut
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, has_invalid_bytes
from aurora_mysql.sql.result import Value

#: The positions of the flags and of the parameters in COM_STMT_EXECUTE.
FLAGS_OFFSET, PARAMETERS_OFFSET = 5, 10
#: With more parameters, the folded statement is looked for first, because that creates no object for each.
MANY_PARAMETERS = 100
#: These reasons say only that a command has no entry in the text cache.
_UNCACHED = (PythonReason.NOT_CACHED, PythonReason.TEXT, PythonReason.TOO_LARGE, PythonReason.PARAMETER)


class _Client(Protocol):
    @property
    def ctx(self) -> SessionContext: ...


def _explain_miss(
    ctx: SessionContext, native: NativeStatements, key: Key, values: Sequence[Value], missed: Key
) -> PythonReason | None:
    """Return why the text cache lacked the variant `missed` of `key`, or None if running it has added no entry."""
    if (known := native.find_known(native.refine(ctx, key, values))) is None:
        return None
    has_other_literal = missed is not key and known.found is not None and known.found.pinned_params
    return PythonReason.LITERAL if has_other_literal else PythonReason.WARM_UP


class NativeLookup:
    """Belongs to one session, and remembers what it has found out about the running command."""

    def __init__(self, client: _Client) -> None:
        self._client = client
        #: The later arguments of `_explain_miss`, if the command was looked for in vain.
        self._uncompiled: tuple[NativeStatements, Key, Sequence[Value], Key] | None = None
        #: The cache and the key of the command's statement, if it was found.
        self._found: tuple[NativeStatements, Key] | None = None
        #: Repeats that search, which compiles the statement if it has a plan by then.
        self._search_again: Callable[[], object] | None = None
        #: Why no folded statement serves the command, and what compiles one if that is due.
        self._folded_reason: PythonReason | None = None
        self._compile: Callable[[], Awaitable[PythonReason]] | None = None
        self._sighting: Sighting | None = None

    @property
    def has_exact_entry(self) -> bool:
        """True if the caches had an entry for the exact text of the last command."""
        return self._sighting is not None and self._sighting.is_repeated and self._sighting.folded_sql is None

    def has_missed(self, normalized: Cut) -> bool:
        """Return True if :meth:`find_text` has just found no entry for `normalized` in the text cache."""
        return self._uncompiled is not None and self._uncompiled[1] is normalized.key

    def take_sighting(self) -> Sighting | None:
        """Return the shape of the last command, or None if a folded statement already serves it."""
        sighting = self._sighting
        self._sighting = None
        return sighting

    def find_text(
        self, native: NativeStatements, payload: bytes, sql: str, normalized: Cut | None
    ) -> PythonReason | None:
        """Return why the core has no statement for a COM_QUERY, or None if it has one."""
        self._forget()
        reason: PythonReason | None = PythonReason.TOO_LARGE if len(sql) > MAX_CACHED_CHARS else PythonReason.TEXT
        if normalized is None:
            self._sighting = Sighting(sql)
        else:
            reason = self._find_exact_text(native, sql, normalized)
        return None if reason in _UNCACHED and self._has_folded(native, ClientCommand(payload[1:])) else reason

    def find_prepared(
        self, native: NativeStatements, payload: bytes, statement: Statement, types: tuple[int, ...]
    ) -> _native.PreparedText | PythonReason:
        """Return what serves a COM_STMT_EXECUTE, or why nothing does."""
        self._forget()
        self._sighting = Sighting((statement.sql, types))
        prepared, sql, is_long = statement.prepared, statement.sql, len(types) > MANY_PARAMETERS
        ctx = self._client.ctx
        is_current = prepared.comment_version in ("", ctx.get_engine_version().major)
        may_fold = is_current and prepared.source.sql_mode == ctx.settings.sql_mode_text and not has_invalid_bytes(sql)

        def has_folded() -> bool:
            execution = payload[FLAGS_OFFSET:], struct.pack(f"<{len(types)}H", *types)
            return may_fold and self._has_folded(native, ClientCommand(sql.encode(), execution))

        reason = None if is_long and has_folded() else self._find_exact_prepared(native, payload, prepared, types)
        if reason is not None and (is_long or reason not in _UNCACHED or not has_folded()):
            return reason
        text = native.get_prepared(prepared.make_key(None))
        if may_fold:
            text.allow_folding()
        if is_current:
            native.answer_in_core(prepared, may_fold=may_fold)
        self._forget()
        return text

    async def compile_folded(self) -> None:
        """Compile the running command's folded statement if that is due. This may need a planning thread."""
        compile_statement, self._compile = self._compile, None
        if compile_statement is not None:
            self._folded_reason = await compile_statement()

    def refine_reason(self, running: RunningStatement) -> None:
        """Replace the reason of a command that has ended in Python, if running it has shown a better one."""
        ctx, uncompiled, folded_reason = self._client.ctx, self._uncompiled, self._folded_reason
        is_uncached = ctx.activity.python_reason is PythonReason.NOT_CACHED
        may_be_parameter = is_uncached or ctx.activity.python_reason is PythonReason.JUST_LEFT_CORE
        if may_be_parameter and list_value_kinds(running.params) is None:
            ctx.activity.python_reason = PythonReason.PARAMETER
        elif running.errno and (is_uncached or running.command == "Prepare"):
            ctx.activity.python_reason = PythonReason.ERROR_OR_WARNING
        elif is_uncached and uncompiled is not None and (reason := _explain_miss(ctx, *uncompiled)):
            ctx.activity.python_reason = reason
        elif folded_reason is not None and ctx.activity.python_reason in _UNCACHED:
            ctx.activity.python_reason = folded_reason
        elif self._found is not None and ctx.activity.python_reason is PythonReason.CONSTRAINT:
            native, key = self._found
            native.remove_if_replanned(key)
        self._found = None
        self._compile_early(running)
        self._forget()

    def _forget(self) -> None:
        self._uncompiled = self._folded_reason = self._compile = self._search_again = None

    def _compile_early(self, running: RunningStatement) -> None:
        """Compile the command that has just been planned, if its plan may be evicted before it runs again."""
        if self._uncompiled is None or self._search_again is None or running.errno:
            return
        native = self._uncompiled[0]
        if running.type in PARAMETERIZED_STATEMENTS and native.should_compile_early(self._client.ctx):
            self._search_again()
            self._sighting = None

    def _find_known(self, native: NativeStatements, key: Key) -> KnownStatement | PythonReason:
        known = native.find_known(key)
        self._note_sighting(key, is_repeated=known is not None)
        return known or PythonReason.NOT_CACHED

    def _note_sighting(self, key: Key, *, is_repeated: bool) -> None:
        if self._compile is None:
            self._sighting = Sighting(key, is_repeated)

    def _find_exact_text(self, native: NativeStatements, sql: str, normalized: Cut) -> PythonReason | None:
        key = native.refine(self._client.ctx, normalized.key, normalized.literals)
        if (compiled := native.compiled.get(key)) is None:
            if isinstance(known := self._find_known(native, key), PythonReason):
                self._uncompiled = native, normalized.key, normalized.literals, key
                self._search_again = partial(self._find_exact_text, native, sql, normalized)
                return known
            compiled = native.compile(self._client.ctx, key, known, sql, normalized.literals)
        elif key is not normalized.key and not isinstance(compiled, PythonReason):
            native.cache.add(sql, compiled)  # the core keeps only the recent variants
        self._note_sighting(key, is_repeated=True)
        self._found = native, key
        return compiled if isinstance(compiled, PythonReason) else None

    def _find_exact_prepared(
        self, native: NativeStatements, payload: bytes, prepared: Prepared, types: tuple[int, ...]
    ) -> PythonReason | None:
        if len(payload) > MAX_CACHED_CHARS or prepared.is_sample:
            return PythonReason.TOO_LARGE
        try:
            values: Sequence[Value] = ()
            if types:
                values = read_parameters(Reader(payload, PARAMETERS_OFFSET), len(types), types, {}, "utf-8")[0]
        except MySQLError:
            return PythonReason.ERROR_OR_WARNING  # Python reports the error
        values = convert_numbers(values, prepared.numeric_placeholders)
        if (kinds := list_value_kinds(values)) is None:
            return PythonReason.PARAMETER
        text_key = prepared.make_key(kinds)
        key = native.refine(self._client.ctx, text_key, prepared.values(values))
        self._note_sighting(key, is_repeated=True)
        if (compiled := native.compiled.get(key)) is None:
            if isinstance(known := self._find_known(native, key), PythonReason):
                self._uncompiled = native, text_key, prepared.values(values), key
                self._search_again = partial(self._find_exact_prepared, native, payload, prepared, types)
                return known
            compiled = native.compile(self._client.ctx, key, known, prepared, values)
        if isinstance(compiled, PythonReason):
            return compiled
        native.get_prepared(key).add(compiled)  # the core keeps only the recent variants
        self._found = native, key
        return None

    def _has_folded(self, native: NativeStatements, command: ClientCommand) -> bool:
        ctx = self._client.ctx
        folded = command.fold(native.cache) if ctx.settings.backslash_escapes or b"\\" not in command.sql else None
        if folded is not None and not folded.is_compiled:
            self._folded_reason = native.folded.find_obstacle(command, folded)
            self._compile = None if self._folded_reason else partial(native.folded.compile, ctx, command, folded)
            if self._compile is not None:
                self._sighting = Sighting((folded.key, repr(folded.literals)), True, folded.sample)
        elif folded is not None:
            self._sighting = None
        return folded is not None and folded.is_compiled
