"""The state of one prepared statement."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.result import ResultSet


@dataclass(slots=True)
class Statement:
    """A prepared statement and its state between executions.

    Attributes:
        types: parameter types of the last execution; a client sends them only when they change.
        long_data: parameters sent by COM_STMT_SEND_LONG_DATA, until the next execution or reset.
        error: the deferred error of COM_STMT_SEND_LONG_DATA, which has no response.
        cursor: the result of the open cursor; `fetched` counts the rows already sent.
    """

    prepared: Prepared
    sql: str
    param_count: int
    types: Sequence[int] | None = None
    long_data: dict[int, bytearray] = field(default_factory=dict)
    long_data_bytes: int = 0
    error: MySQLError | None = None
    cursor: ResultSet | None = None
    fetched: int = 0

    def reset(self) -> None:
        """Drop long data and the cursor."""
        self.long_data.clear()
        self.long_data_bytes = 0
        self.error = None
        self.cursor = None
        self.fetched = 0
