"""Runs the merges of the store's runs (`core/native/src/runs/policy.rs`) that the flushes have left."""

from __future__ import annotations

from aurora_mysql.core._native import Store, StoreError
from aurora_mysql.engine.rowstore.saved_state import Saver
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.util.timers import sleep_aligned

_CHECK_INTERVAL_S = 1.0
#: A table counts as quiet once it has had no flush for this long, which exceeds the pause between two regular ones.
_QUIET_S = 8.0
#: The files of the saved state keep their space, so the store is saved when merges or drops have replaced 1/N of it.
#: A small store counts with the second number, or with its limit if that is lower.
_SAVE_DIVISOR, _MIN_STORE_BYTES = 16, 512 << 20


async def merge_regularly(file: StoreFile, workers: Workers, saver: Saver) -> None:
    def run_step(store: Store) -> bool:
        file.update_limit(store)
        return store.merge(_QUIET_S)

    async def try_step() -> bool:
        if (store := file.store) is None or not saver.can_save:
            return False
        try:
            has_merged = await workers.run(run_step, store)
        except (StoreError, OSError) as error:
            file.on_failure(store, error)
            return False
        return has_merged

    async def free_saved_pages() -> None:
        if (store := file.store) is not None:
            size_bytes = max(store.used_bytes, min(_MIN_STORE_BYTES, file.limit_bytes))
            if _SAVE_DIVISOR * store.unfreed_bytes > size_bytes and saver.can_save:
                await saver.save(timeout_s=0)

    while True:
        await sleep_aligned(_CHECK_INTERVAL_S)
        is_due = file.unmerged_runs > 0
        while is_due and await try_step():
            await free_saved_pages()
        await free_saved_pages()
