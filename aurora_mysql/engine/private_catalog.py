"""Holds the definitions that only one session sees, and that outlast its transactions: PostgreSQL's temporary objects.

Their tables are drafts (see `schema_draft.py`) that are never published. So they have transactions and storage like any
table, neither MySQL's clients nor the binary log see them, and the next writer drops those that a crash has left.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from aurora_mysql.catalog.model import DELTA_KINDS, Catalog, CatalogDelta, Table
from aurora_mysql.catalog.postgresql import is_temporary_name
from aurora_mysql.engine.state import EngineState


def merge_deltas(deltas: Iterable[CatalogDelta]) -> CatalogDelta:
    kinds: dict[str, Any] = {kind: {} for kind in DELTA_KINDS}
    for delta in deltas:
        for kind, merged in kinds.items():
            merged.update(getattr(delta, kind))
    return CatalogDelta(**kinds)


class PrivateCatalog:
    def __init__(self, engine: EngineState) -> None:
        self._engine, self._definitions = engine, CatalogDelta()
        #: The engine's catalog and the session's view of it.
        self._catalogs: tuple[Catalog, Catalog] | None = None

    @property
    def is_empty(self) -> bool:
        return not (self._definitions.tables or self._definitions.objects)

    @property
    def catalog(self) -> Catalog:
        """The engine's catalog with the private definitions. It is the same object until one of them changes."""
        public = self._engine.catalog
        if self.is_empty:
            return public
        if self._catalogs is None or self._catalogs[0] is not public:
            self._catalogs = public, public.apply(self._definitions, is_private=True)
        return self._catalogs[1]

    def split(self, delta: CatalogDelta) -> tuple[CatalogDelta, CatalogDelta]:
        """Return the public and the private part of a change."""
        taken = self._engine.catalog.tables  # a MySQL client may use any name
        tables = {key: one for key, one in delta.tables.items() if is_temporary_name(key[-1]) and key not in taken}
        objects = {key: one for key, one in delta.objects.items() if is_temporary_name(key[-1])}
        public = replace(
            delta,
            tables={key: one for key, one in delta.tables.items() if key not in tables},
            objects={key: one for key, one in delta.objects.items() if key not in objects},
        )
        return public, CatalogDelta(tables=tables, objects=objects)

    def list_tables(self, after: CatalogDelta | None = None) -> list[Table]:
        """Return the private tables, as they are now or `after` a change."""
        tables = {**self._definitions.tables, **({} if after is None else after.tables)}
        return [table for table in tables.values() if table is not None]

    def apply(self, delta: CatalogDelta) -> None:
        """Make the private part of a change."""
        if delta.tables or delta.objects:
            merged = merge_deltas((self._definitions, delta))
            tables = {key: one for key, one in merged.tables.items() if one is not None}
            objects = {key: one for key, one in merged.objects.items() if one is not None}
            self._definitions, self._catalogs = CatalogDelta(tables=tables, objects=objects), None

    def clear(self) -> list[Table]:
        """Forget all definitions, and return the drafts that the caller must drop."""
        tables, self._definitions, self._catalogs = self.list_tables(), CatalogDelta(), None
        return tables
