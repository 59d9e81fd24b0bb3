"""The privilege and role tables of information_schema and mysql."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from aurora_mysql.catalog.accounts import Grant, parse_routine_level
from aurora_mysql.catalog.engine_versions import EngineVersion
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import (
    ALL,
    DYNAMIC_PRIVILEGES,
    STATIC_PRIVILEGES,
    Account,
    accounts_of,
    grantable_privileges,
    granted_roles,
    mandatory_roles,
    privileges_of,
)
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.services import InstanceServices, Rows, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.system_table_builders import columns_of, datetime_type, empty, integer, text

PRIVILEGE_COLUMNS = [
    "Select", "Insert", "Update", "Delete", "Create", "Drop", "Reload", "Shutdown", "Process", "File", "Grant",
    "References", "Index", "Alter", "Show_db", "Super", "Create_tmp_table", "Lock_tables", "Execute", "Repl_slave",
    "Repl_client", "Create_view", "Show_view", "Create_routine", "Alter_routine", "Create_user", "Event", "Trigger",
    "Create_tablespace", "Create_role", "Drop_role",
]  # fmt: skip
_DATABASE_PRIVILEGE_COLUMNS = [
    "Select", "Insert", "Update", "Delete", "Create", "Drop", "Grant", "References", "Index", "Alter",
    "Create_tmp_table", "Lock_tables", "Create_view", "Show_view", "Create_routine", "Alter_routine", "Execute",
    "Event", "Trigger",
]  # fmt: skip
_PRIVILEGE_BY_COLUMN = {
    "Show_db": "SHOW DATABASES", "Create_tmp_table": "CREATE TEMPORARY TABLES", "Repl_slave": "REPLICATION SLAVE",
    "Repl_client": "REPLICATION CLIENT",
}  # fmt: skip


def privilege_flags(grant: Grant | None, columns: list[str]) -> list[str]:
    """Return 'Y' or 'N' for each privilege column."""
    if grant is None:
        return ["N"] * len(columns)
    values = []
    for column in columns:
        name = _PRIVILEGE_BY_COLUMN.get(column, column.upper().replace("_", " "))
        is_granted = grant.grant_option if column == "Grant" else ALL in grant.privileges or name in grant.privileges
        values.append("Y" if is_granted else "N")
    return values


def _privilege_names(grant: Grant, version: EngineVersion) -> list[str]:
    """Return a grant's individual privileges in MySQL's order, or USAGE if it has none."""
    order = {name: number for number, name in enumerate(STATIC_PRIVILEGES)}
    names = privileges_of(grant, version)
    return sorted(names, key=lambda name: (order.get(name, len(order)), name)) or ["USAGE"]


def _is_grantable(grant: Grant, name: str, version: EngineVersion) -> bool:
    return name in grantable_privileges(grant, version) if name in DYNAMIC_PRIVILEGES else grant.grant_option


def _grantee(grant: Grant) -> str:
    return f"'{grant.user}'@'{grant.host}'"


def _yes_no(value: bool) -> str:
    return "YES" if value else "NO"


def _visible_grants(ctx: SessionContext, services: InstanceServices) -> list[Grant]:
    """Return the account's own grants, or all grants if it may read the mysql schema's grant tables.

    Every account has a global grant, which may be empty.
    """
    catalog = services.engine.catalog
    only_account = None if Visibility(catalog, ctx).can_see_accounts() else (ctx.user.user, ctx.user.host)
    empty_grants = {(*account, "", ""): Grant(*account, "", "", frozenset()) for account in catalog.users}
    return [
        grant
        for grant in (empty_grants | dict(catalog.grants)).values()
        if only_account in (None, (grant.user, grant.host))
    ]


def _privilege_table(*scope: str) -> SystemTable:
    """Define the table of the grants that name nothing, a database, or also a table. `scope` has those columns."""

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        version = services.engine_version
        result: list[Row] = []
        for grant in _visible_grants(ctx, services):
            where = list(filter(None, (grant.database, grant.table)))
            has_only_columns = grant.table and grant.columns and not grant.privileges
            if len(where) == len(scope) and parse_routine_level(grant.table) is None and not has_only_columns:
                for name in _privilege_names(grant, version):
                    result.append((_grantee(grant), "def", *where, name, _yes_no(_is_grantable(grant, name, version))))
        return result

    columns = columns_of(("GRANTEE", text(292)), "TABLE_CATALOG", *scope, "PRIVILEGE_TYPE", "IS_GRANTABLE")
    return SystemTable(columns, rows)


def _column_privileges(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (_grantee(g), "def", g.database, g.table, column, name, _yes_no(g.grant_option))
        for g in _visible_grants(ctx, services)
        for name, column in sorted(g.columns, key=lambda pair: (pair[1], pair[0]))
    ]


# -- roles ----------------------------------------------------------------------------------------------------------


def _walk_roles(ctx: SessionContext, services: InstanceServices) -> Iterator[tuple[Account, Account, bool, bool]]:
    """Yield (grantee, role, ADMIN option, mandatory) for the session's account, then recursively for its roles."""
    catalog = services.engine.catalog
    mandatory = mandatory_roles(catalog)
    queue: list[Account] = [(ctx.user.user, ctx.user.host)]
    for grantee in queue:
        if len(queue) == 1:
            roles = granted_roles(catalog, grantee)
        else:
            roles = {(name, host): admin for name, host, admin in catalog.users[grantee].roles}
        for role, admin in sorted(roles.items()):
            yield grantee, role, admin, role in mandatory
            if role not in queue:
                queue.append(role)


def _applicable_roles(*, admin_only: bool) -> Rows:
    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        users = services.engine.catalog.users
        result: list[Row] = []
        for grantee, role, admin, mandatory in _walk_roles(ctx, services):
            user = users.get(grantee)
            default = user is not None and role in user.default_roles
            if admin or not admin_only:
                flags = map(_yes_no, (admin, default, mandatory))
                result.append((ctx.user.user, ctx.user.host, *grantee, *role, *flags))
        return result

    return rows


def _enabled_roles(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    catalog = services.engine.catalog
    account = (ctx.user.user, ctx.user.host)
    user = catalog.users.get(account)
    defaults = user.default_roles if user is not None else ()
    return [
        (*role, _yes_no(role in defaults), _yes_no(role in mandatory_roles(catalog)))
        for role in sorted(accounts_of(catalog, ctx) - {account})
    ]


def _role_grants(ctx: SessionContext, services: InstanceServices) -> Iterator[Grant]:
    catalog = services.engine.catalog
    roles = accounts_of(catalog, ctx) - {(ctx.user.user, ctx.user.host)}
    return (g for g in catalog.grants.values() if (g.user, g.host) in roles and g.table)


def _role_grant_row(grant: Grant, *objects: str, names: Iterable[str]) -> Row:
    """Build a row of ROLE_*_GRANTS. The grantor is empty because the catalog does not record it."""
    privileges = ",".join(name.title() for name in names)
    return ("", "", grant.user, grant.host, "def", grant.database, *objects, privileges, _yes_no(grant.grant_option))


def _role_table_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        _role_grant_row(g, g.table, names=_privilege_names(g, services.engine_version))
        for g in _role_grants(ctx, services)
        if g.privileges and parse_routine_level(g.table) is None
    ]


def _role_column_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        _role_grant_row(g, g.table, column, names=names)
        for g in _role_grants(ctx, services)
        for column, names in _by_column(g)
    ]


def _by_column(grant: Grant) -> list[tuple[str, list[str]]]:
    by_column: dict[str, list[str]] = {}
    for name, column in sorted(grant.columns):
        by_column.setdefault(column, []).append(name)
    return sorted(by_column.items())


def _role_routine_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        _role_grant_row(g, routine[1], names=_privilege_names(g, services.engine_version))
        for g in _role_grants(ctx, services)
        if (routine := parse_routine_level(g.table)) is not None
    ]


_APPLICABLE_ROLE_COLUMNS = columns_of(
    "USER", "HOST", "GRANTEE", "GRANTEE_HOST", "ROLE_NAME", "ROLE_HOST", "IS_GRANTABLE", "IS_DEFAULT", "IS_MANDATORY"
)
_GRANTOR_COLUMNS = ("GRANTOR", "GRANTOR_HOST", "GRANTEE", "GRANTEE_HOST")

RELATIONS: dict[str, SystemTable] = {
    "user_privileges": _privilege_table(),
    "schema_privileges": _privilege_table("TABLE_SCHEMA"),
    "table_privileges": _privilege_table("TABLE_SCHEMA", "TABLE_NAME"),
    "column_privileges": SystemTable(
        columns_of(("GRANTEE", text(292)), "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME",
                   "PRIVILEGE_TYPE", "IS_GRANTABLE"),
        _column_privileges,
    ),
    "applicable_roles": SystemTable(_APPLICABLE_ROLE_COLUMNS, _applicable_roles(admin_only=False)),
    "administrable_role_authorizations": SystemTable(_APPLICABLE_ROLE_COLUMNS, _applicable_roles(admin_only=True)),
    "enabled_roles": SystemTable(
        columns_of("ROLE_NAME", "ROLE_HOST", "IS_DEFAULT", "IS_MANDATORY"), _enabled_roles
    ),
    "role_table_grants": SystemTable(
        columns_of(*_GRANTOR_COLUMNS, "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "PRIVILEGE_TYPE", "IS_GRANTABLE"),
        _role_table_grants,
    ),
    "role_column_grants": SystemTable(
        columns_of(*_GRANTOR_COLUMNS, "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME", "PRIVILEGE_TYPE",
                   "IS_GRANTABLE"),
        _role_column_grants,
    ),
    "role_routine_grants": SystemTable(
        columns_of(*_GRANTOR_COLUMNS, "SPECIFIC_CATALOG", "SPECIFIC_SCHEMA", "SPECIFIC_NAME", "PRIVILEGE_TYPE",
                   "IS_GRANTABLE"),
        _role_routine_grants,
    ),
}  # fmt: skip


# -- mysql ----------------------------------------------------------------------------------------------------------


def _databases(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (g.host, g.database, g.user, *privilege_flags(g, _DATABASE_PRIVILEGE_COLUMNS))
        for g in services.engine.catalog.grants.values()
        if g.database and not g.table
    ]


#: The members of the SET columns of the grant tables, in MySQL's order and spelling.
_SET_MEMBERS = (
    "Select", "Insert", "Update", "Delete", "Create", "Drop", "Execute", "Alter Routine", "Grant", "References",
    "Index", "Alter", "Create View", "Show view", "Trigger",
)  # fmt: skip


def _format_privilege_set(names: list[str] | frozenset[str], option: bool = False) -> str:
    return ",".join(member for member in _SET_MEMBERS if (option if member == "Grant" else member.upper() in names))


def _table_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    version = services.engine_version
    return [
        (g.host, g.database, g.user, g.table, "", None,
         _format_privilege_set(privileges_of(g, version), g.grant_option),
         _format_privilege_set(frozenset(name for name, _ in g.columns)))
        for g in services.engine.catalog.grants.values()
        if g.table and parse_routine_level(g.table) is None
    ]  # fmt: skip


def _column_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (g.host, g.database, g.user, g.table, column, None, _format_privilege_set(names))
        for g in services.engine.catalog.grants.values()
        for column, names in _by_column(g)
    ]


def _routine_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    version = services.engine_version
    return [
        (
            g.host,
            g.database,
            g.user,
            routine[1],
            routine[0],
            "",
            _format_privilege_set(privileges_of(g, version), g.grant_option),
            None,
        )
        for g in services.engine.catalog.grants.values()
        if (routine := parse_routine_level(g.table)) is not None
    ]


def _global_grants(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    version = services.engine_version
    return [
        (g.user, g.host, name, "Y" if _is_grantable(g, name, version) else "N")
        for g in services.engine.catalog.grants.values()
        if not g.database
        for name in _privilege_names(g, version)
        if name in DYNAMIC_PRIVILEGES
    ]


def _role_edges(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (host, name, u.host, u.user, "Y" if admin else "N")
        for u in services.engine.catalog.users.values()
        for name, host, admin in u.roles
    ]


def _default_roles(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (u.host, u.user, host, name) for u in services.engine.catalog.users.values() for name, host in u.default_roles
    ]


MYSQL: dict[str, SystemTable] = {
    "db": SystemTable(
        columns_of("Host", "Db", "User", *(f"{name}_priv" for name in _DATABASE_PRIVILEGE_COLUMNS)), _databases
    ),
    "tables_priv": SystemTable(
        columns_of("Host", "Db", "User", "Table_name", "Grantor", ("Timestamp", datetime_type()),
            ("Table_priv", text(256)),
                   ("Column_priv", text(256))),
        _table_grants,
    ),
    "columns_priv": SystemTable(
        columns_of("Host", "Db", "User", "Table_name", "Column_name", ("Timestamp", datetime_type()),
                   ("Column_priv", text(256))),
        _column_grants,
    ),
    "procs_priv": SystemTable(
        columns_of("Host", "Db", "User", "Routine_name", "Routine_type", "Grantor", ("Proc_priv", text(256)),
                   ("Timestamp", datetime_type())),
        _routine_grants,
    ),
    # There are no proxy users.
    "proxies_priv": empty("Host", "User", "Proxied_host", "Proxied_user", ("With_grant", integer()),
                          ("Grantor", text(288)), ("Timestamp", datetime_type())),
    "global_grants": SystemTable(columns_of("USER", "HOST", "PRIV", "WITH_GRANT_OPTION"), _global_grants),
    "role_edges": SystemTable(
        columns_of("FROM_HOST", "FROM_USER", "TO_HOST", "TO_USER", "WITH_ADMIN_OPTION"), _role_edges
    ),
    "default_roles": SystemTable(
        columns_of("HOST", "USER", "DEFAULT_ROLE_HOST", "DEFAULT_ROLE_USER"), _default_roles
    ),
}  # fmt: skip
