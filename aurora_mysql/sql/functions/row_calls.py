"""Calls that the event loop evaluates for each row of a DuckDB query: stored functions and GET_LOCK."""

from __future__ import annotations

import asyncio

from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.effects import RowCall
from aurora_mysql.sql.context.session import SessionContext


class SessionRowCall(RowCall):
    """A call site of a function that acts on the session for every row, such as GET_LOCK()."""


async def sleep(ctx: SessionContext, seconds: float, *, alone: bool) -> bool:
    """Run SLEEP() and return True if it completed.

    KILL QUERY (1317) and time limits fail the statement, unless it consists of SLEEP() `alone`.
    """
    killed = asyncio.Event()
    wake = killed.set
    ctx.on_kill.append(wake)
    await ensure_task()
    try:
        with Waiting(ctx, Wait.SLEEP):
            await asyncio.wait_for(killed.wait(), seconds)
    except TimeoutError:
        return True
    except asyncio.CancelledError:  # which is how max_execution_time ends a statement
        if not alone:
            raise
    finally:
        ctx.on_kill.remove(wake)
    if ctx.killed or not alone:
        raise mysql_error(ER.QUERY_INTERRUPTED)
    ctx.kill_query = False
    return False
