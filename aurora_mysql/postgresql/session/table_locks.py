"""The locks on whole tables: those of LOCK TABLE, and those that precede a statement's locks on rows.

The engine also locks a table in place of many rows. NOWAIT and SKIP LOCKED apply to such a lock but not to LOCK TABLE,
which therefore takes a named lock as well. That lock also makes SHARE UPDATE EXCLUSIVE conflict with itself.

ACCESS EXCLUSIVE also takes the table's metadata lock, which every statement on the writer shares, even a plain query.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.lock_names import name_metadata_lock, name_table_lock
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.locks.report import list_waits
from aurora_mysql.engine.transaction.locking import acquire_lock, check_writer, lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.session.advisory_locks import AdvisoryLocks
from aurora_mysql.postgresql.tree import Node, walk

#: The engine's lock for the modes of LOCK. The others exclude all other writers.
_MODES: dict[str, LockMode | None] = {
    "ACCESS SHARE": None,
    "ROW SHARE": "IS",
    "ROW EXCLUSIVE": "IX",
    "SHARE UPDATE EXCLUSIVE": "IX",
    "SHARE": "S",
}
#: The LockClauseStrength of FOR SHARE.
_MAX_SHARED_STRENGTH = 2


class Intention(NamedTuple):
    """A statement may write or lock rows of the relation `oid`."""

    oid: int
    mode: LockMode
    waits_for_rows: bool = True


def list_intentions(tree: Node | None) -> list[Intention]:
    intentions = []
    for query in (node for node in walk(tree) if node["node"] == "QUERY"):
        if query["resultRelation"]:
            intentions.append(Intention(query["rtable"][query["resultRelation"] - 1].get("relid", 0), "IX"))
        for mark in query["rowMarks"] or ():
            mode: LockMode = "IS" if mark["strength"] <= _MAX_SHARED_STRENGTH else "IX"
            intentions.append(Intention(query["rtable"][mark["rti"] - 1].get("relid", 0), mode, not mark["waitPolicy"]))
    return intentions


async def lock_intentions(
    tx: Transaction, named: AdvisoryLocks, schema: MirrorSchema, intentions: Sequence[Intention]
) -> None:
    """Wait for other sessions' LOCK TABLE before a statement opens its view, even if it will find no row."""
    for oid, mode, waits_for_rows in intentions if tx.engine.is_writer and not tx.read_only else ():
        relation = schema.relations.get(oid)
        table = relation and relation.source
        if isinstance(table, Table) and (waits_for_rows or named.is_taken(_make_key(table))):
            await lock_table(tx, table, mode)


async def lock_explicitly(tx: Transaction, named: AdvisoryLocks, table: Table, name: str, *, nowait: bool) -> None:
    """Keep a table's definition from changing, and lock its rows in the engine's mode nearest to `name`."""
    engine, mode, metadata = tx.engine, _MODES.get(name, "X"), name_metadata_lock(table.id)
    timeout_s = None if nowait else engine.get_lock_timeout_s(tx.ctx)
    if mode is not None:
        check_writer(tx, table, mode)
    # Two sessions would deadlock if each took the shared lock first.
    blocks_queries = name in ("", "ACCESS EXCLUSIVE") and not _has_waiters(tx, named, table)
    if blocks_queries and not await named.acquire_resource(metadata, timeout_s):
        raise mysql_error(ER.LOCK_NOWAIT)
    if nowait and engine.is_writer and not engine.locks.try_acquire(tx.owner, metadata, "S"):
        raise mysql_error(ER.LOCK_NOWAIT)
    await tx.use_table(table)
    if mode is None:
        return
    if not name.startswith("ROW") and not await named.acquire(
        _make_key(table), is_shared=mode != "IX", for_transaction=True, timeout_s=timeout_s
    ):
        raise mysql_error(ER.LOCK_NOWAIT)
    await acquire_lock(tx, name_table_lock(table.id), mode, nowait=nowait)


def _has_waiters(tx: Transaction, named: AdvisoryLocks, table: Table) -> bool:
    """Return True if another session waits for this one's lock on a table, and so keeps the shared metadata lock."""
    resources = name_table_lock(table.id), named.name_resource(_make_key(table))
    waits = list_waits(tx.engine.locks) if tx.handle.uses_table(table.id) else []
    blockers = (one for wait in waits if wait.request.resource in resources for one in wait.blockers)
    return any(one.session_id == tx.ctx.session_id for one in blockers)


def _make_key(table: Table) -> tuple[str, str]:
    return "table", str(table.id)
