"""The data directory: the cluster's identity, its instances, and the files through which processes find each other.

    cluster.json      identity, format, instances and chosen ports (written only by the supervisor)
    *-port            the routing and PostgreSQL ports; earlier releases would reject them in cluster.json
    admin-password    the administrator's initial password, 0600; encrypted in an encrypted cluster
    run/              supervisor.json, <instance>.json, config.json, the supervisor's lock; token, 0600
    instances/<id>/   an instance's DuckDB file, which can be rebuilt
    volume/az-*/      the data: redo copies and checkpoint chunks
    machine/          the roster of a multi-machine cluster (network/node_directory.py)
    manager/          the manager's state and clusters (manager_dir.py)
    managed/          settings that the manager gives this cluster (managed_settings.py)
    replaced-keys     the keys that rotations have replaced (replaced_keys.py)
    earlier-backups   the paths in buckets that the cluster has left (earlier_backups.py)
    log/              one file per process; log/<id>/ has an instance's audit, slow and general logs
    .gitignore        keeps the whole directory out of a git repository

Only the owner has access. Parts may be symbolic links to other locations. The directory may also be the top of a volume
that belongs to root (util/private_files.py).
"""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import fcntl
import json
import os
import secrets
import string
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, NotRequired, TypedDict, Unpack

from aurora_mysql import __version__
from aurora_mysql.cluster.state.config import ClusterConfig, InitialSettings, InstanceSpec
from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, VolumeFormatError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.location import read_moved_backend
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.location_hints import LocationHintFiles
from aurora_mysql.util import path_checks
from aurora_mysql.util.clock_periods import read_boot_id
from aurora_mysql.util.durable_files import make_directory, strip_temporary_suffix, write_durably
from aurora_mysql.util.formats import READABLE_FORMATS, ClusterFormats, FormatState, StoredFormats
from aurora_mysql.util.private_files import check_owner, list_content, make_owned_private, make_private

#: 1 had no `medium`, 2 no `root_key_id`, 3 no `metrics_port` of members, 4 no `chosen_ports`. A cluster on one machine
#: stays at 5, which has no `machine` and no `instance_prefix`. 7 adds the required formats, and is written only once
#: there are any, because this number is all that makes release 0.5 and earlier refuse the directory.
FORMAT_VERSION = 7
_SEVERAL_MACHINES_VERSION = 6
_ONE_MACHINE_VERSION = 5

#: The name of the router process in run/ and log/. No instance id has a dot.
ROUTER = "machine.router"
_RESTARTING_SUPERVISOR = "supervisor.restarting"

#: Files that a failed first start may have left before it created the cluster, and those of `aurora-mysql api`. The
#: writer of release 0.6 creates its ballast again in a directory that was emptied.
_LEFTOVERS = ("run", "log", "admin-password", ".gitignore", "manager", "held-back", "replaced-keys")
#: These folders have what was left of a deleted directory (deleted_remains.py).
SET_ASIDE_PREFIX = "deleted-"

#: Marks an encrypted administrator's password.
_ENCRYPTED_PREFIX = "sealed:"
_PASSWORD_PURPOSE = "administrator's password"
_PORT_FILES = {
    "routing_port": "routing-port",
    "postgresql_port": "postgresql-port",
    "postgresql_reader_port": "postgresql-reader-port",
}


@dataclass(slots=True)
class ClusterState:
    """The content of cluster.json. The field names are part of the stored format.

    Attributes:
        readers_configured: the number of readers in the configuration at the last start.
        root_key_id: the id of the root key; empty if the cluster is not encrypted.
        chosen_ports: which of `port`, `reader_port` and `routing_port` were picked automatically.
        machine: this machine's name in a multi-machine cluster.
        initial_settings: what the cluster's creator chose. Only the first writer reads them.
        instance_prefix: the prefix of this machine's instance ids.
        routing_port, postgresql_port, postgresql_reader_port: 0 if the endpoint is off. Each has a file of its own.
        formats: see format_activation.py. Its keys are stored at the top level.
    """

    cluster_id: str
    name: str
    port: int = 0
    reader_port: int = 0
    readers_configured: int = -1
    members: list[InstanceSpec] = field(default_factory=list)
    last_writer: str = ""
    medium: ChunkBackend = field(default_factory=ChunkBackend)
    root_key_id: str = ""
    chosen_ports: list[str] = field(default_factory=list)
    machine: str = ""
    instance_prefix: str = "instance"
    routing_port: int = 0
    postgresql_port: int = 0
    postgresql_reader_port: int = 0
    initial_settings: InitialSettings = field(default_factory=InitialSettings)
    formats: FormatState = field(default_factory=FormatState)


class ProcessDetails(TypedDict, total=False):
    """Only some kinds of process publish these."""

    #: The command line of a process that the supervisor runs beside the instances.
    command: list[str]
    #: The host and the port on which the router listens.
    address: list[str | int]
    #: The port on which an instance accepts links, once it has started.
    link_port: int


class ProcessInfo(ProcessDetails):
    """This is the content of run/NAME.json. `stop` also reads those of releases without the optional keys."""

    pid: int
    start_time: int | None
    #: 0 if the process takes no requests.
    control_port: int
    #: The kernel's id of the boot from which `start_time` counts.
    boot_id: NotRequired[str]
    #: The release, and the formats that the process can read.
    version: NotRequired[str]
    formats: NotRequired[list[str]]


class DataDir:
    """Paths and the files of one data directory."""

    def __init__(self, root: Path) -> None:
        self.root = root.absolute()
        self.run = self.root / "run"
        self.logs = self.root / "log"
        self.load_histories = self.root / "load"
        self.state_path = self.root / "cluster.json"
        self.password_path = self.root / "admin-password"
        #: A machine of `[machines] peers` locks this while it prepares the directory.
        self.peers_lock_path = self.run / "peers.lock"
        self.formats = ClusterFormats(self.root)

    def instance(self, instance_id: str) -> Path:
        return self.root / "instances" / instance_id

    def query_logs(self, instance_id: str) -> Path:
        return self.logs / instance_id

    @property
    def upgrade_lock_path(self) -> Path:
        return self.run / "upgrade.lock"

    def is_upgrading(self) -> bool:
        """Return whether an `upgrade` command holds its lock."""
        try:
            with self.upgrade_lock_path.open() as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:  # the file exists only after the first upgrade
            return isinstance(error, BlockingIOError)
        return False

    def log(self, name: str) -> Path:
        """Return the path of a process's log file."""
        return self.logs / f"{name}.log"

    def check_owner(self) -> None:
        """Raise ConfigError if the directory, or the cluster in a volume's top directory, is another account's."""
        check_owner(self.root, marker=self.state_path.name)

    def exists(self) -> bool:
        """Return whether there is a cluster. Raises ConfigError if the directory is another account's or unreadable."""
        self.check_owner()
        try:
            return path_checks.exists(self.state_path)
        except OSError as error:
            raise ConfigError(f"{self.state_path} can't be read: {error.strerror}") from None

    def initialise(self, config: ClusterConfig) -> ClusterState:
        """Create the directory of a new cluster, without its volume and password.

        Raises:
            ConfigError: the directory has other content, or can't be written.
        """
        self.check_unused()
        self.prepare_run()
        self.exclude_from_git()
        formats = FormatState(READABLE_FORMATS, READABLE_FORMATS)
        return ClusterState(str(uuid.uuid4()), config.name, medium=config.medium, formats=formats)

    def check_unused(self) -> None:
        """Create the directory if necessary. Raises ConfigError if it has other content, or can't be written."""
        try:
            make_directory(self.root)
            names = [entry.name for entry in list_content(self.root)]
        except OSError as error:
            raise ConfigError(f"data directory {self.root}: {error.strerror}") from None
        if foreign := [name for name in names if not _is_leftover(name)]:
            raise ConfigError(
                f"data directory {self.root} has no cluster.json but is not empty ({foreign[0]}): choose another one"
            )

    def exclude_from_git(self) -> None:
        """Make git ignore this directory, so that its data, keys and passwords are not committed by accident."""
        if not path_checks.exists(path := self.root / ".gitignore"):
            write_durably(path, b"*\n", mode=0o600)

    def save_password(self, password: str, root: RootKey | None) -> None:
        """Store the administrator's password, encrypted if the cluster is. An empty one is replaced by a random one."""
        text = password or _generate_password()
        if root is not None:
            ciphertext = encrypt_bytes(root, _PASSWORD_PURPOSE, text.encode(), b"")
            text = _ENCRYPTED_PREFIX + base64.b64encode(ciphertext).decode()
        self.write_password_file(text)

    def write_password_file(self, text: str) -> None:
        """Replace the content of the password file, which may be a symbolic link."""
        write_durably(self.password_path.resolve(), text.encode(), mode=0o600, make_parents=False)

    def password(self, root: RootKey | None) -> str:
        """Return the administrator's initial password.

        Raises:
            ConfigError: the file is missing, or is encrypted with another root key.
        """
        try:
            text = self.password_path.read_text()
        except FileNotFoundError as error:  # as after the restore of a snapshot, which has only the password's hash
            raise ConfigError(
                f"{self.password_path}: {error.strerror}. Store the password with `aurora-mysql password reset`,"
                " or for a cluster of the API with `aws rds modify-db-cluster --master-user-password`"
            ) from None
        except OSError as error:
            raise ConfigError(f"{self.password_path}: {error.strerror}") from None
        if not text.startswith(_ENCRYPTED_PREFIX):
            return text
        ciphertext = base64.b64decode(text.removeprefix(_ENCRYPTED_PREFIX))
        plaintext = None if root is None else decrypt_bytes(root, _PASSWORD_PURPOSE, ciphertext, b"")
        if plaintext is None:
            raise ConfigError(f"{self.password_path} can't be read without this cluster's key")
        return plaintext.decode()

    def read_initial_password(self, root: RootKey | None) -> str:
        """Return :meth:`password`, or an empty string if its file was deleted."""
        return self.password(root) if path_checks.exists(self.password_path) else ""

    def prepare_run(self) -> None:
        """Create the runtime directories and the token that authenticates processes, and restrict access to the owner.

        Raises:
            ConfigError: part of the directory belongs to another user.
        """
        self.check_owner()
        make_directory(self.run)
        self.logs.mkdir(exist_ok=True)
        make_private(self.root)
        if not path_checks.exists(self.token_path):
            with contextlib.suppress(FileExistsError):  # another process was faster, and already uses its token
                write_durably(self.token_path, secrets.token_hex(24).encode(), mode=0o600, replace=False)

    def restrict_external_paths(self, state: ClusterState) -> None:
        """Restrict access to the cluster's files outside the data directory, which an older version may have left open.

        Unrelated files in those locations are not changed.
        """
        names = ["supervisor", ROUTER, *(spec.id for spec in state.members)]
        layout = default_layout(self.root)
        parts = [self.log(name) for name in names] + [self.instance(name) for name in names]
        parts += {copy.path.parent for copy in layout}
        parts += [self.root / copy.path for copy in (*layout, *LocationHintFiles(layout).load())]
        inside = self.root.resolve()
        for part in parts:
            if path_checks.exists(part) and not part.resolve().is_relative_to(inside):
                make_owned_private(part)

    @property
    def token_path(self) -> Path:
        return self.run / "token"

    def token(self) -> str:
        return self.token_path.read_text()

    def load(self, config: ClusterConfig | None = None) -> ClusterState:
        """Read cluster.json.

        Raises:
            ConfigError: the file is unreadable or another user's, or its name or chunk store differs from `config`.
            VolumeFormatError: a newer version wrote the file.
        """
        self.check_owner()
        try:
            document = json.loads(self.state_path.read_text())
            version = document["format_version"]
            formats = FormatState.from_json(document, str(self.root))
            if version > FORMAT_VERSION:
                raise VolumeFormatError(
                    f"{self.root} has format {version}, this version reads {FORMAT_VERSION}: use a newer one"
                )
            members = [InstanceSpec(**member) for member in document.pop("members")]
            for key in ("format_version", *StoredFormats.__annotations__):
                document.pop(key, None)
            medium = ChunkBackend(**document.pop("medium", {}))
            medium = medium if medium.url else read_moved_backend(self.root / "volume")
            document.update({name: _read_port(self.root / file) for name, file in _PORT_FILES.items()})
            state = ClusterState(**document, members=members, medium=medium, formats=formats)
        except FileNotFoundError:
            if path_checks.exists(self.peers_lock_path):
                raise ConfigError(
                    f"{self.root} has not joined its peers' cluster yet: `aurora-mysql start` says what it waits for"
                ) from None
            raise ConfigError(
                f"{self.root} is not a cluster data directory (no cluster.json): specify the right one with --data-dir"
            ) from None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise ConfigError(f"{self.state_path} can't be read: {error}") from None
        if config is not None and config.name != state.name:
            raise ConfigError(
                f"{self.root} belongs to cluster {state.name!r}, the configuration is for {config.name!r}"
            )
        if config is not None and config.medium.url and not state.medium.url and self._stores_no_zone():
            return state  # only the zones know of a move, and the instances follow them
        if config is not None and config.medium not in (ChunkBackend(), state.medium):
            raise ConfigError(
                f"the chunks of {self.root} are in {state.medium.url or 'its volume'}; the configuration says"
                f" {config.medium.url}" + ("" if state.medium.url else ": move them with `aurora-mysql bucket move`")
            )
        if config is not None and config.medium.url:
            state.medium = config.medium  # its credentials may have changed
        return state

    def _stores_no_zone(self) -> bool:
        node_dir = NodeDirectory(self.root)
        return node_dir.exists and node_dir.name not in node_dir.roster.kept_by

    def save(self, state: ClusterState) -> None:
        document = {"format_version": FORMAT_VERSION, **dataclasses.asdict(state), "medium": state.medium.to_dict()}
        ports = {self.root / file: document.pop(name) for name, file in _PORT_FILES.items()}
        if not state.initial_settings:  # earlier releases reject the key
            del document["initial_settings"]
        if not state.machine:
            del document["machine"], document["instance_prefix"]
        del document["formats"]
        document.update(state.formats.to_json())
        if not state.formats.required:
            document["format_version"] = _SEVERAL_MACHINES_VERSION if state.machine else _ONE_MACHINE_VERSION
        write_durably(self.state_path, json.dumps(document, indent=2).encode(), make_parents=False)
        for path, port in ports.items():
            if port != _read_port(path):
                write_durably(path, f"{port}\n".encode(), make_parents=False)

    # -- processes ----------------------------------------------------------------------------------------------

    def lock_supervisor(self) -> IO[str]:
        """Take the supervisor's exclusive lock, which is held until the returned file is closed.

        Raises:
            ConfigError: another supervisor is running on this directory.
        """
        refusal = f"a supervisor is already running on {self.root} (see `aurora-mysql status`)"
        return lock_file(self.run / "supervisor.lock", refusal)

    def register_process(self, name: str, control_port: int, pid: int = 0, **extra: Unpack[ProcessDetails]) -> None:
        """Publish the pid and control port of this process, or of `pid`, in run/NAME.json."""
        pid = pid or os.getpid()
        document: ProcessInfo = {
            "pid": pid,
            "start_time": process_start_time(pid),
            "boot_id": read_boot_id(),
            "control_port": control_port,
            **extra,
            "version": __version__,
            "formats": sorted(READABLE_FORMATS),
        }
        write_durably(self.run / f"{name}.json", json.dumps(document).encode(), make_parents=False)

    def find_process(self, name: str) -> ProcessInfo | None:
        """Return the published details of the process `name`, or None if it is not running."""
        found = _read_running_process(self.run / f"{name}.json")
        if found is None and name == "supervisor":
            return _read_running_process(self.run / _RESTARTING_SUPERVISOR)
        return found

    def keep_supervisor_registered(self) -> None:
        """Let the supervisor be found, without a control port, while it re-executes itself and so has no file.

        The manager would otherwise start a second one. The entry lapses with the process, so nobody has to remove it.
        """
        if (process := self.find_process("supervisor")) is not None:
            content = json.dumps({**process, "control_port": 0}).encode()
            write_durably(self.run / _RESTARTING_SUPERVISOR, content, make_parents=False)

    def find_control_port(self, name: str) -> int:
        """Return the port for requests to the process `name`, or 0 if it is not running or takes none."""
        process = self.find_process(name)
        return 0 if process is None else process["control_port"]


def _read_running_process(path: Path) -> ProcessInfo | None:
    try:
        document: ProcessInfo = json.loads(path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return document if is_process_running(document) else None


def lock_file(path: Path, refusal: str) -> IO[str]:
    """Lock `path` until the returned file is closed. Raises ConfigError with `refusal` if it is already locked."""
    file = path.open("a+")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        file.close()
        raise ConfigError(refusal) from None
    return file


def _is_leftover(name: str) -> bool:
    """Return whether an interrupted creation of a cluster can leave a file of this name."""
    target = strip_temporary_suffix(name)
    if name.startswith(SET_ASIDE_PREFIX):
        return True
    return target in _LEFTOVERS or (target == "cluster.json" and name != target)


def _generate_password() -> str:
    alphabet = string.ascii_letters + string.digits
    return "".join(secrets.choice(alphabet) for _ in range(16))


def is_process_running(process: ProcessInfo) -> bool:
    """Return whether the process that has published `process` still runs.

    A container's processes get the same pids at each start, and its volume may come from another boot or machine.
    """
    known_boot_ids = {process.get("boot_id", ""), read_boot_id()} - {""}
    if process["start_time"] is None or len(known_boot_ids) > 1:
        return False
    return process_start_time(process["pid"]) == process["start_time"]


def process_start_time(pid: int) -> int | None:
    """Return the start time in clock ticks since boot, which detects pid reuse, or None if `pid` is not running."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()
    # The main thread is a zombie while a killed process's other threads wait for the disk. Until the last thread has
    # ended, the process keeps its ports and its locks.
    has_other_threads = int(fields[17]) > 1
    return None if fields[0] in "ZX" and not has_other_threads else int(fields[19])


def _read_port(path: Path) -> int:
    try:
        return int(path.read_text())
    except FileNotFoundError:
        return 0
    except (OSError, ValueError) as error:
        raise ConfigError(f"{path} can't be read: {error}") from None
