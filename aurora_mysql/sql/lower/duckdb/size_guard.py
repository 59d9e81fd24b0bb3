"""SQL that checks size limits before a long string is built (see :mod:`aurora_mysql.sql.udf.size_guard`)."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.sql.lower.duckdb.expression import TypedSql, evaluate_once
from aurora_mysql.sql.lower.duckdb.facts import SESSION, WARN
from aurora_mysql.sql.udf.size_guard import ORDINARY_TEXT

#: Nested string functions are checked once per this many levels, and only for strings above this many bytes.
UNCHECKED_LEVELS, _UNCHECKED_BYTES = 8, 4096


def guard_packet_size(function: str, bound: str, size: str, result: str) -> str:
    """Return `result`, of `size` bytes, or NULL if it exceeds max_allowed_packet. `bound` estimates `size`."""
    return guard_size(bound, f"my_fits('{function}', {size}, {SESSION})", result)


def guard_padding(
    function: str, value: str, length: int | str, pad: Callable[[str, str], str], *, unit_bytes: int = 1
) -> str:
    """Return `pad(value, length)`, whose length is NULL if that many units exceed max_allowed_packet.

    `length` is a number, or SQL that may be repeated. A CASE around the call would not do, because DuckDB computes
    constants even in a branch that is not taken.
    """
    longest_unchecked = ORDINARY_TEXT // unit_bytes
    if isinstance(length, int) and length <= longest_unchecked:
        return pad(value, str(length))

    def guarded(once: str) -> str:
        # The added 0 depends on the row. For a constant, DuckDB would check one result instead of a whole vector.
        unit = f"{unit_bytes} + CAST(least(hash({once}), 0) AS BIGINT)"
        checked = f"my_times('{function}', {length}, {unit}, {WARN})"
        return pad(once, f"CASE WHEN {length} > {longest_unchecked} THEN {checked} ELSE {length} END")

    return evaluate_once(value, guarded)


def guard_size(bound: str, fits: str, result: str) -> str:
    """Return `result` where the condition `fits` holds. It is evaluated only where `bound` is unusually large."""
    return f"CASE WHEN CASE WHEN {bound} > {ORDINARY_TEXT} THEN {fits} ELSE TRUE END THEN {result} END"


def guard_memory(e: TypedSql) -> TypedSql:
    """Add a memory check to a string that is the input of further string functions.

    DuckDB holds all intermediate strings for about 2,000 rows outside its memory limit, and can't be interrupted before
    it has built the last.
    """
    length = "octet_length" if e.type.kind == "binary" else "strlen"

    def checked(value: str) -> str:
        has_memory = f"my_room({UNCHECKED_LEVELS} * {length}({value}), {SESSION})"
        fits = f"CASE WHEN {length}({value}) > {_UNCHECKED_BYTES} THEN {has_memory} ELSE TRUE END"
        return f"CASE WHEN {fits} THEN {value} END"

    return replace(e, sql=evaluate_once(e.sql, checked))
