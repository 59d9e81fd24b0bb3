"""Check foreign keys at the end of a statement or, if they are deferred, of the transaction.

The row writer records only the violations that it meets, so a key that always holds costs nothing here.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import find_by_columns
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.versions import describe_conflict, has_visible_parent, require_visible
from aurora_mysql.postgresql.write.violations import describe_foreign_key
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.statements.row_writer.foreign_keys import ForeignKeyError, build_postponed_error
from aurora_mysql.sql.statements.row_writer.postponed_keys import recheck_violation


async def check_postponed(session: Session, schema: MirrorSchema, violations: Sequence[PostponedKey]) -> None:
    """Raise 23503 if one of the violations remains."""
    ctx, tx, catalog, time_slice = session.ctx, session.ctx.transaction, session.catalog, TimeSlice(session.ctx)
    assert tx is not None
    has_parent = partial(has_visible_parent, session.transaction.truncated_tables)
    for violation in violations:
        if time_slice.is_over():
            await time_slice.yield_now()
        # A schema change inserts the newest rows again, whose parents the snapshot may lack.
        uses_snapshot = tx.keeps_view and violation.is_orphan and ctx.draft is None
        on_change = describe_conflict if tx.keeps_view and not violation.is_orphan else None
        remaining = await recheck_violation(tx, catalog, violation, has_parent if uses_snapshot else None, on_change)
        if remaining is not None:
            session.transaction.record_violation(remaining.child, remaining.key)
            error = build_postponed_error(catalog, ctx, remaining)
            raise describe_foreign_key(ctx, schema, error) if isinstance(error, ForeignKeyError) else error


async def check_remaining_children(session: Session, parent: Table, violation: PostponedKey) -> None:
    """Record the violation if an action's statement has left a child. Raise 40001 if the snapshot has hidden it."""
    tx, (child, key, values, *_) = session.ctx.transaction, violation
    assert tx is not None
    assert session.ctx.postponed_keys is not None
    if rows := await find_by_columns(tx, child, key.columns, values, key_collations(parent, key.ref_columns)):
        for row in rows:
            await require_visible(tx, child, row)
        session.ctx.postponed_keys.append(violation)


def refuse_postponed(session: Session, changed: Sequence[Table], renamed: Sequence[Table], command: str) -> None:
    """Raise 55006 if a schema change would affect a violation that is still to be checked.

    The check finds the referencing table by its name, so that table can't be `renamed` even if it wasn't written.
    """
    changed_names, old_names = ({(table.database, table.name) for table in tables} for tables in (changed, renamed))
    for table in (*session.write_context.busy_tables, *(one.table for one in session.transaction.deferred_triggers)):
        if (table.database, table.name) in changed_names:
            raise PgError(
                "55006", f'cannot {command} "{table.name}" because it is in use or has pending trigger events'
            )
    for child, key, _, is_orphan, _ in session.transaction.list_pending_keys():
        child_name = child.database, child.name
        name = child_name if is_orphan or child_name in old_names else (key.ref_database, key.ref_table)
        if name in changed_names:
            raise PgError("55006", f'cannot {command} "{name[1]}" because it has pending trigger events')
