"""Deliberate bugs that each break one rule of a storage service's appender, and of no local copy."""

from __future__ import annotations

from aurora_mysql.storage.remote import disk_appender
from aurora_mysql.storage.remote.copy_appender import CopyAppender
from tests.simulation.mutations import Mutation, Patch
from tests.simulation.network import NOWHERE, Network
from tests.simulation.service_disk import AppenderFile


def _journal_not_synced(patch: Patch) -> None:
    original = AppenderFile.write_synced

    def write(self: AppenderFile, data: bytes, offset: int) -> None:
        (AppenderFile.write_cached if data.startswith(b"AJE1") else original)(self, data, offset)

    patch(AppenderFile, "write_synced", write)


def _segments_not_synced(patch: Patch) -> None:
    patch(AppenderFile, "sync", lambda self: None)


def _left_without_a_sync(patch: Patch) -> None:
    """A copy moves to its next segment, or removes its link to the journal, without a sync."""
    patch(CopyAppender, "sync", lambda self: None)


def _link_not_synced(patch: Patch) -> None:
    patch(disk_appender, "link_journal", lambda copy, path, inode: copy.disk.link(path, copy.path / path.name))


def _fence_not_read(patch: Patch) -> None:
    patch(AppenderFile, "has_fence", lambda self, fence: True)
    patch(Network, "home_of", lambda self, process: NOWHERE)  # a local copy would usually stop the writer first


APPENDER_MUTATIONS = (
    Mutation("service's journal not synced", _journal_not_synced, ("burst", "far"), (0,), "is durable"),
    Mutation("service's segments not synced", _segments_not_synced, ("burst", "far"), (0,), "is durable"),
    Mutation("service leaves a file without a sync", _left_without_a_sync, ("burst", "lossy"), (0,), "is durable"),
    Mutation("service's link not synced", _link_not_synced, ("burst", "far"), (0,), "is durable"),
    Mutation("service reads no fence", _fence_not_read, ("zombie", "failover", "race", "far"), (20,)),
)
