"""Keep this machine's map of the regions current, and tell its instances what the regions report."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress

from aurora_mysql.cluster.fleet.fleet_rpc import PeerRpc, RegionExchange
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.region_link import RegionContact, RegionLink
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.region_reports import LeaderReport, RegionReport, RegionsStatus, RegionStatus
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.format_activation import MachineFormats
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.region_map import FIRST_INCARNATION, Region, RegionMap, RegionMapDocument, qualify
from aurora_mysql.util.formats import FormatState
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_INTERVAL_S = 0.5
#: For a while after the primary's writer was last seen, exchanges are this close, so that clients find the next one.
_URGENT_INTERVAL_S, _URGENT_FOR_S = 0.1, 10.0
#: A machine that starts elects no writer until it has asked the other regions, or for this long.
_FIRST_CONTACT_S = 4.0
_CALL_TIMEOUT_S = 2.0
#: A report counts as current for this long. After that, the lag includes its age.
_FRESH_S = 1.5


class RegionMonitor:
    """Does nothing until the cluster has a map.

    Attributes:
        link_port: the gateway's local port, or 0.
        service_port: the port at which this supervisor serves the other regions, or 0.
    """

    def __init__(self, group: InstanceGroup, fleet: FleetState) -> None:
        self._group, self._fleet, self._node_dir = group, fleet, fleet.node_dir
        self.link_port = self.service_port = 0
        self.links: dict[str, RegionLink] = {}
        self._own = RegionContact()
        self._problems = ProblemLog(log)
        self._began_s = self._writer_seen_s = time.monotonic()
        self._changed = asyncio.Event()
        self._routed: object = None
        self._calls: dict[str, asyncio.Task[object]] = {}

    @property
    def regions(self) -> RegionMap | None:
        return self._node_dir.regions

    @property
    def has_asked_regions(self) -> bool:
        """False while a promotion that this machine has missed could still be unknown to it."""
        others = [] if (regions := self.regions) is None else regions.others
        has_tried = all(one.name in self.links and self.links[one.name].has_tried for one in others)
        return has_tried or time.monotonic() - self._began_s > _FIRST_CONTACT_S

    async def run(self) -> None:
        try:
            while True:
                try:
                    if self.regions is not None:
                        self._step()
                    self._problems.clear("regions")
                except (AuroraError, OSError) as error:
                    self._problems.report("regions", logging.ERROR, "the map of the regions is not current: %s", error)
                if self.regions is None:
                    await self._changed.wait()
                else:
                    await self._pause()
        finally:
            for link in self.links.values():
                link.close()
            for call in self._calls.values():
                call.cancel()

    async def _pause(self) -> None:
        if self.find_writer() is not None:
            self._writer_seen_s = time.monotonic()
        is_urgent = 0.001 < time.monotonic() - self._writer_seen_s < _URGENT_FOR_S
        sleeping = asyncio.ensure_future(sleep_aligned(_URGENT_INTERVAL_S if is_urgent else _INTERVAL_S))
        waking = asyncio.ensure_future(self._changed.wait())
        try:
            await asyncio.wait((sleeping, waking), return_when=asyncio.FIRST_COMPLETED)
        finally:
            sleeping.cancel()
            waking.cancel()

    def wake(self) -> None:
        """Begin the next exchanges at once."""
        self._changed.set()
        self._changed.clear()

    def _step(self) -> None:
        self.read_own_leader()
        regions = self.regions
        assert regions is not None
        names = {one.name for one in regions.others}
        for name in self.links.keys() - names:
            self.links.pop(name).close()
        for name in names - self.links.keys():
            self.links[name] = RegionLink(self._node_dir, name, self._merge_remote, self._pause)
        writer = self._fleet.writer
        is_only_leader = writer is not None and writer.machine in self._fleet.peers
        for name in [writer.machine] if writer is not None and is_only_leader else self._fleet.peers:
            self._start_call(name, self._try_exchange_with_peer, name)
        for member in self._group.members.values():
            self._start_call(f"instance {member.id}", self._describe_to, member)
        self._note_routes()

    def _start_call[A](self, key: str, function: Callable[[A], Coroutine[object, object, object]], argument: A) -> None:
        """Run a request beside the others, unless the last one with this key has not ended."""
        self._calls = {name: task for name, task in self._calls.items() if not task.done()}
        if key not in self._calls:
            self._calls[key] = asyncio.create_task(function(argument))

    def _note_routes(self) -> None:
        routed = self.find_writer(), self.list_lost_machines(), self.regions
        if routed != self._routed:
            self._routed = routed
            self._group.wake()
            self.wake()

    async def _describe_to(self, member: InstanceHandle) -> None:
        if member.control is not None and (status := self.describe()) is not None:
            with suppress(ControlError):  # the next step repeats it
                request = InstanceRpc.describe_regions(status=status, link_port=self.link_port)
                await member.control.call(request, timeout_s=_CALL_TIMEOUT_S)

    # -- the map ----------------------------------------------------------------------------------------------------

    def save(self, regions: RegionMap) -> None:
        """Store a map that includes the present one. Raises OSError."""
        if regions != (before := self.regions):
            self._node_dir.save_regions(regions)
            if before is None or before.term != regions.term:
                log.info("region %s is the primary of generation %d", regions.term.region, regions.term.generation)
            self._group.wake()
            self.wake()

    def merge(self, document: RegionMapDocument, *, is_same_region: bool) -> None:
        """Adopt what another machine's map has that is newer."""
        other, own = RegionMap.from_json(document), self.regions
        try:
            if own is not None:
                self.save(own.merge(other, is_same_region=is_same_region))
            elif is_same_region:
                self.save(other)
        except OSError as error:
            self._problems.report("save", logging.ERROR, "the map of the regions can't be saved: %s", error)

    def _merge_remote(self, document: RegionMapDocument) -> None:
        self.merge(document, is_same_region=False)
        self._note_routes()

    def describe_own_region(self, incarnation: int, bucket: str) -> Region:
        roster = self._node_dir.roster
        machines = tuple(machine for machine in roster.machines if machine.region == roster.region)
        return Region(roster.region, incarnation, machines, bucket, (*roster.version, 0))

    def begin_map(self) -> RegionMap:
        """Return the map, or the first one of a cluster that is about to get another region."""
        if (regions := self.regions) is not None:
            return regions
        own = self.describe_own_region(FIRST_INCARNATION, self._group.directory.load().medium.identity)
        return RegionMap.begin(self._group.state.cluster_id, own)

    def read_own_leader(self) -> None:
        """On the leader's machine, put its term, its bucket and the roster into the map. Raises OSError."""
        report, regions = self._report(), self.regions
        if (leader := report["leader"]) is None or regions is None:
            return
        self._own.record(report)
        if not regions.is_member or (entry := regions.find(regions.own)) is None:
            return
        current = self.describe_own_region(entry.incarnation, leader["bucket"])
        if (current.machines, current.bucket) != (entry.machines, entry.bucket):
            version = (*current.version[:3], entry.version[3] + 1)
            regions = regions.with_region(dataclasses.replace(current, version=version, is_removed=entry.is_removed))
        if leader["state"] == "writing":
            regions = dataclasses.replace(regions, term=regions.find_newest_term(leader["term"]))
        self.save(regions)

    async def publish(self, regions: RegionMap) -> None:
        """Store a changed map on most machines of this region. Raises ControlError or OSError."""
        self.save(regions)
        names = list(self._fleet.peers)
        outcomes = await asyncio.gather(*map(self._try_exchange_with_peer, names))
        holders = [self._node_dir.name, *(name for name, has_map in zip(names, outcomes, strict=True) if has_map)]
        if not self._node_dir.roster.is_majority(holders):
            raise ControlError("too few machines answer")

    async def _try_exchange_with_peer(self, name: str) -> bool:
        regions, peer, machine = self.regions, self._fleet.peers.get(name), self._node_dir.roster.find(name)
        if regions is None or peer is None or machine is None or machine.region != regions.own:
            return False
        try:
            answer = await peer.call(PeerRpc.exchange_regions(regions=regions.to_json()), _CALL_TIMEOUT_S)
        except ControlError as error:
            log.debug("%s has not got the map of the regions: %s", name, error)
            return False
        self._own.record(answer["report"])
        self.merge(answer["regions"], is_same_region=True)
        return True

    def answer(self, regions: RegionMapDocument, *, is_same_region: bool) -> RegionExchange:
        """Serve another machine's exchange. Raises ControlError."""
        self.merge(regions, is_same_region=is_same_region)
        with suppress(OSError):  # the next step reports it
            self.read_own_leader()
        if (own := self.regions) is None or (own.database_id != regions["database_id"] and not is_same_region):
            raise ControlError("it is not part of this global database")
        return {"regions": own.to_json(), "report": self._report()}

    # -- reports ----------------------------------------------------------------------------------------------------

    def _report(self) -> RegionReport:
        member, writer = self._group.writer(), self._fleet.writer
        if member is None or (leader := member.heartbeat.get("region")) is None:
            return {"machine": "" if writer is None else writer.machine, "instance": "", "leader": None, "formats": []}
        machines = [self._fleet.report().formats, *self._fleet.list_other_formats()]
        kinds = zip(*((one.readable, one.stored.required, one.stored.active) for one in machines), strict=True)
        formats = [sorted(frozenset.intersection(*kind)) for kind in kinds]
        instance = "" if member.link_target is None else member.id
        return {"machine": self._node_dir.name, "instance": instance, "leader": leader, "formats": formats}

    def _find_contact(self, name: str) -> RegionContact:
        regions = self.regions
        if regions is not None and name == regions.own:
            return self._own
        return self.links[name].contact if name in self.links else RegionContact()

    def find_leader(self, name: str) -> LeaderReport | None:
        """Return the current report of a region's leader."""
        return None if (report := self._find_contact(name).current) is None else report["leader"]

    def find_writer(self) -> tuple[str, str, str] | None:
        """Return the region, the machine and the id of the primary's writer, if it is reachable."""
        if (regions := self.regions) is None or not regions.is_member:
            return None
        report = self._find_contact(name := regions.term.region).current
        if report is None or (leader := report["leader"]) is None or not report["instance"]:
            return None
        is_writer = leader["state"] == "writing" and regions.read_term(leader["term"]) == regions.term
        return (name, report["machine"], report["instance"]) if is_writer else None

    def find_remote_writer(self) -> tuple[str, str] | None:
        """Return the qualified machine and id of the primary's writer, if that is in another region."""
        if (found := self.find_writer()) is None or found[0] == self._node_dir.roster.region:
            return None
        return qualify(found[0], found[1]), qualify(found[0], found[2])

    def list_lost_machines(self) -> list[str]:
        """Return the qualified names of the machines in the regions that are unreachable."""
        others = [] if (regions := self.regions) is None else regions.others
        contacts = ((one, self._find_contact(one.name)) for one in others)
        lost = (one for one, contact in contacts if contact.report is not None and not contact.is_reachable)
        return [qualify(region.name, machine.name) for region in lost for machine in region.machines]

    def list_formats(self) -> list[MachineFormats]:
        """Return the formats of each other region. A silent one counts as reading nothing."""
        others = [] if (regions := self.regions) is None else regions.others
        reports = (self._find_contact(one.name).current for one in others)
        kinds = (map(frozenset, ((), (), ()) if report is None else report["formats"]) for report in reports)
        return [MachineFormats(readable, FormatState(required, active)) for readable, required, active in kinds]

    def describe(self) -> RegionsStatus | None:
        """Return the `regions` object of the status document, or None if the cluster has never had another region."""
        if (regions := self.regions) is None:
            return None
        listed = regions.members if regions.is_member else [self.describe_own_region(regions.own_incarnation, "")]
        return {
            "database_id": regions.database_id,
            "own": regions.own,
            "primary": regions.term.region,
            "generation": regions.term.generation,
            "list": [self._describe_region(regions, one) for one in listed],
        }

    def _describe_region(self, regions: RegionMap, region: Region) -> RegionStatus:
        contact = self._find_contact(region.name)
        current, last = contact.current, None if contact.report is None else contact.report["leader"]
        is_reachable, age_s = region.name == regions.own or contact.is_reachable, time.monotonic() - contact.reported_s
        status: RegionStatus = {
            "name": region.name,
            "role": "primary" if region.name == regions.term.region else "secondary",
            "state": "no leader" if is_reachable else "unreachable",
            "lsn": None if last is None else last["lsn"],
            "lag_ms": None if last is None else last["lag_ms"],
            "problem": "" if is_reachable else contact.error,
            "has_bucket": bool(region.bucket),
            "leader": "",
            "addresses": [machine.address for machine in region.machines],
            "instances": (),
        }
        if not regions.is_member:
            status["role"] = "removed"
        if status["lag_ms"] is not None and age_s > _FRESH_S:
            status["lag_ms"] = round(status["lag_ms"] + age_s * 1000, 3)
        if current is not None and last is not None:
            status["state"], status["problem"] = last["state"], last["problem"]
            status["leader"], status["instances"] = current["machine"], last["instances"]
        return status
