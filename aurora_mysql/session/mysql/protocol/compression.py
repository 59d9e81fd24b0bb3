"""The compressed protocol, without socket I/O.

After the login, the stream of ordinary packets is cut into frames. Each frame has a header of seven bytes: the length
of its body, a sequence number, and the length after decompression, which is 0 if the body is not compressed.
"""

from __future__ import annotations

import zlib
from collections import deque

import zstandard

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql.protocol import constants

#: The level of each algorithm. A client's own choice is ignored, because a high level would stall other sessions.
LEVELS = {"zlib": 1, "zstd": 3}
#: Compressing this much takes a few milliseconds at most.
STEP_BYTES = 128 << 10
_MIN_COMPRESSED_BYTES = 50
_HEADER_BYTES = 7
_zstd_decompressor = zstandard.ZstdDecompressor(max_window_size=constants.MAX_FRAME + 1)


def choose_algorithm(capabilities: int) -> str:
    """Return the algorithm that a client's capability flags ask for, or '' for none."""
    if capabilities & constants.CLIENT_COMPRESS:
        return "zlib"
    return "zstd" if capabilities & constants.CLIENT_ZSTD_COMPRESSION else ""


class CompressedStream:
    """The compression state of one connection. A frame is expanded only when its packets are needed, and a large
    response is compressed in steps, so that neither blocks the event loop."""

    def __init__(self, algorithm: str) -> None:
        self.algorithm = algorithm
        #: Bytes from the client that have not been decompressed yet.
        self.received = bytearray()
        #: Packets to send. Those that begin a response come with the number of its first frame.
        self._outgoing: deque[tuple[int | None, memoryview]] = deque()
        self._response_sequence: int | None = None
        self._sequence = 0
        #: The part of a packet that didn't fit into the last frame.
        self._packet_rest_bytes = 0
        self._unfinished: _Frame | None = None

    def try_read_frame(self) -> bytes | None:
        """Return the contents of the next received frame, or None if it is incomplete.

        Raises:
            MySQLError: 1157 if the frame is damaged or doesn't have the announced length.
        """
        received = self.received
        end = _HEADER_BYTES + int.from_bytes(received[:3], "little")
        if len(received) < end:
            return None
        self._response_sequence = received[3] + 1 & 0xFF
        size, body = int.from_bytes(received[4:_HEADER_BYTES], "little"), bytes(received[_HEADER_BYTES:end])
        del received[:end]
        return self._decompress(body, size) if size else body

    def _decompress(self, body: bytes, size: int) -> bytes:
        try:
            if self.algorithm == "zlib":
                data = zlib.decompressobj().decompress(body, size + 1)
            else:
                data = _zstd_decompressor.stream_reader(body).read(size + 1)
        except (zlib.error, zstandard.ZstdError) as error:
            raise mysql_error(ER.NET_UNCOMPRESS_ERROR) from error
        if len(data) != size:
            raise mysql_error(ER.NET_UNCOMPRESS_ERROR)
        return data

    def enqueue(self, packets: bytes | bytearray) -> None:
        """Queue whole packets, which :meth:`take_output` turns into frames."""
        if packets:
            self._outgoing.append((self._response_sequence, memoryview(packets)))
            self._response_sequence = None

    @property
    def has_output(self) -> bool:
        return bool(self._outgoing) or self._unfinished is not None

    def take_output(self) -> bytes:
        """Compress up to STEP_BYTES. Return a frame, or b'' if that frame needs further calls."""
        if self._unfinished is None:
            sequence, data = self._cut_frame()
            if len(data) < _MIN_COMPRESSED_BYTES:
                return _build_frame(data, sequence, 0)
            self._unfinished = _Frame(self.algorithm, sequence, data)
        frame = self._unfinished.compress_step()
        if frame:
            self._unfinished = None
        return frame

    def take_all_uncompressed(self) -> bytes:
        """Return all queued output at once, for a connection that is about to be closed or transferred."""
        unfinished, self._unfinished = self._unfinished, None
        frames = [] if unfinished is None else [(unfinished.sequence, unfinished.data)]
        while self._outgoing:
            frames.append(self._cut_frame())
        return b"".join(_build_frame(data, sequence, 0) for sequence, data in frames)

    def _cut_frame(self) -> tuple[int, memoryview]:
        """Return the next frame's number and contents. A frame ends with a packet if it can, because Connector/Python
        can't read a packet that spans more than two frames."""
        first_sequence, data = self._outgoing.popleft()
        end = self._packet_rest_bytes or (0 if len(data) > STEP_BYTES else len(data))
        while end < min(STEP_BYTES, len(data)):
            end += 4 + int.from_bytes(data[end : end + 3], "little")
        self._packet_rest_bytes, end = max(0, end - constants.MAX_FRAME), min(end, constants.MAX_FRAME)
        if end < len(data):
            self._outgoing.appendleft((None, data[end:]))
        sequence = self._sequence if first_sequence is None else first_sequence
        self._sequence = sequence + 1 & 0xFF
        return sequence, data[:end]


class _Frame:
    """A frame that is being compressed."""

    def __init__(self, algorithm: str, sequence: int, data: memoryview) -> None:
        self.sequence, self.data = sequence, data
        self._position = 0
        self._parts: list[bytes] = []
        level = LEVELS[algorithm]
        self._compressor = (
            zlib.compressobj(level)
            if algorithm == "zlib"
            else zstandard.ZstdCompressor(level).compressobj(size=len(data))
        )

    def compress_step(self) -> bytes:
        """Compress the next STEP_BYTES. Return the whole frame after the last step, and b'' before."""
        self._parts.append(self._compressor.compress(self.data[self._position : self._position + STEP_BYTES]))
        self._position += STEP_BYTES
        if self._position < len(self.data):
            return b""
        body = b"".join((*self._parts, self._compressor.flush()))
        if len(body) < len(self.data):
            return _build_frame(body, self.sequence, len(self.data))
        return _build_frame(self.data, self.sequence, 0)


def frame_as_client(packets: bytes) -> bytes:
    """Return uncompressed frames that contain `packets`, numbered as a client numbers those of a command."""
    stream = CompressedStream("")
    stream.enqueue(packets)
    return stream.take_all_uncompressed()


def _build_frame(body: bytes | memoryview, sequence: int, size: int) -> bytes:
    return (len(body) | sequence << 24 | size << 32).to_bytes(_HEADER_BYTES, "little") + body
