"""The event loop's side of one connection to the writer, which a thread of the core reads."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any

from aurora_mysql.core._native import RedoReceiver
from aurora_mysql.redo.frames import decode_frame_body


class StreamLink:
    """Delivers the frames that the thread leaves to Python (see `core/native/src/stream/receiver.rs`).

    A frame counts as handled when the next one is requested. The thread waits for that after the first frame, REDO and
    TABLES_LOCKED. Only those may take the caller long, so few frames are ever queued here.
    """

    def __init__(self, native: RedoReceiver) -> None:
        self.native = native
        self._loop = asyncio.get_running_loop()
        self._frames: deque[tuple[int, bytes]] = deque()
        self._is_awaited = False
        self._error: Exception | None = None
        self._arrived = asyncio.Event()
        self._loop.add_reader(native.fileno(), self._take_frames)

    def close(self) -> None:
        """End the connection. The thread installs nothing after this returns."""
        self._loop.remove_reader(self.native.fileno())
        self.native.close()

    async def read(self) -> tuple[int, Any]:
        """Return the next frame's type and body.

        Raises:
            StorageError, ValueError: a frame is malformed, or a record is missing.
            OSError: the connection has ended or timed out.
        """
        while not self._frames:
            if self._error is not None:
                try:
                    raise self._error
                finally:
                    self._error = None  # a reference cycle through its traceback would keep the descriptors open
            if self._is_awaited:
                self._is_awaited = False
                self.native.resume()
            self._arrived.clear()
            await self._arrived.wait()
        kind, body = self._frames.popleft()
        return kind, decode_frame_body(body)

    def _take_frames(self) -> None:
        frames, is_awaited, error = self.native.take_frames()
        self._frames += frames
        self._is_awaited |= is_awaited
        self._error = self._error or error
        self._arrived.set()
