"""The status report that each supervisor sends to the others ten times a second."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from aurora_mysql.cluster.members.failover import Candidate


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
        checkpoint_rank: that of the instance that would take its checkpoint; 0 without one, or in an earlier release.
        quarantined: the statements that have recently aborted an instance (see quarantine.py).
    """

    version: tuple[int, int, int]
    claim: LeaderTerm = LeaderTerm()
    holds: bool = False
    epoch: int = 0
    writer: str = ""
    candidates: tuple[Candidate, ...] = ()
    instances: tuple[Mapping[str, Any], ...] = ()
    places: tuple[Mapping[str, Any], ...] = ()
    placed: int = -1
    release: str = ""
    held_up: str = ""
    has_room: bool = True
    etcd_fault: str = ""
    link_targets: tuple[str, ...] = ()
    checkpoint_rank: int = 0
    quarantined: tuple[str, ...] = ()

    @property
    def readers(self) -> list[str]:
        """The ids of the readers that accept clients."""
        return [item["id"] for item in self.instances if (item["role"], item["state"]) == ("reader", "available")]

    def to_json(self) -> dict[str, Any]:
        """Return the fields without copying them deeply: every other machine asks ten times a second."""
        values = {field.name: getattr(self, field.name) for field in dataclasses.fields(self)}
        claim = {"term": self.claim.term, "machine": self.claim.machine}
        candidates = [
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
        return {**values, "claim": claim, "candidates": candidates}

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> Report:
        """Parse a report, ignoring fields that a later release has added."""
        values = {field.name: document[field.name] for field in dataclasses.fields(cls) if field.name in document}
        values.update({name: tuple(value) for name, value in values.items() if isinstance(value, list)})
        values["claim"] = LeaderTerm(document["claim"]["term"], document["claim"]["machine"])
        values["candidates"] = tuple(
            Candidate(
                one["id"],
                one["lsn"],
                one["tier"],
                one.get("lag_ms", 0.0),
                one.get("is_warm", True),
                one.get("has_tables", True),
            )
            for one in document["candidates"]
        )
        return cls(**values)
