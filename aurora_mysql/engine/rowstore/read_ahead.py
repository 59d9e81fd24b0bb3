"""Has the kernel cache the store's whole file, if that fits in memory.

Reading pages in order is many times cheaper than reading them one by one, so an instance with a cold cache recovers in
seconds. A pass starts when a saved file is opened, since the kernel may have evicted the very pages that the previous
process kept in its own cache. Otherwise it starts only after single reads have cost about as much as the pass will.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Generator
from contextlib import suppress

from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.util.system_memory import available_bytes

log = logging.getLogger(__name__)

#: The single reads of this many checks count.
_CHECK_INTERVAL_S, _CHECKS = 1.0, 30
#: Waiting for one page costs as much as reading this much in order.
_BYTES_PER_WAIT = 128 << 10
#: The file may take 1/N of the available memory, which other instances may share.
_MEMORY_DIVISOR = 2
#: The pause after a pass is this many times as long as the pass, in case the kernel keeps evicting the pages.
_PAUSE_FACTOR = 10


async def read_ahead_regularly(file: StoreFile, workers: Workers) -> None:
    waits: deque[int] = deque([0], _CHECKS)
    while True:
        with suppress(TimeoutError):
            async with asyncio.timeout(_CHECK_INTERVAL_S):
                await file.has_opened.wait()
        waits.append(0 if file.store is None else file.store.disk_waits)
        is_due = file.has_opened.is_set() or 0 < file.size_bytes <= (waits[-1] - min(waits)) * _BYTES_PER_WAIT
        file.has_opened.clear()
        if is_due and _MEMORY_DIVISOR * file.size_bytes <= available_bytes():
            began_s = time.monotonic()
            try:
                await workers.run_steps(_read_file(file))
            except OSError as error:  # the store may never need the page that has failed
                log.warning("failed to read the row store's file ahead: %s", error)
            await asyncio.sleep(_PAUSE_FACTOR * (time.monotonic() - began_s))
            waits.clear()


def _read_file(file: StoreFile) -> Generator[bool, None, None]:
    offset = 0
    while (store := file.store) is not None and offset < store.file_bytes:
        offset = store.read_ahead(offset)
        yield True
