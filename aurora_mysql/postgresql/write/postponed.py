"""Check foreign keys at the end of a statement or, if they are deferred, of the transaction.

The row writer records only the violations that it meets, so a key that always holds costs nothing here.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.violations import describe_foreign_key
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.row_writer.foreign_keys import ForeignKeyError, build_postponed_error
from aurora_mysql.sql.statements.row_writer.postponed_keys import recheck_violation


async def check_postponed(
    ctx: SessionContext, schema: MirrorSchema, start: int, is_due: Callable[[Table, ForeignKey], bool]
) -> list[PostponedKey]:
    """Raise 23503 if one of the violations from `start` on is due and remains. Return those that are not due."""
    assert ctx.postponed_keys is not None
    assert ctx.transaction is not None
    catalog, time_slice, later = ctx.transaction.engine.catalog_of(ctx), TimeSlice(ctx), []
    for violation in ctx.postponed_keys[start:]:
        if time_slice.is_over():
            await time_slice.yield_now()
        if not is_due(violation.child, violation.key):
            later.append(violation)
        elif (remaining := await recheck_violation(ctx.transaction, catalog, violation)) is not None:
            error = build_postponed_error(catalog, ctx, remaining)
            raise describe_foreign_key(ctx, schema, error) if isinstance(error, ForeignKeyError) else error
    return later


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
    for child, key, _, is_orphan in session.ctx.postponed_keys or ():
        child_name = child.database, child.name
        name = child_name if is_orphan or child_name in old_names else (key.ref_database, key.ref_table)
        if name in changed_names:
            raise PgError("55006", f'cannot {command} "{name[1]}" because it has pending trigger events')
