"""GET_LOCK and related functions: named locks that belong to a session rather than a transaction."""

from __future__ import annotations

from aurora_mysql.core.lock_names import UserLock, name_user_lock
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.state import EngineState
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value

_MAX_NAME_CHARS = 64

#: A negative timeout means waiting indefinitely.
_FOREVER_S = 365 * 86400.0


def _resource(name: Value) -> UserLock:
    """Return the lock resource for a case-insensitive name. Raises 3057 for an invalid name."""
    text = "" if name is None else name.decode("utf-8", "replace") if isinstance(name, bytes) else str(name)
    if not text or len(text) > _MAX_NAME_CHARS:
        raise mysql_error(ER.USER_LOCK_WRONG_NAME, "NULL" if name is None else text)
    return name_user_lock(text.lower())


def session_owner(engine: EngineState, ctx: SessionContext) -> LockOwner:
    """Return the owner of the session's locks that outlive its transactions, creating it on first use."""
    if ctx.lock_owner is None:
        ctx.lock_owner = engine.locks.create_owner(ctx)
    return ctx.lock_owner


async def get_lock(engine: Engine, ctx: SessionContext, name: Value, timeout: Value) -> int | None:
    """Acquire a reentrant named lock. Return 1 on success, or 0 after `timeout` seconds.

    Raises:
        MySQLError: 3057, 3058 (deadlock), 1317.
    """
    resource = _resource(name)
    timeout_s = 0.0 if timeout is None else float(timeout)
    owner = session_owner(engine, ctx)
    depth = ctx.named_locks.get(resource[1], 0)
    if not depth:
        if not engine.locks.try_acquire(owner, resource, "X") and timeout_s == 0:
            return 0
        try:
            await engine.locks.acquire(
                owner, resource, "X", timeout_s if timeout_s >= 0 else _FOREVER_S, deadlock_errno=ER.USER_LOCK_DEADLOCK
            )
        except MySQLError as error:
            if error.errno == ER.LOCK_WAIT_TIMEOUT:
                return 0
            raise
    ctx.named_locks[resource[1]] = depth + 1
    return 1


def release_lock(engine: EngineState, ctx: SessionContext, name: Value) -> int | None:
    """Release the lock once. Return 1 on success, 0 if another session holds it, or None if it is free."""
    resource = _resource(name)
    depth = ctx.named_locks.get(resource[1], 0)
    if not depth:
        return None if engine.locks.is_free(resource, "X") else 0
    if depth > 1:
        ctx.named_locks[resource[1]] = depth - 1
        return 1
    del ctx.named_locks[resource[1]]
    engine.locks.release(session_owner(engine, ctx), resource)
    return 1


def release_all_locks(engine: Engine, ctx: SessionContext) -> int:
    """Release the session's named locks and return how many acquisitions that undid."""
    count = sum(ctx.named_locks.values())
    for name in ctx.named_locks:
        engine.locks.release(session_owner(engine, ctx), name_user_lock(name))
    ctx.named_locks.clear()
    return count


def is_free_lock(engine: Engine, name: Value) -> int:
    return int(engine.locks.is_free(_resource(name), "X"))


def is_used_lock(engine: Engine, name: Value) -> int | None:
    """Return the id of the connection that holds the lock, or None."""
    for session_id, _ in engine.locks.native.list_holders(_resource(name)):
        session = engine.locks.sessions.get(session_id)
        return session.connection_id if isinstance(session, SessionContext) else None
    return None
