"""Translate UNION, EXCEPT and INTERSECT."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import groupby

from sqlglot import exp

from aurora_mysql.catalog.values.text_format import format_fitted
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.operations.conversions import convert, make_equality_key, to_double
from aurora_mysql.sql.bind.operations.nodes import NoRowFormError, python
from aurora_mysql.sql.bind.output import OutputColumn, Query, cast_columns, needs_padding, unify_columns
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import UNSUPPORTED_QUERY, CurrentRow, DerivedSource, Select, SetOperation
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, needs_group_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import combine_as_bytes
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.type_rules import types

#: A UNION with more branches than this is written in a form that DuckDB handles faster.
_BRANCH_THRESHOLD = 64


class SetOperations:
    """Translates the set operations of one statement."""

    def __init__(self, selects: QueryTranslator) -> None:
        self._selects, self._builder = selects, selects.builder
        self._unify = partial(unify_columns, selects.builder.plan_ctx)
        #: DuckDB must return the rows in the order of the branches.
        self._keeps_order = False

    def translate(self, node: exp.SetOperation, parent: Scope | None) -> Query:
        self._builder.has_set_operation = True
        # Long UNIONs come as deep left-leaning trees: the left spine is walked without recursion.
        spine = [node]
        while True:
            left = unwrap(spine[-1].this)
            if not isinstance(left, exp.SetOperation) or left is not spine[-1].this or left.args.get("with_"):
                break
            spine.append(left)
        if self._selects.exports_order(node) and _is_short_plain_union(spine):
            return self._translate_derived(spine[::-1], parent)
        self._keeps_order = self._selects.keeps_order(node)
        if self._keeps_order:
            self._selects.ordered.update(id(unwrap(side)) for level in spine for side in (level.this, level.expression))
        query = self._selects.query(spine[-1].this, parent)
        sides = [(level, self._selects.query(level.expression, parent)) for level in reversed(spine)]
        branches = [query, *(q for _, q in sides)]
        if any(len(q.columns) != len(query.columns) for q in branches):
            raise mysql_error(1222)
        # Cast each branch directly to the common type. Casting pair by pair would lose digits.
        columns = [self._unify(c.name, [q.columns[i] for q in branches]) for i, c in enumerate(query.columns)]
        if _is_uniform_union(spine):
            bound = _bind(node, branches, columns)
            union = self._flat_union(node, [self._cast(q, columns) for q in branches], columns)
            union.bound = bound
            return self._selects.apply_order_and_limit(union, node, parent)
        query = self._cast(query, columns)
        for level, side in sides:
            combined = self._combine(level, query, side)
            combined.bound = _bind(level, [query, side], combined.columns)
            query = self._selects.apply_order_and_limit(combined, level, parent)
        return query

    def _translate_derived(self, levels: list[exp.SetOperation], parent: Scope | None) -> Query:
        """Translate the UNION of a derived table. Each row gets a hidden sort key, which lets filters pass."""
        nodes = [levels[0].this, *(level.expression for level in levels)]
        branches = [self._selects.ordered_query(node, parent) for node in nodes]
        if any(len(q.columns) != len(branches[0].columns) for q in branches):
            raise mysql_error(1222)
        columns = [self._unify(c.name, [q.columns[i] for q in branches]) for i, c in enumerate(branches[0].columns)]
        parts = []
        for number, branch in enumerate(branches):
            alias = self._builder.alias("u")
            key = combine_as_bytes([f"{alias}.{term}" for term in branch.order], number)
            parts.append(f"({cast_columns(branch, columns, alias, f'{key} AS sort_key1')})")
        bound = [bind_cast(branch, columns) for branch in branches]
        # DISTINCT also applies to the branches before it.
        count = max((at + 2 for at, level in enumerate(levels) if level.args.get("distinct")), default=0)
        if count:
            alias = self._builder.alias("u")
            keys = ", ".join(group_key(_as_typed_sql(f"{alias}.c{i}", c)) for i, c in enumerate(columns, 1))
            rows = " UNION ALL ".join(parts[:count])
            parts[:count] = [f"(SELECT DISTINCT ON ({keys}) * FROM ({rows}) AS {alias} ORDER BY {alias}.sort_key1)"]
            row = CurrentRow("", len(columns))
            bound[:count] = [SetOperation("union", True, tuple(bound[:count]), row, make_row_keys(row, columns))]
        whole = SetOperation("union", False, tuple(bound), CurrentRow("", len(columns)), ()) if bound[1:] else bound[0]
        return Query(" UNION ALL ".join(parts), columns, order=["sort_key1"], bound=whole)

    def _cast(self, query: Query, columns: list[OutputColumn]) -> Query:
        sql = cast_columns(query, columns, self._builder.alias("u"))
        return Query(
            sql, columns, query.has_level, query.row if sql == query.sql else None, bound=bind_cast(query, columns)
        )

    def _flat_union(self, node: exp.SetOperation, queries: list[Query], columns: list[OutputColumn]) -> Query:
        """Write a long UNION [ALL] as a flat list: DuckDB takes linear time for that, quadratic for a tree."""
        last = queries.pop()
        queries = [
            q for _, run in groupby(queries, lambda q: q.row is not None) for q in self._merge_single_rows(list(run))
        ]
        distinct = bool(node.args.get("distinct"))
        if distinct and len(queries) == 1:
            return self._combine(node, queries[0], last)
        if distinct:
            union_sql = " UNION ALL ".join([f"({q.sql})" for q in queries])
            return self._combine(node, Query(union_sql, columns), last)
        queries.append(last)
        if len(queries) <= _BRANCH_THRESHOLD:
            return Query(" UNION ALL ".join([f"({q.sql})" for q in queries]), columns, last.has_level)
        # To keep the branch order, DuckDB makes each branch wait for all earlier ones. Sorting is faster.
        numbered = [f"(SELECT {number} AS part, * FROM ({q.sql}) AS q)" for number, q in enumerate(queries)]
        alias = self._builder.alias("u")
        sql = f"SELECT * EXCLUDE (part) FROM ({' UNION ALL '.join(numbered)}) AS {alias} ORDER BY {alias}.part"
        return Query(sql, columns, last.has_level)

    def _merge_single_rows(self, queries: list[Query]) -> list[Query]:
        """Merge a long run of single-row queries into one VALUES list."""
        if len(queries) <= _BRANCH_THRESHOLD or queries[0].row is None:
            return queries
        alias, columns = self._builder.alias("u"), queries[0].columns
        names = ", ".join([f"c{number}" for number in range(1, len(columns) + 1)])
        rows = ", ".join([f"({', '.join(q.row or ())})" for q in queries])
        return [Query(f"SELECT {names} FROM (VALUES {rows}) AS {alias}({names})", columns)]

    def _combine(self, node: exp.SetOperation, left: Query, right: Query) -> Query:
        if len(left.columns) != len(right.columns):
            raise mysql_error(1222)
        columns = [self._unify(a.name, [a, c]) for a, c in zip(left.columns, right.columns, strict=True)]
        keyword = {exp.Union: "UNION", exp.Except: "EXCEPT", exp.Intersect: "INTERSECT"}[type(node)]
        is_all = not node.args.get("distinct")
        sides = [cast_columns(q, columns, self._builder.alias("u")) for q in (left, right)]
        keyed = any(needs_group_key(_as_typed_sql("", c)) for c in columns)
        is_native = not (keyed or self._keeps_order) and (keyword == "UNION" or not any(c.collated for c in columns))
        if is_native or (keyword == "UNION" and is_all):
            sql = f"({sides[0]}) {keyword}{' ALL' if is_all else ''} ({sides[1]})"
            return Query(sql, columns)
        first, second = self._builder.alias("u"), self._builder.alias("u")
        keys, others = (
            [group_key(_as_typed_sql(f"{a}.c{i}", c)) for i, c in enumerate(columns, 1)] for a in (first, second)
        )
        if is_all:
            return self._match_duplicates(keyword, columns, sides, (first, second), (keys, others))
        rows, condition = f"({sides[0]}) UNION ALL ({sides[1]})", ""
        if keyword != "UNION":
            same = " AND ".join(f"{a} IS NOT DISTINCT FROM {c}" for a, c in zip(keys, others, strict=True))
            exists = f"EXISTS (SELECT 1 FROM ({sides[1]}) AS {second} WHERE {same})"
            rows, condition = sides[0], f" WHERE {'NOT ' if keyword == 'EXCEPT' else ''}{exists}"
        start = f"SELECT DISTINCT ON ({', '.join(keys)})"
        if not self._keeps_order:
            return Query(f"{start} * FROM ({rows}) AS {first}{condition}", columns)
        numbered = f"SELECT *, row_number() OVER () AS nth FROM ({rows})"
        return Query(f"{start} * EXCLUDE (nth) FROM ({numbered}) AS {first}{condition} ORDER BY {first}.nth", columns)

    def _match_duplicates(
        self,
        keyword: str,
        columns: list[OutputColumn],
        sides: list[str],
        aliases: tuple[str, str],
        keys: tuple[list[str], list[str]],
    ) -> Query:
        """Translate EXCEPT ALL or INTERSECT ALL with comparison `keys`, pairing the nth duplicates of both sides."""
        numbered = [
            f"SELECT *, ROW({', '.join(key)}) AS same, "
            f"row_number() OVER (PARTITION BY {', '.join(key)} ORDER BY place) AS nth "
            f"FROM (SELECT *, row_number() OVER () AS place FROM ({side})) AS {alias}"
            for side, alias, key in zip(sides, aliases, keys, strict=True)
        ]
        one, other = self._builder.alias("u"), self._builder.alias("u")
        names = ", ".join(f"{one}.c{i}" for i in range(1, len(columns) + 1))
        sql = (
            f"SELECT {names} FROM ({numbered[0]}) AS {one} WHERE {'NOT ' if keyword == 'EXCEPT' else ''}EXISTS "
            f"(SELECT 1 FROM ({numbered[1]}) AS {other} "
            f"WHERE {one}.same IS NOT DISTINCT FROM {other}.same AND {one}.nth = {other}.nth) ORDER BY {one}.place"
        )
        return Query(sql, columns)


def bind_cast(query: Query, columns: Sequence[OutputColumn]) -> tree.Query:
    """Return the bound tree of a branch whose values have the types of `columns`."""
    source = DerivedSource("", query.bound, len(columns))
    values = [tree.ColumnRef(column.type, source=source, position=at) for at, column in enumerate(query.columns)]
    try:
        items = tuple(map(_convert_value, values, query.columns, columns))
    except NoRowFormError:
        return UNSUPPORTED_QUERY
    if any(column.numeric_width and value.type.kind == "double" for value, column in zip(values, columns, strict=True)):
        return UNSUPPORTED_QUERY
    if all(item is value for item, value in zip(items, values, strict=True)):
        return query.bound
    number = tree.ColumnRef(types.INT, source=source, position=tree.ROW_NUMBER)
    return Select(sources=source, input_order=(tree.OrderTerm(number, number),), items=items)


def _convert_value(value: tree.Expr, column: OutputColumn, target: OutputColumn) -> tree.Expr:
    """Convert the `value` of a branch's `column` as `cast_columns` does."""
    if target.float_chars and value.type.kind == "float":
        return tree.PythonCall(target.type, (to_double(value),), function=python(format_fitted, target.float_chars))
    value = convert(value, target.type)
    if needs_padding(column, target):
        return tree.PythonCall(target.type, (value,), function=python(bytes.ljust, target.padded_bytes, b"\0"))
    return value


def make_row_keys(row: CurrentRow, columns: Sequence[OutputColumn]) -> tuple[tree.Expr, ...]:
    return tuple(make_equality_key(tree.ColumnRef(c.type, source=row, position=at)) for at, c in enumerate(columns))


def bind_union_all(rows: Sequence[Select], columns: Sequence[OutputColumn]) -> tree.Query:
    """Return the bound tree of VALUES."""
    queries = [Query("", [OutputColumn("", item.type) for item in row.items], bound=row) for row in rows]
    return SetOperation(
        "union", False, tuple(bind_cast(one, columns) for one in queries), CurrentRow("", len(columns)), ()
    )


def _bind(node: exp.SetOperation, branches: Sequence[Query], columns: Sequence[OutputColumn]) -> tree.Query:
    row, bound = CurrentRow("", len(columns)), tuple(bind_cast(branch, columns) for branch in branches)
    return SetOperation(node.key, bool(node.args.get("distinct")), bound, row, make_row_keys(row, columns))


def _is_short_plain_union(spine: list[exp.SetOperation]) -> bool:
    return len(spine) < _BRANCH_THRESHOLD and all(
        isinstance(node, exp.Union) and not any(map(node.args.get, ("order", "limit", "offset"))) for node in spine
    )


def _is_uniform_union(spine: list[exp.SetOperation]) -> bool:
    """Return True if the chain `spine` (last operation first) is a uniform UNION that can be regrouped freely."""
    return len(spine) > 2 and all(
        isinstance(node, exp.Union) and bool(node.args.get("distinct")) == bool(spine[0].args.get("distinct"))
        and (node is spine[0] or not any(node.args.get(key) for key in ("order", "limit", "offset")))
        for node in spine
    )  # fmt: skip


def _as_typed_sql(sql: str, column: OutputColumn) -> TypedSql:
    return TypedSql(sql, column.type, collated=column.collated)
