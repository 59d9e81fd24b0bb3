"""Takes checkpoints of a running instance by copying its DuckDB file into the chunk store."""

from __future__ import annotations

import asyncio
import logging
import time
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from replicas.proof import verify_copy

log = logging.getLogger(__name__)

#: The copy of an instance's file, which exists while the instance takes a checkpoint.
COPY_NAME = "checkpoint.copy"
#: Verification may use this share of a core, which delays the next checkpoint. Short verifications are exempt.
_VERIFY_CPU_SHARE = 0.1
_SHORT_VERIFY_S = 5.0


class Checkpointer:
    """Takes checkpoints of `engine` on request, one at a time, while reads and writes continue.

    Each is verified before it is published, because older redo is then deleted.
    """

    def __init__(self, engine: Engine, store: CheckpointStore, root: RootKey | None = None) -> None:
        self._engine = engine
        self._store = store
        self._root = root
        self._lock = asyncio.Lock()
        self._next_allowed_s = 0.0

    async def take(self) -> int:
        """Publish a checkpoint at the visible LSN, unless one exists already or the rate limit forbids it.

        Returns:
            The LSN of the oldest restore point, above which redo must be kept. 0 means the whole log.

        Raises:
            StorageError: if the file can't be copied, verified or stored. Earlier checkpoints are unaffected.
        """
        async with self._lock:
            newest = await asyncio.to_thread(lambda: next(iter(self._store.all()), None))
            if newest is None or (newest.lsn < self._engine.visible_lsn and time.monotonic() >= self._next_allowed_s):
                await self._publish()
            return await asyncio.to_thread(self._store.oldest_lsn)

    async def _publish(self) -> None:
        began_s = time.monotonic()
        target: Path = self._engine.directory / COPY_NAME
        try:
            lsn, time_us = await self._engine.copy_file(target)
            verify_s = await verify_copy(target, lsn, time_us, self._root)
            if verify_s > _SHORT_VERIFY_S:
                self._next_allowed_s = time.monotonic() + verify_s / _VERIFY_CPU_SHARE
            checkpoint = await asyncio.to_thread(self._store.publish, target, lsn, time_us=time_us)
        except OSError as error:
            raise StorageError(f"failed to take a checkpoint: {error}") from error
        finally:
            target.unlink(missing_ok=True)
        elapsed_s = time.monotonic() - began_s
        log.info("checkpoint at LSN %d, %d bytes, took %.1f s", lsn, checkpoint.size_bytes, elapsed_s)
