"""Functions that return a part of a string."""

from __future__ import annotations

from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.sql.functions.parameters import INT, STRING
from aurora_mysql.sql.functions.registry import FIRST, SAME_STRING, builtin, first_length, special
from aurora_mysql.sql.functions.scalar.numeric import constant_integer
from aurora_mysql.sql.lower.duckdb import duckdb_forms, operators
from aurora_mysql.sql.lower.duckdb.binary_strings import from_byte_text, is_binary_operation, to_byte_text
from aurora_mysql.sql.lower.duckdb.coercibility import check_mix
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_integer,
    as_string,
    bit_bytes,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import UNBOUNDED_CHARS, Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import udf

#: The largest position and length that DuckDB's substr() accepts.
_MAX_POSITION = 2**31 - 1
#: The longest SQL of the arguments that SUBSTRING's native form repeats.
_MAX_REPEATED_SQL = 400


def _substring(value: Any, start: int, length: int = _MAX_POSITION) -> Any:
    first = start - 1 if start > 0 else len(value) + start
    return value[first : first + length] if first >= 0 and length > 0 else value[:0]


udf("my_bsubstring", ["BLOB", "BIGINT", "BIGINT"], "BLOB")(_substring)
substring = builtin(
    "substr",
    "substring",
    "mid",
    args=(STRING, INT, INT),
    returns=SAME_STRING,
    udf="my_substring",
    keeps_characters=True,
    syntax={exp.Substring: ("this", "start", "length")},
    max_length=lambda lengths, counts: min(lengths[0], *counts[2:], UNBOUNDED_CHARS),
)(_substring)


@substring.duckdb
def _substring_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql | None:
    if args[0].type.kind != "binary" and all(arg.is_literal and arg.type.kind == "int" for arg in args[1:]):
        # Literals are never negative. Position 0 gives an empty string, as does a position beyond the end.
        clamps = (lambda start: start if 0 < start < _MAX_POSITION else _MAX_POSITION, partial(min, _MAX_POSITION))
        bounds = [
            operators.convert_literal(translator.builder, arg, clamp, "BIGINT")
            for arg, clamp in zip(args[1:], clamps, strict=False)
        ]
        return f"substr({', '.join([as_string(args[0]), *bounds])})"
    start, length = as_integer(args[1]), as_integer(args[2]) if len(args) > 2 else f"CAST({_MAX_POSITION} AS BIGINT)"
    if args[0].type.kind == "binary":
        return TypedSql(f"my_bsubstring({args[0].sql}, {start}, {length})", types.BINARY)
    value = as_string(args[0])
    if len(value) + len(start) + len(length) > _MAX_REPEATED_SQL or WARN in value + start + length:
        return f"my_substring({value}, {start}, {length})"
    # For a negative position before the start of the string, MySQL returns '' and DuckDB the overlapping part.
    empty = f"CASE WHEN {value} IS NULL OR {start} IS NULL OR {length} IS NULL THEN NULL ELSE '' END"
    clamped = f"least({length}, {_MAX_POSITION})"
    return (
        f"CASE WHEN {length} > 0 AND {start} BETWEEN 1 AND {_MAX_POSITION} THEN substr({value}, {start}, {clamped}) "
        f"WHEN {length} > 0 AND {start} < 0 AND -length({value}) <= {start} THEN "
        f"substr({value}, length({value}) + {start} + 1, {clamped}) ELSE {empty} END"
    )


def _count_sql(count: TypedSql) -> str:
    """Clamp a character count to what DuckDB accepts. DuckDB's greatest() would turn NULL into 0."""
    return evaluate_once(
        as_integer(count),
        lambda n: f"CASE WHEN {n} < 0 THEN 0 WHEN {n} > {_MAX_POSITION} THEN {_MAX_POSITION} ELSE {n} END",
    )


_string_end = partial(
    builtin,
    args=(STRING, INT),
    returns=SAME_STRING,
    keeps_characters=True,
    has_udf=False,
    max_length=lambda lengths, counts: min(lengths[0], counts[1]),
)


@_string_end("left")
def left(value: str, count: int) -> str:
    return value[: max(count, 0)]


@left.duckdb
def _left_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql:
    value = bit_bytes(args[0])
    if value.type.kind == "binary":
        return TypedSql(f"my_bsubstring({value.sql}, 1, {as_integer(args[1])})", types.BINARY)
    return f"left({as_string(value)}, {_count_sql(args[1])})"


@_string_end("right", bytewise=FIRST)
def right(value: str, count: int) -> str:
    return value[-count:] if count > 0 else ""


@right.duckdb
def _right_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return f"right({as_string(args[0])}, {_count_sql(args[1])})"


_part_of_string = partial(builtin, returns=SAME_STRING, keeps_characters=True, max_length=first_length, bytewise=FIRST)


@_part_of_string("substring_index", args=(STRING, STRING, INT), compares=slice(2))
def substring_index(value: str, delimiter: str, count: int) -> str:
    """Return the part of `value` before the `count`-th delimiter, or after it if `count` is negative."""
    if not delimiter or not count:
        return ""
    # MySQL finds the delimiters from the left in either case, which matters if they overlap.
    skipped = count if count > 0 else value.count(delimiter) + count + 1
    position = 0
    for _ in range(skipped):
        position = value.find(delimiter, position)
        if position < 0:
            return value
        position += len(delimiter)
    return value[: position - len(delimiter)] if count > 0 else value[position:]


@substring_index.duckdb
def _substring_index_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    value, delimiter, count = args
    if not (delimiter.is_literal and delimiter.value and delimiter.type.kind == "string"):
        return None
    if not (constant_count := constant_integer(translator, count)):
        return None
    clamped = max(-_MAX_POSITION, min(constant_count, _MAX_POSITION))
    return duckdb_forms.substring_index(as_string(value), text_literal(translator.constant(delimiter)), clamped)


@_part_of_string("reverse", args=(STRING,), has_udf=False)
def reverse(value: str) -> str:
    return value[::-1]


@reverse.duckdb
def _reverse_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    """DuckDB's reverse() keeps a combining character behind its base, so use it only for ASCII."""

    def form(value: str) -> str:
        by_character = f"array_to_string(list_reverse(string_split({value}, '')), '')"
        return f"CASE WHEN strlen({value}) = length({value}) THEN reverse({value}) ELSE {by_character} END"

    return evaluate_once(STRING.to_sql(args[0]), form)


@_part_of_string("ltrim", args=(STRING,), sql="ltrim({0}, ' ')")
def ltrim(value: str) -> str:
    return value.lstrip(" ")


@_part_of_string("rtrim", args=(STRING,), sql="rtrim({0}, ' ')")
def rtrim(value: str) -> str:
    return value.rstrip(" ")


@udf("my_trim", ["VARCHAR", "VARCHAR", "VARCHAR"], "VARCHAR")
def _trim(value: str, removed: str, side: str) -> str:
    start, end = 0, len(value)
    while removed and side != "TRAILING" and value.startswith(removed, start):
        start += len(removed)
    while removed and side != "LEADING" and value.endswith(removed, start, end):
        end -= len(removed)
    return value[start:end]


def _trimmed_side(node: exp.Trim) -> str:
    return str(node.args.get("position") or "BOTH").upper()


@special("trim", syntax={exp.Trim: ("this", "expression")}, max_length=first_length)
def trim(translator: ExpressionTranslator, node: exp.Trim, scope: Scope) -> TypedSql:
    value, *removed = (translator.expr(arg, scope) for arg in trim.argument_nodes(node))
    side = _trimmed_side(node)
    if is_binary_operation([value]):
        return from_byte_text(_trim_sql(translator, side, *map(to_byte_text, [value, *removed])), [value])
    return _trim_sql(translator, side, value, *removed)


def _trim_sql(translator: ExpressionTranslator, side: str, value: TypedSql, *removed: TypedSql) -> TypedSql:
    result_type = SAME_STRING([value.type])
    if not removed and side == "BOTH":
        return TypedSql(f"trim({as_string(value)}, ' ')", result_type, one_case=value.one_case)
    check_mix(translator.builder, [*removed, value], "trim")
    pattern = as_string(removed[0]) if removed else "' '"
    return TypedSql(f"my_trim({as_string(value)}, {pattern}, '{side}')", result_type)
