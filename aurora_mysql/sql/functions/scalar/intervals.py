"""Arithmetic with intervals: `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.values.wide_decimal import SCALE as WIDE_SCALE
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.registry import special
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.casts import cast_signed
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_calendar_datetime,
    as_datetime,
    as_double,
    as_integer,
    as_number,
    as_string,
    evaluate_once,
    numeric_operand,
    temporal_string,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.tokens.keywords import INTERVAL_UNITS
from aurora_mysql.sql.type_rules import types

#: Units that leave a date a date.
_DATE_UNITS = {"YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "YEAR_MONTH"}
#: The simple units, which DuckDB has too, with the minimum number of each in a year.
_PER_YEAR = {
    "YEAR": 1, "QUARTER": 4, "MONTH": 12, "WEEK": 52, "DAY": 365, "HOUR": 8760, "MINUTE": 525_600, "SECOND": 31_536_000,
}  # fmt: skip
#: Amounts are clamped to this many years: DuckDB fails on much longer intervals, and MySQL overflows long before.
MAX_YEARS = 20_000
#: An unsigned number with this many digits fits a BIGINT.
_BIGINT_DIGITS = 18
_INTEGER = re.compile(r"-?[0-9]{1,9}")
#: A date that is valid in every month.
_SAFE_DATE = re.compile(r"[1-9][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])")
_DATE_LITERAL_SQL = re.compile(r"CAST\('([0-9]{4})-[0-9]{2}-[0-9]{2}' AS DATE\)")


def unit_name(node: Any) -> str:
    """Return the interval unit that `node` names. Raises 1064 for an unknown one."""
    name = str(node.name).upper().removeprefix("SQL_TSI_")
    if name not in INTERVAL_UNITS:
        raise mysql_error(1064, node.name, 1)
    return name


def _coerce_amount(amount: TypedSql, unit: str) -> TypedSql:
    is_compound = "_" in unit
    if amount.type.temporal:
        amount = TypedSql(as_string(amount), types.STRING) if is_compound else as_number(amount)
    elif amount.type.kind in ("float", "bit"):
        amount = as_number(amount)
    elif amount.type.kind == "json" or (
        amount.type.declared is not None and amount.type.declared.name in ("enum", "set")
    ):
        amount = amount if is_compound else numeric_operand(amount, whole=unit != "SECOND")
    elif amount.type.kind == "uint" and types.decimal_digits(amount.type)[0] > _BIGINT_DIGITS:
        amount = TypedSql(cast_signed(amount), types.INT)
    if amount.type.kind == "double" and not is_compound and unit != "SECOND":
        return TypedSql(as_integer(amount), types.INT)  # Rounding here avoids the UDF.
    return amount


def _amount_string_sql(amount: TypedSql, unit: str) -> str:
    """Return the amount for a UDF. A number is rounded to whole units, except for seconds and compound units."""
    if unit == "SECOND" and amount.type.kind in ("decimal", "wide"):
        # This includes a quotient's digits beyond its displayed scale.
        return (
            f"my_wide_text({amount.sql}, {WIDE_SCALE})"
            if amount.type.kind == "wide"
            else f"CAST({amount.sql} AS VARCHAR)"
        )
    is_rounded = amount.type.numeric and "_" not in unit and unit != "SECOND"
    return as_string(TypedSql(as_integer(amount), types.INT) if is_rounded else amount)


def _shift(translator: ExpressionTranslator, value: TypedSql, amount: TypedSql, unit: str, sign: int) -> TypedSql:
    """Translate `value + sign * INTERVAL amount unit`."""
    kind = value.type.kind
    stays_date = kind == "date" and unit in _DATE_UNITS
    if "null" in (amount.type.kind, kind):
        t = types.STRING if not value.type.temporal else types.DATE if stays_date else types.datetime(value.type.scale)
        return TypedSql(f"CAST(NULL AS {types.duckdb_type(t)})", t)
    amount, count = _coerce_amount(amount, unit), None
    if amount.is_literal and unit in _PER_YEAR and unit != "SECOND" and _INTEGER.fullmatch(str(amount.value)):
        # INTERVAL '90' DAY becomes a number, which avoids the UDF.
        limit = MAX_YEARS * _PER_YEAR[unit]
        count = max(-limit, min(int(translator.constant(amount)), limit))
        amount = TypedSql(f"CAST({count} AS BIGINT)", types.INT)
    # Only seconds and microseconds add fractional digits. A string or a double may have any number of them.
    digits = (
        amount.type.decimals
        if amount.type.kind in ("decimal", "wide")
        else 6 * (amount.type.kind in ("double", "string", "binary"))
    )
    scale = max(value.type.scale, 6 if "MICROSECOND" in unit else min(digits, 6) if unit == "SECOND" else 0)
    udf_arguments = f"{_amount_string_sql(amount, unit)}, '{unit}', {sign}, {WARN}"
    if kind in ("date", "datetime"):
        start = as_calendar_datetime(value)
        if value.type.zero:
            start = f"CASE WHEN {zero_dates.is_real_date(value.sql, kind)} THEN CAST({value.sql} AS TIMESTAMP) "
            start += f"WHEN {value.sql} IS NOT NULL THEN my_no_date({as_datetime(value)}, {kind == 'date'}, {WARN}) END"
        if unit in _PER_YEAR and amount.type.integral:
            sql = f"({start} {'+' if sign > 0 else '-'} {_interval_sql(amount, unit, clamp=count is None)})"
            if count is None or not _stays_in_range(value, count, unit):
                sql = null_on_overflow(sql)
        else:
            sql = f"my_date_add({start}, {udf_arguments})"
        return TypedSql(f"CAST({sql} AS DATE)", types.DATE) if stays_date else TypedSql(sql, types.datetime(scale))
    if kind == "time":
        if unit in _DATE_UNITS or unit.startswith("DAY_"):
            return TypedSql(f"my_date_add({as_calendar_datetime(value)}, {udf_arguments})", types.datetime(scale))
        return TypedSql(f"my_time_add({value.sql}, {udf_arguments})", types.time(scale))
    if (
        amount.type.integral
        and not amount.is_literal
        and unit in _DATE_UNITS
        and _SAFE_DATE.fullmatch(str(value.value))
    ):
        # A string literal that is a date: compute with the date, and format the result.
        date = TypedSql(f"CAST({text_literal(translator.constant(value))} AS DATE)", types.DATE)
        return TypedSql(as_string(_shift(translator, date, amount, unit, sign)), types.STRING, is_date_string=True)
    if value.type.numeric:
        string = f"my_number_digits({as_double(value)}, {WARN})"
    else:
        # The result of ADDTIME may be a time, which counts as a time of today.
        string = temporal_string(
            TypedSql(as_calendar_datetime(value), types.datetime(6)) if value.may_be_time else value
        )
    return TypedSql(f"my_date_add_text({string}, {udf_arguments})", types.STRING, is_date_string=True)


def null_on_overflow(timestamp: str) -> str:
    """Return a computed TIMESTAMP, or NULL with a warning if its year is not 1 to 9999."""
    overflow = f"my_date_overflow({timestamp}, {WARN})"
    return f"CASE WHEN year({timestamp}) BETWEEN 1 AND 9999 THEN {timestamp} ELSE {overflow} END"


def _interval_sql(amount: TypedSql, unit: str, *, clamp: bool) -> str:
    count, limit = as_number(amount).sql, MAX_YEARS * _PER_YEAR[unit]
    if clamp:
        count = f"CASE WHEN {count} > {limit} THEN {limit} WHEN {count} < -{limit} THEN -{limit} ELSE {count} END"
    return f"to_{unit.lower()}s({f'TRY_CAST({count} AS INTEGER)' if unit in _DATE_UNITS else count})"


def _stays_in_range(value: TypedSql, count: int, unit: str) -> bool:
    """Return True if `value` is a date literal that can't overflow.

    Without the overflow check the result is a constant, with which DuckDB can skip row groups.
    """
    literal = _DATE_LITERAL_SQL.fullmatch(value.sql)
    years = abs(count) // _PER_YEAR[unit] + 1
    return literal is not None and 1 + years <= int(literal[1]) <= 9999 - years


def translate_interval(
    translator: ExpressionTranslator, value: exp.Expression, interval: exp.Interval, sign: int, scope: Scope
) -> TypedSql:
    """Translate `value + sign * interval`."""
    amount = interval.this
    if isinstance(amount, exp.Literal) and amount.is_string and "param" not in amount.meta:
        # The parser turns a number that is written in place, even a negative one, into a string.
        is_number = re.fullmatch(r"-?\d+(\.\d+)?(E[-+]?\d+)?", amount.this, re.ASCII) is not None
        amount = exp.Literal(
            this=format(Decimal(amount.this), "f") if is_number else amount.this, is_string=not is_number
        )
    if isinstance(amount, exp.Literal) and not amount.is_string and amount.this.startswith("-"):
        amount = exp.Neg(this=exp.Literal.number(amount.this[1:]))
    count = translator.expr(amount.this if isinstance(amount, exp.Paren) else amount, scope)
    return _shift(translator, translator.expr(value, scope), count, unit_name(interval.args["unit"]), sign)


def _date_shift(*names: str, sign: int) -> None:
    """Register a function of a value and an interval, or a number of days."""

    @special(*names, min_args=2, max_args=2)
    def function(translator: ExpressionTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
        value, step = node.expressions
        if isinstance(step, exp.Interval):
            return translate_interval(translator, value, step, sign, scope)
        return _shift(translator, translator.expr(value, scope), translator.expr(step, scope), "DAY", sign)


_date_shift("adddate", "date_add", sign=1)
_date_shift("subdate", "date_sub", sign=-1)


@special("timestampadd", min_args=3, max_args=3)
def timestampadd(translator: ExpressionTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    unit, amount, value = node.expressions
    return _shift(translator, translator.expr(value, scope), translator.expr(amount, scope), unit_name(unit), 1)


@special("timestampdiff", min_args=3, max_args=3)
def timestampdiff(translator: ExpressionTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    start, end = (as_calendar_datetime(translator.expr(arg, scope)) for arg in node.expressions[1:])
    unit = unit_name(node.expressions[0])

    def difference(start: str, end: str) -> str:
        return duckdb_forms.timestampdiff(unit, start, end, f"my_timestampdiff('{unit}', {start}, {end})")

    if WARN in start:
        return TypedSql(evaluate_once(start, lambda value: difference(value, end)), types.INT)
    return TypedSql(evaluate_once(end, lambda value: difference(start, value)), types.INT)
