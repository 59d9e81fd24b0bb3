"""Defines the input of the functions that list the rows of system tables and SHOW statements."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property

from aurora_mysql.catalog.model import Catalog, Table, View
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.memoize import attribute_cache

SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "sys")


class Scan:
    """One reading by a session. Its lists have the objects that the session may see and `name_filter` may match."""

    def __init__(self, ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> None:
        self.ctx = ctx
        self.services = services
        self.name_filter = name_filter
        self.catalog = services.engine.catalog
        self.account = (ctx.user.user, ctx.user.host)

    @cached_property
    def visibility(self) -> Visibility:
        return Visibility(self.catalog, self.ctx)

    def includes_database(self, name: str) -> bool:
        return self.name_filter.may_match_database(name) and self.visibility.can_see_database(name)

    def includes_table(self, database: str, name: str) -> bool:
        return self.name_filter.may_match(database, name) and self.visibility.can_see_table(database, name)

    def list_databases(self) -> list[str]:
        return sorted(filter(self.includes_database, {*self.catalog.databases, *SYSTEM_DATABASES}))

    def list_tables(self) -> Iterator[Table]:
        can_see = self.visibility.can_see_table
        for tables in _find_tables(self.catalog, self.name_filter):
            sees_all = can_see(tables[0].database, "")
            yield from tables if sees_all else [one for one in tables if can_see(one.database, one.name)]

    def list_views(self) -> list[View]:
        return [view for view in self.catalog.views.values() if self.includes_table(view.database, view.name)]


ListRows = Callable[[Scan], list[Row]]


@attribute_cache
def group_tables(catalog: Catalog) -> dict[str, list[Table]]:
    """Return the tables of each database, with both in the order of their names."""
    by_database: dict[str, list[Table]] = {}
    for key in sorted(catalog.tables):
        by_database.setdefault(key[0], []).append(catalog.tables[key])
    return by_database


def _find_tables(catalog: Catalog, name_filter: ObjectFilter) -> list[list[Table]]:
    """Return the tables that may match a filter, in order, as lists whose tables have the same database."""
    if name_filter.tables is None:
        return [tables for name, tables in group_tables(catalog).items() if name_filter.may_match_database(name)]
    by_name = catalog.table_keys_by_name
    keys = [key for name in (*name_filter.tables, None) for key in by_name.get(name, ())]
    databases = set(filter(name_filter.may_match_database, {key[0] for key in keys}))
    return [[catalog.tables[key]] for key in sorted([key for key in keys if key[0] in databases])]
