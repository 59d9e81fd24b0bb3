"""Writes the DuckDB SQL of window functions, and of aggregates with OVER."""

from __future__ import annotations

from decimal import Decimal

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bound_tree.expressions import Expr, get_written
from aurora_mysql.sql.bound_tree.groups import MAX_FRAME_ROWS, BoundWindow, Frame, FrameEdge
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.aggregates import write_aggregate
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, make_sort_term, sort_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_integer, as_number, as_string
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.names import BlockSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, write_order_by
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.temporal import MAX_YEARS

_BY_POSITION, _BY_FRAME_POSITION = ("row_number", "ntile", "lag", "lead"), ("first_value", "last_value", "nth_value")
_BY_RANK = ("rank", "dense_rank", "percent_rank", "cume_dist")
#: A frame with a longer distance has the same rows, and DuckDB may fail on it.
_MAX_DAYS = MAX_YEARS * 365


@lowers(BoundWindow, shares_operands=False)
def _lower_window(lowering: Lowering, node: BoundWindow) -> str:
    name, block = node.operation, lowering.names.blocks[node.block]
    if not lowering.names.is_innermost(node.block):
        # DuckDB would compute the window over the rows of the subquery.
        raise mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_ALIAS_USE, name)
    identity, builder = block.list_row_identity(), lowering.builder
    with builder.numbering_rows(block.row_number if block.group is None else identity):
        items = list(map(lowering.lower, node.args[: node.width]))
    outer_identity, builder.row_identity = builder.row_identity, identity
    partition = [_lower_key(lowering, e, block) for e in node.partition]
    ordered = [_lower_key(lowering, item.value, block) for item in node.order]
    builder.row_identity = outer_identity
    terms = [_make_term(e, item.descends) for e, item in zip(ordered, node.order, strict=True)]
    # MySQL sorts the rows for each window, and returns them in the order of the last one.
    block.window_order = [*map(_make_term, partition), *terms] or block.window_order
    frame = None if name in _BY_POSITION or name in _BY_RANK else node.frame
    keys, counts_rows = terms, frame is not None and frame.kind == "ROWS"
    if counts_rows or name in _BY_POSITION:
        keys = [*terms, *block.list_window_input_order()]
    elif frame is not None and (frame.start.distance, frame.end.distance) != (None, None):
        keys = [SortTerm(_range_key(ordered[0]), node.order[0].descends)]
    parts = [f"PARTITION BY {', '.join(map(group_key, partition))}"] if partition else []
    if keys:
        parts.append(write_order_by(keys).lstrip())
    if frame is not None:
        start, end = (_write_edge(frame, edge, ordered) for edge in (frame.start, frame.end))
        parts.append(f"{frame.kind} BETWEEN {start} AND {end}")
    over = f" OVER ({' '.join(parts)})"
    if name not in (*_BY_POSITION, *_BY_FRAME_POSITION, *_BY_RANK):
        return write_aggregate(lowering, node, items, over)
    arguments = _write_arguments(node, items)
    if name in _BY_FRAME_POSITION and not counts_rows:
        # The ties must stay in the frame, so only the function sorts them.
        arguments += write_order_by([*terms, *block.list_window_input_order()])
    return f"{name}({arguments}){over}"


def _write_arguments(node: BoundWindow, items: list[TypedSql]) -> str:
    match node.operation:
        case "ntile":
            return as_integer(items[0])
        case "lag" | "lead" if len(items) > 2:
            return f"{cast_to(items[0], node.type)}, {as_integer(items[1])}, {cast_to(items[2], node.type)}"
        case "lag" | "lead" | "nth_value":
            return f"{items[0].sql}, {as_integer(items[1]) if items[1:] else 1}"
    return items[0].sql if node.operation in _BY_FRAME_POSITION else ""


def _lower_key(lowering: Lowering, node: Expr, block: BlockSql) -> TypedSql:
    """Lower an item of PARTITION BY or ORDER BY. DuckDB refuses a window there even inside a subquery."""
    e = lowering.lower(get_written(node))
    if not e.facts.has_subquery or ") OVER (" not in e.sql:
        return e
    if block.group is not None:
        raise unsupported("a subquery with a window function in the window of a grouped query")
    alias = lowering.builder.alias("k")
    block.laterals.append(f"LATERAL (SELECT {e.sql} AS c1) AS {alias}")
    return TypedSql(f"{alias}.c1", e.type, collated=e.collated)


def _make_term(e: TypedSql, descends: bool = False) -> SortTerm:
    return make_sort_term(as_number(e) if e.type.kind == "null" else e, descends)  # DuckDB refuses a bare NULL


def _range_key(e: TypedSql) -> str:
    """Return the sort key of a RANGE frame with a distance, in a type to which DuckDB can add that distance."""
    if e.type.kind == "wide":
        return f"CAST({as_string(e)} AS DECIMAL({types.MAX_DIGITS},{e.type.scale}))"
    if e.type.zero == 2:
        return zero_dates.null_if_zero(e.sql, e.type.kind)
    return as_number(e).sql if e.type.kind in ("bool", "null") else sort_key(e)


def _write_edge(frame: Frame, edge: FrameEdge, ordered: list[TypedSql]) -> str:
    side, distance = edge.side, edge.distance
    if distance is None:
        return "CURRENT ROW" if side == "CURRENT" else f"UNBOUNDED {side}"
    if edge.unit:
        months, microseconds = (
            min(edge.interval[0], 12 * MAX_YEARS),
            min(edge.interval[1], _MAX_DAYS * zero_dates.DAY_US),
        )
        return f"(to_months({months}) + to_microseconds({microseconds})) {side}"
    if frame.kind == "ROWS":
        return f"{distance if Decimal(distance) < MAX_FRAME_ROWS else MAX_FRAME_ROWS} {side}"
    return f"{min(int(Decimal(distance)), _MAX_DAYS) if ordered[0].type.kind == 'date' else distance} {side}"
