"""EXPLAIN FORMAT=TREE for a query that the row executor runs."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.queries import Recursion, Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource
from aurora_mysql.sql.lower.rows.nodes import Accumulator, WindowCall
from aurora_mysql.sql.plan.joins import BlockPlan, Loop, Loops
from aurora_mysql.sql.statements.select.explain.expressions import ExpressionWriter
from aurora_mysql.sql.statements.select.explain.row_nodes import list_computed
from aurora_mysql.sql.statements.select.explain.traditional import classify_search, find_wrapped, list_subqueries
from aurora_mysql.sql.statements.select.explain.tree import nest_lines

_READS = {
    "ALL": "Table scan",
    "index": "Index scan",
    "range": "Index range scan",
    "index_merge": "Index merge",
    "fulltext": "Full-text index search",
    "ref": "Index lookup",
    "eq_ref": "Single-row index lookup",
    "const": "Single-row index lookup",
}


class TreeWriter(ExpressionWriter):
    def describe(self, query: Query) -> list[str]:
        if isinstance(query, Select):
            return self._describe_block(query)
        if isinstance(query, SetOperation):
            title, branches = query.operator.capitalize() + ("" if query.is_distinct else " all"), query.branches
        else:
            assert isinstance(query, Recursion)
            title, branches = "Repeat until convergence", (query.seed, *query.steps)
        return nest_lines(title, [line for branch in branches for line in self.describe(branch)])

    def _describe_block(self, select: Select) -> list[str]:
        plan, groups = self._planner.plan(select), select.groups
        self._merged.update(plan.merged)
        if (extremes := self._planner.plan_extremes(select)) is not None:
            lines = [line for extreme in extremes for line in self.describe(extreme.query)]
        elif (wrapped := find_wrapped(select, plan)) is not None:
            lines = self._filter(select.where, self.describe(wrapped))
        else:
            lines = self._describe_loops(plan.loops, plan)
        if groups is not None:
            keys = f" by {self._join(term.value for term in groups.keys)}" if groups.keys else ""
            computed = self._join(list_computed(self._trace.context, groups.aggregates, Accumulator))
            lines = nest_lines(f"{'Group aggregate' if keys else 'Aggregate'}: {computed}{keys}", lines)
        lines = self._filter(select.having, lines)
        if select.windows:
            computed = self._join(list_computed(self._trace.context, select.windows, WindowCall))
            lines = nest_lines(f"Window aggregate: {computed}", lines)
        if select.order and (groups or select.windows or plan.count_sorted(select.order) < len(select.order)):
            terms = (self._format(term.value) + " DESC" * term.descends for term in select.order)
            lines = nest_lines(f"Sort: {', '.join(terms)}", lines)
        if select.distinct:
            lines = nest_lines("Remove duplicates", lines)
        if select.limit is not None and select.offset is not None:
            lines = nest_lines(f"Limit/Offset: {self._join((select.limit, select.offset), '/')} row(s)", lines)
        elif select.limit is not None:
            lines = nest_lines(f"Limit: {self._format(select.limit)} row(s)", lines)
        for query in list_subqueries(self._trace.context, plan, select):
            kind = "dependent" if self._planner.dependencies.find(query) else "run only once"
            lines += nest_lines(f"Subquery ({kind})", self.describe(query))
        return lines

    def _describe_loops(self, nest: Loops, plan: BlockPlan) -> list[str]:
        lines: list[str] = []
        for loop in nest.loops:
            if loop.optional is not None:
                joined = nest_lines("Nested loop left join", lines + self._describe_loops(loop.optional, plan))
                lines = self._filter(loop.filters, joined)
            else:
                read = self._filter(loop.filters, self._describe_read(loop, plan))
                lines = nest_lines("Nested loop inner join", lines + read) if lines else read
        return self._filter(nest.filters, lines or ["-> Rows fetched before execution"])

    def _describe_read(self, loop: Loop, plan: BlockPlan) -> list[str]:
        source, search = loop.source, loop.search
        assert source is not None
        if search is None or (access := classify_search(self._trace.context, search, plan)) == "ALL":
            inner = []
            if isinstance(source, DerivedSource):
                inner = nest_lines("Materialize", self.describe(loop.query or source.query))
            return nest_lines(f"Table scan on {source.alias}{self._format_counts(loop)}", inner)
        names = [column.name for column in search.table.columns]
        title = f"{_READS[access]} on {source.alias} using {', '.join(search.index_names)}"
        if search.needed != "All":
            title = f"Covering index skip scan for grouping on {source.alias} using {search.index.name}"
        elif self._planner.compiled is not None and search in self._planner.compiled.covering:
            title = title.replace("Index", "Covering index", 1) if title.startswith("Index") else title
        if search.is_restricted and not search.inverted:
            title += " " + " or ".join(f"({self._format_range(one, names)})" for one in search.ranges)
        return [f"-> {title}{' (reverse)' * (search.backwards and not search.is_one_row)}{self._format_counts(loop)}"]

    def _format_counts(self, loop: Loop) -> str:
        if (counts := self._trace.loops.get(loop)) is None:
            return " (never executed)" * (self._trace.is_complete and loop.search is not None)
        estimate = f"  (rows{'>' * counts.is_lower_bound}={counts.estimate or 1})"
        actual = f" (actual rows={round(counts.rows / counts.seeks, 2):.10g} loops={counts.seeks})"
        return estimate + actual * self._trace.is_complete

    def _filter(self, conditions: Sequence[Expr], lines: list[str]) -> list[str]:
        return nest_lines(f"Filter: {' and '.join(map(self._format, conditions))}", lines) if conditions else lines
