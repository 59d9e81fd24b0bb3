"""Convert large requests and results on a thread, because walking one takes up to a few seconds."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

#: A string counts as one item for each _CHARS_PER_ITEM characters.
_MAX_INLINE_ITEMS, _CHARS_PER_ITEM = 2000, 16
#: More threads would only compete with the event loop for the GIL. The default pool stays free for writing the state.
_POOL = ThreadPoolExecutor(1, "large-values")


async def convert_value[T](value: object, convert: Callable[[], T]) -> T:
    """Call `convert`, whose cost grows with the size of `value`: on a thread if `value` is large, otherwise at once."""
    if _is_large(value):
        return await asyncio.get_running_loop().run_in_executor(_POOL, convert)
    return convert()


def _is_large(value: object) -> bool:
    count, pending = 0, [value]
    while pending:
        item = pending.pop()
        if isinstance(item, str | bytes | dict | list):
            count += len(item) if isinstance(item, dict | list) else len(item) // _CHARS_PER_ITEM
            if count > _MAX_INLINE_ITEMS:
                return True
        if isinstance(item, dict | list):
            pending.extend(item.values() if isinstance(item, dict) else item)
    return False
