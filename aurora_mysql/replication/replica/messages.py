"""These messages pass between the writer and its receiver process.

The writer sends a `Request`. The receiver answers with `Connected`, any number of `Batch` and `TableRequest`, and
`Ended`. The writer handles them in order, so a table's definition reflects all statements that were sent before.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from aurora_mysql.binlog.events import Query, XaId
from aurora_mysql.binlog.gtid import MariadbGtid
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.replica_control import Failure, ReplicaState

STATEMENT_FORMAT = "the source logged a write as a statement; set binlog_format = ROW there"

TableName = tuple[str, str]
#: A row before and after a change. An insert has no first image, and a delete no second.
Images = tuple[Row | None, Row | None]
Gtid = tuple[str, int] | MariadbGtid


@dataclass
class Request:
    """Asks for the log after the state's position. The other fields describe this cluster."""

    state: ReplicaState
    server_id: int
    server_uuid: str
    executed_gtids: str
    has_binary_log: bool


@dataclass
class Connected:
    server_id: int
    server_uuid: str
    #: Our clock minus the source's.
    clock_offset_s: float
    #: The source's lower_case_table_names is not 0.
    ignores_case: bool = False


@dataclass
class TableRequest:
    """Asks for a table's definition. The answer is None if the table is missing, and False if it is filtered out."""

    name: TableName


@dataclass
class RowChanges:
    """A writer of an earlier release may receive this, so the last two fields have built-in types."""

    table: TableName
    images: list[Images]
    #: The replica must enforce all foreign keys and repeat their actions.
    checks_foreign_keys: bool
    #: The source has checked its foreign keys, and logs the rows that their actions have changed (MySQL 9.6).
    has_cascades: bool = False
    #: A cluster's encoded `SourceRules`.
    source_rules: bytes = b""


@dataclass
class Savepoint:
    """Sets a savepoint, or rolls back to it. An empty name stands for the start of the transaction."""

    name: bytes
    is_rollback: bool


#: An `XaId` prepares the transaction.
Step = RowChanges | Savepoint | Query | XaId


@dataclass
class Part:
    """Holds a transaction, or a piece of one. A part without steps or a time only moves the position."""

    file: str
    start_offset: int
    #: This is 0 if the transaction continues in the next part.
    end_offset: int = 0
    gtid: Gtid | None = None
    server_id: int = 0
    time_s: float = 0.0
    steps: list[Step] = field(default_factory=list)

    @property
    def name(self) -> str:
        if isinstance(self.gtid, MariadbGtid):
            return str(self.gtid)
        return "{}:{}".format(*self.gtid or (self.file, self.start_offset))


@dataclass
class Batch:
    """Holds either whole transactions that can share a commit, or a single part of any kind."""

    parts: list[Part]
    is_caught_up: bool = False


@dataclass
class Ended:
    """Reports the end of the connection. Without an error number, the UNTIL condition was reached."""

    failure: Failure = field(default_factory=Failure)
    is_temporary: bool = False
