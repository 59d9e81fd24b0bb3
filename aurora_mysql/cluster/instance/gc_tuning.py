"""Schedule Python's cyclic garbage collector so that its stop-the-world pauses stay short.

Reference counting frees nearly everything. Collections are kept small and frequent: the interpreter collects the young
generations, and the event loop runs a full collection after some ten thousand new objects. When a full collection gets
slow, its survivors (the catalog, cached rows) are frozen with `gc.freeze`. A frozen cycle is not freed, so long-lived
objects such as sessions and plans must break their own cycles. If frozen objects pile up anyway, they are unfrozen and
collected once: a long pause is better than running out of memory.
"""

from __future__ import annotations

import gc
import math
import sys
import time

#: Thresholds for `gc.set_threshold` (the first defaults to 700). Each commit leaves about a dozen objects alive until
#: it is applied, seconds later. The third value is huge because :meth:`GarbageCollector.tick` runs full collections.
_GC_THRESHOLDS = (500, 10, 1 << 30)
#: Generation 1 collections between two full collections. Each leaves at most about 5,000 objects.
_FULL_COLLECTION_INTERVAL = 4
#: The survivors of a full collection that takes longer than this are frozen.
_MAX_PAUSE_S = 0.005
#: Frozen objects are counted after this many additions, and collected again if half as many are still alive.
_FROZEN_THRESHOLD = 4_000_000
#: Memory growth must last this long to count as a leak. No statement keeps its objects that long.
_MIN_GROWTH_DURATION_S = 60.0


class GarbageCollector:
    """Controls the process's garbage collector. Its methods run on the event loop."""

    def __init__(self) -> None:
        self._began_s = 0.0
        self._is_started = False
        #: Counted since the last full collection. `gc.get_count` stays 0 with an incremental collector.
        self._young_collections = 0
        #: The survivors of the last collection of all objects, and an estimate of the objects frozen since.
        self._alive = self._frozen_estimate = 0
        #: The allocated blocks at the last count, and the time since which there have been many more.
        self._blocks, self._grown_s = 0, math.inf
        #: The longest pause since :meth:`start`.
        self.max_pause_s = 0.0

    def start(self) -> None:
        """Freeze the objects created during startup and begin scheduling collections."""
        # The fork server's frozen objects are all alive. Collecting them again would copy the pages that they share.
        self._collect_and_freeze()
        gc.set_threshold(*_GC_THRESHOLDS)
        gc.callbacks.append(self._on_collection)
        self._is_started = True

    def tick(self) -> None:
        """Run a full collection if one is due. Call this several times a second."""
        collections = self._young_collections // (_GC_THRESHOLDS[1] + 1)
        if not self._is_started or collections < _FULL_COLLECTION_INTERVAL:
            return
        began_s = time.thread_time()
        gc.collect()
        self._young_collections = 0
        if time.thread_time() - began_s <= _MAX_PAUSE_S:
            return
        self._frozen_estimate += collections * _GC_THRESHOLDS[0] * _GC_THRESHOLDS[1]
        gc.freeze()
        threshold = max(_FROZEN_THRESHOLD, self._alive)
        if self._frozen_estimate > threshold and self._has_grown_by(threshold // 2):
            # Counting the frozen objects takes a tenth of the time of collecting them.
            self._frozen_estimate, self._blocks = gc.get_freeze_count() - self._alive, sys.getallocatedblocks()
            if self._frozen_estimate > threshold // 2:
                self._collect_all()

    def _has_grown_by(self, blocks: int) -> bool:
        """Return True if the heap has stayed larger by `blocks` for a while.

        Short growth is normal: reference counting frees most frozen objects, and a large statement's objects when it
        ends.
        """
        now_s = time.monotonic()
        if sys.getallocatedblocks() - self._blocks <= blocks:
            self._grown_s = math.inf
            return False
        self._grown_s = min(self._grown_s, now_s)
        return now_s - self._grown_s >= _MIN_GROWTH_DURATION_S

    def _collect_all(self) -> None:
        gc.unfreeze()
        self._collect_and_freeze()

    def _collect_and_freeze(self) -> None:
        gc.collect()
        gc.freeze()
        self._alive, self._frozen_estimate = gc.get_freeze_count(), 0
        self._blocks = sys.getallocatedblocks()

    def _on_collection(self, phase: str, _: dict[str, int]) -> None:
        now_s = time.perf_counter()
        if phase == "start":
            self._began_s = now_s
        else:
            self._young_collections += 1
            self.max_pause_s = max(self.max_pause_s, now_s - self._began_s)
