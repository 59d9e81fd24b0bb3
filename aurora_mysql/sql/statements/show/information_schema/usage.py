"""The rows of the tables that list what views use, and of those that extend other information_schema tables."""

from __future__ import annotations

from collections.abc import Iterator

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.services import InstanceServices, Rows
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.lookup import is_builtin
from aurora_mysql.sql.parse.bare_calls import parse_stored_view
from aurora_mysql.sql.statements.show.information_schema.objects import database_names, visible_tables


def _parse_views(services: InstanceServices, visibility: Visibility) -> Iterator[tuple[View, exp.Expression]]:
    for _, view in sorted(services.engine.catalog.views.items()):
        if visibility.can_see_table(view.database, view.name) and visibility.can_see_view_definition(view):
            yield view, parse_stored_view(view.definition, services.engine.catalog, view.database)


def _view_tables(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    visibility = Visibility(services.engine.catalog, ctx)
    rows: list[Row] = []
    for view, tree in _parse_views(services, visibility):
        ctes = {cte.alias for cte in tree.find_all(exp.CTE)}
        nodes = [node for node in tree.find_all(exp.Table) if node.name and (node.db or node.name not in ctes)]
        used = sorted({(node.db or view.database, node.name) for node in nodes})
        rows += [("def", view.database, view.name, "def", *name) for name in used if visibility.can_see_table(*name)]
    return rows


def _view_routines(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    rows: set[Row] = set()
    for view, tree in _parse_views(services, visibility):
        for call in tree.find_all(exp.Anonymous):
            qualifier = call.parent.this.name if isinstance(call.parent, exp.Dot) else ""
            routine = catalog.routine(qualifier or view.database, "FUNCTION", call.name)
            if routine is not None and (qualifier or not is_builtin(call.name)) and visibility.can_see_routine(routine):
                rows.add(("def", view.database, view.name, "def", routine.database, routine.name))
    return sorted(rows)


def _columns_extensions(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    visibility = Visibility(services.engine.catalog, ctx)
    rows: list[Row] = []
    for t in visible_tables(ctx, services):
        privileges_on = visibility.column_privileges(t.database, t.name)
        rows += [("def", t.database, t.name, c.name, None, None) for c in t.user_columns if privileges_on(c.name)]
    return rows


def _user_attributes(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    catalog = services.engine.catalog
    sees_all = Visibility(catalog, ctx).can_see_accounts()
    return [(*key, None) for key in sorted(catalog.users) if sees_all or key == (ctx.user.user, ctx.user.host)]


#: The rows of tables whose columns are listed in information_schema.txt.
ROW_SOURCES: dict[str, Rows] = {
    "view_table_usage": _view_tables,
    "view_routine_usage": _view_routines,
    "columns_extensions": _columns_extensions,
    "schemata_extensions": lambda ctx, services: [("def", name, "") for name in database_names(ctx, services)],
    "tables_extensions": lambda ctx, services: [
        ("def", table.database, table.name, None, None) for table in visible_tables(ctx, services)
    ],
    "table_constraints_extensions": lambda ctx, services: [
        ("def", table.database, index.name, table.name, None, None)
        for table in visible_tables(ctx, services)
        for index in table.indexes
    ],
    "user_attributes": _user_attributes,
}
