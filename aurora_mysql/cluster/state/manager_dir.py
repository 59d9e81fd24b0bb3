"""The manager's part of a data directory.

manager/key        the key of the other files; encrypted with the root key if the directory's cluster is encrypted
manager/state      resources, tags, identities and secrets
manager/address    the manager's URL, port, region and pid, and its DNS port
manager/ca.pem     with a DNS zone, the certificate of the authority that signs the clusters' certificates
manager/log/       the record of the calls that this machine's manager has received
manager/clusters/  the data directories of clusters that were created through the API, named by resource id
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import IO, Any, Final, NotRequired, TypedDict

from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.data_dir import DataDir, lock_file, process_start_time
from aurora_mysql.cluster.state.sealed_files import is_sealed, read_sealed, write_sealed
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.durable_files import write_durably

#: The name of the manager process in run/ and log/.
MANAGER = "machine.manager"
#: The file in run/ with the port on which the manager answers those of other machines.
MANAGER_PEERS = "machine.manager.control"
#: The table of the state with the access key that `aurora-mysql env` prints.
ADMIN_KEY_TABLE = "admin_key"
#: The tables of the state with the clusters by name, and with the resource ids of deleted clusters.
CLUSTERS_TABLE: Final = "rds.clusters"
DELETED_TABLE: Final = "rds.deleted"
#: The tables with the snapshots by name, and with the buckets of deleted clusters by resource id.
SNAPSHOTS_TABLE: Final = "rds.snapshots"
RETIRED_BUCKETS_TABLE: Final = "rds.retired_buckets"
#: The table with the names of other regions' clusters that have no secondary, by the home cluster's name of the region.
UNREPLICATED_TABLE: Final = "rds.unreplicated_elsewhere"
#: The key of the API's encrypted clusters that name none.
DEFAULT_KEY_FILE = "default.key"
#: The configuration file in the directory of a cluster of the API.
MANAGED_CONFIG = "cluster.toml"
#: Supervisors start this module by name, because they import nothing of the manager.
MANAGER_MODULE = "aurora_mysql.manager.main"


class ManagerAddress(TypedDict):
    """This is the content of manager/address. Earlier releases omit the optional keys."""

    url: str
    port: int
    region: str
    pid: int
    dns_port: NotRequired[int | None]
    #: In a container, the next manager may get the same pid.
    start_time: NotRequired[int | None]


class ManagerContent(TypedDict):
    """A bucket keeps this of the manager. Only the manager knows the types of its `tables`."""

    format_version: int
    tables: Any
    #: The text of the file DEFAULT_KEY_FILE, if it exists.
    default_key: str | None


def find_home(directory: DataDir) -> DataDir | None:
    """Return the data directory whose manager has `directory` among its clusters, or None."""
    return None if find_managed_config(directory.root) is None else DataDir(directory.root.parents[2])


def find_managed_config(root: Path) -> Path | None:
    """Return the configuration file that the manager writes into the data directory `root`, if the API created it."""
    return root / MANAGED_CONFIG if root.absolute().parts[-3:-1] == ("manager", "clusters") else None


class ManagerDir:
    """Paths and files of the manager of the data directory `home`."""

    def __init__(self, home: DataDir) -> None:
        self.home = home
        self.root = home.root / "manager"
        self.clusters = self.root / "clusters"
        self.call_log = self.root / "log"
        self.state_path = self.root / "state"
        self.authority_path = self.root / "ca.pem"
        #: `env --reset-key` creates this file, and the manager deletes it when the state has a new key.
        self.key_reset_path = self.root / "reset-admin-key"
        self._key_path, self._address_path = self.root / "key", self.root / "address"

    def lock(self) -> IO[str]:
        """Take the manager's lock until the returned file is closed. Raises ConfigError if it is taken."""
        self.clusters.mkdir(parents=True, exist_ok=True)
        refusal = f"a manager is already running on {self.home.root} (see `aurora-mysql env`)"
        return lock_file(self.root / "lock", refusal)

    def open_key(self, cluster_key: str, *, may_write: bool) -> RootKey:
        """Return the manager's key. `cluster_key` is tried if the encrypted cluster's own key has moved.

        With `may_write`, a missing key is created, and a key that is older than the cluster is encrypted.

        Raises:
            ConfigError: there is no key.
            KeyUnavailableError: the cluster's key is unavailable.
        """
        root = unlock_cluster(self.home, self.home.load(), key=cluster_key) if self.home.exists() else None
        line = read_sealed(self._key_path, root)
        if line is None and (not may_write or self.state_path.exists()):
            raise ConfigError(f"{self._key_path} does not exist")
        key = RootKey.from_line((line or "").encode()) or RootKey.generate()
        if may_write and (line is None or (root is not None and not is_sealed(self._key_path))):
            write_sealed(self._key_path, key.to_line().decode(), root)
        return key

    def read_admin_key(self, key: RootKey) -> dict[str, str]:
        """Return the `id` and `secret` of the administrator's access key. Raises ConfigError."""
        tables = json.loads(json.loads(read_sealed(self.state_path, key) or "{}").get("tables", "{}"))
        if ADMIN_KEY_TABLE not in tables:
            raise ConfigError("this manager has not received the state from the other machines yet: try again")
        return dict(tables[ADMIN_KEY_TABLE])

    def read_content(self, root: RootKey | None) -> ManagerContent | None:
        """Return the state's format, its tables and the default key, or None if there is no state.

        `root` is the root key of the directory's cluster. Raises ConfigError if a file is damaged.
        """
        key = RootKey.from_line((read_sealed(self._key_path, root) or "").encode())
        if key is None or (text := read_sealed(self.state_path, key)) is None:
            return None
        state, default_key = json.loads(text), self.root / DEFAULT_KEY_FILE
        return {
            "format_version": state["format_version"],
            "tables": json.loads(state.get("tables", "{}")),
            "default_key": default_key.read_text() if default_key.exists() else None,
        }

    def save_address(self, url: str, port: int, region: str, pid: int, dns_port: int | None = None) -> None:
        address: ManagerAddress = {"url": url, "port": port, "region": region, "pid": pid, "dns_port": dns_port}
        address["start_time"] = process_start_time(pid)
        write_durably(self._address_path, json.dumps(address).encode(), make_parents=False)

    def read_address(self) -> ManagerAddress | None:
        """Return what the last manager to listen has saved, or None if none ever did."""
        try:
            address: ManagerAddress = json.loads(self._address_path.read_text())
        except FileNotFoundError:
            return None
        return address

    def find_url(self) -> str | None:
        """Return the URL of the manager if it is listening."""
        address, process = self.read_address(), self.home.find_process(MANAGER)
        if address is None or process is None or process["pid"] != address["pid"]:
            return None
        return address["url"] if address.get("start_time", process["start_time"]) == process["start_time"] else None

    def has_data(self) -> bool:
        """Return True if the manager has clusters or snapshots of its own, which exist only on this machine."""
        return any(any(self.root.glob(f"{name}/*")) for name in ("clusters", "snapshots"))

    def list_cluster_dirs(self) -> list[DataDir]:
        """Return the data directories of the clusters that were created through the API."""
        return [DataDir(path.parent) for path in sorted(self.clusters.glob("*/cluster.json"))]
