"""Starts, resets and ends the state of a client's session."""

from __future__ import annotations

from aurora_mysql.catalog.account_controls import read_controls
from aurora_mysql.sql.access.server_modes import check_online
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.admin.roles import activate_default_roles
from aurora_mysql.sql.statements.transactions import table_locks, xa


def begin_session(services: InstanceServices, ctx: SessionContext) -> None:
    """Give a client's new session its variables and roles. Raises 3032 in offline mode."""
    _apply_defaults(services, ctx)
    check_online(services, ctx)


def _apply_defaults(services: InstanceServices, ctx: SessionContext) -> None:
    services.variables.begin_session(ctx)
    if limit := read_controls(ctx.user).max_user_connections:
        ctx.set_variables({"max_user_connections": limit})
    activate_default_roles(ctx, services)


async def close_session(services: InstanceServices, ctx: SessionContext) -> None:
    try:
        await xa.leave(services.engine, ctx)
    finally:
        table_locks.end_session(services.engine, ctx)
        ctx.temporary.clear()
        # These refer back to the session. Break the cycles so that it is freed immediately.
        ctx.diagnostics = ctx.lock_owner = None
        ctx.on_kill.clear()


async def reset_session(services: InstanceServices, ctx: SessionContext) -> None:
    await xa.leave(services.engine, ctx)
    table_locks.end_session(services.engine, ctx)
    ctx.temporary.clear()
    ctx.replace_variables({})
    ctx.user_variables.clear()
    ctx.prepared_sql.clear()
    ctx.warnings.clear()
    ctx.autocommit = True
    _apply_defaults(services, ctx)
    ctx.last_insert_id = ctx.found_rows = 0
    ctx.next_isolation = ctx.next_read_only = None
