"""Move storage copies and chunks to the machines that own their zones. The writer does this while it serves."""

from __future__ import annotations

import logging
from collections.abc import Collection
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.network.roster import ZONES, Roster
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.quorum.layout import CopyLayout
from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.storage.remote.locator import Locator
from aurora_mysql.storage.remote.methods import StorageRpc
from aurora_mysql.storage.remote.wire import call_remote
from aurora_mysql.storage.volume.volume import Volume

log = logging.getLogger(__name__)


def find_zone_owner(roster: Roster, copy: CopyLayout, slot: int) -> tuple[str, str]:
    """Return the zone of the copy in `slot` and that zone's owner. A custom zone name is mapped by its slot."""
    zone = copy.az if copy.az in ZONES else ZONES[slot // 2]
    return zone, roster.zone_owner(zone).name


def find_misplaced(roster: Roster, membership: Membership) -> list[tuple[int, str, str]]:
    """Return (copy id, zone, zone owner) for each copy that is not on its zone's owner."""
    assignments = [(copy, *find_zone_owner(roster, copy, slot)) for slot, copy in enumerate(membership.copies)]
    return [(copy.id, zone, name) for copy, zone, name in assignments if (copy.machine or roster.founder) != name]


def next_move(roster: Roster, membership: Membership, live: Collection[int]) -> tuple[int, str, str] | None:
    """Return the next misplaced copy to move. A live copy moves only if a write quorum remains without it."""
    moves = sorted(find_misplaced(roster, membership), key=lambda move: move[0] in live)
    safe_moves = (move for move in moves if membership.can_write(set(live) - {move[0]}))
    return next(safe_moves, None)


class Placement:
    """Moves copies one step at a time. One thread at a time calls :meth:`step` repeatedly.

    Attributes:
        placed: the roster's `moves` counter once all data is where that roster assigns it; otherwise -1.
        blocked_reason: why the last step failed; empty while moves progress or when they are done.
    """

    def __init__(self, volume: Volume, checkpoints: CheckpointStore, locator: Locator) -> None:
        self._volume, self._checkpoints, self._locator = volume, checkpoints, locator
        self.blocked_reason = ""
        self.placed = -1

    def step(self) -> bool:
        """Take one step. Return False if the move is blocked."""
        try:
            self._step(self._locator.node_dir.roster)
        except (StorageError, OSError) as error:
            if str(error) != self.blocked_reason:
                log.info("zones can't move to their owners yet: %s", error)
            self.blocked_reason = str(error)
            return False
        self.blocked_reason = ""
        return True

    def _step(self, roster: Roster) -> None:
        volume, membership = self._volume, self._volume.membership
        if membership.phase == "replacing" and (candidate := membership.other) is not None:
            if self._locator.machine_of(candidate) != find_zone_owner(roster, candidate, membership.slot)[1]:
                volume.cancel_replacement()
        elif membership.phase != "stable":
            return
        elif find_misplaced(roster, membership):
            move = next_move(roster, membership, [writer.id for writer in volume.writers() if writer.live])
            if move is None:
                raise StorageError("no copy can be spared while others are away")
            leaving, zone, owner = move
            path = Path("volume", zone, f"copy-{membership.next_id}")
            volume.replace_copy(leaving, path, zone, "" if owner == roster.founder else owner)
        elif self.placed != roster.moves:
            StoreRepair(self._checkpoints).replicate()
            self._discard_moved_data(roster, membership)
            self.placed = roster.moves

    def _discard_moved_data(self, roster: Roster, membership: Membership) -> None:
        for machine in roster.machines:
            member_ids = sorted(membership.ids())
            try:
                call_remote(
                    self._locator.link(machine.name), StorageRpc.discard(roster.moves, member_ids, membership.next_id)
                )
            except OSError as error:
                log.info("failed to delete moved data on %s; the next writer will retry: %s", machine.name, error)
