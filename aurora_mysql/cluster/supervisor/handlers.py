"""The supervisor's handlers for command-line requests: status, planned failover, and adding or removing readers."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from dataclasses import asdict
from typing import NoReturn

from aurora_mysql.backup.history import BackupDocument, BackupHistory, backup_status
from aurora_mysql.cluster.fleet.join import NodeOptions, bootstrap_first_node
from aurora_mysql.cluster.keys.machine import MachineKeys
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc, SettingsRpc, WriterRpc
from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.methods import Request, list_methods
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.status import list_endpoints
from aurora_mysql.cluster.process.status_document import RouterStatus, StatusDocument, VolumeDocument
from aurora_mysql.cluster.process.supervisor_rpc import FailoverResult, MachinesRpc, SelectionFields, SupervisorRpc
from aurora_mysql.cluster.router.registry import fetch_router_status
from aurora_mysql.cluster.state.config_checks import check_backup_bucket
from aurora_mysql.cluster.state.instance_list import assign_zone
from aurora_mysql.cluster.state.managed_overrides import FAILED_MOVE, FailedMove, apply_backup_windows
from aurora_mysql.cluster.state.manager_problems import read_manager_problems
from aurora_mysql.cluster.supervisor.api_cluster_requests import ApiClusterRequests
from aurora_mysql.cluster.supervisor.instance_requests import InstanceRequests
from aurora_mysql.cluster.supervisor.load_histories import summarize_machines
from aurora_mysql.cluster.supervisor.measurements import measure_instances
from aurora_mysql.cluster.supervisor.supervisor import Supervisor
from aurora_mysql.cluster.supervisor.upgrade import RollingUpgrade
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.load_history.summary import Histories, Selection, SummaryMessage
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

_CLAIM_TIMEOUT_S, _BUCKET_STATUS_TIMEOUT_S = 60.0, 3.0
#: Routine polls reuse the backup window, which takes reads of every copy, and the router's counters for this long.
_ROUTINE_AGE_S = 30.0
_WRITER_METHODS = list_methods(WriterRpc)


class Requests:
    """Handles control requests. Methods raise ControlError."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor, self._group = supervisor, supervisor.group
        self._instances = InstanceRequests(supervisor)
        self._has_bucket = bool(self._group.state.medium.url)
        self._failed_move: FailedMove | None = None
        supervisor.managed.watch(FAILED_MOVE, lambda settings: setattr(self, "_failed_move", settings))
        self._bucket_read: asyncio.Future[BackupDocument | None] | None = None
        self._backup: BackupDocument | None = None
        self._router: RouterStatus | None = None
        self._refresh_due_s = 0.0
        upgrade = RollingUpgrade(supervisor, self.status)
        api_clusters = ApiClusterRequests(supervisor)
        self._handlers = Handlers(
            SupervisorRpc.status.bind(self.status),
            SupervisorRpc.is_ready.bind(self._is_ready),
            SupervisorRpc.api_clusters.bind(api_clusters.survey),
            SupervisorRpc.observe_clusters.bind(api_clusters.observe),
            SupervisorRpc.link_port.bind(self._get_link_port),
            SupervisorRpc.volume.bind(self._volume),
            SupervisorRpc.routes.bind(supervisor.router.wait_for_routes),
            SupervisorRpc.measure.bind(self._measure),
            SupervisorRpc.load.bind(self._summarize_load),
            SupervisorRpc.claim_bucket.bind(self._claim_bucket),
            SupervisorRpc.failover.bind(self._fail_over),
            SupervisorRpc.found.bind(self._enable_multi_node),
            SupervisorRpc.reader_add.bind(self._instances.add_reader),
            SupervisorRpc.reader_remove.bind(self._instances.remove_reader),
            SupervisorRpc.upgrade.bind(upgrade.begin),
            SupervisorRpc.upgrade_plan.bind(upgrade.plan),
            SupervisorRpc.renew.bind(upgrade.restart_process),
            SettingsRpc.reload_settings.bind(supervisor.managed.reload),
            *MachineKeys(supervisor.directory, self._group.config).bindings,
        )

    def serves(self, request: Request[object]) -> bool:
        """Return whether a supervisor without other machines has a handler for the request."""
        return (
            request.op in self._handlers or request.op in self._instances.handlers or request.is_for(*_WRITER_METHODS)
        )

    async def handle[R](self, request: Request[R]) -> R:
        fleet = self._supervisor.fleet
        if fleet is not None and fleet.requests.serves(request):
            return await fleet.requests.handle(request)
        if not self.serves(request):
            await self._refuse(request)
        if request.op in self._instances.handlers:
            return await self._instances.handle(request)
        if request.is_for(*_WRITER_METHODS):
            return await self._pass_to_writer(request)
        return await self._handlers.handle(request)

    async def _refuse(self, request: Request[object]) -> NoReturn:
        async with self._group.exclusive():  # a cluster that is stopping or suspended gives that as the reason
            rpc = MachinesRpc
            regional = rpc.regions, rpc.region_switch, rpc.region_promote, rpc.region_remove
            if request.is_for(rpc.machines, rpc.machine_remove, *regional):
                raise ControlError(
                    "this cluster has one machine; `aurora-mysql machine add --address IP` lets others join"
                )
            raise ControlError(f"unknown request {request.op!r}")

    async def _pass_to_writer[R](self, request: Request[R]) -> R:
        """Have the local writer serve a request. This doesn't take the lock, so that it can't delay a failover."""
        group, fleet, writer = self._group, self._supervisor.fleet, self._group.writer()
        if writer is None or writer.control is None:
            raise ControlError("there is no writer now; try again")
        answer = await writer.control.call(request, timeout_s=10)
        is_administrator = request.is_for(WriterRpc.set_password) and request.args["user"] == group.config.admin_user
        if is_administrator:  # `client`, `url` and `verify` log in with the stored password
            group.directory.save_password(str(request.args["password"]), group.root)
        if (request.is_for(WriterRpc.reset_administrator) or is_administrator) and fleet is not None:
            await fleet.requests.broadcast_password()
        return answer

    async def _measure(self, local: bool = False) -> dict[str, Measurement]:
        fleet = self._supervisor.fleet
        peers = () if fleet is None or local else fleet.state.peers.values()
        return await measure_instances(self._group.members.values(), peers)

    async def _summarize_load(self, selection: SelectionFields, local: bool = False) -> SummaryMessage:
        fleet, histories = self._supervisor.fleet, Histories(self._group.directory.load_histories, self._group.root)
        machines = {} if fleet is None or local else dict(fleet.state.peers)
        return await summarize_machines(histories, machines, Selection(*selection))

    async def _fail_over(self, target: str | None = None) -> FailoverResult:
        await self._supervisor.roles.wait_for_warm_target(target)
        async with self._group.exclusive():
            return await self._supervisor.roles.fail_over(target)

    async def _claim_bucket(self, backend: str, local: bool = False) -> bool:
        """Claim a bucket on every machine, to find one that can't use it before the backups move there."""
        supervisor, bucket = self._supervisor, ChunkBackend.from_json(backend)
        try:
            check_backup_bucket(self._group.config, bucket)
            await asyncio.to_thread(bucket.claim, self._group.state.cluster_id)
        except ConfigError as error:
            raise ControlError(f"the cluster can't use the bucket: {error}") from error
        self._has_bucket = True
        for name, peer in () if supervisor.fleet is None or local else list(supervisor.fleet.state.peers.items()):
            try:
                await peer.call(SupervisorRpc.claim_bucket(backend=backend, local=True), _CLAIM_TIMEOUT_S)
            except ControlError as error:
                raise ControlError(f"{name}: {error}") from error
        return True

    async def _enable_multi_node(self, address: str, name: str = "", zone: str = "", region: str = "") -> bool:
        async with self._group.exclusive():
            self._become_first_node(NodeOptions(address, name, zone, region))
        return True

    def _become_first_node(self, options: NodeOptions) -> None:
        supervisor = self._supervisor
        if supervisor.fleet is not None:
            machine = supervisor.fleet.state.node_dir.own_machine
            if any(value and value != getattr(machine, key) for key, value in asdict(options).items()):
                raise ControlError(
                    f"this machine is already {machine.name} at {machine.address}, which can't be changed;"
                    " pass a new machine's options when it joins"
                )
        elif not options.address:
            raise ControlError("specify --address: the address at which other machines reach this one")
        else:
            bootstrap_first_node(self._group.config, supervisor.directory, self._group.state, options)
            supervisor.join_fleet()

    async def _is_ready(self) -> bool:
        supervisor = self._supervisor
        return supervisor.is_in_quorum and not (self._group.is_stopping or supervisor.suspended)

    async def _get_link_port(self) -> int:
        fleet = self._supervisor.fleet
        return 0 if fleet is None else fleet.routing.link_port

    async def _volume(self) -> VolumeDocument | None:
        writer = self._group.writer()
        if writer is None or writer.control is None:
            return None
        return await writer.control.call(InstanceRpc.volume_status(), timeout_s=5)

    async def status(self, is_routine: bool = False) -> StatusDocument:
        """Return the document that `aurora-mysql status --json` prints."""
        supervisor, volume = self._supervisor, None
        with contextlib.suppress(ControlError):  # the instance states show the reason
            volume = await self.handle(SupervisorRpc.volume())
        is_due = not is_routine or time.monotonic() >= self._refresh_due_s
        if is_due:
            self._refresh_due_s = time.monotonic() + _ROUTINE_AGE_S
        if self._group.state.routing_port and (is_due or self._router is None or self._router["state"] != "available"):
            self._router = await fetch_router_status(supervisor.directory)
        metrics_ports = {
            m.id: m.heartbeat["metrics_port"] for m in self._group.members.values() if "metrics_port" in m.heartbeat
        }
        document: StatusDocument = {
            "supervisor": True,
            "endpoints": list_endpoints(self._group.config, self._group.state, metrics_ports),
            "instances": [{**m.status(), "zone": assign_zone(m.id)} for m in self._group.members.values()],
            "router": self._router,
            "volume": volume,
            "backup": None if supervisor.suspended else await self._find_backup_status(volume, is_due),
            "encryption": {"enabled": False} if supervisor.key_monitor is None else supervisor.key_monitor.document(),
        }
        if problems := read_manager_problems(supervisor.directory):
            document["manager_problems"] = {"": problems}
        if self._failed_move is not None:
            document["bucket_move_error"] = self._failed_move["error"]
        if supervisor.fleet is None:
            return document
        return await supervisor.fleet.requests.merge_status(document, is_routine=is_routine)

    async def _find_backup_status(self, volume: VolumeDocument | None, is_due: bool) -> BackupDocument | None:
        if is_due or self._backup is None:
            self._backup = await self._fetch_backup_status(volume)
        return self._backup

    async def _fetch_backup_status(self, volume: VolumeDocument | None) -> BackupDocument | None:
        """Return the `backup` object, or None. A bucket that hangs takes one thread, and delays the status little."""
        archive = None if volume is None else volume.get("archive")
        if not (self._has_bucket or (archive is not None and archive["url"])):
            return await asyncio.to_thread(self._backup_status, volume)
        if self._bucket_read is None or self._bucket_read.done():
            self._bucket_read = asyncio.ensure_future(asyncio.to_thread(self._backup_status, volume))
        done, _ = await asyncio.wait([self._bucket_read], timeout=_BUCKET_STATUS_TIMEOUT_S)
        return done.pop().result() if done else None

    def _backup_status(self, volume: VolumeDocument | None) -> BackupDocument | None:
        vdl = None if volume is None else Lsn(volume["vdl"])
        past = BackupHistory(
            self._supervisor.directory.root,
            self._group.state.cluster_id,
            vdl,
            self._group.state.medium,
            self._group.root,
        )
        try:
            config = apply_backup_windows(self._group.config, self._supervisor.backup_settings)
            return backup_status(past, config.backup_retention_s, config.backtrack_window_s)
        except StorageError as error:
            log.warning("failed to determine the backup window: %s", error)
            return None
