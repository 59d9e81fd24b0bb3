"""The stored form of the binary log (docs/internals/formats.md, "The binary log").

All files form one stream of bytes, in which an *offset* counts from the time when the log was turned on. A client's
*position* counts from the start of a file.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import msgpack

from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.catalog.engine_versions import MYSQL_80
from aurora_mysql.catalog.model import BINLOG_STATE_KEY, INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.gtid_tags import TagNumbers
from aurora_mysql.errors import VolumeFormatError
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn

#: This table exists only while the log has every transaction since its start.
CHUNK_TABLE_KEY = (INTERNAL_DATABASE, "binlog_chunks")

#: The keys of the state table's rows. unlogged.py has further ones.
PROGRESS_ROW, FILES_ROW, ANNOTATION_ROW = 1, 2, 3
HISTORY_ROW = 0
_FORMAT = 1


class Chunk(NamedTuple):
    """Whole events of one file, compressed with zstd. `next_gtid` is the first untagged GTID from its start on."""

    start_offset: int
    end_offset: int
    next_gtid: int
    data: bytes


class LogFile(NamedTuple):
    number: int
    start_offset: int
    first_gtid: int
    created_us: int
    #: The first GTID of each tag that an earlier file has used.
    tags: TagNumbers = ()
    major_version: str = MYSQL_80.major

    def __reduce__(self) -> tuple[type[LogFile], tuple[object, ...]]:
        return LogFile, omit_defaults(self)

    @property
    def earlier_transactions(self) -> int:
        return count_gtids(self.first_gtid, self.tags)

    @property
    def name(self) -> str:
        return f"mysql-bin-changelog.{self.number:06d}"


class Progress(NamedTuple):
    """The end of the log: it has all transactions up to `lsn`, and ends between two transactions."""

    cluster_id: str
    lsn: Lsn
    next_gtid: int
    file_number: int
    end_offset: int
    tags: TagNumbers = ()

    def __reduce__(self) -> tuple[type[Progress], tuple[object, ...]]:
        return Progress, omit_defaults(self)

    @property
    def transactions(self) -> int:
        return count_gtids(self.next_gtid, self.tags)

    @property
    def gtids(self) -> GtidSet:
        return build_gtids(self.cluster_id, self.next_gtid, self.tags)


def omit_defaults(value: LogFile | Progress) -> tuple[object, ...]:
    """Return the fields to store or send. Release 0.5 refuses the optional ones, which only engine version 8.4 sets."""
    defaults = tuple(value._field_defaults.values())
    fields: tuple[object, ...] = tuple(value)
    return fields[: -len(defaults)] if fields[-len(defaults) :] == defaults else fields


class Annotation(NamedTuple):
    """The facts about a commit that its redo lacks. The commit carries them as a row of the state table.

    Attributes:
        server_id: the server on which the transaction originated, or 0 for this one.
        statements: the default database and the text of each schema statement.
        has_rows: the commit's rows are logged. If not, they are an effect of the statements.
        settings: the session's settings for the statements.
        earlier: the steps of a transaction with schema changes, which precede the rows. Each has an annotation, and
            the redo records of a commit with the rows of a table that a later step has altered.
    """

    server_id: int = 0
    statements: tuple[tuple[str, bytes], ...] = ()
    has_rows: bool = True
    settings: dict[str, Any] | None = None
    earlier: tuple[tuple[Annotation, Sequence[bytes]], ...] = ()

    @property
    def transaction_count(self) -> int:
        return len(self.statements) + self.has_rows + sum(step.transaction_count for step, _ in self.earlier)


@dataclass(frozen=True, slots=True)
class LogState:
    """The durable part of the log, which clients may read. `files` is empty until the first file is written."""

    progress: Progress
    files: tuple[LogFile, ...] = ()

    def find_file(self, name: str) -> LogFile | None:
        return next((file for file in self.files if file.name == name), None)

    def find_next_file(self, file: LogFile) -> LogFile | None:
        index = file.number + 1 - self.files[0].number
        return self.files[index] if 0 <= index < len(self.files) else None

    def list_gtids_before(self, file: LogFile) -> GtidSet:
        return build_gtids(self.progress.cluster_id, file.first_gtid, file.tags)

    def get_size(self, file: LogFile) -> int:
        following = self.find_next_file(file)
        return (self.progress.end_offset if following is None else following.start_offset) - file.start_offset

    def find_file_at(self, time_us: int) -> LogFile:
        """Return the oldest file that was still open at `time_us`."""
        return next((file for file in reversed(self.files) if file.created_us < time_us), self.files[0])


def build_gtids(cluster_id: str, next_gtid: int, tags: TagNumbers) -> GtidSet:
    """Return the set of the cluster's GTIDs below the given numbers."""
    return GtidSet([(cluster_id, 1, next_gtid - 1), *((f"{cluster_id}:{tag}", 1, number - 1) for tag, number in tags)])


def count_gtids(next_gtid: int, tags: TagNumbers) -> int:
    return next_gtid - 1 + sum(number - 1 for _, number in tags)


def pack_state_row(key: int, value: tuple[object, ...]) -> Row:
    return key, msgpack.packb((_FORMAT, value))


def unpack_state_row(row: Row) -> Any:
    version, value = msgpack.unpackb(row[1], use_list=False)
    if version != _FORMAT:
        raise VolumeFormatError(f"the binary log has format {version}; this version knows {_FORMAT}")
    return value


def define_state_table(table_id: int) -> Table:
    return _define_table(table_id, BINLOG_STATE_KEY, ("id",))


def define_chunk_table(table_id: int) -> Table:
    return _define_table(table_id, CHUNK_TABLE_KEY, ("start_offset", "end_offset", "next_gtid"))


def _define_table(table_id: int, key: tuple[str, str], numbers: tuple[str, ...]) -> Table:
    columns = [Column(name, ColumnType("bigint"), nullable=False) for name in numbers]
    data = Column("data", ColumnType("longblob"), nullable=False)
    return Table(table_id, *key, (*columns, data), (Index("PRIMARY", (IndexPart(numbers[0]),), unique=True),))
