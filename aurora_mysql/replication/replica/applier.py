"""This module applies the source's transactions, and commits the position together with them.

CREATE TABLE ... SELECT and the phases of an XA transaction take several commits. The first marks the transaction as
`unfinished` in the position, so that a new writer skips the step that is already done.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Literal

from aurora_mysql.binlog.events import Query, XaId
from aurora_mysql.binlog.source_rules import RowsMode, decode_removal_rules, decode_rules
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.name_case import fold_name
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import escalate_locks
from aurora_mysql.engine.transaction.table_loads import require_in_row_store
from aurora_mysql.engine.transaction.transaction import Mark, Transaction
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.registry import XA_TABLES
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.replication.replica.filters import includes_table, rewrite_database
from aurora_mysql.replication.replica.logged_statement import (
    build_variables,
    decode_sql,
    select_statements,
    tokenize_statement,
)
from aurora_mysql.replication.replica.messages import Images, Part, RowChanges, Savepoint, TableName
from aurora_mysql.replication.replica.own_rules import is_own_key
from aurora_mysql.replication.replica.progress import advance
from aurora_mysql.replication.replica.spellings import SpellingGuard
from aurora_mysql.replication.replica.state_table import StateTable
from aurora_mysql.replication.replica.table_applier import Searches, TableApplier
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.replica_control import Filters, Position
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.statements.admin.xa import parse_xid
from aurora_mysql.sql.statements.row_writer.foreign_keys import build_postponed_error
from aurora_mysql.sql.statements.row_writer.postponed_keys import recheck_violation
from aurora_mysql.sql.statements.row_writer.requests import MANY_ROWS

#: A full disk, a lost quorum, lock conflicts, an interruption, an undecided XA commit and a lost writer role.
TEMPORARY_ERRORS = frozenset(
    (
        ER.RECORD_FILE_FULL,
        ER.ERROR_DURING_COMMIT,
        ER.LOCK_WAIT_TIMEOUT,
        ER.LOCK_DEADLOCK,
        ER.QUERY_INTERRUPTED,
        ER.XAER_RMFAIL,
        ER.READ_ONLY_MODE,
    )
)
#: The source has validated its rows, so defaults and generated values are computed without strict mode.
_ROW_VARIABLES = {"sql_mode": "ALLOW_INVALID_DATES", "foreign_key_checks": True}
_SHOWN_SQL_CHARS = 400


class Applier:
    """Applies batches in order. After an error, `current` is the part that failed, and the caller must roll back."""

    def __init__(self, executor: Executor, ctx: SessionContext, store: StateTable, spellings: SpellingGuard) -> None:
        self._executor, self._engine, self._ctx, self._store = executor, executor.engine, ctx, store
        self._tables: dict[TableName, TableApplier] = {}
        self._spellings = spellings
        self._tx: Transaction | None = None
        self._searches: Searches = {}
        self._savepoints: dict[bytes, Mark] = {}
        self._has_defined_table = False
        #: The violations of foreign keys that the rest of the source's transaction must resolve.
        self._postponed: list[PostponedKey] = []
        #: The number of those that `_drop_resolved` has already looked at.
        self._unresolved_count = 0
        self._time_slice = TimeSlice(ctx)
        self.current: Part | None = None
        ctx.replace_variables(_ROW_VARIABLES)
        self._engine.xa.share_locks(ctx)

    def open_table(self, name: TableName) -> Table | Literal[False] | None:
        """Answer a `TableRequest`."""
        filters = self._store.state.filters
        local_name = self._find_local_name(*name)
        if not includes_table(filters, local_name):
            return False
        table = self._engine.catalog.table(*local_name)
        if name in self._tables:
            if self._tables[name].table is not table:  # The receiver may hold rows for the old definition.
                raise StalePlanError("a replicated table was changed locally")
        elif table is not None:
            if self._engine.catalog.lower_case_table_names:
                self._spellings.check_rows(name)
            plan_ctx = make_runtime_context(self._executor.services, self._ctx)
            self._tables[name] = TableApplier(table, plan_ctx, self._searches)
        return table

    def _find_local_name(self, database: str, table: str = "") -> TableName:
        catalog = self._engine.catalog
        return rewrite_database(self._store.state.filters, fold_name(database, catalog)), fold_name(table, catalog)

    async def roll_back(self) -> None:
        tx, self._tx, self._has_defined_table = self._tx, None, False
        self._searches.clear()
        self._savepoints.clear()
        self._postponed.clear()
        self._unresolved_count = 0
        if tx is not None:
            await tx.rollback()

    async def apply(self, parts: Sequence[Part]) -> None:
        if not parts:
            return
        if self._is_prepared_already(parts[0]):
            parts[0].steps.clear()
        tx = self._tx = self._tx or self._engine.begin(self._ctx, isolation="READ-COMMITTED")
        self._ctx.origin_server_id = parts[0].server_id
        await self._prepare_tables(tx, parts)
        for number, part in enumerate(parts):
            self.current, start = part, tx.statement_mark()
            self._savepoints.setdefault(b"", start)
            try:
                await self._apply_part(tx, part)
            except MySQLError as error:
                if number and error.errno not in TEMPORARY_ERRORS:
                    await tx.go_back_to(start)
                    await self._commit(tx, parts[:number])
                raise
        if parts[-1].end_offset:
            self.current = None
            await self._commit(tx, parts)

    async def _commit(self, tx: Transaction, parts: Sequence[Part]) -> None:
        # XA PREPARE has ended its transaction already.
        await self._save(advance(self._store.state.position, parts), tx if tx.active else None)
        await self.roll_back()

    async def _save(self, position: Position, tx: Transaction | None = None) -> None:
        await self._store.save(self._ctx, replace(self._store.state, position=position), tx)

    async def _prepare_tables(self, tx: Transaction, parts: Sequence[Part]) -> None:
        by_table: dict[TableName, list[Images]] = {}
        for step in (step for part in parts for step in part.steps if isinstance(step, RowChanges)):
            by_table.setdefault(step.table, []).extend(step.images)
        for name, changes in by_table.items():
            await self._tables[name].prepare(tx, changes)
            await escalate_locks(tx, self._tables[name].table)
            if len(changes) >= MANY_ROWS:  # DuckDB may have to scan the table for each row
                await require_in_row_store(tx, self._tables[name].table)

    async def _apply_part(self, tx: Transaction, part: Part) -> None:
        for step in part.steps:
            match step:
                case RowChanges():
                    await self._apply_rows(tx, step)
                case Savepoint(is_rollback=False):
                    self._savepoints[step.name] = tx.statement_mark()
                case Savepoint():
                    if step.name not in self._savepoints:
                        raise mysql_error(ER.SP_DOES_NOT_EXIST, "SAVEPOINT", step.name.decode(errors="replace"))
                    self._searches.clear()
                    await tx.go_back_to(self._savepoints[step.name])
                case XaId():
                    await self._check_postponed(tx)
                    await self._prepare_xa(tx, part, Xid(step.gtrid, step.bqual, step.format_id))
                case Query() if step.sql.startswith(b"XA "):
                    await self._end_xa(part, TokenCursor.from_sql(decode_sql(step, "ascii")))
                case Query():
                    await self._apply_statement(tx, part, step)
        if part.end_offset:
            await self._check_postponed(tx)

    async def _check_postponed(self, tx: Transaction) -> None:
        await self._drop_resolved(tx, 0)
        if self._postponed:
            raise build_postponed_error(self._engine.catalog, self._ctx, self._postponed[0])

    async def _drop_resolved(self, tx: Transaction, start: int) -> None:
        """Forget those of the postponed violations from `start` on that later rows have resolved."""
        unresolved = []
        for violation in self._postponed[start:]:
            if (remaining := await recheck_violation(tx, self._engine.catalog, violation)) is not None:
                unresolved.append(remaining)
            if self._time_slice.is_over():
                await self._time_slice.yield_now()
        self._postponed[start:] = unresolved
        self._unresolved_count = len(self._postponed)

    async def _apply_rows(self, tx: Transaction, step: RowChanges) -> None:
        rules = decode_rules(step.source_rules)
        fingerprints = None if rules is None else rules.fingerprints
        has_cascades = step.has_cascades or (rules is not None and rules.mode is RowsMode.CHECKED)
        checks = step.checks_foreign_keys or has_cascades
        if not checks:  # These rows may break a key again, which the source allows.
            await self._drop_resolved(tx, self._unresolved_count)
        if self._ctx.variables["foreign_key_checks"] != checks:
            self._ctx.set_variables({"foreign_key_checks": checks})
        table = self._tables[step.table]
        table.use_source_rules(fingerprints)
        if rules is not None and rules.mode is RowsMode.NET_DELETIONS:
            table.check_net_deletions(step.images)
        # The logged rows of a cascade precede their parent's row, so the keys hold only when the transaction ends.
        violations: list[PostponedKey] = []
        self._ctx.postponed_keys = violations if has_cascades else None
        try:
            for before, after in step.images:
                await table.apply(tx, before, after)
                if self._time_slice.is_over():
                    await self._time_slice.yield_now()
        except BinlogError as error:
            raise MySQLError(ER.REPLICA_RELAY_LOG_READ_FAILURE, "HY000", str(error)) from None
        finally:
            self._ctx.postponed_keys = None
        self._postponed += [
            one for one in violations if self._follows_both_tables(one) or is_own_key(one.child, one.key, fingerprints)
        ]

    def _follows_both_tables(self, violation: PostponedKey) -> bool:
        names = (violation.child.database, violation.child.name), (violation.key.ref_database, violation.key.ref_table)
        return all(includes_table(self._store.state.filters, name) for name in names)

    def _is_prepared_already(self, part: Part) -> bool:
        position = self._store.state.position
        if not position.prepared_xid or position.unfinished != part.name:
            return False
        format_id, key = position.prepared_xid.split(":")
        return self._engine.xa.is_prepared(Xid.from_key(bytes.fromhex(key), int(format_id)))

    async def _prepare_xa(self, tx: Transaction, part: Part, xid: Xid) -> None:
        registry, stored_xid = self._engine.xa, f"{xid.format_id}:{xid.key.hex()}"
        registry.attach(xid)
        try:
            await self._save(replace(self._store.state.position, unfinished=part.name, prepared_xid=stored_xid))
            for key, define in XA_TABLES.items():
                await self._engine.schema.create_internal_table(self._ctx, key, define)
            await registry.prepare(self._ctx, tx, xid, is_replicated=True)
            registry.share_locks(self._ctx)
        finally:
            registry.detach(xid)

    async def _end_xa(self, part: Part, cur: TokenCursor) -> None:
        cur.expect_word("XA")
        commits, xid = cur.expect_any("COMMIT", "ROLLBACK") == "COMMIT", parse_xid(cur)
        position = self._store.state.position
        if self._engine.xa.is_prepared(xid):
            await self._save(replace(position, unfinished=part.name))
            await self._engine.xa.end(self._ctx, xid, commit=commits)
        elif commits and position.unfinished != part.name:
            raise mysql_error(ER.XAER_NOTA)

    async def _apply_statement(self, tx: Transaction, part: Part, event: Query) -> None:
        self._tables.clear()
        if event.settings.is_uncommitted_alter:
            return
        ctx, filters, variables = self._ctx, self._store.state.filters, build_variables(event)
        sql = decode_sql(event, variables["character_set_client"])
        try:
            self._engine.xa.share_locks(None)  # A schema change could lose the rows of a prepared transaction.
            ctx.replace_variables({**variables, "transaction_read_only": False})
            ctx.database = self._find_local_name(event.database)[0]
            mode, catalog = ctx.settings.sql_mode, self._engine.catalog
            if statements := await asyncio.to_thread(select_statements, sql, event, mode, filters, catalog):
                if event.errno:
                    raise mysql_error(
                        ER.REPLICA_FATAL_ERROR, f"the statement ended with error {event.errno} on the source"
                    )
                if tx.has_writes or self._has_defined_table:
                    raise mysql_error(ER.REPLICA_FATAL_ERROR, "the statement follows other changes in its transaction")
                self._refuse_own_children(event)
                if catalog.lower_case_table_names:
                    cur = await asyncio.to_thread(tokenize_statement, sql, mode, catalog)
                    await self._spellings.check_statement(cur, event.database, self._store.state, catalog)
                await self._run_statements(part, statements)
                self._spellings.forget_removed(sql, filters, self._engine.catalog)
        except MySQLError as error:
            raise _add_statement(error, sql) from None
        finally:
            ctx.replace_variables(_ROW_VARIABLES)
            ctx.ddl.row_changes = ()
            self._engine.xa.share_locks(ctx)

    def _refuse_own_children(self, event: Query) -> None:
        """Raise 3730 or 1701 if a cluster's statement removes the parent rows of a key that only the replica has."""
        if (removal := decode_removal_rules(event.sql)) is None:
            return
        name, rules = removal
        parent = self._find_local_name(event.database, name)
        for child, key in self._engine.catalog.referencing.get(parent, ()):
            if (child.database, child.name) == parent or not is_own_key(child, key, rules.fingerprints):
                continue
            if event.sql.startswith(b"DROP"):
                raise mysql_error(ER.FK_CANNOT_DROP_PARENT, name, key.name, child.name)
            raise mysql_error(ER.TRUNCATE_ILLEGAL_FK, f"`{child.database}`.`{child.name}`, CONSTRAINT `{key.name}`")

    async def _run_statements(self, part: Part, statements: Sequence[Statement]) -> None:
        position, self._has_defined_table = self._store.state.position, True
        if position.unfinished == part.name:
            return
        position = advance(position, [part]) if part.end_offset else replace(position, unfinished=part.name)
        for statement in statements:
            # With filters, the source may only have renamed a parent table, or dropped its children too.
            if statement.text.startswith("DROP ") and self._store.state.filters != Filters():
                self._ctx.set_variables({"foreign_key_checks": False})
            if statement is statements[-1]:
                self._ctx.ddl.row_changes = [self._store.build_change(position)]
            await self._executor.run(self._ctx, statement)
        if not self._ctx.ddl.row_changes:  # Otherwise the statement had nothing to commit.
            self._store.state = replace(self._store.state, position=position)


def _add_statement(error: MySQLError, sql: str) -> MySQLError:
    """Return `error` with the start of its statement, but without passwords or their hashes."""
    shown = mask_statement(sql[:_SHOWN_SQL_CHARS], ER.PARSE_ERROR).encode(errors="replace").decode()
    reason = "This server doesn't support the statement's syntax" if error.errno == ER.PARSE_ERROR else error.message
    return MySQLError(error.errno, error.sqlstate, f"{reason}. Query: {shown}")
