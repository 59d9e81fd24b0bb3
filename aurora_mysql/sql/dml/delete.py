"""Plan and execute single-table and multi-table DELETE."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.time_slice import TimeSlice, clear_in_slices
from aurora_mysql.engine.transaction.bulk_rows import can_bulk_change
from aurora_mysql.engine.transaction.locking import get_for_update, unlock_absent
from aurora_mysql.engine.transaction.queries import convert_to_rows
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import FastWrite, Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.bulk.constraints import BulkConstraintChecker
from aurora_mysql.sql.dml.bulk.conversion import to_storage_rows
from aurora_mysql.sql.dml.bulk.update import has_distinct_keys
from aurora_mysql.sql.dml.privileges import filter_stored_relations
from aurora_mysql.sql.dml.rows import foreign_keys
from aurora_mysql.sql.dml.rows.locked_rows import find_and_lock_rows
from aurora_mysql.sql.dml.rows.one_row import OneRowDelete
from aurora_mysql.sql.dml.rows.row_changes import delete_row
from aurora_mysql.sql.dml.rows.some_rows import SomeRowsDelete
from aurora_mysql.sql.dml.rows.table_writer import is_ignorable
from aurora_mysql.sql.dml.stateful_write import StatefulWrite, begin_stateful_write
from aurora_mysql.sql.dml.target_check import is_write_source
from aurora_mysql.sql.expressions.tree import Run
from aurora_mysql.sql.query.read_locks.statements import plan_change_locks
from aurora_mysql.sql.query.read_locks.table_reads import ReadLocks
from aurora_mysql.sql.query.side_effects import Effects
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value
from aurora_mysql.sql.routines.triggers import TableTriggers, check_not_busy
from aurora_mysql.sql.translate.clauses.from_clause import resolve_table
from aurora_mysql.sql.translate.target_rows import RowsSql, translate_rows_query


class DeletePlan:
    """The `Plan` of a DELETE. `targets` pairs each table with the offset of its columns in the query's rows."""

    writes = True
    is_ddl = False
    needs_transaction = True

    def __init__(self, plan_ctx: PlanContext, *, ignore: bool) -> None:
        self._services, self.ignore = plan_ctx.services, ignore
        self.targets: list[tuple[Table, int]] = []
        self.columns: list[ResultColumn] | None = None
        self.keys: list[int | tuple[Value]] | None = None
        self.query: RowsSql | None = None
        #: The locks on joined tables, subqueries and scans with a LIMIT.
        self.read_locks: ReadLocks | None = None
        #: Set if the statement assigns user variables.
        self.stateful: StatefulWrite | None = None
        self.cacheable = True
        #: True if no per-row work is needed, so the delete can be vectorized.
        self.can_vectorize = False
        #: True if the query may return a row more than once.
        self.joined = False
        #: Fast path for rows in the row store that affect no other rows. It declines if it would have to wait.
        self.one_row: OneRowDelete | None = None

    @property
    def at_once(self) -> FastWrite | None:
        """The non-blocking fast path, if there is one; see `WritePlan`."""
        return None if self.one_row is None else self.one_row.at_once

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        if self.one_row is not None:
            fast_result = self.one_row.inside(ctx, tx, params)
            if fast_result is not None:
                return fast_result
        for table, _ in self.targets:
            check_not_busy(table, ctx)
        plan_ctx = make_runtime_context(self._services, ctx)
        rows: list[Row]
        if self.keys is not None:
            key = tuple([params[k] if isinstance(k, int) else k[0] for k in self.keys])
            match = await get_for_update(tx, self.targets[0][0], key)
            if match is None:
                unlock_absent(tx, self.targets[0][0], key)
            rows = [] if match is None else [match]
        else:
            assert self.query is not None
            if self.read_locks is not None:
                await self.read_locks.take(ctx, tx, params)
            as_columns = self.can_vectorize and can_bulk_change(tx, self.targets[0][0])
            matches = await find_and_lock_rows(self.query, plan_ctx.services, ctx, tx, params, as_columns=as_columns)
            if isinstance(matches, ColumnRows):
                table = self.targets[0][0]
                convert = _to_distinct_rows if self.joined else to_storage_rows
                to_delete = await asyncio.get_running_loop().run_in_executor(
                    tx.engine.executor, convert, table, matches
                )
                if to_delete is not None and can_bulk_change(tx, table):
                    savepoint = tx.statement_mark()
                    if await BulkConstraintChecker(plan_ctx, ctx, tx).delete(table, to_delete):
                        return Ok(len(to_delete))
                    tx.rollback_to_mark(savepoint)
                matches = list(await self.query.in_key_order(await convert_to_rows(tx, matches)))
            rows = matches
            if self.stateful is not None:
                row_filter = await self.stateful.begin_filter(rows, Run(ctx, tx, params))
                rows = [row for row in rows if await row_filter.matches(row)]
        affected = 0
        time_slice = TimeSlice(ctx)
        for table, start in self.targets:
            done: set[tuple[Value, ...]] = set()
            triggers = TableTriggers(table, plan_ctx)
            cascades = foreign_keys.has_children(plan_ctx, ctx, table) or len(self.targets) > 1 or bool(triggers)
            for row in rows:
                if time_slice.is_over():
                    await time_slice.yield_now()
                old = tuple(row[start : start + len(table.columns)])
                key = tuple(old[p] for p in table.key_positions)
                if None in key or key in done:
                    continue
                done.add(key)
                if cascades:
                    # An earlier row's cascade or trigger may have deleted or changed this row.
                    current = await get_for_update(tx, table, key)
                    if current is None:
                        continue
                    old = current
                try:
                    await delete_row(plan_ctx, table, triggers, ctx, tx, old, ignore=self.ignore)
                except MySQLError as error:
                    if not self.ignore or not is_ignorable(error):
                        raise
                    ctx.warn("Warning", error.errno, error.message)
                    continue
                affected += 1
            await clear_in_slices(done)
        await clear_in_slices(rows)
        return Ok(affected)


def plan_delete(ast: exp.Expression, plan_ctx: PlanContext) -> Plan:
    """Plan a DELETE; ``DELETE t1, t2 FROM ...`` and ``DELETE FROM t1, t2 USING ...`` as well.

    Raises:
        MySQLError: 1146, 1109, 1288 and what expressions raise; 1235.
    """
    with_ = ast.args.get("with_")
    source = ast.this
    names: list[str] | None = None
    using = ast.args.get("using")
    if ast.args.get("tables"):
        names = [node.name for node in ast.args["tables"]]
    elif using:
        names = [source.name, *(join.this.name for join in source.args.get("joins") or [])]
        source = using[0]
    if not is_write_source(source):
        raise unsupported("DELETE from this source")
    plan = DeletePlan(plan_ctx, ignore=bool(ast.meta.get("ignore")))
    effects = Effects.try_find(ast, plan_ctx)
    state = None if effects is None else begin_stateful_write(ast, source, effects)
    joins = source.args.get("joins") or []
    where, order, limit = ast.args.get("where"), ast.args.get("order"), ast.args.get("limit")
    unrestricted = affects_others = False
    if names is None and not joins:
        if not filter_stored_relations(ast, [source]):
            raise mysql_error(1288, source.alias_or_name, "DELETE")
        table = resolve_table(source, plan_ctx)
        plan.targets = [(table, 0)]
        unrestricted = order is None and limit is None and source.args.get("partition") is None and effects is None
        affects_others = (
            _needs_row_path(table, plan_ctx) or (table.database, table.name) in plan_ctx.engine.catalog.referencing
        )
        names = [source.alias_or_name]
    inner = source.copy()
    inner.set("joins", None)
    query = translate_rows_query(
        inner, where, order, limit, [], plan_ctx, joins=joins, targets=names, with_=with_, state=state
    )
    plan.stateful = None if state is None else StatefulWrite(state, query, 0, plan_ctx)
    program = query.program if unrestricted and query.cacheable else None
    if program is not None and program.key is not None:
        plan.keys = program.key
        if not plan.ignore and not affects_others:
            plan.one_row = OneRowDelete(plan_ctx.engine, plan.targets[0][0], plan.keys)
    else:
        plan.query, plan.cacheable = query, query.cacheable and effects is None
        plan.read_locks = plan_change_locks(ast, source, query, plan_ctx)
        plan.can_vectorize = (
            effects is None and len(query.targets) == 1 and not _needs_row_path(query.targets[0].table, plan_ctx)
        )
        plan.joined = bool(joins)
        plan.targets = [(target.table, target.start) for target in query.targets]
        if program is not None and len(program.tables) == 1 and not (plan.read_locks or plan.ignore or affects_others):
            plan.one_row = SomeRowsDelete(plan_ctx.engine, plan.targets[0][0], program, query.searched)
    return plan


def _to_distinct_rows(table: Table, result: ColumnRows) -> ColumnRows | None:
    """Return the rows of `table` in a join's result, or None if one occurs more than once."""
    rows = to_storage_rows(table, result)
    return rows if rows is not None and has_distinct_keys(table, rows) else None


def _needs_row_path(table: Table, plan_ctx: PlanContext) -> bool:
    """Return True if `table` is temporary or has triggers, so that rows must be deleted one by one."""
    return table.temporary or bool(TableTriggers(table, plan_ctx))
