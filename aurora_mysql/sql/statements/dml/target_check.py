"""Checks the names of the targets of a write, and that its subqueries don't read them."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.statements.dml.write_tables import WriteTables, split_insert_target


def is_write_source(node: exp.Expression) -> bool:
    """Return True if `node` can be the first table of an UPDATE or DELETE: a name, or a derived table with joins."""
    return isinstance(node, exp.Table) or (
        isinstance(node, exp.Subquery) and bool(node.alias and node.args.get("joins"))
    )


def check_write_source(node: exp.Expression, verb: str, form: str) -> None:
    """Raise 1288, or 1235 with the words `form`, unless `node` can be the first table of the statement `verb`."""
    if not is_write_source(node):
        raise mysql_error(ER.NON_UPDATABLE_TABLE, node.alias, verb) if node.alias else unsupported(form)


def refuse_read_target(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Raise 1093 if a subquery reads a table that the statement changes.

    Reading that table through a derived table or CTE is allowed, because MySQL materializes those first.
    """
    if exp.Select not in map(type, list_nodes(tree)):
        return
    top_level: dict[str, exp.Table] = {}
    read: set[tuple[str, str]] = set()
    for table in tree.find_all(exp.Table):
        if table.parent_select is None:
            if table.alias or table.name not in top_level:
                top_level[table.alias_or_name] = table
        elif is_read_by_subquery(table):
            read.add((table.db or plan_ctx.database, table.name))
    if len(top_level) == 1:
        changed = list(top_level)
    elif isinstance(tree, exp.Update):
        changed = [assignment.this.text("table") for assignment in tree.expressions]
    else:
        changed = [table.name for table in tree.args.get("tables") or [tree.this]]
    for name in changed:
        if name in top_level and (top_level[name].db or plan_ctx.database, top_level[name].name) in read:
            raise mysql_error(ER.UPDATE_TABLE_USED, name)


def is_read_by_subquery(table: exp.Table) -> bool:
    """Return True if a subquery of an UPDATE or DELETE reads `table`, outside its joins, derived tables and CTEs."""
    node: exp.Expr | None = table.parent_select
    while node is not None and not isinstance(node, exp.From | exp.Join | exp.CTE):
        if isinstance(node.parent, exp.Update | exp.Delete):
            return node.arg_key not in ("this", "using")
        node = node.parent
    return False


def check_deleted_names(tables: WriteTables, plan_ctx: PlanContext) -> None:
    """Check that each target of a multi-table DELETE names one of its tables. Raises 1046, 1066, 1109.

    MySQL looks for a name without a database only in the current one. A table of another database gives a warning.
    """
    for target in tables.deleted:
        node, database = tables.find_deleted(target), target.text("db") or plan_ctx.database
        error = mysql_error(ER.UNKNOWN_TABLE, target.name, "MULTI DELETE") if database else mysql_error(ER.NO_DB_ERROR)
        if node is None:
            named = tables.list_named(target.name)
            homes = [plan_ctx.database if one.alias else tables.get_database(one) for one in named]
            raise mysql_error(ER.NONUNIQ_TABLE, target.name) if database and homes.count(database) > 1 else error
        if not tables.is_stored(node):
            continue
        is_elsewhere = tables.get_database(node) != database
        if is_elsewhere and target.text("db"):
            raise error
        if not database or (target.text("db") if node.alias else is_elsewhere):
            plan_ctx.warn_extension(error)


def unqualify_inserted_columns(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Remove the table from the names in an INSERT's list of columns. Raises 1054 if it is not the target."""
    target, names = split_insert_target(tree)
    for name in list(names):
        if isinstance(name, exp.Column):
            if name.table != target.name or name.db not in ("", target.db or plan_ctx.database):
                raise mysql_error(ER.BAD_FIELD_ERROR, ".".join(part.name for part in name.parts), "field list")
            name.replace(name.this)
