"""Plan and execute single-table and multi-table UPDATE."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import duckdb
from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Table, View
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice, clear_in_slices
from aurora_mysql.engine.transaction.bulk_rows import can_bulk_change
from aurora_mysql.engine.transaction.locking import get_for_update, has_whole_table, unlock_absent
from aurora_mysql.engine.transaction.queries import convert_to_rows, query_columns
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.plan import FastWrite, Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.dml.bulk.constraints import BulkConstraintChecker
from aurora_mysql.sql.dml.bulk.update import BulkUpdate, ColumnAssignment
from aurora_mysql.sql.dml.earlier_assignments import EarlierAssignments
from aurora_mysql.sql.dml.privileges import filter_stored_relations
from aurora_mysql.sql.dml.rows import foreign_keys
from aurora_mysql.sql.dml.rows.large_json import decline_large_json, is_large_json, parse_json_in_thread
from aurora_mysql.sql.dml.rows.locked_rows import find_and_lock_rows
from aurora_mysql.sql.dml.rows.one_row import KeySources, OneRowUpdate, changes_no_others
from aurora_mysql.sql.dml.rows.row_changes import replace_row
from aurora_mysql.sql.dml.rows.row_expression import RowExpression, set_last_insert_id, unwrap_last_insert_id
from aurora_mysql.sql.dml.rows.some_rows import SomeRowsUpdate
from aurora_mysql.sql.dml.rows.table_writer import TableWriter, is_ignorable, is_strict
from aurora_mysql.sql.dml.stateful_write import StatefulWrite, begin_stateful_write
from aurora_mysql.sql.dml.target_check import is_write_source
from aurora_mysql.sql.dml.view_checks import substitute_new_values
from aurora_mysql.sql.expressions.tree import Run
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.query.read_locks.statements import plan_change_locks
from aurora_mysql.sql.query.read_locks.table_reads import ReadLocks
from aurora_mysql.sql.query.side_effects import Effects
from aurora_mysql.sql.query.stored_call_runner import StoredCallRunner
from aurora_mysql.sql.query.system_table_scan import load_system_tables
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value
from aurora_mysql.sql.routines.triggers import check_not_busy
from aurora_mysql.sql.rows.program import RowProgram
from aurora_mysql.sql.syntax.parser import substitute_literals
from aurora_mysql.sql.translate.clauses.from_clause import lookup_relation, partition_condition, resolve_table
from aurora_mysql.sql.translate.lock_ranges import SearchedRanges
from aurora_mysql.sql.translate.target_rows import RowsSql, translate_rows_query


@dataclass(slots=True)
class _Assignment:
    """One SET item.

    `expression` computes the value from the row as changed so far. Otherwise the value is query column `extra`, or the
    statement's `stateful` value with that number. `default` marks DEFAULT and `sets_insert_id` marks
    ``LAST_INSERT_ID(value)``.
    """

    position: int
    expression: RowExpression | None = None
    extra: int = -1
    stateful: int = -1
    default: bool = False
    sets_insert_id: bool = False


@dataclass(slots=True)
class _Target:
    writer: TableWriter
    alias: str
    start: int
    assignments: list[_Assignment] = field(default_factory=list)
    assigned: set[int] = field(default_factory=set)


class UpdatePlan:
    """The `Plan` of an UPDATE. `keys` is set for a full primary key lookup, which bypasses DuckDB."""

    writes = True
    is_ddl = False
    needs_transaction = True

    def __init__(self, plan_ctx: PlanContext, targets: list[_Target], *, ignore: bool) -> None:
        self._services, self.targets, self.ignore = plan_ctx.services, targets, ignore
        self.columns: list[ResultColumn] | None = None
        self.keys: list[int | tuple[Value]] | None = None
        self.query: RowsSql | None = None
        #: The locks on joined tables, subqueries and scans with a LIMIT.
        self.read_locks: ReadLocks | None = None
        #: Set if the statement assigns user variables or calls a function with side effects.
        self.stateful: StatefulWrite | None = None
        self.cacheable = True
        #: CHECK OPTIONs as (view name, index of the query column that must be true for a changed row).
        self.view_checks: list[tuple[str, int]] = []
        #: Fast path for rows in the row store that affect no other rows. It declines if it would have to wait.
        self.one_row: OneRowUpdate | None = None
        #: The vectorized path for large results.
        self.bulk_update: BulkUpdate | None = None
        #: The syntax tree, kept if a large update may be replanned so that DuckDB computes the new values.
        self.statement: exp.Expression | None = None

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
        for target in self.targets:
            check_not_busy(target.writer.table, ctx)
        plan_ctx = make_runtime_context(self._services, ctx)
        mode: LockMode = "U" if all(_keeps_keys(target) for target in self.targets) else "X"
        rows: list[Row]
        if self.keys is not None:
            key = tuple([params[k] if isinstance(k, int) else k[0] for k in self.keys])
            match = await get_for_update(tx, self.targets[0].writer.table, key, mode=mode)
            if match is None:
                unlock_absent(tx, self.targets[0].writer.table, key)
            rows = [] if match is None else [match]
        else:
            assert self.query is not None
            if self.read_locks is not None:
                await self.read_locks.take(ctx, tx, params)
            writer = self.targets[0].writer
            as_columns = self.bulk_update is not None and not writer.checks and can_bulk_change(tx, writer.table)
            matches = await find_and_lock_rows(
                self.query, plan_ctx.services, ctx, tx, params, as_columns=as_columns, mode=mode
            )
            if isinstance(matches, ColumnRows):
                ctx.id_from_function = 0
                counts = await self._try_bulk_update(matches, ctx, tx, params)
                if counts is not None:
                    return _build_result(ctx, *counts)
                matches = list(await self.query.in_key_order(await convert_to_rows(tx, matches)))
            rows = matches
        ctx.id_from_function = 0
        matched = changed = 0
        time_slice = TimeSlice(ctx)
        lenient = self.ignore or not is_strict(ctx)
        matches_row = None
        if self.stateful is not None and self.stateful.has_conditions:
            row_filter = await self.stateful.begin_filter(rows, Run(ctx, tx, params))
            if len(self.targets) == 1:
                matches_row = row_filter.matches  # each test sees the effects of the rows before it
            else:
                rows = [row for row in rows if await row_filter.matches(row)]
        for target in self.targets:
            done: set[Row] = set()
            table = target.writer.table
            cascades = foreign_keys.has_children(plan_ctx, ctx, table) or bool(target.writer.triggers)
            for number, row in enumerate(rows, start=1):
                if time_slice.is_over():
                    await time_slice.yield_now()
                if matches_row is not None and not await matches_row(row):
                    continue
                old = tuple(row[target.start : target.start + len(table.columns)])
                key = tuple(old[p] for p in table.key_positions)
                if None in key or key in done:
                    continue
                done.add(key)
                matched += 1
                if cascades:
                    old = await get_for_update(tx, table, key, mode=mode) or old
                try:
                    new = await self._apply_assignments(target, old, row, number, ctx, tx, params)
                    differs = not is_same_row(old, new)
                    for view, at in self.view_checks if differs else ():
                        if not row[at]:
                            raise mysql_error(1369, view)
                    if differs or target.writer.triggers:
                        stored = await replace_row(
                            plan_ctx, target.writer, ctx, tx, old, new, lenient=lenient, ignore=self.ignore
                        )
                        changed += not is_same_row(old, stored)
                except MySQLError as error:
                    if not self.ignore or not is_ignorable(error):
                        raise
                    ctx.warn("Warning", error.errno, error.message)
            await clear_in_slices(done)
        await clear_in_slices(rows)
        return _build_result(ctx, matched, changed)

    async def _try_bulk_update(
        self, matched: ColumnRows, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> tuple[int, int] | None:
        """Run the vectorized update. Return (matched, changed), or None if nothing was done."""
        update = self.bulk_update
        assert update is not None
        checker = BulkConstraintChecker(make_runtime_context(self._services, ctx), ctx, tx)
        # Under a table lock it is safe to query again and let DuckDB compute the new values.
        if update.uses_python and self.statement is not None and has_whole_table(tx, update.table):
            try:
                plan_ctx = make_runtime_context(self._services, ctx, params)
                plan = plan_update(substitute_literals(self.statement, params), plan_ctx, in_query=True)
            except MySQLError:
                plan = None  # compute the values in Python instead
            if isinstance(plan, UpdatePlan) and plan.bulk_update is not None and plan.query is not None:
                query, services = plan.query, self._services
                relations = await load_system_tables(query.relations, ctx, services)
                values = StoredCallRunner(query, ctx, tx, services).bind(params)
                try:
                    requeried = await query_columns(
                        tx, query.sql, values, tables=query.tables, latest=True, relations=relations
                    )
                except duckdb.Error:
                    requeried = matched  # evaluation in Python reports the proper error
                if isinstance(requeried, ColumnRows) and requeried is not matched:
                    altered = await plan.bulk_update.run(requeried, checker, ctx, tx, params)
                    if altered is not None:
                        return len(requeried), altered
        altered = None if checker.declined else await update.run(matched, checker, ctx, tx, params)
        return None if altered is None else (len(matched), altered)

    async def _apply_assignments(
        self,
        target: _Target,
        old: Row,
        row: Row,
        number: int,
        ctx: SessionContext,
        tx: Transaction,
        params: Sequence[Value],
    ) -> Row:
        writer = target.writer
        converters = writer.get_converters(ctx, lenient=self.ignore)
        new = list(old)
        for assignment in target.assignments:
            position = assignment.position
            column = writer.columns[position]
            if assignment.default:
                value = await writer.compute_default(column, tuple(new), ctx, tx, self.ignore)
            elif assignment.expression is not None:
                value = await assignment.expression.evaluate(tuple(new), params, ctx, tx)
            elif self.stateful is not None and assignment.stateful >= 0:
                value = await self.stateful.compute_value(assignment.stateful, row, tuple(new), Run(ctx, tx, params))
            else:
                value = row[assignment.extra]
            if assignment.sets_insert_id:
                set_last_insert_id(ctx, value)
            if value is None:
                new[position] = writer.resolve_null(column, ctx, lenient=self.ignore or not is_strict(ctx))
            else:
                if is_large_json(column, value):
                    value = await parse_json_in_thread(value)
                new[position] = converters[position](value, number, ctx.warn)
        return writer.apply_on_update(old, tuple(new), target.assigned, ctx)


def _keeps_keys(target: _Target) -> bool:
    """Return True if the update can change no unique or referenced value, so that a weaker row lock suffices."""
    writer, table = target.writer, target.writer.table
    if writer.triggers.has("BEFORE", "UPDATE"):
        return False
    children = writer.engine.catalog.referencing.get((table.database, table.name), ())
    keys = [*(index.columns for index in writer.unique), *(key.ref_columns for _, key in children)]
    positions = {table.position.get(name.lower()) for columns in keys for name in columns}
    return not any(
        at in target.assigned or column.on_update is not None or column.generated is not None
        for at, column in enumerate(writer.columns)
        if at in positions
    )


def _build_result(ctx: SessionContext, matched: int, changed: int) -> Ok:
    info = f"Rows matched: {matched}  Changed: {changed}  Warnings: {len(ctx.warnings)}"
    return Ok(matched if ctx.found_rows_flag else changed, ctx.id_from_function, info)


def _plan_fast_path(
    target: _Target, lookup: KeySources | RowProgram, plan_ctx: PlanContext, searched: SearchedRanges | None = None
) -> OneRowUpdate | None:
    """Return the fast path for a key lookup or row store access, or None if the update can affect other rows."""
    assignments: list[tuple[int, RowFunction, bool]] = []
    for assignment in target.assignments:
        if assignment.expression is None or assignment.expression.fast is None:
            return None
        fast = decline_large_json(target.writer.columns[assignment.position], assignment.expression.fast)
        assignments.append((assignment.position, fast, assignment.sets_insert_id))
    if not changes_no_others(target.writer, plan_ctx.engine, target.assigned):
        return None
    if isinstance(lookup, RowProgram):
        return SomeRowsUpdate(target.writer, lookup, searched, assignments)
    return OneRowUpdate(target.writer, lookup, assignments)


def _plan_bulk_update(target: _Target, *, ordered: bool, joined: bool) -> BulkUpdate | None:
    """Return the vectorized path for a single-table update, or None if rows need per-row work."""
    assigned, writer = target.assignments, target.writer
    is_simple = not any(a.default or a.sets_insert_id for a in assigned)
    if not is_simple or writer.triggers or writer.generated or writer.table.temporary:
        return None
    assignments = [
        ColumnAssignment(a.position, extra=a.extra)
        if a.expression is None
        else ColumnAssignment(a.position, a.expression.fast, a.expression.reads)
        for a in assigned
    ]
    return BulkUpdate(target.writer, assignments, ordered=ordered, joined=joined)


def plan_update(ast: exp.Expression, plan_ctx: PlanContext, *, in_query: bool = False) -> Plan:
    """Plan an UPDATE. With `in_query`, the query that finds the rows also computes all their new values.

    Raises:
        MySQLError: 1054, 1146, 1288, 1235 and expression errors.
    """
    source = ast.this
    with_ = ast.args.get("with_")
    if not is_write_source(source):
        raise unsupported("UPDATE of this target")
    extras: list[exp.Expression] = []
    effects = Effects.try_find(ast, plan_ctx)
    state = None if effects is None else begin_stateful_write(ast, source, effects)
    joins = source.args.get("joins") or []
    nodes = [source, *(join.this for join in joins)]
    stored = filter_stored_relations(ast, nodes)
    views = {node.alias_or_name.lower() for node in stored if _find_view(node, plan_ctx) is not None}
    tables = {
        node.alias_or_name: resolve_table(node, plan_ctx) for node in stored if node.alias_or_name.lower() not in views
    }
    if not tables:
        raise mysql_error(1288, source.alias_or_name, "UPDATE")
    derived = {node.alias_or_name.lower() for node in nodes} - {name.lower() for name in tables}
    single = not joins and source.args.get("partition") is None
    targets: dict[str, _Target] = {}
    earlier = plan_ctx.track_temporary(EarlierAssignments(ast, tables, effects, plan_ctx))
    #: `reads_assigned`: some value reads a column that an earlier SET item assigned.
    reads_assigned = False
    for item in earlier.items:
        if item.this.text("table").lower() in derived:
            raise mysql_error(1288, item.this.text("table"), "UPDATE")
        alias, table = _find_owner(item.this, tables)
        column = table.column(item.this.name)
        if column is None or column.name == HIDDEN_KEY:
            raise mysql_error(1054, item.this.sql(dialect="mysql").replace("`", ""), "field list")
        if alias not in targets:
            targets[alias] = _Target(TableWriter(table, plan_ctx), alias, 0)
            partition = next(node for node in stored if node.alias_or_name == alias).args.get("partition")
            if partition is not None:
                targets[alias].writer.add_partition_check(partition_condition(table, partition), plan_ctx)
        target = targets[alias]
        reads_assigned = reads_assigned or earlier.is_read_by(alias, item.expression)
        assignment = _Assignment(table.position[column.name.lower()])
        value, assignment.sets_insert_id = unwrap_last_insert_id(item.expression)
        if _is_default(value):
            assignment.default = True
        else:
            target.writer.refuse_generated(column)
            value = plan_ctx.track_temporary(for_column(value, column, table if single else None))
            is_stateful = effects is not None and effects.is_stateful(value)
            if (single and not in_query and not is_stateful) or isinstance(value, exp.HexString | exp.BitString):
                unqualified = plan_ctx.track_temporary(_strip_qualifier(value, source.alias_or_name))
                assignment.expression = RowExpression.try_compile(unqualified, table, plan_ctx)
            if assignment.expression is None:
                value = earlier.substitute(alias, value)
                if state is not None and state.is_stateful(value):
                    assignment.stateful = len(state.values)
                    state.values.append(value)
                else:
                    assignment.extra = len(extras)
                    extras.append(value)
        earlier.add(alias, column.name, item.expression)
        target.assignments.append(assignment)
        target.assigned.add(assignment.position)
    plan = UpdatePlan(plan_ctx, list(targets.values()), ignore=bool(ast.meta.get("ignore")))
    if single and not in_query and state is None and any(a.expression for t in targets.values() for a in t.assignments):
        plan.statement = plan_ctx.track_temporary(ast.copy())
    for view, condition in ast.meta.get("view_checks", ()):
        plan.view_checks.append((view, len(extras)))
        extras.append(substitute_new_values(condition, earlier.list_new_values(), tables))
    plan_ctx.stores_values = True
    where, order, limit = ast.args.get("where"), ast.args.get("order"), ast.args.get("limit")
    if joins and (order is not None or limit is not None):
        raise mysql_error(1221, "UPDATE", "LIMIT" if order is None else "ORDER BY")
    is_plain = single and not extras and state is None
    names = list(targets)
    query = translate_rows_query(
        _strip_joins(source),
        where,
        order,
        limit,
        extras,
        plan_ctx,
        joins=joins,
        targets=names,
        with_=with_,
        state=state,
    )
    if state is not None:
        plan.stateful = StatefulWrite(state, query, max(len(one.table.columns) for one in query.targets), plan_ctx)
    program = query.program if is_plain and limit is None and query.cacheable else None
    if program is not None and program.key is not None:
        plan.keys = program.key
        if not plan.ignore:
            plan.one_row = _plan_fast_path(next(iter(targets.values())), plan.keys, plan_ctx)
    else:
        plan.query, plan.cacheable = query, query.cacheable and state is None
        plan.read_locks = plan_change_locks(ast, source, query, plan_ctx)
        if program is not None and len(program.tables) == 1 and not (order or plan.read_locks or plan.ignore):
            plan.one_row = _plan_fast_path(next(iter(targets.values())), program, plan_ctx, query.searched)
        for query_target in query.targets:
            targets[_match_alias(query_target.alias, targets)].start = query_target.start
        for target in targets.values():
            for assignment in target.assignments:
                if assignment.extra >= 0:
                    assignment.extra += query.extra_start
        plan.view_checks = [(view, at + query.extra_start) for view, at in plan.view_checks]
        needs_rows = plan.view_checks or plan.ignore or state is not None or (in_query and reads_assigned)
        if len(targets) == 1 and not needs_rows:
            plan.bulk_update = _plan_bulk_update(
                next(iter(targets.values())), ordered=query.ordered, joined=bool(joins)
            )
    return plan


def stored_values(statement: exp.Expression) -> list[exp.Expression]:
    """Return the expressions of the SET items, without ``LAST_INSERT_ID()`` around them and without DEFAULT."""
    values = (unwrap_last_insert_id(item.expression)[0] for item in statement.expressions)
    return [value for value in values if not _is_default(value)]


def _is_default(value: exp.Expression) -> bool:
    return isinstance(value, exp.Var | exp.Column) and value.name.upper() == "DEFAULT"


def _find_view(node: exp.Table, plan_ctx: PlanContext) -> View | None:
    relation = lookup_relation(node, plan_ctx.database, plan_ctx)
    return relation if isinstance(relation, View) else None


def _strip_joins(node: exp.Expression) -> exp.Expression:
    copy = node.copy()
    copy.set("joins", None)
    return copy


def _match_alias(alias: str, targets: dict[str, _Target]) -> str:
    return next(name for name in targets if name.lower() == alias.lower())


def _find_owner(column: exp.Expression, tables: dict[str, Table]) -> tuple[str, Table]:
    """Return the alias and table that an assigned column belongs to. Raises 1054, 1052."""
    if column.text("table"):
        for alias, table in tables.items():
            if alias.lower() == column.text("table").lower():
                return alias, table
        raise mysql_error(1054, f"{column.text('table')}.{column.name}", "field list")
    matches = [(alias, table) for alias, table in tables.items() if table.column(column.name) is not None]
    if not matches:
        raise mysql_error(1054, column.name, "field list")
    if len(matches) > 1:
        raise mysql_error(1052, column.name, "field list")
    return matches[0]


def _strip_qualifier(node: exp.Expression, alias: str) -> exp.Expression:
    def strip(inner: exp.Expression) -> exp.Expression:
        if isinstance(inner, exp.Column) and inner.table.lower() == alias.lower():
            inner.set("table", None)
        return inner

    return node.transform(strip)
