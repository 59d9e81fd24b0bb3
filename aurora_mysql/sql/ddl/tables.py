"""Execute CREATE, DROP, TRUNCATE and RENAME TABLE, and CREATE, ALTER and DROP DATABASE."""

from __future__ import annotations

import asyncio
import dataclasses
import time
from collections.abc import Sequence
from functools import partial

from aurora_mysql.catalog.collations.charsets import resolve
from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements, with_current_keys
from aurora_mysql.catalog.model import Catalog, CatalogDelta, Database, ForeignKey, Table
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.ddl.create import build_table, build_table_like
from aurora_mysql.sql.ddl.definition_warnings import warn_about_definition
from aurora_mysql.sql.ddl.functional_indexes import add_functional_columns
from aurora_mysql.sql.ddl.partitions.alter import apply_partitioning
from aurora_mysql.sql.ddl.plan import SYSTEM_SCHEMAS, DdlRun, ok_with_note
from aurora_mysql.sql.ddl.populate import (
    add_selected_columns,
    insert_selected,
    open_scratch_table,
    run_select,
    to_table_changes,
)
from aurora_mysql.sql.ddl.session_rules import (
    add_generated_key,
    apply_implicit_timestamps,
    get_server_charset,
    require_primary_key,
    substitute_engine,
)
from aurora_mysql.sql.ddl.spatial_indexes import warn_about_missing_srids
from aurora_mysql.sql.ddl.table_builder import check_identifier, keep_text_defaults, refuse_zero_defaults
from aurora_mysql.sql.ddl.temporary import find_temporary_table, truncate_temporary
from aurora_mysql.sql.parse.ddl.nodes import TableSpec
from aurora_mysql.sql.result import Ok, Result

Name = tuple[str, str]

#: A definition with more parts is built in a worker thread; each part takes about 50 us.
THREAD_PARTS_THRESHOLD = 100


async def create_table(run: DdlRun, spec: TableSpec) -> Result:
    selected = None
    async with run.engine.with_table_exclusive(run.ctx, ()):
        catalog = run.catalog
        if spec.if_not_exists and run.services.system_tables.find(run.resolve_schema(spec.database), spec.name):
            # Full dumps run CREATE TABLE IF NOT EXISTS for mysql.general_log and mysql.slow_log.
            return await ok_with_note(run, 1050, spec.name)
        database = run.get_writable_schema(spec.database)
        key = (database.name, spec.name)
        if key in catalog.tables or key in catalog.views:
            if spec.if_not_exists:
                return await ok_with_note(run, 1050, spec.name)
            raise mysql_error(1050, spec.name)
        if spec.like is not None:
            source = find_temporary_table(run, spec.like) or run.get_table(*spec.like)
            table = dataclasses.replace(build_table_like(source, database.name, spec.name, catalog), temporary=False)
        else:
            substitute_engine(run, spec.options)
            apply_implicit_timestamps(run, spec.columns)
            if spec.select:
                selected = await run_select(run, spec.select, is_strict=run.strict and not spec.ignore_rows)
                spec = add_selected_columns(spec, selected)
            keep_text_defaults(run, spec.columns)
            spec = add_functional_columns(run, add_generated_key(run, spec), database)
            build = partial(build_table, spec, database, catalog, run.zone, fk_checked=run.foreign_key_checks)
            table = await asyncio.to_thread(build) if spec.definition_count > THREAD_PARTS_THRESHOLD else build()
            refuse_zero_defaults(run, table.columns)
            warn_about_missing_srids(run, table)
            if spec.partitioning is not None:
                table = await apply_partitioning(run, table, spec.partitioning)
        require_primary_key(run, table)
        warn_about_definition(run, spec.options, table)
        delta = CatalogDelta(tables={key: table}, next_table_id=table.id + 1)
        parents = [p for fk in table.foreign_keys if (p := catalog.table(fk.ref_database, fk.ref_table)) is not None]
        if selected is None:
            await run.commit(delta, create_table_statements(table), parents)
            return Ok()
        async with open_scratch_table(run, table) as rows:
            result, columns = await insert_selected(run, spec, rows, selected, columns=True)
            table = dataclasses.replace(table, auto_increment=run.engine.auto_increment.peek(rows.table))
            delta = dataclasses.replace(delta, tables={key: table})
            await run.commit(
                delta, create_table_statements(table), parents, changes=to_table_changes(rows, columns, table)
            )
        return result


async def drop_tables(run: DdlRun, names: Sequence[Name], if_exists: bool) -> Result:
    existing: list[Table] = []
    missing: list[Name] = []
    temporary: list[Name] = []
    catalog = run.catalog
    for database, name in names:
        schema = run.resolve_schema(database)
        if (schema, name) in run.ctx.temporary.tables:
            temporary.append((schema, name))
            continue
        if schema.lower() in SYSTEM_SCHEMAS:
            run.get_writable_schema(schema)
        table = catalog.table(schema, name)
        if table is None:
            missing.append((schema, name))
        elif table not in existing:
            existing.append(table)
        else:
            raise mysql_error(1066, name)
    missing_names = [f"{schema}.{name}" for schema, name in missing]
    if missing and not if_exists:
        raise mysql_error(1051, ",".join(missing_names))
    for name in missing_names:
        await ok_with_note(run, 1051, name)
    for key in temporary:
        run.ctx.temporary.remove(key)
    if existing:
        refuse_referenced(run, catalog, existing, 3730)
        keys = [(t.database, t.name) for t in existing]
        triggers = {(t.database, t.name): None for key in keys for t in catalog.triggers_of.get(key, ())}
        delta = CatalogDelta(tables=dict.fromkeys(keys), triggers=triggers)
        await run.commit(delta, drop_table_statements(existing), existing)
    return Ok(warnings=len(missing_names))


def refuse_referenced(run: DdlRun, catalog: Catalog, removed: Sequence[Table], errno: int) -> None:
    """Raise 3730 or 1701 if a table outside `removed` has a foreign key to one in it."""
    if not run.foreign_key_checks:
        return
    for table in removed:
        for child, fk in catalog.referencing.get((table.database, table.name), []):
            if child in removed or (child is table):
                continue
            if errno == 3730:
                raise mysql_error(3730, table.name, fk.name, child.name)
            raise mysql_error(1701, f"`{child.database}`.`{child.name}`, CONSTRAINT `{fk.name}`")


async def truncate_table(run: DdlRun, name: Name) -> Result:
    temporary = find_temporary_table(run, name)
    if temporary is not None:
        return await truncate_temporary(run, temporary)
    return await truncate_together(run, [run.get_table(*name)])


async def truncate_together(run: DdlRun, tables: Sequence[Table]) -> Result:
    """Empty the tables, which may reference each other, in one schema change."""
    async with run.engine.with_table_exclusive(run.ctx, tables):
        catalog = run.catalog
        refuse_referenced(run, catalog, tables, 1701)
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
    async with run.engine.with_names_exclusive(run.ctx, sources, targets):
        before = run.catalog
        catalog = before
        touched: dict[int, Table] = {}
        for old, new in pairs:
            source = (run.resolve_schema(old[0]), old[1])
            target = (run.get_writable_schema(new[0]).name, check_identifier(new[1]))
            run.get_writable_schema(old[0])
            if target in catalog.tables or target in catalog.views:
                raise mysql_error(1050, target[1])
            view = catalog.views.get(source)
            if view is not None and source not in catalog.tables:
                moved = dataclasses.replace(view, database=target[0], name=target[1])
                catalog = catalog.apply(CatalogDelta(views={source: None, target: moved}))
                continue
            table = catalog.tables.get(source)
            if table is None:
                raise mysql_error(1146, *source)
            catalog = catalog.apply(build_rename_delta(catalog, table, target))
        tables: dict[Name, Table | None] = {}
        for key in {**before.tables, **catalog.tables}:
            if before.tables.get(key) is not catalog.tables.get(key):
                tables[key] = catalog.tables.get(key)
                if key in before.tables:
                    touched[before.tables[key].id] = before.tables[key]
        views = {
            key: catalog.views.get(key)
            for key in {**before.views, **catalog.views}
            if before.views.get(key) is not catalog.views.get(key)
        }
        triggers = {k: t for k, t in catalog.triggers.items() if before.triggers.get(k) is not t}
        await run.commit(CatalogDelta(tables=tables, views=views, triggers=triggers), (), list(touched.values()))
    return Ok()


def build_rename_delta(catalog: Catalog, table: Table, target: Name) -> CatalogDelta:
    """Return the delta that renames `table`, its implicit constraint names, and the foreign keys that reference it."""
    source = (table.database, table.name)

    def follow(fk: ForeignKey) -> ForeignKey:
        if (fk.ref_database, fk.ref_table) != source:
            return fk
        return dataclasses.replace(fk, ref_database=target[0], ref_table=target[1])

    def implicit(name: str, infix: str) -> str:
        prefix = source[1] + infix
        rest = name[len(prefix) :]
        return target[1] + infix + rest if name.startswith(prefix) and rest.isdigit() else name

    moved = dataclasses.replace(
        table,
        database=target[0],
        name=target[1],
        foreign_keys=tuple(
            dataclasses.replace(follow(fk), name=implicit(fk.name, "_ibfk_")) for fk in table.foreign_keys
        ),
        checks=tuple(dataclasses.replace(c, name=implicit(c.name, "_chk_")) for c in table.checks),
    )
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
        raise mysql_error(1435)
    return CatalogDelta(tables=tables, triggers=triggers)


async def create_database(
    run: DdlRun, name: str, if_not_exists: bool, charset: str | None, collation: str | None
) -> Result:
    check_identifier(name, 1102)
    if name.lower() in SYSTEM_SCHEMAS or name in run.catalog.databases:
        if name.lower() == "information_schema":
            raise mysql_error(1044, run.ctx.user.user, run.ctx.user.host, name)
        if if_not_exists:
            await ok_with_note(run, 1007, name)
            return Ok(affected_rows=1, warnings=1)
        raise mysql_error(1007, name)
    resolved = resolve(charset, collation, get_server_charset(run))
    await run.commit(CatalogDelta(databases={name: Database(name, *resolved)}))
    return Ok(affected_rows=1)


async def alter_database(run: DdlRun, name: str, charset: str | None, collation: str | None) -> Result:
    database = run.get_writable_schema(name)
    resolved = resolve(charset, collation, (database.charset, database.collation))
    await run.commit(CatalogDelta(databases={database.name: Database(database.name, *resolved)}))
    return Ok(affected_rows=1)


async def drop_database(run: DdlRun, name: str, if_exists: bool) -> Result:
    if name.lower() in SYSTEM_SCHEMAS:
        if name.lower() == "information_schema":
            raise mysql_error(1044, run.ctx.user.user, run.ctx.user.host, name)
        raise mysql_error(3552, name)
    catalog = run.catalog
    if name not in catalog.databases:
        if if_exists:
            return await ok_with_note(run, 1008, name)
        raise mysql_error(1008, name)
    tables = [t for t in catalog.tables.values() if t.database == name]
    refuse_referenced(run, catalog, tables, 3730)
    views = [key for key in catalog.views if key[0] == name]
    await run.commit(
        CatalogDelta(
            databases={name: None},
            tables={(t.database, t.name): None for t in tables},
            views=dict.fromkeys(views),
            routines=dict.fromkeys(key for key in catalog.routines if key[0] == name),
            triggers=dict.fromkeys(key for key in catalog.triggers if key[0] == name),
            events=dict.fromkeys(key for key in catalog.events if key[0] == name),
            objects=dict.fromkeys(key for key in catalog.objects if key[0] == name),
        ),
        drop_table_statements(tables),
        tables,
    )
    if run.ctx.database == name:
        run.ctx.database = ""
    return Ok(affected_rows=len(tables) + len(views))
