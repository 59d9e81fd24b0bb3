"""Compiles frequently repeated statements for the native core."""

from __future__ import annotations

import logging
from collections.abc import Hashable, Sequence
from typing import Any, Protocol

from aurora_mysql.core import _native
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.native_statistics import StatementTag
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.execution.cache_budget import ENTRY_BYTES, CachedPlan
from aurora_mysql.sql.execution.dispatch import plan_for_core
from aurora_mysql.sql.execution.planning import TOKEN_THRESHOLD, Planning
from aurora_mysql.sql.execution.text_cache import KnownStatement, KnownStatements
from aurora_mysql.sql.native.operands import NotNativeError, require
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.syntax.column_names import format_literals, list_used_params, name_columns
from aurora_mysql.sql.syntax.fingerprint import parameterize
from aurora_mysql.sql.syntax.statement import SHORT_DECIMAL_DIGITS, Statement, bind
from aurora_mysql.sql.syntax.text_patterns import same_values
from aurora_mysql.sql.transactions.statements import classify_simple

log = logging.getLogger(__name__)

#: A statement in the text cache is compiled at this execution. Compiling costs about as much as these executions.
COMPILE_AFTER = 8
#: Compiling blocks the event loop, but is several times faster than planning for DuckDB.
_MAX_TOKENS = 2 * TOKEN_THRESHOLD
_PLAN_BYTES_PER_CHAR = 40
#: Stands for a value that each command supplies.
_GIVEN: Any = object()


class ResultFormat(Protocol):
    """Describes the results that a kind of session receives."""

    @property
    def charset(self) -> str: ...

    def encode_header(self, columns: Sequence[ResultColumn]) -> tuple[bytes, int]: ...


class NativeStatements:
    """The compiled statements of equivalent sessions, by their keys in the text cache."""

    def __init__(
        self, planning: Planning, text_cache: KnownStatements, environment: Hashable, results: ResultFormat
    ) -> None:
        self._planning, self._text_cache, self._environment, self._results = planning, text_cache, environment, results
        self.cache = _native.StatementCache(SHORT_DECIMAL_DIGITS)
        #: A reason marks a statement that the core can't run.
        self.compiled: dict[Hashable, _native.Statement | PythonReason] = {}
        self._executions: dict[Hashable, int] = {}
        #: The text cache entry of each compiled statement, and its text unless it is prepared.
        self._sources: dict[Hashable, tuple[KnownStatement, str | None]] = {}

    def clear(self) -> None:
        self.cache.clear()
        self.compiled.clear()
        self._executions.clear()
        self._sources.clear()

    def inherit(self, ctx: SessionContext, older: NativeStatements) -> None:
        """Take over an older catalog's statements whose plans are still cached, and that the session may still run."""
        for key, (known, sql) in older._sources.items():
            if self._text_cache.get(key, self._environment) is known and self._is_allowed(ctx, known):
                self._keep(key, known, sql, older.compiled[key])

    def _is_allowed(self, ctx: SessionContext, known: KnownStatement) -> bool:
        try:
            check_required(self._planning.catalog, ctx, () if known.found is None else known.found.needs)
        except MySQLError:
            return False  # the general path reports the error
        return True

    def _keep(
        self, key: Hashable, known: KnownStatement, sql: str | None, statement: _native.Statement | PythonReason
    ) -> None:
        self.compiled[key] = statement
        if isinstance(statement, _native.Statement):
            self._sources[key] = known, sql
            if sql is not None:
                self.cache.add(sql, statement)

    def is_cached(self, key: Hashable) -> bool:
        """Return True if a statement is in the text cache, so that further executions lead to compiling it."""
        return self._text_cache.get(key, self._environment) is not None

    def count_execution(self, key: Hashable, text_chars: int) -> KnownStatement | PythonReason:
        """Count an execution of an uncompiled statement. Return its text cache entry if it is time to compile it."""
        known = self._text_cache.get(key, self._environment)
        if known is None:
            return PythonReason.NOT_CACHED
        if key not in self._executions:
            self._planning.memory.add(ENTRY_BYTES + text_chars)
        count = self._executions[key] = self._executions.get(key, 0) + 1
        return known if count >= COMPILE_AFTER else PythonReason.WARM_UP

    def compile(
        self, ctx: SessionContext, key: Hashable, known: KnownStatement, source: str | Prepared, values: Sequence[Value]
    ) -> _native.Statement | PythonReason:
        """Compile a text with the literals `values`, or a prepared statement with these parameters."""
        warning_count = len(ctx.warnings)
        statement: _native.Statement | PythonReason
        try:
            statement = self._build(ctx, known, source, values)
        except NotNativeError as error:
            statement = error.reason
        except MySQLError:
            statement = PythonReason.ERROR_OR_WARNING  # the general path reports the error
        except Exception:
            log.exception("a statement can't be compiled for the native core, and keeps running in Python")
            statement = PythonReason.ERROR_OR_WARNING
        del ctx.warnings[warning_count:]
        if isinstance(statement, _native.Statement):
            self._planning.memory.add(_PLAN_BYTES_PER_CHAR * len(source if isinstance(source, str) else source.sql))
        self._keep(key, known, source if isinstance(source, str) else None, statement)
        return statement

    def _build(
        self, ctx: SessionContext, known: KnownStatement, source: str | Prepared, values: Sequence[Value]
    ) -> _native.Statement:
        require(not known.warnings, PythonReason.ERROR_OR_WARNING)
        sql = source if isinstance(source, str) else source.sql
        tag, cached = StatementTag(known.facts, known.counter, sql), known.found
        if cached is None:
            verb = None if known.statement is None else classify_simple(known.statement)
            if verb is None:
                raise NotNativeError(PythonReason.STATEMENT_TYPE)
            return _native.Statement(verb, tag, (), (), (), None)
        slots: Sequence[Value] = [_GIVEN] * len(values)
        if isinstance(source, str):
            statement = self._planning.split(ctx, source)[0]
        else:
            statement, slots, values = bind(source.statement, values), source.values(slots), source.values(values)
        params = known.params(values)
        plan, pinned = self._plan(ctx, statement, cached, params, is_binary=not isinstance(source, str))
        require(not (cached.headings and "\\" in sql), PythonReason.TEXT)
        columns = known.columns or cached.plan.columns
        if columns is not None and known.columns is None and cached.headings:
            pinned.update(list_used_params(cached.headings, columns))
            columns = name_columns(columns, cached.headings, params, format_literals(params))
        given = [position for position, slot in enumerate(known.params(slots)) if slot is _GIVEN]
        header = None if columns is None else self._results.encode_header(columns)
        return _native.Statement(plan, tag, tuple(params), given, list(pinned), header)

    def _plan(
        self, ctx: SessionContext, statement: Statement, cached: CachedPlan, params: Sequence[Value], *, is_binary: bool
    ) -> tuple[_native.Plan, set[int]]:
        """Return the native plan, and the positions of the parameters whose values it depends on."""
        max_char_bytes = {"utf8mb4": 4, "utf8mb3": 3}.get(self._results.charset)
        if max_char_bytes is None:
            raise NotNativeError(PythonReason.SESSION_STATE)
        require(statement.type in ("SELECT", "INSERT", "UPDATE", "DELETE"), PythonReason.STATEMENT_TYPE)
        require(not statement.hints, PythonReason.CLAUSE)
        require(len(statement.tokens) <= _MAX_TOKENS, PythonReason.TOO_LARGE)
        self._planning.check_privileges(ctx, cached)
        shape = parameterize(statement)
        require(not shape.rewrites_literals and same_values(shape.params, params), PythonReason.NOT_CACHED)
        plan_ctx = self._planning.context(ctx, statement.text, shape.params)
        with plan_ctx.planning():
            plan = plan_for_core(shape, plan_ctx, cached.plan, is_binary=is_binary, max_char_bytes=max_char_bytes)
        return plan, plan_ctx.pinned_params
