"""Start threads in a way that lets a server keep running when the system's thread limit is reached."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from functools import partial
from typing import ClassVar, Protocol

log = logging.getLogger(__name__)


class NoThreadError(OSError):
    """Raised when the system refuses to start another thread."""


def start_thread(work: Callable[[], object], name: str) -> threading.Thread:
    """Start a daemon thread. On failure, log a warning and raise NoThreadError."""
    thread = threading.Thread(target=work, name=name, daemon=True)
    try:
        thread.start()
    except RuntimeError as error:
        _warn_thread_limit(name)
        raise NoThreadError(f"no thread for {name}") from error
    return thread


async def create_on_thread[T](executor: Executor, create: Callable[[], T], close: Callable[[T], None]) -> T:
    """Return the result of `create`, which runs on `executor`. If the caller is cancelled, `close` gets that result."""
    future = asyncio.get_running_loop().run_in_executor(executor, create)
    try:
        # `asyncio.shield` would log an error if `create` fails after the cancellation, as it does during a shutdown.
        await asyncio.wait((future,))
        return future.result()
    except asyncio.CancelledError:

        def close_unused(done: asyncio.Future[T]) -> None:
            if done.cancelled():
                return
            if (error := done.exception()) is None:
                executor.submit(close, done.result())
            else:
                log.info("work that was cancelled has failed: %s", error)

        future.add_done_callback(close_unused)
        raise


async def read_ahead[T](items: Iterator[T]) -> AsyncIterator[T]:
    """Yield `items`, of which none is None. A worker thread computes the next one while the caller uses the last."""
    start_next = partial(asyncio.get_running_loop().run_in_executor, None, partial(next, items, None))
    future = start_next()
    try:
        while (item := await future) is not None:
            future = start_next()
            yield item
    finally:
        future.cancel()


class JobWrapper(Protocol):
    def __call__[T](self, job: Callable[[], T], /) -> Callable[[], T]: ...


class ThreadPool(ThreadPoolExecutor):
    """A pool that starts `min_threads` immediately and grows to `max_threads` if the system allows.

    Invariant: all submitted work eventually runs.

    Raises:
        RuntimeError: the initial threads can't be started.
    """

    #: Wraps each job on the submitting thread. An instance uses this to tell the core which statement a job belongs to.
    wrap_job: ClassVar[JobWrapper | None] = None

    def __init__(self, max_threads: int, name: str, *, min_threads: int = 1) -> None:
        super().__init__(max_threads, thread_name_prefix=name)
        self._name = name
        release = threading.Event()
        try:
            self._is_started = False
            for _ in range(min_threads):
                self.submit(release.wait)
            self._is_started = True
        finally:
            release.set()

    def submit[T](self, fn: Callable[..., T], /, *args: object, **kwargs: object) -> Future[T]:
        job, wrap = partial(fn, *args, **kwargs), ThreadPool.wrap_job
        return super().submit(job if wrap is None else wrap(job))

    def _adjust_thread_count(self) -> None:
        # The work is already queued and will run, so the caller must not see a failure.
        try:
            super()._adjust_thread_count()
        except RuntimeError:
            if not self._is_started:
                raise
            _warn_thread_limit(self._name)


def _warn_thread_limit(name: str) -> None:
    log.warning("failed to start a thread (%s): raise TasksMax or ulimit -u", name)
