"""The supervisor's handlers for command-line requests: status, planned failover, and adding or removing readers."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from aurora_mysql.backup.history import BackupHistory, backup_status
from aurora_mysql.cluster.fleet.join import NodeOptions, bootstrap_first_node
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import list_endpoints
from aurora_mysql.cluster.router.registry import fetch_router_status
from aurora_mysql.cluster.state.config_checks import check_backup_bucket
from aurora_mysql.cluster.state.instance_list import assign_zone
from aurora_mysql.cluster.state.managed_overrides import apply_backup_windows
from aurora_mysql.cluster.state.managed_settings import RELOAD
from aurora_mysql.cluster.supervisor.instance_requests import InstanceRequests
from aurora_mysql.cluster.supervisor.load_histories import summarize_machines
from aurora_mysql.cluster.supervisor.measurements import measure_instances
from aurora_mysql.cluster.supervisor.supervisor import Supervisor
from aurora_mysql.cluster.supervisor.upgrade import RollingUpgrade
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.load_history.summary import Histories, Selection
from aurora_mysql.storage.checkpoints.backend import ChunkBackend

log = logging.getLogger(__name__)

_CLAIM_TIMEOUT_S, _BUCKET_STATUS_TIMEOUT_S = 60.0, 3.0
_WRITER_OPS = (
    *("backtrack", "backtrack_state", "copy_replace", "copy_cancel", "reset_administrator", "set_password"),
    *("log_position", "raise_counters"),
)


class Requests:
    """Handles control requests. Methods raise ControlError."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor
        self._instances = InstanceRequests(supervisor)
        self._has_bucket = bool(supervisor.state.medium.url)
        self._bucket_read: asyncio.Future[dict[str, Any] | None] | None = None

    async def handle(self, op: str, args: dict[str, Any]) -> Any:
        supervisor, fleet = self._supervisor, self._supervisor.fleet
        if op == "routes":
            return await supervisor.router.wait_for_routes(**args)
        if op == "measure":
            peers = () if fleet is None or args.get("local") else fleet.peers.values()
            return await measure_instances(supervisor.members.values(), peers)
        if op == "load":
            histories = Histories(supervisor.directory.load_histories, supervisor.root)
            machines = {} if fleet is None or args.get("local") else dict(fleet.peers)
            return await summarize_machines(histories, machines, Selection(*args["selection"]))
        if op == "claim_bucket":
            return await self._claim_bucket(**args)
        if op == RELOAD:
            return await supervisor.managed.reload()
        if fleet is not None and (handler := fleet.requests.handler(op, args)) is not None:
            return await handler()
        if op in ("status", "volume"):
            return await (self.status() if op == "status" else self._volume())
        if op in self._instances.handlers:
            return await self._instances.handle(op, args)
        upgrade = RollingUpgrade(supervisor, self.status)
        steps: dict[str, Callable[..., Awaitable[Any]]] = {
            "upgrade": upgrade.begin,
            "upgrade_plan": upgrade.plan,
            "renew": upgrade.restart_process,
            "reader_add": self._instances.add_reader,
            "reader_remove": self._instances.remove_reader,
        }
        if op in steps:
            return await steps[op](**args)
        if op in _WRITER_OPS:
            # These run without the supervisor's lock, so that they can't delay a failover.
            writer = supervisor.writer()
            if writer is None or writer.control is None:
                raise ControlError("there is no writer now; try again")
            answer = await writer.control.call(op, timeout_s=10, **args)
            is_administrator = op == "set_password" and args["user"] == supervisor.config.admin_user
            if is_administrator:  # `client`, `url` and `verify` log in with the stored password
                supervisor.directory.save_password(args["password"], supervisor.root)
            if (op == "reset_administrator" or is_administrator) and fleet is not None:
                await fleet.requests.broadcast_password()
            return answer
        if op == "failover":
            await supervisor.wait_for_warm_target(args.get("target"))
        async with supervisor.exclusive():
            if op == "failover":
                return await supervisor.fail_over(args.get("target"))
            if op == "found":
                return self._enable_multi_node(args)
        if op in ("machines", "machine_remove", "region_switch", "region_promote"):
            raise ControlError("this cluster has one machine; `aurora-mysql machine add --address IP` lets others join")
        raise ControlError(f"unknown request {op!r}")

    async def _claim_bucket(self, backend: str, local: bool = False) -> bool:
        """Claim a bucket on every machine, to find one that can't use it before the backups move there."""
        supervisor, bucket = self._supervisor, ChunkBackend.from_json(backend)
        try:
            check_backup_bucket(supervisor.config, bucket)
            await asyncio.to_thread(bucket.claim, supervisor.state.cluster_id)
        except ConfigError as error:
            raise ControlError(f"the cluster can't use the bucket: {error}") from error
        self._has_bucket = True
        for name, peer in () if supervisor.fleet is None or local else list(supervisor.fleet.peers.items()):
            try:
                await peer.call("claim_bucket", _CLAIM_TIMEOUT_S, backend=backend, local=True)
            except ControlError as error:
                raise ControlError(f"{name}: {error}") from error
        return True

    def _enable_multi_node(self, node_options: dict[str, str]) -> bool:
        supervisor = self._supervisor
        if supervisor.fleet is not None:
            machine = supervisor.fleet.node_dir.own_machine
            if any(value and value != getattr(machine, key) for key, value in node_options.items()):
                raise ControlError(
                    f"this machine is already {machine.name} at {machine.address}, which can't be changed;"
                    " pass a new machine's options when it joins"
                )
        elif not node_options["address"]:
            raise ControlError("specify --address: the address at which other machines reach this one")
        else:
            bootstrap_first_node(supervisor.config, supervisor.directory, supervisor.state, NodeOptions(**node_options))
            supervisor.join_fleet()
        return True

    async def _volume(self) -> Any:
        writer = self._supervisor.writer()
        if writer is None or writer.control is None:
            return None
        return await writer.control.call("volume_status", timeout_s=5)

    async def status(self) -> dict[str, Any]:
        """Return the document that `aurora-mysql status --json` prints."""
        supervisor, volume = self._supervisor, None
        with contextlib.suppress(ControlError):  # the instance states show the reason
            volume = await self.handle("volume", {})
        router = await fetch_router_status(supervisor.directory) if supervisor.state.routing_port else None
        metrics_ports = {
            m.id: m.heartbeat["metrics_port"] for m in supervisor.members.values() if "metrics_port" in m.heartbeat
        }
        document = {
            "supervisor": True,
            "endpoints": list_endpoints(supervisor.config, supervisor.state, metrics_ports),
            "instances": [{**m.status(), "zone": assign_zone(m.id)} for m in supervisor.members.values()],
            "router": router,
            "volume": volume,
            "backup": None if supervisor.suspended else await self._fetch_backup_status(volume),
            "encryption": {"enabled": False} if supervisor.key_monitor is None else supervisor.key_monitor.document(),
        }
        return document if supervisor.fleet is None else await supervisor.fleet.requests.merge_status(document)

    async def _fetch_backup_status(self, volume: Any) -> dict[str, Any] | None:
        """Return the `backup` object, or None. A bucket that hangs takes one thread, and delays the status little."""
        if not (self._has_bucket or (volume or {}).get("archive", {}).get("url")):
            return await asyncio.to_thread(self._backup_status, volume)
        if self._bucket_read is None or self._bucket_read.done():
            self._bucket_read = asyncio.ensure_future(asyncio.to_thread(self._backup_status, volume))
        done, _ = await asyncio.wait([self._bucket_read], timeout=_BUCKET_STATUS_TIMEOUT_S)
        return done.pop().result() if done else None

    def _backup_status(self, volume: Any) -> dict[str, Any] | None:
        vdl = None if volume is None else int(volume["vdl"])
        past = BackupHistory(
            self._supervisor.directory.root,
            self._supervisor.state.cluster_id,
            vdl,
            self._supervisor.state.medium,
            self._supervisor.root,
        )
        try:
            config = apply_backup_windows(self._supervisor.config, self._supervisor.backup_settings)
            return backup_status(past, config.backup_retention_s, config.backtrack_window_s)
        except StorageError as error:
            log.warning("failed to determine the backup window: %s", error)
            return None
