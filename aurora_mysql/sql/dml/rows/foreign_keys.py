"""Foreign key enforcement: check that a child row's parent exists, and cascade parent changes to children."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from functools import partial

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.engine.keys import make_normalizer
from aurora_mysql.engine.locks.gaps import Leading
from aurora_mysql.engine.rows.bulk_checks import foreign_key_values
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.bulk_rows import try_lock_parents
from aurora_mysql.engine.transaction.locking import enter_gap, get_for_update, get_last_lsn, lock_incoming, lock_table
from aurora_mysql.engine.transaction.queries import find_by_columns
from aurora_mysql.engine.transaction.row_needs import checks_parents
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import ANY_TABLE_PRIVILEGE
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.rows.cascaded_rows import ChildUpdate
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.ddl.printer import format_foreign_key

#: Maximum depth of nested cascades.
MAX_CASCADE_DEPTH = 15


class ForeignKeyError(MySQLError):
    """Error 1451 or 1452, with the `key` of the table `child` and the `values` that violate it."""

    child: Table
    key: ForeignKey
    values: tuple[Value, ...]
    is_too_deep = False


def _get_values(table: Table, columns: Sequence[str], row: Row) -> tuple[Value, ...]:
    return tuple(row[table.position[c.lower()]] for c in columns)


def _has_values(table: Table, columns: Sequence[str], row: Row, values: tuple[Value, ...]) -> bool:
    """Return True if `columns` of `row` equal `values` under their collations, so that 'Ann' can match 'ann'."""
    actual = _get_values(table, columns, row)
    if actual == values:
        return True
    key = make_normalizer(table, columns)
    return None not in actual and None not in values and key(actual) == key(values)


def has_children(plan_ctx: PlanContext, ctx: SessionContext, table: Table) -> bool:
    """Return True if foreign key checks are on and some table, possibly `table` itself, references `table`."""
    return checks_parents(ctx) and (table.database, table.name) in plan_ctx.engine.catalog.referencing


def list_children(plan_ctx: PlanContext, ctx: SessionContext, table: Table) -> Sequence[tuple[Table, ForeignKey]]:
    """Return the foreign keys that reference `table`, in the order in which they act."""
    children = plan_ctx.engine.catalog.referencing.get((table.database, table.name), ())
    if not ctx.sorts_foreign_keys:
        return children
    return sorted(children, key=lambda child: f"{child[0].database}/{child[1].name}")


async def require_parents(
    plan_ctx: PlanContext,
    ctx: SessionContext,
    tx: Transaction,
    table: Table,
    row: Row,
    old: Row | None = None,
    *,
    cascading: ForeignKey | None = None,
    known: set[tuple[str, tuple[Value, ...]]] | None = None,
) -> None:
    """Check that the parents of `row` exist, and take shared locks on them.

    For an update, only keys that differ from `old` are checked. As in InnoDB, all are checked when the primary key
    changes, because every index entry is then new. `cascading` is the key that caused the change, whose parent is being
    written. `known` caches the parents already locked by an insert-only statement.

    Raises:
        MySQLError: 1452 or 1216 if a parent is missing.
    """
    if not table.foreign_keys or not checks_parents(ctx):
        return
    key = table.key_columns
    moved = old is None or _get_values(table, key, old) != _get_values(table, key, row)
    for fk in table.foreign_keys:
        values = _get_values(table, fk.columns, row)
        if None in values or fk is cascading or not (moved or _get_values(table, fk.columns, old or row) != values):
            continue
        if known is not None and (fk.name, values) in known:
            continue
        parent = plan_ctx.engine.catalog.table(fk.ref_database, fk.ref_table)
        is_own_parent = parent is not None and parent.id == table.id and _has_values(table, fk.ref_columns, row, values)
        if not is_own_parent and (parent is None or await _lock_parent(tx, parent, fk, values) is None):
            parents = [(key.ref_database, key.ref_table) for key in table.foreign_keys]
            raise _build_violation_error(plan_ctx, ctx, 1452, table, fk, values, parents)
        if known is not None and not is_own_parent:
            known.add((fk.name, values))


def _build_violation_error(
    plan_ctx: PlanContext,
    ctx: SessionContext,
    errno: int,
    child: Table,
    fk: ForeignKey,
    values: tuple[Value, ...],
    others: Iterable[tuple[str, str]],
    *,
    is_too_deep: bool = False,
) -> MySQLError:
    """Build error 1451 or 1452, or the detail-free 1217 or 1216 if the user has no privilege on one of `others`."""
    catalog = plan_ctx.engine.catalog
    accounts = accounts_of(catalog, ctx)
    if all(has_privilege(catalog, accounts, ANY_TABLE_PRIVILEGE, *table) for table in others):
        plain = mysql_error(errno, format_foreign_key(child, fk))
        error = ForeignKeyError(errno, plain.sqlstate, plain.message)
        error.child, error.key, error.values, error.is_too_deep = child, fk, values, is_too_deep
        return error
    return mysql_error(1217) if errno == 1451 else mysql_error(1216)


def _build_referenced_error(
    plan_ctx: PlanContext,
    ctx: SessionContext,
    child: Table,
    fk: ForeignKey,
    values: tuple[Value, ...],
    *,
    is_too_deep: bool = False,
) -> MySQLError:
    """Build error 1451 or 1217 for a parent row that `child` references with `values`."""
    children = plan_ctx.engine.catalog.referencing.get((fk.ref_database, fk.ref_table), ())
    others = [(other.database, other.name) for other, _ in children]
    return _build_violation_error(plan_ctx, ctx, 1451, child, fk, values, others, is_too_deep=is_too_deep)


async def columns_have_parents(
    plan_ctx: PlanContext,
    ctx: SessionContext,
    tx: Transaction,
    table: Table,
    rows: ColumnRows,
    *,
    cascading: ForeignKey | None = None,
) -> bool:
    """Return True, with shared locks taken, if all parents of `rows` exist. The key `cascading` is skipped.

    Also return False if a parent is locked elsewhere or may be among `rows`; :func:`require_parents` then decides.
    """
    if not checks_parents(ctx):
        return True
    for fk in table.foreign_keys:
        if fk is cascading:
            continue
        parent = plan_ctx.engine.catalog.table(fk.ref_database, fk.ref_table)
        if parent is None or parent.id == table.id:
            return False
        values = await asyncio.to_thread(foreign_key_values, table, fk.columns, rows)
        if values.num_rows and not await try_lock_parents(tx, parent, fk.ref_columns, values):
            return False
    return True


async def _lock_parent(tx: Transaction, parent: Table, fk: ForeignKey, values: tuple[Value, ...]) -> Row | None:
    by_name = dict(zip((c.lower() for c in fk.ref_columns), values, strict=True))
    key = [c.lower() for c in parent.key_columns]
    if set(key) == set(by_name):
        return await get_for_update(tx, parent, tuple(by_name[c] for c in key), mode="S")
    # As in InnoDB, a reference to another index leaves the rest of the parent free to change.
    for is_first in (True, False):
        seen_lsn = get_last_lsn(tx, parent)
        for row in await find_by_columns(tx, parent, fk.ref_columns, values, key_collations(parent, fk.ref_columns)):
            locked = await get_for_update(tx, parent, _get_values(parent, parent.key_columns, row), mode="KS")
            if locked is not None and _has_values(parent, fk.ref_columns, locked, values):
                return locked
        if is_first:  # another transaction may have written the parent, but not committed it
            await lock_table(tx, parent, "IS")
            searched = Leading(parent, fk.ref_columns).between(values, values)
            if not await lock_incoming(tx, parent, [searched], "KS") and get_last_lsn(tx, parent) == seen_lsn:
                break
    return None


async def cascade_to_children(
    plan_ctx: PlanContext,
    ctx: SessionContext,
    tx: Transaction,
    table: Table,
    old: Row,
    new: Row | None,
    ancestors: Sequence[tuple[int, Row]] = (),
) -> None:
    """Apply the children's foreign key actions before `old` is updated, or deleted if `new` is None.

    `ancestors` lists the (table id, row) pairs whose cascades led here.

    Raises:
        MySQLError: 1451 or 1217 for RESTRICT, NO ACTION, more than 15 nested cascades, or a value that the child's
            column can't hold; 1452, 1216, 1761 or 3819 for a row that a cascade changes.
    """
    children = list_children(plan_ctx, ctx, table)
    if not children or table.temporary or not checks_parents(ctx):
        return
    path = [*ancestors, (table.id, old)]
    for child, fk in children:
        values = _get_values(table, fk.ref_columns, old)
        if None in values or (new is not None and _get_values(table, fk.ref_columns, new) == values):
            continue
        rows = await find_by_columns(tx, child, fk.columns, values, key_collations(table, fk.ref_columns))
        time_slice = TimeSlice(ctx)
        update: ChildUpdate | None = None
        for candidate in rows:
            if time_slice.is_over():
                await time_slice.yield_now()
            row = await get_for_update(tx, child, _get_values(child, child.key_columns, candidate))
            if row is None or not _has_values(table, fk.ref_columns, old, _get_values(child, fk.columns, row)):
                continue
            action = fk.on_delete if new is None else fk.on_update
            if new is None and action in ("CASCADE", "SET NULL") and (child.id, row) in path:
                continue  # this row is already being deleted
            if action not in ("CASCADE", "SET NULL") or len(ancestors) >= MAX_CASCADE_DEPTH:
                raise _build_referenced_error(
                    plan_ctx, ctx, child, fk, values, is_too_deep=action in ("CASCADE", "SET NULL")
                )
            if action == "CASCADE" and new is None:
                await cascade_to_children(plan_ctx, ctx, tx, child, row, None, path)
                tx.delete(child, row)
                continue
            new_values = (
                (None,) * len(values) if action == "SET NULL" else _get_values(table, fk.ref_columns, new or old)
            )
            update = update or ChildUpdate(
                plan_ctx, table, child, fk, partial(_build_referenced_error, plan_ctx, ctx, child, fk, values)
            )
            image = await update.apply(ctx, tx, old, row, new_values)
            await require_parents(plan_ctx, ctx, tx, child, image, row, cascading=fk)
            await cascade_to_children(plan_ctx, ctx, tx, child, row, image, path)
            await enter_gap(tx, child, image, row)
            tx.update(child, row, image)
