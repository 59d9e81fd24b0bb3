"""Find out whether a process of an earlier release still runs, which must not meet a newer manifest.

Such a process would take the manifest for damaged, and collect its chunks.
"""

from __future__ import annotations

import json
import logging

from aurora_mysql.cluster.state.data_dir import DataDir, process_start_time
from aurora_mysql.cluster.state.manager_dir import find_managed_config
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.manifest import FORMAT_VERSION
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.storage.remote.methods import StorageRpc
from aurora_mysql.storage.remote.wire import call_remote

log = logging.getLogger(__name__)

#: This process reads no manifest, and an upgrade need not restart it.
_ETCD_FILE = "machine.etcd.json"


def find_local_format(directory: DataDir) -> int:
    """Return the newest manifest format that all of this machine's processes are known to read. Raises OSError."""
    formats = [FORMAT_VERSION]
    if find_managed_config(directory.root) is not None:  # the manager deletes this cluster's snapshots
        formats.append(find_local_format(DataDir(directory.root.absolute().parents[2])))
    for path in directory.run.glob("*.json"):
        try:
            process = json.loads(path.read_bytes())
            if path.name != _ETCD_FILE and process_start_time(process["pid"]) == process["start_time"]:
                formats.append(process.get("manifest_format", 0))
        except (FileNotFoundError, ValueError, KeyError, TypeError) as error:
            log.debug("%s describes no process: %r", path, error)
    return min(formats)


def is_upgraded(directory: DataDir) -> bool:
    """Return True if every machine has confirmed that its processes read this release's manifests. This blocks."""
    locator = get_locator(directory.root)
    try:
        machines = locator.node_dir.roster.machines if locator.node_dir.exists else ()
        formats = [call_remote(locator.link(machine.name), StorageRpc.manifest_format()) for machine in machines]
        return min([find_local_format(directory), *formats]) >= FORMAT_VERSION
    except (OSError, StorageError) as error:  # an earlier release refuses the request
        log.debug("manifests keep their earlier format: %s", error)
        return False
