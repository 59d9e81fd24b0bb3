"""Find the side effects of a statement, and the expressions that depend on them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from sqlglot import exp

from aurora_mysql.catalog.model import Routine
from aurora_mysql.sql.bind.stateful import READS_NEW_VALUE, TESTS_EACH_ROW
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import call_name, is_aggregate
from aurora_mysql.sql.functions.builtins import find_function
from aurora_mysql.sql.parse.parentheses import conjuncts
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.routines.function import is_pure, user_variables_of

_SEARCHES = exp.EQ, exp.NullSafeEQ, exp.In, exp.Between, exp.LT, exp.LTE, exp.GT, exp.GTE


def pending_nodes(node: exp.Expression) -> Iterator[exp.Expression]:
    """Yield the nodes that run with `node`, except the parts of column names and materialized subqueries."""
    stack = [node]
    while stack:
        part = stack.pop()
        if not (isinstance(part, exp.Select) and "filled" in part.meta):
            yield part
            if type(part) is not exp.Column:
                stack += part.iter_expressions()


def is_assignment(node: exp.Expression) -> bool:
    return isinstance(node, exp.PropertyEQ) and isinstance(node.this, exp.Parameter)


def assigned_names(node: exp.Expression) -> set[str]:
    """Return the lower-case names of the variables that `node` assigns."""
    return {part.this.name.lower() for part in pending_nodes(node) if is_assignment(part)}


def called_function(node: exp.Expression, plan_ctx: PlanContext) -> Routine | None:
    """Return the stored function if `node` is a call of one, with or without the name of its database."""
    if isinstance(node, exp.Dot) and isinstance(node.expression, exp.Anonymous):
        return plan_ctx.catalog.routine(node.this.name, "FUNCTION", node.expression.name)
    if not isinstance(node, exp.Anonymous) or isinstance(node.parent, exp.Dot):
        return None
    routine = plan_ctx.catalog.routine(plan_ctx.database, "FUNCTION", node.name)
    return None if routine is None or is_aggregate(node) or find_function(node) is not None else routine


def impure_functions(nodes: Iterable[exp.Expression], plan_ctx: PlanContext) -> list[Routine]:
    """Return the stored functions in `nodes` that have side effects or read the session's state."""
    if not plan_ctx.catalog.routines:
        return []
    called = (called_function(part, plan_ctx) for node in nodes for part in pending_nodes(node))
    return [routine for routine in called if routine is not None and not is_pure(routine, plan_ctx.catalog)]


def _stores_insert_id(node: exp.Expression) -> bool:
    """Return True for LAST_INSERT_ID() of a value that may differ between rows, of which the last one counts."""
    return call_name(node) == "last_insert_id" and not all(isinstance(one, exp.Literal) for one in node.expressions)


def has_effects(node: exp.Expression, plan_ctx: PlanContext) -> bool:
    if {exp.PropertyEQ, exp.Anonymous}.isdisjoint(map(type, list_nodes(node))):
        return False
    is_found = any(is_assignment(part) or _stores_insert_id(part) for part in pending_nodes(node))
    return is_found or bool(impure_functions([node], plan_ctx))


def _list_leading_columns(statement: exp.Expression, plan_ctx: PlanContext) -> set[str]:
    """Return the lower-case name of each index's first column, if the statement reads a single table."""
    owner = statement.args.get("from_") if isinstance(statement, exp.Select) else statement
    node = None if owner is None else owner.this
    if not isinstance(node, exp.Table) or node.args.get("joins"):
        return set()
    if any(map(statement.args.get, ("joins", "using", "with_"))):
        return set()
    table = plan_ctx.catalog_of(node).table(node.db or plan_ctx.database, node.name)
    return set() if table is None else {index.columns[0].lower() for index in table.indexes if index.columns[0]}


def _is_called_per_row(node: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return True for a condition's call with effects, unless it is deterministic and has constant arguments."""
    if (routine := called_function(node, plan_ctx)) is None or is_pure(routine, plan_ctx.catalog):
        return False
    return not routine.deterministic or node.find(exp.Column) is not None


def _mark_row_tests(statement: exp.Expression, plan_ctx: PlanContext) -> list[exp.Expression]:
    """Mark and return the terms of WHERE that call a function with effects, if another term searches an index.

    Without such a search, the ordinary query would return and lock the whole table.
    """
    where, tests, others = statement.args.get("where"), list[exp.Expression](), list[exp.Expression]()
    # Only DuckDB has all aggregates and windows, and the ordinary query of SKIP LOCKED needs its LIMIT.
    needs_duckdb = any(map(statement.args.get, ("group", "having"))) or any(
        isinstance(part, exp.Window | exp.MatchAgainst)
        or (is_aggregate(part) and not isinstance(part, exp.Count | exp.Sum | exp.Min | exp.Max))
        or (isinstance(part, exp.Lock) and part.args.get("wait") is not None)
        for part in pending_nodes(statement)
    )
    if where is None or needs_duckdb:
        return []
    for term in conjuncts(where.this):
        has_call = any(_is_called_per_row(part, plan_ctx) for part in pending_nodes(term))
        (tests if has_call and term.find(exp.Query) is None else others).append(term)
    operands = (part for term in others if isinstance(term, _SEARCHES) for part in term.iter_expressions())
    searched = {part.name.lower() for part in operands if isinstance(part, exp.Column)}
    if searched.isdisjoint(_list_leading_columns(statement, plan_ctx)):
        return []
    for part in (part for term in tests for part in pending_nodes(term)):
        if _is_called_per_row(part, plan_ctx):
            (part.expression if isinstance(part, exp.Dot) else part).meta[TESTS_EACH_ROW] = True
    return tests


@dataclass(frozen=True, slots=True)
class Effects:
    """The state that can change from one row of a statement to the next."""

    plan_ctx: PlanContext
    variables: frozenset[str]
    #: The stateful expressions call an impure function, which may change the result of any other stored function.
    has_calls: bool

    @staticmethod
    def try_find(statement: exp.Expression, plan_ctx: PlanContext, *, has_rows: bool = True) -> Effects | None:
        """Return the effects of a SELECT, UPDATE or DELETE, or None if DuckDB alone gives MySQL's result."""
        if not has_effects(statement, plan_ctx):
            return None
        variables = assigned_names(statement)
        functions = impure_functions([*statement.expressions, *_mark_row_tests(statement, plan_ctx)], plan_ctx)
        shared = {name for routine in functions for name in user_variables_of(routine, plan_ctx.catalog)}
        items = statement.expressions if isinstance(statement, exp.Select) else []
        stores_id = any(_stores_insert_id(part) for item in items for part in pending_nodes(item))
        if not variables and not stores_id and not (functions and (has_rows or shared)):
            return None
        plan_ctx.assigned_variables |= variables | shared
        return Effects(plan_ctx, frozenset(variables | shared), bool(functions))

    def is_stateful(self, node: exp.Expression) -> bool:
        """Return True if `node`, a value, must be evaluated row by row."""
        return self.is_stateful_condition(node) or any(
            _stores_insert_id(part) or (self.has_calls and called_function(part, self.plan_ctx))
            for part in pending_nodes(node)
        )

    def is_stateful_condition(self, node: exp.Expression) -> bool:
        """Return True if `node` depends on a variable that changes or has a marked call. DuckDB handles the others."""
        return any(
            (isinstance(part, exp.Parameter) and part.name.lower() in self.variables)
            or (isinstance(part, exp.Column) and READS_NEW_VALUE in part.meta)
            or (isinstance(part, exp.Anonymous) and TESTS_EACH_ROW in part.meta)
            for part in pending_nodes(node)
        )
