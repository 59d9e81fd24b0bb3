"""What the regions of a global database report, and what `aurora-mysql status` makes of that. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal, TypedDict

from aurora_mysql.util.lsn import Lsn

#: A secondary with a larger durability lag is a problem of the health.
MAX_LAG_MS = 10_000

#: The name, session id, visible LSN, LSN of the oldest read view and lag in milliseconds, which arrive as a list.
InstanceRow = tuple[str, str, Lsn, Lsn, float]
LeaderState = Literal["writing", "following", "seeding", "waiting"]


class LeaderReport(TypedDict):
    """The instance that has a region's volume open adds this to its heartbeat.

    Attributes:
        term: the `LoggedTerm` of its catalog.
        lsn: the VDL, which a quorum of the region's copies has synced.
        lag_ms: the durability lag; None in the primary region.
        problem: why it is not following, if that is known.
        bucket: see `Region.bucket`.
    """

    state: LeaderState
    term: Sequence[int | str]
    lsn: Lsn
    lag_ms: float | None
    problem: str
    bucket: str
    instances: Sequence[InstanceRow]


class RegionReport(TypedDict):
    """A supervisor's answer about its region. Only the one on the leader's `machine` has `leader`.

    Attributes:
        instance: the leader's id, if it accepts clients.
        formats: what all machines of the region can read, require, and have activated.
    """

    machine: str
    instance: str
    leader: LeaderReport | None
    formats: Sequence[Sequence[str]]


class RegionStatus(TypedDict):
    """One entry of `regions.list` in the status document. The figures are the last known ones, and the lag grows.

    Attributes:
        leader: the machine of the instance that has the volume open, or "".
    """

    name: str
    role: Literal["primary", "secondary", "removed"]
    state: LeaderState | Literal["no leader", "unreachable"]
    lsn: Lsn | None
    lag_ms: float | None
    problem: str
    has_bucket: bool
    leader: str
    addresses: Sequence[str]
    instances: Sequence[InstanceRow]


class RegionsStatus(TypedDict):
    """The `regions` object of the status document."""

    database_id: str
    own: str
    primary: str
    generation: int
    list: list[RegionStatus]


class FailoverOutcome(TypedDict):
    """A region has taken over after the commit at `lsn` and `time_us`.

    Attributes:
        level_us: it has every commit up to this time.
        missed: the old primary is known to have had this many more records.
    """

    region: str
    generation: int
    lsn: Lsn
    time_us: int
    level_us: int
    missed: int


def find_region_problems(regions: RegionsStatus) -> Iterator[str]:
    """Yield the problems for the health, which are the same in every region."""
    has_bucket = any(one["has_bucket"] for one in regions["list"])
    for one in regions["list"]:
        name, cause = f"region {one['name']}", f": {one['problem']}" if one["problem"] else ""
        if one["role"] == "removed":
            yield f"{name} was removed from its global database: `aurora-mysql region promote` makes it independent"
        elif one["state"] == "unreachable":
            yield f"the {one['role']} {name} is unreachable{cause}"
        elif one["state"] == "no leader":
            yield f"the {one['role']} {name} has no instance that {'writes' if one['role'] == 'primary' else 'follows'}"
        elif one["state"] == "seeding":
            yield f"{name} is being seeded{cause}"
        elif one["state"] == "waiting":
            yield f"{name} is not {'writing' if one['role'] == 'primary' else 'following the primary'}{cause}"
        elif (lag_ms := one["lag_ms"] or 0) > MAX_LAG_MS:
            yield f"{name} is {lag_ms / 1000:.0f} s behind"
        if has_bucket and not one["has_bucket"] and one["role"] != "removed":
            yield f"{name} has no bucket: give it its own (see `aurora-mysql help bucket move`)"
