"""The requests that change a global database: a switchover, a failover, and adding or removing a region.

All of them run on the machine of a region's leader, to which fleet/handlers.py forwards them.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import Awaitable, Callable

from aurora_mysql.cluster.fleet import region_join
from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest, JoinResponse, RegionRpc
from aurora_mysql.cluster.fleet.join import NOT_READY
from aurora_mysql.cluster.fleet.region_link import RegionLink
from aurora_mysql.cluster.fleet.region_monitor import RegionMonitor
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.region_reports import FailoverOutcome
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.network.region_map import MAX_REGIONS, RegionMap
from aurora_mysql.util.formats import Format

log = logging.getLogger(__name__)

#: A switchover begins only when the target's lag is below this, because writes pause until it has caught up.
_SWITCH_LAG_MS, _SWITCH_WAIT_S = 1000.0, 30.0
#: A failover is refused if the primary's writer answers within this time.
_PROBE_S = 1.5
_FORWARD_TIMEOUT_S, _FAILOVER_TIMEOUT_S = 80.0, 600.0
_POLL_S = 0.05

#: Makes the writer step down after it has handed the primary's role to a region. The caller holds the group's lock.
HandOver = Callable[[InstanceHandle, str], Awaitable[None]]


class RegionRequests:
    """Methods raise ControlError or ConfigError."""

    def __init__(self, group: InstanceGroup, fleet: FleetState, monitor: RegionMonitor, hand_over: HandOver) -> None:
        self._group, self._fleet, self._monitor, self._hand_over = group, fleet, monitor, hand_over
        self._node_dir = fleet.node_dir
        self._founding = asyncio.Lock()

    def _require_map(self) -> RegionMap:
        if self._node_dir.roster.list_unconverted():
            raise ControlError("the second region is converted only when all machines run this release: upgrade them")
        if (regions := self._monitor.regions) is None:
            raise ControlError("this cluster has no second region")
        return regions

    # -- switchover -------------------------------------------------------------------------------------------------

    async def switch(self, region: str, is_forwarded: bool = False) -> bool:
        """Return when the primary has stopped writing, and its log names `region` as the next."""
        if self._monitor.regions is None and region == self._node_dir.roster.region:
            return True
        if self._monitor.regions is None and not self._node_dir.roster.list_unconverted():
            raise ControlError(f"there is no machine in region {region}")
        regions = self._require_map()
        if not regions.is_member or regions.find(region) is None:
            raise ControlError(f"there is no machine in region {region}")
        if (primary := regions.term.region) == region:
            return True
        if primary != regions.own:
            if is_forwarded or primary not in self._monitor.links:
                raise ControlError("the primary region is changing; try again")
            request = RegionRpc.switch(region=region, is_forwarded=True)
            return await self._monitor.links[primary].call(request, _FORWARD_TIMEOUT_S)
        await self._wait_until_current(region)
        async with self._group.exclusive():
            if (writer := self._group.writer()) is None or writer.is_following:
                raise ControlError(f"region {primary} has no writer now; try again")
            await self._hand_over(writer, region)
        self._monitor.wake()
        return True

    async def _wait_until_current(self, region: str) -> None:
        began_s = time.monotonic()
        while True:
            link, leader = self._monitor.links.get(region), self._monitor.find_leader(region)
            if link is None or leader is None or link.contact.reported_s < began_s:
                reason = "it does not answer, or has no instance"
            elif leader["state"] != "following" or leader["lag_ms"] is None:
                reason = f"it is {leader['state']}" + (f" ({leader['problem']})" if leader["problem"] else "")
            elif leader["lag_ms"] > _SWITCH_LAG_MS:
                reason = f"it is {leader['lag_ms'] / 1000:.1f} s behind"
            else:
                return
            if time.monotonic() - began_s > _SWITCH_WAIT_S:
                raise ControlError(f"region {region} can't take over, because {reason}; nothing has changed")
            await asyncio.sleep(_POLL_S)

    # -- failover ---------------------------------------------------------------------------------------------------

    async def promote(self, force: bool = False) -> FailoverOutcome:
        regions, leader = self._require_map(), self._group.writer()
        if leader is None or leader.control is None:
            raise ControlError(f"no instance of region {regions.own} is ready; try again")
        if not leader.is_following:
            raise ControlError(f"region {regions.own} is already the primary region")
        control, link = leader.control, self._monitor.links.get(primary := regions.term.region)
        if link is not None and not force:
            began_s = time.monotonic()
            self._monitor.wake()
            while time.monotonic() - began_s < _PROBE_S:
                if link.contact.reported_s > began_s and self._monitor.find_writer() is not None:
                    raise ControlError(f"region {primary} is reachable: use `aurora-mysql region switch` instead")
                await asyncio.sleep(_POLL_S)
        if not regions.is_member:
            return await self._detach(regions, leader)
        outcome = await control.call(InstanceRpc.take_primary_role(), timeout_s=_FAILOVER_TIMEOUT_S)
        last = None if link is None or link.contact.report is None else link.contact.report["leader"]
        if last is None or outcome["level_us"] < outcome["time_us"]:  # the LSNs of two branches can't be compared
            return outcome
        return {**outcome, "missed": max(last["lsn"] - outcome["lsn"], 0)}

    async def _detach(self, regions: RegionMap, leader: InstanceHandle) -> FailoverOutcome:
        """Make a removed region a database of its own, with a new id."""
        if (report := leader.heartbeat.get("region")) is None or "engine" not in leader.heartbeat:
            raise ControlError(f"region {regions.own} has no data, because its first seed was not complete")
        own = self._monitor.describe_own_region(regions.own_incarnation, report["bucket"])
        await self._monitor.publish(regions.detach(own, time.time_ns() // 1000))
        return {"region": regions.own, "generation": 1, "lsn": report["lsn"], "time_us": 0, "level_us": 0, "missed": 0}

    # -- membership -------------------------------------------------------------------------------------------------

    async def remove(self, region: str) -> bool:
        regions = self._require_map()
        if not regions.is_member or (entry := regions.find(region)) is None:
            raise ControlError(f"there is no region {region}")
        if region == regions.term.region:
            raise ControlError(f"region {region} is the primary: switch to another region, or promote one, first")
        await self._monitor.publish(regions.with_region(dataclasses.replace(entry, is_removed=True)))
        return True

    def find_other_region(self, request: JoinRequest) -> str:
        """Return the region that a joining machine belongs to, or "" if it is this one."""
        regions, own = self._monitor.regions, self._node_dir.roster.region
        is_own_address = any(one.address == request["address"] for one in self._node_dir.roster.eligible_machines())
        known = None if regions is None or is_own_address else regions.find_by_address(request["address"])
        region = request["region"] or (own if known is None else known.region)
        return "" if region == own else region

    async def admit(self, request: JoinRequest, region: str) -> JoinResponse:
        """Admit a machine of another region. It joins that region's cluster, or founds it."""
        if self._node_dir.roster.list_unconverted():
            raise ControlError(f"region {region} {NOT_READY}: the second region is being converted")
        request = {**request, "region": region}
        async with self._founding:  # of the machines that start together, only one may found their region
            if (link := self._find_admitting_link(request)) is None:
                return await self._found(request)
        return await link.call(RegionRpc.admit(request=request), _FORWARD_TIMEOUT_S)

    def _find_admitting_link(self, request: JoinRequest) -> RegionLink | None:
        """Return the link to the machine's region, or None if the machine founds it."""
        regions, region = self._monitor.begin_map(), request["region"]
        if not regions.is_member:
            raise ControlError(f"region {regions.own} was removed from its global database")
        if (entry := regions.find(region)) is None:
            return None
        link, is_primary = self._monitor.links.get(region), region == regions.term.region
        is_empty = request.get("is_first") or [one.address for one in entry.machines] == [request["address"]]
        if link is not None and self._monitor.find_leader(region) is not None:
            if is_empty:
                raise ControlError(f"region {region} {NOT_READY}: another region of that name is running")
            return link
        if is_primary or not is_empty:
            raise ControlError(region_join.describe_absent(region, is_primary=is_primary))
        return None

    async def _found(self, request: JoinRequest) -> JoinResponse:
        regions, region = self._monitor.begin_map(), request["region"]
        if regions.find(region) is None and len(regions.members) >= MAX_REGIONS:
            raise ControlError(f"a global database has at most {MAX_REGIONS} regions")
        if Format.REGIONS not in self._group.state.formats.active:
            raise ControlError("a new region needs this release on every machine: upgrade them, and try again")
        group = self._group
        regions, response = await asyncio.to_thread(
            region_join.enroll_region, group.directory, group.state, group.root, regions, request
        )
        await self._monitor.publish(self._monitor.begin_map().merge(regions, is_same_region=True))
        log.info("region %s is added, with the machine %s", region, response["name"])
        return response
