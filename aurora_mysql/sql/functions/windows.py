"""Translate window functions, and aggregates with OVER, to DuckDB SQL."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.functions.aggregates import (
    aggregate,
    call_name,
    contains_window,
    exact_average,
    get_div_increment,
    is_aggregate,
    json_aggregate,
    order_term,
    to_summand,
    translate_aggregate_call,
)
from aurora_mysql.sql.functions.scalar.intervals import MAX_YEARS, unit_name
from aurora_mysql.sql.lower.duckdb import wide_decimals, zero_dates
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, sort_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_integer, as_number, as_string
from aurora_mysql.sql.lower.duckdb.order_terms import order_by_first_row
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import interval_parts

#: The window functions that are not aggregates.
WINDOW_ONLY = {"row_number", "rank", "dense_rank", "percent_rank", "cume_dist", "ntile", "lag", "lead"}
WINDOW_ONLY |= {"first_value", "last_value", "nth_value"}

_BY_POSITION, _BY_FRAME_POSITION = ("row_number", "ntile", "lag", "lead"), ("first_value", "last_value", "nth_value")
_FRAME_SIDES = ("PRECEDING", "CURRENT", "FOLLOWING")
_FRAME_DISTANCE = re.compile(r"[+-]?([0-9]{1,65}(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]{1,2})?")
#: A frame with a longer distance has the same rows, and DuckDB may fail on it.
_MAX_ROWS, _MAX_DAYS = 2**62, MAX_YEARS * 365
_DAY_US = 86_400_000_000


def window(translator: ExpressionTranslator, node: exp.Window, scope: Scope) -> TypedSql:
    """Translate ``function OVER (...)``. Raises 3593 where window functions are not allowed."""
    if scope.clause not in ("field list", "order clause"):
        raise mysql_error(3593, call_name(node.this) or "window")
    inner = node.this
    ignore = False
    if isinstance(inner, exp.RespectNulls | exp.IgnoreNulls):
        ignore = isinstance(inner, exp.IgnoreNulls)
        inner = inner.this
    if ignore:
        raise unsupported("IGNORE NULLS")
    name = call_name(inner)
    if contains_window(inner):
        raise mysql_error(3593, next(call_name(nested.this) for nested in inner.find_all(exp.Window)))
    t: SqlType
    wrap = "{}"
    if name in WINDOW_ONLY:
        items = [translator.expr(a, scope) for a in inner.expressions]
        function, t = _translate_window_only(translator, name, items)
        if name in ("lag", "lead", "first_value", "last_value", "nth_value") and t.kind == "bool":
            t = types.INT
    elif name in ("json_arrayagg", "json_objectagg"):
        if len(inner.expressions) != 1 + (name == "json_objectagg"):
            raise mysql_error(1582, name.upper())
        items = [translator.expr(a, scope) for a in inner.expressions]
        return json_aggregate(items, f" OVER ({_specification(translator, node, scope)})")
    elif name == "st_collect":
        if isinstance(inner.expressions[0], exp.Distinct):
            raise unsupported("<window function>(DISTINCT ..)")
        values = f"list({as_blob(translator.expr(inner.expressions[0], scope))})"
        over = _specification(translator, node, scope)
        return TypedSql(f"my_geometry_collect({values} OVER ({over}))", types.GEOMETRY)
    elif name == "group_concat":
        raise unsupported("group_concat as window function")
    elif is_aggregate(inner):
        allowed, depth = scope.aggregates_allowed, scope.aggregate_depth
        group = scope.group
        scope.aggregates_allowed = True
        if group is None:
            e = aggregate(translator, inner, scope)
        else:
            # In a window over groups, the arguments resolve in the grouped scope and may contain aggregates.
            e = translate_aggregate_call(translator, name, inner, scope)
        if name == "avg" and e.type.kind != "double":
            n = to_summand(translator, translator.expr(inner.expressions[0], scope))
            scope.aggregates_allowed, scope.aggregate_depth = allowed, depth
            return exact_average(
                n, "", f" OVER ({_specification(translator, node, scope)})", get_div_increment(translator)
            )
        scope.aggregates_allowed, scope.aggregate_depth = allowed, depth
        function, t = e.sql, e.type
        wrap, function = _split_outer_casts(function)
    else:
        raise unsupported(f"{name} OVER")
    specification = _specification(translator, node, scope, breaks_ties=name in _BY_POSITION)
    if name in _BY_FRAME_POSITION and not _has_rows_frame(node, scope):
        # The ties must stay in the frame, so only the function sorts them.
        keys = [*_list_order_keys(translator, resolve_window(node, scope)[1], scope)[1], *_list_ties(scope)]
        function = f"{function[:-1]} ORDER BY {', '.join(keys)})" if keys else function
    return TypedSql(wrap.replace("{}", f"{function} OVER ({specification})"), t.without_declaration())


def _split_outer_casts(sql: str) -> tuple[str, str]:
    """Split `sql` into a template with {} and the innermost aggregate call, which OVER must follow directly."""
    prefix, suffix = "", ""
    while True:
        if sql.startswith("CAST(") and sql.endswith(")") and " AS " in sql:
            body, _, kind = sql[5:-1].rpartition(" AS ")
            prefix, suffix, sql = prefix + "CAST(", f" AS {kind})" + suffix, body
        elif sql.startswith("COALESCE(bit_"):
            body, _, rest = sql[9:-1].rpartition(", CAST(")
            prefix, suffix, sql = prefix + "COALESCE(", f", CAST({rest})" + suffix, body
        else:
            return prefix + "{}" + suffix, sql


def _translate_window_only(translator: ExpressionTranslator, name: str, items: list[TypedSql]) -> tuple[str, SqlType]:
    match name:
        case "row_number" | "rank" | "dense_rank":
            return f"{name}()", types.INT
        case "percent_rank" | "cume_dist":
            return f"{name}()", types.DOUBLE
        case "ntile":
            return f"ntile({as_integer(items[0])})", types.INT
        case "lag" | "lead":
            offset = as_integer(items[1]) if len(items) > 1 else "1"
            if len(items) > 2:
                t = wide_decimals.unify(translator.builder.plan_ctx.settings, [items[0].type, items[2].type])
                return f"{name}({cast_to(items[0], t)}, {offset}, {cast_to(items[2], t)})", t
            return f"{name}({items[0].sql}, {offset})", items[0].type
        case "nth_value":
            return f"nth_value({items[0].sql}, {as_integer(items[1])})", items[0].type
    return f"{name}({items[0].sql})", items[0].type


def resolve_window(node: exp.Window, scope: Scope) -> tuple[list[Any], list[Any], exp.Expression | None]:
    """Return the PARTITION BY items, the ORDER BY items and the frame, also from named windows. Raises 3579."""
    partition = list(node.args.get("partition_by") or [])
    order = node.args.get("order")
    frame = node.args.get("spec")
    alias = node.args.get("alias")
    seen: set[str] = set()
    while alias is not None:
        name = alias.name.lower()
        named = scope.windows.get(name)
        if named is None or name in seen:
            raise mysql_error(3579, alias.name)
        seen.add(name)
        partition = partition or list(named.args.get("partition_by") or [])
        order = order or named.args.get("order")
        frame = frame or named.args.get("spec")
        alias = named.args.get("alias")
    return partition, [] if order is None else order.expressions, frame


def _has_rows_frame(node: exp.Window, scope: Scope) -> bool:
    frame = resolve_window(node, scope)[2]
    return frame is not None and str(frame.args["kind"]).upper() == "ROWS"


def _list_ties(scope: Scope) -> Sequence[str]:
    """Return the terms that sort the rows or the groups which a window's own order leaves equal."""
    return scope.list_read_order() if scope.group is None else order_by_first_row(scope.list_read_order())


def _list_order_keys(
    translator: ExpressionTranslator, order: Sequence[Any], scope: Scope
) -> tuple[list[TypedSql], list[str]]:
    translator.builder.row_identity = scope.list_row_identity()
    values = [translator.expr(o.this, scope) for o in order]
    translator.builder.row_identity = None
    return values, [order_term(_sort_key(e), o) for e, o in zip(values, order, strict=True)]


def _sort_key(e: TypedSql) -> str:
    """Return the sort key of a value. DuckDB refuses a bare NULL in ORDER BY."""
    return as_number(e).sql if e.type.kind == "null" else sort_key(e)


def _specification(
    translator: ExpressionTranslator, node: exp.Window, scope: Scope, *, breaks_ties: bool = False
) -> str:
    partition, order, frame = resolve_window(node, scope)
    label = node.args["alias"].name if node.args.get("alias") else "<unnamed window>"
    if any(contains_window(part) for part in [*partition, *order]):
        raise mysql_error(3595, label)
    parts = []
    sorted_by: list[str] = []
    translator.builder.row_identity = scope.list_row_identity()
    if partition:
        values = [translator.expr(p, scope) for p in partition]
        parts.append("PARTITION BY " + ", ".join(map(group_key, values)))
        sorted_by += [f"{_sort_key(e)} NULLS FIRST" for e in values]
    ordered, keys = _list_order_keys(translator, order, scope)
    sorted_by += keys
    frame_sql = ""
    if frame is not None:
        _check_frame(frame, ordered, label)
        frame_sql = _frame(translator, frame, scope, ordered, label)
    uses_frame = call_name(node.this) not in WINDOW_ONLY.difference(_BY_FRAME_POSITION)
    if breaks_ties or (uses_frame and _has_rows_frame(node, scope)):
        keys += _list_ties(scope)
    elif uses_frame and frame is not None and _list_distances(frame):
        keys = [order_term(_range_key(ordered[0]), order[0])]
    if keys:
        parts.append("ORDER BY " + ", ".join(keys))
    # MySQL sorts the rows for each window, and returns them in the order of the last one.
    scope.window_order = sorted_by or scope.window_order
    if uses_frame and frame_sql:
        parts.append(frame_sql)
    return " ".join(parts)


def _list_distances(frame: exp.Expression) -> list[exp.Expression]:
    return [bound for bound in (frame.args["start"], frame.args.get("end")) if isinstance(bound, exp.Expression)]


def _range_key(e: TypedSql) -> str:
    """Return the sort key of a RANGE frame with a distance, in a type to which DuckDB can add that distance."""
    if e.type.kind == "wide":
        return f"CAST({as_string(e)} AS DECIMAL({types.MAX_DIGITS},{e.type.scale}))"
    if e.type.zero == 2:
        return zero_dates.null_if_zero(e.sql, e.type.kind)
    return as_number(e).sql if e.type.kind == "bool" else _sort_key(e)


def _frame_distance(translator: ExpressionTranslator, node: exp.Expression, scope: Scope) -> str:
    """Return the number before PRECEDING or FOLLOWING. Raises 1210 for a non-number, as the result is not quoted."""
    distance = str(translator.constant(translator.expr(node, scope))).strip()
    if _FRAME_DISTANCE.fullmatch(distance) is None:
        raise mysql_error(1210, "window frame")
    return distance


def _frame_interval(translator: ExpressionTranslator, node: exp.Interval, scope: Scope, label: str) -> str:
    """Return the interval before PRECEDING or FOLLOWING. Raises 1210 if it is invalid, 3586 if it is negative."""
    unit = unit_name(node.args["unit"])
    if "_" not in unit and unit != "SECOND":
        amount = max(-1, min(int(Decimal(_frame_distance(translator, node.this, scope))), _MAX_ROWS))
    else:
        amount = translator.constant(translator.expr(node.this, scope))
    parts = None if amount is None else interval_parts(str(amount), unit, 0)
    if parts is None:
        raise mysql_error(1210, "window frame")
    if parts[0] < 0 or parts[1] < 0:
        raise mysql_error(3586, label)
    months, microseconds = min(parts[0], 12 * MAX_YEARS), min(int(parts[1]), _MAX_DAYS * _DAY_US)
    return f"(to_months({months}) + to_microseconds({microseconds}))"


def _check_frame(frame: exp.Expression, ordered: list[TypedSql], label: str) -> None:
    """Raise MySQL's error if the bounds of the window `label` contradict each other or its ORDER BY values."""
    bounds = [frame.args["start"], frame.args.get("end")]
    start, end = (str(frame.args.get(side) or "CURRENT").upper() for side in ("start_side", "end_side"))
    is_unbounded = [isinstance(bound, str) and bound.upper() == "UNBOUNDED" for bound in bounds]
    if is_unbounded[0] and start == "FOLLOWING":
        raise mysql_error(3584, label)
    if is_unbounded[1] and end == "PRECEDING":
        raise mysql_error(3585, label)
    if _FRAME_SIDES.index(start) > _FRAME_SIDES.index(end):
        raise mysql_error(3586, label)
    for distance in _list_distances(frame):
        is_interval = isinstance(distance, exp.Interval)
        if str(frame.args["kind"]).upper() == "ROWS":
            if is_interval:
                raise mysql_error(3596, label)
        elif len(ordered) != 1 or ordered[0].type.kind in ("string", "binary", "json"):
            raise mysql_error(3587, label)
        elif ordered[0].type.numeric and is_interval:
            raise mysql_error(3589, label)
        elif ordered[0].type.kind in ("datetime", "time") and not is_interval:
            raise mysql_error(3588, label)  # A DATE accepts a number of days, as an extension.


def _frame(
    translator: ExpressionTranslator, frame: exp.Expression, scope: Scope, ordered: list[TypedSql], label: str
) -> str:
    def bound(value: object, side: object) -> str:
        if isinstance(value, str):
            return f"{value} {side or ''}".strip()
        if isinstance(value, exp.Interval):
            return f"{_frame_interval(translator, value, scope, label)} {side}"
        assert isinstance(value, exp.Expression)
        distance = _frame_distance(translator, value, scope)
        if str(kind).upper() == "ROWS":
            return f"{distance if Decimal(distance) < _MAX_ROWS else _MAX_ROWS} {side}"
        if ordered[0].type.kind == "date":
            return f"{min(int(Decimal(distance)), _MAX_DAYS)} {side}"
        return f"{distance} {side}"

    kind = frame.args["kind"]
    start = bound(frame.args["start"], frame.args.get("start_side"))
    end = frame.args.get("end")
    finish = "CURRENT ROW" if end is None else bound(end, frame.args.get("end_side"))
    return f"{kind} BETWEEN {start} AND {finish}"
