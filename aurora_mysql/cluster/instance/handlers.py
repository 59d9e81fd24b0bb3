"""An instance's handlers for control requests. process/instance_rpc.py declares and describes the methods."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Unpack

from aurora_mysql.backup.backtrack import BacktrackProgress
from aurora_mysql.cluster.instance import activity
from aurora_mysql.cluster.instance.backtrack import BacktrackRunner
from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.instance.cluster_view import InstanceView
from aurora_mysql.cluster.instance.context import InstanceContext, RegionNews
from aurora_mysql.cluster.instance.engine_version import upgrade_engine
from aurora_mysql.cluster.instance.internal_sql import run_internal_sql
from aurora_mysql.cluster.instance.log_position import raise_counters, read_log_position
from aurora_mysql.cluster.instance.metrics import InstanceMetrics
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.parameters import GroupParameters
from aurora_mysql.cluster.instance.reporter import InstanceReporter
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.instance.role_changes import RoleChanges
from aurora_mysql.cluster.instance.routing import InstanceRouting
from aurora_mysql.cluster.process.heartbeat import HeartbeatSender
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import (
    AccountResult,
    CheckpointResult,
    CopyResult,
    DemotionResult,
    EventProgress,
    InstanceAssignment,
    InstanceRpc,
    LogPosition,
    PauseRpc,
    PeerAddress,
    ReplacementResult,
    SettingsRpc,
    SqlResult,
    SqlValue,
    WriterRpc,
)
from aurora_mysql.cluster.process.measurement import InstanceCounters
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.status_document import VolumeDocument
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.util.lsn import Lsn

#: How long `status` waits for disk usage figures.
_DISK_STATUS_TIMEOUT_S = 0.2


class InstanceRequests:
    """Passes each request to the part of the instance that serves it. Methods raise AuroraError.

    Attributes:
        processes: the process list. It exists before the SQL layer does, because `hello` chooses its first id.
        executor, parameters: None until the instance has started its SQL layer.
    """

    def __init__(
        self,
        instance: InstanceContext,
        role: WriterRole,
        *,
        role_lock: asyncio.Lock,
        stopping: asyncio.Event,
        role_changes: RoleChanges,
        access: ClientAccess,
        routing: InstanceRouting,
        multi_node: MultiNodeState,
        backtracks: BacktrackRunner,
        reporter: InstanceReporter,
        heartbeat: HeartbeatSender,
        metrics: InstanceMetrics,
    ) -> None:
        self._instance, self._role, self._role_lock, self._stopping = instance, role, role_lock, stopping
        self._role_changes, self._access, self._routing, self._multi_node = role_changes, access, routing, multi_node
        self._backtracks, self._reporter, self._heartbeat, self._metrics = backtracks, reporter, heartbeat, metrics
        self.processes = ProcessList()
        self.executor: Executor | None = None
        self.parameters: GroupParameters | None = None
        self.handlers = Handlers(
            InstanceRpc.hello.bind(self._greet),
            InstanceRpc.carry_sessions.bind(self._carry_sessions),
            InstanceRpc.stop.bind(self._stop),
            InstanceRpc.refuse_writes.bind(self._refuse_writes),
            InstanceRpc.promote.bind(self._promote),
            InstanceRpc.demote.bind(self._demote),
            InstanceRpc.assign.bind(self._assign),
            InstanceRpc.status.bind(self._report),
            InstanceRpc.measure.bind(self._measure),
            InstanceRpc.volume_status.bind(self._report_volume),
            InstanceRpc.pending_parameters.bind(self._list_pending_parameters),
            InstanceRpc.cancel_postgresql.bind(self._cancel_postgresql),
            InstanceRpc.run_sql.bind(self._run_sql),
            InstanceRpc.checkpoint.bind(self._checkpoint),
            InstanceRpc.collect.bind(self._collect),
            InstanceRpc.describe_regions.bind(self._describe_regions),
            InstanceRpc.take_primary_role.bind(lambda: role_changes.require_leader().region.fail_over()),
            InstanceRpc.hand_over.bind(self._hand_over),
            SettingsRpc.reload_settings.bind(self.reload_settings),
            PauseRpc.report_activity.bind(lambda: activity.report(instance, role.term, should_lend=False)),
            PauseRpc.lend_listeners.bind(lambda: activity.report(instance, role.term, should_lend=True)),
            WriterRpc.backtrack.bind(self._start_backtrack),
            WriterRpc.backtrack_state.bind(self._report_backtrack),
            WriterRpc.copy_replace.bind(self._replace_copy),
            WriterRpc.copy_cancel.bind(self._cancel_replacement),
            WriterRpc.reset_administrator.bind(self._reset_administrator),
            WriterRpc.set_password.bind(self._set_password),
            WriterRpc.upgrade_engine.bind(self._upgrade_engine),
            WriterRpc.log_position.bind(self._read_log_position),
            WriterRpc.pause_events.bind(self._pause_events),
            WriterRpc.assigned_globals.bind(self._list_assigned_globals),
            WriterRpc.raise_counters.bind(self._raise_counters),
        )

    # -- lifecycle and roles ----------------------------------------------------------------------------------------

    async def _greet(
        self, heartbeat_port: int, follows_upgrade: bool = False, peers: Sequence[PeerAddress] = ()
    ) -> InstanceReport:
        self._heartbeat.set_target(heartbeat_port)
        if self._instance.phase == "starting":  # assignments come only later
            self._routing.set_peers(peers)
        if follows_upgrade:
            self.processes.set_first_id(random.randrange(1 << 25, 1 << 31))
        return self._reporter.report_to_supervisor()

    async def _carry_sessions(self) -> bool:
        self._instance.server.relays = []
        return True

    async def _stop(self) -> bool:
        self._stopping.set()
        return True

    async def _refuse_writes(self, reason: str) -> bool:
        if self.executor is None:
            raise ControlError(f"{self._instance.spec.id} is starting")
        self.executor.services.variables.refuse_writes(reason)
        return True

    async def reload_settings(self) -> bool:
        await self._instance.managed.reload()
        await self._access.follow_settings()
        return True

    async def _promote(self, min_epoch: int) -> InstanceReport:
        async with self._role_lock:
            await self._role_changes.promote(min_epoch)
            return self._reporter.report_to_supervisor()

    async def _demote(self) -> DemotionResult:
        async with self._role_lock:
            return await self._role_changes.demote()

    async def _hand_over(self, region: str) -> DemotionResult:
        async with self._role_lock:
            return await self._role_changes.demote(region)

    async def _describe_regions(self, status: RegionsStatus, link_port: int) -> None:
        instance = self._instance
        instance.regions = instance.locator.node_dir.regions
        instance.region_news = RegionNews(status, time.monotonic(), link_port)
        if self._role.term is not None:
            self._role.term.region.refresh()

    async def _assign(self, **assignment: Unpack[InstanceAssignment]) -> bool:
        """Apply the supervisor's assignment: the endpoints to listen on, the writer to follow, and the peers."""
        instance, writer = self._instance, assignment["writer"]
        async with self._role_lock:
            instance.members, self._multi_node.health = assignment["instances"], assignment.get("health")
            if "regions" in assignment:
                machine = "" if writer is None else writer.get("machine", "")
                await self._multi_node.assign(machine, self._role.term)
            self._routing.set_peers(assignment.get("peers", ()))
            await self._access.assign(cluster=assignment["cluster_endpoint"], reader=assignment["reader_endpoint"])
            if instance.started_server is not None:
                self._routing.set_writer(writer, assignment.get("primary"))
            if instance.receiver is not None and self._role.term is None:
                port = 0 if writer is None else writer["stream_port"]
                instance.receiver.follow(port, 0 if writer is None else writer["epoch"])
        return True

    # -- reports ----------------------------------------------------------------------------------------------------

    async def _report(self) -> InstanceReport:
        return self._reporter.report()

    async def _measure(self) -> InstanceCounters:
        return self._metrics.measure()

    async def _report_volume(self) -> VolumeDocument | None:
        view = InstanceView(self._instance, self._role, self._multi_node, self._backtracks)
        return await asyncio.to_thread(view.volume_status, _DISK_STATUS_TIMEOUT_S)

    async def _list_pending_parameters(self) -> list[str]:
        return [] if self.parameters is None else self.parameters.pending

    # -- statements and accounts ------------------------------------------------------------------------------------

    async def _cancel_postgresql(self, key: str) -> bool:
        return self._access.postgresql is not None and self._access.postgresql.cancel(bytes.fromhex(key))

    async def _run_sql(
        self,
        sql: str,
        params: Sequence[SqlValue] = (),
        max_rows: int = 1000,
        database: str = "",
        account: Sequence[str] = (),
        variables: Mapping[str, SqlValue] | None = None,
    ) -> SqlResult:
        instance = self._instance
        if self.executor is None or instance.status != "available":
            raise ControlError(f"{instance.spec.id} is {instance.status}; try again")
        self._role_changes.confirm_writer_role_if_due()
        return await run_internal_sql(self.executor, sql, params, max_rows, database, account, variables)

    async def _reset_administrator(self) -> AccountResult:
        return {"user": await self._role_changes.require_term().reset_administrator()}

    async def _set_password(self, user: str, password: str) -> AccountResult:
        return {"user": await self._role_changes.require_term().set_password(user, password)}

    async def _upgrade_engine(self, major_version: str) -> bool:
        self._role_changes.require_term()
        return await upgrade_engine(self._instance.engine, major_version)

    async def _read_log_position(self, with_counters: bool) -> LogPosition:
        return await read_log_position(self._instance, with_counters)

    async def _pause_events(self, duration_s: float, wait_s: float) -> EventProgress:
        self._role_changes.require_term()
        scheduler = self._role_changes.scheduler
        assert scheduler is not None
        running = await scheduler.pause(duration_s, wait_s)
        remaining = [(*key, done_us // 1_000_000 + 1) for key, done_us in (await scheduler.list_remaining()).items()]
        return {"running": [".".join(key) for key in running], "remaining": remaining}

    async def _list_assigned_globals(self) -> dict[str, SqlValue]:
        self._role_changes.require_term()
        return self._instance.server.services.variables.list_assigned()

    async def _raise_counters(self, counters: Mapping[str, int]) -> bool:
        self._role_changes.require_term()
        return await raise_counters(self._instance.engine, counters)

    # -- storage ----------------------------------------------------------------------------------------------------

    async def _checkpoint(self, needs_proof: bool = False) -> CheckpointResult:
        instance = self._instance
        if instance.checkpointer is None:
            raise ControlError(f"{instance.spec.id} is starting")
        if instance.receiver is None or not instance.receiver.has_proof:
            raise ControlError(f"{instance.spec.id} has not proved its history yet")
        kept_lsn = await instance.checkpointer.take(needs_proof=needs_proof)
        if instance.phase == "stopping":  # the engine may be closed by now
            raise ControlError(f"{instance.spec.id} is stopping")
        return {"kept_lsn": kept_lsn, "data_bytes": await instance.data_bytes()}

    async def _collect(self, below_lsn: Lsn, data_bytes: int) -> bool:
        # This runs without the role lock, so that slow disks can't block a failover.
        await self._role_changes.require_leader().collect(below_lsn, data_bytes)
        return True

    async def _start_backtrack(self, to: str, id: str = "", kept_user: str = "") -> bool:
        self._role_changes.require_term()
        self._backtracks.start(to, request_id=id, kept_user=kept_user)
        return True

    async def _report_backtrack(self) -> BacktrackProgress | None:
        return self._backtracks.state()

    async def _replace_copy(self, copy: int, path: str, az: str | None = None) -> ReplacementResult:
        return await self._role_changes.require_leader().replace_copy(copy, Path(path), az)

    async def _cancel_replacement(self) -> CopyResult:
        return await self._role_changes.require_leader().cancel_replacement()
