"""A random-access file that is encrypted page by page (docs/internals/formats.md, "Encrypted files").

A 64-byte header holds the salt of the file's data key. Each page is stored at a fixed offset as nonce, ciphertext and
tag. Every write uses a new nonce: 8 random bytes drawn for each open file, and a counter. The page number is
authenticated, so pages can't be swapped. The last page may be short; unwritten pages are holes and read as zeros.

Torn pages are acceptable for DuckDB, which checksums every block and writes only unreferenced ones: a page torn by a
crash is never read, or the file is discarded.
"""

from __future__ import annotations

import os
import secrets
import struct
import threading
from pathlib import Path
from zlib import crc32

from cryptography.exceptions import InvalidTag

from aurora_mysql.encryption.root_key import NONCE_BYTES, SALT_BYTES, TAG_BYTES, RootKey
from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.util.sparse_files import punch_hole

FORMAT_VERSION = 1
HEAD_BYTES = 64
EXTRA_BYTES = NONCE_BYTES + TAG_BYTES
PURPOSE = "file"

_HEAD = struct.Struct("<4sHHII16sI")
_MAGIC = b"ASF1"
_PREFIX_BYTES = 8
_COUNTER = struct.Struct(">I")
_PAGE = struct.Struct(">Q")


class PageLayout:
    """The page layout: `small_pages` of 4 KiB, then pages of `page_bytes`.

    Each DuckDB header and block is then exactly one page, so no write needs to read first.
    """

    SMALL_BYTES = 4096

    def __init__(self, small_pages: int, page_bytes: int) -> None:
        self.small_pages, self.page_bytes = small_pages, page_bytes
        self._small_end = small_pages * self.SMALL_BYTES

    def page_of(self, at: int) -> tuple[int, int, int]:
        """Return the number, plaintext offset and plaintext size of the page that contains `at`."""
        if at < self._small_end:
            number = at // self.SMALL_BYTES
            return number, number * self.SMALL_BYTES, self.SMALL_BYTES
        number = (at - self._small_end) // self.page_bytes
        return self.small_pages + number, self._small_end + number * self.page_bytes, self.page_bytes

    def stored_offset(self, number: int, begin: int) -> int:
        """Return the file offset of page `number`, whose plaintext offset is `begin`."""
        return HEAD_BYTES + begin + number * EXTRA_BYTES

    def plain_size(self, stored_bytes: int) -> int:
        """Return the plaintext size of a file of `stored_bytes`."""
        rest = stored_bytes - HEAD_BYTES
        small = min(max(0, rest) // (self.SMALL_BYTES + EXTRA_BYTES), self.small_pages)
        begin, rest = small * self.SMALL_BYTES, rest - small * (self.SMALL_BYTES + EXTRA_BYTES)
        if small == self.small_pages:
            full_pages, rest = divmod(max(0, rest), self.page_bytes + EXTRA_BYTES)
            begin += full_pages * self.page_bytes
        return begin + max(0, rest - EXTRA_BYTES)


#: A DuckDB file: three headers, then blocks of 256 KiB.
DATABASE = PageLayout(3, 256 << 10)
#: DuckDB's spill files, with slots of 32 KiB to 256 KiB.
SPILL = PageLayout(0, 32 << 10)


class EncryptedFile:
    """An open encrypted file, usable by several threads. Each writes one page at a time.

    Raises:
        OSError: it can't be opened. CorruptRecordError: it is not encrypted. VolumeFormatError: its format is newer.
    """

    def __init__(
        self,
        path: Path,
        root: RootKey,
        geometry: PageLayout,
        *,
        writable: bool = False,
        create: bool = False,
        truncate: bool = False,
    ) -> None:
        flags = (os.O_RDWR if writable else os.O_RDONLY) | os.O_CLOEXEC
        flags |= (os.O_CREAT if create else 0) | (os.O_TRUNC if truncate else 0)
        self.path = path
        self._fd = os.open(path, flags, 0o600)
        self._lock = threading.Lock()
        self._prefix, self._count = b"", 0
        try:
            head = os.pread(self._fd, HEAD_BYTES, 0)
            if not head and writable:
                head = _encode_head(secrets.token_bytes(SALT_BYTES), geometry)
                os.pwrite(self._fd, head, 0)
            salt, self.geometry = _decode_head(head, path)
        except BaseException:
            os.close(self._fd)
            raise
        self._cipher = root.cipher(PURPOSE, salt)
        # Track the end in memory: during a concurrent write, the file size makes a page look short.
        self._end = self.size()

    @property
    def fd(self) -> int:
        return self._fd

    def size(self) -> int:
        return self.geometry.plain_size(os.fstat(self._fd).st_size)

    def read(self, size: int, offset: int) -> bytes:
        """Read up to `size` bytes at offset `offset`; fewer at the end of the file.

        Raises:
            CorruptRecordError: a page fails authentication.
        """
        end = min(offset + size, self.size())
        if offset >= end:
            return b""
        parts: list[bytes | memoryview] = []
        while offset < end:
            number, begin, length = self.geometry.page_of(offset)
            page = self._read_page(number, begin, length)
            page = page.ljust(min(length, end - begin), b"\0")
            last = min(length, end - begin)
            parts.append(page if offset == begin and last == len(page) else memoryview(page)[offset - begin : last])
            offset = begin + last
        return bytes(parts[0]) if len(parts) == 1 else b"".join(parts)

    def write(self, data: bytes | memoryview, at: int) -> int:
        """Write all of `data` at `at`."""
        view = memoryview(data)
        written = len(view)
        with self._lock:
            old_end, self._end = self._end, max(self._end, at + written)
        self._fill_last_page(old_end, at)
        while view:
            number, begin, length = self.geometry.page_of(at)
            offset = at - begin
            part, view = view[: length - offset], view[length - offset :]
            if offset == 0 and len(part) == length:
                self._write_page(number, begin, part)
            else:
                with self._lock:
                    page = self._read_page(number, begin, length)
                    # A hole in the middle of the file becomes a full page.
                    merged = bytearray(page.ljust(max(offset, min(length, self._end - begin)), b"\0"))
                    merged[offset : offset + len(part)] = part
                    self._write_page(number, begin, merged)
            at = begin + length
        return written

    def reserve(self, size_bytes: int) -> None:
        """Extend the file with holes to at least `size_bytes`."""
        with self._lock:
            if size_bytes <= self._end:
                return
            number, begin, _ = self.geometry.page_of(size_bytes - 1)
            os.ftruncate(self._fd, self.geometry.stored_offset(number, begin) + EXTRA_BYTES + size_bytes - begin)
            self._end = size_bytes

    def truncate(self, size_bytes: int) -> None:
        """Shorten the file to `size_bytes`, which is the end of a page."""
        with self._lock:
            os.ftruncate(self._fd, self._locate(size_bytes))
            self._end = size_bytes

    def discard(self, begin: int, end: int) -> None:
        """Turn the whole pages between the offsets into holes."""
        punch_hole(self._fd, self._locate(begin), self._locate(end))

    def _locate(self, page_offset: int) -> int:
        return self.geometry.stored_offset(self.geometry.page_of(page_offset)[0], page_offset)

    def sync(self) -> None:
        os.fdatasync(self._fd)

    def close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def __enter__(self) -> EncryptedFile:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # -- pages --------------------------------------------------------------------------------------------------------

    def _fill_last_page(self, end: int, at: int) -> None:
        """Pad the short page that ends at `end` before writing to a later page. Only the last may be short."""
        if at <= end or end == 0:
            return
        number, begin, length = self.geometry.page_of(end - 1)
        if end - begin < length and at >= begin + length:
            with self._lock:
                page = self._read_page(number, begin, length)
                self._write_page(number, begin, page.ljust(length, b"\0"))

    def _read_page(self, number: int, begin: int, length: int) -> bytes:
        stored = os.pread(self._fd, length + EXTRA_BYTES, self.geometry.stored_offset(number, begin))
        try:
            return self._cipher.decrypt(stored[:NONCE_BYTES], stored[NONCE_BYTES:], _PAGE.pack(number))
        except (InvalidTag, ValueError):
            if not stored.strip(b"\0"):
                return b""  # a hole
            raise CorruptRecordError(f"page {number} of {self.path} is not what was written there") from None

    def _write_page(self, number: int, begin: int, plain: bytes | bytearray | memoryview) -> None:
        nonce = self._nonce()
        stored = nonce + self._cipher.encrypt(nonce, plain, _PAGE.pack(number))
        at = self.geometry.stored_offset(number, begin)
        view = memoryview(stored)
        while view:
            done = os.pwrite(self._fd, view, at)
            view, at = view[done:], at + done

    def _nonce(self) -> bytes:
        with _nonce_lock:
            if not self._prefix or self._count >= 1 << 32:
                self._prefix, self._count = secrets.token_bytes(_PREFIX_BYTES), 0
            nonce = self._prefix + _COUNTER.pack(self._count)
            self._count += 1
            return nonce


_nonce_lock = threading.Lock()


def _encode_head(salt: bytes, geometry: PageLayout) -> bytes:
    head = _HEAD.pack(_MAGIC, FORMAT_VERSION, 0, geometry.small_pages, geometry.page_bytes, salt, 0)[:-4]
    return (head + struct.pack("<I", crc32(head))).ljust(HEAD_BYTES, b"\0")


def _decode_head(head: bytes, path: Path) -> tuple[bytes, PageLayout]:
    if len(head) < HEAD_BYTES:
        raise CorruptRecordError(f"{path} is not an encrypted file")
    magic, version, _, small_pages, page_bytes, salt, crc = _HEAD.unpack_from(head)
    if magic != _MAGIC or crc != crc32(head[: _HEAD.size - 4]):
        raise CorruptRecordError(f"{path} is not an encrypted file")
    if version > FORMAT_VERSION:
        raise VolumeFormatError(f"{path} has format {version}, this release reads up to {FORMAT_VERSION}")
    if not page_bytes or page_bytes > 16 << 20 or small_pages > 1024:
        raise CorruptRecordError(f"{path} has an invalid page size")
    return salt, PageLayout(small_pages, page_bytes)
