"""Execute ALTER TABLE: validate or copy the rows, and then commit the new definition under a short lock."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from dataclasses import replace
from functools import partial

import duckdb

from aurora_mysql.catalog.accounts import Grant, GrantKey
from aurora_mysql.catalog.bound_grants import follow_tables
from aurora_mysql.catalog.duckdb_schema import (
    has_old_keys,
    list_version_3_columns,
    quote,
    with_current_keys,
    with_writable_keys,
)
from aurora_mysql.catalog.model import HIDDEN_KEY, Catalog, CatalogDelta, Table
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.engine.rows.temporary_tables import next_temporary_id
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error, unsupported
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.parse.ddl.alter import AlterSpec
from aurora_mysql.sql.parse.ddl.partitions import PartitionAction
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.statements.ddl.alter_definition import alter_definition
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.definition_warnings import (
    warn_about_algorithm,
    warn_about_copied_keys,
    warn_about_definition,
    warn_about_rename,
)
from aurora_mysql.sql.statements.ddl.foreign_keys import rename_definition, rename_referenced_columns
from aurora_mysql.sql.statements.ddl.functional_indexes import expand_functional_keys
from aurora_mysql.sql.statements.ddl.parent_keys import check_altered_references, report_missing_unique_key
from aurora_mysql.sql.statements.ddl.partitions.alter import alter_partitions
from aurora_mysql.sql.statements.ddl.partitions.copy import try_copy_partitions
from aurora_mysql.sql.statements.ddl.partitions.exchange import exchange_partition
from aurora_mysql.sql.statements.ddl.partitions.rules import validate_partitioning
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.populate import add_temporary_table
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.classification import (
    adds_unique_index,
    changes_used_default,
    must_block_writes,
    needs_new_id,
    would_mysql_copy,
)
from aurora_mysql.sql.statements.ddl.rows.constraint_validation import refuse_duplicates, select_checks_to_validate
from aurora_mysql.sql.statements.ddl.rows.conversion import RowConverter
from aurora_mysql.sql.statements.ddl.rows.evaluation import validate_checks
from aurora_mysql.sql.statements.ddl.rows.in_place import can_alter_in_place
from aurora_mysql.sql.statements.ddl.rows.online import process_rows
from aurora_mysql.sql.statements.ddl.rows.rebuild import Rebuild, Validation
from aurora_mysql.sql.statements.ddl.rows.replication_safety import (
    refuse_unordered_numbering,
    refuse_unrepeatable_defaults,
)
from aurora_mysql.sql.statements.ddl.session_rules import (
    apply_session_defaults,
    complete_columns,
    relax_definition,
    require_primary_key,
)
from aurora_mysql.sql.statements.ddl.spatial_indexes import warn_about_missing_srids
from aurora_mysql.sql.statements.ddl.table_builder import refuse_zero_defaults
from aurora_mysql.sql.statements.ddl.tables import THREAD_PARTS_THRESHOLD, build_rename_delta, refuse_referenced


async def alter_table(run: DdlRun, spec: AlterSpec) -> Result:
    if (temporary := run.find_temporary_table(spec.database, spec.name)) is not None:
        return await _alter_temporary(run, temporary, spec)
    schema = run.resolve_schema(spec.database)
    targets = [a.target for a in spec.actions if a.kind == "rename table"]
    async with run.reserve_names([schema], targets) if targets else nullcontext():
        return await _alter_stored(run, spec)


async def _alter_temporary(run: DdlRun, table: Table, spec: AlterSpec) -> Result:
    """Execute ALTER TABLE, CREATE INDEX or DROP INDEX by copying the rows into a new in-memory table."""
    key = (table.database, table.name)
    complete_columns(run, spec.columns, table)
    relax_definition(run, spec, table)
    spec = expand_functional_keys(run, table, spec)
    altered = alter_definition(table, spec, Catalog(tables={key: table}), run.zone, fk_checked=False)
    validate_partitioning(altered.table)  # LIKE copies the partitions
    require_primary_key(run, altered.table, spec)
    warn_about_definition(run, spec.options, altered.table, table)
    if altered.new_foreign_keys:
        raise mysql_error(ER.CANNOT_ADD_FOREIGN)
    target = altered.target or key
    if target != key and target in run.ctx.temporary.tables:
        raise mysql_error(ER.TABLE_EXISTS_ERROR, target[1])
    old = run.ctx.temporary.rows_of(table.id)
    assert old is not None, "a temporary table has rows"
    by_key = await asyncio.to_thread(lambda: [old.rows[key] for key in sorted(old.rows)])
    altered.requests_copy = True  # MySQL always copies a temporary table.
    converter = RowConverter(run, altered)
    batch = await converter.convert(await asyncio.to_thread(batches.build_batch, table, by_key))
    counter = converter.compute_counter(converter.highest)
    new = replace(rename_definition(altered.table, target), id=next_temporary_id(), auto_increment=counter)

    def check(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
        with batches.register(cursor, new, batch) as relation:
            refuse_duplicates(cursor, new, [index for index in new.indexes if index.declared_unique], relation)
        return batches.to_rows(new, batch)

    rows = await batches.run_on_column_store(run, check)
    await validate_checks(run, new, select_checks_to_validate(altered), rows)
    run.ctx.temporary.remove(key)
    add_temporary_table(run, new)
    await run.ctx.temporary.apply([TableChange(new.id, upserts=rows)])
    return _build_result(run, converter.rows)


async def _alter_stored(run: DdlRun, spec: AlterSpec) -> Result:
    engine, table = run.engine, run.get_table(spec.database, spec.name)
    async with engine.schema.with_alter_turn(run.ctx, table) as turn:
        if table.id in engine.crashed:
            raise mysql_error(ER.CRASHED_ON_USAGE, table.name)
        if table.has_postgresql_rules and spec.actions and not (run.ctx.private_catalog or run.ctx.origin_server_id):
            raise unsupported("altering a table whose rows only the PostgreSQL endpoint can check or compute")
        if spec.keys_switch:
            run.note(ER.ILLEGAL_HA, table.name)
        if spec.has_order:
            run.ctx.warn(
                "Warning", ER.UNKNOWN_ERROR, f"ORDER BY ignored, as the rows of '{table.name}' are stored in key order"
            )
        if spec.partitions is not None:
            if spec.actions or spec.options:
                raise unsupported("ALTER TABLE of partitions together with other changes")
            return await _alter_partitions(run, turn, table, spec.partitions, blocks=spec.blocks_writes)
        row_count = 0
        if spec.actions or spec.options or spec.force_rebuild:
            apply_session_defaults(run, spec, table)
            relax_definition(run, spec, table)
            row_count = await _alter(run, turn, table, expand_functional_keys(run, table, spec))
    return _build_result(run, row_count)


def _build_result(run: DdlRun, row_count: int) -> Ok:
    return Ok(affected_rows=row_count, info=f"Records: {row_count}  Duplicates: 0  Warnings: {len(run.ctx.warnings)}")


async def _alter_partitions(
    run: DdlRun, turn: AlterTurn, table: Table, action: PartitionAction, *, blocks: bool
) -> Result:
    if action.kind in ("DROP", "TRUNCATE", "EXCHANGE") and table.partitioning is not None:
        refuse_referenced(run, run.catalog, [table], ER.TRUNCATE_ILLEGAL_FK)
    if not blocks and await try_copy_partitions(run, turn, table, action):
        return Ok() if action.kind == "EXCHANGE" else Ok(info="Records: 0  Duplicates: 0  Warnings: 0")
    if action.kind == "EXCHANGE":
        return await exchange_partition(run, turn, table, action)
    await turn.lock_table()
    return await alter_partitions(run, table, action)


async def _alter(run: DdlRun, turn: AlterTurn, table: Table, spec: AlterSpec) -> int:
    warning_count = len(run.ctx.warnings)
    try:
        return await _Alteration(run, turn, table, spec).run()
    except MySQLError as error:
        if error.errno != ER.INNODB_ONLINE_LOG_TOO_BIG or "LOCK=NONE" in spec.online_clauses:
            raise
    del run.ctx.warnings[warning_count:]
    run.ctx.warn(
        "Warning",
        ER.INNODB_ONLINE_LOG_TOO_BIG,
        "The table was locked, because its changes exceeded the modification log.",
    )
    await turn.lock_table()
    return await _Alteration(run, turn, table, spec).run()


class _Alteration:
    """Runs one attempt of an ALTER TABLE, for which the other schema changes of the table wait."""

    def __init__(self, run: DdlRun, turn: AlterTurn, table: Table, spec: AlterSpec) -> None:
        self._run, self._turn, self._table, self._spec = run, turn, table, spec
        self._catalog = run.catalog

    async def run(self) -> int:
        """Alter the table, and return the number of rows that MySQL would report."""
        run, table, spec = self._run, self._table, self._spec
        altered = self._altered = await self._define(self._catalog)
        if changes_used_default(altered):
            spec = self._spec = replace(spec, force_rebuild=True)
        require_primary_key(run, altered.table, spec)
        check_altered_references(run, altered)
        refuse_zero_defaults(run, [c for c in altered.table.columns if c not in table.columns])
        warn_about_missing_srids(run, altered.table, (index.name for index in table.indexes))
        warn_about_definition(run, spec.options, altered.table, table, altered.find_renames())
        warn_about_copied_keys(run, spec, table, altered.find_renames())
        _build_delta(run, altered.table, altered)  # A taken name is reported before the rows are read.
        # Under the same id, the option can only raise the counter, and only until setval() has lowered it.
        counters, option = run.engine.auto_increment, altered.auto_increment
        restarts = option is not None and (option < counters.peek(table) or counters.was_lowered(table))
        is_redefined = needs_new_id(altered) or (restarts and table.auto_increment_column is not None)
        has_row_work = is_redefined or spec.force_rebuild or would_mysql_copy(run, altered)
        row_count = await batches.estimate_rows(run, table) if has_row_work else 0
        is_large = row_count > batches.BATCH_ROWS
        blocks = must_block_writes(altered) or spec.blocks_writes or self._turn.has_table
        if blocks or not is_large:
            await self._turn.lock_table()
        await refuse_unrepeatable_defaults(run, altered)
        if run.ctx.origin_server_id and await self._generates_ids():
            await refuse_unordered_numbering(run, table)
        if spec.force_rebuild or (is_redefined and not await self._can_keep_rows(is_large)):
            return await self._rebuild(row_count, is_large=is_large, blocks=blocks)
        work = Validation(run, altered, is_online=is_large and not blocks, is_redefined=is_redefined)
        return await self._execute(work, row_count)

    async def _define(self, catalog: Catalog) -> AlteredTable:
        run, spec = self._run, self._spec

        def define() -> AlteredTable:
            altered = alter_definition(self._table, spec, catalog, run.zone, fk_checked=run.foreign_key_checks)
            validate_partitioning(altered.table)
            return altered

        with report_missing_unique_key(run):
            return await asyncio.to_thread(define) if len(spec.actions) > THREAD_PARTS_THRESHOLD else define()

    async def _can_keep_rows(self, is_large: bool) -> bool:
        run, table, altered = self._run, self._table, self._altered
        if not can_alter_in_place(altered):
            return False
        # A large table's new index is built in the row store, which writes need for their checks.
        if adds_unique_index(altered) and not (is_large and run.engine.row_store.may_hold(table)):
            return False
        return not await self._generates_ids()

    async def _generates_ids(self) -> bool:
        """Return whether existing rows get AUTO_INCREMENT values."""
        run = self._run
        table = self._table
        column = self._altered.table.auto_increment_column
        if column is None:
            return False
        if (source := self._altered.find_origin(column.name)) is None:
            return True
        if source.auto_increment:
            return False
        name = quote(source.name)
        missing = f"coalesce({name}, 0) = 0" if run.ctx.settings.zero_generates_id else f"{name} IS NULL"
        return bool(await batches.query(run, table, f"SELECT 1 FROM {table.physical_name} WHERE {missing} LIMIT 1"))

    async def _rebuild(self, row_count: int, *, is_large: bool, blocks: bool) -> int:
        run, table, altered = self._run, self._table, self._altered
        if is_large and not blocks and HIDDEN_KEY in table.position:
            # Duplicate hidden keys, which earlier releases could store, are repaired by numbering all rows again.
            sql = f"SELECT count(*) > count(DISTINCT {HIDDEN_KEY}) FROM {table.physical_name}"
            ((blocks,),) = await batches.query(run, table, sql)
        is_online = is_large and not blocks
        for clause in self._spec.online_clauses:
            if clause == "ALGORITHM=INSTANT" or must_block_writes(altered):
                how = "online" if is_online else "under an exclusive lock"
                run.ctx.warn(
                    "Warning",
                    ER.ALTER_OPERATION_NOT_SUPPORTED_REASON,
                    f"{clause} was not followed: the table is copied {how}.",
                )
        copy = partial(Rebuild, run, is_online=is_online, is_forced=self._spec.force_rebuild)
        upgraded = with_writable_keys(with_current_keys(altered.table), run.engine.options.formats)
        if upgraded.options != altered.table.options:
            warning_count = len(run.ctx.warnings)
            try:
                return await self._execute(copy(replace(altered, table=upgraded)), row_count)
            except MySQLError as error:
                if error.errno != ER.DUP_ENTRY or not (has_old_keys(table) or list_version_3_columns(table)):
                    raise
                # The new keys may make two rows equal that the old ones tell apart. The table then keeps both.
                del run.ctx.warnings[warning_count:]
                run.ctx.warn("Warning", ER.DUP_ENTRY, f"{error.message}; the table keeps its old collation keys")
        return await self._execute(copy(altered), row_count)

    async def _execute(self, work: Validation, row_count: int) -> int:
        try:
            await process_rows(self._run, self._turn, work, row_count)
            would_copy = would_mysql_copy(self._run, self._altered)
            reported = await batches.count_rows(self._run, self._table) if would_copy else 0
            await self._commit(work)
            warn_about_algorithm(self._run, self._spec, would_copy=would_copy)
            if (target := self._altered.target) is not None:
                warn_about_rename(self._run, target)
            return reported
        finally:
            await work.close()

    def _list_parents_to_lock(self) -> list[Table]:
        """Return the parents, except under LOCK TABLES those that nobody can change or that gain no foreign key."""
        parents = []
        for fk in self._altered.table.foreign_keys:
            name = (fk.ref_database, fk.ref_table)
            parent, mode = self._run.catalog.table(*name), self._run.ctx.table_locks.get(name)
            is_exempt = mode == "READ" or (mode == "RELATED" and fk.name not in self._altered.new_foreign_keys)
            if parent is not None and parent is not self._table and not is_exempt:
                parents.append(parent)
        return parents

    async def _commit(self, work: Validation) -> None:
        run, table, altered, engine = self._run, self._table, self._altered, self._run.engine
        locked = [table, *self._list_parents_to_lock()]
        async with engine.schema.with_table_exclusive(run.ctx, locked):
            # Other tables may have changed meanwhile, and with them what the definition may refer to.
            if run.catalog is not self._catalog and await self._define(run.catalog) != altered:
                raise StalePlanError("the schema has changed")
            outcome = await work.finish(run.catalog.next_table_id)
            delta = replace(_build_delta(run, outcome.table, altered), grants=_follow_grants(run.catalog, altered))
            if outcome.hidden is not None:
                delta = replace(delta, tables={**delta.tables, (outcome.hidden.database, outcome.hidden.name): None})
            if outcome.table.id != table.id:
                delta = replace(delta, next_table_id=outcome.table.id + 1)
            await run.commit(delta, outcome.statements, locked, outcome.changes)


def _follow_grants(catalog: Catalog, altered: AlteredTable) -> dict[GrantKey, Grant | None]:
    key = altered.old.database, altered.old.name
    columns = {old.name.lower(): new.name for old, new in altered.pair_columns() if old is not None}
    return follow_tables(catalog, {key: altered.target or key}, columns)


def _build_delta(run: DdlRun, new: Table, altered: AlteredTable) -> CatalogDelta:
    catalog, table = run.catalog, altered.old
    key = (table.database, table.name)
    tables: dict[tuple[str, str], Table | None] = {key: new}
    if renames := altered.find_renames():
        for child, _ in catalog.referencing.get(key, []):
            if child is not table:  # its own foreign keys are already renamed
                tables[child.database, child.name] = rename_referenced_columns(child, table, renames)
    target = altered.target
    if target is None or target == key:
        return CatalogDelta(tables=tables)
    run.get_writable_schema(target[0])
    if target in catalog.tables or target in catalog.views:
        raise mysql_error(ER.TABLE_EXISTS_ERROR, target[1])
    after = catalog.apply(CatalogDelta(tables=tables))
    moved = build_rename_delta(after, after.tables[key], target)
    return CatalogDelta(tables={**tables, **moved.tables}, triggers=moved.triggers)
