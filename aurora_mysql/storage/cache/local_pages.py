"""The pages of an instance's DuckDB file that are on its disk. Each is at its own offset in a sparse file."""

from __future__ import annotations

import fcntl
import itertools
import os
from collections.abc import Callable
from pathlib import Path

from cryptography.hazmat.primitives.poly1305 import Poly1305

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import CorruptRecordError, DamagedFileError, StorageError
from aurora_mysql.storage.cache.eviction import SegmentedLru
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, list_pages, locate_page
from aurora_mysql.storage.chunks.database_file import open_database


class LocalPages:
    """An open file with at most about `max_pages` pages (0: no limit).

    The caller serializes everything except reads of `file`.

    Attributes:
        present: 1 for each page that is on the disk, and 0 for one that is only in the chunk store.

    Raises:
        OSError, StorageError: the file can't be opened, or another process uses it.
    """

    def __init__(self, path: Path, root: RootKey | None, max_pages: int) -> None:
        self.file = open_database(path, root, writable=True, create=True)
        try:
            fcntl.flock(self.file.fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            self.file.close()
            raise StorageError(f"{path} is in use by another process") from None
        self.present, self.count = bytearray(), 0
        self._order = SegmentedLru(max_pages) if max_pages else None
        #: A checksum of each block that this process has written since it was last stored. Poly1305 is several times
        #: as fast as a CRC, and keeps the GIL, for which DuckDB's threads would have to wait again.
        self._tags: dict[int, bytes] = {}
        self._tag_key = os.urandom(32)
        self.resize(self.file.size())

    def resize(self, size_bytes: int, *, is_present: bool = True) -> None:
        """Follow a change of the file's size."""
        count = len(list_pages(0, size_bytes))
        for page in range(count, len(self.present)):
            self._mark_absent(page)
        del self.present[count:]
        added = range(len(self.present), count)
        self.present += bytes([is_present]) * len(added)
        self.count += is_present * len(added)
        if is_present and self._order is not None:
            for page in added:
                self._order.add(page)

    def set_capacity(self, max_pages: int) -> None:
        if self._order is not None:
            self._order.capacity = max_pages

    def mark_present(self, page: int) -> None:
        self.count += not self.present[page]
        self.present[page] = 1
        if self._order is not None:
            self._order.add(page)

    def record_hit(self, page: int) -> None:
        if self._order is not None:
            self._order.record_hit(page)

    def write(self, data: bytes | memoryview, at: int) -> None:
        """Write new content, and remember the checksums of its whole blocks. Raises OSError."""
        pages = list_pages(at, at + len(data))
        for page in pages:
            self._tags.pop(page, None)
        self.file.write(data, at)
        for page in pages:
            begin = locate_page(page) - at
            if page and 0 <= begin <= len(data) - BLOCK_BYTES:
                self._tags[page] = Poly1305.generate_tag(self._tag_key, memoryview(data)[begin : begin + BLOCK_BYTES])

    def read_checked(self, page: int, size_bytes: int) -> bytes:
        """Return a page of a file of `size_bytes` for the chunk store.

        Raises:
            DamagedFileError: the page is not what this process has written. OSError: it can't be read.
        """
        length = min(locate_page(page + 1), size_bytes) - locate_page(page)
        try:
            data = self.file.read(length, locate_page(page))
        except CorruptRecordError:
            data = bytes(length)  # a crash has torn a free page; the proof fails if DuckDB needs it after all
        tag = self._tags.get(page)
        if len(data) != length or (tag is not None and tag != Poly1305.generate_tag(self._tag_key, data)):
            raise DamagedFileError(f"block {page - 1} of the instance's file is not what was written there")
        return data

    def forget_checksums(self, is_stored: Callable[[int], bool]) -> None:
        self._tags = {page: tag for page, tag in self._tags.items() if not is_stored(page)}

    def evict(self, count: int, is_evictable: Callable[[int], bool]) -> None:
        """Free up to `count` pages, the least valuable first. Raises OSError."""
        for page in list(itertools.islice(filter(is_evictable, self._order or ()), count)):
            self._mark_absent(page)
            # Encrypted pages share disk blocks with their neighbours.
            first = page - 1 if not self.present[page - 1] else page
            last = page + 1 if page + 2 < len(self.present) and not self.present[page + 1] else page
            self.file.discard(locate_page(first), locate_page(last + 1))

    def _mark_absent(self, page: int) -> None:
        self.count -= self.present[page]
        self.present[page] = 0
        self._tags.pop(page, None)
        if self._order is not None:
            self._order.remove(page)
