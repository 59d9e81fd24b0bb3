"""Find the index ranges that a condition searches. Locking reads and writes lock them against phantoms."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, NamedTuple, cast

from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Index, Table
from aurora_mysql.catalog.values.converters import Converter, converter
from aurora_mysql.catalog.values.date_delimiters import SUPERFLUOUS_DELIMITER, WRONG_DELIMITER
from aurora_mysql.catalog.values.zero_date import ANY_DATE
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.locks.gaps import KeyRange, Leading
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import KeyValues
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.expressions.tree import Source, TableSource
from aurora_mysql.sql.plan.searches import Search
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.mixed_lists import ANY_OF
from aurora_mysql.sql.syntax.parentheses import conjuncts
from aurora_mysql.sql.syntax.parser import LIST_PARAM
from aurora_mysql.sql.udf.temporal import zone

#: Computes a range bound at execution time. Raises ValueError if the column can't hold the value exactly.
Bound = Callable[[Sequence[Value], SessionContext], Any]
#: Returns the bound for an expression that a column is compared with, or None if it can't be computed in advance.
BoundOf = Callable[[Column | None, exp.Expression], Bound | None]

#: IN lists longer than this lock the range from the least to the greatest value instead.
_MAX_POINTS = 64


class ComputedBound:
    """A bound that a separate query computes. That query's row follows the statement's literals, in reverse order."""

    def __init__(self, column: Column) -> None:
        self._store = _exact_converter(column)
        #: The position of the value in the query's row.
        self.position = 0

    def __call__(self, params: Sequence[Value], ctx: SessionContext) -> Any:
        value = params[-1 - self.position]
        return None if value is None else self._store(int(value) if isinstance(value, bool) else value, ctx)


@dataclass(slots=True)
class _Constraint:
    """The constraints that the conjuncts place on one column."""

    points: list[Bound] | None = None
    low: Bound | None = None
    high: Bound | None = None
    low_open: bool = False
    high_open: bool = False


@dataclass(slots=True)
class SearchedRanges:
    """A search on the leading columns of an index: equalities first, then at most one range or list."""

    table: Table
    columns: tuple[str, ...] = ()
    equal: list[Bound] = field(default_factory=list)
    last: _Constraint | None = None
    _leading: Leading | None = None
    index: Index | None = None
    #: The conjuncts that the ranges stand for. Only :func:`index_searches` sets this.
    conditions: list[exp.Expression] = field(default_factory=list)
    #: The search includes NULL, as with IS NULL.
    finds_null: bool = False

    @property
    def is_unique(self) -> bool:
        """True if the search finds at most one row."""
        index = self.index
        return index is not None and index.unique and len(self.equal) == len(index.parts) and not self.finds_null

    @property
    def is_key_lookup(self) -> bool:
        """True if every range is a single primary key."""
        return self.columns == tuple(self.table.key_columns) and (self.last is None or self.last.points is not None)

    @property
    def bounds(self) -> list[Bound]:
        last = self.last
        others: Sequence[Bound | None] = () if last is None else last.points or (last.low, last.high)
        return [*self.equal, *(bound for bound in others if bound is not None)]

    def keys(self, params: Sequence[Value], ctx: SessionContext) -> list[KeyValues]:
        """Return the primary keys searched. Requires `is_key_lookup` and a successful :meth:`bind`."""
        prefix = tuple([bound(params, ctx) for bound in self.equal])
        if self.last is None:
            return [prefix]
        return [(*prefix, bound(params, ctx)) for bound in self.last.points or ()]

    def bind(self, params: Sequence[Value], ctx: SessionContext) -> list[KeyRange] | None:
        """Return the ranges for one execution.

        None means the whole table: no index serves the condition, or its column can't hold a value exactly.
        """
        if not self.columns:
            return None
        last, leading = self.last, self._leading
        if leading is None:
            leading = self._leading = Leading(self.table, self.columns)
        try:
            prefix = [bound(params, ctx) for bound in self.equal]
            if last is None:
                return [leading.between(prefix, prefix)]
            if last.points is not None:
                points = [bound(params, ctx) for bound in last.points]
                ranges = [leading.between(key, key) for key in ([*prefix, point] for point in points)]
                return KeyRange.enclosing(ranges) if len(ranges) > _MAX_POINTS else ranges
            low = prefix if last.low is None else [*prefix, last.low(params, ctx)]
            high = prefix if last.high is None else [*prefix, last.high(params, ctx)]
        except (MySQLError, ValueError, TypeError):
            return None
        return [
            leading.between(
                low or None,
                high or None,
                low_open=last.low_open and last.low is not None,
                high_open=last.high_open and last.high is not None,
            )
        ]


class PlannedIndexes(NamedTuple):
    """The names of the indexes that the access planner reads for a table, and of those that hints exclude.

    `is_ordered` means that the planner has chosen its index to provide an order.
    """

    chosen: tuple[str, ...] = ()
    ignored: frozenset[str] = frozenset()
    is_ordered: bool = False

    def pick(self, searches: Sequence[SearchedRanges]) -> SearchedRanges | None:
        """Return the search of a chosen index. If locks can't follow its conditions, any other search guards them."""
        named = [(one.index.name, one) for one in searches if one.index is not None]
        planned = [one for name, one in named if name in self.chosen and (one.columns or self.is_ordered)]
        others = [one for name, one in named if name.lower() not in self.ignored and one.columns]
        return next(iter(planned or others), None)


def describe_search(source: Source, search: Search | None) -> PlannedIndexes:
    if search is None or not isinstance(source, TableSource):
        return PlannedIndexes()
    return PlannedIndexes(tuple(index.name for index, _ in search.scans), source.ignored_indexes, search.is_ordered)


def searched_ranges(
    where: exp.Expression | None, table: Table, alias: str, planned: PlannedIndexes | None = None
) -> SearchedRanges | None:
    """Return the ranges for the conjuncts of `where` that compare a column with literals.

    They are in the `planned` index, unless they name one row. Without an index they cover the whole table. Return None
    if the condition uses an indexed column only in other ways.
    """
    constraints: dict[str, _Constraint] = {}
    node = where.this if isinstance(where, exp.Where) else where
    for part in conjuncts(node):
        _add_constraint(part, table, alias, constraints, literal_bound)
    indexes = [index for index in table.indexes if index.visible and index.kind in ("BTREE", "HASH")]
    searches = [_search_of(table, index, constraints, prefixes=False) for index in indexes]
    if node is not None and not any(search.columns for search in searches):
        leading = {index.parts[0].column.lower() for index in table.indexes}
        if any(c.name.lower() in leading for c in node.find_all(exp.Column)):
            return None
    planned = (planned or PlannedIndexes())._replace(is_ordered=False)
    unique = [search for search in searches if search.is_unique]
    return planned.pick(unique or searches) or next(iter(unique), SearchedRanges(table))


def search_under_limit(searched: SearchedRanges | None) -> SearchedRanges | None:
    """Return `searched` if a LIMIT can't end it early. Otherwise the package `read_locks` finds where it ends."""
    return searched if searched is not None and searched.is_unique else None


def _search_of(table: Table, index: Index, constraints: dict[str, _Constraint], *, prefixes: bool) -> SearchedRanges:
    """Return the search of `index`. With `prefixes`, a key part that has a length counts as its whole column."""
    search = SearchedRanges(table, index=index)
    for part in index.parts:
        constraint = constraints.get(part.column.lower())
        if constraint is None or (part.length is not None and not prefixes) or part.column == HIDDEN_KEY:
            break
        search.columns += (part.column,)
        if constraint.points is None or len(constraint.points) != 1:
            search.last = constraint
            break
        search.equal.append(constraint.points[0])
    return search


def index_searches(
    conditions: Sequence[exp.Expression], table: Table, alias: str, bound_of: BoundOf
) -> list[SearchedRanges]:
    """Return the search of each index for the conjuncts `conditions`. An unusable index gives no columns."""
    constraints: dict[str, _Constraint] = {}
    used: list[tuple[str, exp.Expression]] = []
    for condition in conditions:
        local: dict[str, _Constraint] = {}
        for comparison in _as_comparisons(condition):
            _add_constraint(comparison, table, alias, local, bound_of)
        _add_prefix_range(condition, table, alias, local)
        for name, constraint in local.items():
            merged = constraints.setdefault(name, _Constraint())
            merged.points = merged.points or constraint.points
            if constraint.low is not None:
                merged.low, merged.low_open = constraint.low, constraint.low_open
            if constraint.high is not None:
                merged.high, merged.high_open = constraint.high, constraint.high_open
            used.append((name, condition))
    searches = []
    for index in table.indexes:
        if index.visible and index.kind in ("BTREE", "HASH") and all(table.column(name) for name in index.columns):
            search = _search_of(table, index, constraints, prefixes=True)
            names = {name.lower() for name in search.columns}
            search.conditions = [condition for name, condition in used if name in names]
            search.finds_null = any(isinstance(node, exp.Is | exp.NullSafeEQ) for node in search.conditions)
            searches.append(search)
    return searches


def _as_comparisons(node: exp.Expression) -> list[exp.Expression]:
    """Return comparisons that search the same ranges as `node`."""
    if isinstance(node, exp.NullSafeEQ) or (isinstance(node, exp.Is) and isinstance(node.expression, exp.Null)):
        return [exp.EQ(this=node.this.copy(), expression=node.expression.copy())]
    return [node]


def _add_prefix_range(node: exp.Expression, table: Table, alias: str, constraints: dict[str, _Constraint]) -> None:
    """Record the range of ``column LIKE 'prefix%'``. Binding raises ValueError for a pattern without a prefix."""
    if not isinstance(node, exp.Like) or node.args.get("negate") or not node.expression.is_string:
        return
    column = _column(node.this, table, alias)
    if column is None or column.type.name not in ("char", "varchar"):
        return
    index, fixed = node.expression.meta.get("param"), str(node.expression.this)

    def prefix(params: Sequence[Value], _: SessionContext) -> str:
        text = re.split(r"[%_\\]", fixed if index is None else str(params[index]), maxsplit=1)[0]
        if not text:
            raise ValueError("no prefix")
        return text

    constraints[column.name.lower()] = _Constraint(
        low=prefix, high=lambda params, ctx: prefix(params, ctx) + "\U0010ffff"
    )


_FLIPPED: dict[type[exp.Expression], type[exp.Expression]] = {
    exp.GT: exp.LT,
    exp.GTE: exp.LTE,
    exp.LT: exp.GT,
    exp.LTE: exp.GTE,
    exp.EQ: exp.EQ,
}


def _add_constraint(
    node: exp.Expression, table: Table, alias: str, constraints: dict[str, _Constraint], bound_of: BoundOf
) -> None:
    if isinstance(node, exp.Between):
        column = _ordered(_column(node.this, table, alias))
        low, high = bound_of(column, node.args["low"]), bound_of(column, node.args["high"])
        if column is not None and low is not None and high is not None:
            constraint = constraints.setdefault(column.name.lower(), _Constraint())
            constraint.low, constraint.high = low, high
        return
    if isinstance(node, exp.In) and node.expressions:
        column = _column(node.this, table, alias)
        if LIST_PARAM in node.meta:
            _add_list_range(node, _ordered(column), constraints)
            return
        if isinstance(only := node.expressions[0], exp.Anonymous) and only.this == ANY_OF and only.expressions:
            _add_mixed_list_range(only.expressions[0], _ordered(column), constraints)
            return
        bounds = [bound_of(column, item) for item in node.expressions]
        points = [b for b in bounds if b is not None]
        if column is not None and len(points) == len(bounds):
            constraints.setdefault(column.name.lower(), _Constraint()).points = points
        return
    kind = type(node)
    if kind not in _FLIPPED:
        return
    left, right = node.this, node.args["expression"]
    column = _column(left, table, alias)
    if column is None:
        left, right, kind = right, left, _FLIPPED[kind]
        column = _column(left, table, alias)
    column = column if kind is exp.EQ else _ordered(column)
    bound = bound_of(column, right)
    if column is None or bound is None:
        return
    constraint = constraints.setdefault(column.name.lower(), _Constraint())
    if kind is exp.EQ:
        constraint.points = [bound]
    elif kind in (exp.GT, exp.GTE):
        constraint.low, constraint.low_open = bound, kind is exp.GT
    else:
        constraint.high, constraint.high_open = bound, kind is exp.LT


def _add_list_range(node: exp.In, column: Column | None, constraints: dict[str, _Constraint]) -> None:
    """Record a long list as the range from its minimum to its maximum."""
    param_index = node.meta[LIST_PARAM]
    if column is None or node.expressions[0].is_string == (column.type.name in INTEGER_TYPES):
        return
    store = _exact_converter(column)
    constraint = constraints.setdefault(column.name.lower(), _Constraint())
    constraint.low = lambda params, ctx: store(min(cast("tuple[Any, ...]", params[param_index])), ctx)
    constraint.high = lambda params, ctx: store(max(cast("tuple[Any, ...]", params[param_index])), ctx)


def _add_mixed_list_range(
    list_node: exp.Expression, column: Column | None, constraints: dict[str, _Constraint]
) -> None:
    """Record the range of a long list of mixed types. Binding raises TypeError if the values can't be ordered."""
    index = list_node.meta.get("param")
    if column is None or index is None:
        return
    store = _exact_converter(column)

    def end(pick: Callable[..., Any]) -> Bound:
        def bound(params: Sequence[Value], ctx: SessionContext) -> Any:
            return store(pick([one for one in cast("tuple[Any, ...]", params[index]) if one is not None]), ctx)

        return bound

    constraint = constraints.setdefault(column.name.lower(), _Constraint())
    constraint.low, constraint.high = end(min), end(max)


def _column(node: exp.Expression, table: Table, alias: str) -> Column | None:
    if not isinstance(node, exp.Column) or (node.table and node.table.lower() != alias.lower()):
        return None
    return table.column(node.name)


def _ordered(column: Column | None) -> Column | None:
    """Return `column` if its index can serve a range. An ENUM or SET is indexed by its text, and not by its number."""
    return None if column is None or column.type.name in ("enum", "set") else column


def literal_bound(column: Column | None, node: exp.Expression) -> Bound | None:
    if column is None:
        return None
    negative = isinstance(node, exp.Neg)
    literal = node.this if negative else node
    if not isinstance(literal, exp.Literal):
        return None
    index = literal.meta.get("param")
    text = str(literal.this)
    fixed: Value = text if literal.is_string else Decimal(text)
    store = _exact_converter(column)

    def value(params: Sequence[Value], ctx: SessionContext) -> Any:
        raw: Any = fixed if index is None else params[index]
        return store(-raw if negative else raw, ctx)

    return value


def _exact_converter(column: Column) -> Callable[[Value, SessionContext], Any]:
    """Return a function that converts a value to the column's type, and raises ValueError if that is inexact."""
    #: The converter for each time zone.
    converters: dict[str, Converter] = {}

    def stored_of(raw: Value, ctx: SessionContext) -> Any:
        tz = ctx.settings.zone_name
        convert = converters.get(tz)
        if convert is None:
            convert = converters[tz] = converter(column, strict=True, zone=zone(tz), dates=ANY_DATE, round_date=False)
        stored = convert(raw, 1, _reject_warning)
        if isinstance(stored, int) and not isinstance(raw, str) and stored != raw:
            raise ValueError("rounded")
        return stored

    return stored_of


def _reject_warning(level: str, errno: int, message: str) -> None:
    if errno not in (WRONG_DELIMITER, SUPERFLUOUS_DELIMITER):  # These leave the value exact.
        raise ValueError(message)
