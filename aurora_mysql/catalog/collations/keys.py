"""Collation keys: two strings have the same key exactly when a MySQL collation considers them equal.

Row identity, unique checks, lock names and the hidden DuckDB key columns all use these keys, so changing them is a
format change (:data:`KEYS_VERSION`). Version 3 takes the keys of the Unicode collations from pinned weight tables.
Version 4 also leaves out of an ASCII string the control characters that those collations ignore. A table keeps the
version that its redo was written with, so the keys of version 2 (`folded_keys.py`) and of version 3 stay available
under the names that :func:`to_version_2` and :func:`to_version_3` return.

The core computes the keys that come from tables. The three latin1 collations without a table, and ascii_general_ci,
still follow the rules of version 2.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable
from functools import lru_cache, partial

from aurora_mysql.catalog.collations import folded_keys, unicode14
from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_COLLATIONS
from aurora_mysql.catalog.collations.legacy.table_collation import TableCollation, get_table_collation
from aurora_mysql.catalog.collations.native import NO_BYTE, build_equality_function
from aurora_mysql.catalog.collations.unicode.collator import Collator, load_collator
from aurora_mysql.catalog.collations.unicode.names import ROOT_TABLES, TABLE_NAMES
from aurora_mysql.catalog.collations.unicode.tables import read_directory

#: The newest version of the keys.
KEYS_VERSION = 4
#: The Unicode collations that existed when keys had version 2.
_VERSION_2_COLLATIONS = frozenset(
    ("utf8mb3_general_ci", "utf8mb3_unicode_ci", "utf8mb4_esperanto_ci", *(f"utf8mb4_{name}" for name in ROOT_TABLES))
)
_VERSION_2_PREFIX, _VERSION_3_PREFIX = "v2:", "v3:"
#: The weight tables in which every control character has a weight.
_TABLES_WITH_CONTROLS = ("general_ci", "general_mysql500_ci", "tolower_ci")
#: The names of the Unicode collations, in the versions that the core computes.
_CACHED_NAMES = frozenset(prefix + name for name in TABLE_NAMES for prefix in ("", _VERSION_3_PREFIX))
#: Stored SQL has a collation's plain name for version 2. For version 3 this goes before the name's last part, where an
#: earlier release, which goes by the beginning and the end of a name, still recognizes the collation.
_VERSION_3_INFIX = "_v3"
#: The longest string whose key is cached.
_MAX_CACHED_LENGTH = 256
_JAMO = range(0x1100, 0x1200)
#: These collations equate at most the cases of ISO 8859-1's letters. Their stored keys equate more, such as 2 and ².
_LATIN1_GENERAL_FOLDS = {
    "latin1_general_ci": {code: chr(code).lower() for code in range(256)},
    "latin1_general_cs": {},
}


def is_binary_collation(collation: str | None) -> bool:
    """Return True if equal strings have equal code points, apart from trailing spaces."""
    return collation is None or collation == "binary" or collation.endswith("_bin")


def sorts_by_code_point(collation: str | None) -> bool:
    """Return True for a binary collation, unless the bytes of its character set are in another order."""
    return is_binary_collation(collation) and collation not in LEGACY_COLLATIONS


def pads_space(collation: str | None) -> bool:
    """Return True for PAD SPACE collations, where 'a' = 'a  '."""
    return collation is not None and collation != "binary" and "_0900_" not in collation


def is_case_sensitive(collation: str | None) -> bool:
    """Return True for a collation that is not binary, and yet tells capitals from small letters."""
    return collation is not None and collation.endswith(("_cs", "_cs_ks"))


def is_accent_sensitive(collation: str | None) -> bool:
    """Return True if DuckDB's closest collation keeps accents. Stored tables depend on the answer."""
    return collation is not None and folded_keys.keeps_accents(collation)


def is_language_collation(collation: str | None) -> bool:
    """Return True for a collation with the rules of one language, which no collation of DuckDB can stand in for."""
    if collation in LEGACY_COLLATIONS:
        return not is_binary_collation(collation)
    return TABLE_NAMES.get(collation or "", ROOT_TABLES[0]) not in ROOT_TABLES


def find_collator(collation: str | None) -> Collator | None:
    """Return the collator of a Unicode collation, or None for any other."""
    table_name = TABLE_NAMES.get(collation or "")
    return None if table_name is None else load_collator(table_name)


def find_weighted_collation(collation: str) -> Collator | TableCollation | None:
    """Return the tables of a Unicode collation or of a legacy one, or None for a collation without tables."""
    return get_table_collation(collation) if collation in LEGACY_COLLATIONS else find_collator(collation)


def has_plain_ascii(collation: str | None) -> bool:
    """Return True if the key of an ASCII string is the string itself, in lower case unless case matters."""
    if collation in LEGACY_COLLATIONS:
        return get_table_collation(collation).has_plain_ascii
    return not is_language_collation(collation) or read_directory()[TABLE_NAMES[collation or ""]].has_plain_ascii


@lru_cache(256)
def list_contraction_starts(collation: str) -> str:
    """Return the characters that the collation may weigh together with the next one."""
    collator = find_collator(collation)
    return "" if collator is None else "".join({char for text in collator.table.contractions for char in text[:-1]})


def fold_characters(text: str, collation: str) -> str:
    """Replace each character with one that stands for all that the collation takes as equal to it."""
    if is_binary_collation(collation):
        return text
    if text.isascii() and not is_language_collation(collation):
        return text if is_case_sensitive(collation) else text.lower()
    if (collator := find_weighted_collation(collation)) is not None:
        return collator.fold_characters(text)
    if collation in _LATIN1_GENERAL_FOLDS:
        return text.translate(_LATIN1_GENERAL_FOLDS[collation])
    return "".join([key if len(key := collation_key(char, collation)) == 1 else char for char in text])


def has_version_2(collation: str | None) -> bool:
    """Return True if the collation had other keys in version 2."""
    return collation in _VERSION_2_COLLATIONS


@lru_cache(512)
def has_version_3(collation: str | None) -> bool:
    """Return True if the collation ignores control characters, which its keys of version 3 kept in ASCII strings."""
    table_name = TABLE_NAMES.get(collation or "")
    return table_name is not None and table_name not in _TABLES_WITH_CONTROLS and has_plain_ascii(collation)


def to_version_2(collation: str | None) -> str | None:
    """Return the name under which :func:`collation_key` computes the collation's oldest keys."""
    return f"{_VERSION_2_PREFIX}{collation}" if collation in _VERSION_2_COLLATIONS else to_version_3(collation)


def to_version_3(collation: str | None) -> str | None:
    """Return the name under which :func:`collation_key` computes the collation's keys of version 3."""
    return f"{_VERSION_3_PREFIX}{collation}" if has_version_3(collation) else collation


def get_keys_version(name: str | None) -> int:
    """Return the version of the keys that a name stands for. A collation's plain name stands for the newest."""
    return {_VERSION_2_PREFIX: 2, _VERSION_3_PREFIX: 3}.get((name or "")[:3], KEYS_VERSION)


def strip_version_3(name: str) -> str:
    """Return the collation whose weights the keys of version 3 or 4 with this name use."""
    return name.removeprefix(_VERSION_3_PREFIX)


def _strip_padding(text: str) -> str:
    return text.rstrip(" ")


class _KeyFunctions(dict[str | None, Callable[[str], str]]):
    """A lazily filled map from collation to key function."""

    def __missing__(self, collation: str | None) -> Callable[[str], str]:
        function: Callable[[str], str]
        if collation is None or is_binary_collation(collation):
            function = _strip_padding if pads_space(collation) else str
        elif (weighted := find_weighted_collation(strip_version_3(collation))) is not None:
            ascii_table = get_ascii_key_table(collation)
            function = build_equality_function(weighted.describe(), ascii_table, pads=pads_space(collation))
        else:
            function = partial(folded_keys.fold, collation.removeprefix(_VERSION_2_PREFIX), pads_space(collation))
        self[collation] = function
        return function


_KEY_FUNCTIONS = _KeyFunctions()


@lru_cache(maxsize=65536)
def _compute_cached_key(text: str, collation: str) -> str:
    return _KEY_FUNCTIONS[collation](text)


def collation_key(text: str, collation: str | None) -> str:
    """Return the key of `text` in `collation`. Keys are equal exactly when MySQL considers the strings equal."""
    # Every key that a commit writes passes here. Caching ASCII ones would cost up to 20 MiB and save no time.
    if collation not in _CACHED_NAMES or text.isascii() or len(text) > _MAX_CACHED_LENGTH:
        return _KEY_FUNCTIONS[collation](text)
    return _compute_cached_key(text, collation)


@lru_cache(256)
def get_ascii_key_table(collation: str) -> bytes | None:
    """Return the table that maps the bytes of an unpadded ASCII string to its key, and other bytes to `NO_BYTE`.

    The control characters that the collation ignores are among those, so their strings are weighed.
    """
    if not has_plain_ascii(collation):
        return None
    ignores = has_version_3(collation)
    table = bytes([NO_BYTE if byte > 127 or (ignores and byte not in _OTHER_BYTES) else byte for byte in range(256)])
    return table if is_binary_collation(collation) or is_case_sensitive(collation) else table.lower()


def key_call(sql: str, collation: str | None) -> str:
    """Return DuckDB SQL that computes :func:`collation_key`. The SQL may be stored."""
    if has_version_3(collation):
        # A reader of release 0.6 lacks this function, so it refuses an offloaded query instead of using its own keys.
        return f"mysql_collation_key_4({sql}, '{collation}')"
    name = strip_version_3(str(collation))
    if name in _VERSION_2_COLLATIONS:
        name = f"{name[:-3]}{_VERSION_3_INFIX}{name[-3:]}"
    return f"mysql_collation_key({sql}, '{name.removeprefix(_VERSION_2_PREFIX)}')"


def evaluate_key_call(text: str, name: str) -> str:
    """Evaluate `mysql_collation_key`, which :func:`key_call` calls for the keys that release 0.6 has too."""
    if _VERSION_3_INFIX in name:
        return collation_key(text, to_version_3(name.replace(_VERSION_3_INFIX, "")))
    return collation_key(text, to_version_2(name))


def build_plain_ascii_test(sql: str, collation: str | None) -> str:
    """Return a DuckDB condition that a string is ASCII, and that its key keeps all its characters. It repeats `sql`."""
    is_ascii = f"strlen({sql}) = length({sql})"
    return f"{is_ascii} AND NOT {build_control_test(sql)}" if has_version_3(collation) else is_ascii


def build_control_test(sql: str) -> str:
    """Return a DuckDB condition that a string has a character of `CONTROL_PATTERN`."""
    return f"regexp_matches(({sql} COLLATE C), '{CONTROL_PATTERN}')"


class _IrregularChars(dict[str, bool]):
    """A lazily filled map from character to whether DuckDB compares it unlike the collation."""

    def __init__(self, collation: str) -> None:
        super().__init__()
        self._collation, self._collator = collation, find_collator(collation)

    def __missing__(self, character: str) -> bool:
        self[character] = irregular = not character.isascii() and self._is_irregular(character)
        return irregular

    def _is_irregular(self, character: str) -> bool:
        collator, decomposed = self._collator, unicodedata.normalize("NFD", character)
        if collator is None:
            key = folded_keys.get_fold_table(self._collation)[ord(character)]
        else:
            key = collation_key(character, self._collation)
            # The first three kinds compare differently in context: in LIKE, or next to other characters.
            if not key or character in collator.contracting_chars or ord(character) in _JAMO:
                return True
            if collator.table.levels > 1 or not unicode14.is_assigned(character):
                return True
        if not is_accent_sensitive(self._collation):
            decomposed = "".join(c for c in decomposed if not unicodedata.category(c).startswith("M"))
        return unicodedata.normalize("NFC", decomposed).lower() != unicodedata.normalize("NFC", key)


#: Matches the control characters that Unicode collations ignore. DuckDB doesn't ignore them, and when it removes
#: accents, it also drops the rest of a string that is not ASCII from the first NUL on.
CONTROL_PATTERN = r"[\x00-\x08\x0e-\x1f\x7f]"
_CONTROL = re.compile(CONTROL_PATTERN)
_OTHER_BYTES = bytes([byte for byte in range(256) if not _CONTROL.match(chr(byte))])
_PLAIN_BYTES = bytes([byte for byte in _OTHER_BYTES if byte < 128])
_get_irregular_chars = lru_cache(256)(_IrregularChars)


def has_control_bytes(data: bytes) -> bool:
    """Return True if UTF-8 text has a character of `CONTROL_PATTERN`."""
    return bool(data.translate(None, _OTHER_BYTES))


def is_plain_text(text: str) -> bool:
    """Return True if `text` has no character that is irregular in any collation."""
    return text.isascii() and not has_control_bytes(text.encode())


def may_be_irregular(collation: str | None) -> bool:
    """Return False for the collations in which all strings are compared by their bytes, or all by their keys."""
    return not (is_binary_collation(collation) or is_language_collation(collation))


def has_irregular_chars(text: str, collation: str | None) -> bool:
    """Return True if DuckDB compares a character of `text` (such as ß, й, kana or NUL) unlike MySQL's `collation`.

    A control character also counts in an ASCII string, because a query may join that with any other.
    """
    return has_irregular_utf8(text.encode(errors="surrogatepass"), collation)


def has_irregular_utf8(text: bytes, collation: str | None) -> bool:
    """Apply :func:`has_irregular_chars` to encoded text."""
    if collation is None or not (others := text.translate(None, _PLAIN_BYTES)) or not may_be_irregular(collation):
        return False
    irregular = _get_irregular_chars(collation)
    return has_control_bytes(others) or any(irregular[one] for one in set(others.decode(errors="surrogatepass")))
