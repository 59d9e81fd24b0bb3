"""What one manager stores, and the rules by which it follows a leader. This module does no I/O.

The state is a Paxos register. A leader first collects promises for its ballot from a majority of the zones, and
continues from the newest version among them. A change counts once a majority has accepted it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple, TypedDict


class Ballot(NamedTuple):
    """One attempt of a machine to lead."""

    number: int = 0
    machine: str = ""


class ReplicaFields(TypedDict, total=False):
    """A :class:`ReplicaState` as it is stored and sent."""

    promised: tuple[int, str]
    ballot: tuple[int, str]
    revision: int
    tables: str


class ReplicaState(NamedTuple):
    """The field names are part of the stored format, and are sent between machines.

    Attributes:
        promised: no leader with a lower ballot is followed.
        ballot, revision: the version of `tables`. Revision 0 means that this replica has never had any state.
        tables: the document as JSON.
    """

    promised: Ballot = Ballot()
    ballot: Ballot = Ballot()
    revision: int = 0
    tables: str = "{}"

    @property
    def version(self) -> tuple[Ballot, int]:
        return self.ballot, self.revision

    def to_json(self) -> ReplicaFields:
        return ReplicaFields(promised=self.promised, ballot=self.ballot, revision=self.revision, tables=self.tables)

    @classmethod
    def from_json(cls, fields: ReplicaFields) -> ReplicaState:
        promised, ballot = Ballot(*fields.get("promised", ())), Ballot(*fields.get("ballot", ()))
        return cls(promised, ballot, fields.get("revision", 0), fields.get("tables", "{}"))


def promise(own: ReplicaState, ballot: Ballot) -> ReplicaState:
    """Return the state after a request for a promise. The promise was given if its `promised` is `ballot`."""
    return own._replace(promised=max(own.promised, ballot))


def accept(own: ReplicaState, offered: ReplicaState) -> ReplicaState:
    """Return the state after a leader's offer. An old leader's offer, and a delayed older one, change nothing."""
    if offered.ballot < own.promised or offered.version <= own.version:
        return own
    return offered._replace(promised=offered.ballot)


def choose_newest(
    promises: Mapping[str, ReplicaState], machines: Collection[str], is_majority: Callable[[Collection[str]], bool]
) -> ReplicaState | None:
    """Return the state from which a new leader continues, or None if `promises` are too few to tell.

    An empty replica may have replaced a machine that had the newest change, so it counts only if every machine answers.
    """
    has_state = [name for name, state in promises.items() if state.revision]
    if not promises or not (is_majority(has_state) or set(machines) <= promises.keys()):
        return None
    return max(promises.values(), key=lambda state: state.version)
