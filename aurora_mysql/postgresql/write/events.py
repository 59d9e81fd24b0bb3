"""Follow the rows that one execution of a write changes, and fire its triggers in PostgreSQL's order."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import count

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.statement_view import Writer
from aurora_mysql.engine.transaction.write_input import RowCollector, read_batches
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.rows.storage import is_generated
from aurora_mysql.postgresql.statement import (
    CheckKeys,
    DeferredTrigger,
    EventGroup,
    Postponed,
    Session,
    change_write_context,
    get_view,
)
from aurora_mysql.postgresql.write.key_actions import KEY_TRIGGER_NAME, KeyPlan, KeyRun, TableKeys
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.triggers import Change, Trigger, list_triggers
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.result import Value

#: MySQL's stored expressions quote every column. A string matches too, as an empty name.
_MYSQL_NAME = re.compile(r"`((?:[^`]|``)*)`|'(?:[^'\\]|\\.)*'")


@dataclass(frozen=True)
class Event:
    """A plan inserts, updates, deletes or truncates rows of `table`, which has these triggers and foreign keys."""

    table: Table
    triggers: Sequence[Trigger] = ()
    keys: KeyPlan | None = None
    is_update: bool = False

    @classmethod
    def describe(cls, table: Table, name: str, keys: KeyPlan | None = None, assigned: Collection[str] = ()) -> Event:
        assigned = {*assigned, *_list_recomputed(table, assigned)} if name == "UPDATE" else ()
        triggers = [trigger for trigger in list_triggers(table, name) if trigger.applies_to(assigned)]
        return cls(table, triggers, keys, is_update=name == "UPDATE")

    def select(self, timing: str, *, is_row: bool) -> list[Trigger]:
        return [trigger for trigger in self.triggers if trigger.timing == timing and trigger.is_row == is_row]


def _list_recomputed(table: Table, assigned: Collection[str]) -> Iterator[str]:
    """Yield the generated columns that count as assigned for UPDATE OF. A BEFORE trigger could change any of them."""
    has_trigger = any(
        one.timing == "BEFORE" and one.is_row for one in list_triggers(table, "UPDATE", includes_disabled=True)
    )
    names = set(map(str.lower, assigned))
    for column in table.columns:
        if column.postgresql is not None and column.postgresql.generated:
            used = {token.name for token in tokenize(column.postgresql.generated)}
        else:
            used = {name.replace("``", "`") for name in _MYSQL_NAME.findall(column.generated or "")}
        if is_generated(column) and (has_trigger or not names.isdisjoint(map(str.lower, used))):
            yield column.name


class EventRun:
    """One execution's rows of an event, inside :func:`postpone_triggers`. A plan calls the methods up to `end`."""

    def __init__(self, session: Session, event: Event) -> None:
        self._session = session
        self.event = event
        self._before = event.select("BEFORE", is_row=True)
        self._after = event.select("AFTER", is_row=True)
        self.has_row_triggers = bool(self._before)
        self._has_transitions = any(trigger.transitions for trigger in event.triggers)
        self._size = SizeLimit()

    @cached_property
    def keys(self) -> TableKeys | None:
        """The table's foreign keys, unless the row writer applies them."""
        plan = self.event.keys
        return plan.get_keys(self._session) if plan is not None and plan.is_postponed(self._session) else None

    @property
    def needs_rows(self) -> bool:
        return bool(self.keys or self._after or self._has_transitions)

    @property
    def _postponed(self) -> Postponed:
        postponed = self._session.write_context.postponed
        assert postponed is not None
        return postponed

    @cached_property
    def _group(self) -> EventGroup:
        groups, key = self._postponed.groups, (self.event.table.id, self.event.triggers[0].event.text)
        if key not in groups or groups[key].is_closed:
            groups[key] = EventGroup()
        return groups[key]

    async def begin(self) -> None:
        """Fire the BEFORE triggers of the statement."""
        session = self._session
        if self.event.table.postgresql.query and not session.write_context.is_refresh:
            raise PgError("42809", f'cannot change materialized view "{self.event.table.name}"')
        if self.event.is_update:
            session.transaction.record_update(self.event.table)
        for trigger in self.event.select("BEFORE", is_row=False):
            if trigger.name not in self._group.begun:
                self._group.begun.add(trigger.name)
                await trigger.fire(session)

    async def fire_before(self, old: Row, new: Row) -> Row | None:
        """Return the new row as the triggers leave it, or None if one of them skips the change."""
        for trigger in self._before:
            if (values := await trigger.fire(self._session, old, new)) is None:
                return None
            new = self._assign(new, values)
        if old and self._before:
            is_written(self._session, self.event.table, old)
        return new

    def _assign(self, row: Row, values: Mapping[int, Value]) -> Row:
        ctx = self._session.ctx
        changed = list(row)
        for at, value in values.items():
            changed[at] = converter(self.event.table.columns[at], strict=True)(value, 1, ctx.warn)
        return tuple(changed)

    async def add(self, old: Row, new: Row) -> None:
        """Queue the AFTER triggers and the actions of foreign keys for a row that has just been written."""
        if self._has_transitions:
            self._size.add_rows(1, len(old) + len(new))
            self._size.add_text(sum(len(value) for value in (*old, *new) if isinstance(value, str | bytes)))
            self._group.changes.append((old, new))
        triggers = tuple([one for one in self._after if await one.is_queued(self._session, old, new)])
        if triggers or (self.keys is not None and self.keys.concerns(old, new)):
            work = self._postponed.work
            if not (work and isinstance(events := work[-1], _RowEvents)):
                work.append(events := _RowEvents(self._session))
            await events.add(self, triggers, old, new)

    async def end(self) -> None:
        """Queue the AFTER triggers of the statement, in place of those of its earlier parts for the same event."""
        for trigger in self.event.select("AFTER", is_row=False):
            self._group.last_parts[trigger.name] = self
            is_queued = await trigger.is_queued(self._session)
            self._postponed.work.append(partial(self._fire_statement_trigger, trigger, is_queued=is_queued))

    async def fire_after(self, triggers: Sequence[Trigger], old: Row, new: Row) -> None:
        with use_table(self._session, self.event.table):
            for trigger in triggers:
                await trigger.fire(self._session, old, new, self._read_changes(trigger))

    async def _fire_statement_trigger(self, trigger: Trigger, *, is_queued: bool) -> None:
        if is_queued and self._group.last_parts[trigger.name] is self:
            await self.fire_after([trigger], (), ())

    def _read_changes(self, trigger: Trigger) -> Sequence[Change]:
        if not trigger.transitions:
            return ()
        self._group.is_closed = True
        return self._group.changes


class _RowEvents:
    """Rows of any of a statement's runs, in the order of their changes, each with the triggers that it fires."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._collector = RowCollector(session.executor.engine)
        #: Each row begins with the number of its run and triggers.
        self._numbers: dict[tuple[EventRun, tuple[Trigger, ...]], int] = {}
        self._deferred: set[tuple[int, str]] = set()
        #: With deferred triggers, these are the violations of deferred keys, by the position of their row.
        self._violations: dict[int, list[PostponedKey]] = {}
        #: Set if the statement has no other work left.
        self.is_only_work = False

    async def add(self, run: EventRun, triggers: tuple[Trigger, ...], old: Row, new: Row) -> None:
        number = self._numbers.setdefault((run, triggers), len(self._numbers))
        await self._collector.add([(number, len(old), *old, *new)])

    def defer_triggers(self) -> None:
        """Hand the constraint triggers that don't fire with the statement over to the transaction."""
        transaction, fire = self._session.transaction, self._fire_deferred
        last = transaction.postponed_keys[-1].number if transaction.postponed_keys else -1
        for trigger in (one for _, triggers in self._numbers for one in triggers if one.is_deferrable):
            deferred = DeferredTrigger(trigger.table, trigger.name, trigger.is_initially_deferred, last, fire)
            if _identify(trigger) not in self._deferred and transaction.defers(deferred):
                self._deferred.add(_identify(trigger))
                transaction.deferred_triggers.append(deferred)

    async def __call__(self) -> None:
        """Carry out the actions of foreign keys, and fire the triggers that are not deferred."""
        (first, first_triggers), *others = self._numbers
        is_unobserved = self.is_only_work and not (others or first_triggers)
        is_order_free = first.event.keys is not None and not first.event.keys.timing.waits
        keys = KeyRun(self._session, follows_deletions=is_unobserved and is_order_free)
        violations = self._session.transaction.postponed_keys

        async def fire(run: EventRun, triggers: Sequence[Trigger], old: Row, new: Row) -> None:
            if due := [one for one in triggers if _identify(one) not in self._deferred]:
                await keys.flush()
                await run.fire_after(due, old, new)

        with ExitStack() as busy:
            for run in {run for run, _ in self._numbers}:
                busy.enter_context(use_table(self._session, run.event.table))
            async for position, run, triggers, old, new in self._read():
                await fire(run, [one for one in triggers if one.name < KEY_TRIGGER_NAME], old, new)
                if run.keys is not None:
                    start = len(violations)
                    await keys.add(run.keys, old, new)
                    if self._deferred:
                        await keys.flush()
                        if added := violations[start:]:
                            self._violations[position] = added
                await fire(run, [one for one in triggers if one.name >= KEY_TRIGGER_NAME], old, new)
            await keys.flush()

    async def _fire_deferred(self, due: Sequence[DeferredTrigger], check_keys: CheckKeys) -> None:
        names = set(map(_identify, due))
        async for position, run, triggers, old, new in self._read():
            fired = [one for one in triggers if _identify(one) in names]
            await run.fire_after([one for one in fired if one.name < KEY_TRIGGER_NAME], old, new)
            await check_keys(self._violations.get(position, ()))
            await run.fire_after([one for one in fired if one.name >= KEY_TRIGGER_NAME], old, new)

    async def _read(self) -> AsyncIterator[tuple[int, EventRun, tuple[Trigger, ...], Row, Row]]:
        kinds, time_slice, positions = list(self._numbers), TimeSlice(self._session.ctx), count()
        async for batch in read_batches(await self._collector.finish()):
            for number, old_width, *values in list(batch):
                if time_slice.is_over():
                    await time_slice.yield_now()
                run, triggers = kinds[number]
                yield next(positions), run, triggers, tuple(values[:old_width]), tuple(values[old_width:])


def _identify(trigger: Trigger | DeferredTrigger) -> tuple[int, str]:
    return trigger.table.id, trigger.name


def is_written(session: Session, table: Table, row: Row) -> bool:
    """Return True if the running statement has written a row. Raise 27000 if code that it has called did that."""
    writer = get_view(session).find_writer(table, row)
    if writer is Writer.NESTED:
        message = "tuple to be written was already modified by an operation triggered by the current command"
        raise PgError("27000", message, hint="Consider using an AFTER trigger instead of a BEFORE trigger.")
    return writer is not None


def use_table(session: Session, table: Table) -> AbstractContextManager[None]:
    """Keep the code that a write calls from altering the table."""
    return change_write_context(session, busy_tables=(*session.write_context.busy_tables, table))


@asynccontextmanager
async def postpone_triggers(session: Session) -> AsyncIterator[Postponed]:
    """Yield the queue of work that follows the outermost statement. That work may add more, as a cascade does."""
    outer = session.write_context
    if outer.postponed is not None:
        with change_write_context(session, postponed=replace(outer.postponed, is_for_part=True)):
            yield outer.postponed
        return
    postponed = Postponed()
    with change_write_context(session, postponed=postponed):
        yield postponed
    with change_write_context(session, postponed=postponed, view=None):
        while postponed.work:
            batch = postponed.work[::-1]
            postponed.work.clear()
            for events in reversed(batch):
                if isinstance(events, _RowEvents):
                    events.defer_triggers()
                    events.is_only_work = len(batch) == 1
            while batch:
                await batch.pop()()
