"""The row evaluator: compile expressions to Python closures over rows, with MySQL's exact semantics.

It covers the common types and values, and leaves everything else to DuckDB. For an expression that it doesn't cover,
compiling raises `UnsupportedExpression`. For a value that it doesn't cover, the closure raises `FallbackToDuckDB`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.json_format import json_number_text
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator import arithmetic, conditions
from aurora_mysql.sql.evaluator.calls import compile_call
from aurora_mysql.sql.evaluator.casts import compile_cast, compile_typed_literal
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.evaluator.comparisons import COMPARISONS, compile_comparison, compile_in
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.literals import try_literal_bytes
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions import column_coercion
from aurora_mysql.sql.functions.builtins import FUNCTIONS, SYNTAX_FUNCTIONS, find_function
from aurora_mysql.sql.functions.compiled import (
    CompiledExpr,
    FallbackToDuckDB,
    RowFunction,
    UnsupportedExpression,
    in_common_type,
    map_value,
    to_condition,
    to_string,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.dialect import LITERAL_CHARSET
from aurora_mysql.sql.syntax.keywords import BARE_FUNCTIONS
from aurora_mysql.sql.syntax.parser import LIST_PARAM
from aurora_mysql.sql.syntax.statement import SHORT_DECIMAL_DIGITS

#: The maximum nesting of function calls. They run on the event loop, for up to about a thousand rows.
_MAX_CALL_DEPTH = 12
#: A longer integer literal may not fit a BIGINT, so its plan would not work for other values.
_MAX_INTEGER_DIGITS = 18
_UTF8_INTRODUCERS = frozenset(("_utf8mb4", "_utf8mb3", "_utf8"))


class RowCompiler:
    """Compiles the expressions of one statement over the rows that `names` describes.

    With `no_fallback`, only expressions that never raise `FallbackToDuckDB` are compiled.
    """

    #: The plan depends on the scale of decimal literals.
    keeps_decimals = False

    def __init__(self, names: ColumnResolver, plan_ctx: PlanContext, *, no_fallback: bool = False) -> None:
        self.names, self.plan_ctx, self.no_fallback = names, plan_ctx, no_fallback
        self.stores = plan_ctx.stores_values
        self._instant: CompiledExpr | None = None
        #: The number of function calls around the expression that is being compiled.
        self.call_depth = 0

    @property
    def connection_collation(self) -> str:
        return self.plan_ctx.settings.collation_connection

    @property
    def date_rules(self) -> DateRules:
        return self.plan_ctx.settings.date_rules

    def try_compile(self, node: exp.Expression) -> CompiledExpr | None:
        """Compile `node`, or return None if it needs DuckDB."""
        try:
            return self.compile(node)
        except UnsupportedExpression:
            return None

    def statement_start(self, make: Callable[[SessionContext], Any]) -> CompiledExpr:
        """Return the statement's start time, which `make` reads once for all its uses."""
        if self._instant is None:
            self._instant = CompiledExpr(types.datetime(6), lambda row, params, ctx: make(ctx), constant=True)
        return self._instant

    def in_common_type(self, parts: Sequence[CompiledExpr]) -> tuple[list[CompiledExpr], SqlType]:
        """Convert the branches of CASE, IF or COALESCE to their common type."""
        compiled, t = in_common_type(parts)
        if not self.keeps_decimals and any(part.literal and part.t.kind == "decimal" for part in parts):
            raise UnsupportedExpression
        return compiled, t

    def compare(self, operator: type[exp.Expression], left: CompiledExpr, right: CompiledExpr) -> CompiledExpr:
        return compile_comparison(self, operator, left, right)

    def pin_integer(self, node: exp.Expression) -> int:
        """Return the value of an integer literal and pin it in the plan. Raises UnsupportedExpression for others."""
        if not isinstance(node, exp.Literal) or node.is_string or not str(node.this).isdigit():
            raise UnsupportedExpression
        self.plan_ctx.pin_literals(node)
        return int(node.this)

    def require_fallback(self) -> None:
        """Declare that the expression may raise FallbackToDuckDB. Raises UnsupportedExpression with `no_fallback`."""
        if self.no_fallback:
            raise UnsupportedExpression

    def compile(self, node: exp.Expression) -> CompiledExpr:
        """Compile `node`. Raises UnsupportedExpression if it needs DuckDB."""
        handler = _HANDLERS.get(type(node))
        if handler is None:
            raise UnsupportedExpression
        return handler(self, node)

    def compile_all(self, nodes: Sequence[exp.Expression]) -> list[CompiledExpr]:
        return [self.compile(node) for node in nodes]


def compile_row_expression(
    node: exp.Expression, table: Table, plan_ctx: PlanContext, *, no_fallback: bool = True
) -> RowFunction | None:
    """Return a closure that evaluates `node` over a stored row of `table`, or None if it needs DuckDB.

    Results are as clients see them: a TIMESTAMP is in the session's time zone. The closure may raise 1690 and, unless
    `no_fallback` is set, FallbackToDuckDB.
    """
    part = compile_typed_expression(node, table, plan_ctx, no_fallback=no_fallback)
    return None if part is None else part.run


def compile_typed_expression(
    node: exp.Expression, table: Table, plan_ctx: PlanContext, *, no_fallback: bool = True
) -> CompiledExpr | None:
    """Compile like `compile_row_expression`, but also return the expression's type and properties."""
    if (literal := try_literal_bytes(node)) is not None:
        return CompiledExpr(types.BINARY, lambda row, params, ctx: literal, constant=True)
    if not (plan_ctx.uses_row_store or isinstance(node, exp.Literal | exp.Null | exp.Column)):
        return None
    compiler = RowCompiler(ColumnResolver([(table.name.lower(), table)], plan_ctx), plan_ctx, no_fallback=no_fallback)
    compiler.stores = True
    return compiler.try_compile(node)


def _paren(compiler: RowCompiler, node: exp.Paren) -> CompiledExpr:
    return compiler.compile(node.this)


def _null(_: RowCompiler, __: exp.Null) -> CompiledExpr:
    return CompiledExpr(types.NULL, lambda row, params, ctx: None, literal=True, constant=True)


def _boolean(_: RowCompiler, node: exp.Boolean) -> CompiledExpr:
    truth = int(bool(node.this))
    return CompiledExpr(types.BOOL, lambda row, params, ctx: truth, constant=True)


def _literal(compiler: RowCompiler, node: exp.Literal) -> CompiledExpr:
    index, text = node.meta.get("param"), str(node.this)
    value: Value = text

    def typed_as(t: SqlType) -> CompiledExpr:
        if index is None:
            return CompiledExpr(t, lambda row, params, ctx: value, literal=True, constant=True)
        list_index: int = index
        return CompiledExpr(
            t, lambda row, params, ctx: params[list_index], literal=True, constant=True, index=list_index
        )

    if node.is_string:
        return typed_as(types.STRING)
    if text.isdigit():
        if len(text) > _MAX_INTEGER_DIGITS:
            raise UnsupportedExpression
        value = int(text)
        return typed_as(SqlType("int", precision=len(text) if index is None else _MAX_INTEGER_DIGITS))
    if "e" in text.lower():
        value = float(text)
        if not math.isfinite(value):
            raise UnsupportedExpression
        return typed_as(types.DOUBLE)
    if len(text) > types.MAX_DIGITS:
        raise UnsupportedExpression
    integer_part, _, fraction = text.partition(".")
    if (
        index is not None
        and not compiler.keeps_decimals
        and len(integer_part) <= SHORT_DECIMAL_DIGITS
        and len(fraction) <= SHORT_DECIMAL_DIGITS
    ):
        # The fingerprint guarantees that other literals for this plan are as short.
        return typed_as(SqlType("decimal", 2 * SHORT_DECIMAL_DIGITS, SHORT_DECIMAL_DIGITS))
    compiler.plan_ctx.pin_literals(node)
    value, index = Decimal(text), None
    return typed_as(SqlType("decimal", max(len(integer_part.lstrip("0")), 1) + len(fraction), len(fraction)))


def _introducer(compiler: RowCompiler, node: exp.Introducer) -> CompiledExpr:
    """Compile ``_utf8mb4'text'``, which is how MySQL's dumps write the strings in generated columns and checks."""
    text = node.expression
    if str(node.this).lower() not in _UTF8_INTRODUCERS or not (isinstance(text, exp.Literal) and text.is_string):
        raise UnsupportedExpression
    if LITERAL_CHARSET in text.meta:
        raise UnsupportedExpression
    return _literal(compiler, text)


def _column(compiler: RowCompiler, node: exp.Column) -> CompiledExpr:
    if not node.table and not node.this.args.get("quoted") and compiler.names.count_matches(node) == 0:
        if node.name.upper() not in BARE_FUNCTIONS:
            raise UnsupportedExpression
        return compile_call(compiler, FUNCTIONS[node.name.lower()], node)
    located = compiler.names.locate(node)
    if located is None:
        raise UnsupportedExpression
    column, position = located
    t = types.from_column_type(column.type)
    if t.kind == "wide":
        raise UnsupportedExpression
    return CompiledExpr(t, lambda row, params, ctx: row[position], column=position)


def _variable(compiler: RowCompiler, name: str, scope: str | None, t: types.SqlType) -> CompiledExpr:
    variables = compiler.plan_ctx.services.variables
    return CompiledExpr(
        t, lambda row, params, ctx: variables.get(name, ctx, scope), literal=t.kind == "string", constant=True
    )


def _system_variable(compiler: RowCompiler, node: exp.SessionParameter) -> CompiledExpr:
    """Compile ``@@name`` if its value is an integer or a string."""
    scope = None if node.args.get("kind") is None else str(node.args["kind"]).lower().replace("local", "session")
    name = node.name.lower()
    current = compiler.plan_ctx.services.variables.get(name, compiler.plan_ctx.ctx, scope)
    if isinstance(current, str):
        return _variable(compiler, name, scope, types.STRING)
    if not isinstance(current, int) or not -(2**63) <= current < 2**63:
        raise UnsupportedExpression
    return _variable(compiler, name, scope, types.INT)


def _is(compiler: RowCompiler, node: exp.Is) -> CompiledExpr:
    part = compiler.compile(node.this)
    run = part.run
    if isinstance(node.expression, exp.Null):
        match = compiler.names.resolve(node.this)
        if match is not None and match[1].type.name in ("date", "datetime") and not match[1].nullable:
            raise UnsupportedExpression  # In such a column IS NULL matches the zero date.
        return CompiledExpr(
            types.BOOL, lambda row, params, ctx: int(run(row, params, ctx) is None), constant=part.constant
        )
    if not isinstance(node.expression, exp.Boolean):
        raise UnsupportedExpression
    to_condition(part)
    expected = bool(node.expression.this)

    def is_truth(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        value = run(row, params, ctx)
        return int(value is not None and bool(value) == expected)

    return CompiledExpr(types.BOOL, is_truth, constant=part.constant)


def _in(compiler: RowCompiler, node: exp.In) -> CompiledExpr:
    if LIST_PARAM in node.meta or not node.expressions or any(map(node.args.get, ("query", "unnest", "field"))):
        raise UnsupportedExpression
    return compile_in(compiler, compiler.compile(node.this), compiler.compile_all(node.expressions))


def _for_column(compiler: RowCompiler, node: exp.Expression, target: str) -> CompiledExpr:
    part = compiler.compile(node)
    if target == "binary" and compiler.plan_ctx.has_non_utf8_literals:
        raise UnsupportedExpression
    if not column_coercion.needs_conversion(part.t, target):
        return part
    if part.t.kind == "json" and target in ("string", "binary"):
        return to_string(part)
    if part.t.kind == "json":
        return map_value(part, types.STRING, json_number_text)
    if not part.t.temporal:
        raise UnsupportedExpression
    return to_string(part)


def _call(compiler: RowCompiler, node: exp.Anonymous) -> CompiledExpr:
    if (target := column_coercion.target_of(node)) is not None:
        return _for_column(compiler, node.expressions[0], target)
    if (kind := column_coercion.type_of(node)) is not None:
        return compile_typed_literal(compiler, node.expressions[0], kind)
    return _builtin_call(compiler, node)


def _builtin_call(compiler: RowCompiler, node: exp.Expression) -> CompiledExpr:
    function = find_function(node)
    if compiler.call_depth >= _MAX_CALL_DEPTH or function is None:
        raise UnsupportedExpression
    compiler.call_depth += 1
    try:
        return compile_call(compiler, function, node)
    finally:
        compiler.call_depth -= 1


_HANDLERS: dict[type[exp.Expression], Callable[[RowCompiler, Any], CompiledExpr]] = {
    exp.Paren: _paren,
    exp.Null: _null,
    exp.Boolean: _boolean,
    exp.Literal: _literal,
    exp.Introducer: _introducer,
    exp.Column: _column,
    exp.Between: conditions.between,
    exp.Is: _is,
    exp.Not: conditions.negation,
    exp.And: conditions.connector,
    exp.Or: conditions.connector,
    exp.In: _in,
    exp.Like: conditions.like,
    exp.If: conditions.if_,
    exp.Case: conditions.case,
    exp.Cast: compile_cast,
    exp.Add: arithmetic.compile_arithmetic,
    exp.Sub: arithmetic.compile_arithmetic,
    exp.Mul: arithmetic.compile_arithmetic,
    exp.Neg: arithmetic.compile_negation,
    exp.Div: arithmetic.compile_division,
    exp.IntDiv: arithmetic.compile_integer_division,
    exp.Mod: arithmetic.compile_integer_division,
    exp.Anonymous: _call,
    **dict.fromkeys(SYNTAX_FUNCTIONS, _builtin_call),
    exp.SessionParameter: _system_variable,
    exp.NullSafeEQ: conditions.comparison,
    **dict.fromkeys(COMPARISONS, conditions.comparison),
}

__all__ = [
    "FallbackToDuckDB",
    "RowCompiler",
    "RowFunction",
    "compile_row_expression",
    "compile_typed_expression",
]
