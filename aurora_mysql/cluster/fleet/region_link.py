"""A supervisor's connection to one other region, through the gateway of any of its machines."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Awaitable, Callable

from aurora_mysql.cluster.fleet.fleet_rpc import RegionExchange, RegionRpc
from aurora_mysql.cluster.fleet.tunnels import REGION_OPEN_TIMEOUT_S, RefusedError, open_tunnel
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.region_reports import RegionReport
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import RegionMapDocument
from aurora_mysql.network.roster import Machine

log = logging.getLogger(__name__)

#: A region counts as unreachable after this long without an answer, and its leader as absent.
SILENCE_S = 5.0
_ANSWER_TIMEOUT_S = 3.0


class RegionContact:
    """The last answers of one region.

    Attributes:
        report: the last report that has come from its leader's machine, at `reported_s`.
    """

    def __init__(self) -> None:
        self.report: RegionReport | None = None
        self.reported_s = self.answered_s = -math.inf
        self.error = ""

    def record(self, report: RegionReport) -> None:
        self.answered_s, self.error = time.monotonic(), ""
        if report["leader"] is not None:
            self.report, self.reported_s = report, self.answered_s

    @property
    def is_reachable(self) -> bool:
        return time.monotonic() - self.answered_s < SILENCE_S

    @property
    def current(self) -> RegionReport | None:
        """The leader's report, unless that is too old, or the region has answered for a while without one."""
        is_fresh = time.monotonic() - self.reported_s < SILENCE_S and self.answered_s - self.reported_s < 1.0
        return self.report if is_fresh else None


class RegionLink:
    """Exchanges maps and reports with the region `name` until :meth:`close`. It prefers the leader's machine.

    Args:
        on_map: called with the region's map, after `contact` has its report.
        pause: waits until the next exchange is due.

    Attributes:
        has_tried: the region has answered, or each of its machines has failed once.
    """

    def __init__(
        self,
        node_dir: NodeDirectory,
        name: str,
        on_map: Callable[[RegionMapDocument], None],
        pause: Callable[[], Awaitable[None]],
    ) -> None:
        self._node_dir, self._name, self._on_map, self._pause = node_dir, name, on_map, pause
        self._control: ControlClient | None = None
        self._failures = 0
        self._preferred = ""
        self.contact = RegionContact()
        self.has_tried = False
        self._task = asyncio.create_task(self._run(), name=f"region-{name}")

    def close(self) -> None:
        self._task.cancel()

    async def call[R](self, request: Request[R], timeout_s: float) -> R:
        """Send a request of `RegionRpc`. Raises ControlError."""
        if self._control is None:
            raise ControlError(f"region {self._name} does not answer: {self.contact.error or 'no contact yet'}")
        return await self._control.call(request, timeout_s=timeout_s)

    def _list_machines(self) -> tuple[Machine, ...]:
        regions = self._node_dir.regions
        region = None if regions is None else regions.find(self._name)
        return () if region is None else region.machines

    async def _run(self) -> None:
        while True:
            machines = self._list_machines()
            preferred, self._preferred = [one for one in machines if one.name == self._preferred], ""
            try:
                if machines:
                    await self._poll(preferred[0] if preferred else machines[self._failures % len(machines)])
                    continue
            except (OSError, ControlError, ValueError, KeyError, TypeError) as error:
                if not self.contact.error:
                    log.info("region %s does not answer: %s", self._name, describe_error(error))
                self.contact.error = describe_error(error)
                if isinstance(error, RefusedError) and "regions" in error.answer:
                    self._on_map(error.answer["regions"])
            except Exception:
                log.exception("polling region %s failed", self._name)
            self._failures += 1
            self.has_tried |= self._failures >= len(machines)
            await self._pause()

    async def _poll(self, machine: Machine) -> None:
        """Exchange with `machine` until it names another one as the leader's, or has long known of no leader."""
        reader, writer = await open_tunnel(self._node_dir, machine, "region", timeout_s=REGION_OPEN_TIMEOUT_S)
        control = self._control = ControlClient(reader, writer)
        began_s = time.monotonic()
        try:
            while True:
                assert self._node_dir.regions is not None
                request = RegionRpc.exchange(regions=self._node_dir.regions.to_json())
                answer: RegionExchange = await control.call(request, timeout_s=_ANSWER_TIMEOUT_S)
                self.contact.record(answer["report"])
                self._on_map(answer["regions"])
                self.has_tried, leader = True, answer["report"]["machine"]
                if leader != machine.name and any(one.name == leader for one in self._list_machines()):
                    if time.monotonic() - self.contact.reported_s > SILENCE_S:
                        await self._pause()  # that machine may be unreachable from here
                    self._preferred = leader
                    return
                await self._pause()
                if not leader and time.monotonic() - max(began_s, self.contact.reported_s) > SILENCE_S:
                    self._failures += 1  # this machine may be cut off from the rest of its region
                    return
        finally:
            self._control = None
            if not writer.is_closing():
                writer.transport.abort()
            control.close()
