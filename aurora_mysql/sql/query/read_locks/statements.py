"""Apply MySQL's rules for which statement locks what it reads."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Any

from sqlglot import exp

from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.sql.context.plan import PlanContext, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.query.locking import LockClause
from aurora_mysql.sql.query.read_locks.planner import LockRules, has_single_search, plan_read_locks
from aurora_mysql.sql.query.read_locks.table_reads import ReadLocks
from aurora_mysql.sql.result import Result, Value
from aurora_mysql.sql.syntax.parentheses import conjuncts
from aurora_mysql.sql.translate.target_rows import RowsSql

#: The meta key of a query that computes one of an INSERT's values. Such a query locks rows at READ COMMITTED too.
IS_INSERT_VALUE = "insert_value"
#: A single-table write with a larger condition locks only its rows. Such conditions list the keys of existing rows,
#: and planning their gaps would take several times as long as planning the statement.
_MAX_CONDITION_NODES = 500


class LockingQuery:
    """A query that first takes `locks`. See :class:`aurora_mysql.sql.context.plan.Plan`."""

    writes = False
    is_ddl = False
    needs_transaction = True

    def __init__(self, locks: ReadLocks, plan: ReadPlan) -> None:
        self._locks, self._plan = locks, plan
        self.columns, self.cacheable = plan.columns, plan.cacheable

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        await self._locks.take(ctx, tx, params)
        return await self._plan.run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        await self._locks.take(ctx, tx, params)
        return await self._plan.run_packed(ctx, tx, params)

    async def run_columns(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | ColumnRows:
        await self._locks.take(ctx, tx, params)
        run: Any = getattr(self._plan, "run_columns", self._plan.run)
        result: Result | ColumnRows = await run(ctx, tx, params)
        return result


def implied_rules(query: exp.Expression, plan_ctx: PlanContext) -> LockRules:
    """Return the rules for a query without a locking clause: part of a write, or at SERIALIZABLE."""
    insert = query.find_ancestor(exp.Insert)
    target = None if insert is None else insert.this.find(exp.Table)
    table = None if target is None else plan_ctx.catalog.tables.get((target.db or plan_ctx.database, target.name))
    written = [] if table is None else [table]
    return LockRules("S", "S", at_read_committed=IS_INSERT_VALUE in query.meta, written=written)


def needs_more_than_matching_rows(select: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return whether the single-table query of an INSERT needs more locks than those on its range and its result.

    With several conditions it also reads rows that don't match, and it has to queue if it reads the INSERT's table.
    """
    name = select.args["from_"].this.name
    is_target = any(table.name == name for table in implied_rules(select, plan_ctx).written)
    return is_target or len(conjuncts(select.args.get("where"))) > 1


def explicit_rules(query: exp.Expression, clause: LockClause, *, locks_subqueries: bool) -> LockRules:
    """Return the rules for a query with a locking clause, which locks the matching rows of its own tables itself."""
    own = clause.of or [table.alias_or_name for table in query.find_all(exp.Table) if table.parent_select is query]
    inner_mode: LockMode | None = "S" if locks_subqueries else None
    return LockRules(
        inner_mode if clause.of else clause.mode,
        inner_mode,
        {alias.lower(): clause.mode for alias in clause.of},
        frozenset(alias.lower() for alias in own),
        nowait=clause.nowait,
        at_read_committed=True,
    )


def _has_long_condition(statement: exp.Expression) -> bool:
    where = statement.args.get("where")
    return where is not None and next(islice(where.walk(), _MAX_CONDITION_NODES, None), None) is not None


def plan_change_locks(
    statement: exp.Expression, source: exp.Table, query: RowsSql, plan_ctx: PlanContext
) -> ReadLocks | None:
    """Plan the locks of an UPDATE or DELETE of `source` (with its joins), beyond those on the rows of `query`."""
    is_joined = bool(source.args.get("joins"))
    is_simple = not is_joined and statement.args.get("limit") is None and statement.find(exp.Query) is None
    if is_simple and (query.searched is not None or _has_long_condition(statement)):
        return None
    first = source.copy()
    joins = first.args.pop("joins", None)
    clauses = {name: part.copy() for name in ("with_", "where", "order", "limit") if (part := statement.args.get(name))}
    values = [exp.alias_(item.expression, "#value", quoted=True) for item in statement.expressions]
    select = plan_ctx.track_temporary(
        exp.Select(expressions=values, from_=exp.From(this=first), joins=joins, **clauses)
    )
    if has_single_search(select, plan_ctx):
        return None
    aliases = frozenset(target.alias.lower() for target in query.targets)
    rules = LockRules(
        "S",
        "S",
        dict.fromkeys(aliases, "X"),
        aliases,
        # At READ COMMITTED, only the subqueries of a single-table UPDATE are consistent reads.
        at_read_committed=is_joined or isinstance(statement, exp.Delete),
        written=[target.table for target in query.targets],
    )
    return plan_read_locks(select, rules, plan_ctx)
