"""Converts operands to a common type, for the combinations in which MySQL's rules are simple."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.operands import INT, NULL, TEXT, Operand, ValueType, require

NUMBER_KINDS = frozenset(("int", "decimal", "double"))
_COLLATED_KINDS = frozenset(("text", "enum"))


def convert(builder: PlanBuilder, operand: Operand, kind: str) -> Operand:
    if operand.kind in (kind, "null"):
        return operand
    return builder.call(f"to_{kind}", ValueType(kind), operand)


def merge_collations(builder: PlanBuilder, operands: Sequence[Operand]) -> str | None:
    """Return the one collation of the text operands that are not literals."""
    texts = [operand for operand in operands if operand.kind in _COLLATED_KINDS]
    names = {operand.type.collation for operand in texts if operand.type.collation}
    require(len(names) <= 1, PythonReason.DATA_TYPE)
    collation = names.pop() if names else None
    if collation is not None and not collation.startswith("utf8mb4"):
        for operand in texts:
            if operand.type.collation is None:
                # A literal outside the character set is an error. Computing its key makes the plan decline.
                require(not operand.sources, PythonReason.DATA_TYPE)
                make_key(builder, operand, collation, is_ordered=False)
    return collation


def make_key(builder: PlanBuilder, operand: Operand, collation: str | None = None, *, is_ordered: bool) -> Operand:
    """Return a value that is equal for equal operands, and with `is_ordered` also sorts like them."""
    require(operand.kind != "opaque", PythonReason.DATA_TYPE)
    if operand.kind == "enum" and is_ordered:
        members = [Operand({"Text": member}, TEXT) for member in operand.type.members]
        return builder.call("member_number", INT, operand, *members)
    if operand.kind not in _COLLATED_KINDS:
        return operand
    number = builder.add_collation(
        collation or operand.type.collation or builder.plan_ctx.settings.collation_connection
    )
    key = builder.combine({"SortKey" if is_ordered else "Key": [number, operand.data]}, operand.type, [operand])
    return replace(key, column=operand.column)


def make_comparable(builder: PlanBuilder, operands: Sequence[Operand], *, is_ordered: bool) -> list[Operand]:
    """Return values that compare as the first operand compares with each of the others."""
    kinds = {operand.kind for operand in operands} - {"null"}
    require("opaque" not in kinds, PythonReason.DATA_TYPE)
    require("enum" not in kinds or not is_ordered, PythonReason.DATA_TYPE)
    if kinds <= _COLLATED_KINDS:
        collation = merge_collations(builder, operands)
        return [make_key(builder, operand, collation, is_ordered=is_ordered) for operand in operands]
    if kinds <= {"int", "decimal"}:
        return list(operands)
    if kinds <= NUMBER_KINDS:
        require(len(operands) == 2 or operands[0].kind == "double", PythonReason.DATA_TYPE)
        return [convert(builder, operand, "double") for operand in operands]
    if kinds == {"date", "datetime"}:
        return list(operands)
    texts = [operand for operand in operands if operand.kind == "text"]
    require(not any(text.sources or text.type.collation for text in texts), PythonReason.DATA_TYPE)
    require(len(kinds - {"text"}) == 1 and (len(operands) == 2 or operands[0].kind != "text"), PythonReason.DATA_TYPE)
    (kind,) = kinds - {"text"}
    require(kind != "decimal", PythonReason.DATA_TYPE)
    return [convert(builder, operand, kind) for operand in operands]


def unify(builder: PlanBuilder, operands: Sequence[Operand]) -> tuple[list[Operand], ValueType]:
    """Convert the operands of arithmetic, or the branches of CASE or COALESCE, and return their common type."""
    types = [operand.type for operand in operands if operand.kind != "null"]
    kinds = {value_type.kind for value_type in types}
    if not kinds:
        return list(operands), NULL
    require(kinds <= NUMBER_KINDS or (len(kinds) == 1 and kinds.isdisjoint(("opaque", "enum"))), PythonReason.DATA_TYPE)
    kind = "double" if "double" in kinds else "decimal" if "decimal" in kinds else kinds.pop()
    scales = [value_type.scale for value_type in types if value_type.scale is not None]
    scale = max(scales) if len(scales) == len(types) else None
    is_unsigned = any(value_type.is_unsigned for value_type in types)
    result = ValueType(kind, merge_collations(builder, operands), scale, is_unsigned)
    return [convert(builder, operand, kind) for operand in operands], result
