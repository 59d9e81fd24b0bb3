"""Keep one process per instance running on this machine. The supervisor assigns their roles."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections.abc import AsyncIterator, Callable
from functools import partial

from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.failover import HangDetector
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.heartbeat import HeartbeatReceiver
from aurora_mysql.cluster.process.instance_report import Heartbeat
from aurora_mysql.cluster.process.instance_rpc import CheckpointResult, InstanceRpc, PeerAddress
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.lsn import ZERO_LSN

log = logging.getLogger(__name__)

#: The supervisor checks the instances at this interval while anything is amiss, or it waits for one of them.
TICK_S = 0.05
MAX_CHECKPOINT_TIMEOUT_S = 86_400.0
_START_TIMEOUT_S = 60.0
_KILL_TIMEOUT_S = 2.0
#: At a cold start, the election waits this long for all instances, so that the best one wins.
COLD_START_WAIT_S = 3.0
#: These values of a heartbeat change all the time, and require no action.
_NO_PROGRESS: Heartbeat = {
    "visible_lsn": ZERO_LSN,
    "applied_lsn": ZERO_LSN,
    "lag_ms": None,
    "loop_age_s": 0.0,
    "loop_is_at": "",
    "region": None,
}


class InstanceGroup:
    """The instances of one data directory, and the configuration with which they start.

    Args:
        on_change: called when the role or the state of an instance has changed.
        list_peers: returns the instances whose row stores a starting process may copy.
        is_suspended: returns True while the cluster's key is unavailable.

    Attributes:
        epoch: the highest volume epoch that this machine knows.
        lock: serializes changes to roles and instances. Requests take it through :meth:`exclusive`.
        changed: set when the supervisor should reconcile without waiting for its next tick.
        is_stopping: the cluster is shutting down, so no instance is restarted.
        is_resuming: after a pause, the instances get the roles and the endpoints that they had before.
        failure: why the supervisor must exit; empty while it can continue.
    """

    def __init__(
        self,
        config: ClusterConfig,
        directory: DataDir,
        state: ClusterState,
        root: RootKey | None,
        forks: ForkServer,
        *,
        on_change: Callable[[], None],
        list_peers: Callable[[], list[PeerAddress]],
        is_suspended: Callable[[], bool],
    ) -> None:
        self.config, self.directory, self.state, self.root = config, directory, state, root
        self.members: dict[str, InstanceHandle] = {}
        self._forks = forks
        self._on_change, self._list_peers, self._is_suspended = on_change, list_peers, is_suspended
        self.epoch = 0
        self.lock = asyncio.Lock()
        self.changed = asyncio.Event()
        self.is_stopping = self.is_resuming = False
        self.failure = ""
        self._had_writer = False
        self._first_available_s: float | None = None
        self._heartbeat_port = 0

    async def listen_for_heartbeats(self, token: str) -> asyncio.DatagramTransport:
        """Open the port to which the instances send their heartbeats. The caller closes the transport."""
        transport, self._heartbeat_port = await HeartbeatReceiver.listen(token, self._on_heartbeat)
        return transport

    def release(self) -> None:
        """Stop watching the instances, and leave them running for the next supervisor."""
        for member in self.members.values():
            if member.watcher is not None:
                member.watcher.cancel()
            if member.process is not None:
                member.process.release()

    def forget_key(self) -> None:
        """Drop every reference to the root key. The instances must have stopped."""
        self.root = None
        for member in self.members.values():
            member.forget_key()

    def prepare_forks(self) -> None:
        """Start the fork server, because instances are about to be restarted."""
        self._forks.prepare()

    def wake(self) -> None:
        """Signal that the role or the state of an instance has changed."""
        self.changed.set()
        self._on_change()

    @contextlib.asynccontextmanager
    async def exclusive(self) -> AsyncIterator[None]:
        """Hold the lock that serializes changes to roles and instances. Raises ControlError if changes are disabled."""
        async with self.lock:
            if self.is_stopping:
                raise ControlError("the cluster is stopping")
            if self._is_suspended():
                raise ControlError("the cluster is suspended: its key is unavailable")
            try:
                yield
            finally:
                self.wake()

    def start_instances(self) -> None:
        self._had_writer, self._first_available_s = False, None
        for spec in self.state.members:
            self.add(spec)

    def add(self, spec: InstanceSpec) -> InstanceHandle:
        member = InstanceHandle(
            spec,
            self.directory,
            detector=lambda: HangDetector(
                hang_s=self.config.hang_timeout_s,
                silence_s=self.config.silence_timeout_s,
                stall_s=self.config.stall_timeout_s,
                busy_s=self.config.busy_timeout_s,
            ),
            forks=self._forks,
            root=self.root,
        )
        self.members[spec.id], member.list_peers = member, self._list_peers
        member.watcher = asyncio.create_task(self._watch(member), name=f"watch-{spec.id}")
        member.watcher.add_done_callback(partial(self.end_if_watch_failed, spec.id))
        return member

    def end_if_watch_failed(self, instance_id: str, task: asyncio.Task[None]) -> None:
        """End the supervisor if a watcher has raised: it would never restart or replace that instance again."""
        if not task.cancelled() and (error := task.exception()) is not None:
            self.failure = f"the supervisor is exiting because it can't watch {instance_id}: {error!r}"
            log.error("%s", self.failure, exc_info=error)
            self.changed.set()

    async def _watch(self, member: InstanceHandle) -> None:
        """Keep one instance running."""
        while not (member.stopping or self.is_stopping):
            try:
                adopted = await member.start()
                assert member.process is not None
                log.info("%s %s, pid %d", "adopted" if adopted else "started", member.id, member.process.pid)
                try:
                    # An adopted instance has no start timeout. The hang detector covers it, like any serving instance.
                    timeout_s = math.inf if adopted else _START_TIMEOUT_S
                    status = await member.connect(self._heartbeat_port, timeout_s=timeout_s)
                    if status is not None and status.get("role") == "writer":
                        self._adopt_writer(member, int(status["epoch"]))
                except ControlError as error:
                    log.error("instance %s: %s; killing it", member.id, error)
                    member.process.kill()
                self.wake()
                process = member.process
                await process.exited.wait()
            except ConfigError as error:
                log.error("%s", error)
                member.failures.note_failure(str(error))
                await asyncio.sleep(1)
                continue
            was_writer = member.is_writer
            wait_s = member.handle_exit()
            self.wake()
            if not (member.stopping or self.is_stopping):
                role = "the writer" if was_writer else "a reader"
                code = await process.exit_code()
                if member.is_stepping_down and not code:
                    log.info("%s has stepped down (pid %d), and restarts as a reader", member.id, process.pid)
                else:
                    log.warning("%s %s (pid %d) has exited, exit code %s", role, member.id, process.pid, code)
                    member.failures.note_exit(code)
                await asyncio.sleep(wait_s)

    def _adopt_writer(self, member: InstanceHandle, epoch: int) -> None:
        """Adopt a running writer. A supervisor crash during a failover can leave two; the higher epoch wins."""
        current = self.writer()
        if current is not None and current is not member:
            loser = member if epoch < self.epoch else current
            log.warning("%s is a writer of an older epoch; killing it", loser.id)
            loser.is_writer = False
            if loser.process is not None:
                loser.process.kill()
            if loser is member:
                return
        self.set_writer(member, epoch)

    def set_writer(self, member: InstanceHandle, epoch: int) -> None:
        """Record that `member` has become the writer of `epoch`."""
        member.is_writer, member.epoch, self._had_writer = True, epoch, True
        self.epoch = max(self.epoch, epoch)

    def should_delay_election(self, available_count: int, now_s: float) -> bool:
        """Return True if the first election should wait for more instances. The first call starts the timer."""
        if self._had_writer:
            return False
        if self._first_available_s is None:
            self._first_available_s = now_s
        return available_count < len(self.members) and now_s - self._first_available_s < COLD_START_WAIT_S

    def _on_heartbeat(self, heartbeat: Heartbeat) -> None:
        member = self.members.get(str(heartbeat.get("id")))
        if member is not None:
            before = member.heartbeat | _NO_PROGRESS
            member.record_heartbeat(heartbeat)
            if member.heartbeat | _NO_PROGRESS != before:
                self.wake()

    def writer(self) -> InstanceHandle | None:
        return next((m for m in self.members.values() if m.is_writer), None)

    async def stop_member(self, member: InstanceHandle) -> None:
        member.stopping = True
        self.wake()
        process = member.process
        if process is None:
            return
        try:
            if member.control is None:
                raise ControlError("no control connection")
            await member.control.call(InstanceRpc.stop(), timeout_s=5)
            await asyncio.wait_for(process.exited.wait(), self.config.drain_timeout_s + 30)
        except (ControlError, TimeoutError) as error:
            if not process.exited.is_set():
                log.warning("%s did not stop (%s); killing it", member.id, str(error) or "timeout")
                process.kill()
                await process.exited.wait()

    async def stop_instances(self) -> None:
        writer = self.writer()
        await asyncio.gather(*(self.stop_member(m) for m in self.members.values() if m is not writer))
        if writer is not None:
            await self.stop_member(writer)

    async def kill_instances(self) -> None:
        """Kill the instances, and don't restart them."""
        processes = [member.process for member in self.members.values() if member.process is not None]
        for member in self.members.values():
            if member.watcher is not None:
                member.watcher.cancel()
        for process in processes:
            process.kill()
        with contextlib.suppress(TimeoutError):  # a process may be stuck on its disk
            await asyncio.wait_for(asyncio.gather(*(process.exited.wait() for process in processes)), _KILL_TIMEOUT_S)

    def choose_checkpoint_worker(self) -> InstanceHandle | None:
        """Choose the instance with the least to store; among equals a reader, and the most recent one."""
        eligible = [m for m in self.members.values() if m.available]
        return max(eligible, key=lambda m: (m.checkpoint_rank, not m.is_writer, m.candidate().lsn), default=None)


async def request_checkpoint(
    worker: InstanceHandle | None, timeout_s: float = MAX_CHECKPOINT_TIMEOUT_S, *, needs_proof: bool = False
) -> CheckpointResult:
    """Ask `worker` to take a checkpoint. Raises ControlError."""
    if worker is None or worker.control is None:
        raise ControlError("no instance can take a checkpoint now")
    return await worker.control.call(InstanceRpc.checkpoint(needs_proof=needs_proof), timeout_s=timeout_s)
