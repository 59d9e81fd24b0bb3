"""List and link the nodes of a syntax tree.

Planning visits each tree several times. These loops do what sqlglot's methods do, without several calls for each node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from sqlglot import exp, parse_one

#: Outside parsing and binding, a node is only passed on.
Node = exp.Expression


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


def detach_node(node: Node, pinned: Collection[int]) -> None:
    """Make a node of a cached plan keep neither its statement's tree nor a literal that is not `pinned`."""
    node.parent = None
    if (index := node.meta.get("param")) is not None and index not in pinned:
        node.args["this"] = ""


def make_table_node(database: str, name: str) -> exp.Table:
    return exp.table_(name, database or None, quoted=True)


def list_table_names(query: str) -> list[tuple[str, str]]:
    """Return the database, if it is given, and the name of each table in the text of a stored query."""
    return [(node.db, node.name) for node in parse_one(query, dialect="mysql").find_all(exp.Table)]
