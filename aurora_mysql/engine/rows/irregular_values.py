"""Tracks which tables hold irregular values, which DuckDB orders or compares differently from MySQL.

These are dates such as '2024-00-15' (`catalog/values/zero_date.py`) and strings with characters such as ß, й, kana or
NUL (`catalog/collations/keys.py`). Only plans over such tables need explicit comparison keys. The flags are collected
from rows as they enter DuckDB, stored in its file, and never cleared. A table that an earlier release has filled
also counts as having such strings until it is scanned (`engine/columnstore/control_scan.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from enum import IntFlag

import msgpack

from aurora_mysql.catalog.model import Table


class Irregular(IntFlag):
    DATES = 1
    STRINGS = 2


#: The entry of the stored flags that lists the unscanned tables. An earlier release, which doesn't look for control
#: characters, drops it whenever it stores rows in the file.
_UNSCANNED = -1


class IrregularValues:
    """Flags by table id, used by the event loop and by threads that convert rows for DuckDB."""

    def __init__(self, packed: bytes | None) -> None:
        stored = {} if packed is None else dict(msgpack.unpackb(packed, strict_map_key=False))
        #: False if even the tables that are not `unscanned` may have control characters without a flag.
        self.covers_controls = _UNSCANNED in stored
        #: The ids of the tables that may have control characters without a flag. Only the applier replaces the set.
        self.unscanned = frozenset[int](stored.pop(_UNSCANNED, None) or ())
        self._tables: dict[int, int] = stored
        #: Incremented when a table's flags change, which invalidates the plans that read it.
        self.version = len(self._tables)

    def get(self, table_id: int) -> Irregular:
        """Return the kinds of values that the table may have."""
        assumed = Irregular.STRINGS if table_id in self.unscanned else 0
        return Irregular(self._tables.get(table_id, 0) | assumed)

    def get_recorded(self, table_id: int) -> Irregular:
        """Return the kinds of values that have been seen in the table."""
        return Irregular(self._tables.get(table_id, 0))

    def has_strings(self, table_id: int) -> bool:
        return table_id in self.unscanned or bool(self._tables.get(table_id, 0) & Irregular.STRINGS)

    def add(self, table_id: int, kind: Irregular) -> None:
        known = self._tables.get(table_id, 0)
        if known & kind != kind:
            self._tables[table_id] = known | kind
            self.version += 1

    def add_unscanned(self, table_ids: Iterable[int]) -> None:
        self.unscanned |= set(table_ids)
        self.covers_controls = True
        self.version += 1

    def record_scan(self, table_id: int, *, has_controls: bool) -> None:
        if has_controls:
            self.add(table_id, Irregular.STRINGS)
        self.unscanned -= {table_id}
        self.version += 1

    def for_tables(self, tables: Iterable[Table]) -> dict[int, Irregular]:
        unscanned, flags = self.unscanned, self._tables
        if not (flags or unscanned):
            return {}
        return {t.id: self.get(t.id) for t in tables if t.id in unscanned or t.id in flags}

    def has_gained_flags(self, tables: Iterable[Table], assumed: Mapping[int, Irregular]) -> bool:
        """Return True if a plan that was made for the `assumed` flags may compare the tables' values wrongly."""
        current = self.for_tables(tables)
        return current != assumed and any(kinds not in assumed.get(id_, Irregular(0)) for id_, kinds in current.items())

    def to_metadata(self, known: Collection[int], *, are_scanned: bool = False) -> dict[str, bytes]:
        """Return the entries of the DuckDB file's metadata for the tables with ids in `known`."""
        flags = {id_: self._tables[id_] for id_ in known if id_ in self._tables}
        # An earlier release that opens the file discards `odd_values`, and takes the flags of dates from `date_facts`.
        dates = [id_ for id_, kinds in flags.items() if kinds & Irregular.DATES]
        unscanned_ids = [] if are_scanned else sorted(self.unscanned.intersection(known))
        unscanned = {_UNSCANNED: unscanned_ids} if self.covers_controls else {}
        return {"odd_values": msgpack.packb(flags | unscanned), "date_facts": msgpack.packb(dates)}
