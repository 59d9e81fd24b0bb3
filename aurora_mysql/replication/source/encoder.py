"""Write the redo of a batch to the binary log, rotate its files, and pass on its chunks."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import zstandard

from aurora_mysql.binlog import encoder as bodies
from aurora_mysql.binlog.events import FILE_MAGIC, IGNORABLE, EventType
from aurora_mysql.binlog.gtid import pack_uuid
from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.core._native import EventWriter
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.replication.source.layout import Chunk, LogFile, Progress, build_gtids
from aurora_mysql.replication.source.messages import Batch, Output
from aurora_mysql.replication.source.transactions import BEGIN, COMMIT, TransactionWriter

#: Chunks are passed on as soon as they cover this much of the log, which bounds the size of their commit.
_OUTPUT_BYTES = 2 << 20


class LogEncoder:
    """Continues the log from `progress`, in `file`. Without a file, the first batch must only ask for a rotation."""

    def __init__(
        self,
        catalog: Catalog,
        progress: Progress,
        file: LogFile | None,
        send: Callable[[Output], None],
        directory: Path | None = None,
    ) -> None:
        self._assembler, self._send = CommitAssembler(directory), send
        self._uuid, self._lsn, next_gtid, file_number, offset, tags = progress
        file = self._file = file or LogFile(file_number, 0, next_gtid, 0, tags, catalog.major_version)
        file_start = file.start_offset, progress.transactions - file.earlier_transactions
        self._version = catalog.engine_version
        self._log = EventWriter(
            pack_uuid(self._uuid), self._version.number, (offset, next_gtid), file_start, BEGIN, COMMIT
        )
        self._transactions = TransactionWriter(
            catalog, self._log, directory, partial(self._compress_chunks, takes_last=False), tags
        )
        self._new_files: list[LogFile] = []
        self._chunks: list[Chunk] = []
        self._compressor = zstandard.ZstdCompressor(level=1)

    def encode(self, batch: Batch) -> None:
        """Encode a batch, and send its outputs. As in MySQL, a file ends only between two groups of commits."""
        (server_id, full_metadata, max_file_bytes), log = batch.options, self._log
        if self._file.major_version != self._version.major:  # it changed while no encoder ran
            self._rotate(server_id)
        for record in batch.records:
            if (commit := self._assembler.feed(record)) is None:
                continue
            self._transactions.add(commit, server_id, full_metadata=full_metadata)
            if commit.schema is not None and commit.schema.delta.major_version:
                self._version = ENGINE_VERSIONS[commit.schema.delta.major_version]
            is_full = log.offset - self._file.start_offset >= max_file_bytes
            # A file's format description names its server version and its types of events.
            if is_full or self._file.major_version != self._version.major:
                self._rotate(server_id)
            self._lsn = commit.lsn
            self._compress_chunks(takes_last=False)
        if batch.rotates:
            self._rotate(server_id)
        self._compress_chunks(takes_last=True)
        progress = Progress(
            self._uuid, self._lsn, log.next_gtid, self._file.number, log.offset, self._transactions.tags
        )
        self._send(Output(self._chunks, progress, tuple(self._new_files)))
        self._chunks, self._new_files = [], []

    def _rotate(self, server_id: int) -> None:
        now_us, log = time.time_ns() // 1000, self._log
        file = LogFile(self._file.number + 1, 0, log.next_gtid, now_us, self._transactions.tags, self._version.major)
        if log.offset:
            log.add_event((EventType.ROTATE, bodies.encode_rotate(file.name), 0), now_us, server_id)
        self._file = file._replace(start_offset=log.offset)
        self._new_files.append(self._file)
        log.start_file(FILE_MAGIC, self._version.number)
        description = bodies.encode_format_description(self._version.server_version)
        previous = bodies.encode_previous_gtids(build_gtids(self._uuid, file.first_gtid, file.tags))
        log.add_event((EventType.FORMAT_DESCRIPTION, description, 0), now_us, server_id)
        log.add_event((EventType.PREVIOUS_GTIDS, previous, IGNORABLE), now_us, server_id)

    def _compress_chunks(self, *, takes_last: bool) -> None:
        for offset, first_gtid, data in self._log.take_chunks(takes_last):
            self._chunks.append(Chunk(offset, offset + len(data), first_gtid, self._compressor.compress(data)))
            if offset + len(data) - self._chunks[0].start_offset >= _OUTPUT_BYTES:
                self._send(Output(self._chunks))
                self._chunks = []
