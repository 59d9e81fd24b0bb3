"""Compiles the values that no cached program can serve, for one execution of a write.

They depend on the types of user variables, run subqueries, take named locks, or continue the sequence of RAND(seed).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from decimal import Decimal
from itertools import count
from sys import getsizeof
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.clauses.from_clause import bind_stored_table
from aurora_mysql.sql.bind.output import bind_item, describe_item
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bind.stateful import OuterReads
from aurora_mysql.sql.bind.statement import StatementBinder
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.context.plan import Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_function
from aurora_mysql.sql.parse.fingerprint import literal_key
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parser import substitute_literals
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.dependencies import STATE, VOLATILE
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import compute_waiting, run_stateful
from aurora_mysql.sql.statements.select.locking import IS_INSERT_VALUE
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.side_effects import Effects, called_function
from aurora_mysql.sql.statements.select.stateful_plan import begin_stateful, forbidding_writes
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.literals import value_type

#: A value keeps its programs for this many combinations of literals and variables' types.
_MAX_VARIANTS = 8
#: The results that a subquery keeps take about this much memory at most, and each at least the second amount.
_MAX_RESULT_BYTES, _ENTRY_BYTES = 256 << 10, 300


class _Program(NamedTuple):
    """A program that takes the columns at `positions`. One that `has_effects` must not start again as a query."""

    program: RowProgram
    positions: list[int]
    has_effects: bool


class ExecutionPrograms:
    """The programs of one value. It `is_shared` if the statement has it once for all rows, unlike a value in VALUES."""

    def __init__(self, node: exp.Expression, table: Table, services: InstanceServices, *, is_shared: bool) -> None:
        self._node, self._table, self._services, self._is_shared = node, table, services, is_shared
        nodes, self._variables = list_nodes(node), _list_variables(node)
        self._literals = [PARAM.read(part) for part in nodes if PARAM.is_on(part)]
        names = {part.name.lower() for part in nodes if isinstance(part, exp.Column)}
        self._reads = [table.position[name] for name in names if name in table.position]
        self._programs: dict[Hashable, _Program] = {}
        self._needs_query = False
        #: All programs continue the same sequences of RAND(seed).
        self._rand_positions = defaultdict[int, Iterator[int]](count)

    async def evaluate(self, row: Row, run: Run) -> Value:
        """Return the value. Raises RestartInDuckDB, without an effect, if a query must compute it."""
        program, positions, has_effects = self._choose(
            run, has_zero_date=any(isinstance(row[at], ZeroDate) for at in self._reads if at < len(row))
        )
        inputs, run, warning_count = tuple(row[at] for at in positions), run._replace(params=()), len(run.ctx.warnings)
        try:
            with forbidding_writes(run.ctx, [self._table]):
                if has_effects:
                    return (await run_stateful(program, run, inputs)).rows[0][0]
                return await compute_waiting(program, inputs, run)
        except RestartInDuckDB:
            del run.ctx.warnings[warning_count:]
            raise

    def _choose(self, run: Run, *, has_zero_date: bool) -> _Program:
        variables = (_describe_variable(run.ctx.user_variables.get(name)) for name in self._variables)
        key = (has_zero_date, *variables, *(literal_key(run.params[at]) for at in self._literals))
        if key not in self._programs and not self._needs_query:
            if len(self._programs) >= _MAX_VARIANTS:
                self._programs.clear()
            plan_ctx = replace(make_runtime_context(self._services, run.ctx), stores_values=True)
            warning_count = len(run.ctx.warnings)
            try:
                with plan_ctx.planning():
                    node = substitute_literals(self._node, run.params)
                    self._programs[key] = self._compile(node, plan_ctx, has_zero_date=has_zero_date)
            except (MySQLError, NeedsDuckDB):  # the query reports the error
                self._needs_query = True
                del run.ctx.warnings[warning_count:]
        if key not in self._programs:
            raise RestartInDuckDB
        return self._programs[key]

    def _compile(self, node: exp.Expression, plan_ctx: PlanContext, *, has_zero_date: bool) -> _Program:
        if not plan_ctx.uses_row_store:
            raise NeedsDuckDB
        for part in list_nodes(node):
            PARAM.pop(part)
        select = plan_ctx.track_temporary(exp.Select(expressions=[node]))
        effects = Effects.try_find(select, plan_ctx) or Effects(plan_ctx, frozenset(), has_calls=False)
        state = begin_stateful(select, select, effects, _plan_subquery)
        make_loader, loaders = state.make_loader, list[_CachingLoader]()

        def make_caching_loader(query: exp.Expression, reads: OuterReads) -> PythonFunction:
            loaders.append(_CachingLoader(function := make_loader(query, reads), _list_variables(query)))
            loaders[-1].is_repeatable = not any(called_function(part, plan_ctx) for part in list_nodes(query))
            return replace(function, call=loaders[-1])

        queries, scope = StatementBinder(select, plan_ctx), Scope()
        queries.binder.state, state.scope, state.make_loader = state, scope, make_caching_loader
        context, dependencies = queries.context, queries.planner.dependencies
        context.written_value = "shared" if self._is_shared else "single"
        context.rand_positions = map(self._rand_positions.__getitem__, count())
        relation = bind_stored_table(context, self._table, self._table.name).relation
        for column in relation.columns:
            if has_zero_date and column.type.zero:  # the table may have stored none yet
                column.type = replace(column.type, zero=2)
        scope.add(plan_ctx.track_temporary(relation))
        context.tables.clear()
        e = queries.binder.bind(node, scope)
        subqueries = [part for part in e.walk() if isinstance(part, Subquery)]
        nested = dependencies.find_all(one.written_query for one in subqueries)
        may_differ = VOLATILE in nested or self._may_change(context.tables, plan_ctx)
        for loader in loaders:
            loader.is_repeatable &= not may_differ
        context.tables.append(self._table)  # the calls of stored functions share this list
        value = bind_item(e, describe_item("", e, merged=True))
        inputs = dependencies.find(value)
        columns, has_effects = [one for one in inputs if one[0] is relation.source], STATE in inputs | nested
        fallbacks = state.fallbacks if has_effects else ()
        row_context = RowContext.from_plan(plan_ctx, is_final=True, node_count=context.node_count)
        program = compile_function(value, (), columns, queries.planner, row_context, fallbacks)
        return _Program(program, [position for _, position in columns], has_effects)

    def _may_change(self, tables: Sequence[Table], plan_ctx: PlanContext) -> bool:
        """Return True if writing a row may change one of `tables`, directly or through a cascade."""
        written = self._table
        is_parent = bool(plan_ctx.catalog.referencing.get((written.database, written.name)))
        return any(one.id == written.id or (is_parent and one.foreign_keys) for one in tables)


class _CachingLoader:
    """Runs a subquery. If it `is_repeatable`, it runs once for each combination of the outer values that it reads."""

    def __init__(self, function: PythonFunction, variables: Sequence[str]) -> None:
        self._function, self._variables, self.is_repeatable = function, variables, False
        self._results: dict[Hashable, list[Row]] = {}
        self._size_bytes = 0

    async def __call__(self, run: Run, *outer_values: Value) -> list[Row]:
        ctx = run.ctx
        values = (*outer_values, *map(ctx.user_variables.get, self._variables), ctx.last_insert_id)
        if (known := self._results.get(key := tuple(map(literal_key, values)))) is not None:
            return known
        warning_count = len(ctx.warnings)
        rows: list[Row] = (await self._function.call(run, *outer_values))[:2]  # a second row is an error
        if self.is_repeatable and len(ctx.warnings) == warning_count and self._size_bytes < _MAX_RESULT_BYTES:
            self._results[key] = rows
            self._size_bytes += _ENTRY_BYTES + sum(getsizeof(value) for row in (values, *rows) for value in row)
        return rows


def _plan_subquery(query: exp.Expression, plan_ctx: PlanContext) -> Plan:
    IS_INSERT_VALUE.set(query, True)
    plan_ctx.stores_values = True
    return plan_select(query, plan_ctx, for_write=True)


def _list_variables(node: exp.Expression) -> list[str]:
    return [part.name.lower() for part in node.find_all(exp.Parameter)]


def _describe_variable(value: Value) -> Hashable:
    """Return the fact about a variable that a program depends on: its type, or the value of a very long number."""
    is_long = isinstance(value, Decimal) and len(value.as_tuple().digits) > types.MAX_DIGITS
    return str(value) if is_long or (isinstance(value, int) and abs(value) >= 2**63) else value_type(value)
