"""Look through parentheses in a syntax tree to find row items, queries and conjuncts."""

from __future__ import annotations

from sqlglot import exp

_CLAUSES = ("alias", "order", "limit", "offset")


def row_items(node: exp.Expression) -> list[exp.Expression] | None:
    """Return the items of a row constructor, or None for a scalar."""
    node = unwrap_scalar(node)
    is_row = isinstance(node, exp.Tuple) or (isinstance(node, exp.Anonymous) and str(node.this).lower() == "row")
    return list(node.expressions) if is_row else None


def unwrap(node: exp.Expression) -> exp.Expression:
    """Strip the parentheses that have no alias, ORDER BY or LIMIT."""
    while isinstance(node, exp.Subquery | exp.Paren) and not any(map(node.args.get, _CLAUSES)):
        node = node.this
    return node


def unwrap_scalar(node: exp.Expression) -> exp.Expression:
    """Strip the parentheses around an expression, but not those of a subquery."""
    while isinstance(node, exp.Paren):
        node = node.this
    return node


def conjuncts(node: exp.Expression | None) -> list[exp.Expression]:
    """Split a condition into its AND-ed parts. None gives an empty list."""
    parts: list[exp.Expression] = []
    stack = [] if node is None else [node]
    while stack:
        part = stack.pop()
        if isinstance(part, exp.Where | exp.Paren):
            stack.append(part.this)
        elif isinstance(part, exp.And):
            stack += (part.expression, part.this)
        else:
            parts.append(part)
    return parts
