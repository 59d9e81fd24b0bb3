"""Starts one instance of a clone with the row store that the clone has inherited from its source."""

from __future__ import annotations

import asyncio
import logging
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from aurora_mysql.cluster.state.inherited_store import DIRECTORY_NAME, InheritedStore
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.rowstore.save_schedule import SAVE_INTERVAL_S
from aurora_mysql.engine.rowstore.store_file import FILE_NAME
from aurora_mysql.redo.header import StoredRecord
from aurora_mysql.util import path_checks
from aurora_mysql.util.lsn import Lsn
from replicas.build_lock import BuildLock

log = logging.getLogger(__name__)


def take_inherited(data_dir: Path, own_dir: Path, root: RootKey | None, lock: BuildLock) -> InheritedStore | None:
    """Return the inherited store if this instance has it, or is the first to ask for it. This blocks.

    That instance keeps `lock`, so that the others wait for its file instead of building their own.
    """
    offered, taken = data_dir / DIRECTORY_NAME, own_dir / DIRECTORY_NAME
    try:
        if path_checks.exists(offered) and lock.try_acquire():
            own_dir.mkdir(parents=True, exist_ok=True)
            shutil.rmtree(taken, ignore_errors=True)  # a crash has interrupted a move to another file system
            shutil.move(offered, taken)
        if not path_checks.exists(taken):
            return None
        inherited = InheritedStore(taken, root)
        # An earlier release ignores the directory, and may have built a newer file.
        if path_checks.exists(taken / FILE_NAME) and not path_checks.exists(own_dir / FILE_NAME):
            (taken / FILE_NAME).rename(own_dir / FILE_NAME)
            log.info("starting with the row store of the clone's source")
    except (OSError, ValueError, KeyError) as error:
        log.warning("the row store of the clone's source can't be used: %s", error)
        for path in (offered, taken) if lock.is_held else (taken,):
            shutil.rmtree(path, ignore_errors=True)
        return None
    return inherited


def prepend_source(redo: RedoSource, inherited: InheritedStore) -> RedoSource:
    """Return the history of the clone's volume, which begins with that of its source."""

    def read(first_lsn: Lsn, last_lsn: Lsn) -> Iterator[StoredRecord]:
        if first_lsn <= inherited.last_lsn:
            yield from inherited.read_redo(first_lsn, last_lsn)
        if last_lsn > inherited.last_lsn:
            yield from redo.read(max(first_lsn, inherited.last_lsn + 1), last_lsn)

    return replace(redo, read=read, source_volume_id=inherited.volume_id)


async def delete_when_saved(row_store: RowStore, own_dir: Path) -> None:
    """Save the store as the clone's own, and then delete the source's redo."""
    await row_store.wait_until_caught_up()
    await row_store.saver.save(SAVE_INTERVAL_S)
    await asyncio.to_thread(shutil.rmtree, own_dir / DIRECTORY_NAME, ignore_errors=True)
