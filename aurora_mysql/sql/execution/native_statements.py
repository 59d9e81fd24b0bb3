"""Compiles frequently repeated statements for the native core."""

from __future__ import annotations

import logging
from collections.abc import Hashable, Sequence
from typing import Any, Protocol

from aurora_mysql.core import _native
from aurora_mysql.core.types import Template
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.native_statistics import StatementTag
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.execution.cache_budget import ENTRY_BYTES, CachedPlan
from aurora_mysql.sql.execution.dispatch import plan_for_core
from aurora_mysql.sql.execution.planning import TOKEN_THRESHOLD, Planning
from aurora_mysql.sql.execution.text_cache import Key, KnownStatement, KnownStatements
from aurora_mysql.sql.native.output import describe_output
from aurora_mysql.sql.native.planner import make_command
from aurora_mysql.sql.native.refusal import NotNativeError, require
from aurora_mysql.sql.query.row_query import RowQuery
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.rows.program import RowProgram
from aurora_mysql.sql.syntax.bound_values import bind, list_value_kinds
from aurora_mysql.sql.syntax.column_names import format_literals, list_used_params, name_columns
from aurora_mysql.sql.syntax.fingerprint import parameterize
from aurora_mysql.sql.syntax.statement import Statement
from aurora_mysql.sql.syntax.text_patterns import same_values
from aurora_mysql.sql.transactions.statements import classify_native

log = logging.getLogger(__name__)

#: A write or a locking read is planned for the core at this execution. That costs about as much as these executions.
COMPILE_AFTER = 8
#: Compiling blocks the event loop, but is several times faster than planning for DuckDB.
_MAX_TOKENS = 2 * TOKEN_THRESHOLD
_PLAN_BYTES_PER_CHAR = 40
_PLANNED_TYPES = ("SELECT", "INSERT", "UPDATE", "DELETE")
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
        self.cache = _native.StatementCache()
        #: A reason marks a statement that the core can't run.
        self.compiled: dict[Key, _native.Statement | PythonReason] = {}
        self._executions: dict[Key, int] = {}
        self._prepared: dict[tuple[str, str], _native.PreparedText] = {}
        #: The texts whose COM_STMT_PREPARE the core answers.
        self.preparations: set[str] = set()
        #: The text cache entry of each compiled statement, and its text unless it is prepared.
        self._sources: dict[Key, tuple[KnownStatement, str | None]] = {}

    def clear(self) -> None:
        self.cache.clear()
        self.compiled.clear()
        self._executions.clear()
        self._sources.clear()
        self._prepared.clear()
        self.preparations.clear()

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
        self, key: Key, known: KnownStatement, sql: str | None, statement: _native.Statement | PythonReason
    ) -> None:
        self.compiled[key] = statement
        if isinstance(statement, _native.Statement):
            self._sources[key] = known, sql
            if sql is not None:
                self.cache.add(sql, statement)
            else:
                self.get_prepared(key).add(statement)

    def get_prepared(self, key: Key) -> _native.PreparedText:
        """Return the variants of the prepared statement that has this key for some kinds of values."""
        sql, (sql_mode, _) = key[:2]
        if (text := self._prepared.get((sql, sql_mode))) is None:
            text = self._prepared[sql, sql_mode] = _native.PreparedText()
        return text

    def refine(self, key: Key, values: Sequence[Value]) -> Key:
        """Return the key of the variant for these literals or bound values."""
        return key if key in self.compiled else self._text_cache.refine(key, self._environment, values)

    def is_cached(self, key: Key) -> bool:
        """Return True if a statement is in the text cache, so that further executions lead to compiling it."""
        return self._text_cache.get(key, self._environment) is not None

    def count_execution(self, key: Key, text_chars: int) -> KnownStatement | PythonReason:
        """Count an execution of an uncompiled statement. Return its text cache entry if it is time to compile it."""
        known = self._text_cache.get(key, self._environment)
        if known is None:
            return PythonReason.NOT_CACHED
        if _find_program(known.found) is not None or known.verb not in _PLANNED_TYPES:
            return known
        if key not in self._executions:
            self._planning.memory.add(ENTRY_BYTES + text_chars)
        count = self._executions[key] = self._executions.get(key, 0) + 1
        return known if count >= COMPILE_AFTER else PythonReason.WARM_UP

    def compile(
        self, ctx: SessionContext, key: Key, known: KnownStatement, source: str | Prepared, values: Sequence[Value]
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
        else:
            self._planning.memory.add(ENTRY_BYTES)
        self._keep(key, known, source if isinstance(source, str) else None, statement)
        return statement

    def _build(
        self, ctx: SessionContext, known: KnownStatement, source: str | Prepared, values: Sequence[Value]
    ) -> _native.Statement:
        sql, cached = source if isinstance(source, str) else source.sql, known.found
        tag, template = StatementTag(known.facts, known.counter, sql, known.warnings), Template()
        if isinstance(source, str):
            statement, params = self._planning.split(ctx, source)[0], known.params(values)
            slots = known.params([_GIVEN] * len(values))
        else:
            statement, params = bind(source.statement, values), known.bind(source.values(values))
            slots = known.bind(source.values([None if value is None else _GIVEN for value in values]))
            kinds, numeric = list_value_kinds(values) or (), list(source.numeric_placeholders)
            template = Template(kinds=kinds, numeric=numeric, has_cells=known.has_cells)
        params = tuple([bytes(value) if isinstance(value, bytes) else value for value in params])
        template = template._replace(params=params, given=[at for at, slot in enumerate(slots) if slot is _GIVEN])
        if cached is None or known.verb == "SET":
            if (name := classify_native(statement)) is None:
                raise NotNativeError(PythonReason.STATEMENT_TYPE)
            return _native.Statement(name, tag, template, None, 0)
        # The core's message after an UPDATE, or an INSERT of several rows, counts no warnings.
        is_upsert = known.verb == "INSERT" and "DUPLICATE" in map(str.upper, statement.tokens)
        require(not known.warnings or is_upsert or cached.plan.columns is not None, PythonReason.ERROR_OR_WARNING)
        plan, pinned, sized = self._plan(ctx, statement, cached, params, is_binary=not isinstance(source, str))
        columns, names_columns = known.columns or cached.plan.columns, False
        if columns is not None and known.columns is None and cached.headings:
            pinned, names_columns = pinned.union(list_used_params(cached.headings, columns)), True
            columns = name_columns(columns, cached.headings, params, format_literals(params))
        template = template._replace(pinned=list(pinned), sized=list(sized), names_columns=names_columns)
        header = None if columns is None else self._results.encode_header(columns)
        return _native.Statement(plan, tag, template, header, len(known.warnings))

    def _plan(
        self, ctx: SessionContext, statement: Statement, cached: CachedPlan, params: Sequence[Value], *, is_binary: bool
    ) -> tuple[_native.Plan, frozenset[int], frozenset[int]]:
        """Return the native plan, and the positions of the parameters whose values and sizes it depends on."""
        max_char_bytes = {"utf8mb4": 4, "utf8mb3": 3}.get(self._results.charset)
        if max_char_bytes is None:
            raise NotNativeError(PythonReason.SESSION_STATE)
        require(not statement.hints, PythonReason.CLAUSE)
        self._planning.check_privileges(ctx, cached)
        if (program := _find_program(cached)) is not None:
            action = describe_output(cached.plan.columns or [], is_binary=is_binary)
            return (
                make_command(program, action, params, ctx.settings, max_char_bytes),
                cached.pinned_params,
                cached.sized_params,
            )
        require(statement.type in _PLANNED_TYPES, PythonReason.STATEMENT_TYPE)
        require(len(statement.tokens) <= _MAX_TOKENS, PythonReason.TOO_LARGE)
        shape = parameterize(statement)
        found = [bytes(value) if isinstance(value, bytes) else value for value in shape.params]
        require(not shape.rewrites_literals and same_values(found, params), PythonReason.NOT_CACHED)
        plan_ctx = self._planning.context(ctx, statement.text, params)
        with plan_ctx.planning():
            plan = plan_for_core(shape, plan_ctx, cached.plan, is_binary=is_binary, max_char_bytes=max_char_bytes)
        # The columns of a locking read come from the plan in Python.
        pinned, sized = (cached.pinned_params, cached.sized_params) if cached.plan.columns else (frozenset[int](),) * 2
        return plan, pinned.union(plan_ctx.pinned_params), sized.union(plan_ctx.sized_params)


def _find_program(cached: CachedPlan | None) -> RowProgram | None:
    """Return the program of a plain query, which the core runs as it is."""
    plan = None if cached is None else cached.plan
    return plan.program if isinstance(plan, RowQuery) and plan.lock is None else None
