"""The supported character sets and collations, with MySQL's names and protocol ids."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.collations.latin1 import LATIN1
from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_CHARSETS, LEGACY_COLLATIONS
from aurora_mysql.catalog.collations.legacy.table_codec import CODEC_PREFIX
from aurora_mysql.catalog.collations.mariadb import find_nearest
from aurora_mysql.catalog.collations.unicode.names import list_collations
from aurora_mysql.errors import ER, mysql_error


@dataclass(frozen=True, slots=True)
class Charset:
    """A character set. `max_bytes` is per character, and the Python `codec` decides which characters it can hold."""

    name: str
    description: str
    default_collation: str
    max_bytes: int
    codec: str


@dataclass(frozen=True, slots=True)
class Collation:
    """A collation, with the attributes that SHOW COLLATION prints."""

    name: str
    charset: str
    id: int
    sortlen: int
    pad: str


CHARSETS: dict[str, Charset] = {
    c.name: c
    for c in (
        Charset("ascii", "US ASCII", "ascii_general_ci", 1, "ascii"),
        Charset("binary", "Binary pseudo charset", "binary", 1, "binary"),
        Charset("latin1", "cp1252 West European", "latin1_swedish_ci", 1, LATIN1),
        *(
            Charset(name, c.description, f"{name}_{next(iter(c.collations))}", c.max_bytes, CODEC_PREFIX + name)
            for name, c in LEGACY_CHARSETS.items()
        ),
        Charset("ucs2", "UCS-2 Unicode", "ucs2_general_ci", 2, "utf-16-be"),
        Charset("utf16", "UTF-16 Unicode", "utf16_general_ci", 4, "utf-16-be"),
        Charset("utf16le", "UTF-16LE Unicode", "utf16le_general_ci", 4, "utf-16-le"),
        Charset("utf32", "UTF-32 Unicode", "utf32_general_ci", 4, "utf-32-be"),
        Charset("utf8mb3", "UTF-8 Unicode", "utf8mb3_general_ci", 3, "utf8mb3"),
        Charset("utf8mb4", "UTF-8 Unicode", "utf8mb4_0900_ai_ci", 4, "utf8"),
    )
}
CHARSETS = dict(sorted(CHARSETS.items()))

#: The least bytes per character of the character sets that don't extend ASCII. Clients can't use them.
WIDE_CHARSETS = {"ucs2": 2, "utf16": 2, "utf16le": 2, "utf32": 4}
#: The Unicode character sets that have no characters above U+FFFF.
BMP_CHARSETS = frozenset(("utf8mb3", "ucs2"))
#: The Python codecs of the character sets whose bytes are not UTF-8. Strings of every character set are stored as
#: Unicode, and are encoded only where their bytes matter.
NON_UTF8_CODECS = {
    c.name: c.codec for c in CHARSETS.values() if c.name not in ("ascii", "binary", "utf8mb3", "utf8mb4")
}

_SORT_LENGTHS = {"gb18030_chinese_ci": 2, "latin1_german2_ci": 2, "tis620_thai_ci": 4}
_WIDE_COLLATIONS = {"ucs2_bin": 90, "utf16_bin": 55, "utf16le_bin": 62, "utf32_bin": 61}

COLLATIONS: dict[str, Collation] = {
    c.name: c
    for c in (
        Collation("ascii_bin", "ascii", 65, 1, "PAD SPACE"),
        Collation("ascii_general_ci", "ascii", 11, 1, "PAD SPACE"),
        Collation("binary", "binary", 63, 1, "NO PAD"),
        Collation("latin1_bin", "latin1", 47, 1, "PAD SPACE"),
        Collation("latin1_general_ci", "latin1", 48, 1, "PAD SPACE"),
        Collation("latin1_general_cs", "latin1", 49, 1, "PAD SPACE"),
        Collation("latin1_swedish_ci", "latin1", 8, 1, "PAD SPACE"),
        *(
            Collation(name, name.partition("_")[0], id_, _SORT_LENGTHS.get(name, 1), "PAD SPACE")
            for name, id_ in (LEGACY_COLLATIONS | _WIDE_COLLATIONS).items()
        ),
        Collation("utf8mb3_bin", "utf8mb3", 83, 1, "PAD SPACE"),
        Collation("utf8mb4_0900_bin", "utf8mb4", 309, 1, "NO PAD"),
        Collation("utf8mb4_bin", "utf8mb4", 46, 1, "PAD SPACE"),
        *(
            Collation(f"{charset}_{table}", charset, number, sortlen, "NO PAD" if "0900" in table else "PAD SPACE")
            for charset, table, number, sortlen in list_collations()
        ),
    )
}
COLLATIONS = dict(sorted(COLLATIONS.items()))


def can_hold(charset: str, text: str) -> bool:
    """Return True if a character set other than binary has every character of `text`."""
    if charset in BMP_CHARSETS:
        return max(text, default="") <= "\uffff"
    codec = CHARSETS[charset].codec
    return text.encode(codec, "replace").decode(codec, "replace") == text


def get_charset(name: str) -> Charset:
    """Return the character set `name` (``utf8`` means utf8mb3).

    Raises:
        MySQLError: 1115 if it is unknown.
    """
    lower = name.lower()
    charset = CHARSETS.get("utf8mb3" if lower == "utf8" else lower)
    if charset is None:
        raise mysql_error(ER.UNKNOWN_CHARACTER_SET, name)
    return charset


def get_collation(name: str) -> Collation:
    """Return the collation `name` (``utf8_*`` means utf8mb3_*), or the nearest one for MariaDB's uca1400.

    Raises:
        MySQLError: 1273 if it is unknown.
    """
    lower = name.lower()
    if lower.startswith("utf8_"):
        lower = "utf8mb3_" + lower[5:]
    collation = COLLATIONS.get(lower) or COLLATIONS.get(find_nearest(lower) or "")
    if collation is None:
        raise mysql_error(ER.UNKNOWN_COLLATION, name)
    return collation


def resolve(charset: str | None, collation: str | None, default: tuple[str, str]) -> tuple[str, str]:
    """Return (charset, collation) for the optional clauses, or `default` if both are missing.

    Raises:
        MySQLError: 1115, 1273, and 1253 for a collation of another character set.
    """
    if charset is None and collation is None:
        return default
    if collation is None:
        assert charset is not None
        charset_info = get_charset(charset)
        return charset_info.name, charset_info.default_collation
    collation_info = get_collation(collation)
    if charset is not None and get_charset(charset).name != collation_info.charset:
        raise mysql_error(ER.COLLATION_CHARSET_MISMATCH, collation_info.name, get_charset(charset).name)
    return collation_info.charset, collation_info.name
