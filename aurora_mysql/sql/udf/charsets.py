"""UDFs that convert strings, which are stored as Unicode, from and to other character sets."""

from __future__ import annotations

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.collations.latin1 import LATIN1
from aurora_mysql.errors import ER
from aurora_mysql.sql.udf.diagnostics import conversion_warning, warn_session
from aurora_mysql.sql.udf.registry import udf


@udf("my_latin1_bytes", ["VARCHAR"], "BLOB")
def latin1_bytes(text: str) -> bytes:
    """Encode in MySQL's latin1, with question marks for characters that it lacks."""
    return text.encode(LATIN1, "replace")


@udf("my_latin1_text", ["BLOB"], "VARCHAR")
def latin1_text(data: bytes) -> str:
    return data.decode(LATIN1)


@udf("my_legacy_text", ["BLOB", "VARCHAR", "BIGINT"], "VARCHAR")
def legacy_text(data: bytes, charset: str, warn: int) -> str | None:
    """Decode a legacy character set. Malformed bytes give NULL and a warning."""
    try:
        return data.decode(NON_UTF8_CODECS[charset])
    except UnicodeDecodeError as error:
        conversion_warning(warn, ER.INVALID_CHARACTER_STRING, _describe_malformed(charset, data, error.start))
        return None


@udf("my_utf8_text", ["BLOB", "VARCHAR", "BOOLEAN", "BIGINT"], "VARCHAR")
def utf8_text(data: bytes, charset: str, is_strict: bool, warn: int) -> str | None:
    """Decode UTF-8. Malformed bytes give a warning, and NULL in strict mode or else the text before them."""
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        warn_session(warn, ER.INVALID_CHARACTER_STRING, _describe_malformed(charset, data, error.start))
        return None if is_strict else data[: error.start].decode()


def _describe_malformed(charset: str, data: bytes, start: int) -> str:
    return f"Invalid {charset} character string: '{data[start : start + 3].hex().upper()}'"


@udf("my_first_code", ["VARCHAR", "VARCHAR"], "BIGINT")
def first_code(text: str, codec: str) -> int:
    """Return the bytes of the first character as a number."""
    return int.from_bytes(text[:1].encode(codec, "replace"), "big")


@udf("my_known_letters", ["VARCHAR", "VARCHAR"], "VARCHAR")
def replace_unencodable(text: str, codec: str) -> str:
    """Replace the characters that `codec` lacks by question marks."""
    if text.isascii():
        return text
    codec = LATIN1 if codec == "cp1252" else codec  # The redo of schema changes may have this name.
    return text.encode(codec, "replace").decode(codec)


@udf("my_ucs_bytes", ["VARCHAR", "VARCHAR"], "BLOB")
def ucs_bytes(text: str, codec: str) -> bytes:
    """Encode with `codec`, with question marks for characters that it lacks."""
    return text.encode(codec, "replace")


@udf("my_ucs_text", ["BLOB", "VARCHAR"], "VARCHAR")
def ucs_text(data: bytes, codec: str) -> str:
    """Decode ucs2, utf16 or utf32. An incomplete first character is padded with zeros."""
    width = 4 if "32" in codec else 2
    return data.rjust(-(-len(data) // width) * width, b"\0").decode(codec, "replace")
