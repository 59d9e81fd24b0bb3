"""The regions of a global database, and the rules that say which of them may write. No I/O.

Each region is a cluster with its own roster. Machines exchange their maps and keep the newer of every part, so the map
needs no consensus. The map only *stops* a writer: the right to write comes from a record in the region's own log.
"""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple, TypedDict

from aurora_mysql.network.roster import Machine, MachineDocument

#: Aurora allows ten secondary regions.
MAX_REGIONS = 11
#: This separates a region's name from that of one of its machines or instances. No name contains it.
SEPARATOR = "/"
#: The region that creates the map, and those that are converted from a roster of release 0.6, have this incarnation.
FIRST_INCARNATION = 1

#: `Catalog.primary_term`: the id of the global database and the fields of a :class:`PrimaryTerm`, or nothing.
LoggedTerm = Sequence[int | str]


class PrimaryTerm(NamedTuple):
    """One region's time as the primary. If two regions begin the same generation, the later one wins."""

    generation: int
    time_us: int
    region: str

    @classmethod
    def parse(cls, fields: Sequence[int | str]) -> PrimaryTerm:
        return cls(int(fields[0]), int(fields[1]), str(fields[2]))


class RegionDocument(TypedDict):
    """A :class:`Region` as it is stored and sent."""

    name: str
    incarnation: int
    machines: Sequence[MachineDocument]
    bucket: str
    version: Sequence[int]
    is_removed: bool


class RegionMapDocument(TypedDict):
    """A :class:`RegionMap` as it is stored and sent."""

    database_id: str
    created_us: int
    first_region: str
    term: Sequence[int | str]
    regions: Sequence[RegionDocument]
    own: str
    own_incarnation: int


@dataclass(frozen=True, slots=True)
class Region:
    """One region.

    Attributes:
        incarnation: distinguishes a region that was built again from its predecessor, whose number is lower.
        bucket: identifies the place of its backups; empty if they are in its zones.
        version: that of its roster, and a counter for the other changes.
    """

    name: str
    incarnation: int
    machines: tuple[Machine, ...]
    bucket: str = ""
    version: tuple[int, ...] = (0, 0, 0, 0)
    is_removed: bool = False

    @property
    def rank(self) -> tuple[int, bool, tuple[int, ...]]:
        return self.incarnation, self.is_removed, self.version

    def to_json(self) -> RegionDocument:
        return {
            "name": self.name,
            "incarnation": self.incarnation,
            "machines": [machine.to_json() for machine in self.machines],
            "bucket": self.bucket,
            "version": self.version,
            "is_removed": self.is_removed,
        }

    @classmethod
    def from_json(cls, document: RegionDocument) -> Region:
        machines, version = tuple(map(Machine.from_json, document["machines"])), tuple(document["version"])
        name, incarnation = document["name"], document["incarnation"]
        return cls(name, incarnation, machines, document["bucket"], version, document["is_removed"])


@dataclass(frozen=True, slots=True)
class RegionMap:
    """What the region `own` knows about its global database.

    Attributes:
        database_id: the id that clients see in every region. It is the first region's cluster id, unless a removed
            region has become independent, which it did at `created_us`.
        term: the newest term in which a region is known to have begun writing.
    """

    database_id: str
    created_us: int
    first_region: str
    term: PrimaryTerm
    regions: tuple[Region, ...]
    own: str
    own_incarnation: int

    @classmethod
    def begin(cls, database_id: str, first: Region, created_us: int = 0) -> RegionMap:
        """Return the map of a database that has only the region `first`."""
        term = PrimaryTerm(1, 0, first.name)
        return cls(database_id, created_us, first.name, term, (first,), first.name, first.incarnation)

    # -- regions and machines -------------------------------------------------------------------------------------

    @property
    def members(self) -> list[Region]:
        """The regions that are not removed."""
        return [one for one in self.regions if not one.is_removed]

    def find(self, name: str) -> Region | None:
        return next((one for one in self.members if one.name == name), None)

    @property
    def is_member(self) -> bool:
        """False once the own region has been removed, or replaced by another of its name."""
        return (entry := self.find(self.own)) is not None and entry.incarnation == self.own_incarnation

    @property
    def others(self) -> list[Region]:
        """The regions with which this one works."""
        return [one for one in self.members if one.name != self.own] if self.is_member else []

    def find_machine(self, qualified_name: str) -> Machine | None:
        """Return the machine of another region that :func:`qualify` has named."""
        return next(
            (one for one in self._list_other_machines() if qualify(one.region, one.name) == qualified_name), None
        )

    def find_by_certificate(self, certificate: str) -> Machine | None:
        """Return the machine of another region that has this certificate."""
        return next((one for one in self._list_other_machines() if one.certificate == certificate), None)

    def find_by_address(self, address: str) -> Machine | None:
        """Return a machine of another region that has this address."""
        return next((one for one in self._list_other_machines() if one.address == address), None)

    def _list_other_machines(self) -> list[Machine]:
        return [machine for region in self.others for machine in region.machines]

    def is_other_bucket(self, bucket: str) -> bool:
        """Return whether another region keeps its backups there, or has done so."""
        return bool(bucket) and any(one.bucket == bucket and one.name != self.own for one in self.regions)

    # -- the primary ----------------------------------------------------------------------------------------------

    def read_term(self, logged: LoggedTerm) -> PrimaryTerm:
        """Return the term that a log has reached. A restored cluster's log may have that of another database."""
        is_own = bool(logged) and logged[0] == self.database_id
        return PrimaryTerm.parse(logged[1:]) if is_own else PrimaryTerm(1, 0, self.first_region)

    def find_newest_term(self, logged: LoggedTerm) -> PrimaryTerm:
        return max(self.term, self.read_term(logged))

    def may_write(self, logged: LoggedTerm) -> bool:
        """Return whether the own region is the primary, given the last term in its log."""
        term = self.read_term(logged)
        return self.is_member and term.region == self.own and term >= self.term

    def build_next_term(self, logged: LoggedTerm, region: str, time_us: int) -> LoggedTerm:
        """Return what the log must record to make `region` the primary."""
        return self.database_id, *PrimaryTerm(self.find_newest_term(logged).generation + 1, time_us, region)

    # -- changes --------------------------------------------------------------------------------------------------

    def merge(self, other: RegionMap, *, is_same_region: bool) -> RegionMap:
        """Return the newer of each part. Only a machine of the own region can report that it has become independent."""
        if other.database_id != self.database_id:
            return other if is_same_region and other.created_us > self.created_us else self
        merged = self
        for region in other.regions:
            merged = merged.with_region(region)
        # A region that was promoted before it learned of its removal must not replace the primary.
        term = max(self.term, other.term, key=lambda one: (merged.find(one.region) is not None, one))
        return replace(merged, term=term)

    def with_region(self, new: Region) -> RegionMap:
        """Return this map with `new`, unless it has a newer entry of that name."""
        by_name = {one.name: one for one in self.regions}
        if new.name not in by_name or new.rank > by_name[new.name].rank:
            by_name[new.name] = new
        return replace(self, regions=tuple(by_name[name] for name in sorted(by_name)))

    def view_from(self, region: Region) -> RegionMap:
        """Return this map as the machines of `region` store it."""
        return replace(self, own=region.name, own_incarnation=region.incarnation)

    def detach(self, own: Region, now_us: int) -> RegionMap:
        """Return the map of the own region as an independent database."""
        return RegionMap.begin(str(uuid.uuid4()), own, max(now_us, self.created_us + 1))

    def to_json(self) -> RegionMapDocument:
        return {
            "database_id": self.database_id,
            "created_us": self.created_us,
            "first_region": self.first_region,
            "term": self.term,
            "regions": [region.to_json() for region in self.regions],
            "own": self.own,
            "own_incarnation": self.own_incarnation,
        }

    @classmethod
    def from_json(cls, document: RegionMapDocument) -> RegionMap:
        """Parse a map, ignoring unknown fields. Raises KeyError, TypeError or ValueError if it is malformed."""
        return cls(
            document["database_id"],
            document["created_us"],
            document["first_region"],
            PrimaryTerm.parse(document["term"]),
            tuple(map(Region.from_json, document["regions"])),
            document["own"],
            document["own_incarnation"],
        )


def qualify(region: str, name: str) -> str:
    """Return the name under which the other regions know a machine or an instance of `region`."""
    return f"{region}{SEPARATOR}{name}"
