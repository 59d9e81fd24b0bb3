"""Turn a transaction's net effect on a table into row changes that a replica can apply one at a time.

The redo doesn't keep the order of a transaction's writes. Deletes come first and inserts last, so that keys are freed
before they are taken. An update that takes a unique value from another update becomes a delete and an insert.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from aurora_mysql.catalog.model import UNIQUE_MULTI_VALUED
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.errors import CorruptRecordError
from aurora_mysql.redo.record import Row, RowsBefore, TableChange, is_same_row

#: A row before and after a change. None means that the row doesn't exist.
RowChange = tuple[Row | None, Row | None]


def order_rows(keys: TableKeys, changes: Sequence[TableChange]) -> Iterator[RowChange]:
    """Yield the deletes, then the updates, then the inserts. Bulk changes are converted as they are read."""
    must_split = _find_conflicts(keys, changes)
    for change in changes:
        yield from ((old, None) for old in _get_before(change).deletes if old is not None)
    if must_split is None:
        yield from _list_updates(changes)
    else:
        yield from ((old, None) for old, new in _list_updates(changes) if must_split(old, new))
        yield from ((old, new) for old, new in _list_updates(changes) if not must_split(old, new))
        yield from ((None, new) for old, new in _list_updates(changes) if must_split(old, new))
    for change in changes:
        old_values = _get_before(change).upserts
        if old_values is None:
            yield from ((None, new) for new in change.upserts)
        elif None in old_values:
            yield from ((None, new) for old, new in zip(old_values, change.upserts, strict=True) if old is None)


def _get_before(change: TableChange) -> RowsBefore:
    if change.before is None:
        raise CorruptRecordError(f"a change of table {change.table_id} lacks the rows that it replaced")
    return change.before


def _list_updates(changes: Sequence[TableChange]) -> Iterator[tuple[Row, Row]]:
    for change in changes:
        before = _get_before(change)
        if before.upserts is not None:
            for old, new in zip(before.old_rows(change.upserts), change.upserts, strict=True):
                if old is not None and not is_same_row(old, new):
                    yield old, new


def _find_conflicts(keys: TableKeys, changes: Sequence[TableChange]) -> Callable[[Row, Row], bool] | None:
    """Return the test for an update that may collide with a row that is updated later, or None if none can."""
    table = keys.table
    arrays = [
        table.position[name.lower()]
        for index in table.indexes
        if index.kind == UNIQUE_MULTI_VALUED
        for name in index.columns
    ]
    if not (keys.unique or arrays) or sum(len(change.upserts) for change in changes) < 2:
        return None
    released = {
        (name, value)
        for old, new in _list_updates(changes)
        for name, value_of in keys.unique.items()
        if (value := value_of(old)) is not None and value != value_of(new)
    }

    def must_split(old: Row, new: Row) -> bool:
        takes_value = any((name, value_of(new)) in released for name, value_of in keys.unique.items())
        return takes_value or any(old[position] != new[position] for position in arrays)

    return must_split if released or arrays else None
