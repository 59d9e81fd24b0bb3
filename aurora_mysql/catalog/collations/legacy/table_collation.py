"""The collations that give each character of a legacy character set one weight. The core computes their keys."""

from __future__ import annotations

from functools import cache, cached_property

from aurora_mysql.catalog.collations.legacy.run_table import CODE_POINT_BITS, load_table
from aurora_mysql.catalog.collations.native import build_order
from aurora_mysql.core._native import Collation
from aurora_mysql.core.types import CollationRules
from aurora_mysql.util.translation_table import TranslationTable


class TableCollation:
    """A PAD SPACE collation. Equality keys are stored, so they must not change."""

    #: Sort keys are not computed by translating bytes.
    ascii_sort_table = None

    def __init__(self, name: str) -> None:
        charset, is_binary = name.partition("_")[0], name.endswith("_bin")
        self._weight_table = load_table(charset, "encode" if is_binary else f"{name}.weights")
        self._fold_table = None if is_binary else load_table(charset, f"{name}.folds")
        self._single_folds = TranslationTable(self._fold_to_one_character)
        self._is_thai = name == "tis620_thai_ci"
        text = bytes(range(128)).decode()
        #: The key of an ASCII string is the string itself, in lower case unless case matters.
        self.has_plain_ascii = self.fold_characters(text) == (text.lower() if name.endswith("_ci") else text)

    def describe(self) -> CollationRules:
        """Return the collation's rules in the form that the core accepts."""
        folds = None if self._fold_table is None else self._fold_table.describe()
        return self._weight_table.describe(), folds, self._is_thai

    def _fold_to_one_character(self, point: int) -> str:
        folded = None if self._fold_table is None else self._fold_table.get(point)
        if folded is None:
            return chr(point)
        first, last = divmod(folded, 1 << CODE_POINT_BITS)
        return chr(point).lower() if first else chr(last)

    def fold_characters(self, text: str) -> str:
        """Replace each character with one that stands for all that are equal to it, as LIKE compares them."""
        return self._single_folds.apply(text)

    def weight_string(self, text: str) -> bytes:
        """Return the weights of all characters, including trailing spaces."""
        return self._order.compute_weight_string(text)

    @cached_property
    def _order(self) -> Collation:
        return build_order(self.describe())


@cache
def get_table_collation(name: str) -> TableCollation:
    """Return the collation `name`, which is one of `LEGACY_COLLATIONS`."""
    return TableCollation(name)
