"""Read the events of one file of the stored log."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator

import zstandard

from aurora_mysql.binlog.events import FIRST_POSITION, HEADER
from aurora_mysql.errors import StalePlanError
from aurora_mysql.replication.source.layout import Chunk, LogFile
from aurora_mysql.replication.source.store import LogStore

#: A larger chunk, which has a large row, is decompressed in a thread.
_MAX_INLINE_BYTES = 1 << 20
_DISCARDED = "The binary log was discarded by a backtrack, or turned off. Load the replica again from a dump"


class UnreadableError(Exception):
    """The log doesn't have the requested events."""


class FileReader:
    """A cursor in a file. `position` is the end of the last event that was returned."""

    def __init__(self, store: LogStore, file: LogFile, position: int = FIRST_POSITION) -> None:
        self._store, self.file, self.position = store, file, position
        if not FIRST_POSITION <= position <= self._get_size():
            raise UnreadableError(f"The position {position} is outside the file {file.name}")

    @property
    def is_at_end(self) -> bool:
        return self.position >= self._get_size()

    def _get_size(self) -> int:
        state = self._store.state
        if not self._store.is_current:
            raise UnreadableError(_DISCARDED)
        if self.file.number + 1 < state.files[0].number:
            raise self._describe_purge()
        return state.get_size(self.file)

    def _describe_purge(self) -> UnreadableError:
        return UnreadableError(f"The file {self.file.name} was purged while it was being read")

    async def read(self) -> AsyncGenerator[list[bytes]]:
        """Yield the events up to the current end of the file, one chunk at a time."""
        base = self.file.start_offset
        end_offset = base + self._get_size()
        while base + self.position < end_offset:
            try:
                chunks = await self._store.read(base + self.position, end_offset)
            except StalePlanError:
                raise UnreadableError(_DISCARDED) from None
            if not chunks:
                raise self._describe_purge()
            for chunk in chunks:
                is_large = chunk.end_offset - chunk.start_offset > _MAX_INLINE_BYTES
                events = await asyncio.to_thread(self._split, chunk) if is_large else self._split(chunk)
                self.position = chunk.end_offset - base
                yield events
                await asyncio.sleep(0)

    def _split(self, chunk: Chunk) -> list[bytes]:
        """Return the chunk's events from `position` on."""
        wanted = self.file.start_offset + self.position - chunk.start_offset
        if wanted < 0:
            raise self._describe_purge()
        data, events = zstandard.decompress(chunk.data), []
        start = FIRST_POSITION if chunk.start_offset == self.file.start_offset else 0
        while start < len(data):
            end = start + HEADER.unpack_from(data, start)[3]
            if start >= wanted:
                events.append(data[start:end])
            elif end > wanted:
                raise UnreadableError(f"No event starts at position {self.position} of {self.file.name}")
            start = end
        return events
