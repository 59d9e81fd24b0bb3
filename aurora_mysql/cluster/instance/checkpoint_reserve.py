"""Estimate the disk space that the next checkpoints need, so that new rows don't take it.

Redo can be deleted only behind two checkpoints. If it filled the disk until none fits, nothing could ever be freed. The
reserve covers only data that is newer than those checkpoints, so it is small unless much was written just now.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time
from collections import deque
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.core._native import set_checkpoint_reserve
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.checkpoints.retention import MIN_CHECKPOINTS
from aurora_mysql.storage.volume.volume import Volume
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn
from aurora_mysql.util.temporary_space import CHECKPOINT_RESERVE_NAME, publish_checkpoint_reserve
from replicas.checkpointer import IN_PROGRESS_MARKER

log = logging.getLogger(__name__)

_REDO_COPIES = 2 * len(ZONES)
#: Besides its chunks, new data takes space in the file of the instance that checkpoints it, and as much again for
#: the blocks that DuckDB rewrites meanwhile.
_FILES = 2
#: The data is measured once the worst estimate needs half of the free space, beyond this margin for the ballast.
_MEASURE_MARGIN_BYTES = 512 << 20
_MIN_MEASURED_BYTES, _MEASURE_INTERVAL_S = 4 << 20, 1.0
#: The writer learns of a checkpoint this soon after its marker is gone.
_PUBLISH_DELAY_S = 3.0
_MAX_SAMPLES = 8192
_PUBLISHED_UNIT_BYTES = 1 << 20


class _Size(NamedTuple):
    """The used blocks of a database, and its file. The file keeps the content of freed blocks, and so do its chunks."""

    data_bytes: int = 0
    file_bytes: int = 0

    def count_growth(self, earlier: _Size) -> int:
        return max(self.data_bytes - earlier.data_bytes, self.file_bytes - earlier.file_bytes, 0)


class CheckpointReserve:
    """The reserve during one writer's term. Use it on the event loop."""

    def __init__(self, instance: InstanceContext, volume: Volume) -> None:
        self._instance, self._volume = instance, volume
        #: The redo that one copy has received, and by ascending LSN, what that total was.
        self._total_bytes = self._uncheckpointed_bytes = 0
        self._samples: deque[tuple[Lsn, int]] = deque(maxlen=_MAX_SAMPLES)
        #: The last known size of the database, and the total of the redo that it includes.
        self._size, self._measured_total_bytes = _Size(), 0
        #: The growth of the data for each byte of redo. Compression makes it less than 1.
        self._growth = 1.0
        #: By the LSNs of the newest checkpoints, newest first, how much of each the database still has at most.
        self._published: dict[Lsn, _Size] = {}
        self._marker_seen_s = -_PUBLISH_DELAY_S
        self._measuring: asyncio.Task[None] | None = None
        self._announced_bytes = -1

    @property
    def _chunk_copies(self) -> int:
        return 0 if self._instance.checkpoints.location.is_bucket else len(ZONES)

    def stop(self) -> None:
        set_checkpoint_reserve(0)
        if self._measuring is not None:
            self._measuring.cancel()

    async def note_checkpoints(self, data_bytes: int | None = None) -> None:
        """Take note of new checkpoints. `data_bytes` is the newest one's data, if known. Raises StorageError."""
        newest = (await asyncio.to_thread(self._instance.checkpoints.summarize))[:MIN_CHECKPOINTS]
        self._sample()
        known = self._published
        if newest and newest[0].lsn not in known:
            self._published = {c.lsn: known.get(c.lsn, _Size(c.data_bytes, c.data_bytes)) for c in newest}
            total_bytes = self._total_bytes - self._count_redo_after(newest[0].lsn)
            file_bytes = newest[0].data_bytes
            self._set_size(_Size(file_bytes if data_bytes is None else data_bytes, file_bytes), total_bytes)
            self._marker_seen_s = -_PUBLISH_DELAY_S

    async def measure(self) -> None:
        """Write the database to its file, which also releases dropped data, and note its size.

        Raises:
            AuroraError, OSError: an open transaction holds the file's checkpoint up, or a file can't be read.
        """
        await self.note_checkpoints()
        total_bytes = self._total_bytes
        if (engine := self._instance.engine).columnar_copies.may_drop:
            await engine.row_store.saver.flush()
            size = _Size(run_bytes := await self._instance.data_bytes(), run_bytes)
        else:
            await engine.checkpoint()
            file = await asyncio.to_thread(engine.column_store.path.stat)
            size = _Size(await self._instance.data_bytes(), file.st_size)
        if (redo_bytes := total_bytes - self._measured_total_bytes) >= _MIN_MEASURED_BYTES:
            self._growth = min(size.count_growth(self._size) / redo_bytes, 1.0)
        self._set_size(size, total_bytes)

    async def update(self) -> int:
        """Return the bytes to keep free now. Raises OSError."""
        self._sample()
        free_bytes, has_marker = await asyncio.to_thread(_inspect_disk, self._instance.directory.root)
        # Among several machines, a full disk makes the writer move instead.
        is_alone = not self._instance.locator.node_dir.exists
        if free_bytes is None or not is_alone or not self._instance.config.shorten_windows_when_full:
            self._volume.spare_bytes = None
            return 0
        if has_marker:
            self._marker_seen_s = time.monotonic()
        is_publishing = time.monotonic() - self._marker_seen_s < _PUBLISH_DELAY_S
        unmeasured_bytes, backlog_bytes = self._total_bytes - self._measured_total_bytes, self._count_log_backlog()
        unwritten_bytes = (_FILES + self._chunk_copies) * (unmeasured_bytes + backlog_bytes)
        # A checkpoint in progress is already taking its space. Rows that were refused for it stay refused meanwhile.
        certain_bytes = _REDO_COPIES * backlog_bytes
        certain_bytes += 0 if is_publishing and self._volume.has_free_space else self._count_unpublished()
        is_tight = free_bytes < 2 * (certain_bytes + unwritten_bytes) + _MEASURE_MARGIN_BYTES
        if is_tight and unmeasured_bytes >= _MIN_MEASURED_BYTES and (self._measuring is None or self._measuring.done()):
            self._measuring = asyncio.create_task(self._measure_in_background(), name="measure-data")
        reserved_bytes = certain_bytes + round(self._growth * unwritten_bytes)
        self._volume.spare_bytes = (free_bytes - reserved_bytes) // (2 * _REDO_COPIES + _FILES + self._chunk_copies)
        return reserved_bytes

    async def publish(self, reserved_bytes: int) -> None:
        """Make the temporary files of the machine's instances leave `reserved_bytes` free. Raises OSError."""
        reserved_bytes -= reserved_bytes % _PUBLISHED_UNIT_BYTES
        if reserved_bytes != self._announced_bytes:
            set_checkpoint_reserve(reserved_bytes)
            path = self._instance.directory.run / CHECKPOINT_RESERVE_NAME
            self._announced_bytes = reserved_bytes  # a failure is reported once, not at each check
            await asyncio.to_thread(publish_checkpoint_reserve, path, reserved_bytes)

    def estimate_new_chunks(self) -> int:
        """Return the space that the next checkpoint's chunks take at least."""
        return self._chunk_copies * (self._size.data_bytes - next(iter(self._published.values()), _Size()).data_bytes)

    def _count_unpublished(self) -> int:
        """Return the space that the measured data needs until two checkpoints have it."""
        (_, newest), (older_lsn, older), *_ = *self._published.items(), (ZERO_LSN, _Size()), (ZERO_LSN, _Size())
        needed_bytes = self._chunk_copies * self._size.count_growth(newest) + _FILES * self._size.count_growth(older)
        # ALTER TABLE writes much data and little redo, so its checkpoints would free nothing.
        redo_bytes = self._count_redo_after(older_lsn) if older_lsn else self._total_bytes
        return min(needed_bytes, 2 * _REDO_COPIES * redo_bytes)

    def _count_log_backlog(self) -> int:
        """Return the redo that the binary log has yet to write again as events, even if the disk is full by then."""
        binlog = None if self._instance.replication is None else self._instance.replication.binlog
        if binlog is None or not binlog.pending_transactions:
            return 0
        return self._count_redo_after((binlog.needed_lsn or FIRST_LSN) - 1)

    async def _measure_in_background(self) -> None:
        try:
            await self.measure()
        except (AuroraError, OSError) as error:
            log.info("the size of the data is estimated from its redo: %s", error)
        await asyncio.sleep(_MEASURE_INTERVAL_S)

    def _set_size(self, size: _Size, total_bytes: int) -> None:
        self._size, self._measured_total_bytes = size, total_bytes
        for lsn, published in self._published.items():
            self._published[lsn] = published._replace(data_bytes=min(published.data_bytes, size.data_bytes))

    def _sample(self) -> None:
        usage, vdl = self._volume.usage, self._volume.vdl
        uncheckpointed_bytes = usage.used_bytes - usage.data_bytes  # a checkpoint lowers it
        self._total_bytes += max(uncheckpointed_bytes - self._uncheckpointed_bytes, 0)
        self._uncheckpointed_bytes = uncheckpointed_bytes
        if not self._samples or self._samples[-1][0] != vdl:
            self._samples.append((vdl, self._total_bytes))

    def _count_redo_after(self, lsn: Lsn) -> int:
        earlier = (total for sampled_lsn, total in reversed(self._samples) if sampled_lsn <= lsn)
        return self._total_bytes - next(earlier, self._samples[0][1])


def _inspect_disk(root: Path) -> tuple[int | None, bool]:
    """Return the free bytes, or None if a zone is on another disk, and whether an instance is taking a checkpoint."""
    device, zones = root.stat().st_dev, [root / "volume" / zone for zone in ZONES]
    if not all(zone.exists() and zone.stat().st_dev == device for zone in zones):
        return None, False
    return shutil.disk_usage(root).free, any(root.glob(f"instances/*/{IN_PROGRESS_MARKER}"))
