"""Binds long literal lists in IN and CASE (see `sql/parse/rewrites/list_parameters.py`) as list parameters.

This works for values that are compared directly or after case folding. :mod:`.mixed_lists` handles most others. The
rest is expanded item by item and pinned in the plan.
"""

from __future__ import annotations

from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.operations.branches import bind_case, find_branch_scale, unify_branches
from aurora_mysql.sql.bind.operations.mixed_lists import try_bind_mixed_in
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr, mark_unsupported
from aurora_mysql.sql.bound_tree.operators import ListCase, ListIn, ListParameter, ListValues, ShortListIn
from aurora_mysql.sql.bound_tree.predicates import LongInList
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parentheses import row_items
from aurora_mysql.sql.parse.parser import IS_SHORT_LIST, LIST_PARAM, ROW_LIST_PARAMS, literal_text
from aurora_mysql.sql.parse.rewrites.list_parameters import ANY_OF, CASE_OF_LIST, EACH
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import common_collation
from aurora_mysql.sql.type_rules.comparisons import can_fold
from aurora_mysql.sql.type_rules.typed import Operand

_BIGINT_DIGITS = 19


def is_long_in(context: BindContext, node: exp.In) -> bool:
    return LIST_PARAM.is_on(node) or ROW_LIST_PARAMS.is_on(node) or _find_mixed_values(context, node) is not None


def try_bind_in(context: BindContext, node: exp.In, subjects: list[Expr], scope: Scope) -> Expr | None:
    """Bind IN with a long list for a value or a row. Return None if the list must be expanded."""
    if scope.clause != "where clause" and (scope.clause != "field list" or scope.group is not None):
        return None
    has_rows = ROW_LIST_PARAMS.is_on(node)
    literals: list[exp.Expression] = node.expressions[0].expressions if has_rows else node.expressions
    if has_rows == (row_items(node.this) is None) or len(subjects) != len(literals):
        return None
    if (values := _find_mixed_values(context, node)) is not None:
        return try_bind_mixed_in(context, subjects[0], values)
    if IS_SHORT_LIST.get(literals[0]):  # a sample's plan has shown that the values need no conversion
        return ShortListIn(types.BOOL, subjects, operation="in", source=describe_list(literals[0]))
    if all(_takes_list(context, *pair) for pair in zip(subjects, literals, strict=True)):
        return ListIn(types.BOOL, subjects, operation="in", lists=list(map(describe_list, literals)))
    return None if has_rows else try_bind_mixed_in(context, subjects[0], _pinned_list(context, literals[0]))


def make_list_search(context: BindContext, node: exp.In, subjects: list[Expr], expansion: Expr) -> Expr:
    """Return IN with a long list. The row executor can search one parameter of integers or strings."""
    e = subjects[0]
    first = node.expressions[0]
    if LIST_PARAM.is_on(node) and isinstance(first, exp.Literal):
        search = partial(
            LongInList, types.BOOL, subjects, operation="in", list_index=PARAM.read(first), expansion=expansion
        )
        if first.is_string and e.type.kind == "string":
            return search(
                collation=common_collation(e, Operand(types.STRING), "=", context.settings.collation_connection)
            )
        if not first.is_string and e.type.kind in ("int", "uint") and not e.type.is_year and first.this.isdecimal():
            return search()
    return mark_unsupported(expansion)


def describe_list(first: exp.Expression) -> ListParameter:
    """Describe the list that the literal `first` stands for."""
    return ListParameter(PARAM.read(first), types.STRING if first.is_string else types.INT)


def _takes_list(context: BindContext, e: Expr, first: exp.Expression) -> bool:
    """Return True if `e` has a common type with all values of the list that `first` stands for."""
    if e.type.integral:
        return not e.type.is_year and (not first.is_string or _are_integers(context, first))
    return can_fold(e) if first.is_string else _is_short_decimal(e.type)


def _find_mixed_values(context: BindContext, node: exp.In) -> tuple[Value, ...] | None:
    """Return and pin the values of an IN with a mixed list, else None."""
    only = node.expressions[0] if len(node.expressions) == 1 else None
    if not isinstance(only, exp.Anonymous) or only.this != ANY_OF or not has_list(context, only):
        return None
    return _pinned_list(context, only.expressions[0])


def _pinned_list(context: BindContext, first: exp.Expression) -> tuple[Value, ...]:
    context.plan_ctx.pinned_params.add(PARAM.read(first))
    items: tuple[Value, ...] = context.plan_ctx.params[PARAM.read(first)]
    return items


def _is_short_decimal(t: types.SqlType) -> bool:
    """Return True if DuckDB has a type that holds both this decimal and any BIGINT."""
    return t.kind == "decimal" and t.display_scale is None and t.scale <= types.MAX_DIGITS - _BIGINT_DIGITS


def _are_integers(context: BindContext, first: exp.Expression) -> bool:
    """Return True if the list holds quoted integers, as untyped drivers send them. Pins the list in the plan."""
    return all(
        text.isascii() and text.isdigit() and len(text) < _BIGINT_DIGITS for text in _pinned_list(context, first)
    )


def expand_list(context: BindContext, node: exp.In) -> list[exp.Expression]:
    if (values := _find_mixed_values(context, node)) is not None:
        context.cacheable = False  # as cache keys, 1, 1.0 and 1e0 would be equal
        return [_literal(value) for value in values]
    if LIST_PARAM.is_on(node):
        return _literals(context, node.expressions[0])
    columns = [_literals(context, literal) for literal in node.expressions[0].expressions]
    return [exp.Tuple(expressions=list(row)) for row in zip(*columns, strict=True)]


def _literals(context: BindContext, first: exp.Expression) -> list[exp.Expression]:
    """Return literal nodes for the list that `first` stands for, and pin it in the plan."""
    return [_literal(value) for value in _pinned_list(context, first)]


def _literal(value: Value) -> exp.Expression:
    if value is None:
        return exp.Null()
    if isinstance(value, bytes):
        digits = exp.HexString(this=value.hex())
        return digits if isinstance(value, BytesLiteral) else exp.Introducer(this="_binary", expression=digits)
    if isinstance(value, str):
        return exp.Literal.string(value)
    text = literal_text(value)
    number = exp.Literal(this=text.removeprefix("-"), is_string=False)
    return exp.Neg(this=number) if text[0] == "-" else number


def has_list(context: BindContext, node: exp.Expression) -> bool:
    """Return True if `node` is an internal call that stands for a list, not a user's function of the same name."""
    if not isinstance(node, exp.Anonymous) or node.this not in (CASE_OF_LIST, EACH, ANY_OF):
        return False
    indexes = [PARAM.get(literal) for literal in node.find_all(exp.Literal)]
    return any(index is not None and isinstance(context.plan_ctx.params[index], tuple) for index in indexes)


def bind_list_call(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    """Bind a call for which `has_list` is true."""
    if node.this != CASE_OF_LIST:
        source = describe_list(node.expressions[0])
        return ListValues(source.type, operation="list_values", source=source)
    context, (subject, key, result, default) = binder.context, node.expressions
    if not _takes_list(context, value := binder.bind(subject, scope), key):
        pairs = zip(_literals(context, key), _literals(context, result), strict=True)
        case = exp.Case(this=subject, ifs=[exp.If(this=one, true=other) for one, other in pairs], default=default)
        return mark_unsupported(bind_case(binder, case, scope))
    results = describe_list(result)
    choices = [ListValues(results.type, operation="list_values", source=results), binder.bind(default, scope)]
    t = unify_branches(context, choices).without_declaration()
    e = ListCase(t, (value, choices[1]), operation="list_case", keys=describe_list(key), results=results)
    e.branch_scale = find_branch_scale(t, choices, is_shown=True)
    return e
