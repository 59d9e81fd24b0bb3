"""The rows of one table that have changed since the target time of a backtrack, in bounded memory."""

from __future__ import annotations

import pickle
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat
from typing import Any

from aurora_mysql.encryption.spill_file import ReadBlock, SpillFile
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.redo.record import KeyValues, Row, RowsBefore, TableChange, diff_rows, is_same_row
from aurora_mysql.redo.spilled_changes import measure_change

#: Spilled keys are divided by their hash, and one partition at a time is in memory.
_PARTITIONS = 256
#: The memory of a key's tuples and its entry, apart from the values.
_ENTRY_BYTES = 500
#: The changes that undo the rows have about this size, because each is loaded whole.
_CHANGE_BYTES = 4 << 20
#: The old rows that a lookup finds stay in memory up to this size.
_MAX_FOUND_BYTES = 64 << 20
#: Stands for an old row that the redo lacks. Unlike a plain object, it keeps its identity when it is pickled.
_UNKNOWN: Any = ...

#: The old and the current row of each key. None means that there is no row.
_Images = dict[Key, tuple[Row | None, Row | None]]


class TableDiff:
    """Methods block, and raise OSError if the temporary file fails."""

    def __init__(self, keys: TableKeys, file: SpillFile) -> None:
        self._keys, self._file = keys, file
        self._images: _Images = {}
        self._spilled: dict[int, list[ReadBlock]] = defaultdict(list)
        self.memory_bytes = 0
        #: True if :meth:`load_old_rows` must be called before :meth:`list_undo_changes`.
        self.has_unknown_rows = False

    def feed(self, change: TableChange) -> None:
        """Add the table's next change."""
        # `Rows` keep their tuples for as long as their commit exists, but these copies are dropped.
        keys, before, upserts, known = self._keys, change.before, change.upserts[:], len(self._images)
        deleted = repeat(_UNKNOWN) if before is None else before.deletes[:]
        replaced = repeat(_UNKNOWN) if before is None else before.old_rows(upserts)
        _merge(self._images, zip(map(keys.values_key, change.deletes), zip(deleted, repeat(None)), strict=False))
        _merge(self._images, zip(map(keys.row_key, upserts), zip(replaced, upserts, strict=False), strict=True))
        added = len(self._images) - known
        self.memory_bytes += added * _ENTRY_BYTES + measure_change(change)
        self.has_unknown_rows |= before is None and added > 0

    def spill(self) -> None:
        partitions: dict[int, _Images] = defaultdict(dict)
        for key, pair in self._images.items():
            partitions[hash((key,)) % _PARTITIONS][key] = pair  # a tuple's hash spreads evenly spaced integers
        for number, images in partitions.items():
            self._spilled[number].append(self._file.append(pickle.dumps(images)))
        self._images, self.memory_bytes = {}, 0

    def _read_partitions(self) -> Iterator[tuple[list[ReadBlock], _Images]]:
        if not self._spilled:
            yield [], self._images
            return
        self.spill()
        for blocks in self._spilled.values():
            images: _Images = {}
            for read in blocks:
                _merge(images, pickle.loads(read()).items())  # the file authenticates its blocks
            yield blocks, images

    def load_old_rows(self, look_up: Callable[[list[Key]], Iterable[Row]]) -> None:
        """Get the old rows that the redo lacks from `look_up`. A key for which it returns no row did not exist."""
        for blocks, images in self._read_partitions():
            if unknown := [key for key, (old, _) in images.items() if old is _UNKNOWN]:
                if (found := self._collect(look_up(unknown), is_limited=not blocks)) is None:
                    self.spill()
                    return self.load_old_rows(look_up)
                images.update((key, (found.get(key), images[key][1])) for key in unknown)
                if blocks:
                    blocks[:] = [self._file.append(pickle.dumps(images))]
        self.has_unknown_rows = False

    def _collect(self, rows: Iterable[Row], *, is_limited: bool) -> dict[Key, Row] | None:
        """Return the rows by their keys, or None if they are so large that the keys must be partitioned first."""
        found = {}
        size_bytes = 0
        for row in rows:
            found[self._keys.row_key(row)] = row
            size_bytes += sum(map(sys.getsizeof, row))
            if is_limited and size_bytes > _MAX_FOUND_BYTES:
                return None
        return found

    def list_undo_changes(self) -> Iterator[TableChange]:
        """Yield the changes that restore the old rows."""
        for _, images in self._read_partitions():
            upserts, deletes = list[Row](), list[KeyValues]()
            changed, deleted = list[Row | None](), list[Row | None]()
            for past, present in images.values():
                if past is None:
                    if present is not None:
                        deletes.append(self._keys.key_values(present))
                        deleted.append(present)
                elif present is None or not is_same_row(present, past):
                    upserts.append(past)
                    changed.append(None if present is None else diff_rows(present, past))
            table_id = self._keys.table.id
            size_bytes = measure_change(TableChange(table_id, upserts, deletes, RowsBefore(changed, deleted)))
            rows = max(len(upserts), len(deletes))
            step = rows * _CHANGE_BYTES // (size_bytes + 1) + 1
            for start in range(0, rows, step):
                part = slice(start, start + step)
                yield TableChange(table_id, upserts[part], deletes[part], RowsBefore(changed[part], deleted[part]))


def _merge(images: _Images, later: Iterable[tuple[Key, tuple[Row | None, Row | None]]]) -> None:
    for key, pair in later:
        earlier = images.get(key)
        images[key] = pair if earlier is None else (earlier[0], pair[1])
