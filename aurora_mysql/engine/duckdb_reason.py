"""The reasons for which a statement runs a DuckDB query. docs/reference/executors.md explains each to users."""

from __future__ import annotations

from enum import StrEnum


class DuckDbReason(StrEnum):
    """The values appear in status variables, metrics and digests, so they must not change."""

    FULL_SCAN = "full_scan"
    MANY_ROWS = "many_rows"
    NOT_IN_ROW_STORE = "not_in_row_store"
    QUERY_FORM = "query_form"
    SESSION_STATE = "session_state"
    STATEMENT_TYPE = "statement_type"
    SYSTEM_TABLE = "system_table"
    VALUE = "value"
    WRITE_FORM = "write_form"
