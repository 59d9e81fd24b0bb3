"""Binds `date + INTERVAL n unit`."""

from __future__ import annotations

import re
from decimal import Decimal

from sqlglot import exp

from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import make_call
from aurora_mysql.sql.bind.names import unit_name
from aurora_mysql.sql.bind.operations.implicit_casts import ANY_DATETIME, cast_implicitly
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.type_rules.numbers import derive_number_type
from aurora_mysql.sql.type_rules.temporal import DATE_UNITS, MAX_YEARS, PER_YEAR, SAFE_DATE, derive_shifted_type

_INTEGER = re.compile(r"-?[0-9]{1,9}")


def bind_shift(binder: Binder, value: Expr, amount: Expr, unit: str, sign: int) -> Expr:
    """Bind `value + sign * INTERVAL amount unit`. The keywords are the unit, the sign, and a pinned amount or None."""
    if value.is_placeholder and unit not in DATE_UNITS:
        value = cast_implicitly(value, ANY_DATETIME)
    t, has_null = derive_shifted_type(value.type, amount, unit), "null" in (amount.type.kind, value.type.kind)
    count = None if has_null else _pin_operands(binder.context, value, amount, unit)
    name, is_date_string = "adddate" if sign > 0 else "subdate", not (t.temporal or has_null)
    return make_call(name, t, (value, amount), unit, sign, count, is_date_string=is_date_string)


def _pin_operands(context: BindContext, value: Expr, amount: Expr, unit: str) -> int | None:
    """Pin the literals that avoid a UDF, as in ``'2024-01-01' + INTERVAL '90' DAY``. Return the amount if it is one."""
    count = None
    if amount.is_literal and unit in PER_YEAR and unit != "SECOND" and _INTEGER.fullmatch(str(amount.value)):
        limit = MAX_YEARS * PER_YEAR[unit]
        count = max(-limit, min(int(context.pin(amount)), limit))
    is_date = value.is_literal and unit in DATE_UNITS and SAFE_DATE.fullmatch(str(value.value))
    is_plain_amount = derive_number_type(amount).integral or amount.type.kind in ("double", "float")
    if is_date and (count is not None or is_plain_amount):
        context.pin(value)
    return count


def bind_interval(binder: Binder, value: exp.Expression, interval: exp.Interval, sign: int, scope: Scope) -> Expr:
    """Bind `value + sign * interval`."""
    amount = interval.this
    if isinstance(amount, exp.Literal) and amount.is_string and not PARAM.is_on(amount):
        # The parser turns a number that is written in place, even a negative one, into a string.
        is_number = re.fullmatch(r"-?\d+(\.\d+)?(E[-+]?\d+)?", amount.this, re.ASCII) is not None
        text = format(Decimal(amount.this), "f") if is_number else amount.this
        amount = exp.Literal(this=text, is_string=not is_number)
    if isinstance(amount, exp.Literal) and not amount.is_string and amount.this.startswith("-"):
        amount = exp.Neg(this=exp.Literal.number(amount.this[1:]))
    count = binder.bind(amount.this if isinstance(amount, exp.Paren) else amount, scope)
    return bind_shift(binder, binder.bind(value, scope), count, unit_name(interval.args["unit"]), sign)
