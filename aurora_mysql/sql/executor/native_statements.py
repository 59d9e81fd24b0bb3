"""Compiles frequently repeated statements for the native core."""

from __future__ import annotations

import logging
from collections.abc import Hashable, Sequence
from functools import partial
from typing import Any, NamedTuple

from aurora_mysql.core import _native
from aurora_mysql.core.types import Template
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.fallback_reasons import NATIVE_TYPES, NotNativeError, PythonReason, require
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.quarantine import encode_text
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statistics.native_statistics import StatementTag
from aurora_mysql.sql.executor.caches.cache_budget import ENTRY_BYTES
from aurora_mysql.sql.executor.caches.requirements import Requirements
from aurora_mysql.sql.executor.caches.text_cache import Key, KnownStatement, KnownStatements, Selector
from aurora_mysql.sql.executor.command_columns import describe_columns, require_spelling
from aurora_mysql.sql.executor.command_output import ResultFormat
from aurora_mysql.sql.executor.commands import CALL_CONSTANTS, build_call, build_command, require_native_hints
from aurora_mysql.sql.executor.folded_statements import FoldedStatements
from aurora_mysql.sql.executor.hints import planning_with_hints
from aurora_mysql.sql.executor.planning import Planning
from aurora_mysql.sql.parse.bound_values import bind, list_value_kinds
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.compiled import Link
from aurora_mysql.sql.statements.transactions.statements import (
    SAVEPOINT_KEYWORDS,
    classify_native,
    parse_savepoint_name,
)

log = logging.getLogger(__name__)

_PLAN_BYTES_PER_CHAR = 40
#: The memory of a prepared statement's description, apart from its text.
_PREPARED_BYTES = 6000
_PLACEHOLDER_BYTES = 150
#: Stands for a value that each command supplies.
_GIVEN = object()


class _SizedKey(Key):
    """The key of a text cache entry, followed by the sizes of the literals that only its command depends on."""


def _get_entry_key(key: Key) -> Key:
    return key[:-1] if isinstance(key, _SizedKey) else key


class Preparation(NamedTuple):
    """The core's answer to a COM_STMT_PREPARE. If it `may_fold`, folded statements may serve the executions."""

    prepared: Prepared
    response: bytes
    may_fold: bool


class NativeStatements:
    """The compiled statements of equivalent sessions, by their keys in the text cache."""

    def __init__(
        self,
        services: InstanceServices,
        planning: Planning,
        text_cache: KnownStatements,
        environment: tuple[Hashable, ...],
        results: ResultFormat,
    ) -> None:
        self._planning, self._text_cache, self._environment, self._results = planning, text_cache, environment, results
        self._services, self._catalog, self._version = services, services.engine.catalog, services.variables.version
        self._values_version = services.engine.irregular_values.version
        self._is_on_writer = services.engine.is_writer
        self.cache = _native.StatementCache()
        self.folded = FoldedStatements(planning, self.cache, results)
        #: A reason marks a statement that the core can't run.
        self.compiled: dict[Key, _native.Statement | PythonReason] = {}
        #: The entries whose plans serve literals of any size, but whose commands don't.
        self._selectors: dict[Key, Selector] = {}
        #: The session layer's descriptions of the statements that such sessions have prepared, by their texts.
        self.prepared_texts: dict[str, Any] = {}
        #: The prepared texts that the core keeps.
        self._opened: set[str] = set()
        #: The texts whose COM_STMT_PREPARE the core answers.
        self.preparations: dict[str, Preparation] = {}
        #: The requirements of each compiled statement, and its text unless it is prepared.
        self._sources: dict[Key, tuple[Requirements, str | None]] = {}

    @property
    def is_current(self) -> bool:
        """False after any change that may concern a statement. A new cache then inherits the others."""
        engine = self._services.engine
        return (
            engine.catalog is self._catalog
            and self._services.variables.version == self._version
            and engine.irregular_values.version == self._values_version
            and engine.is_writer == self._is_on_writer
        )

    @property
    def is_empty(self) -> bool:
        return not (self.compiled or self.prepared_texts or self.folded.variants)

    def add_preparation(self, preparation: Preparation) -> None:
        prepared = preparation.prepared
        text = self.get_prepared(prepared.make_key(None))
        if preparation.may_fold:
            text.allow_folding()
        self.preparations[prepared.sql] = preparation
        self.cache.add_preparation(prepared.sql, text, prepared.param_count, preparation.response, prepared)

    def add_prepared_text(self, sql: str, text: object) -> None:
        self._planning.memory.add(_PREPARED_BYTES + len(sql) + _PLACEHOLDER_BYTES * sql.count("?"))
        self.prepared_texts[sql] = text

    def clear(self) -> None:
        self.cache.clear()
        self.compiled.clear()
        self.folded.clear()
        self._opened.clear()
        self._selectors.clear()
        self.prepared_texts.clear()
        self._sources.clear()
        self.preparations.clear()
        self._services.statements.flush()  # uncollected totals keep native plans alive

    def inherit(self, ctx: SessionContext, older: NativeStatements) -> None:
        """Take over the statements and the answers to PREPARE that are still valid for the session."""
        accounts = Dependencies()
        accounts.add_accounts(older._catalog)
        is_valid = partial(
            Requirements.are_met,
            engine=self._services.engine,
            ctx=ctx,
            has_same_accounts=accounts.matches_catalog(self._catalog),
        )
        self._opened |= older._opened  # the budget has counted these
        for key, (requirements, sql) in older._sources.items():
            if is_valid(requirements):
                if (selector := older._selectors.get(_get_entry_key(key))) is not None:
                    self._selectors[_get_entry_key(key)] = selector
                self._keep(key, requirements, sql, older.compiled[key])
        self.folded.inherit(older.folded, is_valid)
        for sql, text in older.prepared_texts.items():
            prepared: Prepared = text.prepared
            if prepared.dependencies is not None and is_valid(Requirements(prepared.dependencies, prepared.needs)):
                self.prepared_texts[sql] = text
                if sql in older.preparations:
                    self.add_preparation(older.preparations[sql])

    def _keep(
        self, key: Key, requirements: Requirements, sql: str | None, statement: _native.Statement | PythonReason
    ) -> None:
        self.compiled[key] = statement
        if isinstance(statement, _native.Statement):
            self._sources[key] = requirements, sql
            if sql is not None:
                self.cache.add(sql, statement)
            else:
                self.get_prepared(key).add(statement)

    def get_prepared(self, key: Key) -> _native.PreparedText:
        """Return the variants of the prepared statement that has this key for some kinds of values."""
        sql, (sql_mode, comment_version, _) = key[:2]
        database = self._environment[0]
        if sql not in self._opened:
            self._planning.memory.add(ENTRY_BYTES + 3 * len(sql))
            self._opened.add(sql)
        context = f"{database}\0{sql_mode}\0{comment_version}\0"
        return self.cache.open_prepared(encode_text(str(sql)), encode_text(context))

    def refine(self, key: Key, values: Sequence[Value]) -> Key:
        """Return the key of the variant for these literals or bound values."""
        if key in self.compiled:
            return key
        return self._add_sizes(self._text_cache.refine(key, self._environment, values), values)

    def _add_sizes(self, key: Key, values: Sequence[Value]) -> Key:
        selector = self._selectors.get(key)
        return key if selector is None else _SizedKey(selector.refine(key, values))

    def find_known(self, key: Key) -> KnownStatement | None:
        """Return the text cache entry of a statement, which can be compiled once it has one."""
        return self._text_cache.get(_get_entry_key(key), self._environment)

    def compile(
        self, ctx: SessionContext, key: Key, known: KnownStatement, source: str | Prepared, values: Sequence[Value]
    ) -> _native.Statement | PythonReason:
        """Compile a text with the literals `values`, or a prepared statement with these parameters."""
        warning_count = len(ctx.warnings)
        statement: _native.Statement | PythonReason
        links: list[Link] = []
        try:
            # A hint doesn't change the sql_mode in which its statement is read.
            parsed = self._planning.split(ctx, source)[0] if isinstance(source, str) else bind(source.statement, values)
            with planning_with_hints(known.hints, self._services.variables, ctx) as has_warnings:
                require(not has_warnings, PythonReason.CLAUSE)
                statement, selector = self._build(ctx, known, parsed, source, values, links)
            if selector is not None and not isinstance(key, _SizedKey):
                self._selectors[key] = selector
                key = self._add_sizes(key, values if isinstance(source, str) else source.values(values))
        except NotNativeError as error:
            statement = error.reason
        except MySQLError:
            statement = PythonReason.ERROR_OR_WARNING  # the executor reports the error
        except Exception:
            log.exception("a statement can't be compiled for the native core, and keeps running in Python")
            statement = PythonReason.ERROR_OR_WARNING
        del ctx.warnings[warning_count:]
        if isinstance(statement, _native.Statement):
            length = len(source if isinstance(source, str) else source.sql)
            self._planning.memory.add(_PLAN_BYTES_PER_CHAR * min(length, LONGEST_CHARS) + 3 * length)
        else:
            self._planning.memory.add(ENTRY_BYTES)
        self._keep(
            key, Requirements.from_plan(known.found, links), source if isinstance(source, str) else None, statement
        )
        return statement

    def _build(
        self,
        ctx: SessionContext,
        known: KnownStatement,
        statement: Statement,
        source: str | Prepared,
        values: Sequence[Value],
        links: list[Link],
    ) -> tuple[_native.Statement, Selector | None]:
        """Return the statement, and a selector if it depends on the sizes of literals although its plan doesn't.

        `links` receives its stored programs.
        """
        sql, cached = source if isinstance(source, str) else source.sql, known.found
        tag, template = StatementTag(known.facts, known.counter, sql, known.warnings), Template()
        if isinstance(source, str):
            params = known.params(values)
            slots, template = known.params([_GIVEN] * len(values)), Template(hex_cells=known.hex_cells)
        else:
            params = known.bind(source.values(values))
            slots = known.bind(source.values([None if value is None else _GIVEN for value in values]))
            kinds, numeric = list_value_kinds(values) or (), list(source.numeric_placeholders)
            template = Template(kinds=kinds, numeric=numeric, has_cells=known.has_cells)
        params = tuple([bytes(value) if isinstance(value, bytes) else value for value in params])
        template = template._replace(params=params, given=[at for at, slot in enumerate(slots) if slot is _GIVEN])
        if known.verb == "CALL" and cached is None:
            unbound = statement if isinstance(source, str) else source.statement
            call = build_call(unbound, self._services, ctx, params, is_binary=not isinstance(source, str))
            links += call.links
            template = template._replace(params=(*params, *CALL_CONSTANTS.values()), pinned=list(call.pinned))
            return _native.Statement(call.native, tag, template, None, 0), None
        if cached is None or known.verb == "SET":
            if (name := classify_native(statement)) is None:
                raise NotNativeError(PythonReason.STATEMENT_TYPE)
            if name in SAVEPOINT_KEYWORDS:
                template = template._replace(params=(parse_savepoint_name(statement),))
            return _native.Statement(name, tag, template, None, 0), None
        require(known.verb in NATIVE_TYPES or cached.plan.columns is not None, PythonReason.STATEMENT_TYPE)
        require_native_hints(statement, cached.plan)
        self._planning.check_privileges(ctx, cached)
        charset, is_binary = self._results.charset, not isinstance(source, str)
        plan, pinned, sized, links[:] = build_command(
            cached.plan, ctx, params, charset, len(known.warnings), is_binary=is_binary
        )
        template = template._replace(pinned=[*pinned | cached.pinned_params], sized=[*sized | cached.sized_params])
        columns = known.columns or cached.plan.columns
        if columns is not None and known.columns is None and cached.headings:
            columns, template = describe_columns(columns, cached.headings, statement, template, len(params))
            require_spelling(cached.spelling, statement, sql, template)
        own_sized = sorted(set(template.sized).difference(cached.sized_params, template.pinned))
        selector = Selector([], own_sized, known.nulls, known.has_cells, template.same_length)
        header = None if columns is None else self._results.encode_header(columns)
        return _native.Statement(plan, tag, template, header, len(known.warnings)), (
            selector if own_sized or template.same_length else None
        )
