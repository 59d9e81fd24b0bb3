"""Decide which objects a session may see. SHOW, USE, information_schema and sys all use these rules."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.catalog.accounts import Grant, routine_level
from aurora_mysql.catalog.model import INTERNAL_DATABASE, Catalog, View
from aurora_mysql.catalog.stored_programs import Routine
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.privileges import (
    DATABASE_PRIVILEGES,
    TABLE_PRIVILEGES,
    accounts_of,
    grants_of,
    has_global_privilege,
    privileges_of,
)
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.udf.like import matches_exactly

#: Databases visible to every account, because they filter their rows by privilege.
_PUBLIC_DATABASES = ("information_schema", "performance_schema")
#: Column privileges, in the order of information_schema.
_COLUMN_PRIVILEGES = ("SELECT", "INSERT", "UPDATE", "REFERENCES")
_NONE: frozenset[str] = frozenset()


class Visibility:
    """The schema objects that a session may see with its current roles."""

    def __init__(self, catalog: Catalog, ctx: SessionContext) -> None:
        self._account = f"{ctx.user.user}@{ctx.user.host}"
        self._version = catalog.engine_version
        self._global = _NONE
        self._patterns: list[tuple[str, frozenset[str]]] = []
        self._objects: dict[tuple[str, str], list[Grant]] = {}
        self._by_database: dict[str, frozenset[str]] = {}
        for grant in grants_of(catalog, accounts_of(catalog, ctx)):
            if grant.table:
                self._objects.setdefault((grant.database, grant.table), []).append(grant)
            elif grant.database:
                held = privileges_of(grant, self._version) | ({"GRANT OPTION"} if grant.grant_option else _NONE)
                self._patterns.append((grant.database, held))
            else:
                self._global |= privileges_of(grant, self._version)

    def privileges_on(self, database: str, table: str = "") -> frozenset[str]:
        """Return the session's privileges on a whole database, table or routine (see :func:`routine_level`)."""
        if database == INTERNAL_DATABASE:
            return _NONE
        privileges = self._by_database.get(database)
        if privileges is None:
            matching = (held for name, held in self._patterns if name == database or matches_exactly(name, database))
            privileges = self._by_database[database] = self._global.union(*matching)
        for grant in self._objects.get((database, table), ()):
            privileges |= privileges_of(grant, self._version)
        return privileges

    # -- databases ----------------------------------------------------------------------------------------------

    def can_use(self, database: str) -> bool:
        """Return True if USE is allowed, which takes any privilege in the database."""
        return "GRANT OPTION" in self.privileges_on(database) or self._has_access(database)

    def _has_access(self, database: str) -> bool:
        if database.lower() in _PUBLIC_DATABASES or not self.privileges_on(database).isdisjoint(DATABASE_PRIVILEGES):
            return True
        return any(name == database for name, _ in self._objects)

    def can_see_database(self, name: str) -> bool:
        """Return True if SHOW DATABASES lists the database."""
        return "SHOW DATABASES" in self._global or self.can_use(name)

    def can_list_tables(self, database: str) -> bool:
        """Return True if the session may list the database's visible tables."""
        return bool(self._global) or self._has_access(database)

    # -- tables and views ---------------------------------------------------------------------------------------

    def can_see_table(self, database: str, name: str) -> bool:
        """Return True if the session has any privilege on the table or view, or on one of its columns."""
        if self.can_show_create(database, name):
            return True
        return any(grant.columns for grant in self._objects.get((database, name), ()))

    def can_describe(self, database: str, name: str) -> bool:
        """Return True if SHOW COLUMNS and SHOW INDEX are allowed."""
        return (
            database in _PUBLIC_DATABASES
            or (database, name) in self._objects
            or not self.privileges_on(database, name).isdisjoint(_COLUMN_PRIVILEGES)
        )

    def can_show_create(self, database: str, name: str) -> bool:
        """Return True if SHOW CREATE TABLE is allowed, which takes any table-level privilege."""
        return database in _PUBLIC_DATABASES or not self.privileges_on(database, name).isdisjoint(TABLE_PRIVILEGES)

    def column_privileges(self, database: str, table: str) -> Callable[[str], str]:
        """Return a function that lists a column's privileges for information_schema, or '' for a hidden column."""
        held = self.privileges_on(database, table)
        everywhere = ",".join(name.lower() for name in _COLUMN_PRIVILEGES if name in held)
        own: dict[str, set[str]] = {}
        for grant in self._objects.get((database, table), ()):
            for name, column in grant.columns:
                own.setdefault(column.lower(), set()).add(name)
        if not own:
            return lambda column: everywhere

        def listed(column: str) -> str:
            more = own.get(column.lower(), ())
            return ",".join(name.lower() for name in _COLUMN_PRIVILEGES if name in held or name in more)

        return listed

    def index_column_filter(self, database: str, table: str) -> Callable[[str], bool]:
        """Return a predicate for the visible index columns: those with any table or column privilege."""
        if not self.privileges_on(database, table).isdisjoint(TABLE_PRIVILEGES):
            return lambda column: True
        columns = self.column_privileges(database, table)
        return lambda column: bool(columns(column))

    def can_see_view_definition(self, view: View) -> bool:
        return view.definer == self._account or self.privileges_on(view.database, view.name) >= {"SELECT", "SHOW VIEW"}

    # -- programs -----------------------------------------------------------------------------------------------

    def can_see_routine(self, routine: Routine) -> bool:
        """Return True if the session may see that the procedure or function exists."""
        held = self.privileges_on(routine.database, routine_level(routine.kind, routine.name))
        return self.can_see_routine_body(routine) or not held.isdisjoint(("EXECUTE", "ALTER ROUTINE", "CREATE ROUTINE"))

    def can_see_routine_body(self, routine: Routine) -> bool:
        return routine.creation.definer == self._account or not self._global.isdisjoint(("SELECT", "SHOW_ROUTINE"))

    def can_see_triggers(self, database: str, table: str) -> bool:
        return "TRIGGER" in self.privileges_on(database, table)

    def can_see_events(self, database: str) -> bool:
        return "EVENT" in self.privileges_on(database)

    # -- accounts -----------------------------------------------------------------------------------------------

    def can_see_accounts(self) -> bool:
        """Return True if the session may see other accounts and their grants."""
        return "SELECT" in self.privileges_on("mysql")


def can_see_sessions(catalog: Catalog, ctx: SessionContext) -> bool:
    return has_global_privilege(catalog, ctx, "PROCESS|SUPER")


def check_can_see_sessions(catalog: Catalog, ctx: SessionContext) -> None:
    """Raise 1227 unless the session may see other users' sessions."""
    if not can_see_sessions(catalog, ctx):
        raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "PROCESS")
