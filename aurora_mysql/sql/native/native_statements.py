"""Compiles frequently repeated statements for the native core."""

from __future__ import annotations

import logging
import sys
import weakref
from collections.abc import Hashable, Sequence
from functools import partial
from typing import Any
from weakref import WeakValueDictionary

from aurora_mysql.core import _native
from aurora_mysql.core.types import Template
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.cache_budget import ENTRY_BYTES
from aurora_mysql.sql.caches.native_entries import CompiledEntry, PreparedAnswer, PreparedEntry, Requirements
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.caches.text_cache import Environment, Key, KnownStatement, KnownStatements, Selector
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.execution_hints import planning_with_hints
from aurora_mysql.sql.context.fallback_reasons import NATIVE_TYPES, NotNativeError, PythonReason, require
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.quarantine import encode_text
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statistics.native_statistics import StatementTag
from aurora_mysql.sql.native.command_output import ResultFormat, describe_columns, require_spelling
from aurora_mysql.sql.native.commands import (
    CALL_CONSTANTS,
    build_call,
    build_command,
    get_sent_columns,
    list_set_targets,
    require_native_hints,
)
from aurora_mysql.sql.native.folded_statements import FoldedStatements
from aurora_mysql.sql.parse.bound_values import bind, list_value_kinds
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.statement_plans import Planning
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.compiled import Link
from aurora_mysql.sql.statements.transactions.statements import (
    SAVEPOINT_KEYWORDS,
    classify_native,
    parse_savepoint_name,
)

log = logging.getLogger(__name__)

#: Stands for a value that each command supplies.
_GIVEN = object()


class _SizedKey(Key):
    """The key of a text cache entry, followed by the sizes of the literals that only its command depends on."""


def _get_entry_key(key: Key) -> Key:
    return key[:-1] if isinstance(key, _SizedKey) else key


class NativeStatements:
    """The compiled statements of equivalent sessions, by their keys in the text cache."""

    #: The memory of this object without its entries.
    size_bytes = 4000

    def __init__(
        self,
        services: InstanceServices,
        planning: Planning,
        text_cache: KnownStatements,
        environment: Environment,
        results: ResultFormat,
    ) -> None:
        self._planning, self._text_cache, self._environment, self._results = planning, text_cache, environment, results
        self._services = services
        self._version = services.variables.version
        # Each idle cache would otherwise keep another outdated catalog in memory.
        self._catalog = weakref.ref(services.engine.catalog)
        self._accounts = Dependencies()
        self._accounts.add_accounts(services.engine.catalog)
        self._values_version = services.engine.irregular_values.version
        self._is_on_writer = services.engine.is_writer
        self.cache = _native.StatementCache(environment.settings.ansi_quotes)
        self.folded = FoldedStatements(planning, self.cache, results, self)
        #: A reason marks a statement that the core can't run.
        self.compiled: dict[Key, _native.Statement | PythonReason] = {}
        #: The entries whose plans serve literals of any size, but whose commands don't.
        self._selectors: weakref.WeakValueDictionary[Key, Selector] = weakref.WeakValueDictionary()
        self._entries: dict[Key, CompiledEntry] = {}
        #: The statements that such sessions have prepared, by their texts.
        self._prepared: dict[str, PreparedEntry] = {}

    @property
    def is_current(self) -> bool:
        """False after any change that may concern a statement. A new cache then inherits the others."""
        engine = self._services.engine
        return (
            engine.catalog is self._catalog()
            and self._services.variables.version == self._version
            and engine.irregular_values.version == self._values_version
            and engine.is_writer == self._is_on_writer
        )

    def find_answer(self, sql: str) -> Any:
        """Return what :meth:`add_answer` has stored for a text, or None."""
        if (entry := self._prepared.get(sql)) is None:
            return None
        entry.is_used = True
        return entry.answer

    def add_answer(self, answer: PreparedAnswer) -> None:
        if answer.prepared.sql not in self._prepared:
            self._keep_answer(PreparedEntry(answer, self._planning.memory.shared))

    def answer_in_core(self, prepared: Prepared, *, may_fold: bool) -> None:
        """Have the core answer the COM_STMT_PREPARE of a statement whose executions it can run."""
        entry = self._prepared.get(prepared.sql)
        if entry is None or entry.cache is self.cache or entry.answer.prepared.source != prepared.source:
            return
        entry.cache = self.cache
        entry.may_fold = may_fold
        shared = entry.answer.prepared
        text = self.get_prepared(shared.make_key(None))
        if may_fold:
            text.allow_folding()
        self.cache.add_preparation(shared.sql, text, shared.param_count, entry.answer.build_response(0, 0), shared)

    def _keep_answer(self, entry: PreparedEntry) -> None:
        entry.owner = self
        entry.remove = self._remove_answer
        self._prepared[entry.answer.prepared.sql] = entry
        if entry.cache is not None:
            self.answer_in_core(entry.answer.prepared, may_fold=entry.may_fold)
        self._planning.memory.add(entry)

    def _remove_answer(self, entry: PreparedEntry) -> None:
        del self._prepared[entry.answer.prepared.sql]
        if entry.cache is not None:
            entry.cache.remove_preparation(entry.answer.prepared.sql)

    def clear(self) -> None:
        for entry in (*self._entries.values(), *self._prepared.values()):
            self._planning.memory.release(entry)
        self.cache.clear()
        self.compiled.clear()
        self.folded.clear()
        self._entries.clear()
        self._prepared.clear()
        self._services.statements.flush()  # uncollected totals keep native plans alive

    def inherit(self, ctx: SessionContext, older: NativeStatements) -> None:
        """Empty `older`, and take over its statements and answers to PREPARE that are still valid for the session."""
        engine = self._services.engine
        has_same_accounts = older._accounts.matches_catalog(engine.catalog)
        is_valid = partial(Requirements.are_met, engine=engine, ctx=ctx, has_same_accounts=has_same_accounts)
        self.folded.inherit(older.folded, is_valid)
        entries = list(older._entries.values())
        answers = list(older._prepared.values())
        older.clear()
        for entry in entries:
            if isinstance(entry.statement, _native.Statement) and is_valid(entry.requirements):
                key = _get_entry_key(entry.key)
                if key is not entry.key and (selector := older._selectors.get(key)) is not None:
                    self._selectors[key] = selector
                self._keep(entry)
        for answer in answers:
            if answer.requirements.dependencies is not None and is_valid(answer.requirements):
                self._keep_answer(answer)

    def _keep(self, entry: CompiledEntry) -> None:
        if (replaced := self._entries.get(entry.key)) is not None:
            self._planning.memory.release(replaced)
            self._remove(replaced)
        entry.owner = self
        entry.remove = self._remove
        self._entries[entry.key] = entry
        self.compiled[entry.key] = entry.statement
        if isinstance(entry.statement, _native.Statement):
            if entry.sql is not None:
                self.cache.add(entry.sql, entry.statement)
            else:
                entry.text = self.get_prepared(entry.key)
                entry.text.add(entry.statement)
        self._planning.memory.add(entry)

    def _remove(self, entry: CompiledEntry) -> None:
        del self._entries[entry.key]
        del self.compiled[entry.key]
        if isinstance(entry.statement, _native.Statement):
            if entry.sql is not None:
                self.cache.remove(entry.sql, entry.statement)
            elif entry.text is not None:
                entry.text.remove(entry.statement)

    def remove_if_replanned(self, key: Key) -> None:
        """Remove a statement if Python now runs it with another plan, so that it is compiled again.

        The core gets the tables of a cascade only when Python runs that cascade with the statement's own plan.
        """
        if (entry := self._entries.get(key)) is None or (known := self.find_known(key)) is None:
            return
        if known.found is not None and known.found.dependencies is not entry.requirements.dependencies:
            self._planning.memory.release(entry)
            self._remove(entry)

    def should_compile_early(self, ctx: SessionContext) -> bool:
        """Return True if the statement that has just run should be compiled now, because its plan may not last."""
        planning = self._planning
        # A stored function may have changed the session's settings.
        return planning.memory.is_crowded and self.is_current and planning.environment(ctx) == self._environment

    def get_prepared(self, key: Key) -> _native.PreparedText:
        """Return the variants of the prepared statement that has this key for some kinds of values."""
        sql, (sql_mode, comment_version, _) = key[:2]
        database = self._environment.database
        context = f"{database}\0{sql_mode}\0{comment_version}\0"
        return self.cache.open_prepared(encode_text(str(sql)), encode_text(context))

    def refine(self, ctx: SessionContext, key: Key, values: Sequence[Value]) -> Key:
        """Return the key of the variant for these literals or bound values, and the session's user variables."""
        if key in self.compiled:
            return key
        key = self._text_cache.refine(key, self._environment, values, ctx.user_variables)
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
        selector = self._selectors.get(_get_entry_key(key))
        try:
            # A hint doesn't change the sql_mode in which its statement is read.
            parsed = self._planning.split(ctx, source)[0] if isinstance(source, str) else bind(source.statement, values)
            with planning_with_hints(known.hints, self._services.variables, ctx) as has_warnings:
                require(not has_warnings, PythonReason.CLAUSE)
                statement, wanted = self._build(ctx, known, parsed, source, values, links)
            if wanted is not None and not isinstance(key, _SizedKey):
                selector = self._selectors[key] = wanted
                key = _SizedKey(wanted.refine(key, values if isinstance(source, str) else source.values(values)))
        except NotNativeError as error:
            statement = error.reason
        except MySQLError:
            statement = PythonReason.ERROR_OR_WARNING  # the executor reports the error
        except Exception:
            log.exception("a statement can't be compiled for the native core, and keeps running in Python")
            statement = PythonReason.ERROR_OR_WARNING
        del ctx.warnings[warning_count:]
        text_bytes = sys.getsizeof(source if isinstance(source, str) else source.sql)
        requirements = Requirements.from_plan(known.found, links)
        entry = CompiledEntry(key, statement, text_bytes, requirements, self._planning.memory.shared)
        if known.selector or selector:
            entry.selectors = known.selector, selector
            entry.size_bytes += ENTRY_BYTES + measure((entry.selectors, key))
        if isinstance(statement, _native.Statement):
            entry.sql = source if isinstance(source, str) else None
            if known.found is not None:
                entry.supersede(known.found, self._planning.memory.shared)
        self._keep(entry)
        return self.compiled.get(key, PythonReason.TOO_LARGE)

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
        if cached is None or (known.verb == "SET" and not (isinstance(source, str) and list_set_targets(cached.plan))):
            if (name := classify_native(statement)) is None:
                raise NotNativeError(PythonReason.STATEMENT_TYPE)
            if name in SAVEPOINT_KEYWORDS:
                template = template._replace(params=(parse_savepoint_name(statement),))
            return _native.Statement(name, tag, template, None, 0), None
        require(known.verb in (*NATIVE_TYPES, "SET") or cached.plan.columns is not None, PythonReason.STATEMENT_TYPE)
        require_native_hints(statement, cached.plan)
        self._planning.check_privileges(ctx, cached)
        charset, is_binary = self._results.charset, not isinstance(source, str)
        plan, pinned, sized, links[:] = build_command(
            cached.plan, ctx, params, charset, len(known.warnings), is_binary=is_binary
        )
        template = template._replace(pinned=[*pinned | cached.pinned_params], sized=[*sized | cached.sized_params])
        if cached.variable_types:
            require(not links, PythonReason.STORED_PROGRAM)  # a function could change a variable's type
            names = [name for name, *_ in cached.variable_types]
            require(ctx.user_variables.native.has_values(names), PythonReason.DATA_TYPE)
            template = template._replace(variables=(names, ctx.user_variables.native))
        columns = get_sent_columns(cached.plan) and (known.columns or cached.plan.columns)
        if columns is not None and known.columns is None and cached.headings:
            columns, template = describe_columns(columns, cached.headings, statement, template, len(params))
            require_spelling(cached.spelling, statement, sql, template)
        own_sized = sorted(set(template.sized).difference(cached.sized_params, template.pinned))
        selector = Selector([], own_sized, known.nulls, known.has_cells, template.same_length)
        header = None if columns is None else self._results.encode_header(columns)
        return _native.Statement(plan, tag, template, header, len(known.warnings)), (
            selector if own_sized or template.same_length else None
        )


class NativeCaches:
    """Keeps the statements of each kind of session: one account, database, set of settings and result format.

    It belongs to the event loop. A cache lasts as long as a session uses it, or the budget has one of its entries.
    """

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self._services, self._planning, self._text_cache = services, planning, text_cache
        self._caches: WeakValueDictionary[Hashable, NativeStatements] = WeakValueDictionary()
        self._catalog = services.engine.catalog
        self._catalog_changes = 0

    def clear(self) -> None:
        for cache in self._caches.values():
            cache.clear()

    def get_version(self) -> Hashable:
        """Return what :meth:`find` depends on apart from its arguments."""
        engine = self._services.engine
        self._catalog_changes += engine.catalog is not self._catalog
        self._catalog = engine.catalog
        values = engine.irregular_values.version
        return self._catalog_changes, self._services.variables.version, values, engine.is_writer

    def find(self, ctx: SessionContext, results: ResultFormat, *, reads_lock: bool) -> NativeStatements:
        """Return the statements for the session as it is now, but in a transaction whose plain queries lock or not."""
        environment = self._planning.environment(ctx, reads_lock=reads_lock)
        key = (environment, ctx.user.user, ctx.user.host, ctx.roles, results)
        older = self._caches.get(key)
        if older is not None and older.is_current:
            return older
        cache = NativeStatements(self._services, self._planning, self._text_cache, environment, results)
        if older is not None:
            cache.inherit(ctx, older)
        self._caches[key] = cache
        return cache
