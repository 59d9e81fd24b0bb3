"""Compare, sort and group values in DuckDB, through keys that order as PostgreSQL orders the values."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.translate.context import Translation
from aurora_mysql.postgresql.translate.sort_keys import KEY_FUNCTIONS, encode_array
from aurora_mysql.postgresql.translate.values import Digits, Value, compose, parse_text, remove_time_zone
from aurora_mysql.postgresql.tree import Node

COMPARISONS: dict[str, ComparisonOperator] = {"=": "=", "<>": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">="}
#: Equal values of these types, and of arrays of them, have the same text.
_CANONICAL_TYPES = types.INTEGERS | types.DATETIMES | {types.BOOL, types.TEXT, types.VARCHAR, types.TIME, types.UUID}
_CANONICAL_TYPES |= {types.INET, types.CIDR, types.MACADDR, types.TSVECTOR}
#: A longer list of constants becomes a relation, which DuckDB need not parse.
_MAX_LIST_ITEMS = 100


def is_own_equality_key(translation: Translation, value: Value) -> bool:
    element_oid = translation.builtins.get_type(value.type_oid).element_oid
    type_oid = element_oid or value.type_oid
    return not value.is_carried or type_oid in _CANONICAL_TYPES or _get_labels(translation, type_oid) is not None


def _get_labels(translation: Translation, type_oid: int) -> Sequence[str] | None:
    known = translation.builtins.types.get(type_oid)
    return None if known is None else known.labels


def make_equality_key(translation: Translation, value: Value) -> str:
    return translation.to_sql(value) if is_own_equality_key(translation, value) else make_sort_key(translation, value)


def make_sort_key(translation: Translation, value: Value) -> str:
    value = translation.fold(value)
    key = (
        _make_native_key(translation, value)
        if _has_native_key(translation, value)
        else _make_mirror_key(translation, value)
    )
    if key is None:
        name = translation.builtins.get_type(value.type_oid).name
        raise unsupported(f"sorting or grouping by type {name}", "Cast the value to text.")
    return key


def make_tie_key(translation: Translation, value: Value) -> str:
    """Return a key that orders different values, also of a type that can only be grouped."""
    return (make_sort_key if _has_native_key(translation, value) else make_equality_key)(translation, value)


def _has_native_key(translation: Translation, value: Value) -> bool:
    is_ordered_text = (
        value.type_oid in (types.BPCHAR, types.UUID) or _get_labels(translation, value.type_oid) is not None
    )
    return not value.is_carried or value.digits is not None or is_ordered_text


def _make_native_key(translation: Translation, value: Value) -> str:
    sql = translation.to_sql(value)
    if not value.is_carried or value.type_oid == types.UUID:
        return sql
    if (labels := _get_labels(translation, value.type_oid)) is not None:
        position = f"list_position([{', '.join(map(quote_literal, labels))}]::VARCHAR[], {sql})"
        return f"lpad(CAST({position} AS VARCHAR), {len(str(len(labels)))}, '0')"
    return f"CAST({sql} AS {value.digits.sql})" if value.digits else f"rtrim({sql}, ' ')"


def _make_mirror_key(translation: Translation, value: Value) -> str | None:
    is_array = translation.builtins.get_type(value.type_oid).element_oid in KEY_FUNCTIONS
    encode = encode_array if is_array else KEY_FUNCTIONS.get(value.type_oid)
    return None if encode is None else translation.call_mirror(value, BINARY, encode)


def make_comparable(translation: Translation, left: Value, right: Value) -> tuple[str, str] | None:
    """Return keys for the operands of a comparison, or None if the mirror should compare them."""
    if (left.type_oid == types.TIMESTAMPTZ) != (right.type_oid == types.TIMESTAMPTZ) and not translation.is_utc:
        left, right = (
            side if side.type_oid == types.TIMESTAMPTZ else compose(types.TIMESTAMPTZ, side, "::timestamptz")
            for side in (left, right)
        )
    left, right = translation.fold(left), translation.fold(right)
    left, right = _approximate(translation, left, right), _approximate(translation, right, left)
    if _can_compare_natively(translation, [left, right]):
        return _make_native_key(translation, left), _make_native_key(translation, right)
    if left.type_oid != right.type_oid or left.is_constant or right.is_constant or left.type_oid == types.RECORD:
        return None
    left_key, right_key = _make_mirror_key(translation, left), _make_mirror_key(translation, right)
    return (left_key, right_key) if left_key and right_key else None


def _approximate(translation: Translation, value: Value, other: Value) -> Value:
    """Replace a numeric without bounds by a DECIMAL that lies between the same two possible values of `other`."""
    if value.digits or not other.digits:
        return value
    whole, scale = other.digits
    clamped = compose(types.NUMERIC, f"numeric_larger(-1e{whole}, numeric_smaller(1e{whole}, ", value, "))")
    middle = compose(
        types.NUMERIC,
        f"SELECT (floor(n) + ceil(n)) * 5e-{scale + 1} FROM (SELECT ",
        clamped,
        f" * 1e{scale} OFFSET 0) units(n)",
    )
    return translation.fold(replace(middle, digits=translation.fit_digits(whole + 1, scale + 1)))


def _can_compare_natively(translation: Translation, values: Sequence[Value]) -> bool:
    bounds = [value.digits for value in values if value.digits]
    if bounds and translation.fit_digits(*_cover(bounds)) is None:
        return False
    return all(_has_native_key(translation, value) for value in values)


def _cover(bounds: Sequence[Digits]) -> Digits:
    return Digits(max(1, *(digits.whole for digits in bounds)), max(digits.scale for digits in bounds))


def translate_membership(translation: Translation, value: Value, array: Value) -> str | None:
    """Return DuckDB SQL for `value = ANY(array)` with a constant array, or None if the mirror should compute it."""
    element_oid = translation.builtins.get_type(array.type_oid).element_oid
    if not _has_native_key(translation, value) or (element_oid == types.TIMESTAMPTZ) != (
        value.type_oid == types.TIMESTAMPTZ
    ):
        return None
    element = remove_time_zone(compose(element_oid, "element"))
    texts = translation.ask_mirror(f"SELECT {element.parts[0]} FROM pg_catalog.unnest({array.parts[0]}) element")
    if not texts:
        return "CAST(NULL AS BOOLEAN)" if translation.fold(array).is_null else "false"
    samples = texts if element_oid == types.NUMERIC else texts[:_MAX_LIST_ITEMS]
    items = [translation.make_constant(element.type_oid, text) for text in samples]
    if not _can_compare_natively(translation, [value, *items]):
        return None
    bounds = [item.digits for item in (value, *items) if item.digits]
    model = Value(element.type_oid, digits=translation.fit_digits(*_cover(bounds)) if bounds else None)
    key = _make_native_key(translation, value)
    if len(texts) <= _MAX_LIST_ITEMS:
        keys = [f"CAST({_make_native_key(translation, item)} AS {model.duckdb_type})" for item in items]
        return f"({key} IN ({', '.join(keys)}))"
    column = _make_native_key(translation, model.with_sql(parse_text(model, "c0")))
    return f"({key} IN (SELECT {column} FROM {translation.add_relation([texts])}))"


def format_direction(translation: Translation, clause: Node) -> str:
    """Return the words after the expression of a SORTGROUPCLAUSE, which both dialects understand."""
    operator = translation.builtins.operators[clause["sortop"]]
    if operator not in ("<", ">"):
        raise unsupported(f"ORDER BY ... USING {operator}", "Use ASC or DESC.")
    return f" {'ASC' if operator == '<' else 'DESC'} NULLS {'FIRST' if clause['nulls_first'] else 'LAST'}"


def list_sort_keys(
    translation: Translation, clauses: Sequence[Node], values: Mapping[int, Value]
) -> list[tuple[str, str]]:
    """Return the key and direction of each SORTGROUPCLAUSE. `values` are the targets by their reference numbers."""
    return [
        (make_sort_key(translation, values[clause["tleSortGroupRef"]]), format_direction(translation, clause))
        for clause in clauses
    ]


def format_order(keys: Sequence[tuple[str, str]]) -> str:
    return " ORDER BY " + ", ".join(key + direction for key, direction in keys) if keys else ""
