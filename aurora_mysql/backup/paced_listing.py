"""Looks for the missing chunks of a very large database, in steps between the other checks of its bucket.

The position and the findings are in the zones. A new writer continues with them, and so forgets no loss.
"""

from __future__ import annotations

import itertools
import logging
import sys
import time
from collections.abc import Iterator, Sequence

from aurora_mysql.errors import AuroraError
from aurora_mysql.storage.checkpoints.bucket_record import ListingPosition
from aurora_mysql.storage.checkpoints.directories import PREFIXES, References
from aurora_mysql.storage.checkpoints.missing_chunks import iter_missing, select_needed
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore

log = logging.getLogger(__name__)

_SAVE_INTERVAL_S = 30.0


class PacedListing:
    """One thread calls the methods, which block. All but :meth:`advance` raise StorageError.

    Attributes:
        needs_check: the listing has failed, or has missed further chunks, since the last :meth:`check`.
    """

    def __init__(self, store: CheckpointStore) -> None:
        position = store.record.read_listing_position()
        self._store, self._prefix, self._missing = store, position.prefix, set(position.missing)
        self._steps: Iterator[str] | None = None
        self._saved_s, self.needs_check = time.monotonic(), False

    def check(self, states: Sequence[Checkpoint], known: frozenset[str], *, is_due: bool) -> list[set[str]]:
        """Ask again for the missed and the `known` chunks, and return those that each state lacks.

        This also continues an unfinished listing, and begins a new one if that `is_due`.
        """
        chunks = self._store.chunks
        if self._steps is None and (is_due or self._prefix):
            self._prefix, self._steps = self._prefix or PREFIXES[0], self._list()
        by_state = select_needed(chunks.find_missing(self._missing | known, sys.maxsize), states, chunks)
        if (missing := set[str]().union(*by_state)) != self._missing or self.needs_check:
            self._missing = missing
            self._save()
        self.needs_check = False
        return by_state

    def advance(self, count: int) -> None:
        """List up to `count` chunks. After a failure, the next check continues with the same directory."""
        if self._steps is None:
            return
        listed = 0
        try:
            for name in itertools.islice(self._steps, count):
                listed += 1
                if name and name not in self._missing:
                    self._missing.add(name)
                    self.needs_check = True
        except (AuroraError, OSError) as error:
            log.warning("the bucket's chunks can't be listed: %s", error)
            self.needs_check = True
        if listed < count:
            self._steps = None

    def _list(self) -> Iterator[str]:
        store = self._store
        references = References(lambda: [*store.all(), *store.snapshots()], store.chunks)
        for prefix in PREFIXES[PREFIXES.index(self._prefix) :]:
            self._prefix = prefix
            if time.monotonic() - self._saved_s >= _SAVE_INTERVAL_S:
                self._save()
            yield from iter_missing(references.select(prefix), store.chunks)
        self._prefix = ""
        self._save()

    def _save(self) -> None:
        self._store.record.write_listing_position(ListingPosition(self._prefix, self._missing))
        self._saved_s = time.monotonic()
