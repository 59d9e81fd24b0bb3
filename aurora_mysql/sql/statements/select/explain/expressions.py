"""Prints the expressions and index ranges of a plan, for the EXPLAIN of both endpoints."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.parse.tokens.statement import to_literal
from aurora_mysql.sql.plan.dependencies import resolve
from aurora_mysql.sql.plan.searches import Range
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.trace import Trace

_SIGNS = {"add": "+", "subtract": "-", "multiply": "*", "divide": "/", "modulo": "%", "like": "like"}
_MAX_EXPRESSION_CHARS = 200


class ExpressionWriter:
    """A subclass describes the plans, and adds their merged tables to `_merged`."""

    def __init__(self, trace: Trace, params: Sequence[Value]) -> None:
        self._trace, self._planner, self._params = trace, trace.planner, params
        self._merged: dict[tree.Source, Select] = {}

    def _format_range(self, searched: Range, names: Sequence[str]) -> str:
        parts = []
        for one in searched.restrictions:
            name, value = names[one.position], self._join(one.values) or "..."
            sign = {"low": ">", "high": "<"}.get(one.role, "") + "=" * one.is_included
            if one.role == "prefix":
                parts.append(f"{name} like {self._format(one.values[0].operands[0])}")
            elif one.role == "low" and not one.values:
                parts.append(f"{name} is not null")
            else:
                parts.append(f"{name} {sign} {value}" if one.is_one_value else f"{name} in ({value})")
        return " and ".join(parts)

    def _join(self, exprs: Iterable[tree.Expr], separator: str = ", ") -> str:
        text = ""
        for expr in exprs:
            text += (separator if text else "") + self._format(expr)
            if len(text) > _MAX_EXPRESSION_CHARS:
                return f"{text[:_MAX_EXPRESSION_CHARS]}..."
        return text

    def _format(self, expr: tree.Expr) -> str:
        """Return an expression without its conversions. Rare operations appear as calls."""
        expr = resolve(expr, self._merged)
        match expr:
            case tree.Constant(value=value):
                return to_literal(value)[2]
            case tree.Parameter(index=index):
                return to_literal(self._params[index])[2]
            case tree.ColumnRef(source=tree.TableSource(alias=alias, table=table), position=position):
                return f"{alias}.{table.columns[position].name}"
            case tree.ColumnRef(source=source, position=position):
                return f"{source.alias}.#{position + 1}".lstrip(".")
            case tree.Cast(opcode=opcodes.Arithmetic.NEGATE):
                return f"-{self._join(expr.operands)}"
            case tree.Cast() | tree.LocalTime() | tree.CollationKey() | tree.Let() | tree.InQuery() | tree.Indexable():
                return self._format(expr.operands[-1])
            case tree.Comparison(operator=operator):
                return f"({self._join(expr.operands, f' {operator} ')})"
            case tree.And() | tree.Or():
                return f"({self._join(expr.operands, f' {type(expr).__name__.lower()} ')})"
            case tree.InList(operands=(subject, *items)):
                return f"({self._format(subject)} in ({self._join(items) or '...'}))"
            case tree.Subquery():
                return "exists(subquery)" if isinstance(expr, tree.Exists) else "(subquery)"
            case tree.WindowCall(aggregate=tree.Aggregate() as aggregate):
                return self._format(aggregate)
        name = _name_operation(expr)
        if name in _SIGNS:
            return f"({self._join(expr.operands, f' {_SIGNS[name]} ')})"
        return f"{name}({self._join(expr.operands)})"


def _name_operation(expr: tree.Expr) -> str:
    if isinstance(expr, tree.Aggregate) and expr.function == "first":
        return "max" if expr.order[0].descends else "min"
    if isinstance(expr, tree.Aggregate | tree.WindowCall):
        return expr.function if isinstance(expr.function, str) else "group_concat"
    if isinstance(expr, tree.Call):
        return expr.opcode.name
    names = {
        tree.PythonCall: "function",
        tree.CurrentTime: "now",
        tree.Random: "rand",
        tree.RollupKey: "rollup",
        tree.Relevance: "match",
        tree.TextSearch: "against",
    }
    return names.get(type(expr), type(expr).__name__.lower())
