"""Deliberate bugs that each break one rule of the shared journal, to verify that the simulator detects them."""

from __future__ import annotations

from aurora_mysql.storage.copies import journal_format, local_copy
from aurora_mysql.storage.copies.journal_replay import replay_journals
from aurora_mysql.storage.io.disk import File
from aurora_mysql.storage.quorum.journal_space import JournalSpace
from aurora_mysql.storage.volume.journal_link import JournalLink
from aurora_mysql.storage.volume.local_writer import LocalCopyWriter
from aurora_mysql.storage.volume.lockstep import Lockstep
from aurora_mysql.storage.volume.shared_journal import SharedJournal
from tests.simulation.drives import SimFile
from tests.simulation.mutations import Mutation, Patch


def _journal_not_synced(patch: Patch) -> None:
    original = SimFile.write_synced

    def write(self: SimFile, buffers: list[bytes], offset: int) -> int:
        data = b"".join(buffers)
        return self.write_at(data, offset) if data.startswith(b"AJE1") else original(self, buffers, offset)

    patch(SimFile, "write_synced", write)


def _recovery_does_not_replay(patch: Patch) -> None:
    patch(local_copy, "replay_journals", lambda copy, names, sync: sync or replay_journals(copy, names, sync=False))


def _readers_do_not_replay(patch: Patch) -> None:
    patch(local_copy, "replay_journals", lambda copy, names, sync: sync and replay_journals(copy, names, sync=True))


def _reused_before_the_sync(patch: Patch) -> None:
    original = JournalSpace.try_end_round

    def end_round(self: JournalSpace, wanted_bytes: int, now_s: float) -> bool:
        self.unsynced.clear()
        return original(self, wanted_bytes, now_s)

    patch(JournalSpace, "try_end_round", end_round)


def _rotated_without_a_sync(patch: Patch) -> None:
    patch(JournalLink, "sync_before_rotation", lambda self, segment: None)


def _link_not_synced(patch: Patch) -> None:
    def link(self: JournalLink, journal: SharedJournal) -> None:
        self._copy.disk.link(journal.path, self._copy.path / journal.path.name)

    patch(JournalLink, "_link", link)


def _removed_without_a_sync(patch: Patch) -> None:
    class Unsynced:
        def sync(self) -> None:
            pass

    original = JournalLink.release
    patch(JournalLink, "release", lambda self, segment: original(self, Unsynced()))


def _closed_during_a_write(patch: Patch) -> None:
    def close(self: SharedJournal, segment: File) -> None:
        segment.close()

    patch(SharedJournal, "close_after_write", close)


def _no_fence_check_after_the_journal(patch: Patch) -> None:
    original = LocalCopyWriter.sees_own_fence
    patch(LocalCopyWriter, "sees_own_fence", lambda self: self._link.journal is not None or original(self))


def _no_fence_check_in_lockstep(patch: Patch) -> None:
    original = Lockstep.try_finish
    patch(Lockstep, "try_finish", lambda self, fence, now_s: original(self, self._fence, now_s))


def _lockstep_drops_its_batch(patch: Patch) -> None:
    patch(LocalCopyWriter, "adopt_write", lambda self, batch, began_s: None)


def _checksums_ignored(patch: Patch) -> None:
    patch(journal_format, "crc32", lambda data, seed: 0)


JOURNAL_MUTATIONS = (
    Mutation("journal not synced", _journal_not_synced, ("power_under_load",), (0,)),
    Mutation("recovery does not replay", _recovery_does_not_replay, ("power_under_load",), (0,)),
    Mutation("readers do not replay", _readers_do_not_replay, ("power_under_load",), (0,), "a reader doesn't find"),
    Mutation("journal reused before the sync", _reused_before_the_sync, ("burst", "slow"), (11,)),
    Mutation("rotated without a sync", _rotated_without_a_sync, ("burst",), (6,), "is durable"),
    Mutation("link not synced", _link_not_synced, ("power_under_load",), (0,)),
    Mutation("journal removed without a sync", _removed_without_a_sync, ("fail_under_load",), (0,)),
    Mutation("closed during a write", _closed_during_a_write, ("burst", "errors"), (47,), "closed during a write"),
    Mutation("no fence check after the journal", _no_fence_check_after_the_journal, ("burst", "zombie"), (13,)),
    Mutation("no fence check in lockstep", _no_fence_check_in_lockstep, ("lockstep", "zombie"), (10,)),
    Mutation("lockstep drops its batch", _lockstep_drops_its_batch, ("lockstep", "errors"), (25,)),
    Mutation("journal checksums ignored", _checksums_ignored, ("damage_journals", "power_under_load"), (1,)),
)
