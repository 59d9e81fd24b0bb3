"""Report the CPUs that this process may use: those of its affinity mask, or fewer if a control group has a quota."""

from __future__ import annotations

import math
import os
from pathlib import Path

from aurora_mysql.util.control_groups import GROUPS, OWN_GROUPS, find_groups, read_optional

#: The files that together have the quota and its period, by cgroup version.
_QUOTA_FILES = {1: ("cpu.cfs_quota_us", "cpu.cfs_period_us"), 2: ("cpu.max",)}


def read_cpu_limit(groups: Path = GROUPS, own_groups: Path = OWN_GROUPS) -> float:
    """Return the CPU seconds that this process can get in a second. With a quota, this may be a fraction."""
    limit: float = len(os.sched_getaffinity(0))
    for group, version in find_groups("cpu", groups, own_groups).items():
        words = [word for name in _QUOTA_FILES[version] for word in read_optional(group / name).split()]
        if len(words) == 2 and all(word.isdigit() and int(word) for word in words):  # "max" and -1 mean no quota
            limit = min(limit, int(words[0]) / int(words[1]))
    return limit


def count_cpus() -> int:
    """Return the number of CPUs for which to start threads. Rounding up lets them use all of a quota."""
    return math.ceil(read_cpu_limit())
