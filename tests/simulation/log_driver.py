"""Drive the core's log with simulated threads, disks and time, as its native threads do in production."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from aurora_mysql.core._native import LogJob, LogNotices, VolumeLog
from aurora_mysql.storage.io.disk import write_all, write_durable
from tests.simulation.kernel import Actor

if TYPE_CHECKING:
    from tests.simulation.drives import SharedFile, SimDisk


class SimLog:
    """Wraps a `VolumeLog`, and runs each of its jobs on a thread of the disk's process.

    Attributes:
        after_call: called after each input of the log.
        journaled_copies: how many copies the journal writes in flight have.
    """

    def __init__(self, disk: SimDisk, native: VolumeLog, own_fence: bytes) -> None:
        self.own_fence = own_fence
        self.native = native
        self.after_call: list[Callable[[], None]] = []
        self.journaled_copies = 0
        self._disk = disk
        self._kernel = disk.kernel
        self._waiters: deque[Actor] = deque()
        # The checks call this, and must see one moment.
        self.get_progress = native.get_progress

    def __getattr__(self, name: str) -> Any:
        value = getattr(self.native, name)
        return partial(self.call, value) if callable(value) else value

    def call(self, function: Callable[..., Any], *arguments: object) -> Any:
        """Pass an input to the log, and start the resulting jobs. The caller may be preempted first."""
        kernel = self._kernel
        process = self._disk.process
        if kernel.current.process is process and kernel.random.random() < 0.2:
            kernel.pause(5e-5 * kernel.random.random())
        self.native.set_simulated_time(kernel.now_s)
        result = function(*arguments)
        for job in self.native.take_simulated_jobs():
            kernel.spawn(process, partial(self.run_job, job))
        if self._waiters and self.native.has_notices():
            kernel.wake(self._waiters.popleft())
        for callback in self.after_call:
            callback()
        return result

    def take_notices(self, timeout_s: float) -> LogNotices:
        if not self.native.has_notices():
            self._kernel.block(self._waiters, timeout_s)
        return self.native.take_notices(0.0)

    def run_job(self, job: LogJob) -> None:
        steps = job.list_steps()
        copies = sum(kind == "write" for kind, *_ in steps)
        fences = []
        has_moved = False
        errno = 0
        self.journaled_copies += copies
        try:
            for kind, number, data, offset in steps:
                shared = self._disk.shared_files[number]
                match kind:
                    case "write":
                        write_all(shared.file, data, offset)
                    case "write_synced":
                        write_durable(shared.synced, b"", data, offset)
                    case "sync":
                        shared.file.sync()
                    case "read_fence":
                        fences.append(self.read_fence(shared, steps))
                    case _:
                        has_moved |= not self._is_at_path(shared)
                if kind in ("write", "write_synced", "sync"):
                    assert not shared.file.closed, "a file was closed during a write"
        except OSError as error:
            errno = error.errno
        self.journaled_copies -= copies
        self.finish_simulated_job(job, errno, fences, has_moved)

    def finish_simulated_job(self, job: LogJob, errno: int, fences: list[bytes], has_moved: bool) -> None:
        self.call(self.native.finish_simulated_job, job, errno, fences, has_moved)

    def read_fence(self, shared: SharedFile, steps: list[tuple[str, int, bytes, int]]) -> bytes:
        """Read a fence. Mutations replace this for the jobs with certain `steps`."""
        return shared.file.read()

    def _is_at_path(self, shared: SharedFile) -> bool:
        try:
            return self._disk.identity(shared.path) == shared.file.identity()
        except OSError:
            return False
