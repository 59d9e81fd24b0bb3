"""Read long IN lists of mixed literals: signed or 19-digit integers, decimals, binary strings and NULL."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.parse.tokens.statement import BoundBytes
from aurora_mysql.sql.result import Value

#: An internal function whose only argument is such a list. The call keeps the planner from taking it for a key value.
ANY_OF = "_ANY_OF"

#: A longer number may exceed DuckDB's precision, and a longer binary literal is too costly to copy.
_MAX_NUMBER_LENGTH, _MAX_BINARY_LENGTH = 30, 4096
#: A number that was bound to a ``?`` but not recorded as a literal.
_BOUND = re.compile(r"-?\d+(\.\d+)?", re.ASCII)
_HEXADECIMAL = re.compile(r"[xX]'([0-9A-Fa-f]*)'|0x([0-9A-Fa-f]+)")


def read_literal_list(
    tokens: Sequence[str], literals: Mapping[int, tuple[str, Value]], index: int
) -> tuple[list[Value], int]:
    """Return the values of the list at `index` and the index of its ``)``. Return no values if any is not a literal."""
    values: list[Value] = []
    last = len(tokens) - 2
    while index <= last:
        parsed = _read_literal(tokens, literals, index)
        if parsed is None or parsed[1] > last + 1:
            break
        value, index = parsed
        values.append(value)
        if tokens[index] == ")":
            return values, index
        if tokens[index] != ",":
            break
        index += 1
    return [], index


def _read_literal(
    tokens: Sequence[str], literals: Mapping[int, tuple[str, Value]], index: int
) -> tuple[Value, int] | None:
    """Return the literal value at `index` and the index after it, or None."""
    token = tokens[index]
    kind, value = literals.get(index, ("", None))
    if kind:
        is_supported = kind == "s" or (kind in ("i", "I", "d", "D", "f") and len(token) <= _MAX_NUMBER_LENGTH)
        return (value, index + 1) if is_supported else None
    if token == "-":
        parsed = _read_literal(tokens, literals, index + 1) if index + 1 in literals else None
        if parsed is None or not isinstance(number := parsed[0], int | float | Decimal):
            return None
        return number.copy_negate() if isinstance(number, Decimal) else -number, parsed[1]
    if len(token) > _MAX_BINARY_LENGTH:
        return None
    if (digits := _HEXADECIMAL.fullmatch(token)) is not None:
        data = BytesLiteral.from_digits(digits[1] or digits[2] or "")
        return bytes(data) if isinstance(token, BoundBytes) else data, index + 1
    word = token.upper()
    if word == "_BINARY" and tokens[index + 1].upper() != word and index + 2 < len(tokens):
        parsed = _read_literal(tokens, literals, index + 1)
        # A string's bytes depend on the connection's character set, unless it is ASCII.
        if parsed is not None and isinstance(parsed[0], str) and parsed[0].isascii():
            return parsed[0].encode(), parsed[1]
        return (bytes(parsed[0]), parsed[1]) if parsed is not None and isinstance(parsed[0], bytes) else None
    if len(token) <= _MAX_NUMBER_LENGTH and (bound := _BOUND.fullmatch(token)) is not None:
        return Decimal(token) if bound[1] else int(token), index + 1
    return (None, index + 1) if word == "NULL" else None
