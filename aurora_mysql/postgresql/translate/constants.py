"""Read CONST nodes, which hold a value in PostgreSQL's memory layout."""

from __future__ import annotations

import struct
import sys
from itertools import islice

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.tree import Node

DECODED_TYPES = types.INTEGERS | types.STRINGS | {types.BOOL, types.NUMERIC, types.BYTEA, types.UNKNOWN}

_INTEGER_FORMATS = {types.INT2: "=h", types.INT4: "=i", types.INT8: "=q"}
_SPECIAL_NUMERICS = {0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}
_INFINITE_INTERVALS = {(2**63 - 1, 2**31 - 1, 2**31 - 1): "infinity", (-(2**63), -(2**31), -(2**31)): "-infinity"}
_USUAL_LITERAL_BYTES = 256


def decode_constant(node: Node) -> str | None:
    """Return the text that PostgreSQL prints for a constant that is NULL or has one of the DECODED_TYPES."""
    if node["constisnull"]:
        return None
    type_oid = node["consttype"]
    datum: bytes = node["constvalue"]
    if type_oid in types.INTEGERS:
        return str(struct.unpack_from(_INTEGER_FORMATS[type_oid], datum)[0])
    if type_oid == types.BOOL:
        return "t" if any(datum) else "f"
    if type_oid in (types.NAME, types.UNKNOWN):
        return datum.partition(b"\0")[0].decode()
    body = datum[types.HEADER_BYTES :]
    if type_oid == types.NUMERIC:
        return _decode_numeric(body)
    return "\\x" + body.hex() if type_oid == types.BYTEA else body.decode()


def find_literal(node: Node, source: bytes) -> str:
    """Return a quoted literal for any other constant of the statement `source`.

    The mirror reads it again at each execution, so 'today' does not stay at the day on which the statement was cached.
    """
    if node["consttype"] == types.INTERVAL:  # the literal alone lacks the unit of INTERVAL '1' YEAR
        fields = struct.unpack("=qii", node["constvalue"])
        text = _INFINITE_INTERVALS.get(fields) or "{:+} microseconds {:+} days {:+} months".format(*fields)
        return f"'{text}'"
    start, size = node["location"], _USUAL_LITERAL_BYTES
    while start >= 0:
        tokens = list(islice(tokenize(source[start : start + size].decode(errors="ignore")), 4))
        if len(tokens) < 4 and start + size < len(source):
            size *= 4
        elif tokens[0].kind == "string":
            has_escape = len(tokens) > 2 and tokens[1].keyword == "UESCAPE"
            return " ".join(token.text for token in tokens[: 3 if has_escape else 1])
        else:
            break
    raise unsupported("this form of constant", "Write it as a quoted literal with a cast.")


def _decode_numeric(body: bytes) -> str:
    """Decode the short or long form of numeric.c: a header, then digits to the base 10,000."""
    header, *groups = memoryview(body).cast("H")
    if header in _SPECIAL_NUMERICS:
        return _SPECIAL_NUMERICS[header]
    if header & 0x8000:
        is_negative, scale, weight = header & 0x2000, header >> 7 & 0x3F, (header & 0x3F) - (header & 0x40)
    else:
        is_negative, scale, groups = header & 0x4000, header & 0x3FFF, groups[1:]
        weight = int.from_bytes(body[2:4], sys.byteorder, signed=True)
    point = max(4 * (weight + 1), 0)
    digits = ("0000" * (-weight - 1) + "".join(f"{group:04}" for group in groups)).ljust(point + scale, "0")
    whole = ("-" if is_negative else "") + (digits[:point].lstrip("0") or "0")
    return f"{whole}.{digits[point : point + scale]}" if scale else whole
