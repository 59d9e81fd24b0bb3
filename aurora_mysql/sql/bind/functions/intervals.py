"""Binds `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

import re
from dataclasses import replace
from decimal import Decimal
from functools import partial

from sqlglot import exp

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import binds_syntax, make_call, row_rule
from aurora_mysql.sql.bind.operations.implicit_casts import ANY_DATETIME, cast_implicitly
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms import zero_dates
from aurora_mysql.sql.bind.row_forms.conversions import (
    call_udf,
    cast,
    is_numeric_text,
    to_any_number,
    to_calendar_datetime,
    to_digits,
    to_int,
    to_number,
    to_text,
    udf,
    unwrap_json,
)
from aurora_mysql.sql.bind.row_forms.dates import check_calendar_date, check_date, make_count_opcode, make_shift_opcode
from aurora_mysql.sql.bind.row_forms.nodes import call, constant, is_null, share
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, relabel
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.functions.scalar.intervals import (
    DATE_UNITS,
    MAX_YEARS,
    PER_YEAR,
    SAFE_DATE,
    derive_shifted_type,
    unit_name,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import derive_number_type

_INTEGER = re.compile(r"-?[0-9]{1,9}")
_DATE_CHARS, _DATETIME_CHARS = 10, 19


def _bind_shift(binder: Binder, value: BoundExpr, amount: BoundExpr, unit: str, sign: int) -> BoundExpr:
    """Bind `value + sign * INTERVAL amount unit`. The keywords are the unit, the sign, and a pinned amount or None."""
    if value.is_placeholder and unit not in DATE_UNITS:
        value = cast_implicitly(binder, value, ANY_DATETIME)
    t, has_null = derive_shifted_type(value.type, amount, unit), "null" in (amount.type.kind, value.type.kind)
    count = None if has_null else _pin_operands(binder.context, value, amount, unit)
    name, is_date_string = "adddate" if sign > 0 else "subdate", not (t.temporal or has_null)
    return make_call(binder, name, t, (value, amount), unit, sign, count, is_date_string=is_date_string)


def _pin_operands(context: BindContext, value: BoundExpr, amount: BoundExpr, unit: str) -> int | None:
    """Pin the literals that avoid a UDF, as in ``'2024-01-01' + INTERVAL '90' DAY``. Return the amount if it is one."""
    count = None
    if amount.is_literal and unit in PER_YEAR and unit != "SECOND" and _INTEGER.fullmatch(str(amount.value)):
        limit = MAX_YEARS * PER_YEAR[unit]
        count = max(-limit, min(int(context.pin(amount)), limit))
    is_date = value.is_literal and unit in DATE_UNITS and SAFE_DATE.fullmatch(str(value.value))
    if is_date and (
        count is not None or derive_number_type(amount).integral or amount.type.kind in ("double", "float")
    ):
        context.pin(value)
    return count


def bind_interval(binder: Binder, value: exp.Expression, interval: exp.Interval, sign: int, scope: Scope) -> BoundExpr:
    """Bind `value + sign * interval`."""
    amount = interval.this
    if isinstance(amount, exp.Literal) and amount.is_string and "param" not in amount.meta:
        # The parser turns a number that is written in place, even a negative one, into a string.
        is_number = re.fullmatch(r"-?\d+(\.\d+)?(E[-+]?\d+)?", amount.this, re.ASCII) is not None
        amount = exp.Literal(
            this=format(Decimal(amount.this), "f") if is_number else amount.this, is_string=not is_number
        )
    if isinstance(amount, exp.Literal) and not amount.is_string and amount.this.startswith("-"):
        amount = exp.Neg(this=exp.Literal.number(amount.this[1:]))
    count = binder.bind(amount.this if isinstance(amount, exp.Paren) else amount, scope)
    return _bind_shift(binder, binder.bind(value, scope), count, unit_name(interval.args["unit"]), sign)


def _bind_date_add(sign: int, binder: Binder, node: exp.Anonymous, scope: Scope) -> BoundExpr:
    """Bind a function of a value and an interval, or a number of days."""
    value, step = node.expressions
    if isinstance(step, exp.Interval):
        return bind_interval(binder, value, step, sign, scope)
    return _bind_shift(binder, binder.bind(value, scope), binder.bind(step, scope), "DAY", sign)


binds_syntax("adddate")(partial(_bind_date_add, 1))
binds_syntax("subdate")(partial(_bind_date_add, -1))


@binds_syntax("timestampadd")
def _bind_timestampadd(binder: Binder, node: exp.Anonymous, scope: Scope) -> BoundExpr:
    unit, amount, value = node.expressions
    return _bind_shift(binder, binder.bind(value, scope), binder.bind(amount, scope), unit_name(unit), 1)


def _convert_amount(amount: Expr, unit: str) -> Expr:
    """Return a string or a number. Only seconds and compound units have a fraction."""
    t = amount.type
    if "_" in unit:
        return to_number(amount) if t.kind in ("float", "bit") else amount
    if is_numeric_text(amount := unwrap_json(amount, is_whole=unit != "SECOND")) or t.kind == "binary":
        return to_text(amount)
    if (number := to_any_number(amount)).type.integral:
        return number
    return relabel(number, replace(number.type, display_scale=None)) if unit == "SECOND" else to_int(number)


@row_rule("adddate", "subdate")
def _build_shift(_: BindContext, e: FunctionCall) -> Expr:
    (value, amount), (unit, sign), t = e.values, e.keywords[:2], e.type
    if "null" in (value.type.kind, amount.type.kind):
        return constant(None)
    amount, value = _convert_amount(amount, unit), unwrap_json(value)
    if e.args[0].may_be_time:  # a time from ADDTIME counts as a time of today
        value = to_text(to_calendar_datetime(value))
    is_simple = "_" not in unit and (amount.type.integral or (amount.type.kind == "string" and unit != "SECOND"))
    if not value.type.temporal and not (is_simple and value.type.kind == "string" and unit != "MICROSECOND"):
        text = call_udf(t, "my_number_digits", to_digits(value), warns=True) if value.type.numeric else to_text(value)
        return call_udf(t, "my_date_add_text", text, to_text(amount), unit, sign, warns=True)
    if t.kind == "time":
        return call_udf(t, "my_time_add", value, to_text(amount), unit, sign, warns=True)
    if not is_simple:
        shifted = call_udf(
            types.datetime(6),
            "my_date_add",
            to_calendar_datetime(value, warns=True),
            to_text(amount),
            unit,
            sign,
            warns=True,
        )
        return cast(t, shifted, opcodes.Convert.DATE) if t.kind == "date" else shifted
    shared: list[Expr] = []
    if amount.type.kind == "string":
        amount = call(types.INT, opcodes.Convert.INT, amount, fallback=udf("my_int", warns=True))
        amount = tree.Case(types.INT, (is_null(value), constant(None), amount))  # NULL needs no warning about it
        shared.append(value)
    result = call(
        types.datetime(t.scale),
        make_shift_opcode(unit, sign),
        value if value.type.kind == "string" else check_date(value),
        amount,
        fallback=zero_dates.make_shift_fallback(unit, sign),
    )
    if t.kind == "datetime":
        return share(shared, result)
    date = cast(types.DATE, result, opcodes.Convert.DATE)
    if t.kind == "date":
        return share(shared, date)
    # The result for a string in a standard format is as long as that string, unless the unit needs more.
    length = call(types.INT, opcodes.String.LENGTH, value)
    is_date, is_datetime = (
        tree.Comparison(types.BOOL, (length, constant(chars)), operator="=") for chars in (_DATE_CHARS, _DATETIME_CHARS)
    )
    other = call_udf(t, "my_date_add_text", value, to_text(amount), unit, sign, warns=True)
    branches = is_date, to_text(date if unit in DATE_UNITS else result), is_datetime, to_text(result)
    return share([value], tree.Case(t, (*branches, is_null(value), constant(None), other)))


@binds_syntax("timestampdiff")
def _bind_timestampdiff(binder: Binder, node: exp.Anonymous, scope: Scope) -> BoundExpr:
    unit, *values = node.expressions
    return make_call(binder, "timestampdiff", types.INT, [binder.bind(one, scope) for one in values], unit_name(unit))


@row_rule("timestampdiff")
def _build_timestampdiff(_: BindContext, e: FunctionCall) -> Expr:
    return call(
        e.type,
        make_count_opcode(e.keywords[0]),
        *map(check_calendar_date, e.values),
        fallback=zero_dates.TO_NULL,
    )
