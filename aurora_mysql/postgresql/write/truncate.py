"""TRUNCATE. It deletes the rows inside the transaction, unless it must also restart a counter."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from itertools import groupby

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.engine.rows.own_rows import reporting_spill_errors
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import spill_rows
from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.queries import query_for_write
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import WriteInput, read_batches
from aurora_mysql.errors import StalePlanError
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.names import read_start
from aurora_mysql.postgresql.mirror.schema import Relation
from aurora_mysql.postgresql.statement import Needs, Outcome, Session, Statement
from aurora_mysql.postgresql.write.events import Event, EventRun, postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.postponed import refuse_postponed
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.statements.ddl.plan import DdlPlan
from aurora_mysql.sql.statements.ddl.tables import truncate_together
from aurora_mysql.sql.statements.dispatch.autocommit import run_plan
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

_MAX_UNSPILLED_BYTES = 32 << 20
_LIST_OWNED = """
    SELECT objid FROM pg_catalog.pg_depend JOIN pg_catalog.pg_sequence ON seqrelid = objid
    WHERE classid = refclassid AND classid = 'pg_catalog.pg_class'::pg_catalog.regclass
        AND refobjid = ANY ($1::pg_catalog.oid[])"""


async def plan_truncate(session: Session, statement: Statement) -> TruncatePlan:
    tokens = [token for token in statement.tokens if token.keyword != "TABLE"][1:]
    options = []
    if len(tokens) > 1 and tokens[-1].keyword in ("CASCADE", "RESTRICT") and tokens[-2].text not in (",", "."):
        options.append(tokens.pop().keyword)
    if len(tokens) > 2 and tokens[-1].keyword == "IDENTITY" and tokens[-2].keyword in ("RESTART", "CONTINUE"):
        options += [tokens.pop().keyword, tokens.pop().keyword]
    tables = {}
    for is_comma, group in groupby(tokens, lambda token: token.text == ","):
        if not is_comma:
            name = " ".join(token.text for token in group)
            relation = await find_relation(session, name)
            if relation is None or not isinstance(relation.source, Table) or relation.source.postgresql.query:
                raise PgError("42809", f'"{name}" is not a table')
            tables[relation.source.id] = relation.source
    return TruncatePlan(statement, list(tables.values()), options)


async def find_relation(session: Session, name: str) -> Relation | None:
    """Resolve a name as the client wrote it. Return None for a system catalog or a view of this endpoint."""
    try:
        query = await session.analyse(f"SELECT FROM {name}")
    except PgError as error:
        error.fields.pop("P", None)  # the position is not one in the client's statement
        raise
    assert query.tree is not None
    return query.schema.relations.get(query.tree["rtable"][0].get("relid"))


class TruncatePlan:
    """Empties tables without firing row triggers. To restart their counters, it gives them new storage."""

    def __init__(self, statement: Statement, tables: list[Table], options: Sequence[str]) -> None:
        self._schema, self._tables, self._named_count = statement.schema, tables, len(tables)
        needs = RequiredPrivileges()
        for table in tables:  # the list grows with CASCADE
            needs.add("DROP", table.database, table.name)
            for child, _ in self._schema.catalog.referencing.get((table.database, table.name), ()):
                if child not in tables:
                    if "CASCADE" not in options:
                        raise self._refuse_referenced(table, child)
                    tables.append(child)
        self._needs = Needs(needs.collect())
        self._restarts = "RESTART" in options
        self._has_counters = self._restarts and any(table.auto_increment_column for table in tables)

    def _refuse_referenced(self, table: Table, child: Table) -> PgError:
        message = "cannot truncate a table referenced in a foreign key constraint"
        if not any(relation.source is child for relation in self._schema.relations.values()):
            return PgError("0A000", message, hint="Use DELETE.")
        hint = f'Truncate table "{child.name}" at the same time, or use TRUNCATE ... CASCADE.'
        return PgError("0A000", message, hint=hint, fields={"D": f'Table "{child.name}" references "{table.name}".'})

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, "TRUNCATE TABLE", self._needs)
        refuse_postponed(session, self._tables, (), "TRUNCATE")
        for table in self._tables[self._named_count :]:
            notice = {"S": "NOTICE", "V": "NOTICE", "C": "00000", "M": f'truncate cascades to table "{table.name}"'}
            session.client.send(encode_notice(b"N", notice))
        sequences = await self._list_owned_sequences(session) if self._restarts else []
        has_triggers = any(table.postgresql_triggers for table in self._tables)
        if sequences or (self._has_counters and (has_triggers or not session.is_only_statement)):
            await session.enter_draft("TRUNCATE")
        await self._lock(session)
        events = [EventRun(session, Event.describe(table, "TRUNCATE")) for table in self._tables]
        async with postpone_triggers(session):
            with ExitStack() as busy:
                for table in self._tables:
                    busy.enter_context(use_table(session, table))
                for event in events:
                    await event.begin()
            if self._has_counters:
                await truncate_tables(session, self._tables, _restore_starts)
            else:
                await run_write(session, self._schema, partial(self._delete_all, session))
            for name in sequences:
                await session.execute(await session.analyse(f"ALTER SEQUENCE {name} RESTART"), (), ())
            for event in events:
                await event.end()
        return Outcome("TRUNCATE TABLE")

    async def _list_owned_sequences(self, session: Session) -> list[str]:
        """Return the sequences that belong to the tables, apart from their counters."""
        relations = filter(None, map(self._schema.find_relation, self._tables))
        oids = f"{{{','.join(str(relation.oid) for relation in relations)}}}"
        rows = (await session.mirror.query(_LIST_OWNED, [oids])).decode_rows()
        owned = (self._schema.sequences.get(int(str(oid))) for (oid,) in rows)
        return [one.identity for one in owned if isinstance(one, PostgresqlObject)]

    async def _lock(self, session: Session) -> None:
        """Lock the tables before any trigger fires, because a stale plan runs again from its start."""
        ctx = session.ctx
        if not self._has_counters:
            assert ctx.transaction is not None
            for table in self._tables:
                await lock_table(ctx.transaction, table, "X")
        elif ctx.draft is not None:
            async with session.executor.engine.schema.with_table_exclusive(ctx, self._tables):
                pass  # A draft keeps these locks until it ends.
        for key in ((table.database, table.name) for table in self._tables):
            if session.catalog.referencing.get(key) != self._schema.catalog.referencing.get(key):
                raise StalePlanError

    async def _delete_all(self, session: Session, tx: Transaction) -> None:
        plan_ctx = make_runtime_context(session.executor.services, session.ctx)
        for table in self._tables:
            sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM {table.physical_name}"
            writer = TableWriter(table, plan_ctx, fires_triggers=False, builds_rows=False)
            rows = await query_for_write(tx, sql, tables=[table], latest=True, order=table.key_positions)
            await RowWriter(WritePlan(writer), session.ctx, tx).run_all("remove", rows)
            if tx.keeps_view and all(tx.handle.find_changes(table.id, None, ())):
                await _hide_rows(tx, table, await query_for_write(tx, sql, tables=[table]))
        if tx.keeps_view:
            session.transaction.truncated_tables |= {table.id for table in self._tables}


async def _hide_rows(tx: Transaction, table: Table, rows: WriteInput) -> None:
    """Empty the transaction's snapshot too, which still has the `rows` that others have deleted."""
    own, time_slice = tx.own_rows(table), TimeSlice(tx.ctx)
    async for batch in read_batches(rows):
        with reporting_spill_errors():
            for row in batch:
                own.hide(row)
        if tx.handle.size_bytes > _MAX_UNSPILLED_BYTES:
            await spill_rows(tx)
        if time_slice.is_over():
            await time_slice.yield_now()


def _restore_starts(delta: CatalogDelta) -> CatalogDelta:
    tables = {key: one and replace(one, auto_increment=read_start(one)) for key, one in delta.tables.items()}
    return replace(delta, tables=tables)


async def truncate_tables(
    session: Session, tables: Sequence[Table], amend: Callable[[CatalogDelta], CatalogDelta]
) -> None:
    """Give tables new storage. `amend` may correct their new definitions."""
    services, ctx = session.executor.services, session.ctx
    plan = DdlPlan(make_runtime_context(services, ctx), partial(truncate_together, tables=tables))
    ctx.ddl.amend_delta = amend
    try:
        await run_plan(services, ctx, plan, (), "TRUNCATE")
    finally:
        ctx.ddl.amend_delta = None
