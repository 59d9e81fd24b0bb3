"""Aggregates and GROUP BY over few rows in memory.

A group becomes one row: its first row's columns, then the values of the aggregates. What the statement asks of it
(items, HAVING, ORDER BY) is compiled over such rows.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import partial, reduce
from math import isfinite
from operator import add
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.arithmetic import decimal_divider
from aurora_mysql.sql.evaluator.compiler import RowCompiler
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.aggregates import call_name, is_aggregate
from aurora_mysql.sql.functions.compiled import (
    EXACT,
    CompiledExpr,
    FallbackToDuckDB,
    RowFunction,
    UnsupportedExpression,
    map_value,
    to_number,
)
from aurora_mysql.sql.result import Value

#: Of the values of a group's rows that are not NULL.
_Reduce = Callable[[Sequence[Any]], Any]


@dataclass(frozen=True, slots=True)
class _Aggregate:
    """`of` is computed of every row, None for COUNT(*)."""

    of: RowFunction | None
    reduce: _Reduce

    def value(self, rows: Sequence[Row], params: Sequence[Value], ctx: SessionContext) -> Any:
        of = self.of
        if of is None:
            return len(rows)
        return self.reduce([value for row in rows if (value := of(row, params, ctx)) is not None])


class Groups:
    """The groups of one statement. `width`: how many columns a row has."""

    def __init__(self, width: int) -> None:
        self._width = width
        self._keys: list[RowFunction] | None = None
        self._aggregates: list[_Aggregate] = []
        self._known: dict[exp.Expression, CompiledExpr] = {}

    def group_by(self, keys: Sequence[CompiledExpr]) -> None:
        """Rows whose `keys` are equal are one group. Without this, all rows are."""
        self._keys = [key_of(key).run for key in keys]

    def rows(self, found: Sequence[Row], params: Sequence[Value], ctx: SessionContext) -> list[Row]:
        """One for each group."""
        rows, keys = list(found), self._keys
        if keys is None:
            return [self._row(rows, params, ctx)]
        groups: dict[Any, list[Row]] = {}
        for row in rows:
            groups.setdefault(tuple([key(row, params, ctx) for key in keys]), []).append(row)
        return [self._row(members, params, ctx) for members in groups.values()]

    def _row(self, members: Sequence[Row], params: Sequence[Value], ctx: SessionContext) -> Row:
        first = members[0] if members else (None,) * self._width
        return (*first, *[aggregate.value(members, params, ctx) for aggregate in self._aggregates])

    def part(self, c: RowCompiler, node: exp.Expression) -> CompiledExpr | None:
        """What `node` is of a group's row, if it is an aggregate. Raises Beyond for those that are DuckDB's."""
        if not is_aggregate(node):
            return None
        known = self._known.get(node)
        if known is None:
            aggregate, t = _aggregate(c, node)
            at = self._width + len(self._aggregates)
            self._aggregates.append(aggregate)
            known = self._known[node] = CompiledExpr(t, partial(_value_at, at))
        return known


def _value_at(position: int, row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
    return row[position]


def key_of(part: CompiledExpr) -> CompiledExpr:
    """What values are told apart by: texts by their collation."""
    if part.t.kind == "string":
        return map_value(part, part.t, partial(collation_key, collation=part.t.collation))
    if part.t.kind in ("json", "double", "float", "wide"):
        raise UnsupportedExpression
    return part


def sort_key_of(c: RowCompiler, part: CompiledExpr) -> RowFunction:
    """What rows sort by: NULL first, text by its collation."""
    if part.t.kind in ("json", "float", "wide") or part.t.conflict:
        raise UnsupportedExpression
    declared, run = part.t.declared, part.run
    if declared is not None and declared.name == "set":
        raise UnsupportedExpression
    if declared is not None and declared.name == "enum":
        # (A value that was none of them is stored as an empty text, and comes first.)
        run = map_value(part, types.INT, {text: at for at, text in enumerate(("", *declared.values))}.__getitem__).run
    elif part.t.kind == "string":
        run = map_value(part, part.t, partial(text_sort_key, collation=part.t.collation or c.connection_collation)).run

    def key(row: Row, params: Sequence[Value], ctx: SessionContext) -> Any:
        value = run(row, params, ctx)
        return value is not None, value

    return key


def _aggregate(c: RowCompiler, node: exp.Expression) -> tuple[_Aggregate, SqlType]:
    name = call_name(node)
    arguments = [node.this, *node.expressions] if isinstance(node, exp.Count) else list(node.expressions)
    if len(arguments) != 1:
        raise UnsupportedExpression
    argument = arguments[0]
    if name == "count" and isinstance(argument, exp.Star):
        return _Aggregate(None, len), types.INT
    distinct = isinstance(argument, exp.Distinct)
    if isinstance(argument, exp.Distinct):
        if len(argument.expressions) != 1 or argument.args.get("on"):
            raise UnsupportedExpression
        argument = argument.expressions[0]
    part = c.compile_ungrouped(argument)
    if name == "count":
        if distinct:
            return _Aggregate(key_of(part).run, lambda values: len(set(values))), types.INT
        return _Aggregate(part.run, len), types.INT
    if distinct:
        raise UnsupportedExpression
    if name in ("min", "max"):
        return _extreme(min if name == "min" else max, part, c)
    if name in ("sum", "avg"):
        return _sum(part) if name == "sum" else _average(part, c.plan_ctx.settings.div_precision_increment)
    raise UnsupportedExpression


def _extreme(choose: Callable[..., Any], part: CompiledExpr, c: RowCompiler) -> tuple[_Aggregate, SqlType]:
    if part.t.kind == "bool":
        return _Aggregate(part.run, lambda values: choose(values, default=None)), types.INT
    if part.t.kind == "string" and not part.t.conflict:
        # Of texts that are equal the first one.
        order = partial(text_sort_key, collation=part.t.collation or c.connection_collation)
        return _Aggregate(
            part.run, lambda values: choose(values, key=order, default=None)
        ), part.t.without_declaration()
    if part.t.kind not in ("int", "uint", "decimal", "double", "date", "datetime", "time"):
        raise UnsupportedExpression
    return _Aggregate(part.run, lambda values: choose(values, default=None)), part.t.without_zerofill()


def _exact(part: CompiledExpr) -> CompiledExpr:
    if part.t.kind not in ("int", "uint", "decimal") or part.t.display_scale is not None:
        raise UnsupportedExpression
    return part


def _double_sum(values: Sequence[float]) -> float:
    """One after the other, as MySQL adds them (:func:`sum` makes up for what is rounded since Python 3.12)."""
    found = reduce(add, values, 0.0)
    if not isfinite(found):
        raise FallbackToDuckDB
    return found


def _sum(part: CompiledExpr) -> tuple[_Aggregate, SqlType]:
    part = to_number(part)
    if part.t.kind == "double":
        t = types.computed_double([part.t])
        return _Aggregate(part.run, lambda values: _double_sum(values) if values else None), t
    part = _exact(part)
    whole, scale = types.decimal_digits(part.t)
    total = _integer_sum if part.t.integral else _decimal_sum
    t = SqlType("decimal", min(types.MAX_DIGITS, whole + scale + 22), scale)
    return _Aggregate(part.run, lambda values: total(values) if values else None), t


def _integer_sum(values: Sequence[int]) -> Decimal:
    return Decimal(sum(values))


def _decimal_sum(values: Sequence[Decimal]) -> Decimal:
    return reduce(EXACT.add, values)


def _average(part: CompiledExpr, increment: int) -> tuple[_Aggregate, SqlType]:
    """Compile AVG, which has `increment` more decimals than its values."""
    part = to_number(part)
    if part.t.kind == "double":
        t = types.computed_double([part.t], increment)
        return _Aggregate(part.run, lambda values: _double_sum(values) / len(values) if values else None), t
    part = _exact(part)
    whole, scale = types.decimal_digits(part.t)
    quotient, t = decimal_divider(whole, scale, 0, increment, rows=True)

    def average(values: Sequence[Any]) -> Decimal | None:
        return quotient(reduce(EXACT.add, map(Decimal, values)), Decimal(len(values))) if values else None

    return _Aggregate(part.run, average), t
