"""The roster: the machines of a cluster and the owner of each zone. No I/O.

A roster is immutable. The writer's machine creates each new version, and the higher of two versions wins.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import NotRequired, TypedDict

from aurora_mysql.errors import ConfigError

#: The availability zones of a volume. Each holds two copies of the redo and all chunks.
ZONES = ("az-a", "az-b", "az-c")
#: A majority of the zones.
ZONE_QUORUM = 2
#: The number of consecutive ports that a machine uses.
PORTS = 5
HEALTH_PORT_OFFSET = 4
_MAX_EXPIRED = 64
_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,39}")


class MachineDocument(TypedDict):
    """A :class:`Machine` as it is stored and sent."""

    name: str
    address: str
    port: int
    zone: str
    region: str
    certificate: str
    leaving: bool


class RosterDocument(TypedDict):
    """A :class:`Roster` as it is stored and sent."""

    version: Sequence[int]
    founder: str
    region: str
    machines: Sequence[MachineDocument]
    kept_by: Sequence[str]
    moves: int
    invitations: Sequence[tuple[str, float]]
    expired: NotRequired[Sequence[str]]


@dataclass(frozen=True, slots=True)
class Machine:
    """One machine.

    `port` is the gateway's port and the first of the machine's range. `certificate` is its TLS fingerprint. A `leaving`
    machine is handing over its zones.
    """

    name: str
    address: str
    port: int
    zone: str
    region: str
    certificate: str
    leaving: bool = False

    @property
    def storage_port(self) -> int:
        return self.port + 1

    @property
    def etcd_ports(self) -> tuple[int, int]:
        """The client port and the peer port."""
        return self.port + 2, self.port + 3

    @property
    def health_port(self) -> int:
        return self.port + HEALTH_PORT_OFFSET

    def to_json(self) -> MachineDocument:
        return {
            "name": self.name,
            "address": self.address,
            "port": self.port,
            "zone": self.zone,
            "region": self.region,
            "certificate": self.certificate,
            "leaving": self.leaving,
        }

    @classmethod
    def from_json(cls, document: MachineDocument) -> Machine:
        return cls(
            document["name"],
            document["address"],
            document["port"],
            document["zone"],
            document["region"],
            document["certificate"],
            document["leaving"],
        )


@dataclass(frozen=True, slots=True)
class Roster:
    """The machines in the order in which they joined.

    Attributes:
        version: (times the volume was recreated, the author's leader term, a counter).
        founder: the machine that created the volume; copies that name no machine are there.
        region: the name of the cluster's region.
        kept_by: the owner of each zone, which has or is receiving its copies and chunks.
        moves: the number of changes to `kept_by`.
        invitations: the digests of the join secrets, with their expiry (Unix seconds).
        expired: the certificates of the machines that were last removed for having been lost too long.
    """

    version: tuple[int, int, int]
    founder: str
    region: str
    machines: tuple[Machine, ...]
    kept_by: tuple[str, ...]
    moves: int = 0
    invitations: tuple[tuple[str, float], ...] = ()
    expired: tuple[str, ...] = ()

    def find(self, name: str) -> Machine | None:
        return next((machine for machine in self.machines if machine.name == name), None)

    def find_by_certificate(self, certificate: str) -> Machine | None:
        return next((machine for machine in self.machines if machine.certificate == certificate), None)

    def eligible_machines(self) -> list[Machine]:
        """Return the machines that may own zones and host the writer. There is always at least one."""
        return [machine for machine in self.machines if machine.region == self.region and not machine.leaving]

    def zone_owner(self, zone: str) -> Machine:
        return next(machine for machine in self.machines if machine.name == self.kept_by[ZONES.index(zone)])

    def preferred_owner(self, zone: str) -> Machine:
        """Return the machine that should own `zone`: the oldest eligible one in it, else the oldest of all."""
        home = self.eligible_machines()
        return next((machine for machine in home if machine.zone == zone), home[0])

    @property
    def has_pending_move(self) -> bool:
        """True if a zone is not yet on the machine that should own it."""
        return any(self.zone_owner(zone) != self.preferred_owner(zone) for zone in ZONES)

    @property
    def is_settled(self) -> bool:
        """True if no zone needs to move and no machine is leaving."""
        return not self.has_pending_move and not any(machine.leaving for machine in self.machines)

    @property
    def is_recreated(self) -> bool:
        """True if a forced recovery, or the conversion of a second region, has ever replaced the volume."""
        return self.version[0] > 0

    def zone_owners(self) -> list[Machine]:
        return list(dict.fromkeys(map(self.zone_owner, ZONES)))

    def is_majority(self, names: Collection[str]) -> bool:
        """Return whether these machines own a majority of the zones."""
        return sum(self.zone_owner(zone).name in names for zone in ZONES) >= ZONE_QUORUM

    def emptiest_zone(self, region: str) -> str:
        counts = Counter(machine.zone for machine in self.machines if machine.region == region and not machine.leaving)
        return min(ZONES, key=lambda zone: counts[zone])

    # -- changes: each returns a new roster, or raises ConfigError -------------------------------------------------

    def next_version(self, term: int) -> Roster:
        """Return this roster with the next version number in `term`."""
        generation, before, count = self.version
        return replace(self, version=(generation, max(term, before), count + 1))

    def with_machine(self, new: Machine) -> Roster:
        check_names(new.name, new.region, new.zone)
        if self.find(new.name) is not None:
            raise ConfigError(f"there is a machine {new.name} already: give another --name, or remove that one")
        for other in self.machines:
            if other.address == new.address and abs(other.port - new.port) < PORTS:
                raise ConfigError(f"{new.address}:{new.port} is the address of {other.name}")
        return replace(self, machines=(*self.machines, new))

    def mark_leaving(self, name: str) -> Roster:
        if self.find(name) is None:
            raise ConfigError(f"there is no machine {name}")
        changed = replace(self, machines=tuple(replace(m, leaving=m.leaving or m.name == name) for m in self.machines))
        if not changed.eligible_machines():
            raise ConfigError(f"{name} is the last machine of region {self.region}, which has the volume")
        return changed

    def hand_over_zone(self, zone: str) -> Roster:
        kept_by = tuple((self.preferred_owner(one) if one == zone else self.zone_owner(one)).name for one in ZONES)
        return replace(self, kept_by=kept_by, moves=self.moves + 1)

    def without(self, names: Collection[str]) -> Roster:
        return replace(self, machines=tuple(machine for machine in self.machines if machine.name not in names))

    def expire(self, machine: Machine) -> Roster:
        """Return this roster without a machine that owns no zone, and with a note that it may join again."""
        return replace(self.without([machine.name]), expired=(*self.expired, machine.certificate)[-_MAX_EXPIRED:])

    def recreate(self, machines: Sequence[Machine]) -> Roster:
        """Return the next generation's roster, which has only `machines`. The first of them creates its volume."""
        founder = replace(machines[0], leaving=False)
        kept_by = (founder.name,) * len(ZONES)
        return Roster((self.version[0] + 1, 0, 0), founder.name, founder.region, (founder, *machines[1:]), kept_by)

    def list_unconverted(self) -> list[Machine]:
        """Return the machines of other regions, which release 0.6 has kept in one roster (fleet/region_split.py)."""
        return [machine for machine in self.machines if machine.region != self.region]

    def with_invitation(self, digest: str, until_s: float, now_s: float) -> Roster:
        unexpired = tuple(invitation for invitation in self.invitations if invitation[1] > now_s)
        return replace(self, invitations=(*unexpired, (digest, until_s)))

    def has_invitation(self, digest: str, now_s: float) -> bool:
        return any(known == digest and now_s < until_s for known, until_s in self.invitations)

    def to_json(self) -> RosterDocument:
        return {
            "version": self.version,
            "founder": self.founder,
            "region": self.region,
            "machines": tuple(machine.to_json() for machine in self.machines),
            "kept_by": self.kept_by,
            "moves": self.moves,
            "invitations": self.invitations,
            "expired": self.expired,
        }

    @classmethod
    def from_json(cls, document: RosterDocument) -> Roster:
        """Parse a roster, ignoring unknown fields. Raises KeyError, TypeError or ValueError if it is malformed."""
        generation, term, count = map(int, document["version"])
        machines = tuple(map(Machine.from_json, document["machines"]))
        invitations = tuple((str(digest), float(until_s)) for digest, until_s in document["invitations"])
        kept = tuple(document["kept_by"]), int(document["moves"])
        version = generation, term, count
        expired = tuple(document.get("expired", ()))
        return cls(version, document["founder"], document["region"], machines, *kept, invitations, expired)


def check_names(name: str, region: str, zone: str) -> None:
    """Raise ConfigError if the machine name, region or zone is invalid."""
    for kind, text in (("machine", name), ("region", region)):
        if not _NAME.fullmatch(text):
            raise ConfigError(f"{text!r} is not a valid {kind} name: use at most 40 lower-case letters, digits and '-'")
    if zone not in ZONES:
        raise ConfigError(f"there is no zone {zone!r}; there are {', '.join(ZONES)}")
