"""Checks whether later writes have resolved the violation of a foreign key."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.keys import make_normalizer
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import find_by_columns
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.context.postponed_key import PostponedKey

#: Returns whether a table has a row with these values in these columns, and locks that row.
HasParent = Callable[[Transaction, Table, Sequence[str], KeyValues], Awaitable[bool]]


async def recheck_violation(
    tx: Transaction,
    catalog: Catalog,
    violation: PostponedKey,
    has_parent: HasParent | None = None,
    describe_conflict: Callable[[Row | None], Exception] | None = None,
) -> PostponedKey | None:
    """Return the violation with the current definitions, unless it has been resolved. By default, any parent counts.

    With `describe_conflict`, a row that another transaction changes during the wait for its lock is an error.
    """
    child = catalog.table(violation.child.database, violation.child.name)
    key = next((key for key in (child.foreign_keys if child else ()) if key.name == violation.key.name), None)
    if child is None or key is None:
        return None
    if (parent := catalog.table(key.ref_database, key.ref_table)) is None:
        return violation
    normalize, collations = make_normalizer(parent, key.ref_columns), key_collations(parent, key.ref_columns)

    async def has_row(table: Table, columns: Sequence[str]) -> bool:
        positions = [table.position[name.lower()] for name in columns]
        for found in await find_by_columns(tx, table, columns, violation.values, collations):
            row = await get_for_update(tx, table, tx.engine.keys_of(table).key_values(found), mode="KS")
            if row != found and describe_conflict is not None:
                raise describe_conflict(row)
            if row is not None and normalize([row[at] for at in positions]) == normalize(violation.values):
                return True
        return False

    if has_parent is not None:
        if not await has_row(child, key.columns) or await has_parent(tx, parent, key.ref_columns, violation.values):
            return None
    elif await has_row(parent, key.ref_columns) or not await has_row(child, key.columns):
        return None
    return violation._replace(child=child, key=key)
