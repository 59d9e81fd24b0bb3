"""Send the `key` command's requests to all machines of an installation, and remember those that fail."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import ExitStack, asynccontextmanager, closing
from functools import partial

from aurora_mysql import __version__
from aurora_mysql.cluster.fleet.tunnels import open_tunnel
from aurora_mysql.cluster.keys.machine import MachineKeys
from aurora_mysql.cluster.process.methods import Request, Send
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, Handlers
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import Machine

_CONNECT_TIMEOUT_S = 10.0
#: A request waits for buckets and key services, and may change thousands of files.
_REQUEST_TIMEOUT_S = 600.0


class Machines:
    """The machines by name, this one first. The only machine of an installation has the name "".

    Attributes:
        skipped: for each machine that gets no more requests, the reason.
        is_local: the operator has excluded the other machines.
    """

    def __init__(
        self, own: str, senders: Mapping[str, Send], skipped: Mapping[str, str], *, is_local: bool = False
    ) -> None:
        self.own, self._senders, self.skipped, self.is_local = own, dict(senders), dict(skipped), is_local

    @property
    def others(self) -> list[str]:
        return [name for name in self._senders if name != self.own]

    async def ask_own[R](self, request: Request[R]) -> R:
        """Return this machine's answer. Raises AuroraError."""
        return await self._senders[self.own](request)

    async def ask_others[R](self, request: Request[R]) -> dict[str, R]:
        answers = await asyncio.gather(*(self._try_ask(name, request) for name in self.others))
        return {name: answer for found in answers for name, answer in found.items()}

    async def ask_all[R](self, request: Request[R]) -> dict[str, R]:
        own, others = await asyncio.gather(self.ask_own(request), self.ask_others(request))
        return {self.own: own, **others}

    async def ask_in_turn[R](self, request: Request[R]) -> dict[str, R]:
        answers = {self.own: await self.ask_own(request)}
        for name in self.others:
            answers |= await self._try_ask(name, request)
        return answers

    async def _try_ask[R](self, name: str, request: Request[R]) -> dict[str, R]:
        try:
            return {name: await self._senders[name](request)}
        except AuroraError as error:
            is_old = str(error).startswith("unknown request")
            self.skipped[name] = "it runs an earlier release: upgrade it" if is_old else str(error)
            del self._senders[name]
            return {}


@asynccontextmanager
async def connect_machines(home: DataDir, config: ClusterConfig, *, is_local: bool) -> AsyncIterator[Machines]:
    """Connect to the machines. The others are reached even if this one is stopped, unless `is_local` is set."""
    node_dir = NodeDirectory(home.root)
    own = node_dir.name if node_dir.exists else ""
    others = [machine for machine in node_dir.roster.machines if machine.name != own] if own and not is_local else []
    with ExitStack() as stack:

        def keep(client: ControlClient) -> ControlClient:
            return stack.enter_context(closing(client))

        senders, skipped = {own: await _connect_own(home, config, keep)}, {}
        attempts = (_connect_other(home, node_dir, machine, keep) for machine in others)
        for machine, result in zip(others, await asyncio.gather(*attempts), strict=True):
            if isinstance(result, str):
                skipped[machine.name] = result
            else:
                senders[machine.name] = result
        yield Machines(own, senders, skipped, is_local=is_local)


async def _connect_own(home: DataDir, config: ClusterConfig, keep: Callable[[ControlClient], ControlClient]) -> Send:
    """Prefer the supervisor: a new key must work with its credentials, which may differ from this shell's."""
    process = home.find_process("supervisor")
    if process is None or process.get("version") != __version__:
        return Handlers(*MachineKeys(home, config).bindings).handle
    return await _probe(keep(await ControlClient.connect(process["control_port"], home.token())))


async def _connect_other(
    home: DataDir, node_dir: NodeDirectory, machine: Machine, keep: Callable[[ControlClient], ControlClient]
) -> Send | str:
    """Return the connection to a machine's supervisor, or why there is none."""
    try:
        reader, writer = await open_tunnel(node_dir, machine, "supervisor", timeout_s=_CONNECT_TIMEOUT_S)
        writer.write(home.token().encode() + b"\n")
        return await _probe(keep(ControlClient(reader, writer)))
    except (OSError, ControlError, ValueError) as error:
        return f"it does not answer ({describe_error(error)})"


async def _probe(client: ControlClient) -> Send:
    """Make sure that the supervisor answers at all, before a request waits minutes for it."""
    await client.call(SupervisorRpc.is_ready(), timeout_s=_CONNECT_TIMEOUT_S)
    return partial(client.call, timeout_s=_REQUEST_TIMEOUT_S)
