"""Splits a statement into a cache key and its literals, and decides whether that key is safe to cache."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from aurora_mysql.core._native import split_literals
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.fingerprint import literal_key
from aurora_mysql.sql.syntax.statement import SHORT_DECIMAL_DIGITS

#: What stands between a text's quotes. Other escapes than these mean something else to LIKE, or nothing.
TEXT = r"[^'\\]*+(?:\\[0bnrtZ'\"\\][^'\\]*+)*+"
#: Each kind of literal in a key, as an expression and as what makes its value.
KINDS: dict[str, tuple[str, Callable[[str], Any]]] = {
    "i": (r"(0|[1-9]\d{0,17})", int),
    "s": (f"'({TEXT})'", str),
    "d": (rf"((?:0|[1-9]\d{{0,{SHORT_DECIMAL_DIGITS - 1}}})\.\d{{1,10}})", Decimal),
    "D": (rf"([1-9]\d{{{SHORT_DECIMAL_DIGITS},17}}\.\d{{1,10}})", Decimal),
}
_UNSURE = re.compile(r"['\"\\#;?]|--|/\*|\*/")
#: Texts beyond this are not kept.
LONGEST_CHARS = 4096
#: The parts of a text between its literals, with a mark of each literal's kind, and the literals.
Cut = tuple[tuple[str, ...], list[Value]]


def cut_as_written(sql: str) -> Cut | None:
    """Return the key of a text and its literals, with escapes as they are written."""
    return split_literals(sql, SHORT_DECIMAL_DIGITS)


def same_values(some: Sequence[Value], others: Sequence[Value]) -> bool:
    """Return True if the values are pairwise identical, including their types, signs and scales."""
    return len(some) == len(others) and all(literal_key(a) == literal_key(b) for a, b in zip(some, others, strict=True))


def trustworthy(key: Sequence[str], literals: Sequence[Value], lifted: Sequence[Value]) -> bool:
    """Return True if the tokenizer found the same literals (apart from NULLs, which stay in the key), and the key has
    no quote or comment. The caller must know from the tokens that `lifted` are unchanged literals in their order."""
    return same_values(literals, [value for value in lifted if value is not None]) and is_plain_key(key)


def is_plain_key(key: Sequence[str]) -> bool:
    """Return True if a key has no comment, semicolon or quote, which could make its literals mean something else."""
    return all(not _UNSURE.search(part) and part.count("`") % 2 == 0 for part in key[::2])
