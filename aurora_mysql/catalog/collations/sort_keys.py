"""Sort keys: byte strings that sort in the order of a MySQL collation.

DuckDB's own collations sort punctuation by code point, unlike MySQL's. The keys of ASCII strings are computed for a
whole vector with one table lookup over its bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, Protocol

import pyarrow as pa

from aurora_mysql.catalog.collations import unicode14
from aurora_mysql.catalog.collations.folded_keys import get_fold_table
from aurora_mysql.catalog.collations.keys import is_binary_collation, pads_space
from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_COLLATIONS
from aurora_mysql.catalog.collations.legacy.table_collation import get_table_collation
from aurora_mysql.catalog.collations.unicode.collator import NO_BYTE, load_collator
from aurora_mysql.catalog.collations.unicode.names import TABLE_NAMES


class Sorter(Protocol):
    """Computes the sort keys of one collation."""

    @property
    def ascii_sort_table(self) -> bytes | None:
        """The ``bytes.translate`` table for ASCII strings, if there is one. It has `NO_BYTE` where it doesn't apply."""

    def sort_key(self, text: str) -> bytes: ...


class _SwedishSorter:
    """Sorts latin1_swedish_ci by the code points of the folded characters in upper case."""

    ascii_sort_table = bytes(range(128)).upper().ljust(256, bytes([NO_BYTE]))

    def sort_key(self, text: str) -> bytes:
        letters = text.translate(get_fold_table("latin1_swedish_ci"))
        return "".join(upper if len(upper := unicode14.upper(char)) == 1 else char for char in letters).encode()


#: The Unicode tables that stand in for collations of other character sets.
_BORROWED_TABLES = {"latin1_general_ci": "0900_as_ci", "latin1_general_cs": "0900_as_cs"}
#: The collations that have a DuckDB function of their own. All others share `my_sort_key`.
_FUNCTIONS = {
    "utf8mb4_0900_ai_ci": "my_uca_key",
    "utf8mb4_unicode_520_ci": "my_uca520_key",
    "utf8mb4_unicode_ci": "my_uca400_key",
    "utf8mb4_general_ci": "my_general_key",
    "latin1_swedish_ci": "my_swedish_key",
    "utf8mb4_0900_as_ci": "my_accent_key",
    "utf8mb4_0900_as_cs": "my_sensitive_key",
}


@cache
def get_sorter(collation: str) -> Sorter | None:
    """Return the sorter of `collation`, or None if byte order is correct."""
    if collation in LEGACY_COLLATIONS:
        return get_table_collation(collation)
    if is_binary_collation(collation):
        return None
    if collation == "latin1_swedish_ci":
        return _SwedishSorter()
    return load_collator(TABLE_NAMES.get(collation) or _BORROWED_TABLES.get(collation, "general_ci"))


def sort_key_call(sql: str, collation: str) -> str:
    """Return DuckDB SQL for the sort key of a string without padding, in a collation that is not binary."""
    function = _FUNCTIONS.get(collation)
    return f"my_sort_key({sql}, '{collation}')" if function is None else f"{function}({sql})"


def _compute_vector_keys(collation: str, texts: Any) -> Any:
    """Return the sort keys of an Arrow array of strings."""
    texts, sorter = _flatten(texts), get_sorter(collation)
    if sorter is None:
        return texts
    if (table := sorter.ascii_sort_table) is not None:
        validity, offsets, data = texts.buffers()
        translated = b"" if data is None else data.to_pybytes().translate(table)
        if NO_BYTE not in translated:
            return pa.BinaryArray.from_buffers(
                pa.binary(), len(texts), [validity, offsets, pa.py_buffer(translated)], texts.null_count, texts.offset
            )
    encoded = texts.dictionary_encode()
    return pa.array(list(map(sorter.sort_key, encoded.dictionary.to_pylist())), pa.binary()).take(encoded.indices)


def compute_named_keys(texts: Any, collations: Any) -> Any:
    """Evaluate `my_sort_key`, whose second argument is a constant."""
    return _compute_vector_keys(collations[0].as_py(), texts)


def _bind_collation(collation: str) -> Callable[[Any], Any]:
    return lambda texts: _compute_vector_keys(collation, texts)


#: Key functions over Arrow string arrays, by their DuckDB function name.
VECTOR_KEYS = {name: _bind_collation(collation) for collation, name in _FUNCTIONS.items()}


def _flatten(texts: Any) -> Any:
    return (texts.combine_chunks() if isinstance(texts, pa.ChunkedArray) else texts).cast(pa.string())


def sort_keys(texts: Sequence[str | None], collation: str) -> Sequence[Any]:
    """Return the sort keys of Python strings in `collation`. None stays None."""
    if pads_space(collation):
        texts = [None if text is None else text.rstrip(" ") for text in texts]
    sorter = get_sorter(collation)
    if sorter is None:
        return texts
    table = sorter.ascii_sort_table
    if table is not None and (keys := _ascii_keys(texts, b"\0" + table[1:])) is not None:
        return keys
    return [None if text is None else sorter.sort_key(text) for text in texts]


def _ascii_keys(texts: Sequence[str | None], table: bytes) -> list[bytes] | None:
    """Return the sort keys if all strings are ASCII, else None. This beats Arrow for up to a thousand strings."""
    try:
        translated = "\0".join(texts).encode("ascii").translate(table)  # type: ignore[arg-type]  # None raises
    except (TypeError, UnicodeEncodeError):
        return None
    keys = translated.split(b"\0")
    return keys if len(keys) == len(texts) and NO_BYTE not in translated else None


def text_sort_key(text: str, collation: str) -> str | bytes:
    if pads_space(collation):
        text = text.rstrip(" ")
    sorter = get_sorter(collation)
    if sorter is None:
        return text
    if text.isascii() and (table := sorter.ascii_sort_table) is not None:
        key = text.encode().translate(table)
        if NO_BYTE not in key:
            return key
    return sorter.sort_key(text)
