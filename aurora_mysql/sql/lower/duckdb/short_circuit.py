"""Emulate short-circuit evaluation of AND and OR for warnings.

DuckDB evaluates operands in any order. That doesn't change the result, but it changes the warnings, and in strict mode
a warning fails a write: ``DELETE ... WHERE k = 'timeout' AND v < 5`` must not fail on a non-numeric `v` in a row with
another `k`. So a UDF that may warn gets ``CASE WHEN k = 'timeout' THEN <diagnostics> ELSE 0 END``.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb.expression import WARN

#: A table alias in DuckDB SQL; see :meth:`aurora_mysql.sql.lower.duckdb.builder.Builder.alias`.
_TABLE = re.compile(r"\b[a-z]+\d+(?=\.)")
#: Operands that contain these are too expensive, or not allowed, to be evaluated twice.
_NOT_REPEATABLE = ("SELECT ", "my_call_")
#: The most operands that one guard repeats.
_MAX_GUARDS = 8


def guard_warnings(op: str, parts: Sequence[str], *, joining: bool) -> list[str]:
    """Return the operands of an AND or OR with warnings suppressed for rows that other operands decide.

    In an AND, all operands that can't warn act as guards, because MySQL tries indexed conditions first. In an OR, only
    earlier ones do. In a join condition (`joining`), a guard must not add a table to a call, or the hash join is lost.
    """
    if not any(WARN in part for part in parts):
        return list(parts)
    quiet = [(i, p) for i, p in enumerate(parts) if WARN not in p and not any(word in p for word in _NOT_REPEATABLE)]
    guarded = []
    for index, part in enumerate(parts):
        others = [p for i, p in quiet if op == "AND" or i < index][:_MAX_GUARDS]
        guarded.append(_add_guards(part, others, op, joining) if others and WARN in part else part)
    return guarded


def _add_guards(part: str, others: list[str], op: str, joining: bool) -> str:
    use_all = not joining and len(referenced_tables(part)) <= 1

    def guard(match: re.Match[str]) -> str:
        call_tables = referenced_tables(_open_call_arguments(part, match.start()))
        guards = others if use_all else [o for o in others if referenced_tables(o) <= call_tables]
        if not guards:
            return WARN
        condition = f" {op} ".join(guards)
        if op == "OR":
            return f"CASE WHEN {condition} THEN CAST(0 AS BIGINT) ELSE {WARN} END"
        return f"CASE WHEN {condition} THEN {WARN} ELSE CAST(0 AS BIGINT) END"

    return re.sub(WARN, guard, part)


def referenced_tables(sql: str) -> set[str]:
    return set(_TABLE.findall(sql))


def _open_call_arguments(sql: str, end: int) -> str:
    """Return the arguments before `end` of the innermost call that is open at `end`."""
    depth = 0
    for start in range(end - 1, -1, -1):
        depth += (sql[start] == ")") - (sql[start] == "(")
        if depth < 0:
            return sql[start:end]
    return sql[:end]
