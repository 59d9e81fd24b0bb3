"""Deliberate bugs that each break one rule of the shared journal, to verify that the simulator detects them."""

from __future__ import annotations

from contextlib import suppress
from unittest.mock import ANY

from aurora_mysql.core._native import LogJob
from aurora_mysql.storage.copies import journal_format, local_copy
from aurora_mysql.storage.copies.journal_replay import replay_journals
from aurora_mysql.storage.volume import journal_link
from aurora_mysql.storage.volume.journal_link import JournalLink
from tests.simulation.drives import SharedFile, SimFile
from tests.simulation.log_driver import SimLog
from tests.simulation.mutations import Mutation, Patch, skip_fence_reads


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
    original = SimLog.run_job

    def run_job(self: SimLog, job: LogJob) -> None:
        kind, number, _, _ = job.list_steps()[0]
        if kind != "sync":
            original(self, job)
            return
        self.finish_simulated_job(job, 0, [], False)
        with suppress(OSError):
            self._disk.shared_files[number].file.sync()

    patch(SimLog, "run_job", run_job)


def _rotated_without_a_sync(patch: Patch) -> None:
    patch(JournalLink, "sync_before_rotation", lambda self, segment: None)


def _link_not_synced(patch: Patch) -> None:
    patch(journal_link, "link_journal", lambda copy, path, inode: copy.disk.link(path, copy.path / path.name))


def _removed_without_a_sync(patch: Patch) -> None:
    class Unsynced:
        def sync(self) -> None:
            pass

    original = JournalLink.release
    patch(JournalLink, "release", lambda self, segment: original(self, Unsynced()))


def _closed_during_a_write(patch: Patch) -> None:
    """The log uses Python's descriptor of a segment."""
    patch(SimFile, "share", lambda self, path: self._disk.share(SharedFile(path, self, self)))


def _no_fence_check_after_the_journal(patch: Patch) -> None:
    skip_fence_reads(patch, lambda kinds: "write" in kinds)


def _no_fence_check_in_lockstep(patch: Patch) -> None:
    skip_fence_reads(patch, lambda kinds: kinds.count("write") == 6)


def _lockstep_drops_its_batch(patch: Patch) -> None:
    """When a write for all copies fails, they continue with the next batch."""

    def finish(self: SimLog, job: LogJob, errno: int, fences: list[bytes], has_moved: bool) -> None:
        if errno and sum(kind == "write" for kind, *_ in job.list_steps()) == 6:
            errno = 0
            fences = [self.own_fence] * 6
        self.call(self.native.finish_simulated_job, job, errno, fences, has_moved)

    patch(SimLog, "finish_simulated_job", finish)


def _checksums_ignored(patch: Patch) -> None:
    patch(journal_format, "crc32", lambda data, seed: ANY)


JOURNAL_MUTATIONS = (
    Mutation("journal not synced", _journal_not_synced, ("power_under_load",), (0,)),
    Mutation("recovery does not replay", _recovery_does_not_replay, ("power_under_load",), (0,)),
    Mutation("readers do not replay", _readers_do_not_replay, ("power_under_load",), (0,), "a reader doesn't find"),
    Mutation("journal reused before the sync", _reused_before_the_sync, ("burst", "slow"), (17,)),
    Mutation("rotated without a sync", _rotated_without_a_sync, ("burst",), (0,), "is durable"),
    Mutation("link not synced", _link_not_synced, ("power_under_load",), (0,)),
    Mutation("journal removed without a sync", _removed_without_a_sync, ("fail_under_load",), (0,)),
    Mutation("closed during a write", _closed_during_a_write, ("burst", "errors"), (103,), "closed during a write"),
    Mutation("no fence check after the journal", _no_fence_check_after_the_journal, ("burst", "zombie"), (5,)),
    Mutation("no fence check in lockstep", _no_fence_check_in_lockstep, ("lockstep", "zombie"), (0,)),
    Mutation("lockstep drops its batch", _lockstep_drops_its_batch, ("lockstep", "errors"), (0,)),
    Mutation("journal checksums ignored", _checksums_ignored, ("damage_journals", "power_under_load"), (1,)),
)
