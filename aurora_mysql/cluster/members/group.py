"""Keep one process per instance running on this machine. The supervisor builds on this and assigns the roles."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.failover import HangDetector
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError

log = logging.getLogger(__name__)

MAX_CHECKPOINT_TIMEOUT_S = 86_400.0
_START_TIMEOUT_S = 60.0


class InstanceGroup(ABC):
    """The instances of one data directory. This is the part of `Supervisor` that the fleet uses."""

    def __init__(
        self, config: ClusterConfig, directory: DataDir, state: ClusterState, root: RootKey | None, forks: ForkServer
    ) -> None:
        self.config, self.directory, self.state, self.root = config, directory, state, root
        self.members: dict[str, InstanceHandle] = {}
        self._forks = forks
        self.epoch = 0
        self._had_writer = False
        self._first_available_s: float | None = None
        self._changed = asyncio.Event()
        self._lock = asyncio.Lock()
        self._stopping = False
        self._heartbeat_port = 0
        self._failure = ""

    @property
    @abstractmethod
    def suspended(self) -> bool: ...
    @abstractmethod
    async def promote(self, member: InstanceHandle) -> None: ...
    @abstractmethod
    async def assign(self) -> bool: ...
    @abstractmethod
    def _list_peers(self) -> list[dict[str, Any]]: ...

    def prepare_forks(self) -> None:
        """Start the fork server, because instances are about to be restarted."""
        self._forks.prepare()

    def wake(self) -> None:
        """Signal that the role or the state of an instance has changed."""
        self._changed.set()

    @contextlib.asynccontextmanager
    async def exclusive(self) -> AsyncIterator[None]:
        """Hold the lock that serializes changes to roles and instances. Raises ControlError if changes are disabled."""
        async with self._lock:
            if self._stopping:
                raise ControlError("the cluster is stopping")
            if self.suspended:
                raise ControlError("the cluster is suspended: its key is unavailable")
            yield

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
        member.watcher.add_done_callback(partial(self._end_if_watch_failed, spec.id))
        return member

    def _end_if_watch_failed(self, instance_id: str, task: asyncio.Task[None]) -> None:
        """End the supervisor if a watcher has raised: it would never restart or replace that instance again."""
        if not task.cancelled() and (error := task.exception()) is not None:
            self._failure = f"the supervisor is exiting because it can't watch {instance_id}: {error!r}"
            log.error("%s", self._failure, exc_info=error)
            self._changed.set()

    async def _watch(self, member: InstanceHandle) -> None:
        """Keep one instance running."""
        while not (member.stopping or self._stopping):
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
                await asyncio.sleep(1)
                continue
            was_writer = member.is_writer
            wait_s = member.handle_exit()
            self.wake()
            if not (member.stopping or self._stopping):
                role = "the writer" if was_writer else "a reader"
                code = await process.exit_code()
                if member.is_stepping_down and not code:
                    log.info("%s has stepped down (pid %d), and restarts as a reader", member.id, process.pid)
                else:
                    log.warning("%s %s (pid %d) has exited, exit code %s", role, member.id, process.pid, code)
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
        member.is_writer, member.epoch, self._had_writer = True, epoch, True
        self.epoch = max(self.epoch, epoch)

    def _on_heartbeat(self, heartbeat: dict[str, Any]) -> None:
        member = self.members.get(str(heartbeat.get("id")))
        if member is not None:
            before = member.heartbeat.get("state"), member.is_serving
            member.record_heartbeat(heartbeat)
            if (member.heartbeat.get("state"), member.is_serving) != before:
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
            await member.control.call("stop", timeout_s=5)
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

    def choose_checkpoint_worker(self) -> InstanceHandle | None:
        """Choose the instance with the least to store; among equals a reader, and the most recent one."""
        # An instance of an earlier release can't take a checkpoint while it is hydrating.
        eligible = [m for m in self.members.values() if m.available and not m.heartbeat.get("hydrating")]
        return max(eligible, key=lambda m: (m.checkpoint_rank, not m.is_writer, m.candidate().lsn), default=None)


async def request_checkpoint(
    worker: InstanceHandle | None, timeout_s: float = MAX_CHECKPOINT_TIMEOUT_S, *, needs_proof: bool = False
) -> Any:
    """Ask `worker` to take a checkpoint. Raises ControlError."""
    if worker is None or worker.control is None:
        raise ControlError("no instance can take a checkpoint now")
    return await worker.control.call("checkpoint", timeout_s=timeout_s, needs_proof=needs_proof)
