"""Checks the joins and the HAVING of a write for functions that depend on its earlier rows (see `earlier_rows.py`).

One query joins all rows before the first write, so such a function can't be a part of the join. Whether MySQL's call
sees the earlier rows depends on its choice between an index and a hash join, and on its temporary tables. The
statement is therefore refused, unless MySQL certainly collects the rows first.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import MySQLError, unsupported
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.parse.joins import list_joins
from aurora_mysql.sql.parse.parentheses import conjuncts, unwrap_scalar
from aurora_mysql.sql.parse.trees import iter_children
from aurora_mysql.sql.statements.select.side_effects import called_function, list_leading_columns

#: Returns the calls in a node whose results may change from row to row.
ListCalls = Callable[[exp.Expression], list[exp.Expression]]


def refuse_call(call: exp.Expression, place: str) -> MySQLError:
    name = (call.expression if isinstance(call, exp.Dot) else call).name
    return unsupported(f"calling {name}() in {place}, as it reads what the statement writes")


def refuse_calls(calls: Iterable[exp.Expression], place: str) -> None:
    """Raise 1235 if there are any `calls`."""
    for call in calls:
        raise refuse_call(call, place)


def buffers_result(select: exp.Select) -> bool:
    return "SQL_BUFFER_RESULT" in (one.name.upper() for one in select.args.get("operation_modifiers") or ())


def joins_before_writes(select: exp.Select, plan_ctx: PlanContext) -> bool:
    """Return True if MySQL finishes the joins of an INSERT's query before it writes a row."""
    if select.args.get("distinct") or any(map(contains_window, select.expressions)):
        return True
    if (group := select.args.get("group")) is not None:
        indexed = list_leading_columns(select.find_all(exp.Table), plan_ctx)
        items = {item.alias.lower(): item for item in select.expressions if item.alias}
        keys = [items.get(key.name.lower(), key) for key in group.find_all(exp.Column)]
        keys += select.expressions if group.find(exp.Literal) else ()
        return not any(name.name.lower() in indexed for key in keys for name in key.find_all(exp.Column))
    if has_one_row(select.args["from_"].this, select, plan_ctx):
        return True
    limit = select.args.get("limit")
    if limit is not None and limit.expression.is_int:
        plan_ctx.pin_literals(limit)
        if int(limit.expression.name) <= 1:
            return True
    return any(map(contains_aggregate, select.expressions))


def has_one_row(first: exp.Expression, statement: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return True if the statement finds each table, from `first` on, by its whole key, and so has no earlier row."""
    joins = [*(first.args.get("joins") or ()), *(statement.args.get("joins") or ())]
    nodes = [first, *(join.this for join in joins)]
    if statement.args.get("with_") or any(join.side == "RIGHT" or join.this.args.get("joins") for join in joins):
        return False
    tables = [table for node in nodes if (table := _find_table(node, plan_ctx)) is not None]
    if len(tables) < len(nodes):
        return False

    def locate(name: exp.Column) -> int:
        for at, (node, table) in enumerate(zip(nodes, tables, strict=True)):
            if name.table in ("", node.alias_or_name) and name.name.lower() in table.position:
                return at
        return len(nodes)

    where = conjuncts(statement.args["where"].this) if statement.args.get("where") else []
    for at, (table, on) in enumerate(zip(tables, [None, *(join.args.get("on") for join in joins)], strict=True)):
        equalities = [term for term in (*where, *(conjuncts(on) if on else ())) if isinstance(term, exp.EQ)]
        pairs = (pair for one in equalities for pair in ((one.this, one.expression), (one.expression, one.this)))
        fixed = {
            name.name.lower()
            for name, value in pairs
            if isinstance(name, exp.Column) and locate(name) == at
            if all(locate(other) < at for other in value.find_all(exp.Column))
        }
        if not any(index.unique and fixed.issuperset(map(str.lower, index.columns)) for index in table.indexes):
            return False
    return True


def _find_table(node: exp.Expression, plan_ctx: PlanContext) -> Table | None:
    if not isinstance(node, exp.Table):
        return None
    return plan_ctx.catalog_of(node).table(node.db or plan_ctx.database, node.name)


def list_all_joins(query: exp.Select) -> list[exp.Join]:
    return [*list_joins(first.this), *list_joins(query)] if (first := query.args.get("from_")) else []


def may_be_key(term: exp.Expression) -> bool:
    """Return True for an equality between a column and a value that has columns of another table."""
    sides = [unwrap_scalar(term.this), unwrap_scalar(term.expression)] if isinstance(term, exp.EQ) else []
    if not any(isinstance(side, exp.Column) for side in sides) or not all(side.find(exp.Column) for side in sides):
        return False
    tables = {name.table.lower() for name in term.find_all(exp.Column)}
    return len(tables) > 1 or "" in tables


def list_tests(condition: exp.Expression, list_calls: ListCalls) -> list[exp.Expression]:
    """Return the terms of an inner join's ON that have such calls and can be tested after the join."""
    terms = conjuncts(condition)
    has_other_key = any(may_be_key(term) and not list_calls(term) for term in terms)
    # Without its only key, the join would have to collect all combinations of rows.
    return [term for term in terms if list_calls(term) and (has_other_key or not _compares_column(term))]


def _compares_column(term: exp.Expression) -> bool:
    return isinstance(term, exp.EQ) and any(isinstance(unwrap_scalar(one), exp.Column) for one in iter_children(term))


def check_joins(
    joins: Sequence[exp.Join], where: exp.Where | None, list_calls: ListCalls, tests: Sequence[exp.Expression] = ()
) -> None:
    """Raise 1235 for such a call in ON, except in the terms `tests`, or in a WHERE that has a join's only key."""
    for join in joins:
        for term in conjuncts(join.args["on"]) if join.args.get("on") else ():
            if all(term is not test for test in tests):
                refuse_calls(list_calls(term), "this join condition")
    if where is not None and any(not any(map(join.args.get, ("on", "using", "method"))) for join in joins):
        keys = list(filter(may_be_key, conjuncts(where.this)))
        if all(map(list_calls, keys)):
            refuse_calls((call for key in keys for call in list_calls(key)), "this join condition")


def rewrite_distinct(select: exp.Select, list_calls: ListCalls, plan_ctx: PlanContext) -> None:
    """Drop a DISTINCT that has no effect, or make one before such a HAVING a GROUP BY, as MySQL does. Raises 1235."""
    having, where = select.args.get("having"), select.args.get("where")
    calls = list_calls(having) if having else []
    if not select.args.get("distinct") or not (
        calls or any(map(list_calls, [*select.expressions, where or exp.true()]))
    ):
        return
    is_simple = not (
        list_all_joins(select) or select.args.get("group") or any(map(contains_window, select.expressions))
    )
    if not select.args.get("group") and any(map(contains_aggregate, [*select.expressions, having or exp.true()])):
        return  # The result has one row.
    if is_simple and _selects_key(select, plan_ctx):
        select.set("distinct", None)
    elif calls:
        is_listed = not any(item.is_star or list_calls(item) for item in select.expressions)
        if not (is_simple and is_listed) or (where and list_calls(where)):
            raise refuse_call(calls[0], "the HAVING of this query with DISTINCT")
        select.set("distinct", None)
        select.set(
            "group", exp.Group(expressions=[exp.Literal.number(at + 1) for at in range(len(select.expressions))])
        )


def _selects_key(select: exp.Select, plan_ctx: PlanContext) -> bool:
    table = _find_table(select.args["from_"].this, plan_ctx)
    if select.ctes or table is None or table.key_index is None:
        return False
    names = {item.unalias().name.lower() for item in select.expressions if isinstance(item.unalias(), exp.Column)}
    return any(item.is_star for item in select.expressions) or names.issuperset(map(str.lower, table.key_columns))


def is_fixed_call(call: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return True unless `call` is that of a stored function which MySQL evaluates more than once."""
    routine = called_function(call, plan_ctx)
    return routine is None or (routine.deterministic and call.find(exp.Column) is None)
