"""Describes the open transaction that keeps DuckDB from writing a checkpoint."""

from __future__ import annotations

import math
import time
from typing import NamedTuple

import duckdb

from aurora_mysql.errors import CheckpointBlockedError


class Blockage(NamedTuple):
    """The monotonic times at which a checkpoint was first blocked, and at which the blocking read began."""

    since_s: float
    read_start_s: float


def record_blockage(earlier: Blockage | None, error: CheckpointBlockedError, read_start_s: float) -> Blockage | None:
    """Return the state after a blocked checkpoint. `read_start_s` is the start of the oldest open read."""
    if not isinstance(error.__cause__, duckdb.TransactionException) or math.isinf(read_start_s):
        return None
    is_same = earlier is not None and earlier.read_start_s == read_start_s
    return earlier if is_same else Blockage(time.monotonic(), read_start_s)
