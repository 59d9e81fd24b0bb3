"""Plan and run CREATE, ALTER, DROP and COMMENT."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, replace

import duckdb

from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.catalog.postgresql import is_temporary_name
from aurora_mysql.catalog.postgresql_references import may_use_missing
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.postgresql.ddl.changes import TableChange
from aurora_mysql.postgresql.ddl.columns import may_contain
from aurora_mysql.postgresql.ddl.databases import CreateDatabase, DropDatabase
from aurora_mysql.postgresql.ddl.execution import (
    DefinitionLimitError,
    refuse_upper_case,
    run_mysql,
    skip_key_checks,
    skip_privileges,
)
from aurora_mysql.postgresql.ddl.formats import record_version, require_formats
from aurora_mysql.postgresql.ddl.forms import Form, check_form
from aurora_mysql.postgresql.ddl.hidden_dependents import (
    may_have_hidden_dependents,
    require_same_dependencies,
    try_among_all_tables,
)
from aurora_mysql.postgresql.ddl.indexes import KeyKind, find_key_kind
from aurora_mysql.postgresql.ddl.materialized_views import fill_view
from aurora_mysql.postgresql.ddl.objects import ObjectChanges, find_type_change
from aurora_mysql.postgresql.ddl.rewrite import SavedRows, check_rows, restore_rows, take_rows
from aurora_mysql.postgresql.ddl.temporary import check_separation, place_definition
from aurora_mysql.postgresql.ddl.trial import PgTable, Trial, try_statement
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.sequences import get_counters, name_lock
from aurora_mysql.postgresql.statement import Outcome, Plan, Session, Statement
from aurora_mysql.postgresql.write.postponed import refuse_postponed
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows.batches import read_tables


async def plan_ddl(session: Session, statement: Statement) -> Plan:
    tokens = statement.tokens
    if any(token.kind == "quoted" and not token.text.startswith('"') for token in tokens):
        raise unsupported("a name with Unicode escapes in DDL", "Write the characters themselves.")
    if tokens[1].keyword == "DATABASE" and statement.keyword != "ALTER":
        return CreateDatabase(tokens[2:]) if statement.keyword == "CREATE" else DropDatabase(tokens[2:])
    sql, drops_on_commit = await place_definition(session, statement)
    form = check_form(
        sql, tokens if sql == statement.sql else replace(statement, sql=sql).tokens, session.database.role
    )
    if form.parts:
        return _ChangeInParts(form)
    return _ChangeTables(replace(form, drops_on_commit=drops_on_commit))


@dataclass(frozen=True)
class _ChangeInParts:
    form: Form

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        await session.enter_draft("ALTER TABLE")
        await session.mirrors.follow_draft()
        async with session.database.hold(session.ctx) as schema:
            await try_statement(
                session, session.database, schema, self.form
            )  # PostgreSQL has its own order of actions.
        for sql in self.form.parts:
            await session.execute(await session.analyse(sql), (), ())
        return Outcome("ALTER TABLE")


class _RowWorkError(Exception):
    """The change needs a draft, and the rows of the tables in `changes` must be taken out first."""

    def __init__(self, changes: Sequence[TableChange]) -> None:
        self.changes = changes


@dataclass(frozen=True)
class _ChangeTables:
    form: Form

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        ctx = session.ctx
        if not ctx.database:
            raise unsupported("a table in the maintenance database", "Create a database and connect to it.")
        saved: list[SavedRows] = []
        prefers_mysql = True
        while not ctx.kill_query:
            schema, trial, notices = await self._try(session)
            mark = 0 if ctx.draft is None else ctx.draft.mark()
            try:
                await self._apply(
                    session, _Application(session, self.form, schema, trial, prefers_mysql=prefers_mysql), saved
                )
            except StalePlanError:
                continue  # one of the tables has changed since the trial
            except DefinitionLimitError:
                if not prefers_mysql:
                    raise
                prefers_mysql = False
                if ctx.draft is not None:
                    ctx.draft.roll_back_to(mark)
                continue
            for rows in saved:
                await restore_rows(session, rows)
            for notice in notices:
                session.client.send(encode_notice(b"N", notice))
            return await self._fill_table(session, trial) or Outcome(trial.response.tag)
        raise mysql_error(ER.QUERY_INTERRUPTED)

    async def _try(self, session: Session) -> tuple[MirrorSchema, Trial, list[dict[str, str]]]:
        await session.mirrors.follow_draft()
        database = session.database
        async with database.hold(session.ctx) as schema:
            trial = await try_statement(session, database, schema, self.form)
        notices = trial.response.notices
        if may_have_hidden_dependents(session, schema, trial):
            schema, trial = await try_among_all_tables(session, self.form)
        return schema, trial, notices

    async def _apply(self, session: Session, application: _Application, saved: list[SavedRows]) -> None:
        names = application.list_new_names()
        try:
            await application.run()
            for name, old_name in names:
                session.sequences.name_table(session.ctx.database, name, old_name)
        except _RowWorkError as work:
            await session.enter_draft("ALTER TABLE")
            for change in work.changes:
                saved.append(await take_rows(session, change))
            raise StalePlanError from None

    async def _fill_table(self, session: Session, trial: Trial) -> Outcome | None:
        created = [table for oid, table in trial.after.items() if oid not in trial.before]
        if not self.form.query or not created:
            return None
        name = f"{quote_name(created[0].schema)}.{quote_name(created[0].name)}"
        outcome = await fill_view(session, name, self.form.query)
        return Outcome(f"SELECT {outcome.tag.rpartition(' ')[2]}")


class _Application:
    """Makes the changes of one trial in the engine. Several commits, or those of a transaction, go to a draft."""

    def __init__(
        self, session: Session, form: Form, schema: MirrorSchema, trial: Trial, *, prefers_mysql: bool
    ) -> None:
        self._session, self._ctx, self._engine = session, session.ctx, session.executor.engine
        self._form, self._trial, before = form, trial, trial.before
        self._schema = schema
        self._has_temporary = check_separation(schema, trial)
        self._type_change = find_type_change(trial)
        changed = list(filter(self._is_changed, trial.after.values()))
        # CASCADE drops the foreign keys of other tables, and that must happen before their parent changes.
        changed.sort(
            key=lambda new: (
                not self._gains_reference(new),
                new.oid in before and new.indexes != before[new.oid].indexes,
            )
        )
        self._changes = [
            TableChange(session, schema, form, before.get(new.oid), new, prefers_mysql=prefers_mysql) for new in changed
        ]
        if self._type_change is not None:
            for change in self._changes:
                change.follow_type(*self._type_change)
        sources = [schema.relations[oid].source for oid in before if oid not in trial.after]
        self._dropped = [source for source in sources if isinstance(source, Table)]
        self._altered = [change.table for change in self._changes if not change.is_new]
        counters = get_counters(self._engine)
        self._objects = ObjectChanges(self._ctx, schema, trial, counters, restarts=form.restarts_sequence)
        if form.sets_owner:
            self._objects.check_owners()

    def list_new_names(self) -> list[tuple[str, str | None]]:
        """Return the name of each created or renamed table, with its old one."""
        pairs = ((one.new_name, None if one.is_new else one.table.name) for one in self._changes)
        return [(name, old_name) for name, old_name in pairs if name != old_name]

    def _is_changed(self, new: PgTable) -> bool:
        form = self._form
        if new != self._trial.before.get(new.oid) or new.name == form.table_name or self._gains_reference(new):
            return True
        if self._type_change is not None:
            catalog = self._schema.catalog
            return any(
                may_contain(catalog, self._ctx.database, one.type_name, self._type_change.identity)
                for one in new.columns
            )
        return form.restarts_sequence and any(column.sequence_oid in self._trial.locked for column in new.columns)

    def _gains_reference(self, new: PgTable) -> bool:
        """Return True if a new foreign key needs the values of a key that has only their hashes."""
        referenced = {index.name for index in new.indexes if index.is_referenced}
        relation = self._schema.relations.get(new.oid)
        if not referenced or relation is None or not isinstance(table := relation.source, Table):
            return False
        indexes = (index for index in table.indexes if relation.index_names.get(index.name) in referenced)
        return any(find_key_kind(table, index) is KeyKind.HASHES for index in indexes)

    async def run(self) -> None:
        session, ctx = self._session, self._ctx
        for change in self._changes:
            refuse_upper_case(session, "table", change.new_name)
        # Nothing may be locked or changed before all privileges are known to be there.
        steps = [(change, *self._choose_statements(change)) for change in self._changes]
        needs = [(privilege, ctx.database, change.table.name) for change, privilege, _ in steps]
        if self._form.conversions:
            converted = [one.table.name for one in self._changes if one.inexact_columns]
            needs += [(privilege, ctx.database, name) for name in converted for privilege in ("SELECT", "UPDATE")]
        needs += [("DROP", ctx.database, table.name) for table in self._dropped]
        needs += [(privilege, ctx.database, table) for privilege, table in self._objects.list_privileges()]
        if self._trial.response.tag == "DROP FUNCTION":
            needs += [("TRIGGER", ctx.database, one.table.name) for one in self._changes if one.changes_triggers]
        privileges.check(self._engine.catalog, ctx, needs)
        commit_count = sum(len(statements) for _, _, statements in steps) + bool(self._dropped) + bool(self._objects)
        needs_draft = commit_count > 1 or self._form.query or self._objects.list_sequences() or self._has_temporary
        if needs_draft or (commit_count and not session.is_only_statement):
            await self._prepare_draft(await session.enter_draft(self._trial.response.tag))
        async with self._lock_tables():
            require_same_dependencies(self._schema.catalog, session.catalog, ctx.database, self._trial)
            unchecked = await self._inspect_rows()
            for change, privilege, statements in steps:
                if privilege == "TRIGGER":
                    await self._commit(
                        CatalogDelta(tables={(ctx.database, change.table.name): change.amend(change.table)})
                    )
                for sql in filter(None, statements):
                    with skip_privileges(session) if privilege == "REFERENCES" else nullcontext():
                        await self._run_amended(sql, change)
            for is_temporary in (True, False):  # the binary log has only the second statement
                names = [backtick(one.name) for one in self._dropped if is_temporary_name(one.name) == is_temporary]
                if names:
                    await run_mysql(session, f"DROP TABLE {', '.join(names)}")
            if self._objects:
                await self._commit(self._objects.add_to(CatalogDelta(), self._engine.catalog_of(ctx)))
        for change in unchecked:
            await check_rows(session, change.relation.qualified_name, change.new_name, change.constraints.unchecked)

    async def _inspect_rows(self) -> list[TableChange]:
        """Raise the errors that existing rows cause. Return the changes whose new checks those rows must still pass."""
        rewritten = []
        unchecked = []
        for change in [change for change in self._changes if change.reads_rows]:
            conditions = [condition for condition, _ in change.forbidden_rows]
            conditions += [" OR ".join(f"({one})" for one in change.rewritten_rows) or "false", "true"]
            parents = change.constraints.parents
            *forbidden, is_rewritten, has_rows = await _find_rows(self._session, change.table, conditions, parents)
            if any(forbidden):
                raise change.forbidden_rows[forbidden.index(True)][1]
            if is_rewritten:
                rewritten.append(change)
            elif has_rows and change.constraints.unchecked:
                unchecked.append(change)
        if rewritten or (unchecked and self._ctx.draft is None):
            raise _RowWorkError(rewritten)
        return unchecked

    @asynccontextmanager
    async def _lock_tables(self) -> AsyncIterator[None]:
        """Keep the tables as the trial has seen them. Others may use a table while it gets an index."""
        ctx, engine = self._ctx, self._engine
        is_online = self._trial.response.tag == "CREATE INDEX" and ctx.draft is None and len(self._altered) == 1
        ctx.ddl.yields_to_clients = self._form.is_concurrent
        try:
            async with (
                engine.schema.with_alter_turn(ctx, self._altered[0])
                if is_online and not self._changes[0].reads_rows
                else engine.schema.with_table_exclusive(ctx, [*self._altered, *self._dropped])
            ):
                yield
        finally:
            ctx.ddl.yields_to_clients = False

    def _choose_statements(self, change: TableChange) -> tuple[str, list[str]]:
        """Return the privilege and MySQL's statements for a change. That of a trigger has an empty one."""
        trial, table = self._trial, change.table
        if change.is_new:
            return "CREATE", [change.write_statement()]
        if trial.response.tag.endswith(" TRIGGER") or (
            trial.response.tag == "DROP FUNCTION" and change.changes_only_triggers
        ):
            return "TRIGGER", [""]
        if self._is_only_referenced(change):
            return "REFERENCES", [change.write_statement()]
        # MySQL lets an account change indexes with either ALTER or INDEX.
        may_alter = "ALTER" in Visibility(self._engine.catalog, self._ctx).privileges_on(table.database, table.name)
        if trial.response.tag in ("CREATE INDEX", "DROP INDEX") and not may_alter:
            keeps_constraints = all(
                new.constraints == trial.before[oid].constraints for oid, new in trial.after.items()
            )
            if keeps_constraints and (statements := change.write_index_statements()):
                return "INDEX", statements
        return "ALTER", [change.write_statement()]

    def _is_only_referenced(self, change: TableChange) -> bool:
        """Return True if a table changes only because another table's new foreign key needs the values of its key."""
        old = self._trial.before[change.relation.oid]
        new = self._trial.after[change.relation.oid]
        indexes = [replace(one, is_referenced=False) for one in (*old.indexes, *new.indexes)]
        is_same = (
            indexes[: len(old.indexes)] == indexes[len(old.indexes) :] and replace(new, indexes=old.indexes) == old
        )
        return is_same and new.name != self._form.table_name and self._gains_reference(new)

    async def _prepare_draft(self, draft: SchemaDraft) -> None:
        """Have the tables that the change reads or redefines store the transaction's rows."""
        tables = list(self._altered)
        for change in [change for change in self._changes if not change.is_new]:
            tables += change.constraints.new_parents
            if change.renames:
                tables += [
                    child for child, _ in draft.catalog.referencing.get((self._ctx.database, change.table.name), ())
                ]
        renamed = [change.table for change in self._changes if change.new_name != change.table.name]
        refuse_postponed(self._session, [*self._altered, *self._dropped], renamed, self._trial.response.tag)
        for sequence in self._objects.list_sequences():
            await draft.keep_lock(name_lock(sequence))
        if await draft.copy_written(tables):
            raise StalePlanError

    async def _run_amended(self, sql: str, change: TableChange) -> None:
        def amend(delta: CatalogDelta) -> CatalogDelta:
            if (table := delta.tables.get(key := (self._ctx.database, change.new_name))) is None:
                return delta  # an online change is preparing its hidden table
            table = change.amend(table)
            # An online change, or a wait for a parent table, lets other sessions drop objects.
            if may_use_missing([table], self._schema.catalog.objects.values(), self._session.catalog):
                raise PgError("40001", "could not serialize access due to a concurrent schema change")
            amended = CatalogDelta(tables={key: table})
            require_formats(self._session, amended)
            return replace(delta, tables={**delta.tables, **record_version(self._session, amended).tables})

        self._ctx.ddl.amend_delta = amend
        try:
            with skip_key_checks(self._session) if change.skips_key_checks else nullcontext():
                await run_mysql(self._session, sql)
        finally:
            self._ctx.ddl.amend_delta = None

    async def _commit(self, delta: CatalogDelta) -> None:
        """Commit a change that MySQL's clients and replicas don't see."""
        require_formats(self._session, delta)
        delta = record_version(self._session, delta)
        await DdlRun(self._ctx, self._engine, self._session.executor.services, self._ctx.database).commit(delta)


async def _find_rows(session: Session, table: Table, conditions: Sequence[str], others: Sequence[Table]) -> list[bool]:
    """Return for each DuckDB condition, which may read the `others`, whether a stored row meets it."""

    def find(cursor: duckdb.DuckDBPyConnection) -> list[bool]:
        def has_row(condition: str) -> bool:
            return bool(cursor.execute(f"SELECT 1 FROM {table.physical_name} WHERE {condition} LIMIT 1").fetchall())

        has_rows = has_row("true")
        return [
            has_rows and condition != "false" and (condition == "true" or has_row(condition))
            for condition in conditions
        ]

    services = session.executor.services
    run = DdlRun(session.ctx, services.engine, services, session.ctx.database)
    return await read_tables(run, find, [table, *others])
