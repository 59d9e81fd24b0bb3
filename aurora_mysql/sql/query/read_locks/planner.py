"""Plan the locks on what a statement reads."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.locks.gaps import Leading
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.query.compiled_expression import try_compile_expression
from aurora_mysql.sql.query.locking import reads_all_rows
from aurora_mysql.sql.query.read_locks.access import plan_access
from aurora_mysql.sql.query.read_locks.blocks import Block, BlockBuilder, Source, Subquery, is_mergeable
from aurora_mysql.sql.query.read_locks.index_choice import (
    IndexChoice,
    combine_conditions,
    find_ranges,
    ordered_search,
)
from aurora_mysql.sql.query.read_locks.names import Names, Output, aliases_in, column_of, is_volatile
from aurora_mysql.sql.query.read_locks.table_reads import MAX_LOOKUPS, LimitedScan, ReadLocks, TableRead
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.parentheses import unwrap
from aurora_mysql.sql.translate.lock_ranges import searched_ranges
from aurora_mysql.sql.translate.output import SelectSql
from aurora_mysql.sql.translate.select import translate_select
from aurora_mysql.sql.translate.target_rows import translate_rows_query


@dataclass(frozen=True, slots=True)
class LockRules:
    """The rules by which a statement locks.

    Attributes:
        mode: the lock mode for the tables in its own FROM clause; `modes` overrides it by lower-case alias.
        inner_mode: the lock mode for the tables in subqueries and derived tables.
        own_aliases: the lower-case aliases of the tables whose matching rows the statement locks itself.
        at_read_committed: rows are locked at that level too, without gaps.
        written: the tables that the statement writes to.
    """

    mode: LockMode | None
    inner_mode: LockMode | None
    modes: Mapping[str, LockMode] = field(default_factory=dict)
    own_aliases: frozenset[str] = frozenset()
    nowait: bool = False
    at_read_committed: bool = False
    written: Sequence[Table] = ()


@dataclass(frozen=True, slots=True)
class _Step:
    """A source that has been locked, as the queries for later sources join it."""

    alias: str
    node: exp.Expression
    is_optional: bool
    conditions: list[exp.Expression]


@dataclass(frozen=True, slots=True)
class _Limit:
    """A block needs its first rows only: as many as `counts` add up to, in the `order` of these columns."""

    counts: list[int | tuple[int]]
    order: list[exp.Column] = field(default_factory=list)
    descending: bool = False
    any_order: bool = False
    skips_null: bool = False


def has_single_search(select: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return whether the statement reads one base table to the end of one range, which its own plan then locks."""
    source = select.args.get("from_")
    if not isinstance(select, exp.Select) or any(node is not select for node in select.find_all(exp.Query, exp.Join)):
        return False
    if source is None or not isinstance(source.this, exp.Table):
        return False
    table = plan_ctx.catalog_of(source.this).tables.get((source.this.db or plan_ctx.database, source.this.name))
    if table is None:
        return False
    searched = searched_ranges(select.args.get("where"), table, source.this.alias_or_name)
    if select.args.get("limit") is not None or _lone_min_max(select) is not None:
        return searched is not None and searched.is_unique
    return searched is not None


def plan_read_locks(query: exp.Expression, rules: LockRules, plan_ctx: PlanContext) -> ReadLocks | None:
    """Plan the locks of `query`, which has been translated without an error. Return None if it locks nothing."""
    planner = _Planner(rules, plan_ctx)
    planner.plan(Subquery(query, Names(planner.plan_ctx)), [], is_top=True)
    if not planner.reads:
        return None
    scans = len(planner.plan_ctx.params) - len(plan_ctx.params)
    return ReadLocks(plan_ctx.services, planner.reads, len(plan_ctx.params), scans, planner.repeats)


class _Planner:
    """See :class:`aurora_mysql.sql.query.read_locks.blocks.QueryPlanner`."""

    def __init__(self, rules: LockRules, plan_ctx: PlanContext) -> None:
        self._rules, self.inner_mode = rules, rules.inner_mode
        self._params: list[Value] = list(plan_ctx.params)
        # The statement has recorded the privileges that it needs, and these queries show nothing to the client.
        self.plan_ctx = replace(
            plan_ctx,
            sql_text="",
            params=self._params,
            needs=RequiredPrivileges(),
            inlined_params=None,
            headings={},
            stores_values=True,
        )
        self._numbers = count(1)
        #: The sources around the block that is being flattened.
        self._outer: list[_Step] = []
        self.reads: list[TableRead] = []
        self.repeats = False

    def next_number(self) -> int:
        return next(self._numbers)

    def repeat_until_stable(self) -> None:
        self.repeats = True

    def plan_inner(self, query: exp.Expression, names: Names) -> list[str]:
        return self.plan(Subquery(query, names), self._outer)

    def is_self_contained(self, node: exp.Expression) -> bool:
        return (
            not is_volatile(node, self.plan_ctx)
            and self._try_translate([exp.true()], node.copy(), [], None) is not None
        )

    # --- queries and blocks ----------------------------------------------------------------------------------

    def plan(self, subquery: Subquery, outer: list[_Step], *, is_top: bool = False) -> list[str]:
        """Plan the reads of a query that runs for the rows of `outer`, and return the names of its columns."""
        query = unwrap(subquery.query)
        if (materialized := query.meta.get("filled")) is not None:
            return [output.name for output in materialized.outputs]  # it took its locks when it was materialized
        if isinstance(query, exp.Select):
            return self._plan_select(query, subquery, outer, is_top=is_top)
        names = subquery.names.with_ctes(query)
        if isinstance(query, exp.SetOperation):
            branches, left = [], [query]
            while left:
                node = left.pop()
                if isinstance(node, exp.SetOperation) and (node is query or not node.args.get("with_")):
                    left += (node.expression, node.this)
                else:
                    branches.append(self.plan(Subquery(node, names), outer, is_top=is_top))
            return branches[0]
        if isinstance(query, exp.Subquery | exp.Paren):
            return self.plan(Subquery(query.this, names), outer, is_top=is_top)
        if isinstance(query, exp.Table):
            select = exp.Select(expressions=[exp.Star()], from_=exp.From(this=query.copy()))
            return self.plan(Subquery(select, names), outer, is_top=is_top)
        cells = [row.copy() for row in query.expressions if row.find(exp.Query)]
        self.plan(Subquery(exp.Select(expressions=cells), names), outer)
        return [f"column_{number}" for number in range(len(query.expressions[0].expressions))]

    def _plan_select(self, select: exp.Select, subquery: Subquery, outer: list[_Step], *, is_top: bool) -> list[str]:
        builder, saved_outer, self._outer = BlockBuilder(self), self._outer, outer
        names, outputs = builder.build(select, subquery.names, self._rules.mode if is_top else self.inner_mode)
        block, self._outer = builder.block, saved_outer
        own = [s for s in block.sources if is_top and s.written_alias.lower() in self._rules.own_aliases]
        for source in block.sources if is_top else ():
            source.mode = self._rules.modes.get(source.written_alias.lower(), source.mode)
        if subquery.compared is not None and is_mergeable(select):
            _push_comparison(block, subquery.compared, outputs)
        limit = _limit_of(select, names, outputs, is_exists=subquery.is_exists, any_order=bool(own))
        steps, (first, joins) = list(outer), _from(outer)
        around = exp.Select(from_=first and exp.From(this=first), joins=joins)
        order = None if limit is None else [exp.Ordered(this=one.copy(), desc=limit.descending) for one in limit.order]
        for source, planned in plan_access(block, around, [step.alias for step in outer], order, self.plan_ctx):
            known = {step.alias for step in steps}
            if source.node is None:
                limit = None
                continue
            usable = [c for c in block.conditions if c.restricts(source) and c.aliases <= {source.alias, *known}]
            joining = [condition.node for condition in usable]
            node = source.node
            if source.table is not None and source.mode is not None:
                choice = find_ranges(source, block, known, planned)
                read = TableRead(source.table, source.mode, self._rules.nowait)
                read.precedes_write = source.mode == "S" and source.table in self._rules.written
                if limit is not None and not choice.is_correlated:
                    matches = self._match_condition(select, subquery.names, block, source, limit)
                    node = self._plan_scan(read, source, choice, limit, matches) or node
                self._plan_ranges(read, source, choice, steps)
                if self._rules.at_read_committed and source not in own:
                    read.matching = self._keys(source, combine_conditions(exp.And, joining), steps)
                self.reads.append(read)
            steps.append(_Step(source.alias, node, bool(source.outer_joins), joining))
            if source.table is not None:
                limit = None  # only the scan of the outermost table ends early
        for inner in block.subqueries if self.inner_mode is not None else ():
            self.plan(inner, steps)
        return [name for name, _ in outputs]

    # --- one table -------------------------------------------------------------------------------------------

    def _plan_ranges(self, read: TableRead, source: Source, choice: IndexChoice, steps: list[_Step]) -> None:
        assert isinstance(source.node, exp.Table)
        condition, computed = choice.condition(), choice.computed
        if computed:
            for position, bound in enumerate(computed):
                bound.position = position
            values = [choice.values[bound].copy() for bound in computed]
            source_node, joins = _from(steps if choice.is_correlated else [])
            read.values = self._try_translate(values, source_node, joins, MAX_LOOKUPS + 1)
            if read.values is None:
                read.scan = None
                return
        read.searches = choice.searches
        if condition is not None and not all(search.is_key_lookup for search in choice.searches):
            read.keys = self._keys(source, condition, steps)
        if not choice.is_correlated and read.scan is not None:
            rows = self._rows(source, [column.name for column in read.table.columns], condition)
            read.program = None if rows is None else rows.program

    def _keys(self, source: Source, condition: exp.Expression | None, steps: list[_Step]) -> SelectSql | None:
        """Translate the query for the keys of the rows of `source` that meet `condition` for some row of `steps`."""
        assert source.table is not None
        if condition is not None and aliases_in(condition) - {source.alias}:
            first, joins = _from(steps)
            where = exp.Where(this=condition.copy())
            rows = exp.Select(expressions=[exp.true()], from_=exp.From(this=first), joins=joins, where=where)
            condition = exp.Exists(this=rows)
        return self._rows(source, source.table.key_columns, condition)

    def _plan_scan(
        self, read: TableRead, source: Source, choice: IndexChoice, limit: _Limit, matches: exp.Expression | None
    ) -> exp.Expression | None:
        """Let `read` end at the limit if an index gives the order. Return a FROM item for the rows that it scans."""
        assert source.node is not None
        if matches is None or len(choice.searches) > 1 or any(column.table != source.alias for column in limit.order):
            return None
        order = [column.name.lower() for column in limit.order]
        ordered_index = ordered_search(read.table, choice, order, any_order=limit.any_order)
        if ordered_index is None or ordered_index[0].is_unique:
            return None
        search, columns = ordered_index
        condition = combine_conditions(exp.And, search.conditions)
        terms = [exp.Ordered(this=column_of(source.alias, name), desc=limit.descending) for name in columns]
        length = exp.Literal.number(0)
        slot = length.meta["param"] = len(self._params)
        self._params.append(0)
        ordered, limit_node = exp.Order(expressions=terms), exp.Limit(expression=length)
        query = self._rows(
            source, columns, condition, ordered, limit_node, [exp.Is(this=matches, expression=exp.true())]
        )
        if query is None:
            return None
        choice.searches = [search] if search.columns else []
        test = None
        if matches.find(exp.Query):
            self.repeats = True
        else:
            bare = exp.Is(this=matches.copy(), expression=exp.true())
            for column in bare.find_all(exp.Column):
                column.set("table", None)
            if (compiled := try_compile_expression(bare, read.table, self.plan_ctx)) and not compiled.may_wait:
                self.plan_ctx.pinned_params |= compiled.pinned
                self.plan_ctx.sized_params |= compiled.sized
                test = compiled.compute
        leading = Leading(read.table, columns)
        read.scan = LimitedScan(columns, limit.descending, limit.counts, slot, query, test, leading)
        where = None if condition is None else exp.Where(this=condition.copy())
        rows = exp.Select(
            expressions=[exp.Star()],
            from_=exp.From(this=source.node.copy()),
            where=where,
            order=ordered,
            limit=limit_node,
        )
        return rows.subquery(exp.to_identifier(source.alias, quoted=True), copy=False)

    def _match_condition(
        self, select: exp.Select, outer: Names, block: Block, source: Source, limit: _Limit
    ) -> exp.Expression | None:
        """Return the condition under which a row of `source` counts towards the limit; None if it isn't known."""
        assert source.table is not None
        is_alone = len(block.sources) == 1 and all(c.aliases <= {source.alias} for c in block.conditions)
        if is_alone and block.is_complete:
            present = [exp.Not(this=exp.Is(this=c.copy(), expression=exp.Null())) for c in limit.order]
            conditions = [*(c.node for c in block.conditions), *(present if limit.skips_null else [])]
            return combine_conditions(exp.And, conditions) or exp.true()
        # Without an ORDER BY, a join gives any rows; only a statement that locks them itself may stop early.
        has_order = limit.order or limit.any_order or not select.args.get("joins")
        if not source.written_alias or not has_order or limit.skips_null:
            return None
        same = [
            exp.EQ(this=column_of(source.written_alias, name), expression=column_of(source.alias, name))
            for name in source.table.key_columns
        ]
        where = select.args.get("where")
        rows = exp.Select(
            expressions=[exp.true()],
            from_=select.args["from_"].copy(),
            joins=[join.copy() for join in select.args.get("joins") or []],
            where=exp.Where(this=combine_conditions(exp.And, same if where is None else [*same, where.this])),
        )
        standalone = outer.with_ctes(select).standalone(rows)
        return None if is_volatile(standalone, self.plan_ctx) else exp.Exists(this=standalone)

    # --- translation -----------------------------------------------------------------------------------------

    def _rows(
        self,
        source: Source,
        columns: Sequence[str],
        condition: exp.Expression | None,
        order: exp.Order | None = None,
        limit: exp.Limit | None = None,
        extras: Sequence[exp.Expression] = (),
    ) -> SelectSql | None:
        """Translate a query for the stored values of `columns`. Return None as :meth:`_try_translate` does."""
        assert source.node is not None
        try:
            query = translate_rows_query(
                source.node.copy(), condition, order, limit, extras, self.plan_ctx, only=columns
            )
        except MySQLError:
            return None
        return None if query.stored_calls or query.calls or query.sleep_s else query

    def _try_translate(
        self, items: list[exp.Expression], source: exp.Expression | None, joins: list[exp.Join], limit: int | None
    ) -> SelectSql | None:
        """Translate a query for the distinct values of `items`.

        Return None if it has side effects or can't run outside its statement. The caller then locks more.
        """
        select = exp.Select(
            expressions=[exp.alias_(item, f"v{number}", copy=False) for number, item in enumerate(items)],
            distinct=None if source is None else exp.Distinct(),
            from_=None if source is None else exp.From(this=source),
            joins=joins,
            limit=None if limit is None else exp.Limit(expression=exp.Literal.number(limit)),
        )
        try:
            query = translate_select(self.plan_ctx.track_temporary(select), self.plan_ctx, for_rows=True)
        except MySQLError:
            return None
        return None if query.stored_calls or query.calls or query.sleep_s else query


def _from(steps: Sequence[_Step]) -> tuple[exp.Expression | None, list[exp.Join]]:
    """Return a FROM clause that joins `steps`. It starts with one row, so that every step can have an ON clause."""
    if not steps:
        return None, []
    one_row = exp.Select(expressions=[exp.alias_(exp.true(), "#one", quoted=True)])
    joins = [
        exp.Join(
            this=step.node.copy(),
            side="LEFT" if step.is_optional else None,
            on=combine_conditions(exp.And, step.conditions) or exp.true(),
        )
        for step in steps
    ]
    return one_row.subquery(exp.to_identifier("#start", quoted=True), copy=False), joins


def _push_comparison(block: Block, compared: list[exp.Expression | None], outputs: list[Output]) -> None:
    """Search an IN subquery for the compared values. A column that may be NULL has to be read whole."""
    tables = {source.alias: source.table for source in block.sources if not source.outer_joins}
    for value, (_, output) in zip(compared, outputs, strict=False):
        if value is not None and isinstance(output, exp.Column) and (table := tables.get(output.table)) is not None:
            column = table.column(output.name)
            if column is not None and not column.nullable:
                block.require(exp.EQ(this=output.copy(), expression=value.copy()))


def _lone_min_max(select: exp.Select) -> exp.Expression | None:
    """Return the call of MIN or MAX if that is all that `select` aggregates."""
    if any(select.args.get(part) for part in ("group", "having")):
        return None
    calls = [call for item in select.expressions for call in item.find_all(exp.Anonymous, exp.Window)]
    extremes = [call for call in calls if isinstance(call, exp.Anonymous) and call_name(call) in ("min", "max")]
    if len(extremes) != 1 or len(extremes[0].expressions) != 1 or extremes[0].parent_select is not select:
        return None
    rest = exp.Select(expressions=[item.copy() for item in select.expressions])
    next(call for call in rest.find_all(exp.Anonymous) if call == extremes[0]).replace(exp.Null())
    return None if reads_all_rows(rest) or any(isinstance(call, exp.Window) for call in calls) else extremes[0]


def _limit_of(
    select: exp.Select, names: Names, outputs: list[Output], *, is_exists: bool, any_order: bool
) -> _Limit | None:
    """Return the limit of `select`, or None if it needs all rows or sorts them by something other than columns."""
    if (extreme := _lone_min_max(select)) is not None:
        column = names.resolve(extreme.expressions[0])
        is_max = call_name(extreme) == "max"
        return _Limit([(1,)], [column], is_max, skips_null=True) if isinstance(column, exp.Column) else None
    modifiers = {str(modifier).upper() for modifier in select.args.get("operation_modifiers") or []}
    if reads_all_rows(select) or "SQL_CALC_FOUND_ROWS" in modifiers:
        return None
    if select.args.get("limit") is None:
        return _Limit([(1,)], any_order=True) if is_exists else None
    literals = [select.args[part].expression for part in ("limit", "offset") if select.args.get(part)]
    counts: list[int | tuple[int]] = [n.meta["param"] if "param" in n.meta else (int(n.this),) for n in literals]
    terms = select.args["order"].expressions if select.args.get("order") else []
    by_name = {name.lower(): value for name, value in reversed(outputs)}
    order: list[exp.Column] = []
    for term in terms:
        node = term.this
        is_item = isinstance(node, exp.Column) and not node.table and node.name.lower() in by_name
        value = by_name[node.name.lower()] if is_item else names.resolve(node)
        if not isinstance(value, exp.Column) or bool(term.args.get("desc")) != bool(terms[0].args.get("desc")):
            return None
        order.append(value)
    return _Limit(counts, order, bool(terms and terms[0].args.get("desc")), any_order or is_exists)
