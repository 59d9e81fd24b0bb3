"""Parsing and planning that the statements on users, roles and grants share."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.access.privileges import Account
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan


def parse_account(cur: TokenCursor, plan_ctx: PlanContext) -> Account:
    """Parse ``'user'[@'host']``, CURRENT_USER or USER()."""
    following = cur.peek(1)
    called = following is not None and following.text == "("
    if cur.accept_word("CURRENT_USER") or (called and cur.accept_word("USER")):
        if cur.accept_op("("):
            cur.expect_op(")")
        return plan_ctx.ctx.user.user, plan_ctx.ctx.user.host
    string = cur.accept_string()
    name = string if string is not None else cur.expect_ident()
    token = cur.peek()
    if token is not None and token.kind == "uservar":
        cur.next()
        if token.value:
            return name, str(token.value).lower()
    elif not cur.accept_op("@"):
        return name, "%"
    host = cur.accept_string()
    return name, (host if host is not None else cur.expect_ident()).lower()


def parse_account_list(cur: TokenCursor, plan_ctx: PlanContext) -> list[Account]:
    return cur.parse_list(lambda: parse_account(cur, plan_ctx))


def build_drop_delta(catalog: Catalog, dropped: set[Account]) -> CatalogDelta | None:
    """Return the delta that drops these accounts and their grants, and revokes them as roles of other accounts."""
    if not dropped:
        return None
    users: dict[Account, User | None] = dict.fromkeys(dropped)
    for name, user in catalog.users.items():
        if name not in dropped and any(role[:2] in dropped for role in (*user.roles, *user.default_roles)):
            users[name] = remove_roles(user, dropped)
    grants: dict[tuple[str, str, str, str], Grant | None] = {k: None for k in catalog.grants if k[:2] in dropped}
    return CatalogDelta(users=users, grants=grants)


def remove_roles(user: User, removed: Collection[Account]) -> User:
    roles = tuple(role for role in user.roles if role[:2] not in removed)
    defaults = tuple(role for role in user.default_roles if role not in removed)
    return dataclasses.replace(user, roles=roles, default_roles=defaults)


def skip_accounts(ctx: SessionContext, operation: str, names: list[Account], errno: int, *, lenient: bool) -> None:
    """Raise 1396 for the accounts that `operation` cannot act on. With IF [NOT] EXISTS, add note `errno` for each."""
    if names and not lenient:
        raise mysql_error(ER.CANNOT_USER, operation, accounts_text(names))
    for name in names:
        ctx.warn("Note", errno, mysql_error(errno, *name).message)


def raise_or_warn(ctx: SessionContext, error: MySQLError, *, lenient: bool) -> None:
    """Raise `error`, or report it as a warning if the statement has IF EXISTS."""
    if not lenient:
        raise error
    ctx.warn("Warning", error.errno, error.message)


def accounts_text(names: list[Account]) -> str:
    return ",".join(f"'{user}'@'{host}'" for user, host in names)


def schema_plan(plan_ctx: PlanContext, delta: Callable[[SessionContext, Catalog], CatalogDelta | None]) -> Plan:
    engine = plan_ctx.engine
    variables = plan_ctx.services.variables

    async def run(ctx: SessionContext) -> None:
        if variables.get("transaction_read_only", ctx):
            raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)
        async with engine.schema.with_table_exclusive(ctx, ()):
            if (change := delta(ctx, engine.catalog_of(ctx))) is not None and ctx.draft is not None:
                await ctx.draft.add(change, text=ctx.ddl.text)
            elif change is not None:
                await engine.schema.commit(ctx, change, ())

    return ActionPlan(run, schema=True)


def accept_exists(cur: TokenCursor, negation: str) -> bool:
    if not cur.accept_word("IF"):
        return False
    if negation:
        cur.expect_word(negation)
    cur.expect_word("EXISTS")
    return True
