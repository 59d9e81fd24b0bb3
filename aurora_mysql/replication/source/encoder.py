"""Give transactions their GTIDs and positions, and divide the events into files and chunks."""

from __future__ import annotations

import time
from collections.abc import Callable

import zstandard

from aurora_mysql import MYSQL_VERSION
from aurora_mysql.binlog import encoder as bodies
from aurora_mysql.binlog.events import CHECKSUM_BYTES, FILE_MAGIC, HEADER_BYTES, IGNORABLE, EventType
from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.replication.source.layout import Chunk, LogFile, Progress, format_gtids
from aurora_mysql.replication.source.messages import Batch, Output
from aurora_mysql.replication.source.transactions import EventBody, Transaction, TransactionBuilder

#: A chunk ends with the first event beyond this size. A dump handles one chunk per event loop iteration.
_CHUNK_BYTES = 64 << 10
#: Chunks are passed on as soon as they cover this much of the log, which bounds the size of their commit.
_OUTPUT_BYTES = 2 << 20
_FRAME_BYTES = HEADER_BYTES + CHECKSUM_BYTES
_VERSION_NUMBER = int("{}{:0>2}{:0>2}".format(*MYSQL_VERSION.split(".")))


class LogEncoder:
    """Continues the log from `progress`, in `file`. Without a file, the first batch must only ask for a rotation."""

    def __init__(
        self, catalog: Catalog, progress: Progress, file: LogFile | None, send: Callable[[Output], None]
    ) -> None:
        self._builder, self._assembler, self._send = TransactionBuilder(catalog), CommitAssembler(), send
        self._uuid, self._lsn, self._next_gtid, file_number, self._offset = progress
        self._file = file or LogFile(file_number, 0, 0, 0)
        self._new_files: list[LogFile] = []
        self._chunks: list[Chunk] = []
        self._chunk, self._chunk_gtid = bytearray(), self._next_gtid
        self._compressor = zstandard.ZstdCompressor(level=1)

    def encode(self, batch: Batch) -> None:
        """Encode a batch, and send its outputs."""
        server_id, full_metadata, max_file_bytes = batch.options
        for record in batch.records:
            if (commit := self._assembler.feed(record)) is None:
                continue
            for transaction in self._builder.build(commit, self._next_gtid, full_metadata=full_metadata):
                self._add_transaction(transaction, commit.commit_time_us, transaction.server_id or server_id)
                if self._offset - self._file.start_offset >= max_file_bytes:
                    self._rotate(server_id)
            self._lsn = commit.lsn
        if batch.rotates:
            self._rotate(server_id)
        self._end_chunk()
        progress = Progress(self._uuid, self._lsn, self._next_gtid, self._file.number, self._offset)
        self._send(Output(self._chunks, progress, tuple(self._new_files)))
        self._chunks, self._new_files = [], []

    def _add_transaction(self, transaction: Transaction, commit_time_us: int, server_id: int) -> None:
        earlier_in_file = self._next_gtid - self._file.first_gtid
        gtid = bodies.encode_gtid(
            self._uuid,
            self._next_gtid,
            last_committed=earlier_in_file,
            sequence_number=earlier_in_file + 1,
            commit_time_us=commit_time_us,
            following_bytes=sum([len(body.data) + _FRAME_BYTES for body in transaction.events]),
            server_version=_VERSION_NUMBER,
            is_ddl=transaction.is_ddl,
        )
        self._next_gtid += 1
        for body in (EventBody(EventType.GTID, gtid), *transaction.events):
            self._add_event(body, transaction.began_us, server_id)

    def _rotate(self, server_id: int) -> None:
        now_us = time.time_ns() // 1000
        file = LogFile(self._file.number + 1, 0, self._next_gtid, now_us)
        if self._offset:
            self._add_event(EventBody(EventType.ROTATE, bodies.encode_rotate(file.name)), now_us, server_id)
            self._end_chunk()
        self._file = file._replace(start_offset=self._offset)
        self._new_files.append(self._file)
        self._chunk += FILE_MAGIC
        self._offset += len(FILE_MAGIC)
        description = bodies.encode_format_description(MYSQL_VERSION)
        previous = bodies.encode_previous_gtids(GtidSet.parse(format_gtids(self._uuid, self._next_gtid)))
        self._add_event(EventBody(EventType.FORMAT_DESCRIPTION, description), now_us, server_id)
        self._add_event(EventBody(EventType.PREVIOUS_GTIDS, previous, IGNORABLE), now_us, server_id)

    def _add_event(self, body: EventBody, time_us: int, server_id: int) -> None:
        self._offset += len(body.data) + _FRAME_BYTES
        end_position, time_s = self._offset - self._file.start_offset, time_us // 1_000_000 % 2**32
        self._chunk += bodies.frame_event(body.type, body.data, time_s, server_id, end_position, body.flags)
        if len(self._chunk) >= _CHUNK_BYTES:
            self._end_chunk()

    def _end_chunk(self) -> None:
        if not self._chunk:
            return
        data = self._compressor.compress(self._chunk)
        self._chunks.append(Chunk(self._offset - len(self._chunk), self._offset, self._chunk_gtid, data))
        self._chunk, self._chunk_gtid = bytearray(), self._next_gtid
        if self._offset - self._chunks[0].start_offset >= _OUTPUT_BYTES:
            self._send(Output(self._chunks))
            self._chunks = []
