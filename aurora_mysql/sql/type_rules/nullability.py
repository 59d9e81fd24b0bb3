"""Decides whether the result of an operation may be NULL, as MySQL reports it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.sql.type_rules.lengths import TrimmedItem

_ALWAYS_PRESENT = frozenset((
    "is", "nullsafeeq", "exists", "count", "row_number", "rank", "dense_rank", "cume_dist", "percent_rank", "ntile",
    "bit_and", "bit_or", "bit_xor", "isnull", "grouping", "field", "interval", "coercibility", "version", "rand",
    "curdate", "curtime", "sysdate", "utc_date", "utc_time", "utc_timestamp", "connection_id", "row_count",
    "found_rows", "uuid_short", "sleep",
))  # fmt: skip
#: Operations that are NULL only if an operand is.
_STRICT = frozenset((
    "add", "sub", "mul", "neg", "not", "and", "or", "xor", "eq", "neq", "lt", "lte", "gt", "gte", "between", "in",
    "like", "regexp_like", "regexp_instr", "bitwiseand", "bitwiseor", "bitwisexor",
    "bitwisenot", "bitwiseleftshift", "bitwiserightshift", "abs", "ceiling", "floor", "round", "truncate", "sign",
    "degrees", "radians", "bit_count", "length", "bit_length", "char_length", "ascii", "ord", "crc32", "locate",
    "instr", "strcmp", "find_in_set", "period_add", "period_diff", "greatest", "least", "any_value", "case",
    "last_insert_id", "implicit_cast", "year_start",
))  # fmt: skip
#: String operations that MySQL reports as nullable in strict mode, and otherwise only if an operand is.
_STRICT_STRINGS = frozenset((
    "concat", "concat_ws", "cast", "convert", "binary", "collate", "hex", "md5", "sha1", "upper", "lower", "ucase",
    "lcase", "trim", "ltrim", "rtrim", "replace", "reverse", "soundex", "substring_index", "repeat", "left", "right",
    "lpad", "rpad", "quote", "space", "format", "substring", "substr", "char", "to_base64", "insert", "make_set",
    "export_set", "uuid", "introducer",
))  # fmt: skip


def _is_strict(e: TrimmedItem) -> bool:
    return e.operation in _STRICT or (e.operation == "cast" and e.type.numeric and not e.type.is_year)


def is_present_without_strict_mode(e: TrimmedItem) -> bool:
    """Return True for an operation that is nullable only in strict mode."""
    is_string = e.operation in _STRICT_STRINGS and e.type.kind in ("string", "binary")
    if not is_string and not (_is_strict(e) and e.args and not any(operand.type.temporal for operand in e.args)):
        return False
    if e.operation in ("repeat", "space", "lpad", "rpad") and e.args[e.operation != "space"].operation != "literal":
        return False
    return all(not operand.nullable or is_present_without_strict_mode(operand) for operand in e.args)


def is_nullable(e: TrimmedItem, nullables: Sequence[bool], rule: bool | Callable[[Sequence[bool]], bool]) -> bool:
    """Return True if `e` may be NULL. `nullables` says that of its operands, and `rule` is a function's own."""
    name, t, operands = e.operation, e.type, e.args
    if name in _ALWAYS_PRESENT:
        return False
    if _is_strict(e):
        # A string that is compared with a date may fail to convert.
        mixes_dates = any(one.type.temporal for one in operands) and any(one.type.textual for one in operands)
        return any(nullables) or (mixes_dates and name not in ("case", "greatest", "least") and t.kind != "double")
    if name == "unix_timestamp":
        return any(nullables) or not all(one.type.temporal for one in operands)
    if name == "introducer" and e.chars is not None:  # its bytes are valid
        return False
    if name == "introducer" or (name == "collate" and t.kind == "binary"):
        return nullables[0] or t.kind not in ("binary", operands[0].type.kind)
    return rule(nullables) if callable(rule) else rule
