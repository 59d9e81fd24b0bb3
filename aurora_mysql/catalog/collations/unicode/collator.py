"""The rules of a Unicode collation for the core, which computes its keys, and the folding of characters for LIKE."""

from __future__ import annotations

from functools import cache, cached_property

from aurora_mysql.catalog.collations.native import NO_BYTE, build_order
from aurora_mysql.catalog.collations.unicode.tables import COMMON_LEVELS, WeightTable, load_table, read_directory
from aurora_mysql.core._native import Collation
from aurora_mysql.core.types import CollationRules
from aurora_mysql.util.translation_table import TranslationTable

#: In equality keys, a weight that no character stands for is written as this private-use code point plus the weight.
_UNSPELLED = 0x100000
#: A character that is unassigned and no ideograph gets a pair of implicit weights that starts with at least this one.
_UNASSIGNED_LEAD = 0xFBC0


def has_unspelled_weights(key: str) -> bool:
    """Return True if an equality key has private-use code points as weights, which DuckDB's collations don't know."""
    return not key.isascii() and ord(max(key)) >= _UNSPELLED


class Collator:
    """One Unicode collation. Methods may be called from any thread."""

    def __init__(self, table: WeightTable, *, pads: bool, has_plain_ascii: bool) -> None:
        self.table, self.pads, self.has_plain_ascii = table, pads, has_plain_ascii

    def describe(self) -> CollationRules:
        """Return the collation's rules in the form that the core accepts."""
        return self.table.native, self.pads, self.has_plain_ascii

    def weight_string(self, text: str) -> bytes:
        """Return MySQL's WEIGHT_STRING: the weights level by level, with a zero weight between the levels."""
        return self._order.compute_weight_string(text)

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
        # The digit keeps a space from being removed as padding.
        keys = [self._order.compute_sort_key(chr(code) + "0")[:-1] for code in range(128)]
        return bytes(key[0] if len(key) == 1 else NO_BYTE for key in keys).ljust(256, bytes([NO_BYTE]))

    @cached_property
    def contracting_chars(self) -> frozenset[str]:
        """Characters outside ASCII, of which every contraction that is not all ASCII has at least one."""
        others = ([char for char in text if not char.isascii()] for text in self.table.contractions)
        return frozenset(chars[-1] for chars in others if chars)

    @cached_property
    def _order(self) -> Collation:
        return build_order(self.describe())

    @cached_property
    def _folded(self) -> TranslationTable:
        of_ascii = [self.table.get_weights(code) for code in range(128)]
        first_seen = {weights[:COMMON_LEVELS]: chr(code) for code, weights in enumerate(of_ascii) if weights[0]}
        # LIKE tells apart supplementary characters that the tables of Unicode 4.0.0 weigh alike.
        is_version_4 = self.table.get_weights(0x10000) == ((0xFFFD,),) and not of_ascii[0][0]

        def fold(code: int) -> str:
            weights = self.table.get_weights(code)[:COMMON_LEVELS]  # LIKE takes hiragana for katakana
            is_control = code < 128 and not weights[0]
            is_implicit = len(weights[0]) == 2 and weights[0][0] >= _UNASSIGNED_LEAD
            if is_control or is_implicit or (is_version_4 and code > 0xFFFF):
                return chr(code)
            return first_seen.setdefault(weights, chr(code))

        return TranslationTable(fold)


@cache
def load_collator(table_name: str) -> Collator:
    has_plain_ascii = read_directory()[table_name].has_plain_ascii
    return Collator(load_table(table_name), pads="0900" not in table_name, has_plain_ascii=has_plain_ascii)
