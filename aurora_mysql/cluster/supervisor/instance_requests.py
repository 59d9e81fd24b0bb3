"""The supervisor's handlers for requests that add, remove, reboot, change or query one instance."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import logging
import time
from collections.abc import Callable

from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc, SqlResult
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.supervisor_rpc import InstanceAddress, InstanceResult, SupervisorRpc
from aurora_mysql.cluster.state.config import MAX_READERS, InstanceSpec
from aurora_mysql.cluster.state.config_checks import check_instance
from aurora_mysql.cluster.state.instance_list import next_instance, prepare_instance
from aurora_mysql.cluster.supervisor.removed_logs import prune_removed_logs
from aurora_mysql.cluster.supervisor.supervisor import Supervisor
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.discarded import remove_except_discarded
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

log = logging.getLogger(__name__)

_POLL_S = 0.02
#: A rebooted writer that is not back after this time is replaced by a reader.
_WRITER_RESTART_TIMEOUT_S = 30.0
_RESTART_TIMEOUT_S = 60.0
#: A stopping instance gets this long, after its sessions have drained, before it is killed.
_EXIT_TIMEOUT_S = 30.0
_SQL_TIMEOUT_S, _FORWARD_TIMEOUT_S = 40.0, 150.0


class InstanceRequests:
    """Handles requests for one instance. All except those of the `reader` command can be repeated safely.

    Methods raise ControlError or ConfigError.
    """

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor, self._group = supervisor, supervisor.group
        self.handlers = Handlers(
            SupervisorRpc.instance_add.bind(self.add),
            SupervisorRpc.instance_remove.bind(self.remove),
            SupervisorRpc.instance_reboot.bind(self.reboot),
            SupervisorRpc.instance_modify.bind(self.modify),
            SupervisorRpc.instance_status.bind(self._fetch_report),
            SupervisorRpc.run_sql.bind_request(self._run_sql),
        )

    async def handle[R](self, request: Request[R]) -> R:
        """Run one of :attr:`handlers`, on the machine that has the instance."""
        if len(json.dumps(request.args)) > MAX_LINE_BYTES // 2:  # a longer line would break a shared control connection
            raise ControlError(f"the request is longer than {MAX_LINE_BYTES // 2} bytes")
        fleet, is_statement = self._supervisor.fleet, request.is_for(SupervisorRpc.run_sql)
        instance_id = request.args.get("instance" if is_statement else "id")
        if fleet is not None and instance_id not in self._group.members:
            if is_statement and instance_id is None and self._group.writer() is None and fleet.state.writer is not None:
                instance_id = fleet.state.writer.instance
                request = Request(request.op, {**request.args, "instance": instance_id})
            for peer in fleet.state.peers.values():
                if peer.last_report and any(item["id"] == instance_id for item in peer.last_report.instances):
                    return await peer.call(request, _FORWARD_TIMEOUT_S)
        return await self.handlers.handle(request)

    def _find(self, instance_id: str) -> InstanceHandle:
        member = self._group.members.get(instance_id)
        if member is None:
            raise ControlError(
                f"there is no instance {instance_id}{' on this machine' if self._supervisor.fleet else ''}"
            )
        return member

    async def _fetch_report(self, id: str) -> InstanceReport:
        member = self._find(id)
        if member.control is None:
            raise ControlError(f"{id} is not running")
        return await member.control.call(InstanceRpc.status())

    # -- adding ---------------------------------------------------------------------------------------------------

    async def add(self, id: str, host: str = "", port: int = 0, tier: int = 1) -> InstanceAddress:
        """Start an instance on this machine unless it exists. The answer doesn't wait until it is available."""
        async with self._group.exclusive():
            if (member := self._group.members.get(id)) is not None:
                if member.stopping:
                    raise ControlError(f"{id} is being removed; try again")
                return _describe(member.spec)
            self._check_room()
            spec = InstanceSpec(id, host or self._group.config.instance_host, port, tier)
            return self._start(prepare_instance(self._group.config, self._group.state, spec))

    async def add_reader(self) -> InstanceAddress:
        """Start a reader with the next free id."""
        state = self._group.state
        async with self._group.exclusive():
            self._check_room()
            return self._start(next_instance(self._group.config, list(state.members), state.instance_prefix))

    def _check_room(self) -> None:
        fleet = self._supervisor.fleet
        if len(self._group.members if fleet is None else fleet.state.list_instances()) > MAX_READERS:
            raise ControlError(f"a cluster has at most {MAX_READERS} readers")

    def _start(self, spec: InstanceSpec) -> InstanceAddress:
        self._save_members([*self._group.state.members, spec])
        self._group.add(spec)
        return _describe(spec)

    def _save_members(self, members: list[InstanceSpec]) -> None:
        supervisor = self._supervisor
        try:
            supervisor.directory.save(dataclasses.replace(self._group.state, members=members))
        except OSError as error:
            raise ControlError(f"the list of instances can't be saved: {error}") from None
        self._group.state.members = members

    # -- removing -------------------------------------------------------------------------------------------------

    async def remove(self, id: str, only_reader: bool = False) -> InstanceResult:
        """Stop an instance and delete its files. A writer fails over first, or is refused with `only_reader`."""
        supervisor, fleet = self._supervisor, self._supervisor.fleet
        if not only_reader and id in self._group.members and self._group.members[id].is_writer:
            await supervisor.roles.wait_for_warm_target(None)
        async with self._group.exclusive():
            member = self._group.members.get(id)
            if member is None:
                return {"id": id}
            if member.is_writer and only_reader:
                raise ControlError(f"{id} is the writer; fail over first")
            others = {other.id for other in self._group.members.values() if not other.stopping}
            others |= set() if fleet is None else set(fleet.state.list_instances()) - self._group.members.keys()
            if not others - {id}:
                raise ControlError(f"{id} is the cluster's last instance")
            if member.is_writer:
                await supervisor.roles.fail_over(None)
            member.stopping = True
            self._group.wake()
            await supervisor.endpoints.assign()  # another instance may have to take over the reader endpoint
        # The sessions drain without the lock, so that they can't delay a failover.
        await self._stop_for_good(member)
        async with self._group.exclusive():
            if self._group.members.get(id) is member:
                self._save_members([spec for spec in self._group.state.members if spec.id != id])
                del self._group.members[id]
                try:
                    await asyncio.to_thread(remove_except_discarded, supervisor.directory.instance(id))
                except OSError as error:
                    log.warning("failed to delete the files of the removed instance %s: %s", id, error)
                await asyncio.to_thread(prune_removed_logs, supervisor.directory, set(self._group.members))
                supervisor.instance_removed.set()
        return {"id": id}

    async def remove_reader(self, id: str | None = None) -> InstanceResult:
        """Remove a reader of this machine, by default the last one."""
        if id is None:
            readers = [m for m in self._group.members.values() if not (m.is_writer or m.stopping)]
            if not readers:
                raise ControlError("there is no reader")
            id = readers[-1].id
        return await self.remove(self._find(id).id, only_reader=True)

    async def _stop_for_good(self, member: InstanceHandle) -> None:
        """Return when the instance's watcher has ended. It may have been starting a process when the request came."""
        if member.is_stepping_down:
            await self._wait_for_exit(member)
        while member.watcher is not None and not member.watcher.done():
            await self._group.stop_member(member)
            await asyncio.wait((member.watcher,), timeout=_POLL_S)

    async def _wait_for_exit(self, member: InstanceHandle) -> None:
        """Wait for a process that was asked to step down, and kill it if it takes too long."""
        process = member.process
        if process is None or not member.is_stepping_down:
            return
        try:
            await asyncio.wait_for(process.exited.wait(), self._group.config.drain_timeout_s + _EXIT_TIMEOUT_S)
        except TimeoutError:
            log.warning("%s did not stop in time; killing it", member.id)
            process.kill()
            await process.exited.wait()

    # -- changing -------------------------------------------------------------------------------------------------

    async def reboot(self, id: str) -> InstanceResult:
        """Restart an instance's process, and return when it serves again. As in Aurora, a writer keeps its role."""
        supervisor = self._supervisor
        async with self._group.exclusive():
            member = self._find(id)
            if member.stopping:
                raise ControlError(f"{id} is being removed")
            if member.is_writer:
                await self._reboot_writer(member)
            elif member.process is not None and not member.is_stepping_down:
                await self._ask_reader_to_exit(member)
        await self._wait_for_exit(member)
        timeout_s = _RESTART_TIMEOUT_S + self._group.config.warm_timeout_s
        if not await _wait_until(lambda: member.is_serving or member.is_overdue or member.stopping, timeout_s):
            raise ControlError(f"{id} has not come back: see {supervisor.directory.log(id)}")
        return {"id": id}

    async def _ask_reader_to_exit(self, member: InstanceHandle) -> None:
        process, member.is_stepping_down = member.process, True
        self._group.wake()
        await self._supervisor.endpoints.assign()  # another instance may have to take over the reader endpoint
        if process is None or process is not member.process:
            return
        try:
            if member.control is None or not member.is_responsive:
                raise ControlError("it doesn't respond")
            await member.control.call(InstanceRpc.stop(), timeout_s=5)
        except ControlError as error:
            log.warning("%s can't be asked to restart (%s); killing it", member.id, error)
            process.kill()

    async def _reboot_writer(self, member: InstanceHandle) -> None:
        """Restart the writer. The caller holds the lock, which keeps the readers from being elected meanwhile."""
        supervisor, fleet = self._supervisor, self._supervisor.fleet
        if fleet is not None:
            fleet.state.is_changing_writer = True
        try:
            await supervisor.roles.demote(member)
            if await _wait_until(lambda: member.available, _WRITER_RESTART_TIMEOUT_S):
                await supervisor.roles.make_writer(member)
        finally:
            if fleet is not None:
                fleet.state.is_changing_writer = False

    async def modify(self, id: str, tier: int) -> InstanceAddress:
        """Change an instance's promotion tier."""
        async with self._group.exclusive():
            member = self._find(id)
            spec = dataclasses.replace(member.spec, tier=tier)
            check_instance(spec)
            self._save_members([spec if other.id == id else other for other in self._group.state.members])
            member.spec = spec
        return _describe(spec)

    # -- statements -----------------------------------------------------------------------------------------------

    async def _run_sql(self, request: Request[SqlResult]) -> SqlResult:
        """Run a statement on an instance, by default the writer (see instance/internal_sql.py)."""
        statement = dict(request.args)
        instance = statement.pop("instance", None)
        member = self._group.writer() if instance is None else self._find(str(instance))
        if member is None:
            raise ControlError("there is no writer now; try again")
        if member.control is None or not member.is_serving:
            raise ControlError(f"{member.id} is not available now; try again")
        return await member.control.call(Request(InstanceRpc.run_sql.name, statement), timeout_s=_SQL_TIMEOUT_S)


def _describe(spec: InstanceSpec) -> InstanceAddress:
    return {"id": spec.id, "endpoint": format_endpoint(spec.host, spec.port)}


async def _wait_until(is_done: Callable[[], bool], timeout_s: float) -> bool:
    deadline_s = time.monotonic() + timeout_s
    while not is_done() and time.monotonic() < deadline_s:
        await asyncio.sleep(_POLL_S)
    return is_done()
