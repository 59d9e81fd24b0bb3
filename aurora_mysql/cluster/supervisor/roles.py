"""Move the writer role between instances: the election, promotion, demotion and planned failover."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.members.failover import Candidate, choose_writer, is_target_warm
from aurora_mysql.cluster.members.group import TICK_S, InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.supervisor_rpc import FailoverResult
from aurora_mysql.cluster.supervisor.assignments import EndpointAssigner

log = logging.getLogger(__name__)

PROMOTE_TIMEOUT_S = 60.0


class RoleCoordinator:
    """Changes the roles of one machine's instances. Callers hold the group's lock, unless a method says otherwise.

    `get_fleet` returns None in a single-machine cluster.
    """

    def __init__(
        self, group: InstanceGroup, endpoints: EndpointAssigner, get_fleet: Callable[[], Fleet | None]
    ) -> None:
        self._group, self._endpoints, self._get_fleet = group, endpoints, get_fleet
        self._retry_election_s = 0.0

    async def elect_if_vacant(self, now_s: float) -> None:
        """Promote an instance if this machine has no writer, and should have one."""
        if self._group.writer() is None and now_s >= self._retry_election_s:
            await self._elect(now_s)

    async def _elect(self, now_s: float) -> None:
        fleet = self._get_fleet()
        # A busy instance could not respond, and would delay the election.
        available = [m for m in self._group.members.values() if m.available and m.is_responsive]
        if not available:
            return
        last = self._group.members.get(self._group.state.last_writer)
        if self._group.is_resuming and last is not None and not last.exits:
            if last not in available:
                return
            available = [last]
        elif self._group.should_delay_election(len(available), now_s):
            return
        if last is not None and last.is_unknown:
            return  # it may be serving as the writer, so wait until it reports its role or is killed
        chosen = choose_writer([m.candidate() for m in available])
        assert chosen is not None
        if fleet is not None and not fleet.regions.has_asked_regions:
            return
        if fleet is not None and not await fleet.state.try_take_over():
            return
        try:
            await self.promote(self._group.members[chosen])
        except ControlError as error:
            # In a multi-machine cluster this is expected: two machines may try concurrently.
            log.log(logging.WARNING if fleet else logging.ERROR, "%s could not become the writer: %s", chosen, error)
            self._retry_election_s = time.monotonic() + 0.5

    async def promote(self, member: InstanceHandle) -> None:
        """Make `member` the writer. Raises ControlError; an instance that does not respond is killed."""
        try:
            await self._promote(member)
        finally:
            if (fleet := self._get_fleet()) is not None:
                fleet.state.is_changing_writer = False

    async def make_writer(self, member: InstanceHandle) -> None:
        """Promote `member`, and then give it the cluster endpoint. Raises ControlError."""
        await self.promote(member)
        await self._endpoints.assign()

    async def _promote(self, member: InstanceHandle) -> None:
        begun_s = time.monotonic()
        control, process = member.control, member.process
        if control is None or process is None:
            raise ControlError("it is not running")
        # Save this before the promotion, so that the next supervisor knows which instance may be the writer.
        self._group.state.last_writer = member.id
        self._group.directory.save(self._group.state)
        promotion = InstanceRpc.promote(min_epoch=self._group.epoch + 1)
        request = asyncio.create_task(control.call(promotion, timeout_s=PROMOTE_TIMEOUT_S))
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
        member.merge_report(answer)
        self._group.set_writer(member, answer["epoch"])
        self._group.wake()
        log.info(
            "%s is the writer of epoch %d after %.0f ms",
            member.id,
            self._group.epoch,
            (time.monotonic() - begun_s) * 1e3,
        )

    async def wait_for_warm_target(self, target: str | None) -> None:
        """Wait up to `warm_timeout_s` before a planned failover. The caller must not hold the lock."""
        writer, deadline_s = self._group.writer(), time.monotonic() + self._group.config.warm_timeout_s
        while (
            writer is not None
            and writer is self._group.writer()
            and not is_target_warm(self._list_candidates(), target)
        ):
            if time.monotonic() >= deadline_s:
                log.warning("failing over although the target's row store or plan cache is not warm yet")
                return
            await asyncio.sleep(TICK_S)

    def _list_candidates(self) -> list[Candidate]:
        """Return the readers of all machines that could be promoted."""
        fleet = self._get_fleet()
        readers = [m for m in self._group.members.values() if m.available and not m.is_writer]
        local = [m.candidate() if m.is_serving else replace(m.candidate(), is_warm=False) for m in readers]
        reports = () if fleet is None else filter(None, (peer.report for peer in fleet.state.peers.values()))
        return [*local, *(candidate for report in reports for candidate in report.candidates)]

    async def fail_over(self, target: str | None) -> FailoverResult:
        """Perform a planned failover. The writer steps down first, so only open transactions are lost."""
        fleet, old = self._get_fleet(), self._group.writer()
        if old is None or old.control is None:
            raise ControlError("there is no writer now; a failover is already under way")
        readers = {m.id: m for m in self._group.members.values() if m.available and m is not old}
        remote_readers = {} if fleet is None else fleet.state.other_readers()
        if target is None:
            target = (
                choose_writer([m.candidate() for m in readers.values()]) if fleet is None else fleet.state.best_reader()
            )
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
                fleet.state.is_changing_writer = True
            await self.demote(old)
            await self.promote(readers[target])
        await self._endpoints.assign()
        return {"writer": target, "elapsed_ms": round((time.monotonic() - begun_s) * 1000)}

    async def demote(self, old: InstanceHandle, next_region: str = "") -> None:
        """Make the writer step down. Its process exits, and restarts as a reader.

        With `next_region`, it first makes that region the primary. Raises ControlError if that is not confirmed.
        """
        process, old.is_stepping_down = old.process, True
        self._group.wake()
        try:
            if old.control is not None:
                request = InstanceRpc.hand_over(region=next_region) if next_region else InstanceRpc.demote()
                await old.control.call(request, timeout_s=self._group.config.drain_timeout_s + 5)
        except ControlError as error:
            log.warning("%s did not step down: %s; killing it", old.id, error)
            if process is not None:
                process.kill()
                await process.exited.wait()
            if next_region:
                raise ControlError(
                    f"the writer failed during the switchover ({error}). No commit is lost, and"
                    " `aurora-mysql region list` shows which region continues"
                ) from None
        finally:
            old.is_writer = False
