"""Recognize the keyword DEFAULT as a value, which the tree may hold as a name."""

from __future__ import annotations

from sqlglot import exp


def is_default(node: exp.Expression) -> bool:
    """Return True for the keyword, but not for a column of that name, which is quoted or has a table."""
    is_bare_name = isinstance(node, exp.Column) and not node.table and not node.this.args.get("quoted")
    return (is_bare_name or isinstance(node, exp.Var)) and node.name.upper() == "DEFAULT"
