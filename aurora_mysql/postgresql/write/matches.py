"""Find and lock the rows of UPDATE or DELETE.

As in PostgreSQL, a row that another transaction changed after it was read is evaluated again in its new version, even
if that has another key. At REPEATABLE READ, this is a serialization failure.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import aclosing
from functools import cached_property
from typing import NamedTuple

from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import ESCALATION_LOCKS, escalate_locks
from aurora_mysql.engine.transaction.locking import lock_keys, try_lock_whole_table
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import (
    RowCollector,
    WriteInput,
    append_rows,
    collect_rows,
    create_spool,
    read_batches,
    read_distinct,
)
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.expressions import map_rows
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Session, get_view
from aurora_mysql.postgresql.tree import SKIP_LOCKED, Node
from aurora_mysql.postgresql.write.recheck import Recheck
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.postgresql.write.versions import lock_newest, may_have_changed
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.util.lsn import Lsn


class Found(NamedTuple):
    matches: WriteInput
    seen_lsn: Lsn


class MatchFinder:
    """Finds matches: stored rows, each followed by the texts of `extras`, which may read other tables.

    Beyond `width`, a match of :meth:`find` has the values that :meth:`lock` needs. A `tree` replaces the statement's.
    """

    def __init__(self, target: Target, extras: Sequence[Node], mode: LockMode, tree: Node | None = None) -> None:
        self._mode, self._target, scope = mode, target, target.scope
        self._tree, self.width = tree or scope.tree, len(target.table.columns) + len(extras)
        self._recheck = Recheck([scope], self._tree, extras)
        self._extras = [*extras, *self._recheck.inputs]
        self.rows = RowQuery.try_build(
            scope.statement, scope.builtins, scope.time_zone, self._tree, self._extras, [scope.index]
        )

    @cached_property
    def _query(self) -> Query:
        scope = self._target.scope
        node = {**self._tree, "targetList": [{"node": "TARGETENTRY", "expr": extra} for extra in self._extras]}
        return Query(scope.statement, node, stored=[(scope.index, at) for at in range(len(scope.table.columns))])

    async def find(self, session: Session, tx: Transaction, params: Parameters, *, is_distinct: bool = True) -> Found:
        """Search without locks. Unless the result `is_distinct`, a row has a match for each of its joined rows."""
        matches, seen_lsn = await self._search(session, tx, params), get_view(session).lsn
        return Found(await self._drop_repeated(session, tx, matches) if is_distinct else matches, seen_lsn)

    async def lock(self, session: Session, tx: Transaction, params: Parameters, found: Found, match: Row) -> Row | None:
        """Return `match` itself if its row is unchanged, a new match if not, or None if the row no longer matches."""
        old = match[: len(self._target.table.columns)]
        newest = await lock_newest(tx, self._target.table, old, found.seen_lsn, self._mode)
        if newest is None or (newest == old and not get_view(session).has_newer_version(self._target.table, old)):
            return newest and match
        return next(iter(await self._recheck.evaluate(session, params, [(match, newest)])), None)

    async def lock_unchanged(self, view: StatementView, found: Found, matches: Iterable[Row]) -> list[Row]:
        """Lock and return the first matches, up to one whose row has changed or would need a wait."""
        table, locked = self._target.table, list[Row]()
        for match in matches:
            old = match[: len(table.columns)]
            newest = await lock_newest(view.tx, table, old, found.seen_lsn, self._mode, SKIP_LOCKED)
            if newest != old or view.has_newer_version(table, old):
                break
            locked.append(match)
        return locked

    async def find_and_lock(self, session: Session, tx: Transaction, params: Parameters) -> WriteInput:
        """Return one match for each row, in its newest version."""
        found = await self.find(session, tx, params, is_distinct=False)
        matches = await self._drop_repeated(session, tx, found.matches)
        await self._lock(tx, matches)
        if may_have_changed(tx, self._target.table, found.seen_lsn):
            # Another one of a row's joined rows may match its new version.
            matches = await self._drop_repeated(session, tx, await self._follow(session, tx, params, found))
        if not self._recheck.inputs:
            return matches
        trimmed = RowCollector(tx.engine)
        async for batch in read_batches(matches):
            await trimmed.add([match[: self.width] for match in batch])
        return await trimmed.finish()

    async def _lock(self, tx: Transaction, matches: WriteInput) -> None:
        table, get_key = self._target.table, self._target.get_key
        if isinstance(matches, list):
            await lock_keys(tx, table, list(map(get_key, matches)), mode=self._mode)
        elif len(matches) <= ESCALATION_LOCKS or not try_lock_whole_table(tx, table):
            async for batch in read_batches(matches):
                await lock_keys(tx, table, list(map(get_key, batch)), mode=self._mode)
                await escalate_locks(tx, table)

    async def _search(self, session: Session, tx: Transaction, params: Parameters) -> WriteInput:
        key, count = self._target.table.key_positions, len(self._extras)

        def to_match(result: Row) -> Row:
            return result[count:] + result[:count]

        if self.rows is not None and (rows := await self.rows.fetch(session, params)) is not None:
            return await map_rows(session, to_match, rows)
        async with aclosing(await self._query.fetch(session, params)) as batches:
            return await collect_rows(tx, (list(map(to_match, batch)) async for batch in batches), key)

    async def _drop_repeated(self, session: Session, tx: Transaction, found: WriteInput) -> WriteInput:
        """Return one match for each row, even if a join has found it several times."""
        if len(found) < 2 or len(self._tree["rtable"]) == 1:
            return found
        if isinstance(found, list):
            matches: dict[KeyValues, Row] = {}
            await map_rows(session, lambda match: matches.setdefault(self._target.get_key(match), match), found)
            return list(matches.values())
        distinct = create_spool(tx.engine)
        await append_rows(tx, distinct, read_distinct(tx, found, self._target.table.key_positions))
        return distinct

    async def _follow(self, session: Session, tx: Transaction, params: Parameters, found: Found) -> WriteInput:
        """Return the locked matches in their newest versions."""
        table, time_slice = self._target.table, TimeSlice(session.ctx)

        async def follow() -> AsyncIterator[list[Row]]:
            async for batch in read_batches(found.matches):
                unchanged, changes = list[Row](), list[tuple[Row, Row]]()
                for match in batch:
                    if time_slice.is_over():
                        await time_slice.yield_now()
                    old = match[: len(table.columns)]
                    if (newest := await lock_newest(tx, table, old, found.seen_lsn, self._mode)) == old:
                        unchanged.append(match)
                    elif newest is not None:
                        changes.append((match, newest))
                yield unchanged
                if changes:
                    yield await self._recheck.evaluate(session, params, changes)

        return await collect_rows(tx, follow(), table.key_positions)
