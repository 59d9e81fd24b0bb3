"""Equality keys and sort keys of the collations that give each character of a legacy character set one weight."""

from __future__ import annotations

from functools import cache
from typing import Any

from aurora_mysql.catalog.collations.legacy.run_table import CODE_POINT_BITS, load_table, to_bytes
from aurora_mysql.util.translation_table import TranslationTable

#: Starts the weight of a character that the character set lacks, so that it equals no other and sorts last.
_FOREIGN = "\xff" * 4


class TableCollation:
    """A PAD SPACE collation. Equality keys are stored, so they must not change."""

    #: Sort keys are not computed by translating bytes.
    ascii_sort_table = None

    def __init__(self, name: str) -> None:
        charset, is_binary = name.partition("_")[0], name.endswith("_bin")
        self._weight_table = load_table(charset, "encode" if is_binary else f"{name}.weights")
        self._fold_table = None if is_binary else load_table(charset, f"{name}.folds")
        self._weights, self._folds = TranslationTable(self._weigh_character), TranslationTable(self._fold_character)
        self._single_folds = TranslationTable(self._fold_to_one_character)
        self._is_thai = name == "tis620_thai_ci"
        # Some collations give a no-break space, for example, the weight of a space.
        self._spaces = "".join(chr(point) for point in range(256) if self._folds[point] == " ")
        text = bytes(range(128)).decode()
        #: The key of an ASCII string is the string itself, in lower case unless case matters.
        self.has_plain_ascii = self.fold_characters(text) == (text.lower() if name.endswith("_ci") else text)

    def describe(self) -> tuple[Any, ...]:
        """Return the collation's rules in the form that the core accepts."""
        return self._weight_table.describe(), self._fold_table and self._fold_table.describe(), self._is_thai

    def _weigh_character(self, point: int) -> str:
        weight = self._weight_table.get(point)
        if weight is None:
            return _FOREIGN + point.to_bytes(3, "big").decode("latin-1")
        return to_bytes(weight).decode("latin-1")

    def _fold_character(self, point: int) -> str:
        folded = None if self._fold_table is None else self._fold_table.get(point)
        if folded is None:
            return chr(point)
        first, last = divmod(folded, 1 << CODE_POINT_BITS)
        return chr(first) + chr(last) if first else chr(last)

    def _fold_to_one_character(self, point: int) -> str:
        folded = self._folds[point]
        return folded if len(folded) == 1 else chr(point).lower()

    def fold_characters(self, text: str) -> str:
        """Replace each character with one that stands for all that are equal to it, as LIKE compares them."""
        return self._single_folds.apply(text)

    def equality_key(self, text: str) -> str:
        return self._folds.apply(text).rstrip(" ")

    def weight_string(self, text: str) -> bytes:
        """Return the weights of all characters, including trailing spaces."""
        weights = self._weights.apply(text).encode("latin-1")
        return _reorder_thai(weights) if self._is_thai else weights

    def sort_key(self, text: str) -> bytes:
        return self.weight_string(text.rstrip(self._spaces))


_THAI_CONSONANTS, _THAI_LEADING_VOWELS = range(0xA1, 0xCF), range(0xE0, 0xE5)
_THAI_MARK_RANKS = {mark: rank for rank, mark in enumerate(b"\xec\xe7\xe8\xe9\xea\xeb", start=1)}


def _reorder_thai(codes: bytes) -> bytes:
    """Put each leading vowel after its consonant, and let tone marks decide only between otherwise equal strings."""
    letters, marks = bytearray(), bytearray()
    previous = 0
    for code in codes:
        if code in _THAI_MARK_RANKS:
            # A mark that comes earlier sorts later.
            marks += (~len(letters) & 0xFFFFFFFF).to_bytes(4, "big") + bytes([_THAI_MARK_RANKS[code]])
        elif code in _THAI_CONSONANTS and previous in _THAI_LEADING_VOWELS:
            letters[-1:] = code, previous
        else:
            letters.append(code)
        previous = code
    return bytes(letters + b"\0" + marks if marks else letters)


@cache
def get_table_collation(name: str) -> TableCollation:
    """Return the collation `name`, which is one of `LEGACY_COLLATIONS`."""
    return TableCollation(name)
