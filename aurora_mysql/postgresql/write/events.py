"""Follow the rows that one execution of a write changes, and fire its triggers in PostgreSQL's order."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from dataclasses import dataclass
from functools import partial

from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.statement import DeferredTrigger, Postponed, Session, change_write_context
from aurora_mysql.postgresql.write.key_actions import apply_action
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.triggers import Change, Trigger, list_triggers
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value


@dataclass(frozen=True)
class Event:
    """A plan inserts, updates, deletes or truncates rows of `table`, which has these triggers and delegated keys."""

    table: Table
    triggers: Sequence[Trigger] = ()
    keys: Sequence[tuple[Table, ForeignKey]] = ()

    @classmethod
    def describe(
        cls, table: Table, name: str, keys: Sequence[tuple[Table, ForeignKey]] = (), assigned: Collection[str] = ()
    ) -> Event:
        return cls(table, [trigger for trigger in list_triggers(table, name) if trigger.applies_to(assigned)], keys)

    def select(self, timing: str, *, is_row: bool) -> list[Trigger]:
        return [trigger for trigger in self.triggers if trigger.timing == timing and trigger.is_row == is_row]


class EventRun:
    """One execution's rows of an event. The methods are called in their order here."""

    def __init__(self, session: Session, event: Event) -> None:
        self._session = session
        self._event = event
        self._before = event.select("BEFORE", is_row=True)
        self.has_row_triggers = bool(self._before)
        self._tracked = session.write_context.changes.get(event.table.id)
        self.has_later_work = bool(event.keys) or any(trigger.timing == "AFTER" for trigger in event.triggers)
        needs_rows = event.keys or event.select("AFTER", is_row=True) or any(one.transitions for one in event.triggers)
        self._collector = RowCollector(session.executor.engine) if needs_rows else None
        self.needs_rows = self._collector is not None or self._tracked is not None
        self._size = SizeLimit()
        self._changes: list[Change] = []

    async def begin(self) -> None:
        session = self._session
        if self._event.table.postgresql.query and not session.write_context.is_refresh:
            raise PgError("42809", f'cannot change materialized view "{self._event.table.name}"')
        postponed = session.write_context.postponed or Postponed()
        for trigger in self._event.select("BEFORE", is_row=False):
            if trigger.key not in postponed.statement_triggers:
                postponed.statement_triggers[trigger.key] = []
                await trigger.fire(session)

    async def fire_before(self, old: Row, new: Row) -> Row | None:
        """Return the new row as the triggers leave it, or None if one of them skips the change."""
        for trigger in self._before:
            if (values := await trigger.fire(self._session, old, new)) is None:
                return None
            new = self._assign(new, values)
        return new

    def _assign(self, row: Row, values: Mapping[int, Value]) -> Row:
        ctx = self._session.ctx
        changed = list(row)
        for at, value in values.items():
            changed[at] = converter(self._event.table.columns[at], strict=True)(value, 1, ctx.warn)
        return tuple(changed)

    async def add(self, old: Row, new: Row) -> None:
        if self._tracked is not None:
            self._measure(self._size, old, new)
            self._tracked.append((old, new))
        if self._collector is not None:
            width = len(self._event.table.columns)
            await self._collector.add([(len(old), len(new), *(*old, *new, *[None] * 2 * width)[: 2 * width])])

    @staticmethod
    def _measure(size: SizeLimit, old: Row, new: Row) -> None:
        size.add_rows(1, len(old) + len(new))
        size.add_text(sum(len(value) for value in (*old, *new) if isinstance(value, str | bytes)))

    def announce(self, postponed: Postponed) -> None:
        """Take over the AFTER triggers that earlier parts of the statement would fire for the same event."""
        for trigger in self._event.select("AFTER", is_row=False):
            postponed.statement_triggers.setdefault(trigger.key, []).append(self._changes)

    async def fire_row_triggers(self) -> None:
        """Fire the AFTER triggers of the rows, and carry out the actions of foreign keys."""
        session = self._session
        event = self._event
        rows = [] if self._collector is None else await self._collector.finish()
        if any(trigger.transitions for trigger in event.triggers):
            self._changes += await self._list_changes(rows)
        immediate = []
        for trigger in event.select("AFTER", is_row=True):
            deferred = DeferredTrigger(
                event.table, trigger.name, trigger.is_initially_deferred, partial(self._fire_deferred, trigger, rows)
            )
            if not (trigger.is_deferrable and session.transaction.defers(deferred)):
                immediate.append(trigger)
            elif rows:
                session.transaction.deferred_triggers.append(deferred)
        with use_table(session, event.table):
            async for old, new in _read_changes(rows):
                for child, key in event.keys if old else ():
                    await apply_action(session, event.table, child, key, old, new)
                for trigger in immediate:
                    await trigger.fire(session, old, new, self._changes)

    async def fire_statement_triggers(self, postponed: Postponed) -> None:
        with use_table(self._session, self._event.table):
            for trigger in self._event.select("AFTER", is_row=False):
                if postponed.statement_triggers[trigger.key][-1] is self._changes:
                    parts = postponed.statement_triggers.pop(trigger.key)
                    await trigger.fire(self._session, changes=[change for part in parts for change in part])

    async def _fire_deferred(self, trigger: Trigger, rows: WriteInput) -> None:
        with use_table(self._session, self._event.table):
            async for old, new in _read_changes(rows):
                await trigger.fire(self._session, old, new)

    async def _list_changes(self, rows: WriteInput) -> list[Change]:
        size = SizeLimit()
        changes = []
        async for change in _read_changes(rows):
            self._measure(size, *change)
            changes.append(change)
        return changes


async def finish_events(session: Session, runs: Sequence[EventRun]) -> None:
    """Have the AFTER triggers and the actions of foreign keys run when the outermost statement ends."""
    if due := [run for run in runs if run.has_later_work]:
        async with postpone_triggers(session) as postponed:
            postponed.work += [run.fire_row_triggers for run in due]
            for run in due:
                run.announce(postponed)
                postponed.work.append(partial(run.fire_statement_triggers, postponed))


async def _read_changes(rows: WriteInput) -> AsyncIterator[Change]:
    async for batch in read_batches(rows):
        for old_width, new_width, *values in list(batch):
            yield tuple(values[:old_width]), tuple(values[old_width : old_width + new_width])


def use_table(session: Session, table: Table) -> AbstractContextManager[None]:
    """Keep the code that a write calls from altering the table."""
    return change_write_context(session, busy_tables=(*session.write_context.busy_tables, table))


@asynccontextmanager
async def postpone_triggers(session: Session) -> AsyncIterator[Postponed]:
    """Yield the queue of work that follows the outermost statement. That work may add more, as a cascade does."""
    outer = session.write_context
    if outer.postponed is not None:
        yield outer.postponed
        return
    postponed = Postponed()
    with change_write_context(session, postponed=postponed):
        yield postponed
        while postponed.work:
            batch = postponed.work[::-1]
            postponed.work.clear()
            while batch:
                await batch.pop()()
