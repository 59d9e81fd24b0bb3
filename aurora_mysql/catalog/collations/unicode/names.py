"""The names and protocol ids of the Unicode collations, and the weight table of each."""

from __future__ import annotations

from collections.abc import Iterator

#: The collations that every Unicode character set has. Their ids are consecutive.
_UCA_COLLATIONS = (
    "unicode", "icelandic", "latvian", "romanian", "slovenian", "polish", "estonian", "spanish", "swedish", "turkish",
    "czech", "danish", "lithuanian", "slovak", "spanish2", "roman", "persian", "esperanto", "hungarian", "sinhala",
    "german2", "croatian", "unicode_520", "vietnamese",
)  # fmt: skip
_FIRST_UCA_IDS = {"utf16": 101, "ucs2": 128, "utf32": 160, "utf8mb3": 192, "utf8mb4": 224}
_GENERAL_IDS = {"utf8mb3": 33, "ucs2": 35, "utf8mb4": 45, "utf16": 54, "utf16le": 56, "utf32": 60}
#: The ids of each language's 0900_ai_ci and 0900_as_cs collation, which only utf8mb4 has.
_LANGUAGE_IDS = {
    "de_pb": (256, 279), "is": (257, 280), "lv": (258, 281), "ro": (259, 282), "sl": (260, 283), "pl": (261, 284),
    "et": (262, 285), "es": (263, 286), "sv": (264, 287), "tr": (265, 288), "cs": (266, 289), "da": (267, 290),
    "lt": (268, 291), "sk": (269, 292), "es_trad": (270, 293), "la": (271, 294), "eo": (273, 296), "hu": (274, 297),
    "hr": (275, 298), "vi": (277, 300), "ru": (306, 307), "nb": (310, 311), "nn": (312, 313), "sr_latn": (314, 315),
    "bs": (316, 317), "bg": (318, 319), "gl": (320, 321), "mn_cyrl": (322, 323),
}  # fmt: skip
#: The tables that are not those of one language.
ROOT_TABLES = ("general_ci", "unicode_ci", "unicode_520_ci", "0900_ai_ci", "0900_as_ci", "0900_as_cs")


def list_collations() -> Iterator[tuple[str, str, int, int]]:
    """Yield the character set, table name, id and sort length of each Unicode collation that is not binary."""
    for charset, number in _GENERAL_IDS.items():
        yield charset, "general_ci", number, 1
    for charset, first in _FIRST_UCA_IDS.items():
        for number, name in enumerate(_UCA_COLLATIONS, first):
            yield charset, f"{name}_ci", number, 8
    for name, number in (("0900_ai_ci", 255), ("0900_as_cs", 278), ("0900_as_ci", 305)):
        yield "utf8mb4", name, number, 0
    for language, (insensitive, sensitive) in _LANGUAGE_IDS.items():
        yield "utf8mb4", f"{language}_0900_ai_ci", insensitive, 0
        if language != "lt":  # MySQL gives some of its accents a primary weight of zero, which a table can't hold
            yield "utf8mb4", f"{language}_0900_as_cs", sensitive, 0
    yield "utf8mb4", "zh_0900_as_cs", 308, 0
    yield "utf8mb4", "ja_0900_as_cs", 303, 0
    yield "utf8mb4", "ja_0900_as_cs_ks", 304, 24
    yield "utf8mb3", "tolower_ci", 76, 1
    yield "utf8mb3", "general_mysql500_ci", 223, 1
    yield "ucs2", "general_mysql500_ci", 159, 1


#: The weight table of each collation.
TABLE_NAMES = {f"{charset}_{table}": table for charset, table, _, _ in list_collations()}
