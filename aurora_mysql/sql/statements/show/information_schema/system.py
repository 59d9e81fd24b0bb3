"""The tables of performance_schema, mysql and sys that clients commonly read."""

from __future__ import annotations

from collections import Counter

from aurora_mysql.catalog.account_controls import DEFAULT_LIFETIME, read_controls
from aurora_mysql.catalog.model import ColumnType, VariableValue
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, Rows, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.admin.rds_procedures import list_settings
from aurora_mysql.sql.statements.show.accounts import format_user_attributes
from aurora_mysql.sql.statements.show.information_schema import (
    digests,
    empty,
    grants,
    innodb,
    instance,
    language,
    locks,
    sys_views,
    time_zones,
)
from aurora_mysql.sql.statements.show.information_schema.grants import PRIVILEGE_COLUMNS, privilege_flags
from aurora_mysql.sql.statements.show.information_schema.instance import process_rows
from aurora_mysql.sql.statements.show.information_schema.status import status_rows
from aurora_mysql.sql.statements.show.system_table_builders import (
    bigint,
    columns_of,
    datetime_type,
    integer,
    longtext,
    text,
    utc_datetime,
)


def variable_text(value: VariableValue) -> str:
    """Format a system variable's value as SHOW VARIABLES does."""
    if isinstance(value, bool):
        return "ON" if value else "OFF"
    if value is None:
        return ""
    return f"{value:.6f}" if isinstance(value, float) else str(value)


def variable_rows(scope: str) -> Rows:
    """Return a row source for the (name, value) of all variables in `scope` ('GLOBAL' or 'SESSION'), sorted by name."""

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return sorted([(name, variable_text(value)) for name, value in services.variables.all(scope, ctx)])

    return rows


def _name_value_table(rows: Rows) -> SystemTable:
    return SystemTable(columns_of("VARIABLE_NAME", ("VARIABLE_VALUE", text(1024))), rows)


def _threads(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (number, "thread/sql/one_connection", "FOREGROUND", number, user, host, database, command, seconds, state, info,
         None, "InnoDB", "YES", "YES", "SSL/TLS" if ctx.client.tls else "TCP/IP", None, None)
        for number, user, host, database, command, seconds, state, info in process_rows(ctx, services)
    ]  # fmt: skip


def _accounts(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    counts = Counter((row[1], str(row[2]).rpartition(":")[0] or str(row[2])) for row in process_rows(ctx, services))
    return [(user, host, number, number) for (user, host), number in sorted(counts.items())]


def _user_variables(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (ctx.connection_id, name, None if value is None else str(value)) for name, value in ctx.user_variables.items()
    ]


PERFORMANCE_SCHEMA: dict[str, SystemTable] = {
    "global_variables": _name_value_table(variable_rows("GLOBAL")),
    "session_variables": _name_value_table(variable_rows("SESSION")),
    "global_status": _name_value_table(status_rows("GLOBAL")),
    "session_status": _name_value_table(status_rows("SESSION")),
    "processlist": instance.RELATIONS["processlist"],
    "threads": SystemTable(
        columns_of(("THREAD_ID", bigint()), ("NAME", text(128)), "TYPE", ("PROCESSLIST_ID", bigint()),
            "PROCESSLIST_USER",
                   ("PROCESSLIST_HOST", text(255)), "PROCESSLIST_DB", "PROCESSLIST_COMMAND",
                   ("PROCESSLIST_TIME", bigint(False)), "PROCESSLIST_STATE", ("PROCESSLIST_INFO", longtext()),
                   ("PARENT_THREAD_ID", bigint()), "ROLE", "INSTRUMENTED", "HISTORY", "CONNECTION_TYPE",
                   ("THREAD_OS_ID", bigint()), "RESOURCE_GROUP"),
        _threads,
    ),
    "accounts": SystemTable(
        columns_of("USER", ("HOST", text(255)), ("CURRENT_CONNECTIONS", bigint(False)),
            ("TOTAL_CONNECTIONS", bigint(False))),
        _accounts,
    ),
    "user_variables_by_thread": SystemTable(
        columns_of(("THREAD_ID", bigint()), "VARIABLE_NAME", ("VARIABLE_VALUE", longtext())), _user_variables
    ),
    "persisted_variables": _name_value_table(
        lambda ctx, services: sorted((name, variable_text(v)) for name, v in services.engine.catalog.globals.items())
    ),
    **locks.PERFORMANCE_SCHEMA,
    **digests.PERFORMANCE_SCHEMA,
}  # fmt: skip


#: In mysql.user, the privileges for roles are apart from the others.
_ROLES_START = PRIVILEGE_COLUMNS.index("Create_role")


def _users(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    catalog = services.engine.catalog
    rows = []
    for user in catalog.users.values():
        controls = read_controls(user)
        changed_s, lifetime_days = controls.password_changed_s, controls.lifetime_days
        privileges = privilege_flags(catalog.grants.get((user.user, user.host, "", "")), PRIVILEGE_COLUMNS)
        rows.append(
            (user.host, user.user, *privileges[:_ROLES_START], "ANY" if user.require_ssl else "", b"", b"", b"", 0, 0,
             controls.max_connections_per_hour, controls.max_user_connections, user.plugin, user.auth_string,
             "Y" if user.password_expired else "N", utc_datetime(changed_s * 1_000_000) if changed_s else None,
             None if lifetime_days == DEFAULT_LIFETIME else lifetime_days, "Y" if user.locked else "N",
             *privileges[_ROLES_START:], None, None, None, format_user_attributes(controls))
        )  # fmt: skip
    return rows


MYSQL: dict[str, SystemTable] = {
    **empty.MYSQL,
    **innodb.MYSQL,
    **language.MYSQL,
    **grants.MYSQL,
    **time_zones.MYSQL,
    "user": SystemTable(
        columns_of("Host", "User", *(f"{name}_priv" for name in PRIVILEGE_COLUMNS[:_ROLES_START]), "ssl_type",
                   *((name, ColumnType("blob")) for name in ("ssl_cipher", "x509_issuer", "x509_subject")),
                   ("max_questions", bigint()), ("max_updates", bigint()), ("max_connections", bigint()),
                   ("max_user_connections", bigint()), "plugin", ("authentication_string", longtext()),
                   "password_expired", ("password_last_changed", datetime_type()), ("password_lifetime", integer()),
                   "account_locked", *(f"{name}_priv" for name in PRIVILEGE_COLUMNS[_ROLES_START:]),
                   ("Password_reuse_history", integer()), ("Password_reuse_time", integer()),
                   "Password_require_current", ("User_attributes", longtext())),
        _users,
    ),
    "rds_configuration": SystemTable(
        columns_of(("name", text(100)), ("value", text(100)), ("description", text(300))),
        lambda ctx, services: list_settings(services.engine.catalog),
    ),
}  # fmt: skip


def _sessions(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (number, number, f"{user}@{host}", database, command, state, seconds, info)
        for number, user, host, database, command, seconds, state, info in process_rows(ctx, services)
    ]


_SESSION = SystemTable(
    columns_of(("thd_id", bigint()), ("conn_id", bigint()), ("user", text(288)), "db", "command", "state",
               ("time", bigint(False)), ("current_statement", longtext())),
    _sessions,
)  # fmt: skip

SYS: dict[str, SystemTable] = {
    **sys_views.SYS,
    **locks.SYS,
    **digests.SYS,
    "processlist": _SESSION,
    "session": _SESSION,
    "version": SystemTable(
        columns_of("sys_version", "mysql_version"),
        lambda ctx, services: [("2.1.2", str(services.variables.get("version", ctx)))],
    ),
}
