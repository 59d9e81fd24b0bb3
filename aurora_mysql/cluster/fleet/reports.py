"""The status report that each supervisor sends to the others (see report_feed.py)."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypedDict

from aurora_mysql.cluster.members.failover import Candidate
from aurora_mysql.cluster.process.status_document import InstanceStatus, ProcessStatus
from aurora_mysql.cluster.state.format_activation import MachineFormats
from aurora_mysql.network.region_map import RegionMapDocument
from aurora_mysql.network.roster import RosterDocument
from aurora_mysql.storage.quorum.membership import LayoutDocument
from aurora_mysql.util.formats import FormatState
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

#: An instance's visible LSN, applied LSN and lag in milliseconds, which arrive as a list.
Progress = tuple[Lsn, Lsn, float | None]


class _TermDocument(TypedDict):
    term: int
    machine: str


class _CandidateDocument(TypedDict):
    id: str
    lsn: Lsn
    tier: int
    lag_ms: float
    is_warm: bool
    has_tables: bool


class ReportDocument(TypedDict, total=False):
    """A :class:`Report` as it is sent. An answer has either the report's fields or `progress`.

    Attributes:
        roster, regions: sent only if the roster is new.
        revision: changes with the report, apart from its progress. It is valid on this connection only.
        held_s: how long the request has waited for a change.
        progress: by instance id. It replaces all the report's fields if the caller has this revision.
    """

    version: Sequence[int]
    claim: _TermDocument
    holds: bool
    epoch: int
    writer: str
    candidates: Sequence[_CandidateDocument]
    instances: Sequence[InstanceStatus]
    places: Sequence[LayoutDocument]
    placed: int
    release: str
    held_up: str
    has_room: bool
    etcd_fault: str
    link_targets: Sequence[str]
    checkpoint_rank: int
    quarantined: Sequence[str]
    processes: Sequence[ProcessStatus]
    readable_formats: Sequence[str]
    required_formats: Sequence[str]
    active_formats: Sequence[str]
    reaches: Sequence[str]
    writer_reaches: Sequence[str] | None
    is_deleted: bool
    manager_problems: Sequence[str]
    is_upgrading: bool
    roster: RosterDocument
    regions: RegionMapDocument
    revision: int
    held_s: float
    progress: Mapping[str, Progress]


@dataclass(frozen=True, slots=True, order=True)
class LeaderTerm:
    """The right to run the writer. etcd grants each `term` to one machine."""

    term: int = 0
    machine: str = ""


@dataclass(frozen=True, slots=True)
class Report:
    """One machine's status. The field names are part of the protocol between releases.

    Attributes:
        claim: the newest leader term that the machine knows.
        holds: the machine holds that term, and runs the writer or is promoting one.
        epoch: the highest volume epoch that it knows.
        writer: its instance that is the writer of that epoch, or empty.
        candidates: its instances that could be promoted.
        instances: all its instances, as `aurora-mysql status` shows them.
        places: the locations of the storage copies, according to its writer.
        placed, held_up: see :class:`~.placement.Placement`.
        has_room: its disk has enough free space for a writer.
        etcd_fault: why its etcd member does not run (see etcd_health.py); empty if it runs, or there is none.
        link_targets: its instances that accept links from routers and forwarding readers.
        checkpoint_rank: that of the instance that would take its checkpoint; 0 without one.
        quarantined: the statements that have recently aborted an instance (see quarantine.py).
        processes: its processes and their releases.
        readable_formats, required_formats, active_formats: see state/format_activation.py.
        reaches: the machines whose supervisor and storage service it reaches.
        writer_reaches: the machines whose storage service its writer reaches; None without one that reports this.
        is_deleted: its data directory was deleted, so this is its last report.
        manager_problems: see state/manager_problems.py.
        is_upgrading: `aurora-mysql upgrade` runs there. It is set only while a second region awaits its conversion.
    """

    version: tuple[int, int, int]
    claim: LeaderTerm = LeaderTerm()
    holds: bool = False
    epoch: int = 0
    writer: str = ""
    candidates: tuple[Candidate, ...] = ()
    instances: tuple[InstanceStatus, ...] = ()
    places: tuple[LayoutDocument, ...] = ()
    placed: int = -1
    release: str = ""
    held_up: str = ""
    has_room: bool = True
    etcd_fault: str = ""
    link_targets: tuple[str, ...] = ()
    checkpoint_rank: int = 0
    quarantined: tuple[str, ...] = ()
    processes: tuple[ProcessStatus, ...] = ()
    readable_formats: tuple[str, ...] = ()
    required_formats: tuple[str, ...] = ()
    active_formats: tuple[str, ...] = ()
    reaches: tuple[str, ...] = ()
    writer_reaches: tuple[str, ...] | None = None
    is_deleted: bool = False
    manager_problems: tuple[str, ...] = ()
    is_upgrading: bool = False

    @property
    def formats(self) -> MachineFormats:
        stored = FormatState(frozenset(self.required_formats), frozenset(self.active_formats))
        return MachineFormats(frozenset(self.readable_formats), stored)

    @property
    def readers(self) -> list[str]:
        """The ids of the readers that accept clients."""
        return [item["id"] for item in self.instances if (item["role"], item["state"]) == ("reader", "available")]

    def list_progress(self) -> dict[str, Progress]:
        """Return the values that change with every commit, by instance id."""
        visible = {one.id: one.lsn for one in self.candidates}
        return {
            one["id"]: (visible.get(one["id"], ZERO_LSN), one["applied_lsn"], one["lag_ms"]) for one in self.instances
        }

    def with_progress(self, progress: Mapping[str, Progress]) -> Report:
        """Return this report with other values for those of :meth:`list_progress`."""
        candidates = []
        for one in self.candidates:
            visible_lsn, _, lag_ms = progress[one.id]
            candidates.append(dataclasses.replace(one, lsn=visible_lsn, lag_ms=lag_ms or 0.0))
        instances: list[InstanceStatus] = []
        for item in self.instances:
            _, applied_lsn, lag_ms = progress[item["id"]]
            instances.append({**item, "applied_lsn": applied_lsn, "lag_ms": lag_ms})
        return dataclasses.replace(self, candidates=tuple(candidates), instances=tuple(instances))

    def to_json(self) -> ReportDocument:
        """Return the fields without copying them deeply."""
        candidates: list[_CandidateDocument] = [
            {
                "id": one.id,
                "lsn": one.lsn,
                "tier": one.tier,
                "lag_ms": one.lag_ms,
                "is_warm": one.is_warm,
                "has_tables": one.has_tables,
            }
            for one in self.candidates
        ]
        return {
            "version": self.version,
            "claim": {"term": self.claim.term, "machine": self.claim.machine},
            "holds": self.holds,
            "epoch": self.epoch,
            "writer": self.writer,
            "candidates": candidates,
            "instances": self.instances,
            "places": self.places,
            "placed": self.placed,
            "release": self.release,
            "held_up": self.held_up,
            "has_room": self.has_room,
            "etcd_fault": self.etcd_fault,
            "link_targets": self.link_targets,
            "checkpoint_rank": self.checkpoint_rank,
            "quarantined": self.quarantined,
            "processes": self.processes,
            "readable_formats": self.readable_formats,
            "required_formats": self.required_formats,
            "active_formats": self.active_formats,
            "reaches": self.reaches,
            "writer_reaches": self.writer_reaches,
            "is_deleted": self.is_deleted,
            "manager_problems": self.manager_problems,
            "is_upgrading": self.is_upgrading,
        }

    @classmethod
    def from_json(cls, document: ReportDocument) -> Report:
        """Parse a report, ignoring fields that a later release has added."""
        known = {field.name for field in dataclasses.fields(cls)}
        values: dict[str, Any] = {name: value for name, value in document.items() if name in known}
        values.update({name: tuple(value) for name, value in values.items() if isinstance(value, list)})
        values["claim"] = LeaderTerm(document["claim"]["term"], document["claim"]["machine"])
        values["candidates"] = tuple(
            Candidate(one["id"], one["lsn"], one["tier"], one["lag_ms"], one["is_warm"], one["has_tables"])
            for one in document["candidates"]
        )
        return cls(**values)
