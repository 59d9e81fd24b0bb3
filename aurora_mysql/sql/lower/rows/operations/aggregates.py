"""Spells aggregates and window functions with the values that the row executor accumulates."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any, get_args

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.operands import AggregateFunction, Ranking
from aurora_mysql.errors import ER
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.conversions import make_sort_key
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, make_constant
from aurora_mysql.sql.bound_tree.groups import (
    MAX_FRAME_ROWS,
    BoundAggregate,
    BoundWindow,
    Frame,
    FrameEdge,
    GroupConcat,
    OrderTerm,
    make_order_term,
)
from aurora_mysql.sql.bound_tree.operators import Coalesce
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import (
    Accumulator,
    FrameBound,
    NoOperationError,
    WindowCall,
    WindowName,
    call,
    failure,
    require,
)
from aurora_mysql.sql.lower.rows.operations import conversions
from aurora_mysql.sql.lower.rows.operations.conversions import (
    convert,
    drop_branch_text,
    to_int,
    to_number,
    to_text,
    udf,
)
from aurora_mysql.sql.lower.rows.operations.dates import make_shift_opcode
from aurora_mysql.sql.lower.rows.operations.operators import make_quotient
from aurora_mysql.sql.plan.joins import find_extreme
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_BIT_AGGREGATES: dict[str, AggregateFunction] = {"bit_and": "bit_and", "bit_or": "bit_or", "bit_xor": "bit_xor"}
_POPULATION_VARIANCES = ("std", "stddev", "stddev_pop", "variance", "var_pop")
_SAMPLE_VARIANCES = ("stddev_samp", "var_samp")


#: Returns the result of an accumulator over a group or a frame.
_Reader = Callable[[Accumulator], Expr]


def _compute_aggregate(e: BoundAggregate | BoundWindow, values: Sequence[Expr], read: _Reader) -> Expr:
    """Return the value of an aggregate of `values`."""

    def make(t: SqlType, value: Expr, function: AggregateFunction, **fields: Any) -> Expr:
        return read(Accumulator(t, (value,), block=e.block, function=function, **fields))

    if isinstance(e, GroupConcat):
        return _compute_group_concat(e, values[: e.width], make)
    name = e.operation
    t = e.type
    value = values[0] if values else make_constant(1)
    if name == "count":
        return make(t, value, "count", distinct=e.keys)
    if (term := find_extreme(e)) is not None:
        return make(t, value, "first", order=(term,))
    if name in ("sum", "avg"):
        number = to_number(value)
        distinct = (number,) if e.is_distinct else ()
        total = make(t if name == "sum" else number.type, number, "sum", distinct=distinct)
        if name == "sum":
            return total
        return make_quotient(t, (total, make(types.INT, number, "count", distinct=distinct)))
    if name in _POPULATION_VARIANCES or name in _SAMPLE_VARIANCES:
        variance = make(t, conversions.to_double(value), "var_samp" if name in _SAMPLE_VARIANCES else "var_pop")
        return call(t, opcodes.Math.SQRT, variance) if name.startswith("std") else variance
    if name in _BIT_AGGREGATES:
        require(value.type.integral or value.type.kind == "null")
        return make(t, conversions.to_bits(value), _BIT_AGGREGATES[name])
    require(name in ("json_arrayagg", "json_objectagg"))
    return _compute_json_aggregate(values, make)


def _compute_json_aggregate(values: Sequence[Expr], make: Callable[..., Expr]) -> Expr:
    concat = partial(call, types.JSON, opcodes.String.CONCAT)
    element = Coalesce(types.JSON, (conversions.to_json(values[-1]), make_constant("null")))
    if len(values) == 1:
        return concat(make_constant("["), make(types.JSON, element, {"join": ", "}), make_constant("]"))
    no_key = PythonCall(types.JSON, function=failure(ER.JSON_DOCUMENT_NULL_KEY))
    key = Coalesce(types.JSON, (conversions.to_json(to_text(values[0])), no_key))
    member = concat(key, make_constant(": "), element)
    document = concat(make_constant("{"), make(types.JSON, member, {"join": ", "}), make_constant("}"))
    return PythonCall(types.JSON, (document,), function=udf("my_json_normal"))


def _compute_group_concat(e: GroupConcat, values: Sequence[Expr], make: Callable[..., Expr]) -> Expr:
    if not isinstance(e.separator, str):
        raise NoOperationError
    texts = [to_text(drop_branch_text(value)) for value in values]
    text = texts[0] if len(texts) == 1 else call(types.STRING, opcodes.String.CONCAT, *texts)
    compared = values if e.is_distinct else ()
    order = (*e.order, *map(make_order_term, compared))
    joined = make(e.type, text, {"join": e.separator}, distinct=e.keys, order=order)
    cut = udf("my_group_cut", warns=True)
    return call(e.type, opcodes.String.LIMIT_LENGTH, joined, make_constant(e.max_bytes), fallback=cut)


_RANKINGS: dict[str, Ranking] = {name: name for name in get_args(Ranking)}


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
        opcode = make_shift_opcode(edge.unit, sign)
        return call(key.type, opcode, conversions.to_datetime(key), make_constant(int(distance)))
    require(key.type.numeric)
    step: Expr = Constant(types.decimal(38, 0), value=sign * Decimal(distance))
    operands = map(conversions.to_double, (key, step)) if key.type.kind in ("double", "float") else (key, step)
    return call(key.type, opcodes.Arithmetic.add("signed"), *operands)


@expands(BoundAggregate, GroupConcat)
def _expand_aggregate(_: RowContext, e: BoundAggregate) -> Expr:
    return _compute_aggregate(e, e.args, lambda accumulator: accumulator)


@expands(BoundWindow)
def _expand_window(_: RowContext, e: BoundWindow) -> Expr:
    name = e.operation
    t = e.type
    values = e.args[: e.width]
    bounds: tuple[FrameBound, FrameBound] = ("Unbounded", "Peers")
    if (frame := e.frame) is not None:
        bounds = _compute_bound(frame, frame.start, e.order), _compute_bound(frame, frame.end, e.order)
    keys = list(map(make_sort_key, e.partition))
    make_call = partial(WindowCall, block=e.block, partition=keys, order=e.order, frame=bounds)

    def add(t: SqlType, function: WindowName, *args: Expr, aggregate: Accumulator | None = None) -> Expr:
        return make_call(t, args, function=function, aggregate=aggregate)

    if name in ("lag", "lead"):
        value, distance, default = [*values, *(make_constant(1), make_constant(None))[len(values) - 1 :]]
        return add(t, "lag" if name == "lag" else "lead", convert(value, t), to_int(distance), convert(default, t))
    if name in ("first_value", "nth_value"):
        return add(t, "nth_value", values[0], to_int(values[1]) if values[1:] else make_constant(1))
    if name == "ntile":
        return add(t, "ntile", *map(to_int, values))
    if name == "last_value" or name in _RANKINGS:
        return add(t, _RANKINGS.get(name, "last_value"), *values)
    return _compute_aggregate(e, values, lambda accumulator: add(accumulator.type, "aggregate", aggregate=accumulator))
