"""Write conditions with very many operands so that DuckDB plans them in linear time.

DuckDB's optimizer compares all pairs of AND operands during filter pushdown, and searches OR operands for common
factors. It doesn't look inside function calls, so ``a AND b AND ...`` becomes ``coalesce((a AND b AND ...), NULL)``.
Operands that reference several tables stay visible, because they may be join conditions.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb.short_circuit import referenced_tables

#: From this many operands on, the optimizer dominates the run time.
_OPERAND_THRESHOLD = 50


def combine(op: str, parts: Sequence[str]) -> str:
    if len(parts) < _OPERAND_THRESHOLD:
        return f"({f' {op} '.join(parts)})"
    single_table = [len(referenced_tables(part)) < 2 and "SELECT " not in part for part in parts]
    if op == "OR":
        operands = [
            _hide_from_optimizer(part) if is_local and " AND " in part else part
            for is_local, part in zip(single_table, parts, strict=True)
        ]
        return f"({' OR '.join(operands)})"
    operands = [part for is_local, part in zip(single_table, parts, strict=True) if not is_local]
    by_table: dict[str, list[str]] = {}
    for is_local, part in zip(single_table, parts, strict=True):
        if is_local:
            by_table.setdefault("".join(referenced_tables(part)), []).append(part)
    for group in by_table.values():
        operands += group if len(group) < _OPERAND_THRESHOLD else [_hide_from_optimizer(" AND ".join(group))]
    return f"({' AND '.join(operands)})"


def _hide_from_optimizer(condition: str) -> str:
    return f"coalesce(({condition}), NULL)"
