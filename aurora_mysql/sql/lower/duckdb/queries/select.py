"""Writes the SQL of one SELECT.

For example, ``SELECT a FROM t`` becomes ``SELECT r1."a" AS c1 FROM t7 AS r1 ORDER BY <primary key>``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bound_tree.analysis import has_random_sequence, has_subquery, is_random, list_conjuncts
from aurora_mysql.sql.bound_tree.expressions import Expr, get_written
from aurora_mysql.sql.bound_tree.groups import BoundAggregate, BoundWindow, GroupKey, OrderTerm
from aurora_mysql.sql.bound_tree.operators import BoundArithmetic, BoundCast
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.sources import TableSource, list_sources
from aurora_mysql.sql.lower.duckdb.aggregates import lower_group_by
from aurora_mysql.sql.lower.duckdb.columns import convert_item
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    group_key,
    has_matching_collation,
    make_sort_term,
    needs_group_key,
)
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_string
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import BlockSql, ColumnSql, QuerySql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, write_order_by
from aurora_mysql.sql.lower.duckdb.queries.order import (
    export_order,
    find_optional_sort,
    list_read_order,
    list_ties,
    lower_order,
    lower_sort_key,
    plan_reads,
    write_count,
    write_keyed_query,
    write_limit,
)
from aurora_mysql.sql.lower.duckdb.queries.tables import list_row_keys, lower_sources, stage_rows
from aurora_mysql.sql.lower.duckdb.queries.window_rewrite import try_window_rewrite

#: DuckDB's time to plan a sort is quadratic in its columns: about 0.1 s for this many.
_MAX_SORTED_COLUMNS = 1_000
#: DuckDB allows no window in the arguments of these nodes.
_ROW_READERS = BoundAggregate, BoundWindow, GroupKey


def lower_select(lowering: Lowering, select: BoundSelect) -> QuerySql:
    block = BlockSql(partial(list_read_order, lowering, select), partial(list_row_keys, lowering.names, select.sources))
    lowering.names.blocks[select.block] = block
    lowering.names.open_blocks.append(select.block)
    try:
        with lowering.builder.numbering_rows("0"):
            writer = _SelectWriter(lowering, select, block)
            return writer.write_distinct() if select.distinct else writer.write_all()
    finally:
        del lowering.names.blocks[lowering.names.open_blocks.pop()]  # its callbacks would form a reference cycle


def _write_row_number(terms: Sequence[SortTerm]) -> str:
    return f"row_number() OVER ({write_order_by(terms).lstrip()}) - 1"


def _writes_aggregate(e: Expr, select: BoundSelect) -> bool:
    """Return True if the SQL of `e` surely has an aggregate of `select`. CHARSET() and others omit their arguments."""
    if isinstance(e, BoundAggregate):
        return e.block is select.block
    writes_args = isinstance(e, BoundArithmetic | BoundCast) or e.operation in ("coalesce", "ifnull")
    return writes_args and e.type.kind != "null" and any(_writes_aggregate(arg, select) for arg in e.operands)


class _SelectWriter:
    """Lowers the clauses up to HAVING when it is created, then writes the query in the form that its order needs."""

    def __init__(self, lowering: Lowering, select: BoundSelect, block: BlockSql) -> None:
        self._lowering, self._select, self._block = lowering, select, block
        self._from, self._where = lower_sources(lowering, select.sources), list[str]()
        self._lower_where()
        later = [*select.written_items, *select.having, *(key.value for key in select.sort_keys)]
        draws = list(filter(has_random_sequence, [*later, *(select.groups.values if select.groups else ())]))
        if any(isinstance(e, _ROW_READERS) and has_random_sequence(e) for root in draws for e in root.walk()):
            self._number_rows()
        self._group_by = "" if select.groups is None else lower_group_by(lowering, block, select.groups)
        if draws and self._from and (select.groups or block.row_number == "0" or self._where):
            lowering.builder.row_number = _write_row_number(block.list_window_input_order())
        self._values = list(map(lowering.lower, select.written_items))
        self._items, self._columns = self._convert_items()
        if select.groups is not None and not any(_writes_aggregate(e, select) for e in select.written_items):
            self._group_by = self._group_by or " GROUP BY ()"
        self._having, self._qualify = self._lower_having()
        self._level = self._list_level_items()
        #: The sort keys that a DISTINCT query must select besides its items.
        self._hidden: list[SortTerm] = []

    def _lower_where(self) -> None:
        lowering, select = self._lowering, self._select
        if any(map(has_random_sequence, select.where)):
            for condition in list_conjuncts(select.where):
                if has_random_sequence(condition):
                    self._number_rows()
                self._where.append(lowering.lower_condition(condition))
        elif lowering.builder.optimistic and (rewritten := try_window_rewrite(lowering, select, self._from)):
            self._from = rewritten
        else:
            self._where = list(map(lowering.lower_condition, select.where))
        if select.outer_row:
            # DuckDB runs a subquery once, unless it refers to the outer row.
            self._where.append(f"hash({', '.join(lowering.lower(e).sql for e in select.outer_row)}) IS NOT NULL")

    def _number_rows(self) -> None:
        """Number the rows that meet the conditions so far, because RAND(seed) advances only for those."""
        if not self._from:
            return
        lowering, alias = self._lowering, self._lowering.builder.alias("n")
        rows = f"FROM {self._from} WHERE {' AND '.join(self._where) or 'TRUE'}"
        number = f"{_write_row_number(self._block.list_read_order())} AS nth"
        self._from, self._where = stage_rows(lowering, list_sources(self._select.sources), rows, alias, number), []
        lowering.builder.row_number = self._block.row_number = f"{alias}.nth"

    def _lower_having(self) -> tuple[list[str], list[str]]:
        """Return the conditions for HAVING, and for QUALIFY those that need a window to number the rows."""
        lowering, select = self._lowering, self._select
        if not any(map(has_random_sequence, select.having)):
            return list(map(lowering.lower_condition, select.having)), []
        if select.windows:
            raise unsupported("RAND(seed) in HAVING together with window functions")
        # DuckDB requires a window in QUALIFY, and the numbers of RAND(seed) within an aggregate aren't one.
        return [], [*map(lowering.lower_condition, select.having), "row_number() OVER () > 0"]

    def _convert_items(self) -> tuple[list[str], list[TypedSql]]:
        select, builder, items, columns = self._select, self._lowering.builder, [], []
        if select.is_compared and select.groups is not None and not select.groups.keys:
            self._values = list(map(builder.comparison_operand, self._values))
        for number, (value, column) in enumerate(zip(self._values, select.columns, strict=True), 1):
            e = convert_item(value, column.type)
            items.append(builder.sum_argument(e) if select.is_consumed else e.sql)
            columns.append(TypedSql(f"c{number}", e.type, e.collated, one_case=e.one_case))
        return items, columns

    def _list_level_items(self) -> list[str]:
        """Return the item that counts the depth, if the query is a step of a recursion."""
        for table in list_sources(self._select.sources):
            if (relation := self._lowering.names.relations[table]).has_level:
                level, limit = f"{relation.alias}.lvl", self._lowering.settings.cte_max_recursion_depth
                error = error_expression(mysql_error(ER.CTE_MAX_RECURSION_DEPTH, limit + 1))
                failed = f"CASE WHEN {level} >= {limit} THEN {error} ELSE 0 END"
                return [f"CAST({level} + 1 + CAST({failed} AS BIGINT) AS BIGINT) AS lvl"]
        return []

    def _write_items(self, *more: str) -> str:
        return ", ".join([*(f"{sql} AS c{number}" for number, sql in enumerate(self._items, 1)), *self._level, *more])

    def _write_clauses(self) -> str:
        """Return the clauses from FROM to HAVING."""
        group, local_row = self._select.groups, self._block.local_row
        local_table = local_row and f"(SELECT TRUE AS present) AS {local_row}"
        sources = ", ".join(filter(None, (self._from, local_table, *self._block.laterals)))
        where = " AND ".join(self._where if group else [*self._where, *self._having])
        having = " AND ".join(self._having if group else ())
        if group is not None and group.is_rollup:  # an empty input has no total row
            having = f"({having or 'TRUE'}) AND count(*) > 0"
        parts = (" FROM ", sources), (" WHERE ", where), ("", self._group_by), (" HAVING ", having)
        return "".join(keyword + sql for keyword, sql in (*parts, (" QUALIFY ", " AND ".join(self._qualify))) if sql)

    def write_all(self) -> QuerySql:
        """Write a query without DISTINCT."""
        lowering, select = self._lowering, self._select
        terms = explicit = lower_order(lowering, select, self._block)
        ties = list_ties(lowering, select, self._block) if select.keeps_order or select.is_derived else []
        if select.keeps_order or explicit:
            terms = list(dict.fromkeys([*explicit, *ties]))
        terms = self._select_texts(terms)
        sort_keys, exported = export_order((terms or ties) if select.is_derived else ())
        items, clauses = self._write_items(*sort_keys), self._write_clauses()
        limit = write_limit(lowering.builder, select)
        if select.is_derived and not select.is_independent and select.groups and not select.groups.keys:
            limit = limit or " OFFSET 0"  # Otherwise DuckDB fails on a correlated COUNT that a grouped reader ignores.
        query = QuerySql(f"SELECT {items}{clauses}", self._columns, bool(self._level), order=exported)
        if select.is_single_row and select.is_independent and not (clauses or limit or select.groups or terms):
            query.row = self._items
        if terms and (rows := self._try_sort_before_projection(clauses, terms)):
            query.sql = f"SELECT {items} FROM {rows}{limit}"
        elif terms and not sort_keys and (page := self._try_qualify_page(terms)):
            query.sql += page + write_order_by(terms)
        else:
            if terms and select.is_top and not (explicit or select.groups or select.limit or limit):
                query.optional_sort = find_optional_sort(plan_reads(lowering, select), query.sql)
            has_strings = select.is_top and any(e.type.textual for e in self._columns)
            if terms and has_strings and not (limit or select.groups or select.windows):
                query.keyed_sql = write_keyed_query(self._columns, items, clauses, terms)
            query.sql += write_order_by(terms) + limit
        return query

    def _select_texts(self, terms: list[SortTerm]) -> list[SortTerm]:
        """Select the `shown_texts`. Return the sort terms, which still refer to the numbers."""
        for position in self._select.shown_texts:
            text = as_string(self._values[position])
            if self._select.is_derived:
                self._items.append(text)
            else:
                terms = [term.inline(self._items) if term.key == position + 1 else term for term in terms]
                self._items[position] = text
        return terms

    def _try_sort_before_projection(self, clauses: str, terms: Sequence[SortTerm]) -> str:
        """Return the sorted rows of a single table, for a query that has too many items to sort them.

        Return '' if an item would lose that order, or if a sort key is a computed item.
        """
        select, table = self._select, self._select.sources
        is_plain = select.is_top and not select.groups
        if len(self._items) <= _MAX_SORTED_COLUMNS or not is_plain or not isinstance(table, TableSource):
            return ""
        if any(isinstance(part, BoundWindow) for e in select.written_items for part in e.walk()):
            return ""
        if any(self._lowering.lower(e).facts.has_subquery for e in select.written_items):
            return ""
        if any(isinstance(term.key, int) and get_written(select.items[term.key - 1]).origin is None for term in terms):
            return ""
        order_by = write_order_by([term.inline(self._items) for term in terms])
        return f"(SELECT *{clauses}{order_by}) AS {self._lowering.names.relations[table].alias}"

    def _try_qualify_page(self, terms: Sequence[SortTerm]) -> str:
        """Return a clause that applies LIMIT before the subqueries of the select list run, which may fail."""
        select, builder = self._select, self._lowering.builder
        limit = select.stopping_limit
        if limit is None or not select.is_independent or not any(map(has_subquery, select.written_items)):
            return ""
        keys = [*(key.value for key in select.sort_keys), *(select.groups.values if select.groups else ())]
        if select.windows or self._qualify or any(has_subquery(e) or is_random(e) for e in keys):
            return ""
        place = f"row_number() OVER ({write_order_by([term.inline(self._items) for term in terms]).lstrip()})"
        skipped = 0 if select.offset is None else write_count(builder, select.offset)
        return f" QUALIFY {place} - {skipped} BETWEEN 1 AND {write_count(builder, limit)}"

    def write_distinct(self) -> QuerySql:
        """Write a query with DISTINCT, whose sort keys are over the rows that remain."""
        select, hidden = self._select, self._hidden
        terms = list(map(self._lower_distinct_key, select.sort_keys))
        ties = list_ties(self._lowering, select, self._block)
        terms += map(self._hide, ties)
        sort_keys, exported = export_order(terms if select.is_derived else ())
        needs_keys = bool(hidden) or any(map(needs_group_key, self._values))
        items = self._write_items(*(f"{term.key} AS o{number}" for number, term in enumerate(hidden, 1)))
        sql = f"SELECT {self._write_distinct_on() if needs_keys else 'DISTINCT'} {items}{self._write_clauses()}"
        if hidden:
            # Deduplicate on the selected items, and sort each result row by the hidden keys of one source row.
            if ties:
                first = [SortTerm(f"o{number}", term.descends) for number, term in enumerate(hidden, 1)]
                sql += write_order_by(first if select.groups or select.windows else first[-len(ties) :])
            visible = [f"distinct_rows.{e.sql}" for e in self._columns]
            sql = f"SELECT {', '.join([*visible, *sort_keys])} FROM ({sql}) AS distinct_rows"
            terms += [SortTerm(f"distinct_rows.{e.sql}", is_interval=e.type.kind == "time") for e in self._columns]
        elif any(needs_keys or isinstance(term.key, str) for term in terms):
            sql = f"SELECT {', '.join(['*', *sort_keys])} FROM ({sql}) AS distinct_rows"
        sql += write_order_by(terms) + write_limit(self._lowering.builder, select)
        return QuerySql(sql, self._columns, bool(self._level), order=exported)

    def _lower_distinct_key(self, key: OrderTerm) -> SortTerm:
        lowering = self._lowering
        if key.from_items is not None:
            value, columns = key.from_items
            for column, e in zip(columns, self._columns, strict=True):
                lowering.names.columns[column] = ColumnSql(f"distinct_rows.{e.sql}", e.collated)
            with lowering.builder.numbering_rows(_write_row_number(())):
                return make_sort_term(lowering.lower(value), key.descends)
        term = lower_sort_key(lowering, key)
        if key.position is None:
            return self._hide(term)
        if isinstance(term.key, int):
            return term
        e = self._columns[key.position]
        return make_sort_term(TypedSql(f"distinct_rows.{e.sql}", e.type, e.collated), key.descends)

    def _hide(self, term: SortTerm) -> SortTerm:
        self._hidden.append(term)
        return term._replace(key=f"distinct_rows.o{len(self._hidden)}")

    def _write_distinct_on(self) -> str:
        """Return the DISTINCT ON clause that compares the select items as MySQL does."""
        keys = []
        for number, (value, column) in enumerate(zip(self._values, self._select.columns, strict=True), 1):
            e = convert_item(value, column.type)
            # DuckDB refuses a bare literal here, even with COLLATE.
            if e.origin is None and has_matching_collation(e) and not (e.collated or needs_group_key(e)):
                keys.append(str(number))
            else:
                keys.append(group_key(e if e.origin else replace(e, sql=f"coalesce({e.sql}, NULL)")))
        return f"DISTINCT ON ({', '.join(keys)})"
