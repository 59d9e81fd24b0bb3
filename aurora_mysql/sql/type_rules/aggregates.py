"""The result types of aggregates."""

from __future__ import annotations

from aurora_mysql.catalog.collations.keys import sorts_by_code_point
from aurora_mysql.catalog.values.wide_decimal import MAX_WIDE_DIGITS
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.type_rules.numbers import derive_number_type, quotient_digits, should_widen, wide, widen_type
from aurora_mysql.sql.type_rules.operations import Operator
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType

#: The type of a sum has this many more digits than its argument.
_SUM_DIGITS = 22

_FIXED_TYPES: dict[Operator, SqlType] = {
    "count": types.INT,
    "st_collect": types.GEOMETRY,
    "json_arrayagg": types.JSON,
    "json_objectagg": types.JSON,
}


def derive_aggregate_type(settings: SessionSettings, name: Operator, e: Typed) -> SqlType:
    """Return the type of an aggregate other than GROUP_CONCAT, whose first argument is `e`."""
    match name:
        case "min" | "max":
            return _derive_extreme_type(e.type)
        case "sum":
            return _derive_sum_type(_derive_summand_type(settings, e))
        case "avg":
            return _derive_average_type(_derive_summand_type(settings, e), settings.div_precision_increment)
        case "bit_and" | "bit_or" | "bit_xor":
            return types.BINARY if e.is_binary_string else types.UINT
    return _FIXED_TYPES.get(name, types.DOUBLE)


def _derive_extreme_type(t: SqlType) -> SqlType:
    if t.kind in ("null", "bool"):
        return types.STRING if t.kind == "null" else types.INT
    if t.kind != "string":
        return t.without_zerofill()
    is_plain = t.is_enum_or_set or sorts_by_code_point(t.collation or CONNECTION_COLLATION)
    return t.without_declaration() if is_plain else t


def _derive_summand_type(settings: SessionSettings, e: Typed) -> SqlType:
    """Return the type of `e` as a number, which is wide if the session asks for that and the sum may be."""
    t = derive_number_type(e)
    is_wide = t.kind == "decimal" and should_widen(settings, types.decimal(t.precision + _SUM_DIGITS, t.scale))
    return widen_type(t) if is_wide else t


def _derive_sum_type(t: SqlType) -> SqlType:
    if t.kind == "double":
        return types.computed_double([t])
    if t.kind == "wide" and t.hides_digits:
        return types.quotient(MAX_WIDE_DIGITS, t.scale, t.decimals, is_wide=True)
    if t.kind == "wide":
        return wide(MAX_WIDE_DIGITS, t.scale)
    digits, scale = types.decimal_digits(t)
    return SqlType("decimal", min(types.MAX_DIGITS, digits + scale + _SUM_DIGITS), scale, display_scale=t.display_scale)


def _derive_average_type(t: SqlType, increment: int) -> SqlType:
    """Return the type of an average, which displays `increment` more decimals than its values."""
    if t.kind == "double":
        return types.computed_double([t], increment)
    digits, scale = types.decimal_digits(t)
    is_wide = t.kind == "wide" or types.must_be_wide(digits, scale + increment)
    return types.quotient(digits, quotient_digits(scale, 0, increment), t.decimals + increment, is_wide=is_wide)
