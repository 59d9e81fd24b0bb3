"""Find the damage in a bucket from its listings alone, without the cluster's volume."""

from __future__ import annotations

import time

from aurora_mysql.backup.coverage import Base, describe_damage, describe_missing_chunks, find_gaps, find_losses
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.missing_chunks import find_missing
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn

#: A running writer may publish a checkpoint this much earlier than it uploads the redo before it.
_UPLOAD_DELAY_US = 60_000_000
LACKS_LAST_COMMITS = "the bucket lacks the last commits"


def reaches_lsn(store: CheckpointStore, lsn: Lsn) -> bool:
    """Return whether the bucket's newest redo or checkpoint includes the record `lsn`. Raises StorageError."""
    if not lsn or any(store.archive.list_ranges(lsn, intact=True)):
        return True
    return any(name.isdigit() and int(name) >= lsn for name in store.manifests.list_all(CHECKPOINTS))


def list_damage(store: CheckpointStore, *, has_archive: bool) -> list[str]:
    """Return the times and snapshots that the bucket can't restore, judging by its listings. Raises StorageError."""
    states = {kind: store.manifests.read_all(kind, None) for kind in (CHECKPOINTS, SNAPSHOTS)}
    listed = [*states[CHECKPOINTS].values(), *states[SNAPSHOTS].values()]
    missing = dict(zip(listed, find_missing(listed, store.chunks), strict=True))
    spans = list(store.archive.list_ranges(intact=True))
    # A running cluster deletes a manifest before its chunks and its redo, so the manifests are listed again.
    retained = store.manifests.list_all(CHECKPOINTS)
    checkpoints = [checkpoint for name, checkpoint in states[CHECKPOINTS].items() if name in retained]
    damaged = {}
    for name in store.manifests.list_all(SNAPSHOTS):
        if (snapshot := states[SNAPSHOTS].get(name)) is None:
            if store.manifests.read(SNAPSHOTS, name) is None:
                damaged[name] = "its manifest is damaged"
        elif missing[snapshot]:
            damaged[name] = describe_missing_chunks(len(missing[snapshot]))
    bases = [Base(one.lsn, one.time_us, not missing[one]) for one in checkpoints]
    bases += [Base(ZERO_LSN, span.time_us) for span in spans[:1] if span.first_lsn == 1]
    settled_us = time.time_ns() // 1000 - _UPLOAD_DELAY_US
    ends = [*(span.last_lsn for span in spans[-1:]), *(one.lsn for one in checkpoints if one.created_us < settled_us)]
    gaps = find_gaps(spans, FIRST_LSN, max(ends, default=ZERO_LSN)) if has_archive else []
    return describe_damage(find_losses(bases, gaps, 0) if bases else [], damaged)
