"""Track the size of the volume against its limit. No I/O.

The size is the newest checkpoint plus the redo since. Backup history (older redo, checkpoints, snapshots) is not
counted; it has its own time and size limits.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.util.lsn import Lsn


@dataclass(frozen=True, slots=True)
class VolumeLimits:
    """The volume grows in protection groups of `group_bytes`, up to as many as fit in `max_bytes`."""

    group_bytes: int = 10 << 30
    max_bytes: int = 128 << 40

    @property
    def capacity_bytes(self) -> int:
        return max(1, self.max_bytes // self.group_bytes) * self.group_bytes

    def groups(self, used_bytes: int) -> int:
        """Return the number of protection groups in use."""
        return max(1, -(-used_bytes // self.group_bytes))


@dataclass(frozen=True, slots=True)
class VolumeSize:
    """`used_bytes` is the last measured database size (`data_bytes`) plus the redo since the newest checkpoint."""

    used_bytes: int = 0
    data_bytes: int = 0
    left_bytes: int = 0
    max_bytes: int = 0
    groups: int = 1
    group_bytes: int = 0


class SizeMeter:
    """The used size: measured periodically and incremented in between. Updates need the volume's lock."""

    def __init__(self, limits: VolumeLimits) -> None:
        self.limits = limits
        self._capacity_bytes = limits.capacity_bytes
        self._data_bytes = 0
        self.used_bytes = 0

    def record_measurement(self, data_bytes: int, redo_bytes: int) -> None:
        self._data_bytes, self.used_bytes = data_bytes, data_bytes + redo_bytes

    @property
    def may_grow(self) -> bool:
        """True while commits may write rows. The commit that reaches the limit may exceed it.

        Deletes and schema changes are always allowed, since their redo counts only until the next checkpoint.
        """
        return self.used_bytes < self._capacity_bytes

    @property
    def wants_checkpoint(self) -> bool:
        """True if the limit is near and a checkpoint would reduce the used size considerably."""
        redo_bytes = self.used_bytes - self._data_bytes
        return self.used_bytes >= self._capacity_bytes * 7 // 8 and redo_bytes >= self._capacity_bytes // 16

    def snapshot(self) -> VolumeSize:
        used, limits = self.used_bytes, self.limits
        left = max(0, self._capacity_bytes - used)
        groups = limits.groups(min(used, self._capacity_bytes))
        return VolumeSize(used, self._data_bytes, left, self._capacity_bytes, groups, limits.group_bytes)


def redo_bytes_above(segments: Sequence[tuple[Lsn, int]], lsn: Lsn) -> int:
    """Return the total size of the segments, ascending (start LSN, bytes), that may reach above `lsn`."""
    ends = [start for start, _ in segments[1:]] + [lsn + 2]
    return sum(size for (_, size), end in zip(segments, ends, strict=False) if end > lsn + 1)
