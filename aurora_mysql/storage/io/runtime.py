"""The threads, locks and clock that the storage layer uses. The tests substitute a deterministic simulation."""

from __future__ import annotations

import contextlib
import queue
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from typing import Protocol

from aurora_mysql.util.threads import start_thread


class Worker(Protocol):
    """A thread that was started."""

    def join(self, timeout_s: float) -> None: ...
    def is_alive(self) -> bool: ...


class Signal(Protocol):
    """A one-shot event that stays set."""

    def set(self) -> None: ...
    def wait(self, timeout_s: float) -> bool: ...


class WakeupEvent(Protocol):
    """Wakes one waiting thread. Notifications that arrive while no thread waits are queued."""

    def notify(self) -> None: ...
    def wait(self, timeout_s: float) -> bool:
        """Wait for a notification. Return False on timeout."""
        ...


class Runtime(Protocol):
    """All sources of nondeterminism other than disks."""

    def lock(self) -> AbstractContextManager[object]:
        """Return a new reentrant lock."""
        ...

    def signal(self) -> Signal: ...
    def wakeup_event(self) -> WakeupEvent: ...
    def spawn(self, work: Callable[[], None], name: str) -> Worker: ...
    def run_all[T, R](
        self, work: Callable[[T], R | None], items: Iterable[T], enough: int, grace_s: float
    ) -> list[R | None]:
        """Run `work` on all items concurrently and return the results. Raise the first error.

        Return when all have finished, or when `enough` results are not None and `grace_s` has passed. Unfinished calls
        continue in the background and count as None.
        """
        ...

    def now_s(self) -> float:
        """Return monotonic time in seconds."""
        ...

    def sleep(self, seconds: float) -> None: ...


class ResultCollector[R]:
    """Collects the results of `Runtime.run_all` and decides when to stop waiting."""

    def __init__(self, enough: int) -> None:
        self._enough, self._expected = enough, 0
        self._results: dict[int, R | None] = {}
        self._errors: dict[int, Exception] = {}

    def expect(self) -> None:
        self._expected += 1

    def add(self, number: int, result: R | None, error: Exception | None) -> None:
        self._results[number] = result
        if error is not None:
            self._errors[number] = error

    def has_enough(self) -> bool:
        return sum(result is not None for result in self._results.values()) >= self._enough

    def is_done(self, late: bool) -> bool:
        return bool(self._errors) or len(self._results) == self._expected or (late and self.has_enough())

    def results(self) -> list[R | None]:
        """Return the results in item order, or raise the first error."""
        for number in sorted(self._errors):
            raise self._errors[number]
        return [self._results.get(number) for number in range(self._expected)]


class _QueueWakeupEvent:
    """A `WakeupEvent` built on SimpleQueue, because threading.Event costs several GIL handovers per notification."""

    def __init__(self) -> None:
        self._tokens: queue.SimpleQueue[None] = queue.SimpleQueue()

    def notify(self) -> None:
        self._tokens.put(None)

    def wait(self, timeout_s: float) -> bool:
        with contextlib.suppress(queue.Empty):
            self._tokens.get(timeout=timeout_s)
            return True
        return False


class ThreadRuntime:
    """The runtime with real threads and the real clock."""

    def lock(self) -> AbstractContextManager[object]:
        return threading.RLock()

    def signal(self) -> Signal:
        return threading.Event()

    def wakeup_event(self) -> WakeupEvent:
        return _QueueWakeupEvent()

    def spawn(self, work: Callable[[], None], name: str) -> Worker:
        return start_thread(work, name)

    def run_all[T, R](
        self, work: Callable[[T], R | None], items: Iterable[T], enough: int, grace_s: float
    ) -> list[R | None]:
        collector: ResultCollector[R] = ResultCollector(enough)
        change = threading.Condition()

        def run_one(number: int, item: T) -> None:
            result: R | None = None
            error: Exception | None = None
            try:
                result = work(item)
            except Exception as raised:
                error = raised
            with change:
                collector.add(number, result, error)
                change.notify()

        deadline_s = time.monotonic() + grace_s
        with change:
            for number, item in enumerate(items):
                collector.expect()
                threading.Thread(target=run_one, args=(number, item), name="volume-recovery", daemon=True).start()
            while not collector.is_done(time.monotonic() >= deadline_s):
                change.wait(max(0.001, deadline_s - time.monotonic()) if collector.has_enough() else None)
            return collector.results()

    now_s = staticmethod(time.monotonic)

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)


THREADS = ThreadRuntime()
