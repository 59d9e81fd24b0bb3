"""Describes a constraint's search for the rows that have some values."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.keys import Key, make_normalizer
from aurora_mysql.redo.record import Row


@dataclass(frozen=True, slots=True)
class RowSearch:
    """Searches the primary key, another unique `index`, or a foreign key's columns in its parent's `collations`."""

    table: Table
    columns: Sequence[str]
    normalize: Callable[[Row], Key]
    index: Index | None = None
    collations: Sequence[str | None] = ()

    @classmethod
    def of_key(cls, table: Table) -> RowSearch:
        return cls(table, table.key_columns, make_normalizer(table, table.key_columns))

    @classmethod
    def of_unique(cls, table: Table, index: Index) -> RowSearch:
        if index is table.key_index:
            return cls.of_key(table)
        normalize, cut = make_normalizer(table, index.columns), index.truncate_to_prefixes
        return cls(table, index.columns, lambda values: normalize(cut(values)), index)

    @classmethod
    def of_link(cls, table: Table, columns: Sequence[str], parent: Table, referenced: Sequence[str]) -> RowSearch:
        return cls(table, columns, make_normalizer(parent, referenced), None, key_collations(parent, referenced))
