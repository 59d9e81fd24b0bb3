"""Give distinct aliases to the tables of an UPDATE or DELETE whose names differ only in their database or case.

The planners of writes identify a table by its alias in lower case, which is not enough for
``UPDATE shop.item JOIN backup.item ON ... SET shop.item.price = backup.item.price``.
"""

from __future__ import annotations

from collections.abc import Iterator

from sqlglot import exp

from aurora_mysql.sql.bind.write_names import Names
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.statements.dml.privileges import record_write_privileges
from aurora_mysql.sql.statements.dml.write_tables import WriteTables


def make_aliases_distinct(tree: exp.Expression, tables: WriteTables, plan_ctx: PlanContext) -> None:
    """Rename the tables and the references to them in place. Raises 1052 for a reference that is ambiguous."""
    if len({node.alias_or_name.lower() for node in tables.nodes}) == len(tables.nodes):
        return
    namesakes = [node for node in tables.nodes if len(tables.list_named(node.alias_or_name)) > 1]
    if len({(tables.get_database(node), node.alias_or_name) for node in namesakes}) < len(namesakes):
        return  # the binder reports a duplicate
    aliases = {id(node): f"{node.alias_or_name}#{number}" for number, node in enumerate(namesakes, 1)}
    # Each table gets its own scope, because one scope refuses aliases that differ only in case.
    names = Names(tree, plan_ctx)
    names.add_ctes(tree.args.get("with_"))
    renamed = {id(names.add_table(node)): aliases.get(id(node)) for node in tables.nodes}
    for read, clause in tables.list_reads():
        if read.find(exp.Query):
            names.bind(read, clause)
    clauses = {id(name): clause for read, clause in tables.list_reads() for name in read.find_all(exp.Column)}
    for name, column in names.list_references(tree):
        if name.table and (alias := renamed[id(column.relation)]):
            names.refuse_ambiguous(name, clauses.get(id(name), "field list"))
            point_to_alias(name, alias)
    for target in tables.deleted:
        if alias := aliases.get(id(tables.find_deleted(target))):
            point_to_alias(target, alias)
    for node in namesakes:
        _set_alias(node, aliases[id(node)])
    record_write_privileges(tree, plan_ctx)  # a name that matched no table may match one of the new aliases


def point_to_alias(node: exp.Expression, alias: str) -> None:
    """Make a column, or a target of DELETE, refer to the table `alias`."""
    node.set("table" if isinstance(node, exp.Column) else "this", exp.to_identifier(alias, quoted=True))
    node.set("db", None)


def _set_alias(table: exp.Expression, name: str) -> None:
    alias = table.args.get("alias") or exp.TableAlias()
    alias.set("this", exp.to_identifier(name, quoted=True))
    table.set("alias", alias)


def iter_table_nodes(tree: exp.Expression) -> Iterator[exp.Expression]:
    """Yield the nodes at any depth whose name or alias can qualify a column."""
    return tree.find_all(exp.Table, exp.Subquery, exp.Lateral, exp.Values)


def use_table_name(node: exp.Expression, alias: str, name: str) -> exp.Expression:
    """Replace a unique `alias` by its table's `name` in place, as a `RowExpression` needs it, and return `node`."""
    if alias != name:
        # A table that has the name takes the alias in exchange, so that it doesn't capture the columns.
        for table in iter_table_nodes(node):
            if table.alias_or_name.lower() == name.lower():
                _set_alias(table, alias)
        for column in node.find_all(exp.Column):
            if column.table.lower() in (alias.lower(), name.lower()):
                point_to_alias(column, name if column.table == alias else alias)
    return node
