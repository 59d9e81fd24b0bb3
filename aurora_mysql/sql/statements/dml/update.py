"""Plan and execute single-table and multi-table UPDATE."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.core._native import summarize_update
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import clear_in_slices
from aurora_mysql.engine.transaction.locking import has_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.clauses.from_clause import lookup_relation, resolve_table
from aurora_mysql.sql.bind.target_rows import bind_target_rows
from aurora_mysql.sql.bind.written_columns import bind_assigned_column, list_matches
from aurora_mysql.sql.bound_tree.python_functions import Run
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.compiler.queries import compile_target_rows
from aurora_mysql.sql.context.plan import Plan, PlanContext, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.tracked_catalog import track_lookups
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.parse.meta_keys import IGNORES, VIEW_CHECKS
from aurora_mysql.sql.parse.parser import substitute_literals
from aurora_mysql.sql.parse.samples import PackedParams
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.locks import Lock, LockRules
from aurora_mysql.sql.result import Ok, Result, Value
from aurora_mysql.sql.statements.dml.earlier_assignments import EarlierAssignments
from aurora_mysql.sql.statements.dml.earlier_rows import EarlierRows
from aurora_mysql.sql.statements.dml.safe_updates import check_safe_join
from aurora_mysql.sql.statements.dml.stateful_write import StatefulWrite, begin_stateful_write
from aurora_mysql.sql.statements.dml.target_check import check_write_source
from aurora_mysql.sql.statements.dml.write_statement import SearchedWrite, write_distinct, write_each
from aurora_mysql.sql.statements.dml.write_tables import WriteTables
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression, unwrap_last_insert_id
from aurora_mysql.sql.statements.row_writer.locked_rows import find_and_lock_rows
from aurora_mysql.sql.statements.row_writer.plan import Assignment, WritePlan
from aurora_mysql.sql.statements.row_writer.requests import MANY_ROWS, RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter
from aurora_mysql.sql.statements.select.side_effects import Effects


class _SetItem(NamedTuple):
    """One item of SET. Its `source` is an expression over the row as changed so far, None for DEFAULT, or a number.

    The number is that of a stateful value if the item `is_stateful`, and otherwise that of an extra query column.
    """

    position: int
    source: RowExpression | int | None
    sets_insert_id: bool
    is_stateful: bool

    def describe(self, query: TargetQuery, stateful: StatefulWrite | None) -> Assignment:
        if not isinstance(self.source, int):
            return Assignment(self.position, self.source, self.sets_insert_id)
        if self.is_stateful and stateful is not None:
            return Assignment(self.position, partial(stateful.compute_value, self.source), self.sets_insert_id)
        return Assignment(self.position, query.extra_start + self.source, self.sets_insert_id)


@dataclass(eq=False)
class UpdatePlan(SearchedWrite):
    """The `Plan` of an UPDATE. `writers` are those of its targets, by alias."""

    writers: dict[str, TableWriter]
    mode: LockMode
    #: The syntax tree, kept if a large update may be replanned so that DuckDB computes the new values.
    statement: exp.Expression | None = None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        writers = _create_writers(self.targets, ctx, tx, params)
        ctx.statement.id_from_function, warning_count = 0, len(ctx.warnings)
        rows = await find_and_lock_rows(self.query, self.services, ctx, tx, params, mode=self.mode)
        if distinct := self.try_plan_distinct(rows):
            writers = _create_writers(distinct, ctx, tx, params)
        if len(rows) >= MANY_ROWS:
            if len(rows) >= BATCH_ROWS and (plan := self._try_plan_in_query(ctx, tx, params)) is not None:
                del rows, ctx.warnings[warning_count:]
                return await plan.run(ctx, tx, params)
            for writer in writers:
                writer.compile_for_literals()
        if self.stateful is not None and self.stateful.has_conditions:
            if len(writers) > 1:
                rows = await self.stateful.collect_matches(tx, rows, Run(ctx, tx, params))
            else:
                await write_each(writers[0], "update", self.stateful.iter_matches(tx, rows, Run(ctx, tx, params)))
                rows = []
        for writer in writers:
            if distinct:
                await write_distinct(writer, "update", rows, self.query.sort_positions)
            else:
                await writer.run_all("update", rows)
        if isinstance(rows, list):
            await clear_in_slices(rows)
        matched = sum([writer.counts.matched for writer in writers])
        changed = sum([writer.counts.affected for writer in writers])
        affected_rows, _, info = summarize_update(matched, changed, ctx.client.found_rows_flag, len(ctx.warnings))
        return Ok(affected_rows, ctx.statement.id_from_function, info)

    def _try_plan_in_query(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Plan | None:
        """Return a plan in which DuckDB computes the values that need Python. A table lock makes that safe."""
        if (
            self.statement is None
            or isinstance(params, PackedParams)
            or not has_whole_table(tx, self.targets[0].writer.table)
        ):
            return None
        plan_ctx = make_runtime_context(self.services, ctx, params)
        try:
            return plan_update(substitute_literals(self.statement, params), plan_ctx, in_query=True)
        except MySQLError:
            return None  # only Python has these functions


def _create_writers(
    plans: Sequence[WritePlan], ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> list[RowWriter]:
    return [RowWriter(plan, ctx, tx, params, is_lenient=not ctx.settings.strict) for plan in plans]


def _keeps_keys(writer: TableWriter, items: Sequence[_SetItem]) -> bool:
    """Return True if the update can change no unique or referenced value, so that a weaker row lock suffices."""
    table = writer.table
    if writer.triggers.has("BEFORE", "UPDATE"):
        return False
    catalog = track_lookups(writer.engine.catalog, writer.dependencies)
    children = catalog.referencing.get((table.database, table.name), ())
    keys = [index.columns for index in writer.unique] + [key.ref_columns for _, key in children]
    positions = {table.position.get(name.lower()) for columns in keys for name in columns}
    derived = [at for at, one in enumerate(writer.columns) if one.on_update is not None or one.generated is not None]
    return positions.isdisjoint(derived + [item.position for item in items])


def plan_update(ast: exp.Expression, plan_ctx: PlanContext, *, in_query: bool = False) -> Plan:
    """Plan an UPDATE. With `in_query`, the query that finds the rows also computes all their new values.

    Raises:
        MySQLError: 1054, 1146, 1288, 1235 and expression errors.
    """
    source = ast.this
    check_write_source(source, "UPDATE", "UPDATE of this target")
    extras: list[exp.Expression] = []
    joins = source.args.get("joins") or []
    named = WriteTables(ast, plan_ctx)
    found = {node.alias_or_name: (node, lookup_relation(node, plan_ctx.database, plan_ctx)) for node in named.stored}
    tables = {alias: resolve_table(node, plan_ctx) for alias, (node, one) in found.items() if not isinstance(one, View)}
    if not tables:
        raise mysql_error(ER.NON_UPDATABLE_TABLE, source.alias_or_name, "UPDATE")
    effects = Effects.try_find(ast, plan_ctx)
    earlier_rows = {alias: EarlierRows(table, ["UPDATE"], plan_ctx) for alias, table in tables.items()}
    written_aliases = {alias for item in ast.expressions for alias, _ in list_matches(item.this, tables)}
    is_only = len(written_aliases) == 1
    if any(earlier_rows[one].mark_conditions(ast, source, one, is_only_target=is_only) for one in written_aliases):
        effects = effects or Effects.for_marks(plan_ctx)
    state = None if effects is None else begin_stateful_write(ast, source, effects)
    derived = {node.alias_or_name.lower() for node in named.nodes} - {name.lower() for name in tables}
    single = not joins and source.args.get("partition") is None
    writers: dict[str, TableWriter] = {}
    items: dict[str, list[_SetItem]] = {}
    earlier = plan_ctx.track_temporary(EarlierAssignments(ast, tables, effects, plan_ctx))
    #: Some value reads a column that an earlier SET item assigned.
    reads_assigned = False
    for item in earlier.items:
        if item.this.text("table").lower() in derived:
            raise mysql_error(ER.NON_UPDATABLE_TABLE, item.this.text("table"), "UPDATE")
        alias, column = bind_assigned_column(item.this, tables)
        table = tables[alias]
        if alias not in writers:
            writers[alias] = TableWriter(table, plan_ctx)
            writers[alias].restrict_to_partitions(found[alias][0], plan_ctx)
        reads_assigned = reads_assigned or (single and earlier.is_read_by(alias, item.expression))
        value, sets_insert_id = unwrap_last_insert_id(item.expression)
        origin: RowExpression | int | None = None
        is_stateful = False
        if not is_default(value):
            writers[alias].refuse_generated(column)
            value = plan_ctx.track_temporary(for_column(value, column, table if single else None))
            has_effects = effects is not None and effects.is_stateful(value)
            if (single and not in_query and not has_effects) or isinstance(value, exp.HexString | exp.BitString):
                unqualified = _strip_qualifier(value, source.alias_or_name, plan_ctx)
                origin = RowExpression.try_compile(unqualified, table, plan_ctx)
            if origin is None:
                if earlier_rows[alias].mark_value(ast, alias, value) and state is None:
                    state = begin_stateful_write(ast, source, Effects.for_marks(plan_ctx))
                if (marked := earlier.try_read_new_row(alias, value)) is not None and state is None:
                    state = begin_stateful_write(ast, source, Effects(plan_ctx, frozenset(), has_calls=False))
                value = earlier.substitute(alias, value) if marked is None else marked
                is_stateful = state is not None and state.is_stateful(value)
                values = state.values if state is not None and is_stateful else extras
                origin = len(values)
                values.append(value)
        earlier.add(alias, column.name, item.expression)
        position = table.position[column.name.lower()]
        items.setdefault(alias, []).append(_SetItem(position, origin, sets_insert_id, is_stateful))
    view_checks = []
    for view, condition in VIEW_CHECKS.get(ast, ()):
        view_checks.append((view, len(extras)))
        extras.append(earlier.substitute_new_values(condition))
    plan_ctx.stores_values = True
    order, limit = ast.args.get("order"), ast.args.get("limit")
    if joins and (order is not None or limit is not None):
        raise mysql_error(ER.WRONG_USAGE, "UPDATE", "LIMIT" if order is None else "ORDER BY")
    mode: LockMode = "U" if all(map(_keeps_keys, writers.values(), items.values(), strict=False)) else "X"
    # At READ COMMITTED, only the subqueries of a single-table UPDATE are consistent reads.
    shared = Lock("S", at_read_committed=bool(joins))
    written = Lock(mode, at_read_committed=True, may_be_semi_consistent=True, is_required=True)
    rows = bind_target_rows(ast, source, extras, plan_ctx, targets=list(writers), state=state)
    if joins:
        check_safe_join(ast, rows)
    query = compile_target_rows(rows, locks=LockRules(shared, shared, {name.lower(): written for name in writers}))
    width, ignore = max(len(one.table.columns) for one in query.targets), bool(IGNORES.get(ast))
    stateful = None if state is None else StatefulWrite(state, query, width, plan_ctx)
    starts = {one.alias.lower(): one.start for one in query.targets}
    targets = [
        WritePlan(
            writer,
            assignments=[item.describe(query, stateful) for item in items[alias]],
            ignore=ignore,
            start=starts[alias.lower()],
            view_checks=[(view, at + query.extra_start) for view, at in view_checks],
            has_repeated_rows=bool(joins),
        )
        for alias, writer in writers.items()
    ]
    plan = UpdatePlan(plan_ctx.services, query, targets, stateful, ignore, writers, mode)
    if single and not (in_query or view_checks or ignore or state is not None or reads_assigned or query.stored_calls):
        (write,) = targets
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
