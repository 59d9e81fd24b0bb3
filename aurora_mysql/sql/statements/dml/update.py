"""Plan and execute single-table and multi-table UPDATE."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.core._native import summarize_update
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import clear_in_slices
from aurora_mysql.engine.transaction.locking import has_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.bind.clauses.from_clause import lookup_relation, partition_condition, resolve_table
from aurora_mysql.sql.bind.target_rows import bind_target_rows
from aurora_mysql.sql.bind.written_columns import bind_assigned_column, list_matches
from aurora_mysql.sql.bound_tree.python_functions import Run
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.compiler.queries import compile_target_rows
from aurora_mysql.sql.context.plan import Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.tracked_catalog import track_lookups
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.parse.joins import list_tables
from aurora_mysql.sql.parse.meta_keys import IGNORES, VIEW_CHECKS
from aurora_mysql.sql.parse.parser import substitute_literals
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.locks import Lock, LockRules
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value
from aurora_mysql.sql.statements.dml.distinct_targets import (
    is_spooled_join,
    plan_distinct,
    write_distinct,
    write_each,
)
from aurora_mysql.sql.statements.dml.earlier_assignments import EarlierAssignments
from aurora_mysql.sql.statements.dml.earlier_rows import EarlierRows
from aurora_mysql.sql.statements.dml.safe_updates import check_safe_join
from aurora_mysql.sql.statements.dml.stateful_write import StatefulWrite, begin_stateful_write
from aurora_mysql.sql.statements.dml.target_check import is_write_source
from aurora_mysql.sql.statements.dml.write_tables import filter_stored_relations
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression, unwrap_last_insert_id
from aurora_mysql.sql.statements.row_writer.locked_rows import find_and_lock_rows
from aurora_mysql.sql.statements.row_writer.plan import Assignment, Computation, WritePlan
from aurora_mysql.sql.statements.row_writer.requests import MANY_ROWS, RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter
from aurora_mysql.sql.statements.select.side_effects import Effects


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
    assignments: list[_Assignment] = field(default_factory=list)
    assigned: set[int] = field(default_factory=set)


class UpdatePlan:
    """The `Plan` of an UPDATE. `query` finds the rows, and `targets` change those of each table."""

    writes = True
    is_ddl = False
    needs_transaction = True

    def __init__(
        self,
        plan_ctx: PlanContext,
        query: TargetQuery,
        targets: dict[str, WritePlan],
        stateful: StatefulWrite | None,
        mode: LockMode,
    ) -> None:
        self._services, self.query, self._stateful, self._mode = plan_ctx.services, query, stateful, mode
        self.by_alias, self.targets = targets, list(targets.values())
        self.columns: list[ResultColumn] | None = None
        self.cacheable = query.cacheable and (stateful is None or stateful.is_reusable)
        self.ignore = self.targets[0].ignore
        #: The syntax tree, kept if a large update may be replanned so that DuckDB computes the new values.
        self.statement: exp.Expression | None = None

    @property
    def program(self) -> RowProgram | None:
        """The program that finds and locks the rows, if the core can change them without Python."""
        return None if self.query.locks is None or self._stateful else self.query.locks.program

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        writers = _create_writers(self.targets, ctx, tx, params)
        ctx.statement.id_from_function, warning_count = 0, len(ctx.warnings)
        rows = await find_and_lock_rows(self.query, self._services, ctx, tx, params, mode=self._mode)
        if needs_distinct := is_spooled_join(self.targets, rows):
            writers = _create_writers(plan_distinct(self.targets), ctx, tx, params)
        if len(rows) >= MANY_ROWS:
            if len(rows) >= BATCH_ROWS and (plan := self._try_plan_in_query(ctx, tx, params)) is not None:
                del rows, ctx.warnings[warning_count:]
                return await plan.run(ctx, tx, params)
            for writer in writers:
                writer.compile_for_literals()
        if self._stateful is not None and self._stateful.has_conditions:
            if len(writers) > 1:
                rows = await self._stateful.collect_matches(tx, rows, Run(ctx, tx, params))
            else:
                await write_each(writers[0], "update", self._stateful.iter_matches(tx, rows, Run(ctx, tx, params)))
                rows = []
        for writer in writers:
            if needs_distinct:
                await write_distinct(writer, "update", rows, self.query.sort_positions)
            else:
                await writer.run_all("update", rows)
        if isinstance(rows, list):
            await clear_in_slices(rows)
        all_counts = [writer.counts for writer in writers]
        return _build_result(ctx, sum([one.matched for one in all_counts]), sum([one.affected for one in all_counts]))

    def _try_plan_in_query(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Plan | None:
        """Return a plan in which DuckDB computes the values that need Python. A table lock makes that safe."""
        if self.statement is None or not has_whole_table(tx, self.targets[0].writer.table):
            return None
        plan_ctx = make_runtime_context(self._services, ctx, params)
        try:
            return plan_update(substitute_literals(self.statement, params), plan_ctx, in_query=True)
        except MySQLError:
            return None  # only Python has these functions


def _create_writers(
    plans: Sequence[WritePlan], ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> list[RowWriter]:
    return [RowWriter(plan, ctx, tx, params, is_lenient=not ctx.settings.strict) for plan in plans]


def _keeps_keys(target: _Target) -> bool:
    """Return True if the update can change no unique or referenced value, so that a weaker row lock suffices."""
    writer, table = target.writer, target.writer.table
    if writer.triggers.has("BEFORE", "UPDATE"):
        return False
    catalog = track_lookups(writer.engine.catalog, writer.dependencies)
    children = catalog.referencing.get((table.database, table.name), ())
    keys = [*(index.columns for index in writer.unique), *(key.ref_columns for _, key in children)]
    positions = {table.position.get(name.lower()) for columns in keys for name in columns}
    return not any(
        at in target.assigned or column.on_update is not None or column.generated is not None
        for at, column in enumerate(writer.columns)
        if at in positions
    )


def _build_result(ctx: SessionContext, matched: int, changed: int) -> Ok:
    affected_rows, _, info = summarize_update(matched, changed, ctx.client.found_rows_flag, len(ctx.warnings))
    return Ok(affected_rows, ctx.statement.id_from_function, info)


def _describe_assignment(one: _Assignment, stateful: StatefulWrite | None) -> Assignment:
    source: RowExpression | Computation | int | None = one.expression
    if stateful is not None and one.stateful >= 0:
        source = partial(stateful.compute_value, one.stateful)
    elif one.extra >= 0:
        source = one.extra
    return Assignment(one.position, source, one.sets_insert_id)


def plan_update(ast: exp.Expression, plan_ctx: PlanContext, *, in_query: bool = False) -> Plan:
    """Plan an UPDATE. With `in_query`, the query that finds the rows also computes all their new values.

    Raises:
        MySQLError: 1054, 1146, 1288, 1235 and expression errors.
    """
    source = ast.this
    if not is_write_source(source):
        raise (
            mysql_error(ER.NON_UPDATABLE_TABLE, source.alias, "UPDATE")
            if source.alias
            else unsupported("UPDATE of this target")
        )
    extras: list[exp.Expression] = []
    joins = source.args.get("joins") or []
    nodes = list(list_tables(source))
    stored = filter_stored_relations(ast, nodes)
    found = {node.alias_or_name: (node, lookup_relation(node, plan_ctx.database, plan_ctx)) for node in stored}
    tables = {alias: resolve_table(node, plan_ctx) for alias, (node, one) in found.items() if not isinstance(one, View)}
    if not tables:
        raise mysql_error(ER.NON_UPDATABLE_TABLE, source.alias_or_name, "UPDATE")
    effects = Effects.try_find(ast, plan_ctx)
    earlier_rows = {alias: EarlierRows(table, ["UPDATE"], plan_ctx) for alias, table in tables.items()}
    written_aliases = {alias for item in ast.expressions for alias, _ in list_matches(item.this, tables)}
    if any(earlier_rows[alias].mark_conditions(ast, source, alias) for alias in written_aliases):
        effects = effects or Effects.for_marks(plan_ctx)
    state = None if effects is None else begin_stateful_write(ast, source, effects)
    derived = {node.alias_or_name.lower() for node in nodes} - {name.lower() for name in tables}
    single = not joins and source.args.get("partition") is None
    targets: dict[str, _Target] = {}
    earlier = plan_ctx.track_temporary(EarlierAssignments(ast, tables, effects, plan_ctx))
    #: Some value reads a column that an earlier SET item assigned.
    reads_assigned = False
    for item in earlier.items:
        if item.this.text("table").lower() in derived:
            raise mysql_error(ER.NON_UPDATABLE_TABLE, item.this.text("table"), "UPDATE")
        alias, column = bind_assigned_column(item.this, tables)
        table = tables[alias]
        if alias not in targets:
            targets[alias] = _Target(TableWriter(table, plan_ctx))
            partition = found[alias][0].args.get("partition")
            if partition is not None:
                targets[alias].writer.add_partition_check(partition_condition(table, partition), plan_ctx)
        target = targets[alias]
        reads_assigned = reads_assigned or (single and earlier.is_read_by(alias, item.expression))
        assignment = _Assignment(table.position[column.name.lower()])
        value, assignment.sets_insert_id = unwrap_last_insert_id(item.expression)
        if is_default(value):
            assignment.default = True
        else:
            target.writer.refuse_generated(column)
            value = plan_ctx.track_temporary(for_column(value, column, table if single else None))
            is_stateful = effects is not None and effects.is_stateful(value)
            if (single and not in_query and not is_stateful) or isinstance(value, exp.HexString | exp.BitString):
                unqualified = _strip_qualifier(value, source.alias_or_name, plan_ctx)
                assignment.expression = RowExpression.try_compile(unqualified, table, plan_ctx)
            if assignment.expression is None:
                if earlier_rows[alias].mark_value(ast, alias, value) and state is None:
                    state = begin_stateful_write(ast, source, Effects.for_marks(plan_ctx))
                if (marked := earlier.try_read_new_row(alias, value)) is not None and state is None:
                    state = begin_stateful_write(ast, source, Effects(plan_ctx, frozenset(), has_calls=False))
                value = earlier.substitute(alias, value) if marked is None else marked
                if state is not None and state.is_stateful(value):
                    assignment.stateful = len(state.values)
                    state.values.append(value)
                else:
                    assignment.extra = len(extras)
                    extras.append(value)
        earlier.add(alias, column.name, item.expression)
        target.assignments.append(assignment)
        target.assigned.add(assignment.position)
    view_checks = []
    for view, condition in VIEW_CHECKS.get(ast, ()):
        view_checks.append((view, len(extras)))
        extras.append(earlier.substitute_new_values(condition))
    plan_ctx.stores_values = True
    order, limit = ast.args.get("order"), ast.args.get("limit")
    if joins and (order is not None or limit is not None):
        raise mysql_error(ER.WRONG_USAGE, "UPDATE", "LIMIT" if order is None else "ORDER BY")
    mode: LockMode = "U" if all(map(_keeps_keys, targets.values())) else "X"
    # At READ COMMITTED, only the subqueries of a single-table UPDATE are consistent reads.
    shared = Lock("S", at_read_committed=bool(joins))
    written = Lock(mode, at_read_committed=True, may_be_semi_consistent=True, is_required=True)
    rows = bind_target_rows(ast, source, extras, plan_ctx, targets=list(targets), state=state)
    if joins:
        check_safe_join(ast, rows)
    query = compile_target_rows(rows, locks=LockRules(shared, shared, {name.lower(): written for name in targets}))
    width, ignore = max(len(one.table.columns) for one in query.targets), bool(IGNORES.get(ast))
    stateful = None if state is None else StatefulWrite(state, query, width, plan_ctx)
    starts, writes = {one.alias.lower(): one.start for one in query.targets}, dict[str, WritePlan]()
    for alias, target in targets.items():
        for assignment in target.assignments:
            assignment.extra += query.extra_start if assignment.extra >= 0 else 0
        writes[alias] = WritePlan(
            target.writer,
            assignments=[_describe_assignment(one, stateful) for one in target.assignments],
            ignore=ignore,
            start=starts[alias.lower()],
            view_checks=[(view, at + query.extra_start) for view, at in view_checks],
            has_repeated_rows=bool(joins),
        )
    plan = UpdatePlan(plan_ctx, query, writes, stateful, mode)
    if single and not (in_query or view_checks or ignore or state is not None or reads_assigned or query.stored_calls):
        (write,) = writes.values()
        is_plain = not (write.writer.triggers or write.writer.generated)
        if is_plain and any(expression.needs_python for expression in write.list_expressions()):
            plan.statement = ast
    return plan


def _strip_qualifier(node: exp.Expression, alias: str, plan_ctx: PlanContext) -> exp.Expression:
    """Return `node`, or a copy of it, in which no column has the qualifier `alias`."""

    def is_qualified(part: exp.Expression) -> bool:
        return isinstance(part, exp.Column) and part.table.lower() == alias.lower()

    if any(map(is_qualified, list_nodes(node))):
        node = plan_ctx.track_temporary(node.copy())
        for column in filter(is_qualified, list_nodes(node)):
            column.set("table", None)
    return node
