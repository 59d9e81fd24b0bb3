"""Compile dynamic expressions to steps, which compute a value from one row of the source query.

The evaluator of `evaluator.dynamic` applies operators and built-in functions. A subquery, or an operation that has no
Python implementation, runs as a query of its own for each row, with the row's values as literals.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.model import Column, Routine
from aurora_mysql.catalog.values.text_format import format_time
from aurora_mysql.catalog.values.zero_date import ZeroDate, decode_zero_date
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.sql.context.plan import PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator import dynamic
from aurora_mysql.sql.evaluator.comparisons import COMPARISONS
from aurora_mysql.sql.evaluator.members import Member, try_make_numbering
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.functions.aggregates import call_name, is_aggregate
from aurora_mysql.sql.functions.builtins import is_volatile_call
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.functions.row_calls import Tables
from aurora_mysql.sql.query.materialized_subqueries import MaterializingPlan, Planner, all_rows, materialize
from aurora_mysql.sql.query.sequential.names import ITEM, SOURCE, TYPE, aliased
from aurora_mysql.sql.query.side_effects import (
    COMPUTED_AT,
    Effects,
    assigned_names,
    called_function,
    pending_nodes,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.function import evaluate
from aurora_mysql.sql.routines.program import routine_program
from aurora_mysql.sql.syntax.parentheses import unwrap
from aurora_mysql.sql.syntax.parser import literal_text

#: A key in a node's meta: the number of the operand whose value replaces the node.
_OPERAND = "operand"
_UNSUPPORTED = 1235
#: Nodes that are a part of their parent's syntax and have no value.
_SYNTAX = (exp.Tuple, exp.Interval, exp.Any, exp.All)
_ARITHMETIC = (exp.Add, exp.Sub, exp.Mul, exp.Div, exp.IntDiv, exp.Mod)
_COMPARING = (*COMPARISONS, exp.NullSafeEQ, exp.In, exp.Between)
_JSON_MAKERS = frozenset(
    f"json_{name}"
    for name in ("array", "object", "extract", "set", "insert", "replace", "remove", "array_append", "array_insert",
                 "merge_patch", "merge_preserve", "keys", "arrayagg", "objectagg")
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Execution:
    """One execution of a statement. Its stored functions may not write the `busy` tables."""

    ctx: SessionContext
    tx: Transaction
    params: Sequence[Value]
    busy: Tables


Step = Callable[[Sequence[Value], Execution], Awaitable[Value]]
_Operation = Callable[[list[Value], Execution], Awaitable[Value]]


class StepCompiler:
    """Compiles the expressions of one statement, whose columns `names.resolve` has marked.

    `extract` adds a static expression to the source query and returns its position in a row. `with_` is the statement's
    WITH clause.
    """

    def __init__(
        self,
        effects: Effects,
        extract: Callable[[exp.Expression], int],
        planner: Planner,
        with_: exp.Expression | None,
    ) -> None:
        self._effects, self._extract, self._planner, self._with = effects, extract, planner, with_
        self._plan_ctx = effects.plan_ctx
        #: Some step may run a query, so the source query must be read to its end first.
        self.runs_queries = False

    def compile(self, node: exp.Expression) -> Step:
        if isinstance(node, exp.Paren):
            return self.compile(node.this)
        if COMPUTED_AT in node.meta or ITEM in node.meta:
            return partial(_read, node.meta[COMPUTED_AT if COMPUTED_AT in node.meta else ITEM])
        if not self._effects.is_dynamic(node) and not any(ITEM in part.meta for part in pending_nodes(node)):
            return partial(_read, self._extract(node))
        if isinstance(node, exp.Window) or is_aggregate(node):
            raise unsupported("assigning user variables in this aggregate or window function")
        if (routine := called_function(node, self._plan_ctx)) is not None:
            self.runs_queries = True
            call = node.expression if isinstance(node, exp.Dot) else node
            parameters = routine_program(routine).parameters
            arguments = [
                argument
                if self._effects.is_dynamic(argument)
                else for_column(argument.copy(), Column("", parameter.type))
                for argument, parameter in zip(call.expressions, parameters, strict=True)
            ]
            return self._eager(_StoredCall(routine, call.sql(dialect="mysql"), self._plan_ctx), arguments)
        if isinstance(node, exp.Coalesce) or call_name(node) in ("coalesce", "ifnull"):
            return partial(_first_value, [self.compile(operand) for operand in node.iter_expressions()])
        apply, operands = self._try_python(node)
        if apply is not None and isinstance(node, exp.And | exp.Or | exp.If | exp.Case):
            return partial(_apply_lazily, apply, [self.compile(operand) for operand in operands])
        if apply is None or (
            call_name(node).startswith("json_") and any(_is_json(o, self._plan_ctx) for o in operands)
        ):
            apply, operands = None, list(self._operands(node))
        elif not isinstance(node, exp.Func) and not isinstance(node.args.get("expression"), exp.Interval):
            return self._eager(
                partial(_apply, _with_collation(apply, node, operands), None),
                [_as_operand_of(node, o) for o in operands],
            )
        self.runs_queries = True
        query = _Query(node, operands, self._with, self._effects, self._planner)
        operation: _Operation = query if apply is None else partial(_apply, apply, query)
        return self._eager(operation, [_as_operand_of(node, operand) for operand in operands])

    def _eager(self, operation: _Operation, operands: Sequence[exp.Expression]) -> Step:
        return partial(_apply_eagerly, operation, [self.compile(operand) for operand in operands])

    def _try_python(self, node: exp.Expression) -> tuple[dynamic.Step | None, list[exp.Expression]]:
        """Return the operation of `node` as a function of its operands' values, if there is one, and the operands."""
        operands: list[exp.Expression] = []

        def operand(part: exp.Expression) -> dynamic.Step | None:
            if part is node:
                return None
            if isinstance(part, _SYNTAX) or (isinstance(part, exp.Query) and len(part.selects) > 1):
                raise unsupported("this operand")
            position = len(operands)
            operands.append(part)
            is_compared = isinstance(node, _COMPARING) or (isinstance(node, exp.Case) and part is node.this)
            column_type = unwrap(part).meta.get(TYPE)
            if is_compared and column_type is not None and (number_of := try_make_numbering(column_type)) is not None:
                return partial(_read_member, position, number_of)
            return lambda values, ctx: values[position]

        try:
            return dynamic.compile_dynamic(node, operand, self._plan_ctx.services), operands
        except MySQLError as error:
            if error.errno != _UNSUPPORTED:
                raise
            return None, []

    def _operands(self, node: exp.Expression) -> Iterator[exp.Expression]:
        """Yield the parts of `node` that a query without the statement's tables can't evaluate."""
        if isinstance(node, exp.Query):
            yield from (part for part in pending_nodes(node) if _reads_row(part))
            return
        for child in node.iter_expressions():
            is_row_set = isinstance(child, exp.Query) and (
                child.arg_key == "query" or isinstance(node, exp.Exists | exp.Any | exp.All) or len(child.selects) > 1
            )
            if is_row_set or isinstance(child, _SYNTAX) or (isinstance(node, exp.Escape) and child is node.this):
                yield from self._operands(child)
            elif self._effects.is_dynamic(child) or any(
                _reads_row(part) or is_aggregate(part) or isinstance(part, exp.Window) for part in pending_nodes(child)
            ):
                yield child


def _reads_row(node: exp.Expression) -> bool:
    return isinstance(node, exp.Column) and any(key in node.meta for key in (SOURCE, ITEM, COMPUTED_AT))


def _is_json(node: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return True if `node` is a JSON value. In Python it is a string like any other."""
    if (routine := called_function(node, plan_ctx)) is not None:
        returns = routine_program(routine).returns
        return returns is not None and returns.type.name == "json"
    if isinstance(node, exp.Cast):
        return node.to.is_type("json")
    is_column = TYPE in node.meta and node.meta[TYPE].kind == "json"
    return is_column or isinstance(node, exp.JSONExtract) or call_name(node) in _JSON_MAKERS


def _as_operand_of(operation: exp.Expression, node: exp.Expression) -> exp.Expression:
    """Let DuckDB convert a column whose number or text differs from the value that Python receives."""
    declared = node.meta[TYPE].declared if TYPE in node.meta else None
    if declared is not None and declared.values and isinstance(operation, _ARITHMETIC):
        return exp.Add(this=node.copy(), expression=exp.Literal.number(0))
    if declared is not None and (declared.name == "float" or declared.zerofill) and "concat" in call_name(operation):
        return exp.Anonymous(this="CONCAT", expressions=[node.copy()])
    return node


def _with_collation(apply: dynamic.Step, node: exp.Expression, operands: list[exp.Expression]) -> dynamic.Step:
    """Make a comparison with a string column use the column's collation."""
    collation = next((operand.meta[TYPE].collation for operand in operands if TYPE in operand.meta), None)
    if collation is None or not isinstance(node, _COMPARING):
        return apply

    def compare(values: Sequence[Value], ctx: SessionContext) -> Value:
        if all(isinstance(value, str) for value in values):
            values = [collation_key(str(value), collation).encode("utf-8", "surrogatepass") for value in values]
        return apply(values, ctx)

    return compare


def _read_member(position: int, number_of: Callable[[str], int], values: Sequence[Value], _: SessionContext) -> Value:
    value = values[position]
    if not isinstance(value, str):
        return value
    member = Member(value)
    member.number = number_of(value)
    return member


async def _read(position: int, row: Sequence[Value], _: Execution) -> Value:
    return row[position]


async def _first_value(steps: list[Step], row: Sequence[Value], run: Execution) -> Value:
    for step in steps:
        if (value := await step(row, run)) is not None:
            return value
    return None


async def _apply_eagerly(operation: _Operation, steps: list[Step], row: Sequence[Value], run: Execution) -> Value:
    return await operation([await step(row, run) for step in steps], run)


async def _apply(apply: dynamic.Step, fallback: _Operation | None, values: list[Value], run: Execution) -> Value:
    try:
        return apply(values, run.ctx)
    except MySQLError as error:
        if fallback is None or error.errno != _UNSUPPORTED:
            raise
    return await fallback(values, run)


async def _apply_lazily(apply: dynamic.Step, steps: list[Step], row: Sequence[Value], run: Execution) -> Value:
    """Evaluate AND, OR, IF or CASE. `apply` is pure, so it is repeated until it has every operand that it reads."""
    values: dict[int, Value] = {}
    while True:
        try:
            return apply(values, run.ctx)  # type: ignore[arg-type]
        except KeyError as missing:
            position = missing.args[0]
        values[position] = await steps[position](row, run)


class _StoredCall:
    """The operation that calls a stored function."""

    def __init__(self, routine: Routine, text: str, plan_ctx: PlanContext) -> None:
        self._routine, self._text, self._services = routine, text, plan_ctx.services
        returns = routine_program(routine).returns
        assert returns is not None
        self._kind = types.from_column_type(returns.type).kind

    async def __call__(self, values: list[Value], run: Execution) -> Value:
        value = await evaluate(self._routine, self._text, values, self._services, run.ctx, run.tx, run.busy)
        if isinstance(value, str) and self._kind in ("decimal", "wide"):
            return Decimal(value)
        return decode_zero_date(value) if isinstance(value, str) and self._kind in ("date", "datetime") else value


class _Query:
    """The operation that evaluates `node` as a query, with literals in place of `operands`."""

    def __init__(
        self,
        node: exp.Expression,
        operands: Sequence[exp.Expression],
        with_: exp.Expression | None,
        effects: Effects,
        planner: Planner,
    ) -> None:
        self._planner, self._services, self._database = planner, effects.plan_ctx.services, effects.plan_ctx.database
        for number, operand in enumerate(operands):
            operand.meta[_OPERAND] = number
        self._template = effects.plan_ctx.track_temporary(node.copy())
        for operand in operands:
            del operand.meta[_OPERAND]
        self._with = None if with_ is None else effects.plan_ctx.track_temporary(with_.copy())
        self._is_json = [_is_json(operand, effects.plan_ctx) for operand in operands]
        parts = list(pending_nodes(node))
        self._variables = sorted({part.name.lower() for part in parts if isinstance(part, exp.Parameter)})
        self._is_repeatable = not any(
            called_function(part, effects.plan_ctx) or (isinstance(part, exp.Anonymous) and is_volatile_call(part))
            for part in parts
        ) and not (effects.has_calls and node.find(exp.Table))
        #: The input and the result of the last query, if that query changed no variable.
        self._last: tuple[str, Value] | None = None

    async def __call__(self, values: list[Value], run: Execution) -> Value:
        # A walk that has reached the end of its tree repeats one query for all remaining rows.
        before = self._input(values, run.ctx)
        if self._last is not None and self._last[0] == before:
            return self._last[1]
        plan_ctx = replace(make_runtime_context(self._services, run.ctx, run.params), database=self._database)
        plan_ctx.stores_values = True
        with plan_ctx.planning():
            plan = self._plan(values, plan_ctx)
        run.ctx.busy_tables.extend(run.busy)
        try:
            rows = await all_rows(await plan.run(run.ctx, run.tx, run.params))
        finally:
            del run.ctx.busy_tables[len(run.ctx.busy_tables) - len(run.busy) :]
        if len(rows) > 1:
            raise mysql_error(1242)
        value = rows[0][0] if rows else None
        if self._is_repeatable and before == self._input(values, run.ctx):
            self._last = before, value
        return value

    def _input(self, values: list[Value], ctx: SessionContext) -> str:
        return repr((values, [ctx.user_variables.get(name) for name in self._variables]))

    def _plan(self, values: list[Value], plan_ctx: PlanContext) -> MaterializingPlan:
        literals = [
            exp.cast(_literal(value), "JSON") if is_json else _literal(value)
            for value, is_json in zip(values, self._is_json, strict=True)
        ]
        node = self._template.transform(lambda part: literals[part.meta[_OPERAND]] if _OPERAND in part.meta else part)
        node.args.pop("alias", None)
        is_subquery = isinstance(node, exp.Query)
        query = unwrap(node) if is_subquery else exp.Select(expressions=[aliased(node, "value")])
        query.parent = None
        plan_ctx.track_temporary(query)
        if self._with is not None and query.args.get("with_") is None:
            query.set("with_", self._with.copy())
        tables = []
        for part in () if is_subquery else list(node.walk(prune=lambda inner: isinstance(inner, exp.Select))):
            if isinstance(part, exp.Select) and assigned_names(part):
                if isinstance(part.parent, exp.Exists) and part.args.get("limit") is None:
                    part.limit(1, copy=False)
                tables.append(materialize(part, plan_ctx, self._planner))
        return MaterializingPlan(tables, self._planner(query, plan_ctx))


def _literal(value: Value) -> exp.Expression:
    if value is None:
        return exp.Null()
    if isinstance(value, bytes):
        return exp.Anonymous(this="UNHEX", expressions=[exp.Literal.string(value.hex())])
    if isinstance(value, int | Decimal | float):
        text = str(int(value)) if isinstance(value, int) else literal_text(value)
        exponent = "e0" if isinstance(value, float) and "e" not in text else ""
        number = exp.Literal(this=text.lstrip("-") + exponent, is_string=False)
        # The parentheses keep a number in ORDER BY from being a position.
        return exp.Paren(this=exp.Neg(this=number) if text.startswith("-") else number)
    if isinstance(value, dt.timedelta):
        digits = 6 if value.microseconds else 0
        return exp.cast(exp.Literal.string(format_time(value, digits)), f"TIME({digits})")
    if isinstance(value, dt.date) and not isinstance(value, ZeroDate):
        kind = f"DATETIME({6 if value.microsecond else 0})" if isinstance(value, dt.datetime) else "DATE"
        return exp.cast(exp.Literal.string(str(value)), kind)
    return exp.Literal.string(str(value))
