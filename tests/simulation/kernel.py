"""A deterministic scheduler for simulated processes and threads, with a virtual clock.

Threads are greenlets that run the production code. They switch only where a real thread could be preempted with an
effect: at disk calls, locks and waits. Time advances only in waits, so minutes take milliseconds, and a seed always
produces the same run.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable, Iterable
from random import Random
from types import TracebackType
from typing import Any

import greenlet

from aurora_mysql.storage.io.runtime import ResultCollector


class ProcessDied(BaseException):
    """Unwinds the threads of a killed process. Their cleanup code has no effect."""


class Deadlock(Exception):
    """No thread can run, and the main thread has not finished."""


class Actor:
    """A simulated thread. `token` invalidates stale wake-ups."""

    __slots__ = ("done", "greenlet", "joiners", "process", "started", "token", "woken", "work")

    def __init__(self, process: Process, work: Callable[[], None]) -> None:
        self.process, self.work = process, work
        self.token = 0
        self.started = self.done = self.woken = False
        self.joiners: deque[Actor] = deque()
        self.greenlet: Any = None


class Process:
    """A group of threads that are killed or suspended together."""

    def __init__(self, kernel: Kernel, name: str) -> None:
        self.kernel, self.name = kernel, name
        self.alive, self.paused = True, False
        self.actors: list[Actor] = []
        self.parked: list[tuple[Actor, int]] = []


class Kernel:
    def __init__(self, seed: int | str) -> None:
        self.random = Random(seed)
        self.now_s = 0.0
        self.steps = 0
        self.failure: BaseException | None = None
        self._processes: list[Process] = []
        self._heap: list[tuple[float, int, Actor, int]] = []
        self._sequence = 0
        self._current: Actor | None = None
        self._hub: Any = None

    # -- running ------------------------------------------------------------------------------------------------

    def run(self, process: Process, work: Callable[[], None]) -> None:
        """Run `work` as the main thread to its end; raises the first failure of any thread."""
        self._hub = greenlet.getcurrent()
        main = self.spawn(process, work)
        try:
            while not main.done and self.failure is None:
                actor = self._next()
                if actor is None:
                    raise Deadlock("every thread waits for another")
                actor.greenlet.switch()
            if self.failure is not None:
                raise self.failure
        finally:
            self._current = None
            for other in self._processes:
                self.kill(other)

    def _next(self) -> Actor | None:
        """Return the next thread that is due, or None."""
        heap = self._heap
        while heap:
            at_s, _, actor, token = heapq.heappop(heap)
            if actor.token != token or actor.done or not actor.process.alive:
                continue
            if actor.process.paused:
                actor.process.parked.append((actor, token))
                continue
            if at_s > self.now_s:
                self.now_s = at_s
            self.steps += 1
            self._current = actor
            actor.started = True
            return actor
        return None

    def process(self, name: str) -> Process:
        process = Process(self, name)
        self._processes.append(process)
        return process

    def spawn(self, process: Process, work: Callable[[], None]) -> Actor:
        actor = Actor(process, work)
        actor.greenlet = greenlet.greenlet(lambda: self._body(actor), self._hub)
        process.actors.append(actor)
        self._push(actor, self.random.random() * 1e-5)
        return actor

    def _body(self, actor: Actor) -> None:
        try:
            actor.work()
        except ProcessDied:
            pass
        except BaseException as error:
            if self.failure is None:
                self.failure = error
        actor.done = True
        actor.token += 1
        for other in actor.joiners:
            self.wake(other)

    def _push(self, actor: Actor, delay_s: float) -> None:
        self._sequence += 1
        heapq.heappush(self._heap, (self.now_s + delay_s, self._sequence, actor, actor.token))

    # -- what threads call --------------------------------------------------------------------------------------

    @property
    def current(self) -> Actor:
        assert self._current is not None
        return self._current

    def pause(self, seconds: float) -> None:
        """Let `seconds` pass for the calling thread."""
        actor = self.current
        if not actor.process.alive:
            raise ProcessDied
        if not actor.process.paused and (not self._heap or self._heap[0][0] > self.now_s + seconds):
            self.now_s += seconds  # no other thread is due earlier
            self.steps += 1
            return
        self._push(actor, seconds)
        self._yield(actor)

    def _yield(self, actor: Actor) -> None:
        """Yield until the calling thread is due. The hub runs only when a thread ends or none is due."""
        following = self._next() if self.failure is None else None
        if following is None:
            self._hub.switch()
        elif following is not actor:
            following.greenlet.switch()
        if not actor.process.alive:
            raise ProcessDied

    def block(self, waiters: deque[Actor], timeout_s: float | None = None) -> bool:
        """Wait in `waiters` until another thread wakes this one. Return False after `timeout_s`."""
        actor = self.current
        if not actor.process.alive:
            raise ProcessDied
        actor.woken = False
        waiters.append(actor)
        if timeout_s is not None:
            self._push(actor, timeout_s)
        self._yield(actor)
        if not actor.woken:
            waiters.remove(actor)
        return actor.woken

    def wake(self, actor: Actor) -> None:
        if not actor.done:
            actor.woken = True
            actor.token += 1
            self._push(actor, self.random.random() * 2e-5)

    def join(self, actor: Actor) -> None:
        while not actor.done and actor.process.alive:
            self.block(actor.joiners)

    # -- processes ----------------------------------------------------------------------------------------------

    def kill(self, process: Process) -> None:
        """Kill all threads of `process` immediately, including the calling thread if it is one of them."""
        process.alive = False
        mine = self._current
        for actor in process.actors:
            if actor is mine or actor.done:
                continue
            actor.token += 1
            if actor.started:
                actor.greenlet.parent = greenlet.getcurrent()
                self._current = actor
                actor.greenlet.throw(ProcessDied)
                self._current = mine
        if mine is not None and mine.process is process:
            raise ProcessDied

    def stop(self, process: Process) -> None:
        """SIGSTOP."""
        process.paused = True

    def resume(self, process: Process) -> None:
        """SIGCONT: everything that came due meanwhile comes due now."""
        process.paused = False
        parked, process.parked = process.parked, []
        for actor, token in parked:
            if actor.token == token:
                self._push(actor, self.random.random() * 1e-5)


class SimLock:
    """A reentrant lock. A thread may be preempted before acquiring and after releasing it."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._owner: Actor | None = None
        self._count = 0
        self._waiters: deque[Actor] = deque()

    def __enter__(self) -> None:
        kernel = self._kernel
        if self._owner is not kernel.current:
            if kernel.random.random() < 0.3:
                kernel.pause(kernel.random.random() * 5e-5)
            while self._owner is not None:
                kernel.block(self._waiters)
            self._owner = kernel.current
        self._count += 1

    def __exit__(self, kind: type[BaseException] | None, value: object, trace: TracebackType | None) -> None:
        self._count -= 1
        if self._count:
            return
        self._owner = None
        if self._waiters:
            self._kernel.wake(self._waiters.popleft())
        if kind is None and self._kernel.random.random() < 0.3:
            self._kernel.pause(self._kernel.random.random() * 5e-5)


class SimSignal:
    def __init__(self, kernel: Kernel) -> None:
        self._kernel, self._set = kernel, False
        self._waiters: deque[Actor] = deque()

    def set(self) -> None:
        self._set = True
        while self._waiters:
            self._kernel.wake(self._waiters.popleft())

    def wait(self, timeout_s: float) -> bool:
        return self._set or self._kernel.block(self._waiters, timeout_s) or self._set


class SimBell:
    def __init__(self, kernel: Kernel) -> None:
        self._kernel, self._rings = kernel, 0
        self._waiters: deque[Actor] = deque()

    def notify(self) -> None:
        self._rings += 1
        if self._waiters:
            self._kernel.wake(self._waiters.popleft())

    def wait(self, timeout_s: float) -> bool:
        if not self._rings:
            self._kernel.block(self._waiters, timeout_s)
        if self._rings:
            self._rings -= 1
            return True
        return False


class SimWorker:
    def __init__(self, kernel: Kernel, actor: Actor) -> None:
        self._kernel, self._actor = kernel, actor

    def join(self, timeout_s: float) -> None:
        if not self._actor.done:
            self._kernel.block(self._actor.joiners, timeout_s)

    def is_alive(self) -> bool:
        return not self._actor.done


class SimRuntime:
    """The runtime of one simulated process."""

    def __init__(self, process: Process) -> None:
        self._process, self._kernel = process, process.kernel

    def lock(self) -> SimLock:
        return SimLock(self._kernel)

    def signal(self) -> SimSignal:
        return SimSignal(self._kernel)

    def wakeup_event(self) -> SimBell:
        return SimBell(self._kernel)

    def spawn(self, work: Callable[[], None], name: str) -> SimWorker:
        return SimWorker(self._kernel, self._kernel.spawn(self._process, work))

    def run_all[T, R](
        self, work: Callable[[T], R | None], items: Iterable[T], enough: int, grace_s: float
    ) -> list[R | None]:
        gathering: ResultCollector[R] = ResultCollector(enough)
        waiters: deque[Actor] = deque()

        def one(number: int, item: T) -> None:
            result: R | None = None
            error: Exception | None = None
            try:
                result = work(item)
            except Exception as raised:
                error = raised
            gathering.add(number, result, error)
            if waiters:
                self._kernel.wake(waiters.popleft())

        deadline_s = self._kernel.now_s + grace_s
        for number, item in enumerate(items):
            gathering.expect()
            self._kernel.spawn(self._process, lambda n=number, i=item: one(n, i))  # type: ignore[misc]
        while not gathering.is_done(self._kernel.now_s >= deadline_s):
            late = max(1e-6, deadline_s - self._kernel.now_s) if gathering.has_enough() else None
            self._kernel.block(waiters, late)
        return gathering.results()

    def now_s(self) -> float:
        return self._kernel.now_s

    def sleep(self, seconds: float) -> None:
        self._kernel.pause(seconds)
