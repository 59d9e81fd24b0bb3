"""Binds comparisons, IS, NOT, BETWEEN and IN."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import cycle

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import ZERO_DATE
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.names import is_bound_value
from aurora_mysql.sql.bind.operations import long_lists
from aurora_mysql.sql.bind.operations.implicit_casts import prepare_pair, prepare_range, read_as_bits
from aurora_mysql.sql.bind.operations.operators import make_logic
from aurora_mysql.sql.bind.operations.subqueries import compare_with_query, selects_several
from aurora_mysql.sql.bind.output import COMPARED
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.comparisons import (
    COMPARISONS,
    check_comparison,
    compare,
    compare_rows,
    compare_with_list,
    to_searched,
)
from aurora_mysql.sql.bind.row_forms.conversions import to_condition, to_double, to_number
from aurora_mysql.sql.bind.row_forms.nodes import constant, is_null, negate, share
from aurora_mysql.sql.bind.row_forms.repetitions import apply_repetition
from aurora_mysql.sql.bind.rules import binds
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_operand
from aurora_mysql.sql.bound_tree.operators import BoundComparison, BoundIn, BoundIs
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.parse.parentheses import row_items, unwrap
from aurora_mysql.sql.parse.samples import REPETITION
from aurora_mysql.sql.parse.trees import make_node
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import (
    NONE,
    as_searched,
    check_mix,
    combine_collations,
    comparison_collation,
    derive_collated_type,
)
from aurora_mysql.sql.type_rules.comparisons import (
    has_list_collation,
    is_integer_list,
    is_null_if_zero,
    pair_rows,
    prepare_between,
)
from aurora_mysql.sql.type_rules.numbers import derive_number_type
from aurora_mysql.sql.type_rules.typed import Operand, Typed

_BETWEEN: tuple[ComparisonOperator, ComparisonOperator] = ">=", "<="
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


def _bind_pair(binder: Binder, nodes: Sequence[exp.Expression], scope: Scope) -> tuple[BoundExpr, BoundExpr]:
    """Bind two compared values. A numeric parameter beside a TIME takes that type, as MySQL's PREPARE derives it."""
    sides = [binder.bind(node, scope) for node in nodes]
    for at, node in enumerate(nodes):
        if sides[1 - at].type.kind == "time" and sides[at].type.numeric and is_bound_value(binder.context, node):
            sides[at] = binder.bind_builtin("time", [sides[at]])
    return prepare_pair(binder, *sides)


@binds(*COMPARISONS)
def _bind_comparison(binder: Binder, node: exp.Binary, scope: Scope) -> BoundExpr:
    operator, sides = COMPARISONS[type(node)], (node.this, node.expression)
    left, right = map(row_items, sides)
    if isinstance(sides[1], exp.Any | exp.All):
        if left is not None and (operator, sides[1].key) not in (("=", "any"), ("<>", "all")):
            raise mysql_error(ER.OPERAND_COLUMNS, 1)
        return compare_with_query(binder, sides[1].key, operator, left or sides[:1], unwrap(sides[1].this), scope)
    if all(isinstance(unwrap(side), exp.Query) for side in sides) and any(map(selects_several, sides)):
        return compare_with_query(binder, "with_row", operator, sides[:1], unwrap(sides[1]), scope)
    for row, other, mirrored in ((left, sides[1], operator), (right, sides[0], _MIRRORED.get(operator, operator))):
        if isinstance(query := unwrap(other), exp.Query) and row is not None:
            return compare_with_query(binder, "with_row", mirrored, row, query, scope)
        if isinstance(query, exp.Select):
            query.meta[COMPARED] = True
    nodes = [sides] if left is None and right is None else _pair_items(left, right)
    pairs = [_bind_pair(binder, pair, scope) for pair in nodes]
    for pair in pairs:
        check_comparison(binder.context, operator, *pair)
    e = BoundComparison(node.key, types.BOOL, [side for pair in pairs for side in pair], operator=operator)
    return binder.add_row_form(e, lambda context, _: compare_rows(context, operator, pairs))


@binds(exp.Not)
def _bind_not(binder: Binder, node: exp.Not, scope: Scope) -> BoundExpr:
    if isinstance(node.this, exp.Is) and isinstance(node.this.expression, exp.Null):
        return _bind_is(binder, node.this, scope, null_test="NOT NULL")
    return binder.add_row_form(BoundExpr("not", types.BOOL, (binder.bind(node.this, scope),)), make_logic)


@binds(exp.Is)
def _bind_is(binder: Binder, node: exp.Is, scope: Scope, null_test: str = "NULL") -> BoundExpr:
    e, expected = binder.bind(node.this, scope), node.expression
    if not isinstance(expected, exp.Null | exp.Boolean):
        raise unsupported("IS")
    test = null_test if isinstance(expected, exp.Null) else "TRUE" if expected.this else "FALSE"
    user = node.parent
    while isinstance(user, exp.Paren | exp.And | exp.Or):
        user = user.parent
    is_filter = test == "NULL" and scope.clause == "where clause" and not isinstance(user, exp.Not | exp.Is)
    result = BoundIs("is", types.BOOL, (e,), test=test, finds_zero_date=is_filter and is_null_if_zero(e))
    return binder.add_row_form(result, _make_is)


def _make_is(_: BindContext, e: BoundIs) -> Expr:
    (value,) = e.values
    if e.test in ("TRUE", "FALSE"):
        expected = constant(int(e.test == "FALSE"))
        return tree.Comparison(types.BOOL, (negate(to_condition(value)), expected), operator="<=>")
    if e.finds_zero_date:
        is_zero = tree.Comparison(types.BOOL, (value, tree.Constant(types.DATE, value=ZERO_DATE)), operator="=")
        return tree.Or(types.BOOL, (is_null(value), is_zero))
    return is_null(value) if e.test == "NULL" else negate(is_null(value))


@binds(exp.Between)
def _bind_between(binder: Binder, node: exp.Between, scope: Scope) -> BoundExpr:
    context, args = binder.context, [binder.bind(node.args[key], scope) for key in ("this", "low", "high")]
    check_mix(context.settings, args, "between")
    args = prepare_range(binder, args)
    prepared: list[Typed] = prepare_between(context.settings, args, _collate, _to_number, as_searched)
    for operator, limit in zip(_BETWEEN, prepared[1:], strict=True):
        check_comparison(context, operator, prepared[0], limit, is_listed=True)
    return binder.add_row_form(BoundExpr("between", types.BOOL, args), _make_between)


def _to_number(e: Typed) -> Typed:
    return Operand(derive_number_type(e))


def _collate(e: Typed, name: str) -> Typed:
    return Operand(derive_collated_type(e, name), explicit=True)


def _convert_to_number(e: BoundExpr) -> BoundExpr:
    number = to_number(get_operand(e))
    return BoundExpr("number", number.type, (e,), row_form=number)


def _apply_collation(e: BoundExpr, name: str) -> BoundExpr:
    return BoundExpr("collated", derive_collated_type(e, name), (e,), row_form=get_operand(e), explicit=True)


def _make_between(context: BindContext, e: BoundExpr) -> Expr:
    kinds = {"text" if one.type.textual else "number" if one.type.numeric else "other" for one in e.args}
    is_json_number = e.args[0].type.kind == "json" and all(one.type.numeric for one in e.args[1:])
    if is_json_number or (e.args[0].type.kind == "string" and kinds == {"text", "number"}):
        value, low, high = map(to_double, e.values)
        tests = (tree.Comparison(types.BOOL, pair, operator="<=") for pair in ((low, value), (value, high)))
        return share([value], tree.And(types.BOOL, tuple(tests)))
    args = prepare_between(context.settings, e.args, _apply_collation, _convert_to_number, to_searched)
    limits = (compare(context, operator, args[0], args[at], is_listed=True) for at, operator in enumerate(_BETWEEN, 1))
    return share(e.values[:1], tree.And(types.BOOL, tuple(limits)))


@binds(exp.In)
def _bind_in(binder: Binder, node: exp.In, scope: Scope) -> BoundExpr:
    context, left = binder.context, row_items(node.this)
    if (query := node.args.get("query")) is not None:
        return compare_with_query(binder, "in_query", "=", left or [node.this], unwrap(query), scope)
    items = node.expressions
    if left is not None and any(map(row_items, left)) and not long_lists.is_long_in(context, node):
        rows = [_pair_items(left, row_items(item)) for item in items]
        left, items = [a for a, _ in rows[0]], [make_node(exp.Tuple, expressions=[c for _, c in row]) for row in rows]
    subjects = [binder.bind(item, scope) for item in left or [node.this]]
    bind_list = _bind_value_list if left is None else _bind_row_list
    if not long_lists.is_long_in(context, node):
        listed = binder.add_row_form(bind_list(binder, subjects, items, scope), _make_in)
        return apply_repetition(listed, node.meta.get(REPETITION))
    e = long_lists.try_bind_in(context, node, subjects, scope)
    e = e or bind_list(binder, subjects, long_lists.expand_list(context, node), scope)
    e.row_form = long_lists.make_list_search(context, node, subjects)
    return e


def _bind_value_list(binder: Binder, subjects: list[BoundExpr], items: list[exp.Expression], scope: Scope) -> BoundIn:
    context, (e,), values = binder.context, subjects, [binder.bind(item, scope) for item in items]
    if not values:
        raise mysql_error(ER.PARSE_ERROR, ")", 1)
    values = [read_as_bits(value, e) for value in values]
    args, last = [e, *values], values[-1]
    check_mix(context.settings, args, " IN ")
    if not has_list_collation(args):
        for value in values:
            check_comparison(context, "=", e, value, is_listed=len(values) > 1)
        converts_nothing = is_integer_list(e, values) or e.type.kind == last.type.kind == "string"
        if last.param_index is not None and e.origin is not None and converts_nothing:
            context.plan_ctx.repeatable_params.add(last.param_index)
    return BoundIn("in", types.BOOL, args)


def _bind_row_list(binder: Binder, subjects: list[BoundExpr], items: list[exp.Expression], scope: Scope) -> BoundIn:
    rows = [row_items(item) or () for item in items]
    if any(len(row) != len(subjects) for row in rows):
        raise mysql_error(ER.OPERAND_COLUMNS, len(subjects))
    values = [read_as_bits(binder.bind(item, scope), subjects[at]) for row in rows for at, item in enumerate(row)]
    for a, c in zip(cycle(subjects), values):
        # In a list of several rows, conflicting collations give way to that of the subject.
        if len(rows) == 1 or not a.type.kind == c.type.kind == "string":
            check_comparison(binder.context, "=", a, c, is_listed=len(rows) > 1)
    return BoundIn("in", types.BOOL, [*subjects, *values], width=len(subjects))


def _make_in(context: BindContext, e: BoundIn) -> Expr:
    args, connection = e.args, context.settings.collation_connection
    if e.width == 1:
        if has_list_collation(args):
            name = comparison_collation(args, " IN ", connection)
            args = [_apply_collation(arg, name) for arg in args]
        return compare_with_list(context, args[0], args[1:])

    def adopt_left_collation(a: BoundExpr, c: BoundExpr) -> BoundExpr:
        has_conflict = a.type.kind == c.type.kind == "string" and combine_collations([a, c], connection)[1] == NONE
        return _apply_collation(c, a.type.collation or connection) if has_conflict else c

    rows = [[(a, adopt_left_collation(a, c)) for a, c in row] for row in pair_rows(args, e.width)]
    tests = [tuple(compare(context, "=", *pair, is_listed=len(rows) > 1) for pair in row) for row in rows]
    return share(e.values[: e.width], tree.Or(types.BOOL, tuple(tree.And(types.BOOL, test) for test in tests)))
