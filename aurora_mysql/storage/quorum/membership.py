"""The membership of the six copies, and how one is replaced while writes continue. No I/O.

A change passes through two joint versions that require both the old six and the new six, so a writer that knows only
one of the two sets can't be wrong about what is durable:

    stable ABCDEF -> replacing F by G -> settling on ABCDEG (or back on ABCDEF) -> stable again

A version takes effect once it is stored on a write quorum of both the previous version and itself; until then the rules
of both apply. While F is being replaced, writes need 4/6 of ABCDEF and 4/6 of ABCDEG, and recovery needs 3/6 of either,
so every write quorum intersects every recovery quorum. G counts as complete only after the version that names it has
taken effect and G has been filled. In the settling phase the outcome is decided, so recovery reads the six that stay.
It still writes to both sets, because a recovery that finds this version can't know whether it took effect. The final
stable version records that it did, and needs no quorum of its own.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NotRequired, TypedDict

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.quorum.layout import CopyLayout

#: Of six copies, any write quorum intersects any read quorum, and two writers can't both have a write quorum.
WRITE_QUORUM = 4
READ_QUORUM = 3

Phase = Literal["stable", "replacing", "settling"]


class LayoutDocument(TypedDict):
    """A `CopyLayout` as it is stored and sent. A copy on the founding machine has no `machine`."""

    id: int
    az: str
    path: str
    machine: NotRequired[str]


class MembershipDocument(TypedDict):
    """A `Membership` as the copies store it in their history. `seat` is the stored name of `slot`."""

    number: int
    copies: list[LayoutDocument]
    next_id: int
    phase: Phase
    seat: int
    other: LayoutDocument | None


@dataclass(frozen=True, slots=True)
class Membership:
    """One version of the set of six copies. Paths inside the data directory are relative to it.

    `other` is the alternative to the copy at index `slot`: the candidate while replacing, and the outgoing copy while
    settling. Ids are never reused: `next_id` is higher than all earlier ones.
    """

    number: int
    copies: tuple[CopyLayout, ...]
    next_id: int
    phase: Phase = "stable"
    slot: int = 0
    other: CopyLayout | None = None

    @classmethod
    def initial(cls, layout: Collection[CopyLayout], root: Path) -> Membership:
        """Return the membership of a volume whose copies were never replaced."""
        copies = tuple(dataclasses.replace(copy, path=_relative_if_inside(copy.path, root)) for copy in layout)
        return cls(0, copies, max(copy.id for copy in copies) + 1)

    # -- rules --------------------------------------------------------------------------------------------------

    def _sets(self) -> tuple[tuple[int, ...], ...]:
        ids = tuple(copy.id for copy in self.copies)
        if self.other is None:
            return (ids,)
        return ids, (*ids[: self.slot], self.other.id, *ids[self.slot + 1 :])

    @property
    def write_sets(self) -> tuple[tuple[int, ...], ...]:
        """The sets of six copies. A record is durable once it is on a write quorum of each."""
        return self._sets()

    def can_write(self, ids: Collection[int]) -> bool:
        return all(len(set(members) & set(ids)) >= WRITE_QUORUM for members in self.write_sets)

    def can_read(self, ids: Collection[int]) -> bool:
        """Return whether the complete copies `ids` are a recovery quorum."""
        sets = self._sets() if self.phase == "replacing" else self._sets()[:1]
        return any(len(set(members) & set(ids)) >= READ_QUORUM for members in sets)

    def intersects_later_quorums(self, ids: Collection[int]) -> bool:
        """Return whether any later writer must have fenced one of `ids`.

        `ids` excludes the one copy that is being refilled. Whichever membership version a later writer opened, it
        needed four of the six current members, hence three of the other five, and any two sets of three out of five
        intersect.
        """
        return len({copy.id for copy in self.copies} & set(ids)) >= READ_QUORUM

    # -- changes ------------------------------------------------------------------------------------------------

    def start_replacement(self, leaving: int, az: str | None, path: Path, machine: str = "") -> Membership:
        """Return the version in which a new copy at `path` starts to replace copy `leaving`.

        Raises:
            StorageError: there is no such copy, or a change is in progress.
        """
        if self.phase != "stable":
            raise StorageError(f"{self.describe()}; one copy at a time is replaced")
        slots = [slot for slot, copy in enumerate(self.copies) if copy.id == leaving]
        if not slots:
            known = ", ".join(str(copy.id) for copy in self.copies)
            raise StorageError(f"there is no copy {leaving}; there are {known}")
        candidate = CopyLayout(self.next_id, az or self.copies[slots[0]].az, path, machine)
        return dataclasses.replace(
            self, number=self.number + 1, next_id=self.next_id + 1, phase="replacing", slot=slots[0], other=candidate
        )

    def decide_replacement(self, *, on_candidate: bool) -> Membership:
        """Return the version that decides a replacement, for the candidate or for the original copy.

        Raises:
            StorageError: nothing is being replaced.
        """
        if self.phase != "replacing" or self.other is None:
            raise StorageError("no copy is being replaced" if self.phase == "stable" else self.describe())
        copies, other = self.copies, self.other
        if on_candidate:
            copies, other = (*copies[: self.slot], other, *copies[self.slot + 1 :]), copies[self.slot]
        return dataclasses.replace(self, number=self.number + 1, copies=copies, other=other, phase="settling")

    def finish_replacement(self) -> Membership:
        """Return the stable version that follows once the settling version has taken effect."""
        return dataclasses.replace(self, number=self.number + 1, phase="stable", other=None, slot=0)

    def describe(self) -> str:
        """Describe the change in progress for the operator."""
        if self.other is None:
            return "no copy is being replaced"
        member = self.copies[self.slot].id
        if self.phase == "replacing":
            return f"copy {member} is being replaced by copy {self.other.id}"
        return f"copy {self.other.id} is being removed, copy {member} stays"

    # -- locations ----------------------------------------------------------------------------------------------

    def layouts(self, root: Path) -> Iterator[CopyLayout]:
        """Yield every copy, including `other`, with its path resolved against the data directory `root`."""
        for copy in (*self.copies, *([] if self.other is None else [self.other])):
            yield copy.resolve(root)

    def ids(self) -> set[int]:
        return {copy.id for copy in (*self.copies, *([] if self.other is None else [self.other]))}

    def to_json(self) -> MembershipDocument:
        return {
            "number": self.number,
            "copies": [layout_to_json(copy) for copy in self.copies],
            "next_id": self.next_id,
            "phase": self.phase,
            "seat": self.slot,
            "other": None if self.other is None else layout_to_json(self.other),
        }

    @classmethod
    def from_json(cls, document: MembershipDocument) -> Membership:
        """Raises KeyError, TypeError or ValueError if the document is malformed."""
        phase = document["phase"]
        if phase not in ("stable", "replacing", "settling"):
            raise ValueError(f"unknown phase {phase!r}")
        other = document["other"]
        return cls(
            int(document["number"]),
            tuple(map(layout_from_json, document["copies"])),
            int(document["next_id"]),
            phase,
            int(document["seat"]),
            None if other is None else layout_from_json(other),
        )


class MembershipChange:
    """One writer's membership state: the current version, a proposed one, and the copies that have stored it."""

    def __init__(self, membership: Membership) -> None:
        self.current = membership
        self.proposed: Membership | None = None
        self._holders: set[int] = set()

    @property
    def newest(self) -> Membership:
        return self.proposed or self.current

    @property
    def write_sets(self) -> tuple[tuple[int, ...], ...]:
        """The write sets of both the current and the proposed version."""
        sets = dict.fromkeys(self.current.write_sets)
        if self.proposed is not None:
            sets.update(dict.fromkeys(self.proposed.write_sets))
        return tuple(sets)

    def propose(self, membership: Membership) -> None:
        """Raises StorageError when another proposal is open."""
        if self.proposed is not None:
            raise StorageError("the last change of the copies is still under way")
        self.proposed = membership
        self._holders.clear()

    def acknowledge(self, copy: int, number: int) -> bool:
        """Record that `copy` has durably stored version `number`. Return whether the proposal now takes effect."""
        if self.proposed is None or number != self.proposed.number:
            return False
        self._holders.add(copy)
        if not (self.current.can_write(self._holders) and self.proposed.can_write(self._holders)):
            return False
        self.current, self.proposed = self.proposed, None
        return True

    def withdraw(self, copy: int) -> None:
        """Stop counting a lost copy, which may also have lost the proposal."""
        self._holders.discard(copy)

    def finish_settling(self) -> None:
        """End the settling phase, if any. The current version must have reached a write quorum."""
        if self.current.phase == "settling" and self.proposed is None:
            self.current = self.current.finish_replacement()


def layout_to_json(copy: CopyLayout) -> LayoutDocument:
    document: LayoutDocument = {"id": copy.id, "az": copy.az, "path": str(copy.path)}
    return {**document, "machine": copy.machine} if copy.machine else document


def layout_from_json(document: LayoutDocument) -> CopyLayout:
    """Raises KeyError, TypeError or ValueError when it is none."""
    path, machine = Path(str(document["path"])), str(document.get("machine", ""))
    return CopyLayout(int(document["id"]), str(document["az"]), path, machine)


def _relative_if_inside(path: Path, root: Path) -> Path:
    return path.relative_to(root) if path.is_relative_to(root) else path
