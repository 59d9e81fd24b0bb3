"""Makes text for tests that need a large row store, whose file is compressed."""

import random


def make_text(seed: int, length: int) -> str:
    """Return hexadecimal digits, which compression can only halve."""
    return random.Random(seed).randbytes(length // 2).hex()
