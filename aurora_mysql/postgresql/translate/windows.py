"""Translate window functions and their frames."""

from __future__ import annotations

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.translate.aggregates import Aggregate, restrict
from aurora_mysql.postgresql.translate.comparisons import format_order, list_sort_keys, make_equality_key
from aurora_mysql.postgresql.translate.context import Translation
from aurora_mysql.postgresql.translate.functions import read_interval
from aurora_mysql.postgresql.translate.scope import SqlScope
from aurora_mysql.postgresql.translate.values import MAX_DIGITS, Value, compose, fail_if
from aurora_mysql.postgresql.tree import Node

#: The bits of frameOptions.
_RANGE = 0x2
_UNITS = {_RANGE: "RANGE", 0x4: "ROWS", 0x8: "GROUPS"}
_STARTS = {0x20: "UNBOUNDED PRECEDING", 0x200: "CURRENT ROW", 0x800: " PRECEDING", 0x2000: " FOLLOWING"}
_ENDS = {0x100: "UNBOUNDED FOLLOWING", 0x400: "CURRENT ROW", 0x1000: " PRECEDING", 0x4000: " FOLLOWING"}
_EXCLUSIONS = {0x8000: " EXCLUDE CURRENT ROW", 0x10000: " EXCLUDE GROUP", 0x20000: " EXCLUDE TIES"}
#: The error of each function whose last argument must be positive.
_COUNT_SQLSTATES = {"ntile": "22014", "nth_value": "22016"}
_FRAME_FUNCTIONS = ("first_value", "last_value", "nth_value")


def translate_window_function(scope: SqlScope, node: Node) -> Value:
    translation = scope.translation
    name, args = translation.builtins.get_function(node["winfnoid"]).name, scope.translate_all(node["args"])
    window = next(window for window in scope.query["windowClause"] if window["winref"] == node["winref"])
    rows, frame = _translate_window(scope, window)
    over = f" OVER ({rows}{frame if node['winagg'] or name in _FRAME_FUNCTIONS else ''})"
    if node["winagg"]:
        condition = scope.translate_sql(node["aggfilter"]) if node["aggfilter"] else ""
        clauses = f" FILTER (WHERE {condition}){over}" if condition else over
        return Aggregate(
            translation,
            name,
            node["wintype"],
            args,
            read=lambda sql: restrict(sql, condition),
            finish=lambda call: call + clauses,
            has_ordered_frame=bool(window["orderClause"]),
        ).translate()
    if name == "ntile" and node["args"][0]["node"] != "SUBLINK" and not args[0].is_constant:
        raise unsupported("ntile() of a column", "Give it a constant.")
    args = [translation.to_duckdb(arg) for arg in args]
    if name in _COUNT_SQLSTATES:
        message = f"argument of {name} must be greater than zero"
        args[-1] = fail_if(f"{args[-1].sql} <= 0", args[-1], _COUNT_SQLSTATES[name], message)
    if len(args) == 3:  # lag or lead with a default
        args[::2] = translation.unify(args[::2])
    result = args[0] if args else Value(node["wintype"])
    return result.with_sql(f"CAST({name}({', '.join(arg.sql for arg in args)}){over} AS {result.duckdb_type})")


def _translate_window(scope: SqlScope, window: Node) -> tuple[str, str]:
    """Return PARTITION BY with ORDER BY, and the frame."""
    translation, options = scope.translation, window["frameOptions"]
    partition = [
        make_equality_key(translation, scope.translate_target(target))
        for target in scope.find_targets(window["partitionClause"]).values()
    ]
    values = {at: scope.translate_target(target) for at, target in scope.find_targets(window["orderClause"]).items()}
    order = list_sort_keys(translation, window["orderClause"] or (), values)
    offsets = {end: _compute_offset(scope, window[end]) for end in ("startOffset", "endOffset") if window[end]}
    if offsets and options & _RANGE:
        ((key, direction),), (value,) = order, values.values()
        key_type = _choose_range_type(translation, value, list(offsets.values()))
        order = [(f"CAST({key} AS {key_type})", direction)]
    sizes = {
        end: read_interval(translation, offset).sql if offset.type_oid == types.INTERVAL else offset.sql
        for end, offset in offsets.items()
    }
    unit, start, end, exclusion = (
        "".join(word for bit, word in words.items() if options & bit) for words in (_UNITS, _STARTS, _ENDS, _EXCLUSIONS)
    )
    frame = f" {unit} BETWEEN {sizes.get('startOffset', '')}{start} AND {sizes.get('endOffset', '')}{end}{exclusion}"
    return (f"PARTITION BY {', '.join(partition)}" if partition else "") + format_order(order), frame


def _compute_offset(scope: SqlScope, node: Node) -> Value:
    offset = scope.translation.fold(scope.translate(node))
    if not offset.is_constant:
        raise unsupported("a frame offset that depends on rows", "Use a constant or a parameter.")
    if offset.is_null:
        raise PgError("22004", "frame offset must not be null")
    if offset.text == "NaN" or scope.translation.fold(compose(types.BOOL, offset, " < '0'")).text == "t":
        raise PgError("22013", "invalid preceding or following size in window function")
    return offset


def _choose_range_type(translation: Translation, key: Value, offsets: list[Value]) -> str:
    """Return the DuckDB type in which the offsets can be added to the sort key."""
    if key.type_oid in types.INTEGERS | types.FLOATS:
        return "HUGEINT" if key.type_oid in types.INTEGERS else "DOUBLE"
    scales = [value.digits.scale for value in (key, *offsets) if value.digits]
    if len(scales) > len(offsets):
        return f"DECIMAL({MAX_DIGITS},{max(scales)})"
    if key.type_oid not in types.DATETIMES:
        raise unsupported("RANGE with an offset over this type", "Cast the sort key to numeric(p, s) or timestamp.")
    intervals = [read_interval(translation, offset) for offset in offsets]
    if key.type_oid == types.TIMESTAMPTZ and not translation.is_utc and any(i.days or i.months for i in intervals):
        raise unsupported("RANGE in days or months over timestamptz outside UTC", "Cast the sort key to timestamp.")
    return "TIMESTAMP"
