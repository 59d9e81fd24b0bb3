"""Keeps the compiled stored programs of an instance."""

from __future__ import annotations

import datetime as dt
import json
import logging
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from weakref import WeakValueDictionary

from aurora_mysql.core import _native
from aurora_mysql.core.programs.routines import Variable
from aurora_mysql.core.types import ProgramOptions
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.cache_budget import ENTRY_BYTES, BudgetedCache
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.fallback_reasons import NotNativeError
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import statement_time
from aurora_mysql.sql.lower.rows.assembler import describe_zone
from aurora_mysql.sql.lower.rows.attempt import get_max_string_bytes
from aurora_mysql.sql.native.command_output import ResultFormat
from aurora_mysql.sql.native.programs.steps import StepCompiler
from aurora_mysql.sql.planning.statement_plans import Planning
from aurora_mysql.sql.result import Ok, ResultColumn, Value
from aurora_mysql.sql.routines.compiled import CompiledProgram
from aurora_mysql.sql.routines.program import Program
from aurora_mysql.sql.routines.trigger_rows import TriggerRows
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.dispatch.autocommit import run_plan
from aurora_mysql.sql.statements.row_writer.description import describe_storage
from aurora_mysql.sql.statements.row_writer.foreign_keys import checks_parents
from aurora_mysql.sql.statements.transactions.statements import reads_lock

log = logging.getLogger(__name__)

_INSTRUCTION_BYTES = 150
_EPOCH, _MICROSECOND = dt.datetime.fromtimestamp(0, dt.UTC), dt.timedelta(microseconds=1)
#: The global variables that decide which steps a program has, or what they do.
_GLOBAL_VARIABLES = ("server_audit_logging", "ngram_token_size")


@dataclass
class _StepPlan:
    """The `Plan` through which a compiled step gets a transaction."""

    step: Callable[[Transaction], bool]
    writes: bool
    has_run: bool = False
    columns: list[ResultColumn] | None = None
    is_ddl: bool = False
    needs_transaction: bool = True
    cacheable: bool = False

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Ok:
        assert tx is not None
        self.has_run = self.step(tx)
        return Ok()


class ProgramUse:
    """The context in which a session has looked up a program: its definer, database, sql_mode and callers."""

    def __init__(self, ctx: SessionContext, rows: TriggerRows | None) -> None:
        self.rows = rows
        self._context = ctx.user, ctx.roles, ctx.database, deepcopy(ctx.call_stack)
        self._variables = ctx.variables

    def restore(self, ctx: SessionContext) -> None:
        """Return to that context. It must be the same session, because `rows` checks that session's privileges."""
        ctx.user, ctx.roles, ctx.database, ctx.call_stack = self._context
        ctx.replace_variables(self._variables)


ProgramUses = dict[CompiledProgram, ProgramUse]


class ProgramCache:
    """Implements `ProgramCompiler`. It belongs to the event loop, and is a part of the plan caches' budget.

    The key has the account, the callers and their tables, so privileges, recursion and error 1442 are checked
    once for each step. The levels of a recursion share an entry. An entry is replaced when an account or an
    object that it uses changes.
    """

    def __init__(self, services: InstanceServices, planning: Planning) -> None:
        self._services, self._planning = services, planning
        #: A program stays while a compiled statement invokes it, so that new steps reach that statement.
        self._programs: WeakValueDictionary[Hashable, CompiledProgram] = WeakValueDictionary()
        self._recent: BudgetedCache[Hashable, CompiledProgram] = BudgetedCache(
            planning.memory, CompiledProgram.list_with_callees
        )
        self._globals = self._read_globals()
        services.variables.watch(self._follow_globals)
        self._formats: dict[Hashable, ResultFormat] = {}
        #: The results of :meth:`collecting_uses`, by the `id` of the session.
        self._uses: dict[int, ProgramUses] = {}

    def _read_globals(self) -> dict[str, Value]:
        return {name: self._services.variables.global_value(name) for name in _GLOBAL_VARIABLES}

    def _follow_globals(self) -> None:
        """Discard all programs if a global variable that they depend on has changed."""
        if (values := self._read_globals()) != self._globals:
            self._globals = values
            for compiled in self._programs.values():
                compiled.dependencies.expire()

    def add_result_format(self, ctx: SessionContext, results: ResultFormat) -> None:
        """Learn how the session layer encodes columns for sessions with these character sets."""
        self._formats[_list_charsets(ctx)] = results

    @contextmanager
    def collecting_uses(self, ctx: SessionContext) -> Iterator[ProgramUses]:
        """Collect the session's first lookup of each program during the block."""
        try:
            yield self._uses.setdefault(id(ctx), {})
        finally:
            del self._uses[id(ctx)]

    def find(
        self, ctx: SessionContext, program: Program, rows: TriggerRows | None = None, cursors: Hashable = None
    ) -> CompiledProgram:
        engine = self._services.engine
        uses_tables, charsets, stack = self._may_use_tables(ctx), _list_charsets(ctx), ctx.call_stack
        key = (
            program, ctx.database, ctx.settings, ctx.user.user, ctx.user.host, ctx.roles, frozenset(stack.programs),
            frozenset(stack.busy_tables), frozenset(ctx.temporary.tables), uses_tables, engine.is_writer,
            rows and rows.table.id, charsets in self._formats and charsets, stack.locks_value_reads, cursors,
        )  # fmt: skip
        compiled = self._programs.get(key)
        if compiled is None or not compiled.dependencies.is_current():
            compiled = self._programs[key] = CompiledProgram(
                program, _build_routine(ctx, program, rows), uses_tables, engine.is_writer, self._make_dependencies(ctx)
            )
            compiled.size_bytes = 4 * ENTRY_BYTES + _INSTRUCTION_BYTES * len(program.flow.instructions)
        if self._recent.get(key) is not compiled:
            self._recent.put(key, compiled, ENTRY_BYTES)
        if (uses := self._uses.get(id(ctx))) is not None and compiled not in uses:
            uses[compiled] = ProgramUse(ctx, rows)
        return compiled

    def _make_dependencies(self, ctx: SessionContext) -> Dependencies:
        """Return what the running program depends on before it has steps. Its callers rely on its own lookup."""
        catalog = self._services.engine.catalog
        kind, database, name = ctx.call_stack.programs[-1]
        dependencies = Dependencies(self._services.engine)
        dependencies.add_accounts(catalog)
        dependencies.look_up(catalog, "major_version")
        dependencies.look_up(catalog, "routines", (database, kind, name.lower()))
        return dependencies

    def _may_use_tables(self, ctx: SessionContext) -> bool:
        """Return False if Python must see each statement: to record it, or to apply rules that the core lacks."""
        is_audited = self._globals["server_audit_logging"]
        is_recorded = is_audited or (ctx.call_stack.programs[0][0] == "EVENT" and ctx.statement.running is None)
        has_next = ctx.next_isolation is not None or ctx.next_read_only is not None
        is_postgresql = ctx.postponed_keys is not None or ctx.draft is not None
        return ctx.has_plain_ids and not (is_recorded or has_next or is_postgresql or ctx.table_locks or ctx.xa)

    def describe_session(self, ctx: SessionContext) -> ProgramOptions:
        read_locks = 2 if reads_lock(self._services, ctx) else int(ctx.call_stack.locks_program_reads)
        # Unless the time is fixed for all steps, each statement has its own.
        is_fixed = ctx.statement.start_time is not None or ctx.variables.get("timestamp")
        clock_us = (statement_time(ctx) - _EPOCH) // _MICROSECOND if is_fixed else None
        return ProgramOptions(
            read_locks,
            ctx.client.found_rows_flag,
            checks_parents(ctx),
            clock_us,
            get_max_string_bytes(ctx),
            ctx.user_variables.native,
        )

    async def compile_step(self, compiled: CompiledProgram, key: tuple[int, int], variables: Variables) -> None:
        ctx, step, catalog = variables.ctx, None, self._services.engine.catalog
        compiler = StepCompiler(self._planning, compiled, variables, self._formats.get(_list_charsets(ctx)))
        warnings, ctx.warnings = ctx.warnings, []
        try:
            step = await compiler.compile(compiled.program.flow.instructions[key[0]].task)
        except (NotNativeError, MySQLError, RecursionError) as reason:  # The plain statement reports an error.
            log.debug("an instruction of a stored program runs in Python: %s", type(reason).__name__)
            if isinstance(reason, MySQLError) and not ctx.client.is_background:
                compiled.dependencies.add_catalog(catalog)  # any new object may be the one that is missing
        except Exception:
            log.exception("an instruction of a stored program can't be compiled, and keeps running in Python")
        finally:
            step, ctx.warnings = None if ctx.warnings else step, warnings
        if ctx.client.is_background and (step is None or compiled.is_on_writer != self._services.engine.is_writer):
            return  # Only an invocation decides that Python runs an instruction.
        values = ctx.user_variables.native
        is_missing = compiled.native.find_variant(*key, values) is None  # Another session may have been faster.
        if is_missing and not ctx.kill_query and self._services.engine.catalog is catalog:
            has_step = compiled.native.add_step(*key, step, list(compiler.user_variables), values, compiler.shape)
            kind = compiler.kind if has_step or compiler.kind == "result" else "python"
            compiled.steps.setdefault(key, []).append(kind)
            compiled.size_bytes += ENTRY_BYTES + compiler.size_bytes
            self._planning.memory.update(compiled)

    async def try_run_alone(self, ctx: SessionContext, run: Callable[[Transaction], bool], *, writes: bool) -> bool:
        await run_plan(self._services, ctx, plan := _StepPlan(run, writes), ())
        return plan.has_run


def _list_charsets(ctx: SessionContext) -> Hashable:
    return ctx.variables.get("character_set_results"), ctx.settings.collation_connection


def _build_routine(ctx: SessionContext, program: Program, rows: TriggerRows | None) -> _native.Routine:
    flow, settings = program.flow, ctx.settings
    variables: list[Variable] = [
        {"name": one.name or None, "storage": describe_storage(one.type, settings)} for one in flow.variables
    ]
    for name in flow.columns:
        assert rows is not None
        if (position := rows.find_position(name)) is None:
            variables.append({"storage": "Other"})
        else:
            column, place = rows.table.columns[position], (name[0] == "new", position)
            variables.append({"name": column.name, "storage": describe_storage(column.type, settings), "column": place})
    return _native.Routine(flow.native, json.dumps(variables), describe_zone(settings.tzinfo))
