"""Create, list and link the nodes of a syntax tree.

Planning visits each tree several times. These loops do what sqlglot's methods do, without several calls for each node.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import cast

from sqlglot import exp

from aurora_mysql.sql.parse.meta_keys import PARAM

#: Outside parsing and binding, a node is only passed on.
Node = exp.Expression

#: sqlglot declares the children as `Expr`, of which only `Expression` has instances.
iter_children = cast("Callable[[exp.Expression], Iterator[exp.Expression]]", exp.Expression.iter_expressions)


def list_nodes(root: exp.Expression) -> list[exp.Expression]:
    """Return the nodes of a tree in breadth-first order."""
    nodes, node_type, identifier_type = [root], exp.Expression, exp.Identifier
    for node in nodes:
        if type(node) is not identifier_type:
            for value in node.args.values():
                if isinstance(value, node_type):
                    nodes.append(value)
                elif type(value) is list:
                    for item in value:
                        if isinstance(item, node_type):
                            nodes.append(item)
    return nodes


def make_node(node_type: type[Node], /, **args: object) -> Node:
    """Create a node without linking its children to it, so that a discarded tree has no reference cycles."""
    node = node_type()
    node.args = args
    return node


def link_tree(root: Node) -> None:
    """Set the parent and position of each node below `root`."""
    nodes, node_type, identifier_type = [root], exp.Expression, exp.Identifier
    for parent in nodes:
        if type(parent) is not identifier_type:
            for key, value in parent.args.items():
                if value is None:
                    continue
                if isinstance(value, node_type):
                    value.parent, value.arg_key = parent, key
                    nodes.append(value)
                elif type(value) is list:
                    for index, item in enumerate(value):
                        item.parent, item.arg_key, item.index = parent, key, index
                    nodes += value


def detach_node(node: Node, pinned: Collection[int]) -> None:
    """Make a node of a cached plan keep neither its statement's tree nor a literal that is not `pinned`."""
    node.parent = None
    if (index := PARAM.get(node)) is not None and index not in pinned:
        node.args["this"] = ""


def make_table_node(database: str, name: str) -> exp.Table:
    return exp.table_(name, database or None, quoted=True)
