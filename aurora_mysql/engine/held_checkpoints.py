"""Finds the session whose open transaction holds DuckDB's checkpoints back."""

from __future__ import annotations

import time
from typing import NamedTuple

from aurora_mysql.engine.engine import Engine


class HeldCheckpoints(NamedTuple):
    """`session_id` is None for a read without a read view, such as a query with autocommit."""

    session_id: int | None
    held_s: float


def find_held_checkpoints(engine: Engine) -> HeldCheckpoints | None:
    """Return who has blocked the last checkpoint, unless that read has ended. Any thread may call this."""
    blockage = engine.apply_queue.blockage
    if blockage is None or engine.column_store.oldest_read_start_s > blockage.read_start_s:
        return None
    transaction_id = engine.read_views.find_owner(engine.column_store.get_oldest_cursor_id())
    sessions = [one.describe()[0] for one in engine.transactions if one.id == transaction_id]
    return HeldCheckpoints(sessions[0] if sessions else None, time.monotonic() - blockage.since_s)
