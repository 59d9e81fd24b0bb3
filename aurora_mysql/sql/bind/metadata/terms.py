"""`Term`, a compact copy of an expression from which its metadata can be derived for any values of its literals.

A cached plan keeps terms instead of the syntax tree, because ``CONCAT(name, 'x')`` and ``CONCAT(name, 'xyz')`` share a
plan but not a length.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.builtins import find_function
from aurora_mysql.sql.functions.registry import Function
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Grouping
from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
from aurora_mysql.sql.parse.rewrites.nested_calls import NESTED
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType


class Term(NamedTuple):
    """An operation and its operands.

    `operation` is a function's name or sqlglot's key for an operator. `value` is the value of a ``literal``, the unit
    of ``extract``, and the maximum length, if known, of a ``column``, ``cast`` or ``group_concat``.
    """

    operation: str
    type: SqlType
    nullable: bool = True
    operands: tuple[Term, ...] = ()
    value: Any = None
    #: For a parameterized literal, its index among the statement's literals.
    param_index: int | None = None
    function: Function | None = None


@dataclass(frozen=True, slots=True)
class ColumnOrigin:
    """How a query computes one of its columns. Calling it returns the column's maximum length in characters."""

    term: Term
    measure: Callable[[Term], int]
    #: Set if the query is a derived table or a view. The column of a CTE may also get values from its recursive part.
    is_complete: bool = False
    #: The table column that is selected unchanged.
    source: tuple[Column, Table] | None = None
    #: MySQL would read the column from a temporary table.
    is_materialized: bool = False

    def __call__(self) -> int:
        return self.measure(self.term)


_UNKNOWN = Term("unknown", types.STRING)
#: The most nodes of one select item that are copied. The length of the rest is unknown.
_MAX_TERMS = 256

_ALWAYS_PRESENT = frozenset((
    "is", "nullsafeeq", "exists", "count", "row_number", "rank", "dense_rank", "cume_dist", "percent_rank", "ntile",
    "bit_and", "bit_or", "bit_xor", "isnull", "grouping", "field", "interval", "coercibility", "version", "rand",
    "curdate", "curtime", "sysdate", "utc_date", "utc_time", "utc_timestamp", "connection_id", "row_count",
    "found_rows", "uuid_short", "sleep",
))  # fmt: skip
#: Operations that are NULL only if an operand is.
_STRICT = frozenset((
    "add", "sub", "mul", "neg", "not", "and", "or", "xor", "eq", "neq", "lt", "lte", "gt", "gte", "between", "in",
    "like", "escape", "tuple", "regexplike", "regexp_like", "regexp_instr", "bitwiseand", "bitwiseor", "bitwisexor",
    "bitwisenot", "bitwiseleftshift", "bitwiserightshift", "abs", "ceiling", "floor", "round", "truncate", "sign",
    "degrees", "radians", "bit_count", "length", "bit_length", "char_length", "ascii", "ord", "crc32", "locate",
    "instr", "strcmp", "find_in_set", "period_add", "period_diff", "greatest", "least", "any_value", "case",
    "last_insert_id",
))  # fmt: skip


class TermBuilder:
    """Builds the terms of the `translated` expressions, which are keyed by the id() of their nodes."""

    def __init__(self, translated: Mapping[int, tuple[exp.Expression, TypedSql]], group_concat_bytes: int) -> None:
        self._translated, self._group_concat_bytes = translated, group_concat_bytes
        #: The terms of select items, for the scalar subqueries that return them.
        self._items: dict[int, tuple[exp.Expression, Term]] = {}
        self._remaining = 0
        self._grouped: Sequence[exp.Expression] = ()
        #: Any column may be NULL, as in a ROLLUP row or in the aggregate of no rows.
        self._has_null_rows = False

    def build(self, select: exp.Expression, item: exp.Expression | None, e: TypedSql, group: Grouping | None) -> Term:
        """Return the term of a select item, which is None for a column of ``*``."""
        clause = select.args.get("group")
        self._remaining, self._grouped = _MAX_TERMS, () if clause is None else clause.expressions
        self._has_null_rows = group is not None and (group.implicit or group.rollup)
        if item is None:
            return self._column(e)
        term = self._build(item, e)
        if group is not None and group.rollup and term.operation != "count":
            term = term._replace(nullable=True)
        self._items[id(item)] = item, term
        return term

    def _build(self, node: exp.Expression, e: TypedSql | None = None) -> Term:
        self._remaining -= 1
        if self._remaining < 0:
            return _UNKNOWN
        if id(node) not in self._translated and not isinstance(node, exp.Literal):
            # An expression that is also in GROUP BY was translated there.
            node = next((other for other in self._grouped if _is_same(node, other)), node)
        if e is None and (entry := self._translated.get(id(node))) is not None:
            e = entry[1]
        if isinstance(node, exp.Literal):
            return _literal(node, e)
        if isinstance(node, exp.Paren):
            return self._build(node.this)
        if e is None:
            return self._operation(node, types.NULL) if isinstance(node, exp.Tuple | exp.Like) else _UNKNOWN
        if isinstance(node, exp.Column) and e.origin is not None:
            return self._column(e)
        if isinstance(node, exp.Null | exp.Boolean | exp.HexString | exp.BitString | exp.National):
            return Term("literal", e.type, e.type.kind == "null", value=e.value)
        if node.meta.get(TYPED_LITERAL):
            return Term("literal", e.type, nullable=False)
        if isinstance(node, exp.Window):
            return self._operation(node.this, e.type)
        if isinstance(node, exp.Subquery):
            return self._subquery(node, e.type)
        return self._operation(node, e.type)

    def _column(self, e: TypedSql) -> Term:
        column = e.origin
        if column is None:
            return Term("unknown", e.type)
        is_outer = self._has_null_rows or column.relation is None or column.relation.nullable
        origin = column.max_chars
        if not isinstance(origin, ColumnOrigin):
            nullable = is_outer or column.column is None or column.column.nullable
            return Term("column", e.type, nullable, value=None if e.type.declared else origin())
        return Term("derived", e.type, is_outer or not origin.is_complete or origin.term.nullable, (origin.term,))

    def _subquery(self, node: exp.Subquery, t: SqlType) -> Term:
        select = node.unnest()
        found = self._items.get(id(select.expressions[0].unalias())) if isinstance(select, exp.Select) else None
        if found is None:
            return Term("unknown", t)
        has_row = not any(select.args.get(clause) for clause in ("from_", "where", "having", "limit"))
        return Term("subquery", t, found[1].nullable or not has_row, (found[1],))

    def _operation(self, node: exp.Expression, t: SqlType) -> Term:
        function = find_function(node)
        value: int | str | None = None
        name = function.names[0] if function is not None else call_name(node) or node.key
        nodes: Sequence[exp.Expression]
        if isinstance(node, exp.Case | exp.If):
            branches = [branch.args["true"] for branch in node.args.get("ifs") or [node]]
            name, nodes = "case", [*branches, node.args.get("default") or node.args.get("false") or exp.Null()]
        elif isinstance(node, exp.Cast):
            name, nodes = "cast", [node.this]
            value = next((int(size.name) for size in node.to.expressions if size.name.isdecimal()), None)
        elif isinstance(node, exp.Extract):
            name, nodes, value = "extract", [], node.name.lower()
        elif isinstance(node, exp.Collate | exp.Introducer):
            name, nodes = "collate", [node.this if isinstance(node, exp.Collate) else node.expression]
        elif name == "group_concat":
            nodes, value = [], self._group_concat_bytes
        elif name == NESTED.lower():
            return Term("unknown", t)
        elif function is not None:
            nodes = function.argument_nodes(node)
        else:
            nodes = list(node.iter_expressions())
        if len(nodes) > self._remaining:
            return Term(name if t.kind == "bool" else "unknown", t)
        if len(nodes) == 1 and isinstance(nodes[0], exp.Distinct):
            nodes = nodes[0].expressions
        operands = tuple(
            Term("literal", types.NULL) if isinstance(one, exp.Null) else self._build(one) for one in nodes
        )
        return Term(name, t, _is_nullable(name, t, operands, function), operands, value, function=function)


def _is_same(node: exp.Expression, other: exp.Expression) -> bool:
    return type(node) is type(other) and node == other


def _literal(node: exp.Literal, e: TypedSql | None) -> Term:
    text = str(node.this)
    value = int(text) if not node.is_string and text.isdecimal() and len(text) <= 20 else text
    t = e.type if e is not None else types.INT if isinstance(value, int) else types.STRING
    return Term("literal", t, t.kind == "null", value=value, param_index=node.meta.get("param"))


def _is_nullable(name: str, t: SqlType, operands: Sequence[Term], function: Function | None) -> bool:
    if name in _ALWAYS_PRESENT:
        return False
    if name in _STRICT or (name == "cast" and t.numeric and not t.is_year):
        # A string that is compared with a date, or chosen instead of one, may fail to convert.
        mixes_dates = any(one.type.temporal for one in operands) and any(one.type.textual for one in operands)
        return any(one.nullable for one in operands) or (mixes_dates and name != "case" and t.kind != "double")
    if name == "collate":
        return operands[0].nullable or operands[0].type.kind != t.kind
    rule = True if function is None else function.nullable
    return rule(one.nullable for one in operands) if callable(rule) else rule
