"""Derives whether a select item may be NULL, and trims it to the nodes on which its length depends.

A cached plan keeps the trimmed item, because ``CONCAT(name, 'x')`` and ``CONCAT(name, 'xyz')`` share a plan but not a
length. The item must therefore not keep subqueries, long literals or the row forms of operations alive.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundCast, BoundExpr, BoundLiteral
from aurora_mysql.sql.bound_tree.groups import BoundWindow, GroupConcat, GroupKey
from aurora_mysql.sql.bound_tree.operators import BoundCase, BoundSubquery, MixedIn
from aurora_mysql.sql.bound_tree.origins import ColumnOrigin
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_UNKNOWN = BoundExpr("unknown", types.STRING)
#: The most nodes of one select item that are kept. The length of the rest is unknown.
_MAX_NODES = 256
_MAX_LITERAL_CHARS = 256

_ALWAYS_PRESENT = frozenset((
    "is", "nullsafeeq", "exists", "count", "row_number", "rank", "dense_rank", "cume_dist", "percent_rank", "ntile",
    "bit_and", "bit_or", "bit_xor", "isnull", "grouping", "field", "interval", "coercibility", "version", "rand",
    "curdate", "curtime", "sysdate", "utc_date", "utc_time", "utc_timestamp", "connection_id", "row_count",
    "found_rows", "uuid_short", "sleep",
))  # fmt: skip
#: Operations that are NULL only if an operand is.
_STRICT = frozenset((
    "add", "sub", "mul", "neg", "not", "and", "or", "xor", "eq", "neq", "lt", "lte", "gt", "gte", "between", "in",
    "like", "regexp_like", "regexp_instr", "bitwiseand", "bitwiseor", "bitwisexor",
    "bitwisenot", "bitwiseleftshift", "bitwiserightshift", "abs", "ceiling", "floor", "round", "truncate", "sign",
    "degrees", "radians", "bit_count", "length", "bit_length", "char_length", "ascii", "ord", "crc32", "locate",
    "instr", "strcmp", "find_in_set", "period_add", "period_diff", "greatest", "least", "any_value", "case",
    "last_insert_id",
))  # fmt: skip


@dataclass(slots=True, eq=False, kw_only=True)
class MeasuredValue(BoundExpr):
    """Replaces a node of which only the maximum length matters."""

    chars: int


class ItemTrimmer:
    """Trims one select item. With `has_null_rows`, any column may be NULL, as in a ROLLUP row."""

    def __init__(self, *, has_null_rows: bool) -> None:
        self._has_null_rows, self._remaining = has_null_rows, _MAX_NODES

    def trim(self, e: BoundExpr) -> tuple[BoundExpr, bool]:
        """Return `e` without the parts that don't matter, and whether it may be NULL."""
        self._remaining -= 1
        if self._remaining < 0:
            return _UNKNOWN, True
        if e.origin is not None and e.operation in ("column", "grouped_column"):
            return self._trim_column(e, e.origin)
        if isinstance(e, BoundLiteral):
            if isinstance(e.value, str | bytes) and len(e.value) > _MAX_LITERAL_CHARS:
                e = MeasuredValue("literal", e.type, chars=len(e.value), param_index=e.param_index)
            return e, e.type.kind == "null"
        if isinstance(e, GroupKey):
            return self.trim(e.args[0])
        if isinstance(e, GroupConcat):
            return MeasuredValue(e.operation, e.type, chars=e.max_bytes), True
        return _trim_subquery(e) if isinstance(e, BoundSubquery) else self._trim_operation(e)

    def _trim_column(self, e: BoundExpr, column: RelationColumn) -> tuple[BoundExpr, bool]:
        """Trim a column. One that a query computes becomes the operation "derived" of that query's item."""
        is_outer = self._has_null_rows or column.relation is None or column.relation.nullable
        if isinstance(origin := column.max_chars, ColumnOrigin):
            return BoundExpr("derived", e.type, (origin.value,)), is_outer or not origin.is_complete or origin.nullable
        if column.column is None:
            return MeasuredValue("column", e.type, chars=origin()), True
        return BoundExpr("column", e.type), is_outer or column.column.nullable

    def _trim_operation(self, e: BoundExpr) -> tuple[BoundExpr, bool]:
        name, t = e.operation, e.type
        operands = (
            e.results if isinstance(e, BoundCase) else e.args[: e.width] if isinstance(e, BoundWindow) else e.args
        )
        if len(operands) > self._remaining:
            return BoundExpr(name if t.kind == "bool" else "unknown", t), True
        args, nullables = zip(*map(self.trim, operands), strict=True) if operands else ((), ())
        if isinstance(e, MixedIn):
            return BoundExpr(name, t), e.has_null or nullables[0] or args[0].type.temporal
        nullable = _is_nullable(name, t, args, nullables)
        if isinstance(e, BoundCast) and e.length is not None:
            return MeasuredValue(name, t, chars=e.length), nullable
        if isinstance(e, FunctionCall):
            return FunctionCall(name, t, args, keywords=e.keywords), nullable
        return BoundExpr(name, t, args), nullable


def _trim_subquery(e: BoundSubquery) -> tuple[BoundExpr, bool]:
    if e.operation != "subquery":
        return BoundExpr(e.operation, e.type), e.operation not in _ALWAYS_PRESENT
    if not isinstance(query := e.query, BoundSelect) or (origin := query.columns[0].origin) is None:
        return BoundExpr("unknown", e.type), True
    may_be_empty = bool(query.sources or query.where or query.having or query.limit)
    return BoundExpr("subquery", e.type, (origin.value,)), origin.nullable or may_be_empty


def _is_nullable(name: str, t: SqlType, operands: Sequence[BoundExpr], nullables: Sequence[bool]) -> bool:
    if name in _ALWAYS_PRESENT:
        return False
    if name in _STRICT or (name == "cast" and t.numeric and not t.is_year):
        # A string that is compared with a date, or chosen instead of one, may fail to convert.
        mixes_dates = any(one.type.temporal for one in operands) and any(one.type.textual for one in operands)
        return any(nullables) or (mixes_dates and name != "case" and t.kind != "double")
    if name in ("collate", "introducer"):
        return nullables[0] or t.kind not in ("binary", operands[0].type.kind)
    rule = True if (function := FUNCTIONS.get(name)) is None else function.nullable
    return rule(nullables) if callable(rule) else rule
