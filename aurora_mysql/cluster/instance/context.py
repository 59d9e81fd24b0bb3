"""The identity and components of an instance, which its parts share. instance.py starts and stops them."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Literal, NamedTuple, NoReturn

from aurora_mysql.backup.archived_redo import read_with_archive
from aurora_mysql.backup.lineage import is_foreign_checkpoint
from aurora_mysql.cluster.instance.gc_tuning import GarbageCollector
from aurora_mysql.cluster.instance.idleness import Idleness
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.stall_detector import StallDetector
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.identity import IDENTITY, Identity, IdentitySettings
from aurora_mysql.cluster.state.managed_overrides import (
    BACKUP,
    RESOURCES,
    BackupWindows,
    apply_backup_windows,
    apply_resources,
)
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.core._native import LagMeter
from aurora_mysql.encryption.redo_cipher import redo_cipher
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.columnstore.file_errors import is_resource_shortage
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import (
    ConfigError,
    KeyUnavailableError,
    UnappliableError,
)
from aurora_mysql.query_logs.service import QueryLogs
from aurora_mysql.replication.service import Replication
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.storage.checkpoints.retention import Retention, log_floor_lsn
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.io.faults import FaultInjector
from aurora_mysql.storage.quorum.layout import Record, default_layout
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.redaction import redact
from replicas.checked_file import DamagedBlock
from replicas.checkpointer import Checkpointer
from replicas.history import DivergedError, RedoUnavailableError
from replicas.rebuild import RebuildCheck
from replicas.receiver import Receiver
from replicas.unusable import SetAsideFiles, mark_unusable
from replicas.warm_up import WarmUp

log = logging.getLogger(__name__)

EXIT_FENCED = 3
EXIT_FAILED = 4

Phase = Literal["starting", "available", "promoting", "stopping"]


class RegionNews(NamedTuple):
    """The supervisor's last description of the regions, when it came, and the gateway's port that leads to them."""

    status: RegionsStatus
    received_s: float
    link_port: int


class CpuMeter:
    """Measures this process's CPU use in percent of one core, over intervals of at least half a second."""

    def __init__(self) -> None:
        self._last_sample = (time.monotonic(), sum(os.times()[:2]))
        self._percent = 0.0

    def percent(self) -> float:
        now_s = time.monotonic()
        elapsed_s = now_s - self._last_sample[0]
        if elapsed_s >= 0.5:
            used_s = sum(os.times()[:2])
            self._percent = round(100 * (used_s - self._last_sample[1]) / elapsed_s, 2)
            self._last_sample = (now_s, used_s)
        return self._percent


class InstanceContext:
    """The identity of an instance, and the components that don't depend on its role. Those are None until they start.

    Raises (constructor):
        ConfigError: the cluster has no such instance. KeyUnavailableError: `root` is missing.
    """

    def __init__(self, directory: DataDir, config: ClusterConfig, instance_id: str, root: RootKey | None) -> None:
        self.directory = directory
        self.root = root
        self.managed = ManagedSettings(directory, root)
        config, self.resources = apply_resources(config, self.managed.read(RESOURCES), instance_id)
        self.config = self._configured = config
        self.state = directory.load()
        if bool(self.state.root_key_id) != (root is not None):
            raise KeyUnavailableError("this instance was started without the cluster's key")
        found = next((spec for spec in self.state.members if spec.id == instance_id), None)
        if found is None:
            raise ConfigError(f"{instance_id} is not a member of this cluster")
        self.spec = found
        #: By id, the names that the manager has given the instances.
        self.instance_names: Mapping[str, str] = {}
        self.managed.watch(IDENTITY, self._set_identity)
        self.members: list[str] = [spec.id for spec in self.state.members]
        self.locator = get_locator(directory.root)
        self.locator.set_heartbeat_timeout(config.machine_silence_s)
        #: The map of the global database as it was last read, or None if the cluster is not part of one.
        self.regions = self.locator.node_dir.regions
        self.region_news: RegionNews | None = None
        self.set_aside = SetAsideFiles(directory.instance(instance_id))
        self.cpu = CpuMeter()
        self.lag = LagMeter()
        self.garbage_collector = GarbageCollector()
        self.disk_faults = FaultInjector()
        self.receiver: Receiver | None = None
        self.warm_up: WarmUp | None = None
        self.checkpointer: Checkpointer | None = None
        self.replication: Replication | None = None
        self.query_logs: QueryLogs | None = None
        self.cipher = redo_cipher(root, self.state.cluster_id)
        layout = default_layout(directory.root)
        self.volume_reader = VolumeReader(directory.root, layout, self.state.cluster_id, cipher=self.cipher)
        self.checkpoints = CheckpointStore(
            directory.root / "volume",
            self.state.cluster_id,
            backend=self.state.medium,
            root=root,
            is_foreign=partial(is_foreign_checkpoint, self.volume_reader),
        )
        self.managed.watch(BACKUP, self._set_backup_windows)
        #: The step of the lifecycle. Unlike :attr:`status`, it doesn't depend on whether clients are accepted.
        self.phase: Phase = "starting"
        #: False until this instance has every commit that an earlier process may have served, and while it is cold.
        self.accepts_clients = False
        #: True from the start until the stored list of shapes has been planned.
        self.is_planning = False
        self.started_engine: Engine | None = None
        self.started_server: SqlServer | None = None
        self.idleness = Idleness(time.monotonic())
        self.stall_detector = StallDetector(confidential=root is not None)

    @property
    def name(self) -> str:
        """The name that clients see, which differs from the id after a rename."""
        return self.instance_names.get(self.spec.id, self.spec.id)

    @property
    def is_writer(self) -> bool:
        return self.started_engine is not None and self.started_engine.is_writer

    @property
    def may_write(self) -> bool:
        """False while this instance's log and the map make its region a secondary."""
        return self.regions is None or self.regions.may_write(self.engine.catalog.primary_term)

    @property
    def status(self) -> Phase:
        """The state that users see. An instance counts as starting while it accepts no clients."""
        return "starting" if self.phase == "available" and not self.accepts_clients else self.phase

    @property
    def services(self) -> InstanceServices | None:
        """The SQL layer's shared state and counters, or None during startup."""
        return None if self.started_server is None else self.started_server.services

    @property
    def engine(self) -> Engine:
        if self.started_engine is None:
            raise ControlError(f"{self.spec.id} is starting")
        return self.started_engine

    @property
    def server(self) -> SqlServer:
        if self.started_server is None:
            raise ControlError(f"{self.spec.id} is starting")
        return self.started_server

    async def data_bytes(self) -> int:
        """Return the bytes in use in this instance's database file, or the size of its runs if those replace it."""
        engine = self.engine
        if engine.columnar_copies.may_drop:
            return engine.row_store.file.run_bytes
        return await asyncio.get_running_loop().run_in_executor(engine.executor, engine.column_store.used_bytes)

    def _set_identity(self, settings: IdentitySettings | None) -> None:
        if (identity := Identity.from_settings(settings)) is not None:
            self.config, self._configured = map(identity.update_config, (self.config, self._configured))
            self.spec, self.instance_names = identity.update_spec(self.spec), identity.instance_names
            identity.update_state(self.state)

    def _set_backup_windows(self, settings: BackupWindows | None) -> None:
        config = self.config = apply_backup_windows(self._configured, settings)
        window_s = max(config.backup_retention_s, config.backtrack_window_s)
        self.checkpoints.retention = Retention(window_s)

    def _log_floor(self) -> Lsn:
        """Return the LSN below which redo exceeds `redo_limit_bytes`, or 0 if the limit is not reached."""
        return log_floor_lsn(self.volume_reader.segment_sizes(), self.config.redo_limit_bytes)

    async def find_floor(self, region_lsn: Lsn | None) -> Lsn | None:
        """Return the oldest LSN to keep for the binary log and for `region_lsn`, within `redo_limit_bytes`, or None."""
        binlog_lsn = None if self.replication is None else self.replication.binlog.needed_lsn
        needed_lsn = min((lsn for lsn in (binlog_lsn, region_lsn) if lsn is not None), default=None)
        return None if needed_lsn is None else max(needed_lsn, await asyncio.to_thread(self._log_floor))

    def read_redo(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
        """Yield the durable records in the range from the volume or the archive, up to the first that is missing."""
        reader = self.volume_reader
        return read_with_archive(reader.read, reader.first_lsn, self.checkpoints.archive, from_lsn, to_lsn)

    def verify_repair(self, block: DamagedBlock) -> None:
        """Raise StorageError unless a checkpoint and the redo can replace the damaged file. This blocks."""
        vdl = max(self.volume_reader.last_known_vdl(), self.engine.visible_lsn)
        RebuildCheck(self.checkpoints, lambda lsn: self.read_redo(lsn, vdl), vdl).verify_repair(block)

    def on_engine_failure(self, error: Exception) -> None:
        """Exit because the engine has failed. If its file may be at fault, the next start tries to rebuild it."""
        log.error("the engine failed: %s", error)
        if not is_resource_shortage(error):
            reason = str(error) if self.root is None else str(redact(error))
            failed = error.lsns if isinstance(error, UnappliableError) else range(0)
            mark_unusable(self.directory.instance(self.spec.id), reason, failed, is_fallback=True)
        self.exit_now(EXIT_FAILED)

    def on_redo_lost(self, error: RedoUnavailableError) -> None:
        """Exit because the log doesn't continue this instance's commits. The next start rebuilds from a checkpoint."""
        discarded = error.discarded if isinstance(error, DivergedError) else None
        mark_unusable(self.directory.instance(self.spec.id), str(error), discarded=discarded)
        self.exit_now(EXIT_FAILED)

    def on_fenced(self, reason: str) -> None:
        """Exit because a newer writer has fenced the volume."""
        log.warning("a newer writer has taken over: %s", reason)
        self.exit_now(EXIT_FENCED)

    def exit_now(self, code: int) -> NoReturn:
        """Exit immediately, so that all sockets close and nothing more is acknowledged."""
        logging.shutdown()
        os._exit(code)
