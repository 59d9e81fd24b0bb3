"""Resolves the collation ids in events."""

from __future__ import annotations

from aurora_mysql.catalog.collations.charsets import COLLATIONS, NON_UTF8_CODECS

COLLATIONS_BY_ID = {collation.id: collation for collation in COLLATIONS.values()}

#: MariaDB adds this to a collation's id for its NO PAD variant.
_MARIADB_NO_PAD_OFFSET = 1024
#: MariaDB's own Unicode collations have a block of ids for each of these character sets.
_MARIADB_CHARSETS = ("utf8mb3", "utf8mb4", "ucs2", "utf16", "utf32")
#: The first id and the size of each block, for the language collations and for UCA 14.
_MARIADB_BLOCKS = ((576, 32), (2048, 256))


def find_charset(collation_id: int) -> str | None:
    """Return the character set of a collation of MySQL or MariaDB, or None if the id is unknown."""
    collation = COLLATIONS_BY_ID.get(collation_id) or COLLATIONS_BY_ID.get(collation_id - _MARIADB_NO_PAD_OFFSET)
    if collation is not None:
        return collation.charset
    for first, size in _MARIADB_BLOCKS:
        if 0 <= (index := (collation_id - first) // size) < len(_MARIADB_CHARSETS):
            return _MARIADB_CHARSETS[index]
    return None


def get_codec(charset: str | None) -> str:
    """Return the name of the Python codec for a character set."""
    return NON_UTF8_CODECS.get(charset or "", "utf-8")
