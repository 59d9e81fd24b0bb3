"""The supervisor keeps one process per instance running, and exactly one of them the writer.

Events (an exit, a request) and a 50 ms tick trigger :meth:`Supervisor._reconcile`, which kills hung instances, elects a
writer if there is none, and assigns endpoints. Instances keep serving without a supervisor; a new one adopts them.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import replace
from functools import partial
from typing import IO, Any

from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.child_process import DUMP_STACKS_SIGNAL, InstanceProcess
from aurora_mysql.cluster.members.failover import (
    Assignment,
    Candidate,
    Verdict,
    assign_endpoints,
    choose_writer,
    is_target_warm,
)
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.heartbeat import HeartbeatReceiver
from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.cluster.process.rpc import ControlError, ControlServer, NoResponseError
from aurora_mysql.cluster.process.security_rules import reload_rules, store_file_rules
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import warn_about_memory
from aurora_mysql.cluster.state.data_dir import ROUTER, ClusterState, DataDir, write_private
from aurora_mysql.cluster.state.identity import IDENTITY, Identity
from aurora_mysql.cluster.state.managed_overrides import BACKUP
from aurora_mysql.cluster.state.managed_settings import ManagedSettings, Settings
from aurora_mysql.cluster.supervisor.auto_scaler import AutoScaler, read_rules
from aurora_mysql.cluster.supervisor.checkpoint_schedule import CheckpointSchedule
from aurora_mysql.cluster.supervisor.key_monitor import KeyMonitor
from aurora_mysql.cluster.supervisor.load_histories import keep_pruning
from aurora_mysql.cluster.supervisor.manager_monitor import ManagerMonitor
from aurora_mysql.cluster.supervisor.orphans import reap_orphans
from aurora_mysql.cluster.supervisor.router_monitor import RouterMonitor
from aurora_mysql.cluster.supervisor.shutdown import STOP_TIMEOUT_S
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.network.listeners import adopt_socket
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.session.routing.routes import Routes

log = logging.getLogger(__name__)

TICK_S = 0.05
#: At a cold start, the election waits this long for all instances, so that the best one wins.
COLD_START_WAIT_S = 3.0
PROMOTE_TIMEOUT_S = 60.0
#: The time that a process gets to dump its stacks before it is killed.
_STACK_DUMP_S = 0.5
INSTANCE_MODULE = "aurora_mysql.cluster.instance_main"


class Supervisor(InstanceGroup):
    """Supervises the instances of one data directory. A file lock excludes a second supervisor."""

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
        super().__init__(config, directory, state, root, ForkServer(module))
        self.ready = asyncio.Event()
        self.control: ControlServer
        self._paused = paused
        #: After a pause, the instances get the roles and the endpoints that they had before.
        self.is_resuming = False
        if paused is not None and paused.fork_server:
            self._forks.adopt(*paused.fork_server)
        self.key_monitor: KeyMonitor | None = None
        if root is not None:
            self.key_monitor = KeyMonitor(config, directory, state, stop=self._suspend, resume=self._resume)
        self._retry_election_s = 0.0
        self._checkpoints = CheckpointSchedule(self)
        #: Makes :meth:`run` return without stopping anything, so that this process can re-execute the new release.
        self.should_reexec = False
        #: None in a single-machine cluster.
        self.fleet: Fleet | None = None
        self._tasks: set[asyncio.Task[Any]] = set()
        self.router = RouterMonitor(self, self._forks, self._find_routes)
        self.manager = ManagerMonitor(directory)
        self.managed = ManagedSettings(directory, root)
        self.backup_settings: Settings = None
        self.managed.watch(BACKUP, partial(setattr, self, "backup_settings"))

    # -- lifecycle ----------------------------------------------------------------------------------------------

    async def run(self, stop: asyncio.Event, handle_request: Callable[[str, dict[str, Any]], Awaitable[Any]]) -> None:
        """Serve until `stop` is set, then stop every instance gracefully. `handle_request` serves control requests.

        Raises:
            ControlError: an instance can no longer be watched. Running instances are left for the next supervisor.
        """
        lock: IO[str] = self.directory.lock_supervisor()
        token = self.directory.token()
        transport, self._heartbeat_port = await HeartbeatReceiver.listen(token, self._on_heartbeat)
        control = self.control = ControlServer(handle_request, token)
        try:
            self.managed.watch(IDENTITY, self._set_identity)
            warn_about_memory(self.config, log.warning)
            store_file_rules(self.directory, self.config.security_rules)
            self._tasks.add(asyncio.create_task(reload_rules(self.directory), name="reload-adopted"))
            self._tasks.add(asyncio.create_task(reap_orphans(), name="reap-orphans"))
            pruning = keep_pruning(
                self.directory,
                lambda: {spec.id for spec in self.state.members if self.config.load_sampling},
                self.config.load_retention_s,
            )
            self._tasks.add(asyncio.create_task(pruning, name="prune-load"))
            self.start_processes()
            if NodeDirectory(self.directory.root).exists:
                self.join_fleet()
            self.directory.register_process("supervisor", await self._listen_for_requests())
            await self.managed.reload()  # changes before the registration were not announced to this process
            if self.config.manager:
                self.manager.start()
            if self.key_monitor is not None:
                key_task = asyncio.create_task(self.key_monitor.run(), name="key-guard")
                self._tasks.add(key_task)
                key_task.add_done_callback(self._on_key_monitor_done)
            if (rules := read_rules(self.config)) is not None:
                scaler = AutoScaler(rules, handle_request, self._list_scalable_readers)
                self._tasks.add(asyncio.create_task(scaler.run(), name="auto-scaler"))
            stopped = asyncio.create_task(stop.wait())
            while not stopped.done() and not (self.fleet is not None and self.fleet.is_removed):
                async with self._lock:
                    await self._reconcile()
                changed = asyncio.create_task(self._changed.wait())
                await asyncio.wait((changed, stopped), timeout=TICK_S, return_when=asyncio.FIRST_COMPLETED)
                changed.cancel()
                self._changed.clear()
                if self._failure:
                    stopped.cancel()
                    raise ControlError(self._failure)
                if self.should_reexec:
                    return
            stopped.cancel()
            async with self._lock:
                await self._shut_down()
        finally:
            self._checkpoints.cancel()
            self.router.release()
            self.manager.release()
            if self.fleet is not None:
                await self.fleet.close(stop_sidecars=self._stopping)
            for task in self._tasks:
                task.cancel()
            transport.close()
            await control.stop()
            for member in self.members.values():
                if member.watcher is not None:
                    member.watcher.cancel()
                if member.process is not None:
                    member.process.release()
            self._forks.close()
            (self.directory.run / "supervisor.json").unlink(missing_ok=True)
            lock.close()

    async def _listen_for_requests(self) -> int:
        if self._paused is None:
            return await self.control.start()
        held = self._paused.control
        return await self.control.start_on(adopt_socket(held.descriptor), list(map(adopt_socket, held.clients)))

    def start_processes(self) -> None:
        """Start or adopt the instances and the router."""
        self.start_instances()
        self.router.start().add_done_callback(partial(self._end_if_watch_failed, ROUTER))

    async def stop_processes(self) -> None:
        """Stop the instances, the router and the fork server for a pause. The caller holds the lock."""
        self.ready.clear()
        await self.stop_instances()
        await self.router.stop()
        self._forks.close()

    @property
    def is_settled(self) -> bool:
        """True if all processes of a cluster on one machine serve, and neither a checkpoint nor an upgrade runs."""
        if self.fleet is not None or self._checkpoints.is_running or self.should_reexec:
            return False
        return self.router.is_ready and self.writer() is not None and all(m.link_target for m in self.members.values())

    def _set_identity(self, settings: Settings) -> None:
        """Apply the cluster's names and addresses, and store the configuration for the processes that start later."""
        if (identity := Identity.from_settings(settings)) is not None:
            self.config = identity.update_config(self.config)
            for member in self.members.values():
                member.spec = identity.update_spec(member.spec)
            if not identity.matches(self.state):
                identity.update_state(self.state)
                self.directory.save(self.state)
            self.wake()
        write_private(self.directory.run / "config.json", json.dumps(self.config.to_json()))

    def join_fleet(self) -> None:
        """Switch to multi-machine mode."""
        self.fleet = Fleet(self, self.managed)

    def _list_scalable_readers(self) -> list[str] | None:
        """Return the ids of all machines' readers, or None if this supervisor must not change them now."""
        writer = self.writer()
        if writer is None or self._stopping or self.suspended or not self.ready.is_set():
            return None
        return [name for name in (self.members if self.fleet is None else self.fleet.regions()) if name != writer.id]

    # -- routing ------------------------------------------------------------------------------------------------

    def wake(self) -> None:
        super().wake()
        self.router.publish_routes()

    def _find_routes(self) -> Routes:
        """Return the writer and this machine's readers. Without any, the nearest other readers take their place."""
        writer = self.writer()
        targets = (member.link_target for member in self.members.values() if member is not writer)
        local = Routes(None if writer is None else writer.link_target, tuple(filter(None, targets)))
        return local if self.fleet is None else self.fleet.add_remote_targets(local)

    # -- reconciling --------------------------------------------------------------------------------------------

    async def _reconcile(self) -> None:
        if self.suspended:
            return
        now_s = time.monotonic()
        for member in self.members.values():
            verdict = member.check_health(now_s)
            if member.process is not None and verdict != "ok":
                await self._kill_hung(member, member.process, verdict)
        if self.fleet is not None:
            await self.fleet.reconciler.reconcile(self.fail_over)
        if self.writer() is None and now_s >= self._retry_election_s:
            await self._elect(now_s)
        all_serve = all((m.available and m.is_serving) or m.is_overdue for m in self.members.values())
        is_assigned = await self.assign()
        has_writer = self.writer() is not None or (self.fleet is not None and self.fleet.writer is not None)
        is_complete = is_assigned and has_writer and all_serve
        self.router.publish_routes(is_complete=is_complete)
        if is_complete and self.router.is_ready:
            self.ready.set()
        self._checkpoints.start_if_due(now_s, self.fleet)

    async def _kill_hung(self, member: InstanceHandle, process: InstanceProcess, verdict: Verdict) -> None:
        """Kill a hung instance."""
        if verdict == "endless":
            activity = member.heartbeat.get("loop_is_at") or "a call that holds the GIL; see the stack dump in its log"
            text = "%s (pid %d) has been busy and unresponsive for %g s; killing it. It is running: %s"
            log.error(text, member.id, process.pid, self.config.busy_timeout_s, activity)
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
            self.wake()

    async def _elect(self, now_s: float) -> None:
        # A busy instance could not respond, and would delay the election.
        available = [m for m in self.members.values() if m.available and m.is_responsive]
        if not available:
            return
        last = self.members.get(self.state.last_writer)
        if self.is_resuming and last is not None and not last.exits:
            if last not in available:
                return
            available = [last]
        elif not self._had_writer:
            if self._first_available_s is None:
                self._first_available_s = now_s
            if len(available) < len(self.members) and now_s - self._first_available_s < COLD_START_WAIT_S:
                return
        if last is not None and last.is_unknown:
            return  # it may be serving as the writer, so wait until it reports its role or is killed
        chosen = choose_writer([m.candidate() for m in available])
        assert chosen is not None
        if self.fleet is not None and not await self.fleet.try_take_over():
            return
        try:
            await self.promote(self.members[chosen])
        except ControlError as error:
            # In a multi-machine cluster this is expected: two machines may try concurrently.
            log.log(
                logging.WARNING if self.fleet else logging.ERROR, "%s could not become the writer: %s", chosen, error
            )
            self._retry_election_s = time.monotonic() + 0.5

    async def promote(self, member: InstanceHandle) -> None:
        """Make `member` the writer. Raises ControlError; an instance that does not respond is killed."""
        try:
            await self._promote(member)
        finally:
            if self.fleet is not None:
                self.fleet.is_changing_writer = False

    async def _promote(self, member: InstanceHandle) -> None:
        begun_s = time.monotonic()
        control, process = member.control, member.process
        if control is None or process is None:
            raise ControlError("it is not running")
        # Save this before the promotion, so that the next supervisor knows which instance may be the writer.
        self.state.last_writer = member.id
        self.directory.save(self.state)
        request = asyncio.create_task(control.call("promote", timeout_s=PROMOTE_TIMEOUT_S, min_epoch=self.epoch + 1))
        try:
            while not request.done():
                await asyncio.wait((request,), timeout=TICK_S)
                if not request.done() and (verdict := member.check_health(time.monotonic())) != "ok":
                    request.cancel()
                    raise NoResponseError(f"it is {verdict}")
            answer = await request
        except NoResponseError:
            process.kill()
            raise
        member.epoch = int(answer["epoch"])
        self.epoch = max(self.epoch, member.epoch)
        member.merge_report(answer)
        member.is_writer, self._had_writer = True, True
        self.wake()
        log.info(
            "%s is the writer of epoch %d after %.0f ms", member.id, self.epoch, (time.monotonic() - begun_s) * 1e3
        )

    async def wait_for_warm_target(self, target: str | None) -> None:
        """Wait up to `warm_timeout_s` before a planned failover. The caller must not hold the lock."""
        writer, deadline_s = self.writer(), time.monotonic() + self.config.warm_timeout_s
        while writer is not None and writer is self.writer() and not is_target_warm(self._list_candidates(), target):
            if time.monotonic() >= deadline_s:
                log.warning("failing over although the target's row store is not warm yet")
                return
            await asyncio.sleep(TICK_S)

    def _list_candidates(self) -> list[Candidate]:
        """Return the readers of all machines that could be promoted."""
        readers = [m for m in self.members.values() if m.available and not m.is_writer]
        local = [replace(m.candidate(), is_warm=m.is_warm and m.is_serving) for m in readers]
        reports = () if self.fleet is None else filter(None, (peer.report for peer in self.fleet.peers.values()))
        return [*local, *(candidate for report in reports for candidate in report.candidates)]

    async def fail_over(self, target: str | None) -> dict[str, Any]:
        """Perform a planned failover. The writer steps down first, so only open transactions are lost."""
        fleet, old = self.fleet, self.writer()
        if old is None or old.control is None:
            raise ControlError("there is no writer now; a failover is already under way")
        readers = {m.id: m for m in self.members.values() if m.available and m is not old}
        remote_readers = {} if fleet is None else fleet.other_readers()
        if target is None:
            target = choose_writer([m.candidate() for m in readers.values()]) if fleet is None else fleet.best_reader()
            if target is None:
                raise ControlError("there is no reader to fail over to")
        if target == old.id:
            raise ControlError(f"{target} is the writer already")
        if target not in readers and target not in remote_readers:
            known = ", ".join(sorted([*readers, *remote_readers])) or "none"
            raise ControlError(f"{target} is not an available reader (available: {known})")
        begun_s = time.monotonic()
        if fleet is not None and target in remote_readers:
            await fleet.requests.hand_over(remote_readers[target], target, lambda: self.demote(old))
        else:
            if fleet is not None:
                fleet.is_changing_writer = True
            await self.demote(old)
            await self.promote(readers[target])
        await self.assign()
        return {"writer": target, "elapsed_ms": round((time.monotonic() - begun_s) * 1000)}

    async def demote(self, old: InstanceHandle) -> None:
        """Make the writer step down. Its process exits, and restarts as a reader."""
        process, old.is_stepping_down = old.process, True
        self.wake()
        try:
            if old.control is not None:
                await old.control.call("demote", timeout_s=self.config.drain_timeout_s + 5)
        except ControlError as error:
            log.warning("%s did not step down: %s; killing it", old.id, error)
            if process is not None:
                process.kill()
                await process.exited.wait()
        old.is_writer = False

    async def assign(self) -> bool:
        """Send changed writer and endpoint assignments to the live instances. Return True if all have applied them."""
        writer, all_applied = self.writer(), True
        live = [m for m in self.members.values() if m.available or m.is_writer]
        common: dict[str, Any] = {"writer": None, "instances": list(self.members)}
        remote_readers: list[str] = []
        if self.fleet is not None:
            if not self.fleet.has_polled_peers():
                return False
            routes = self.fleet.routes()
            all_applied = await self.fleet.route(routes)  # first, so that the gateway releases the endpoints
            common, remote_readers = self.fleet.assignment(routes), [instance for _, instance in routes.readers]
        common["peers"] = self._list_peers()
        if writer is not None:
            common["writer"] = {
                "id": writer.id,
                "stream_port": writer.heartbeat.get("stream_port", 0),
                "epoch": writer.epoch,
                "link_port": 0 if writer.link_target is None else writer.link_target.port,
            }
        endpoints = {m.id: Assignment(cluster_endpoint=False, reader_endpoint=False) for m in live}
        endpoints |= assign_endpoints(
            [*(m.id for m in live if m.is_serving), *remote_readers], writer.id if writer else None
        )
        starting = (m for m in self.members.values() if not (m.is_serving or m.is_overdue or m.exits))
        if self.is_resuming and writer is not None and any(starting):  # clients of the reader endpoint wait for readers
            endpoints[writer.id] = Assignment(cluster_endpoint=True, reader_endpoint=False)
        # The writer comes last, so that the cluster endpoint's previous owner has released it.
        for member in sorted(live, key=lambda m: endpoints[m.id].cluster_endpoint):
            if member.is_stepping_down:
                continue
            assignment: dict[str, Any] = {
                **common,
                "cluster_endpoint": endpoints[member.id].cluster_endpoint,
                "reader_endpoint": endpoints[member.id].reader_endpoint,
            }
            if member.assigned == assignment or member.control is None or not member.is_responsive:
                all_applied &= member.assigned == assignment  # a busy instance is retried on a later tick
                continue
            member.assigned = None  # whatever the outcome, the previous assignment no longer holds
            try:
                if await self._await_while_responsive(member, member.control.call("assign", **assignment)):
                    member.assigned = assignment
            except NoResponseError as error:
                log.warning("%s did not respond to its endpoint assignment: %s; killing it", member.id, error)
                if member.process is not None:
                    member.process.kill()
            except ControlError as error:
                log.warning("%s failed to apply its endpoint assignment: %s", member.id, error)
            all_applied &= member.assigned == assignment
        return all_applied

    def _list_peers(self) -> list[dict[str, Any]]:
        """Return the instances that serve clients: the nearest first, and among those the writer last."""
        local = [
            {"id": m.id, "port": target.port, "machine": "", "is_writer": m.is_writer, "has_tables": m.has_tables}
            for m in sorted(self.members.values(), key=lambda m: m.is_writer)
            if (target := m.link_target) is not None
        ]
        return local if self.fleet is None else local + self.fleet.list_remote_instances()

    async def _await_while_responsive(self, member: InstanceHandle, call: Coroutine[Any, Any, Any]) -> bool:
        """Await `call`, but return False if the member's event loop stalls, so that the next tick can kill it.

        Raises:
            ControlError: see ControlClient.call.
        """
        request = asyncio.create_task(call)
        while not request.done():
            await asyncio.wait((request,), timeout=TICK_S)
            # A gap between checks restarts the hang detector, and the member would count as responsive again.
            member.check_health(time.monotonic())
            if not request.done() and not member.is_responsive:
                request.cancel()
                return False
        await request
        return True

    # -- encryption key -------------------------------------------------------------------------------------------

    @property
    def suspended(self) -> bool:
        """True while the instances are stopped because the cluster's key is unavailable."""
        return self.key_monitor is not None and self.key_monitor.stopped

    async def _suspend(self) -> None:
        async with self._lock:
            await self.stop_instances()
            await self.router.stop()
            self.root = None
            for member in self.members.values():
                member.forget_key()

    async def _resume(self, root: RootKey) -> None:
        async with self._lock:
            self.root = root
            self.start_processes()

    def _on_key_monitor_done(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            log.error("key monitoring has stopped: %s", error, exc_info=error)

    # -- stopping -----------------------------------------------------------------------------------------------

    async def _shut_down(self) -> None:
        """Hand over the writer role if possible, then stop the readers, the writer and finally the router."""
        self._stopping = True
        stopping_manager = asyncio.create_task(self.manager.stop(self.config.drain_timeout_s + STOP_TIMEOUT_S))
        if self.fleet is not None:
            await self.fleet.reconciler.hand_over_before_stop(self.fail_over)
        await self.stop_instances()
        await self.router.stop()  # last, so that routed transactions can finish while the instances drain
        log.info("every instance has stopped")
        await stopping_manager
