"""What one machine knows about the cluster, and its claim to the writer role. fleet.py keeps it up to date."""

from __future__ import annotations

import asyncio
import json
import logging
import math
import time

import aurora_mysql
from aurora_mysql.cluster.fleet import election, etcd, quarantine, region_split
from aurora_mysql.cluster.fleet.election import ElectionView, Writer
from aurora_mysql.cluster.fleet.etcd_monitor import EtcdMonitor
from aurora_mysql.cluster.fleet.peers import Peer
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.report_feed import MAX_HOLD_S, ReportFeed
from aurora_mysql.cluster.fleet.reports import LeaderTerm, Report
from aurora_mysql.cluster.fleet.term_store import EtcdUnavailableError, TermStore
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.process.status import list_process_statuses
from aurora_mysql.cluster.process.status_document import ProcessStatus
from aurora_mysql.cluster.state.format_activation import MachineFormats, find_readable
from aurora_mysql.cluster.state.manager_problems import read_manager_problems
from aurora_mysql.cluster.state.peer_list import parse_peers
from aurora_mysql.errors import StorageError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import RegionMap
from aurora_mysql.network.roster import Roster
from aurora_mysql.storage.io.ballast import has_free_space
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.quorum.membership import LayoutDocument, layout_from_json
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.storage.volume.location_hints import LocationHintFiles
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.formats import READABLE_FORMATS
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_CLAIM_FILE = "claim.json"
_CHECK_INTERVAL_S = 1.0
#: The processes are listed this often even if none has registered, since one may have been killed.
_PROCESS_LIST_INTERVAL_S = 10.0


def read_claim(node_dir: NodeDirectory) -> LeaderTerm:
    """Return the newest leader term that this machine has saved."""
    path = node_dir.directory / _CLAIM_FILE
    return (
        LeaderTerm(*json.loads(path.read_text()))
        if path_checks.exists(path)
        else LeaderTerm(1, node_dir.roster.founder)
    )


class FleetState:
    """One machine's view of, and role in, a multi-machine cluster.

    Attributes:
        writer: the current writer, if this machine can reach it.
        is_changing_writer: this machine is promoting an instance or handing over the writer role.
        is_splitting: this machine is about to restart in a region of its own (region_split.py).
        is_removed: this machine was removed from the cluster.
        changed: set when a machine's report has changed, or a sidecar has exited.
    """

    def __init__(self, group: InstanceGroup) -> None:
        self._group, self._directory = group, group.directory
        self.locator = get_locator(self._directory.root)
        self.node_dir = self.locator.node_dir
        self._silence_s = group.config.machine_silence_s
        self.locator.set_heartbeat_timeout(self._silence_s)
        self.peers: dict[str, Peer] = {}
        self._peer_certificates: dict[str, str] = {}
        self.writer: Writer | None = None
        self.is_changing_writer = False
        self.is_splitting = False
        self._claim_path = self.node_dir.directory / _CLAIM_FILE
        self.claim = read_claim(self.node_dir)
        self._claimed_s, self._vacant_since_s = time.monotonic(), math.inf
        self.changed = asyncio.Event()
        self.feed = ReportFeed(self._report_to_peers, self.note_change)
        self.etcd = EtcdMonitor(
            group.config, self._directory, self.node_dir, group.state.cluster_id, self.view, self.note_change
        )
        self._term_store: tuple[tuple[int, int], TermStore] | None = None
        self._copy_locations: tuple[LayoutDocument, ...] = ()
        self._quarantine_dir = quarantine.get_directory(self._directory.run)
        self._problems = ProblemLog(log)
        self.is_removed = False
        self._has_space = True
        self._processes: tuple[ProcessStatus, ...] = ()
        self._readable_formats: tuple[str, ...] = ()
        self._manager_problems: tuple[str, ...] = ()
        self._listed_mtime_ns = 0
        self._list_due_s = 0.0
        self._last_check_s = self._awake_since_s = time.monotonic()
        #: True once this machine's data directory has been deleted.
        self.is_deleted = False

    def note_change(self) -> None:
        self.changed.set()
        self._group.changed.set()

    async def watch_machine(self) -> None:
        """Keep the report's `has_room`, `processes` and `readable_formats` up to date, until cancelled."""
        while True:
            await asyncio.to_thread(self._inspect_machine)
            await sleep_aligned(_CHECK_INTERVAL_S)

    def _inspect_machine(self) -> None:
        try:
            self._has_space = has_free_space(self._directory.root)
        except OSError as error:
            self._has_space = False
            self._problems.report(
                "disk", logging.WARNING, "failed to check free space in the data directory: %s", error
            )
        try:
            self._read_processes_if_due()
        except (OSError, StorageError) as error:
            self._readable_formats = ()
            self._list_due_s = 0.0
            self._problems.report("processes", logging.WARNING, "failed to list the processes: %s", error)

    def _read_processes_if_due(self) -> None:
        mtime_ns = self._directory.run.stat().st_mtime_ns
        is_upgrading = self._group.state.formats.active != READABLE_FORMATS
        if is_upgrading or mtime_ns != self._listed_mtime_ns or time.monotonic() >= self._list_due_s:
            self._processes = tuple(list_process_statuses(self._directory))
            self._readable_formats = tuple(find_readable(self._directory))
            self._manager_problems = tuple(read_manager_problems(self._directory))
            self._listed_mtime_ns = mtime_ns
            self._list_due_s = time.monotonic() + _PROCESS_LIST_INTERVAL_S

    def list_other_formats(self) -> list[MachineFormats]:
        """Return the formats of every other machine. One with another roster may know a machine that has joined."""
        view = self.view()
        known = {name: one.formats for name, one in view.reports.items() if one.version == view.roster.version}
        return [known.get(one.name, MachineFormats()) for one in view.roster.machines if one.name != view.own]

    def sync_peers(self) -> None:
        """Poll exactly the other machines of the roster."""
        others = {
            machine.name: machine for machine in self.node_dir.roster.machines if machine.name != self.node_dir.name
        }
        for name in list(self.peers):
            if name not in others or others[name].certificate != self._peer_certificates[name]:
                self.peers.pop(name).close()
        for name in others.keys() - self.peers.keys():
            self.peers[name] = Peer(
                self.node_dir, others[name], self._directory.token(), self._on_peer_change, self._silence_s
            )
            self.peers[name].on_regions = self._on_peer_regions
            self._peer_certificates[name] = others[name].certificate

    # -- cluster state --------------------------------------------------------------------------------------------

    def has_polled_peers(self) -> bool:
        """Return True if a missing report means failure. After a start or a pause, peers first need time to respond."""
        self._detect_pause()
        others = len(self.node_dir.roster.machines) - 1
        reachable_count = sum(peer.report is not None for peer in self.peers.values())
        return reachable_count == others or time.monotonic() - self._awake_since_s > self._silence_s

    def _detect_pause(self) -> None:
        """Notice a pause of this process that may have let a report expire, which was already up to MAX_HOLD_S old."""
        now_s = time.monotonic()
        if now_s - self._last_check_s > self._silence_s - MAX_HOLD_S:
            self._awake_since_s = now_s
        self._last_check_s = now_s

    @property
    def expects_three_machines(self) -> bool:
        """True if `[machines] peers` has one for each zone. In a list that regions share, only the first is sure to."""
        peers, regions = parse_peers(self._group.config.peers), self.node_dir.regions
        is_shared = (
            regions is not None and regions.own != regions.first_region and any(map(regions.find_by_address, peers))
        )
        return len(peers) > 1 and not is_shared

    @property
    def may_fail_over(self) -> bool:
        """True if there is no writer, or a machine is late with its report."""
        return self.writer is None or any(peer.is_late for peer in self.peers.values())

    def _report_to_peers(self) -> Report:
        self._detect_pause()  # nothing else runs often enough while the cluster is steady
        return self.report()

    def report(self) -> Report:
        group = self._group
        members, writer = group.members.values(), group.writer()
        last = group.members.get(group.state.last_writer)
        may_write = writer is not None or self.is_changing_writer or (last is not None and last.is_unknown)
        return Report(
            self.node_dir.roster.version,
            self.claim,
            may_write and self.claim.machine == self.node_dir.name,
            group.epoch,
            writer.id if writer is not None and writer.epoch == group.epoch else "",
            tuple(m.candidate() for m in members if m.available and m.is_responsive and not m.is_writer),
            tuple(m.status() for m in members),
            () if writer is None else tuple(writer.heartbeat.get("places", ())),
            -1 if writer is None else writer.heartbeat.get("placed", -1),
            aurora_mysql.__version__,
            "" if writer is None else writer.heartbeat.get("held_up", ""),
            self._has_space,
            self.etcd.own_fault,
            tuple(m.id for m in members if m.link_target is not None),
            0 if (worker := group.choose_checkpoint_worker()) is None else worker.checkpoint_rank,
            self._list_quarantined(),
            self._processes,
            self._readable_formats,
            tuple(group.state.formats.required),
            tuple(group.state.formats.active),
            tuple(name for name, peer in self.peers.items() if self._reaches(name, peer)),
            None if writer is None or "reaches" not in writer.heartbeat else tuple(writer.heartbeat["reaches"]),
            is_deleted=self.is_deleted,
            manager_problems=self._manager_problems,
            is_upgrading=bool(self.node_dir.roster.list_unconverted()) and self._directory.is_upgrading(),
        )

    def _reaches(self, name: str, peer: Peer) -> bool:
        return not peer.error and self.locator.socket_link(name).is_reachable

    def _list_quarantined(self) -> tuple[str, ...]:
        try:
            return quarantine.list_names(self._quarantine_dir)
        except OSError as error:
            self._problems.report(
                "quarantine", logging.WARNING, "failed to list the statements in quarantine: %s", error
            )
            return ()

    def _copy_quarantined(self, report: Report) -> None:
        try:
            quarantine.add_names(self._quarantine_dir, report.quarantined)
        except OSError as error:
            self._problems.report("quarantine", logging.WARNING, "failed to put a statement in quarantine: %s", error)

    def view(self) -> ElectionView:
        roster = self.node_dir.roster
        peer_reports = {name: peer.report for name, peer in self.peers.items()}
        # Ignore reports about another generation of the volume.
        reports = {name: one for name, one in peer_reports.items() if one and one.version[0] == roster.version[0]}
        links = {machine.name: self.locator.socket_link(machine.name) for machine in roster.machines}
        unheard_s = {name: link.writer_idle_s for name, link in links.items() if link.is_reachable}
        reports[self.node_dir.name] = self.report()
        claim_age_s = time.monotonic() - self._claimed_s
        own, regions, writer = self.node_dir.name, self.node_dir.regions, self.writer
        is_secondary = regions is not None and (not regions.is_member or regions.term.region != regions.own)
        is_deposed = is_secondary and writer is not None and not writer.is_following
        return ElectionView(own, roster, reports, unheard_s, self.claim, claim_age_s, self._silence_s, is_deposed)

    def _on_peer_regions(self, regions: RegionMap) -> None:
        if not self.is_splitting and region_split.try_begin(self.node_dir, regions):
            self.is_splitting = True
            self.note_change()

    def _on_peer_change(self, roster: Roster | None) -> None:
        own = self.node_dir.roster
        if roster is not None and roster.version > own.version and not self.is_splitting:
            certificate = self.node_dir.own_machine.certificate
            # Only release 0.6 keeps other machines in a recreated volume's roster, after it has promoted their region.
            if roster.find_by_certificate(certificate) is None or roster.version[0] != own.version[0]:
                self.is_removed = True
                self.node_dir.mark_removed(has_expired=certificate in roster.expired)
            else:
                self.node_dir.save(self.node_dir.name, roster)
                self.feed.publish_soon()
        self.apply_reports()
        self.note_change()

    def apply_reports(self) -> None:
        """Adopt the term, the epoch, the writer and the quarantines that the machines report."""
        view = self.view()
        for report in view.reports.values():
            self.record_claim(report.claim)
            self._copy_quarantined(report)
            self._group.epoch = max(self._group.epoch, report.epoch)
        before, self.writer = self.writer, election.current_writer(view, self.writer)
        if self.writer != before:
            self._group.wake()
        for machine in view.roster.machines:
            self.locator.socket_link(machine.name).set_urgent(self.may_fail_over)
        if self.writer is not None and self.writer.machine != view.own and self.writer.machine in view.reports:
            self._save_location_hints(view.reports[self.writer.machine].places)

    def _save_location_hints(self, locations: tuple[LayoutDocument, ...]) -> None:
        """Save location hints, so that this machine can find the copies after they have moved."""
        if locations and locations != self._copy_locations:
            self._copy_locations = locations
            try:
                LocationHintFiles(default_layout(self._directory.root)).save(map(layout_from_json, locations))
            except StorageError as error:
                log.warning("%s", error)

    def record_claim(self, claim: LeaderTerm) -> None:
        if claim > self.claim:
            self.claim, self._claimed_s = claim, time.monotonic()
            self.feed.publish_soon()
            try:
                write_durably(self._claim_path, json.dumps([claim.term, claim.machine]).encode())
            except OSError as error:
                log.warning("failed to save the leader term; the other machines still have it: %s", error)

    # -- the writer's role ----------------------------------------------------------------------------------------

    async def try_take_over(self) -> bool:
        """Claim the writer role if this machine should take over. Return True if the caller must promote."""
        view, now_s = self.view(), time.monotonic()
        if not election.is_vacant(view):
            self._vacant_since_s = math.inf
            return False
        self._vacant_since_s = min(self._vacant_since_s, now_s)
        return election.should_take_over(view, now_s - self._vacant_since_s) and await self.try_claim_term()

    async def try_claim_term(self) -> bool:
        """Request the next term and return True if this machine holds it. Without etcd, the current holder keeps it."""
        requested = LeaderTerm(self.claim.term + 1, self.node_dir.name)
        try:
            granted = await asyncio.to_thread(self.term_store().claim, requested)
            self._problems.clear("etcd")
        except EtcdUnavailableError as error:
            self._problems.report("etcd", logging.WARNING, "the writer can't move to another machine now: %s", error)
            granted = self.claim
        self.record_claim(granted)
        self.is_changing_writer = self.claim.machine == self.node_dir.name
        return self.is_changing_writer

    def term_store(self) -> TermStore:
        roster, group = self.node_dir.roster, self._group
        which = roster.version[0], roster.moves
        if self._term_store is None or self._term_store[0] != which:
            self._term_store = (
                which,
                etcd.open_term_store(group.config, self.node_dir, group.state.cluster_id),
            )
        return self._term_store[1]

    def other_readers(self) -> dict[str, str]:
        """Return the machine of each promotable reader on other machines, by instance id."""
        view = self.view()
        home = [
            one.name for one in view.roster.eligible_machines() if one.name in view.reports and one.name != view.own
        ]
        return {one.id: name for name in home for one in view.reports[name].candidates}

    def best_reader(self) -> str | None:
        best = election.best_candidate(self.view())
        return None if best is None else best[1]

    def list_instances(self) -> list[str]:
        """Return the ids of all known instances, in the order of the roster."""
        ids = {
            name: [item["id"] for item in peer.last_report.instances]
            for name, peer in self.peers.items()
            if peer.last_report
        }
        ids[self.node_dir.name] = list(self._group.members)
        return list(
            dict.fromkeys(one for machine in self.node_dir.roster.machines for one in ids.get(machine.name, ()))
        )
