"""Find the side effects of a statement, and the expressions that depend on them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from sqlglot import exp

from aurora_mysql.catalog.stored_programs import Routine
from aurora_mysql.sql.bind.output import FILLED
from aurora_mysql.sql.bind.stateful import ASSIGNED_AT_END, READS_NEW_VALUE, STATEFUL_CALL, STATEFUL_READ
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import call_name, contains_window, is_aggregate
from aurora_mysql.sql.functions.lookup import find_function
from aurora_mysql.sql.parse.into_targets import ASSIGNED_ITEMS, find_target_name, list_targets
from aurora_mysql.sql.parse.parentheses import conjuncts, unwrap
from aurora_mysql.sql.parse.trees import iter_children, list_nodes
from aurora_mysql.sql.routines.usage import is_pure, user_variables_of

_SEARCHES = exp.EQ, exp.NullSafeEQ, exp.In, exp.Between, exp.LT, exp.LTE, exp.GT, exp.GTE, exp.Like, exp.Is


def pending_nodes(node: exp.Expression) -> Iterator[exp.Expression]:
    """Yield the nodes that run with `node`, except the parts of column names and materialized subqueries."""
    stack = [node]
    while stack:
        part = stack.pop()
        if not (isinstance(part, exp.Select) and FILLED.is_on(part)):
            yield part
            if type(part) is not exp.Column:
                stack += iter_children(part)


def is_assignment(node: exp.Expression) -> bool:
    """Return True for ``@v := value``, unless that is assigned only after the query."""
    return isinstance(node, exp.PropertyEQ) and isinstance(node.this, exp.Parameter) and not ASSIGNED_AT_END.is_on(node)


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
    called = [called_function(part, plan_ctx) for node in nodes for part in pending_nodes(node)]
    return [routine for routine in called if routine is not None and not is_pure(routine, plan_ctx.catalog)]


def _uses_insert_id(node: exp.Expression) -> bool:
    return call_name(node) == "last_insert_id"


def _stores_insert_id(node: exp.Expression) -> bool:
    """Return True for LAST_INSERT_ID() of a value that may differ between rows, of which the last one counts."""
    return _uses_insert_id(node) and not all(isinstance(one, exp.Literal) for one in node.expressions)


def has_effects(node: exp.Expression, plan_ctx: PlanContext) -> bool:
    if {exp.PropertyEQ, exp.Anonymous}.isdisjoint(map(type, list_nodes(node))):
        return False
    is_found = any(is_assignment(part) or _stores_insert_id(part) for part in pending_nodes(node))
    return is_found or bool(impure_functions([node], plan_ctx))


def _is_called_per_row(node: exp.Expression, plan_ctx: PlanContext) -> bool:
    """Return True for a condition's call with effects, unless it is deterministic and has constant arguments."""
    if (routine := called_function(node, plan_ctx)) is None or is_pure(routine, plan_ctx.catalog):
        return False
    return not routine.deterministic or node.find(exp.Column) is not None


def _list_row_tests(statement: exp.Expression, plan_ctx: PlanContext) -> list[exp.Expression]:
    """Return the terms of WHERE whose calls with effects can alternate with the statement's values."""
    # Only DuckDB has all aggregates and windows, and SKIP LOCKED and NOWAIT must lock no further rows.
    if (where := statement.args.get("where")) is None or any(
        isinstance(part, exp.Window)
        or (is_aggregate(part) and call_name(part) not in ("count", "sum", "min", "max"))
        or (isinstance(part, exp.Lock) and part.args.get("wait") is not None)
        for part in pending_nodes(statement)
    ):
        return []
    outer = where.find_ancestor(exp.Select)
    return [
        term
        for term in conjuncts(where.this)
        if any(_is_called_per_row(part, plan_ctx) and part.parent_select is outer for part in pending_nodes(term))
    ]


def searches_columns(condition: exp.Expression, columns: set[str]) -> bool:
    """Return True if each alternative of `condition` compares one of the lower-case `columns`."""
    if isinstance(condition := unwrap(condition), exp.And | exp.Or):
        combine = any if isinstance(condition, exp.And) else all
        return combine(
            searches_columns(part, columns) for part in condition.flatten() if isinstance(part, exp.Expression)
        )
    operands = map(unwrap, iter_children(condition) if isinstance(condition, _SEARCHES) else ())
    values = (value for one in operands for value in (one.expressions if isinstance(one, exp.Tuple) else [one]))
    return any(isinstance(value, exp.Column) and value.name.lower() in columns for value in values)


def list_leading_columns(nodes: Iterable[exp.Table], plan_ctx: PlanContext) -> set[str]:
    """Return the first column of each index of these tables, in lower case."""
    tables = (plan_ctx.catalog_of(node).table(node.db or plan_ctx.database, node.name) for node in nodes)
    return {index.columns[0].lower() for table in tables if table for index in table.indexes if index.columns[0]}


def _has_index_search(statement: exp.Expression, tests: list[exp.Expression], plan_ctx: PlanContext) -> bool:
    """Return True if an index finds the rows without `tests`, which are terms of WHERE."""
    if not tests or any(map(statement.args.get, ("group", "having"))) or statement.find(exp.MatchAgainst):
        return False
    where = statement.args["where"]
    nodes = [node for node in statement.find_all(exp.Table) if node.parent_select is where.parent_select]
    if any(join.parent_select is where.parent_select for join in statement.find_all(exp.Join)):
        arguments = {id(part) for call in _list_calls(tests, plan_ctx) for part in pending_nodes(call)}
        if any(id(column) not in arguments for test in tests for column in test.find_all(exp.Column)):
            return False  # a test may be the key of the join
    columns = list_leading_columns(nodes, plan_ctx)
    return any(
        searches_columns(term, columns) for term in conjuncts(where.this) if all(term is not test for test in tests)
    )


def shares_variables(statement: exp.Expression, nodes: Iterable[exp.Expression], plan_ctx: PlanContext) -> bool:
    """Return True if `statement` names a user variable that a stored function in `nodes` uses."""
    named = {part.name.lower() for part in pending_nodes(statement) if isinstance(part, exp.Parameter)}
    return not named.isdisjoint(_list_variables(impure_functions(nodes, plan_ctx), plan_ctx))


def _list_variables(functions: Iterable[Routine], plan_ctx: PlanContext) -> set[str]:
    return {name for routine in functions for name in user_variables_of(routine, plan_ctx.catalog)}


def _list_calls(nodes: Iterable[exp.Expression], plan_ctx: PlanContext) -> list[exp.Expression]:
    calls = (part for node in nodes for part in pending_nodes(node) if called_function(part, plan_ctx))
    return [part.expression if isinstance(part, exp.Dot) else part for part in calls]


@dataclass(frozen=True, slots=True)
class Effects:
    """The state that can change from one row of a statement to the next."""

    plan_ctx: PlanContext
    variables: frozenset[str]
    #: The stateful expressions call an impure function, which may change the result of any other stored function.
    has_calls: bool
    stores_insert_id: bool = False

    @staticmethod
    def for_marks(plan_ctx: PlanContext) -> Effects:
        """Return the effects of a statement whose only stateful nodes are those that its planner has marked."""
        return Effects(plan_ctx, frozenset(), has_calls=True)

    @staticmethod
    def try_find(statement: exp.Expression, plan_ctx: PlanContext, *, has_rows: bool = True) -> Effects | None:
        """Return the effects of a SELECT, UPDATE or DELETE, or None if one query gives MySQL's result."""
        if not has_effects(statement, plan_ctx):
            return None
        for call in _list_calls([statement], plan_ctx):
            STATEFUL_CALL.pop(call)  # a subquery that runs by itself has the marks of its statement
        variables = assigned_names(statement)
        parts = [*statement.expressions, *(statement.args.get("windows") or ())]
        tests = _list_row_tests(statement, plan_ctx)
        has_dependents = _list_calls(parts, plan_ctx) or shares_variables(statement, tests, plan_ctx)
        # DuckDB may run any query, and tests its conditions in any order, also for rows that an index would exclude.
        # Without an index the tests stay in the query, which would otherwise return and lock the whole table.
        if has_dependents or _has_index_search(statement, tests, plan_ctx):
            parts += tests
        functions = impure_functions(parts, plan_ctx)
        shared = _list_variables(functions, plan_ctx)
        id_calls = [part for item in statement.expressions for part in pending_nodes(item) if _uses_insert_id(part)]
        # The row writer stores the ids of an UPDATE, which is enough unless a value reads them.
        is_read = isinstance(statement, exp.Select) or not all(call.expressions for call in id_calls)
        stores_id = is_read and any(map(_stores_insert_id, id_calls))
        if not variables and not stores_id and not (functions and (has_rows or shared)):
            return None
        parts += [one for one in iter_children(statement) if one.arg_key in ("group", "having", "order")]
        for call in _list_calls(parts, plan_ctx) if functions else ():
            STATEFUL_CALL.set(call, True)
        plan_ctx.assigned_variables |= variables | shared
        return Effects(plan_ctx, frozenset(variables | shared), bool(functions), stores_id)

    def is_stateful(self, node: exp.Expression) -> bool:
        """Return True if `node`, a value, must be evaluated row by row."""
        depends_on_id = _uses_insert_id if self.stores_insert_id else _stores_insert_id
        return self.is_stateful_condition(node) or any(map(depends_on_id, pending_nodes(node)))

    def is_stateful_condition(self, node: exp.Expression) -> bool:
        """Return True if `node` depends on a variable that changes or has a marked call."""
        return any(
            (isinstance(part, exp.Parameter) and (part.name.lower() in self.variables or STATEFUL_READ.is_on(part)))
            or (isinstance(part, exp.Column) and READS_NEW_VALUE.is_on(part))
            or (isinstance(part, exp.Anonymous) and STATEFUL_CALL.is_on(part))
            for part in pending_nodes(node)
        )


def mark_target_reads(query: exp.Expression) -> bool:
    """Let an item of SELECT ... INTO read the variables of earlier items, which MySQL has assigned by then.

    Return True if there is such a read.
    """
    targets = list_targets(query)
    if len(targets) < 2 or not isinstance(select := unwrap(query), exp.Select):
        return False
    starred_count = max(len(targets) - len(select.expressions), 0)
    reads = [
        node
        for position, item in enumerate(select.expressions)
        for node in _list_late_nodes(item)
        if find_target_name(node) in targets[: position + starred_count] and not _is_computed_first(select, item)
    ]
    for node in reads:
        ASSIGNED_ITEMS.set(node, [at for at, name in enumerate(targets) if name == find_target_name(node)])
        STATEFUL_READ.set(node, True)
    return bool(reads)


def _list_late_nodes(item: exp.Expression) -> list[exp.Expression]:
    """Return the nodes of an item, except for those in aggregates and subqueries, which run before any assignment."""
    nodes = [item]
    for node in nodes:
        if not (is_aggregate(node) or isinstance(node, exp.Query)):
            nodes.extend(iter_children(node))
    return nodes


def _is_computed_first(select: exp.Select, item: exp.Expression) -> bool:
    """Return True if the item is needed to choose the row, or if MySQL would read it from a temporary table."""
    if select.args.get("distinct") or any(map(contains_window, select.expressions)):
        return True
    if select.args.get("group") and any(isinstance(node, exp.Column) for node in _list_late_nodes(item)):
        return True
    clauses = filter(None, map(select.args.get, ("group", "having", "order")))
    return any(
        (isinstance(node, exp.Column) and not node.table and node.name.lower() == item.alias.lower())
        or (isinstance(node.parent, exp.Ordered | exp.Group) and node.is_int and int(node.name) - 1 == item.index)
        for clause in clauses
        for node in clause.find_all(exp.Column, exp.Literal)
    )
