"""Damage valid encodings reproducibly, for the fuzz tests of parsers."""

from __future__ import annotations

import random
from collections.abc import Iterator

#: Extreme lengths, and msgpack's markers for nil, containers, infinity, extensions and long values.
_HEX_TOKENS = "00 ff 00000000 ffffffff ffffff7f c0 80 81 90 91 cb7ff0000000000000 d6ff ceffffffff dd dbff"
_TOKENS = [bytes.fromhex(token) for token in _HEX_TOKENS.split()]


def generate_mutations(data: bytes, seed: int, count: int) -> Iterator[bytes]:
    """Yield `count` copies of `data`, each with one to three random edits."""
    rng = random.Random(seed)
    for _ in range(count):
        mutant = bytearray(data)
        for _ in range(rng.choice((1, 1, 2, 3))):
            # Headers are short but hold most of the structure, so they get a fixed share of the edits.
            start = rng.randrange(min(len(data), 16) if rng.random() < 0.25 else len(data))
            source = rng.randrange(len(data))
            piece = rng.choice((rng.randbytes(1), rng.choice(_TOKENS), data[source : source + 8], b""))
            (removed,) = rng.choices((len(piece), 0, 1, len(data)), weights=(6, 1, 2, 1))
            mutant[start : start + removed] = piece
        yield bytes(mutant)
