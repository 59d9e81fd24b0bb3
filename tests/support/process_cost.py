"""What a process costs, and what the machine gives: processor time and memory, read from /proc."""

from __future__ import annotations

import os
from pathlib import Path


def cpu_s(pid: int) -> float:
    """Seconds of processor time that the process has used, in all its threads, those that have ended as well."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def stolen_s() -> float:
    """Seconds for which a processor of this virtual machine had work but was not run by its host, since the start."""
    fields = Path("/proc/stat").read_text().split(maxsplit=9)
    return int(fields[8]) / os.sysconf("SC_CLK_TCK")


def resident_kib(pid: int) -> int:
    """What of it is in memory, libraries that others map as well included."""
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0])


def anonymous_kib(pid: int) -> int:
    """As :func:`resident_kib`, without pages of files: those go whenever the system likes, which may hide growth."""
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("RssAnon:")[2].split()[0])


def share_kib(pid: int) -> int:
    """As :func:`resident_kib`, but what several processes map is divided among them."""
    text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    return int(text.partition("\nPss:")[2].split()[0])
