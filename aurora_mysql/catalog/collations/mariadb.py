"""Map MariaDB's uca1400 collations to the nearest ones that MySQL has.

Stored expressions keep MariaDB's names, so the mapping must not change. docs/internals/design/sql.md has the reasons.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from aurora_mysql.catalog.collations.unicode.names import TABLE_NAMES

#: The character sets and the languages are in the order of MariaDB's ids, which skip two languages.
_CHARSETS = ("utf8mb3", "utf8mb4", "ucs2", "utf16", "utf32")
_LANGUAGES = (
    "", "icelandic", "latvian", "romanian", "slovenian", "polish", "estonian", "spanish", "swedish", "turkish", "czech",
    "danish", "lithuanian", "slovak", "spanish2", "roman", "persian", "esperanto", "hungarian", "sinhala", "german2",
    None, None, "vietnamese", "croatian",
)  # fmt: skip
_SENSITIVITIES = ("ai_ci", "ai_cs", "as_ci", "as_cs")
_FIRST_ID = 2048
_IDS_PER_CHARSET = 256
#: MySQL's 0900 collations name the languages by these codes.
_LANGUAGE_CODES = {
    "icelandic": "is", "latvian": "lv", "romanian": "ro", "slovenian": "sl", "polish": "pl", "estonian": "et",
    "spanish": "es", "swedish": "sv", "turkish": "tr", "czech": "cs", "danish": "da", "lithuanian": "lt",
    "slovak": "sk", "spanish2": "es_trad", "roman": "la", "esperanto": "eo", "hungarian": "hu", "german2": "de_pb",
    "vietnamese": "vi", "croatian": "hr",
}  # fmt: skip


def _choose_nearest(charset: str, language: str, sensitivity: str) -> str:
    """Keep the sensitivity to case, then that to accents, and then the language, as far as MySQL can."""
    is_case_sensitive = sensitivity.endswith("cs")
    if charset != "utf8mb4":
        return f"{charset}_bin" if is_case_sensitive else f"{charset}_{language or 'unicode_520'}_ci"
    suffix = "as_cs" if is_case_sensitive else sensitivity
    if (tailored := f"utf8mb4_{_LANGUAGE_CODES.get(language)}_0900_{suffix}") in TABLE_NAMES:
        return tailored
    return f"utf8mb4_{language}_ci" if language and suffix == "ai_ci" else f"utf8mb4_0900_{suffix}"


def _list_collations() -> Iterator[tuple[int, str, str]]:
    """Yield the id and the name of each uca1400 collation, and the name of the nearest collation."""
    for index, charset in enumerate(_CHARSETS):
        variants = itertools.product(_LANGUAGES, ("", "nopad"), _SENSITIVITIES)
        for number, (language, pad, sensitivity) in enumerate(variants, _FIRST_ID + index * _IDS_PER_CHARSET):
            if language is not None:
                name = "_".join(filter(None, (charset, "uca1400", language, pad, sensitivity)))
                yield number, name, _choose_nearest(charset, language, sensitivity)


NEAREST_BY_ID = {number: nearest for number, _, nearest in _list_collations()}
_NEAREST_BY_NAME = {name: nearest for _, name, nearest in _list_collations()}


def find_nearest(name: str) -> str | None:
    """Return the collation that replaces `name`, or None unless `name` is a uca1400 collation.

    MariaDB lets a name omit its character set, which is then taken to be utf8mb4.
    """
    name = name.lower().replace("utf8_", "utf8mb3_", 1)
    return _NEAREST_BY_NAME.get(name) or _NEAREST_BY_NAME.get(f"utf8mb4_{name}")


def describe_replacement(name: str) -> str | None:
    """Return the warning for a uca1400 collation, or None for any other name."""
    if (nearest := find_nearest(name)) is None:
        return None
    name = name.lower()
    differences = "some characters"
    if ("_nopad_" in name) != ("_0900_" in nearest):
        differences = "trailing spaces and some characters"
    return f"MariaDB's collation {name} is replaced with {nearest}, which compares {differences} differently"
