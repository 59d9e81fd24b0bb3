"""Take a damaged DuckDB file out of service, once it is certain that the file can be rebuilt."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable

from aurora_mysql.errors import AuroraError, DamagedFileError
from replicas.checked_file import CheckedFile, DamagedBlock

log = logging.getLogger(__name__)

#: A failed check is repeated after this pause, or after this many times its duration if that is longer.
_MIN_RETRY_S, _RETRY_FACTOR = 10.0, 10


class DamageWatch:
    """Watches `file` from its creation on the event loop until :meth:`stop`.

    While the file can't be rebuilt, the instance keeps serving, and only reads of a damaged block fail.

    Args:
        verify_repair: blocks, and raises an error unless a checkpoint and the redo can replace the block's file.
        on_failure: ends the instance, whose next start rebuilds the file.
    """

    def __init__(
        self, file: CheckedFile, verify_repair: Callable[[DamagedBlock], None], on_failure: Callable[[Exception], None]
    ) -> None:
        self._verify_repair, self._on_failure = verify_repair, on_failure
        self._loop = asyncio.get_running_loop()
        self._found: asyncio.Future[DamagedBlock] = self._loop.create_future()
        self._task = asyncio.create_task(self._run(), name="damaged-file")
        file.on_damage = self._report

    def stop(self) -> None:
        self._task.cancel()

    def _report(self, block: DamagedBlock) -> None:
        self._loop.call_soon_threadsafe(self._record, block)

    def _record(self, block: DamagedBlock) -> None:
        if not self._found.done():
            self._found.set_result(block)

    async def _run(self) -> None:
        block = await self._found
        log.error("%s; checking that it can be rebuilt", block)
        while True:
            began_s = time.monotonic()
            try:
                await asyncio.to_thread(self._verify_repair, block)
                break
            except (AuroraError, OSError) as error:
                log.error("the damaged file stays in service, because it can't be rebuilt: %s", error)
            await asyncio.sleep(max(_MIN_RETRY_S, _RETRY_FACTOR * (time.monotonic() - began_s)))
        self._on_failure(DamagedFileError(str(block)))
