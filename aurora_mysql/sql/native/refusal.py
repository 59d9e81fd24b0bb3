"""How a planner says that the core can't run a statement."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.context.fallback_reasons import PythonReason


class NotNativeError(Exception):
    """The statement needs something that the core doesn't have."""

    def __init__(self, reason: PythonReason) -> None:
        super().__init__(reason)
        self.reason = reason


def require(condition: object, reason: PythonReason) -> None:
    if not condition:
        raise NotNativeError(reason)


def require_only(node: exp.Expression, *clauses: str) -> None:
    """Reject a node that has other arguments than `clauses`, which the plan would ignore."""
    require(all(name in clauses for name, value in node.args.items() if value), PythonReason.CLAUSE)
