"""Divide `[engine] memory_bytes` among the parts of an instance."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

MIN_TOTAL_BYTES = 128 << 20
#: A reader that lacks more than this reads the volume anyway, so the writer has no use for more recent redo.
_MAX_RECENT_REDO_BYTES = 16 << 20
_RECENT_REDO_DIVISOR = 32


class _Share(NamedTuple):
    weight: int
    min_bytes: int


#: By setting. Without overrides, a weight is in 32nds of the total.
_SHARES = {
    "memory_limit_bytes": _Share(12, 64 << 20),
    "plan_cache_bytes": _Share(1, 4 << 20),
    "uncommitted_rows_bytes": _Share(4, 8 << 20),
    "row_store_bytes": _Share(14, 16 << 20),
}
SHARED_SETTINGS = tuple(_SHARES)


def size_recent_redo(total_bytes: int) -> int:
    """Return the bytes of redo that the writer keeps for readers that reconnect. A total of 0 means none is set."""
    return min(total_bytes // _RECENT_REDO_DIVISOR, _MAX_RECENT_REDO_BYTES) or _MAX_RECENT_REDO_BYTES


def divide_memory(total_bytes: int, overrides: Mapping[str, int]) -> dict[str, int]:
    """Return the value of each of `SHARED_SETTINGS`. Those without an override share what the others leave.

    The sum exceeds the total only if the overrides leave less than the minimums.
    """
    sizes = dict(overrides)
    # The shares that are closest to their minimums come first, so that the others make up for them.
    names = sorted(_SHARES.keys() - sizes, key=lambda name: _SHARES[name].weight / _SHARES[name].min_bytes)
    for place, name in enumerate(names):
        left_bytes = total_bytes - size_recent_redo(total_bytes) - sum(sizes.values())
        left_weight = sum(_SHARES[other].weight for other in names[place:])
        sizes[name] = max(left_bytes * _SHARES[name].weight // left_weight, _SHARES[name].min_bytes)
    return sizes


def list_memory_warnings(total_bytes: int, sizes: Mapping[str, int], machine_bytes: int) -> list[str]:
    """Describe the limits that one instance can't keep. `sizes` has `SHARED_SETTINGS`, and a total of 0 is unset."""
    warnings, sum_bytes = [], sum(sizes.values())
    parts = ", ".join(f"{name} {size >> 20:,} MiB" for name, size in sizes.items() if size)
    shares = f"the memory settings add up to {sum_bytes >> 20:,} MiB ({parts})"
    total = f"memory_bytes is {total_bytes >> 20:,} MiB"
    if 0 < total_bytes < sum_bytes:
        warnings.append(f"[engine] {total}, but {shares}: each instance may take that sum")
    if max(total_bytes, sum_bytes) > machine_bytes:
        warnings.append(
            f"[engine] {total if total_bytes >= sum_bytes else shares} for each instance, but this machine or "
            f"container has {machine_bytes >> 20:,} MiB: the system may kill an instance when its caches fill"
        )
    return warnings
