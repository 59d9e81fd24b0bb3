"""Makes one copy of a table cache the rows that another copy has in memory, although their files may differ."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence

from aurora_mysql.core._native import FetchError, StoreError, Table

log = logging.getLogger(__name__)

#: One key stands for a block, so these cover about 80 MB.
_MAX_KEYS = 20_000

#: The id of each table, and the keys for each of its indexes.
HotKeys = Sequence[tuple[int, Sequence[Sequence[bytes]]]]


def list_hot_keys(tables: Sequence[tuple[Table, int]]) -> HotKeys:
    """Call this on a worker thread."""
    return [(table_id, table.list_hot_keys(_MAX_KEYS // len(tables))) for table, table_id in tables]


async def warm_tables(tables: Sequence[tuple[Table, int]], keys: HotKeys) -> None:
    by_id = dict(keys)
    try:
        for table, table_id in tables:
            await asyncio.to_thread(table.warm, by_id.get(table_id, ()))
    except (FetchError, StoreError) as error:  # the read that needs the block handles this
        log.debug("the row store's hot blocks can't be fetched: %s", error)
