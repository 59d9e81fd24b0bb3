"""Bring this machine in line with the roster: move the writer, or kill a stale one."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable

from aurora_mysql.cluster.fleet import election, region_split
from aurora_mysql.cluster.fleet.region_monitor import RegionMonitor
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.rpc import ControlError

log = logging.getLogger(__name__)

_RETRY_S = 1.0
_HANDOVER_TIMEOUT_S = 10.0


class Reconciler:
    """Reconciles one machine. The caller of every method holds the supervisor's lock."""

    def __init__(
        self, group: InstanceGroup, fleet: FleetState, roster_controller: RosterController, regions: RegionMonitor
    ) -> None:
        self._group, self._fleet, self._node_dir = group, fleet, fleet.node_dir
        self._roster_controller, self._regions = roster_controller, regions
        self._database_id = self._find_database_id()
        self._retry_s = 0.0

    async def reconcile(self, fail_over: Callable[[str | None], Awaitable[object]]) -> None:
        fleet, writer, own = self._fleet, self._group.writer(), self._node_dir.own_machine
        if (database_id := self._find_database_id()) != self._database_id:
            log.info("this region has become an independent cluster; restarting its instances")
            self._database_id = database_id
            await self._group.stop_instances()
            self._group.start_instances()
        elif writer is not None and writer.process is not None and self._is_deposed(writer):
            log.warning("another region has become the primary; killing the writer %s", writer.id)
            writer.is_writer = False
            writer.process.kill()
        elif writer is not None and writer.epoch < self._group.epoch and writer.process is not None:
            log.warning("%s is a writer of an older epoch; killing it", writer.id)
            writer.is_writer = False
            writer.process.kill()
        elif writer is not None:
            self._roster_controller.advance()
            self._convert_regions()
            roster = self._node_dir.roster
            is_due = (
                own not in (*roster.eligible_machines(), *roster.zone_owners()) and self._roster_controller.is_placed()
            )
            is_due |= bool(writer.heartbeat.get("is_full")) and election.has_space_elsewhere(fleet.view())
            if is_due and time.monotonic() >= self._retry_s:
                try:
                    await fail_over(None)
                except ControlError as error:
                    log.info("the writer must move off this machine, but can't yet: %s", error)
                    self._retry_s = time.monotonic() + _RETRY_S

    def _find_database_id(self) -> str:
        return self._node_dir.find_database_id() or self._group.state.cluster_id

    def _is_deposed(self, writer: InstanceHandle) -> bool:
        """Return whether the map has a later term than the writer's log, or no longer has its region."""
        regions, report = self._regions.regions, writer.heartbeat.get("region")
        # The report has the state and the term of one moment, unlike the handle's role.
        return bool(regions and report and report["state"] == "writing" and not regions.may_write(report["term"]))

    def _convert_regions(self) -> None:
        try:
            if names := self._roster_controller.list_convertible():
                self._regions.save(region_split.add_regions(self._regions.begin_map(), self._node_dir.roster))
                self._roster_controller.remove_converted(names)
        except OSError as error:  # the next pass tries again
            log.debug("the second region can't be converted yet: %s", error)

    async def hand_over_before_stop(self, fail_over: Callable[[str | None], Awaitable[object]]) -> None:
        """Move the writer to another machine, so that the others need not wait for a timeout to notice the stop."""
        writer, target = self._group.writer(), election.choose_successor(self._fleet.view())
        if writer is None or writer.process is None or target is None:
            return
        process, config = writer.process, self._group.config
        try:
            # The target's machine may be stopping too, and then never answers.
            async with asyncio.timeout(config.drain_timeout_s + config.machine_silence_s + _HANDOVER_TIMEOUT_S):
                await fail_over(target)
            log.info("the writer has moved to %s before the stop", target)
        except (ControlError, TimeoutError) as error:
            log.warning("stopping without a handover to %s: %s", target, str(error) or "no answer in time")
        if writer.is_stepping_down:
            with contextlib.suppress(TimeoutError):  # the shutdown that follows kills it
                await asyncio.wait_for(process.exited.wait(), _HANDOVER_TIMEOUT_S)
