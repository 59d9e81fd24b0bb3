"""Give distinct aliases to the tables of an UPDATE or DELETE whose names differ only in their database or case.

The planners of writes identify a table by its alias in lower case, which is not enough for
``UPDATE shop.item JOIN backup.item ON ... SET shop.item.price = backup.item.price``.
"""

from __future__ import annotations

from collections import defaultdict

from sqlglot import exp

from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.joins import list_tables
from aurora_mysql.sql.statements.dml.privileges import filter_stored_relations
from aurora_mysql.sql.statements.dml.view_definition import Namespace, get_column_names, iter_outer_columns


def make_aliases_distinct(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Rename the tables and the references to them in place. A reference that stays ambiguous then names no table."""
    using = tree.args.get("using")
    groups: dict[str, list[exp.Expression]] = defaultdict(list)
    for table in list_tables(using[0] if using else tree.this):
        groups[table.alias_or_name.lower()].append(table)
    targets = list(tree.args.get("tables") or (list_tables(tree.this) if using else ()))
    for tables in groups.values():
        if len(tables) > 1:
            _rename(tree, tables, targets, plan_ctx)


def _rename(
    tree: exp.Expression, tables: list[exp.Expression], targets: list[exp.Expression], plan_ctx: PlanContext
) -> None:
    namespace, stored = Namespace.of(plan_ctx), {id(table) for table in filter_stored_relations(tree, tables)}
    by_name = {
        ((table.text("db") or plan_ctx.database) if id(table) in stored else "", table.alias_or_name): table
        for table in tables
    }
    if len(by_name) < len(tables):
        return  # the binder reports the duplicate
    aliases = {key: f"{key[1]}#{number}" for number, key in enumerate(by_name, 1)}

    def find(database: str, name: str) -> list[tuple[str, str]]:
        keys = [key for key in by_name if key[1].lower() == name.lower() and database in ("", key[0])]
        return [key for key in keys if key[1] == name] or keys

    def point(node: exp.Expression, part: str, keys: list[tuple[str, str]]) -> None:
        if len(keys) == 1:
            node.set(part, exp.to_identifier(aliases[keys[0]], quoted=True))
            node.set("db", None)

    for column in list(iter_outer_columns(tree, namespace)):
        keys = find(column.db, column.table)
        if len(keys) > 1:
            keys = [key for key in keys if column.name.lower() in get_column_names(by_name[key], namespace)]
        point(column, "table", keys)
    for target in targets:
        keys = find(target.text("db"), target.name)
        point(target, "this", [key for key in keys if len(keys) == 1 or key[0] == plan_ctx.database])
    for key, table in by_name.items():
        alias = table.args.get("alias") or exp.TableAlias()
        alias.set("this", exp.to_identifier(aliases[key], quoted=True))
        table.set("alias", alias)
