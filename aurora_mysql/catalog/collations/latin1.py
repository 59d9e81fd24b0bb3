"""A lossless codec for MySQL's latin1: Windows-1252, with control characters for its five undefined bytes."""

from __future__ import annotations

import codecs
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

LATIN1 = "mysql_latin1"

#: The character of each byte.
LATIN1_CHARACTERS = "".join(bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(256))
_BYTES = codecs.charmap_build(LATIN1_CHARACTERS)


def _encode(text: str, errors: str = "strict") -> tuple[bytes, int]:
    return codecs.charmap_encode(text, errors, _BYTES)


def _decode(data: ReadableBuffer, errors: str = "strict") -> tuple[str, int]:
    return codecs.charmap_decode(data, errors, LATIN1_CHARACTERS)


class _Decoder(codecs.IncrementalDecoder):
    def decode(self, input: ReadableBuffer, final: bool = False) -> str:
        return _decode(input)[0]


codecs.register({LATIN1: codecs.CodecInfo(_encode, _decode, incrementaldecoder=_Decoder, name=LATIN1)}.get)
