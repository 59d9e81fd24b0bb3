"""Materialize subqueries that have side effects before their statement runs.

These are subqueries with their own locking clause, and the derived tables, CTEs and UNION branches that assign user
variables (``FROM t, (SELECT @n := 0) AS start``) or call a function with side effects. MySQL evaluates them before it
reads the statement's first row. Here each runs as a separate query, and the statement reads its rows in the same way as
a system table's.
"""

from __future__ import annotations

import operator
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.zero_date import ANY_DATE
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.read_view import hold_view
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.column_names import ColumnNames
from aurora_mysql.sql.bind.output import FILLED
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.compiler.queries import describe_query
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import contains_aggregate
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.trees import iter_children, list_nodes
from aurora_mysql.sql.result import Result, ResultSet, Value
from aurora_mysql.sql.result_types import make_string_type
from aurora_mysql.sql.statements.select.side_effects import (
    Effects,
    assigned_names,
    impure_functions,
    pending_nodes,
    shares_variables,
)
from aurora_mysql.sql.type_rules import types

#: Plans a query, given its tree and the context: `planner.plan_select`, which imports this module.
Planner = Callable[..., Plan]
_TABLE_OWNERS = (exp.From, exp.Join, exp.CTE, exp.Update, exp.Delete)


async def all_rows(result: Result) -> Sequence[Sequence[Value]]:
    """Return the rows of a query's result, whether it is buffered or streamed."""
    assert isinstance(result, ResultSet)
    if isinstance(result.rows, AsyncIterator):
        return [row async for batch in result.rows for row in batch]
    return result.rows


class FilledTable:
    """Rows that a query reads in place of a subquery. With `single`, there is always one row.

    It has the interface of a system table: `columns` are named c1, c2, ..., and the rows of the current execution are
    storage values. `outputs` are the columns as the statement sees them.
    """

    #: The rows are at hand, so nothing must be awaited for them.
    load = None

    def __init__(self, columns: Sequence[tuple[str, ColumnType]], *, single: bool = False) -> None:
        self.outputs = [OutputColumn(name, types.from_column_type(kind)) for name, kind in columns]
        self.columns = [(f"c{number}", kind) for number, (_, kind) in enumerate(columns, 1)]
        self.single = single
        #: The row executor may read the rows too.
        self.is_loadable = False
        self.current_rows: list[Row] = []

    def __deepcopy__(self, memo: object) -> FilledTable:
        """Share one instance among all copies of the statement's tree."""
        return self

    def rows(self, ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return self.current_rows

    def make_query(self) -> exp.Select:
        query = exp.Select(expressions=[exp.Star()])
        FILLED.set(query, self)
        return query


class MaterializedSubquery(FilledTable):
    """A subquery that `plan` evaluates before the statement runs."""

    def __init__(self, plan: Plan, outputs: Sequence[OutputColumn], *, single: bool) -> None:
        super().__init__([(output.name, _storage_type(output.type)) for output in outputs], single=single)
        self.plan = plan
        #: The rows by session id, because sessions share a cached plan.
        self._rows: dict[int, list[Row]] = {}
        for own, output in zip(self.outputs, outputs, strict=True):
            own.type = replace(own.type, zero=max(own.type.zero, output.type.zero))

    def rows(self, ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return self._rows.get(ctx.session_id, [])

    def release(self, ctx: SessionContext) -> None:
        self._rows.pop(ctx.session_id, None)

    async def fill(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> None:
        """Compute the rows, which also assigns the variables."""
        rows = await all_rows(await self.plan.run(ctx, tx, params))
        convert = [converter(Column(name, kind), strict=False, dates=ANY_DATE) for name, kind in self.columns]
        self._rows[ctx.session_id] = []
        time_slice = TimeSlice(ctx)
        for n, row in enumerate(rows, 1):
            if time_slice.is_over():
                await time_slice.yield_now()
            values = [None if v is None else c(v, n, ctx.warn) for c, v in zip(convert, row, strict=True)]
            self._rows[ctx.session_id].append(tuple(values))


class MaterializingPlan:
    """A plan that materializes `tables` and then runs `plan`, which reads them."""

    def __init__(self, tables: list[MaterializedSubquery], plan: Plan) -> None:
        self.tables, self.plan = tables, plan
        self.columns, self.writes, self.is_ddl = plan.columns, plan.writes, plan.is_ddl
        self.needs_transaction, self.cacheable = plan.needs_transaction, False
        self.ignore: bool = getattr(plan, "ignore", False)

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        await self.fill(ctx, tx, params)
        return await self.plan.run(ctx, tx, params)

    async def fill(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> None:
        if tx is not None and not self.writes:
            hold_view(tx)
        for table in self.tables:
            await table.fill(ctx, tx, params)


def plan_materialized_subqueries(
    tree: exp.Expression, plan_ctx: PlanContext, planner: Planner
) -> list[MaterializedSubquery]:
    """Plan the subqueries that have side effects or lock rows, in the order in which they run, and mark them.

    Raises:
        MySQLError: as `planner`.
    """
    if exp.Select not in map(type, list_nodes(tree)[1:]):
        return []
    top_level = [tree, unwrap(tree), tree.expression if isinstance(tree, exp.Insert) else None]
    subqueries = [select for select in _selects_in_order(tree) if not any(select is one for one in top_level)]
    if not subqueries:
        return []
    variables = assigned_names(tree)
    plan_ctx.assigned_variables |= variables
    if isinstance(tree, exp.Insert | exp.Update | exp.Delete):
        planner = partial(planner, for_write=True)
    column_names = ColumnNames(tree, plan_ctx.sql_text)
    tables = []
    for select in subqueries:
        if not select.args.get("locks") and not _runs_before_statement(select, variables, plan_ctx):
            continue
        for position, item in enumerate(select.expressions):
            is_named = isinstance(item, exp.Alias) or (isinstance(item, exp.Column) and not is_bare_call(item))
            if not is_named and not item.is_star:
                name = exp.to_identifier(column_names.name_of(select, position, item), quoted=True)
                item.replace(exp.Alias(this=item.copy(), alias=name))
        try:
            tables.append(materialize(select, plan_ctx, planner))
        except MySQLError as error:
            if error.errno not in (ER.BAD_FIELD_ERROR, ER.NO_SUCH_TABLE):
                raise
            # The subquery is correlated. If the name is really unknown, planning the statement reports it.
            if select.args.get("locks"):
                tables += _materialize_sources(select, plan_ctx, planner)
    return tables


def materialize(select: exp.Select, plan_ctx: PlanContext, planner: Planner) -> MaterializedSubquery:
    """Plan `select` as a query of its own, and mark it so that its statement reads the rows of that query."""
    query = plan_ctx.track_temporary(select.copy())
    if (with_ := list_visible_ctes(select)) is not None:
        query.set("with_", with_)
    outputs = describe_query(plan_ctx.track_temporary(query.copy()), plan_ctx)
    table = MaterializedSubquery(planner(query, plan_ctx), outputs, single=select.args.get("from_") is None)
    table.is_loadable = bool(impure_functions([select], plan_ctx))
    FILLED.set(select, table)
    return table


def _materialize_sources(select: exp.Select, plan_ctx: PlanContext, planner: Planner) -> list[MaterializedSubquery]:
    """Handle a correlated locking subquery by materializing, and thus locking, all rows of its tables."""
    locks, tables = select.args.pop("locks"), []
    for source in list(select.find_all(exp.Table)):
        key, catalog = (source.db or plan_ctx.database, source.name), plan_ctx.catalog
        if source.parent_select is select and (key in catalog.tables or key in catalog.views):
            rows = exp.Select(expressions=[exp.Star()], from_=exp.From(this=source.copy()), locks=[locks[0].copy()])
            source.replace(rows.subquery(exp.to_identifier(source.alias_or_name, quoted=True), copy=False))
            tables.append(materialize(rows, plan_ctx, planner))
    return tables


def _selects_in_order(tree: exp.Expression) -> list[exp.Select]:
    """Return the SELECTs that are not materialized yet, inner ones first.

    Among siblings, CTEs come first, then derived tables without FROM, which initialize variables, and then the rest.
    """

    def rank(node: exp.Expression) -> int:
        source = node.this.this if isinstance(node, exp.From | exp.Join) and node.this else None
        is_constant = isinstance(source, exp.Select) and source.args.get("from_") is None
        return 0 if isinstance(node, exp.With) else 1 if is_constant else 2

    selects, stack = [], [tree]
    while stack:
        node = stack.pop()
        if isinstance(node, exp.Select):
            if FILLED.is_on(node):
                continue
            selects.append(node)
        stack += sorted(iter_children(node), key=rank)
    return selects[::-1]


def _runs_before_statement(select: exp.Select, variables: set[str], plan_ctx: PlanContext) -> bool:
    """Return True for a derived table, CTE or UNION branch that has effects, or is a branch that reads `variables`."""
    query: exp.Expression = select
    is_branch = False
    while isinstance(query.parent, exp.Subquery | exp.Paren | exp.SetOperation) and query.arg_key != "with_":
        query = query.parent
        is_branch = is_branch or isinstance(query, exp.SetOperation)
    owner = query.parent
    is_table = isinstance(owner, _TABLE_OWNERS) and query.arg_key in ("this", "using")
    if not is_table and not (owner is None or isinstance(owner, exp.Insert)):
        return False
    if isinstance(owner, exp.CTE) and any(table.name == owner.alias for table in select.find_all(exp.Table)):
        return False  # it may be the recursive part
    if not variables and not is_used(select):
        return False
    if not is_branch and not variables and _is_read_in_part(select, plan_ctx):
        return False
    if isinstance(owner, exp.CTE) and impure_functions([select], plan_ctx):
        return True  # its readers share the calls
    reads = (part.name.lower() in variables for part in pending_nodes(select) if isinstance(part, exp.Parameter))
    has_rows = select.args.get("from_") is not None
    return Effects.try_find(select, plan_ctx, has_rows=has_rows) is not None or (is_branch and any(reads))


def _list_references(cte: exp.CTE) -> list[exp.Table]:
    return [table for table in cte.root().find_all(exp.Table) if table.name.lower() == cte.alias.lower()]


def is_used(node: exp.Expression) -> bool:
    """Return False for a part of a CTE that the statement doesn't read, either directly or through other CTEs."""
    pending, seen = [node], set[int]()
    while pending:
        if (cte := pending.pop().find_ancestor(exp.CTE)) is None:
            return True
        if id(cte) not in seen:
            seen.add(id(cte))
            pending += _list_references(cte)
    return False


def _is_read_in_part(select: exp.Select, plan_ctx: PlanContext) -> bool:
    """Return True for a table with stored functions that is merged like a view into a query of only some rows."""
    clauses = {name for name, value in select.args.items() if value}
    if "from_" not in clauses or clauses - {"expressions", "from_", "joins", "where"}:
        return False
    if not impure_functions([select], plan_ctx) or any(map(contains_aggregate, select.expressions)):
        return False
    root, readers = select.root(), [select.parent_select]
    assert isinstance(root, exp.Expression)
    if isinstance(cte := select.parent, exp.CTE):
        readers = [table.parent_select for table in _list_references(cte)]
    if len(readers) != 1 or readers[0] is None or shares_variables(root, [root], plan_ctx) or select.find(exp.Window):
        return False
    return any(map(readers[0].args.get, ("where", "joins", "limit")))


def list_visible_ctes(select: exp.Select) -> exp.With | None:
    """Return a WITH clause with copies of all CTEs that `select` can name, or None if there are none."""
    ctes: list[exp.Expression] = []
    is_recursive = False
    child: exp.Expr | None = None
    node: exp.Expr | None = select
    while node is not None:
        with_ = node if isinstance(node, exp.With) else node.args.get("with_")
        if with_ is not None and with_ is not child:
            names = {cte.alias.lower() for cte in ctes}
            earlier = takewhile(partial(operator.is_not, child), with_.expressions)
            ctes[:0] = [cte.copy() for cte in earlier if cte.alias.lower() not in names]
            is_recursive = is_recursive or bool(with_.args.get("recursive"))
        child, node = node, node.parent
    return exp.With(expressions=ctes, recursive=is_recursive) if ctes else None


def _storage_type(t: types.SqlType) -> ColumnType:
    """Return a column type that holds any value of an expression of type `t`, whatever the variables become."""
    if t.declared is not None and t.declared.values:
        return t.declared
    if t.kind in ("null", "string"):
        return make_string_type(t.collation or "utf8mb4_0900_ai_ci")
    if t.kind == "binary":
        return ColumnType("longblob")
    if t.kind == "decimal" and t.declared is None:
        t = replace(t, precision=types.MAX_DIGITS)
    return t.declared if t.integral and t.declared is not None else types.result_type(t.without_declaration())
