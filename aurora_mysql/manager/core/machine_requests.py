"""Requests that a manager sends to the managers of other machines, with the types of their arguments and answers."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from aurora_mysql.manager.core.context import Manager, Service


@dataclass(frozen=True)
class MachineRequest[A, R]:
    """A request with the arguments `A` and the answer `R`. Other releases use its name and both forms too.

    The values are sent as msgpack, so a tuple arrives as a list.
    """

    name: str

    def register(self, service: Service, answer: Callable[[Manager, A], Awaitable[R]]) -> None:
        """Make `answer` handle the request on every machine. It may change the state only on the leader."""
        service.machine_requests[self.name] = answer

    async def ask(self, manager: Manager, machine: str, arguments: A) -> R:
        """Return the answer of one of several machines. Raises ApiError or OSError."""
        assert manager.ask_machine is not None
        answer: R = await manager.ask_machine(machine, self.name, arguments)
        return answer

    async def ask_all(self, manager: Manager, arguments: A) -> list[R]:
        """Return the answers of this manager and of those of all reachable machines."""
        if manager.ask_machines is not None:
            return await manager.ask_machines(self.name, arguments)
        answer = next(it.machine_requests[self.name] for it in manager.services if self.name in it.machine_requests)
        return [await answer(manager, arguments)]
