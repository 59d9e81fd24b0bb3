"""Builds the core's objects that compute one kind of key. The algorithms are in `core/native/src/collation/`."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.core._native import Collation
from aurora_mysql.core.types import CollationRules

#: Marks bytes that have no single-byte weight, such as ignorable control characters and non-ASCII bytes.
NO_BYTE = 255
#: The `max_byte` that admits every string. Only the row executor and the row writer check it.
_MAX_BYTE = 255


def build_equality_function(rules: CollationRules, ascii_table: bytes | None, *, pads: bool) -> Callable[[str], str]:
    """Return the function that computes equality keys. `ascii_table` takes precedence for ASCII strings."""
    return Collation(pads, _MAX_BYTE, (rules, ascii_table), (None, None)).compute_equality_key


def build_order(rules: CollationRules, ascii_table: bytes | None = None) -> Collation:
    """Return the collation that computes the sort keys of strings without padding, and weight strings."""
    return Collation(False, _MAX_BYTE, (None, None), (rules, ascii_table))
