"""Spells `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, relabel, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import Comparison, is_null
from aurora_mysql.sql.functions.scalar.intervals import (
    DATE_UNITS,
)
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import row_rule
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations import zero_dates
from aurora_mysql.sql.lower.rows.operations.conversions import (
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
from aurora_mysql.sql.lower.rows.operations.dates import (
    check_calendar_date,
    check_date,
    make_count_opcode,
    make_shift_opcode,
)
from aurora_mysql.sql.type_rules import types

_DATE_CHARS, _DATETIME_CHARS = 10, 19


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
def _build_shift(_: RowContext, e: FunctionCall) -> Expr:
    (value, amount), (unit, sign), t = e.args, e.keywords[:2], e.type
    if "null" in (value.type.kind, amount.type.kind):
        return make_constant(None)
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
        amount = Case(types.INT, (is_null(value), make_constant(None), amount))  # NULL needs no warning about it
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
        Comparison(types.BOOL, (length, make_constant(chars)), operator="=") for chars in (_DATE_CHARS, _DATETIME_CHARS)
    )
    other = call_udf(t, "my_date_add_text", value, to_text(amount), unit, sign, warns=True)
    branches = is_date, to_text(date if unit in DATE_UNITS else result), is_datetime, to_text(result)
    return share([value], Case(t, (*branches, is_null(value), make_constant(None), other)))


@row_rule("timestampdiff")
def _build_timestampdiff(_: RowContext, e: FunctionCall) -> Expr:
    return call(
        e.type,
        make_count_opcode(e.keywords[0]),
        *map(check_calendar_date, e.args),
        fallback=zero_dates.TO_NULL,
    )
