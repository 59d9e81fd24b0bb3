"""Requests to the leading manager of another region. The supervisors of the two home clusters pass them on."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from aurora_mysql.cluster.fleet.state import read_claim
from aurora_mysql.cluster.process.manager_protocol import REGION_REQUEST
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.machine_requests import MachineRequest
from aurora_mysql.network.node_directory import NodeDirectory

_TIMEOUT_S = 20.0
#: The first comes from the supervisor, and a manager that follows sends the second to the leader.
_RECEIVED, _FORWARDED = MachineRequest[str, str](REGION_REQUEST), MachineRequest[str, str]("region_request_to_leader")
_ANSWERS: dict[str, Callable[[Manager, Any], Awaitable[object]]] = {}


@dataclass(frozen=True)
class RegionRequest[A, R]:
    """A request with the arguments `A` and the answer `R`, both sent as JSON. Other releases use them too."""

    name: str

    def register(self, answer: Callable[[Manager, A], Awaitable[R]]) -> None:
        _ANSWERS[self.name] = answer

    async def ask(self, manager: Manager, home_region: str, arguments: A, timeout_s: float = _TIMEOUT_S) -> R:
        """Return the answer of the region that the home cluster knows by this name, which may be the own one.

        Raises:
            ApiError: the region has refused.
            ControlError: it has not answered, and may or may not have served the request.
        """
        home, text = manager.directory.home, json.dumps([self.name, arguments])
        if home_region == NodeDirectory(home.root).roster.region:
            text = await _serve(manager, text)
        elif port := home.find_control_port("supervisor"):
            with closing(await ControlClient.connect(port, home.token())) as client:
                text = await client.call(MachinesRpc.ask_region(region=home_region, text=text), timeout_s=timeout_s)
        else:
            raise ControlError("the supervisor of this machine is not running")
        error, answer = json.loads(text)
        if error is not None:
            raise ApiError(error[0], error[1], status=error[2])
        result: R = answer
        return result


def list_linked_regions(manager: Manager) -> list[str]:
    """Return the other regions of the home cluster."""
    regions = NodeDirectory(manager.directory.home.root).regions if manager.has_several_machines else None
    return [] if regions is None else [one.name for one in regions.others]


async def _receive(manager: Manager, text: str) -> str:
    node_dir = NodeDirectory(manager.directory.home.root)
    if manager.forward is None or (leader := read_claim(node_dir).machine) in ("", node_dir.name):
        return await _serve(manager, text)
    try:
        return await _FORWARDED.ask(manager, leader, text)
    except OSError:
        raise ApiError("ServiceUnavailable", f"its leading manager on {leader} does not answer", status=503) from None


async def _serve(manager: Manager, text: str) -> str:
    if manager.forward is not None or not manager.document["iam"]:
        raise ApiError("ServiceUnavailable", "no manager leads there now", status=503)
    name, arguments = json.loads(text)
    if name not in _ANSWERS:
        raise ApiError("InvalidAction", f"its manager doesn't know the request {name}")
    try:
        return json.dumps([None, await _ANSWERS[name](manager, arguments)])
    except ApiError as error:
        return json.dumps([[error.code, error.message, error.status], None])


def register_requests(service: Service) -> None:
    _RECEIVED.register(service, _receive)
    _FORWARDED.register(service, _serve)
