"""A session's transaction, which consists of one in the engine and one in the mirror.

The mirror's transaction supplies SET LOCAL and the rollback of SET. Each of the two begins with the first statement
that needs it. Outside a block, both end at Sync or at the end of a simple query.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, nullcontext
from itertools import groupby, takewhile
from typing import NamedTuple

from aurora_mysql.catalog.model import ForeignKey, Index, Table
from aurora_mysql.engine.private_catalog import PrivateCatalog
from aurora_mysql.engine.schema_draft import SchemaDraft, drop_drafts
from aurora_mysql.engine.transaction.read_view import start_snapshot
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.callbacks import Undo
from aurora_mysql.postgresql.mirror.clock import write_begin
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters
from aurora_mysql.postgresql.mirror.names import name_constraint
from aurora_mysql.postgresql.session.advisory_locks import AdvisoryLocks
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.session.notifications import NotificationHub, Notifications
from aurora_mysql.postgresql.session.portals import Portals
from aurora_mysql.postgresql.session.reused_keys import HiddenRows
from aurora_mysql.postgresql.session.searched_values import SearchedValues
from aurora_mysql.postgresql.session.serial_order import Reads, SerialOrder
from aurora_mysql.postgresql.session.settings import Settings
from aurora_mysql.postgresql.statement import CheckKeys, Client, DeferredTrigger, Needs, RowPlan, Session
from aurora_mysql.postgresql.write.violations import is_exact
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.transactions import statements as engine_control

MAX_SAVEPOINTS = 10_000
_EPOCH = dt.datetime(1970, 1, 1)


class _State(NamedTuple):
    """The transaction has this state apart from that of the engine and the mirror."""

    schema_changes: int
    notifications: int
    advisory_locks: int
    postponed_keys: int
    checked_keys: int
    deferred_triggers: tuple[DeferredTrigger, ...]
    deferrals: Mapping[object, bool]
    truncated_tables: frozenset[int]


class _Savepoint(NamedTuple):
    """The client's name for a savepoint may repeat."""

    name: str
    state: _State


class SessionTransaction:
    def __init__(
        self,
        services: InstanceServices,
        ctx: SessionContext,
        client: Client,
        mirror: MirrorConnection,
        settings: Settings,
        portals: Portals,
        hub: NotificationHub,
        serial_order: SerialOrder,
    ) -> None:
        self._serial_order = serial_order
        #: Set while a transaction at SERIALIZABLE uses the engine.
        self._reads: Reads | None = None
        #: Those of the last plan whose searches are in `_reads`. Any other plan counts as reading whole tables.
        self._recorded: Needs | None = None
        self._hidden_rows, self.truncated_tables = HiddenRows(), frozenset[int]()
        self.deferred_triggers: list[DeferredTrigger] = []
        self._services, self._ctx, self._client, self._mirror = services, ctx, client, mirror
        self._settings, self._portals = settings, portals
        self.is_block = self.is_failed = self._uses_engine = False
        #: The engine and the mirror know a savepoint by its index.
        self.savepoints: list[_Savepoint] = []
        self.notifications = Notifications(hub, ctx.database, ctx.connection_id)
        self.advisory_locks = AdvisoryLocks(services.engine, ctx)
        self.postponed_keys = ctx.postponed_keys = list[PostponedKey]()
        #: Those that a check has found resolved, by their numbers. They keep their places, because a rollback to a
        #: savepoint or in a block of code can bring them back.
        self.checked_keys: dict[int, PostponedKey] = {}
        #: By the id of a table, the number of the last violation before its last UPDATE.
        self._updated_children: dict[int, int] = {}
        #: The choices of SET CONSTRAINTS, by the name of a foreign key or None for all. It is replaced, never changed.
        self.deferrals: Mapping[object, bool] = {}
        ctx.survives_deadlocks = True
        self.temporary = ctx.private_catalog = PrivateCatalog(services.engine)
        #: The session sets these. The first raises an error if a deferred foreign key is violated.
        self.before_commit: Callable[[], Awaitable[None]]
        self.on_end: Callable[[], Awaitable[None]]
        self._started_us: int | None = None
        mirror.write_begin = self._write_begin

    @property
    def now(self) -> dt.datetime:
        """The start of the transaction, in UTC."""
        self._started_us = self._started_us or time.time_ns() // 1000
        return _EPOCH + dt.timedelta(microseconds=self._started_us)

    def _write_begin(self) -> str:
        return ";".join([write_begin(self.now), *(f"SAVEPOINT s{index}" for index in range(len(self.savepoints)))])

    @property
    def isolation(self) -> str:
        return "REPEATABLE-READ" if self.keeps_snapshot else "READ-COMMITTED"

    @property
    def may_enter_core(self) -> bool:
        """True if the core can continue the transaction. It would begin the engine's one without the savepoints."""
        ctx = self._ctx
        if self.is_failed or ctx.draft is not None or self._portals.has_streams or not self.temporary.is_empty:
            return False
        if self._settings["transaction_isolation"] == "serializable" and not self.is_read_only:
            return False
        if ctx.transaction is None:
            return not (self.savepoints or self._uses_engine)
        return not self._lacks_snapshot

    def prepare_for_core(self) -> tuple[bool, int | None, bool]:
        """Return `is_block`, the transaction's start, and whether only the engine has a transaction to end."""
        if self._ctx.transaction is not None:
            self._ctx.transaction.read_only = self.is_read_only
        others = (
            self._portals.drop_unnamed(),
            self._mirror.in_transaction,
            self.savepoints,
            self.postponed_keys,
            self.deferrals,
            self.deferred_triggers,
            self.truncated_tables,
        )
        has_effects = self.notifications.mark() or self.notifications.has_messages or self.advisory_locks.mark()
        return self.is_block, self._started_us, not (any(others) or has_effects)

    def continue_after_core(self, is_block: bool, started_us: int | None) -> None:
        self.is_block, self._started_us, self._uses_engine = is_block, started_us, self._ctx.transaction is not None

    @property
    def status(self) -> bytes:
        return b"E" if self.is_failed else b"T" if self.is_block else b"I"

    @property
    def keeps_snapshot(self) -> bool:
        return self._settings["transaction_isolation"] in ("repeatable read", "serializable")

    @property
    def is_read_only(self) -> bool:
        return self._settings["transaction_read_only"] == "on" or engine_control.read_only_of(self._services, self._ctx)

    async def enter_engine(self, *, takes_snapshot: bool = True) -> Transaction:
        """Begin the engine's transaction, unless it is open. LOCK TABLE leaves the snapshot to a later statement."""
        ctx = self._ctx
        if ctx.transaction is None:
            ctx.transaction = self._services.engine.begin(ctx, isolation=self.isolation)
            self._uses_engine = True
            for index in range(len(self.savepoints)):
                ctx.transaction.savepoint(f"s{index}")
        if takes_snapshot and self._lacks_snapshot:
            if self._settings["transaction_isolation"] == "serializable":
                self._reads = self._serial_order.begin()
            ctx.transaction.handle.watch_versions()
            await start_snapshot(ctx.transaction)
        if ctx.draft is not None:
            await ctx.draft.renew_view()
        ctx.transaction.read_only = self.is_read_only
        return ctx.transaction

    @property
    def _lacks_snapshot(self) -> bool:
        transaction = self._ctx.transaction
        return transaction is not None and transaction.has_lasting_view and not transaction.snapshot_lsn

    async def enter_draft(self) -> SchemaDraft:
        if self._ctx.draft is None:
            self._ctx.draft = SchemaDraft(self._services.engine, await self.enter_engine(), self.temporary)
        return self._ctx.draft

    def refuse_read_only(self, command: str) -> None:
        if self.is_read_only or not self._services.engine.is_writer:
            raise PgError("25006", f"cannot execute {command} in a read-only transaction")

    def require_writer(self, command: str) -> None:
        if not self._services.engine.is_writer:
            raise PgError("25006", f"cannot execute {command} during recovery")

    def is_deferred(self, child: Table, key: ForeignKey) -> bool:
        usual = self.deferrals.get(None, key.deferral == "DEFERRED")
        return bool(key.deferral) and self.deferrals.get(name_constraint(child, key.name), usual)

    def split_keys(self, violations: Sequence[PostponedKey]) -> tuple[list[PostponedKey], list[PostponedKey]]:
        """Return the violations that are due, and those that are deferred."""
        parts = list[PostponedKey](), list[PostponedKey]()
        for violation in violations:
            parts[self.is_deferred(violation.child, violation.key)].append(violation)
        return parts

    def list_pending_keys(self) -> list[PostponedKey]:
        return [violation for violation in self.postponed_keys if violation.number not in self.checked_keys]

    def record_update(self, table: Table) -> None:
        if self.postponed_keys:
            self._updated_children[table.id] = self.postponed_keys[-1].number

    def _may_be_updated(self, violation: PostponedKey) -> bool:
        """PostgreSQL checks an updated child only for its last update, so such a violation waits for all triggers."""
        return violation.is_orphan and violation.number <= self._updated_children.get(violation.child.id, -1)

    def defers(self, trigger: DeferredTrigger) -> bool:
        return self.deferrals.get(trigger.name, self.deferrals.get(None, trigger.is_initially_deferred))

    async def fire_deferred(self, check_keys: CheckKeys, due_keys: Sequence[PostponedKey] | None = None) -> None:
        """Fire the constraint triggers that are due, and those that they cause, each after the keys of earlier writes.

        SET CONSTRAINTS passes `due_keys`. Without them, everything is due.
        """
        is_commit, pending = due_keys is None, OrderedDict[int, PostponedKey]()

        async def check_pending(violations: Sequence[PostponedKey]) -> None:
            if checked := [
                one for one in violations if pending.pop(one.number, None) and not self._may_be_updated(one)
            ]:
                await check_keys(checked)
                self.checked_keys.update((one.number, one) for one in checked)

        while due := [one for one in self.deferred_triggers if is_commit or not self.defers(one)]:
            self.deferred_triggers[:] = [one for one in self.deferred_triggers if not is_commit and self.defers(one)]
            pending.update((one.number, one) for one in (self.list_pending_keys() if due_keys is None else due_keys))
            for (fire, last), triggers in groupby(due, lambda trigger: (trigger.fire, trigger.last_violation)):
                await check_pending([pending[number] for number in takewhile(last.__ge__, pending)])
                await fire(list(triggers), check_pending)

    async def record_searches(self, session: Session, entry: CachedStatement, params: Parameters) -> None:
        """Note the rows that a query or write is about to read, if the transaction is SERIALIZABLE.

        Raises 40001 if the transaction's own rows hide one of them.
        """
        if self._reads is not None and isinstance(entry.plan, RowPlan):
            await self._add_searches(session, entry, params, self._reads)
            self._recorded = entry.plan.needs
        tx = self._ctx.transaction
        if tx is not None and tx.keeps_view and await self._hidden_rows.update(session, tx) and entry.statement.tree:
            await self._add_searches(session, entry, params, reads := Reads(0))
            self._hidden_rows.check(session, tx, reads)

    async def _add_searches(self, session: Session, entry: CachedStatement, params: Parameters, reads: Reads) -> None:
        if entry.searches is None:
            builtins = await load_builtins(session.mirror, entry.statement.schema.added)
            entry.searches = SearchedValues(entry.statement, builtins, self._settings["TimeZone"])
        await entry.searches.record(session, params, reads)

    def record_reads(self, needs: Needs) -> None:
        if self._reads is not None and needs is not self._recorded:
            for privilege, database, name in (one for need in needs.contexts for one in need.privileges):
                if privilege != "INSERT":
                    self._reads.add_table((database, name))

    def record_row(self, table: Table, row: Row) -> None:
        if self._reads is not None:
            self._reads.add_values(table, {at: [row[at]] for at in table.key_positions})

    def record_duplicate(self, table: Table, index: Index, row: Row) -> None:
        if self._reads is not None:
            self._serial_order.check(self._services.engine.catalog, self._reads, [(table.database, table.name)])
            positions = [table.position[name.lower()] for name in index.columns] if is_exact(table, index) else []
            self._reads.add_values(table, {at: [row[at]] for at in positions})

    def record_violation(self, child: Table, key: ForeignKey) -> None:
        if self._reads is not None:
            self._reads.add_table((child.database, child.name))
            self._reads.add_table((key.ref_database, key.ref_table))

    def _validate_reads(self) -> AbstractAsyncContextManager[None]:
        transaction = self._ctx.transaction
        if self._reads is None or transaction is None or not transaction.has_writes:
            return nullcontext()
        catalog = self._services.engine.catalog_of(self._ctx)
        tables = filter(None, map(catalog.tables_by_id.get, transaction.handle.list_written_tables()))
        return self._serial_order.validate(catalog, self._reads, list(map(transaction.own_rows, tables)))

    async def begin(self) -> None:
        if self.is_block:
            self.warn("25001", "there is already a transaction in progress")
        self.is_block, self._started_us = True, self._started_us or time.time_ns() // 1000

    async def change_settings(self, sql: str) -> None:
        """Run SET or RESET in the mirror. A savepoint around the statement would break SET TRANSACTION."""
        await self._enter_mirror()
        was_read_only = self._settings["transaction_read_only"] == "on"
        await self._mirror.run_script(sql)
        await self.reload_settings()
        if was_read_only and self._uses_engine and self._settings["transaction_read_only"] == "off":
            raise PgError("25001", "transaction read-write mode must be set before any query")

    async def reload_settings(self) -> None:
        before = self.keeps_snapshot, self._settings["transaction_isolation"] == "serializable"
        await self._settings.reload()
        if (
            self._uses_engine
            and (self.keeps_snapshot, self._settings["transaction_isolation"] == "serializable") != before
        ):
            raise PgError("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")

    async def commit(self) -> None:
        self.is_block = False  # a failed commit also ends the block
        await self._portals.prepare_commit()
        await self.before_commit()
        async with self._validate_reads():
            if (draft := self._ctx.draft) is None:
                await engine_control.commit(self._ctx)
            else:
                try:
                    await draft.commit()
                finally:
                    self._ctx.transaction = self._ctx.draft = None
        self._portals.release_savepoints(-1)
        self.notifications.commit()
        await self._end("COMMIT")

    async def roll_back(self) -> None:
        await self._portals.close_all()
        await self._roll_back_engine()
        await self._end("ROLLBACK")

    async def _roll_back_engine(self) -> None:
        await engine_control.rollback(self._ctx)
        self.advisory_locks.roll_back_to(0)
        draft, self._ctx.draft = self._ctx.draft, None
        if draft is not None:
            await draft.discard()

    async def drop_temporary_objects(self) -> None:
        await asyncio.shield(drop_drafts(self._services.engine, self.temporary.clear()))

    async def close(self) -> None:
        """End the session: roll back, and release what outlasts transactions."""
        self.notifications.stop_listening()
        self.advisory_locks.release_session_locks()
        async with AsyncExitStack() as cleanup:
            for step in (self.on_end, self.drop_temporary_objects, self._roll_back_engine):
                cleanup.push_async_callback(step)
            await self._portals.close_all(-1)

    async def fail(self) -> None:
        """Abort the transaction, or its innermost savepoint, after an error."""
        if not self.is_block:
            await self.roll_back()
            return
        self.is_failed = True
        await self._portals.close_all(len(self.savepoints))
        if not self.savepoints or (self._uses_engine and self._ctx.transaction is None):
            await self._roll_back_engine()
        elif not self._portals.has_streams:
            # Other sessions, such as the rest of a deadlock, don't wait for the client's ROLLBACK TO.
            await self._undo_savepoint(len(self.savepoints) - 1)

    async def _undo_savepoint(self, index: int) -> None:
        if (transaction := self._ctx.transaction) is not None:
            await transaction.rollback_to_savepoint(f"s{index}")
            await transaction.unlock_rows_since(transaction.get_savepoint_mark(f"s{index}"))
        self.advisory_locks.roll_back_to(self.savepoints[index].state.advisory_locks)

    async def add_savepoint(self, name: str) -> None:
        self.require_block("SAVEPOINT")
        index = len(self.savepoints)
        if index >= MAX_SAVEPOINTS:
            raise PgError("54000", f"a transaction may have {MAX_SAVEPOINTS} savepoints at most")
        if self._ctx.transaction is not None:
            self._ctx.transaction.savepoint(f"s{index}")
        await self._pass_on(f"SAVEPOINT s{index}")
        self.savepoints.append(_Savepoint(name, self._save_state()))

    def _save_state(self) -> _State:
        schema_changes = 0 if self._ctx.draft is None else self._ctx.draft.mark()
        marks = self.notifications.mark(), self.advisory_locks.mark(), len(self.postponed_keys)
        triggers = tuple(self.deferred_triggers)
        return _State(schema_changes, *marks, len(self.checked_keys), triggers, self.deferrals, self.truncated_tables)

    def _restore_state(self, state: _State) -> None:
        if self._ctx.draft is not None:
            self._ctx.draft.roll_back_to(state.schema_changes)
        self.notifications.roll_back_to(state.notifications)
        self.advisory_locks.roll_back_to(state.advisory_locks)
        del self.postponed_keys[state.postponed_keys :]
        while len(self.checked_keys) > state.checked_keys:
            self.checked_keys.popitem()
        self.deferred_triggers[:] = state.deferred_triggers
        self.deferrals, self.truncated_tables = state.deferrals, state.truncated_tables

    async def mark(self) -> Undo:
        """Return the function that rolls back to this point, for a block of code that has a handler."""
        transaction = self._ctx.transaction or await self.enter_engine()
        position = transaction.statement_mark()
        state, portal_count = self._save_state(), self._portals.added_count

        async def undo() -> None:
            await self._portals.close_code_cursors_since(portal_count)
            if self._ctx.transaction is not transaction:
                raise _describe_lost_transaction()
            await transaction.go_back_to(position)
            await transaction.unlock_rows_since(position)
            self._restore_state(state)

        return undo

    async def release_savepoint(self, name: str) -> None:
        index = self._find_savepoint(name, "RELEASE SAVEPOINT")
        if self._ctx.transaction is not None:
            self._ctx.transaction.release_savepoint(f"s{index}")
        await self._pass_on(f"RELEASE s{index}")
        del self.savepoints[index:]
        self._portals.release_savepoints(index)

    async def roll_back_to(self, name: str) -> None:
        index = self._find_savepoint(name, "ROLLBACK TO SAVEPOINT")
        await self._portals.close_all(index + 1)
        await self._portals.buffer_streams()
        if self._uses_engine and self._ctx.transaction is None:
            raise _describe_lost_transaction()
        await self._undo_savepoint(index)
        await self._pass_on(f"ROLLBACK TO s{index}")
        if self._settings.is_provisional:
            await self._settings.reload()
        del self.savepoints[index + 1 :]
        self._restore_state(self.savepoints[index].state)
        self.is_failed = False

    def require_block(self, command: str) -> None:
        if not self.is_block:
            raise PgError("25P01", f"{command} can only be used in transaction blocks")

    def refuse_block(self, command: str) -> None:
        if self.is_block:
            raise PgError("25001", f"{command} cannot run inside a transaction block")

    def refuse_batch(self, command: str) -> None:
        """Raise 25001 for a statement that commits by itself, unless the transaction has changed nothing yet."""
        self.refuse_block(command)
        if self._ctx.draft is not None or (self._ctx.transaction is not None and self._ctx.transaction.has_writes):
            raise PgError("25001", f"{command} cannot run inside a transaction block")

    def warn(self, sqlstate: str, message: str) -> None:
        self._client.send(messages.encode_notice(b"N", {"S": "WARNING", "V": "WARNING", "C": sqlstate, "M": message}))

    def _find_savepoint(self, name: str, command: str) -> int:
        self.require_block(command)
        for index in reversed(range(len(self.savepoints))):
            if self.savepoints[index].name == name:
                return index
        raise PgError("3B001", f'savepoint "{name}" does not exist')

    async def _pass_on(self, sql: str) -> None:
        if self._mirror.in_transaction:
            await self._mirror.post(sql)

    async def _enter_mirror(self) -> None:
        if not self._mirror.in_transaction:
            self._mirror.in_transaction = True
            await self._mirror.post(self._write_begin())

    async def _end(self, command: str) -> None:
        self.is_block = self.is_failed = self._uses_engine = False
        self._started_us = None
        self.savepoints.clear()
        self.postponed_keys.clear()
        self.checked_keys.clear()
        self._updated_children.clear()
        self.deferred_triggers.clear()
        self._reads = self._recorded = None
        self._hidden_rows, self.truncated_tables = HiddenRows(), frozenset()
        self.deferrals = {}
        self.notifications.roll_back_to(0)
        self.advisory_locks.roll_back_to(0)
        await self.on_end()
        if self._mirror.in_transaction:
            await self._mirror.end_transaction(command)
        if self._settings.is_provisional:
            await self._settings.reload()


def _describe_lost_transaction() -> PgError:
    return PgError("40000", "an error has rolled back the whole transaction", hint="Run ROLLBACK.")
