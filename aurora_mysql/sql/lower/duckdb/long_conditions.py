"""Write conditions with very many operands so that DuckDB plans them in linear time.

DuckDB's optimizer compares all pairs of AND operands during filter pushdown, and searches OR operands for common
factors. It doesn't look inside function calls, so ``a AND b AND ...`` becomes ``coalesce((a AND b AND ...), NULL)``.
Operands that reference several tables stay visible, because they may be join conditions.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree.expressions import Expr, Let
from aurora_mysql.sql.bound_tree.predicates import Connective
from aurora_mysql.sql.lower.duckdb.expression import TypedSql

#: From this many operands on, the optimizer dominates the run time.
_OPERAND_THRESHOLD = 50


def combine(node: Connective, parts: Sequence[TypedSql]) -> str:
    """Join `parts`, which are the conditions for the arguments of `node`."""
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
