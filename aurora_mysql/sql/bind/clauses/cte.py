"""Translate WITH [RECURSIVE]."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.clauses.set_operations import bind_cast, make_row_keys
from aurora_mysql.sql.bind.operations.nodes import call, constant
from aurora_mysql.sql.bind.output import OutputColumn, Query, cast_columns, check_column_names
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import UNSUPPORTED_QUERY, CurrentRow, DerivedSource, Recursion, Select
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, is_ci, needs_group_key
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import UNBOUNDED_CHARS, Cte, Scope
from aurora_mysql.sql.type_rules import types

_LIMITS = ("limit", "offset")


def with_clause(selects: QueryTranslator, with_: exp.Expression, parent: Scope | None) -> tuple[Scope, list[str]]:
    """Return a scope with the CTEs, and the SQL of their definitions. Raises 1066 for a duplicate name."""
    scope = Scope(parent=parent, database=selects.database)
    definitions = []
    for cte in with_.expressions:
        alias = cte.args["alias"]
        name = alias.name
        if name.lower() in scope.ctes:
            raise mysql_error(1066, name)
        column_names = [c.name for c in alias.args.get("columns") or []]
        sql_name = selects.builder.alias("cte")
        body, bind_again = cte.this, None
        if with_.args.get("recursive") and _references(body, name):
            rows_name = selects.builder.alias("cte")
            rows = _translate_recursive(selects, body, name, column_names, rows_name, scope)
            definitions.append(f"{rows_name} AS ({rows.sql})")
            query = Query(_select_result(selects, body, rows_name, rows.columns), rows.columns)
            # The row executor fills a CTE before it reads it, so it can't run a recursion that only LIMIT ends.
            query.bound = UNSUPPORTED_QUERY if body.args.get("limit") else rows.bound
        else:
            query = selects.derived_query(body, scope)
            earlier = Scope(parent=parent, database=selects.database, ctes=dict(scope.ctes))
            bind_again = None if query.materialized else partial(selects.try_bind_again, body, earlier)
        scope.ctes[name.lower()] = Cte(
            sql_name,
            _columns(query, column_names),
            max_chars=[c.max_chars for c in query.columns],
            materialized=query.materialized,
            order=query.order,
            determined_outputs=query.determined_outputs,
            bound=query.bound,
            bind_again=bind_again,
            text_positions=query.text_positions,
        )
        definitions.append(f"{sql_name} AS ({query.sql})")
    return scope, definitions


def _columns(query: Query, column_names: list[str]) -> list[tuple[str, types.SqlType, bool]]:
    names = column_names or [c.name for c in query.columns]
    check_column_names(names, len(query.columns))
    return [(n, c.type, c.collated) for n, c in zip(names, query.columns, strict=True)]


def _references(node: exp.Expression, name: str) -> bool:
    return any(t.name.lower() == name.lower() and not t.db for t in node.find_all(exp.Table))


def _translate_recursive(
    selects: QueryTranslator, body: exp.Expression, name: str, column_names: list[str], sql_name: str, scope: Scope
) -> Query:
    """Translate a recursive CTE. Its column types come from the non-recursive part."""
    parts: list[exp.SetOperation] = []
    seed = body
    while isinstance(seed, exp.Union) and _references(seed.expression, name):
        if seed.args.get("order") or (seed is not body and seed.args.get("limit")):
            raise unsupported("ORDER BY over UNION in recursive Common Table Expression")
        parts.insert(0, seed)
        seed = seed.this
    if not parts or _references(seed, name):
        raise mysql_error(3573, name)
    distinct = any(p.args.get("distinct") for p in parts)
    first = selects.query(seed, scope)
    columns = []
    for column in first.columns:
        t = column.type.without_declaration() if column.type.kind != "null" else types.STRING
        if t.kind == "float":
            t = types.DOUBLE
        columns.append(OutputColumn(column.name, t, collated=t.kind == "string" and is_ci(t.collation)))
        if column.type.kind == "string":
            selects.builder.pin_literals(seed)
            columns[-1].max_chars = column.max_chars
    alias = selects.builder.alias("u")
    start = cast_columns(first, columns, alias)
    if not distinct:
        start = f"SELECT *, CAST(1 AS BIGINT) AS lvl FROM ({start}) AS {selects.builder.alias('u')}"
    previous_rows = sql_name
    if body.args.get("limit"):
        # The recursion ends when DuckDB's `recurring` table, which has the rows of all iterations so far, has enough.
        counts = [f"CAST({selects.row_count(part)} AS HUGEINT)" for part in map(body.args.get, _LIMITS) if part]
        keys = _collation_keys(body, columns)
        count = f"count(DISTINCT ROW({keys}))" if keys else "count(*)"
        is_short = f"(SELECT {count} FROM recurring.{sql_name}) < {' + '.join(counts)}"
        previous_rows = f"(SELECT * FROM {sql_name} WHERE {is_short})"
    cte = Cte(previous_rows, _columns(Query("", columns), column_names), not distinct, [c.max_chars for c in columns])
    row, new_row = CurrentRow(name, len(columns)), CurrentRow(name, len(columns))
    scope.ctes[name.lower()], cte.bound = cte, row
    steps, bound_steps = [], []
    for part in parts:
        step = selects.query(part.expression, scope)
        if len(step.columns) != len(columns):
            raise mysql_error(1222)
        bound_steps.append(_bind_step(step, columns, cte))
        steps.append(_limit_lengths(selects, cast_columns(step, columns, selects.builder.alias("u")), cte))
    del scope.ctes[name.lower()]
    keyword = "UNION" if distinct else "UNION ALL"
    tail = steps[0] if len(steps) == 1 else " UNION ALL ".join(f"({s})" for s in steps)
    row_keys, max_depth = (
        make_row_keys(new_row, columns) if distinct else (),
        selects.builder.plan_ctx.settings.cte_max_recursion_depth,
    )
    bound = Recursion(bind_cast(first, columns), tuple(bound_steps), row, new_row, row_keys, max_depth)
    return Query(f"({start}) {keyword} ({tail})", columns, bound=bound)


def _select_all(query: tree.Query, columns: list[OutputColumn]) -> Select:
    source = DerivedSource("", query, len(columns))
    number = tree.ColumnRef(types.INT, source=source, position=tree.ROW_NUMBER)
    items = tuple(tree.ColumnRef(column.type, source=source, position=at) for at, column in enumerate(columns))
    return Select(sources=source, input_order=(tree.OrderTerm(number, number),), items=items)


def _bind_step(step: Query, columns: list[OutputColumn], cte: Cte) -> tree.Query:
    """Return the bound tree of a recursive part. DuckDB takes over if a string may be too long for its column."""
    select = _select_all(bind_cast(step, columns), columns)
    items = [
        call(item.type, {"string": "limit_length"}, item, constant(chars())) if chars() < UNBOUNDED_CHARS else item
        for item, chars in zip(select.items, cte.max_chars, strict=True)
    ]
    return replace(select, items=tuple(items))


def _select_result(selects: QueryTranslator, body: exp.Expression, rows_name: str, columns: list[OutputColumn]) -> str:
    """Return the query that applies UNION's collations and then LIMIT to the rows of a recursive CTE.

    DuckDB's recursion compares strings by their bytes. A test against all earlier rows in every iteration would take
    quadratic time, so the first of equal rows is chosen at the end.
    """
    items = ", ".join(f"c{number}" for number in range(1, len(columns) + 1))
    rows = rows_name
    if keys := _collation_keys(body, columns):
        is_first = f"row_number() OVER (PARTITION BY {keys} ORDER BY nth) = 1"
        rows = f"(SELECT *, row_number() OVER () AS nth FROM {rows_name}) QUALIFY {is_first} ORDER BY nth"
    limit = "".join(f" {key.upper()} {selects.row_count(body.args[key])}" for key in _LIMITS if body.args.get(key))
    return f"SELECT {items} FROM {rows}{limit}"


def _collation_keys(body: exp.Expression, columns: list[OutputColumn]) -> str:
    """Return the keys by which UNION DISTINCT compares rows, or '' if it is UNION ALL or their bytes suffice."""
    values = [TypedSql(f"c{number}", c.type, collated=c.collated) for number, c in enumerate(columns, 1)]
    needs_keys = body.args.get("distinct") and any(e.collated or needs_group_key(e) for e in values)
    return ", ".join(map(group_key, values)) if needs_keys else ""


def _limit_lengths(selects: QueryTranslator, step: str, cte: Cte) -> str:
    """Limit the strings of `step` to the lengths of the non-recursive part: 1406 in strict mode, else truncation."""
    strict = selects.builder.plan_ctx.settings.strict
    items = []
    for number, ((name, _, _), chars) in enumerate(zip(cte.columns, cte.max_chars, strict=True), 1):
        if (max_chars := chars()) < UNBOUNDED_CHARS:
            longer = error_expression(mysql_error(1406, name, 1)) if strict else f"left(c{number}, {max_chars})"
            items.append(f"CASE WHEN length(c{number}) > {max_chars} THEN {longer} ELSE c{number} END AS c{number}")
    return f"SELECT * REPLACE ({', '.join(items)}) FROM ({step}) AS {selects.builder.alias('u')}" if items else step
