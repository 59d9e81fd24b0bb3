"""Execute ALTER TABLE: validate the data, then log a catalog-only change, an in-place change or a rebuild."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from aurora_mysql.catalog.duckdb_schema import drop_table_statements, has_old_keys, with_current_keys
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.engine.rows.changes import insertion
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.ddl.alter_definition import AlteredTable, alter_definition
from aurora_mysql.sql.ddl.definition_warnings import warn_about_definition
from aurora_mysql.sql.ddl.functional_indexes import expand_functional_keys
from aurora_mysql.sql.ddl.partitions import alter_partitions
from aurora_mysql.sql.ddl.plan import DdlRun
from aurora_mysql.sql.ddl.rows.constraint_validation import refuse_orphans, select_checks_to_validate
from aurora_mysql.sql.ddl.rows.generated import fill_generated, refuse_duplicates, validate_checks
from aurora_mysql.sql.ddl.rows.in_place import alter_in_place, can_alter_in_place
from aurora_mysql.sql.ddl.rows.rebuild import (
    Rebuild,
    changes_auto_increment,
    needs_rebuild,
    run_on_column_store,
    would_mysql_copy,
)
from aurora_mysql.sql.ddl.session_rules import apply_implicit_timestamps, require_primary_key, substitute_engine
from aurora_mysql.sql.ddl.spatial_indexes import warn_about_missing_srids
from aurora_mysql.sql.ddl.table_builder import refuse_zero_defaults
from aurora_mysql.sql.ddl.tables import THREAD_PARTS_THRESHOLD, build_create_statements, build_rename_delta
from aurora_mysql.sql.ddl.temporary import alter_temporary, find_temporary_table
from aurora_mysql.sql.parse.ddl.alter import AlterSpec
from aurora_mysql.sql.result import Ok, Result

_DUPLICATE_ENTRY = 1062


async def alter_table(run: DdlRun, spec: AlterSpec) -> Result:
    temporary = find_temporary_table(run, (spec.database, spec.name))
    if temporary is not None:
        return await alter_temporary(run, temporary, spec)
    table = run.get_table(spec.database, spec.name)
    async with run.engine.with_table_exclusive(run.ctx, [table]):
        if table.id in run.engine.crashed:
            raise mysql_error(1194, table.name)
        if spec.keys_switched:
            run.ctx.warn("Note", 1031, mysql_error(1031, table.name).message)
        if spec.has_order:
            run.ctx.warn("Warning", 1105, f"ORDER BY ignored, as the rows of '{table.name}' are stored in key order")
        if spec.partitions is not None:
            if spec.actions or spec.options:
                raise unsupported("ALTER TABLE of partitions together with other changes")
            return await alter_partitions(run, table, spec.partitions)
        if not spec.actions and not spec.options and not spec.force_rebuild:
            # DISABLE KEYS: nothing to change, and no other table to lock.
            return Ok(info=f"Records: 0  Duplicates: 0  Warnings: {len(run.ctx.warnings)}")
        engine = run.engine
        catalog = engine.catalog
        substitute_engine(run, spec.options)
        apply_implicit_timestamps(run, spec.columns, table)
        spec = expand_functional_keys(run, table, spec)
        define = partial(alter_definition, table, spec, catalog, run.zone, fk_checked=run.foreign_key_checks)
        altered = await asyncio.to_thread(define) if len(spec.actions) > THREAD_PARTS_THRESHOLD else define()
        require_primary_key(run, altered.table, spec)
        refuse_zero_defaults(run, [c for c in altered.table.columns if c not in table.columns])
        warn_about_missing_srids(run, altered.table, (index.name for index in table.indexes))
        warn_about_definition(run, spec.options, altered.table, table, _find_renames(altered).values())
        parents = [
            p for fk in altered.table.foreign_keys if (p := catalog.table(fk.ref_database, fk.ref_table)) is not None
        ]
        await engine.apply_queue.wait(engine.visible_lsn)
        # A table's counter never decreases on any instance, so lowering it requires a new table.
        lowers = altered.auto_increment is not None and altered.auto_increment < engine.auto_increment.peek(table)
        rebuild = (
            spec.force_rebuild or needs_rebuild(table, altered) or (lowers and table.auto_increment_column is not None)
        )
        reports_rows = would_mysql_copy(table, altered, strict=run.strict, foreign_key_checks=run.foreign_key_checks)
        row_count = (
            await run_on_column_store(run, Rebuild(run, table, altered).count_rows) if rebuild or reports_rows else 0
        )
        statements: list[str] = []
        computed: list[Row] | None = None
        new = altered.table
        if rebuild:
            new, statements, computed = await _plan_data_change(run, table, altered, spec)
        if rebuild or altered.auto_increment is not None:
            new = await _set_counter(run, table, new, altered, computed)
        changes = insertion(new, computed or ())
        if run.foreign_key_checks and altered.new_foreign_keys:
            await refuse_orphans(run, table, altered, computed)
        if checks := select_checks_to_validate(table, altered):
            if computed is None:
                computed = await fill_generated(
                    run, new, await run_on_column_store(run, Rebuild(run, table, altered).fetch)
                )
            await validate_checks(run, new, checks, computed)
        delta = _build_delta(run, table, new, altered)
        if rebuild:
            delta = replace(delta, next_table_id=new.id + 1)
        if delta.tables:
            await run.commit(delta, statements, [table, *(p for p in parents if p is not table)], changes)
    if not reports_rows:
        row_count = 0
    return Ok(affected_rows=row_count, info=f"Records: {row_count}  Duplicates: 0  Warnings: {len(run.ctx.warnings)}")


async def _plan_data_change(
    run: DdlRun, table: Table, altered: AlteredTable, spec: AlterSpec
) -> tuple[Table, list[str], list[Row] | None]:
    """Return the table under a new id, the applier's statements and any computed rows."""
    plan = Rebuild(run, table, altered)
    new = replace(
        altered.table.with_new_storage(run.engine.catalog.next_table_id), create_time_us=time.time_ns() // 1000
    )
    is_in_place = can_alter_in_place(table, altered) and not spec.force_rebuild
    if is_in_place and changes_auto_increment(table, altered):
        await run_on_column_store(run, plan.inspect)
    if is_in_place and not plan.fills_numbers:
        await run_on_column_store(run, plan.refuse_implicit_defaults)
        return *alter_in_place(table, new, altered, plan.build_value_sql), None
    for clause in spec.online_clauses:
        run.ctx.warn("Warning", 1846, f"{clause} was not followed: the table is copied under an exclusive lock.")
    if has_old_keys(new):
        warning_count = len(run.ctx.warnings)
        try:
            upgraded = replace(altered, table=with_current_keys(altered.table))
            return await _plan_copy(run, table, upgraded, with_current_keys(new))
        except MySQLError as error:
            if error.errno != _DUPLICATE_ENTRY or not has_old_keys(table):
                raise
            # The new keys may make two rows equal that the old ones tell apart. The table then keeps both.
            del run.ctx.warnings[warning_count:]
            run.ctx.warn("Warning", _DUPLICATE_ENTRY, f"{error.message}; the table keeps its old collation keys")
    return await _plan_copy(run, table, altered, new)


async def _plan_copy(
    run: DdlRun, table: Table, altered: AlteredTable, new: Table
) -> tuple[Table, list[str], list[Row] | None]:
    """Plan to copy the rows of `table` into `new`."""
    plan = Rebuild(run, table, altered)
    await run_on_column_store(run, plan.validate)
    creates, drops = build_create_statements(new), drop_table_statements([table])
    if not plan.needs_python:
        return new, [*creates, plan.build_copy_statement(new), *drops], None
    rows = await fill_generated(run, new, await plan.compute_rows())
    await asyncio.to_thread(refuse_duplicates, new, rows)
    return new, [*creates, *drops], rows


def _build_delta(run: DdlRun, table: Table, new: Table, altered: AlteredTable) -> CatalogDelta:
    catalog = run.engine.catalog
    key = (table.database, table.name)
    tables: dict[tuple[str, str], Table | None] = {key: new}
    renames = {old.lower(): name for name, old in _find_renames(altered).items()}
    if renames:
        for child, _ in catalog.referencing.get(key, []):
            if child is table:
                continue  # its own foreign keys are already renamed
            keys = tuple(
                replace(f, ref_columns=tuple(renames.get(c.lower(), c) for c in f.ref_columns))
                if (f.ref_database, f.ref_table) == key
                else f
                for f in child.foreign_keys
            )
            tables[child.database, child.name] = replace(child, foreign_keys=keys)
    target = altered.target
    if target is None or target == key:
        return CatalogDelta(tables=tables)
    run.get_writable_schema(target[0])
    if target in catalog.tables or target in catalog.views:
        raise mysql_error(1050, target[1])
    after = catalog.apply(CatalogDelta(tables=tables))
    moved = build_rename_delta(after, after.tables[key], target)
    return CatalogDelta(tables={**tables, **moved.tables}, triggers=moved.triggers)


def _find_renames(altered: AlteredTable) -> dict[str, str]:
    renames = {}
    for column in altered.table.columns:
        old = altered.origin.get(column.name.lower())
        if old is not None and old != column.name:
            renames[column.name] = old
    return renames


async def _set_counter(run: DdlRun, old: Table, new: Table, altered: AlteredTable, rows: Sequence[Row] | None) -> Table:
    """Return `new` with the next value of its AUTO_INCREMENT column, or else of its hidden key."""
    plan = Rebuild(run, old, altered)
    return replace(new, auto_increment=await run_on_column_store(run, partial(plan.compute_counter, rows=rows)))
