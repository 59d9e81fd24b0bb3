"""Replays stored redo. The core installs the small commits, as it does those of the redo stream.

Decoding and installing each commit in Python would take most of the time of a start after a crash.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial

from aurora_mysql.engine.columnstore.backlog import measure_commit
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.codec import CommitAssembler, is_large_record
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

_BATCH_COMMITS = 500
_BATCH_BYTES = 16 << 20

#: Each item is a small commit as its one record, or a decoded commit.
Batch = list[Record | Commit]


def read_batch(assembler: CommitAssembler, records: Iterator[Record], from_lsn: Lsn) -> tuple[Batch, Lsn]:
    """Return a bounded batch of commits starting at `from_lsn`, and the last LSN read. Call this on a worker thread."""
    batch: Batch = []
    last_lsn, size_bytes = from_lsn - 1, 0
    for record in records:
        if record.lsn != last_lsn + 1:
            if record.lsn > from_lsn and last_lsn < from_lsn:
                break  # the log begins later, which the caller detects
            raise StorageError(f"the volume skips from record {last_lsn} to {record.lsn}")
        last_lsn = record.lsn
        size_bytes += len(record.payload)
        if record.cpl and not assembler.partial and not is_large_record(record.payload):
            batch.append(record)
        elif (commit := assembler.feed(record)) is not None:
            batch.append(commit)
            size_bytes += measure_commit(commit)
        if len(batch) >= _BATCH_COMMITS or size_bytes >= _BATCH_BYTES:
            break
    return batch, last_lsn


async def install_batch(engine: Engine, batch: Batch, ingest: Callable[[Sequence[Commit]], Awaitable[None]]) -> None:
    """Make durable commits visible on an engine that is not the writer. `ingest` takes those that need Python."""
    for item in batch:
        if isinstance(item, Commit):
            await ingest([item])
        elif not _try_install(engine, item) and (commit := CommitAssembler(engine.directory).feed(item)) is not None:
            await ingest([commit])
    engine.collector.collect()
    await ingest([])  # this waits while the stores have no room


async def ingest_records(engine: Engine, records: Iterator[Record]) -> None:
    """Make the commits of an archive visible."""
    assembler = CommitAssembler(engine.directory)
    while (first := await asyncio.to_thread(next, records, None)) is not None:
        batch, last_lsn = await asyncio.to_thread(read_batch, assembler, itertools.chain([first], records), first.lsn)
        await install_batch(engine, batch, partial(engine.ingest, vdl=last_lsn))
    log.info("replayed the archived redo to LSN %d", engine.visible_lsn)


def _try_install(engine: Engine, record: Record) -> bool:
    installer = engine.collector.installer
    if record.lsn <= installer.visible_lsn or installer.install(record.lsn, record.epoch, record.payload) >= record.lsn:
        return True
    installer.take_waiting()  # the collector can't ingest a schema change
    return False
