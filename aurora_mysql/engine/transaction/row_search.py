"""Describes a constraint's search for the rows that have some values, and joins many such values in DuckDB."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import pyarrow as pa

from aurora_mysql.catalog.collations.keys import has_irregular_chars
from aurora_mysql.catalog.duckdb_schema import (
    key_collations,
    key_column_name,
    match_condition,
    prefix_key_expression,
    quote,
)
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.keys import Key, make_normalizer
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_range, arrow_type
from aurora_mysql.redo.record import Row


@dataclass(frozen=True, slots=True)
class RowSearch:
    """Searches the primary key, another unique `index`, or the columns of a foreign key in its parent's `collations`.

    Searches of one table with the same `name` are equivalent.
    """

    table: Table
    name: str
    columns: Sequence[str]
    normalize: Callable[[Row], Key]
    index: Index | None = None
    collations: Sequence[str | None] = ()

    @classmethod
    def of_key(cls, table: Table) -> RowSearch:
        return cls(table, "key", table.key_columns, make_normalizer(table, table.key_columns))

    @classmethod
    def of_unique(cls, table: Table, index: Index) -> RowSearch:
        if index is table.key_index:
            return cls.of_key(table)
        normalize, cut = make_normalizer(table, index.columns), index.truncate_to_prefixes
        return cls(table, f"unique {index.name}", index.columns, lambda values: normalize(cut(values)), index)

    @classmethod
    def of_link(cls, table: Table, columns: Sequence[str], parent: Table, referenced: Sequence[str]) -> RowSearch:
        name, normalize = f"link {[*columns, parent.id, *referenced]}", make_normalizer(parent, referenced)
        return cls(table, name, columns, normalize, None, key_collations(parent, referenced))

    @property
    def is_key(self) -> bool:
        return self.index is None and not self.collations

    def normalize_row(self, row: Row) -> Key | None:
        """Return the normalized values by which the search finds a row, or None if one is NULL."""
        values = tuple([row[self.table.position[name.lower()]] for name in self.columns])
        return None if None in values else self.normalize(values)

    def build_join(self, wanted: Mapping[Key, Row], *, is_irregular: bool) -> tuple[pa.Table, str]:
        """Return the values as a relation `k` with numbers `n`, and a condition that at least their rows `t` meet.

        `wanted` maps normalized values to stored ones, which only a foreign key needs. `is_irregular` is the table's
        flag for strings.
        """
        table, arrays, conditions = self.table, {"n": arrow_range(len(wanted))}, []
        for at, name in enumerate(self.columns):
            column = table.columns[table.position[name.lower()]]
            values = [one[at] for one in (wanted.values() if self.collations else wanted)]
            physical = column.name if self.collations else key_column_name(table, name)
            arrays[f"k{at}"] = arrow_array(values, arrow_type(column.type) if physical == column.name else pa.string())
            stored = f"t.{quote(physical)}"
            if self.collations:
                texts = (one for one in values if isinstance(one, str))
                needs_keys = is_irregular or any(has_irregular_chars(one, column.type.collation) for one in texts)
                conditions.append(
                    match_condition(column, self.collations[at], stored, f"k.k{at}", is_irregular=needs_keys)
                )
                continue
            if self.index is not None and (length := self.index.parts[at].length) is not None:
                stored = prefix_key_expression(table, column, length, values, "t", is_irregular=is_irregular)
            conditions.append(f"{stored} = k.k{at}")
        return pa.table(arrays), " AND ".join(conditions)
