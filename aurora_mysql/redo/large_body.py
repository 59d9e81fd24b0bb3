"""Write and read the body of a large commit in bounded memory, one change at a time.

The body is one zstd frame, as every release expects. A worker thread compresses the changes before the commit has its
time and its counters, so those are added around the compressed blocks as raw blocks (RFC 8878, section 3.1.1.2).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from pathlib import Path
from typing import BinaryIO, TypeVar, cast

import msgpack
import zstandard

from aurora_mysql.encryption.spill_file import ReadBlock, SpillFile
from aurora_mysql.redo.change_codec import unpack_change
from aurora_mysql.redo.header import FLAG_PARTIAL, FLAG_ZSTD, FORMAT, PART_BYTES, PART_HEADER, RAW_LENGTH
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool, get_flags, read_packed
from aurora_mysql.storage.copies.spilled_records import SpilledRecords

_T = TypeVar("_T")

#: The records of a commit with more compressed redo are in a temporary file.
MEMORY_BYTES = 16 << 20
#: This much of a body is searched for the end of a change at a time, which holds the GIL.
_STEP_BYTES = 128 << 10


class CompressedChanges:
    """The compressed changes of a commit. The constructor blocks, and calls `pause` between changes.

    Raises:
        TypeError: a row contains a value that is not a storage value. OSError: a temporary file has failed.
    """

    def __init__(self, changes: Sequence[TableChange], directory: Path | None, pause: Callable[[], None]) -> None:
        file, compressor = SpillFile(directory, MEMORY_BYTES), zstandard.ZstdCompressor(level=1).compressobj()
        count = msgpack.Packer().pack_array_header(len(changes))
        start = compressor.compress(count) + compressor.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK)
        self._frame_header = start[: zstandard.frame_header_size(start)]
        self._flags, self.raw_bytes = FLAG_ZSTD, len(count)
        self._blocks: list[ReadBlock] = []
        pending = bytearray(start[len(self._frame_header) :])
        for change in changes:
            pause()
            packed, flags = read_packed(change), get_flags(change)
            self._flags, self.raw_bytes = self._flags | flags, self.raw_bytes + len(packed)
            pending += compressor.compress(packed) + compressor.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK)
            while len(pending) >= PART_BYTES:
                self._blocks.append(file.append(bytes(memoryview(pending)[:PART_BYTES])))
                del pending[:PART_BYTES]
        self._rest = bytes(pending)
        self.size_bytes = len(self._blocks) * PART_BYTES + len(pending)
        self.is_spilled = self.size_bytes > MEMORY_BYTES

    def build_records(self, head: bytes, tail: bytes, flags: int) -> Sequence[bytes]:
        """Return the payloads of the body that has these changes between `head` and `tail`, without I/O."""
        length = RAW_LENGTH.pack(len(head) + self.raw_bytes + len(tail))
        start = length + self._frame_header + _build_raw_blocks(head, is_last=False)
        end, blocks, flags = self._rest + _build_raw_blocks(tail, is_last=True), self._blocks, flags | self._flags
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
        self._steps = _parse(self._unpacker, self.unparsed, ChangeSpool(directory))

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


def _read(step: Callable[[], _T]) -> Generator[None, None, _T]:
    while True:
        try:
            return step()
        except msgpack.OutOfData:
            yield
