"""Make the transactions at SERIALIZABLE equivalent to running them one by one, in the order of their commits.

Each reads a snapshot. One that has written commits only if no other such transaction has since written a table that it
has read. As in PostgreSQL, transactions at lower levels are not considered.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.postgresql import is_temporary_name
from aurora_mysql.postgresql.errors import PgError

#: A table's database and name.
Name = tuple[str, str]


@dataclass
class Reads:
    """A transaction has read these tables and views, in a snapshot that has at least the first `start` commits."""

    start: int
    names: set[Name] = field(default_factory=set)


class SerialOrder:
    """The sessions of an instance share one."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._commit_count = 0
        #: The number of the last commit that has written each table.
        self._last_writes: dict[Name, int] = {}

    def begin(self) -> Reads:
        return Reads(self._commit_count)

    @asynccontextmanager
    async def validate(self, catalog: Catalog, reads: Reads, written: Collection[Name]) -> AsyncIterator[None]:
        """Raise 40001, or let the block commit."""
        async with self._lock:
            # The tables of a MySQL view are not known here.
            names = self._last_writes if any(name in catalog.views for name in reads.names) else reads.names
            if any(self._last_writes.get(name, 0) > reads.start for name in names):
                message = "could not serialize access due to read/write dependencies among transactions"
                raise PgError("40001", message, hint="The transaction might succeed if retried.")
            try:
                yield
            finally:
                # Even a commit that has failed may take effect.
                self._commit_count += 1
                if len(self._last_writes) > 2 * len(catalog.tables):
                    self._last_writes = {
                        name: last for name, last in self._last_writes.items() if name in catalog.tables
                    }
                self._last_writes.update(
                    (name, self._commit_count) for name in written if not is_temporary_name(name[1])
                )
