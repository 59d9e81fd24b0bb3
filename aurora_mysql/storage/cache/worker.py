"""The background thread of an instance's file: it hydrates the file, uploads changed pages and renews the pin."""

from __future__ import annotations

import logging
import threading
import time
from contextlib import suppress

from aurora_mysql.errors import DamagedFileError, StorageError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.upload import renew_pin, upload_for_eviction
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.threads import NoThreadError, start_thread

log = logging.getLogger(__name__)

#: The pages of one step, whose chunks are fetched concurrently.
_HYDRATION_PAGES = 32
_RETRY_S, _RENEW_INTERVAL_S = 1.0, 30.0
#: The chunks that uploads must have replaced before this process collects them.
_MIN_COLLECTED_CHUNKS = 256


def hydrate(file: BlockFile) -> None:
    """Fetch all missing pages now. Raises OSError or StorageError."""
    page: int | None = 0
    while page is not None:
        page = file.hydrate_next(page, _HYDRATION_PAGES)
    file.try_unpin()


class CacheWorker:
    """Serves one file from :meth:`start` until the file is about to be closed."""

    def __init__(self, file: BlockFile, store: CheckpointStore) -> None:
        self._file, self._store = file, store
        self._wakeup = threading.Event()
        self._collector: threading.Thread | None = None
        self._next_page, self._renewed_s = 0, time.monotonic()

    def start(self) -> None:
        self._file.on_pressure = self._wakeup.set
        start_thread(self._run, "disk-cache")

    def _run(self) -> None:
        file, last_error = self._file, ""
        while True:
            self._wakeup.clear()
            if file.is_stopping:
                return
            try:
                is_busy, last_error = self._step(), ""
            except Exception as error:
                if file.is_stopping:
                    return
                if isinstance(error, DamagedFileError) or not isinstance(error, OSError | StorageError):
                    file.on_failure(error)  # without this thread, the file would exceed its limit or lose its pin
                    return
                if not last_error:
                    log.warning("the disk cache can't reach its chunks or its disk, and keeps trying: %s", error)
                last_error = str(error)
                time.sleep(_RETRY_S)
            else:
                if not is_busy:
                    self._wakeup.wait(_RETRY_S if file.is_pinned else None)

    def _collect_if_due(self) -> None:
        """Collect on another thread, because the exclusive lock may wait for a long checkpoint."""
        if self._store.collector.is_due(_MIN_COLLECTED_CHUNKS) and not (self._collector and self._collector.is_alive()):
            with suppress(NoThreadError):  # it is logged, and the next upload tries again
                self._collector = start_thread(self._collect, "chunk-collector")

    def _collect(self) -> None:
        try:
            self._store.collect_candidates()
        except (OSError, StorageError) as error:
            log.info("the disk cache's replaced chunks are collected later: %s", error)

    def _step(self) -> bool:
        """Do the most urgent work, and return False if there is none."""
        file = self._file
        file.evict_excess()
        if file.needs_upload:
            upload_for_eviction(file, self._store)
            self._renewed_s = time.monotonic()
            self._collect_if_due()
        elif file.is_pinned and time.monotonic() - self._renewed_s > _RENEW_INTERVAL_S:
            self._renewed_s = time.monotonic()
            renew_pin(file, self._store)
        elif file.should_hydrate:
            self._next_page = file.hydrate_next(self._next_page, _HYDRATION_PAGES) or 0
        else:
            if file.try_unpin() and file.fetcher is not None:
                file.fetcher.forget()
                log.info("the disk has all %d bytes of the file", file.size())
            return False
        return True
