"""Translate deeply nested calls of one function (see :mod:`aurora_mysql.sql.parse.rewrites.nested_calls`) to a loop.

``REPLACE(REPLACE(x, 'a', 'b'), 'c', 'd')`` becomes a ``list_reduce`` over the literals, starting from `x`. This
requires that a level returns the type of its input, and that its SQL doesn't depend on the values of its literals.
"""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.errors import unsupported
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.functions.builtins import FUNCTIONS
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.parse.rewrites.nested_calls import NESTED

#: The lambda's parameters: the accumulated value, and the level's number with its literals.
_ACCUMULATOR, _LEVEL = "within_", "level_"


def is_nested_call(translator: ScalarTranslator, node: exp.Anonymous) -> bool:
    """Return True if `node` is the internal call for repeated levels, not a user's function of the same name."""
    return node.this == NESTED and bool(node.expressions) and _list_of(translator, node.expressions[-1]) is not None


def _list_of(translator: ScalarTranslator, literal: exp.Expression) -> int | None:
    """Return the parameter index if `literal` stands for a list."""
    index: int | None = literal.meta.get("param")
    return index if index is not None and isinstance(translator.builder.plan_ctx.params[index], tuple) else None


def translate_nested_call(translator: ScalarTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    """Translate a call for which `is_nested_call` is true.

    Raises:
        MySQLError: 1235 if the levels differ in more than their values.
    """
    innermost, level, numbers = node.expressions
    initial = translator.expr(innermost, scope)
    first = _as_accumulator(initial)
    lists = [
        index for one in (numbers, *level.find_all(exp.Literal)) if (index := _list_of(translator, one)) is not None
    ]
    translator.builder.long_strings.add(_ACCUMULATOR)
    result, pinned = _translate_level(translator, level, replace(first, sql=_ACCUMULATOR), scope)
    if replace(result, sql=first.sql) != first or pinned.intersection(lists) or "SELECT " in result.sql:
        raise unsupported("levels that differ")
    body = result.sql
    if body == _ACCUMULATOR:  # such as ABS() of an unsigned value
        return initial
    for position, index in enumerate(lists[1:], 2):
        body = body.replace(translator.builder.param(index), f"{_LEVEL}[{position}]")
    levels = ", ".join(_bind_list(translator, index) for index in lists)
    return replace(first, sql=f"list_reduce(list_zip({levels}), lambda {_ACCUMULATOR}, {_LEVEL}: {body}, {first.sql})")


def _as_accumulator(e: TypedSql) -> TypedSql:
    """Return `e` without the attributes of a column or literal, which a loop's accumulator doesn't have."""
    sql = strip_collation(e.sql) if e.collated else e.sql
    return TypedSql(
        sql,
        e.type,
        explicit=e.explicit,
        is_system_constant=e.is_system_constant,
        is_date_string=e.is_date_string,
        may_be_time=e.may_be_time,
    )


def _translate_level(
    translator: ScalarTranslator, level: exp.Expression, within: TypedSql, scope: Scope
) -> tuple[TypedSql, set[int]]:
    """Translate `level` with `within` as its first argument. Also return the parameters that affect its SQL."""
    builder, plan_ctx = translator.builder, translator.builder.plan_ctx
    baked, sized, texts, params, source_count = (
        plan_ctx.pinned_params,
        plan_ctx.sized_params,
        plan_ctx.inlined_params,
        plan_ctx.params,
        len(builder.sources),
    )
    plan_ctx.params = [value[0] if isinstance(value, tuple) else value for value in params]
    plan_ctx.pinned_params, plan_ctx.sized_params, plan_ctx.inlined_params = set(), set(), None
    try:
        others = [translator.expr(argument, scope) for argument in level.expressions[1:]]
        result = FUNCTIONS[str(level.this).lower()].call(translator, [within, *others])
        converted = {source.index for source in builder.sources[source_count:] if isinstance(source, ConvertedParam)}
        return _as_accumulator(result), plan_ctx.pinned_params | plan_ctx.sized_params | converted
    finally:
        baked |= plan_ctx.pinned_params
        sized |= plan_ctx.sized_params
        plan_ctx.pinned_params, plan_ctx.sized_params, plan_ctx.inlined_params, plan_ctx.params = (
            baked,
            sized,
            texts,
            params,
        )


def _bind_list(translator: ScalarTranslator, index: int) -> str:
    values = translator.builder.plan_ctx.params[index]
    assert isinstance(values, tuple)
    element_type = "VARCHAR" if isinstance(values[0], str) else "BIGINT"
    return f"CAST({translator.builder.param(ConvertedParam(index, list))} AS {element_type}[])"
