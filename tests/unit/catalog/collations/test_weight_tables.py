"""Test that the weight tables are pinned, and that the keys derived from them agree with their weights."""

from __future__ import annotations

import hashlib
import itertools
import zlib

import pytest

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.catalog.collations.unicode.collator import load_collator
from aurora_mysql.catalog.collations.unicode.names import TABLE_NAMES
from aurora_mysql.catalog.collations.unicode.tables import read_directory

_UNITS = [*"aAcChiIıñßsæ-€й\u0301\u200b日😀가\u1100\U00100061ﬁf", "ch", "dz", "\U00017000", *"かカーゝ"]
#: These tables have a digest of their own, so that the digest of the older ones stays the same.
_ADDED = {"ja_0900_as_cs", "ja_0900_as_cs_ks", "tolower_ci", "general_mysql500_ci"}


def test_the_tables_are_unchanged() -> None:
    """Keys are stored, so a table may be added but never changed."""
    directory = read_directory()
    assert directory.keys() == set(TABLE_NAMES.values())
    for names, digest in ((directory.keys() - _ADDED, "7cdb6565e813d046"), (_ADDED, "0f59d840821a0711")):
        content = b"".join(zlib.decompress(directory[name].content) for name in sorted(names))
        assert hashlib.sha256(content).hexdigest()[:16] == digest


@pytest.mark.parametrize(
    "table",
    ["general_ci", "unicode_ci", "0900_ai_ci", "0900_as_ci", "0900_as_cs", "turkish_ci", "hu_0900_as_cs", "czech_ci",
     "ja_0900_as_cs", "ja_0900_as_cs_ks"],
)  # fmt: skip
def test_keys_agree_with_weights(table: str) -> None:
    collation, weigh = f"utf8mb4_{table}", load_collator(table).weight_string
    texts = sorted(map("".join, itertools.product(["", *_UNITS], repeat=2)), key=weigh)
    for one, other in itertools.pairwise(texts):
        first, second = (text_sort_key(text, collation) for text in (one, other))
        assert first == second if weigh(one) == weigh(other) else first < second
    keys = {(weigh(text), collation_key(text, collation)) for text in texts}
    assert len(keys) == len({weights for weights, _ in keys}) == len({key for _, key in keys})
