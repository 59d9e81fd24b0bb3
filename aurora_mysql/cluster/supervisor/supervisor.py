"""The supervisor keeps one process per instance running, and exactly one of them the writer.

Events (an exit, a request, a changed report) trigger :meth:`Supervisor._reconcile`, which kills hung instances, elects
a writer if there is none, and assigns endpoints. It also runs every 50 ms while anything is amiss, and otherwise once a
second. Instances keep serving without a supervisor; a new one adopts them.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import time
from functools import partial
from pathlib import Path

from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.fleet.report_feed import MAX_HOLD_S
from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.child_process import DUMP_STACKS_SIGNAL, InstanceProcess
from aurora_mysql.cluster.members.failover import Verdict
from aurora_mysql.cluster.members.group import TICK_S, InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import PeerAddress
from aurora_mysql.cluster.process.methods import Send
from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.cluster.process.rpc import ControlError, ControlServer
from aurora_mysql.cluster.process.security_rules import reload_rules, store_file_rules
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import warn_about_memory
from aurora_mysql.cluster.state.data_dir import ROUTER, ClusterState, DataDir
from aurora_mysql.cluster.state.deleted_remains import mark_remains
from aurora_mysql.cluster.state.identity import IDENTITY, Identity, IdentitySettings
from aurora_mysql.cluster.state.managed_overrides import BACKUP, BackupWindows
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.supervisor.assignments import EndpointAssigner
from aurora_mysql.cluster.supervisor.auto_scaler import AutoScaler, read_rules
from aurora_mysql.cluster.supervisor.checkpoint_schedule import CheckpointSchedule
from aurora_mysql.cluster.supervisor.deleted_directory import DeletionWatch, serve_last_copy
from aurora_mysql.cluster.supervisor.format_monitor import FormatMonitor
from aurora_mysql.cluster.supervisor.key_monitor import KeyMonitor
from aurora_mysql.cluster.supervisor.load_histories import keep_pruning
from aurora_mysql.cluster.supervisor.log_forwarder import forward_logs
from aurora_mysql.cluster.supervisor.manager_monitor import ManagerMonitor
from aurora_mysql.cluster.supervisor.orphans import reap_orphans
from aurora_mysql.cluster.supervisor.readiness import wait_until_in_quorum
from aurora_mysql.cluster.supervisor.removed_files import delete_removed_files
from aurora_mysql.cluster.supervisor.removed_logs import export_removed_logs
from aurora_mysql.cluster.supervisor.roles import RoleCoordinator
from aurora_mysql.cluster.supervisor.router_monitor import RouterMonitor
from aurora_mysql.cluster.supervisor.shutdown import STOP_TIMEOUT_S
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.network.listeners import adopt_socket
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.timers import wait_aligned

log = logging.getLogger(__name__)

#: The time that a process gets to dump its stacks before it is killed.
_STACK_DUMP_S = 0.5
_FORK_SERVER = "machine.fork-server"
INSTANCE_MODULE = "aurora_mysql.cluster.instance_main"
#: Without an event, a steady cluster is reconciled this often, for the work that is due at a time.
_STEADY_INTERVAL_S = 1.0


class Supervisor:
    """Supervises the instances of one data directory. A file lock excludes a second supervisor.

    Attributes:
        group: the instances' processes, and the current configuration.
        endpoints, roles: the parts that assign endpoints and change the writer.
    """

    def __init__(
        self,
        config: ClusterConfig,
        directory: DataDir,
        state: ClusterState,
        *,
        root: RootKey | None = None,
        module: str = INSTANCE_MODULE,
        paused: PausedState | None = None,
    ) -> None:
        self.directory = directory
        self._forks = ForkServer(module, directory.log(_FORK_SERVER) if config.log_to_stderr else None)
        self.group = InstanceGroup(
            config,
            directory,
            state,
            root,
            self._forks,
            on_change=self._publish_changes,
            list_peers=self._list_peers,
            is_suspended=lambda: self.suspended,
        )
        #: None in a single-machine cluster.
        self.fleet: Fleet | None = None
        self.endpoints = EndpointAssigner(self.group, lambda: self.fleet)
        self.roles = RoleCoordinator(self.group, self.endpoints, lambda: self.fleet)
        self.formats = FormatMonitor(self.group, lambda: self.fleet)
        self.ready, self.instance_removed = asyncio.Event(), asyncio.Event()
        #: True once another machine may stop. It stays true if the quorum is lost, because readers still serve.
        self.is_in_quorum = False
        self.control: ControlServer
        self._paused = paused
        if paused is not None and paused.fork_server:
            self._forks.adopt(*paused.fork_server)
        self.key_monitor: KeyMonitor | None = None
        if root is not None:
            self.key_monitor = KeyMonitor(config, directory, state, stop=self._suspend, resume=self._resume)
        self._checkpoints = CheckpointSchedule(self.group)
        #: Makes :meth:`run` return without stopping anything, so that this process can re-execute the new release.
        self.should_reexec = False
        self._is_deleted = False
        self._tasks: set[asyncio.Task[object]] = set()
        self.router = RouterMonitor(self.group, self._forks, self.endpoints.find_routes)
        self.manager = ManagerMonitor(directory)
        self.managed = ManagedSettings(directory, root)
        self.backup_settings: BackupWindows | None = None
        self.managed.watch(BACKUP, partial(setattr, self, "backup_settings"))

    def _publish_changes(self) -> None:
        self.router.publish_routes()
        if self.fleet is not None:
            self.fleet.state.feed.publish_soon()

    def _list_peers(self) -> list[PeerAddress]:
        return self.endpoints.list_peers()

    # -- lifecycle ----------------------------------------------------------------------------------------------

    async def run(self, stop: asyncio.Event, handle_request: Send) -> None:
        """Serve until `stop` is set, then stop every instance gracefully. `handle_request` serves control requests.

        Raises:
            ControlError: an instance can no longer be watched. Running instances are left for the next supervisor.
                Or the data directory was deleted, and all processes were killed.
        """
        is_forwarded = self.group.config.log_to_stderr
        with self.directory.lock_supervisor() as lock, forward_logs(self.directory, is_enabled=is_forwarded):
            deletion = DeletionWatch(self.directory, Path(lock.name), lambda: self.group.state.cluster_id)
            await self._serve(stop, handle_request, deletion)

    async def _serve(self, stop: asyncio.Event, handle_request: Send, deletion: DeletionWatch) -> None:
        token = self.directory.token()
        transport = await self.group.listen_for_heartbeats(token)
        control = self.control = ControlServer(handle_request, token)
        try:
            self.managed.watch(IDENTITY, self._set_identity)
            warn_about_memory(self.group.config, log.warning)
            store_file_rules(self.directory, self.group.config.security_rules)
            self._tasks.add(asyncio.create_task(reload_rules(self.directory), name="reload-adopted"))
            self._tasks.add(asyncio.create_task(reap_orphans(), name="reap-orphans"))
            pruning = keep_pruning(
                self.directory,
                lambda: {spec.id for spec in self.group.state.members if self.group.config.load_sampling},
                self.group.config.load_retention_s,
            )
            self._tasks.add(asyncio.create_task(pruning, name="prune-load"))
            delete_removed_files(self.directory, {spec.id for spec in self.group.state.members})
            self.start_processes()
            exporting = export_removed_logs(self.directory, self.group, self.instance_removed)
            self._tasks.add(asyncio.create_task(exporting, name="export-removed-logs"))
            if NodeDirectory(self.directory.root).exists:
                self.join_fleet()
            self.directory.register_process("supervisor", await self._listen_for_requests())
            await self.managed.reload()  # changes before the registration were not announced to this process
            if self.group.config.manager:
                self.manager.start()
            if self.key_monitor is not None:
                key_task = asyncio.create_task(self.key_monitor.run(), name="key-guard")
                self._tasks.add(key_task)
                key_task.add_done_callback(self._on_key_monitor_done)
            if (rules := read_rules(self.group.config)) is not None:
                scaler = AutoScaler(rules, handle_request, self._list_scalable_readers)
                self._tasks.add(asyncio.create_task(scaler.run(), name="auto-scaler"))
            self._tasks.add(asyncio.create_task(self._watch_readiness(handle_request), name="readiness"))
            self._tasks.add(asyncio.create_task(self._fail_if_deleted(deletion), name="watch-directory"))
            stopped = asyncio.create_task(stop.wait())
            stopped.add_done_callback(lambda _: self.group.changed.set())
            while not stopped.done() and not self._has_left_roster():
                async with self.group.lock:
                    is_complete = await self._reconcile()
                await self._wait_for_event(is_steady=is_complete and self._is_steady())
                if self.group.failure:
                    stopped.cancel()
                    raise ControlError(self.group.failure)
                if self.should_reexec:
                    return
            stopped.cancel()
            async with self.group.lock:
                await self._shut_down()
        finally:
            self._checkpoints.cancel()
            if is_deleted := deletion.check():
                await self._kill_processes()
            self.router.release()
            self.manager.release()
            if self.fleet is not None:
                await self.fleet.close(stop_sidecars=self.group.is_stopping)
            for task in self._tasks:
                task.cancel()
            transport.close()
            await control.stop()
            self.group.release()
            self._forks.close()
            if is_deleted:
                mark_remains(self.directory)
            else:
                (self.directory.run / "supervisor.json").unlink(missing_ok=True)

    async def _fail_if_deleted(self, deletion: DeletionWatch) -> None:
        await deletion.wait()
        self._is_deleted = True
        if self.fleet is not None:
            self.fleet.state.is_deleted = True
            self.fleet.state.feed.publish_soon()
            await asyncio.sleep(MAX_HOLD_S)  # the other machines fetch the report meanwhile
        await serve_last_copy(self.group, deletion, None if self.fleet is None else self.fleet.state)
        root = self.directory.root
        self.group.failure = f"the data directory {root} was deleted or moved, so all its processes are ended"
        self.group.changed.set()

    async def _kill_processes(self) -> None:
        """Kill the processes of a deleted directory, in which a graceful stop would create files."""
        self.group.is_stopping = True  # this also ends the sidecars
        await asyncio.gather(self.group.kill_instances(), self.router.kill(), self.manager.kill())

    async def _watch_readiness(self, handle_request: Send) -> None:
        await self.ready.wait()
        if self.fleet is not None:
            await wait_until_in_quorum(self.group, self.fleet.state, handle_request)
        self.is_in_quorum = True

    async def _listen_for_requests(self) -> int:
        if self._paused is None:
            return await self.control.start()
        held = self._paused.control
        return await self.control.start_on(adopt_socket(held.descriptor), list(map(adopt_socket, held.clients)))

    def start_processes(self) -> None:
        """Start or adopt the instances and the router."""
        self.group.start_instances()
        self.router.start().add_done_callback(partial(self.group.end_if_watch_failed, ROUTER))

    async def stop_processes(self) -> None:
        """Stop the instances, the router and the fork server for a pause. The caller holds the lock."""
        self.ready.clear()
        await self.group.stop_instances()
        await self.router.stop()
        self._forks.close()

    @property
    def is_settled(self) -> bool:
        """True if all processes of a cluster on one machine serve, and neither a checkpoint nor an upgrade runs."""
        if self.fleet is not None or self._checkpoints.is_running or self.should_reexec or self._is_deleted:
            return False
        return (
            self.router.is_ready
            and self.group.writer() is not None
            and all(m.link_target for m in self.group.members.values())
        )

    def _set_identity(self, settings: IdentitySettings | None) -> None:
        """Apply the cluster's names and addresses, and store the configuration for the processes that start later."""
        if (identity := Identity.from_settings(settings)) is not None:
            self.group.config = identity.update_config(self.group.config)
            for member in self.group.members.values():
                member.spec = identity.update_spec(member.spec)
            if not identity.matches(self.group.state):
                identity.update_state(self.group.state)
                self.directory.save(self.group.state)
            self.group.wake()
        content = json.dumps(self.group.config.to_json()).encode()
        write_durably(self.directory.run / "config.json", content, mode=0o600, make_parents=False)

    def join_fleet(self) -> None:
        """Switch to multi-machine mode."""
        self.fleet = Fleet(
            self.group, self.managed, self.roles.make_writer, self.router.publish_routes, self.roles.demote
        )

    def _list_scalable_readers(self) -> list[str] | None:
        """Return the ids of all machines' readers, or None if this supervisor must not change them now."""
        writer = self.group.writer()
        if writer is None or self.group.is_stopping or self.suspended or not self.ready.is_set():
            return None
        return [
            name
            for name in (self.group.members if self.fleet is None else self.fleet.state.list_instances())
            if name != writer.id
        ]

    # -- reconciling --------------------------------------------------------------------------------------------

    def _has_left_roster(self) -> bool:
        return self.fleet is not None and (self.fleet.state.is_removed or self.fleet.state.is_splitting)

    def _is_steady(self) -> bool:
        return self.ready.is_set() and (self.fleet is None or self.fleet.is_steady)

    async def _wait_for_event(self, *, is_steady: bool) -> None:
        """Wait for an event, for a late heartbeat, or for the next regular pass."""
        group = self.group
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle | None = None

        def watch_heartbeats() -> bool:
            """Return False if a heartbeat is late. Otherwise check again when the next one would be."""
            nonlocal timer
            now_s = time.monotonic()
            due_s = min((m.check_due_s for m in group.members.values()), default=now_s + _STEADY_INTERVAL_S)
            if due_s > now_s:
                timer = loop.call_later(due_s - now_s, check_heartbeats)
            return due_s > now_s

        def check_heartbeats() -> None:
            if not watch_heartbeats():
                group.changed.set()

        interval_s = TICK_S
        if is_steady and watch_heartbeats():
            interval_s = min(max(group.config.checkpoint_interval_s / 4, TICK_S), _STEADY_INTERVAL_S)
        try:
            await wait_aligned(group.changed, interval_s)
        finally:
            if timer is not None:
                timer.cancel()

    async def _reconcile(self) -> bool:
        """Return True if there is a writer, and all instances serve their endpoints."""
        if self.suspended:
            return False
        now_s = time.monotonic()
        for member in self.group.members.values():
            verdict = member.check_health(now_s)
            if member.process is not None and verdict != "ok":
                await self._kill_hung(member, member.process, verdict)
        if self.fleet is not None:
            await self.fleet.reconciler.reconcile(self.roles.fail_over)
        await self.roles.elect_if_vacant(now_s)
        all_serve = all((m.available and m.is_serving) or m.is_overdue for m in self.group.members.values())
        is_assigned = await self.endpoints.assign()
        has_writer = self.group.writer() is not None or (self.fleet is not None and self.fleet.state.writer is not None)
        is_complete = is_assigned and has_writer and all_serve
        self.router.publish_routes(is_complete=is_complete)
        if is_complete and self.router.is_ready:
            self.ready.set()
        if self.ready.is_set():
            self.formats.advance_if_due(now_s)
        if not self._is_deleted:
            self._checkpoints.start_if_due(now_s, None if self.fleet is None else self.fleet.state)
        return is_complete

    async def _kill_hung(self, member: InstanceHandle, process: InstanceProcess, verdict: Verdict) -> None:
        """Kill a hung instance."""
        if verdict == "endless":
            activity = member.heartbeat.get("loop_is_at") or "a call that holds the GIL; see the stack dump in its log"
            text = "%s (pid %d) has been busy and unresponsive for %g s; killing it. It is running: %s"
            log.error(text, member.id, process.pid, self.group.config.busy_timeout_s, activity)
            process.signal(DUMP_STACKS_SIGNAL)
            await asyncio.sleep(_STACK_DUMP_S)
        else:
            log.warning("%s (pid %d) is %s; killing it", member.id, process.pid, verdict)
        process.kill()
        # Replace the writer only after it has exited: its sockets are then closed, and clients reconnect.
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(process.exited.wait(), 2)
        if process.exited.is_set():
            member.is_writer = False
            self.group.wake()

    # -- encryption key -------------------------------------------------------------------------------------------

    @property
    def suspended(self) -> bool:
        """True while the instances are stopped because the cluster's key is unavailable."""
        return self.key_monitor is not None and self.key_monitor.stopped

    async def _suspend(self) -> None:
        async with self.group.lock:
            await self.group.stop_instances()
            await self.router.stop()
            self.group.forget_key()

    async def _resume(self, root: RootKey) -> None:
        async with self.group.lock:
            self.group.root = root
            self.start_processes()

    def _on_key_monitor_done(self, task: asyncio.Task[object]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            log.error("key monitoring has stopped: %s", error, exc_info=error)

    # -- stopping -----------------------------------------------------------------------------------------------

    async def _shut_down(self) -> None:
        """Hand over the writer role if possible, then stop the readers, the writer and finally the router."""
        self.group.is_stopping = True
        stopping_manager = asyncio.create_task(self.manager.stop(self.group.config.drain_timeout_s + STOP_TIMEOUT_S))
        if self.fleet is not None:
            await self.fleet.reconciler.hand_over_before_stop(self.roles.fail_over)
        await self.group.stop_instances()
        await self.router.stop()  # last, so that routed transactions can finish while the instances drain
        log.info("every instance has stopped")
        await stopping_manager
