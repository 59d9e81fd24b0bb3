"""The instance's cache of analysed statements and their plans."""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass

from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.statement import Plan, Statement
from aurora_mysql.sql.context.statement_record import StatementShape

MAX_CACHE_BYTES = 64 << 20
ENTRY_OVERHEAD_BYTES = 4096

#: The schema, the settings, the text and the declared types of the parameters.
CacheKey = tuple[MirrorSchema, str, str, tuple[int, ...]]


@dataclass(eq=False, slots=True)
class CachedStatement:
    """`reads_tables` is False for a statement that only the mirror's catalog and functions take part in."""

    statement: Statement
    shape: StatementShape
    size_bytes: int
    reads_tables: bool
    needs_facts: bool
    changes_settings: bool
    plan: Plan | None = None
    #: None until the planner of short statements has been asked.
    is_short: bool | None = None


class StatementCache:
    """Evicts the least recently used statements, and all statements when the catalog changes."""

    def __init__(self) -> None:
        self._entries: OrderedDict[CacheKey, CachedStatement] = OrderedDict()
        self._size_bytes, self._catalog_version = 0, -1

    def get(self, key: CacheKey) -> CachedStatement | None:
        entry = self._entries.get(key)
        if entry is not None:
            self._entries.move_to_end(key)
        return entry

    def add(self, key: CacheKey, entry: CachedStatement) -> None:
        if (version := key[0].catalog.version) > self._catalog_version:
            self._entries.clear()
            self._size_bytes, self._catalog_version = 0, version
        if key in self._entries or entry.size_bytes > MAX_CACHE_BYTES // 2:
            return
        self._entries[key] = entry
        self._size_bytes += entry.size_bytes
        while self._size_bytes > MAX_CACHE_BYTES:
            self._size_bytes -= self._entries.popitem(last=False)[1].size_bytes
