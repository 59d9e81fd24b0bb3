"""Execute CREATE, DROP, TRUNCATE and RENAME TABLE. For a temporary table, they change only the session."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial

from aurora_mysql.catalog.bound_grants import follow_tables
from aurora_mysql.catalog.duckdb_schema import (
    create_table_statements,
    drop_table_statements,
    with_current_keys,
    with_writable_keys,
)
from aurora_mysql.catalog.model import Catalog, CatalogDelta, Table
from aurora_mysql.catalog.stored_programs import Trigger
from aurora_mysql.engine.rows.temporary_tables import next_temporary_id
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.redo.record import TableChange
from aurora_mysql.sql.parse.ddl.nodes import TableSpec
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.statements.ddl.create import build_table, build_table_like
from aurora_mysql.sql.statements.ddl.definition_warnings import (
    check_renamed_constraints,
    warn_about_definition,
    warn_about_rename,
)
from aurora_mysql.sql.statements.ddl.foreign_keys import rename_definition
from aurora_mysql.sql.statements.ddl.functional_indexes import add_functional_columns
from aurora_mysql.sql.statements.ddl.parent_keys import (
    check_created_references,
    check_waiting_children,
    report_missing_unique_key,
)
from aurora_mysql.sql.statements.ddl.partitions.alter import apply_partitioning
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS, DdlRun
from aurora_mysql.sql.statements.ddl.populate import (
    add_selected_columns,
    add_temporary_table,
    build_changes,
    insert_selected,
    open_scratch_table,
    run_select,
)
from aurora_mysql.sql.statements.ddl.session_rules import (
    add_generated_key,
    apply_session_defaults,
    relax_definition,
    require_primary_key,
)
from aurora_mysql.sql.statements.ddl.spatial_indexes import warn_about_missing_srids
from aurora_mysql.sql.statements.ddl.table_builder import check_identifier, refuse_zero_defaults
from aurora_mysql.sql.statements.transactions.statements import begin

Name = tuple[str, str]

#: A definition with more parts is built in a worker thread; each part takes about 50 us.
THREAD_PARTS_THRESHOLD = 100


async def create_table(run: DdlRun, spec: TableSpec) -> Result:
    key = (run.resolve_schema(spec.database), spec.name)
    async with run.reserve_names((), [key]):
        if spec.select:
            return await _create_from_select(run, spec)
        async with run.engine.schema.with_table_exclusive(run.ctx, ()):
            if _is_skipped(run, spec):
                return run.note(ER.TABLE_EXISTS_ERROR, spec.name)
            apply_session_defaults(run, spec)
            table, _ = await _define_table(run, spec)
            await _commit_new_table(run, table)
    return Ok()


async def skip_existing_table(run: DdlRun, spec: TableSpec) -> Result:
    """Run CREATE TABLE IF NOT EXISTS for a table that existed at planning time. This leaves `spec` unchanged."""
    key = (run.resolve_schema(spec.database), spec.name)
    async with run.reserve_names((), [key]), run.engine.schema.with_table_exclusive(run.ctx, ()):
        if not _is_skipped(run, spec):
            raise StalePlanError("the table has been dropped")
        return run.note(ER.TABLE_EXISTS_ERROR, spec.name)


async def _create_from_select(run: DdlRun, spec: TableSpec) -> Result:
    """Run the query and convert its rows without the DDL lock, which every other schema change needs."""
    engine, ctx = run.engine, run.ctx
    engine.check_write(ctx)
    if _is_skipped(run, spec):
        return run.note(ER.TABLE_EXISTS_ERROR, spec.name)
    apply_session_defaults(run, spec)
    selected = await run_select(run, spec.select, spec.columns, is_strict=run.strict and not spec.ignore_rows)
    catalog = run.catalog
    table, spec = await _define_table(run, add_selected_columns(run, spec, selected))
    async with AsyncExitStack() as stack:
        for parent in sorted(_list_parents(run, table), key=lambda parent: parent.id):
            await (await stack.enter_async_context(engine.schema.with_alter_turn(ctx, parent))).lock_table()
        rows = await stack.enter_async_context(open_scratch_table(run, table))
        result, changes = await build_changes(run, spec, rows.table, selected)
        async with engine.schema.with_table_exclusive(ctx, ()):
            if _is_skipped(run, spec):
                return run.note(ER.TABLE_EXISTS_ERROR, spec.name)
            if run.catalog is not catalog:
                await _build_table(run, spec)  # another table may have taken the name of a constraint
            table = replace(
                table.with_new_storage(run.catalog.next_table_id), auto_increment=engine.auto_increment.peek(rows.table)
            )
            await _commit_new_table(run, table, [replace(one, table_id=table.id) for one in changes])
    return result


def _is_skipped(run: DdlRun, spec: TableSpec) -> bool:
    """Return True if the name is taken and the statement has IF NOT EXISTS. Raises 1049 and 1050."""
    if spec.if_not_exists and run.services.system_tables.find(run.resolve_schema(spec.database), spec.name):
        return True  # full dumps run CREATE TABLE IF NOT EXISTS for mysql.general_log and mysql.slow_log
    key = (run.get_writable_schema(spec.database).name, spec.name)
    is_taken = key in run.catalog.tables or key in run.catalog.views
    if is_taken and not spec.if_not_exists:
        raise mysql_error(ER.TABLE_EXISTS_ERROR, spec.name)
    return is_taken


async def _define_table(run: DdlRun, spec: TableSpec) -> tuple[Table, TableSpec]:
    """Validate the definition and warn about it. Return the table, and `spec` with its implicit columns."""
    database = run.get_writable_schema(spec.database)
    if spec.like is not None:
        source = run.find_temporary_table(*spec.like) or run.get_table(*spec.like)
        table = build_table_like(source, database.name, spec.name, run.catalog)
    else:
        relax_definition(run, spec, database)
        spec = add_functional_columns(run, add_generated_key(run, spec), database)
        table = await _build_table(run, spec)
        refuse_zero_defaults(run, table.columns)
        warn_about_missing_srids(run, table)
        if spec.partitioning is not None:
            table = await apply_partitioning(run, table, spec.partitioning)
    require_primary_key(run, table)
    check_created_references(run, table)
    warn_about_definition(run, spec.options, table)
    return with_writable_keys(table, run.engine.options.formats), spec


async def _build_table(run: DdlRun, spec: TableSpec) -> Table:
    database = run.get_writable_schema(spec.database)
    build = partial(build_table, spec, database, run.catalog, run.zone, fk_checked=run.foreign_key_checks)
    with report_missing_unique_key(run):
        return await asyncio.to_thread(build) if spec.definition_count > THREAD_PARTS_THRESHOLD else build()


def _list_parents(run: DdlRun, table: Table) -> list[Table]:
    parents = (run.catalog.table(fk.ref_database, fk.ref_table) for fk in table.foreign_keys)
    return [parent for parent in parents if parent is not None]


async def _commit_new_table(run: DdlRun, table: Table, changes: Sequence[TableChange] = ()) -> None:
    key = (table.database, table.name)
    delta = CatalogDelta(tables={key: table}, triggers=_remove_triggers(run.catalog, [key]), next_table_id=table.id + 1)
    if run.ctx.table_locks:
        run.warn_about_extension(ER.TABLE_NOT_LOCKED, "CREATE TABLE under LOCK TABLES")
    await run.commit(delta, create_table_statements(table), _list_parents(run, table), changes)


async def create_temporary(run: DdlRun, spec: TableSpec) -> Result:
    """Execute CREATE TEMPORARY TABLE, including LIKE and AS SELECT."""
    database = run.get_writable_schema(spec.database)
    key = (database.name, spec.name)
    if key in run.ctx.temporary.tables:
        return run.raise_or_note(ER.TABLE_EXISTS_ERROR, spec.name, lenient=spec.if_not_exists)
    if spec.foreign_keys:
        raise mysql_error(ER.CANNOT_ADD_FOREIGN)
    apply_session_defaults(run, spec)
    selected = None
    if spec.select:
        if run.ctx.transaction is None and not run.ctx.autocommit and not run.ctx.is_in_substatement:
            begin(run.services, run.ctx)
        selected = await run_select(run, spec.select, spec.columns, is_strict=run.strict and not spec.ignore_rows)
        spec = add_selected_columns(run, spec, selected)
    empty_catalog = Catalog(next_table_id=next_temporary_id())
    if spec.like is not None:
        source = run.find_temporary_table(*spec.like) or run.get_table(*spec.like)
        table = build_table_like(source, database.name, spec.name, empty_catalog)
    else:
        relax_definition(run, spec, database)
        complete = add_functional_columns(run, add_generated_key(run, spec), database)
        table = build_table(complete, database, empty_catalog, run.zone, fk_checked=False)
        refuse_zero_defaults(run, table.columns)
    require_primary_key(run, table)
    table = replace(table, temporary=True)
    warn_about_definition(run, spec.options, table)
    add_temporary_table(run, table)
    if selected is None:
        return Ok()
    try:
        return await insert_selected(run, spec, table, selected)
    except BaseException:
        run.ctx.temporary.remove(key)
        raise


def _remove_triggers(catalog: Catalog, tables: Iterable[Name]) -> dict[Name, Trigger | None]:
    """Return the changes that drop the triggers of these tables.

    A free name may have some too, because earlier releases could keep a trigger when they dropped its table.
    """
    return {(t.database, t.name): None for key in tables for t in catalog.triggers_of.get(key, ())}


async def drop_tables(run: DdlRun, names: Sequence[Name], if_exists: bool) -> Result:
    keys = [(run.resolve_schema(database), name) for database, name in names]
    temporary = [key for key in keys if key in run.ctx.temporary.tables]
    stored = [key for key in keys if key not in run.ctx.temporary.tables]
    tables, missing = _find_tables_to_drop(run, stored, if_exists)
    if tables:  # temporary tables need no lock, and can be dropped on a reader
        async with run.lock_schema(tables=stored):
            tables, missing = _find_tables_to_drop(run, stored, if_exists)
            if dropped := [(table.database, table.name) for table in tables]:
                delta = CatalogDelta(
                    tables=dict.fromkeys(dropped),
                    triggers=_remove_triggers(run.catalog, dropped),
                    grants=follow_tables(run.catalog, dict.fromkeys(dropped)),
                )
                await run.commit(delta, drop_table_statements(tables), tables)
    # This comes last, because a repeated statement would drop the tables that the temporary ones hide.
    for key in temporary:
        run.ctx.temporary.remove(key)
    for name in missing:
        run.note(ER.BAD_TABLE_ERROR, name)
    return Ok(warnings=len(missing))


async def drop_temporary(run: DdlRun, names: Sequence[Name], if_exists: bool) -> Result:
    keys = [(run.resolve_schema(database), name) for database, name in names]
    missing = [f"{database}.{name}" for database, name in keys if (database, name) not in run.ctx.temporary.tables]
    if missing and not if_exists:
        raise mysql_error(ER.BAD_TABLE_ERROR, ",".join(missing))
    for missing_name in missing:
        run.note(ER.BAD_TABLE_ERROR, missing_name)
    for key in keys:
        run.ctx.temporary.remove(key)
    return Ok(warnings=len(missing))


def _find_tables_to_drop(run: DdlRun, keys: Sequence[Name], if_exists: bool) -> tuple[list[Table], list[str]]:
    """Return the tables that exist, and the names of the others. Raises 1051, 1066 and 3730."""
    existing: dict[Name, Table] = {}
    missing: list[str] = []
    for key in keys:
        if key[0].lower() in SYSTEM_SCHEMAS:
            run.get_writable_schema(key[0])
        if key in existing:
            raise mysql_error(ER.NONUNIQ_TABLE, key[1])
        if (table := run.catalog.table(*key)) is None:
            missing.append(".".join(key))
        else:
            existing[key] = table
    if missing and not if_exists:
        raise mysql_error(ER.BAD_TABLE_ERROR, ",".join(missing))
    tables = list(existing.values())
    refuse_referenced(run, run.catalog, tables, ER.FK_CANNOT_DROP_PARENT)
    return tables, missing


def refuse_referenced(run: DdlRun, catalog: Catalog, removed: Sequence[Table], errno: int) -> None:
    """Raise 3730 or 1701 if a table outside `removed` has a foreign key to one in it."""
    if not run.foreign_key_checks:
        return
    for table in removed:
        for child, fk in catalog.referencing.get((table.database, table.name), []):
            if child in removed:
                continue
            if errno == ER.FK_CANNOT_DROP_PARENT:
                raise mysql_error(ER.FK_CANNOT_DROP_PARENT, table.name, fk.name, child.name)
            raise mysql_error(ER.TRUNCATE_ILLEGAL_FK, f"`{child.database}`.`{child.name}`, CONSTRAINT `{fk.name}`")


async def truncate_table(run: DdlRun, name: Name) -> Result:
    if (temporary := run.find_temporary_table(*name)) is not None:
        add_temporary_table(run, _reset(replace(temporary, id=next_temporary_id())))
        return Ok()
    if (key := (run.resolve_schema(name[0]), name[1])) in run.catalog.views:
        raise mysql_error(ER.NO_SUCH_TABLE, *key)
    return await truncate_together(run, [run.get_table(*name)])


async def truncate_together(run: DdlRun, tables: Sequence[Table]) -> Result:
    """Empty the tables, which may reference each other, in one schema change."""
    async with run.engine.schema.with_table_exclusive(run.ctx, tables):
        catalog = run.catalog
        refuse_referenced(run, catalog, tables, ER.TRUNCATE_ILLEGAL_FK)
        empty = {
            (table.database, table.name): _reset(
                with_writable_keys(with_current_keys(table.with_new_storage(table_id)), run.engine.options.formats)
            )
            for table_id, table in enumerate(tables, catalog.next_table_id)
        }
        delta = CatalogDelta(tables=empty, next_table_id=catalog.next_table_id + len(tables))
        creates = [statement for table in empty.values() for statement in create_table_statements(table)]
        await run.commit(delta, [*creates, *drop_table_statements(tables)], tables)
    return Ok()


def _reset(table: Table) -> Table:
    """Return `table` with the counter and the creation time of a new table. A sequence's time identifies it."""
    time_us = table.create_time_us if table.has_sequence else time.time_ns() // 1000
    return replace(table, auto_increment=1, create_time_us=time_us)


async def rename_tables(run: DdlRun, pairs: Sequence[tuple[Name, Name]]) -> Result:
    sources, targets = (
        [(run.resolve_schema(database), name) for database, name in side] for side in zip(*pairs, strict=True)
    )
    async with (
        run.reserve_names([database for database, _ in sources], targets),
        run.engine.schema.with_names_exclusive(run.ctx, sources, targets),
    ):
        before = run.catalog
        catalog = before
        origins: dict[Name, Name] = {}
        for source, target in zip(sources, targets, strict=True):
            run.get_writable_schema(target[0])
            check_identifier(target[1])
            run.get_writable_schema(source[0])
            if target in catalog.tables or target in catalog.views:
                raise mysql_error(ER.TABLE_EXISTS_ERROR, target[1])
            view = catalog.views.get(source)
            if view is not None and source not in catalog.tables:
                if target[0] != source[0]:
                    run.warn_about_extension(ER.FORBID_SCHEMA_CHANGE, "Moving a view to another database")
                moved = replace(view, database=target[0], name=target[1])
                catalog = catalog.apply(CatalogDelta(views={source: None, target: moved}))
            elif (table := catalog.tables.get(source)) is not None:
                check_waiting_children(run, catalog, target, table)
                catalog = catalog.apply(build_rename_delta(catalog, table, target))
            else:
                raise mysql_error(ER.NO_SUCH_TABLE, *source)
            origins[target] = origins.pop(source, source)
        grants = follow_tables(before, {origin: target for target, origin in origins.items()})
        tables = _find_changes(before.tables, catalog.tables)
        views, triggers = _find_changes(before.views, catalog.views), _find_changes(before.triggers, catalog.triggers)
        delta = CatalogDelta(tables=tables, views=views, triggers=triggers, grants=grants)
        locks = run.ctx.table_locks
        touched = [t for t in before.list_replaced(delta) if locks.get((t.database, t.name), "WRITE") == "WRITE"]
        await run.commit(delta, (), touched)
        for target in targets:
            warn_about_rename(run, target)
    return Ok()


def _find_changes[T](before: Mapping[Name, T], after: Mapping[Name, T]) -> dict[Name, T | None]:
    return {key: after.get(key) for key in {**before, **after} if before.get(key) is not after.get(key)}


def build_rename_delta(catalog: Catalog, table: Table, target: Name) -> CatalogDelta:
    """Return the delta that renames `table`, its implicit constraint names, and the foreign keys that reference it."""
    source = (table.database, table.name)

    def follow(child: Table) -> Table:
        keys = tuple(
            replace(f, ref_database=target[0], ref_table=target[1]) if (f.ref_database, f.ref_table) == source else f
            for f in child.foreign_keys
        )
        return replace(child, foreign_keys=keys)

    moved = rename_definition(follow(table), target)
    if not any(column.postgresql for column in table.columns):  # PostgreSQL's names are unique only in their table
        check_renamed_constraints(catalog, table, moved)
    tables: dict[Name, Table | None] = {source: None, target: moved}
    for child, _ in catalog.referencing.get(source, []):
        if child is not table:
            tables[child.database, child.name] = follow(child)
    triggers = {(t.database, t.name): replace(t, table=target[1]) for t in catalog.triggers_of.get(source, ())}
    if triggers and target[0] != source[0]:
        raise mysql_error(ER.TRG_IN_WRONG_SCHEMA)
    return CatalogDelta(tables=tables, triggers={**_remove_triggers(catalog, [target]), **triggers})
