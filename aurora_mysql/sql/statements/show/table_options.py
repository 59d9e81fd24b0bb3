"""Format the stored options of a table, in the two orders that MySQL uses."""

from __future__ import annotations

from aurora_mysql.catalog.model import Table

_IN_CREATE_TABLE = (
    "MIN_ROWS", "MAX_ROWS", "AVG_ROW_LENGTH", "PACK_KEYS", "STATS_PERSISTENT", "STATS_AUTO_RECALC",
    "STATS_SAMPLE_PAGES", "CHECKSUM", "DELAY_KEY_WRITE", "ROW_FORMAT", "KEY_BLOCK_SIZE",
)  # fmt: skip
_IN_TABLE_STATUS = (
    "min_rows", "max_rows", "avg_row_length", "row_format", "stats_sample_pages", "stats_auto_recalc",
    "KEY_BLOCK_SIZE", "stats_persistent", "pack_keys", "checksum", "delay_key_write",
)  # fmt: skip


def options_text(table: Table) -> str:
    """Return the options as SHOW CREATE TABLE prints them, each after a space."""
    return "".join(f" {name}={table.options[name]}" for name in _IN_CREATE_TABLE if name in table.options)


def create_options_text(table: Table) -> str:
    """Return the Create_options column of SHOW TABLE STATUS."""
    options = [f"{name}={table.options[name.upper()]}" for name in _IN_TABLE_STATUS if name.upper() in table.options]
    return " ".join(options if table.partitioning is None else [*options, "partitioned"])
