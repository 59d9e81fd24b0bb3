"""The state machine of a session's XA transaction. While `ctx.xa` is set, so is `ctx.transaction`."""

from __future__ import annotations

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.xa.branch import Branch, XaState, Xid
from aurora_mysql.engine.xa.registry import XA_TABLES
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variable_rules import is_in_transaction
from aurora_mysql.sql.statements.transactions import statements


def _state_error(ctx: SessionContext) -> MySQLError:
    return mysql_error(ER.XAER_RMFAIL, XaState.NON_EXISTING if ctx.xa is None else ctx.xa.state)


def _get_branch(ctx: SessionContext, xid: Xid, state: XaState) -> Branch:
    """Return the session's branch. Raises 1399 if it is not in `state`, or 1397 if it has another XID."""
    if ctx.xa is None or ctx.xa.state is not state:
        raise _state_error(ctx)
    if ctx.xa.xid != xid:
        raise mysql_error(ER.XAER_NOTA)
    return ctx.xa


def _detaches(services: InstanceServices, ctx: SessionContext) -> bool:
    return bool(services.variables.session_value("xa_detach_on_prepare", ctx))


async def start(services: InstanceServices, ctx: SessionContext, xid: Xid) -> None:
    """Run XA START. Raises 1399, 1400 inside another transaction, 1440, or 1836 on a reader."""
    if ctx.xa is not None:
        raise _state_error(ctx)
    if is_in_transaction(ctx) or ctx.table_locks:
        raise mysql_error(ER.XAER_OUTSIDE)
    engine = services.engine
    if not engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    await statements.rollback(ctx)  # it began implicitly, and is empty
    for key, define in XA_TABLES.items():
        await engine.schema.create_internal_table(ctx, key, define)
    engine.xa.attach(xid)
    statements.begin(services, ctx)
    assert ctx.transaction is not None
    ctx.transaction.refuses_temporary_tables = _detaches(services, ctx)
    ctx.xa = Branch(xid)


def resume(ctx: SessionContext, xid: Xid) -> None:
    """Run XA START ... RESUME, which undoes XA END. Raises 1397 or 1398."""
    if ctx.xa is None or ctx.xa.state is not XaState.IDLE:
        raise mysql_error(ER.XAER_INVAL)
    _get_branch(ctx, xid, XaState.IDLE).state = XaState.ACTIVE


def end(ctx: SessionContext, xid: Xid) -> None:
    """Run XA END. Raises 1397, 1399, or the reason for which the server has rolled the transaction back."""
    if ctx.xa is not None and ctx.xa.xid == xid:
        statements.check_not_rolled_back(ctx.xa)
    _get_branch(ctx, xid, XaState.ACTIVE).state = XaState.IDLE


async def prepare(services: InstanceServices, ctx: SessionContext, xid: Xid) -> None:
    """Run XA PREPARE. Raises 1397, 1399, or an error of `XaRegistry.prepare`, which ends the session's transaction."""
    engine, branch = services.engine, _get_branch(ctx, xid, XaState.IDLE)
    for key, define in XA_TABLES.items():
        await engine.schema.create_internal_table(ctx, key, define)
    transaction, ctx.transaction = ctx.transaction, None
    assert transaction is not None
    try:
        branch.temporary_changes = await engine.xa.prepare(ctx, transaction, xid)
    except BaseException:
        await leave(engine, ctx)
        raise
    if _detaches(services, ctx):
        await leave(engine, ctx)
    else:
        branch.state = XaState.PREPARED
        ctx.transaction = engine.begin(ctx, read_only=True)


async def commit(engine: Engine, ctx: SessionContext, xid: Xid, *, one_phase: bool) -> None:
    """Run XA COMMIT. Raises 1397, 1399, or an error of the commit."""
    branch = ctx.xa
    if branch is None or branch.xid != xid:
        await _end_detached(engine, ctx, xid, commits=True)
    elif branch.rollback_errno:
        await leave(engine, ctx)
        raise mysql_error(branch.rollback_errno)
    elif branch.state is XaState.IDLE and one_phase:
        ctx.xa = None
        try:
            await statements.commit(ctx)
        finally:
            engine.xa.detach(xid)
    elif branch.state is XaState.PREPARED and not one_phase:
        await _end_attached(engine, ctx, xid, commits=True)
        await ctx.temporary.apply(branch.temporary_changes)
    else:
        raise _state_error(ctx)


async def rollback(engine: Engine, ctx: SessionContext, xid: Xid) -> None:
    """Run XA ROLLBACK. Raises 1397, 1399, or an error of the commit that forgets a prepared transaction."""
    branch = ctx.xa
    if branch is None or branch.xid != xid:
        await _end_detached(engine, ctx, xid, commits=False)
    elif branch.state is XaState.ACTIVE:
        raise _state_error(ctx)
    elif branch.state is XaState.PREPARED:
        await _end_attached(engine, ctx, xid, commits=False)
    else:
        await leave(engine, ctx)


async def _end_attached(engine: Engine, ctx: SessionContext, xid: Xid, *, commits: bool) -> None:
    """End the session's prepared transaction. After an error, any session may try again."""
    try:
        await engine.xa.end(ctx, xid, commit=commits)
    finally:
        await leave(engine, ctx)


async def _end_detached(engine: Engine, ctx: SessionContext, xid: Xid, *, commits: bool) -> None:
    if is_in_transaction(ctx):
        raise _state_error(ctx)
    if engine.xa.is_attached(xid):
        raise mysql_error(ER.XAER_NOTA)
    await engine.xa.end(ctx, xid, commit=commits)


async def leave(engine: Engine, ctx: SessionContext) -> None:
    """Roll back the session's transaction of any kind. A prepared one is only detached from the session."""
    branch, ctx.xa = ctx.xa, None
    if branch is not None:
        engine.xa.detach(branch.xid)
    await statements.rollback(ctx)
