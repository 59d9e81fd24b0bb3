"""Run scheduled events on the writer.

A one-time event that became due while there was no writer runs late. So does a recurring event, once, unless that was
long ago. Its start is stored before it runs, so that the next writer doesn't repeat the execution.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.stored_programs import Event
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.quarantine import encode_text, identify, refuse_if_quarantined, run_as
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.executor.event_history import load_history, record_progress
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.executor.sql_prepare import try_call_from_program
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Ok, Result, ResultSet
from aurora_mysql.sql.routines.invocation import Invocation
from aurora_mysql.sql.routines.program import event_program, program_context
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.ddl.programs.event_schedule import compute_next_execution, is_expired

log = logging.getLogger(__name__)

#: Interval for polling the catalog. MySQL runs events within about a second of their time.
_TICK_S = 0.25
#: Maximum number of concurrent events. Further due events wait for a later tick.
_MAX_RUNNING = 16
#: A recurring event that was due longer ago is skipped, as after a restore or a long stop.
_MAX_LATE_US = 300_000_000
_Key = tuple[str, str]


@dataclass(slots=True)
class _ScheduledEvent:
    """The next due time of an event. ALTER EVENT replaces the `event` object, which invalidates the entry."""

    event: Event
    due_us: int | None


class _RecordingRunner:
    """Runs the statements of an event and produces a record of each, as a client's session would."""

    def __init__(self, executor: Executor) -> None:
        self._executor, self.services = executor, executor.services
        self.compile_function, self.programs = executor.compile_function, executor.programs

    def try_call_dynamic(self, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet, None] | None:
        return try_call_from_program(self, statement, caller)

    async def __call__(self, ctx: SessionContext, statement: Statement, tx: Transaction | None) -> Result:
        running = self.services.statements.begin(ctx, "Event", statement.text)
        running.type = statement.type
        try:
            identity = identify(ctx, encode_text(statement.text))
            identity.call(refuse_if_quarantined)
            result = await run_as(identity, self._executor(ctx, statement, tx))
            running.rows_affected = result.affected_rows if isinstance(result, Ok) else 0
            running.warnings = len(ctx.warnings)
            return result
        except Exception as error:
            running.errno = error.errno if isinstance(error, MySQLError) else ER.INTERNAL_ERROR
            raise
        finally:
            self.services.statements.end(ctx)


class EventScheduler:
    """An instance's event scheduler. Call :meth:`start` on promotion to writer and :meth:`stop` before demotion."""

    def __init__(self, executor: Executor) -> None:
        self._executor, self._services = executor, executor.services
        self._planned: dict[_Key, _ScheduledEvent] = {}
        self._running: dict[asyncio.Task[None], SessionContext] = {}
        self._task: asyncio.Task[None] | None = None
        self._began_us = 0
        #: How far the previous writer has got with each event, until this one has planned it.
        self._history: dict[_Key, int] | None = None

    def start(self) -> None:
        if self._task is None:
            self._began_us, self._history = time.time_ns() // 1000, None
            self._task = asyncio.create_task(self._run())

    async def stop(self) -> None:
        """Stop the scheduler and interrupt running events, which fail with 1317."""
        task, self._task = self._task, None
        if task is None:
            return
        task.cancel()
        for ctx in self._running.values():
            ctx.interrupt(whole_connection=True)
        await asyncio.gather(task, *self._running, return_exceptions=True)
        self._planned.clear()

    async def _run(self) -> None:
        while True:
            try:
                await self._tick(time.time_ns() // 1000)
            except MySQLError as error:
                log.warning("event scheduler error, continuing: %s", error)
            except Exception:
                log.exception("unexpected event scheduler error, continuing")
            await asyncio.sleep(_TICK_S)

    async def _tick(self, now_us: int) -> None:
        events = self._services.engine.catalog.events
        if not events and not self._planned:
            return
        self._planned = {k: p for k, p in self._planned.items() if events.get(k) is p.event}
        get = self._services.variables.global_value
        if get("event_scheduler") != "ON" or get("super_read_only") or not self._services.engine.is_writer:
            self._planned.clear()
            if self._history:
                self._history.clear()  # Executions that are due while the scheduler is off are skipped.
            return
        if self._history is None:
            self._history = await load_history(self._services.engine)
        for key, event in events.items():
            if event.status != "ENABLED":
                continue
            planned = self._planned.get(key)
            if planned is None:
                planned = self._planned[key] = _ScheduledEvent(event, self._first_due_us(event, now_us))
                if planned.due_us is not None and planned.due_us > now_us:
                    await self._record_progress(event, now_us)
            if planned.due_us is None:
                await self._finish(event)
            elif planned.due_us <= now_us and len(self._running) < _MAX_RUNNING:
                planned.due_us = compute_next_execution(event, now_us)
                self._launch(event, last=planned.due_us is None)

    def _first_due_us(self, event: Event, now_us: int) -> int | None:
        """Return the first due time of an event that is new to this scheduler."""
        if not event.interval_unit:
            return event.at_us
        fresh = event.creation.changed_us >= self._began_us
        # A newly created event runs immediately, although its start time passed a few milliseconds ago.
        if fresh:
            return compute_next_execution(event, min(event.starts_us - 1, now_us))
        started_us = (self._history or {}).pop((event.database, event.name), now_us)
        return compute_next_execution(event, max(started_us, event.creation.changed_us, now_us - _MAX_LATE_US))

    async def _record_progress(self, event: Event, now_us: int) -> None:
        try:
            if event.interval_unit:
                await record_progress(self._services.engine, (event.database, event.name), now_us)
        except MySQLError as error:  # An event that deletes rows must also run on a full disk.
            log.warning("failed to record the progress of event %s.%s: %s", event.database, event.name, error)

    def _launch(self, event: Event, *, last: bool) -> None:
        account, _, host = event.creation.definer.rpartition("@")
        ctx = SessionContext(
            self._services.processes.next_id(), User(account, host), ClientInfo(account, host), event.database
        )
        task = asyncio.create_task(self._execute(event, ctx, last))
        self._running[task] = ctx
        task.add_done_callback(lambda done: self._running.pop(done, None))

    async def _execute(self, event: Event, ctx: SessionContext, last: bool) -> None:
        services = self._services
        now_us = services.event_runs[event.database, event.name] = time.time_ns() // 1000
        await self._record_progress(event, now_us)
        services.variables.begin_session(ctx)
        ctx.autocommit = True  # no client could commit an event's transaction
        ctx.set_variables({"time_zone": event.time_zone})
        ctx.activity.command, ctx.activity.state = "Connect", "executing event"
        services.processes.add(ctx)
        key = ("EVENT", event.database, event.name)
        try:
            with program_context(ctx, services.engine.catalog, key, event.creation):
                # Check the definer's current privileges, which may have changed.
                privileges.check(services.engine.catalog, ctx, [("EVENT", event.database, "")])
                invocation = Invocation(_RecordingRunner(self._executor), ctx, None, event_program(event))
                async for result in invocation.run():
                    if not isinstance(result.rows, Sequence):
                        async for _ in result.rows:
                            pass
        except MySQLError as error:
            log.warning("event %s.%s: %s", event.database, event.name, error)
        finally:
            services.processes.remove(ctx.connection_id)
            await self._executor.close_session(ctx)
        if last:
            await self._finish(event)

    async def _finish(self, event: Event) -> None:
        """Drop an event that has no more runs, or disable it if it has ON COMPLETION PRESERVE."""
        key = (event.database, event.name)
        services = self._services
        if services.engine.catalog.events.get(key) is not event or not is_expired(event, time.time_ns() // 1000):
            return
        replacement = dataclasses.replace(event, status="DISABLED") if event.preserve else None
        ctx = SessionContext(0, User(""), database=event.database)
        if replacement is None:
            ctx.ddl.text = f"DROP EVENT IF EXISTS {backtick(event.name)}"
        try:
            async with services.engine.schema.with_table_exclusive(ctx, ()):
                if services.engine.catalog.events.get(key) is event:  # it may have changed during the wait
                    await services.engine.schema.commit(ctx, CatalogDelta(events={key: replacement}), ())
        except MySQLError as error:
            if error.errno != mysql_error(ER.READ_ONLY_MODE).errno:
                raise
