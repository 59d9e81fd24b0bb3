"""Runs the work of an ALTER TABLE on the rows, while clients keep writing if the work allows that."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow as pa

from aurora_mysql.engine.change_log import ChangeLog
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.errors import MySQLError, StalePlanError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import StageProgress
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.pacing import Pacer
from aurora_mysql.sql.statements.ddl.rows.rebuild import Validation

#: The table is locked after a round that was this short, because the last round takes about as long.
_SHORT_ROUND_S = 0.2
#: It is also locked after this many rounds in a row that each took at least this share of the shortest one.
_MAX_SLOW_ROUNDS, _PROGRESS_RATIO = 5, 0.9
_WARMING_POLL_S = 0.02
_DEADLOCK = 1213


async def process_rows(run: DdlRun, turn: AlterTurn, work: Validation, row_count: int) -> None:
    """Give `work` all rows of the table, which has about `row_count`. The table is locked when this returns."""
    if not (work.is_online and work.has_work):
        await turn.lock_table()
    if not work.has_work:
        return
    ctx = run.ctx
    max_bytes = int(str(run.services.variables.global_value("innodb_online_alter_log_max_size")))
    state, ctx.state, ctx.stage = ctx.state, work.stage, StageProgress(0, row_count)
    try:
        await work.begin(row_count)
        with run.engine.change_logs.follow(work.old, max_bytes) as log:
            if work.scans:
                await _scan(run, work, log, is_ordered=work.needs_order or row_count <= batches.BATCH_ROWS)
            await work.check_all()
            if work.is_online:
                await _catch_up(run, turn, work, log)
    finally:
        ctx.state, ctx.stage = state, None


async def _scan(run: DdlRun, work: Validation, log: ChangeLog, *, is_ordered: bool) -> None:
    async with batches.open_scan(run, work.old, is_ordered=is_ordered) as scan:
        log.discard_up_to(scan.lsn)
        pacer = Pacer(run.engine)
        while (batch := await scan.read()) is not None:
            for part in _split(batch, work.batch_rows):
                _check_can_continue(run, work, log)
                await work.add(part)
                _add_progress(run, len(part), 0)
                if work.is_online and not log.is_half_full:
                    await work.settle()
                    await pacer.pause()


async def _catch_up(run: DdlRun, turn: AlterTurn, work: Validation, log: ChangeLog) -> None:
    is_warm = work.start_warming()
    shortest_s, slow_rounds = float("inf"), 0
    while True:
        # A round makes the applier work in small batches, so none runs meanwhile unless the log needs it.
        while not is_warm() and not log.is_filling:
            _check_can_continue(run, work, log)
            await asyncio.sleep(_WARMING_POLL_S)
        began_s = time.monotonic()
        await _run_round(run, work, log)
        round_s = time.monotonic() - began_s
        if not is_warm():
            continue
        slow_rounds = 0 if round_s < _PROGRESS_RATIO * shortest_s else slow_rounds + 1
        shortest_s = min(round_s, shortest_s)
        if round_s < _SHORT_ROUND_S or slow_rounds >= _MAX_SLOW_ROUNDS:
            try:
                await turn.lock_table()
            except MySQLError as error:
                if error.errno != _DEADLOCK:
                    raise
                continue  # The other transactions go first, and the work so far is kept.
            await _run_round(run, work, log)
            return


async def _run_round(run: DdlRun, work: Validation, log: ChangeLog) -> None:
    """Process the commits that the log has now. Parts end at commits, so no duplicate is spurious."""
    _check_can_continue(run, work, log)
    end_lsn, unchecked = run.engine.visible_lsn, list[pa.Table]()
    while (change := await log.take(end_lsn)) is not None:
        for rows in _split(change.old_rows, work.batch_rows):
            await work.remove(await asyncio.to_thread(batches.build_batch, work.old, rows))
        for rows in _split(change.new_rows, work.batch_rows):
            unchecked.append(await work.add(await asyncio.to_thread(batches.build_batch, work.old, rows)))
            if not work.may_defer_checks or sum(batch.nbytes for batch in unchecked) >= batches.BATCH_BYTES:
                await work.check_added(pa.concat_tables(unchecked))
                unchecked.clear()
            _add_progress(run, len(rows), len(rows))
        _check_can_continue(run, work, log)
    if unchecked:
        await work.check_added(pa.concat_tables(unchecked))
    await work.settle()
    await run.engine.apply_queue.wait(run.engine.visible_lsn, ())


def _split(rows: Sequence[Row] | pa.Table, size: int) -> Iterator[Any]:
    return (rows[start : start + size] for start in range(0, len(rows), size))


def _add_progress(run: DdlRun, completed: int, estimated: int) -> None:
    if (stage := run.ctx.stage) is not None:
        stage.completed += completed
        stage.estimated = max(stage.estimated + estimated, stage.completed)


def _check_can_continue(run: DdlRun, work: Validation, log: ChangeLog) -> None:
    if run.ctx.kill_query:
        raise mysql_error(1317)
    if not run.engine.is_writer:
        raise mysql_error(1836)
    if not run.engine.is_current(work.old):
        raise StalePlanError(f"{work.old.database}.{work.old.name} has changed")
    if log.has_overflowed:
        raise mysql_error(1799, "PRIMARY")
