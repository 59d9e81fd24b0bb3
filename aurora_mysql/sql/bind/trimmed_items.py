"""Derives whether a select item may be NULL, and trims it to the nodes on which its length depends.

A cached plan keeps the trimmed item, because ``CONCAT(name, 'x')`` and ``CONCAT(name, 'xyz')`` share a plan but not a
length. The item must therefore not keep subqueries or long literals alive.
"""

from __future__ import annotations

from contextlib import suppress

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr, Unsupported
from aurora_mysql.sql.bound_tree.groups import BoundWindow, GroupConcat, GroupKey
from aurora_mysql.sql.bound_tree.operators import BoundCase, BoundCast, IntegerRangeCheck
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.lengths import DEFAULT_RULES, TrimmedItem
from aurora_mysql.sql.type_rules.nullability import is_nullable
from aurora_mysql.sql.type_rules.typed import MISSING

_UNKNOWN = TrimmedItem("unknown", types.STRING)
#: The most nodes of one select item that are kept. The length of the rest is unknown.
_MAX_NODES = 256
_MAX_LITERAL_CHARS = 256


class ItemTrimmer:
    """Trims one select item. With `has_null_rows`, any column may be NULL, as in a ROLLUP row."""

    def __init__(self, *, has_null_rows: bool) -> None:
        self._has_null_rows, self._remaining = has_null_rows, _MAX_NODES

    def trim(self, e: Expr) -> tuple[TrimmedItem, bool]:
        """Return `e` without the parts that don't matter, and whether it may be NULL."""
        item, nullable = self._trim(e)
        item.nullable = nullable
        return item, nullable

    def _trim(self, e: Expr) -> tuple[TrimmedItem, bool]:
        if e.operation in ("", "outer_item") or isinstance(e, Unsupported):
            return self._trim(e.args[0])
        self._remaining -= 1
        if self._remaining < 0:
            return _UNKNOWN, True
        if e.origin is not None and e.operation in ("column", "grouped_column"):
            return self._trim_column(e, e.origin)
        if isinstance(e, BoundLiteral):
            return _trim_literal(e), e.type.kind == "null"
        if isinstance(e, GroupKey | IntegerRangeCheck):
            return self.trim(e.args[0])
        if isinstance(e, GroupConcat):
            return TrimmedItem(e.operation, e.type, chars=e.max_bytes), True
        return _trim_subquery(e) if isinstance(e, Subquery) else self._trim_operation(e)

    def _trim_column(self, e: Expr, column: RelationColumn) -> tuple[TrimmedItem, bool]:
        """Trim a column. One that a query computes becomes the operation "derived" of that query's item."""
        is_outer = self._has_null_rows or column.relation is None or column.relation.nullable
        if (origin := column.computed_by) is not None:
            return TrimmedItem("derived", e.type, (origin.value,)), is_outer or origin.nullable
        return TrimmedItem("column", e.type), is_outer or column.column is None or column.column.nullable

    def _trim_operation(self, e: Expr) -> tuple[TrimmedItem, bool]:
        name, t = e.operation, e.type
        operands = (
            e.results if isinstance(e, BoundCase) else e.args[: e.width] if isinstance(e, BoundWindow) else e.operands
        )
        rules = FUNCTIONS.get(name, DEFAULT_RULES)
        if len(operands) > self._remaining:
            return TrimmedItem(name, t, rules=rules) if t.kind == "bool" else TrimmedItem("unknown", t), True
        args, nullables = zip(*map(self.trim, operands), strict=True) if operands else ((), ())
        item = TrimmedItem(name, t, args, rules=rules)
        if isinstance(e, BoundCast):
            item.chars = e.length
            if e.target == "year":
                item.type = types.from_column_type(ColumnType("year"))
        elif name == "introducer" and t.kind == "string" and isinstance(data := operands[0].constant, bytes):
            with suppress(UnicodeDecodeError):
                item.chars = len(data.decode(t.byte_codec or ("ascii" if t.charset == "ascii" else "utf8")))
        elif isinstance(e, FunctionCall) and name == "extract":
            item.unit = e.keywords[0]
        elif isinstance(e, FunctionCall) and e.replaces_literal:
            return item, False
        return item, is_nullable(item, nullables)


def _trim_literal(e: BoundLiteral) -> TrimmedItem:
    item = TrimmedItem(e.operation if e.type.kind == "null" else "literal", e.type, (), e.value, e.param_index)
    if isinstance(e.value, str | bytes) and len(e.value) > _MAX_LITERAL_CHARS:
        item.value, item.chars = MISSING, len(e.value)
    elif e.type.kind in ("double", "float"):
        item.chars = len(str(e.written))
    return item


def _trim_subquery(e: Subquery) -> tuple[TrimmedItem, bool]:
    if e.operation != "subquery":
        return TrimmedItem(e.operation, e.type), e.operation != "exists"
    if not isinstance(query := e.written_query, BoundSelect) or (origin := query.columns[0].origin) is None:
        return TrimmedItem("unknown", e.type), True
    may_be_empty = bool(query.sources or query.where or query.having or query.limit)
    return TrimmedItem("subquery", e.type, (origin.value,)), origin.nullable or may_be_empty
