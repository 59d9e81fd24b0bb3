"""The object ids of PostgreSQL's built-in types, which are the same in every version, and their modifiers."""

from __future__ import annotations

BOOL, BYTEA, CHAR, NAME, INT8, INT2, INT4, TEXT, OID = 16, 17, 18, 19, 20, 21, 23, 25, 26
JSON, FLOAT4, FLOAT8, UNKNOWN, MONEY, BPCHAR, VARCHAR = 114, 700, 701, 705, 790, 1042, 1043
DATE, TIME, TIMESTAMP, TIMESTAMPTZ, INTERVAL, TIMETZ = 1082, 1083, 1114, 1184, 1186, 1266
BIT, VARBIT, NUMERIC, RECORD, UUID, JSONB = 1560, 1562, 1700, 2249, 2950, 3802
VOID, RECORD_ARRAY = 2278, 2287
CIDR, MACADDR, INET, TSVECTOR = 650, 829, 869, 3614

INTEGERS = frozenset((INT2, INT4, INT8))
FLOATS = frozenset((FLOAT4, FLOAT8))
STRINGS = frozenset((TEXT, VARCHAR, BPCHAR, NAME))
DATETIMES = frozenset((DATE, TIMESTAMP, TIMESTAMPTZ))
#: The families of comparable types, in which the signatures of the function table are written.
FAMILIES = {
    **dict.fromkeys(INTEGERS, "int"),
    **dict.fromkeys((TEXT, VARCHAR, UNKNOWN), "text"),
    BOOL: "bool", NUMERIC: "numeric", FLOAT4: "real", FLOAT8: "double", BPCHAR: "char", BYTEA: "bytea", UUID: "uuid",
    DATE: "date", TIMESTAMP: "timestamp", TIMESTAMPTZ: "timestamptz", JSON: "json", JSONB: "jsonb",
}  # fmt: skip

#: The modifiers of char, varchar and numeric include the size of a value's header.
HEADER_BYTES = 4


def decode_length(typmod: int) -> int | None:
    """Return the n of char(n) or varchar(n)."""
    return typmod - HEADER_BYTES if typmod >= HEADER_BYTES else None


def decode_precision(typmod: int) -> tuple[int, int] | None:
    """Return the p and s of numeric(p, s). The scale may be negative or exceed the precision."""
    if typmod < HEADER_BYTES:
        return None
    packed = typmod - HEADER_BYTES
    return packed >> 16, ((packed & 0x7FF) ^ 0x400) - 0x400
