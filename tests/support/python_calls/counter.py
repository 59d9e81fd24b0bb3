"""Read the counts that startup/sitecustomize.py keeps in other processes."""

from __future__ import annotations

import json
import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.support.cluster import ROOT, wait_for

#: Background work on the last commits ends within this time.
_SETTLE_S = 2.0
#: Python has collected the last commits after this time.
_COLLECTION_S = 0.2


class Function(NamedTuple):
    process: str
    thread: str
    name: str


@dataclass(frozen=True)
class Calls:
    """Holds the calls that some work caused outside the applier, less those of an equally long idle period."""

    by_function: dict[Function, float]
    took_s: float
    idle_per_s: float

    @property
    def total(self) -> float:
        return sum(self.by_function.values())

    @property
    def added(self) -> float:
        """Return the total without the credit for functions that ran less often than when idle."""
        return sum(calls for calls in self.by_function.values() if calls > 0)

    def format_top(self, count: int, commits: int) -> str:
        """List the most frequent functions with their calls per commit."""
        return "\n".join(
            f"{calls / commits:9.3f}  {one.process:8} {one.thread:16} {one.name}"
            for one, calls in Counter(self.by_function).most_common(count)
        )


def build_environment(directory: Path, code: Path = ROOT) -> dict[str, str]:
    """Return the variables with which processes count their calls, and report them in `directory`."""
    startup = Path(__file__).with_name("startup")
    return {"PYTHONPATH": f"{startup}:{code}", "PYTHON_CALLS_DIRECTORY": str(directory)}


def count_calls(directory: Path, processes: Mapping[int, str], work: Callable[[], None], idle_s: float) -> Calls:
    """Count the calls of `processes`, which maps pids to labels, during `work` and for `idle_s` before and after it."""

    def measure(action: Callable[[], None]) -> tuple[Counter[Function], float]:
        read_counts(directory, processes)
        began_s = time.monotonic()
        action()
        time.sleep(_COLLECTION_S)
        return read_counts(directory, processes), time.monotonic() - began_s

    def measure_idle() -> tuple[Counter[Function], float]:
        time.sleep(_SETTLE_S)
        return measure(lambda: time.sleep(idle_s))

    idle_before = measure_idle()
    busy, took_s = measure(work)
    # One-time work in an idle period would make the commits look cheaper, so the quieter period counts.
    idle, idle_took_s = min(idle_before, measure_idle(), key=lambda period: period[0].total() / period[1])
    by_function = {one: busy[one] - idle[one] * took_s / idle_took_s for one in busy | idle}
    return Calls(by_function, took_s - _COLLECTION_S, idle.total() / idle_took_s)


def read_counts(directory: Path, processes: Mapping[int, str]) -> Counter[Function]:
    """Return the calls since the last time."""
    counts: Counter[Function] = Counter()
    for pid in processes:
        os.kill(pid, signal.SIGUSR2)
    for pid, process in processes.items():
        path = directory / f"{pid}.json"
        wait_for(path.exists, 60, f"the counts of the {process} process", every_s=0.005)
        for thread, file, name, calls in json.loads(path.read_text()):
            if not thread.startswith("applier"):
                module = re.sub(r".*/(aurora_mysql|site-packages|python3\.\d+)/", "", file).removeprefix(f"{ROOT}/")
                counts[Function(process, re.sub(r"[-_]\d+", "", thread), f"{module}:{name}")] += calls
        path.unlink()
    return counts
