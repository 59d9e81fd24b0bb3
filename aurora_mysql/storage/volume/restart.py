"""Restart the log after a state that has come from elsewhere, which makes all present records void.

The restart only writes a history to each copy, and deletes nothing. It is complete once a write quorum has it.
Until then a recovery may find either log, so the caller must repeat an interrupted restart before a writer opens the
volume.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.errors import FencedError, QuorumLostError, StorageError
from aurora_mysql.storage.copies.copy_directory import check_fence
from aurora_mysql.storage.quorum.epochs import EpochHistory, LogBase
from aurora_mysql.storage.volume.takeover import TakeoverResult, fence_writers
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)


class LogEnd(NamedTuple):
    """This identifies a log's state: the epoch of its last restart, or 0, and its VDL."""

    base_epoch: int
    vdl: Lsn


def try_restart_log(
    root: Path, cluster_id: str, replaced: LogEnd, lsn: Lsn, time_us: int, prepare: Callable[[], None]
) -> bool:
    """Make the log continue after the commit at `lsn`, whose time is `time_us`. This blocks.

    Return False, and change no record, if the log has grown since it ended at `replaced`, or since this restart.
    `prepare` runs when the writers are fenced and the restart is certain to be tried.

    Raises:
        StorageError: too few copies can be read or written, or another writer has taken over.
    """
    recovered = fence_writers(root, cluster_id)
    history, vdl = recovered.decision.history, recovered.decision.vdl
    is_repeated = history.base is not None and history.base[1:] == (lsn, time_us) and vdl == lsn
    if LogEnd(history.base_epoch, vdl) != replaced and not is_repeated:
        return False
    prepare()
    fence = recovered.fence
    base = LogBase(fence.epoch, lsn, time_us)
    _store(recovered, EpochHistory(((fence.epoch, lsn + 1),), history.membership, (fence.writer_id,), base))
    log.info("the log restarts after LSN %d", lsn)
    return True


def _store(recovered: TakeoverResult, history: EpochHistory) -> None:
    stored = []
    for copy in (copy for copy in recovered.copies if copy.id in recovered.trusted):
        try:
            copy.write_history(history)
            check_fence(copy, recovered.fence)
            stored.append(copy.id)
        except FencedError:
            raise
        except (StorageError, OSError) as error:
            log.warning("copy %d keeps the earlier log for now: %s", copy.id, error)
    if not recovered.membership.can_write(stored):
        raise QuorumLostError(f"only {len(stored)} of 6 copies of the volume can be written, 4 are needed")
