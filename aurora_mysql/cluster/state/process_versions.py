"""List a machine's processes with their releases and the formats that they read, from their files in run/."""

from __future__ import annotations

import json
from dataclasses import dataclass

from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir, ProcessInfo, is_process_running

#: Releases before 0.6.0 report no number of their own, so these are the most that is known about them.
UP_TO_0_4 = "0.4 or earlier"
UP_TO_0_5 = "0.5 or earlier"
#: These entries have no release: the first is not a process, and etcd is not part of this project.
_IGNORED = ("config", "machine.etcd")


@dataclass(frozen=True, slots=True)
class RunningProcess:
    name: str
    pid: int
    version: str
    formats: frozenset[str]

    @property
    def is_retired(self) -> bool:
        """True for a replaced router, which reads no stored data, and may relay its last session for weeks."""
        return self.name.startswith(f"{ROUTER}.")


def get_version(process: ProcessInfo) -> str:
    """Return the release of a process, as `aurora-mysql status` shows it."""
    return process.get("version") or ("0.5" if process.get("follows_identity") else UP_TO_0_4)


def list_running(directory: DataDir) -> list[RunningProcess]:
    """Return the running processes by name. A process with several files appears once. Raises OSError."""
    found: dict[int, RunningProcess] = {}
    for path in sorted(directory.run.glob("*.json"), key=lambda path: path.stem):
        if path.stem in _IGNORED:
            continue
        try:
            process: ProcessInfo = json.loads(path.read_bytes())
            pid = process["pid"]
            is_running = is_process_running(process)
        except (FileNotFoundError, ValueError, KeyError, TypeError):  # it has just exited, or this is another file
            continue
        if is_running:
            formats = frozenset(process.get("formats", ()))
            found.setdefault(pid, RunningProcess(path.stem, pid, get_version(process), formats))
    return list(found.values())
