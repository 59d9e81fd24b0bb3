"""Lowers `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

from aurora_mysql.catalog.values.wide_decimal import SCALE as WIDE_SCALE
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr
from aurora_mysql.sql.functions.scalar.intervals import DATE_UNITS, MAX_YEARS, PER_YEAR, SAFE_DATE
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.casts import cast_signed
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_datetime,
    as_datetime,
    as_digits,
    as_integer,
    as_number,
    as_string,
    evaluate_each_once,
    evaluate_once,
    numeric_operand,
    temporal_string,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN, may_warn
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.type_rules import types

#: An unsigned number with this many digits fits a BIGINT.
_BIGINT_DIGITS = 18


def _coerce_amount(amount: TypedSql, unit: str) -> TypedSql:
    is_compound = "_" in unit
    if amount.type.temporal:
        amount = TypedSql(as_string(amount), types.STRING) if is_compound else as_number(amount)
    elif amount.type.kind in ("float", "bit"):
        amount = as_number(amount)
    elif amount.type.kind == "json" or amount.type.is_enum_or_set:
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


@lowers_call("adddate", "subdate")
def _lower_shift(call: SqlCall) -> str:
    (value, amount), (unit, sign, count), t = call.args, call.node.keywords, call.node.type
    if "null" in (amount.type.kind, value.type.kind):
        return f"CAST(NULL AS {types.duckdb_type(t)})"
    amount = _coerce_amount(amount, unit) if count is None else TypedSql(f"CAST({count} AS BIGINT)", types.INT)
    udf_arguments = f"{_amount_string_sql(amount, unit)}, '{unit}', {sign}, {WARN}"

    def shift_date(date: TypedSql, count: int | None) -> str:
        if unit not in PER_YEAR or not amount.type.integral:
            return f"my_date_add({_start_sql(date)}, {udf_arguments})"
        sql = f"({_start_sql(date)} {'+' if sign > 0 else '-'} {_interval_sql(amount, unit, clamp=count is None)})"
        return sql if count is not None and _stays_in_range(call.node.args[0], count, unit) else null_on_overflow(sql)

    if value.type.kind in ("date", "datetime"):
        return f"CAST({shift_date(value, count)} AS DATE)" if t.kind == "date" else shift_date(value, count)
    if t.kind == "time":
        return f"my_time_add({value.sql}, {udf_arguments})"
    if value.type.kind == "time":
        return f"my_date_add({as_calendar_datetime(value)}, {udf_arguments})"
    is_date = unit in DATE_UNITS and SAFE_DATE.fullmatch(str(value.constant))
    if is_date and amount.type.integral and not amount.is_literal:
        # A string literal that is a date: compute with the date, and format the result.
        date = TypedSql(f"CAST({text_literal(value.constant)} AS DATE)", types.DATE)
        return as_string(TypedSql(f"CAST({shift_date(date, None)} AS DATE)", types.DATE))
    if value.type.numeric:
        string = f"my_number_digits({as_digits(value)}, {WARN})"
    else:
        # The result of ADDTIME may be a time, which counts as a time of today.
        string = temporal_string(
            TypedSql(as_calendar_datetime(value), types.datetime(6)) if value.may_be_time else value
        )
    return f"my_date_add_text({string}, {udf_arguments})"


def _start_sql(date: TypedSql) -> str:
    """Return a date or datetime as a TIMESTAMP, or NULL with a warning for a zero date."""
    if not date.type.zero:
        return as_calendar_datetime(date)
    kind = date.type.kind
    zero = f"WHEN {date.sql} IS NOT NULL THEN my_no_date({as_datetime(date)}, {kind == 'date'}, {WARN})"
    return f"CASE WHEN {zero_dates.is_real_date(date.sql, kind)} THEN CAST({date.sql} AS TIMESTAMP) {zero} END"


def null_on_overflow(timestamp: str) -> str:
    """Return a computed TIMESTAMP, or NULL with a warning if its year is not 1 to 9999."""
    overflow = f"my_date_overflow({timestamp}, {WARN})"
    return f"CASE WHEN year({timestamp}) BETWEEN 1 AND 9999 THEN {timestamp} ELSE {overflow} END"


def _interval_sql(amount: TypedSql, unit: str, *, clamp: bool) -> str:
    count, limit = as_number(amount).sql, MAX_YEARS * PER_YEAR[unit]
    if clamp:
        count = f"CASE WHEN {count} > {limit} THEN {limit} WHEN {count} < -{limit} THEN -{limit} ELSE {count} END"
    return f"to_{unit.lower()}s({f'TRY_CAST({count} AS INTEGER)' if unit in DATE_UNITS else count})"


def _stays_in_range(value: Expr, count: int, unit: str) -> bool:
    """Return True if `value` is a date literal that can't overflow.

    Without the overflow check the result is a constant, with which DuckDB can skip row groups.
    """
    date = value.written if isinstance(value, BoundLiteral) and value.type.kind == "date" else None
    years = abs(count) // PER_YEAR[unit] + 1
    return date is not None and 1 + years <= date.year <= 9999 - years


@lowers_call("timestampdiff")
def _lower_timestampdiff(call: SqlCall) -> str:
    (start, end), (unit,) = map(as_calendar_datetime, call.args), call.node.keywords

    def difference(start: str, end: str) -> str:
        return duckdb_forms.timestampdiff(unit, start, end, f"my_timestampdiff('{unit}', {start}, {end})")

    if call.lowering.facts.has_subquery:
        return evaluate_each_once([start, end], lambda parts: difference(*parts))
    if may_warn(start):
        return evaluate_once(start, lambda value: difference(value, end))
    return evaluate_once(end, lambda value: difference(start, value))
