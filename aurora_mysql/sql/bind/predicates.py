"""Translate predicates on values and rows: comparisons, IS, BETWEEN, IN and LIKE."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import is_language_collation
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind import in_lists, subqueries
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.binary_strings import is_binary_operation
from aurora_mysql.sql.lower.duckdb.coercibility import (
    adopt_left_collation,
    apply_collation,
    check_mix,
    comparison_collation,
    connection_collation,
    search_operand,
)
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_ci, is_implicit_collation, is_irregular
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_boolean,
    as_number,
    as_string,
    evaluate_once,
    text_literal,
    zero_literal,
)
from aurora_mysql.sql.lower.duckdb.like import case_insensitive_like, try_native_pattern
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.parse.parentheses import row_items, unwrap
from aurora_mysql.sql.parse.parser import LIST_PARAM, ROW_LIST_PARAMS
from aurora_mysql.sql.type_rules import types

_MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}


def compare(translator: ScalarTranslator, node: exp.Binary, scope: Scope) -> TypedSql:
    op = operators.COMPARISONS[type(node)]
    left, right = row_items(node.this), row_items(node.expression)
    if isinstance(node.expression, exp.Any | exp.All):
        return subqueries.quantified(translator.selects, op, node, scope)
    if left is not None or right is not None:
        return _compare_rows(translator, op, node, left, right, scope)
    return operators.compare(
        translator.builder,
        op,
        *(subqueries.operand(translator.selects, side, scope) for side in (node.this, node.expression)),
    )


def _compare_rows(
    translator: ScalarTranslator,
    op: str,
    node: exp.Binary,
    left: list[exp.Expression] | None,
    right: list[exp.Expression] | None,
    scope: Scope,
) -> TypedSql:
    if left is not None and isinstance(unwrap(node.expression), exp.Query):
        return subqueries.compare_row(translator.selects, op, left, unwrap(node.expression), scope)
    if right is not None and isinstance(unwrap(node.this), exp.Query):
        return subqueries.compare_row(translator.selects, _MIRRORED.get(op, op), right, unwrap(node.this), scope)
    pairs = [(translator.expr(a, scope), translator.expr(c, scope)) for a, c in _pair_items(left, right)]
    return TypedSql(operators.compare_rows(translator.builder, op, pairs), types.BOOL)


def _pair_items(
    left: list[exp.Expression] | None, right: list[exp.Expression] | None
) -> list[tuple[exp.Expression, exp.Expression]]:
    """Pair the scalars of two rows, including those of nested rows. Raises 1241 if their shapes differ."""
    if left is None or right is None or len(left) != len(right):
        raise mysql_error(1241, len(left) if left is not None else 1)
    pairs = []
    for a, c in zip(left, right, strict=True):
        pairs += [(a, c)] if row_items(a) is None else _pair_items(row_items(a), row_items(c))
    return pairs


def _row_in(
    translator: ScalarTranslator, left: list[exp.Expression], items: list[exp.Expression], scope: Scope
) -> TypedSql:
    """Translate IN for a row. The left side is translated only once, because it may contain such lists itself."""
    rows = [row_items(item) for item in items]
    if any(row is None or len(row) != len(left) for row in rows):
        raise mysql_error(1241, len(left))
    subjects = [translator.expr(item, scope) for item in left]
    alternatives = []
    for row in rows:
        pairs = [(a, translator.expr(c, scope)) for a, c in zip(subjects, row or (), strict=True)]
        if len(rows) > 1:
            pairs = [(a, adopt_left_collation(translator.builder, a, c)) for a, c in pairs]
        alternatives.append("(" + " AND ".join(_listed(translator, "=", a, c, len(rows)) for a, c in pairs) + ")")
    return TypedSql("(" + " OR ".join(alternatives) + ")", types.BOOL)


def _listed(translator: ScalarTranslator, op: str, a: TypedSql, c: TypedSql, count: int = 2) -> str:
    """Compare `a` with `c`, one of `count` values in a list. A list of one value is a plain comparison."""
    return operators.compare(translator.builder, op, a, c, is_listed=count > 1).sql


def is_(translator: ScalarTranslator, node: exp.Is, scope: Scope) -> TypedSql:
    e = translator.expr(node.this, scope)
    if isinstance(node.expression, exp.Null):
        if e.type.zero and operators.is_null_if_zero(e):
            return TypedSql(f"({e.sql} IS NULL OR {e.sql} = {zero_literal(e.type.kind)})", types.BOOL)
        return TypedSql(f"({e.sql} IS NULL)", types.BOOL)
    if isinstance(node.expression, exp.Boolean):
        return TypedSql(f"({as_boolean(e)} IS {'TRUE' if node.expression.this else 'FALSE'})", types.BOOL)
    raise unsupported("IS")


def between(translator: ScalarTranslator, node: exp.Between, scope: Scope) -> TypedSql:
    e = translator.expr(node.this, scope)
    low, high = translator.expr(node.args["low"], scope), translator.expr(node.args["high"], scope)
    check_mix(translator.builder, [e, low, high], "between")
    e, low, high = operators.prepare_between(translator.builder, e, low, high)
    return TypedSql(f"({_listed(translator, '>=', e, low)} AND {_listed(translator, '<=', e, high)})", types.BOOL)


def in_(translator: ScalarTranslator, node: exp.In, scope: Scope) -> TypedSql:
    query = node.args.get("query")
    left = row_items(node.this)
    if query is not None:
        return subqueries.row_in(translator.selects, left if left is not None else [node.this], unwrap(query), scope)
    items: list[exp.Expression] = node.expressions
    if LIST_PARAM in node.meta or ROW_LIST_PARAMS in node.meta or in_lists.mixed_values(translator, node) is not None:
        result = in_lists.try_translate_in(translator, node, left, scope)
        if result is not None:
            return result
        items = in_lists.expand_list(translator, node)
    if left is not None:
        return _row_in(translator, left, items, scope)
    e = translator.expr(node.this, scope)
    values = [translator.expr(i, scope) for i in items]
    if not values:
        raise mysql_error(1064, ")", 1)
    check_mix(translator.builder, [e, *values], " IN ")
    if any(v.explicit for v in values) and all(x.type.kind == "string" for x in (e, *values)):
        # A COLLATE clause on one value applies to the whole list.
        name = comparison_collation((e, *values), " IN ", connection_collation(translator.builder))
        e, *values = (apply_collation(x, name) for x in (e, *values))
    simple = e.type.integral and not e.type.is_year and all(v.type.kind == "int" and v.is_literal for v in values)
    last = values[-1]
    if last.param_index is not None and e.origin is not None and (simple or e.type.kind == last.type.kind == "string"):
        translator.builder.plan_ctx.repeatable_params.add(last.param_index)
    if simple:
        return TypedSql(f"({as_number(e).sql} IN ({', '.join(v.sql for v in values)}))", types.BOOL)
    if in_lists.can_fold(e) and all(v.type.kind == "string" and v.is_literal for v in values):
        subject, fold = in_lists.folded_operand(translator, e)
        texts = [operators.convert_literal(translator.builder, v, fold, "VARCHAR") for v in values]
        return TypedSql(f"({subject} IN ({', '.join(texts)}))", types.BOOL)
    return TypedSql("(" + " OR ".join(_listed(translator, "=", e, v, len(values)) for v in values) + ")", types.BOOL)


def _translate_escape(translator: ScalarTranslator, node: exp.Expression, scope: Scope) -> tuple[str | None, str]:
    """Return the escape character if it is a literal, and its SQL. Raises 1210 unless it is one constant character."""
    e = translator.expr(node, scope)
    if node.find(exp.Column):
        raise mysql_error(1210, "ESCAPE")
    if not e.is_literal or e.type.kind == "binary":
        checked = "CASE WHEN length({0}) > 1 THEN error('AURORA:1210:ESCAPE') ELSE COALESCE({0}, '') END"
        return None, evaluate_once(as_string(e), checked.format)
    escape = str(translator.constant(e) or "")
    return escape, text_literal(escape)


def like(translator: ScalarTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    escape: str | None = "\\"
    escape_sql = text_literal("\\")
    if isinstance(node, exp.Escape):
        (escape, escape_sql), node = _translate_escape(translator, node.expression, scope), node.this
    e, pattern = operators.adopt_character_set(
        search_operand(translator.expr(node.this, scope)), translator.expr(node.args["expression"], scope)
    )
    check_mix(translator.builder, [e, pattern], "like")
    collation = operators.collation_of(e, pattern) or connection_collation(translator.builder)
    if "binary" in (e.type.kind, pattern.type.kind):
        collation = "binary"
    sensitive = not is_ci(collation)
    sql = f"my_like_in({as_string(e)}, {as_string(pattern)}, {escape_sql}, '{collation}')"
    if is_binary_operation([e, pattern]):
        sql = f"my_like_bytes({as_blob(e)}, {as_blob(pattern)}, {escape_sql})"
    is_native = (sensitive or is_implicit_collation(collation)) and not is_language_collation(collation)
    if is_native and pattern.type.kind == "string" and pattern.is_literal and escape == "\\":
        fast = try_native_pattern(pattern.value)
        # Only for a column's own characters and collation is it known whether DuckDB folds them correctly.
        is_known = sensitive or not (e.is_literal or operators.has_literals(e) or e.type.collation != collation)
        if fast is not None and e.type.kind == "string" and is_known and not is_irregular(e):
            if pattern.param_index is not None and scope.clause in ("where clause", "order clause"):
                translator.builder.plan_ctx.mark_inlined(pattern.param_index)
            elif pattern.param_index is not None:
                translator.builder.plan_ctx.pinned_params.add(pattern.param_index)
            subject = as_string(e)
            if not sensitive:
                translator.builder.assume(e.one_case)
                return TypedSql(
                    case_insensitive_like(subject, fast, e.one_case, negated=bool(node.args.get("negate"))), types.BOOL
                )
            sql = f"(encode({subject}) = encode({subject}) AND CAST({subject} AS VARCHAR) LIKE {text_literal(fast)})"
            if e.collated:
                sql = f"my_like({subject}, {pattern.sql}, {escape_sql}, TRUE)"
    if node.args.get("negate"):
        sql = f"(NOT {sql})"
    return TypedSql(sql, types.BOOL)
