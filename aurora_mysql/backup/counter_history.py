"""Finds the AUTO_INCREMENT counters that keep a backtrack from reusing ids, without I/O.

Counters belong to table ids, and a schema change may give a table a new id. So a restored table continues after all its
successors: the tables that ALTER TABLE or TRUNCATE has made of it, and every table that has had its name, as after the
swap of an online schema change tool.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Catalog, Table
from aurora_mysql.engine.auto_increment import list_lowered, max_auto_increment
from aurora_mysql.redo.record import Commit

_Name = tuple[str, str]


class CounterHistory:
    """Accumulates the counters and the table definitions after the target time, from commits that are fed in order."""

    def __init__(self) -> None:
        self._logged: dict[int, int] = {}
        self._steps: list[Mapping[_Name, Table | None]] = []

    def feed(self, commit: Commit) -> None:
        for table_id, value in (commit.counters | list_lowered(commit.counters)).items():
            self._logged[table_id] = max(value, self._logged.get(table_id, 0))
        if commit.schema is not None and (tables := commit.schema.delta.tables):
            self._steps.append({name: table for name, table in tables.items() if name[0] != INTERNAL_DATABASE})

    def compute_counters(self, past: Catalog, peek: Callable[[Table], int]) -> dict[_Name, int]:
        """Return the highest counter among the successors of each table of `past` that has some.

        `peek` returns a table's current counter, which may be ahead of the log. A counter beyond the range of the
        restored column is left out, because it would make every INSERT fail.
        """
        counters: dict[_Name, int] = {}
        for table, origins in self._list_successors(past):
            if table.auto_increment_column is None:
                continue  # its counter numbers the hidden key
            value = max(peek(table), table.auto_increment, self._logged.get(table.id, 0))
            for name in origins:
                column = past.tables[name].auto_increment_column
                if column is not None and value <= max_auto_increment(column) + 1:
                    counters[name] = max(value, counters.get(name, 0))
        return counters

    def _list_successors(self, past: Catalog) -> list[tuple[Table, set[_Name]]]:
        """Return every definition since `past`, with the names in `past` of the tables that it succeeds."""
        ids = {name: table.id for name, table in past.tables.items()}
        origins = defaultdict(set, {table_id: {name} for name, table_id in ids.items()})
        tables = list(past.tables.values())
        for step in self._steps:
            before = {name: ids.pop(name) for name in step if name in ids}
            after = {name: table for name, table in step.items() if table is not None}
            old_ids, new_ids = set(before.values()), {table.id for table in after.values()}
            ended = {name: table_id for name, table_id in before.items() if table_id not in new_ids}
            # One commit can both rename a table and give it a new id.
            renamed = [table_id for name, table_id in ended.items() if name not in after]
            for name, table in after.items():
                ids[name] = table.id
                if name in past.tables:
                    origins[table.id].add(name)
                if table.id not in old_ids:
                    for predecessor in [ended[name]] if name in ended else renamed:
                        origins[table.id] |= origins[predecessor]
            tables += after.values()
        return [(table, origins[table.id]) for table in tables]
