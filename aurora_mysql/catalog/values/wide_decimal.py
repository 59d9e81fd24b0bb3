"""Wide DECIMALs: more than DuckDB's 38 digits, up to MySQL's 65.

They are stored as BIGNUM integers in units of 10^-30 (MySQL's largest scale), so values of any scale compare, sort,
group and add directly. Multiplication and division use UDFs on strings.
"""

from __future__ import annotations

from decimal import ROUND_HALF_UP, Context, Decimal

from aurora_mysql.catalog.model import ColumnType, Table

#: Maximum precision of DECIMAL in DuckDB and in MySQL.
NATIVE_DIGITS, MAX_WIDE_DIGITS = 38, 65
#: A literal or an intermediate result may have this many digits before its point.
MAX_COMPUTED_DIGITS = 81
#: The fixed scale of the stored integers.
SCALE = 30

_EXACT = Context(prec=200)


def is_wide(column_type: ColumnType) -> bool:
    """Return True if a column of this type is stored as BIGNUM."""
    return column_type.name == "decimal" and (column_type.length or 0) > NATIVE_DIGITS


def has_wide(table: Table) -> bool:
    return any(is_wide(column.type) for column in table.columns)


def to_bignum(value: Decimal | int) -> str:
    return str(int(Decimal(value).scaleb(SCALE, context=_EXACT)))


def from_bignum(text: str) -> Decimal:
    """Parse a BIGNUM string into a Decimal with 30 decimals."""
    return Decimal(text).scaleb(-SCALE, context=_EXACT)


def strip_padding(value: Decimal, decimals: int) -> Decimal:
    """Remove the trailing zeros beyond `decimals` from a wide decimal, which always arrives with the maximum scale."""
    if value.as_tuple().exponent != -SCALE:
        return value
    int_part, _, fraction = f"{value:f}".partition(".")
    return Decimal(f"{int_part}.{fraction.rstrip('0').ljust(decimals, '0')}")


def round_to_scale(value: Decimal, scale: int) -> Decimal:
    """Round `value` half away from zero to `scale` decimals."""
    return value.quantize(Decimal(1).scaleb(-scale), ROUND_HALF_UP, context=_EXACT)
