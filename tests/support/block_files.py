"""Instances' files with random blocks, and a model of their content."""

from __future__ import annotations

import random
import time
from contextlib import ExitStack
from pathlib import Path

from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.geometry import locate_page
from aurora_mysql.storage.cache.upload import upload_checkpoint
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore


class ModelFile:
    """Writes whole pages, as DuckDB does, to a file and to a copy in memory."""

    def __init__(self, file: BlockFile, seed: int, content: bytes = b"") -> None:
        self.file, self._chance, self._content = file, random.Random(seed), bytearray(content)

    @property
    def content(self) -> bytes:
        return bytes(self._content)

    def write_page(self, page: int) -> None:
        begin, end = locate_page(page), locate_page(page + 1)
        data = self._chance.randbytes(16) * ((end - begin) // 16)
        self._content += bytes(max(end - len(self._content), 0))
        self._content[begin:end] = data
        self.file.write(data, begin)

    def check_page(self, page: int) -> None:
        begin, end = locate_page(page), locate_page(page + 1)
        assert self.file.read(end - begin, begin) == self._content[begin:end]

    def truncate(self, blocks: int) -> None:
        del self._content[locate_page(blocks + 1) :]
        self.file.truncate(locate_page(blocks + 1))


def publish(file: BlockFile, store: CheckpointStore, lsn: int, frozen=None) -> Checkpoint:
    """Publish the file without verifying it."""
    frozen = frozen or file.freeze()
    with ExitStack() as pins:
        names, root_id = upload_checkpoint(file, frozen, store, pins), store.chunks.codec.root_id
        now_us = time.time_ns() // 1000
        checkpoint = Checkpoint(lsn, frozen.size_bytes, now_us, store.cluster_id, names, root=root_id, proved=True)
        store.publish(checkpoint)
    file.record_checkpoint(lsn)
    return checkpoint


def open_checkpoint(store: CheckpointStore, path: Path, checkpoint: Checkpoint, limit_bytes: int = 0) -> BlockFile:
    file, pin = BlockFile(path, store.root, ChunkFetcher(store), limit_bytes), ExitStack()
    with store.lock("beside_others"):
        pin.enter_context(store.pin_chunks(checkpoint.chunks))
    file.start_from(checkpoint, pin)
    return file


def read_checkpoint(store: CheckpointStore, checkpoint: Checkpoint) -> bytes:
    return b"".join(store.chunks.get_all(checkpoint.chunks))
