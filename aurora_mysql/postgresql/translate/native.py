"""The functions and operators that DuckDB computes exactly as PostgreSQL does. The mirror computes all others.

A rule may hold only under a condition, such as ASCII text or a finite result. The mirror computes the remaining rows.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.translate.comparisons import COMPARISONS, make_comparable
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.values import (
    INTEGER_DIGITS,
    MAX_64_BIT_DIGITS,
    MAX_DIGITS,
    MAX_REPEATED_CHARS,
    NATIVE_TYPES,
    Digits,
    Value,
    apply_scale,
    compose,
    is_ordinary_date,
    split_scale,
)

_MAX_EXACT_FLOAT_DIGITS = 15
_MAX_PATTERN_WILDCARDS = 4
_DATE_UNITS = ("year", "quarter", "month", "week", "day")
_TIME_UNITS = ("hour", "minute")
_DATE_FIELDS = (*_DATE_UNITS, "dow", "isodow", "doy")
_FIELD_DIGITS = Digits(7, 0)
#: The classes of types in signatures. A carried value has none.
_CLASSES = {
    **dict.fromkeys(types.INTEGERS, "int"),
    **dict.fromkeys((types.TEXT, types.VARCHAR), "text"),
    types.BOOL: "bool",
    types.BPCHAR: "char",
    types.FLOAT4: "real",
    types.FLOAT8: "double",
    types.NUMERIC: "decimal",
    types.DATE: "date",
    types.TIMESTAMP: "timestamp",
}


class Operation(NamedTuple):
    """A call of a function or operator. With `is_narrow`, it may assume that numerics fit 64 bits."""

    translation: Translation
    name: str
    args: Sequence[Value]
    type_oid: int
    is_narrow: bool = False


class _Rule(NamedTuple):
    """Templates in which {0}, {1}... are the arguments, {name} the operation, {type} and {result} its result."""

    sql: str
    condition: str = ""
    digits: Digits | None = None


class Interval(NamedTuple):
    time_us: int
    days: int
    months: int

    @property
    def sql(self) -> str:
        return f"(to_months({self.months}) + to_days({self.days}) + to_microseconds({self.time_us}))"


def read_interval(translation: Translation, constant: Value) -> Interval:
    response = translation.mirror.query_blocking(f"SELECT {constant.parts[0]}", result_formats=[BINARY])
    return Interval(*struct.unpack("!qii", response.decode_values()[0][0] or b""))


def translate_natively(operation: Operation, in_mirror: Value) -> Value:
    """Return the operation as DuckDB computes it, or else `in_mirror`."""
    translation, name, args = operation[:3]
    if not translation.can_run_natively(args):
        return in_mirror
    if name in COMPARISONS:
        keys = make_comparable(translation, *args)
        return in_mirror if keys is None else Value(types.BOOL, f"({keys[0]} {name} {keys[1]})")
    if name not in _NAMES:
        return in_mirror
    operation = operation._replace(args=[translation.fold(arg) for arg in args])
    if name in ("+", "-", "*") and any(arg.has_mixed_scales for arg in args):
        return _compute_mixed_scales(operation, in_mirror)
    rule = _find_rule(operation)
    if rule is None:
        return _assume_scale(operation, in_mirror)
    result = Value(operation.type_oid, digits=rule.digits)
    operands = [arg.sql for arg in operation.args]
    sql = f"CAST({rule.sql.format(*operands, name=name, type=result.duckdb_type)} AS {result.duckdb_type})"
    if not rule.condition:
        return result.with_sql(sql)
    if len(sql) > MAX_REPEATED_CHARS:
        return in_mirror
    other_rows = translation.to_sql(replace(in_mirror, digits=rule.digits))
    condition = rule.condition.format(*operands, result=sql)
    return result.with_sql(f"(CASE WHEN NOT ({condition}) THEN {other_rows} ELSE {sql} END)")


def cast_value(translation: Translation, value: Value, type_oid: int) -> Value:
    """Return `value::type`, for a cast that the tree does not name a function for."""
    if value.type_oid == type_oid:
        return value
    if value.sql and {value.type_oid, type_oid} == {types.TEXT, types.VARCHAR}:
        return translation.make_constant(type_oid, value.text) if value.is_constant else Value(type_oid, value.sql)
    in_mirror = compose(type_oid, value, f"::{translation.name_type(type_oid)}")
    function_name = translation.name_type(type_oid).removeprefix('pg_catalog."').removesuffix('"')
    return translate_natively(Operation(translation, function_name, [value], type_oid), in_mirror)


def _find_rule(operation: Operation) -> _Rule | None:
    args = operation.args
    if any(arg.needs_mirror or arg.is_null for arg in args):
        return None  # it costs less to extend a call of the mirror
    if not operation.translation.is_utc and types.TIMESTAMPTZ in (operation.type_oid, *(a.type_oid for a in args)):
        return None
    rule = _RULES.get((operation.name, " ".join(map(_classify, args))))
    rule = rule(operation) if callable(rule) else rule
    return rule if rule and (operation.type_oid in NATIVE_TYPES or rule.digits) else None


def _classify(value: Value) -> str:
    if value.is_carried:
        return "interval" if value.type_oid == types.INTERVAL and value.is_constant else "other"
    return "timestamp" if value.type_oid == types.TIMESTAMPTZ else _CLASSES.get(value.type_oid, "other")


def _assume_scale(operation: Operation, in_mirror: Value) -> Value:
    """Let DuckDB hold the result of rounding as a DECIMAL, so that it can sum and sort it."""
    scale = _find_rounding_scale(operation)
    if scale is None or operation.translation.precision == Precision.EXACT:
        return in_mirror
    return replace(in_mirror, digits=operation.translation.fit_digits(MAX_DIGITS, scale))


def _find_rounding_scale(operation: Operation) -> int | None:
    argument = operation.args[1].text if len(operation.args) > 1 else "0"
    if operation.type_oid != types.NUMERIC or operation.name not in ("round", "numeric") or argument is None:
        return None
    scale = int(argument) if operation.name == "round" else (types.decode_precision(int(argument)) or (0, -1))[1]
    return scale if scale >= 0 else None


def _compute_decimals(operation: Operation) -> _Rule | None:
    left, right = (arg.digits for arg in operation.args)
    assert left and right
    if operation.name == "*":
        whole, scale = max(left.whole, 1) + max(right.whole, 1), left.scale + right.scale
    else:
        whole, scale = max(left.whole, right.whole) + 1, max(left.scale, right.scale)
    if operation.is_narrow and max(left.precision, right.precision, 2 * scale) <= MAX_64_BIT_DIGITS:
        whole = min(whole, MAX_64_BIT_DIGITS - scale)
    digits = operation.translation.fit_digits(whole, scale)
    if whole + scale > MAX_64_BIT_DIGITS >= max(left.precision, right.precision):  # DuckDB would stay with 64 bits
        return _Rule(f"CAST({{0}} AS DECIMAL({MAX_64_BIT_DIGITS + 1},{left.scale})) {{name}} {{1}}", digits=digits)
    return _Rule("{0} {name} {1}", digits=digits)


def _compute_mixed_scales(operation: Operation, in_mirror: Value) -> Value:
    """Compute with operands such as COALESCE(price, 0), whose scale depends on the row."""
    if not all(arg.digits and 0 < len(arg.sql) < MAX_REPEATED_CHARS for arg in operation.args):
        return in_mirror
    numbers, scales = zip(*map(split_scale, operation.args), strict=True)
    result = translate_natively(operation._replace(args=numbers), in_mirror)
    scale = " + ".join(scales) if operation.name == "*" else f"greatest({', '.join(scales)})"
    return apply_scale(result, scale) if result.sql else in_mirror


def _round_decimal(operation: Operation) -> _Rule | None:
    digits, scale = operation.args[0].digits, _find_rounding_scale(operation)
    if digits is None or scale is None:
        return None
    rule = _Rule("{0}", digits=operation.translation.fit_digits(digits.whole + 1, scale))
    if operation.name == "round":
        return rule
    precision, _ = types.decode_precision(int(str(operation.args[1].text))) or (0, 0)
    if precision - scale > digits.whole:
        return rule
    return rule._replace(condition=f"abs({{result}}) < {10 ** (precision - scale)}") if precision >= scale else None


def _convert_decimal_to_double(operation: Operation) -> _Rule:
    digits = operation.args[0].digits
    return _Rule("{0}" if digits and digits.precision <= _MAX_EXACT_FLOAT_DIGITS else "CAST({0} AS VARCHAR)")


def _match_pattern(operation: Operation) -> _Rule | None:
    value, pattern = operation.args[0], operation.args[1].text
    # DuckDB backtracks at each wildcard, and can't be interrupted meanwhile.
    if pattern is None or pattern.endswith("\\") or pattern.count("%") > _MAX_PATTERN_WILDCARDS:
        return None
    subject = f"rpad({{0}}, {value.width}, ' ')" if value.width else "{0}"
    negation = "NOT " * operation.name.startswith("!")
    escape = r" ESCAPE '\'" if "\\" in pattern else ""
    if operation.name.endswith("*"):
        return _Rule(f"{negation}lower({subject}) LIKE lower({{1}}){escape}", _IS_ASCII) if pattern.isascii() else None
    return _Rule(f"{negation}{subject} LIKE {{1}}{escape}")


def _take_substring(operation: Operation) -> _Rule | None:
    numbers = [int(arg.text or 0) for arg in operation.args[1:]]
    return _Rule(f"{{name}}({{0}}, {', '.join(map(str, numbers))})") if min(numbers) > 0 else None


def _extract_field(operation: Operation) -> _Rule | None:
    field, has_time = str(operation.args[0].text).lower(), operation.args[1].type_oid != types.DATE
    is_numeric = operation.type_oid == types.NUMERIC
    if field not in _DATE_FIELDS and not (has_time and field in _TIME_UNITS):
        return None
    if is_numeric and operation.translation.precision == Precision.EXACT:  # a year can be infinite
        return None
    return _Rule(f"date_part('{field}', {{1}})", is_ordinary_date("{1}"), _FIELD_DIGITS if is_numeric else None)


def _truncate_timestamp(operation: Operation) -> _Rule | None:
    unit = str(operation.args[0].text).lower()
    return _Rule(f"date_trunc('{unit}', {{1}})", is_ordinary_date("{1}")) if unit in _DATE_UNITS + _TIME_UNITS else None


def _add_interval(operation: Operation) -> _Rule | None:
    interval = read_interval(operation.translation, operation.args[1])
    # About 1,000 years in each field keep an ordinary date inside PostgreSQL's range.
    if abs(interval.months) > 12_000 or abs(interval.days) > 365_000 or abs(interval.time_us) > 2**55:
        return None
    return _Rule(f"CAST({{0}} AS TIMESTAMP) {{name}} {interval.sql}", is_ordinary_date("{0}"))


_IS_ASCII = "strlen({0}) = length({0})"
_FLOAT_PAIRS = "double double, real real, real double, double real"
_IN_RESULT_TYPE = "CAST({0} AS {type}) {name} CAST({1} AS {type})"
#: Names, signatures and their rule.
_TABLE: list[tuple[str, str, _Rule | Callable[[Operation], _Rule | None]]] = [
    ("+ - *", "int int", _Rule(_IN_RESULT_TYPE)),
    ("/", "int int", _Rule("CAST({0} AS BIGINT) // {1}")),
    ("% mod", "int int", _Rule("CAST({0} AS HUGEINT) % {1}")),
    ("- abs", "int, real, double", _Rule("{name}({0})")),
    ("+ -", _FLOAT_PAIRS, _Rule(_IN_RESULT_TYPE, "isfinite({result})")),
    ("* /", _FLOAT_PAIRS, _Rule(_IN_RESULT_TYPE, "isfinite({result}) AND ({result} <> 0 OR {0} = 0)")),
    ("floor ceil ceiling", "double", _Rule("{name}({0})")),
    ("+ - *", "decimal decimal", _compute_decimals),
    ("- abs", "decimal", lambda operation: _Rule("{name}({0})", digits=operation.args[0].digits)),
    ("round numeric", "decimal, decimal int", _round_decimal),
    ("numeric", "int", lambda operation: _Rule("{0}", digits=Digits(INTEGER_DIGITS[operation.args[0].type_oid], 0))),
    ("int2 int4 int8", "int, bool", _Rule("{0}")),
    ("float8", "int, real", _Rule("{0}")),
    ("float8", "decimal", _convert_decimal_to_double),
    ("text varchar", "int, decimal, char", _Rule("{0}")),
    ("||", "text text, text int, int text", _Rule("{0} || {1}")),
    ("~~ !~~ ~~* !~~*", "text text, char text", _match_pattern),
    ("length char_length", "text, char", _Rule("length({0})")),
    ("lower upper", "text", _Rule("{name}({0})", _IS_ASCII)),
    ("btrim", "text", _Rule("trim({0}, ' ')")),
    ("replace", "text text text", _Rule("replace({0}, {1}, {2})")),
    ("substring substr left right", "text int, text int int", _take_substring),
    ("date timestamp timestamptz", "date, timestamp", _Rule("{0}")),
    ("extract date_part", "text date, text timestamp", _extract_field),
    ("date_trunc", "text timestamp", _truncate_timestamp),
    ("+ -", "date interval, timestamp interval", _add_interval),
    (
        "+ -",
        "date int",
        _Rule("{0} {name} CAST({1} AS INTEGER)", is_ordinary_date("{0}") + " AND {1} BETWEEN -999999 AND 999999"),
    ),
    ("-", "date date", _Rule("{0} - {1}", "isfinite({0}) AND isfinite({1})")),
]
_RULES = {
    (name, signature): rule
    for names, signatures, rule in _TABLE
    for name in names.split()
    for signature in signatures.split(", ")
}
_NAMES = frozenset(name for name, _ in _RULES)
