"""This table lists the functions and operators that DuckDB or the row executor computes exactly as PostgreSQL does.

The mirror computes all others. DuckDB's rule may hold only under a condition, such as ASCII text or a finite result,
and the mirror then computes the remaining rows. The row executor's opcode declines the arguments for which it would
differ, and those for which PostgreSQL reports an error. Its casts, patterns and intervals need more than a fixed
opcode, so `bind/functions.py` builds them.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from itertools import product
from typing import NamedTuple

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.values import INTEGER_DIGITS, MAX_64_BIT_DIGITS, Digits, Value, is_ordinary_date

_MAX_EXACT_FLOAT_DIGITS = 15
_MAX_PATTERN_WILDCARDS = 4
_DATE_UNITS = ("year", "quarter", "month", "week", "day")
_TIME_UNITS = ("hour", "minute")
_DATE_FIELDS = (*_DATE_UNITS, "dow", "isodow", "doy")
_FIELD_DIGITS = Digits(7, 0)


class Operation(NamedTuple):
    """A call of a function or operator. With `is_narrow`, it may assume that numerics fit 64 bits."""

    translation: Translation
    name: str
    args: Sequence[Value]
    type_oid: int
    is_narrow: bool = False


class Rule(NamedTuple):
    """Templates in which {0}, {1}... are the arguments, {name} the operation, {type} and {result} its result."""

    sql: str
    condition: str = ""
    digits: Digits | None = None


class _Row(NamedTuple):
    """Each of `names` has each of `signatures`, which list the arguments' `types.FAMILIES`.

    For `rule`, a timestamptz counts as a timestamp, and an interval must be a constant.
    """

    names: str
    signatures: str
    rule: Rule | Callable[[Operation], Rule | None] | None = None
    opcode: Opcode | None = None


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


def find_rounding_scale(operation: Operation) -> int | None:
    argument = operation.args[1].text if len(operation.args) > 1 else "0"
    if operation.type_oid != types.NUMERIC or operation.name not in ("round", "numeric") or argument is None:
        return None
    scale = int(argument) if operation.name == "round" else (types.decode_precision(int(argument)) or (0, -1))[1]
    return scale if scale >= 0 else None


def _compute_decimals(operation: Operation) -> Rule | None:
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
        return Rule(f"CAST({{0}} AS DECIMAL({MAX_64_BIT_DIGITS + 1},{left.scale})) {{name}} {{1}}", digits=digits)
    return Rule("{0} {name} {1}", digits=digits)


def _round_decimal(operation: Operation) -> Rule | None:
    digits, scale = operation.args[0].digits, find_rounding_scale(operation)
    if digits is None or scale is None:
        return None
    rule = Rule("{0}", digits=operation.translation.fit_digits(digits.whole + 1, scale))
    if operation.name == "round":
        return rule
    precision, _ = types.decode_precision(int(str(operation.args[1].text))) or (0, 0)
    if precision - scale > digits.whole:
        return rule
    return rule._replace(condition=f"abs({{result}}) < {10 ** (precision - scale)}") if precision >= scale else None


def _convert_decimal_to_double(operation: Operation) -> Rule:
    digits = operation.args[0].digits
    return Rule("{0}" if digits and digits.precision <= _MAX_EXACT_FLOAT_DIGITS else "CAST({0} AS VARCHAR)")


def _match_pattern(operation: Operation) -> Rule | None:
    value, pattern = operation.args[0], operation.args[1].text
    # DuckDB backtracks at each wildcard, and can't be interrupted meanwhile.
    if pattern is None or pattern.endswith("\\") or pattern.count("%") > _MAX_PATTERN_WILDCARDS:
        return None
    subject = f"rpad({{0}}, {value.width}, ' ')" if value.width else "{0}"
    negation = "NOT " * operation.name.startswith("!")
    escape = r" ESCAPE '\'" if "\\" in pattern else ""
    if operation.name.endswith("*"):
        return Rule(f"{negation}lower({subject}) LIKE lower({{1}}){escape}", _IS_ASCII) if pattern.isascii() else None
    return Rule(f"{negation}{subject} LIKE {{1}}{escape}")


def _take_substring(operation: Operation) -> Rule | None:
    numbers = [int(arg.text or 0) for arg in operation.args[1:]]
    return Rule(f"{{name}}({{0}}, {', '.join(map(str, numbers))})") if min(numbers) > 0 else None


def _extract_field(operation: Operation) -> Rule | None:
    field, has_time = str(operation.args[0].text).lower(), operation.args[1].type_oid != types.DATE
    is_numeric = operation.type_oid == types.NUMERIC
    if field not in _DATE_FIELDS and not (has_time and field in _TIME_UNITS):
        return None
    if is_numeric and operation.translation.precision == Precision.EXACT:  # a year can be infinite
        return None
    return Rule(f"date_part('{field}', {{1}})", is_ordinary_date("{1}"), _FIELD_DIGITS if is_numeric else None)


def _truncate_timestamp(operation: Operation) -> Rule | None:
    unit = str(operation.args[0].text).lower()
    return Rule(f"date_trunc('{unit}', {{1}})", is_ordinary_date("{1}")) if unit in _DATE_UNITS + _TIME_UNITS else None


def _add_interval(operation: Operation) -> Rule | None:
    interval = read_interval(operation.translation, operation.args[1])
    # About 1,000 years in each field keep an ordinary date inside PostgreSQL's range.
    if abs(interval.months) > 12_000 or abs(interval.days) > 365_000 or abs(interval.time_us) > 2**55:
        return None
    return Rule(f"CAST({{0}} AS TIMESTAMP) {{name}} {interval.sql}", is_ordinary_date("{0}"))


def _keep_digits(operation: Operation) -> Rule:
    return _CALL._replace(digits=operation.args[0].digits)


def _convert_integer_to_decimal(operation: Operation) -> Rule:
    return Rule("{0}", digits=Digits(INTEGER_DIGITS[operation.args[0].type_oid], 0))


_IS_ASCII = "strlen({0}) = length({0})"
_CALL = Rule("{name}({0})")
_IN_RESULT_TYPE = Rule("CAST({0} AS {type}) {name} CAST({1} AS {type})")
_FLOAT_SUM = Rule(_IN_RESULT_TYPE.sql, "isfinite({result})")
_FLOAT_PRODUCT = Rule(_IN_RESULT_TYPE.sql, "isfinite({result}) AND ({result} <> 0 OR {0} = 0)")
_ADD_DAYS = Rule("{0} {name} CAST({1} AS INTEGER)", is_ordinary_date("{0}") + " AND {1} BETWEEN -999999 AND 999999")
_TABLE = (
    # Arithmetic.
    _Row("+", "int int", _IN_RESULT_TYPE, opcodes.Arithmetic.add("signed")),
    _Row("+", "numeric numeric", _compute_decimals, opcodes.Arithmetic.add("signed")),
    _Row("+", "double double", _FLOAT_SUM, opcodes.Arithmetic.add("signed")),
    _Row("-", "int int", _IN_RESULT_TYPE, opcodes.Arithmetic.subtract("signed")),
    _Row("-", "numeric numeric", _compute_decimals, opcodes.Arithmetic.subtract("signed")),
    _Row("-", "double double", _FLOAT_SUM, opcodes.Arithmetic.subtract("signed")),
    _Row("+ -", "real real, real double, double real", _FLOAT_SUM),
    _Row("*", "int int", _IN_RESULT_TYPE, opcodes.Arithmetic.multiply("signed")),
    _Row("*", "numeric numeric", _compute_decimals, opcodes.Arithmetic.multiply("signed")),
    _Row("*", "double double", _FLOAT_PRODUCT, opcodes.Postgresql.MULTIPLY_FLOATS),
    _Row("/", "int int", Rule("CAST({0} AS BIGINT) // {1}"), opcodes.Arithmetic.integer_divide("signed")),
    _Row("/", "numeric numeric", opcode=opcodes.Postgresql.DIVIDE_NUMERICS),
    _Row("/", "double double", _FLOAT_PRODUCT, opcodes.Postgresql.DIVIDE_FLOATS),
    _Row("* /", "real real, real double, double real", _FLOAT_PRODUCT),
    _Row("% mod", "int int", Rule("CAST({0} AS HUGEINT) % {1}"), opcodes.Arithmetic.MODULO),
    _Row("% mod", "numeric numeric", opcode=opcodes.Arithmetic.MODULO),
    _Row("-", "int, real, double", _CALL, opcodes.Arithmetic.NEGATE),
    _Row("-", "numeric", _keep_digits, opcodes.Arithmetic.NEGATE),
    _Row("abs", "int, real, double", _CALL, opcodes.Arithmetic.abs("signed")),
    _Row("abs", "numeric", _keep_digits, opcodes.Arithmetic.abs("signed")),
    _Row("&", "int int", opcode=opcodes.Arithmetic.BIT_AND),
    _Row("|", "int int", opcode=opcodes.Arithmetic.BIT_OR),
    _Row("floor ceil ceiling", "double", _CALL),
    _Row("round numeric", "numeric, numeric int", _round_decimal),
    # Casts.
    _Row("numeric", "int", _convert_integer_to_decimal),
    _Row("int2 int4 int8", "int, bool", Rule("{0}")),
    _Row("float8", "int, real", Rule("{0}")),
    _Row("float8", "numeric", _convert_decimal_to_double),
    _Row("text varchar", "int, numeric, char", Rule("{0}")),
    _Row("date timestamp timestamptz", "date, timestamp", Rule("{0}")),
    # Strings and JSON.
    _Row("||", "text text", Rule("{0} || {1}"), opcodes.String.CONCAT),
    _Row("||", "text int, int text", Rule("{0} || {1}")),
    _Row("~~ !~~ ~~* !~~*", "text text, char text", _match_pattern),
    _Row("length char_length", "text, char", Rule("length({0})"), opcodes.String.CHAR_LENGTH),
    _Row("length octet_length", "bytea", opcode=opcodes.String.LENGTH),
    _Row("lower", "text", Rule("lower({0})", _IS_ASCII), opcodes.String.LOWER),
    _Row("upper", "text", Rule("upper({0})", _IS_ASCII), opcodes.String.UPPER),
    _Row("btrim", "text", Rule("trim({0}, ' ')")),
    _Row("replace", "text text text", Rule("replace({0}, {1}, {2})"), opcodes.String.REPLACE),
    _Row("substring substr left right", "text int, text int int", _take_substring),
    _Row("->", "jsonb text", opcode=opcodes.Postgresql.member(False)),
    _Row("->>", "jsonb text", opcode=opcodes.Postgresql.member(True)),
    # Dates.
    _Row("extract date_part", "text date, text timestamp", _extract_field),
    _Row("date_trunc", "text timestamp", _truncate_timestamp),
    _Row("+ -", "date interval, timestamp interval", _add_interval),
    _Row("+ -", "date int", _ADD_DAYS),
    _Row("-", "date date", Rule("{0} - {1}", "isfinite({0}) AND isfinite({1})")),
)
_ROWS = [(key, row) for row in _TABLE for key in product(row.names.split(), row.signatures.split(", "))]
#: Both are by name and signature.
RULES = {key: row.rule for key, row in _ROWS if row.rule}
OPCODES = {key: row.opcode for key, row in _ROWS if row.opcode}
