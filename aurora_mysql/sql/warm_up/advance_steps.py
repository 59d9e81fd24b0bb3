"""Compiles the steps of the stored programs that a listed statement uses, without running them."""

from __future__ import annotations

import asyncio
import time

from aurora_mysql.core import _native
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.caches.cache_budget import CacheBudget
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.native.programs.cache import ProgramUse, ProgramUses
from aurora_mysql.sql.routines.compiled import CompiledProgram, ProgramRunner
from aurora_mysql.sql.routines.variables import Variables


async def compile_programs(
    runner: ProgramRunner, memory: CacheBudget, ctx: SessionContext, uses: ProgramUses, deadline_s: float
) -> None:
    """Compile the programs in `uses`, to which their steps add their callees.

    The session stays in the context of the last program, so the caller must discard it.
    """
    engine = runner.services.engine
    visited: set[CompiledProgram] = set()
    while (compiled := next((one for one in uses if one not in visited), None)) is not None:
        visited.add(compiled)
        use, flow = uses[compiled], compiled.program.flow
        use.restore(ctx)
        frame = _native.Frame(flow.native, engine.native.core, ctx.session_id, ctx.is_in_substatement)
        variables = Variables(runner, ctx, None, frame, use.rows)
        options = runner.programs.describe_session(ctx)
        for position, (task, names) in enumerate(flow.instructions):
            key = position, options.read_locks
            if task is None or compiled.native.find_variant(*key, options.values) is not None:
                continue
            await asyncio.sleep(0)
            # Branches that never run must not make the statement too large for the cache.
            is_large = sum(one.size_bytes for one in uses) > memory.max_entry_bytes // 2
            if is_large or not memory.has_room or time.monotonic() > deadline_s:
                return
            if not _is_current(engine, compiled, use):
                break
            variables.names = names
            await runner.programs.compile_step(compiled, key, variables)


def _is_current(engine: Engine, compiled: CompiledProgram, use: ProgramUse) -> bool:
    """Return True if the program's context still holds. Unlike an invocation, this session locks no table."""
    table = None if use.rows is None else use.rows.table
    has_table = table is None or engine.catalog.tables.get((table.database, table.name)) == table
    return has_table and compiled.is_on_writer == engine.is_writer and compiled.dependencies.is_current()
