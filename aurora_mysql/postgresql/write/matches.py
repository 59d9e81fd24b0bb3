"""Find and lock the rows of UPDATE or DELETE.

As in PostgreSQL, a row that another transaction changed after it was read is evaluated again in its new version, even
if that has another key. At REPEATABLE READ, this is a serialization failure.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from functools import cached_property
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import ESCALATION_LOCKS
from aurora_mysql.engine.transaction.locking import get_for_update, get_last_lsn, lock_keys, try_lock_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.expressions import map_rows
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.recheck import Recheck
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.redo.record import KeyValues, Row

_MAX_SEARCHES = 1_000


def describe_conflict(current: Row | None) -> PgError:
    """Return the error for a row that is no longer as the transaction's snapshot shows it."""
    return PgError("40001", f"could not serialize access due to concurrent {'delete' if current is None else 'update'}")


class Sighting(NamedTuple):
    """The visible LSNs before and after a search, between which it has read its rows."""

    first_lsn: int
    last_lsn: int


async def follow_row(
    tx: Transaction, table: Table, row: Row, seen: Sighting, mode: LockMode
) -> tuple[bool, Row | None]:
    """Lock the newest version of a row that a search has found.

    Return whether it is known what has become of the row, and that version unless the row was deleted.
    """
    keys, follow = tx.engine.keys_of(table), tx.engine.native.core.follow_row
    key, identity = keys.key_values(row), keys.row_key(row)
    while True:
        current = await get_for_update(tx, table, key, mode=mode)
        fate, new_key = follow(table.id, identity, keys.number_kinds, seen.last_lsn)
        if fate != "moved" or new_key == key:
            break
        key = new_key
    if current is None and fate in ("unmoved", "unknown"):
        return follow(table.id, identity, keys.number_kinds, seen.first_lsn)[0] in ("unmoved", "deleted"), None
    return True, None if fate == "deleted" else current


class MatchFinder:
    """Finds matches: stored rows, each followed by the texts of `extras`, which may read other tables."""

    def __init__(self, target: Target, extras: Sequence[Node], mode: LockMode) -> None:
        self._mode = mode
        self._target, self._extras, scope = target, extras, target.scope
        self.rows = RowQuery.try_build(
            scope.statement, scope.builtins, scope.time_zone, scope.tree, extras, [scope.index]
        )

    @cached_property
    def _query(self) -> Query:
        scope = self._target.scope
        node = {**scope.tree, "targetList": [{"node": "TARGETENTRY", "expr": extra} for extra in self._extras]}
        return Query(scope.statement, node, stored=[(scope.index, at) for at in range(len(scope.table.columns))])

    @cached_property
    def _rechecker(self) -> Recheck:
        return Recheck(self._target.scope, self._extras)

    async def find_and_lock(self, session: Session, tx: Transaction, params: Parameters) -> list[Row]:
        table = self._target.table
        for _ in range(_MAX_SEARCHES):
            seen_lsn = tx.snapshot_lsn if tx.keeps_view else get_last_lsn(tx, table)
            first_lsn, matches = tx.engine.visible_lsn, await self._find(session, params)
            seen = Sighting(first_lsn, tx.engine.visible_lsn)
            if len(matches) <= ESCALATION_LOCKS or not try_lock_whole_table(tx, table):
                await lock_keys(tx, table, list(matches), mode=self._mode)
            if get_last_lsn(tx, table) <= seen_lsn or await self._recheck(session, tx, params, matches, seen):
                return list(matches.values())
        raise PgError("40001", "could not serialize access due to concurrent delete")

    async def _find(self, session: Session, params: Parameters) -> dict[KeyValues, Row]:
        """Return one match for each row, even if a join finds it several times."""
        get_key, count = self._target.get_key, len(self._extras)
        matches: dict[KeyValues, Row] = {}
        limit = SizeLimit()

        def add(result: Row) -> None:
            match = result[count:] + result[:count]
            if matches.setdefault(get_key(match), match) is match:
                limit.add_rows(1, len(match))
                limit.add_text(sum([len(value) for value in match if type(value) in (str, bytes)]))

        is_latest = session.ctx.transaction is None or not session.ctx.transaction.keeps_view
        if self.rows is not None and (rows := await self.rows.fetch(session, params, latest=is_latest)) is not None:
            await map_rows(session, add, rows)
            return matches
        async with aclosing(await self._query.fetch(session, params, latest=is_latest)) as batches:
            async for batch in batches:
                await map_rows(session, add, batch)
        return matches

    async def _recheck(
        self, session: Session, tx: Transaction, params: Parameters, matches: dict[KeyValues, Row], seen: Sighting
    ) -> bool:
        """Bring the locked matches up to date. Return False if the search must be repeated."""
        table, changed, time_slice = self._target.table, {}, TimeSlice(session.ctx)
        for key, match in list(matches.items()):
            if time_slice.is_over():
                await time_slice.yield_now()
            is_known, current = await follow_row(tx, table, match[: len(table.columns)], seen, self._mode)
            if tx.keeps_view and current != match[: len(table.columns)]:
                raise describe_conflict(current)
            if not is_known:
                return False
            if current is None:
                del matches[key]
            elif current != match[: len(current)]:
                changed[key] = current
        latest: dict[KeyValues, Row] = {}
        if not all(self._rechecker.can_evaluate(matches[key], row) for key, row in changed.items()):
            found = await self._find(session, params)
            latest = {key: found[new] for key, row in changed.items() if (new := self._target.get_key(row)) in found}
        else:
            for key, row in changed.items():
                if time_slice.is_over():
                    await time_slice.yield_now()
                if (rechecked := await self._rechecker.evaluate(session, params, matches[key], row)) is not None:
                    latest[key] = rechecked
        for key in changed:
            if key in latest:
                matches[key] = latest[key]
            else:
                del matches[key]
        return True
