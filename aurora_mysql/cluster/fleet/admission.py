"""Pure functions on the roster that admit a machine, replace or remove a lost one, or revoke join tokens."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from dataclasses import replace

from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import PORTS, ZONES, Machine, Roster


def find_predecessor(roster: Roster, address: str, port: int, lost: Collection[str]) -> Machine | None:
    """Return the lost machine whose address and ports a new machine has taken.

    Raises:
        ConfigError: the machine with that address still answers.
    """
    matches = [other for other in roster.machines if other.address == address and abs(other.port - port) < PORTS]
    for machine in matches:
        if machine.name not in lost:
            raise ConfigError(f"{address}:{port} is the address of {machine.name}, which still answers")
    return matches[-1] if matches else None


def admit(roster: Roster, new: Machine, lost: Collection[str]) -> Roster:
    """Return the roster with `new` added. If it has the address of a machine in `lost`, it replaces that machine.

    Raises:
        ConfigError: the name or the address is in use.
    """
    old = find_predecessor(roster, new.address, new.port, lost)
    if old is None:
        return roster.with_machine(new)
    if old.name != new.name:
        if roster.find(new.name) is not None:
            raise ConfigError(f"there is a machine {new.name} already: give another --name, or remove that one")
        return replace(roster, machines=(*roster.machines, new)).mark_leaving(old.name)
    if (new.zone, new.region) != (old.zone, old.region):
        raise ConfigError(f"{old.name} is in {old.region} {old.zone}: keep zone and region, or give another --name")
    # A machine that reuses the name is treated as the old one with an empty disk, so the writer rebuilds its copies.
    # Incrementing `moves` also makes the writer send the checkpoints, and rebuilds etcd, whose member lost its files.
    machines = tuple(new if machine == old else machine for machine in roster.machines)
    return replace(roster, machines=machines, moves=roster.moves + (old in roster.zone_owners()))


def check_zone_has_machine(roster: Roster, zone: str) -> None:
    """Raise ConfigError if a machine that is meant to run only readers would get the data of its zone."""
    if roster.preferred_owner(zone).zone != zone:
        raise ConfigError(f"the machine that stores {zone} must join first")


def find_expired(roster: Roster, lost_s: Mapping[str, float], timeout_s: float) -> Machine | None:
    """Return a machine that has been lost for `timeout_s`, and that no zone needs."""
    needed = {*roster.zone_owners(), *map(roster.preferred_owner, ZONES)}
    unneeded = (machine for machine in roster.eligible_machines() if machine not in needed)
    return next((machine for machine in unneeded if lost_s.get(machine.name, -math.inf) >= timeout_s), None)


def revoke(roster: Roster, digest: str | None, now_s: float) -> Roster:
    """Return the roster without the join token that has this digest, or without any token for None.

    Raises:
        ConfigError: no valid token has this digest.
    """
    if digest is None:
        return replace(roster, invitations=())
    if not roster.has_invitation(digest, now_s):
        raise ConfigError("this token has expired, was revoked before, or belongs to another cluster")
    return replace(roster, invitations=tuple(token for token in roster.invitations if token[0] != digest))
