"""The delta of a large table: its changes that the applier has converted, but not yet merged into DuckDB's table.

Deleting any number of keys from a table without an index scans its key column, so changes are collected first. DuckDB's
table is always a committed state, just an older one. A delta's newest steps are in memory, and its earlier ones may be
stored in two DuckDB tables (delta_tables.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import name_delta_tables, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.util.lsn import Lsn

#: The name of the column that orders changes. No MySQL name ends with a space.
STEP = "step "
#: Each step adds a chunk to the Arrow tables, and a chunk takes kilobytes however few rows it has.
_MAX_CHUNKS = 64


@dataclass(frozen=True, slots=True)
class Delta:
    """A sequence of steps, each of which deletes its `keys` and then inserts its `rows`. Snapshots share it.

    Both tables have the layout of `ArrowLayout`, and the column :data:`STEP`. No change is older than `first_lsn`.
    `stored_keys` and `stored_rows` count the further ones that are in the delta tables.
    """

    table: Table
    first_lsn: Lsn
    keys: pa.Table
    rows: pa.Table
    steps: int = 1
    stored_keys: int = 0
    stored_rows: int = 0

    @classmethod
    def start(cls, table: Table, lsn: Lsn, keys: pa.Table, rows: pa.Table) -> Delta:
        return cls(table, lsn, add_step(keys, 0), add_step(rows, 0))

    def extend(self, keys: pa.Table, rows: pa.Table) -> Delta:
        step = self.steps
        return replace(self, keys=_append(self.keys, keys, step), rows=_append(self.rows, rows, step), steps=step + 1)

    @property
    def changed_rows(self) -> int:
        return max(self.stored_keys + len(self.keys), self.stored_rows + len(self.rows))

    @property
    def is_stored(self) -> bool:
        """True if any step is in the delta tables."""
        return bool(self.stored_keys or self.stored_rows)

    @property
    def is_in_memory(self) -> bool:
        """True if any step is only in memory."""
        return bool(len(self.keys) or len(self.rows))

    def add_stored(self, keys: str, rows: str) -> tuple[str, str]:
        """Return the relations of all keys and rows, given those of the ones in memory."""
        if not self.is_stored:
            return keys, rows
        stored_keys, stored_rows = name_delta_tables(self.table.id)
        return f"(FROM {stored_keys} UNION ALL FROM {keys})", f"(FROM {stored_rows} UNION ALL FROM {rows})"

    @property
    def size_bytes(self) -> int:
        return int(self.keys.get_total_buffer_size() + self.rows.get_total_buffer_size())


def add_step(table: pa.Table, step: int) -> pa.Table:
    return table.append_column(STEP, pa.repeat(step, len(table)))


def _append(earlier: pa.Table, added: pa.Table, step: int) -> pa.Table:
    if not len(added):
        return earlier
    joined = pa.concat_tables([earlier, add_step(added, step).cast(earlier.schema)])
    return joined.combine_chunks() if joined.column(0).num_chunks > _MAX_CHUNKS else joined


def match_keys(alias: str, key_names: Sequence[str]) -> str:
    """Return the condition that a row of `alias` has the key of a row of the relation ``k``."""
    return " AND ".join(f"{alias}.{quote(name)} = k.k{number}" for number, name in enumerate(key_names))


def build_net_rows(rows: str, keys: str, key_names: Sequence[str]) -> str:
    """Return a FROM clause for the rows of a delta that no later step deletes, given its two relations."""
    step = quote(STEP)
    last = f"(SELECT * EXCLUDE ({step}), max({step}) AS last_step FROM {keys} GROUP BY ALL)"
    return f"{rows} r ANTI JOIN {last} k ON {match_keys('r', key_names)} AND k.last_step > r.{step}"
