"""The roster changes that admit a machine, replace a lost one, or revoke join tokens. Without I/O."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import PORTS, Machine, Roster


def find_predecessor(roster: Roster, address: str, port: int, lost: Collection[str]) -> Machine | None:
    """Return the lost machine whose address and ports a new machine has taken.

    Raises:
        ConfigError: the machine with that address still answers.
    """
    found = [one for one in roster.machines if one.address == address and abs(one.port - port) < PORTS]
    for machine in found:
        if machine.name not in lost:
            raise ConfigError(f"{address}:{port} is the address of {machine.name}, which still answers")
    return found[-1] if found else None


def admit(roster: Roster, new: Machine, lost: Collection[str]) -> Roster:
    """Return the roster with `new` in it. At the address of a machine in `lost`, it replaces that machine.

    Raises:
        ConfigError: the name or the address is in use.
    """
    old = find_predecessor(roster, new.address, new.port, lost)
    if old is None:
        return roster.joined(new)
    if old.name != new.name:
        if roster.named(new.name) is not None:
            raise ConfigError(f"there is a machine {new.name} already: give another --name, or remove that one")
        return replace(roster, machines=(*roster.machines, new)).leaving(old.name)
    if (new.zone, new.region) != (old.zone, old.region):
        raise ConfigError(f"{old.name} is in {old.region} {old.zone}: keep zone and region, or give another --name")
    # Under the old name the machine is the old one with an empty disk, and the writer refills its copies. Counting a
    # move makes the writer send the checkpoints as well, and replaces etcd, whose member has lost its files.
    machines = tuple(new if machine == old else machine for machine in roster.machines)
    return replace(roster, machines=machines, moves=roster.moves + 1)


def revoke(roster: Roster, digest: str | None, now_s: float) -> Roster:
    """Return the roster without the join token that has this digest, or without any token for None.

    Raises:
        ConfigError: no valid token has this digest.
    """
    if digest is None:
        return replace(roster, invitations=())
    if not roster.invites(digest, now_s):
        raise ConfigError("this token has expired, was revoked before, or belongs to another cluster")
    return replace(roster, invitations=tuple(one for one in roster.invitations if one[0] != digest))
