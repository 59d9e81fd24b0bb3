"""Derives the core's per-character collation tables from the Python collations."""

from __future__ import annotations

from functools import cache

from aurora_mysql.catalog.collations.keys import (
    collation_key,
    find_collator,
    is_binary_collation,
    is_language_collation,
    pads_space,
)
from aurora_mysql.catalog.collations.sort_keys import get_sorter
from aurora_mysql.core import _native
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.operands import require

_PRINTABLE_ASCII = range(0x20, 0x7F)
_LATIN_GREEK_CYRILLIC = (*range(0xA1, 0x250), *range(0x386, 0x460))
_SINGLE_BYTE_COLLATIONS = ("latin1_swedish_ci", "latin1_bin", "ascii_general_ci", "ascii_bin")
#: For each supported character set, the largest byte in the UTF-8 of the characters that the core accepts for it.
MAX_BYTES = {"utf8mb4": 0xFF, "utf8mb3": 0xEF, "latin1": 0x7F, "ascii": 0x7F}


@cache
def load_collation(name: str) -> _native.Collation:
    """Return the native form of a collation. Raises NotNativeError if it has the rules of a language."""
    require(
        name in _SINGLE_BYTE_COLLATIONS or (name.startswith("utf8mb") and not is_language_collation(name)),
        PythonReason.DATA_TYPE,
    )
    max_byte, sorter = MAX_BYTES[name.partition("_")[0]], get_sorter(name)
    if sorter is None or is_binary_collation(name):
        return _native.Collation(pads_space(name), max_byte, None, [])
    collator = find_collator(name)
    level_count = 1 if collator is None else collator.table.levels
    characters = _list_characters(name)
    keys: list[bytes | None] = [None] * (ord(characters[-1]) + 1)
    levels = [keys.copy() for _ in range(level_count)]
    # A digit after each character keeps a space from being removed as padding.
    suffixes = sorter.sort_key("0").split(b"\0\0", level_count - 1)
    for character in characters:
        keys[ord(character)] = collation_key(character + "0", name)[:-1].encode()
        weights = sorter.sort_key(character + "0").split(b"\0\0", level_count - 1)
        for level, weight, suffix in zip(levels, weights, suffixes, strict=True):
            level[ord(character)] = weight.removesuffix(suffix)
    return _native.Collation(pads_space(name), max_byte, keys, levels)


def _list_characters(name: str) -> list[str]:
    """Return common characters whose keys and weights don't depend on their neighbors."""
    characters, collator = list(map(chr, _PRINTABLE_ASCII)), find_collator(name)
    if collator is None or collator.table.levels > 1 or name in _SINGLE_BYTE_COLLATIONS:
        return characters
    for character in map(chr, _LATIN_GREEK_CYRILLIC):
        if character.isalpha() and character not in collator.contracting_chars and collation_key(character, name):
            characters.append(character)
    return characters
