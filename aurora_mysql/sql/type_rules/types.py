"""`SqlType`, the MySQL type of an expression, and the rules for combining types."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import reduce
from typing import Literal

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.name_case import FOLDED_NAME_COLLATION
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.wide_decimal import MAX_WIDE_DIGITS
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.util.memoize import identity_cache

#: `wide` is a decimal of more than 38 digits.
TypeKind = Literal[
    "null", "bool", "int", "uint", "bit", "decimal", "wide", "double", "float",
    "string", "binary", "json", "date", "datetime", "time",
]  # fmt: skip
NUMERIC = frozenset[TypeKind]({"bool", "int", "uint", "bit", "decimal", "double", "float", "wide"})
#: These column types have the names of their kinds.
_KINDS_WITHOUT_SIZE: dict[str, TypeKind] = {"bit": "bit", "double": "double", "float": "float", "json": "json"}
MAX_DIGITS = 38
MAX_SCALE = 30
#: The digits of the integer types that are shorter than a BIGINT.
INTEGER_DIGITS = {"tinyint": 3, "smallint": 5, "mediumint": 8, "int": 10, "year": 4}
#: Results with at most this many decimals are computed in 128 bits however many integer digits their type has, because
#: values rarely use them all.
_FEW_DECIMALS = 6
#: The same for a quotient with its hidden digits, which leave room for any BIGINT before the point.
_FEW_QUOTIENT_DECIMALS = 18


@dataclass(frozen=True, slots=True)
class SqlType:
    """The MySQL type of an expression."""

    kind: TypeKind
    #: The total number of digits of an exact number.
    precision: int = 0
    #: The decimals of a decimal, the fractional digits of a temporal type, or the fixed decimals of a double.
    scale: int = 0
    #: A string's collation. None means the connection's.
    collation: str | None = None
    #: For a bare column, its declared type.
    declared: ColumnType | None = None
    #: A decimal's displayed scale, if lower than `scale` (as for quotients). 0 for a double without decimals.
    display_scale: int | None = None
    #: 1 if a date may be a zero date; 2 if DuckDB may also sort it differently from MySQL (see `zero_dates`).
    zero: int = 0
    #: The string combines strings whose collations conflict.
    conflict: bool = False
    #: The string has a collation, but gives way to a column's as a literal does. Text from a JSON document is so.
    coercible: bool = False
    #: The string may have characters that DuckDB's collations compare wrongly (see `irregular_values`).
    irregular: bool = False
    #: For a literal, the character set of its introducer, or that of a connection that doesn't use UTF-8.
    literal_charset: str | None = None
    #: If the collation comes from a variable, the one with which it competes. See `list_deciding_strings`.
    variable_collation: str | None = None

    # The remaining fields follow from those above. Every stage reads them too often for properties.
    numeric: bool = field(init=False, repr=False, compare=False)
    integral: bool = field(init=False, repr=False, compare=False)
    temporal: bool = field(init=False, repr=False, compare=False)
    textual: bool = field(init=False, repr=False, compare=False)
    is_year: bool = field(init=False, repr=False, compare=False)
    is_timestamp: bool = field(init=False, repr=False, compare=False)
    is_enum_or_set: bool = field(init=False, repr=False, compare=False)
    is_geometry: bool = field(init=False, repr=False, compare=False)
    #: True for an exact quotient, and for a value that is computed from one. See `display_scale`.
    hides_digits: bool = field(init=False, repr=False, compare=False)
    #: The character set of a string. None means the connection's.
    charset: str | None = field(init=False, repr=False, compare=False)
    #: The Python codec that gives the bytes of a string, or None if they are UTF-8.
    byte_codec: str | None = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        assign = object.__setattr__  # The class is frozen.
        assign(self, "numeric", self.kind in NUMERIC)
        assign(self, "integral", self.kind in ("bool", "int", "uint", "bit"))
        assign(self, "temporal", self.kind in ("date", "datetime", "time"))
        assign(self, "textual", self.kind in ("string", "binary", "json"))
        name = "" if self.declared is None else self.declared.name
        assign(self, "is_year", name == "year")
        assign(self, "is_timestamp", name == "timestamp")
        assign(self, "is_enum_or_set", name in ("enum", "set"))
        assign(self, "is_geometry", name in GEOMETRY_TYPES)
        assign(self, "hides_digits", self.display_scale is not None and self.kind in ("decimal", "wide"))
        assign(self, "charset", self.collation.partition("_")[0] if self.collation else self.literal_charset)
        assign(self, "byte_codec", NON_UTF8_CODECS.get(self.charset or "") if self.kind == "string" else None)

    @property
    def decimals(self) -> int:
        """The scale that the client sees."""
        return self.scale if self.display_scale is None else self.display_scale

    @property
    def is_unsigned_integer(self) -> bool:
        return self.kind in ("uint", "bit") or self.is_year

    @property
    def has_bytes(self) -> bool:
        """True if string functions see a binary string, as they also do for a BIT column."""
        return self.kind == "binary" or (self.kind == "bit" and self.declared is not None)

    def without_declaration(self) -> SqlType:
        """Return the type without the column declaration. BIT keeps its width, and DOUBLE(m,d) its decimals."""
        if self.kind in ("double", "float") and self.declared is not None and self.declared.scale is not None:
            return replace(fixed_double(self.declared.scale), kind=self.kind)
        if self.is_geometry:
            return GEOMETRY
        return self if self.kind == "bit" else replace(self, declared=None)

    def with_all_digits(self) -> SqlType:
        """Return the type in which a quotient shows the digits that a client doesn't see."""
        return replace(self, display_scale=None) if self.hides_digits else self

    def as_branch_result(self) -> SqlType:
        """Return the type as the result of CASE, IF or COALESCE, where only a TIMESTAMP keeps its declaration."""
        return self if self.is_timestamp else self.without_declaration()

    @property
    def warns_as_number(self) -> bool:
        """False for the value of a TEXT or BLOB column, which MySQL reads as a number without a warning."""
        declared = self.declared
        return declared is None or declared.length is not None or not declared.name.endswith(("text", "blob"))

    def as_subquery_result(self) -> SqlType:
        """Return the type as the result of a scalar subquery, where ENUM and SET values are ordinary strings."""
        return replace(self, declared=None) if self.declared is not None and self.declared.values else self

    def without_zerofill(self) -> SqlType:
        """Return the type without ZEROFILL, which applies only to a bare column."""
        if self.declared is None or not self.declared.zerofill:
            return self
        return replace(self, declared=replace(self.declared, zerofill=False))


NULL = SqlType("null")
BOOL = SqlType("bool")
INT = SqlType("int")
UINT = SqlType("uint")
DOUBLE = SqlType("double")
#: A DOUBLE displayed without decimals, such as DOUBLE(m,0) or NULL in arithmetic.
INTEGRAL_DOUBLE = SqlType("double", display_scale=0)
STRING = SqlType("string")
BINARY = SqlType("binary")
DATE = SqlType("date")
JSON = SqlType("json")
#: A JSON value that is used as a string.
JSON_TEXT = SqlType("string", collation="utf8mb4_bin")
#: A geometry is a binary string in MySQL's storage format, which only its declared type sets apart.
GEOMETRY = SqlType("binary", declared=ColumnType("geometry"))


def decimal(precision: int, scale: int) -> SqlType:
    """Return a DECIMAL within DuckDB's 38 digits. If it doesn't fit, it loses integer digits and keeps its scale."""
    scale = min(scale, MAX_SCALE)
    return SqlType("decimal", max(min(precision, MAX_DIGITS), scale, 1), scale)


def quotient(int_digits: int, scale: int, shown: int, *, is_wide: bool = False) -> SqlType:
    """Return the type of a number that is computed with `scale` decimals, of which a client sees `shown`.

    The type gives up integer digits instead of decimals. An overflow makes the statement run again with wide decimals,
    whereas lost decimals would go unnoticed.
    """
    is_wide = is_wide or scale > max(MAX_DIGITS - int_digits, _FEW_QUOTIENT_DECIMALS)
    scale = min(scale, MAX_SCALE)
    shown = min(shown, MAX_SCALE)
    if is_wide:
        return SqlType("wide", min(int_digits, MAX_WIDE_DIGITS - shown) + scale, scale, display_scale=shown)
    return replace(decimal(int_digits + scale, scale), display_scale=shown)


def must_be_wide(int_digits: int, scale: int) -> bool:
    """Return True if a result with these numbers of integer digits and decimals needs more than 128 bits."""
    scale = min(scale, MAX_SCALE)
    return scale > max(MAX_DIGITS - int_digits, _FEW_DECIMALS)


def datetime(digits: int = 0) -> SqlType:
    return SqlType("datetime", scale=digits)


def time(digits: int = 0) -> SqlType:
    return SqlType("time", scale=digits)


@identity_cache(entries=4096)
def from_column_type(column_type: ColumnType) -> SqlType:
    name = column_type.name
    if name in ("tinyint", "smallint", "mediumint", "int", "bigint"):
        return SqlType("uint" if column_type.unsigned else "int", declared=column_type)
    if name == "year":
        return SqlType("int", declared=column_type)
    if name == "decimal":
        precision = column_type.length if column_type.length is not None else 10
        kind: TypeKind = "wide" if precision > MAX_DIGITS else "decimal"
        return SqlType(kind, precision, column_type.scale or 0, declared=column_type)
    if name in _KINDS_WITHOUT_SIZE:
        return SqlType(_KINDS_WITHOUT_SIZE[name], declared=column_type)
    if name == "date":
        return SqlType("date", declared=column_type, zero=1)
    if name in ("datetime", "timestamp"):
        return SqlType("datetime", scale=column_type.scale or 0, declared=column_type, zero=1)
    if name == "time":
        return SqlType("time", scale=column_type.scale or 0, declared=column_type)
    if "blob" in name or "binary" in name or name in GEOMETRY_TYPES:
        return SqlType("binary", declared=column_type)
    return SqlType("string", collation=column_type.collation, declared=column_type)


def decimal_digits(t: SqlType) -> tuple[int, int]:
    """Return (integer digits, scale) of an exact numeric type."""
    if t.kind in ("decimal", "wide"):
        return t.precision - t.scale, t.scale
    if t.kind == "bool":
        return 1, 0
    declared = None if t.declared is None else INTEGER_DIGITS.get(t.declared.name)
    return declared or t.precision or (20 if t.kind in ("uint", "bit") else 19), 0


#: Every number with this many digits fits a BIGINT.
SIGNED_DIGITS = 18


def unify(types: list[SqlType]) -> SqlType:
    """Return the common type of CASE, COALESCE or UNION branches."""
    if len(types) > 1:
        types = [t.without_declaration() if t.kind in ("double", "float") else t for t in types]
    non_null = [t for t in types if t.kind != "null"]
    if not non_null:
        return NULL
    kinds = {t.kind for t in non_null}
    if len(kinds) == 1 and kinds.isdisjoint(("wide", "decimal", "string")):
        first = non_null[0]
        if first.kind == "bool":
            return SqlType("int", precision=1)  # A document gets 1 or 0 from such a branch, not true or false.
        if first.temporal:
            widest = max(non_null, key=lambda t: t.scale)
            # A TIMESTAMP must stay one, because a table that is created from it follows the session's time zone.
            declared = widest.declared if all(t.is_timestamp for t in non_null) else None
            return SqlType(first.kind, scale=widest.scale, declared=declared, zero=max(t.zero for t in non_null))
        if first.kind in ("double", "float") and len({(t.scale, t.display_scale) for t in non_null}) > 1:
            return _unify_doubles(non_null)
        if all(t.is_geometry for t in non_null):
            return GEOMETRY
        return first if all(t.declared == first.declared for t in non_null) else replace(first, declared=None)
    if "float" in kinds and all(map(_fits_float, non_null)):
        return SqlType("float")
    if kinds <= NUMERIC:
        if kinds & {"double", "float"}:
            return _unify_doubles(non_null)
        exceeds_signed = any(t.kind == "uint" and decimal_digits(t)[0] > SIGNED_DIGITS for t in non_null)
        if kinds & {"decimal", "wide"} or ("int" in kinds and exceeds_signed):
            return _unify_decimals(non_null)
        return INT if "int" in kinds else UINT
    if len(kinds) == 2 and kinds <= {"date", "datetime", "time"}:
        return SqlType("datetime", scale=max(t.scale for t in non_null), zero=max(t.zero for t in non_null))
    if "binary" in kinds:
        return BINARY
    return _unify_strings([t for t in map(text_if_json, non_null) if t.kind == "string"])


def _fits_float(t: SqlType) -> bool:
    """Return True for a plain FLOAT, and for the integer columns whose every value a FLOAT shows exactly."""
    return t == SqlType("float") or (t.declared is not None and t.declared.name in ("tinyint", "smallint", "year"))


def text_if_json(t: SqlType) -> SqlType:
    """Return the type with which `t` takes part in deriving the collation of a string."""
    return JSON_TEXT if t.kind == "json" else t


def _unify_strings(non_null: list[SqlType]) -> SqlType:
    """Return the common string type. Branches without a collation are literals and don't affect it."""
    deciding = list_deciding_strings(non_null)
    collations = [(t.collation, 1 if t.conflict else 4 if t.coercible else 2) for t in deciding if t.collation]
    irregular = any(t.irregular for t in non_null)
    if not collations:
        return SqlType("string", irregular=irregular, literal_charset=non_null[0].literal_charset if non_null else None)
    collation, level = reduce(merge_collations, collations)
    if level == 1 and all(own == 4 for _, own in collations):  # as for two user variables
        collation, level = collations[0]
    return SqlType(
        "string",
        collation=collation,
        conflict=level == 1,
        coercible=level == 4,
        irregular=irregular,
        variable_collation=find_variable_collation(deciding),
    )


def list_deciding_strings(operands: list[SqlType]) -> list[SqlType]:
    """Return `operands` without those that lose to a stored program's variable, and without the variables that lose.

    As in MySQL, such a variable has the coercibility of a column. Where MySQL reports a conflict, it gives way to the
    column or to an earlier variable, because programs for earlier releases rely on that.
    """
    variables = [t for t in operands if t.variable_collation]
    if all(t.coercible for t in variables):  # user variables
        return operands
    columns = [t for t in operands if text_if_json(t).collation and not (t.variable_collation or t.coercible)]
    winner, *others = (*columns, *variables)
    for other in others:
        first, second = ((t.variable_collation or text_if_json(t).collation or "", 2) for t in (winner, other))
        if first != second and merge_collations(first, second) == second:
            winner = other
    return [winner] if winner.variable_collation else [t for t in operands if not t.variable_collation]


def find_variable_collation(deciding: list[SqlType]) -> str | None:
    """Return the `variable_collation` of a string whose collation is derived from those of `deciding`."""
    found = {t.variable_collation for t in deciding if t.collation}
    return found.pop() if len(found) == 1 else None


#: A character set is converted to one of higher rank. The legacy character sets have rank 1, and don't mix.
_REPERTOIRE = {"ascii": 0, "ucs2": 2, "utf8mb3": 3, "utf16": 4, "utf16le": 4, "utf32": 4, "utf8mb4": 5}


def merge_collations(one: tuple[str, int], other: tuple[str, int]) -> tuple[str, int]:
    """Combine two (collation, coercibility) pairs. The lower coercibility wins; a conflict gives coercibility 1."""
    (first, first_level), (second, second_level) = one, other
    if first_level != second_level or first == second:
        return one if first_level <= second_level else other
    charset, other_charset = first.split("_")[0], second.split("_")[0]
    if first_level and charset != other_charset and "binary" not in (first, second):
        rank, other_rank = _REPERTOIRE.get(charset, 1), _REPERTOIRE.get(other_charset, 1)
        return (f"{charset}_bin", 1) if rank == other_rank else one if rank > other_rank else other
    if first_level and {first, second} == {"utf8mb4_bin", "utf8mb4_0900_bin"}:  # as from ->> and JSON_VALUE
        return "utf8mb4_bin", first_level
    if first_level and {first, second} == {FOLDED_NAME_COLLATION, "utf8mb3_general_ci"}:
        # In MySQL, COLLATE clauses make the folded names of information_schema prevail over its other columns.
        return FOLDED_NAME_COLLATION, first_level
    if first_level and first.endswith("_bin") != second.endswith("_bin"):
        return one if first.endswith("_bin") else other
    return f"{charset}_bin", 1


def _unify_decimals(non_null: list[SqlType]) -> SqlType:
    """Return the common decimal type, which keeps the digits beyond the display scale."""
    int_digits = max(decimal_digits(t)[0] for t in non_null)
    display_scale = max(t.decimals if t.hides_digits else decimal_digits(t)[1] for t in non_null)
    full_scale = max(decimal_digits(t)[1] for t in non_null)
    has_wide = any(t.kind == "wide" for t in non_null)
    if full_scale > display_scale:
        return quotient(int_digits, full_scale, display_scale, is_wide=has_wide)
    if has_wide or must_be_wide(int_digits, display_scale):
        return SqlType("wide", min(int_digits + display_scale, 65), display_scale)
    return decimal(int_digits + display_scale, display_scale)


def _unify_doubles(non_null: list[SqlType]) -> SqlType:
    """Return a DOUBLE with the largest scale of all, or without a fixed scale if one of them has none."""
    if any(t.kind in ("double", "float") and not t.scale and t.display_scale is None for t in non_null):
        return DOUBLE
    return fixed_double(max(t.decimals for t in non_null if t.kind in ("double", "float", "decimal", "wide")))


def fixed_double(scale: int) -> SqlType:
    return DOUBLE if scale > MAX_SCALE else SqlType("double", scale=scale) if scale else INTEGRAL_DOUBLE


def computed_double(operands: list[SqlType], more: int = 0) -> SqlType:
    """Return the DOUBLE type of an arithmetic result: the largest scale plus `more`, if every scale is fixed."""
    t = _unify_doubles([o.without_declaration() for o in operands])
    return DOUBLE if t == DOUBLE else fixed_double(t.scale + more)


_DUCKDB_TYPES = {
    "bool": "BOOLEAN",
    "int": "BIGINT",
    "uint": "UBIGINT",
    "bit": "UBIGINT",
    "wide": "BIGNUM",
    "double": "DOUBLE",
    "float": "FLOAT",
    "binary": "BLOB",
    "date": "DATE",
    "datetime": "TIMESTAMP",
    "time": "INTERVAL",
}


def duckdb_type(t: SqlType) -> str:
    return f"DECIMAL({t.precision},{t.scale})" if t.kind == "decimal" else _DUCKDB_TYPES.get(t.kind, "VARCHAR")


def result_type(t: SqlType) -> ColumnType:
    if t.declared is not None:
        return t.declared
    match t.kind:
        case "null" | "string":
            return ColumnType("varchar", length=255, charset="utf8mb4", collation=t.collation or "utf8mb4_0900_ai_ci")
        case "bool":
            return ColumnType("int")
        case "int" | "uint":
            return ColumnType("bigint", unsigned=t.kind == "uint")
        case "bit":
            return ColumnType("bit", length=64)
        case "decimal" | "wide":
            return ColumnType("decimal", length=t.precision, scale=t.scale)
        case "double" | "float" | "datetime" | "time":
            return ColumnType(t.kind, scale=t.scale or None)
        case "binary":
            return ColumnType("varbinary", length=255)
    return ColumnType(t.kind)


def zero_date_level(rules: DateRules) -> int:
    """Return the `SqlType.zero` level of a value that is converted under `rules`."""
    return 2 if rules.partial or rules.invalid else 1 if rules.zero else 0


#: The length of the longest possible string.
UNBOUNDED_CHARS = 2**32 - 1
