"""Splits a statement into a cache key and its literals, and decides whether that key is safe to cache."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

from aurora_mysql.core._native import split_literals
from aurora_mysql.sql.result import Value

#: A longer text is folded from its first execution, unless a few long strings make up the rest.
LONGEST_CHARS = 4096
#: A longer text has no entry in the text cache, because compiling one tokenizes it on the event loop.
MAX_CACHED_CHARS = 65_536
#: The event loop runs a longer command in slices, so that it delays no other session.
MAX_NATIVE_BYTES = 256 << 10


class Cut(NamedTuple):
    """A text without its literals, as `core/native/src/wire/literals.rs` finds them.

    Attributes:
        key: the parts of the text, with the kind of a literal between each two. Comments at its ends are missing.
        has_unusual_spelling: some literal is not written as `format_literals` would, which a column's name may show.
    """

    key: tuple[str, ...]
    literals: list[Value]
    has_unusual_spelling: bool


def cut_any_length(sql: str) -> Cut | None:
    """Return None if the text must be tokenized. Backslashes are taken for escapes."""
    found = split_literals(sql)
    return None if found is None else Cut._make(found)


def same_values(some: Sequence[Value], others: Sequence[Value]) -> bool:
    """Return True if the values are pairwise identical, including their types, signs and scales."""
    for one, other in zip(some, others, strict=False):
        if type(one) is not type(other) or one != other or (type(one) in (Decimal, float) and str(one) != str(other)):
            return False
    return len(some) == len(others)


def has_same_literals(found: Sequence[Value], lifted: Sequence[Value]) -> bool:
    """Return True if the tokenizer has found the same literals, apart from NULLs, which stay in the key.

    The caller must know from the tokens that `lifted` are unchanged literals in their order.
    """
    return same_values(found, [value for value in lifted if value is not None])
