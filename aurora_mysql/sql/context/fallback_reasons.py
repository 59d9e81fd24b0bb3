"""The reasons for which a statement runs in Python instead of the native core, or in DuckDB instead of the row store.

An execution has at most one reason of each kind: the first obstacle that it met.
docs/reference/executors.md explains each.
"""

from __future__ import annotations

from enum import StrEnum

from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES, Trait, list_keywords

#: The first keywords of the statements that the core may run.
NATIVE_TYPES = list_keywords(Trait.NATIVE)
_WRITE_TYPES = list_keywords(Trait.ROW_WRITE)


class PythonReason(StrEnum):
    """The values appear in status variables, metrics and digests, and `Declined::name` in the core returns some."""

    # The session.
    ENDPOINT = "endpoint"
    SESSION_STATE = "session_state"
    JUST_LEFT_CORE = "just_left_core"
    # The command.
    STATEMENT_TYPE = "statement_type"
    TEXT = "text"
    PARAMETER = "parameter"
    TOO_LARGE = "too_large"
    NOT_CACHED = "not_cached"
    ERROR_OR_WARNING = "error_or_warning"
    WARM_UP = "warm_up"
    # Compiling.
    CLAUSE = "clause"
    FUNCTION = "function"
    DATA_TYPE = "data_type"
    TABLE = "table"
    INDEX = "index"
    # Executing.
    STORED_PROGRAM = "stored_program"
    LITERAL = "literal"
    VALUE = "value"
    CONSTRAINT = "constraint"
    MANY_ROWS = "many_rows"
    GAP_LOCK = "gap_lock"
    PAGE_WAIT = "page_wait"
    LOCK_WAIT = "lock_wait"
    BULK_ROWS = "bulk_rows"
    LARGE_TRANSACTION = "large_transaction"
    TRANSACTION_CONTROL = "transaction_control"
    NOT_IN_ROW_STORE = "not_in_row_store"
    INSTANCE_STATE = "instance_state"


class NotNativeError(Exception):
    """The statement needs something that the core doesn't have."""

    def __init__(self, reason: PythonReason) -> None:
        super().__init__(reason)
        self.reason = reason


def require(condition: object, reason: PythonReason) -> None:
    if not condition:
        raise NotNativeError(reason)


def choose_duckdb_reason(noted: DuckDbReason | None, statement_type: str, *, may_use_row_store: bool) -> DuckDbReason:
    """Return why a statement has used DuckDB. Unless a reason was `noted`, its plan never tried the row store."""
    if noted is not None:
        return noted
    if statement_type not in QUERY_TYPES and statement_type not in _WRITE_TYPES:
        return DuckDbReason.STATEMENT_TYPE
    if not may_use_row_store:
        return DuckDbReason.SESSION_STATE
    return DuckDbReason.QUERY_FORM if statement_type in QUERY_TYPES else DuckDbReason.WRITE_FORM
