"""Per-table AUTO_INCREMENT counters, which the event loop shares with the native core's threads.

Counters are logged with commits, so a promoted reader continues from the end of the log.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgpack

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Table
from aurora_mysql.catalog.type_names import INTEGER_BITS
from aurora_mysql.core._native import Counters
from aurora_mysql.engine.gtid_tags import SLOT_COUNT_ID
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import Commit
from aurora_mysql.util.lsn import Lsn

#: Exclusive upper bound of generated values.
AUTO_INCREMENT_LIMIT = 2**64 - 1
#: First hidden key of a table that also has an AUTO_INCREMENT column. Earlier versions draw both from one counter and
#: may become the writer again during an upgrade, so this range starts beyond their values.
_FIRST_SEPARATE_KEY = 2**62
_SEPARATE_KEYS_END = 6 << 60
#: Earlier versions started the hidden keys at the AUTO_INCREMENT option. A counter above this may soon leave the range
#: of BIGINT, so its table takes separate keys too. `core/native/src/write/ids.rs` has the same number.
_HIGH_COUNTER = 7 << 60
_HIDDEN_KEYS_END = 2**63
#: A commit with the counter of this id plus a table's id replaces that table's counter instead of raising it. The value
#: of this *lowering mark* is what the counter was before.
_FIRST_LOWERING_MARK = 1 << 39


def max_auto_increment(column: Column) -> int:
    if column.type.name in INTEGER_BITS:
        return (1 << (INTEGER_BITS[column.type.name] - (not column.type.unsigned))) - 1
    return 1 << (24 if column.type.name == "float" else 53)


def find_next_value(column: Column, values: Iterable[float | None]) -> int:
    """Return the counter that follows `values`. As in InnoDB, one that the column can't generate doesn't count."""
    limit = max_auto_increment(column)
    return round(max((value for value in values if value is not None and 0 < value <= limit), default=0)) + 1


def list_lowered(counters: Mapping[int, int]) -> dict[int, int]:
    """Return the former counters of the tables that a commit with these `counters` lowers, by table id."""
    marks = range(_FIRST_LOWERING_MARK, SLOT_COUNT_ID)
    return {key - marks.start: value for key, value in counters.items() if key in marks}


class AutoIncrement:
    """Generates each value at most once, provided the counter is logged with the commit that stores the value.

    A generated AUTO_INCREMENT value may already exist, for example after a cascade, so the caller checks it for
    uniqueness. Hidden keys need no check: only this class generates them, above all stored ones.
    """

    def __init__(self, packed: bytes | None) -> None:
        """Restore the counters from `packed`, which :meth:`encode_if_changed` produced for the DuckDB file."""
        logged: dict[int, int] = {} if packed is None else msgpack.unpackb(packed, strict_map_key=False)
        self.counters = Counters()
        for table_id, value in logged.items():
            self.counters.record_logged(table_id, value)
        #: The next hidden key of tables that don't take them from their counters. It is not logged.
        self._next_separate_key: dict[int, int] = {}
        #: For each lowering that the DuckDB file may still lack, its LSN, the table's id and the former counter.
        self._lowerings: list[tuple[Lsn, int, int]] = []
        self._is_packed = True

    def next(self, table: Table, count: int = 1, *, step: int = 1, offset: int = 1, as_sequence: bool = False) -> int:
        """Reserve `count` consecutive values and return the first. A rollback does not release them.

        The first value equals `offset` modulo `step`. With `as_sequence`, the values may be below an id that a
        PostgreSQL client has stored.

        Raises:
            MySQLError: 1467 if the counter is exhausted.
        """
        while True:
            stored = self.counters.get(table.id)
            lowest = max(stored or max(table.auto_increment, 1), 0 if as_sequence else self._find_unstored(table))
            first = lowest + (offset - lowest) % step
            if first + count > AUTO_INCREMENT_LIMIT:
                raise mysql_error(ER.AUTOINC_READ_FAILED)
            if self.counters.compare_and_set(table.id, stored, first + count):
                return first

    def _find_unstored(self, table: Table) -> int:
        return self.counters.get_highest_stored(table.id) + 1

    def next_hidden_key(self, table: Table, count: int = 1) -> int:
        """Reserve `count` consecutive hidden keys and return the first. Raises 1114 if there are none left."""
        if table.auto_increment_column is None and table.id not in self._next_separate_key:
            first, end = self.next(table, count), _HIDDEN_KEYS_END
        else:
            first, end = self._next_separate_key.get(table.id, _FIRST_SEPARATE_KEY), _SEPARATE_KEYS_END
            self._next_separate_key[table.id] = first + count
        if first + count > end:
            raise mysql_error(ER.RECORD_FILE_FULL, table.name)
        return first

    def _needs_separate_keys(self, table: Table) -> bool:
        return table.auto_increment_column is not None or self.peek(table) >= _HIGH_COUNTER

    def _raise_separate_key(self, table: Table, key: int) -> None:
        self._next_separate_key[table.id] = max(self._next_separate_key.get(table.id, _FIRST_SEPARATE_KEY), key + 1)

    def reserve_hidden_key(self, table: Table, key: int) -> None:
        """Keep new hidden keys above `key`, which an uncommitted row from an earlier writer has."""
        if not self._needs_separate_keys(table):
            self.bump(table, key)
        elif key < _SEPARATE_KEYS_END:
            self._raise_separate_key(table, key)

    def release(self, table: Table, first: int, count: int) -> None:
        """Return unused numbers from :meth:`next`, unless the counter has moved or one of them was stored since."""
        if first > 0 and first + count <= AUTO_INCREMENT_LIMIT:
            self.counters.release(table.id, first, first + count)

    def bump(self, table: Table, value: float) -> None:
        """Keep the counter above `value`, which a statement has stored in the AUTO_INCREMENT column."""
        column = table.auto_increment_column
        if column is not None and column.type.name not in INTEGER_BITS and value > max_auto_increment(column):
            return  # as in InnoDB, since no generated value can reach it
        if (number := min(round(value), AUTO_INCREMENT_LIMIT)) > 0:
            self.counters.record_explicit(table.id, number, min(table.auto_increment, AUTO_INCREMENT_LIMIT))

    def unchecked_columns(self, table: Table) -> list[str]:
        """Return the generated columns of `table` if :meth:`raise_above_stored` must run before the next insert."""
        if self.counters.is_checked(table.id) or table.temporary:
            return []
        return [column.name for column in table.columns if column.auto_increment or column.name == HIDDEN_KEY]

    def find_highest_relevant(self, table: Table, name: str) -> int | None:
        """Return the limit, if there is one, above which a column's stored values can't collide with new ones."""
        return _SEPARATE_KEYS_END - 1 if name == HIDDEN_KEY and self._needs_separate_keys(table) else None

    def is_checked(self, table: Table) -> bool:
        """Return whether :meth:`raise_above_stored` was called for `table`."""
        return self.counters.is_checked(table.id)

    def raise_above_stored(self, table: Table, highest: Mapping[str, float]) -> None:
        """Move the counters above the `highest` stored value of each generated column.

        Earlier versions left counters too low after an UPDATE or an ALTER TABLE.
        """
        for name, value in highest.items():
            if name == HIDDEN_KEY and self._needs_separate_keys(table):
                self._raise_separate_key(table, round(value))
            elif table.has_sequence:
                self.counters.record_stored(table.id, max(round(value), 0))
            else:
                self.bump(table, value)
        if highest:
            self.apply_table_option(table)  # the core can't use a counter that the definition still decides
        self.counters.mark_checked(table.id)

    def reset_checks(self) -> None:
        """Require new checks of the counters, since another writer or a backtrack may have added rows."""
        self.counters.reset_checks()

    def peek(self, table: Table) -> int:
        """Return the next value without reserving it. The core may take it at any time."""
        return self.counters.get(table.id) or max(table.auto_increment, 1)

    def unlogged_counters(self, table_ids: Iterable[int]) -> dict[int, int]:
        """Return the counters of these tables that the next commit must log."""
        return dict(self.counters.list_unlogged(list(table_ids)))

    def describe_lowering(self, table: Table, value: int) -> dict[int, int]:
        """Return the counters of a commit after which `value` is the table's next one, on every instance."""
        return {table.id: value, _FIRST_LOWERING_MARK + table.id: self.peek(table)}

    def was_lowered(self, table: Table) -> bool:
        """Return True if the AUTO_INCREMENT option no longer applies to the table with this id."""
        return bool(self.counters.get(_FIRST_LOWERING_MARK + table.id))

    def record_commit(self, commit: Commit | CommitBatch) -> None:
        if commit.counters and max(commit.counters) >= _FIRST_LOWERING_MARK and list_lowered(commit.counters):
            # A batch has only the highest value of each counter.
            for single in [commit] if isinstance(commit, Commit) else commit.commits:
                for table_id, former in list_lowered(single.counters).items():
                    self._lowerings.append((single.lsn, table_id, max(former, self.counters.get(table_id))))
                    self._clear_counter(table_id)
                self._record_logged(single.counters)
        else:
            self._record_logged(commit.counters)

    def _record_logged(self, counters: Mapping[int, int]) -> None:
        for table_id, value in counters.items():
            self.counters.record_logged(table_id, value)
            self._is_packed = False

    def _clear_counter(self, table_id: int) -> None:
        """Forget a counter's value, but not what is known about the table's rows."""
        counters = self.counters
        highest, is_checked = counters.get_highest_stored(table_id), counters.is_checked(table_id)
        counters.forget(table_id)
        counters.record_stored(table_id, highest)
        if is_checked:
            counters.mark_checked(table_id)

    def apply_table_option(self, table: Table) -> None:
        """Raise the counter to the table's AUTO_INCREMENT option."""
        if not self.was_lowered(table):
            self.counters.raise_to(table.id, min(table.auto_increment, AUTO_INCREMENT_LIMIT))

    def forget(self, table_id: int) -> None:
        self.counters.forget(table_id)
        self.counters.forget(_FIRST_LOWERING_MARK + table_id)
        self._next_separate_key.pop(table_id, None)

    def encode_if_changed(self, lsn: Lsn) -> bytes | None:
        """Return all counters encoded for a file at `lsn`, or None if no commit has changed them since the last call.

        A counter may be ahead of that LSN, but not below it: a restore may stop before a later commit lowers it.
        """
        if self._is_packed:
            return None
        values = self.counters.get_all()
        self._lowerings = [lowering for lowering in self._lowerings if lowering[0] > lsn]
        for _, table_id, former in self._lowerings:
            values[table_id] = max(values.get(table_id, 0), former)
        self._is_packed = not self._lowerings
        packed: bytes = msgpack.packb(values)
        return packed
