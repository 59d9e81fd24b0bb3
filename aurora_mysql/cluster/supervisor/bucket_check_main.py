"""Check once that the bucket of a paused cluster still has its backup. This needs no key, and changes nothing."""

from __future__ import annotations

import argparse
import json
import time
from pathlib import Path

from aurora_mysql.backup.survey import LACKS_LAST_COMMITS, list_damage, reaches_lsn
from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.recovery_file import RecoveryFile
from aurora_mysql.cluster.supervisor.paused_bucket import CheckResult
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.lsn import Lsn


def _list_losses(directory: DataDir, vdl: Lsn, *, is_full: bool) -> list[str]:
    """Return what the bucket has lost. Only a full check lists the chunks and all redo."""
    state = directory.load()
    store = CheckpointStore(directory.root / "volume", state.cluster_id, backend=state.medium)
    store.location.refresh()
    bucket = store.location.bucket
    if (owner := bucket.read_owner()) is None:
        return ["the bucket has lost its objects"]
    if owner != state.cluster_id:
        raise StorageError(f"its path belongs to the cluster {owner}")
    losses = [] if reaches_lsn(store, vdl) else [LACKS_LAST_COMMITS]
    for kind in (CHECKPOINTS, SNAPSHOTS):
        missing = store.record.list_names(kind) - store.manifests.list_all(kind)
        # A snapshot may have been deleted meanwhile, or released by the cluster that was restored from it.
        lost = [name for name in missing if store.record.has(kind, name) and not name.startswith(SNAPSHOT_PREFIX)]
        losses += [f"the bucket has lost the manifest {kind}/{name}" for name in sorted(lost)]
    if is_full:
        losses += list_damage(store, has_archive=True)
        if RecoveryFile.try_read(bucket) is None:
            losses.append("the bucket has lost recovery.json")
    if bucket.read_failure:
        raise StorageError(bucket.read_failure)
    return losses


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data_dir", type=Path)
    parser.add_argument("vdl", type=int)
    parser.add_argument("--full", action="store_true")
    options = parser.parse_args()
    result = CheckResult(time=format_instant(time.time_ns() // 1000), losses=[], failure="")
    try:
        result["losses"] = _list_losses(DataDir(options.data_dir), options.vdl, is_full=options.full)
    except (AuroraError, OSError, ValueError) as error:
        result["failure"] = str(error)
    print(json.dumps(result))


if __name__ == "__main__":
    main()
