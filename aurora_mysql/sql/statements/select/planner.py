"""Plan a SELECT: choose between the row executor and DuckDB, and add the locks that it needs."""

from __future__ import annotations

from collections.abc import Sequence, Sized
from functools import partial

from sqlglot import exp

from aurora_mysql.sql.bind.output import SelectSql
from aurora_mysql.sql.bind.select import COUNTED_LIMITS, translate_select
from aurora_mysql.sql.bind.stateful import StatefulStatement, refuse_form
from aurora_mysql.sql.bind.subqueries import EXACT
from aurora_mysql.sql.context.plan import Plan, PlanContext, ReadPlan
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.parse.joins import list_joins
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import substitute_literals
from aurora_mysql.sql.plan.locks import LockRules
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.literal_variants import LiteralVariants
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.select.locking import (
    LockClause,
    choose_lock_rules,
    lock_clause_of,
    reads_all_rows,
    rows_to_lock,
)
from aurora_mysql.sql.statements.select.locking_query import LockingQuery
from aurora_mysql.sql.statements.select.materialized_subqueries import MaterializingPlan, plan_materialized_subqueries
from aurora_mysql.sql.statements.select.result_clauses import (
    check_into,
    counts_all_rows,
    read_count,
    take_into_names,
    take_offset_and_limit,
)
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from aurora_mysql.sql.statements.select.side_effects import Effects, assigned_names, has_effects
from aurora_mysql.sql.statements.select.skip_locked import restrict_to_locked
from aurora_mysql.sql.statements.select.stateful_plan import plan_stateful
from aurora_mysql.sql.statements.transactions.statements import reads_lock

#: A plan that keeps its statement's text must not keep longer literals alive.
_MAX_KEPT_CHARS = 256


def plan_select(ast: exp.Expression, plan_ctx: PlanContext, *, for_write: bool = False) -> Plan:
    """Plan a SELECT, set operation, VALUES or TABLE statement.

    `for_write` marks the query of INSERT ... SELECT, which takes shared locks at isolation levels that lock ranges.
    ``INTO @a, @b`` is read from the tree, or from ``ast.meta["into"]`` for the forms that sqlglot can't parse.

    Raises:
        MySQLError: as :func:`aurora_mysql.sql.bind.select.translate_select`.
    """
    if has_effects(ast, plan_ctx):
        planner, select = partial(plan_select, for_write=for_write), unwrap(ast)
        if tables := plan_materialized_subqueries(ast, plan_ctx, planner):
            return MaterializingPlan(tables, planner(ast, plan_ctx))
        if not isinstance(select, exp.Select):
            if assigned_names(select):
                raise refuse_form()
        elif effects := Effects.try_find(select, plan_ctx, has_rows=select.args.get("from_") is not None):
            return plan_stateful(select, effects, partial(_plan_with_locks, select, plan_ctx, for_write), planner)
    return _plan_with_locks(ast, plan_ctx, for_write, None)


def _plan_with_locks(
    ast: exp.Expression, plan_ctx: PlanContext, for_write: bool, state: StatefulStatement | None
) -> Plan:
    clause, into = lock_clause_of(ast), take_into_names(ast)
    if into:
        ast.meta[EXACT] = True
    # In the programs that a write runs, InnoDB locks for SET, IF and RETURN, but not for SELECT ... INTO or cursors.
    locks_all = (
        for_write
        or (plan_ctx.stores_values and plan_ctx.ctx.locks_program_reads)
        or reads_lock(plan_ctx.services, plan_ctx.ctx)
    )
    has_locks = (clause is not None or locks_all) and ast.find(exp.Table) is not None
    rules = choose_lock_rules(ast, clause, locks_all=locks_all) if has_locks else None
    return _plan(ast, plan_ctx, clause, into, state, rules, for_write=for_write)


def _plan(
    ast: exp.Expression,
    plan_ctx: PlanContext,
    clause: LockClause | None,
    into: list[str],
    state: StatefulStatement | None,
    rules: LockRules | None,
    *,
    for_write: bool,
) -> Plan:
    """Plan a query. With `rules`, it takes locks and reads the newest rows of all its tables."""
    latest = rules is not None
    count_all = counts_all_rows(ast)
    is_plain = clause is None and not into and not latest and state is None
    if count_all and is_plain:
        ast.meta[COUNTED_LIMITS] = {name: ast.args.get(name) for name in ("limit", "offset")}
    skipping = clause is not None and clause.skip_locked and isinstance(ast, exp.Select)
    locks = None
    if skipping and rules is not None:
        # The row executor runs the query as it is written. For DuckDB, it is rewritten below.
        written = plan_ctx.track_temporary(ast.copy())
        locks = (
            translate_select(written, plan_ctx, for_rows=not count_all, locks=rules).locks if state is None else None
        )
        rules = None
    offset_limit = take_offset_and_limit(ast) if count_all or skipping else None
    locked = None
    if clause is not None and isinstance(ast, exp.Select):
        locked = rows_to_lock(ast, clause, plan_ctx)
    hidden, locked_keys, reads_all = 0, [], False
    if skipping and locked is not None:
        assert isinstance(ast, exp.Select)
        reads_all = reads_all_rows(ast)
        if reads_all or any(join.side for join in list_joins(ast)):
            locked_keys = [restrict_to_locked(ast, target) for target in locked.targets]
    if skipping and locked is not None and not locked_keys:
        for target in locked.targets:
            for name in target.table.key_columns:
                column = exp.column(
                    exp.to_identifier(name, quoted=True), table=exp.to_identifier(target.alias, quoted=True)
                )
                ast.append("expressions", exp.alias_(column, "key"))
                hidden += 1
    # A retry of an optimistic query would repeat the work that precedes it, such as locking.
    simple = is_plain and offset_limit is None
    if simple:
        select, exact = _translate_with_fallback(ast, plan_ctx, for_rows=True)
    else:
        if state is not None:
            state.hidden_items = hidden
        select, exact = translate_select(ast, plan_ctx, for_rows=True, state=state, locks=rules), None
    program, read_offset = select.program, read_count(ast.args.get("offset"))
    # `RowQuery` tries the program of a plain query. With INTO or a named lock, `SelectPlan` does.
    runs_alone = is_plain and not select.calls
    if runs_alone:
        select.program = None
    columns = select.columns[: len(select.columns) - hidden] if hidden else select.columns
    check_into(into, len(columns))
    plan = SelectPlan(
        plan_ctx.services,
        select,
        columns,
        lock=clause,
        locked_rows=locked,
        hidden_keys=hidden,
        locked_keys=locked_keys,
        limits_locks=not reads_all,
        offset_limit=offset_limit,
        read_offset=read_offset,
        count_all=count_all,
        into=into,
        cacheable=select.cacheable and not locked_keys,
        latest=latest,
        exact=None if exact is None else SelectPlan(plan_ctx.services, exact, columns, read_offset=read_offset),
    )
    if (
        select.sleep_s
        and len(ast.expressions) == 1
        and not (into or for_write or plan_ctx.ctx.programs or plan_ctx.stores_values)
    ):
        plan.only_sleeps = not ast.args.get("from_") and call_name(ast.expressions[0].unalias()) == "sleep"

    if (locks := locks or select.locks) is not None:
        return LockingQuery(locks, plan)
    if program is None or not runs_alone:
        return plan
    general: ReadPlan = plan
    if plan_ctx.inlined_params and _has_short_literals(plan_ctx):
        general = _with_literal_variants(ast, plan_ctx, plan, frozenset(plan_ctx.inlined_params))
        plan_ctx.inlined_params.clear()
    return RowQuery(program, general, columns, plan.cacheable)


def _translate_with_fallback(
    ast: exp.Expression, plan_ctx: PlanContext, *, for_rows: bool = False
) -> tuple[SelectSql, SelectSql | None]:
    """Return the query and, if it is optimistic, the exact query to fall back to."""
    select = translate_select(ast, plan_ctx, optimistic=True, for_rows=for_rows)
    if not select.optimistic:
        return select, None
    exact = translate_select(ast, plan_ctx)
    return (exact, None) if select.sleep_s or select.calls or select.stored_calls else (select, exact)


def _has_short_literals(plan_ctx: PlanContext) -> bool:
    return all(not isinstance(one, Sized) or len(one) <= _MAX_KEPT_CHARS for one in plan_ctx.params)


def _with_literal_variants(
    ast: exp.Expression, plan_ctx: PlanContext, first: SelectPlan, literals: frozenset[int]
) -> LiteralVariants:
    """Wrap `first`, which was planned for the current literals, so that it serves any values of `literals`."""
    ast = plan_ctx.track_temporary(ast.copy())  # The caller may go on to change its tree.
    # Don't keep `plan_ctx`: its session may change its settings, while the running one has those of the cache key.
    catalog, database, services, sql_text = plan_ctx.catalog, plan_ctx.database, plan_ctx.services, plan_ctx.sql_text

    def make(ctx: SessionContext, params: Sequence[Value]) -> SelectPlan:
        tree = substitute_literals(ast, params)  # a cached plan's tree has no literal values
        needs = RequiredPrivileges()
        context = PlanContext(catalog, database, ctx, services.engine, services, sql_text, params, needs=needs)
        if first.offset_limit is not None:
            counted = translate_select(tree, context)
            return SelectPlan(services, counted, first.columns, offset_limit=first.offset_limit, count_all=True)
        select, exact = _translate_with_fallback(tree, context)
        other = None if exact is None else SelectPlan(services, exact, first.columns, read_offset=first.read_offset)
        return SelectPlan(services, select, first.columns, read_offset=first.read_offset, exact=other)

    return LiteralVariants(first, literals, plan_ctx.params, make)
