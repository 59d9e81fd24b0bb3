"""Compute weight strings, sort keys and equality keys from a weight table."""

from __future__ import annotations

import re
import struct
from bisect import bisect_left
from collections.abc import Callable
from functools import cache, cached_property, partial

from aurora_mysql.catalog.collations.unicode.tables import (
    COMMON_LEVELS,
    Weights,
    WeightTable,
    load_table,
    read_directory,
)
from aurora_mysql.util.translation_table import TranslationTable

#: In equality keys, a weight that no character stands for is written as this private-use code point plus the weight.
_UNSPELLED = 0x100000
#: The first weight of the pair that the Unicode collation algorithm computes for a character without an entry.
_IMPLICIT_LEADS = range(0xFB40, 0xFBC2)
#: Ideographs and Hangul syllables. In equality keys they stand for their own implicit weights.
_SELF_SPELLED = (range(0x3400, 0xA000), range(0xAC00, 0xD7A4), range(0x20000, 0x2FA1E))
#: Marks bytes that have no single-byte weight, such as ignorable control characters and non-ASCII bytes.
NO_BYTE = 255


def has_unspelled_weights(key: str) -> bool:
    """Return True if an equality key has private-use code points as weights, which DuckDB's collations don't know."""
    return not key.isascii() and ord(max(key)) >= _UNSPELLED


class _Encoder:
    """Replaces each character and contraction of a string with `encode` of its weights."""

    def __init__(self, table: WeightTable, splitter: re.Pattern[str] | None, encode: Callable[[Weights], str]) -> None:
        self._characters = TranslationTable(lambda code: encode(table.get_weights(code)))
        self._contractions = {text: encode(weights) for text, weights in table.contractions.items()}
        self._splitter = splitter
        self._later_chars = frozenset(text[1] for text in table.contractions)

    def __call__(self, text: str) -> str:
        if self._splitter is None or self._later_chars.isdisjoint(text):
            return self._characters.apply(text)
        parts = self._splitter.split(text)
        parts[::2] = map(self._characters.apply, parts[::2])
        parts[1::2] = map(self._contractions.__getitem__, parts[1::2])
        return "".join(parts)


def _pack_level(level: int, weights: Weights) -> str:
    """Return the big-endian bytes of one level's weights, as characters."""
    return struct.pack(f">{len(weights[level])}H", *weights[level]).decode("latin-1")


def _compile_splitter(contractions: list[str]) -> re.Pattern[str]:
    """Return a pattern that captures the longest contraction at each position."""
    endings: dict[str, list[str]] = {}
    for text in sorted(contractions, key=len, reverse=True):
        endings.setdefault(re.escape(text[0]), []).append(re.escape(text[1:]))
    return re.compile(f"({'|'.join(first + '(?:' + '|'.join(rest) + ')' for first, rest in endings.items())})")


class Collator:
    """One Unicode collation. Methods may be called from any thread."""

    def __init__(self, table: WeightTable, *, pads: bool, has_plain_ascii: bool) -> None:
        self.table, self.pads, self.has_plain_ascii = table, pads, has_plain_ascii
        self._splitter = _compile_splitter(list(table.contractions)) if table.contractions else None
        self._ascii = [table.get_weights(code) for code in range(128)]
        self._ascii_primaries = sorted({weight for weights in self._ascii for weight in weights[0]})

    def weight_string(self, text: str) -> bytes:
        """Return MySQL's WEIGHT_STRING: the weights level by level, with a zero weight between the levels."""
        levels = [encode(text) for encode in self._levels]
        return "\0\0".join(levels if any(levels[COMMON_LEVELS:]) else levels[:COMMON_LEVELS]).encode("latin-1")

    def sort_key(self, text: str) -> bytes:
        """Return bytes that sort as `text` does. With one level, an ASCII character takes one byte."""
        key = self._compact_primaries(text)
        if self.pads:
            key = key.rstrip(self._compact_space)
        if self.table.levels > 1:
            key = "\0\0".join([key, *[encode(text) for encode in self._levels[1:]]])
        return key.encode("latin-1")

    def equality_key(self, text: str) -> str:
        """Return a string that is the same exactly for equal texts, and that DuckDB's collations leave distinct.

        With :attr:`has_plain_ascii`, a text that equals an ASCII string has that string as its key (in lower case,
        unless case matters).
        """
        if self.table.levels == 1:
            key = self._spelled(text)
            return key.rstrip(" ") if self.pads else key
        levels = [encode(text) for encode in self._levels]
        common = levels[:COMMON_LEVELS]
        if self.has_plain_ascii and len(set(map(len, common))) == 1 and not any(levels[COMMON_LEVELS:]):
            starts = range(0, len(levels[0]), 2)
            letters = [self._ascii_by_weights.get("".join([level[at : at + 2] for level in common])) for at in starts]
            if None not in letters:
                return "".join(filter(None, letters))
        return chr(_UNSPELLED) + "\0\0".join(levels).encode("latin-1").hex()

    def fold_characters(self, text: str) -> str:
        """Replace each character with one that stands for all that are equal to it, as LIKE compares them."""
        if self.has_plain_ascii and text.isascii():
            return text if self.table.levels >= COMMON_LEVELS else text.lower()
        return self._folded.apply(text)

    @cached_property
    def ascii_sort_table(self) -> bytes | None:
        """The ``bytes.translate`` table that gives the sort keys of ASCII strings, or None if no table can."""
        if self.table.levels > 1 or any(map(str.isascii, self.table.contractions)):
            return None
        keys = [self._compact(weights) for weights in self._ascii]
        return bytes(ord(key) if len(key) == 1 else NO_BYTE for key in keys).ljust(256, bytes([NO_BYTE]))

    @cached_property
    def contracting_chars(self) -> frozenset[str]:
        """Characters outside ASCII, of which every contraction that is not all ASCII has at least one."""
        others = ([char for char in text if not char.isascii()] for text in self.table.contractions)
        return frozenset(chars[-1] for chars in others if chars)

    @cached_property
    def _levels(self) -> list[_Encoder]:
        return [_Encoder(self.table, self._splitter, partial(_pack_level, n)) for n in range(self.table.levels)]

    @cached_property
    def _compact_primaries(self) -> _Encoder:
        return _Encoder(self.table, self._splitter, self._compact)

    @cached_property
    def _compact_space(self) -> str:
        return self._compact(self._ascii[ord(" ")])

    @cached_property
    def _spelled(self) -> _Encoder:
        return _Encoder(self.table, self._splitter, self._spell)

    @cached_property
    def _ascii_by_weights(self) -> dict[str, str]:
        # Lower-case letters come later, and so replace the capitals that have the same weights.
        levels = range(self.table.levels)
        return {"".join(_pack_level(n, weights) for n in levels): chr(code) for code, weights in enumerate(self._ascii)}

    @cached_property
    def _folded(self) -> TranslationTable:
        first_seen = {weights[:COMMON_LEVELS]: chr(code) for code, weights in enumerate(self._ascii) if weights[0]}
        # LIKE tells apart supplementary characters that the tables of Unicode 4.0.0 weigh alike.
        is_version_4 = self.table.get_weights(0x10000) == ((0xFFFD,),) and not self._ascii[0][0]

        def fold(code: int) -> str:
            weights = self.table.get_weights(code)[:COMMON_LEVELS]  # LIKE takes hiragana for katakana
            is_control = code < 128 and not weights[0]
            is_implicit = len(weights[0]) == 2 and weights[0][0] >= _IMPLICIT_LEADS.stop - 2
            if is_control or is_implicit or (is_version_4 and code > 0xFFFF):
                return chr(code)
            return first_seen.setdefault(weights, chr(code))

        return TranslationTable(fold)

    def _compact(self, weights: Weights) -> str:
        """Encode primary weights in order: one even byte for a weight of ASCII, else an odd byte and the weight.

        A weight whose last byte is that of a space gets one more byte, so that padding can be stripped from a key.
        """
        parts = []
        for weight in weights[0]:
            below = bisect_left(self._ascii_primaries, weight)
            if self._ascii_primaries[below : below + 1] == [weight]:
                parts.append(chr(2 * below + 2))
            else:
                parts.append(chr(2 * below + 1) + chr(weight >> 8) + chr(weight & 255))
                if weight & 255 == self._space_byte:
                    parts.append("\x01")
        return "".join(parts)

    @cached_property
    def _space_byte(self) -> int:
        return 2 * self._ascii_primaries.index(self._ascii[ord(" ")][0][0]) + 2

    def _spell(self, weights: Weights) -> str:
        """Return one character for each primary weight, or for each pair of implicit weights."""
        primaries, parts, at = weights[0], [], 0
        while at < len(primaries):
            pair = primaries[at : at + 2]
            if len(pair) == 2 and pair[0] in _IMPLICIT_LEADS:
                code = (pair[0] & 0x3F) << 15 | pair[1] & 0x7FFF
                if any(code in codes for codes in _SELF_SPELLED) and self.table.get_weights(code)[0] == pair:
                    parts.append(code)
                    at += 2
                    continue
            spelling = self.table.get_spelling(pair[0])
            parts.append(_UNSPELLED + pair[0] if spelling is None else spelling)
            at += 1
        return "".join(map(chr, parts))


@cache
def load_collator(table_name: str) -> Collator:
    has_plain_ascii = read_directory()[table_name].has_plain_ascii
    return Collator(load_table(table_name), pads="0900" not in table_name, has_plain_ascii=has_plain_ascii)
