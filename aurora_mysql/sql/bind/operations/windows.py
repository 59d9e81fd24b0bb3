"""Binds window functions, and aggregates with OVER."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import get_args

from sqlglot import exp

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.operands import AggregateFunction, Ranking
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.named_windows import UNNAMED, resolve_window
from aurora_mysql.sql.bind.operations.aggregates import (
    bind_aggregate_call,
    check_no_window,
    compute_aggregate,
    make_order_terms,
)
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms import conversions
from aurora_mysql.sql.bind.row_forms.conversions import make_order_term
from aurora_mysql.sql.bind.row_forms.dates import make_shift_opcode
from aurora_mysql.sql.bind.row_forms.nodes import call, constant, require
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.analysis import has_subquery
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_operand
from aurora_mysql.sql.bound_tree.groups import MAX_FRAME_ROWS, BoundWindow, Frame, FrameEdge, SortItem
from aurora_mysql.sql.bound_tree.tree import Aggregate, Expr, FrameBound, OrderTerm
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.aggregates import WINDOW_ONLY, call_name, contains_window, is_aggregate
from aurora_mysql.sql.functions.scalar.intervals import unit_name
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import unify_types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import interval_parts

_FRAME_SIDES = ("PRECEDING", "CURRENT", "FOLLOWING")
_FRAME_DISTANCE = re.compile(r"[+-]?([0-9]{1,65}(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]{1,2})?")
_MIN_ARGUMENTS = {"ntile": 1, "lag": 1, "lead": 1, "first_value": 1, "last_value": 1, "nth_value": 2}
_RANKINGS: dict[str, Ranking] = {name: name for name in get_args(Ranking)}


def bind_window(binder: Binder, node: exp.Window, scope: Scope) -> BoundExpr:
    """Bind ``function OVER (...)``. Raises 3593 where window functions are not allowed."""
    if scope.clause not in ("field list", "order clause"):
        raise mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_USE, call_name(node.this) or "window")
    if isinstance(node.this, exp.IgnoreNulls):
        raise unsupported("IGNORE NULLS")
    e = _bind_function(binder, node.this.this if isinstance(node.this, exp.RespectNulls) else node.this, scope)
    partition, order, frame = resolve_window(binder.context, node, scope)
    label = node.args["alias"].name if node.args.get("alias") else UNNAMED
    if any(map(contains_window, (*partition, *order))):
        raise mysql_error(ER.WINDOW_NESTED_WINDOW_FUNC_USE_IN_WINDOW_SPEC, label)
    e.partition = [binder.bind(one, scope) for one in partition]
    e.order = [SortItem(binder.bind(one.this, scope), bool(one.args.get("desc"))) for one in order]
    ordered = [one.value for one in e.order]
    e.args = [*e.args, *e.partition, *ordered]
    if frame is not None:
        _check_frame(frame, ordered, label)
        start, end = (_bind_edge(binder, frame, which, scope, label) for which in ("start", "end"))
        e.frame = Frame(str(frame.args["kind"]).upper(), start, end)
        for distance in (edge.distance for edge in (start, end) if edge.distance and not edge.unit):
            if e.frame.kind == "ROWS" and not distance.isdecimal():
                binder.context.warn_extension(mysql_error(ER.WINDOW_FRAME_ILLEGAL, label))
            elif e.frame.kind == "RANGE" and ordered[0].type.kind == "date":
                binder.context.warn_extension(mysql_error(ER.WINDOW_RANGE_FRAME_TEMPORAL_TYPE, label))
    return binder.add_row_form(e, lambda _, e: _compute_window(e, scope))


def _bind_function(binder: Binder, node: exp.Expression, scope: Scope) -> BoundWindow:
    """Bind the call before OVER."""
    name = call_name(node)
    check_no_window(node)
    if name in WINDOW_ONLY:
        args = [binder.bind(argument, scope) for argument in node.expressions]
        if len(args) < _MIN_ARGUMENTS.get(name, 0):
            raise mysql_error(ER.PARSE_ERROR, ")", 1)
        _check_count(binder.context, name, args)
        t = _derive_window_type(binder.context.settings, name, args)
        return BoundWindow(name, t, args, block=scope.block, width=len(args))
    if name == "group_concat":
        raise unsupported("group_concat as window function")
    if not is_aggregate(node):
        raise unsupported(f"{name} OVER")
    is_json = name in ("json_arrayagg", "json_objectagg")
    if is_json and len(node.expressions) != 1 + (name == "json_objectagg"):
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, name.upper())
    # In a window over groups, the arguments resolve in the grouped scope and may contain aggregates.
    reads_rows, was_allowed = scope.group is None, scope.aggregates_allowed
    if reads_rows and scope.aggregate_depth:
        raise mysql_error(ER.INVALID_GROUP_FUNC_USE)
    scope.aggregates_allowed = True
    scope.aggregate_depth += reads_rows
    try:
        e = bind_aggregate_call(binder, node, scope)
    finally:
        scope.aggregates_allowed = was_allowed
        scope.aggregate_depth -= reads_rows
    if e.is_distinct and (is_json or name == "st_collect" or (name == "avg" and e.type.kind != "double")):
        raise unsupported("<window function>(DISTINCT ..)")
    t = e.type.without_declaration()
    return BoundWindow(name, t, e.args, block=scope.block, width=len(e.args), is_distinct=e.is_distinct)


def _derive_window_type(settings: SessionSettings, name: str, args: Sequence[BoundExpr]) -> SqlType:
    if name in ("row_number", "rank", "dense_rank", "ntile"):
        return types.INT
    if name in ("percent_rank", "cume_dist"):
        return types.DOUBLE
    has_default = name in ("lag", "lead") and len(args) > 2
    t = unify_types(settings, [args[0].type, args[2].type]) if has_default else args[0].type
    return types.INT if t.kind == "bool" else t.without_declaration()


def _check_count(context: BindContext, name: str, args: Sequence[BoundExpr]) -> None:
    """Warn if the number of rows or buckets is a value that MySQL refuses."""
    for count in args[:1] if name == "ntile" else args[1:2]:
        is_too_large = isinstance(count.constant, int) and count.constant >= 2**63
        if not count.type.integral or is_too_large or (name == "nth_value" and count.origin is not None):
            context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, name))


def _check_frame(frame: exp.Expression, ordered: list[BoundExpr], label: str) -> None:
    """Raise MySQL's error if the bounds of the window `label` contradict each other or its ORDER BY values."""
    bounds = [frame.args["start"], frame.args.get("end")]
    start, end = (str(frame.args.get(side) or "CURRENT").upper() for side in ("start_side", "end_side"))
    is_unbounded = [isinstance(bound, str) and bound.upper() == "UNBOUNDED" for bound in bounds]
    if is_unbounded[0] and start == "FOLLOWING":
        raise mysql_error(ER.WINDOW_FRAME_START_ILLEGAL, label)
    if is_unbounded[1] and end == "PRECEDING":
        raise mysql_error(ER.WINDOW_FRAME_END_ILLEGAL, label)
    if _FRAME_SIDES.index(start) > _FRAME_SIDES.index(end):
        raise mysql_error(ER.WINDOW_FRAME_ILLEGAL, label)
    for distance in (bound for bound in bounds if isinstance(bound, exp.Expression)):
        is_interval = isinstance(distance, exp.Interval)
        if str(frame.args["kind"]).upper() == "ROWS":
            if is_interval:
                raise mysql_error(ER.WINDOW_ROWS_INTERVAL_USE, label)
        elif len(ordered) != 1 or ordered[0].type.kind in ("string", "binary", "json"):
            raise mysql_error(ER.WINDOW_RANGE_FRAME_ORDER_TYPE, label)
        elif ordered[0].type.numeric and is_interval:
            raise mysql_error(ER.WINDOW_RANGE_FRAME_NUMERIC_TYPE, label)
        elif ordered[0].type.kind in ("datetime", "time") and not is_interval:
            # A DATE accepts a number of days, as an extension.
            raise mysql_error(ER.WINDOW_RANGE_FRAME_TEMPORAL_TYPE, label)


def _bind_edge(binder: Binder, frame: exp.Expression, which: str, scope: Scope, label: str) -> FrameEdge:
    """Bind the "start" or "end" of a frame. Raises 1210, 3586 or 3590 for an invalid distance."""
    node, side = frame.args.get(which), str(frame.args.get(f"{which}_side") or "CURRENT").upper()
    if node is None or isinstance(node, str):
        return FrameEdge(side)
    unit = unit_name(node.args["unit"]) if isinstance(node, exp.Interval) else ""
    e = binder.bind(node.this if unit else node, scope)
    if e.type.kind == "null" or e.operation == "neg":
        raise mysql_error(ER.WINDOW_FRAME_ILLEGAL, label)
    if has_subquery(e) or any(part.origin is not None for part in e.walk()):
        raise mysql_error(ER.WINDOW_RANGE_BOUND_NOT_CONSTANT, label)
    value = binder.context.pin(e)
    is_number = "_" not in unit and unit != "SECOND"
    distance = str(value).strip() if is_number else str(value)
    # The lowering writes the number without quotes.
    if value is None or (is_number and _FRAME_DISTANCE.fullmatch(distance) is None):
        raise mysql_error(ER.WRONG_ARGUMENTS, "window frame")
    if not unit:
        return FrameEdge(side, distance)
    amount = str(max(-1, min(int(Decimal(distance)), MAX_FRAME_ROWS))) if is_number else distance
    if (parts := interval_parts(amount, unit, 0)) is None:
        raise mysql_error(ER.WRONG_ARGUMENTS, "window frame")
    if parts[0] < 0 or parts[1] < 0:
        raise mysql_error(ER.WINDOW_FRAME_ILLEGAL, label)
    return FrameEdge(side, distance, unit, (parts[0], int(parts[1])))


def _compute_window(e: BoundWindow, scope: Scope) -> Expr:
    name, t, values = e.operation, e.type, e.values[: e.width]
    order, groups = make_order_terms(e.order), list(map(get_operand, e.partition))
    if groups or order:
        scope.window_terms = (*map(make_order_term, groups), *order)
    bounds: tuple[FrameBound, FrameBound] = ("Unbounded", "Peers")
    if (frame := e.frame) is not None:
        bounds = _compute_bound(frame, frame.start, order), _compute_bound(frame, frame.end, order)
    keys = tuple(conversions.make_sort_key(value) for value in groups)

    def add(t: SqlType, function: tree.WindowName, *operands: Expr, aggregate: Aggregate | None = None) -> Expr:
        window = tree.WindowCall(
            t,
            operands,
            block=scope.block,
            function=function,
            partition=keys,
            order=order,
            frame=bounds,
            aggregate=aggregate,
        )
        scope.window_calls.append(window)
        return window

    def make(
        t: SqlType,
        value: Expr,
        function: AggregateFunction,
        distinct: tuple[Expr, ...] = (),
        order: tuple[OrderTerm, ...] = (),
    ) -> Expr:
        aggregate = Aggregate(t, (value,), block=scope.block, function=function, distinct=distinct, order=order)
        return add(t, "aggregate", aggregate=aggregate)

    if name not in WINDOW_ONLY:
        return compute_aggregate(e, values, make)
    if name in ("lag", "lead"):
        value, distance, default = [*values, *(constant(1), constant(None))[len(values) - 1 :]]
        operands = conversions.convert(value, t), conversions.to_int(distance), conversions.convert(default, t)
        return add(t, "lag" if name == "lag" else "lead", *operands)
    if name in ("first_value", "nth_value"):
        return add(t, "nth_value", values[0], conversions.to_int(values[1]) if values[1:] else constant(1))
    if name == "ntile":
        return add(t, "ntile", *map(conversions.to_int, values))
    return add(t, "last_value" if name == "last_value" else _RANKINGS[name], *values)


def _compute_bound(frame: Frame, edge: FrameEdge, order: Sequence[OrderTerm]) -> FrameBound:
    distance, is_rows = edge.distance, frame.kind == "ROWS"
    if distance is None:
        return "Unbounded" if edge.side != "CURRENT" else 0 if is_rows else "Peers"
    sign = -1 if edge.side == "PRECEDING" else 1
    require(distance.isdecimal() or not (is_rows or edge.unit))
    if is_rows:
        return sign * min(int(distance), MAX_FRAME_ROWS)
    key, sign = order[0].key, -sign if order[0].descends else sign
    if edge.unit:
        require(key.type.kind != "time")
        return call(key.type, make_shift_opcode(edge.unit, sign), conversions.to_datetime(key), constant(int(distance)))
    require(key.type.numeric)
    step: Expr = tree.Constant(types.decimal(38, 0), value=sign * Decimal(distance))
    operands = map(conversions.to_double, (key, step)) if key.type.kind in ("double", "float") else (key, step)
    return call(key.type, opcodes.Arithmetic.add("signed"), *operands)
