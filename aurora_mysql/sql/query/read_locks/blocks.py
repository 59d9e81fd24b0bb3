"""Flatten one SELECT into its tables and conditions, as MySQL's optimizer does.

Simple views, derived tables, CTEs and IN or EXISTS subqueries are merged into the block. Every table gets an
alias that is unique in the statement, so that conditions can be combined into new queries.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from sqlglot import exp

from aurora_mysql.catalog.model import Table, View
from aurora_mysql.core.types import LockMode
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import attach_view_context
from aurora_mysql.sql.query.locking import reads_all_rows
from aurora_mysql.sql.query.read_locks.names import CteDefinition, Names, Output, Relation, aliases_in, column_of
from aurora_mysql.sql.syntax.parentheses import conjuncts, row_items, unwrap
from aurora_mysql.sql.syntax.parser import parse_one_mysql

#: The outer joins that may leave a table without a row, outermost first.
OuterJoins = tuple[int, ...]

_COMPARISONS = (exp.EQ, exp.GT, exp.GTE, exp.LT, exp.LTE)
_NULL_REJECTING = (*_COMPARISONS, exp.NEQ, exp.In, exp.Between, exp.Like)


@dataclass(slots=True, eq=False)
class Source:
    """An item of a FROM clause.

    `node` names it in a new query, and is None if its rows can't be computed separately. `mode` is None for what is not
    locked. `written_alias` is set for a base table that the block itself names.
    """

    alias: str
    node: exp.Expression | None
    outer_joins: OuterJoins
    table: Table | None = None
    mode: LockMode | None = None
    written_alias: str = ""


@dataclass(slots=True, eq=False)
class Condition:
    """A conjunct of WHERE or ON. It restricts only the sources that have the same `outer_joins`."""

    node: exp.Expression
    outer_joins: OuterJoins
    aliases: frozenset[str]

    def restricts(self, source: Source) -> bool:
        # A condition outside the outer join, such as IS NULL, may hold just because the source has no row.
        return source.alias in self.aliases and source.outer_joins == self.outer_joins


@dataclass(slots=True)
class Subquery:
    """A query that runs for the rows of a block. `compared` is the left side of its IN."""

    query: exp.Expression
    names: Names
    compared: list[exp.Expression | None] | None = None
    is_exists: bool = False


@dataclass(slots=True)
class Block:
    """A flattened SELECT. `is_complete` means that `conditions` cover all of its WHERE and ON clauses."""

    sources: list[Source] = field(default_factory=list)
    conditions: list[Condition] = field(default_factory=list)
    subqueries: list[Subquery] = field(default_factory=list)
    is_complete: bool = True

    def require(self, node: exp.Expression, outer_joins: OuterJoins = ()) -> None:
        self.conditions.append(Condition(node, outer_joins, aliases_in(node)))


class QueryPlanner(Protocol):
    """Plans the queries that are not merged."""

    plan_ctx: PlanContext
    #: The lock mode within subqueries and derived tables.
    inner_mode: LockMode | None

    def next_number(self) -> int: ...

    def plan_inner(self, query: exp.Expression, names: Names) -> list[str]:
        """Plan the locks of a query that runs before the block, and return the names of its columns."""
        ...

    def is_self_contained(self, node: exp.Expression) -> bool:
        """Return whether the FROM item `node` can be computed without the statement around it."""
        ...

    def repeat_until_stable(self) -> None: ...


def is_mergeable(query: exp.Expression) -> bool:
    """Return whether every row of the query's join is a row of its result."""
    if not isinstance(query, exp.Select) or "filled" in query.meta or query.args.get("limit"):
        return False
    return not reads_all_rows(query)


class BlockBuilder:
    """Fills `block` from a SELECT and from everything that is merged into it."""

    def __init__(self, planner: QueryPlanner) -> None:
        self._planner = planner
        self.block = Block()
        self._depth = 0

    def build(self, select: exp.Select, outer: Names, mode: LockMode | None) -> tuple[Names, list[Output]]:
        """Return the names that are visible in `select`, and its columns."""
        result = self._select(select, outer, (), mode)
        self._simplify_outer_joins()
        return result

    def _select(
        self, select: exp.Select, outer: Names, joins: OuterJoins, mode: LockMode | None
    ) -> tuple[Names, list[Output]]:
        self._depth += 1
        names = outer.with_ctes(select).nested()
        source = select.args.get("from_")
        if source is not None:
            self._add_joins(source.this, select.args.get("joins") or [], names, joins, mode)
        for part in conjuncts(select.args.get("where")):
            if joins or not self._merge_subquery(part, names):
                self._condition(part, names, joins)
        clauses = [select.args.get(part) for part in ("group", "having", "order")]
        self._collect_subqueries([*select.expressions, *filter(None, clauses)], names)
        self._depth -= 1
        return names, names.outputs(select)

    # --- FROM ------------------------------------------------------------------------------------------------

    def _add_joins(
        self, first: exp.Expression, joined: Sequence[exp.Join], names: Names, joins: OuterJoins, mode: LockMode | None
    ) -> None:
        """Add `first` and the tables that are joined to it."""
        joined = [*(first.args.get("joins") or []), *joined]
        # A RIGHT JOIN makes everything to its left optional.
        rights = {at: self._planner.next_number() for at, join in enumerate(joined) if join.side == "RIGHT"}
        start = len(names.relations)
        self._factor(first, names, (*joins, *reversed(rights.values())), mode)
        for at, join in enumerate(joined):
            around = (*joins, *(number for later, number in reversed(rights.items()) if later > at))
            own = (*around, self._planner.next_number()) if join.side == "LEFT" else around
            middle = len(names.relations)
            self._add_joins(join.this, [], names, own, mode)
            restricted = (*around, rights[at]) if at in rights else own
            for part in conjuncts(join.args.get("on")):
                self._condition(part, names, restricted)
            for equality in names.merge_columns(join, start, middle):
                self._require(equality, restricted)

    def _factor(self, node: exp.Expression, names: Names, joins: OuterJoins, mode: LockMode | None) -> None:
        if isinstance(node, exp.Table):
            self._table(node, names, joins, mode)
            return
        query = node if isinstance(node, exp.Values) else node.this
        if not node.alias:
            self._add_joins(query, [], names, joins, mode)
            return
        if isinstance(node, exp.Lateral) and not is_mergeable(unwrap(query)):
            self.block.subqueries.append(Subquery(query, names))
            self._add_unknown(node.alias, None, names, joins)
            return
        outer = names if isinstance(node, exp.Lateral) else names.parent
        assert outer is not None
        outputs = self._derived(unwrap(query), outer, joins, self._planner.inner_mode)
        names.add(node.alias, outputs, node.alias_column_names)

    def _table(self, node: exp.Table, names: Names, joins: OuterJoins, mode: LockMode | None) -> None:
        alias, plan_ctx = node.alias_or_name, self._planner.plan_ctx
        bare = node.copy()
        bare.set("joins", None)
        if not isinstance(node.this, exp.Identifier):
            self._add_unknown(alias, bare, names, joins)
            return
        cte = None if node.db else names.find_cte(node.name)
        if cte is not None:
            names.add(alias, self._add_cte(cte, joins), cte.column_names)
            return
        name, catalog = (node.db or plan_ctx.database, node.name), plan_ctx.catalog_of(node)
        if (table := catalog.tables.get(name)) is not None:
            source = self._add_source(bare, joins)
            source.table, source.mode = table, mode
            source.written_alias = alias if self._depth == 1 else ""
            columns = [(column.name, column_of(source.alias, column.name)) for column in table.columns]
            names.relations.append(Relation(alias, list(columns), {column.name for column in table.visible_columns}))
        elif (view := catalog.views.get(name)) is not None:
            names.add(alias, self._derived(_view_query(view), Names(plan_ctx), joins, mode), view.columns)
        elif node.db or node.name.lower() != "dual":
            self._add_unknown(alias, bare, names, joins)

    def _add_cte(self, cte: CteDefinition, joins: OuterJoins) -> list[Output]:
        if not cte.is_recursive:
            return self._derived(unwrap(cte.query), cte.names, joins, self._planner.inner_mode)
        # The rows of a recursive table lead to further rows, so they are read again after every round of locking.
        self._planner.repeat_until_stable()
        if not cte.is_planned:
            cte.is_planned = True
            self._planner.plan_inner(cte.query, cte.names)
        all_rows = exp.Select(expressions=[exp.Star()], from_=exp.From(this=exp.table_(cte.name, quoted=True)))
        return self._add_materialized(all_rows, cte.names, cte.column_names or cte.seed_names(), joins)

    def _derived(self, query: exp.Expression, outer: Names, joins: OuterJoins, mode: LockMode | None) -> list[Output]:
        if isinstance(query, exp.Select) and is_mergeable(query):
            return self._select(query, outer, joins, mode)[1]
        return self._add_materialized(query, outer, self._planner.plan_inner(query, outer), joins)

    def _add_materialized(
        self, query: exp.Expression, outer: Names, column_names: Sequence[str], joins: OuterJoins
    ) -> list[Output]:
        """Add a query whose result is read like a table without indexes."""
        node = outer.as_derived_table(query, len(column_names))
        source = self._add_source(node if self._planner.is_self_contained(node) else None, joins)
        return [(title, column_of(source.alias, f"c{number}")) for number, title in enumerate(column_names, 1)]

    def _add_unknown(self, alias: str, node: exp.Expression | None, names: Names, joins: OuterJoins) -> None:
        """Add a source that has no locks, and whose columns are not known here."""
        source = self._add_source(node if node is not None and self._planner.is_self_contained(node) else None, joins)
        names.relations.append(Relation(alias, [], unknown_alias=source.alias))

    def _add_source(self, node: exp.Expression | None, joins: OuterJoins) -> Source:
        alias = f"#{self._planner.next_number()}"
        if node is not None:
            columns = [exp.to_identifier(name) for name in node.alias_column_names]
            node.set("alias", exp.TableAlias(this=exp.to_identifier(alias, quoted=True), columns=columns))
        self.block.sources.append(Source(alias, node, joins))
        return self.block.sources[-1]

    # --- conditions ------------------------------------------------------------------------------------------

    def _condition(self, node: exp.Expression, names: Names, joins: OuterJoins) -> None:
        self._collect_subqueries([node], names)
        self._require(names.resolve(node), joins)

    def _require(self, node: exp.Expression | None, joins: OuterJoins) -> None:
        if node is None:
            self.block.is_complete = False
            return
        left, right = (row_items(node.this), row_items(node.expression)) if isinstance(node, exp.EQ) else (None, None)
        if left is None or right is None:
            self.block.require(node, joins)
            return
        for one, other in zip(left, right, strict=False):
            self.block.require(exp.EQ(this=one, expression=other), joins)

    def _merge_subquery(self, node: exp.Expression, names: Names) -> bool:
        """Turn a conjunct with a subquery into a join, so that either side can drive the other. Return whether it
        could."""
        mode = self._planner.inner_mode
        if isinstance(node, exp.Exists):
            query = unwrap(node.this)
            if not isinstance(query, exp.Select) or not is_mergeable(query) or self._is_uncorrelated(query, names):
                return False
            self._select(query, names, (), mode)
            return True
        if isinstance(node, exp.In) and node.args.get("query") is not None:
            left, query = node.this, unwrap(node.args["query"])
            if left.find(exp.Query) or not (is_mergeable(query) or self._is_uncorrelated(query, names)):
                return False
            outputs = self._derived(query, names, (), mode)
            self._compare(exp.EQ, [names.resolve(item) for item in row_items(left) or [left]], outputs)
            return True
        if isinstance(node, _COMPARISONS) and isinstance(query := unwrap(node.expression), exp.Query):
            if node.this.find(exp.Query) or row_items(node.this) or not self._is_uncorrelated(query, names):
                return False
            outputs = self._add_materialized(query, names, self._planner.plan_inner(query, names), ())
            self._compare(type(node), [names.resolve(node.this)], outputs)
            return True
        return False

    def _compare(self, kind: type[exp.Expression], left: list[exp.Expression | None], outputs: list[Output]) -> None:
        for one, (_, other) in zip(left, outputs, strict=False):
            self._require(None if one is None or other is None else kind(this=one, expression=other.copy()), ())

    def _is_uncorrelated(self, query: exp.Expression, names: Names) -> bool:
        return self._planner.is_self_contained(names.as_derived_table(query, 0))

    def _collect_subqueries(self, nodes: Iterable[exp.Expression], names: Names) -> None:
        for root in nodes:
            for node in root.walk(prune=lambda inner: isinstance(inner, exp.Query)):
                if not isinstance(node, exp.Select | exp.SetOperation | exp.Subquery):
                    continue
                parent, compared = node.parent, None
                if isinstance(parent, exp.In) and parent.args.get("query") is node:
                    compared = [names.resolve(item) for item in row_items(parent.this) or [parent.this]]
                self.block.subqueries.append(Subquery(node, names, compared, isinstance(parent, exp.Exists)))

    def _simplify_outer_joins(self) -> None:
        """Make inner joins of the outer joins whose missing rows WHERE rejects."""
        block = self.block
        by_alias = {source.alias: source for source in block.sources}
        inner: set[int] = set()
        for condition in block.conditions:
            if not condition.outer_joins and isinstance(condition.node, _NULL_REJECTING):
                for side in (condition.node.this, condition.node.args.get("expression")):
                    if isinstance(side, exp.Column) and side.table in by_alias:
                        inner.update(by_alias[side.table].outer_joins)
        parts: list[Source | Condition] = [*block.sources, *block.conditions]
        for part in parts:
            part.outer_joins = tuple(number for number in part.outer_joins if number not in inner)


def _view_query(view: View) -> exp.Expression:
    """Parse the view's query, with table names that mean the same in any statement."""
    query: exp.Expression = parse_one_mysql(view.definition, [])
    cte_names = {cte.alias.lower() for cte in query.find_all(exp.CTE)} | {"dual"}
    for table in query.find_all(exp.Table):
        if isinstance(table.this, exp.Identifier) and not table.db and table.name.lower() not in cte_names:
            table.set("db", exp.to_identifier(view.database, quoted=True))
    attach_view_context(view, [query])
    return unwrap(query)
