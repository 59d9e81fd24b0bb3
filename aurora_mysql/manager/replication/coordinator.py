"""Decide whether this manager leads or follows, and act accordingly.

A manager on a single machine always leads. Among several machines, the manager beside the home cluster's writer leads,
and the others forward API calls to it. That rule only prevents needless competition: the ballots keep the state safe.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace
from typing import Any

from aurora_mysql.cluster.fleet.state import read_claim
from aurora_mysql.cluster.state.manager_dir import MANAGER_PEERS
from aurora_mysql.iam.identities import Principal
from aurora_mysql.iam.request_context import Origin
from aurora_mysql.manager.core import replica_state
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.machine_requests import MachineRequest
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.replica_state import Ballot, ReplicaFields, ReplicaState
from aurora_mysql.manager.replication.leader import Leader
from aurora_mysql.manager.replication.peers import PeerServer, call_peer
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_CHECK_INTERVAL_S = 0.5
#: The leader compares the replicas' versions after this many checks.
_CHECKS_PER_COMPARISON = 4
#: Each comparison costs TLS handshakes, so replicas that have agreed are asked again only after a change, or this late.
_AGREED_INTERVAL_S = 10.0
_REPLICA_TIMEOUT_S, _MACHINE_REQUEST_TIMEOUT_S, _FORWARD_TIMEOUT_S = 4.0, 10.0, 60.0
#: The second request adds the caller's connection to the arguments of the first.
_INVOKE, _INVOKE_FROM = "invoke", "invoke_from"


#: The first answers with the promised ballot and the revision, and the others are the two phases of Paxos.
_VERSION = MachineRequest[None, tuple[tuple[int, str], int]]("version")
_PROMISE = MachineRequest[Ballot, ReplicaFields]("promise")
_OFFER = MachineRequest[ReplicaFields, tuple[int, str]]("offer")


class Coordinator:
    """Implements :class:`Replicas` for the leader, and answers other managers.

    Args:
        lead: runs the services' background work until it is cancelled.
    """

    def __init__(self, manager: Manager, lead: Callable[[], Awaitable[None]]) -> None:
        self._manager, self._store, self._lead = manager, manager.store, lead
        self._home = manager.directory.home
        self._node_dir = NodeDirectory(self._home.root)
        self._leader = Leader(self)
        self._leading: asyncio.Future[None] | None = None
        self._leader_machine = ""
        #: The versions of the state and of the roster at the last comparison in which all replicas agreed.
        self._agreed: object = None
        self._agreed_until_s = 0.0

    @property
    def is_replicated(self) -> bool:
        return self._node_dir.exists

    async def run(self) -> None:
        """Run until cancelled. A single machine may become the first of several at any time."""
        try:
            if not self.is_replicated:
                self._start_leading()
            while not self.is_replicated:
                await sleep_aligned(_CHECK_INTERVAL_S)
            self.begin_replication()
            server = PeerServer(self._handle, self._home.token())
            self._home.register_process(MANAGER_PEERS, await server.start())
            try:
                await self._follow_writer()
            finally:
                await server.stop()
        finally:
            self._leader.state = None
            self._stop_leading()

    def begin_replication(self) -> None:
        """Send all further changes and calls through the leader."""
        self._store.replicate, self._manager.forward = self._leader.commit, self._forward
        self._manager.has_several_machines, self._manager.ask_machines = True, self._ask_machines
        self._manager.ask_machine = self._ask_machine

    async def _follow_writer(self) -> None:
        while True:
            for _ in range(_CHECKS_PER_COMPARISON):
                self._leader_machine = read_claim(self._node_dir).machine
                await self._adjust_role()
                await sleep_aligned(_CHECK_INTERVAL_S)
            await self._compare_replicas()

    async def _adjust_role(self) -> None:
        async with self._store.exclusive():
            if self._leader_machine != self.own:
                self._leader.state = None
            if self._leader.state is not None:
                return
            self._stop_leading()
            if self._leader_machine == self.own and await self._leader.take_over():
                log.info("this manager is the leader")
                self._manager.forward = None
                self._start_leading()

    def _start_leading(self) -> None:
        self._leading = asyncio.ensure_future(self._lead())

    def _stop_leading(self) -> None:
        if self._leading is not None:
            self._leading.cancel()
        self._leading = None
        if self._manager.has_several_machines:
            self._manager.forward = self._forward

    async def _compare_replicas(self) -> None:
        """Update the replicas that have missed a change, or have just joined."""

        async def is_different(machine: str, state: ReplicaState) -> bool | None:
            try:
                promised, revision = await self._call(machine, _VERSION, None)
            except OSError:
                return None
            return (Ballot(*promised), revision) != state.version

        if (state := self._leader.state) is not None:
            versions = state.version, self._node_dir.roster.version
            if versions == self._agreed and time.monotonic() < self._agreed_until_s:
                return
            others = [machine for machine in self.list_machines() if machine != self.own]
            differs = await asyncio.gather(*(is_different(machine, state) for machine in others))
            if all(flag is False for flag in differs):
                self._agreed = versions
                self._agreed_until_s = time.monotonic() + _AGREED_INTERVAL_S
            await self._leader.refresh([machine for machine, flag in zip(others, differs, strict=True) if flag])

    # -- requests to other managers -------------------------------------------------------------------------------

    @property
    def own(self) -> str:
        return self._node_dir.name

    def list_machines(self, *, voters_only: bool = False) -> Collection[str]:
        roster = self._node_dir.roster
        return [machine.name for machine in (roster.zone_owners() if voters_only else roster.machines)]

    def is_majority(self, machines: Collection[str]) -> bool:
        return self._node_dir.roster.is_majority(machines)

    async def request_promise(self, machine: str, ballot: Ballot) -> ReplicaState:
        return ReplicaState.from_json(await self._call(machine, _PROMISE, ballot))

    async def offer(self, machine: str, state: ReplicaState) -> Ballot:
        return Ballot(*await self._call(machine, _OFFER, state.to_json()))

    async def _call[A, R](self, machine: str, request: MachineRequest[A, R], arguments: A) -> R:
        try:
            answer: R = await self._ask_machine(machine, request.name, arguments, _REPLICA_TIMEOUT_S, is_local=True)
        except ApiError as error:
            raise OSError(error.message) from None
        return answer

    async def _ask_machine(
        self,
        machine: str,
        operation: str,
        arguments: object,
        timeout_s: float = _MACHINE_REQUEST_TIMEOUT_S,
        *,
        is_local: bool = False,
    ) -> Any:
        if machine == self.own:
            return await self._handle(operation, arguments, is_local=is_local)
        request = self._node_dir, self._home.token(), machine, operation, arguments
        return await call_peer(*request, timeout_s=timeout_s)

    async def _ask_machines(self, operation: str, arguments: object) -> list[object]:
        async def ask(machine: str) -> list[object]:
            try:
                return [await self._ask_machine(machine, operation, arguments)]
            except ApiError as error:
                if error.code != "InvalidAction":
                    raise
                log.debug("the manager of %s runs the previous release, which lacks %s", machine, operation)
                return []
            except OSError as error:
                log.warning("the manager of %s did not answer %s: %r", machine, operation, error)
                return []

        return [answer for answers in await asyncio.gather(*map(ask, self.list_machines())) for answer in answers]

    async def _forward(self, principal: Principal | None, service: str, name: str, params: Params) -> Params:
        machine = self._leader_machine
        if machine in ("", self.own):
            raise _make_no_leader_error()
        fields = principal and [principal.kind, principal.name, principal.id, principal.arn, principal.key_id]
        arguments = [fields, service, name, params]
        if principal is not None and principal.origin is not None:
            return await self._call_leader(machine, _INVOKE_FROM, [*arguments, principal.origin])
        return await self._call_leader(machine, _INVOKE, arguments)

    async def _call_leader(self, machine: str, operation: str, arguments: Sequence[object]) -> Params:
        try:
            request = self._node_dir, self._home.token(), machine, operation, arguments
            return dict(await call_peer(*request, timeout_s=_FORWARD_TIMEOUT_S))
        except OSError:
            message = f"The leading manager on {machine} did not answer, so a change may or may not have been made."
            raise ApiError("ServiceUnavailable", message, status=503) from None

    # -- requests from other managers -----------------------------------------------------------------------------

    async def _handle(self, operation: str, arguments: Any, *, is_local: bool = False) -> object:
        store = self._store
        if operation == _VERSION.name:
            return store.state.promised, store.state.revision if store.state.ballot == store.state.promised else 0
        if operation == _PROMISE.name:
            return (await store.update(lambda own: replica_state.promise(own, Ballot(*arguments)))).to_json()
        if operation == _OFFER.name:
            state = await store.update(lambda own: replica_state.accept(own, ReplicaState.from_json(arguments)))
            if not is_local:
                await store.notify()  # this machine's instances apply the change before the leader acknowledges it
            return state.promised
        for service in self._manager.services:
            if operation in service.machine_requests:
                return await service.machine_requests[operation](self._manager, arguments)
        if operation not in (_INVOKE, _INVOKE_FROM):
            raise ApiError("InvalidAction", f"The manager of {self.own} doesn't know the request {operation}.")
        if self._manager.forward is not None:
            raise _make_no_leader_error()
        fields, service, name, params = arguments[:4]
        origin = Origin(*arguments[4]) if operation == _INVOKE_FROM else None
        principal = None if fields is None else replace(Principal(*fields), origin=origin)
        # The other manager has authenticated the caller with its own copy of the state, which may be old.
        if principal is not None and not self._manager.identities.is_active(principal):
            raise ApiError("InvalidClientTokenId", "The access key is unknown or inactive.", status=403)
        # The other manager records the call, because it knows the client and what that client was told.
        return await self._manager.run_action(principal, service, name, params, [])


def _make_no_leader_error() -> ApiError:
    message = "No manager leads now: that needs managers in two zones, one of them on the writer's machine. Try again."
    return ApiError("ServiceUnavailable", message, status=503)
