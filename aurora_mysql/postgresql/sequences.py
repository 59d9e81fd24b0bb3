"""Generate the values of sequences, from counters that the redo log keeps above every value that was used."""

from __future__ import annotations

from dataclasses import replace
from weakref import WeakKeyDictionary, ref

from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.catalog.postgresql import PostgresqlObject, is_temporary_name
from aurora_mysql.core.lock_names import Resource, name_metadata_lock, name_user_lock
from aurora_mysql.engine.auto_increment import max_auto_increment
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.unique_values import check_counters
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.names import read_annotations, read_maximum, read_minimum, read_start
from aurora_mysql.redo.record import Commit
from aurora_mysql.sql.context.session import SessionContext

#: A table stands for the sequence of its AUTO_INCREMENT column.
AnySequence = Table | PostgresqlObject
_Identity = tuple[str, str] | tuple[int] | int
#: As in PostgreSQL, the log is this many values ahead. A new writer skips them.
_LOGGED_AHEAD = 32


class SequenceCounters:
    """The positions of the sequences on one instance."""

    def __init__(self, engine: Engine) -> None:
        self._get_engine = ref(engine)
        self._epoch = 0
        #: The number of the next value, by counter. The engine's counter is the first number that is not logged.
        self._next: dict[int, int] = {}

    @property
    def _engine(self) -> Engine:
        engine = self._get_engine()
        assert engine is not None
        if (epoch := 0 if engine.log is None else engine.log.epoch) != self._epoch:
            self._epoch, self._next = epoch, {}
        return engine

    def _peek(self, counter_id: int) -> int:
        logged = self._engine.auto_increment.counters.get(counter_id)
        return self._next.get(counter_id) or logged or 1

    def read_position(self, sequence: AnySequence) -> tuple[int, bool]:
        """Return last_value and is_called."""
        if isinstance(sequence, Table):
            following = self._engine.auto_increment.peek(sequence)
            return (following, False) if following <= read_start(sequence) else (following - 1, True)
        state = sequence.sequence
        assert state is not None
        if not (used := self._peek(state.counter_id) - 1):
            return state.position, state.is_called
        value = state.compute_value(used)
        return (state.maximum if state.increment > 0 else state.minimum) if value is None else value, True

    async def take(self, ctx: SessionContext, sequence: AnySequence, count: int) -> list[int]:
        """Return the next values. A rollback doesn't release them. Raises 2200H at the end of the sequence."""
        # The loop ends without a wait, so that no schema change can copy the position before it has moved.
        while not await self._prepare(ctx, sequence := self._find_current(ctx, sequence), count):
            pass
        if isinstance(sequence, Table):
            first = self._engine.auto_increment.next(sequence, count, as_sequence=sequence.has_sequence)
            if first + count - 1 > (limit := _find_maximum(sequence)):
                self._engine.auto_increment.release(sequence, first, count)
                raise _describe_end(get_name(sequence), "maximum", limit)
            return list(range(first, first + count))
        state = sequence.sequence
        assert state is not None
        end = self._peek(state.counter_id) + count
        values = [state.compute_value(number) for number in range(end - count, end)]
        if values[-1] is None:
            limit = state.maximum if state.increment > 0 else state.minimum
            raise _describe_end(sequence.name, "maximum" if state.increment > 0 else "minimum", limit)
        self._next[state.counter_id] = end
        return [value for value in values if value is not None]

    def _find_current(self, ctx: SessionContext, old: AnySequence) -> AnySequence:
        catalog = self._engine.catalog_of(ctx)
        current = catalog.table(old.database, old.name) if isinstance(old, Table) else catalog.objects.get(old.key)
        if current is None or (isinstance(current, Table) and current.auto_increment_column is None):
            raise PgError("42P01", f'relation "{get_name(old)}" does not exist')
        return current

    async def _prepare(self, ctx: SessionContext, sequence: AnySequence, count: int) -> bool:
        """Return True if the values can be taken now. Otherwise wait for one thing that they need."""
        engine, resource = self._engine, name_lock(sequence)
        is_held = ctx.transaction is not None and ctx.transaction.handle.uses_table(sequence.id)
        if not is_held and not engine.locks.is_free(resource, "S"):  # a transaction may be changing the sequence
            owner = engine.locks.create_owner(ctx)
            try:
                if await engine.locks.acquire(owner, resource, "S", engine.get_metadata_timeout_s(ctx)):
                    return False
            finally:
                engine.locks.release_all(owner)
        if isinstance(sequence, Table):
            was_checked = engine.auto_increment.is_checked(sequence)
            await self._check_counter(ctx, sequence)
            return was_checked
        assert sequence.sequence is not None
        counter_id = sequence.sequence.counter_id
        following = self._next.setdefault(counter_id, self._peek(counter_id))
        if following + count <= (engine.auto_increment.counters.get(counter_id) or 0):
            return True
        await engine.commit_log.commit(Commit(counters={counter_id: following + count + _LOGGED_AHEAD}))
        return False

    async def log_counter(self, table: Table) -> None:
        """Keep later writers from repeating the ids of a table that no row has yet."""
        if counters := self._engine.auto_increment.unlogged_counters([table.id]):
            await self._engine.commit_log.commit(Commit(counters=counters))

    async def _check_counter(self, ctx: SessionContext, table: Table) -> None:
        if not self._engine.auto_increment.is_checked(table):
            tx = self._engine.begin(ctx, isolation="READ-COMMITTED")  # the session's own may be running a query
            try:
                await check_counters(tx, table)
            finally:
                await tx.rollback()

    async def move(self, ctx: SessionContext, sequence: AnySequence, value: int, *, is_called: bool) -> None:
        """Run setval(). As in PostgreSQL, a rollback doesn't undo it."""
        if isinstance(sequence := self._find_current(ctx, sequence), Table):
            await self._move_counter(ctx, sequence, value, is_called)
            return
        engine = self._engine
        async with engine.schema.with_table_exclusive(ctx, ()):
            catalog = engine.catalog_of(ctx)
            current = catalog.objects.get(sequence.key)
            if current is None or (state := current.sequence) is None:
                raise PgError("42P01", f'relation "{sequence.name}" does not exist')
            _check_bounds(sequence.name, value, state.minimum, state.maximum)
            self._next.pop(state.counter_id, None)
            state = replace(state, counter_id=catalog.next_table_id, position=value, is_called=is_called)
            objects = {current.key: replace(current, sequence=state)}
            delta = CatalogDelta(objects=objects, next_table_id=state.counter_id + 1)
            if ctx.draft is not None and ctx.draft.has_changed("objects", current.key):
                await ctx.draft.add(delta)
            elif ctx.private_catalog is not None and is_temporary_name(current.identity):
                await engine.schema.commit(ctx, CatalogDelta(next_table_id=delta.next_table_id), ())
                ctx.private_catalog.apply(delta)
            else:
                await engine.schema.commit(ctx, delta, ())

    async def _move_counter(self, ctx: SessionContext, table: Table, value: int, is_called: bool) -> None:
        _check_bounds(get_name(table), value, read_minimum(table), _find_maximum(table))
        await self._check_counter(ctx, table)
        numbering, following = self._engine.auto_increment, value + is_called
        if following < numbering.peek(table):
            await self._engine.commit_log.commit(Commit(counters=numbering.describe_lowering(table, following)))
        else:
            numbering.counters.raise_to(table.id, following)
            await self.log_counter(table)


_COUNTERS: WeakKeyDictionary[Engine, SequenceCounters] = WeakKeyDictionary()


def get_counters(engine: Engine) -> SequenceCounters:
    if engine not in _COUNTERS:
        _COUNTERS[engine] = SequenceCounters(engine)
    return _COUNTERS[engine]


def name_lock(sequence: AnySequence) -> Resource:
    """Return the lock that a transaction holds while it changes a sequence. GET_LOCK takes only lower-case names."""
    return name_metadata_lock(sequence.id) if isinstance(sequence, Table) else name_user_lock(f"SEQUENCE {sequence.id}")


def get_name(sequence: AnySequence) -> str:
    if not isinstance(sequence, Table):
        return sequence.name
    column = sequence.auto_increment_column
    return read_annotations(sequence).get("sequence") or f"{sequence.name}_{column and column.name}_seq"


def _identify(sequence: AnySequence) -> _Identity:
    """Return a key for a sequence that outlasts changes of its definition."""
    if not isinstance(sequence, Table):
        return sequence.id
    # Only a table with a serial or identity column keeps its creation time when it is rebuilt.
    return (sequence.create_time_us,) if sequence.has_sequence else (sequence.database, sequence.name)


def _find_maximum(table: Table) -> int:
    assert table.auto_increment_column is not None
    return read_maximum(table) or max_auto_increment(table.auto_increment_column)


def _describe_end(name: str, end: str, limit: int) -> PgError:
    return PgError("2200H", f'nextval: reached {end} value of sequence "{name}" ({limit})')


def _check_bounds(name: str, value: int, minimum: int, maximum: int) -> None:
    if not minimum <= value <= maximum:
        raise PgError("22003", f'setval: value {value} is out of bounds for sequence "{name}" ({minimum}..{maximum})')


class SessionSequences:
    """Uses sequences for one session, and remembers their values for currval() and lastval()."""

    def __init__(self, engine: Engine, ctx: SessionContext) -> None:
        self._engine, self._counters, self._ctx = engine, get_counters(engine), ctx
        self._current: dict[_Identity, int] = {}
        self._last: _Identity | None = None
        #: This finds the last table again after a rollback has restored its old name.
        self._last_id = 0

    async def take(self, sequence: AnySequence, count: int) -> list[int]:
        values = await self._counters.take(self._ctx, sequence, count)
        self.remember(sequence, values[-1])
        return values

    def remember(self, sequence: AnySequence, value: int) -> None:
        self._last, self._last_id = _identify(sequence), sequence.id
        self._current[self._last] = value

    async def move(self, sequence: AnySequence, value: int, *, is_called: bool) -> None:
        await self._counters.move(self._ctx, sequence, value, is_called=is_called)
        if is_called:
            self._current[_identify(sequence)] = value

    def get_current(self, sequence: AnySequence) -> int:
        if (value := self._current.get(_identify(sequence))) is None:
            raise PgError("55000", f'currval of sequence "{get_name(sequence)}" is not yet defined in this session')
        return value

    def get_last(self) -> int:
        if self._last is None or not self._exists(self._last):
            raise PgError("55000", "lastval is not yet defined in this session")
        return self._current[self._last]

    def _exists(self, identity: _Identity) -> bool:
        catalog = self._engine.catalog_of(self._ctx)
        if isinstance(identity, tuple):
            is_unchanged = self._last_id in catalog.tables_by_id
            return is_unchanged or any(_identify(table) == identity for table in catalog.tables.values())
        return any(one.id == identity for one in catalog.objects.values())

    def name_table(self, database: str, name: str, old_name: str | None) -> None:
        """Follow the names that identify the counters of MySQL's tables, after a table is created or renamed."""
        if old_name is not None and (database, old_name) in self._current:
            self._current[database, name] = self._current[database, old_name]
            self._last = (database, name) if self._last == (database, old_name) else self._last
        else:
            self._current.pop((database, name), None)
        if self._last is not None and self._last not in self._current:
            self._last = None

    def forget(self) -> None:
        self._current, self._last = {}, None
