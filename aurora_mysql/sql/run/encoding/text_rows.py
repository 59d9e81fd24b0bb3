"""Vectorized encoding of text protocol row packets. DuckDB builds one string per row, and numpy finishes it.

DuckDB strings must be valid UTF-8, so each length prefix is first written in ASCII: as the length itself if that is
below 124, otherwise as a marker. Four bytes at the start of each row are reserved for the packet header.

    marker  followed by                                  becomes
    127     nothing                                      0xFB (NULL)
    126     the length in 2 digits of 7 bits, low first  0xFC and 2 bytes
    125     in 3 digits                                  0xFD and 3 bytes
    124     in 8 hexadecimal digits, high first          0xFE and 8 bytes
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from aurora_mysql.sql.result import HEADER_BYTES, EncodedRows, ResultColumn
from aurora_mysql.sql.run.encoding.text_values import SHORT_BYTES, ValueText, value_text

_NULL, _TWO, _THREE, _EIGHT = 127, 126, 125, SHORT_BYTES
_LIMIT_TWO, _LIMIT_THREE = 1 << 14, 1 << 21
_ZERO, _LETTER = ord("0"), ord("a")
_MARKERS = tuple(bytes((mark,)) for mark in (_NULL, _TWO, _THREE, _EIGHT))


def row_projections(columns: Sequence[ResultColumn], types: Sequence[str]) -> list[str] | None:
    """Return successive select lists that turn the columns ``c1``, ``c2``, ... into one string or BLOB per row.

    Values are formatted in a separate step, or DuckDB would format them again for each reference. Return None if one of
    the DuckDB `types` is unsupported.
    """
    texts: list[str] = []
    shortened: list[str] = []
    parts: list[str] = [f"'{' ' * HEADER_BYTES}'"]
    segments: list[str] = []
    two_steps = False
    for number, (column, kind) in enumerate(zip(columns, types, strict=False), start=1):
        name = f"c{number}"
        value = value_text(name, column, kind)
        if value is None:
            return None
        texts.append(f"{value.before or value.sql} AS {name}")
        shortened.append(f"{value.after or name} AS {name}")
        two_steps = two_steps or bool(value.after)
        value = replace(value, sql=name)
        parts.append(_prefix(value))
        if value.binary:
            segments.append(f"encode({_concat(parts)})")
            segments.append(f"coalesce({value.sql}, ''::BLOB)")
            parts = []
        else:
            # concat() treats NULL as the empty string.
            parts.append(value.sql)
    if not segments:
        row = _concat(parts)
    else:
        if parts:
            segments.append(f"encode({_concat(parts)})")
        row = " || ".join(segments)
    return [", ".join(texts), *([", ".join(shortened)] if two_steps else []), row]


def _concat(parts: Sequence[str]) -> str:
    return f"concat({', '.join(parts)})"


def _prefix(value: ValueText) -> str:
    """Return the SQL of a value's length prefix.

    DuckDB plans the expression at every execution, so it is kept small: impossible lengths are left out.
    """
    size = f"{'octet_length' if value.binary else 'strlen'}({value.sql})"
    forms = [(SHORT_BYTES, f"chr({size}::INTEGER)")]
    if value.max_bytes >= SHORT_BYTES:
        forms.append((_LIMIT_TWO, f"printf('{chr(_TWO)}%c%c', {size} & 127, {size} >> 7)"))
    if value.max_bytes >= _LIMIT_TWO:
        three = f"printf('{chr(_THREE)}%c%c%c', {size} & 127, ({size} >> 7) & 127, {size} >> 14)"
        forms += [(_LIMIT_THREE, three), (0, f"printf('{chr(_EIGHT)}%08x', {size})")]
    *shorter, (_, last) = forms
    last = f"coalesce({last}, chr({_NULL}))"
    if not shorter:
        return last
    return f"CASE {' '.join(f'WHEN {size} < {limit} THEN {form}' for limit, form in shorter)} ELSE {last} END"


def pack(strings: Any, width: int) -> EncodedRows:
    """Encode a batch of rows. `strings` is the Arrow array produced by :func:`row_projections` for `width` columns."""
    _, offset_buffer, data_buffer = strings.buffers()
    count = len(strings)
    large = str(strings.type) in ("large_string", "large_binary")
    offsets = np.frombuffer(offset_buffer, dtype=np.int64 if large else np.int32)
    offsets = offsets[strings.offset : strings.offset + count + 1].astype(np.int64)
    first, last = int(offsets[0]), int(offsets[-1])
    data = bytearray(memoryview(data_buffer)[first:last])
    bounds = offsets - first
    if any(marker in data for marker in _MARKERS):
        _replace_markers(np.frombuffer(data, dtype=np.uint8), bounds, width)
    return EncodedRows(data, bounds)


def _replace_markers(data: Any, bounds: Any, width: int) -> None:
    """Replace the markers with protocol bytes in place, one column at a time across all rows."""
    positions = bounds[:-1] + HEADER_BYTES
    for _ in range(width):
        marker = data[positions].astype(np.int64)
        step = marker + 1
        if marker.max(initial=0) >= _EIGHT:
            nulls = positions[marker == _NULL]
            data[nulls] = 0xFB
            step[marker == _NULL] = 1
            for kind, lead, size in ((_TWO, 0xFC, 2), (_THREE, 0xFD, 3), (_EIGHT, 0xFE, 8)):
                chosen = marker == kind
                if chosen.any():
                    step[chosen] = 1 + size + _rewrite_lengths(data, positions[chosen], lead, size)
        positions = positions + step
    if not np.array_equal(positions, bounds[1:]):
        raise AssertionError("a packed row does not end with its last value")


def _rewrite_lengths(data: Any, positions: Any, lead: int, size: int) -> Any:
    """Rewrite the multi-byte lengths at `positions`, and return them."""
    length = np.zeros(len(positions), dtype=np.int64)
    for number in range(size):
        digit = data[positions + 1 + number].astype(np.int64)
        if lead == 0xFE:
            length = length << 4 | np.where(digit >= _LETTER, digit - _LETTER + 10, digit - _ZERO)
        else:
            length |= digit << (7 * number)
    data[positions] = lead
    for byte in range(size):
        data[positions + 1 + byte] = (length >> (8 * byte)) & 0xFF
    return length
