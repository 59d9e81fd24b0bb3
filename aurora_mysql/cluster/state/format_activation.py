"""Turn on a format (util/formats.py) once all processes of all machines can read it.

A machine requires a format when all machines can read it, and activates it when all machines require it. A format is
therefore written only after every data directory has begun to refuse the releases that can't read it.
"""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Sequence

from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER, find_home
from aurora_mysql.cluster.state.process_versions import list_running
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.formats import READABLE_FORMATS, FormatState, find_oldest_release

log = logging.getLogger(__name__)


@dataclasses.dataclass(frozen=True, slots=True)
class MachineFormats:
    """This is what all processes of a machine can read, and what it has stored. It is empty for a silent machine."""

    readable: frozenset[str] = frozenset()
    stored: FormatState = dataclasses.field(default_factory=FormatState)


def decide_formats(own: MachineFormats, others: Sequence[MachineFormats]) -> FormatState:
    """Return the state that this machine should store. `others` has an entry for every other machine."""
    # Another machine may have seen all reports before a third one failed.
    proved = own.readable & frozenset[str]().union(*(other.stored.active for other in others))
    required = own.stored.required | proved | own.readable.intersection(*(other.readable for other in others))
    agreed = required.intersection(own.readable, *(other.stored.required for other in others))
    return FormatState(required, own.stored.active | proved | agreed)


def find_readable(directory: DataDir) -> frozenset[str]:
    """Return the formats that all processes which use this directory can read. Raises OSError or StorageError."""
    limits = [process.formats for process in list_running(directory) if not process.is_retired]
    if (home := find_home(directory)) is not None:
        if (manager := home.find_process(MANAGER)) is not None:
            limits.append(frozenset(manager.get("formats", ())))
        if NodeDirectory(home.root).exists:  # the manager may extend this cluster to any of those machines
            limits.append(home.formats.read().active)
    return READABLE_FORMATS.intersection(*limits)


def choose_initial_formats(directory: DataDir, inherited: frozenset[str] = frozenset()) -> FormatState:
    """Return the formats of a new cluster: all of them, unless the API creates it during a rolling upgrade."""
    names = inherited | find_readable(directory)
    return FormatState(names, names)


def advance_formats(directory: DataDir, state: ClusterState, others: Sequence[MachineFormats]) -> None:
    """Store the result of :func:`decide_formats`, and then put it into `state`. Raises OSError or StorageError."""
    formats = decide_formats(MachineFormats(find_readable(directory), state.formats), others)
    if formats != state.formats:
        directory.save(dataclasses.replace(state, formats=formats))
        state.formats = formats
        text = "this data directory now needs release %s or later; active formats: %s"
        log.info(text, find_oldest_release(formats.required), ", ".join(sorted(formats.active)) or "none yet")
