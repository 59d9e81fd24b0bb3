"""Describe the plans that an execution of the row executor has chosen."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.postgresql.explain.nodes import PlanNode, add_subplan, make_node
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.mirror.names import name_index, split_name
from aurora_mysql.sql.bound_tree.calls import Call, Cast
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr
from aurora_mysql.sql.bound_tree.groups import OrderTerm
from aurora_mysql.sql.bound_tree.predicates import Comparison
from aurora_mysql.sql.bound_tree.queries import Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource
from aurora_mysql.sql.plan.dependencies import expand_order
from aurora_mysql.sql.plan.joins import Loop, Loops
from aurora_mysql.sql.plan.searches import Range, Search
from aurora_mysql.sql.statements.select.explain.expressions import ExpressionWriter
from aurora_mysql.sql.statements.select.explain.traditional import list_subqueries


class RowPlanWriter(ExpressionWriter):
    def describe(self, select: Query) -> PlanNode:
        if isinstance(select, SetOperation):
            branches = [self.describe(one) | {"Parent Relationship": "Member"} for one in select.branches]
            node = make_node("Append", *branches)
            return node | {"Plan Rows": sum(int(one.get("Plan Rows", 1)) for one in branches)}
        assert isinstance(select, Select), "DuckDB runs the other queries"
        plan, groups = self._planner.plan(select), select.groups
        self._merged.update(plan.merged)
        if (extremes := self._planner.plan_extremes(select)) is not None:
            node, subqueries = self._describe_loops(Loops()), [one.query for one in extremes]
        else:
            node, subqueries = self._describe_loops(plan.loops), list_subqueries(self._trace.context, plan, select)
        if groups is not None and extremes is None:
            details: PlanNode = {"Group Key": self._list_terms(groups.keys)} if groups.keys else {"Plan Rows": 1}
            node = make_node("Aggregate", node) | details
        node |= self._describe_conditions("Filter", select.having)
        order = list(expand_order((*select.order, *(() if groups else select.input_order)), self._merged))
        if (sorted_terms := 0 if groups else plan.count_sorted(order)) < len(order):
            kind = "Incremental Sort" if sorted_terms and select.limit else "Sort"
            node = make_node(kind, node) | {"Sort Key": self._list_terms(order)}
        if select.distinct:
            node = make_node("Unique", node)
        if select.limit or select.offset:
            node = make_node("Limit", node)
            if select.limit and "Plan Rows" in node and (count := self._format(select.limit)).isdecimal():
                node["Plan Rows"] = min(node["Plan Rows"], int(count))
        for query in subqueries:
            add_subplan(node, self.describe(query), "SubPlan" if self._planner.dependencies.find(query) else "InitPlan")
        return node

    def _describe_loops(self, nest: Loops) -> PlanNode:
        node: PlanNode = {}
        for loop in nest.loops:
            filters = self._describe_conditions("Filter", loop.filters)
            if loop.optional is not None:
                node = _join(node, self._describe_loops(loop.optional), "Left") | filters
            else:
                read = self._describe_read(loop) | filters
                node = _join(node, read, "Inner") if node else read
        node = node or make_node("Result") | {"Plan Rows": 1}
        return node | self._describe_conditions("One-Time Filter", nest.filters)

    def _describe_read(self, loop: Loop) -> PlanNode:
        source, search = loop.source, loop.search
        if isinstance(source, DerivedSource):
            return make_node("Subquery Scan", self.describe(loop.query or source.query))
        assert source is not None and search is not None
        node = self._describe_search(search) | {"Relation Name": split_name(search.table)[1], "Alias": source.alias}
        if (counts := self._trace.loops.get(loop)) is None:
            return node | {"Actual Rows": 0, "Actual Loops": 0}
        share = max(counts.matches, 1) / counts.rows if counts.rows and loop.filters else 1
        node["Plan Rows"] = max(1, round((counts.estimate or 1) * share))
        if counts.is_lower_bound:
            node["Estimate"] = "lower bound"
        if loop.filters:
            node["Rows Removed by Filter"] = round((counts.rows - counts.matches) / counts.seeks)
        passed = counts.matches if loop.filters else counts.rows
        return node | {"Actual Rows": round(passed / counts.seeks), "Actual Loops": counts.seeks}

    def _describe_search(self, search: Search) -> PlanNode:
        if search.index.is_primary and not (search.is_restricted or search.is_ordered):
            return make_node("Seq Scan")
        scans = [self._describe_index(search.table, index.name, ranges) for index, ranges in search.scans]
        if len(scans) > 1:
            union = make_node("BitmapOr", *(make_node("Bitmap Index Scan") | scan for scan in scans))
            return make_node("Bitmap Heap Scan", union)
        is_covering = self._planner.compiled is not None and search in self._planner.compiled.covering
        kind = "Index Only Scan" if is_covering else "Index Scan"
        return make_node(kind) | scans[0] | {"Scan Direction": "Backward" if search.backwards else "Forward"}

    def _describe_index(self, table: Table, name: str, ranges: Sequence[Range]) -> PlanNode:
        names = [column.name for column in table.columns]
        node = {"Index Name": next((name_index(table, one) for one in table.indexes if one.name == name), name)}
        condition = " OR ".join(f"({self._format_range(one, names)})" for one in ranges if one.restrictions)
        return node | {"Index Cond": condition} if condition else node

    def _describe_conditions(self, key: str, conditions: Sequence[Expr]) -> PlanNode:
        """Print equal texts once: the binder repeats a comparison of strings in MySQL's collation."""
        return {key: " AND ".join(dict.fromkeys(map(self._format, conditions)))} if conditions else {}

    def _list_terms(self, terms: Sequence[OrderTerm]) -> list[str]:
        return list(dict.fromkeys(self._format(term.value) + " DESC" * term.descends for term in terms))

    def _format(self, expr: Expr) -> str:
        match expr:
            case Comparison(operator="<=>", args=(value, Constant(value=None))):
                return f"({self._format(value)} IS NULL)"
            case (
                Cast(opcode=Opcode(family="postgresql"))
                | Call(opcode=Opcode(family="convert") | opcodes.Postgresql.RANK)
            ):
                return self._format(expr.args[0])
            case Constant(value=str() as text):
                return quote_literal(text)
        return super()._format(expr)


def _join(outer: PlanNode, inner: PlanNode, kind: str) -> PlanNode:
    node = make_node("Nested Loop", outer, inner) | {"Join Type": kind}
    if "Plan Rows" in node:
        node["Plan Rows"] *= inner.get("Plan Rows", 1)
    return node
