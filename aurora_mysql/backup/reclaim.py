"""Delete another history's redo and checkpoints from a cluster's bucket, so that the cluster can use it again."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.backup.lineage import is_foreign_span
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, to_manifest_name
from aurora_mysql.storage.checkpoints.redo_archive import DamagedObjectError, RedoRange
from aurora_mysql.storage.checkpoints.store import Checkpoint


@dataclass(frozen=True, slots=True)
class ForeignObjects:
    """The objects of other histories. Snapshots are complete in themselves, so none counts as foreign."""

    spans: list[RedoRange]
    checkpoints: list[Checkpoint]

    @property
    def last_time_us(self) -> int:
        """The time of their latest known commit, or 0."""
        return max((*(span.time_us for span in self.spans), *(one.time_us for one in self.checkpoints)), default=0)


def find_foreign_objects(history: BackupHistory) -> ForeignObjects:
    """Compare the bucket's checkpoints, and all redo that the volume has too, with the volume.

    Raises:
        ConfigError: another cluster owns the path. StorageError: the bucket or the volume can't be read.
    """
    store, reader = history.store, history.reader
    try:
        owner = store.location.bucket.read_owner()
    except (OSError, ValueError) as error:
        raise StorageError(f"the bucket can't be read: {error}") from error
    if owner not in (None, store.cluster_id):
        raise ConfigError(f"the path belongs to the cluster {owner}, whose backups this command never deletes")
    spans = list(store.archive.list_ranges(reader.first_lsn()))
    vdl = reader.recoverable_vdl()  # after the listing, because a running writer may have uploaded meanwhile

    def is_foreign(span: RedoRange) -> bool:
        try:
            return is_foreign_span(reader, store.archive, span, vdl)
        except DamagedObjectError:
            return False

    return ForeignObjects(list(filter(is_foreign, spans)), store.list_foreign())


def delete_foreign_objects(history: BackupHistory, foreign: ForeignObjects) -> None:
    """Delete the objects. The next checkpoint collects their chunks. Raises StorageError."""
    store = history.store
    keys = [f"{CHECKPOINTS}/{to_manifest_name(checkpoint.lsn)}.json" for checkpoint in foreign.checkpoints]
    try:
        # The newest object goes last, so the writer stays away from the bucket until all are gone.
        for key in (*keys, *(span.key for span in foreign.spans)):
            store.location.bucket.remove(key)
    except OSError as error:
        raise StorageError(f"not all objects are deleted, so repeat the command: {error}") from error
