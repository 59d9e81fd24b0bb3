"""Read CPU time and memory usage from /proc."""

from __future__ import annotations

import os
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path


def cpu_s(pid: int) -> float:
    """Return the CPU seconds used by all threads of the process, including finished ones."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def precise_cpu_s(pid: int) -> float:
    """Return :func:`cpu_s` with a resolution of nanoseconds, from the clock that clock_getcpuclockid(3) names."""
    return time.clock_gettime(~pid << 3 | 2)


def read_tree_cpu_s(root_pid: int) -> float:
    """Return the CPU seconds of a process and all its descendants, including those that have ended."""
    children = defaultdict(list)
    ticks = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(FileNotFoundError, ProcessLookupError):  # the process has ended
            fields = Path(f"/proc/{name}/stat").read_text().rpartition(")")[2].split()
            children[int(fields[1])].append(int(name))
            ticks[int(name)] = sum(map(int, fields[11:15]))

    def add_ticks(pid: int) -> int:
        return ticks[pid] + sum(map(add_ticks, children[pid]))

    return add_ticks(root_pid) / os.sysconf("SC_CLK_TCK")


def list_threads(pid: int) -> set[int]:
    return {int(entry.name) for entry in Path(f"/proc/{pid}/task").iterdir()}


def thread_cpu_s(pid: int, thread_id: int) -> float:
    """Return the CPU seconds that one thread has used."""
    return int(Path(f"/proc/{pid}/task/{thread_id}/schedstat").read_text().split()[0]) / 1e9


def find_threads(pid: int, prefix: str) -> list[int]:
    """Return the ids of the threads whose names start with `prefix`."""
    found = []
    for thread_id in list_threads(pid):
        with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            if Path(f"/proc/{pid}/task/{thread_id}/comm").read_text().startswith(prefix):
                found.append(thread_id)
    return found


def read_disk_bytes(pid: int) -> int:
    """Return the bytes that the process has read from disk, as opposed to the kernel's page cache."""
    return int(Path(f"/proc/{pid}/io").read_text().partition("read_bytes:")[2].split()[0])


def read_busy_s() -> float:
    """Return the CPU time that the whole machine has used since boot."""
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def stolen_s() -> float:
    """Return this virtual machine's CPU steal time since boot."""
    fields = Path("/proc/stat").read_text().split(maxsplit=9)
    return int(fields[8]) / os.sysconf("SC_CLK_TCK")


def resident_kib(pid: int) -> int:
    """Return the resident set size, including shared libraries."""
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0])


def anonymous_kib(pid: int) -> int:
    """Return the anonymous resident memory. File pages are excluded because their eviction can hide growth."""
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("RssAnon:")[2].split()[0])


def share_kib(pid: int) -> int:
    """Return the proportional set size, which divides shared pages among the processes that map them."""
    text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    return int(text.partition("\nPss:")[2].split()[0])
