"""Tell which zones of a cluster would fail together, because they share a machine or a disk."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from aurora_mysql.cluster.process.status_document import CopyDocument
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.util.background_probe import BackgroundProbe

_PROBE_INTERVAL_S, _PROBE_TIMEOUT_S = 60.0, 0.2


class Placement:
    """Looks up the file systems of storage copies on threads of their own, so that a hung disk delays no page."""

    def __init__(self, _: Manager) -> None:
        self._probe = BackgroundProbe[str, int | None]("copy-device", _PROBE_INTERVAL_S)

    async def describe(self, copies: Sequence[CopyDocument]) -> str | None:
        """Return a notice if the copies in a volume's status are all on this machine, and otherwise None."""
        if not copies or any(copy.get("machine") for copy in copies):
            return None
        probes = {copy["path"]: partial(_read_device, copy["path"]) for copy in copies}
        return describe_shared_disks(copies, await asyncio.to_thread(self._probe.poll, probes, _PROBE_TIMEOUT_S))


def _read_device(path: str) -> int | None:
    try:
        return Path(path).stat().st_dev
    except OSError:
        return None  # the copy's own state reports the failure


def describe_shared_disks(copies: Sequence[CopyDocument], devices: Mapping[str, int | None]) -> str:
    """Return the notice for copies on one machine. `devices` has the file system of each path, if it is known."""
    zones_by_device: dict[int, set[str]] = {}
    for copy in copies:
        if (device := devices.get(copy["path"])) is not None:
            zones_by_device.setdefault(device, set()).add(copy["az"])
    shared = sorted({tuple(sorted(zones)) for zones in zones_by_device.values() if len(zones) > 1})
    if shared == [tuple(sorted({copy["az"] for copy in copies}))] and len(zones_by_device) == 1:
        return "All zones share one machine and one disk. If that disk is lost, so are all copies."
    disks = "".join(f" Zones {' and '.join(zones)} share a disk." for zones in shared)
    return f"All zones share one machine, and stop together if it fails.{disks}"
