"""Evaluate an expression over one row: in the row executor, or as a query if it reads tables or has a rare value."""

from __future__ import annotations

import contextlib
from collections.abc import Hashable, Sequence
from dataclasses import replace
from functools import cached_property, partial

import duckdb
import pyarrow as pa
from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.core.programs import writes
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.column_literals import to_column_literal
from aurora_mysql.sql.bind.operations.literals import try_literal_bytes
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, RestartInDuckDB, Run
from aurora_mysql.sql.builtins.scalar.information import store_insert_id, with_defaults
from aurora_mysql.sql.compiler.queries import bind_statement
from aurora_mysql.sql.context.plan import PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.column_coercion import of_column
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.fingerprint import make_variant_key
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parser import substitute_literals
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import ResultSet, Value
from aurora_mysql.sql.statements.row_expressions.batch_evaluation import try_evaluate_batch
from aurora_mysql.sql.statements.row_expressions.compiled_expression import CompiledExpression, try_compile_expression
from aurora_mysql.sql.statements.row_expressions.execution_programs import ExecutionPrograms
from aurora_mysql.sql.statements.select.locking import IS_INSERT_VALUE
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.stateful_plan import forbidding_writes

#: An expression keeps its programs for this many combinations of the literals that a program depends on.
_MAX_VARIANTS = 16
#: Describes a value that the row writer always asks for.
PYTHON_ONLY: writes.Expr = {"program": None, "literals": (), "columns": (), "is_json": False}


class RowExpression:
    """An expression over rows of `table`, for any literals of the kinds in `plan_ctx`.

    Attributes:
        fast: computes the value without a wait or a warning, or raises RestartInDuckDB. None if it always would.
        is_statement_constant: with the same literals, all rows of a statement get one value: NOW(), but not UUID().
        sets_insert_id: the expression is ``LAST_INSERT_ID(x)``, which stores its value in the session.
        pinned: the literals for whose other values the expression must be compiled again.
        sized: the literals for whose other numbers of digits it must be.
        needs_python: the row writer can never compute the value by itself.
    """

    def __init__(self, node: exp.Expression, table: Table, plan_ctx: PlanContext, *, may_query: bool = True) -> None:
        node, self.sets_insert_id = unwrap_last_insert_id(with_defaults(node, table))
        self.node, self._table, self._services = plan_ctx.track_temporary(node), table, plan_ctx.services
        self.fast: RowFunction | None = _try_read_literal(node)
        #: The expression is a literal of the statement, or the constant `literal_value`.
        self.is_literal, self.literal_value = self.fast is not None, try_literal_bytes(node)
        self.is_statement_constant = self.fast is not None and not self.sets_insert_id
        self._compiled = compiled = None if self.fast else try_compile_expression(node, table, plan_ctx)
        self.pinned = frozenset[int]()
        self.sized = frozenset[int]() if compiled is None else compiled.sized
        self.functions: Sequence[FunctionSite] = () if compiled is None else compiled.program.functions
        has_program = compiled is not None and not compiled.program.needs_python
        self.needs_python = self.sets_insert_id or not (self.is_literal or has_program)
        if compiled is not None:
            self.is_statement_constant = compiled.is_constant and not self.sets_insert_id
            self._variants = _Variants(node, table, plan_ctx, compiled) if compiled.pinned | compiled.sized else None
            self.fast = None if compiled.may_wait else (self._variants or compiled).compute
            self.pinned = compiled.pinned
        elif self.fast is None and may_query:
            self.pinned = self.literals
            plan_ctx.pin_units(node)
            if node.find(exp.Query, exp.Anonymous) is not None:
                # Bind now, so that the statement records privileges for the tables and functions used.
                query = _build_query(node.copy(), table, [None] * len(table.columns), plan_ctx.ctx)
                bind_statement(query, _make_nested_context(plan_ctx))
            if any(isinstance(plan_ctx.params[at], tuple) for at in self.literals):
                plan_ctx.pin_literals(node)  # the syntax tree can't take the literals of other nested calls

    @classmethod
    def try_compile(cls, node: exp.Expression, table: Table, plan_ctx: PlanContext) -> RowExpression | None:
        """Return the expression only if it is `fast`, for a caller whose own query can compute the others."""
        expression = cls(node, table, plan_ctx, may_query=False)
        return None if expression.fast is None else expression

    def describe(
        self, programs: list[_native.Program], execution: tuple[Sequence[Value], SessionContext] | None = None
    ) -> writes.Expr:
        """Return the row writer's `Expr`, and add its program to `programs`.

        A program that depends on the statement's literals is used only for those of one `execution`.
        """
        compiled = None if self.needs_python else self._compiled
        if compiled is not None and self._variants is not None:
            compiled = None if execution is None else self._variants.try_choose_exactly(*execution)
        if compiled is None:
            return {**PYTHON_ONLY, "columns": self.reads}
        programs.append(compiled.program.native)
        return {
            "program": len(programs) - 1,
            "literals": compiled.literals,
            "columns": compiled.positions,
            "is_json": compiled.is_json,
        }

    @cached_property
    def reads(self) -> tuple[int, ...]:
        """The positions of the columns that the expression reads. Non-columns such as CURRENT_DATE are skipped."""
        columns = [one for one in list_nodes(self.node) if isinstance(one, exp.Column) and not is_bare_call(one)]
        names, positions = {column.name.lower() for column in columns}, self._table.position
        return tuple(positions[name] for name in names if name in positions)

    @cached_property
    def literals(self) -> frozenset[int]:
        """The parameter indexes of the expression's literals."""
        return frozenset(map(PARAM.read, filter(PARAM.is_on, list_nodes(self.node))))

    @property
    def is_row_independent(self) -> bool:
        """True if the value depends on neither this row nor the statement's other rows."""
        uses_insert_id = self.sets_insert_id or "last_insert_id" in map(call_name, list_nodes(self.node))
        return not (self.functions or uses_insert_id or self.reads or self.assigns or self.node.find(exp.Query))

    def begin_execution(self, *, is_shared: bool) -> ExecutionPrograms | None:
        """Return the `programs` for the rows of one execution, if the expression has no program for all executions."""
        if self._compiled is not None or self.fast is not None:
            return None
        return ExecutionPrograms(self.node, self._table, self._services, is_shared=is_shared)

    async def evaluate(
        self,
        row: Row,
        params: Sequence[Value],
        ctx: SessionContext,
        tx: Transaction,
        programs: ExecutionPrograms | None = None,
    ) -> Value:
        """Evaluate for `row` and return the value as a client would see it. Raises 1054, 1690 and others."""
        try:
            if self._compiled is not None:
                compiled = self._compiled if self._variants is None else self._variants.choose(params, ctx)
                value = await compiled.evaluate(row, params, ctx, tx)
            elif self.fast is not None:
                value = self.fast(row, params, ctx)
            elif programs is not None:
                value = await programs.evaluate(row, Run(ctx, tx, params))
            else:
                raise RestartInDuckDB
        except RestartInDuckDB:
            value = await self._evaluate_in_duckdb(row, params, ctx, tx)
        if self.sets_insert_id:
            set_last_insert_id(ctx, value)
        return value

    @property
    def assigns(self) -> bool:
        """True if the expression assigns a user variable, which makes evaluation order matter."""
        return self.node.find(exp.PropertyEQ) is not None

    async def evaluate_many(self, rows: Sequence[Row], ctx: SessionContext, tx: Transaction) -> list[Value]:
        """Evaluate for each row, with one DuckDB query for all fallbacks. Parameters and `:=` are not allowed."""
        time_slice, values = TimeSlice(ctx), dict[int, Value]()
        if self.fast is not None:
            for number, row in enumerate(rows):
                if time_slice.is_over():
                    await time_slice.yield_now()
                with contextlib.suppress(RestartInDuckDB):
                    values[number] = self.fast(row, (), ctx)
        fallbacks = [row for number, row in enumerate(rows) if number not in values]
        computed = iter(await evaluate_all_in_duckdb([self], fallbacks, ctx, tx))
        results = [values[number] if number in values else next(computed)[0] for number in range(len(rows))]
        if self.sets_insert_id:
            for value in results:
                set_last_insert_id(ctx, value)
        return results

    async def _evaluate_in_duckdb(
        self, row: Row, params: Sequence[Value], ctx: SessionContext, tx: Transaction
    ) -> Value:
        node = substitute_literals(self.node, params)
        query = _build_query(node, self._table, row, ctx)
        # Literals are not parameterized: this tree is planned for one row and discarded.
        plan_ctx = replace(make_runtime_context(self._services, ctx), stores_values=True)
        IS_INSERT_VALUE.set(query, True)
        plan = plan_select(query, plan_ctx, for_write=node.find(exp.Table) is not None)
        with forbidding_writes(ctx, [self._table]):
            result = await plan.run(ctx, tx, ())
        assert isinstance(result, ResultSet) and isinstance(result.rows, list)
        value = result.rows[0][0]
        return int(value) if isinstance(value, bool) else value


class _Variants:
    """The programs of an expression that depends on some of its literals, such as ROUND on its number of digits."""

    def __init__(self, node: exp.Expression, table: Table, plan_ctx: PlanContext, first: CompiledExpression) -> None:
        self._node, self._table, self._services = node, table, plan_ctx.services
        self._dependencies = plan_ctx.dependencies
        self._pinned, self._sized = sorted(first.pinned), sorted(first.sized - first.pinned)
        self._make_key = partial(make_variant_key, self._pinned, self._sized)
        self._programs: dict[Hashable, CompiledExpression | None] = {self._make_key(plan_ctx.params): first}

    def choose(self, params: Sequence[Value], ctx: SessionContext) -> CompiledExpression:
        """Return the program for these literals. Raises RestartInDuckDB if there is none."""
        key = self._make_key(params)
        if key not in self._programs:
            if len(self._programs) >= _MAX_VARIANTS:
                self._programs.clear()
            plan_ctx = make_runtime_context(self._services, ctx, params, dependencies=self._dependencies)
            with plan_ctx.planning():
                node = plan_ctx.track_temporary(substitute_literals(self._node, params))
                compiled = try_compile_expression(node, self._table, plan_ctx)
            if compiled and not (
                compiled.pinned <= {*self._pinned} and compiled.sized <= {*self._pinned, *self._sized}
            ):
                return compiled  # it depends on more than the key
            self._programs[key] = compiled
        if (compiled := self._programs[key]) is None:
            raise RestartInDuckDB
        return compiled

    def try_choose_exactly(self, params: Sequence[Value], ctx: SessionContext) -> CompiledExpression | None:
        """Return the program for these literals, if it also serves all others that agree in the pinned ones."""
        with contextlib.suppress(RestartInDuckDB):
            self.choose(params, ctx)
        return self._programs.get(self._make_key(params))

    def compute(self, row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        return self.choose(params, ctx).compute(row, params, ctx)


def _try_read_literal(node: exp.Expression) -> RowFunction | None:
    """Return the function for a literal by itself, which is the most common value and needs no program."""
    if (data := try_literal_bytes(node)) is not None or isinstance(node, exp.Null):
        return lambda row, params, ctx: data
    index = PARAM.get(node) if isinstance(node, exp.Literal) else None
    return None if index is None else lambda row, params, ctx: params[index]


async def evaluate_all_in_duckdb(
    expressions: Sequence[RowExpression], rows: Sequence[Row], ctx: SessionContext, tx: Transaction
) -> list[Sequence[Value]]:
    """Evaluate parameterless `expressions` for each of `rows`, in order: with one query, or else row by row."""
    first = expressions[0]
    if len(rows) > 1:
        warned, variables = len(ctx.warnings), dict(ctx.user_variables)
        with contextlib.suppress(MySQLError, duckdb.Error, pa.ArrowException):  # the per-row retry reports the error
            nodes = [expression.node for expression in expressions]
            now = replace(make_runtime_context(first._services, ctx), stores_values=True)
            results = await try_evaluate_batch(nodes, first._table, now, rows, ctx, tx)
            if results is not None:
                return results
        del ctx.warnings[warned:]
        ctx.user_variables.restore(variables)
    pairs = [(expression, expression.begin_execution(is_shared=True)) for expression in expressions]
    time_slice, results = TimeSlice(ctx), []
    for row in rows:
        if time_slice.is_over():
            await time_slice.yield_now()
        results.append([await expression.evaluate(row, (), ctx, tx, programs) for expression, programs in pairs])
    return results


def _build_query(node: exp.Expression, table: Table, row: Sequence[Value], ctx: SessionContext) -> exp.Select:
    """Build a query that evaluates `node` over one row of `table`, with its literals inline."""
    for literal in node.walk():
        PARAM.pop(literal)
    query = exp.Select(expressions=[exp.alias_(node, "v")])
    used = {c.name.lower() for c in node.find_all(exp.Column)}
    columns = [(c, v) for c, v in zip(table.columns, row, strict=False) if c.name.lower() in used]
    if columns:
        constants = [(c.name, of_column(to_column_literal(c, v, ctx), c.type)) for c, v in columns]
        inner = exp.Select(expressions=[exp.alias_(value, name, quoted=True) for name, value in constants])
        query = query.from_(inner.subquery(table.name, copy=False), copy=False)
    return query


def _make_nested_context(plan_ctx: PlanContext) -> PlanContext:
    """Return a copy of `plan_ctx` for a nested query whose literals are not parameterized."""
    return replace(
        plan_ctx, sql_text="", params=(), pinned_params=set(), sized_params=set(), inlined_params=None, headings={}
    )


def unwrap_last_insert_id(node: exp.Expression) -> tuple[exp.Expression, bool]:
    """Return (x, True) for ``LAST_INSERT_ID(x)``, otherwise (node, False)."""
    if isinstance(node, exp.Paren):
        return unwrap_last_insert_id(node.this)
    if call_name(node) == "last_insert_id" and len(node.expressions) == 1:
        return node.expressions[0], True
    return node, False


def set_last_insert_id(ctx: SessionContext, value: Value) -> None:
    """Apply the side effect of ``LAST_INSERT_ID(value)``."""
    store_insert_id(ctx, int(value or 0))
