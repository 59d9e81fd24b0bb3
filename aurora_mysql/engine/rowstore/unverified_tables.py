"""Records the tables whose runs may not enter a checkpoint before they are compared with their columnar copies.

The sums of hashes prove only what has happened to a row since it entered the runs. They can't show that a load from
DuckDB was complete, or that the redo of an earlier release has had the same effect on both forms.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from pathlib import Path

from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import sync_directory

log = logging.getLogger(__name__)

#: An empty file that exists only while no table is unverified. Without it, a start trusts none of the saved tables.
MARKER_NAME = "row-store.verified"


class UnverifiedTables:
    """Belongs to the event loop. Tables are named by `storage_name`. `directory` is None if the store is not saved."""

    def __init__(self, directory: Path | None) -> None:
        self.names = frozenset[str]()
        self._marker = None if directory is None else directory / MARKER_NAME
        #: True while the marker exists.
        self.is_marked = self._marker is not None and path_checks.exists(self._marker)

    def add(self, names: Iterable[str]) -> None:
        """Call this before the rows can be saved. Raises OSError."""
        self.names = self.names.union(names)
        if self.names and self.is_marked and self._marker is not None:
            self._marker.unlink(missing_ok=True)
            sync_directory(self._marker.parent)
            self.is_marked = False

    def discard(self, names: Iterable[str]) -> None:
        self.names = self.names.difference(names)

    def record_save(self) -> None:
        """Create the marker if all tables are verified. The caller has saved the store since the last :meth:`add`."""
        if not self.names and not self.is_marked and self._marker is not None:
            try:
                self._marker.touch()
                self.is_marked = True
            except OSError as error:
                log.info("the next start compares all tables again: %s", error)
