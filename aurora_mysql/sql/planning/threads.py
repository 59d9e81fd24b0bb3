"""Worker threads that tokenize, parse and plan statements that are too long, wide or deep for the event loop.

The interpreter switches threads every millisecond, so the loop keeps running. The work has no side effects, so KILL, a
disconnect or a time limit can interrupt it at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import errno
import sys
import threading
from collections import deque
from collections.abc import Callable
from typing import Any

from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.util.recursion_limit import stack_overrun_error
from aurora_mysql.util.threads import NoThreadError, start_thread

#: More threads would only compete for the GIL.
_MAX_THREADS = 2
#: Limit on the total length of the SQL texts in progress. A longer text runs alone.
_MAX_CHARS = 64 << 20


#: Delay before repeating a swallowed interrupt, so that the thread has left the finalizer that swallowed it.
_REINTERRUPT_DELAY_S = 0.02
#: Thread-local state: `job` is the planning thread's current job.
_thread_state = threading.local()


class _InterruptError(BaseException):
    """Raised asynchronously in a planning thread to cancel its job."""


def install_unraisable_hook() -> None:
    """Install a hook for exceptions that Python swallows in finalizers on planning threads. A swallowed interrupt is
    sent again. A RecursionError is ignored, because the planner is about to hit it as well."""
    previous_hook = sys.unraisablehook

    def lost(unraisable: sys.UnraisableHookArgs) -> None:
        job = getattr(_thread_state, "job", None)
        if job is None or unraisable.exc_type not in (_InterruptError, RecursionError):
            previous_hook(unraisable)
        elif unraisable.exc_type is _InterruptError:
            job.interrupt_again()

    sys.unraisablehook = lost


class PlanningThreads:
    """The planning threads of one instance. Jobs wait in FIFO order while all threads are busy."""

    def __init__(self, *, threads: int = _MAX_THREADS, chars: int = _MAX_CHARS) -> None:
        self._max_threads, self._max_chars = threads, chars
        self._waiting: deque[_Job[Any]] = deque()
        self._running = self._running_chars = 0

    async def run[Result](self, ctx: Interruptible, chars: int, work: Callable[[], Result]) -> Result:
        """Run `work` on SQL text of length `chars` in a thread and return its result. It must not modify shared state.

        Raises:
            MySQLError: 1317 if `ctx` is interrupted, 1135 if no thread can be started, or an error from `work`.
        """
        await ensure_task()
        if ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        job = _Job(work, chars, self._on_job_done)
        ctx.on_kill.append(job.interrupt)
        self._waiting.append(job)
        self._start_waiting()
        try:
            return await job.future
        except asyncio.CancelledError:
            job.interrupt()
            raise
        finally:
            ctx.on_kill.remove(job.interrupt)
            del job  # its exception refers back to this frame

    def _start_waiting(self) -> None:
        while self._waiting and self._running < self._max_threads:
            job = self._waiting[0]
            if not job.future.done():
                if self._running and self._running_chars + job.chars > self._max_chars:
                    return
                try:
                    start_thread(job.run, "planning")
                except NoThreadError:
                    job.future.set_exception(mysql_error(ER.CANT_CREATE_THREAD, errno.EAGAIN))
                else:
                    self._running += 1
                    self._running_chars += job.chars
            self._waiting.popleft()

    def _on_job_done[Result](self, job: _Job[Result]) -> None:
        self._running -= 1
        self._running_chars -= job.chars
        self._start_waiting()


class _Job[Result]:
    """One planning job. An interrupt fails `future` immediately; `ended` runs on the loop once the thread is free."""

    def __init__(self, work: Callable[[], Result], chars: int, ended: Callable[[_Job[Result]], None]) -> None:
        self.chars = chars
        self._work, self._ended = work, ended
        self._loop = asyncio.get_running_loop()
        self.future: asyncio.Future[Result] = self._loop.create_future()
        self._lock = threading.Lock()
        #: The id of the thread while it runs the job, otherwise 0.
        self._thread = 0
        self._interrupted = False

    def interrupt(self) -> None:
        """Cancel the job with error 1317."""
        if self._interrupted:
            return
        self._interrupted = True
        if not self.future.done():
            self.future.set_exception(mysql_error(ER.QUERY_INTERRUPTED))
        self._raise_in_thread()

    def interrupt_again(self) -> None:
        """Schedule another interrupt. Called on the planning thread after a finalizer swallowed one."""
        with contextlib.suppress(RuntimeError):  # the loop is closed because the instance is stopping
            self._loop.call_soon_threadsafe(self._loop.call_later, _REINTERRUPT_DELAY_S, self._raise_in_thread)

    def _raise_in_thread(self) -> None:
        with self._lock:
            if self._thread:
                ctypes.pythonapi.PyThreadState_SetAsyncExc(
                    ctypes.c_ulong(self._thread), ctypes.py_object(_InterruptError)
                )

    def run(self) -> None:
        """Run the job on the planning thread."""
        results: list[Result] = []
        error: BaseException | None = None
        _thread_state.job = self
        try:
            error = self._work_into(results)
            self._disable_interrupts()
        except _InterruptError:  # the interrupt is raised once, possibly as late as here
            self._disable_interrupts()
        del self._work
        with contextlib.suppress(RuntimeError):  # the loop is closed because the instance is stopping
            self._loop.call_soon_threadsafe(self._deliver, results, error)

    def _work_into(self, results: list[Result]) -> BaseException | None:
        with self._lock:
            self._thread = threading.get_ident()
        if self._interrupted:
            return None
        try:
            results.append(self._work())
        except BaseException as error:
            # Free the traceback's frames, which hold whole syntax trees, here rather than on the event loop.
            error.__context__ = error.__cause__ = None
            return error.with_traceback(None)
        return None

    def _disable_interrupts(self) -> None:
        """Stop further interrupts from reaching the thread."""
        with self._lock:
            self._thread = 0

    def _deliver(self, results: list[Result], error: BaseException | None) -> None:
        if not self.future.done():
            if error is not None:
                self.future.set_exception(stack_overrun_error() if isinstance(error, RecursionError) else error)
            else:
                self.future.set_result(results[0])
        self._ended(self)
