"""Applies lower_case_table_names to a syntax tree, so that later stages compare names exactly."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.sql.parse.meta_keys import ROW_ALIAS, MetaKey
from aurora_mysql.sql.parse.trees import Node, list_nodes

#: The arguments of each kind of node that name a database, a table, a CTE or the alias of a table.
_NAME_ARGUMENTS: dict[type[Node], tuple[str, ...]] = {
    exp.Table: ("db", "this"),
    exp.TableAlias: ("this",),
    exp.Column: ("db", "table"),
    exp.Dot: ("this",),  # the database of a stored function
}
#: The meta key for the spelling that an identifier had before it was folded.
_WRITTEN = MetaKey[str]("written_name")


def fold_names(tree: Node, catalog: Catalog) -> Node:
    """Give the names in a newly parsed `tree` the letter case in which `catalog` stores names, and return the tree."""
    if not catalog.lower_case_table_names:
        return tree
    for node in list_nodes(tree):
        for argument in _NAME_ARGUMENTS.get(type(node), ()):
            name = node.args.get(argument)
            if isinstance(name, exp.Identifier) and (folded := lower_name(name.this)) != name.this:
                _WRITTEN.set(name, name.this)
                name.set("this", folded)
    if alias := ROW_ALIAS.get(tree):
        ROW_ALIAS.set(tree, lower_name(alias))
    return tree


def get_written_alias(table: Node) -> str:
    """Return the alias or name of a table in FROM as the client spelled it, or '' if folding has not changed it."""
    name = (table.args.get("alias") or table).args.get("this")
    return str(_WRITTEN.get(name, "")) if isinstance(name, exp.Identifier) else ""
