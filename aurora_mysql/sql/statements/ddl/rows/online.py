"""Runs the work of an ALTER TABLE on the rows, while clients keep writing if the work allows that."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterator, Sequence

import pyarrow as pa

from aurora_mysql.engine.change_log import ChangeLog
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session_parts import StageProgress
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.pacing import Pacer, Rounds
from aurora_mysql.sql.statements.ddl.rows.rebuild import Rebuild, Validation
from aurora_mysql.sql.statements.ddl.rows.table_scan import open_scan

logger = logging.getLogger(__name__)

_WARMING_POLL_S = 0.02


async def process_rows(run: DdlRun, turn: AlterTurn, work: Validation, row_count: int) -> None:
    """Give `work` all rows of the table, which has about `row_count`. The table is locked when this returns."""
    if not (work.is_online and work.has_work):
        await turn.lock_table()
    if not work.has_work:
        return
    ctx = run.ctx
    max_bytes = int(str(run.services.variables.global_value("innodb_online_alter_log_max_size")))
    state, ctx.activity.state, ctx.activity.stage = ctx.activity.state, work.stage, StageProgress(0, row_count)
    try:
        await work.begin(row_count)
        run.engine.collector.collect()  # the log must not get earlier commits
        with run.engine.change_logs.follow(work.old, max_bytes) as log:
            if work.scans and (work.is_online or not await batches.is_unwritten(run, work.old)):
                await _scan(run, work, log, is_ordered=work.needs_order or row_count <= batches.BATCH_ROWS)
            await work.check_all()
            if work.is_online:
                await _catch_up(run, turn, work, log)
    finally:
        ctx.activity.state, ctx.activity.stage = state, None


async def _scan(run: DdlRun, work: Validation, log: ChangeLog, *, is_ordered: bool) -> None:
    async with open_scan(run, work.old, is_ordered=is_ordered) as scan:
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
    name = f"{work.old.database}.{work.old.name}"
    logger.info("ALTER TABLE %r has read all rows, and clients have changed %d", name, log.rows)
    if isinstance(work, Rebuild) and work.keeps_keys:
        # The row store then loads these rows in order with the others, instead of rewriting a page for each.
        await _run_round(run, work, log)
    await _wait_until(work.start_warming(), run, work, log)
    # Without the save, a crash soon after the statement would leave clients without the table until it is loaded again.
    saving = asyncio.create_task(work.save(), name="row-store")
    await _wait_until(saving.done, run, work, log)
    await saving
    logger.info("ALTER TABLE %r has prepared the row store, and clients have changed %d rows", name, log.rows)
    rounds, done_rows = Rounds(), 0
    while not (rounds.should_lock and await _try_lock(turn)):
        began_s, rows = time.monotonic(), log.rows - done_rows
        await _run_round(run, work, log)
        rounds.record(time.monotonic() - began_s, rows)
        done_rows += rows
        log.set_row_s(rounds.row_s)
    logger.info("ALTER TABLE %r has locked the table for the last %d rows", name, log.rows - done_rows)
    await _run_round(run, work, log)


async def _wait_until(is_done: Callable[[], bool], run: DdlRun, work: Validation, log: ChangeLog) -> None:
    """Wait for the row store. Rounds would slow its work down, so they run only if the log needs them."""
    while not is_done():
        _check_can_continue(run, work, log)
        await (_run_round(run, work, log) if log.is_filling else asyncio.sleep(_WARMING_POLL_S))


async def _try_lock(turn: AlterTurn) -> bool:
    """Return False after a deadlock. The other transactions go first, and the work so far is kept."""
    try:
        await turn.lock_table()
    except MySQLError as error:
        if error.errno != ER.LOCK_DEADLOCK:
            raise
    return turn.has_table


async def _run_round(run: DdlRun, work: Validation, log: ChangeLog) -> None:
    """Process the commits that the log has now. Parts end at commits, so no duplicate is spurious."""
    end_lsn, unchecked = run.engine.visible_lsn, list[pa.Table]()
    _check_can_continue(run, work, log)  # after collecting, which may make the log overflow
    while (change := await log.take(end_lsn)) is not None:
        for rows in _split(work.select_removed(change), work.batch_rows):
            await work.remove(await asyncio.to_thread(batches.build_batch, work.old, rows))
        for rows in _split(change.new_rows, work.batch_rows):
            unchecked.append(await work.add(await asyncio.to_thread(batches.build_batch, work.old, rows)))
            # Removing one of two rows with the same new key would remove both, so that check can't wait.
            if not work.keeps_keys or sum(batch.nbytes for batch in unchecked) >= batches.BATCH_BYTES:
                await work.check_added(pa.concat_tables(unchecked))
                unchecked.clear()
            _add_progress(run, len(rows), len(rows))
        _check_can_continue(run, work, log)
    if unchecked:
        await work.check_added(pa.concat_tables(unchecked))
    await work.settle()
    await run.engine.apply_queue.wait(run.engine.visible_lsn, ())


def _split(rows: Sequence[Row] | pa.Table, size: int) -> Iterator[Sequence[Row] | pa.Table]:
    return (rows[start : start + size] for start in range(0, len(rows), size))


def _add_progress(run: DdlRun, completed: int, estimated: int) -> None:
    if (stage := run.ctx.activity.stage) is not None:
        stage.completed += completed
        stage.estimated = max(stage.estimated + estimated, stage.completed)


def _check_can_continue(run: DdlRun, work: Validation, log: ChangeLog) -> None:
    if run.ctx.kill_query:
        raise mysql_error(ER.QUERY_INTERRUPTED)
    if not run.engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    if not run.engine.is_current(work.old):
        raise StalePlanError(f"{work.old.database}.{work.old.name} has changed")
    if log.has_overflowed:
        raise mysql_error(ER.INNODB_ONLINE_LOG_TOO_BIG, "PRIMARY")
