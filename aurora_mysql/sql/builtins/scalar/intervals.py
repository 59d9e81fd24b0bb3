"""Arithmetic with intervals: `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.values.wide_decimal import SCALE as WIDE_SCALE
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bind.functions.calls import binds_syntax, make_call
from aurora_mysql.sql.bind.functions.intervals import bind_interval, bind_shift
from aurora_mysql.sql.bind.names import unit_name
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr, make_constant, relabel, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import Comparison, is_null
from aurora_mysql.sql.functions.definitions import call_udf
from aurora_mysql.sql.functions.registry import FUNCTIONS, special
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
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
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations import zero_fallbacks
from aurora_mysql.sql.lower.rows.operations.conversions import (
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
from aurora_mysql.sql.type_rules.temporal import DATE_UNITS, MAX_YEARS, PER_YEAR, SAFE_DATE
from aurora_mysql.sql.udf.temporal import UNIT_MONTHS, UNIT_US

_DATE_CHARS, _DATETIME_CHARS = 10, 19
#: An unsigned number with this many digits fits a BIGINT.
_BIGINT_DIGITS = 18

special("adddate", aliases=("date_add",), arity=2, shifts_date=True, is_keyword=True)
special("subdate", aliases=("date_sub",), arity=2, shifts_date=True, is_keyword=True)
special("timestampadd", arity=3, shifts_date=True, is_keyword=True)


@binds_syntax("adddate", "subdate")
def _bind_date_add(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    """Bind a function of a value and an interval, or a number of days."""
    value, step = node.expressions
    sign = 1 if FUNCTIONS[node.name.lower()].name == "adddate" else -1
    if isinstance(step, exp.Interval):
        return bind_interval(binder, value, step, sign, scope)
    return bind_shift(binder, binder.bind(value, scope), binder.bind(step, scope), "DAY", sign)


@binds_syntax("timestampadd")
def _bind_timestampadd(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    unit, amount, value = node.expressions
    return bind_shift(binder, binder.bind(value, scope), binder.bind(amount, scope), unit_name(unit), 1)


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
        start = to_calendar_datetime(value, warns=True)
        shifted = call_udf(types.datetime(6), "my_date_add", start, to_text(amount), unit, sign, warns=True)
        return cast(t, shifted, opcodes.Convert.DATE) if t.kind == "date" else shifted
    shared: list[Expr] = []
    if amount.type.kind == "string":
        amount = call(types.INT, opcodes.Convert.INT, amount, fallback=udf("my_int", warns=True))
        amount = Case(types.INT, (is_null(value), make_constant(None), amount))  # NULL needs no warning about it
        shared.append(value)
    start = value if value.type.kind == "string" else check_date(value)
    fallback = zero_fallbacks.make_shift_fallback(unit, sign)
    result = call(types.datetime(t.scale), make_shift_opcode(unit, sign), start, amount, fallback=fallback)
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
        is_wide = amount.type.kind == "wide"
        return f"my_wide_text({amount.sql}, {WIDE_SCALE})" if is_wide else f"CAST({amount.sql} AS VARCHAR)"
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
    if value.may_be_time:  # a time from ADDTIME counts as a time of today
        value = TypedSql(as_calendar_datetime(value), types.datetime(6))
    string = f"my_number_digits({as_digits(value)}, {WARN})" if value.type.numeric else temporal_string(value)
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


special("timestampdiff", arity=3, is_keyword=True)


@binds_syntax("timestampdiff")
def _bind_timestampdiff(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    unit, *values = node.expressions
    return make_call("timestampdiff", types.INT, [binder.bind(one, scope) for one in values], unit_name(unit))


@row_rule("timestampdiff")
def _build_timestampdiff(_: RowContext, e: FunctionCall) -> Expr:
    dates = map(check_calendar_date, e.args)
    return call(e.type, make_count_opcode(e.keywords[0]), *dates, fallback=zero_fallbacks.TO_NULL)


def write_timestampdiff(unit: str, first: str, second: str, slow: str) -> str:
    """Lower TIMESTAMPDIFF(): the number of complete units from `first` to `second`."""
    if not duckdb_forms.may_repeat(first, second):
        return slow
    if unit in UNIT_US:
        return f"((epoch_us({second}) - epoch_us({first})) // {UNIT_US[unit]})"
    if unit not in UNIT_MONTHS:
        return slow

    def months(timestamp: str) -> str:
        return f"(year({timestamp}) * 12 + month({timestamp}))"

    def rest(timestamp: str) -> str:
        return f"(epoch_us({timestamp}) - epoch_us(date_trunc('month', {timestamp})))"

    between = f"{months(second)} - {months(first)}"
    early = f"CASE WHEN {second} >= {first} AND {rest(second)} < {rest(first)} THEN 1"
    late = f"WHEN {second} < {first} AND {rest(second)} > {rest(first)} THEN -1 ELSE 0 END"
    return f"(({between} - {early} {late}) // {UNIT_MONTHS[unit]})"


@lowers_call("timestampdiff")
def _lower_timestampdiff(call: SqlCall) -> str:
    (start, end), (unit,) = map(as_calendar_datetime, call.args), call.node.keywords

    def difference(start: str, end: str) -> str:
        return write_timestampdiff(unit, start, end, f"my_timestampdiff('{unit}', {start}, {end})")

    if call.lowering.facts.has_subquery:
        return evaluate_each_once([start, end], lambda parts: difference(*parts))
    if may_warn(start):
        return evaluate_once(start, lambda value: difference(value, end))
    return evaluate_once(end, lambda value: difference(start, value))
