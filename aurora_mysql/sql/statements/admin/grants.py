"""GRANT and REVOKE of privileges, and SHOW GRANTS. Grants are replicated through the redo log."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection

from aurora_mysql.catalog.accounts import GRANT_OPTION, Grant, is_object_level, parse_routine_level, routine_level
from aurora_mysql.catalog.engine_versions import MYSQL_84, EngineVersion
from aurora_mysql.catalog.model import Catalog, CatalogDelta, View
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.access.grant_rules import (
    SYSTEM_USER,
    PrivilegeList,
    check_grant_option,
    check_system_accounts,
    require_any,
)
from aurora_mysql.sql.access.privileges import (
    ALL,
    COLUMN_PRIVILEGES,
    DEFINER_PRIVILEGES,
    DYNAMIC_PRIVILEGES,
    GLOBAL_PRIVILEGES,
    ROUTINE_PRIVILEGES,
    STATIC_PRIVILEGES,
    Account,
    grantable_privileges,
    granted_roles,
    privileges_at_level,
    privileges_of,
    translate_privileges,
)
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import SystemTables
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.printer import backtick, quote_account
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.routines.rds_schema import find_rds_procedure
from aurora_mysql.sql.statements.admin import roles
from aurora_mysql.sql.statements.admin.accounts import parse_account, parse_account_list, raise_or_warn, schema_plan


def _parse_privileges(cur: TokenCursor) -> PrivilegeList:
    """Parse the privilege list before ON. Any single word may name a dynamic privilege, even an unknown one."""
    names: set[str] = set()
    columns: set[tuple[str, str]] = set()
    option = False
    while True:
        words = [] if (quoted := cur.accept_string()) is None else [quoted.upper()]
        while not cur.at_end and not cur.peek_op(",", "(") and not cur.peek_any("ON", "FROM", "TO"):
            words.append(cur.expect_ident_or_keyword().upper())
        name = ALL if words == ["ALL"] else " ".join(words)
        if name in COLUMN_PRIVILEGES and cur.accept_op("("):
            columns |= {(name, column) for column in cur.parse_list(cur.expect_ident)}
            cur.expect_op(")")
        elif name == "GRANT OPTION":
            option = True
        elif name == "PROXY":
            raise unsupported("PROXY users")
        elif name != ALL and name not in GLOBAL_PRIVILEGES and len(words) != 1:
            raise cur.syntax_error()
        elif name != "USAGE":
            names.add(name)
        if not cur.accept_op(","):
            return PrivilegeList(frozenset(names), frozenset(columns), option)


def _parse_name(cur: TokenCursor, errno: int) -> str:
    """Parse a name in a privilege level. In a grant, an empty name means all objects, and NUL marks a routine."""
    name = cur.expect_ident()
    if not name or "\0" in name:
        raise mysql_error(errno, name)
    return name


def _parse_level(cur: TokenCursor, plan_ctx: PlanContext) -> tuple[str, str]:
    """Parse the privilege level after ON into (database, table or routine), with '' for all."""
    kind = cur.accept_any("TABLE", "FUNCTION", "PROCEDURE")
    following = cur.peek(1)
    database = plan_ctx.database
    if following is not None and following.text == ".":
        database = "" if cur.accept_op("*") else cur.fold(_parse_name(cur, ER.WRONG_DB_NAME))
        cur.expect_op(".")
        if not database and not cur.peek_op("*"):
            raise cur.syntax_error()
    elif not database:
        raise mysql_error(ER.NO_DB_ERROR)
    name = "" if cur.accept_op("*") else _parse_name(cur, ER.WRONG_TABLE_NAME)
    if kind is None or kind == "TABLE":
        return database, cur.fold(name)
    if not name:
        raise mysql_error(ER.ILLEGAL_GRANT_FOR_TABLE)
    return database, routine_level(kind, name)


def _find_misplaced_dynamic(requested: PrivilegeList, database: str) -> list[str]:
    """Return the dynamic privileges, known or not, of a statement that is not about the global level."""
    return sorted(requested.names - {ALL, *STATIC_PRIVILEGES}) if database else []


def _check_level(plan_ctx: PlanContext, requested: PrivilegeList, database: str, table: str) -> None:
    """Check that the static privileges exist at the level."""
    if database.lower() == "information_schema":
        raise mysql_error(ER.DBACCESS_DENIED_ERROR, plan_ctx.ctx.user.user, plan_ctx.ctx.user.host, database)
    if requested.columns and (not table or parse_routine_level(table) is not None):
        raise mysql_error(ER.ILLEGAL_GRANT_FOR_TABLE)
    existing = privileges_at_level(database, table, plan_ctx.catalog.engine_version)
    if requested.names.intersection(STATIC_PRIVILEGES) - existing:
        if table:
            raise mysql_error(ER.ILLEGAL_GRANT_FOR_TABLE)
        raise mysql_error(ER.WRONG_USAGE, "DB GRANT", "GLOBAL PRIVILEGES")


def _check_objects_exist(
    catalog: Catalog, system: SystemTables, requested: PrivilegeList, database: str, table: str
) -> None:
    """Raise 1146, 1305 or 1054 for a missing object. CREATE may be granted on a table that does not exist yet."""
    routine = parse_routine_level(table)
    if routine is not None:
        is_built_in = database == "mysql" and find_rds_procedure(database, *routine) is not None
        if not is_built_in and catalog.routine(database, *routine) is None:
            raise mysql_error(ER.SP_DOES_NOT_EXIST, routine[0], f"{database}.{routine[1]}")
        return
    relation = catalog.views.get((database, table)) or catalog.tables.get((database, table))
    if relation is None:
        if requested.names.isdisjoint(("CREATE", ALL)) and system.find(database, table) is None:
            raise mysql_error(ER.NO_SUCH_TABLE, database, table)
        return
    names = relation.columns if isinstance(relation, View) else [column.name for column in relation.user_columns]
    known = {name.lower() for name in names}
    for _, column in sorted(requested.columns):
        if column.lower() not in known:
            raise mysql_error(ER.BAD_FIELD_ERROR, column, table)


def plan_grant(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if not _comes_before(cur, "ON", "TO"):
        return roles.plan_grant_roles(cur, plan_ctx)
    requested = _parse_privileges(cur)
    cur.expect_word("ON")
    database, table = _parse_level(cur, plan_ctx)
    cur.expect_word("TO")
    accounts = parse_account_list(cur, plan_ctx)
    option = requested.option
    if cur.accept_word("WITH"):
        cur.expect_word("GRANT")
        cur.expect_word("OPTION")
        option = True
    grantor = _parse_grantor(cur, plan_ctx) if cur.accept_word("AS") else None
    cur.expect_end()
    if grantor is not None and database:
        raise mysql_error(ER.UNSUPPORTED_USE_OF_GRANT_AS)
    _check_level(plan_ctx, requested, database, table)
    if misplaced := _find_misplaced_dynamic(requested, database):
        raise mysql_error(ER.ILLEGAL_PRIVILEGE_LEVEL, misplaced[0])
    if requested.names - GLOBAL_PRIVILEGES - {ALL}:
        raise mysql_error(ER.SYNTAX_ERROR)
    added = dataclasses.replace(requested, option=option)

    def delta(ctx: SessionContext, catalog: Catalog) -> CatalogDelta:
        check_grant_option(catalog, ctx, requested, database, table)
        check_system_accounts(catalog, ctx, accounts)
        if grantor is not None:
            _check_grantor(catalog, *grantor)
        if not database and requested.names & {ALL, SYSTEM_USER}:
            roles.check_system_user_grant(catalog, accounts)
        if table:
            _check_objects_exist(catalog, plan_ctx.services.system_tables, requested, database, table)
        grants: dict[tuple[str, str, str, str], Grant | None] = {}
        for user, host in accounts:
            if (user, host) not in catalog.users:
                raise mysql_error(ER.CANT_CREATE_USER_WITH_GRANT)
            grant = merge_grant(catalog, (user, host), (database, table), added)
            if grant is not None:
                grants[user, host, database, table] = grant
        return CatalogDelta(grants=grants)

    return schema_plan(plan_ctx, delta)


def _parse_grantor(cur: TokenCursor, plan_ctx: PlanContext) -> tuple[Account, roles.RoleSelector | None]:
    """Parse ``account [WITH ROLE ...]`` after AS."""
    account = parse_account(cur, plan_ctx)
    if not cur.accept_word("WITH", "ROLE") or cur.accept_word("DEFAULT"):
        return account, None
    return account, roles.parse_role_selector(cur, plan_ctx)


def _check_grantor(catalog: Catalog, account: Account, choice: roles.RoleSelector | None) -> None:
    """Validate an AS clause. It only passes on the account's partial revokes, and no account has any."""
    try:
        roles.check_accounts_exist(catalog, [account])
        if choice is not None:
            choice(account, granted_roles(catalog, account))
    except MySQLError:
        raise mysql_error(ER.UKNOWN_AUTH_ID_OR_ACCESS_DENIED_FOR_GRANT_AS) from None


def merge_grant(catalog: Catalog, account: Account, level: tuple[str, str], added: PrivilegeList) -> Grant | None:
    """Return the account's grant at `level` with `added` merged in, or None if it would be empty."""
    held = catalog.grants.get((*account, *level)) or Grant(*account, *level, frozenset())
    version = catalog.engine_version
    merged = translate_privileges(held.privileges | added.names, version)
    if ALL in merged:
        merged = frozenset({ALL})
    known = {(name, column.lower()) for name, column in held.columns}
    columns = held.columns | {(name, column) for name, column in added.columns if (name, column.lower()) not in known}
    new = privileges_of(Grant(*account, *level, added.names), version) & DYNAMIC_PRIVILEGES
    grantable = grantable_privileges(held, version) | new if added.option else grantable_privileges(held, version)
    # If only dynamic privileges are granted, GRANT OPTION applies only to them.
    option = held.grant_option or (added.option and not (added.names and added.names <= DYNAMIC_PRIVILEGES))
    grant = Grant(*account, *level, merged, option, columns)
    if held.bound:  # what this statement names belongs to the name from now on
        named = [*added.columns, *((name, "") for name in (*added.names, *[GRANT_OPTION] * added.option))]
        grant = dataclasses.replace(grant, bound=(held.bound & grant.parts) - grant.find_parts(named))
    if grantable != grantable_privileges(grant, version):
        grant = dataclasses.replace(grant, grantable=grantable)
    return grant if merged or grant.grant_option or grant.columns else None


def plan_revoke(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    lenient = cur.accept_word("IF", "EXISTS")
    if not _comes_before(cur, "ON", "FROM") and not cur.peek_word("ALL"):
        return roles.plan_revoke_roles(cur, plan_ctx, lenient=lenient)
    requested = _parse_privileges(cur)
    database = table = ""
    if not (ALL in requested.names and requested.option and cur.accept_word("FROM")):
        cur.expect_word("ON")
        database, table = _parse_level(cur, plan_ctx)
        cur.expect_word("FROM")
    accounts = parse_account_list(cur, plan_ctx)
    ignore_unknown = cur.accept_word("IGNORE", "UNKNOWN", "USER")
    cur.expect_end()
    # ALL ON *.* is another spelling of ALL, GRANT OPTION: it removes the grants of every level.
    everything = ALL in requested.names and not database
    if everything:
        require_any(plan_ctx, ("CREATE USER", "", ""), ("UPDATE", "mysql", ""))
    else:
        _check_level(plan_ctx, requested, database, table)
    misplaced = _find_misplaced_dynamic(requested, database)
    unknown = [] if database else sorted(requested.names - GLOBAL_PRIVILEGES - {ALL})
    removed = dataclasses.replace(requested, names=requested.names.difference(misplaced, unknown))

    def delta(ctx: SessionContext, catalog: Catalog) -> CatalogDelta:
        for name in misplaced:
            raise_or_warn(ctx, mysql_error(ER.ILLEGAL_PRIVILEGE_LEVEL, name), lenient=lenient)
        if not everything:
            check_grant_option(catalog, ctx, removed, database, table)
        check_system_accounts(catalog, ctx, accounts)
        grants: dict[tuple[str, str, str, str], Grant | None] = {}
        for account in accounts:
            held = catalog.grants.get((*account, database, table))
            if account not in catalog.users:
                if not ignore_unknown:
                    raise mysql_error(ER.REVOKE_GRANTS) if everything else _no_grant_error(*account, table)
                ctx.warn("Warning", ER.USER_DOES_NOT_EXIST, mysql_error(ER.USER_DOES_NOT_EXIST, *account).message)
            elif everything:
                grants.update({key: None for key in catalog.grants if key[:2] == account})
            else:
                # Every account has a global grant, though an empty one is not stored.
                if database and (held is None or not _list_columns(removed.columns) <= _list_columns(held.columns)):
                    raise_or_warn(ctx, _no_grant_error(*account, table), lenient=lenient)
                if held is not None:
                    grants[(*account, database, table)] = _subtract_privileges(held, removed, catalog.engine_version)
        for name in unknown:
            raise_or_warn(ctx, mysql_error(ER.WARN_DA_PRIVILEGE_NOT_REGISTERED, name), lenient=True)
        return CatalogDelta(grants=grants)

    return schema_plan(plan_ctx, delta)


def _list_columns(pairs: frozenset[tuple[str, str]]) -> set[str]:
    return {column.lower() for _, column in pairs}


def _no_grant_error(user: str, host: str, table: str) -> MySQLError:
    routine = parse_routine_level(table)
    if routine is not None:
        return mysql_error(ER.NONEXISTING_PROC_GRANT, user, host, routine[1])
    if table:
        return mysql_error(ER.NONEXISTING_TABLE_GRANT, user, host, table)
    return mysql_error(ER.NONEXISTING_GRANT, user, host)


def _subtract_privileges(held: Grant, requested: PrivilegeList, version: EngineVersion) -> Grant | None:
    """Return the grant without the revoked privileges. Revoking a table privilege also revokes it on the columns."""
    names = held.privileges
    if ALL in requested.names:
        names = frozenset()
    elif ALL in names and requested.names:
        names = privileges_of(held, version)
    revoked = {(name, column.lower()) for name, column in requested.columns}
    columns = frozenset(
        (name, column)
        for name, column in held.columns
        if (name, column.lower()) not in revoked and name not in requested.names and ALL not in requested.names
    )
    keep = held.grant_option and not requested.option
    if not requested.names.isdisjoint(DEFINER_PRIVILEGES):
        version = max(version, MYSQL_84)  # SET_USER_ID would otherwise keep granting the revoked part of it
    remaining = dataclasses.replace(
        held,
        privileges=translate_privileges(names, version) - translate_privileges(requested.names, version),
        grant_option=keep,
        columns=columns,
        grantable=None if requested.option else held.grantable,
    )
    return dataclasses.replace(remaining, bound=held.bound & remaining.parts) if remaining.parts else None


def _comes_before(cur: TokenCursor, word: str, end: str) -> bool:
    """Return True if the keyword `word` comes before the keyword `end`."""
    for token in cur.tokens[cur.position :]:
        if token.kind == "word" and token.upper in (word, end):
            return token.upper == word
    return False


# -- SHOW GRANTS ----------------------------------------------------------------------------------------------------


def grants_text(
    catalog: Catalog, account: Account, using: Collection[Account], mandatory: frozenset[Account]
) -> list[str]:
    """Return the lines of SHOW GRANTS for `account`, including the privileges of the roles in `using`."""
    grantee = quote_account(*account)
    version = catalog.engine_version
    accounts = {account, *using}
    levels: dict[tuple[str, str], list[Grant]] = {("", ""): []}
    for grant in catalog.grants.values():
        if (grant.user, grant.host) in accounts and not is_object_level(grant.table):
            levels.setdefault((grant.database, grant.table), []).append(grant)
    lines = []
    for level in sorted(levels, key=_order_level):
        grants, where = levels[level], _format_level(*level)
        names = frozenset(name for grant in grants for name in privileges_of(grant, version))
        dynamic = names & DYNAMIC_PRIVILEGES
        grantable = frozenset(name for grant in grants for name in grantable_privileges(grant, version))
        existing = privileges_at_level(*level, version)
        option = any(grant.grant_option for grant in grants)
        # One line can describe all global privileges only if they agree about GRANT OPTION.
        is_all = names >= existing and grantable == (dynamic if option else frozenset())
        if is_all and names != ROUTINE_PRIVILEGES and (level[0] or any(ALL in grant.privileges for grant in grants)):
            listed = [(ALL, option)]
        else:
            columns = frozenset(pair for grant in grants for pair in grant.columns)
            listed = [(_format_privileges(names, columns), option)]
            listed += [(",".join(sorted(dynamic - grantable)), False), (",".join(sorted(grantable)), True)]
        for text, with_option in listed:
            if text:
                lines.append(f"GRANT {text} ON {where} TO {grantee}{' WITH GRANT OPTION' * with_option}")
    return lines + _role_lines(catalog, account, mandatory, grantee)


def format_bound_grant(grant: Grant) -> str:
    """Return the GRANT of the parts that belong to a table and its columns, and not to their names."""
    names = frozenset(name for name, column in grant.bound if not column)
    privileges = _format_privileges(names - {GRANT_OPTION}, frozenset(part for part in grant.bound if part[1]))
    level, grantee = _format_level(grant.database, grant.table), quote_account(grant.user, grant.host)
    return f"GRANT {privileges} ON {level} TO {grantee}{' WITH GRANT OPTION' * (GRANT_OPTION in names)}"


def _order_level(level: tuple[str, str]) -> tuple[bool, str, tuple[str, str]]:
    """Return the sort key for MySQL's order: global, databases, tables, procedures, functions."""
    routine = parse_routine_level(level[1])
    return bool(level[1]), "" if routine is None else "1" if routine[0] == "PROCEDURE" else "2", level


def _format_level(database: str, table: str) -> str:
    routine = parse_routine_level(table)
    if routine is not None:
        return f"{routine[0]} {backtick(database)}.{backtick(routine[1])}"
    return f"{backtick(database) if database else '*'}.{backtick(table) if table else '*'}"


def _format_privileges(names: frozenset[str], columns: frozenset[tuple[str, str]]) -> str:
    parts = []
    for name in STATIC_PRIVILEGES:
        if name in names:
            parts.append(name)
        column_names = sorted(column for privilege, column in columns if privilege == name)
        if column_names:
            parts.append(f"{name} ({', '.join(map(backtick, column_names))})")
    return ", ".join(parts) or "USAGE"


def _role_lines(catalog: Catalog, account: Account, mandatory: frozenset[Account], who: str) -> list[str]:
    user = catalog.users.get(account)
    held = user.roles if user is not None else ()
    regular = {(name, host) for name, host, _ in held} | (mandatory - {account})
    admin = {(name, host) for name, host, is_admin in held if is_admin}
    lines = []
    for group, tail in ((regular - admin, ""), (admin, " WITH ADMIN OPTION")):
        if group:
            lines.append(f"GRANT {','.join(quote_account(*role) for role in sorted(group))} TO {who}{tail}")
    return lines
