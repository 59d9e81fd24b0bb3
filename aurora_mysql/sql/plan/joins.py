"""Orders the tables of a query block as nested loops, and gives each loop its search and its conditions."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import CurrentRow, DerivedSource, Select, SuppliedSource
from aurora_mysql.sql.bound_tree.tree import ROW_NUMBER, ColumnRef, Expr, OrderTerm, Query, Source, TableSource
from aurora_mysql.sql.plan.dependencies import VOLATILE, Dependencies, Merged, resolve
from aurora_mysql.sql.plan.merging import Flattener, Nest
from aurora_mysql.sql.plan.pushdown import push_conditions
from aurora_mysql.sql.plan.restrictions import RestrictionFinder
from aurora_mysql.sql.plan.searches import Search, WantedOrder, choose_search, rank_search
from aurora_mysql.sql.type_rules import types

#: A query with more equalities gets no conclusions from them, which take quadratic time.
_MAX_EQUALITIES = 64


@dataclass(slots=True)
class Loop:
    """Reads a source, or runs the `optional` side of an outer join, and then tests `filters`.

    `query` fills a derived table, and may have more conditions than that table's own query.
    """

    source: Source | None
    search: Search | None = None
    optional: Loops | None = None
    filters: list[Expr] = field(default_factory=list)
    query: Query | None = None


@dataclass(slots=True)
class Loops:
    """Nested loops, outermost first. `filters` need none of them."""

    filters: list[Expr] = field(default_factory=list)
    loops: list[Loop] = field(default_factory=list)

    def list_reads(self) -> Iterator[tuple[Source, Loop]]:
        for loop in self.loops:
            if loop.optional is not None:
                yield from loop.optional.list_reads()
            elif loop.source is not None:
                yield loop.source, loop

    def list_expressions(self) -> Iterator[Expr | Query]:
        """Yield everything that the loops evaluate."""
        yield from self.filters
        for loop in self.loops:
            yield from loop.filters
            if loop.optional is not None:
                yield from loop.optional.list_expressions()
            if isinstance(loop.source, DerivedSource):
                yield loop.source.query
            if isinstance(loop.source, SuppliedSource):
                yield from loop.source.arguments
            for one in loop.search.list_restrictions() if loop.search else ():
                yield from one.values if one.query is None else (one.query,)


@dataclass(frozen=True, slots=True)
class BlockPlan:
    """`merged` and `roots` are those of `Flattener`."""

    loops: Loops
    merged: Merged
    roots: dict[Source, Source]

    def list_natural_order(self) -> list[tuple[Source, int, bool]]:
        """Return the order in which MySQL would read the rows with this plan, as columns of the block's own tables."""
        order: list[tuple[Source, int, bool]] = []
        for source, loop in self.loops.list_reads():
            root = self.roots[source]
            if root is source and loop.search is not None:
                order += [(source, *column) for column in loop.search.list_order()]
            elif not isinstance(root, CurrentRow):
                order.append((root, ROW_NUMBER, False))
        return list(dict.fromkeys(order))

    def count_sorted(self, terms: Sequence[OrderTerm]) -> int:
        """Return by how many of the first `terms` the loops return their rows sorted."""
        if not terms:
            return 0
        columns = [(find_column(term.value, self.merged), term.descends) for term in terms]
        at, settled, finished = 0, set[tuple[Source, int]](), set[Source]()

        def skip_settled() -> int:
            rest = (
                n
                for n, (one, _) in enumerate(columns)
                if n >= at and not (one and (one in settled or one[0] in finished))
            )
            return next(rest, len(columns))

        for source, loop in self.loops.list_reads():
            order, is_complete = [] if isinstance(source, CurrentRow) else [(ROW_NUMBER, False)], True
            if loop.search is not None:
                order, is_complete = loop.search.list_stored_order()
                settled.update((source, position) for position in loop.search.fixed)
            for position, descends in order:
                at = skip_settled()
                if at == len(columns) or columns[at] != ((source, position), descends):
                    return at
                settled.add((source, position))
            if not is_complete:
                break
            finished.add(source)
        return skip_settled()


def find_column(expr: Expr, merged: Merged) -> tuple[Source, int] | None:
    """Return the column by which `expr` sorts, if it is just a column."""
    expr = resolve(expr, merged)
    if isinstance(expr, tree.LocalTime):
        expr = resolve(expr.operands[0], merged)
    return (expr.source, expr.position) if isinstance(expr, ColumnRef) else None


def covers(order: Sequence[OrderTerm], values: Sequence[OrderTerm]) -> bool:
    """Return True if `order` has all of `values`, and so leaves no ties between rows that differ in them."""
    present = {find_column(term.value, {}) or term.value for term in order}
    return all((find_column(term.value, {}) or term.value) in present for term in values)


class AccessPlanner:
    """Plans the blocks of one statement, each of them once.

    Attributes:
        uses_inverted_indexes: the statement takes no locks. Only an ordinary index has gaps that can be locked.
    """

    def __init__(self, dependencies: Dependencies | None = None) -> None:
        self.dependencies = dependencies or Dependencies()
        self.uses_inverted_indexes = False
        self._plans: dict[tuple[tree.Block, tuple[Expr, ...]], BlockPlan] = {}

    def plan(self, select: Select) -> BlockPlan:
        """Return the plan of a block, which doesn't depend on its `input_order`."""
        key = select.block, select.where
        if key not in self._plans:
            flattener = Flattener(self.dependencies)
            nest = flattener.flatten(select)
            orderer = _LoopOrderer(self, flattener, *_find_wanted_order(select, flattener.merged))
            loops = orderer.order(nest, set(nest.list_sources()))
            self._plans[key] = BlockPlan(loops, flattener.merged, flattener.roots)
        return self._plans[key]

    def plan_extremes(self, select: Select) -> list[tree.Scalar] | None:
        """Return subqueries that read each MIN and MAX from an end of an index, if there are no other aggregates."""
        groups = select.groups
        if groups is None or groups.keys or not groups.aggregates or not isinstance(select.sources, TableSource):
            return None
        extremes = []
        for aggregate in groups.aggregates:
            (value,) = aggregate.operands
            if aggregate.function != "first" or find_column(value, {}) is None or value.type.kind == "string":
                return None
            is_null = tree.Comparison(types.BOOL, (value, tree.Constant(types.NULL, value=None)), operator="<=>")
            where = (*select.where, tree.Call(types.BOOL, (is_null,), opcode={"logic": "not"}))
            one = tree.Constant(types.INT, value=1)
            first = Select(sources=select.sources, where=where, items=(value,), order=aggregate.order, limit=one)
            if not self.plan(first).count_sorted(first.order):
                return None
            extremes.append(tree.Scalar(value.type, query=first))
        others = replace(select, groups=None).list_later_expressions()
        return None if any(_reads_rows(expr, select.sources) for expr in others) else extremes


def _reads_rows(expr: Expr, source: TableSource) -> bool:
    """Return True unless `expr` clearly reads `source` only through aggregates."""
    if isinstance(expr, ColumnRef | tree.Subquery | tree.WindowCall):
        return not isinstance(expr, ColumnRef) or expr.source is source
    return not isinstance(expr, tree.Aggregate) and any(_reads_rows(operand, source) for operand in expr.operands)


def _find_wanted_order(select: Select, merged: Merged) -> tuple[Sequence[OrderTerm], WantedOrder]:
    """Return the order that an index should provide, and what the query needs it for."""
    if select.groups is not None:
        return select.groups.keys, WantedOrder(for_groups=True)
    if select.windows:
        return (), WantedOrder()
    order, source = select.order, select.sources
    while not order and isinstance(source, DerivedSource) and source in merged:
        order, source = merged[source].order, merged[source].sources
    is_limited = select.limit is not None and not select.counts_all_rows
    return order or select.distinct, WantedOrder(is_limited=is_limited, for_groups=bool(select.distinct))


class _LoopOrderer:
    def __init__(
        self, planner: AccessPlanner, flattener: Flattener, order: Sequence[OrderTerm], wanted_order: WantedOrder
    ) -> None:
        self._dependencies, self._merged, self._follows = planner.dependencies, flattener.merged, flattener.follows
        self._finds_terms = planner.uses_inverted_indexes
        self._order = [(find_column(term.value, self._merged), term.descends) for term in order]
        self._wanted_order = wanted_order
        self._owners: dict[Expr | Query, frozenset[object]] = {}

    def order(self, nest: Nest, pending: set[Source]) -> Loops:
        """Return the loops of a nest, and remove its tables from those that are `pending`."""
        members, untested, result = list(nest.members), list(nest.conditions), Loops()
        searchable = [*nest.conditions, *self._list_implied(nest.conditions)]
        result.filters = self._take_ready(untested, pending, is_last=not members)
        while members:
            ready = [one for one in members if len(members) > 1 and self._can_start(one, pending)] or members[:1]
            planned = [(*self._plan_member(member, searchable, untested, pending), member) for member in ready]
            _, search, member = max(planned, key=lambda choice: choice[0])
            members.remove(member)
            if search is None or not search.is_one_row:
                self._order = []  # only the first loop with several rows can provide it
            if isinstance(member, Nest):
                loop = Loop(None, optional=self.order(member, pending))
            else:
                pending.discard(member)
                loop, satisfied = Loop(member, search), set() if search is None else search.list_satisfied()
                if isinstance(member, DerivedSource):
                    loop.query = push_conditions(member, searchable, self._merged, self._dependencies)
                untested = [condition for condition in untested if condition not in satisfied]
            loop.filters = self._take_ready(untested, pending, is_last=not members)
            result.loops.append(loop)
        return result

    def _find_owners(self, node: Expr | Query) -> frozenset[object]:
        if (owners := self._owners.get(node)) is None:
            owners = self._owners[node] = frozenset(dict(self._dependencies.find_all((node,), self._merged)))
        return owners

    def _is_known(self, node: Expr | Query, pending: Collection[Source]) -> bool:
        owners = self._find_owners(node)
        return VOLATILE[0] not in owners and owners.isdisjoint(pending)

    def _take_ready(self, untested: list[Expr], pending: Collection[Source], *, is_last: bool) -> list[Expr]:
        if not untested:
            return []
        ready = dict.fromkeys([one for one in untested if is_last or self._is_known(one, pending)])
        untested[:] = [condition for condition in untested if condition not in ready]
        return list(ready)

    def _can_start(self, member: Source | Nest, pending: set[Source]) -> bool:
        needed: set[object] = set(self._follows.get(member, ()))
        own = list(member.list_sources()) if isinstance(member, Nest) else [member]
        for source in own:
            needed |= self._find_owners(source.query) if isinstance(source, DerivedSource) else set()
        return needed.isdisjoint(pending.difference(own))

    def _plan_member(
        self, member: Source | Nest, searchable: Sequence[Expr], untested: Sequence[Expr], pending: set[Source]
    ) -> tuple[tuple[float, ...], Search | None]:
        """Return a rank, which is higher for a member that should be read earlier, and the search of a table."""
        if isinstance(member, Nest):
            return (0,), None
        if not isinstance(member, TableSource):
            return (5 if isinstance(member, CurrentRow) else 2,), None
        finder = RestrictionFinder(
            member, self._merged, lambda node: self._is_known(node, pending), finds_terms=self._finds_terms
        )
        own = [one for one in untested if member in self._find_owners(one)]
        count = sum(self._find_owners(one).isdisjoint(pending - {member}) for one in own)
        columns = []
        for column, descends in self._order:
            if column is None or column[0] is not member:
                break
            columns.append((column[1], descends))
        wanted_order = WantedOrder(columns, self._wanted_order.is_limited, self._wanted_order.for_groups)
        conditions = [one for one in searchable if member in self._find_owners(one)]
        search = choose_search(member, *finder.list_alternatives(conditions), count, wanted_order)
        if len(pending) == 1:
            return (1,), search
        rank, is_narrow = rank_search(search, count, wanted_order), search.is_narrow
        # A table that no other table helps to search would be scanned again and again in an inner loop.
        is_always_scanned = not is_narrow and not self._can_search_last(member, conditions)
        return (
            4 if search.is_one_row else 3 if is_narrow else 1,
            *rank[4:6],
            is_always_scanned,
            count,
            rank[1],
        ), search

    def _can_search_last(self, table: TableSource, conditions: Sequence[Expr]) -> bool:
        finder = RestrictionFinder(
            table, self._merged, lambda node: self._is_known(node, (table,)), finds_terms=self._finds_terms
        )
        search = choose_search(table, *finder.list_alternatives(conditions), 0, WantedOrder())
        return search.is_narrow

    def _list_implied(self, conditions: Sequence[Expr]) -> list[Expr]:
        """Conclude `a = 1` from `a = b AND b = 1`. The conclusions are searched for, but never tested."""
        equalities = [one for one in conditions if isinstance(one, tree.Comparison) and one.operator == "="]
        if not 1 < len(equalities) <= _MAX_EQUALITIES:
            return []
        sides = [(one, pair) for one in equalities for pair in (one.operands, one.operands[::-1])]
        given = [
            (one, find_column(pair[0], self._merged), pair[1]) for one, pair in sides if not self._find_owners(pair[1])
        ]
        return [
            replace(link, operands=(other, value))
            for link, (other, shared) in sides
            for one, column, value in given
            if column is not None and one is not link and one.collation == link.collation
            and other.type.kind == shared.type.kind and find_column(shared, self._merged) == column
        ]  # fmt: skip
