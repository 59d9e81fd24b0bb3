"""Decides when the row store is saved."""

from __future__ import annotations

import asyncio
from contextlib import suppress

#: The store is saved after this long, and earlier after this many changed rows, which a crash would have to replay.
#: More saves would write more of the runs that are soon merged to the disk.
SAVE_INTERVAL_S, _SAVE_ROWS = 30.0, 50_000
_CHECKS_PER_INTERVAL = 3


class SaveSchedule:
    """Belongs to the event loop. Setting `has_built` makes a save due at once."""

    def __init__(self, has_built: asyncio.Event) -> None:
        self._has_built = has_built
        self.unsaved_rows = 0

    async def wait_until_due(self) -> None:
        for _ in range(_CHECKS_PER_INTERVAL):
            with suppress(TimeoutError):
                async with asyncio.timeout(SAVE_INTERVAL_S / _CHECKS_PER_INTERVAL):
                    await self._has_built.wait()
            if self.unsaved_rows >= _SAVE_ROWS or self._has_built.is_set():
                break
        self.unsaved_rows = 0
        self._has_built.clear()
