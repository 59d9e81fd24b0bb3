"""Asynchronous synced writes with io_uring, driven by the event loop.

Six threads that each write and sync cost more CPU than the commit itself, mostly for passing the GIL around. Here the
loop submits the direct writes in batches and is woken when they are durable. It never blocks: the kernel hands work
that it can't start immediately to its own workers. Where io_uring is unavailable (an old kernel, a restricted
container), threads do the writing.

See io_uring(7), io_uring_setup(2), io_uring_enter(2). Only the loop's thread touches the ring. The kernel reads
submissions within that thread's calls, but may post completions from any processor, so reading them needs barriers.
"""

from __future__ import annotations

import asyncio
import ctypes
import errno
import logging
import mmap
import os
import struct
from collections import deque
from collections.abc import Callable, Sequence
from threading import get_ident
from typing import Protocol

from aurora_mysql.storage.io.memory_barrier import load_barrier

log = logging.getLogger(__name__)

_SETUP, _ENTER = 425, 426  # system call numbers: the same on every architecture
_OFFSET_SQES = 0x1000_0000
_OP_STATX, _OP_WRITE = 21, 23
_RWF_DSYNC = 2
_SQE = struct.Struct("<BBHiQQIIQ")  # the remaining fields stay zero
_SQE_BYTES = 64
_CQE_BYTES = 16
_PARAMS_BYTES = 120
_ENTRIES = 64
_RETRY_S = 0.001

#: Submit as soon as this many writes are queued, since a commit waits for four copies. The other writes follow at the
#: end of the event loop iteration.
_EAGER_SUBMIT_COUNT = 4
#: The maximum number of statx operations in one request.
_MAX_STATS_PER_REQUEST = 4

#: Receives whether all bytes are durable. A true result means that a task was waiting for this write; the ring then
#: yields to the event loop before it reports other completions.
WriteCallback = Callable[[bool], object]


class Operation(Protocol):
    """A request to the kernel: write `size` bytes from memory `address` to file `fd` at offset `at`.

    For statx the same fields carry its arguments. The fields, the file and the memory must stay valid until
    `on_complete` receives the kernel's result: the bytes written, or 0 for statx; anything else is a failure. Its
    return value has the same meaning as that of :data:`WriteCallback`.
    """

    @property
    def fd(self) -> int: ...
    @property
    def address(self) -> int: ...
    @property
    def size(self) -> int: ...
    @property
    def at(self) -> int: ...
    def on_complete(self, result: int) -> object: ...


class WriteRing:
    """An io_uring instance.

    Invariant: until `close`, every accepted operation is completed exactly once, on the event loop. At most `_ENTRIES`
    are in the kernel; the rest queue here (callers have one write per copy in flight).
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        """Raises OSError if io_uring or a memory barrier is unavailable."""
        self._barrier = load_barrier()
        self._loop, self._thread = loop, get_ident()
        # PyDLL keeps the GIL: these calls take microseconds, and reacquiring it takes longer.
        self._call = ctypes.PyDLL(None, use_errno=True).syscall
        params = ctypes.create_string_buffer(_PARAMS_BYTES)
        fd = self._call(_SETUP, _ENTRIES, params)
        if fd < 0:
            raise OSError(ctypes.get_errno(), "io_uring_setup")
        self._fd = fd
        try:
            sq_entries, cq_entries = struct.unpack_from("<2I", params, 0)
            sq = struct.unpack_from("<7I", params, 40)  # offsets: head, tail, mask, entries, flags, dropped, array
            cq = struct.unpack_from("<7I", params, 80)  # head, tail, mask, entries, overflow, cqes, flags
            self._rings = mmap.mmap(fd, max(sq[6] + 4 * sq_entries, cq[5] + _CQE_BYTES * cq_entries))
            self._sqes = mmap.mmap(fd, sq_entries * _SQE_BYTES, offset=_OFFSET_SQES)
        except OSError:
            os.close(fd)
            raise
        self._words = memoryview(self._rings).cast("I")
        self._sq_tail, self._sq_mask = sq[1] // 4, self._words[sq[2] // 4]
        for index in range(sq_entries):
            self._words[sq[6] // 4 + index] = index
        self._cq_head, self._cq_tail, self._cq_mask = cq[0] // 4, cq[1] // 4, self._words[cq[2] // 4]
        self._cqes = cq[5] // 4
        self._tail = self._head = 0
        self._number = 0
        self._waiting: deque[Operation] = deque()
        self._stat_requests: deque[Callable[[], Sequence[Operation]]] = deque()
        self._in_flight: dict[int, Operation] = {}
        self._prepared = 0  # entries that the kernel has not consumed yet
        self._scheduled = False
        self._closed = False
        loop.add_reader(fd, self._reap)

    @classmethod
    def try_create(cls, loop: asyncio.AbstractEventLoop) -> WriteRing | None:
        """Return a ring driven by the running `loop`, or None if io_uring is unavailable."""
        try:
            return cls(loop)
        except OSError as error:
            log.info("copies are written by threads: %s", error)
            return None

    def queue_write(self, write: Operation) -> bool:
        """Queue a synced write from any thread. Return False if the ring is closed."""
        if self._closed:
            return False
        if get_ident() != self._thread:
            self._loop.call_soon_threadsafe(self._add, write)
            return True
        if self._waiting or len(self._in_flight) >= _ENTRIES:
            self._waiting.append(write)
        else:
            self._prepare(write)
            if self._prepared == _EAGER_SUBMIT_COUNT:
                self._enter()
        if not self._scheduled:
            self._scheduled = True
            self._loop.call_soon(self._submit)
        return True

    def queue_stats(self, make_stats: Callable[[], Sequence[Operation]]) -> bool:
        """Run the statx operations from `make_stats` after the writes of this loop iteration.

        Return False if the ring is closed or the caller is not the loop's thread.
        """
        if self._closed or get_ident() != self._thread:
            return False
        self._stat_requests.append(make_stats)
        if not self._scheduled:
            self._scheduled = True
            self._loop.call_soon(self._submit)
        return True

    def close(self) -> None:
        """Close the ring. Writes in flight may or may not become durable, and their callbacks are not called."""
        if self._closed:
            return
        self._closed = True
        self._loop.remove_reader(self._fd)
        self._words.release()
        self._rings.close()
        self._sqes.close()
        os.close(self._fd)
        self._waiting.clear()
        self._stat_requests.clear()

    def _add(self, write: Operation) -> None:
        """Queue a write on behalf of another thread."""
        if not self.queue_write(write):
            write.on_complete(-1)

    def _prepare(self, operation: Operation, code: int = _OP_WRITE, flags: int = _RWF_DSYNC) -> None:
        """Add the operation to the submission queue."""
        self._number = number = self._number + 1 & 0xFFFFFFFF
        self._in_flight[number] = operation
        sqe_offset = (self._tail & self._sq_mask) * _SQE_BYTES
        fields = (operation.fd, operation.at, operation.address, operation.size)
        _SQE.pack_into(self._sqes, sqe_offset, code, 0, 0, *fields, flags, number)
        self._words[self._sq_tail] = self._tail = self._tail + 1 & 0xFFFFFFFF
        self._prepared += 1

    def _enter(self) -> bool:
        """Submit as many prepared entries as the kernel accepts. Return False after a permanent failure."""
        consumed = self._call(_ENTER, self._fd, self._prepared, 0, 0, None, 0)
        if consumed < 0 and ctypes.get_errno() not in (errno.EAGAIN, errno.EBUSY, errno.EINTR):
            return False
        self._prepared -= max(0, consumed)
        return True

    def _submit(self) -> None:
        """Submit all queued operations."""
        self._scheduled = False
        if self._closed:
            return
        while self._waiting and len(self._in_flight) < _ENTRIES:
            self._prepare(self._waiting.popleft())
        while self._stat_requests and len(self._in_flight) < _ENTRIES - _MAX_STATS_PER_REQUEST:
            for stat in self._stat_requests.popleft()():
                self._prepare(stat, _OP_STATX, 0)
        if self._prepared and not self._enter():
            log.error("copies are written by threads from now on: io_uring_enter: %s", os.strerror(ctypes.get_errno()))
            lost = [
                *self._in_flight.values(),
                *self._waiting,
                *(stat for make_stats in self._stat_requests for stat in make_stats()),
            ]
            self.close()
            for operation in lost:
                operation.on_complete(-1)
            return
        if self._prepared and not self._scheduled:
            self._scheduled = True
            self._loop.call_later(_RETRY_S, self._submit)
        self._reap()

    def _reap(self) -> None:
        """Deliver the available completions."""
        words, barrier = self._words, self._barrier
        while not self._closed and self._head != words[self._cq_tail]:
            if barrier is not None:
                barrier()  # read the entry only after the tail
            entry = self._cqes + (self._head & self._cq_mask) * (_CQE_BYTES // 4)
            operation, result = self._in_flight.pop(words[entry]), words[entry + 2]
            if barrier is not None:
                barrier()  # and before the head lets the kernel reuse it
            words[self._cq_head] = self._head = self._head + 1 & 0xFFFFFFFF
            if operation.on_complete(result) and not self._closed and self._head != words[self._cq_tail]:
                self._loop.call_soon(self._reap)
                break
        if (self._waiting or self._stat_requests) and not self._scheduled and not self._closed:
            self._scheduled = True
            self._loop.call_soon(self._submit)
