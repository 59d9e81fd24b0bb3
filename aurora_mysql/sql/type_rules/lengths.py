"""Derives the maximum length and the precision of a trimmed select item by MySQL's rules."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.collations.charsets import CHARSETS, WIDE_CHARSETS
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.result_types import display_length
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.typed import MISSING
from aurora_mysql.sql.type_rules.types import UNBOUNDED_CHARS, SqlType

#: Operations that return one of their operands, or only the first.
CHOICES = frozenset(("case", "coalesce", "ifnull", "greatest", "least", "union"))
PASS_FIRST = frozenset(
    ("derived", "subquery", "min", "max", "any_value", "nullif", "first_value", "last_value", "nth_value")
)

_MAX_PRECISION = 65
_BIGINT_CHARS = 21
_UNIX_TIMESTAMP_DIGITS = 11
_DEFAULT_CHARS = 255
#: The length of a string that is bound to a prepared statement.
_BOUND_CHARS = 16_383
_TEMPORAL_DIGITS = {"date": 8, "time": 7, "datetime": 14}


def _by_name(groups: dict[int, str]) -> dict[str, int]:
    return {name: chars for chars, names in groups.items() for name in names.split()}


#: The display lengths of the integer functions that are not as long as a BIGINT.
_INTEGER_CHARS = _by_name({
    1: "benchmark get_lock release_lock is_free_lock is_uuid isnull json_overlaps is_ipv4 is_ipv6 is_ipv4_compat "
       "is_ipv4_mapped regexp_like",
    2: "quarter dayofweek weekday interval strcmp",
    3: "month dayofmonth day minute second weekofyear week find_in_set field ascii",
    4: "hour dayofyear", 5: "year", 7: "yearweek", 8: "to_days", 9: "datediff",
    10: "time_to_sec uncompressed_length coercibility length bit_length char_length crc32",
    11: "locate instr",
})  # fmt: skip
#: Functions that answer yes or no in a column as long as a BIGINT.
_LONG_BOOLEANS = frozenset(("json_valid", "json_contains", "json_contains_path"))
_EXTRACT_CHARS = _by_name({
    2: "quarter", 3: "month week day minute second", 4: "hour", 5: "year minute_second", 6: "hour_minute",
    7: "year_month microsecond", 8: "hour_second", 9: "day_hour second_microsecond",
    11: "day_minute minute_microsecond", 13: "day_second", 14: "hour_microsecond", 20: "day_microsecond",
})  # fmt: skip
_STRING_CHARS = _by_name({
    11: "format_bytes format_pico_time", 16: "inet6_aton", 34: "database schema", 39: "inet6_ntoa",
    64: "charset collation", 288: "user session_user system_user current_user", 1024: "random_bytes",
    21_845: "sessionparameter",
})  # fmt: skip
_FORMAT_CHARS = _by_name({
    2: "c d e h I i l m p S s U u V v y", 3: "j", 4: "D X x Y", 6: "f", 7: "H k", 8: "T", 11: "r", 32: "a b", 64: "M W",
})  # fmt: skip
#: Operations that give a date as a string if their operand is a string.
DATE_ARITHMETIC = frozenset(("add", "sub", "dateadd", "datesub", "date_add", "date_sub", "adddate", "subdate",
                             "addtime", "subtime", "timestampadd"))  # fmt: skip
_DATE_STRING_CHARS = 29


def get_bytes_per_char(t: SqlType, connection_charset: str = "utf8mb4") -> int:
    if t.kind not in ("string", "json"):
        return 1
    charset = CHARSETS.get(t.charset or connection_charset)
    return 4 if charset is None else charset.max_bytes


#: Derives the maximum result length in characters from the maximum length of each argument and from the value of each
#: argument that is an integer literal (`UNBOUNDED_CHARS` for the others).
LengthRule = Callable[[Sequence[int], Sequence[int]], int]


@dataclass(slots=True, eq=False)
class TrimmedItem:
    """The parts of a bound expression on which its length depends. The first five fields are those of `Expr`."""

    operation: str
    type: SqlType
    args: Sequence[TrimmedItem] = ()
    value: Value = MISSING
    param_index: int | None = None
    #: The maximum length, if the expression states it.
    chars: int | None = None
    #: The `max_length` of a function.
    length_rule: int | LengthRule | None = UNBOUNDED_CHARS
    #: The unit of EXTRACT.
    unit: str = ""
    nullable: bool = True


class Lengths:
    """Derives lengths for one execution, in which the statement's literals are `values` (None for a bound one)."""

    def __init__(self, values: Sequence[Value] | None = None, connection_charset: str = "utf8mb4") -> None:
        self._values, self._charset = values, connection_charset
        #: The indexes of the literals that the results so far depend on.
        self.used_params: set[int] = set()
        #: Those of them of which more matters than the number of characters or digits.
        self.value_params: set[int] = set()
        #: A derived table's column may be used many times, at each of many levels.
        self._derived: dict[tuple[TrimmedItem, bool], int] = {}

    def chars(self, e: TrimmedItem) -> int:
        """Return the display length in characters, or in bytes for a binary string."""
        t = e.type
        if t.kind == "null":
            return 0
        if e.operation == "name_const":
            return self.chars(e.args[-1])
        if e.operation == "derived" and t.declared is None and t.kind == e.args[0].type.kind:
            key = e.args[0], False
            if key not in self._derived:
                self._derived[key] = self.chars(e.args[0])
            return self._derived[key]
        if t.kind in ("string", "binary"):
            return max(0, min(self._string_chars(e), UNBOUNDED_CHARS))
        if t.kind in ("double", "float"):
            return self._float_chars(e)
        if t.kind in ("decimal", "wide"):
            return self.precision(e) + bool(t.decimals) + (t.declared is None or not t.declared.unsigned)
        if t.kind in ("int", "uint", "bool") and not t.is_year:
            fixed = self._fixed_integer_chars(e)
            return fixed if fixed is not None else self.precision(e) + (t.kind != "uint")
        return UNBOUNDED_CHARS if t.kind == "json" else display_length(types.result_type(t))

    def precision(self, e: TrimmedItem) -> int:
        """Return the number of digits of `e` as an exact number."""
        t = e.type
        if t.temporal:
            return _TEMPORAL_DIGITS[t.kind] + t.scale
        if t.kind == "binary" and e.operation == "literal":
            return len(str(256 ** min(self.chars(e), 8) - 1))
        if t.kind not in ("int", "uint", "bool", "bit", "decimal", "wide"):
            return min(self.chars(e), _MAX_PRECISION)
        if t.integral and (fixed := self._fixed_integer_chars(e)) is not None:
            return max(1, fixed - (t.kind != "uint"))
        return max(1, _scale(e), min(self._compute_precision(e), _MAX_PRECISION))

    def _value(self, e: TrimmedItem, *, only_length: bool = False) -> Value:
        if e.param_index is None:
            return e.value
        self.used_params.add(e.param_index)
        if not only_length:
            self.value_params.add(e.param_index)
        return e.value if self._values is None else self._values[e.param_index]

    def _integer(self, e: TrimmedItem) -> int | None:
        """Return the value of an integer literal, or None for any other node."""
        if e.operation == "neg":
            value = self._integer(e.args[0])
            return None if value is None else -value
        value = self._value(e) if e.operation == "literal" and e.type.integral else None
        return value if isinstance(value, int) else None

    def _fixed_integer_chars(self, e: TrimmedItem) -> int | None:
        """Return the length of an integer if it doesn't depend on operands or on a declared type."""
        name = e.operation
        if name in _LONG_BOOLEANS:
            return _BIGINT_CHARS
        if e.type.kind == "bool" and name not in CHOICES and name not in PASS_FIRST:
            return 1
        if name in ("literal", "add", "sub", "mul", "mod", "intdiv", "neg", "abs", "lag", "lead"):
            return None
        if name in CHOICES or name in PASS_FIRST or e.type.declared is not None:
            return None
        if e.unit:
            return _EXTRACT_CHARS.get(e.unit.lower())
        return _INTEGER_CHARS.get(name, _BIGINT_CHARS)

    def _compute_precision(self, e: TrimmedItem) -> int:
        name, operands, scale, t = e.operation, e.args, _scale(e), e.type
        if name == "literal" and t.integral:
            value = self._value(e, only_length=True)
            return len(str(abs(value))) if isinstance(value, int) else _BIGINT_CHARS - 1
        if name in ("floor", "ceiling") and operands[0].type.kind == "decimal":
            return self._integer_digits(operands[0]) + bool(_scale(operands[0]))
        if name == "unix_timestamp":
            return _UNIX_TIMESTAMP_DIGITS + scale
        if name == "literal":
            return max(t.precision, scale + 1)
        if name in ("add", "sub") and len(operands) == 2:
            return max(map(self._integer_digits, operands)) + 1 + scale
        if name == "mul":
            return sum(map(self.precision, operands))
        if name == "mod":
            return max(map(self.precision, operands))
        if name in ("div", "intdiv"):
            digits = self._integer_digits(operands[0]) + _scale(operands[1])
            return digits + scale if name == "div" else min(digits, _BIGINT_CHARS - (t.kind != "uint"))
        if name in CHOICES:
            return max(map(self._integer_digits, operands)) + scale
        if name in ("lag", "lead"):
            return max(map(self._integer_digits, operands[::2])) + scale
        if name == "derived":
            key = operands[0], True
            if key not in self._derived:
                self._derived[key] = self._integer_digits(operands[0])
            return self._derived[key] + scale
        if operands and (name in PASS_FIRST or name in ("neg", "abs", "avg", "sum", "truncate", "round")):
            carry = 22 if name == "sum" else name == "round" and scale < max(_scale(operands[0]), 1)
            return self._integer_digits(operands[0]) + carry + scale
        if t.integral and t.declared is not None:
            bits = t.declared.length if t.kind == "bit" else None
            return bits or types.INTEGER_DIGITS.get(t.declared.name, 20 if t.declared.unsigned else 19)
        return types.decimal_digits(t)[0] + scale

    def _integer_digits(self, e: TrimmedItem) -> int:
        return self.precision(e) - _scale(e)

    def _float_chars(self, e: TrimmedItem) -> int:
        if e.operation == "literal" and e.chars is not None:
            return e.chars
        if e.type.declared is not None:
            return display_length(e.type.declared)
        return 8 if e.operation == "pi" else 23

    def _chars_in(self, e: TrimmedItem, result: SqlType) -> int:
        """Return the length of `e` as a part of a string of the type `result`."""
        if e.type.kind == "double" and e.type.declared is None:
            return 22
        return self.chars(e) * (get_bytes_per_char(e.type) if result.kind == "binary" else 1)

    def _string_chars(self, e: TrimmedItem) -> int:
        name, operands, t = e.operation, e.args, e.type
        if name == "literal":
            value = self._value(e, only_length=True)
            if e.chars is not None and value is MISSING:
                return e.chars
            return len(value) if isinstance(value, str | bytes) else _BOUND_CHARS
        if (declared := t.declared) is not None:
            if declared.values:
                lengths = list(map(len, declared.values))
                return max(lengths) if declared.name == "enum" else sum(lengths) + len(lengths) - 1
            return TEXT_BYTES.get(declared.name, UNBOUNDED_CHARS) if declared.length is None else declared.length
        if e.chars is not None:
            return e.chars
        if name in _STRING_CHARS:
            return _STRING_CHARS[name]
        if name in DATE_ARITHMETIC:
            return _DATE_STRING_CHARS
        if name == "introducer" and t.kind == "binary" and isinstance(text := self._value(operands[0]), str):
            return len(text.encode(errors="replace"))
        if name in ("cast", "convert") and operands[0].type.kind == "binary" and t.charset in WIDE_CHARSETS:
            return -(-self.chars(operands[0]) // WIDE_CHARSETS[str(t.charset)])
        if operands and (name in PASS_FIRST or name in ("cast", "collate", "introducer", "implicit_cast")):
            return self._chars_in(operands[0], t)
        if name in CHOICES or name in ("lag", "lead"):
            return max(self._chars_in(one, t) for one in (operands if name in CHOICES else operands[::2]))
        if name == "propertyeq":
            return self._chars_in(operands[-1], t)
        rule = e.length_rule
        if isinstance(rule, int) and name != "sha2":
            return rule
        lengths = [self._chars_in(one, t) for one in operands] or [0]
        if (chars := self._call_chars(e, lengths)) is not None:
            return chars
        if not callable(rule):
            return rule or max(_DEFAULT_CHARS, 6 * sum(lengths))
        counts = [self._integer(one) for one in operands]
        return rule(lengths, [UNBOUNDED_CHARS if count is None else max(count, 0) for count in counts])

    def _call_chars(self, e: TrimmedItem, lengths: Sequence[int]) -> int | None:
        """Return the length for a function whose rule needs more than a `LengthRule` gets, else None."""
        operands = e.args
        size_bytes = lengths[0] * get_bytes_per_char(operands[0].type, self._charset) if operands else 0
        match e.operation:
            case "hex":
                return 16 if operands[0].type.numeric else 2 * size_bytes
            case "unhex":
                return (lengths[0] + 1) // 2
            case "to_base64":
                chars = (size_bytes + 2) // 3 * 4
                return chars + max(chars - 1, 0) // 76
            case "from_base64":
                return lengths[0] * 3 // 4
            case "sha2":
                bits = self._integer(operands[1])
                return (bits or 256) // 4 if bits in (0, 224, 256, 384, 512) else 128
            case "char":
                return 4 * len(operands)
            case "quote":
                return max(2 * lengths[0] + 2, 4)
            case "json_quote":
                return 6 * lengths[0] + 2
            case "json_unquote":
                return lengths[0]
            case "soundex":
                return max(lengths[0], 4)
            case "format":
                return lengths[0] + lengths[0] // 3 + 32
            case "export_set":
                return 64 * max(lengths[1:3]) + 63 * (lengths[3] if len(lengths) > 3 else 1)
            case "make_set":
                return sum(lengths[1:]) + len(lengths) - 2
            case "replace" if not lengths[1]:  # nothing is replaced
                return lengths[0]
            case "insert":
                return lengths[0] + lengths[3]
            case "substr" | "substring" if len(operands) > 1:
                start = self._integer(operands[1]) or 1
                rest = min(lengths[0], -start) if start < 0 else lengths[0] - start + 1
                count = self._integer(operands[2]) if len(operands) > 2 else None
                return rest if count is None else min(rest, count)
            case "date_format" | "time_format" if operands[-1].operation == "literal":
                if lengths[-1] <= _DEFAULT_CHARS:
                    if (pattern := self._value(operands[-1])) is MISSING:
                        return lengths[-1]  # A typed literal has no specifiers.
                    parts = re.findall("(?s)%?.", str(pattern))
                    return sum(_FORMAT_CHARS.get(part[1:], 1) for part in parts)
        return None


def _scale(e: TrimmedItem) -> int:
    t = e.type
    return t.decimals if t.kind in ("decimal", "wide") else t.scale if t.temporal else 0
