"""Execute CREATE, DROP, TRUNCATE and RENAME TABLE."""

from __future__ import annotations

import asyncio
import dataclasses
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import TypeVar

from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements, with_current_keys
from aurora_mysql.catalog.model import Catalog, CatalogDelta, ForeignKey, Table
from aurora_mysql.catalog.stored_programs import Trigger
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import TableChange
from aurora_mysql.sql.parse.ddl.nodes import TableSpec
from aurora_mysql.sql.parse.portability.extensions import extension
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.statements.ddl.create import build_table, build_table_like
from aurora_mysql.sql.statements.ddl.definition_warnings import (
    check_renamed_constraints,
    warn_about_definition,
    warn_about_rename,
)
from aurora_mysql.sql.statements.ddl.foreign_keys import rename_definition
from aurora_mysql.sql.statements.ddl.functional_indexes import add_functional_columns
from aurora_mysql.sql.statements.ddl.lenient_definitions import relax_table
from aurora_mysql.sql.statements.ddl.name_locks import reserve_names
from aurora_mysql.sql.statements.ddl.parent_keys import (
    check_created_references,
    check_waiting_children,
    report_missing_unique_key,
)
from aurora_mysql.sql.statements.ddl.partitions.alter import apply_partitioning
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS, DdlRun, ok_with_note
from aurora_mysql.sql.statements.ddl.populate import (
    add_selected_columns,
    build_changes,
    open_scratch_table,
    run_select,
)
from aurora_mysql.sql.statements.ddl.session_rules import (
    add_generated_key,
    apply_implicit_timestamps,
    require_primary_key,
    substitute_engine,
)
from aurora_mysql.sql.statements.ddl.spatial_indexes import warn_about_missing_srids
from aurora_mysql.sql.statements.ddl.table_builder import check_identifier, refuse_zero_defaults
from aurora_mysql.sql.statements.ddl.temporary import find_temporary_table, truncate_temporary

Name = tuple[str, str]
_T = TypeVar("_T")

#: A definition with more parts is built in a worker thread; each part takes about 50 us.
THREAD_PARTS_THRESHOLD = 100


async def create_table(run: DdlRun, spec: TableSpec) -> Result:
    key = (run.resolve_schema(spec.database), spec.name)
    async with reserve_names(run.engine, run.ctx, (), [key]):
        if spec.select:
            return await _create_from_select(run, spec)
        async with run.engine.schema.with_table_exclusive(run.ctx, ()):
            if _is_skipped(run, spec):
                return ok_with_note(run, ER.TABLE_EXISTS_ERROR, spec.name)
            if spec.like is None:
                substitute_engine(run, spec.options)
                apply_implicit_timestamps(run, spec.columns)
            table, _ = await _define_table(run, spec)
            await _commit_new_table(run, table)
    return Ok()


async def _create_from_select(run: DdlRun, spec: TableSpec) -> Result:
    """Run the query and convert its rows without the DDL lock, which every other schema change needs."""
    engine, ctx = run.engine, run.ctx
    engine.check_write(ctx)
    if _is_skipped(run, spec):
        return ok_with_note(run, ER.TABLE_EXISTS_ERROR, spec.name)
    substitute_engine(run, spec.options)
    apply_implicit_timestamps(run, spec.columns)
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
                return ok_with_note(run, ER.TABLE_EXISTS_ERROR, spec.name)
            if run.catalog is not catalog:
                await _build_table(run, spec)  # another table may have taken the name of a constraint
            table = dataclasses.replace(
                table.with_new_storage(run.catalog.next_table_id), auto_increment=engine.auto_increment.peek(rows.table)
            )
            await _commit_new_table(run, table, [dataclasses.replace(one, table_id=table.id) for one in changes])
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
        source = find_temporary_table(run, spec.like) or run.get_table(*spec.like)
        table = dataclasses.replace(build_table_like(source, database.name, spec.name, run.catalog), temporary=False)
    else:
        relax_table(run, spec, database)
        spec = add_functional_columns(run, add_generated_key(run, spec), database)
        table = await _build_table(run, spec)
        refuse_zero_defaults(run, table.columns)
        warn_about_missing_srids(run, table)
        if spec.partitioning is not None:
            table = await apply_partitioning(run, table, spec.partitioning)
    require_primary_key(run, table)
    check_created_references(run, table)
    warn_about_definition(run, spec.options, table)
    return table, spec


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
        run.ctx.warn("Warning", *extension(ER.TABLE_NOT_LOCKED, "CREATE TABLE under LOCK TABLES"))
    await run.commit(delta, create_table_statements(table), _list_parents(run, table), changes)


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
                delta = CatalogDelta(tables=dict.fromkeys(dropped), triggers=_remove_triggers(run.catalog, dropped))
                await run.commit(delta, drop_table_statements(tables), tables)
    # This comes last, because a repeated statement would drop the tables that the temporary ones hide.
    for key in temporary:
        run.ctx.temporary.remove(key)
    for name in missing:
        ok_with_note(run, ER.BAD_TABLE_ERROR, name)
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
            if child in removed or (child is table):
                continue
            if errno == ER.FK_CANNOT_DROP_PARENT:
                raise mysql_error(ER.FK_CANNOT_DROP_PARENT, table.name, fk.name, child.name)
            raise mysql_error(ER.TRUNCATE_ILLEGAL_FK, f"`{child.database}`.`{child.name}`, CONSTRAINT `{fk.name}`")


async def truncate_table(run: DdlRun, name: Name) -> Result:
    temporary = find_temporary_table(run, name)
    if temporary is not None:
        return await truncate_temporary(run, temporary)
    if (key := (run.resolve_schema(name[0]), name[1])) in run.catalog.views:
        raise mysql_error(ER.NO_SUCH_TABLE, *key)
    return await truncate_together(run, [run.get_table(*name)])


async def truncate_together(run: DdlRun, tables: Sequence[Table]) -> Result:
    """Empty the tables, which may reference each other, in one schema change."""
    async with run.engine.schema.with_table_exclusive(run.ctx, tables):
        catalog = run.catalog
        refuse_referenced(run, catalog, tables, ER.TRUNCATE_ILLEGAL_FK)
        empty = {
            (table.database, table.name): dataclasses.replace(
                with_current_keys(table.with_new_storage(table_id)),
                auto_increment=1,
                create_time_us=time.time_ns() // 1000,
            )
            for table_id, table in enumerate(tables, catalog.next_table_id)
        }
        delta = CatalogDelta(tables=empty, next_table_id=catalog.next_table_id + len(tables))
        creates = [statement for table in empty.values() for statement in create_table_statements(table)]
        await run.commit(delta, [*creates, *drop_table_statements(tables)], tables)
    return Ok()


async def rename_tables(run: DdlRun, pairs: Sequence[tuple[Name, Name]]) -> Result:
    sources, targets = (
        [(run.resolve_schema(database), name) for database, name in side] for side in zip(*pairs, strict=True)
    )
    async with (
        reserve_names(run.engine, run.ctx, [database for database, _ in sources], targets),
        run.engine.schema.with_names_exclusive(run.ctx, sources, targets),
    ):
        before = run.catalog
        catalog = before
        for old, new in pairs:
            source = (run.resolve_schema(old[0]), old[1])
            target = (run.get_writable_schema(new[0]).name, check_identifier(new[1]))
            run.get_writable_schema(old[0])
            if target in catalog.tables or target in catalog.views:
                raise mysql_error(ER.TABLE_EXISTS_ERROR, target[1])
            view = catalog.views.get(source)
            if view is not None and source not in catalog.tables:
                if target[0] != source[0]:
                    run.ctx.warn("Warning", *extension(ER.FORBID_SCHEMA_CHANGE, "Moving a view to another database"))
                moved = dataclasses.replace(view, database=target[0], name=target[1])
                catalog = catalog.apply(CatalogDelta(views={source: None, target: moved}))
                continue
            table = catalog.tables.get(source)
            if table is None:
                raise mysql_error(ER.NO_SUCH_TABLE, *source)
            check_waiting_children(run, catalog, target, table)
            catalog = catalog.apply(build_rename_delta(catalog, table, target))
        tables = _find_changes(before.tables, catalog.tables)
        views, triggers = _find_changes(before.views, catalog.views), _find_changes(before.triggers, catalog.triggers)
        touched = [
            before.tables[key]
            for key in tables
            if key in before.tables and run.ctx.table_locks.get(key, "WRITE") == "WRITE"
        ]
        await run.commit(CatalogDelta(tables=tables, views=views, triggers=triggers), (), touched)
        for target in targets:
            warn_about_rename(run, target)
    return Ok()


def _find_changes(before: Mapping[Name, _T], after: Mapping[Name, _T]) -> dict[Name, _T | None]:
    return {key: after.get(key) for key in {**before, **after} if before.get(key) is not after.get(key)}


def build_rename_delta(catalog: Catalog, table: Table, target: Name) -> CatalogDelta:
    """Return the delta that renames `table`, its implicit constraint names, and the foreign keys that reference it."""
    source = (table.database, table.name)

    def follow(fk: ForeignKey) -> ForeignKey:
        if (fk.ref_database, fk.ref_table) != source:
            return fk
        return dataclasses.replace(fk, ref_database=target[0], ref_table=target[1])

    moved = rename_definition(dataclasses.replace(table, foreign_keys=tuple(map(follow, table.foreign_keys))), target)
    if not any(column.postgresql for column in table.columns):  # PostgreSQL's names are unique only in their table
        check_renamed_constraints(catalog, table, moved)
    tables: dict[Name, Table | None] = {source: None, target: moved}
    for child, _ in catalog.referencing.get(source, []):
        if child is not table:
            tables[child.database, child.name] = dataclasses.replace(
                child, foreign_keys=tuple(follow(fk) for fk in child.foreign_keys)
            )
    triggers = {
        (t.database, t.name): dataclasses.replace(t, table=target[1]) for t in catalog.triggers_of.get(source, ())
    }
    if triggers and target[0] != source[0]:
        raise mysql_error(ER.TRG_IN_WRONG_SCHEMA)
    return CatalogDelta(tables=tables, triggers={**_remove_triggers(catalog, [target]), **triggers})
