"""Binds WITH [RECURSIVE], and checks the recursive parts for the forms that MySQL refuses."""

from __future__ import annotations

from functools import partial

from sqlglot import exp

from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.bind.clauses.order import bind_limit, order_by_row_number
from aurora_mysql.sql.bind.clauses.set_operations import convert_branch
from aurora_mysql.sql.bind.output import list_column_names, make_relation, read_columns
from aurora_mysql.sql.bind.protocols import QueryBinder
from aurora_mysql.sql.bind.scope import Cte, Scope
from aurora_mysql.sql.bound_tree.queries import LengthCheck, Recursion, Wrapper
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.bound_tree.relations import CteKey, Source
from aurora_mysql.sql.bound_tree.sources import CurrentRow, DerivedSource
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import UNBOUNDED_CHARS


def bind_with(
    queries: QueryBinder, with_: exp.Expression, parent: Scope | None
) -> tuple[Scope, list[tuple[CteKey, Query]]]:
    """Return a scope with the CTEs, and their queries. Raises 1066 for a duplicate name."""
    scope, is_recursive = Scope(parent=parent), bool(with_.args.get("recursive"))
    queries.context.recursive |= is_recursive
    for node in with_.expressions:
        alias, body, key, bind_again = node.args["alias"], node.this, CteKey(), None
        if alias.name.lower() in scope.ctes:
            raise mysql_error(ER.NONUNIQ_TABLE, alias.name)
        if is_recursive and _list_references(body, alias.name):
            query = _bind_recursion(queries, body, alias, key, scope)
        else:
            query = queries.derived_query(body, scope)
            earlier = Scope(parent=parent, ctes=dict(scope.ctes))
            bind_again = None if query.materialized else partial(queries.try_bind_again, body, earlier)
        scope.ctes[alias.name.lower()] = Cte(key, query, list_column_names(alias, query), bind_again=bind_again)
    return scope, [(cte.key, cte.query) for cte in scope.ctes.values()]


def read_cte(cte: Cte, alias: str) -> Source:
    source: Source
    if cte.recursive_name and isinstance(cte.query, Recursion):
        source = CurrentRow(cte.recursive_name, cte.key)
        cte.query.rows.append(source)
    elif cte.readers and cte.bind_again and (again := cte.bind_again()):
        source = DerivedSource(alias, again, cte.query.width, cte=cte.key)
    else:
        source = DerivedSource(alias, cte.query, cte.query.width, cte.readers, cte=cte.key)
        cte.readers.append(alias)
    source.relation = make_relation(cte.query, alias, cte.names, source)
    return source


def _bind_recursion(
    queries: QueryBinder, body: exp.Expression, alias: exp.Expression, key: CteKey, scope: Scope
) -> Query:
    """Bind a recursive CTE. Its column types come from the non-recursive part."""
    parts: list[exp.SetOperation] = []
    context, seed, name = queries.context, body, alias.name
    while isinstance(seed, exp.Union) and _list_references(seed.expression, name):
        if seed.args.get("order") or (seed is not body and seed.args.get("limit")):
            raise unsupported("ORDER BY over UNION in recursive Common Table Expression")
        parts.insert(0, seed)
        seed = seed.this
    if not parts or _list_references(seed, name):
        if not isinstance(body, exp.Union):
            raise mysql_error(ER.CTE_RECURSIVE_REQUIRES_UNION, name)
        raise mysql_error(ER.CTE_RECURSIVE_REQUIRES_NONRECURSIVE_FIRST, name)
    first, columns = queries.query(seed, scope), []
    for column, column_name in zip(first.columns, names := list_column_names(alias, first), strict=True):
        t = {"null": types.STRING, "float": types.DOUBLE}.get(column.type.kind) or column.type.without_declaration()
        columns.append(OutputColumn(column_name, t))
        if column.type.kind == "string":
            context.pin_literals(seed)
            columns[-1].origin = column.origin
    is_distinct = any(part.args.get("distinct") for part in parts)
    query = Recursion(
        columns=columns,
        seed=convert_branch(first, columns),
        is_distinct=is_distinct,
        ends_distinct=bool(body.args.get("distinct")),
        max_depth=context.settings.cte_max_recursion_depth,
        limit=bind_limit(context, body.args.get("limit")),
        offset=bind_limit(context, body.args.get("offset")),
    )
    scope.ctes[name.lower()] = Cte(key, query, names, name)
    for part in parts:
        if (error := _find_violation(part.expression, name)) is not None:
            if not (is_distinct or query.limit or _can_reject_rows(part.expression)):
                raise error
            context.warn_extension(error)
            query.reads_single_rows = False
        step = queries.query(part.expression, scope)
        if len(step.columns) != len(columns):
            raise mysql_error(ER.WRONG_NUMBER_OF_COLUMNS_IN_SELECT)
        query.steps.append(_convert_step(step, columns))
    return query


def _convert_step(step: Query, columns: list[OutputColumn]) -> Wrapper:
    source = DerivedSource("", convert_branch(step, columns), len(columns))
    items = read_columns(source, columns)
    for at, column in enumerate(columns):
        if (max_chars := column.max_chars()) < UNBOUNDED_CHARS:
            items[at] = LengthCheck(column.type, (items[at],), max_chars=max_chars)
    return Wrapper(columns=columns, sources=source, input_order=(order_by_row_number(source),), items=items)


def _list_references(node: exp.Expression, name: str) -> list[exp.Table]:
    return [table for table in node.find_all(exp.Table) if table.name.lower() == name.lower() and not table.db]


def _find_violation(step: exp.Expression, name: str) -> MySQLError | None:
    """Return MySQL's error for a recursive part of the CTE `name`, or None if the part is valid."""
    step = unwrap(step)
    if isinstance(step, exp.Except | exp.Intersect):
        return mysql_error(ER.CTE_RECURSIVE_NOT_UNION)
    if step.args.get("group") or contains_aggregate(*step.expressions) or contains_window(*step.expressions):
        return mysql_error(ER.CTE_RECURSIVE_FORBIDS_AGGREGATION, name)
    if not isinstance(step, exp.Select) or any(map(step.args.get, ("order", "limit", "distinct"))):
        return unsupported("ORDER BY / LIMIT / SELECT DISTINCT in recursive query block of Common Table Expression")
    table, *others = _list_references(step, name)
    if others or table.parent_select is not step:
        return mysql_error(ER.CTE_RECURSIVE_REQUIRES_SINGLE_REFERENCE, name)
    return mysql_error(ER.CTE_RECURSIVE_FORBIDDEN_JOIN_ORDER, name) if _must_be_read_later(table, step) else None


def _must_be_read_later(table: exp.Table, step: exp.Select) -> bool:
    """Return True if an outer join or STRAIGHT_JOIN puts another table before `table`."""
    node: exp.Expression = table
    while node is not step and isinstance(parent := node.parent, exp.Expression):
        joins = parent.args.get("joins") or []
        later = joins[next((at + 1 for at, join in enumerate(joins) if join is node), 0) :]
        if any(join.side == "RIGHT" for join in later):
            return True
        if isinstance(node, exp.Join) and (node.side == "LEFT" or node.kind == "STRAIGHT_JOIN"):
            return True
        node = parent
    return False


def _can_reject_rows(step: exp.Expression) -> bool:
    """Return True if the part has a condition. Without one, UNION ALL repeats it forever."""
    if step.find(exp.Where, exp.Having, exp.Except, exp.Intersect, exp.Offset, exp.JSONTable):
        return True
    return any(not join.side and any(map(join.args.get, ("on", "using", "method"))) for join in step.find_all(exp.Join))
