"""Joins the operands of AND and OR, so that DuckDB plans them quickly and gives MySQL's warnings."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.sql.bound_tree.expressions import Expr, Let
from aurora_mysql.sql.bound_tree.predicates import Connective
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
)
from aurora_mysql.sql.lower.duckdb.facts import may_warn, replace_warnings

#: From this many operands on, the optimizer dominates the run time.
_OPERAND_THRESHOLD = 50
#: The most operands that one guard repeats.
_MAX_GUARDS = 8


def join_conditions(node: Connective, parts: Sequence[TypedSql]) -> str:
    """Join `parts`, which are the conditions for the arguments of `node`, so that DuckDB plans them in linear time.

    DuckDB's optimizer compares all pairs of AND operands during filter pushdown, and searches OR operands for common
    factors. It doesn't look inside function calls, so ``a AND b AND ...`` becomes ``coalesce((a AND b ...), NULL)``.
    Operands that reference several tables stay visible, because they may be join conditions.
    """
    if len(parts) < _OPERAND_THRESHOLD:
        operands = [part.sql for part in parts]
    elif node.operation == "or":
        operands = [
            _hide_from_optimizer(part.sql) if _is_local(part) and _may_have_factors(arg) else part.sql
            for arg, part in zip(node.args, parts, strict=True)
        ]
    else:
        operands = [part.sql for part in parts if not _is_local(part)]
        by_table: dict[frozenset[int], list[str]] = {}
        for part in filter(_is_local, parts):
            by_table.setdefault(part.facts.tables, []).append(part.sql)
        for group in by_table.values():
            operands += group if len(group) < _OPERAND_THRESHOLD else [_hide_from_optimizer(" AND ".join(group))]
    return f"({f' {node.operation.upper()} '.join(operands)})"


def _is_local(part: TypedSql) -> bool:
    return len(part.facts.tables) < 2 and not part.facts.has_subquery


def _may_have_factors(e: Expr) -> bool:
    """Return True for a condition that may be written with AND."""
    return isinstance(e, Connective | Let) or e.operation in ("not", "like")


def _hide_from_optimizer(condition: str) -> str:
    return f"coalesce(({condition}), NULL)"


def guard_warnings(op: str, parts: Sequence[TypedSql], *, joining: bool) -> list[TypedSql]:
    """Return the operands of an AND or OR with warnings suppressed for rows that other operands decide.

    DuckDB evaluates operands in any order. That doesn't change the result, but it changes the warnings, and in strict
    mode a warning fails a write: ``DELETE ... WHERE k = 'timeout' AND v < 5`` must not fail on a non-numeric `v` in a
    row with another `k`. So a UDF that may warn gets ``CASE WHEN k = 'timeout' THEN <diagnostics> ELSE 0 END``.

    In an AND, all operands that can't warn act as guards, because MySQL tries indexed conditions first. In an OR, only
    earlier ones do. In a join condition (`joining`), a guard must not add a table to a call, or the hash join is lost.
    """
    quiet = [(at, part) for at, part in enumerate(parts) if _can_guard(part)][:_MAX_GUARDS]
    guarded = []
    for index, part in enumerate(parts):
        others = [other for at, other in quiet if op == "AND" or at < index]
        guarded.append(_add_guards(part, others, op, joining) if others else part)
    return guarded


def _can_guard(part: TypedSql) -> bool:
    """Return True if `part` may be evaluated twice. A subquery is too expensive, and a row call has side effects."""
    return not (may_warn(part.sql) or part.facts.has_subquery or part.facts.has_row_call)


def _add_guards(part: TypedSql, others: list[TypedSql], op: str, joining: bool) -> TypedSql:
    use_all = not joining and len(part.facts.tables) <= 1

    def guard(token: str, call_tables: frozenset[int]) -> str:
        condition = f" {op} ".join(other.sql for other in others if use_all or other.facts.tables <= call_tables)
        if not condition:
            return token
        if op == "OR":
            return f"CASE WHEN {condition} THEN CAST(0 AS BIGINT) ELSE {token} END"
        return f"CASE WHEN {condition} THEN {token} ELSE CAST(0 AS BIGINT) END"

    return replace(part, sql=replace_warnings(part.sql, part.facts.tables, guard))
