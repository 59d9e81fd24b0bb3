"""Free space on the writer's full disk by shortening the restore window.

Redo is retained from the oldest restore point on, and the newest two checkpoints always stay. While the disk is full,
the oldest checkpoints and their redo are deleted, half of them at a time, so that no more of the window is lost than
needed. When only two are left, new ones are taken until both come after the last change; checkpoint_reserve.py keeps
the space for them. Snapshots are never touched. With a bucket the window stays whole, and only the volume gives up
its redo. Nothing is deleted at first while queries have temporary files, since they return that space when they end.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time

from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.writer_role import WriterTerm
from aurora_mysql.cluster.process.status_document import DiskStatus
from aurora_mysql.errors import AuroraError
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.checkpoints.retention import MIN_CHECKPOINTS
from aurora_mysql.storage.checkpoints.shortening import FULL_DISK
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.temporary_space import measure_spill_files

log = logging.getLogger(__name__)

#: A checkpoint also stores the chunks with the headers and the metadata.
_MIN_CHECKPOINT_BYTES = 4 << 20
#: The writer waits this long for temporary files of this size. The applier's may last until it has room to checkpoint.
_SPILL_WAIT_S, _MIN_SPILL_BYTES = 300.0, 16 << 20


class DiskSpaceReclaimer:
    """Reclaims disk space during one writer's term, from its creation until :meth:`stop`.

    Attributes:
        wants_checkpoint: the supervisor should schedule a checkpoint soon.
    """

    def __init__(self, instance: InstanceContext, term: WriterTerm) -> None:
        self._instance, self._term = instance, term
        self.wants_checkpoint = False
        self._shortened_us = 0
        #: The visible LSN when the disk was found full; None while it has free space.
        self._full_lsn: Lsn | None = None
        self._full_since_s = 0.0
        self._task = asyncio.create_task(self._run(), name="full-disk")

    def stop(self) -> None:
        self._task.cancel()

    def document(self) -> DiskStatus:
        """Return the `disk` object of the volume's status."""
        shortened_at = format_instant(self._shortened_us) if self._shortened_us else None
        return {"is_full": not self._term.volume.has_free_space, "windows_shortened_at": shortened_at}

    async def _run(self) -> None:
        last_error = ""
        while self._instance.config.shorten_windows_when_full:
            # The pause also lets the writer fail over to a machine with free space before anything is deleted.
            await asyncio.sleep(self._instance.config.shorten_interval_s)
            if self._term.volume.has_free_space:
                self._full_lsn, self.wants_checkpoint = None, False
            elif self._full_lsn is None:
                self._full_lsn, self._full_since_s = self._instance.engine.visible_lsn, time.monotonic()
            else:
                try:
                    self.wants_checkpoint = await self._reclaim_step(max(self._full_lsn, self._term.changed_lsn))
                    last_error = ""
                except (AuroraError, OSError) as error:
                    self.wants_checkpoint = False
                    if str(error) != last_error:
                        log.warning("failed to free space on the full disk: %s", error)
                    last_error = str(error)

    async def _reclaim_step(self, changed_lsn: Lsn) -> bool:
        """Take one step, and return whether the next one needs a new checkpoint."""
        store, engine = self._instance.checkpoints, self._instance.engine
        if not store.location.is_bucket and await asyncio.to_thread(self._should_wait_for_queries):
            return False
        if store.location.is_bucket:
            await self._term.collect(await asyncio.to_thread(store.oldest_lsn) + 1, await self._instance.data_bytes())
        # Redo that a reader or the binary log held back at an earlier step goes before more checkpoints do.
        elif await self._release_redo():
            return False
        elif await asyncio.to_thread(store.drop_older_half):
            await self._release_redo()
            return False
        checkpoints = (await asyncio.to_thread(store.summarize))[:MIN_CHECKPOINTS]
        if len(checkpoints) >= MIN_CHECKPOINTS and checkpoints[-1].lsn >= changed_lsn:
            return False
        if checkpoints and checkpoints[0].lsn == engine.visible_lsn and engine.is_writer:
            # Checkpoints are named by their LSN, so the second one needs a commit after the first.
            await engine.commit_log.commit(Commit())
        await self._term.reserve.measure()
        return await asyncio.to_thread(self._has_space_for_checkpoint, self._term.reserve.estimate_new_chunks())

    def _should_wait_for_queries(self) -> bool:
        is_recent = time.monotonic() - self._full_since_s < _SPILL_WAIT_S
        return is_recent and measure_spill_files(self._instance.directory.root / "instances") >= _MIN_SPILL_BYTES

    async def _release_redo(self) -> bool:
        """Delete the redo before the oldest checkpoint. Return True if that has shortened the window."""
        store = self._instance.checkpoints
        if not (oldest_lsn := await asyncio.to_thread(store.oldest_checkpoint_lsn)):
            return False
        await self._term.collect(oldest_lsn + 1, await self._instance.data_bytes())
        # The record needs some of the space that was just freed.
        if not await asyncio.to_thread(store.record_shortening, FULL_DISK):
            return False
        self._shortened_us = time.time_ns() // 1000
        text = "the disk is full, so the restore window was shortened: it begins at LSN %d now (%s)"
        log.warning(text, oldest_lsn, "[backup] shorten_windows_when_full = false keeps it")
        return True

    def _has_space_for_checkpoint(self, chunk_bytes: int) -> bool:
        return shutil.disk_usage(self._instance.engine.column_store.path).free >= chunk_bytes + _MIN_CHECKPOINT_BYTES
