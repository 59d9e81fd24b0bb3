"""COM_CHANGE_USER: a new login on the same socket."""

from __future__ import annotations

import logging

from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.prepared_statements import PreparedStatements
from aurora_mysql.session.mysql.protocol.client_packets import parse_change_user
from aurora_mysql.session.mysql.protocol.session_tracking import SessionTracker
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.session.mysql.session_setup import (
    check_account_limits,
    check_password_age,
    display_host,
    new_context,
    report_failed_login,
)
from aurora_mysql.sql.context.session import SessionContext

log = logging.getLogger(__name__)


async def change_user(responses: ResponseWriter, statements: PreparedStatements, payload: bytes) -> None:
    """Authenticate again and replace the session. A failed login closes the connection.

    Raises:
        ConnectionError: the client disconnected.
    """
    client = responses.client
    connection = client.connection
    server = connection.server
    host = display_host(connection.peer_host)
    request = None
    try:
        request = parse_change_user(payload, client.capabilities, client.collation_id)
        request.capabilities = client.capabilities
        request.collation_id = server.services.logins.choose_collation_id(request.collation_id)
        user = await server.authenticator.login(
            connection, request, connection.scramble, connection.peer_host, host, new_exchange=True
        )
        expired = check_password_age(connection, user, request)
        check_account_limits(connection, user)
        statements.clear()
        ctx = new_context(connection, user, request)
        ctx.client.multi_statements = client.ctx.client.multi_statements
        await _replace_session(client, ctx)
        client.password_expired = expired
        client.collation_id = request.collation_id
        if request.database:
            await server.executor.change_database(ctx, request.database)
        client.apply_limits()
    except ConnectionError as exc:
        report_failed_login(connection, request, exc)
        raise
    except MySQLError as exc:
        report_failed_login(connection, request, exc)
        server.services.status["Aurora_login_failures"] += 1
        log.info("connection %d from %s refused: %s", connection.connection_id, connection.peer_host, exc)
        connection.close(exc)
        return
    server.services.connection_events.report_login(ctx)
    if client.tracker is not None:
        client.tracker = SessionTracker(ctx, client.tracker.list_statements)
    responses.send_ok()


async def _replace_session(client: Client, ctx: SessionContext) -> None:
    """End the old session, and give its connection id to `ctx`."""
    old = client.ctx
    await client.executor.close_session(old)
    client.server.services.connection_events.report_disconnect(old)
    ctx.killed = ctx.kill_query = old.killed
    client.ctx = ctx
    processes = client.server.services.processes
    processes.remove(ctx.connection_id)
    processes.add(ctx)
    processes.total_connections -= 1  # it is the same connection
    ctx.on_kill.append(client.connection.handle_kill)
