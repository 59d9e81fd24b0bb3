"""Replace a secondary's log, checkpoints and archived redo with a seed that it has received. The functions block.

A record in the zones commits the switch. Every instance that is about to open the volume finishes a recorded switch
first, so a crash at any step only repeats the steps. Snapshots stay.
"""

from __future__ import annotations

import dataclasses
import logging
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.regions.seed import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.bucket_record import BucketSummary
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, manifest_name, to_manifest_name
from aurora_mysql.storage.checkpoints.store import CHUNKS_ONLY_LSN, CheckpointStore
from aurora_mysql.storage.checkpoints.zone_documents import ZoneDocuments
from aurora_mysql.storage.volume.restart import LogEnd, try_restart_log
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

_RECORD_KEY = "location/seed.json"


@dataclasses.dataclass(frozen=True, slots=True)
class SeedRecord:
    """The seed `snapshot`, which ends at `lsn` and `time_us`, replaces the log that ends at `base_epoch` and `vdl`.

    The field names are stored. Without a snapshot, no switch is pending.
    """

    snapshot: str = ""
    lsn: Lsn = ZERO_LSN
    time_us: int = 0
    base_epoch: int = 0
    vdl: Lsn = ZERO_LSN


def record_switch(store: CheckpointStore, record: SeedRecord) -> None:
    """Store the record in a quorum of the zones. Raises StorageError."""
    ZoneDocuments(store.location.zones).write(_RECORD_KEY, dataclasses.asdict(record))


def finish_switch(root: Path, store: CheckpointStore) -> bool:
    """Carry out the recorded switch of the data directory `root`. Return True if that has replaced the log.

    Raises:
        StorageError: the switch is still pending, or the zones can't tell. The volume must then not be opened.
    """
    record = SeedRecord(**ZoneDocuments(store.location.zones).read(_RECORD_KEY, SeedRecord, require_quorum=True) or {})
    if not record.snapshot:
        return False
    record_switch(store, record)  # the writer may have crashed after the first zone
    with store.lock("alone") as check:
        own_name = to_manifest_name(record.lsn)

        def add_checkpoint() -> None:
            seed = store.snapshot(record.snapshot)  # only now, since that of an abandoned switch may have been deleted
            store.manifests.write(CHECKPOINTS, own_name, dataclasses.replace(seed, name=""))

        replaced = LogEnd(record.base_epoch, record.vdl)
        is_switched = try_restart_log(root, store.cluster_id, replaced, record.lsn, record.time_us, add_checkpoint)
        if is_switched:
            check()
            _drop_earlier_history(store, own_name)
        else:
            log.warning("the seed %s is not used, because the log has grown since it was received", record.snapshot)
        check()
        record_switch(store, SeedRecord())
        drop_seeds(store)
    return is_switched


def _drop_earlier_history(store: CheckpointStore, kept_name: str) -> None:
    store.manifests.drop(CHECKPOINTS, lambda key: manifest_name(key) != kept_name)
    store.archive.remove_below(CHUNKS_ONLY_LSN)
    if store.manifests.list_all(CHECKPOINTS) != {kept_name} or any(store.archive.list_ranges()):
        raise StorageError("the checkpoints and the archived redo from before the seed can't be removed yet")
    if store.record.read_summary(require_quorum=True) is not None:
        store.record.write_summary(BucketSummary())


def drop_seeds(store: CheckpointStore) -> None:
    """Remove the snapshots of seeds. The caller has made sure that no switch is pending. Raises StorageError."""
    store.manifests.drop(SNAPSHOTS, lambda key: manifest_name(key).startswith(SNAPSHOT_PREFIX))
