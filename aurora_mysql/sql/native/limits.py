"""Bounds the planner's recursion, and the time that it takes on the event loop."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.operands import require

_MAX_DEPTH = 48
MAX_NODES = 2000


def require_small_tree(tree: exp.Expression) -> None:
    level, count = [tree], 0
    for _ in range(_MAX_DEPTH):
        count += len(level)
        require(count <= MAX_NODES, PythonReason.TOO_LARGE)
        level = [child for node in level for child in node.iter_expressions()]
    require(not level, PythonReason.TOO_LARGE)
