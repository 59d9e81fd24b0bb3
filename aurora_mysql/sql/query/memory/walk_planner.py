"""Which index, or the key, a SELECT of one table can walk along."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from decimal import ROUND_CEILING, ROUND_FLOOR, Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import is_accent_sensitive, list_contraction_starts
from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.engine.keys import HASHED_TYPES, INTEGER_TYPES, is_scannable
from aurora_mysql.engine.rowstore.layout import list_stored_columns
from aurora_mysql.engine.rowstore.ordinals import AFTER_STRINGS, get_ordinal_limits, has_order, is_coarse, ordinal_of
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.comparisons import as_temporal_operand
from aurora_mysql.sql.evaluator.compiler import FallbackToDuckDB, RowCompiler
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.compiled import EXACT, CompiledExpr, RowFunction, UnsupportedExpression
from aurora_mysql.sql.query.memory.conjuncts import Conjunct, told
from aurora_mysql.sql.query.memory.derived import Place
from aurora_mysql.sql.query.memory.key_access import all_true
from aurora_mysql.sql.query.memory.key_sets import FLIPPED
from aurora_mysql.sql.query.memory.walk_access import IndexWalk, KeyWalk, WalkAccess
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.parentheses import conjuncts

_WILDCARD = re.compile("[%_]")
#: How a bound that lies between two ordinals is rounded, and what is added for one that is not included.
_BOUNDS: dict[type[exp.Expression], tuple[str, str, int]] = {
    exp.GT: ("low", ROUND_FLOOR, 1),
    exp.GTE: ("low", ROUND_CEILING, 0),
    exp.LT: ("high", ROUND_CEILING, -1),
    exp.LTE: ("high", ROUND_FLOOR, 0),
}


@dataclass(frozen=True, slots=True)
class _Bound:
    """What a conjunct says of ordinals: the side ('low', 'high'), and what computes it. `is_exact`: nothing more."""

    node: exp.Expression
    side: str
    ordinal: RowFunction
    is_exact: bool = True


@dataclass(slots=True)
class _Way:
    """An index to walk along: `prefix` are the conjuncts that give its first columns, `by` is the next column."""

    by: Column
    prefix: list[Conjunct] = field(default_factory=list)
    bounds: list[_Bound] = field(default_factory=list)
    is_key: bool = False
    #: Rows with the same value of `by` are in key order.
    has_key_order: bool = False


@dataclass(frozen=True, slots=True)
class Walk:
    """`is_best`: it looks at no row in vain, and stops when it has enough."""

    access: WalkAccess
    is_best: bool


def walk_access(
    ast: exp.Select, wanted: list[tuple[Place, bool]] | None, c: RowCompiler, *, by_key: bool = False
) -> Walk | None:
    """How to walk to the rows of the only table of `c`; `wanted` is what they are sorted by (None: by something else
    than columns). `by_key`: only along the key, which needs no index and finds all rows of a small table, whatever is
    asked of them."""
    table = c.names.tables[0][1]
    key = _walked_key(table)
    if key is None:
        scan = small_table_access(ast.args.get("where"), c)
        return None if scan is None else Walk(scan, False)
    extreme = _extreme(ast, c)
    most = None
    if extreme is not None:
        wanted, most = [extreme], 1
    limited = most is not None or ast.args.get("limit") is not None
    parts = conjuncts(ast.args.get("where"))
    best: tuple[tuple[bool, bool, bool, bool], _Way, list[RowFunction], list[tuple[int, bool]] | None, bool] | None
    best = None
    for way in _ways(table, key, parts, c, by_key=by_key):
        order, is_rough = _order(way, wanted, table, key)
        if order is None and not way.is_key and not (way.bounds and most is None):
            continue
        if not (limited and order is not None) and not way.bounds and not way.is_key:
            continue
        used = {*(id(said.node) for said in way.prefix), *(id(bound.node) for bound in way.bounds if bound.is_exact)}
        rest = [part for part in parts if id(part) not in used]
        tests = [test for part in rest if (test := c.try_compile_condition(part)) is not None]
        if len(tests) < len(rest):
            return None
        rank = (not rest, order is not None and limited, bool(way.bounds or way.prefix), way.is_key)
        if best is None or rank > best[0]:
            best = rank, way, tests, order, is_rough
    if best is None:
        return None
    rank, way, tests, order, is_rough = best
    rest_test = all_true(tests) if tests else None
    span = partial(_span, get_ordinal_limits(way.by), tuple(way.bounds), most is not None)
    if way.is_key:
        walk = KeyWalk(table, span if way.bounds else None, order or [], rest_test, None if order is None else most)
        return Walk(walk, rank[0] and rank[1])
    positions = tuple(table.position[said.column.name.lower()] for said in way.prefix)
    columns = (*positions, table.position[way.by.name.lower()])
    sources = [said.source for said in way.prefix if said.source is not None]
    along = IndexWalk(table, columns, sources, span, order or [], rest_test, most, is_rough=is_rough)
    return Walk(along, rank[0] and rank[1])


def small_table_access(where: exp.Expression | None, c: RowCompiler) -> KeyWalk | None:
    """How to look through the rows of the only table of `c`, as long as it is small."""
    table = c.names.tables[0][1]
    key = _walked_key(table)
    if not is_scannable(table):
        return None
    parts = conjuncts(where)
    bounds = [] if key is None else [bound for part in parts for bound in _bounds(part, key, c)]
    exact = [bound.node for bound in bounds if bound.is_exact]
    rest = [part for part in parts if not any(part is node for node in exact)]
    tests = [test for part in rest if (test := c.try_compile_condition(part)) is not None]
    if len(tests) < len(rest):
        return None
    span = partial(_span, get_ordinal_limits(key), tuple(bounds), False) if key and bounds else None
    return KeyWalk(table, span, [], all_true(tests) if tests else None)


def _walked_key(table: Table) -> Column | None:
    """The key along which the rows can be walked: one integer, perhaps a hidden one."""
    key = table.column(table.key_columns[0]) if len(table.key_columns) == 1 else None
    if table.temporary or key is None or key.type.name not in INTEGER_TYPES or not has_order(key):
        return None
    return key


def _span(
    limits: tuple[Any, Any],
    bounds: Sequence[_Bound],
    without_null: bool,
    params: Sequence[Value],
    ctx: SessionContext,
) -> tuple[Any, Any]:
    low, high = limits
    for bound in bounds:
        ordinal: Any = bound.ordinal((), params, ctx)
        if ordinal is None:
            raise FallbackToDuckDB  # nothing is greater or less than NULL
        low, high = (max(low, ordinal), high) if bound.side == "low" else (low, min(high, ordinal))
    return low if bounds or without_null else None, high


def _extreme(ast: exp.Select, c: RowCompiler) -> tuple[Place, bool] | None:
    """``SELECT MAX(column)`` or MIN, and nothing else: the column, and whether it is the greatest."""
    if len(ast.expressions) != 1 or any(ast.args.get(part) for part in ("group", "having", "distinct")):
        return None
    node = ast.expressions[0].unalias()
    name = call_name(node)
    if name not in ("min", "max") or len(node.expressions) != 1:
        return None
    place = c.names.locate(node.expressions[0])
    return None if place is None or not has_order(place[0]) else (place, name == "max")


def _ways(table: Table, key: Column, parts: Sequence[exp.Expression], c: RowCompiler, *, by_key: bool) -> list[_Way]:
    equal: dict[str, Conjunct] = {}
    for part in parts:
        said = told(part, c.names.resolve)
        if isinstance(said, Conjunct) and said.source is not None and said.column.type.name in HASHED_TYPES:
            equal.setdefault(said.column.name.lower(), said)
    found = [_Way(key, is_key=True)]
    for index in () if by_key else table.indexes:
        if not index.visible or index.kind not in ("BTREE", "HASH") or index is table.key_index:
            continue
        prefix: list[Conjunct] = []
        for indexed in index.parts:
            column = table.column(indexed.column)
            if column is None:
                break
            if column.name.lower() in equal:
                prefix.append(equal[column.name.lower()])
                continue
            if has_order(column):
                later = list_stored_columns(table, index)[len(prefix) + 1 :]
                found.append(_Way(column, prefix, has_key_order=later in ((), table.key_positions)))
            break
    for way in found:
        way.bounds = [bound for part in parts for bound in _bounds(part, way.by, c)]
    return found


def _bounds(part: exp.Expression, column: Column, c: RowCompiler) -> list[_Bound]:
    """What a conjunct says of `column`, as bounds of its ordinals."""
    if isinstance(part, exp.Like):
        return _beginning(part, column, c)
    sides: list[tuple[type[Any], Any, Any]]
    if isinstance(part, exp.Between):
        sides = [(exp.GTE, part.this, part.args["low"]), (exp.LTE, part.this, part.args["high"])]
    else:
        said = type(part)
        if said not in FLIPPED:
            return []
        sides = [(said, part.this, part.expression)]
        if c.names.resolve(part.this) is None:
            sides = [(FLIPPED[said], part.expression, part.this)]
    found: list[_Bound] = []
    exactly = not is_coarse(column)
    for kind, left, right in sides:
        place = c.names.resolve(left)
        if place is None or place[1] is not column:
            return []
        for comparison in (exp.GTE, exp.LTE) if kind is exp.EQ else (kind,):
            side, rounding, more = _BOUNDS[comparison]
            try:
                ordinal = _ordinal(column, c.compile(left), c.compile(right), rounding, more, c, len(sides) > 1)
            except UnsupportedExpression:
                return []
            found.append(_Bound(part, side, ordinal, exactly))
    return found


def _beginning(part: exp.Like, column: Column, c: RowCompiler) -> list[_Bound]:
    """``column LIKE 'text%'``: between the first and the last text that begins so."""
    place = c.names.resolve(part.this)
    pattern = c.try_compile(part.expression)
    if place is None or place[1] is not column or not is_coarse(column) or part.args.get("negate"):
        return []
    if pattern is None or pattern.t.kind != "string" or not pattern.constant:
        return []
    run, collation = pattern.run, column.type.collation or "binary"
    if is_accent_sensitive(collation) or collation == "tis620_thai_ci":
        return []  # their keys begin with those of whole texts

    def end(*, last: bool) -> CompiledExpr:
        def ordinal(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
            found: Any = run(row, params, ctx)
            if found is None or "\\" in found:
                raise FallbackToDuckDB
            beginning = _WILDCARD.split(found, maxsplit=1)[0]
            # The last character may form a contraction with the one that follows it in a row.
            return _end_of(beginning.rstrip(list_contraction_starts(collation)), column, last=last)

        return c.once(CompiledExpr(types.INT, ordinal, constant=True))

    return [_Bound(part, side, end(last=side == "high").run, False) for side in ("low", "high")]


def _end_of(beginning: str, column: Column, *, last: bool) -> bytes:
    """Return the least ordinal of a text that starts with `beginning`, or with `last` a bound above all of them."""
    ordinal: bytes = ordinal_of(column)(beginning.rstrip(" "))
    return ordinal + AFTER_STRINGS if last else ordinal


def _ordinal(
    column: Column, left: CompiledExpr, value: CompiledExpr, rounding: str, more: int, c: RowCompiler, is_listed: bool
) -> RowFunction:
    """The ordinal of a value that is the same for all rows. Raises Beyond when it is no such."""
    if not value.constant:
        raise UnsupportedExpression
    if is_coarse(column):
        # Others may have the same ordinal: what is compared is looked at in the row.
        if value.t.kind != "string" or not value.literal or value.t.conflict:
            raise UnsupportedExpression
        place = ordinal_of(column)
    elif left.t.temporal:
        value, ordinal = as_temporal_operand(c, value, left, is_listed), ordinal_of(column)
        if value.t.kind not in ("date", "datetime"):
            raise UnsupportedExpression

        def place(found: Any) -> Any:
            return ordinal(found) + more

    else:
        if value.t.kind not in ("int", "decimal") or value.t.display_scale is not None:
            raise UnsupportedExpression
        scale = column.type.scale or 0 if column.type.name == "decimal" else 0

        def place(found: Any) -> Any:
            exact = Decimal(found).scaleb(scale, EXACT)
            return int(exact.to_integral_value(rounding, EXACT)) + more

    run = value.run
    return c.once(
        CompiledExpr(
            types.INT,
            lambda row, params, ctx: None if (found := run(row, params, ctx)) is None else place(found),
            constant=True,
        )
    ).run


def _order(
    way: _Way, wanted: list[tuple[Place, bool]] | None, table: Table, key: Column
) -> tuple[list[tuple[int, bool]] | None, bool]:
    """What the rows come sorted by when the walk goes the right way, None when they are wanted otherwise; and whether
    only the first column is certain."""
    if wanted is None:
        return None, False
    given = {table.position[said.column.name.lower()] for said in way.prefix}
    asked = [(position, descends) for (_, position), descends in wanted if position not in given]
    places = [table.position[way.by.name.lower()]]
    if way.has_key_order:
        places.append(table.position[key.name.lower()])
    descends = bool(asked) and asked[0][1]
    order = [(place, descends) for place in places]
    if asked == order[: len(asked)] and not (asked and is_coarse(way.by)):
        return order, False
    if not way.is_key and asked[0] == order[0]:
        return order, True
    return None, False
