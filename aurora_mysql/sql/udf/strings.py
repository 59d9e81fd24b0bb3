"""UDFs for casts and other conversions of strings."""

from __future__ import annotations

import codecs

from aurora_mysql.catalog.collations.folded_keys import get_fold_table
from aurora_mysql.catalog.collations.keys import collation_key, find_collator, pads_space
from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_COLLATIONS
from aurora_mysql.catalog.collations.legacy.table_collation import get_table_collation
from aurora_mysql.sql.udf.diagnostics import warn_truncated
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.size_guard import is_too_long

#: The width of a weight, which is the code point, in the binary Unicode collations that have one.
_BINARY_WEIGHT_BYTES = {
    "utf8mb4_bin": 3, "utf16_bin": 3, "utf16le_bin": 3, "utf32_bin": 3, "utf8mb3_bin": 2, "ucs2_bin": 2,
}  # fmt: skip


@udf("my_join_distinct", ["VARCHAR[]", "VARCHAR", "BOOLEAN"], "VARCHAR")
def join_distinct(values: list[str], divider: str, sensitive: bool) -> str:
    """Join the distinct `values` in the order of their first occurrence."""
    return join_distinct_in(values, divider, "binary" if sensitive else "utf8mb4_0900_ai_ci")


@udf("my_join_distinct_in", ["VARCHAR[]", "VARCHAR", "VARCHAR"], "VARCHAR")
def join_distinct_in(values: list[str], divider: str, collation: str) -> str:
    """Join the `values` that are distinct in `collation`, in the order of their first occurrence."""
    seen: dict[str, str] = {}
    for value in values:
        seen.setdefault(collation_key(value, collation), value)
    return divider.join(seen.values())


@udf("my_join_distinct_rows", ["VARCHAR[]", "BLOB[]", "BLOB[]", "VARCHAR"], "VARCHAR")
def join_distinct_rows(values: list[str], keys: list[bytes], sort_keys: list[bytes], divider: str) -> str:
    """Join the first of the `values` that have equal `keys`, in the order of their `sort_keys`."""
    seen: dict[bytes, tuple[bytes, str]] = {}
    for value, key, sort_key in zip(values, keys, sort_keys, strict=True):
        seen.setdefault(key, (sort_key, value))
    return divider.join(value for _, value in sorted(seen.values(), key=lambda pair: pair[0]))


udf("my_weight", ["VARCHAR", "VARCHAR"], "VARCHAR")(collation_key)


@udf("my_weight_string", ["VARCHAR", "VARCHAR", "BIGINT"], "BLOB")
def weight_string(text: str, collation: str, length: int) -> bytes:
    """Evaluate WEIGHT_STRING. `length` is that of AS CHAR(n), or 0."""
    if length:
        missing = max(length - len(text), 0) if pads_space(collation) else 0
        return weight_string(text[:length], collation, 0) + weight_string(" ", collation, 0) * missing
    if (collator := find_collator(collation)) is not None:
        return collator.weight_string(text)
    if collation in LEGACY_COLLATIONS:
        return get_table_collation(collation).weight_string(text)
    if collation in _BINARY_WEIGHT_BYTES:
        return b"".join([ord(char).to_bytes(4, "big")[-_BINARY_WEIGHT_BYTES[collation] :] for char in text])
    if collation == "latin1_swedish_ci":
        return text.translate(get_fold_table(collation)).encode("cp1252", "replace").upper()
    return collation_key(text, collation).encode()


@udf("my_char_cast", ["VARCHAR", "BIGINT", "BIGINT"], "VARCHAR")
def char_cast(text: str, length: int, warn: int) -> str:
    """Evaluate CAST(... AS CHAR(n))."""
    if len(text) > length:
        warn_truncated(warn, f"CHAR({length})", text[:128])
    return text[:length]


@udf("my_binary_cast", ["BLOB", "BIGINT", "BIGINT"], "BLOB")
def binary_cast(data: bytes, length: int, warn: int) -> bytes | None:
    """Evaluate CAST(... AS BINARY(n)), which has exactly n bytes."""
    if is_too_long("cast_as_binary", length, warn):
        return None
    if len(data) > length:
        warn_truncated(warn, f"BINARY({length})", data[:128].decode("utf-8", "replace"))
    return data[:length].ljust(length, b"\0")


@udf("my_btext", ["BLOB"], "VARCHAR")
def binary_text(data: bytes) -> str:
    """Decode bytes as UTF-8. Invalid input is slow, so decode in chunks to let other threads run."""
    if len(data) <= _CHUNK_BYTES:
        return data.decode("utf-8", "replace")
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    chunks = [decoder.decode(data[start : start + _CHUNK_BYTES]) for start in range(0, len(data), _CHUNK_BYTES)]
    return "".join([*chunks, decoder.decode(b"", True)])


_CHUNK_BYTES = 1 << 20


@udf("my_set_number", ["VARCHAR", "VARCHAR"], "UBIGINT")
def set_number(value: str, members: str) -> int:
    """Return the bit mask of a SET value. `members` are separated by commas. The empty string is the empty set."""
    if not value:
        return 0
    names = members.split(",")
    return sum(1 << names.index(v) for v in value.split(",") if v in names)
