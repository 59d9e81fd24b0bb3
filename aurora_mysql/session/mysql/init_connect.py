"""Run the statements of the variable init_connect at the end of a login."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator

from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.result import EncodedResult, LocalInfile, Result, ResultSet
from aurora_mysql.util.closing_stream import close

log = logging.getLogger(__name__)


async def run_init_connect(client: Client) -> None:
    """Run the statements with the session's privileges, and discard their results. Raises 1184 if one fails.

    Administrators are exempt, so that they can correct the variable. So is a client that must change its password.
    """
    services, ctx = client.server.services, client.ctx
    sql = services.logins.init_sql
    if not sql or client.password_expired:
        return
    catalog = services.engine.catalog
    if has_privilege(catalog, accounts_of(catalog, ctx), "CONNECTION_ADMIN", "", ""):
        return
    await ensure_task()
    ctx.activity.command, ctx.activity.state, ctx.activity.info = "Query", "Execution of init_command", sql
    multi_statements, ctx.client.multi_statements = ctx.client.multi_statements, True
    services.statements.begin(ctx, "Query", sql)
    results = client.executor.execute(ctx, sql)
    try:
        async for result in results:
            await _discard(result)
    except MySQLError as error:
        log.warning("connection %d: init_connect failed with error %d", ctx.connection_id, error.errno)
        if ctx.statement.running is not None:
            ctx.statement.running.errno = error.errno
        who = (ctx.connection_id, ctx.database or "unconnected", ctx.client.login_user, ctx.client.login_host)
        raise mysql_error(ER.NEW_ABORTING_CONNECTION, *who, "init_connect command failed") from error
    finally:
        await close(results)
        services.statements.end(ctx)
        ctx.client.multi_statements = multi_statements
    ctx.warnings.clear()


async def _discard(result: Result) -> None:
    if isinstance(result, LocalInfile):
        await result.abandon()
        raise mysql_error(ER.CLIENT_LOCAL_FILES_DISABLED)
    if isinstance(result, ResultSet | EncodedResult) and isinstance(result.rows, AsyncIterator):
        try:
            async for _ in result.rows:
                pass
        finally:
            await close(result.rows)
