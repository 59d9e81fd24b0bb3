"""Find the control groups (cgroups) whose limits apply to this process, in version 1 and 2."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

GROUPS = Path("/sys/fs/cgroup")
OWN_GROUPS = Path("/proc/self/cgroup")


def find_groups(controller: str, groups: Path, own_groups: Path) -> dict[Path, Literal[1, 2]]:
    """Return the version of each group of this process, and of its ancestors, by directory. Some may not exist."""
    # Inside a container with cgroup v1, the root of the hierarchy is the container's own group.
    found: dict[Path, Literal[1, 2]] = {groups / controller: 1}
    for line in read_optional(own_groups).splitlines():
        _, controllers, name = line.split(":", 2)
        if not controllers or controller in controllers.split(","):
            root = groups / controller if controllers else groups
            own = root / name.lstrip("/")
            for group in (own, *own.parents):
                if group.is_relative_to(root):
                    found[group] = 1 if controllers else 2
    return found


def read_optional(path: Path) -> str:
    """Return the content of a file of the kernel, or an empty string."""
    try:
        return path.read_text()
    except OSError:  # Which files exist depends on the system and the cgroup version.
        return ""
