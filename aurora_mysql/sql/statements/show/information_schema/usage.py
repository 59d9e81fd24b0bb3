"""The rows of the tables that list what views use, and of those that extend other information_schema tables."""

from __future__ import annotations

from collections.abc import Iterator

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.functions.lookup import is_builtin
from aurora_mysql.sql.parse.bare_calls import parse_stored_view
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import INFORMATION_SCHEMA


def _parse_views(scan: Scan) -> Iterator[tuple[View, exp.Expression]]:
    for view in sorted(scan.list_views(), key=lambda view: (view.database, view.name)):
        if scan.visibility.can_see_view_definition(view):
            yield view, parse_stored_view(view.definition, scan.catalog, view.database)


@INFORMATION_SCHEMA.table("view_table_usage")
def _view_tables(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for view, tree in _parse_views(scan):
        ctes = {cte.alias for cte in tree.find_all(exp.CTE)}
        nodes = [node for node in tree.find_all(exp.Table) if node.name and (node.db or node.name not in ctes)]
        used = sorted({(node.db or view.database, node.name) for node in nodes})
        rows += [("def", view.database, view.name, "def", *name) for name in used if scan.includes_table(*name)]
    return rows


@INFORMATION_SCHEMA.table("view_routine_usage")
def _view_routines(scan: Scan) -> list[Row]:
    rows: set[Row] = set()
    for view, tree in _parse_views(scan):
        for call in tree.find_all(exp.Anonymous):
            qualifier = call.parent.this.name if isinstance(call.parent, exp.Dot) else ""
            routine = scan.catalog.routine(qualifier or view.database, "FUNCTION", call.name)
            is_stored = qualifier or not is_builtin(call.name)
            if is_stored and routine is not None and scan.visibility.can_see_routine(routine):
                rows.add(("def", view.database, view.name, "def", routine.database, routine.name))
    return sorted(rows)


@INFORMATION_SCHEMA.table("columns_extensions")
def _columns_extensions(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for t in scan.list_tables():
        privileges_on = scan.visibility.column_privileges(t.database, t.name)
        rows += [("def", t.database, t.name, c.name, None, None) for c in t.user_columns if privileges_on(c.name)]
    return rows


@INFORMATION_SCHEMA.table("user_attributes")
def _user_attributes(scan: Scan) -> list[Row]:
    sees_all = scan.visibility.can_see_accounts()
    return [(*key, None) for key in sorted(scan.catalog.users) if sees_all or key == scan.account]


@INFORMATION_SCHEMA.table("schemata_extensions")
def _schemata_extensions(scan: Scan) -> list[Row]:
    return [("def", name, "") for name in scan.list_databases()]


@INFORMATION_SCHEMA.table("tables_extensions")
def _tables_extensions(scan: Scan) -> list[Row]:
    return [("def", table.database, table.name, None, None) for table in scan.list_tables()]


@INFORMATION_SCHEMA.table("table_constraints_extensions")
def _table_constraints_extensions(scan: Scan) -> list[Row]:
    return [
        ("def", table.database, index.name, table.name, None, None)
        for table in scan.list_tables()
        for index in table.indexes
    ]
