"""Compiles operators over compiled operands, and records how conditions restrict columns."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.keys import is_binary_collation, is_language_collation
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.coercion import NUMBER_KINDS, make_comparable, merge_collations, unify
from aurora_mysql.sql.native.operands import INT, NULL, ColumnRef, Operand, Restriction, Role, require

#: For each comparison, what the right operand is for the left one, and the left for the right one.
_ROLES: dict[str, tuple[Role, ...]] = {
    "equal": ("equal", "equal"),
    "less": ("high", "low"),
    "less_or_equal": ("high", "low"),
    "greater": ("low", "high"),
    "greater_or_equal": ("low", "high"),
}
#: The kinds whose values an index keeps in order, and those that it can find.
ORDERED_KINDS = ("int", "date", "datetime")
_SEARCHABLE_KINDS = (*ORDERED_KINDS, "text", "bytes", "enum")


def _is_searchable(column: Operand, values: Sequence[Operand], *, is_ordered: bool) -> bool:
    has_same_kind = column.kind == "enum" or all(value.kind in (column.kind, "null") for value in values)
    return has_same_kind and column.kind in (ORDERED_KINDS if is_ordered else _SEARCHABLE_KINDS)


def compare(builder: PlanBuilder, opcode: str, left: Operand, right: Operand) -> Operand:
    is_ordered = "low" in _ROLES.get(opcode, ())
    return _compare_converted(builder, opcode, *make_comparable(builder, [left, right], is_ordered=is_ordered))


def _compare_converted(builder: PlanBuilder, opcode: str, left: Operand, right: Operand) -> Operand:
    restrictions = []
    for role, (operand, value) in zip(_ROLES.get(opcode, ()), [(left, right), (right, left)], strict=False):
        if operand.column is not None:
            is_searchable = _is_searchable(operand, [value], is_ordered=role != "equal")
            restrictions.append(Restriction(operand.column, role, value, is_searchable, opcode.endswith("equal")))
    return replace(builder.call(opcode, INT, left, right), restrictions=tuple(restrictions))


def compile_between(builder: PlanBuilder, operands: Sequence[Operand]) -> Operand:
    value, low, high = make_comparable(builder, operands, is_ordered=True)
    bounds = ("greater_or_equal", low), ("less_or_equal", high)
    return connect(builder, "And", [_compare_converted(builder, opcode, value, bound) for opcode, bound in bounds])


def compile_in(builder: PlanBuilder, value: Operand, choices: Operand, items: Sequence[Operand]) -> Operand:
    """Compile IN over comparable operands. `items` are those of the list, or the subquery's select item."""
    condition = builder.combine({"In": [value.data, choices.data]}, INT, [value, choices])
    if value.column is None:
        return condition
    restriction = Restriction(value.column, "list", choices, _is_searchable(value, items, is_ordered=False))
    return replace(condition, restrictions=(restriction,))


def compile_in_list(builder: PlanBuilder, operands: Sequence[Operand]) -> Operand:
    value, *items = make_comparable(builder, operands, is_ordered=False)
    sources = frozenset(source for item in items for source in item.sources)
    choices = Operand({"List": [item.data for item in items]}, value.type, sources, sum(item.size for item in items))
    return compile_in(builder, value, choices, items)


def compile_like(builder: PlanBuilder, text: Operand, pattern: Operand) -> Operand:
    settings = builder.plan_ctx.settings
    require(text.kind == pattern.kind == "text" and settings.backslash_escapes, PythonReason.DATA_TYPE)
    collation = merge_collations(builder, [text, pattern]) or settings.collation_connection
    # Some languages fold ASCII letters differently.
    require(not is_language_collation(collation) and collation.partition("_")[0] in MAX_BYTES, PythonReason.DATA_TYPE)
    restrictions = () if text.column is None else (Restriction(text.column, "low", pattern, False, False),)
    if not (is_binary_collation(collation) or collation.endswith("_cs")):
        text, pattern = builder.call("lower", text.type, text), builder.call("lower", pattern.type, pattern)
    return replace(builder.call("like", INT, text, pattern), restrictions=restrictions)


def split_conjuncts(condition: Operand) -> list[Operand]:
    return list(condition.conjuncts or [condition])


def connect(builder: PlanBuilder, connective: str, conditions: Sequence[Operand]) -> Operand:
    """Combine conditions with "And" or "Or"."""
    result = builder.combine({connective: [condition.data for condition in conditions]}, INT, conditions)
    if connective == "Or":
        common = set.intersection(*map(_find_restricted_columns, conditions))
        unknown = Operand("Null", NULL)
        return replace(
            result, restrictions=tuple(Restriction(column, "list", unknown, False, False) for column in common)
        )
    return replace(result, conjuncts=tuple(part for condition in conditions for part in split_conjuncts(condition)))


def _find_restricted_columns(condition: Operand) -> set[ColumnRef]:
    return {restriction.column for part in split_conjuncts(condition) for restriction in part.restrictions}


def calculate(builder: PlanBuilder, opcode: str, left: Operand, right: Operand) -> Operand:
    require(
        {left.kind, right.kind} <= ({"int"} if opcode in ("integer_divide", "modulo") else NUMBER_KINDS),
        PythonReason.DATA_TYPE,
    )
    operands, result = unify(builder, [left, right])
    if opcode == "multiply" and left.type.scale is not None and right.type.scale is not None:
        result = replace(result, scale=left.type.scale + right.type.scale)
    value = builder.call(opcode, result, *operands)
    return builder.call("check_unsigned", result, value) if result.is_unsigned and result.kind == "int" else value


def compile_case(builder: PlanBuilder, conditions: Sequence[Operand], results: Sequence[Operand]) -> Operand:
    """Compile CASE. The last of `results` is that of ELSE."""
    results, result_type = unify(builder, results)
    branches = [[condition.data, result.data] for condition, result in zip(conditions, results[:-1], strict=True)]
    return builder.combine({"Case": [branches, results[-1].data]}, result_type, [*conditions, *results])
