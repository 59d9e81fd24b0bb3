"""Update or delete one row, enforcing unique keys, checks and foreign keys, and firing triggers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.transaction.locking import enter_gap, wait_for_gap
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_duplicated_keys, find_unique
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.rows import foreign_keys
from aurora_mysql.sql.dml.rows.multi_valued_keys import refuse_shared_elements
from aurora_mysql.sql.dml.rows.table_writer import TableWriter, is_ignorable
from aurora_mysql.sql.routines.triggers import TableTriggers

_NO_UNDO = nullcontext()


@contextmanager
def _undo_on_error(tx: Transaction) -> Iterator[None]:
    """Undo the block's writes if it fails with an error that IGNORE downgrades to a warning."""
    savepoint = tx.statement_mark()
    try:
        yield
    except MySQLError as error:
        if is_ignorable(error):
            tx.rollback_to_mark(savepoint)
        raise


async def delete_row(
    plan_ctx: PlanContext,
    table: Table,
    triggers: TableTriggers,
    ctx: SessionContext,
    tx: Transaction,
    old: Row,
    *,
    ignore: bool = False,
) -> None:
    """Delete the locked row `old`. Raises 1451 and trigger errors.

    With `ignore`, an error undoes the cascades but not the writes of BEFORE triggers, so that the statement can go on.
    """
    if triggers:
        await triggers.fire("BEFORE", "DELETE", old, None, ctx, tx)
    with _undo_on_error(tx) if ignore else _NO_UNDO:
        await foreign_keys.cascade_to_children(plan_ctx, ctx, tx, table, old, None)
    await find_duplicated_keys(tx, table)
    tx.delete(table, old)
    if triggers:
        await triggers.fire("AFTER", "DELETE", old, None, ctx, tx)


async def replace_row(
    plan_ctx: PlanContext,
    writer: TableWriter,
    ctx: SessionContext,
    tx: Transaction,
    old: Row,
    new: Row,
    *,
    lenient: bool,
    ignore: bool = False,
) -> Row:
    """Update the locked row `old` to `new`, enforcing constraints. Return the row as it is stored.

    With `lenient`, a NULL that a trigger assigns to a NOT NULL column becomes the implicit default. `ignore` is as
    for `delete_row`.

    Raises:
        MySQLError: 1062, 3819, 1451, 1452 and trigger errors.
    """
    triggers = writer.triggers
    if triggers.has("BEFORE", "UPDATE"):
        new = await writer.generate(new, ctx, tx, nulls=True)
        new = await triggers.fire("BEFORE", "UPDATE", old, new, ctx, tx)
        new = writer.enforce_not_null(new, ctx, lenient=lenient)
    new = await writer.generate(new, ctx, tx)
    if not is_same_row(old, new):
        with _undo_on_error(tx) if ignore else _NO_UNDO:
            await check_and_update(plan_ctx, writer, ctx, tx, old, new)
    if triggers.has("AFTER", "UPDATE"):
        await triggers.fire("AFTER", "UPDATE", old, new, ctx, tx)
    return new


async def check_and_update(
    plan_ctx: PlanContext, writer: TableWriter, ctx: SessionContext, tx: Transaction, old: Row, new: Row
) -> None:
    """Write `new` in place of the locked row `old`, enforcing constraints but firing no triggers."""
    table = writer.table
    mark = tx.statement_mark()
    await _refuse_duplicates(writer, tx, old, new)
    while await wait_for_gap(tx, table, new, old, mark):
        await _refuse_duplicates(writer, tx, old, new)
    if writer.multi_valued:
        await refuse_shared_elements(writer.multi_valued, tx, old, new)
    if writer.checks:
        await writer.check(new, ctx, tx)
    await foreign_keys.require_parents(plan_ctx, ctx, tx, table, new, old)
    await foreign_keys.cascade_to_children(plan_ctx, ctx, tx, table, old, new)
    await find_duplicated_keys(tx, table)
    await enter_gap(tx, table, new, old)
    tx.update(table, old, new)
    writer.advance_counter(old, new)


async def _refuse_duplicates(writer: TableWriter, tx: Transaction, old: Row, new: Row) -> None:
    """Lock the unique values in which `new` differs from `old`, and raise 1062 if another row has one."""
    for index in writer.unique:
        values = writer.get_index_values(index, new)
        if values == writer.get_index_values(index, old) or _keeps_prefixes(writer, index, old, new):
            continue
        conflict = await find_unique(tx, writer.table, index, values, for_insert=True)
        if conflict is not None and conflict != old:
            raise writer.build_duplicate_error(index, new)


def _keeps_prefixes(writer: TableWriter, index: Index, old: Row, new: Row) -> bool:
    """Return True if the row stays in its place of an index, where earlier releases may have put other rows too."""
    get_value = writer.engine.keys_of(writer.table).unique.get(index.name)
    return get_value is not None and get_value(old) == get_value(new)
