"""Prints the expressions and index ranges of a plan, as the row executor computes them, for both endpoints' EXPLAIN."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import Call, Cast, PythonCall, Random
from aurora_mysql.sql.bound_tree.conversions import CollationKey
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Constant, Expr, Let, Parameter
from aurora_mysql.sql.bound_tree.groups import GroupKey, RollupFlags
from aurora_mysql.sql.bound_tree.index_searches import TextSearch
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList, Or
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.bound_tree.subqueries import Exists, Subquery
from aurora_mysql.sql.lower.rows.nodes import Accumulator, CurrentTime, Relevance, WindowCall
from aurora_mysql.sql.parse.tokens.statement import to_literal
from aurora_mysql.sql.plan.searches import Range
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.trace import Trace
from aurora_mysql.sql.statements.select.explain.row_nodes import simplify

_SIGNS = {"add": "+", "subtract": "-", "multiply": "*", "divide": "/", "modulo": "%", "like": "like"}
_CALL_NAMES = {PythonCall: "function", CurrentTime: "now", Random: "rand", Relevance: "match", TextSearch: "against"}
_MAX_EXPRESSION_CHARS = 200


class ExpressionWriter:
    """A subclass describes the plans, and adds their merged tables to `_merged`."""

    def __init__(self, trace: Trace, params: Sequence[Value]) -> None:
        self._trace, self._planner, self._params = trace, trace.planner, params
        self._merged: dict[Source, Select] = {}

    def _format_range(self, searched: Range, names: Sequence[str]) -> str:
        parts = []
        for one in searched.restrictions:
            name, value = names[one.position], self._join(one.values) or "..."
            sign = {"low": ">", "high": "<"}.get(one.role, "") + "=" * one.is_included
            if one.role == "prefix":
                parts.append(f"{name} like {self._format(self._simplify(one.values[0]).args[0])}")
            elif one.role == "low" and not one.values:
                parts.append(f"{name} is not null")
            else:
                parts.append(f"{name} {sign} {value}" if one.is_one_value else f"{name} in ({value})")
        return " and ".join(parts)

    def _join(self, exprs: Iterable[Expr], separator: str = ", ") -> str:
        text = ""
        for expr in exprs:
            text += (separator if text else "") + self._format(expr)
            if len(text) > _MAX_EXPRESSION_CHARS:
                return f"{text[:_MAX_EXPRESSION_CHARS]}..."
        return text

    def _simplify(self, expr: Expr) -> Expr:
        return simplify(self._trace.context, expr, self._merged)

    def _format(self, expr: Expr) -> str:
        """Return an expression without its conversions. Rare operations appear as calls."""
        expr = self._simplify(expr)
        match expr:
            case Constant(computed_value=value):
                return to_literal(value)[2]
            case Parameter(index=index):
                return to_literal(self._params[index])[2]
            case ColumnRef(source=TableSource(alias=alias, table=table), position=position):
                return f"{alias}.{table.columns[position].name}"
            case ColumnRef(source=source, position=position):
                return f"{source.alias}.#{position + 1}".lstrip(".")
            case Cast(opcode=opcodes.Arithmetic.NEGATE):
                return f"-{self._join(expr.args)}"
            case Cast() | Call(opcode=opcodes.Date.FROM_UTC) | CollationKey() | Let():
                return self._format(expr.args[-1])
            case Comparison(operator=operator):
                return f"({self._join(expr.args, f' {operator} ')})"
            case And() | Or():
                return f"({self._join(expr.args, f' {type(expr).__name__.lower()} ')})"
            case InList(args=(subject, *items)):
                return f"({self._format(subject)} in ({self._join(items) or '...'}))"
            case Subquery():
                return "exists(subquery)" if isinstance(expr, Exists) else "(subquery)"
            case GroupKey() | RollupFlags():
                return "rollup()"
            case WindowCall(aggregate=Accumulator() as aggregate):
                return self._format(aggregate)
        name = _name_operation(expr)
        if name in _SIGNS:
            return f"({self._join(expr.args, f' {_SIGNS[name]} ')})"
        return f"{name}({self._join(expr.args)})"


def _name_operation(expr: Expr) -> str:
    if isinstance(expr, Accumulator) and expr.function == "first":
        return "max" if expr.order[0].descends else "min"
    if isinstance(expr, Accumulator | WindowCall):
        return expr.function if isinstance(expr.function, str) else "group_concat"
    if isinstance(expr, Call):
        return expr.opcode.name
    return _CALL_NAMES.get(type(expr), type(expr).__name__.lower())
