"""Write and read the body of a large commit in bounded memory, one change at a time.

The body is one zstd frame, as every release expects. A worker thread compresses the changes before the commit has its
time, its counters and its number of changes, so those are added around the compressed blocks as raw
blocks (RFC 8878, section 3.1.1.2).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from pathlib import Path
from typing import BinaryIO, cast

import msgpack
import zstandard

from aurora_mysql.encryption.spill_file import ReadBlock, SpillFile
from aurora_mysql.redo.change_codec import unpack_change
from aurora_mysql.redo.header import FLAG_PARTIAL, FLAG_ZSTD, FORMAT, PART_BYTES, PART_HEADER, RAW_LENGTH
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool, get_flags, read_packed
from aurora_mysql.storage.copies.spilled_records import SpilledRecords
from aurora_mysql.util.gil import yield_gil

#: The records of a commit with more compressed redo are in a temporary file.
MEMORY_BYTES = 16 << 20
#: This much of a body is searched for the end of a change at a time, which holds the GIL.
_STEP_BYTES = 128 << 10


class CompressedChanges:
    """The compressed `changes` of a commit. One worker thread at a time adds them.

    Adding raises TypeError if a row has a value that is not a storage value, and OSError if a temporary file fails.
    """

    def __init__(self, directory: Path | None) -> None:
        self._file = SpillFile(directory, MEMORY_BYTES)
        self._compressor = zstandard.ZstdCompressor(level=1).compressobj()
        self._frame_header = b""
        self._blocks: list[ReadBlock] = []
        self._rest = bytearray()
        self._flags = FLAG_ZSTD
        self._packed_bytes = 0
        self.changes: list[TableChange] = []
        #: The flags that each change had when it was added. A commit may drop its before-images later.
        self._change_flags: list[int] = []

    @property
    def raw_bytes(self) -> int:
        return len(self._pack_count()) + self._packed_bytes

    @property
    def size_bytes(self) -> int:
        return len(self._blocks) * PART_BYTES + len(self._rest)

    @property
    def is_spilled(self) -> bool:
        return self.size_bytes > MEMORY_BYTES

    def add(self, change: TableChange, packed: bytes) -> None:
        """Append a change, whose encoding is `packed`."""
        rest = self._rest
        rest += self._compressor.compress(packed)
        rest += self._compressor.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK)
        if not self.changes:
            self._frame_header = bytes(rest[: zstandard.frame_header_size(rest)])
            del rest[: len(self._frame_header)]
        while len(rest) >= PART_BYTES:
            self._blocks.append(self._file.append(bytes(memoryview(rest)[:PART_BYTES])))
            del rest[:PART_BYTES]
        self.changes.append(change)
        self._change_flags.append(get_flags(change))
        self._flags |= self._change_flags[-1]
        self._packed_bytes += len(packed)

    def is_start_of(self, changes: Sequence[TableChange]) -> bool:
        """Return True if `changes` begin with those that were added, as they were then."""
        return len(changes) >= len(self.changes) and all(
            change is added and get_flags(change) == flags
            for change, added, flags in zip(changes, self.changes, self._change_flags, strict=False)
        )

    def complete(self, changes: Sequence[TableChange]) -> None:
        """Add the remaining ones of `changes`, for which :meth:`is_start_of` must be true."""
        for change in changes[len(self.changes) :]:
            yield_gil()
            self.add(change, read_packed(change))

    def _pack_count(self) -> bytes:
        count: bytes = msgpack.Packer().pack_array_header(len(self.changes))
        return count

    def build_records(self, head: bytes, tail: bytes, flags: int) -> Sequence[bytes]:
        """Return the payloads of the body that has these changes between `head` and `tail`, without I/O."""
        assert self.changes, "the first change brings the frame's header"
        length = RAW_LENGTH.pack(len(head) + self.raw_bytes + len(tail))
        start = length + self._frame_header + _build_raw_blocks(head + self._pack_count(), is_last=False)
        end, blocks, flags = (
            bytes(self._rest) + _build_raw_blocks(tail, is_last=True),
            self._blocks,
            flags | self._flags,
        )
        last_blocks = [end[offset : offset + PART_BYTES] for offset in range(0, len(end), PART_BYTES)]
        sizes = [PART_BYTES] * len(blocks) + list(map(len, last_blocks))
        if len(sizes) == 1:
            return [bytes((FORMAT, flags)) + start + end]
        headers = [bytes((FORMAT, flags | FLAG_PARTIAL)) + PART_HEADER.pack(i, len(sizes)) for i in range(len(sizes))]
        headers[0] += start

        def read(number: int) -> bytes:
            return headers[number] + (blocks[number]() if number < len(blocks) else last_blocks[number - len(blocks)])

        records = SpilledRecords([len(header) + size for header, size in zip(headers, sizes, strict=True)], read)
        return records if self.is_spilled else list(records)


def _build_raw_blocks(data: bytes, *, is_last: bool) -> bytes:
    blocks = bytearray()
    for start in range(0, len(data), zstandard.BLOCKSIZE_MAX):
        block = data[start : start + zstandard.BLOCKSIZE_MAX]
        ends_frame = is_last and start + len(block) == len(data)
        blocks += (len(block) << 3 | ends_frame).to_bytes(3, "little") + block
    return bytes(blocks)


class BodyReader:
    """Decodes a body from its consecutive pieces. Methods raise OSError for a failed disk, and otherwise for damage."""

    def __init__(self, flags: int, directory: Path | None) -> None:
        self._parser = _BodyParser(directory)
        self._length = b""
        self._decompressor = None
        if flags & FLAG_ZSTD:
            sink = cast(BinaryIO, self._parser)
            self._decompressor = zstandard.ZstdDecompressor().stream_writer(sink, write_size=_STEP_BYTES)

    def feed(self, piece: memoryview) -> None:
        if self._decompressor is None:
            for start in range(0, len(piece), _STEP_BYTES):
                self._parser.write(piece[start : start + _STEP_BYTES])
        else:
            missing = RAW_LENGTH.size - len(self._length)
            self._length += piece[:missing]
            self._decompressor.write(piece[missing:])

    def finish(self) -> tuple[int, list[TableChange], bytes, int]:
        """Return the commit time, the changes, the other two elements as an array, and the body's length."""
        parser = self._parser
        if self._decompressor is not None and RAW_LENGTH.unpack(self._length) != (parser.size_bytes,):
            raise ValueError("a compressed record has another length than it says")
        if parser.result is None:
            raise ValueError("the body ends within its changes")
        return *parser.result, b"\x92" + parser.unparsed, parser.size_bytes


class _BodyParser:
    """Receives the uncompressed body, and passes each complete change to a spool."""

    def __init__(self, directory: Path | None) -> None:
        self.unparsed, self.size_bytes = bytearray(), 0
        self.result: tuple[int, list[TableChange]] | None = None
        self._unpacker = msgpack.Unpacker(max_buffer_size=0)
        self._steps = _parse(self._unpacker, self.unparsed, ChangeSpool(directory, is_logged=True))

    def write(self, data: bytes | memoryview) -> int:
        self.unparsed += data
        self.size_bytes += len(data)
        if self.result is None:
            self._unpacker.feed(data)
            try:
                next(self._steps)
            except StopIteration as end:
                self.result = end.value
        return len(data)


def _parse(
    unpacker: msgpack.Unpacker, unparsed: bytearray, spool: ChangeSpool
) -> Generator[None, None, tuple[int, list[TableChange]]]:
    """Consume a body up to the end of its changes, and yield whenever `unpacker` and `unparsed` need more data."""
    if (yield from _read(unpacker.read_array_header)) != 4:
        raise ValueError("the body has the wrong number of parts")
    if type(time_us := (yield from _read(unpacker.unpack))) is not int:
        raise ValueError("the commit time is not a number")
    count, changes = (yield from _read(unpacker.read_array_header)), []
    del unparsed[: unpacker.tell()]
    for _ in range(count):
        start = unpacker.tell()
        yield from _read(unpacker.skip)
        packed = bytes(memoryview(unparsed)[: unpacker.tell() - start])
        del unparsed[: len(packed)]
        changes.append(spool.add(unpack_change(packed), packed))
    return time_us, changes


def _read[T](step: Callable[[], T]) -> Generator[None, None, T]:
    while True:
        try:
            return step()
        except msgpack.OutOfData:
            yield
