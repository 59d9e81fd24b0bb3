"""Holds the schema changes of an open transaction, which other sessions don't see until it commits.

Each changed table gets a *draft*: a definition with a new id, which is logged in `Catalog.drafts` and has no public
name. A draft shares the storage of the table that it replaces, unless the change copies the rows. Nothing is dropped
and no stored row changes before the end, so a rollback or a crash leaves only drafts to drop. The transaction keeps
exclusive metadata locks on the tables that it has replaced, and on the parents of its foreign keys.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import logging
from collections.abc import Iterable, Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, NamedTuple

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.bound_grants import describe_bindings, list_affected_names
from aurora_mysql.catalog.duckdb_schema import (
    create_table_statements,
    drop_table_statements,
    drop_unshared_statements,
    quote,
    view_statement,
)
from aurora_mysql.catalog.model import DELTA_KINDS, INTERNAL_DATABASE, Catalog, CatalogDelta, StoredIn, Table
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.catalog.postgresql_references import list_definitions, may_use_missing
from aurora_mysql.core.lock_names import Resource, name_metadata_lock
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.private_catalog import PrivateCatalog, merge_deltas
from aurora_mysql.engine.transaction.queries import query_stream
from aurora_mysql.engine.transaction.read_view import take_view
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.redo.record import Commit, RowsBefore, TableChange

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine

log = logging.getLogger(__name__)

#: The most drafts of one transaction. Every instance has a DuckDB table or view for each.
MAX_DRAFTS = 20_000


class Step(NamedTuple):
    """One change of the transaction's catalog. The binary log repeats the steps in order.

    Attributes:
        replaced: the definitions that `delta` has replaced.
        text, time: the schema statement and its start, or '' if replicas have nothing to repeat.
        copied: a table whose rows, with the transaction's changes so far, were copied to its draft.
        follows_private: this step or an earlier one has changed a definition that stays private.
    """

    delta: CatalogDelta
    replaced: CatalogDelta
    text: str = ""
    time: dt.datetime | None = None
    copied: Table | None = None
    follows_private: bool = False


@dataclass(frozen=True, slots=True)
class CommittingDraft:
    """Describes a draft's commit to the binary log. `changes` has the rows of copied tables too."""

    steps: Sequence[Step]
    changes: Sequence[TableChange]


class SchemaDraft:
    """Belongs to the transaction of one session, which must end it with :meth:`commit` or :meth:`discard`."""

    def __init__(self, engine: Engine, tx: Transaction, private: PrivateCatalog) -> None:
        self._engine, self._tx, self._ctx, self._private = engine, tx, tx.ctx, private
        self._owner = engine.locks.create_owner(tx.ctx)
        self._steps: list[Step] = []
        self._drafts: dict[int, Table] = {}
        self._first_catalog = engine.catalog
        #: The public objects that the steps may have used. They have no locks, so the commit checks them.
        self._seen_objects: dict[tuple[str, str, str], PostgresqlObject] = {}
        #: The public state of the tables whose bound grants the steps affect. GRANT takes no lock either.
        self._seen_bindings: dict[tuple[str, str], object] = {}
        #: The accounts whose grants the steps change. A later account of the same name must not get those.
        self._seen_users: dict[tuple[str, str], User | None] = {}
        #: The session's catalog and this transaction's view of it.
        self._catalogs: tuple[Catalog, Catalog] | None = None
        #: Set while the final commit is prepared.
        self.committing: CommittingDraft | None = None

    @property
    def catalog(self) -> Catalog:
        """The session's catalog with the transaction's changes. It is the same object until one of them changes."""
        public = self._private.catalog
        if not self._steps:
            return public
        if self._catalogs is None or self._catalogs[0] is not public:
            self._catalogs = public, public.apply(self._merge_changes(), is_private=True)
        return self._catalogs[1]

    @property
    def has_private(self) -> bool:
        """True if the transaction has changed a definition that stays private."""
        return bool(self._steps) and self._steps[-1].follows_private

    def mark(self) -> int:
        return len(self._steps)

    def roll_back_to(self, mark: int) -> None:
        """Forget the changes after `mark`. Their drafts and locks stay until the transaction ends."""
        if mark < len(self._steps):
            del self._steps[mark:]
            self._catalogs = None

    async def renew_view(self) -> None:
        """Let the transaction's read view show its drafts, if no other table has changed since the view was opened.

        Otherwise reading a draft may raise 1412.
        """
        engine, tx, changes = self._engine, self._tx, self._engine.row_store.changes
        if not tx.snapshot_lsn or changes.changed_since(tx.snapshot_lsn).isdisjoint(self._drafts):
            return
        await engine.apply_queue.wait(engine.visible_lsn)
        with engine.collector.pause():  # the new view must have no commit that this check has missed
            tables = (engine.catalog.tables_by_id.get(one) for one in changes.changed_since(tx.snapshot_lsn))
            if all(one is None or one.id in self._drafts or one.database == INTERNAL_DATABASE for one in tables):
                tx.handle.end_view()
                engine.read_views.release_ended((tx.id,))
                await take_view(tx)

    async def copy_written(self, tables: Iterable[Table]) -> bool:
        """Copy those of `tables` that the transaction has written to new drafts. Return True if there were any.

        ALTER TABLE reads only stored rows, so this must precede it. Raises the errors of `SchemaChanges.commit`.
        """
        written = {table.id: table for table in tables if self._is_written(table)}
        for table in written.values():
            await self._copy(table)
        return bool(written)

    def _is_written(self, table: Table) -> bool:
        return table.id in self._tx.handle.list_written_tables() and bool(self._tx.own_rows(table))

    async def _copy(self, table: Table) -> None:
        engine, tx = self._engine, self._tx
        async with engine.schema.with_table_exclusive(self._ctx, [table]):
            await self._keep_locks([table])
            draft = self._continue_counter(table, table.with_new_storage(engine.catalog.next_table_id))
            await self._log(CatalogDelta(next_table_id=draft.id + 1), [draft], create_table_statements(draft))
        sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM {table.physical_name}"
        async with aclosing(await query_stream(tx, sql, tables=[table], latest=True)) as batches:
            async for rows in batches:
                change = TableChange(draft.id, rows, (), RowsBefore())
                await engine.backpressure.wait_to_commit(self._ctx, [change])
                await engine.commit_log.commit(Commit(changes=[change], gtid_count=0))
        self._add_step(CatalogDelta(tables={(table.database, table.name): draft}), copied=table)

    async def add(
        self,
        delta: CatalogDelta,
        statements: Sequence[str] = (),
        lock: Sequence[Table] = (),
        changes: Sequence[TableChange] = (),
        *,
        text: str = "",
        time: dt.datetime | None = None,
    ) -> None:
        """Take the place of `SchemaChanges.commit` for a change that was planned on :attr:`catalog`."""
        engine, catalog = self._engine, self.catalog
        internal = {key: table for key, table in delta.tables.items() if key[0] == INTERNAL_DATABASE}
        tables = {key: table for key, table in delta.tables.items() if key not in internal}
        replaced = [catalog.tables[key] for key in tables if key in catalog.tables]
        async with engine.schema.with_table_exclusive(self._ctx, [*lock, *replaced]):
            if engine.catalog.next_table_id != catalog.next_table_id:
                raise StalePlanError("a table id may be taken")
            await self._keep_locks([*lock, *replaced])
            postponed = set(drop_table_statements(replaced))
            statements = [statement for statement in statements if statement not in postponed]
            next_id = delta.next_table_id or catalog.next_table_id
            for key, table in tables.items():
                if table is not None and (old := catalog.tables_by_id.get(table.id)) is not None:
                    assert not self._is_written(old), "the new id would lack the transaction's rows"
                    storage = table.stored or StoredIn(table.id, table.stored_columns)
                    tables[key] = draft = self._continue_counter(old, replace(table, id=next_id, stored=storage))
                    statements.append(view_statement(draft))
                    next_id += 1
            drafts = [table for table in tables.values() if table is not None]
            if drafts or next_id != catalog.next_table_id:
                await self._log(CatalogDelta(tables=internal, next_table_id=next_id), drafts, statements, changes)
        self._add_step(replace(delta, tables=tables, next_table_id=None), text, time)

    def _continue_counter(self, old: Table, new: Table) -> Table:
        counters = self._engine.auto_increment
        option = 0 if counters.was_lowered(old) else new.auto_increment
        return replace(new, auto_increment=max(option, counters.peek(old)))

    async def _keep_locks(self, tables: Iterable[Table]) -> None:
        for table in tables:
            await self.keep_lock(name_metadata_lock(table.id))

    async def keep_lock(self, resource: Resource) -> None:
        """Hold an exclusive lock until the changes are public or undone."""
        await self._engine.locks.acquire(self._owner, resource, "X", self._engine.get_metadata_timeout_s(self._ctx))

    async def _log(
        self,
        delta: CatalogDelta,
        drafts: Sequence[Table],
        statements: Sequence[str],
        changes: Sequence[TableChange] = (),
    ) -> None:
        if len(self._drafts) + len(drafts) > MAX_DRAFTS:
            raise mysql_error(ER.NOT_SUPPORTED_YET, f"more than {MAX_DRAFTS} changes of tables in one transaction")
        by_id = {table.id: table for table in drafts}
        self._drafts.update(by_id)  # first, because a cancelled commit may still take effect
        await self._engine.schema.commit(self._ctx, replace(delta, drafts=by_id), statements, changes=changes)

    def _add_step(
        self, delta: CatalogDelta, text: str = "", time: dt.datetime | None = None, copied: Table | None = None
    ) -> None:
        has_private = self.has_private or self._private.split(delta)[1] != CatalogDelta()
        self._seen_objects.update(self._engine.catalog.objects)
        for key in delta.grants:
            self._seen_users.setdefault(key[:2], self._engine.catalog.users.get(key[:2]))
        affected = list_affected_names(self.catalog, delta) - self._seen_bindings.keys()
        self._seen_bindings |= describe_bindings(self._engine.catalog, affected)
        self._steps.append(Step(delta, self.catalog.inverse(delta), text, time, copied, has_private))
        self._catalogs = None

    def has_changed(self, kind: str, key: object) -> bool:
        """Return True if the transaction has created, changed or dropped the definition with this key."""
        return any(key in getattr(step.delta, kind) for step in self._steps)

    def _merge_changes(self) -> CatalogDelta:
        return merge_deltas(step.delta for step in self._steps)

    async def commit(self) -> None:
        """Publish the definitions together with the transaction's rows, and end it. After an error nothing remains.

        Raises:
            MySQLError: 1050, 1049 or 1412 if another session has made a conflicting change; those of a commit.
        """
        try:
            if self._steps:
                await self._publish()
            else:
                await self._tx.commit()
        finally:
            if self._steps:
                self._tx.discard()
            await self.discard()

    async def _publish(self) -> None:
        engine, (changes, _) = self._engine, await self._tx.freeze()
        await engine.backpressure.wait_to_commit(self._ctx, changes)
        async with engine.schema.with_table_exclusive(self._ctx, ()):
            delta, private = self._private.split(self._merge_changes())
            self._check_conflicts(delta)
            staying = {table.id for table in self._private.list_tables(after=private)}
            drafts = _list_own(engine, [*self._drafts.values(), *self._private.list_tables()])
            delta = replace(delta, drafts=dict.fromkeys(table.id for table in drafts if table.id not in staying))
            after = engine.catalog.apply(delta)
            drops = drop_unshared_statements(engine.catalog.list_replaced(delta), after)
            kept = [change for change in changes if change.table_id in after.tables_by_id]
            counters = engine.auto_increment.unlogged_counters(change.table_id for change in kept)
            steps = [step._replace(delta=self._private.split(step.delta)[0]) for step in self._steps]
            self.committing = CommittingDraft([step for step in steps if step.delta != CatalogDelta()], changes)
            await engine.schema.commit(self._ctx, delta, drops, changes=kept, counters=counters)
            self._private.apply(private)
            self._drafts.clear()

    def _check_conflicts(self, delta: CatalogDelta) -> None:
        catalog, original = self._engine.catalog, merge_deltas(step.replaced for step in reversed(self._steps))
        for kind in DELTA_KINDS:
            for key, definition in getattr(delta, kind).items():
                before, current = getattr(original, kind)[key], getattr(catalog, kind).get(key)
                if kind == "grants":
                    user = catalog.users.get(key[:2])
                    if current is not before or user is None or user is not self._seen_users[key[:2]]:
                        raise mysql_error(ER.TABLE_DEF_CHANGED)
                    continue
                if definition is not None and key[0] not in catalog.databases:
                    raise mysql_error(ER.BAD_DB_ERROR, key[0])
                if before is None and definition is not None and (current is not None or key in catalog.views):
                    raise mysql_error(ER.TABLE_EXISTS_ERROR, key[-1])
                if current is not before:
                    raise mysql_error(ER.TABLE_DEF_CHANGED)
        names = {*delta.tables, *(key[2:] for key in delta.grants)}
        seen = {name: one for name, one in self._seen_bindings.items() if name in names}
        if describe_bindings(catalog, seen) != seen:
            raise mysql_error(ER.TABLE_DEF_CHANGED)
        self._check_dependencies(delta)

    def _check_dependencies(self, delta: CatalogDelta) -> None:
        """Raise 1412 if another session has dropped an object that `delta` uses, or has used one that it drops."""
        if not self._seen_objects:
            return
        after, seen = self._engine.catalog.apply(delta), self._seen_objects.values()
        if may_use_missing(list_definitions(delta), (one for one in seen if one.key not in delta.objects), after):
            raise mysql_error(ER.TABLE_DEF_CHANGED)
        dropped = [one for one in seen if one.key in delta.objects and one.key not in after.objects]
        if dropped:
            changed = list_definitions(self._first_catalog.difference(after))
            own = set(map(id, list_definitions(delta)))
            if may_use_missing([one for one in changed if id(one) not in own], dropped, after):
                raise mysql_error(ER.TABLE_DEF_CHANGED)

    async def discard(self) -> None:
        """Drop the remaining drafts and release the locks. This continues if the caller is cancelled."""

        async def drop() -> None:
            try:
                await drop_drafts(self._engine, self._drafts.values())
            finally:
                self._engine.locks.release_all(self._owner)

        await asyncio.shield(drop())


def _list_own(engine: Engine, drafts: Iterable[Table]) -> list[Table]:
    """Return the drafts that exist. If the creation of one has failed, another table may have its id."""
    return [table for table in drafts if engine.catalog.drafts.get(table.id) is table]


async def drop_drafts(engine: Engine, drafts: Iterable[Table]) -> None:
    """Drop those of the drafts that still exist. After a failure they are left to the next writer."""
    session, drafts = NoSession(), _list_own(engine, drafts)
    if not drafts or not engine.is_writer:
        return
    try:
        async with engine.schema.with_internal_change(session, ignores_read_lock=True):
            delta = CatalogDelta(drafts=dict.fromkeys(table.id for table in _list_own(engine, drafts)))
            drops = drop_unshared_statements(engine.catalog.list_replaced(delta), engine.catalog.apply(delta))
            await engine.schema.commit(session, delta, drops)
    except MySQLError as error:
        log.warning("failed to drop the tables of an unfinished transaction; the next writer tries again: %s", error)
