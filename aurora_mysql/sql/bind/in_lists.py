"""Translate long literal lists in IN and CASE (see `sql/parse/rewrites/list_rewrite.py`) to list parameters.

``a IN (1, 2, ...)`` becomes ``a IN (SELECT unnest($1))``. This works for values that are compared directly or after
case folding. :mod:`.mixed_in_lists` handles most others. The rest is expanded item by item and pinned in the plan.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, cast

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import collation_key, pads_space
from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.engine.rows.case_stats import key_in_case
from aurora_mysql.sql.bind.mixed_in_lists import try_translate_mixed_in
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.branch_text import with_branch_text
from aurora_mysql.sql.lower.duckdb.comparison_keys import bytewise, collated_sql, is_ci, is_irregular
from aurora_mysql.sql.lower.duckdb.expression import CONNECTION_COLLATION, TypedSql, as_number
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.parser import LIST_PARAM, ROW_LIST_PARAMS, literal_text
from aurora_mysql.sql.parse.rewrites.list_rewrite import CASE_OF_LIST, EACH
from aurora_mysql.sql.parse.rewrites.mixed_lists import ANY_OF
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types

_BIGINT_DIGITS = 19


def can_fold(e: TypedSql) -> bool:
    """Return True if `e` can be compared with strings through their case-insensitive collation keys."""
    is_foldable = (
        e.type.kind == "string" and not e.key_sql and is_ci(e.type.collation) and not pads_space(e.type.collation)
    )
    return is_foldable and not (e.is_literal or e.explicit or is_irregular(e) or operators.has_literals(e))


def folded_operand(translator: ScalarTranslator, e: TypedSql) -> tuple[str, Callable[[Any], Any]]:
    """Return the SQL of `e` for such a comparison, and the function that folds a literal to match."""
    collation, case = e.type.collation or CONNECTION_COLLATION, e.one_case
    if case is None:
        return collated_sql(e), partial(collation_key, collation=collation)
    translator.builder.assume(case)
    return bytewise(e.sql), partial(key_in_case, collation=collation, upper=case.upper)


def try_translate_in(
    translator: ScalarTranslator, node: exp.In, left: list[exp.Expression] | None, scope: Scope
) -> TypedSql | None:
    """Translate IN with a long list for a value or the row `left`. Return None if the list must be expanded."""
    if scope.clause != "where clause" and (scope.clause != "field list" or scope.group is not None):
        return None
    if (values := mixed_values(translator, node)) is not None:
        return (
            None
            if left is not None
            else try_translate_mixed_in(translator.builder, translator.expr(node.this, scope), values)
        )
    rows = ROW_LIST_PARAMS in node.meta
    literals: list[exp.Expression] = node.expressions[0].expressions if rows else node.expressions
    items = [node.this] if left is None else left
    if rows == (left is None) or len(items) != len(literals):
        return None
    subjects = [translator.expr(item, scope) for item in items]
    operands = [_list_operands(translator, e, literal) for e, literal in zip(subjects, literals, strict=True)]
    sides = [side for side in operands if side is not None]
    if len(sides) < len(operands):
        return (
            None
            if rows
            else try_translate_mixed_in(translator.builder, subjects[0], _pinned_list(translator, literals[0]))
        )
    subject = ", ".join(subject for subject, _ in sides)
    lists = ", ".join(f"unnest({values})" for _, values in sides)
    return TypedSql(f"({subject if len(sides) == 1 else f'({subject})'} IN (SELECT {lists}))", types.BOOL)


def mixed_values(translator: ScalarTranslator, node: exp.In) -> tuple[Value, ...] | None:
    """Return and pin the list of an IN that :mod:`aurora_mysql.sql.parse.rewrites.mixed_lists` collapsed, else None."""
    only = node.expressions[0] if len(node.expressions) == 1 else None
    if not isinstance(only, exp.Anonymous) or only.this != ANY_OF or not has_list(translator, only):
        return None
    return _pinned_list(translator, only.expressions[0])


def _pinned_list(translator: ScalarTranslator, first: exp.Expression) -> tuple[Any, ...]:
    translator.builder.plan_ctx.pinned_params.add(first.meta["param"])
    return cast("tuple[Any, ...]", translator.builder.plan_ctx.params[first.meta["param"]])


def _list_operands(translator: ScalarTranslator, e: TypedSql, literal: exp.Expression) -> tuple[str, str] | None:
    """Return the SQL of `e` and of the list that `literal` stands for, in a common type, or None."""
    convert: Callable[[Any], Any] = list
    if (e.type.integral or _is_short_decimal(e.type)) and not e.type.is_year and not literal.is_string:
        subject, kind = as_number(e).sql, "BIGINT"
    elif e.type.integral and not e.type.is_year and _are_integers(translator, literal):
        subject, kind, convert = as_number(e).sql, "BIGINT", _integers
    elif can_fold(e) and literal.is_string:
        subject, fold = folded_operand(translator, e)
        kind, convert = "VARCHAR", partial(_fold_all, fold)
    else:
        return None
    return subject, f"CAST({translator.builder.param(ConvertedParam(literal.meta['param'], convert))} AS {kind}[])"


def _is_short_decimal(t: types.SqlType) -> bool:
    """Return True if DuckDB has a type that holds both this decimal and any BIGINT."""
    return t.kind == "decimal" and t.display_scale is None and t.scale <= types.MAX_DIGITS - _BIGINT_DIGITS


def _are_integers(translator: ScalarTranslator, first: exp.Expression) -> bool:
    """Return True if the list holds quoted integers, as untyped drivers send them. Pins the list in the plan."""
    return all(
        text.isascii() and text.isdigit() and len(text) < _BIGINT_DIGITS for text in _pinned_list(translator, first)
    )


def _integers(texts: Any) -> Any:
    return list(map(int, texts))


def _fold_all(fold: Callable[[Any], Any], texts: Any) -> Any:
    """Fold all strings, in one call where possible, because this runs on the event loop."""
    joined = ",".join(texts)
    if joined.isascii() and joined.count(",") == len(texts) - 1:
        return fold(joined).split(",")
    return [fold(text) for text in texts]


def expand_list(translator: ScalarTranslator, node: exp.In) -> list[exp.Expression]:
    if (values := mixed_values(translator, node)) is not None:
        translator.builder.cacheable = False  # as cache keys, 1, 1.0 and 1e0 would be equal
        return [_literal(value) for value in values]
    if LIST_PARAM in node.meta:
        return _literals(translator, node.expressions[0])
    columns = [_literals(translator, literal) for literal in node.expressions[0].expressions]
    return [exp.Tuple(expressions=list(row)) for row in zip(*columns, strict=True)]


def _literals(translator: ScalarTranslator, first: exp.Expression) -> list[exp.Expression]:
    """Return literal nodes for the list that `first` stands for, and pin it in the plan."""
    return [_literal(value) for value in _pinned_list(translator, first)]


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


def has_list(translator: ExpressionTranslator, node: exp.Expression) -> bool:
    """Return True if `node` is an internal call that stands for a list, not a user's function of the same name."""
    if not isinstance(node, exp.Anonymous) or node.this not in (CASE_OF_LIST, EACH, ANY_OF):
        return False
    indexes = [literal.meta.get("param") for literal in node.find_all(exp.Literal)]
    return any(index is not None and isinstance(translator.builder.plan_ctx.params[index], tuple) for index in indexes)


def translate_list_call(translator: ScalarTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    """Translate a call for which `has_list` is true."""
    if node.this == CASE_OF_LIST:
        return _case(translator, node, scope)
    t, values = _bind_list(translator, node.expressions[0])
    return TypedSql(f"unnest({values})", t)


def _bind_list(translator: ScalarTranslator, first: exp.Expression) -> tuple[types.SqlType, str]:
    """Return the element type and the bound parameter of the list that `first` stands for."""
    t = types.STRING if first.is_string else types.INT
    return t, f"CAST({translator.builder.param(ConvertedParam(first.meta['param'], list))} AS {types.duckdb_type(t)}[])"


def _case(translator: ScalarTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    """Translate a CASE over lists: the result paired with the first matching key, or else the default."""
    subject, key, result, default = node.expressions
    sides = _list_operands(translator, translator.expr(subject, scope), key)
    if sides is None:
        branches = [
            exp.If(this=key, true=value)
            for key, value in zip(_literals(translator, key), _literals(translator, result), strict=True)
        ]  # fmt: skip
        return translator.case(exp.Case(this=subject, ifs=branches, default=default), scope)
    t, results = _bind_list(translator, result)
    alias = translator.builder.alias("l")
    lists = f"SELECT unnest({sides[1]}) AS k, unnest({results}) AS v, generate_subscripts({sides[1]}, 1) AS n"
    lookup = TypedSql(
        f"(SELECT arg_min({alias}.v, {alias}.n) FROM ({lists}) AS {alias} WHERE {alias}.k = {sides[0]})", t
    )
    choices = [lookup, translator.expr(default, scope)]
    sqls, t = operators.unify_branches(translator.builder, choices)

    def choose(sqls: list[str]) -> str:
        return sqls[0] if isinstance(default, exp.Null) else f"coalesce({', '.join(sqls)})"

    return with_branch_text(TypedSql(choose(sqls), t.without_declaration()), choices, choose, is_shown=True)
