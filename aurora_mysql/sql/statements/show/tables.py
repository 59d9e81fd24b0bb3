"""Plan SHOW TABLES, TABLE STATUS, COLUMNS, INDEX and SHOW CREATE."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.model import Column, Table, View
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import Account, name_client
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bare_calls import strip_view_mark
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.parse.mode_rewrite import quote_for_mode
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.statements.admin.accounts import parse_account
from aurora_mysql.sql.statements.show.accounts import format_account_options
from aurora_mysql.sql.statements.show.create_statements import (
    column_key,
    create_table_text,
    create_view_text,
    default_text,
    extra_text,
)
from aurora_mysql.sql.statements.show.information_schema.objects import (
    ALL_PRIVILEGES,
    build_table_status,
    statistics_rows,
)
from aurora_mysql.sql.statements.show.plan import ShowPlan
from aurora_mysql.sql.statements.show.programs import plan_show_create_program
from aurora_mysql.sql.statements.show.scan import SYSTEM_DATABASES, Scan, group_tables
from aurora_mysql.sql.statements.show.system_table_builders import (
    BIGINT,
    DATETIME,
    INT,
    LONGTEXT,
    UBIGINT,
    Heading,
    text,
)
from aurora_mysql.sql.statements.show.table_sizes import refresh_cardinalities
from aurora_mysql.sql.statements.show.view_text import view_columns, view_text
from aurora_mysql.util.memoize import attribute_cache


def parse_from_clause(cur: TokenCursor) -> str:
    """Parse an optional ``FROM|IN name``. Return '' if it is absent."""
    return cur.expect_database() if cur.accept_any("FROM", "IN") else ""


def append_pattern(heading: str, cur: TokenCursor) -> str:
    """Return the heading of a list of names, which includes the pattern if a LIKE clause is next."""
    pattern = cur.peek(1)
    return f"{heading} ({pattern.value})" if cur.peek_word("LIKE") and pattern is not None else heading


def parse_listed_database(cur: TokenCursor, plan_ctx: PlanContext) -> str:
    """Parse an optional FROM clause, and return the database whose objects are listed."""
    visibility = Visibility(plan_ctx.catalog, plan_ctx.ctx)
    return resolve_database(plan_ctx, parse_from_clause(cur), visibility.can_list_tables)


def resolve_database(plan_ctx: PlanContext, name: str, is_allowed: Callable[[str], bool]) -> str:
    """Return the database that a statement names, or the current database.

    Raises:
        MySQLError: 1046; 1044 if `is_allowed` rejects the name, whether or not the database exists; 1049.
    """
    requested = name or plan_ctx.database
    if not requested:
        raise mysql_error(ER.NO_DB_ERROR)
    database = requested.lower() if requested.lower() in SYSTEM_DATABASES else requested
    if not is_allowed(database):
        raise mysql_error(ER.DBACCESS_DENIED_ERROR, plan_ctx.ctx.user.user, plan_ctx.ctx.user.host, database)
    if database not in plan_ctx.catalog.databases and database not in SYSTEM_DATABASES:
        raise mysql_error(ER.BAD_DB_ERROR, requested)
    return database


#: Clients that dump or check every table. They are not shown the tables of `mysql` and `sys`, which a dump could not
#: restore.
_DUMP_AND_CHECK_CLIENTS = frozenset(("mysqldump", "mariadb-dump", "mysqlpump", "mysqlcheck", "mariadb-check"))


def _list_tables(scan: Scan, database: str, may_list: Callable[[str], bool]) -> list[tuple[str, str]]:
    if database == "information_schema":
        return [(n, "SYSTEM VIEW") for n in scan.services.system_tables.list_names(database)]
    hidden = database in ("mysql", "sys") and scan.ctx.client.program_name in _DUMP_AND_CHECK_CLIENTS
    names = [] if hidden else [(n, "BASE TABLE") for n in scan.services.system_tables.list_names(database)]
    names += [(one.name, "BASE TABLE") for one in group_tables(scan.catalog).get(database, ()) if may_list(one.name)]
    names += [(v, "VIEW") for d, v in scan.catalog.views if d == database]
    return sorted((name, kind) for name, kind in names if scan.includes_table(database, name))


def plan_show_tables(cur: TokenCursor, plan_ctx: PlanContext, *, full: bool) -> Plan:
    database = parse_listed_database(cur, plan_ctx)
    column_name = append_pattern(f"Tables_in_{database}", cur)
    columns: list[Heading] = [column_name, "Table_type"] if full else [column_name]

    def rows(scan: Scan) -> list[Row]:
        return [row if full else row[:1] for row in _list_tables(scan, database, plan.may_list)]

    plan = ShowPlan(plan_ctx.services, columns, rows)
    # The tables of information_schema can be named in any case.
    return plan.parse_filter(cur, is_binary=database != "information_schema")


def plan_table_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    database = parse_listed_database(cur, plan_ctx)

    def rows(scan: Scan) -> list[Row]:
        result: list[Row] = []
        for name, kind in _list_tables(scan, database, plan.may_list):
            table = scan.catalog.table(database, name)
            if table is None:
                result.append((name, *[None] * 16, "VIEW" if kind == "VIEW" else ""))
            else:
                result.append((name, *build_table_status(table, scan.services)))
        return result

    columns: list[Heading] = [
        "Name", "Engine", ("Version", INT), "Row_format", ("Rows", UBIGINT),
        ("Avg_row_length", UBIGINT), ("Data_length", UBIGINT), ("Max_data_length", UBIGINT),
        ("Index_length", UBIGINT), ("Data_free", UBIGINT), ("Auto_increment", UBIGINT),
        ("Create_time", DATETIME), ("Update_time", DATETIME), ("Check_time", DATETIME),
        "Collation", ("Checksum", BIGINT), ("Create_options", text(256)), ("Comment", text(2048)),
    ]  # fmt: skip
    plan = ShowPlan(plan_ctx.services, columns, rows)
    return plan.parse_filter(cur, is_binary=database != "information_schema")


def resolve_table(
    plan_ctx: PlanContext, name: tuple[str, str], *, show_create: str = ""
) -> Table | View | list[Column]:
    """Return the named table or view, or the columns of a system table, if the user may describe it.

    `show_create` (TABLE or VIEW) requires the privileges for the complete definition.

    Raises:
        MySQLError: 1046; 1142 without the privilege, whether or not the object exists; 1049, 1146.
    """
    temporary = plan_ctx.ctx.temporary.tables.get((name[0] or plan_ctx.database, name[1]))
    if temporary is not None and show_create != "VIEW":
        return temporary
    catalog = plan_ctx.engine.catalog
    database = name[0] or plan_ctx.database
    if not database:
        raise mysql_error(ER.NO_DB_ERROR)
    database = database.lower() if database.lower() in SYSTEM_DATABASES else database
    visibility = Visibility(catalog, plan_ctx.ctx)
    resolved = catalog.table(database, name[1]) or catalog.views.get((database, name[1]))
    if show_create and (show_create == "VIEW" or isinstance(resolved, View)):
        required = ("SELECT",) * (show_create == "VIEW") + ("SHOW VIEW",) * isinstance(resolved, View)
        denied = next((need for need in required if need not in visibility.privileges_on(database, name[1])), "")
    elif show_create:
        denied = "" if visibility.can_show_create(database, name[1]) else "SHOW"
    else:
        denied = "" if visibility.can_describe(database, name[1]) else "SELECT"
    if denied:
        raise mysql_error(ER.TABLEACCESS_DENIED_ERROR, denied, *name_client(plan_ctx.ctx), name[1])
    relation = plan_ctx.services.system_tables.find(database, name[1])
    if relation is not None:
        return [Column(n, t) for n, t in relation.list_columns(catalog)]
    if resolved is None:
        if database not in catalog.databases and database not in SYSTEM_DATABASES:
            raise mysql_error(ER.BAD_DB_ERROR, database)
        raise mysql_error(ER.NO_SUCH_TABLE, database, name[1])
    return resolved


def _is_temporary(plan_ctx: PlanContext, resolved: Table | View | list[Column]) -> bool:
    """Return True if `resolved` is one of the session's temporary tables."""
    return any(resolved is table for table in plan_ctx.ctx.temporary.tables.values())


def parse_target(cur: TokenCursor) -> tuple[str, str]:
    cur.expect_any("FROM", "IN")
    database, name = cur.expect_name()
    return parse_from_clause(cur) or database, name


_FULL_COLUMNS: tuple[Heading, ...] = (
    "Field", ("Type", LONGTEXT), "Collation", ("Null", text(3)), ("Key", text(3)), ("Default", LONGTEXT), "Extra",
    "Privileges", ("Comment", text(1024)),
)  # fmt: skip


def columns_plan(plan_ctx: PlanContext, name: tuple[str, str], *, full: bool) -> ShowPlan:
    """Plan DESCRIBE or SHOW [FULL] COLUMNS for `name`."""
    resolved = resolve_table(plan_ctx, name)
    is_temporary = _is_temporary(plan_ctx, resolved)

    def select(values: tuple[Any, ...]) -> tuple[Any, ...]:
        field, kind, _collation, null, key, default, extra, _privileges, _comment = values
        return values if full else (field, kind, null, key, default, extra)

    def rows(scan: Scan) -> list[Row]:
        columns: Sequence[Column]
        if not isinstance(resolved, View):
            columns = resolved.user_columns if isinstance(resolved, Table) else resolved
        elif not (columns := view_columns(resolved, scan.ctx, scan.services)):
            raise mysql_error(ER.VIEW_INVALID, resolved.database, resolved.name)
        privileges_on = None
        if isinstance(resolved, Table | View) and not is_temporary:
            privileges_on = scan.visibility.column_privileges(resolved.database, resolved.name)
        result: list[Row] = []
        for c in columns:
            privileges = ALL_PRIVILEGES if privileges_on is None else privileges_on(c.name)
            if privileges:
                key = column_key(resolved, c) if isinstance(resolved, Table) else ""
                definition = c.name, type_text(c.type), c.type.collation, "YES" if c.nullable else "NO", key
                result.append(select((*definition, default_text(c), extra_text(c), privileges, c.comment)))
        return result

    return ShowPlan(plan_ctx.services, select(_FULL_COLUMNS), rows)


def plan_index(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    resolved = resolve_table(plan_ctx, parse_target(cur))
    is_temporary = _is_temporary(plan_ctx, resolved)

    def rows(scan: Scan) -> list[Row]:
        if not isinstance(resolved, Table):
            return []
        may_see_column = scan.visibility.index_column_filter(resolved.database, resolved.name)
        parts = statistics_rows(resolved, scan.services, lambda name: is_temporary or may_see_column(name))
        return [(resolved.name, *part) for part in parts]

    columns: list[Heading] = [
        "Table", ("Non_unique", INT), "Key_name", ("Seq_in_index", UBIGINT), "Column_name", "Collation",
        ("Cardinality", BIGINT), ("Sub_part", BIGINT), "Packed", "Null", "Index_type", "Comment",
        ("Index_comment", text(1024)), "Visible", ("Expression", LONGTEXT),
    ]  # fmt: skip
    plan = ShowPlan(plan_ctx.services, columns, rows)
    if isinstance(resolved, Table):
        plan.refresh = lambda ctx, services: refresh_cardinalities(ctx, services, [resolved])
    return plan.parse_filter(cur)


def is_mariadb_dump(ctx: SessionContext) -> bool:
    """Return True if the client is MariaDB's dump program, whose output may be loaded into MariaDB."""
    return ctx.client.client_library == "libmariadb" and ctx.client.program_name in ("mysqldump", "mariadb-dump")


def _quote_for_session(ddl: str, ctx: SessionContext) -> str:
    return quote_for_mode(ddl, ctx.settings.sql_mode, quotes_all=ctx.variables.get("sql_quote_show_create", True))


@attribute_cache
def _get_create_texts(table: Table) -> dict[Hashable, str]:
    """Return a cache for the last result of SHOW CREATE TABLE, by all that it depends on besides the table."""
    return {}


def _show_create_table(name: tuple[str, str], scan: Scan) -> list[Row]:
    """Return the row of SHOW CREATE TABLE. Sessions share the plan, so this resolves the name and checks privileges."""
    table = resolve_table(make_runtime_context(scan.services, scan.ctx), name, show_create="TABLE")
    if not isinstance(table, Table):
        raise StalePlanError
    counter = scan.services.engine.auto_increment.peek(table)
    is_verbose = scan.ctx.get_variable("show_create_table_verbosity")
    for_mariadb = is_mariadb_dump(scan.ctx)
    key = counter, is_verbose, for_mariadb, scan.ctx.settings.tzinfo, scan.ctx.settings.sql_mode
    texts = _get_create_texts(table)
    if key not in texts:
        texts.clear()
        texts[key] = create_table_text(
            replace(table, options={"ROW_FORMAT": "DYNAMIC", **table.options}) if is_verbose else table,
            scan.ctx.settings.tzinfo,
            auto_increment=counter,
            for_mariadb=for_mariadb,
            is_ansi=SqlMode.ANSI in scan.ctx.settings.sql_mode,
        )
    return [(table.name, _quote_for_session(texts[key], scan.ctx))]


def plan_show_create(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW CREATE, with the cursor after those keywords."""
    kind = cur.expect_any("DATABASE", "SCHEMA", "USER", "TABLE", "VIEW", "PROCEDURE", "FUNCTION", "TRIGGER", "EVENT")
    if kind in ("DATABASE", "SCHEMA"):
        return _show_create_database(cur, plan_ctx)
    if kind == "USER":
        return _show_create_user(cur, plan_ctx)
    if kind not in ("TABLE", "VIEW"):
        return plan_show_create_program(kind, cur, plan_ctx)
    target = cur.expect_name()
    cur.expect_end()
    resolved = resolve_table(plan_ctx, target, show_create=kind)
    if isinstance(resolved, View):
        view_headings = ("View", ("Create View", text(1024)), "character_set_client", "collation_connection")
        return ShowPlan(plan_ctx.services, view_headings, partial(_show_create_view, resolved))
    columns = ("Table", ("Create Table", text(1024)))
    if isinstance(resolved, Table):
        if kind == "VIEW":
            raise mysql_error(ER.WRONG_OBJECT, resolved.database, resolved.name, "VIEW")
        is_shared = not resolved.temporary
        return ShowPlan(plan_ctx.services, columns, partial(_show_create_table, target), cacheable=is_shared)
    lines = ",\n".join(f"  {backtick(c.name)} {type_text(c.type)}" for c in resolved)
    # Clients expect a regular table in `mysql` and a temporary table in information_schema.
    system = (target[0] or plan_ctx.database).lower() == "mysql"
    kind, named = ("TABLE", target[1]) if system else ("TEMPORARY TABLE", target[1].upper())
    ddl = f"CREATE {kind} {backtick(named)} (\n{lines}\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb3"
    return ShowPlan(plan_ctx.services, columns, lambda scan: [(named, ddl)])


def _show_create_view(view: View, scan: Scan) -> list[Row]:
    ctx = scan.ctx
    if is_mariadb_dump(ctx):  # It gets the original text, because a view imported from MariaDB must load there again.
        definition, named = strip_view_mark(view.definition), False
    else:
        definition, named = view_text(view, ctx, scan.services, qualified=False)
    is_elsewhere, is_ansi = view.database != ctx.database, SqlMode.ANSI in ctx.settings.sql_mode
    ddl = create_view_text(view, definition, with_columns=not named, with_database=is_elsewhere, is_ansi=is_ansi)
    return [(view.name, _quote_for_session(ddl, ctx), view.charset, view.collation)]


def _show_create_database(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    guard = " /*!32312 IF NOT EXISTS*/" if cur.accept_word("IF", "NOT", "EXISTS") else ""
    name = resolve_database(plan_ctx, cur.expect_database(), Visibility(plan_ctx.catalog, plan_ctx.ctx).can_use)
    cur.expect_end()
    database = plan_ctx.catalog.databases.get(name)
    charset = database.charset if database is not None else "utf8mb4"
    collation = database.collation if database is not None else "utf8mb4_0900_ai_ci"
    is_implied = charset != "utf8mb4" and collation.endswith("_ci") and collation == CHARSETS[charset].default_collation
    ddl = (
        f"CREATE DATABASE{guard} {backtick(name)} /*!40100 DEFAULT CHARACTER SET {charset}"
        f"{'' if is_implied else f' COLLATE {collation}'} */ /*!80016 DEFAULT ENCRYPTION='N' */"
    )
    columns = ("Database", ("Create Database", text(1024)))
    return ShowPlan(plan_ctx.services, columns, lambda scan: [(name, _quote_for_session(ddl, scan.ctx))])


def _show_create_user(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    account = parse_account(cur, plan_ctx)
    cur.expect_end()
    check_can_see_account(plan_ctx, account)
    user = plan_ctx.catalog.users.get(account)
    if user is None:
        raise mysql_error(ER.CANNOT_USER, "SHOW CREATE USER", f"'{account[0]}'@'{account[1]}'")
    secret = user.auth_string.replace("'", "''")
    ddl = (
        f"CREATE USER {backtick(user.user)}@{backtick(user.host)} IDENTIFIED WITH '{user.plugin}'"
        f"{f' AS {chr(39)}{secret}{chr(39)}' if secret else ''} {format_account_options(user)}"
    )
    columns = [(f"CREATE USER for {user.user}@{user.host}", text(1024))]
    return ShowPlan(plan_ctx.services, columns, lambda scan: [(ddl,)])


def check_can_see_account(plan_ctx: PlanContext, account: Account) -> None:
    """Raise 1044 for another account than the session's, unless the session may see all accounts."""
    own = plan_ctx.ctx.user.user, plan_ctx.ctx.user.host
    if account != own and not Visibility(plan_ctx.catalog, plan_ctx.ctx).can_see_accounts():
        raise mysql_error(ER.DBACCESS_DENIED_ERROR, *own, "mysql")
