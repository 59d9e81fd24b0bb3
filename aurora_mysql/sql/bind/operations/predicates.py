"""Binds comparisons, IS, NOT, BETWEEN and IN."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import ZERO_DATE
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.comparisons import COMPARISONS, check_comparison, compare
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.names import is_bound_value
from aurora_mysql.sql.bind.operations.implicit_casts import prepare_pair, prepare_range, read_as_bits
from aurora_mysql.sql.bind.operations.subqueries import compare_with_query, selects_several
from aurora_mysql.sql.bind.output import COMPARED
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.rules import binds
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.conversions import (
    make_collated,
    make_condition,
    make_double,
    make_number,
    make_searched,
)
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, Let, Unsupported, share
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList, Or, RepeatedOr, TruthTest, is_null, negate
from aurora_mysql.sql.parse.parentheses import row_items, unwrap
from aurora_mysql.sql.parse.samples import REPETITION, Repetition
from aurora_mysql.sql.parse.trees import make_node
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import (
    NONE,
    check_mix,
    combine_collations,
    comparison_collation,
)
from aurora_mysql.sql.type_rules.comparisons import (
    has_list_collation,
    has_range_collation,
    is_null_if_zero,
)
from aurora_mysql.sql.type_rules.operations import OPERATORS, Operator, QueryOperation

#: The syntax nodes that may stand for a row or a query.
_ROW_FORMS = exp.Paren, exp.Tuple, exp.Anonymous, exp.Query, exp.Any, exp.All
_MIRRORED: dict[ComparisonOperator, ComparisonOperator] = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}


def _pair_items(
    left: list[exp.Expression] | None, right: list[exp.Expression] | None
) -> list[tuple[exp.Expression, exp.Expression]]:
    """Pair the scalars of two rows, including those of nested rows. Raises 1241 if their shapes differ."""
    if left is None or right is None or len(left) != len(right):
        raise mysql_error(ER.OPERAND_COLUMNS, len(left) if left is not None else 1)
    pairs = []
    for a, c in zip(left, right, strict=True):
        pairs += [(a, c)] if row_items(a) is None else _pair_items(row_items(a), row_items(c))
    return pairs


def _bind_pair(binder: Binder, nodes: Sequence[exp.Expression], scope: Scope) -> tuple[Expr, Expr]:
    """Bind two compared values. A numeric parameter beside a TIME takes that type, as MySQL's PREPARE derives it."""
    sides = [binder.bind(nodes[0], scope), binder.bind(nodes[1], scope)]
    for at, node in enumerate(nodes):
        if sides[1 - at].type.kind == "time" and sides[at].type.numeric and is_bound_value(binder.context, node):
            sides[at] = binder.bind_builtin("time", [sides[at]])
    return prepare_pair(binder, *sides)


@binds(*COMPARISONS)
def _bind_comparison(binder: Binder, node: exp.Binary, scope: Scope) -> Expr:
    operator, sides = COMPARISONS[type(node)], (node.args["this"], node.args["expression"])
    if not (isinstance(sides[0], _ROW_FORMS) or isinstance(sides[1], _ROW_FORMS)):
        return _name(compare(binder.context, operator, *_bind_pair(binder, sides, scope)), OPERATORS[node.key])
    left, right = map(row_items, sides)
    if isinstance(sides[1], exp.Any | exp.All):
        operation: QueryOperation = "all" if isinstance(sides[1], exp.All) else "any"
        if left is not None and (operator, operation) not in (("=", "any"), ("<>", "all")):
            raise mysql_error(ER.OPERAND_COLUMNS, 1)
        return compare_with_query(binder, operation, operator, left or sides[:1], unwrap(sides[1].this), scope)
    if all(isinstance(unwrap(side), exp.Query) for side in sides) and any(map(selects_several, sides)):
        return compare_with_query(binder, "with_row", operator, sides[:1], unwrap(sides[1]), scope)
    for row, other, mirrored in ((left, sides[1], operator), (right, sides[0], _MIRRORED.get(operator, operator))):
        if isinstance(query := unwrap(other), exp.Query) and row is not None:
            return compare_with_query(binder, "with_row", mirrored, row, query, scope)
        if isinstance(query, exp.Select):
            COMPARED.set(query, True)
    nodes = [sides] if left is None and right is None else _pair_items(left, right)
    pairs = [_bind_pair(binder, pair, scope) for pair in nodes]
    for pair in pairs:
        check_comparison(binder.context, operator, *pair)
    return _name(binder.context.comparer.compare_rows(operator, pairs), OPERATORS[node.key])


def _name(e: Expr, operation: Operator) -> Expr:
    """Make the new node `e` the written node of an operation."""
    e.operation = operation
    return e


@binds(exp.Not)
def _bind_not(binder: Binder, node: exp.Not, scope: Scope) -> Expr:
    if isinstance(node.this, exp.Is) and isinstance(node.this.expression, exp.Null):
        return _name(negate(is_null(binder.bind(node.this.this, scope))), "is")
    return _name(negate(make_condition(binder.bind(node.this, scope))), "not")


@binds(exp.Is)
def _bind_is(binder: Binder, node: exp.Is, scope: Scope) -> Expr:
    e = binder.bind(node.this, scope)
    expected = node.expression
    if isinstance(expected, exp.Boolean):
        return TruthTest(types.BOOL, (make_condition(e),), operation="is", expected=bool(expected.this))
    if not isinstance(expected, exp.Null):
        raise unsupported("IS")
    user = node.parent
    while isinstance(user, exp.Paren | exp.And | exp.Or):
        user = user.parent
    if scope.clause == "where clause" and not isinstance(user, exp.Not | exp.Is) and is_null_if_zero(e):
        is_zero = Comparison(types.BOOL, (e, Constant(types.DATE, written=ZERO_DATE)), operator="=")
        return Or(types.BOOL, (is_null(e), is_zero), operation="is")
    return _name(is_null(e), "is")


@binds(exp.Between)
def _bind_between(binder: Binder, node: exp.Between, scope: Scope) -> Expr:
    context, args = binder.context, [binder.bind(node.args[key], scope) for key in ("this", "low", "high")]
    check_mix(context.settings, args, "between")
    args = prepare_range(args)
    e, low, high = _unify_range(context, args)
    tests = compare(context, ">=", e, low, is_listed=True), compare(context, "<=", e, high, is_listed=True)
    return _name(share(args[:1] if e.keeps_value else [e], And(types.BOOL, tests)), "between")


def _unify_range(context: BindContext, args: Sequence[Expr]) -> Sequence[Expr]:
    """Convert the operands of BETWEEN where its two comparisons would otherwise use different types."""
    e, low, high = args
    if e.type.numeric and low.type.numeric and high.type.numeric:
        return args
    if has_range_collation(args):
        name = comparison_collation(args, "between", context.settings.collation_connection)
        return [make_collated(one, name) for one in args]
    if any(one.type.temporal for one in args):
        has_number = any(one.type.numeric and not one.is_literal for one in args)
        return [make_number(one) if has_number and one.type.temporal else one for one in args]
    if e.type.textual and (low.type.numeric or high.type.numeric):
        # One numeric limit makes both comparisons numeric, also for JSON.
        if e.type.kind != "binary" and all(one.type.numeric or one.type.textual for one in args):
            return list(map(make_double, args))
        return [e, *(make_number(one) if one.type.textual else one for one in (low, high))]
    return list(map(make_searched, args)) if all(one.type.kind in ("json", "string") for one in args) else args


@binds(exp.In)
def _bind_in(binder: Binder, node: exp.In, scope: Scope) -> Expr:
    left = row_items(node.this)
    if (query := node.args.get("query")) is not None:
        return compare_with_query(binder, "in_query", "=", left or [node.this], unwrap(query), scope)
    items = node.expressions
    if left is not None and any(map(row_items, left)):
        rows = [_pair_items(left, row_items(item)) for item in items]
        left, items = [a for a, _ in rows[0]], [make_node(exp.Tuple, expressions=[c for _, c in row]) for row in rows]
    subjects = [binder.bind(item, scope) for item in left or [node.this]]
    bind_list = _bind_value_list if left is None else _bind_row_list
    repetition = REPETITION.get(node)
    is_listed = len(items) > 1 and (repetition is None or not repetition.is_chain)
    listed = bind_list(binder, subjects, items, scope, is_listed)
    return _name(listed if repetition is None else _repeat(listed, repetition), "in")


def _repeat(e: Expr, repetition: Repetition) -> Expr:
    """Turn the IN of a sample into one for any number of items."""
    match e:
        case Let():
            return replace(e, args=(*e.args[:-1], _repeat(e.args[-1], repetition)))
        case InList():
            return replace(e, repetition=repetition)
        case Or():
            return RepeatedOr(e.type, e.args, repetition=repetition)
    return Unsupported(e.type, (e,))


def _bind_value_list(
    binder: Binder, subjects: list[Expr], items: list[exp.Expression], scope: Scope, is_listed: bool
) -> Expr:
    context, (e,), values = binder.context, subjects, [binder.bind(item, scope) for item in items]
    if not values:
        raise mysql_error(ER.PARSE_ERROR, ")", 1)
    values = [read_as_bits(value, e) for value in values]
    args = [e, *values]
    check_mix(context.settings, args, " IN ")
    if has_list_collation(args):
        name = comparison_collation(args, " IN ", context.settings.collation_connection)
        e, *values = (make_collated(arg, name) for arg in args)
    else:
        for value in values:
            check_comparison(context, "=", e, value, is_listed=is_listed)
    return context.comparer.compare_with_list(e, values, is_listed=is_listed)


def _bind_row_list(
    binder: Binder, subjects: list[Expr], items: list[exp.Expression], scope: Scope, is_listed: bool
) -> Expr:
    context = binder.context
    connection = context.settings.collation_connection
    nodes = [row_items(item) or () for item in items]
    if any(len(row) != len(subjects) for row in nodes):
        raise mysql_error(ER.OPERAND_COLUMNS, len(subjects))
    rows = [[read_as_bits(binder.bind(item, scope), subjects[at]) for at, item in enumerate(row)] for row in nodes]

    def compare_item(a: Expr, c: Expr) -> Expr:
        # In a list of several rows, conflicting collations give way to that of the subject.
        if is_listed and a.type.kind == c.type.kind == "string" and combine_collations([a, c], connection)[1] == NONE:
            c = make_collated(c, a.type.collation or connection)
        return compare(context, "=", a, c, is_listed=is_listed)

    return share(
        subjects,
        Or(types.BOOL, [And(types.BOOL, list(map(compare_item, subjects, row, strict=False))) for row in rows]),
    )
