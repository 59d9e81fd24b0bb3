"""Detect event loop stalls, and log the statement and code location that caused them.

The loop measures its own delay (`tick`), and another thread samples it (`sample`). The
sample reads the loop thread's stack, and only during a stall, so running statements need no instrumentation.
"""

from __future__ import annotations

import gc
import logging
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

from aurora_mysql.session.mysql.command_runner import CommandRunner
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.util.redaction import StatementText, redact, statement_prefix

log = logging.getLogger(__name__)

TICK_S = 0.05
#: Longer delays count as stalls.
STALL_S = 0.1
#: Every stall of this length is logged, also while it lasts. Shorter ones are logged at most once per quiet period.
_LONG_STALL_S = 1.0
_QUIET_S = 10.0
_COM_QUERY = b"\x03"
#: Stack frames of these methods hold the connection whose command the loop is running.
_COMMAND_CODE = (CommandRunner._run.__code__, Connection._handle_command.__code__)
_PROJECT_PREFIXES = ("aurora_mysql.", "replicas.")
_WAITING_FOR_CPU = "it was waiting for a CPU or for another thread to release the GIL"
#: A thread whose innermost frame is in one of these modules is idle.
_IDLE_MODULES = ("concurrent.futures.thread", "threading", "queue", "selectors", "aurora_mysql.storage.io.runtime")
_MAX_THREADS_LOGGED = 3


class StallDetector:
    """Watches the event loop of the thread that creates this object.

    Args:
        confidential: log only the length of statements, not their text.

    Attributes:
        serving: clients may be waiting. Stalls are neither counted nor logged until this is set.
        stalls: the number of delays longer than :data:`STALL_S`.
        max_stall_s: the longest of those delays.
    """

    def __init__(self, *, confidential: bool = False) -> None:
        self.serving = False
        self.stalls = 0
        self.max_stall_s = 0.0
        self._confidential = confidential
        self._thread = threading.get_ident()
        self._last_tick_s, self._cpu_s = time.monotonic(), time.thread_time()
        self._activity = ""
        self._log_after_s = _LONG_STALL_S
        self._logged_s = -_QUIET_S
        self._unlogged = 0

    def tick(self, next_tick_s: float = TICK_S) -> None:
        """Measure the loop's delay. Call this on the loop, and again after `next_tick_s`."""
        now_s, cpu_s = time.monotonic(), time.thread_time()
        delay_s = now_s - self._last_tick_s - TICK_S
        used_s, activity = cpu_s - self._cpu_s, self._activity
        self._last_tick_s = now_s + next_tick_s - TICK_S  # a longer wait that is intended is no delay
        self._cpu_s = cpu_s
        self._activity, self._log_after_s = "", _LONG_STALL_S
        if delay_s > STALL_S and self.serving:
            self._record_stall(now_s, delay_s, used_s, activity)

    def _record_stall(self, now_s: float, delay_s: float, used_s: float, activity: str) -> None:
        self.stalls += 1
        self.max_stall_s = max(self.max_stall_s, delay_s)
        if delay_s < _LONG_STALL_S and now_s - self._logged_s < _QUIET_S:
            self._unlogged += 1
            return
        others = f" ({self._unlogged} shorter stalls since the last report)" if self._unlogged else ""
        self._logged_s, self._unlogged = now_s, 0
        text = "the event loop stalled for %.0f ms (%.0f ms of CPU time): %s%s"
        log.warning(text, delay_s * 1e3, min(used_s, delay_s) * 1e3, activity or "cause not sampled", others)

    def sample(self) -> tuple[float, str]:
        """Return the time since the last tick and, in a stall, what the loop is running. Call from another thread."""
        age_s = max(time.monotonic() - self._last_tick_s, 0.0)
        if age_s < STALL_S:
            return age_s, ""
        with _gc_disabled():
            self._activity = self._describe_activity()
        if age_s > self._log_after_s and self.serving:
            self._log_after_s = age_s * 10
            log.warning("the event loop has been stalled for %.1f s: %s", age_s, self._activity)
        return age_s, self._activity

    def _describe_activity(self) -> str:
        frames = sys._current_frames()
        frame = frames.pop(self._thread, None)
        location = _describe_location(frame)
        if location == _WAITING_FOR_CPU:
            del frames[threading.get_ident()]
            active = [
                _describe_location(other)
                for other in frames.values()
                if other.f_globals.get("__name__") not in _IDLE_MODULES
            ]
            location += "; active threads: " + ", ".join(active[:_MAX_THREADS_LOGGED]) if active else ""
        text = _find_statement(frame)
        if text is None:
            return location
        return f"{redact(text) if self._confidential else text} ({location})"


@contextmanager
def _gc_disabled() -> Iterator[None]:
    """Disable garbage collection while reading the frames of a running thread.

    Reading a frame allocates an object. If that triggered a collection, which runs Python code, the other thread could
    leave the frame in the meantime and the process would crash with a segmentation fault.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


def _walk_stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _describe_location(innermost: FrameType | None) -> str:
    """Describe the innermost function of this project, and the library function that it called, if any."""
    called = ""
    for frame in _walk_stack(innermost):
        module = str(frame.f_globals.get("__name__"))
        if module == "asyncio.runners" and (not called or called.startswith("selectors.")):
            return _WAITING_FOR_CPU
        name = f"{module}.{frame.f_code.co_name}:{frame.f_lineno}"
        if name.startswith(_PROJECT_PREFIXES):
            return f"in {called}, called by {name}" if called else f"in {name}"
        called = called or name
    return f"in {called}" if called else "its thread has ended"


def _find_statement(innermost: FrameType | None) -> StatementText | None:
    """Return the start of the running statement, or None if no client command is running."""
    for frame in _walk_stack(innermost):
        if frame.f_code in _COMMAND_CODE:
            # Only the arguments are sure to be set, because the sample may catch a method before its first line.
            owner = frame.f_locals["self"]
            connection = getattr(owner, "_connection", owner)  # A CommandRunner has a connection.
            handler = connection.handler
            text = None if handler is None else handler.client.ctx.activity.info
            command = frame.f_locals.get("payload", b"")
            if text is None and command[:1] == _COM_QUERY:  # the fast path does not record the statement
                text = command[1:].decode(errors="replace")
            return None if text is None else statement_prefix(text)
    return None
