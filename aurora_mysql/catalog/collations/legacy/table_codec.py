"""Python codecs that follow the pinned tables, registered as ``mysql_gbk`` and so on.

Python's own codecs differ from MySQL in hundreds of characters. A well-formed code that has no Unicode character
decodes to a private-use character. It therefore survives storage, and a trail byte is never mistaken for a backslash.
"""

from __future__ import annotations

import codecs
import re
from typing import TYPE_CHECKING

from aurora_mysql.catalog.collations.legacy.definitions import LEGACY_CHARSETS
from aurora_mysql.catalog.collations.legacy.run_table import load_table, to_bytes

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

CODEC_PREFIX = "mysql_"
#: Stands for a character or byte that can't be converted. No encoding has it, because it is a lone surrogate.
_INVALID = "\ud800"
#: The most entries of each cache. Only gb18030 has more characters.
MAX_CACHED_CHARS = 70_000
#: The number of characters converted at a time. Other threads can take the GIL between chunks.
_CHUNK_CHARS = 65_536


class _Codes(dict[int, str]):
    """A lazily filled ``str.translate`` table from code point to bytes, written as the characters up to U+00FF."""

    def __init__(self, charset: str) -> None:
        super().__init__()
        self._table = load_table(charset, "encode")

    def __missing__(self, point: int) -> str:
        code = self._table.get(point)
        data = _INVALID if code is None else to_bytes(code).decode("latin-1")
        if len(self) < MAX_CACHED_CHARS:
            self[point] = data
        return data


class _Characters(dict[str, str]):
    """A lazily filled map from the bytes of a character, or a run of ASCII, to its text."""

    def __init__(self, charset: str) -> None:
        super().__init__()
        self._table = load_table(charset, "decode")

    def __missing__(self, data: str) -> str:
        if data.isascii():
            return data
        point = self._table.get(int.from_bytes(data.encode("latin-1"), "big"))
        # An unassigned four-byte code of gb18030 has no private-use character.
        character = chr(point) if point is not None else "?" if len(data) == 4 else _INVALID
        if len(self) < MAX_CACHED_CHARS:
            self[data] = character
        return character


class _MultibyteCodec:
    def __init__(self, charset: str) -> None:
        definition = LEGACY_CHARSETS[charset]
        self._charset, self._max_bytes = charset, definition.max_bytes
        self._split = re.compile(f"[\0-\x7f]+|{definition.multibyte}|.").findall
        self._codes, self._characters = _Codes(charset), _Characters(charset)

    def encode(self, text: str, errors: str = "strict") -> tuple[bytes, int]:
        if text.isascii():
            return text.encode(), len(text)
        parts: list[bytes] = []
        for start in range(0, len(text), _CHUNK_CHARS):
            chunk = text[start : start + _CHUNK_CHARS]
            data = chunk.translate(self._codes)
            if _INVALID in data:
                data = "".join(self._encode_character(text, at, errors) for at in range(start, start + len(chunk)))
            parts.append(data.encode("latin-1"))
        return b"".join(parts), len(text)

    def _encode_character(self, text: str, at: int, errors: str) -> str:
        if (data := self._codes[ord(text[at])]) != _INVALID:
            return data
        error = UnicodeEncodeError(self._charset, text, at, at + 1, "not in the character set")
        replacement, _ = codecs.lookup_error(errors)(error)
        return replacement if isinstance(replacement, str) else replacement.decode("latin-1")

    def decode(self, buffer: ReadableBuffer, errors: str = "strict", final: bool = True) -> tuple[str, int]:
        """Return the text and the number of bytes used. Unless `final`, an incomplete last character is left."""
        data = bytes(buffer)
        if data.isascii():
            return data.decode(), len(data)
        parts: list[str] = []
        start = 0
        while start < len(data):
            end = start + _CHUNK_CHARS
            pieces = self._split(data[start:end].decode("latin-1"))
            if end < len(data) or not final:
                self._drop_incomplete_character(pieces)
            text = "".join(map(self._characters.__getitem__, pieces))
            parts.append(self._decode_invalid(data, start, pieces, errors) if _INVALID in text else text)
            start += sum(map(len, pieces))
            if end >= len(data):
                break
        return "".join(parts), start

    def _drop_incomplete_character(self, pieces: list[str]) -> None:
        """Remove the pieces from the first invalid byte on that more bytes could turn into a character."""
        size, kept = 0, len(pieces)
        for index in reversed(range(len(pieces))):
            size += len(pieces[index])
            if size >= self._max_bytes:
                break
            if self._characters[pieces[index]] == _INVALID:
                kept = index
        del pieces[kept:]

    def _decode_invalid(self, data: bytes, at: int, pieces: list[str], errors: str) -> str:
        parts = []
        for piece in pieces:
            if (text := self._characters[piece]) == _INVALID:
                error = UnicodeDecodeError(self._charset, data, at, at + len(piece), "not a character")
                text = str(codecs.lookup_error(errors)(error)[0])
            parts.append(text)
            at += len(piece)
        return "".join(parts)


class _SingleByteCodec:
    def __init__(self, charset: str) -> None:
        table = load_table(charset, "decode")
        self._characters = "".join(chr(table.get(byte) or 0) for byte in range(256))
        self._bytes = codecs.charmap_build(self._characters)

    def encode(self, text: str, errors: str = "strict") -> tuple[bytes, int]:
        return codecs.charmap_encode(text, errors, self._bytes)

    def decode(self, buffer: ReadableBuffer, errors: str = "strict", final: bool = True) -> tuple[str, int]:
        return codecs.charmap_decode(buffer, errors, self._characters)


def _find_codec(name: str) -> codecs.CodecInfo | None:
    charset = name.removeprefix(CODEC_PREFIX)
    if charset == name or charset not in LEGACY_CHARSETS:
        return None
    codec = _MultibyteCodec(charset) if LEGACY_CHARSETS[charset].multibyte else _SingleByteCodec(charset)

    class Decoder(codecs.BufferedIncrementalDecoder):
        def _buffer_decode(self, input: ReadableBuffer, errors: str, final: bool) -> tuple[str, int]:
            return codec.decode(input, errors, final)

    return codecs.CodecInfo(codec.encode, codec.decode, incrementaldecoder=Decoder, name=name)


codecs.register(_find_codec)
