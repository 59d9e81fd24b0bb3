"""Find and lock the rows of UPDATE or DELETE.

As in PostgreSQL, a row that another transaction changed after it was read is evaluated again in its new version. If a
row has disappeared, the search is repeated, because the row may now have another key. At REPEATABLE READ, both
are serialization failures.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from functools import cached_property

from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import get_for_update, get_last_lsn, lock_keys, try_lock_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import ESCALATION_LOCKS
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.expressions import map_rows
from aurora_mysql.postgresql.rows.lookup import plan_lookup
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


class MatchFinder:
    """Finds matches: stored rows, each followed by the texts of `extras`, which may read other tables."""

    def __init__(self, target: Target, extras: Sequence[Node], mode: LockMode) -> None:
        self._mode = mode
        self._target, self._extras, self._lookup = target, extras, plan_lookup(target.scope)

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
        if self._lookup is not None and self._lookup.is_key and (rows := await self._lookup.find(session, params)):
            key = self._target.get_key(rows[0])  # any version of the row with this key matches
            row = await get_for_update(tx, table, key, mode=self._mode)
            if tx.keeps_view and row != rows[0]:
                raise describe_conflict(row)
            return [] if row is None else [row]
        for _ in range(_MAX_SEARCHES):
            seen_lsn = tx.snapshot_lsn if tx.keeps_view else get_last_lsn(tx, table)
            matches = await self._find(session, params)
            if len(matches) <= ESCALATION_LOCKS or not try_lock_whole_table(tx, table):
                await lock_keys(tx, table, list(matches), mode=self._mode)
            if get_last_lsn(tx, table) <= seen_lsn or await self._recheck(session, tx, params, matches):
                return list(matches.values())
        raise PgError("40001", "could not serialize access due to concurrent delete")

    async def _find(self, session: Session, params: Parameters) -> dict[KeyValues, Row]:
        """Return one match for each row, even if a join finds it several times."""
        get_key, count = self._target.get_key, len(self._extras)
        if self._lookup is not None and (rows := await self._lookup.find(session, params)) is not None:
            return {get_key(row): row for row in rows}
        matches: dict[KeyValues, Row] = {}
        limit = SizeLimit()

        def add(result: Row) -> None:
            match = result[count:] + result[:count]
            if matches.setdefault(get_key(match), match) is match:
                limit.add_rows(1, len(match))
                limit.add_text(sum([len(value) for value in match if type(value) in (str, bytes)]))

        is_latest = session.ctx.transaction is None or not session.ctx.transaction.keeps_view
        async with aclosing(await self._query.fetch(session, params, latest=is_latest)) as batches:
            async for batch in batches:
                await map_rows(session, add, batch)
        return matches

    async def _recheck(
        self, session: Session, tx: Transaction, params: Parameters, matches: dict[KeyValues, Row]
    ) -> bool:
        """Bring the locked matches up to date. Return False if one of the rows has disappeared."""
        changed, time_slice = {}, TimeSlice(session.ctx)
        for key, match in matches.items():
            if time_slice.is_over():
                await time_slice.yield_now()
            current = await get_for_update(tx, self._target.table, key, mode=self._mode)
            if tx.keeps_view and current != match[: len(self._target.table.columns)]:
                raise describe_conflict(current)
            if current is None or self._target.get_key(current) != key:
                return False
            if current != match[: len(current)]:
                changed[key] = current
        latest: dict[KeyValues, Row] = {}
        if not all(self._rechecker.can_evaluate(matches[key], row) for key, row in changed.items()):
            latest = await self._find(session, params)
        else:
            for key, row in changed.items():
                if time_slice.is_over():
                    await time_slice.yield_now()
                if (new := await self._rechecker.evaluate(session, params, matches[key], row)) is not None:
                    latest[key] = new
        for key in changed:
            if key in latest:
                matches[key] = latest[key]
            else:
                del matches[key]
        return True
