"""The rows of traditional EXPLAIN output, read from the access planner's loops."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count

from aurora_mysql.catalog.duckdb_schema import duckdb_type
from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.bound_tree.calls import Cast
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr
from aurora_mysql.sql.bound_tree.queries import Recursion, Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import CurrentRow, DerivedSource, TableSource
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.plan.joins import AccessPlanner, BlockPlan, Loop
from aurora_mysql.sql.plan.restrictions import Restriction
from aurora_mysql.sql.plan.searches import Search
from aurora_mysql.sql.result_types import character_bytes
from aurora_mysql.sql.statements.select.explain.row_nodes import simplify

_BYTES = {"tinyint": 1, "smallint": 2, "mediumint": 3, "int": 4, "bigint": 8, "date": 3, "datetime": 5, "year": 1}


@dataclass(slots=True)
class Step:
    """One row of EXPLAIN output. Its row estimate is computed at run time.

    `access` and `possible` are the columns type and possible_keys.
    """

    number: int | None
    select_type: str
    name: str | None
    table: Table | None = None
    access: str | None = None
    possible: str | None = None
    key: str | None = None
    key_length: str | None = None
    ref: str | None = None
    #: The position of the index's first column.
    first_position: int = 0
    extras: list[str] = field(default_factory=list)
    loop: Loop | None = None


def classify_search(context: RowContext, search: Search, plan: BlockPlan) -> str:
    """Return MySQL's name for the kind of a search."""
    searched = search.only_range
    if search.inverted:
        if len(search.index_names) > 1:
            return "index_merge"
        return "fulltext" if search.inverted[0].is_full_text else "range"
    if len(search.scans) > 1:
        return "index_merge"
    if not search.is_restricted:
        return "index" if search.is_ordered or search.run_parts else "ALL"
    if searched is None or len(search.fixed) < len(searched.restrictions):
        return "range"
    if not search.is_one_row:
        return "ref"
    return "const" if all(_name_reference(context, one, plan) == "const" for one in searched.prefix) else "eq_ref"


def _name_reference(context: RowContext, restriction: Restriction, plan: BlockPlan) -> str:
    value = simplify(context, restriction.values[0], plan.merged)
    while isinstance(value, Cast):
        value = simplify(context, value.args[0], plan.merged)
    if isinstance(value, ColumnRef) and isinstance(value.source, TableSource):
        table = value.source.table
        return f"{table.database}.{value.source.alias}.{table.columns[value.position].name}"
    return "func" if _reads_columns(value) else "const"


def _reads_columns(expr: Expr) -> bool:
    return isinstance(expr, ColumnRef) or any(map(_reads_columns, expr.args))


def list_subqueries(context: RowContext, plan: BlockPlan, select: Select) -> list[Query]:
    """Return the queries in the expressions of a block, in the form in which its loops run them."""
    found: dict[Query, None] = {}
    derived = {source.query for source, _ in plan.loops.list_reads() if isinstance(source, DerivedSource)}
    merged = (item for inner in plan.merged.values() for item in inner.items)
    pending, seen = [*plan.loops.list_expressions(), *select.list_later_expressions(), *merged][::-1], set[object]()
    while pending:
        node = pending.pop()
        if node in seen or node in derived:
            continue
        seen.add(node)
        if isinstance(node, Query):
            found[node] = None
        else:
            e = simplify(context, node, {})
            pending += [e.query] if isinstance(e, Subquery) else []
            pending += reversed(e.args)
    return list(found)


def find_wrapped(select: Select, plan: BlockPlan) -> Query | None:
    """Return the query that a block only converts, sorts or compares. No SELECT of the statement wrote such a block."""
    source = select.sources
    return (
        source.query if isinstance(source, DerivedSource) and not source.alias and source not in plan.merged else None
    )


def scans_table(query: Query, planner: AccessPlanner, context: RowContext) -> bool:
    """Return True if no index limits the rows that the query reads from one of its tables."""
    steps = StepLister(planner, context, uses_indexes=True).list_steps(query)
    return any(step.table is not None and step.access in ("ALL", "index") for step in steps)


class StepLister:
    """Lists the steps of one query. Without `uses_indexes`, DuckDB runs it, and scans every table."""

    def __init__(self, planner: AccessPlanner, context: RowContext, *, uses_indexes: bool) -> None:
        self._planner = planner
        self._context = context
        self._uses_indexes = uses_indexes
        self._numbers = count(1)

    def list_steps(self, query: Query) -> list[Step]:
        steps = list(self._describe(query, "PRIMARY", next(self._numbers))) or [Step(1, "PRIMARY", None)]
        if all(step.number == 1 for step in steps):
            for step in steps:
                step.select_type = "SIMPLE"
        return steps

    def _describe(self, query: Query, kind: str, number: int) -> Iterator[Step]:
        if isinstance(query, Select):
            yield from self._describe_block(query, kind, number)
        elif isinstance(query, SetOperation) or (
            isinstance(query, Recursion) and query.limit is None and query.reads_single_rows
        ):
            first, *others = query.branches if isinstance(query, SetOperation) else (query.seed, *query.steps)
            yield from self._describe(first, kind, number)
            for branch in others:
                operator = query.operator.upper() if isinstance(query, SetOperation) else "UNION"
                yield from self._describe(branch, operator, next(self._numbers))

    def _describe_block(self, select: Select, kind: str, number: int) -> Iterator[Step]:
        plan = self._planner.plan(select)
        if (wrapped := find_wrapped(select, plan)) is not None:
            yield from self._describe(wrapped, kind, number)
            return
        if self._uses_indexes and self._planner.plan_extremes(select) is not None:
            yield Step(number, kind, None, extras=["Select tables optimized away"])
            return
        steps, derived = [], []
        for source, loop in plan.loops.list_reads():
            steps.append(step := Step(number, kind, source.alias, access="ALL", loop=loop))
            if isinstance(source, DerivedSource):
                derived.append((loop.query or source.query, inner := next(self._numbers)))
                step.name = f"<derived{inner}>"
            self._describe_read(step, loop, plan)
            step.extras += ["Recursive"] if isinstance(source, CurrentRow) else []
        if steps:
            steps[0].extras += self._list_stages(select, plan)
        yield from steps or [Step(number, kind, None, extras=["No tables used"])]
        for query, inner in derived:
            yield from self._describe(query, "DERIVED", inner)
        for query in list_subqueries(self._context, plan, select):
            kind = "DEPENDENT SUBQUERY" if self._planner.dependencies.find(query) else "SUBQUERY"
            yield from self._describe(query, kind, next(self._numbers))

    def _describe_read(self, step: Step, loop: Loop, plan: BlockPlan) -> None:
        search = loop.search
        if search is not None:
            step.table, step.possible = search.table, ",".join(search.usable) or None
            step.access = classify_search(self._context, search, plan) if self._uses_indexes else "ALL"
            if step.access != "ALL":
                self._describe_search(step, search, plan)
        if step.access == "ALL" and search is not None and search.is_restricted:
            step.extras.append("Using where")
        elif loop.filters and step.access != "const":
            step.extras.insert(0, "Using where")

    def _describe_search(self, step: Step, search: Search, plan: BlockPlan) -> None:
        if search.inverted:
            step.key = ",".join(search.index_names)
            return
        step.first_position = search.index.positions[0]
        step.key = ",".join(index.name for index, _ in search.scans)
        lengths = []
        for index, ranges in search.scans:
            used = max(len({one.position for one in each.restrictions}) for each in ranges) or index.declared
            lengths.append(sum(_count_bytes(search.table.columns[at]) for at in index.positions[:used]))
        step.key_length = ",".join(map(str, lengths))
        if step.access in ("const", "eq_ref", "ref"):
            step.ref = ",".join(_name_reference(self._context, one, plan) for one in search.ranges[0].prefix)
        step.extras += ["Backward index scan"] if search.backwards and not search.is_one_row else []
        if search.needed != "All":
            step.access = "range"
            step.extras.append("Using index for group-by")
        elif self._planner.compiled is not None and search in self._planner.compiled.covering:
            step.extras.append("Using index")

    def _list_stages(self, select: Select, plan: BlockPlan) -> list[str]:
        is_grouped = select.groups is not None or bool(select.windows)
        is_sorted = self._uses_indexes and not is_grouped and plan.count_sorted(select.order) == len(select.order)
        needs_table = select.distinct or select.windows or (select.groups is not None and select.groups.keys)
        return ["Using temporary"] * bool(needs_table) + ["Using filesort"] * bool(select.order and not is_sorted)


def _count_bytes(column: Column) -> int:
    size = _BYTES.get(column.type.name, 8)
    if duckdb_type(column.type) in ("VARCHAR", "BLOB"):
        size = (column.type.length or 1) * character_bytes(column.type) + 2
    return size + column.nullable
