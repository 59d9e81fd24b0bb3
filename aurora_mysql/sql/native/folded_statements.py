"""Compiles the samples of folded statements, which serve any number of rows, list items or branches.

`core/native/src/folding/` folds a command if no statement is compiled for its exact text. If the core declines it,
the event loop runs a long statement with the same plan (see `long_statements.py`), and plans a short one as a whole.
"""

from __future__ import annotations

import logging
import weakref
from collections.abc import Callable
from typing import NamedTuple

from aurora_mysql.catalog.engine_versions import EngineVersion
from aurora_mysql.core import _native
from aurora_mysql.core.types import Folded, Template
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.cache_budget import CachedPlan, Part
from aurora_mysql.sql.caches.native_entries import CompiledEntry, Requirements
from aurora_mysql.sql.caches.text_cache import KnownStatement
from aurora_mysql.sql.context.execution_hints import planning_with_hints, read_hints
from aurora_mysql.sql.context.fallback_reasons import NotNativeError, PythonReason, require
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.context.statistics.native_statistics import StatementTag
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.native.command_output import ResultFormat, describe_columns, require_spelling
from aurora_mysql.sql.native.commands import build_command, find_max_byte, get_sent_columns, require_native_hints
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.samples import Repetition, Sample
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS, MAX_NATIVE_BYTES, same_values
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.long_statements import may_warn_for_units
from aurora_mysql.sql.planning.statement_plans import Planning
from aurora_mysql.sql.statements.dml.insert import InsertPlan

log = logging.getLogger(__name__)

#: A sample is compiled for at most this many combinations of the literals that its plan depends on.
_MAX_VARIANTS = 32


class ClientCommand(NamedTuple):
    """The text of a statement. A prepared one has the bytes after the id of its COM_STMT_EXECUTE, and the types."""

    sql: bytes
    execution: tuple[bytes, bytes] | None = None

    def fold(self, cache: _native.StatementCache | None) -> Folded | None:
        fields = _native.fold_statement(*self, cache) if len(self.sql) <= MAX_NATIVE_BYTES else None
        return None if fields is None else Folded(*fields)


class FoldedStatements:
    """The folded statements of equivalent sessions."""

    def __init__(self, planning: Planning, cache: _native.StatementCache, results: ResultFormat, owner: Part) -> None:
        self._planning, self._cache, self._results = planning, cache, results
        self._owner = weakref.ref(owner)
        #: For each key that has been seen, the number of its compiled variants, or why it gets no more.
        self._states: dict[bytes, int | PythonReason] = {}
        #: The variants, and for each state an entry without a statement.
        self._entries: dict[CompiledEntry, None] = {}

    def clear(self) -> None:
        for entry in self._entries:
            self._planning.memory.release(entry)
        self._entries.clear()
        self._states.clear()

    def inherit(self, older: FoldedStatements, is_valid: Callable[[Requirements], bool]) -> None:
        """Take over the valid variants. The other statements are compiled again at their next execution."""
        entries = [entry for entry in older._entries if is_valid(entry.requirements)]
        self._states = dict.fromkeys(older._states, 0)
        older.clear()
        for entry in entries:
            if isinstance(entry.statement, _native.Statement):
                self._count(entry.key, 1)
            self._keep(entry)

    def _count(self, key: bytes, step: int) -> None:
        if isinstance(count := self._states.get(key), int):
            self._states[key] = max(count + step, 0)

    def _keep(self, entry: CompiledEntry) -> None:
        if (owner := self._owner()) is None:
            return  # a newer cache has replaced it during the planning
        entry.owner = owner
        entry.remove = self._remove
        self._entries[entry] = None
        if isinstance(entry.statement, _native.Statement):
            self._cache.add_variant(entry.key, entry.statement)
        self._planning.memory.add(entry)

    def _remove(self, entry: CompiledEntry) -> None:
        del self._entries[entry]
        if isinstance(entry.statement, _native.Statement):
            self._cache.remove_variant(entry.key, entry.statement)
            self._count(entry.key, -1)
        else:
            del self._states[entry.key]

    def find_obstacle(self, command: ClientCommand, folded: Folded) -> PythonReason | None:
        """Count an execution that no variant serves. Return why it should not be compiled now, if there is a reason."""
        if (state := self._states.get(folded.key)) is None:
            seen = CompiledEntry(
                folded.key, PythonReason.WARM_UP, 0, Requirements(None, ()), self._planning.memory.shared
            )
            self._states[seen.key] = 0
            self._keep(seen)
            # Many short statements never recur. Compared with a long one, its sample is cheap to plan.
            return PythonReason.WARM_UP if len(command.sql) <= LONGEST_CHARS else None
        return state if isinstance(state, PythonReason) else PythonReason.LITERAL if state >= _MAX_VARIANTS else None

    async def compile(self, ctx: SessionContext, command: ClientCommand, folded: Folded) -> PythonReason:
        """Add the variant that serves `command` from now on, and return why Python runs it this time. Raises 1317."""
        warning_count, reason = len(ctx.warnings), PythonReason.WARM_UP
        try:
            statement = _bind_sample(folded, ctx.settings.sql_mode, ctx.get_engine_version())
            with planning_with_hints(read_hints(statement), self._planning.services.variables, ctx) as has_warnings:
                require(not has_warnings, PythonReason.CLAUSE)
                await self._add_variant(ctx, command, folded, statement)
        except NotNativeError as error:
            reason = error.reason
        except MySQLError:
            if ctx.kill_query:
                raise
            reason = PythonReason.ERROR_OR_WARNING  # the executor reports the error
        except Exception:
            log.exception("a folded statement can't be compiled for the native core, and keeps running in Python")
            reason = PythonReason.ERROR_OR_WARNING
        del ctx.warnings[warning_count:]
        if isinstance(count := self._states.get(folded.key), int):
            # Another execution may have literals without an error.
            may_retry = reason in (PythonReason.WARM_UP, PythonReason.ERROR_OR_WARNING)
            self._states[folded.key] = count + 1 if may_retry else reason
        return reason

    async def _add_variant(
        self, ctx: SessionContext, command: ClientCommand, folded: Folded, statement: Statement
    ) -> None:
        planning, is_binary = self._planning, command.execution is not None
        catalog, environment = planning.catalog, planning.environment(ctx)
        statement.sample = sample = Sample(*folded.values or (0, 0, 0), tuple(map(Repetition.from_run, folded.runs)))
        cached, params = await planning.plan_any(ctx, statement)
        require(planning.catalog is catalog and planning.environment(ctx) == environment, PythonReason.WARM_UP)
        require(cached.plan.cacheable and cached.follows_text, PythonReason.NOT_CACHED)
        require(not statement.numeric_placeholders, PythonReason.PARAMETER)
        require(same_values(params, folded.literals), PythonReason.TEXT)
        require(
            not sample.row_count or (isinstance(cached.plan, InsertPlan) and cached.plan.takes_rows),
            PythonReason.CLAUSE,
        )
        planning.check_privileges(ctx, cached)
        entry = self._build(ctx, statement, cached, folded, is_binary=is_binary)
        entry.supersede(cached, planning.memory.shared)
        self._keep(entry)
        # The units may differ in a literal that the plan depends on.
        require((again := command.fold(self._cache)) and again.is_compiled, PythonReason.LITERAL)

    def _build(
        self, ctx: SessionContext, statement: Statement, cached: CachedPlan, folded: Folded, *, is_binary: bool
    ) -> CompiledEntry:
        assert statement.sample is not None
        settings, charset, repetitions = ctx.settings, self._results.charset, statement.sample.repetitions
        require_native_hints(statement, cached.plan)
        warnings = find_form_warnings(statement)
        require(not may_warn_for_units(statement), PythonReason.ERROR_OR_WARNING)
        warnings, starts = (*warnings, *cached.hint_warnings), {one.start for one in repetitions}
        params = [b"" if at in starts else value for at, value in enumerate(folded.literals)]
        plan, pinned, sized, links = build_command(
            cached.plan, ctx, params, charset, len(warnings), is_binary=is_binary
        )
        columns, header = get_sent_columns(cached.plan), None
        template = Template(
            tuple(folded.literals),
            pinned=list(pinned | cached.pinned_params),
            sized=list(sized | cached.sized_params),
            max_folded_byte=find_max_byte(ctx, charset, plan=cached.plan),
        )
        if columns is not None:
            readable = 0 if is_binary else min(starts, default=0)
            columns, template = describe_columns(columns, cached.headings, statement, template, readable)
            require_spelling(cached.spelling, statement, folded.sample, template)
            header = self._results.encode_header(columns)
        # The binder pins an expression that it has found equal to another, which holds only for the sample.
        require(not any(set(one.literals).issubset(template.pinned) for one in repetitions), PythonReason.LITERAL)
        require(not (template.names_columns and folded.has_unusual_spelling), PythonReason.TEXT)
        shape = StatementShape(
            statement.type, settings.backslash_escapes, settings.ansi_quotes, version=ctx.get_engine_version()
        )
        known = KnownStatement(cached, statement.type, counter_of(statement.type), shape=shape)
        tag = StatementTag(known.facts, known.counter, folded.sample, warnings, is_folded=True)
        native = _native.Statement(plan, tag, template, header, len(warnings))
        requirements = Requirements.from_plan(cached, links)
        return CompiledEntry(folded.key, native, len(folded.sample), requirements, self._planning.memory.shared)


def _bind_sample(folded: Folded, mode: SqlMode, version: EngineVersion) -> Statement:
    (statement,) = split_in_mode(folded.sample, mode, version)
    return bind(statement, folded.bound) if statement.param_count else statement
