"""Validate CHECK constraints and new foreign keys against the rows that an ALTER TABLE produces."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_expression, needs_collation_key, quote
from aurora_mysql.catalog.model import Check, ForeignKey, Table
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.ddl.alter_definition import AlteredTable
from aurora_mysql.sql.ddl.plan import DdlRun
from aurora_mysql.sql.ddl.populate import open_scratch_table
from aurora_mysql.sql.ddl.rows.rebuild import Rebuild, run_on_column_store, values_may_change
from aurora_mysql.sql.parse.ddl.printer import format_foreign_key
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns

_COMPUTED = "aurora_altered_rows"


def select_checks_to_validate(old: Table, altered: AlteredTable) -> list[Check]:
    """Return the enforced checks that are new, or that read a column whose values may change."""
    changing: set[str] = set()
    for column in altered.table.columns:
        source = old.column(altered.origin.get(column.name.lower()) or "")
        if source is not None and (values_may_change(source, column) or source.generated != column.generated):
            changing.add(column.name.lower())
    if changing:
        changing |= {column.name.lower() for column in altered.table.columns if column.generated is not None}
    new = {name.lower() for name in altered.new_checks}
    return [
        check
        for check in altered.table.checks
        if check.enforced and (check.name.lower() in new or changing & referenced_columns(check.expression))
    ]


async def refuse_orphans(run: DdlRun, old: Table, altered: AlteredTable, computed: Sequence[Row] | None) -> None:
    """Raise 1452 if a row has no parent under a new foreign key. `computed` has the rows if Python built them."""
    if computed is None:
        source = f"({Rebuild(run, old, altered).build_select(keeps_generated=True)})"
        await run_on_column_store(run, partial(_check_new_keys, run, altered, source))
        return
    async with open_scratch_table(run, altered.table) as memory:
        await run.ctx.temporary.apply([TableChange(memory.table.id, upserts=computed)])

        def check(cursor: duckdb.DuckDBPyConnection) -> None:
            cursor.register(_COMPUTED, memory.arrow())
            _check_new_keys(run, altered, _COMPUTED, cursor)

        await run_on_column_store(run, check)


def _check_new_keys(run: DdlRun, altered: AlteredTable, source: str, cursor: duckdb.DuckDBPyConnection) -> None:
    table = altered.table
    for fk in table.foreign_keys:
        is_own = (fk.ref_database, fk.ref_table) == (table.database, table.name)
        parent = table if is_own else run.engine.catalog.table(fk.ref_database, fk.ref_table)
        if fk.name in altered.new_foreign_keys and parent is not None:
            parents = source if is_own else f"vol.main.{parent.physical_name}"
            if cursor.execute(_build_orphan_query(table, fk, source, parents)).fetchall():
                raise mysql_error(1452, format_foreign_key(table, fk))


def _build_orphan_query(table: Table, fk: ForeignKey, children: str, parents: str) -> str:
    pairs, present = [], []
    for child_name, parent_name in zip(fk.columns, fk.ref_columns, strict=True):
        column = table.columns[table.position[child_name.lower()]]
        left, right = f"c.{quote(child_name)}", f"p.{quote(parent_name)}"
        present.append(f"{left} IS NOT NULL")
        if needs_collation_key(column):
            left, right = (key_expression(table, column, side) for side in (left, right))
        pairs.append(f"{left} = {right}")
    return (
        f"SELECT 1 FROM {children} c WHERE {' AND '.join(present)} AND NOT EXISTS "
        f"(SELECT 1 FROM {parents} p WHERE {' AND '.join(pairs)}) LIMIT 1"
    )
