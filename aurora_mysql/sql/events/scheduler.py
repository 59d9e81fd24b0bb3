"""Run scheduled events on the writer.

Each due time runs once. An event's progress is stored with the first commit of an execution, so the next writer repeats
the execution only if it has committed nothing. Due times that pass while no instance can write run late, in order.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass, field

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.stored_programs import Event
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.quarantine import encode_text, identify, refuse_if_quarantined, run_as
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.events.history import build_progress, create_history, load_history, record_progress
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.executor.sql_prepare import try_call_from_program
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Ok, Result, ResultSet
from aurora_mysql.sql.routines.invocation import Invocation
from aurora_mysql.sql.routines.program import event_program, program_context
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.ddl.programs.event_schedule import (
    MAX_LATE_US,
    compute_due_us,
    compute_next_execution,
    compute_start_us,
    has_same_schedule,
)
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

#: Interval for polling the catalog. MySQL runs events within about a second of their time.
_TICK_S = 0.25
#: Maximum number of concurrent events. Further due events wait for a later tick.
_MAX_RUNNING = 16
#: Late executions of one event start this far apart if they overlap. No schedule has a shorter interval.
_MIN_DISTANCE_US = 750_000
#: An event without stored progress that is this much older than the writer comes from a release that stored none.
_MAX_UNRECORDED_US = 10_000_000
_Key = tuple[str, str]


@dataclass(slots=True)
class _ScheduledEvent:
    """The progress of an event, which lasts across ALTER EVENT."""

    event: Event
    #: All executions up to this time have started or were skipped.
    done_us: int
    #: The next due time, once it is computed. It stays valid however long the execution waits for other events.
    due_us: int | None = None
    is_recorded: bool = False
    launched_us: int = 0
    #: Since when the clock has been far behind `done_us`, on the monotonic clock.
    behind_since_s: float | None = None
    sessions: dict[int, SessionContext] = field(default_factory=dict)

    @property
    def key(self) -> _Key:
        return self.event.database, self.event.name


def _read_clock_us() -> int:
    return time.time_ns() // 1000


def _rewind_if_stalled(planned: _ScheduledEvent, now_us: int, monotonic_s: float) -> None:
    """Let a recurring event follow a clock that has gone back, for example after it has run under a fast one.

    The event first waits for one interval, so that it never runs more often than its schedule says. It also waits until
    the due times that it has run are too late to run again, in case the clock is only slow for a moment.
    """
    if not planned.event.interval_unit or planned.done_us <= now_us + MAX_LATE_US:
        planned.behind_since_s = None
        return
    if planned.behind_since_s is None:
        planned.behind_since_s = monotonic_s
    due_us = compute_next_execution(planned.event, now_us)
    if due_us is None or due_us > planned.done_us:
        return
    interval_us = (compute_next_execution(planned.event, due_us) or due_us) - due_us
    if (monotonic_s - planned.behind_since_s) * 1e6 >= max(interval_us, MAX_LATE_US):
        log.warning("event %s.%s has run under a later clock, and now follows the present one", *planned.key)
        planned.done_us, planned.due_us, planned.behind_since_s = now_us, None, None


class _RecordingRunner:
    """Runs the statements of an event and produces a record of each, as a client's session would."""

    def __init__(self, executor: Executor) -> None:
        self._executor, self.services = executor, executor.services
        self.compile_function, self.programs = executor.compile_function, executor.programs

    def try_call_dynamic(self, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet] | None:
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
        self._running: dict[asyncio.Task[None], _ScheduledEvent] = {}
        self._task: asyncio.Task[None] | None = None
        self._tick_lock = asyncio.Lock()
        self._began_us = 0
        self._paused_until_s = 0.0
        self._is_stopping = False
        #: How far the previous writer has got with each event, until this one has planned it.
        self._history: dict[_Key, int] | None = None

    def start(self) -> None:
        if self._task is None:
            self._began_us = _read_clock_us()
            self._history = None
            self._is_stopping = False
            self._paused_until_s = 0.0
            self._task = asyncio.create_task(self._run())

    async def pause(self, duration_s: float, wait_s: float) -> list[_Key]:
        """Postpone new executions for `duration_s`. Return the events that are still running after `wait_s`."""
        self._paused_until_s = time.monotonic() + duration_s
        if self._running:
            await asyncio.wait(self._running, timeout=wait_s)
        return [planned.key for task, planned in self._running.items() if not task.done()]

    async def list_remaining(self) -> dict[_Key, int]:
        """Return the enabled events that have due times left, each with the time up to which it needs no execution."""
        now_us = _read_clock_us()
        async with self._tick_lock:
            await self._follow_catalog(now_us)
        return {
            key: min(due_us - 1, now_us)
            for key, one in self._planned.items()
            if one.event.status == "ENABLED" and (due_us := compute_due_us(one.event, one.done_us, now_us)) is not None
        }

    async def stop(self) -> None:
        """Stop the scheduler and interrupt running events, which fail with 1317."""
        task, self._task = self._task, None
        if task is None:
            return
        task.cancel()
        self._is_stopping = True
        for planned in self._running.values():
            for ctx in planned.sessions.values():
                ctx.interrupt(whole_connection=True)
        await asyncio.gather(task, *self._running, return_exceptions=True)
        self._planned.clear()

    async def _run(self) -> None:
        while True:
            try:
                async with self._tick_lock:
                    await self._tick(_read_clock_us())
            except MySQLError as error:
                log.warning("event scheduler error, continuing: %s", error)
            except Exception:
                log.exception("unexpected event scheduler error, continuing")
            await sleep_aligned(_TICK_S)

    @property
    def _is_on(self) -> bool:
        return bool(self._services.variables.global_value("event_scheduler") == "ON")

    @property
    def _may_write(self) -> bool:
        is_read_only = self._services.variables.global_value("super_read_only")
        return self._services.engine.is_writer and not is_read_only and not self._is_stopping

    async def _tick(self, now_us: int) -> None:
        await self._follow_catalog(now_us)
        # The event that has waited longest comes first, so that frequent events can't starve the others.
        for planned in sorted(self._planned.values(), key=lambda one: one.launched_us):
            if not (self._is_on and self._may_write):
                return
            if not planned.is_recorded:
                await self._record_progress(planned)
            if planned.event.status == "ENABLED" and time.monotonic() >= self._paused_until_s:
                await self._advance(planned, now_us)

    async def _follow_catalog(self, now_us: int) -> None:
        """Plan the events that were created or altered, and forget those that were dropped."""
        engine = self._services.engine
        if not engine.is_writer or not (engine.catalog.events or self._planned):
            return
        if self._history is None:
            self._history = await load_history(engine)
        events = engine.catalog.events
        earlier = self._planned
        # A renamed event keeps its time of creation.
        by_creation = {one.event.creation.created_us: one for one in earlier.values()}
        self._planned = {}
        for key, event in events.items():
            planned = earlier.get(key)
            if planned is None or planned.event.creation.created_us != event.creation.created_us:
                planned = by_creation.get(event.creation.created_us)
            if planned is None:
                planned = _ScheduledEvent(event, self._find_done_us(event, self._history.pop(key, None), now_us))
            elif planned.event is not event:
                self._follow_change(planned, event)
            if event.interval_unit and event.status == "ENABLED" and not self._is_on:
                # As in MySQL, the due times that pass while the scheduler is off are skipped.
                planned.done_us = max(planned.done_us, now_us)
                planned.is_recorded = False
            if not (self._is_on and self._may_write):
                planned.due_us = None
            self._planned[key] = planned
        for key in earlier.keys() - events.keys():
            await record_progress(engine, key, None)

    def _find_done_us(self, event: Event, stored_us: int | None, now_us: int) -> int:
        """Return the progress of an event that is new to this scheduler."""
        start_us = compute_start_us(event) if event.status == "ENABLED" else 0
        if stored_us is None:
            return now_us if 0 < start_us < self._began_us - _MAX_UNRECORDED_US else start_us
        # A time before the creation may belong to a dropped event of the same name.
        return max(stored_us, start_us) if stored_us >= event.creation.created_us else start_us

    def _follow_change(self, planned: _ScheduledEvent, event: Event) -> None:
        if not event.interval_unit and event.at_us != planned.event.at_us and event.at_us > event.creation.changed_us:
            # An execution under a fast clock must not count for a new time in the future.
            planned.done_us = min(planned.done_us, event.at_us - 1)
        if event.status == "ENABLED" and not has_same_schedule(planned.event, event):
            planned.done_us = max(planned.done_us, compute_start_us(event))
            planned.due_us = None
        planned.event = event
        planned.is_recorded = False
        self._update_attached_progress(planned)

    def _update_attached_progress(self, planned: _ScheduledEvent) -> None:
        """Keep a running execution from storing an older time or name."""
        for ctx in planned.sessions.values():
            if ctx.attached_changes:
                ctx.attached_changes = build_progress(self._services.engine, planned.key, planned.done_us)

    async def _record_progress(self, planned: _ScheduledEvent) -> None:
        planned.is_recorded = True
        if planned.event.status != "ENABLED" and not planned.done_us:
            return
        try:
            await create_history(self._services.engine)
            await record_progress(self._services.engine, planned.key, planned.done_us)
        except MySQLError as error:  # An event that deletes rows must also run on a full disk.
            log.warning("failed to record the progress of event %s.%s: %s", *planned.key, error)

    async def _advance(self, planned: _ScheduledEvent, now_us: int) -> None:
        """Start the event's next execution if it is due, or complete an event that has none left."""
        if self._services.engine.catalog.events.get(planned.key) is not planned.event:
            return
        _rewind_if_stalled(planned, now_us, time.monotonic())
        if planned.due_us is None:
            planned.due_us = compute_due_us(planned.event, planned.done_us, now_us)
        if (due_us := planned.due_us) is None:
            if not planned.sessions:
                await self._finish(planned.event)
            return
        is_too_soon = bool(planned.sessions) and abs(now_us - planned.launched_us) < _MIN_DISTANCE_US
        if due_us <= now_us and len(self._running) < _MAX_RUNNING and not is_too_soon:
            self._launch(planned, due_us, now_us)

    def _launch(self, planned: _ScheduledEvent, due_us: int, now_us: int) -> None:
        event = planned.event
        account, _, host = event.creation.definer.rpartition("@")
        ctx = SessionContext(
            self._services.processes.next_id(), User(account, host), ClientInfo(account, host), event.database
        )
        planned.done_us = max(due_us, event.creation.created_us)
        planned.due_us = None
        planned.launched_us = now_us
        self._update_attached_progress(planned)
        ctx.attached_changes = build_progress(self._services.engine, planned.key, planned.done_us)
        planned.sessions[ctx.session_id] = ctx
        self._services.event_runs[planned.key] = now_us
        task = asyncio.create_task(self._execute(planned, ctx, due_us))
        self._running[task] = planned
        task.add_done_callback(lambda done: self._running.pop(done, None))

    async def _execute(self, planned: _ScheduledEvent, ctx: SessionContext, due_us: int) -> None:
        done_us = planned.done_us
        try:
            await self._run_body(planned.event, ctx)
        finally:
            del planned.sessions[ctx.session_id]
        if self._may_write:
            # The execution may have committed nothing, or may have failed.
            if not planned.sessions and self._planned.get(planned.key) is planned:
                await self._record_progress(planned)
        elif ctx.attached_changes and planned.done_us == done_us:
            planned.done_us = due_us - 1  # the instance has stopped writing before the first commit
            planned.due_us = None

    async def _run_body(self, event: Event, ctx: SessionContext) -> None:
        services = self._services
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

    async def _finish(self, event: Event) -> None:
        """Drop an event that has no more runs, or disable it if it has ON COMPLETION PRESERVE."""
        key = (event.database, event.name)
        services = self._services
        replacement = dataclasses.replace(event, status="DISABLED") if event.preserve else None
        ctx = SessionContext(0, User(""), database=event.database)
        if replacement is None:
            ctx.ddl.text = f"DROP EVENT IF EXISTS {backtick(event.name)}"
        try:
            async with services.engine.schema.with_table_exclusive(ctx, ()):
                if services.engine.catalog.events.get(key) is event:  # it may have changed during the wait
                    await services.engine.schema.commit(ctx, CatalogDelta(events={key: replacement}), ())
        except MySQLError as error:
            if error.errno != ER.READ_ONLY_MODE:
                raise
