"""Binds aggregates and window functions."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.sql.bind.operations import conversions
from aurora_mysql.sql.bind.operations.conversions import make_equality_key, make_order_term, to_displayed, to_text, udf
from aurora_mysql.sql.bind.operations.dates import make_shift_opcode
from aurora_mysql.sql.bind.operations.nodes import (
    call,
    constant,
    drop_branch_text,
    failure,
    make_opcode,
    require,
)
from aurora_mysql.sql.bind.operations.operators import make_quotient
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Aggregate, Expr, FrameBound, OrderTerm
from aurora_mysql.sql.functions.aggregates import call_name, find_aggregating_scope, find_rollup_keys, is_bound_value
from aurora_mysql.sql.functions.windows import WINDOW_ONLY, resolve_window
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.type_rules import types

#: Creates the node of one aggregate, as a part of a group or of a window.
Maker = Callable[..., Expr]
_VARIANCES = {"std": "var_pop", "stddev": "var_pop", "stddev_pop": "var_pop", "variance": "var_pop"}
_VARIANCES |= {"var_pop": "var_pop", "stddev_samp": "var_samp", "var_samp": "var_samp"}


def bind_aggregate(site: Site) -> Expr:
    if call_name(site.node) == "grouping":
        result = constant(0)
        for number in find_rollup_keys(site.node, site.scope):
            flag = tree.RollupKey(types.INT, block=site.scope.block, number=number, is_flag=True)
            shifted = call(types.INT, {"arithmetic": "shift_left"}, result, constant(1))
            result = call(types.INT, {"arithmetic": "bit_or"}, shifted, flag)
        return result
    scope = find_aggregating_scope(site.translator, site.node, site.scope)
    # Without GROUP BY, the items before a subquery that aggregates the outer rows were not checked.
    require(scope is site.scope or (scope.group is not None and scope.group.nodes))

    def make(t: types.SqlType, value: Expr, function: Any, **options: Any) -> Expr:
        scope.aggregates.append(Aggregate(t, (value,), block=scope.block, function=function, **options))
        return scope.aggregates[-1]

    return _bind_call(site, site.node, make)


def _bind_call(site: Site, node: exp.Expression, make: Maker) -> Expr:
    name, t = call_name(node), site.type
    if isinstance(node, exp.GroupConcat):
        return _bind_group_concat(site, node, make)
    arguments = [node.this, *node.expressions] if isinstance(node, exp.Count) else node.expressions
    is_distinct = isinstance(arguments[0], exp.Distinct)
    arguments = arguments[0].expressions if is_distinct else arguments
    values = [constant(1) if isinstance(argument, exp.Star) else site.get_value(argument) for argument in arguments]
    value = values[0]
    if name == "count":
        return make(
            t, value, "count", distinct=tuple(make_equality_key(to_displayed(one)) for one in values if is_distinct)
        )
    if name in ("min", "max"):
        return make(t, value, "first", order=(OrderTerm(value, conversions.make_text_sort_key(value), name == "max"),))
    if name in ("sum", "avg"):
        number = conversions.to_number(value)
        distinct = (number,) if is_distinct else ()
        total = make(t if name == "sum" else number.type, number, "sum", distinct=distinct)
        return (
            total if name == "sum" else make_quotient(t, (total, make(types.INT, number, "count", distinct=distinct)))
        )
    if name in _VARIANCES:
        variance = make(t, conversions.to_double(value), _VARIANCES[name])
        return call(t, {"math": "sqrt"}, variance) if name.startswith("std") else variance
    if name in ("bit_and", "bit_or", "bit_xor"):
        return make(t, conversions.to_bits(value), name)
    require(name in ("json_arrayagg", "json_objectagg"))
    return _bind_json_aggregate(values, make)


def _bind_json_aggregate(values: Sequence[Expr], make: Maker) -> Expr:
    concat = partial(call, types.JSON, {"string": "concat"})
    element = tree.Coalesce(types.JSON, (conversions.to_json(values[-1]), constant("null")))
    if len(values) == 1:
        return concat(constant("["), make(types.JSON, element, {"join": ", "}), constant("]"))
    no_key = tree.PythonCall(types.JSON, function=failure(3158))
    member = concat(
        tree.Coalesce(types.JSON, (conversions.to_json(to_text(values[0])), no_key)), constant(": "), element
    )
    document = concat(constant("{"), make(types.JSON, member, {"join": ", "}), constant("}"))
    return tree.PythonCall(types.JSON, (document,), function=udf("my_json_normal"))


def _bind_group_concat(site: Site, node: exp.GroupConcat, make: Maker) -> Expr:
    inner, ordered, separator = node.this, [], node.args.get("separator")
    if isinstance(inner, exp.Order):
        inner, ordered = inner.this, inner.expressions
    is_distinct = isinstance(inner, exp.Distinct)
    arguments = inner.expressions if is_distinct else [inner]
    values = [
        site.get_value(part)
        for one in arguments
        for part in (one.expressions if isinstance(one, exp.Concat) else [one])
    ]
    order = []
    for one in ordered:
        term = unwrap_scalar(one.this)
        is_position = isinstance(term, exp.Literal) and term.is_int and not is_bound_value(site.translator, term)
        key = values[int(term.name) - 1] if is_position else site.get_value(one.this)
        order.append(make_order_term(key, descends=bool(one.args.get("desc"))))
    texts, joiner = (
        [to_text(drop_branch_text(value)) for value in values],
        "," if separator is None else site.get_arg(separator).value,
    )
    require(isinstance(joiner, str))
    text = texts[0] if len(texts) == 1 else call(types.STRING, {"string": "concat"}, *texts)
    distinct = tuple(map(make_equality_key, values)) if is_distinct else ()
    order += [make_order_term(value) for value in values if is_distinct]
    joined = make(site.type, text, {"join": joiner}, distinct=distinct, order=tuple(order))
    max_bytes = constant(min(site.translator.builder.plan_ctx.settings.group_concat_max_len, 2**31 - 2))
    return call(site.type, {"string": "limit_length"}, joined, max_bytes, fallback=udf("my_group_cut", warns=True))


def bind_window(site: Site) -> Expr:
    inner, scope, t = site.node.this, site.scope, site.type
    inner = inner.this if isinstance(inner, exp.RespectNulls) else inner
    partition, ordered, frame = resolve_window(site.node, scope)
    order = tuple(make_order_term(site.get_value(one.this), descends=bool(one.args.get("desc"))) for one in ordered)
    groups = [site.get_value(one) for one in partition]
    if groups or order:
        scope.window_terms = (*map(make_order_term, groups), *order)
    bounds: tuple[FrameBound, FrameBound] = ("Unbounded", "Peers")
    if frame is not None:
        bounds = _bind_bound(site, frame, "start", order), _bind_bound(site, frame, "end", order)
    keys = tuple(conversions.make_sort_key(value) for value in groups)

    def add(t: types.SqlType, function: str, *operands: Expr, aggregate: Aggregate | None = None) -> Expr:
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

    def make(t: types.SqlType, value: Expr, function: Any, **options: Any) -> Expr:
        return add(t, "aggregate", aggregate=Aggregate(t, (value,), block=scope.block, function=function, **options))

    name = call_name(inner)
    if name not in WINDOW_ONLY:
        return _bind_call(site, inner, make)
    values = [site.get_value(argument) for argument in inner.expressions]
    if name in ("lag", "lead"):
        value, distance, default = [*values, *(constant(1), constant(None))[len(values) - 1 :]]
        return add(
            t, name, conversions.convert(value, t), conversions.to_int(distance), conversions.convert(default, t)
        )
    if name in ("first_value", "nth_value"):
        return add(t, "nth_value", values[0], conversions.to_int(values[1]) if values[1:] else constant(1))
    return add(t, name, *(map(conversions.to_int, values) if name == "ntile" else values))


def _bind_bound(site: Site, frame: exp.Expression, which: str, order: Sequence[OrderTerm]) -> FrameBound:
    value, is_rows = frame.args.get(which), str(frame.args["kind"]).upper() == "ROWS"
    if value is None or isinstance(value, str):
        return "Unbounded" if str(value).upper() == "UNBOUNDED" else 0 if is_rows else "Peers"
    sign = -1 if str(frame.args.get(f"{which}_side")).upper() == "PRECEDING" else 1
    distance = site.get_arg(value.this if isinstance(value, exp.Interval) else value).value
    require(str(distance).isdecimal() or not (is_rows or isinstance(value, exp.Interval)))
    if is_rows:
        return sign * min(int(distance), 2**62)
    key, sign = order[0].key, -sign if order[0].descends else sign
    if isinstance(value, exp.Interval):
        return call(
            key.type,
            make_shift_opcode(value.args["unit"].name, sign),
            conversions.to_datetime(key),
            constant(int(distance)),
        )
    require(key.type.numeric)
    step: Expr = tree.Constant(types.decimal(38, 0), value=sign * Decimal(str(distance)))
    operands = map(conversions.to_double, (key, step)) if key.type.kind in ("double", "float") else (key, step)
    return call(key.type, make_opcode("arithmetic", "add", "signed"), *operands)
