"""The leader's side of the replicated state: take over, commit changes, and bring other replicas up to date."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from typing import Protocol

from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.replica_state import Ballot, ReplicaState, choose_newest

log = logging.getLogger(__name__)


class Replicas(Protocol):
    """The managers of all machines, including this one. A request raises OSError if it fails or times out."""

    @property
    def own(self) -> str: ...

    def list_machines(self, *, voters_only: bool = False) -> Collection[str]: ...

    def is_majority(self, machines: Collection[str]) -> bool: ...

    async def request_promise(self, machine: str, ballot: Ballot) -> ReplicaState:
        """Return the replica's state after the request."""

    async def offer(self, machine: str, state: ReplicaState) -> Ballot:
        """Return the ballot that the replica has promised after the offer."""


class Leader:
    """Leads for as long as `state` is not None. Calls of :meth:`commit` and :meth:`take_over` must not overlap."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        #: The committed state.
        self.state: ReplicaState | None = None
        self._highest = Ballot()
        #: Machines whose last request failed. A commit doesn't wait for them once it has a majority.
        self._silent: set[str] = set()
        self._requests: set[asyncio.Task[object]] = set()

    async def take_over(self) -> bool:
        """Try to become the leader. Return True if `state` now has every change that was ever acknowledged."""
        replicas, self.state = self._replicas, None
        # This replica's promise is stored first, so that a restarted manager never uses a ballot twice.
        try:
            self._highest = max(self._highest, (await replicas.request_promise(replicas.own, Ballot())).promised)
            ballot = Ballot(self._highest.number + 1, replicas.own)
            await replicas.request_promise(replicas.own, ballot)
        except OSError as error:
            log.warning("this manager can't store a ballot: %s", error)
            return False
        answers = await self._ask_all(lambda machine: replicas.request_promise(machine, ballot), lambda _: False)
        self._highest = max([ballot, *(state.promised for state in answers.values())])
        promises = {machine: state for machine, state in answers.items() if state.promised == ballot}
        newest = choose_newest(promises, replicas.list_machines(voters_only=True), replicas.is_majority)
        return newest is not None and await self._spread(
            ReplicaState(ballot, ballot, newest.revision + 1, newest.tables)
        )

    async def commit(self, tables: str) -> None:
        """Store a new document in a majority of the zones. Raises ApiError, and then this manager no longer leads."""
        if self.state is None:
            raise ApiError("ServiceUnavailable", "This manager is not the leader now. Try again.", status=503)
        if not await self._spread(self.state._replace(revision=self.state.revision + 1, tables=tables)):
            message = "Fewer than two zones confirmed the change, which may or may not take effect later."
            raise ApiError("ServiceUnavailable", message, status=503)

    async def refresh(self, machines: Collection[str]) -> None:
        """Offer the committed state to machines that lack it. Stop leading if one follows a newer leader."""
        if (state := self.state) is not None:
            answers = await asyncio.gather(*(self._try(m, self._replicas.offer(m, state)) for m in machines))
            if any(promised is not None and promised > state.ballot for promised in answers):
                self.state = None if self.state is None or self.state.ballot == state.ballot else self.state

    async def _spread(self, state: ReplicaState) -> bool:
        def has_majority(answers: dict[str, Ballot]) -> bool:
            return self._replicas.is_majority([name for name, promised in answers.items() if promised == state.ballot])

        self.state = None  # also if this call is cancelled, because its revision must not be used again
        answers = await self._ask_all(lambda machine: self._replicas.offer(machine, state), has_majority)
        if has_majority(answers) and answers.get(self._replicas.own) == state.ballot:
            self.state = state
        return self.state is not None

    async def _ask_all[T](
        self, ask: Callable[[str], Awaitable[T]], is_enough: Callable[[dict[str, T]], bool]
    ) -> dict[str, T]:
        """Return the answers by machine. All responsive machines are awaited, so that a change applies everywhere."""
        silent = self._silent - {self._replicas.own}
        tasks = {asyncio.create_task(self._try(name, ask(name))): name for name in self._replicas.list_machines()}
        for task in tasks:
            self._requests.add(task)
            task.add_done_callback(self._requests.discard)
        answers: dict[str, T] = {}
        pending = set(tasks)
        while pending and not (is_enough(answers) and all(tasks[task] in silent for task in pending)):
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            answers |= {tasks[task]: answer for task in done if (answer := task.result()) is not None}
        return answers

    async def _try[T](self, machine: str, request: Awaitable[T]) -> T | None:
        try:
            answer = await request
        except OSError as error:
            if machine not in self._silent:
                log.warning("the manager of %s does not answer: %s", machine, error or "timeout")
            self._silent.add(machine)
            return None
        self._silent.discard(machine)
        return answer
