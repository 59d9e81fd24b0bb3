"""List and link the nodes of a syntax tree.

Planning visits each tree several times. These loops do what sqlglot's methods do, without several calls for each node.
"""

from __future__ import annotations

from collections.abc import Iterable

from sqlglot import exp


def list_nodes(root: exp.Expression) -> list[exp.Expression]:
    """Return the nodes of a tree in breadth-first order."""
    nodes, node_type, identifier_type = [root], exp.Expression, exp.Identifier
    for node in nodes:
        if type(node) is not identifier_type:
            for value in node.args.values():
                if isinstance(value, node_type):
                    nodes.append(value)
                elif type(value) is list:
                    nodes += [item for item in value if isinstance(item, node_type)]
    return nodes


def link_children(parents: Iterable[exp.Expression]) -> None:
    """Set the parent and position of each child of `parents`."""
    node_type = exp.Expression
    for parent in parents:
        for key, value in parent.args.items():
            if isinstance(value, node_type):
                value.parent, value.arg_key = parent, key
            elif type(value) is list:
                for index, item in enumerate(value):
                    if isinstance(item, node_type):
                        item.parent, item.arg_key, item.index = parent, key, index
