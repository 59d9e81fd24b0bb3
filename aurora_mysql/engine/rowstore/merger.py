"""Merges the partitions that bulk writes have added to the store's trees (`core/native/src/store/partitions.rs`).

The same steps free the pages of large dropped trees.
"""

from __future__ import annotations

import asyncio

from aurora_mysql.core._native import Store, StoreError
from aurora_mysql.engine.rowstore.saved_state import Saver
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.util.timers import sleep_aligned

_CHECK_INTERVAL_S = 1.0
#: A table's partitions are all merged once it has had no bulk write for this much longer than usual.
_QUIET_S = 5.0
#: The pages of the saved state can't be reused, so a merge saves each time that it has moved 1/N of the file.
_SAVE_DIVISOR = 24
_MIN_UNSAVED_STEPS = 8
_STEP_BYTES = 4 << 20


async def merge_regularly(file: StoreFile, workers: Workers, saver: Saver) -> None:
    def run_step(store: Store) -> bool:
        file.update_limit(store)
        return store.merge(_QUIET_S)

    async def try_step() -> bool:
        if (store := file.store) is None or not store.unmerged_partitions or not saver.can_save:
            return False
        try:
            return await workers.run(run_step, store)
        except (StoreError, OSError) as error:
            file.on_failure(store, error)
            return False

    while True:
        # A full pause follows each merge. Only the idle checks share their wake-ups with other timers.
        await asyncio.sleep(_CHECK_INTERVAL_S)
        while file.store is None or not file.store.unmerged_partitions:
            await sleep_aligned(_CHECK_INTERVAL_S)
        steps = 0
        while await try_step():
            steps += 1
            if steps >= max(file.size_bytes // _SAVE_DIVISOR // _STEP_BYTES, _MIN_UNSAVED_STEPS):
                await saver.save(timeout_s=0, force=True)
                steps = 0
        if steps:
            await saver.save(timeout_s=0, force=True)
