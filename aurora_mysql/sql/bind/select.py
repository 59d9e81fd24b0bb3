"""Binds SELECT and VALUES, writes their DuckDB SQL, and has their row program and locks compiled.

For example, ``SELECT a FROM t`` becomes ``SELECT r1."a" AS c1 FROM t7 AS r1 ORDER BY <primary key>``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.clauses import row_order, select_order, shown_items, stateful_select
from aurora_mysql.sql.bind.clauses.cte import with_clause
from aurora_mysql.sql.bind.clauses.derived_order import export_order
from aurora_mysql.sql.bind.clauses.from_clause import FromClause
from aurora_mysql.sql.bind.clauses.functional_dependencies import Dependences
from aurora_mysql.sql.bind.clauses.grouping import (
    GROUPING_CHECKED,
    Item,
    accept_dependent_columns,
    check_grouping,
    group_by,
    only_full_group_by,
)
from aurora_mysql.sql.bind.clauses.order import (
    MAX_SORTED_COLUMNS,
    add_hidden_key,
    order_terms,
    try_sort_before_projection,
)
from aurora_mysql.sql.bind.clauses.row_order import Order
from aurora_mysql.sql.bind.clauses.set_operations import SetOperations, bind_union_all
from aurora_mysql.sql.bind.clauses.stateful_select import TranslatedBlock
from aurora_mysql.sql.bind.clauses.window_rewrite import WindowRewrite, try_window_rewrite
from aurora_mysql.sql.bind.column_names import ColumnNames, named_part
from aurora_mysql.sql.bind.in_lists import has_list
from aurora_mysql.sql.bind.operations.conversions import make_group_term
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.output import (
    OptionalSort,
    OutputColumn,
    Query,
    SelectSql,
    bind_item,
    cast_columns,
    mark_merged,
    select_item,
    unify_columns,
)
from aurora_mysql.sql.bind.stateful import Condition, StatefulStatement
from aurora_mysql.sql.bind.subqueries import COMPARED, EXACT, NAMELESS
from aurora_mysql.sql.bind.system_table_filters import push_down_names
from aurora_mysql.sql.bind.translator import Translator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Groups, Select
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import STARRED
from aurora_mysql.sql.functions import column_coercion
from aurora_mysql.sql.functions.aggregates import call_name, contains_aggregate, contains_window, is_aggregate
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.builder import Builder, SessionCall, SystemTableUse
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, is_ci, needs_group_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import split_term
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam, limit_value
from aurora_mysql.sql.lower.duckdb.scope import (
    Grouping,
    RelationColumn,
    ResolvedNames,
    Scope,
    record_column_read,
)
from aurora_mysql.sql.lower.rows.locks import LockPlan
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_query
from aurora_mysql.sql.parse.column_names import MAX_COLUMN_NAME_LENGTH
from aurora_mysql.sql.parse.parentheses import conjuncts, row_items, unwrap
from aurora_mysql.sql.plan.dependencies import VOLATILE
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.plan.locks import LockRules
from aurora_mysql.sql.type_rules import types

#: A key in the meta of a query with SQL_CALC_FOUND_ROWS: its LIMIT and OFFSET clauses, which DuckDB must not apply.
COUNTED_LIMITS = "counted_limits"
#: Without a limit, a chain of CTEs that each read the previous one twice would take exponential time.
_MAX_CTE_COPIES = 8
_ORDERED_AGGREGATES = ("group_concat", "json_arrayagg", "json_objectagg")
_BARE_LITERAL = re.compile(r"\(*(?:[A-Za-z]+|-?[0-9.][-+\w.]*|'(?:[^']|'')*+')\)*")


class SelectTranslator:
    """Translates the queries of one statement. `views` are those being expanded, innermost last."""

    def __init__(
        self, builder: Builder, column_names: ColumnNames, given: Mapping[int, TypedSql] | None = None
    ) -> None:
        self.builder = builder
        self.translator = Translator(builder, self, given)
        builder.plan_ctx.track_temporary(self)
        self.column_names = column_names
        self.database = builder.plan_ctx.database
        self.views: list[View] = []
        #: The outermost query, whose rows the statement returns.
        self.top: exp.Expression | None = None
        #: The id() of the other queries whose order reaches the statement's result.
        self.ordered: set[int] = set()
        self.planner = AccessPlanner()
        self.optional_sort: OptionalSort | None = None
        #: How many aggregations consume all rows of the query that is being translated.
        self._consumers = 0
        self._cte_copies_left = _MAX_CTE_COPIES
        #: The innermost view, derived table or CTE that is being translated.
        self._derived: exp.Expression | None = None

    def fork(self, builder: Builder, given: Mapping[int, TypedSql]) -> Translator:
        """Return a translator for a separate query, which has the `given` translations of some nodes."""
        return SelectTranslator(builder, self.column_names, given).translator

    def break_cycles(self) -> None:
        del self.translator.site, self.translator

    # --- queries ---------------------------------------------------------------------------------------------

    def query(self, node: exp.Expression, parent: Scope | None) -> Query:
        """Translate a query. `parent` is the scope of the enclosing query, if any."""
        site, self.translator.site = self.translator.site, None
        try:
            query = self._query(unwrap(node), parent)
        finally:
            self.translator.site = site
        state = self.translator.state
        if site is not None and state is not None and site.scope is state.scope:
            query.bound = state.supply(node, query.columns)
        if site is not None:
            site.queries.append((query.bound, [TypedSql("", c.type, collated=c.collated) for c in query.columns]))
        return query

    def keeps_order(self, node: exp.Expression) -> bool:
        """Return True if the order of a query's rows can matter, other than to a query that reads it in FROM."""
        return node is self.top or id(node) in self.ordered or node.args.get("limit") is not None

    def exports_order(self, node: exp.Expression) -> bool:
        """Return True for the query of a derived table whose order may show in the query that reads it."""
        return node is self._derived and not self._consumers

    def _query(self, node: exp.Expression, parent: Scope | None) -> Query:
        if isinstance(node, exp.Subquery | exp.Paren) and (self.keeps_order(node) or node.args.get("order")):
            self.ordered.add(id(unwrap(node.this)))
        if (materialized := node.meta.get("filled")) is not None:
            name = self.builder.alias("virtual")
            self.builder.relations.append(SystemTableUse(name, materialized))
            # DISTINCT and set operations rely on the DuckDB collations of their columns, which Arrow doesn't carry.
            columns = [
                replace(c, collated=c.type.kind == "string" and is_ci(c.type.collation)) for c in materialized.outputs
            ]
            return Query(
                cast_columns(Query(f"SELECT * FROM {name}", materialized.outputs), columns, self.builder.alias("u")),
                columns,
            )
        with_ = node.args.get("with_")
        prefix = ""
        if with_ is not None:
            self.builder.recursive = self.builder.recursive or bool(with_.args.get("recursive"))
            parent, definitions = with_clause(self, with_, parent)
            prefix = f"WITH {'RECURSIVE ' if with_.args.get('recursive') else ''}{', '.join(definitions)} "
        if isinstance(node, exp.Select):
            query = self.select(node, parent)
        elif isinstance(node, exp.SetOperation):
            query = SetOperations(self).translate(node, parent)
        elif isinstance(node, exp.Values):
            query = self.values(node, parent)
        elif isinstance(node, exp.Subquery) and isinstance(unwrap(node.this), exp.Query):
            query = self.apply_order_and_limit(self.query(node.this, parent), node, parent)
        elif isinstance(node, exp.Subquery | exp.Paren):
            query = self.query(node.this, parent)
        elif isinstance(node, exp.Table):
            query = self.select(exp.Select(expressions=[exp.Star()], from_=exp.From(this=node)), parent)
        else:
            raise unsupported(type(node).__name__)
        if prefix:
            query.sql, query.row = prefix + query.sql, None
        return query

    def derived_query(self, node: exp.Expression, parent: Scope | None) -> Query:
        """Translate the query of a view, derived table or CTE. Its text may select hidden sort keys as well."""
        mark_merged(node)
        return self.ordered_query(node, parent)

    def try_bind_again(self, node: exp.Expression, parent: Scope) -> tree.Query | None:
        """Return a second bound tree of a CTE, unless it has effects or the statement has used up its copies."""
        builder, warnings = self.builder, self.builder.plan_ctx.ctx.warnings
        has_effects = builder.calls or builder.stored_calls or builder.sleeps or self.translator.has_assignment
        if has_effects or builder.relations or builder.found_names is not None or not self._cte_copies_left:
            return None
        self._cte_copies_left -= 1
        warning_count, bound = len(warnings), self.derived_query(node, parent).bound
        del warnings[warning_count:]
        return None if VOLATILE in self.planner.dependencies.find(bound) else bound

    def ordered_query(self, node: exp.Expression, parent: Scope | None) -> Query:
        """Translate a query that also selects the keys of its order."""
        outer, self._derived = self._derived, unwrap(node)
        try:
            return self.query(node, parent)
        finally:
            self._derived = outer

    def select(self, node: exp.Select, parent: Scope | None) -> Query:
        for part in ("laterals", "cluster", "distribute", "sort", "connect", "prewhere", "qualify", "sample", "match"):
            if node.args.get(part):
                raise unsupported(part.upper())
        if not node.expressions:
            raise mysql_error(1064, "FROM", 1)
        scope = Scope(parent=parent, database=self.database)
        translator = self.translator
        state = translator.state if node is self.top else None
        source = node.args.get("from_")
        joins = [j for j in node.args.get("joins") or [] if not isinstance(j.this.this, exp.Parameter)]
        aggregating = node.args.get("group") is not None or any(contains_aggregate(n) for n in node.expressions)
        ignores_order = aggregating and not any(map(_has_ordered_aggregate, node.expressions))
        self._consumers += ignores_order
        from_sql = FromClause(self, scope).translate(None if source is None else source.this, joins)
        self._consumers -= ignores_order
        if state is not None:
            state.scope = scope
        for window in node.args.get("windows") or []:
            scope.windows[window.name.lower()] = window
        conditions, bound_where = [], list[tree.Expr]()
        where = node.args.get("where")
        rewrite = (
            try_window_rewrite(node, scope, self.builder.plan_ctx)
            if self.builder.optimistic and self.builder.found_names is None
            else None
        )
        if where is not None:
            scope.clause = "where clause"
            condition, bound_condition = translator.bind_condition(where.this, scope)
            bound_where.append(bound_condition)
            if rewrite is not None:
                from_sql = self._apply_window_rewrite(rewrite, scope, from_sql)
            else:
                conditions.append(condition)
                push_down_names(where.this, scope, self.builder)
        if parent is not None and NAMELESS in node.meta and _calls_random(node) and (row := parent.list_row_identity()):
            # DuckDB runs a subquery once, unless it refers to the outer row.
            conditions.append(f"hash({', '.join(row)}) IS NOT NULL")
        entries = scope.entries = self._entries(node, scope)
        if self.builder.found_names is not None:
            self.builder.found_names.entries[id(node)] = entries
            self.builder.found_names.scopes[id(node)] = scope
        having, order = node.args.get("having"), node.args.get("order")
        groups: list[str] = []
        rollup = False
        tail_nodes = [n for n in (having, order) if n is not None]
        if node.args.get("group") is not None:
            items: list[Item] = [(e, n) for e, n, _ in entries if e is not None]
            scope.group, groups, rollup = group_by(translator, node, scope, items)
        elif any(self._has_own_aggregate(n, scope) for n in [*node.expressions, *tail_nodes]):
            scope.group = Grouping([], implicit=True, strict=only_full_group_by(self.builder.plan_ctx))
        dependences = self.builder.plan_ctx.track_temporary(Dependences(node, scope, entries))
        if scope.group is not None:
            scope.group.strict = scope.group.strict and not node.meta.get(GROUPING_CHECKED)
            accept_dependent_columns(scope.group, dependences)
            self.builder.has_null_rows |= scope.group.implicit or scope.group.rollup
        keys = () if scope.group is None else tuple(make_group_term(get_bound(e)) for e in scope.group.values)
        reads = Select(block=scope.block, sources=scope.sources, where=tuple(bound_where))
        # Only aggregates and windows ask for this order, and the plan of their queries depends on no later clause.
        grouped = replace(reads, groups=None if scope.group is None else Groups(keys, ()))
        scope.list_read_order = partial(row_order.list_read_terms, translator, scope.relations, grouped)
        scope.aggregates_allowed = True
        item_sqls, columns, expressions = self._items(node, entries, scope)
        having_sql, tests, where_sqls = "", list[Condition](), list(conditions)
        if having is not None:
            scope.clause, scope.alias_first = "having clause", True
            terms_of_having = [having.this] if state is None else conjuncts(having.this)
            tests = [Condition(*translator.bind_condition(term, scope)) for term in terms_of_having]
            having_sql, scope.alias_first = tests[0].sql, False
            if scope.group is None:
                conditions.append(having_sql)
                having_sql = ""
        level = next((r.level_sql for r in scope.relations if r.level_sql), "")
        if level:
            limit = self.builder.plan_ctx.settings.cte_max_recursion_depth
            failed = f"CASE WHEN {level} >= {limit} THEN error('AURORA:3636:{limit + 1}') ELSE 0 END"
            item_sqls.append(f"CAST({level} + 1 + CAST({failed} AS BIGINT) AS BIGINT) AS lvl")
        distinct = node.args.get("distinct") is not None
        padded = distinct and any(needs_group_key(e) for e, _ in expressions)
        keyword = "DISTINCT " if distinct else ""
        if padded:
            keyword = _distinct_on(expressions)
        if scope.local_row:
            from_sql += f"{', ' if from_sql else ''}(SELECT TRUE AS present) AS {scope.local_row}"
        rest = f" FROM {from_sql}" if from_sql else ""
        if conditions:
            rest += f" WHERE {' AND '.join(conditions)}"
        group_sql = (
            f" GROUP BY {'ROLLUP (' if rollup else ''}{', '.join(groups)}{')' if rollup else ''}" if groups else ""
        )
        if groups:
            rest += group_sql
        elif scope.group is not None and not any(_has_aggregate(t) for t in item_sqls):
            rest += " GROUP BY ()"
        if rollup:  # an empty input has no total row
            having_sql = f"({having_sql or 'TRUE'}) AND count(*) > 0"
        if having_sql:
            rest += f" HAVING {having_sql}"
        sql = f"SELECT {keyword}{', '.join(item_sqls)}{rest}"
        query = Query(sql, columns, bool(level), materialized=not node.meta.get("merged"))
        query.determined_outputs = dependences.determined_outputs
        has_clauses = parent or rest or distinct or level or scope.group or node.args.get("limit") or scope.window_order
        if not has_clauses and not any(has_list(translator, item) for item in node.expressions):
            query.row = [text.removesuffix(f" AS c{number}") for number, text in enumerate(item_sqls, 1)]
        hidden: list[str] = []
        explicit = select_order.translate_order(self, node, scope, expressions, groups, hidden if distinct else None)
        bound_items = tuple(bind_item(e, column) for (e, _), column in zip(expressions, columns, strict=True))
        limits = node.meta.get(COUNTED_LIMITS, node.args)
        bound = replace(
            reads,
            groups=None if scope.group is None else Groups(keys, tuple(scope.aggregates), rollup),
            having=tuple(test.bound for test in tests),
            windows=tuple(scope.window_calls),
            items=bound_items,
            distinct=tuple(map(make_group_term, bound_items)) if distinct else (),
            order=explicit.bound,
            offset=self.bind_count(limits.get("offset")),
            limit=self.bind_count(limits.get("limit")),
            counts_all_rows=COUNTED_LIMITS in node.meta,
        )
        query.bound, ties = select_order.break_ties(self, node, scope, bound, is_derived=node is self._derived)
        if state is not None:
            texts = [text.removesuffix(f" AS c{number}") for number, text in enumerate(item_sqls, 1)]
            selected = list(zip(texts, columns, strict=True))
            clauses = from_sql, where_sqls, group_sql, tests, explicit, ties, self.limit(node)
            return stateful_select.divide(self, state, TranslatedBlock(scope, query.bound, selected, *clauses))
        terms, sort_keys = list(explicit.terms), ""
        if distinct and ties:
            terms += [add_hidden_key(key, hidden) + direction for key, direction in map(split_term, ties)]
        elif self.keeps_order(node) or (terms and node is self._derived):
            terms = list(dict.fromkeys([*terms, *ties]))
        values = [e for e, _ in expressions]
        is_returned = node is self.top and shown_items.is_returned(node)
        is_merged = node is self._derived and not query.materialized and source is not None and not level
        if (is_returned or is_merged) and (texts_shown := shown_items.find_shown_texts(values, bound, self.planner)):
            terms = shown_items.select_texts(query, texts_shown, item_sqls, terms, are_hidden=is_merged)
            sql = query.sql = f"SELECT {', '.join(item_sqls)}{rest}"
        if node is self._derived:
            sort_keys, query.order = export_order(terms or ties)
        if hidden:
            # Deduplicate on the selected items, and sort each result row by the hidden keys of one source row.
            keyword = _distinct_on(expressions)
            visible = ", ".join(f"distinct_rows.c{i}" for i in range(1, len(columns) + 1))
            rows = f"SELECT {keyword}{', '.join([*item_sqls, *hidden])}{rest}"
            if ties:
                first = terms if scope.group or scope.window_calls else terms[len(explicit.terms) :]
                inner = [term.removeprefix("distinct_rows.") for term in first if term.startswith("distinct_rows.o")]
                rows += f" ORDER BY {', '.join(inner)}"
            query.sql = f"SELECT {visible}{sort_keys} FROM ({rows}) AS distinct_rows"
            terms.append(visible)
        elif terms and distinct and (padded or not all(t.split(" ")[0].isdigit() for t in terms)):
            query.sql = f"SELECT *{sort_keys} FROM ({sql}) AS distinct_rows"
        elif sort_keys:
            query.sql = f"SELECT {keyword}{', '.join(item_sqls)}{sort_keys}{rest}"
        elif (
            terms
            and len(item_sqls) > MAX_SORTED_COLUMNS
            and node is self.top
            and not (joins or distinct or scope.group)
        ):
            early = try_sort_before_projection(item_sqls, values, rest, terms, scope.relations)
            if early is not None:
                query.sql, terms = early, []
        if terms and query.sql == sql and (page := select_order.try_qualify_page(self, node, scope, item_sqls, terms)):
            query.sql += f"{page} ORDER BY {', '.join(terms)}"
            return query
        if terms:
            query.sql += (clause := f" ORDER BY {', '.join(terms)}")
            if node is self.top and not (explicit.terms or distinct or scope.group or limits.get("limit")):
                self.optional_sort = row_order.find_optional_sort(self.planner.plan(bound), clause)
        query.sql += self.limit(node)
        return query

    def bind_count(self, clause: exp.Expression | None) -> tree.Expr | None:
        """Return the bound number of a LIMIT or OFFSET clause. `row_count` reports an invalid one."""
        value = None if clause is None else clause.args.get("expression")
        if not isinstance(value, exp.Literal) or not str(value.this).isdecimal():
            return None
        index = value.meta.get("param")
        return (
            tree.Constant(types.INT, value=limit_value(value.this))
            if index is None
            else tree.Parameter(types.INT, index=index)
        )

    def _has_own_aggregate(self, node: exp.Expression, scope: Scope) -> bool:
        """Return True if `node` has an aggregate of this query, as opposed to one over an enclosing query's columns."""
        if not contains_aggregate(node):
            return False
        if scope.parent is None or contains_window(node):
            return True
        parts: Iterator[Any] = node.walk(prune=lambda part: isinstance(part, exp.Query))
        owners = (self.translator.owner_of(part, scope) for part in parts if is_aggregate(part))
        return any(owner is scope or not owner.aggregates_allowed or owner.aggregate_depth for owner in owners)

    def _apply_window_rewrite(self, rewrite: WindowRewrite, scope: Scope, from_sql: str) -> str:
        """Return a FROM clause that applies `rewrite` with QUALIFY, and repoint the columns in `scope` to it."""
        translator = self.translator
        scope.clause = "where clause"
        conditions = [translator.condition(condition, scope) for condition in rewrite.rest]
        other = translator.expr(rewrite.comparison.expression if rewrite.at_left else rewrite.comparison.this, scope)
        scope.clause, saved_order = "field list", scope.window_order
        text, column = select_item("", translator.expr(rewrite.aggregate, scope), merged=True)
        scope.window_order = saved_order
        sides = [TypedSql(text, column.type, collated=column.collated), other]
        comparison = operators.compare(
            self.builder,
            operators.COMPARISONS[type(rewrite.comparison)],
            *(sides if rewrite.at_left else reversed(sides)),
        )
        alias = self.builder.alias("w")
        item_sqls: list[str] = []
        for relation in scope.relations:
            relation.order = ()
            for source_column in relation.columns:
                item_sqls.append(f"{source_column.sql} AS c{len(item_sqls) + 1}")
                source_column.sql, source_column.text_position = f"{alias}.c{len(item_sqls)}", None
                if source_column.key_sql:
                    item_sqls.append(f"{source_column.key_sql} AS c{len(item_sqls) + 1}")
                    source_column.key_sql = f"{alias}.c{len(item_sqls)}"
        rows = f"FROM {from_sql} WHERE {' AND '.join(conditions)} QUALIFY {comparison.sql}"
        return f"(SELECT {', '.join(item_sqls)} {rows}) AS {alias}"

    def _entries(
        self, node: exp.Select, scope: Scope
    ) -> list[tuple[exp.Expression | None, str, RelationColumn | None]]:
        """Return the select items with stars expanded: (expression, name, None) or (None, name, column)."""
        entries: list[tuple[exp.Expression | None, str, RelationColumn | None]] = []
        for position, item in enumerate(node.expressions):
            if isinstance(item, exp.Star):
                if not scope.relations:
                    raise mysql_error(1096)
                entries += [(None, c.name, c) for c in scope.star]
            elif isinstance(item, exp.Column) and isinstance(item.this, exp.Star):
                table, db = item.table, item.db
                owners = [
                    r for r in scope.relations if r.alias.lower() == table.lower() and (not db or r.database == db)
                ]
                if not owners:
                    raise mysql_error(1051, f"{db}.{table}" if db else table)
                entries += [(None, c.name, c) for c in owners[0].columns if not c.invisible]
            elif isinstance(item, exp.Alias):
                if len(item.alias) > MAX_COLUMN_NAME_LENGTH:
                    raise mysql_error(1059, item.alias[:MAX_COLUMN_NAME_LENGTH])
                entries.append((item.this, item.alias, None))
            else:
                column_name = self.column_names.name_of(node, position, item)
                if not (
                    isinstance(named_part(item), exp.Column)
                    or node.meta.get(NAMELESS)
                    or self.builder.plan_ctx.single_use
                ):
                    self.column_names.mark_spelled(node, position)
                    pattern = self.column_names.template_of(node, position, item) if node is self.top else None
                    if pattern is None:
                        self.builder.pin_literals(item)
                    elif any(isinstance(part, int) for part in pattern.parts):
                        self.builder.plan_ctx.headings[len(entries)] = pattern
                entries.append((item, column_name, None))
        return entries

    def _items(
        self,
        node: exp.Select,
        entries: list[tuple[exp.Expression | None, str, RelationColumn | None]],
        scope: Scope,
    ) -> tuple[list[str], list[OutputColumn], list[tuple[TypedSql, str]]]:
        translator = self.translator
        item_sqls, columns, expressions = [], [], []
        aliases: dict[str, TypedSql] = {}
        scope.clause = "field list"
        has_window = any(item is not None and contains_window(item) for item, _, _ in entries)
        is_stored = self.builder.plan_ctx.stores_values and node is self.top
        is_exact = bool(node.meta.get("merged") or node.meta.get(EXACT)) or is_stored
        for number, (item, name, column) in enumerate(entries, 1):
            scope.item_number = number
            if column is not None:
                if not node.meta.get(NAMELESS):
                    record_column_read(
                        self.builder.plan_ctx, column.relation, column.name, STARRED, clause=scope.clause
                    )
                e = check_grouping(
                    translator.column_sql(column), scope, self.builder.plan_ctx.track_temporary(exp.column(column.name))
                )
                e = shown_items.read_branch_text(e, column) if scope.group is None else e
            else:
                assert item is not None
                e = translator.expr(item, scope)
                if node.meta.get(COMPARED) and scope.group is not None and not scope.group.nodes:
                    e = self.builder.comparison_operand(e)
                origin = e.origin.relation if isinstance(item, exp.Column) and e.origin is not None else None
                aliased = isinstance(item.parent, exp.Alias)
                if origin is not None and origin.database == "information_schema" and not aliased:
                    # Its columns keep their own spelling, as views do.
                    name = e.name
            exact = is_exact or (item is not None and EXACT in item.meta)
            text, out = select_item(name, e, merged=exact)
            if self._consumers and text == e.sql:
                text = self.builder.sum_argument(e)
            item_sqls.append(f"{text} AS c{number}")
            columns.append(out)
            expressions.append((e, name))
            out.computed = e.origin is None and not isinstance(item, exp.Column | None)
            out.drops_enum_index = out.computed and item is not None and not column_coercion.is_member(item)
            out.set_term(translator.terms.build(node, item, e, scope.group), e, is_materialized=has_window)
            if item is not None:
                aliases.setdefault(name.lower(), e)
                scope.items.setdefault(name.lower(), item)
        scope.item_number = 0
        scope.aliases = aliases
        return item_sqls, columns, expressions

    def _row_value(
        self, node: exp.Expression, name: str, cell: exp.Expression, scope: Scope
    ) -> tuple[str, OutputColumn, tree.Expr]:
        e = self.translator.expr(cell, scope)
        text, out = select_item(name, e)
        out.set_term(self.translator.terms.build(node, cell, e, None), e, is_materialized=True)
        return text, out, bind_item(e, out)

    def limit(self, node: exp.Expression) -> str:
        parts = {"LIMIT": node.args.get("limit"), "OFFSET": node.args.get("offset")}
        return "".join(f" {keyword} {self.row_count(part)}" for keyword, part in parts.items() if part is not None)

    def row_count(self, part: exp.Expression) -> str:
        """Return the number of a LIMIT or OFFSET clause as DuckDB SQL."""
        value = part.args.get("expression")
        if isinstance(part, exp.Fetch) or part.args.get("expressions"):
            raise mysql_error(1064, "LIMIT", 1)
        if not isinstance(value, exp.Literal) or value.is_string or not str(value.this).isdigit():
            raise mysql_error(1064, "" if value is None else value.sql(dialect="mysql"), 1)
        index = value.meta.get("param")
        if index is None or self.builder.pinning:
            self.builder.pin_literals(value)
            return str(limit_value(value.this))
        return f"CAST({self.builder.param(ConvertedParam(index, limit_value))} AS BIGINT)"

    def apply_order_and_limit(self, query: Query, node: exp.Expression, parent: Scope | None) -> Query:
        order = node.args.get("order")
        limit = self.limit(node)
        limits = node.meta.get(COUNTED_LIMITS, node.args)
        if order is None and not limit and COUNTED_LIMITS not in node.meta:
            return query
        alias = self.builder.alias("u")
        relation = query.relation("", alias)
        scope = Scope(parent=parent, database=self.database, clause="order clause")
        scope.add(relation)
        items = [(self.translator.column_sql(c), c.name) for c in relation.columns]
        for column in order.find_all(exp.Column) if order and isinstance(node, exp.SetOperation) else ():
            if column.table and column.find_ancestor(exp.Query) is node and parent is None:
                raise mysql_error(1250, column.table, "global ORDER clause")
        explicit = Order() if order is None else order_terms(self.translator, order, scope, items)
        number = tree.ColumnRef(types.INT, source=relation.source, position=tree.ROW_NUMBER)
        bound = Select(
            sources=relation.source,
            input_order=(tree.OrderTerm(number, number),),
            items=tuple(get_bound(e) for e, _ in items),
            order=explicit.bound,
            offset=self.bind_count(limits.get("offset")),
            limit=self.bind_count(limits.get("limit")),
            counts_all_rows=COUNTED_LIMITS in node.meta,
        )
        terms, rows, selected = list(explicit.terms), query.sql, "*"
        if terms and self.keeps_order(node) and not query.has_level:
            rows, selected = f"SELECT *, row_number() OVER () AS nth FROM ({rows})", "* EXCLUDE (nth)"
            terms.append(f"{alias}.nth")
        sort_keys, exported = export_order(terms if node is self._derived else ())
        sql = f"SELECT {selected}{sort_keys} FROM ({rows}) AS {alias}"
        if terms:
            sql += f" ORDER BY {', '.join(terms)}"
        return Query(sql + limit, query.columns, order=exported, bound=bound)

    def values(self, node: exp.Values, parent: Scope | None) -> Query:
        scope = Scope(parent=parent, database=self.database)
        rows = []
        for row in node.expressions:
            cells = row_items(row)
            if cells and len(cells) == 1 and row_items(cells[0]) is not None:
                cells = row_items(cells[0])
            if cells is None:
                raise mysql_error(1064, "VALUES", 1)
            rows.append([self._row_value(node, f"column_{i}", cell, scope) for i, cell in enumerate(cells)])
        if any(len(r) != len(rows[0]) for r in rows):
            raise mysql_error(1136, 2)
        columns = [
            unify_columns(self.builder.plan_ctx, f"column_{i}", [r[i][1] for r in rows]) for i in range(len(rows[0]))
        ]
        parts = []
        for cells_ in rows:
            sql = "SELECT " + ", ".join(f"{text} AS c{i}" for i, (text, _, _) in enumerate(cells_, 1))
            parts.append(cast_columns(Query(sql, [c for _, c, _ in cells_]), columns, self.builder.alias("u")))
        bound = bind_union_all([Select(items=tuple(cell[2] for cell in row)) for row in rows], columns)
        query = Query(" UNION ALL ".join(f"({p})" for p in parts), columns, bound=bound)
        return self.apply_order_and_limit(query, node, parent)


def _has_ordered_aggregate(item: exp.Expression) -> bool:
    parts: Iterator[Any] = item.walk()
    return any(call_name(part) in _ORDERED_AGGREGATES for part in parts)


def _calls_random(node: exp.Select) -> bool:
    calls = (call for call in node.find_all(exp.Anonymous) if not call.expressions)
    return any(call_name(call) in ("rand", "uuid", "uuid_short") for call in calls)


def _distinct_on(items: list[tuple[TypedSql, str]]) -> str:
    """Return the DISTINCT ON clause that compares the select `items` as MySQL does."""
    # DuckDB reads a bare integer as a position in the select list, and refuses any other bare literal.
    keys = (f"COALESCE({key})" if _BARE_LITERAL.fullmatch(key := group_key(e)) else key for e, _ in items)
    return f"DISTINCT ON ({', '.join(keys)}) "


def _has_aggregate(text: str) -> bool:
    """Return True if the SQL appears to call an aggregate. Without one, implicit grouping needs GROUP BY ()."""
    lowered = text.lower()
    words = ("count(", "sum(", "avg(", "min(", "max(", "any_value(", "first(", "list(", "string_agg(", "bit_")
    return any(w in lowered for w in (*words, "stddev", "var_"))


def new_translator(ast: exp.Expression, plan_ctx: PlanContext, *, optimistic: bool = False) -> SelectTranslator:
    return SelectTranslator(
        Builder(plan_ctx, optimistic=optimistic), ColumnNames(ast, plan_ctx.sql_text, plan_ctx.params)
    )


def translate_select(
    ast: exp.Expression,
    plan_ctx: PlanContext,
    *,
    optimistic: bool = False,
    names: ResolvedNames | None = None,
    for_rows: bool = False,
    state: StatefulStatement | None = None,
    locks: LockRules | None = None,
) -> SelectSql:
    """Translate a query. TIMESTAMP values are in the session's time zone.

    With `optimistic`, sums may be computed in 64 bits, and the query fails before its first row on overflow. The SQL
    may also rely on the current letter case statistics, which the caller must check again when it runs the query.
    `names` receives the results of name resolution. `for_rows` also asks for the row executor's program. With
    `state`, the result is the ordinary query of a stateful statement. `locks` are those that it takes.

    Raises:
        MySQLError: the error that MySQL reports for the query, or 1235 if it is unsupported.
    """
    selects = new_translator(ast, plan_ctx, optimistic=optimistic)
    selects.builder.found_names, selects.translator.state = names, state
    selects.planner.uses_inverted_indexes = locks is None
    selects.builder.runs_calls_first = for_rows and locks is None and state is None
    selects.top = unwrap(ast)
    query = selects.query(ast, None)
    if selects.builder.narrowed and selects.builder.has_set_operation:
        # The first branch of a set operation may give rows before the second one fails.
        return translate_select(ast, plan_ctx, for_rows=for_rows)
    plan_ctx.spelling = plan_ctx.spelling or selects.column_names.make_spelling()
    return finish_translation(selects, query, for_rows=for_rows, locks=locks)


def translate_for_explain(
    ast: exp.Expression, plan_ctx: PlanContext, *, takes_locks: bool
) -> tuple[SelectSql, tree.Query, AccessPlanner]:
    """Return a query with its bound tree, and the planner that has chosen its indexes."""
    selects = new_translator(ast, plan_ctx)
    selects.planner.uses_inverted_indexes = not takes_locks
    selects.top = unwrap(ast)
    query = selects.query(ast, None)
    return finish_translation(selects, query, for_rows=True), query.bound, selects.planner


def bind_query(ast: exp.Expression, plan_ctx: PlanContext) -> tuple[tree.Query, AccessPlanner]:
    """Return a query's bound tree, and the planner for its blocks. Raises as :func:`translate_select` does."""
    selects = new_translator(ast, plan_ctx)
    return selects.query(ast, None).bound, selects.planner


def describe_query(ast: exp.Expression, plan_ctx: PlanContext) -> list[OutputColumn]:
    """Return a query's output columns with their maximum lengths. Raises as :func:`translate_select` does."""
    selects = new_translator(ast, plan_ctx)
    selects.top = unwrap(ast)
    return selects.query(ast, None).columns


def _try_compile_rows(selects: SelectTranslator, query: Query, locks: LockPlan | None = None) -> RowProgram | None:
    builder, plan_ctx = selects.builder, selects.builder.plan_ctx
    has_effects = builder.stored_calls or builder.sleeps or selects.translator.has_assignment
    has_effects = has_effects or (bool(builder.calls) and not builder.runs_calls_first)
    if has_effects or not plan_ctx.uses_row_store or selects.translator.state or plan_ctx.single_use:
        return None
    assigned = None if locks is None else locks.locks
    try:
        return compile_query(
            query.bound, selects.planner, len(plan_ctx.params), plan_ctx.settings.tzinfo, locks=assigned
        )
    except NeedsDuckDB:
        return None


def _try_compile_arguments(selects: SelectTranslator, call: SessionCall) -> RowProgram | None:
    if call.bound is None or any(value.type.kind not in ("string", "int", "uint", "null") for value in call.bound):
        return None
    return _try_compile_rows(selects, Query("", [], bound=Select(items=call.bound)))


def finish_translation(
    selects: SelectTranslator, query: Query, *, for_rows: bool = False, locks: LockRules | None = None
) -> SelectSql:
    builder, plan_ctx, lock_plan = selects.builder, selects.builder.plan_ctx, None
    if plan_ctx.bound_queries is not None:
        plan_ctx.bound_queries.append((query.bound, selects.planner))
    if locks is not None:
        assigned = locks.assign(query.bound, builder.table_sources)
        lock_plan = LockPlan(query.bound, assigned, len(plan_ctx.params), plan_ctx.settings.tzinfo)
        lock_plan.program = _try_compile_rows(selects, query, lock_plan) if for_rows else None
    sql, sources = builder.finish(query.sql)
    columns = [c.definition() for c in query.columns]
    irregular = builder.plan_ctx.engine.irregular_values.for_tables(builder.tables)
    return SelectSql(
        sql, sources, builder.tables, columns, builder.relations, builder.cacheable, sum(builder.sleeps),
        query.columns, builder.calls, builder.stored_calls, builder.recursive, irregular, builder.narrowed,
        frozenset(builder.assumed),
        program=_try_compile_rows(selects, query) if for_rows and locks is None else None,
        argument_programs={call.number: _try_compile_arguments(selects, call) for call in builder.calls},
        locks=lock_plan, optional_sort=selects.optional_sort,
    )  # fmt: skip
