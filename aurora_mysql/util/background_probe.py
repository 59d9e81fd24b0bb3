"""Run slow disk checks in background threads and cache their last results."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Mapping
from functools import partial

from aurora_mysql.util.threads import NoThreadError, start_thread


class BackgroundProbe[K: Hashable, V]:
    """A thread-safe cache of probe results. Each key has at most one probe running, on its own thread.

    Args:
        name: the prefix of the threads' names.
        ttl_s: the minimum time between probes of one key.
    """

    def __init__(self, name: str, ttl_s: float) -> None:
        self._name, self._ttl_s = name, ttl_s
        self._lock = threading.Lock()
        self._results: dict[K, V] = {}
        self._finished_s: dict[K, float] = {}
        self._running: dict[K, threading.Event] = {}

    def poll(self, probes: Mapping[K, Callable[[], V]], timeout_s: float = 0.0) -> Mapping[K, V]:
        """Start the probes that are due, wait up to `timeout_s` for them, and return the latest results.

        Keys without a result yet are omitted. A probe must not raise.
        """
        now_s = time.monotonic()
        started: list[threading.Event] = []
        for key, probe in probes.items():
            with self._lock:
                if key in self._running or now_s - self._finished_s.get(key, -self._ttl_s) < self._ttl_s:
                    continue
                ended = self._running[key] = threading.Event()
            try:
                start_thread(partial(self._run_probe, key, probe, ended), f"{self._name}-{key}")
            except NoThreadError:
                self._end(key, ended)
            started.append(ended)
        for ended in started:
            ended.wait(max(0.0, now_s + timeout_s - time.monotonic()))
        with self._lock:
            return {key: self._results[key] for key in probes if key in self._results}

    def _run_probe(self, key: K, probe: Callable[[], V], ended: threading.Event) -> None:
        try:
            result = probe()
            with self._lock:
                self._results[key] = result
        finally:
            self._end(key, ended)

    def _end(self, key: K, ended: threading.Event) -> None:
        with self._lock:
            self._finished_s[key] = time.monotonic()
            del self._running[key]
        ended.set()
