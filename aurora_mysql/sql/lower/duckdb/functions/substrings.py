"""Lowers the functions that return a part of a string."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from aurora_mysql.sql.functions.scalar.numeric import read_constant_integer
from aurora_mysql.sql.functions.scalar.substrings import MAX_POSITION
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.conversions import convert_literal
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_integer,
    as_string,
    bit_bytes,
    evaluate_once,
    text_literal,
    with_sql,
)
from aurora_mysql.sql.lower.duckdb.facts import may_warn
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call


@lowers_call("substr")
def _lower_substring(call: SqlCall) -> str:
    args = call.args
    if args[0].type.kind != "binary" and all(arg.is_literal and arg.type.kind == "int" for arg in args[1:]):
        # Literals are never negative. Position 0 gives an empty string, as does a position beyond the end.
        clamps: tuple[Callable[[int], int], ...] = (
            lambda start: start if 0 < start < MAX_POSITION else MAX_POSITION,
            partial(min, MAX_POSITION),
        )
        bounds = [
            convert_literal(call.builder, arg, clamp, "BIGINT") for arg, clamp in zip(args[1:], clamps, strict=False)
        ]
        return f"substr({', '.join([as_string(args[0]), *bounds])})"
    start, length = as_integer(args[1]), as_integer(args[2]) if len(args) > 2 else f"CAST({MAX_POSITION} AS BIGINT)"
    if args[0].type.kind == "binary":
        return f"my_bsubstring({args[0].sql}, {start}, {length})"
    value = as_string(args[0])
    if len(sql := value + start + length) > duckdb_forms.MAX_REPEATED_LENGTH or may_warn(sql):
        return f"my_substring({value}, {start}, {length})"
    # For a negative position before the start of the string, MySQL returns '' and DuckDB the overlapping part.
    empty = f"CASE WHEN {value} IS NULL OR {start} IS NULL OR {length} IS NULL THEN NULL ELSE '' END"
    clamped = f"least({length}, {MAX_POSITION})"
    return (
        f"CASE WHEN {length} > 0 AND {start} BETWEEN 1 AND {MAX_POSITION} THEN substr({value}, {start}, {clamped}) "
        f"WHEN {length} > 0 AND {start} < 0 AND -length({value}) <= {start} THEN "
        f"substr({value}, length({value}) + {start} + 1, {clamped}) ELSE {empty} END"
    )


def _count_sql(count: TypedSql) -> str:
    """Clamp a character count to what DuckDB accepts. DuckDB's greatest() would turn NULL into 0."""
    return evaluate_once(
        as_integer(count),
        lambda n: f"CASE WHEN {n} < 0 THEN 0 WHEN {n} > {MAX_POSITION} THEN {MAX_POSITION} ELSE {n} END",
    )


@lowers_call("left")
def _lower_left(call: SqlCall) -> str:
    value = bit_bytes(call.args[0])
    if value.type.kind == "binary":
        return f"my_bsubstring({value.sql}, 1, {as_integer(call.args[1])})"
    return f"left({as_string(value)}, {_count_sql(call.args[1])})"


@lowers_call("right")
def _lower_right(call: SqlCall) -> str:
    return f"right({as_string(call.args[0])}, {_count_sql(call.args[1])})"


@lowers_call("substring_index")
def _lower_substring_index(call: SqlCall) -> str | None:
    if call.node.keywords:
        return f"my_substring_index_backward({', '.join(call.coerce())})"
    value, delimiter, _ = call.args
    if not (delimiter.constant and delimiter.type.kind == "string"):
        return None
    if not (count := read_constant_integer(call.node.args[2])):
        return None
    clamped = max(-MAX_POSITION, min(count, MAX_POSITION))
    return duckdb_forms.substring_index(as_string(value), text_literal(delimiter.constant), clamped)


@lowers_call("reverse")
def _lower_reverse(call: SqlCall) -> str:
    """DuckDB's reverse() keeps a combining character behind its base, so use it only for ASCII."""

    def form(value: str) -> str:
        by_character = f"array_to_string(list_reverse(string_split({value}, '')), '')"
        return f"CASE WHEN strlen({value}) = length({value}) THEN reverse({value}) ELSE {by_character} END"

    return evaluate_once(as_string(call.args[0]), form)


@lowers_call("trim")
def _lower_trim(call: SqlCall) -> str | TypedSql:
    (value, *removed), (side,) = call.coerce(), call.node.keywords
    if removed or side != "BOTH":
        return f"my_trim({value}, {removed[0] if removed else text_literal(' ')}, '{side}')"
    sql, one_case = f"trim({value}, ' ')", call.args[0].one_case
    return sql if one_case is None else with_sql(call.node, sql, one_case=one_case)
