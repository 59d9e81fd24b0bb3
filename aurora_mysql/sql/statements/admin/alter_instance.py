"""ALTER INSTANCE RELOAD TLS."""

from __future__ import annotations

from aurora_mysql.errors import ConfigError, mysql_error, unsupported
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan


def plan_alter_instance(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the words after ALTER INSTANCE. The statement affects only the instance that runs it, writer or reader.

    Raises:
        MySQLError: 1235 for any other action. The plan raises 1227 without CONNECTION_ADMIN, and 3888 if the files
            cannot be used.
    """
    if not cur.accept_word("RELOAD", "TLS"):
        raise unsupported("ALTER INSTANCE other than RELOAD TLS")
    if cur.accept_word("FOR", "CHANNEL") and cur.expect_ident().lower() != "mysql_main":
        raise unsupported("TLS channels other than mysql_main")
    if cur.accept_word("NO", "ROLLBACK"):
        raise unsupported("NO ROLLBACK ON ERROR")
    cur.expect_end()
    services = plan_ctx.services

    async def reload(ctx: SessionContext) -> None:
        catalog = services.engine.catalog
        if not privileges.has_privilege(catalog, privileges.accounts_of(catalog, ctx), "CONNECTION_ADMIN", "", ""):
            raise mysql_error(1227, "CONNECTION_ADMIN")
        if services.certificate is None or services.certificate.context is None:
            raise mysql_error(3888, "TLS is not enabled")
        try:
            await services.certificate.reload()
        except ConfigError as error:
            raise mysql_error(3888, str(error)) from error

    return ActionPlan(reload)
