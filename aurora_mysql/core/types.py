"""Names for the fields of the tuples that Python and the native core exchange."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

from aurora_mysql.core._native import (
    Plan,
    Routine,
    SessionValues,
    StatementCache,
    TextRows,
    Transaction,
    WeightTable,
    list_lock_modes,
)
from aurora_mysql.util.lsn import Lsn

#: SQL values. The class of each depends on its column's type, which no annotation can express.
_Row = tuple[Any, ...]

#: The table in `native/src/locks/mode.rs` defines and explains the modes.
LockMode = Literal["IS", "IX", "KS", "S", "U", "X"]
#: The modes that let their owner change rows. The lock on the table that precedes them is IX.
WRITE_MODES: frozenset[str] = frozenset(mode for mode, intention, _ in list_lock_modes() if intention == "IX")
#: The form in which a prepared XA transaction stores each mode.
STORED_MODES: dict[str, LockMode] = {mode: stored for mode, _, stored in list_lock_modes()}

#: The first keys, the lengths and the offsets of the runs in a `RunTable`.
Runs = tuple[list[int], list[int], list[int]]
#: How a collation derives one kind of key. The forms are: a Unicode weight table, whether it pads, and whether it has
#: plain ASCII; a legacy collation's weights and folds, and whether it is Thai; the replacement of each character; and
#: None for the text itself.
CollationRules = tuple[WeightTable, bool, bool] | tuple[Runs, Runs | None, bool] | dict[str, str] | None


class SessionOptions(NamedTuple):
    """The session state that native statements depend on."""

    cache: StatementCache
    #: The current database, as a part of each statement's identity.
    database: bytes
    #: The protocol's status flags outside a transaction.
    status: int
    deprecates_eof: bool
    max_command_bytes: int
    #: A slower statement produces a record. Other statements are only added to totals.
    record_above_s: float
    counts_found_rows: bool
    checks_foreign_keys: bool
    uses_real_time: bool
    isolation: str
    is_read_only: bool
    #: None if a statement must wait for locks in Python, which enforces max_execution_time.
    lock_timeout_s: float | None
    #: The client is told about changes of autocommit.
    tracks_autocommit: bool


class LinkOptions(NamedTuple):
    """What the core needs to serve a router's link. `session/link.rs` explains the fields."""

    consistency: str
    fixed_flags: int
    settings: tuple[bytes, bytes]


class RelayOptions(NamedTuple):
    """The router's decisions for a session that a relay thread serves."""

    #: Whether reads go to the session's reader or to the writer. None if a session on a reader must be opened first.
    reads_on_reader: bool | None
    route_valid_s: float
    max_command_bytes: int
    is_writer_local: bool


class RelayDeparture(NamedTuple):
    """The state of a routed session that has left its relay thread. Each socket has its unread and unsent bytes."""

    client: tuple[bytes, bytes]
    writer: tuple[bytes, bytes]
    reader: tuple[bytes, bytes] | None
    #: The command that an instance has, whether that is the reader, its options, `has_started` and `has_answered`.
    running: tuple[bytes, bool, int, bool, bool] | None
    #: The time since that command began, or else since the last one ended.
    age_s: float
    is_broken: bool
    commands: int
    statements_on_writer: int
    statements_on_reader: int


class WriterOptions(NamedTuple):
    """The session state that the row writer depends on."""

    counts_found_rows: bool
    checks_foreign_keys: bool
    #: The value of NOW(), in microseconds since 1970.
    start_time_us: int
    #: The distance between generated ids, or None if they are simply the counter's next values.
    id_step: int | None
    max_string_bytes: int
    #: The writes leave their foreign keys to later operations of another writer.
    postpones_keys: bool


class WriteCounts(NamedTuple):
    """What the row writer has done for a statement. `Progress` in `write/progress.rs` explains the fields."""

    rows: int = 0
    matched: int = 0
    affected: int = 0
    unchanged: int = 0
    duplicates: int = 0
    deleted: int = 0
    first_id: int = 0
    last_id: int = 0


class ColumnName(NamedTuple):
    """The name of a column that has literals in it. `session/column_names.rs` explains the fields."""

    column: int
    texts: list[str]
    literals: list[int]
    uses_value: bool


class Template(NamedTuple):
    """Maps the values of a command to the parameters of a plan. `session/template.rs` explains the fields."""

    params: _Row = ()
    given: Sequence[int] = ()
    pinned: Sequence[int] = ()
    sized: Sequence[int] = ()
    kinds: Sequence[str] = ()
    numeric: Sequence[int] = ()
    has_cells: bool = False
    hex_cells: Sequence[int] = ()
    same_length: Sequence[int] = ()
    names: Sequence[ColumnName] = ()
    names_columns: bool = False
    max_folded_byte: int | None = None
    #: The user variables that the plan reads, and values of the types that it needs.
    variables: tuple[Sequence[str], SessionValues] | None = None


#: The `starts` and `form_count` of a `Run` in `folding/runs.rs`, its number of units, and `is_chain`.
Run = tuple[list[int], int, int, bool]


class Folded(NamedTuple):
    """A statement with one row, item or branch of each form. `folding/mod.rs` explains the fields."""

    key: bytes
    sample: str
    bound: list[object]
    literals: list[object]
    runs: list[Run]
    #: The numbers of rows, literals and columns in the sample of a VALUES list.
    values: tuple[int, int, int] | None
    has_unusual_spelling: bool
    #: The cache has a statement that serves it.
    is_compiled: bool


class LongStatement(NamedTuple):
    """A sample as in `Folded`, with the `packed` units of each of its runs."""

    sample: str
    bound: _Row
    literals: _Row
    runs: list[Run]
    packed: list[bytes]
    #: The sample's literals for which some unit has another value, and one of another size.
    varying: set[int]
    varying_in_size: set[int]
    #: The work that the units would cause for DuckDB, in the row executor's measure.
    list_work: int
    #: The rows of an INSERT, and their `Folded.values`.
    rows: tuple[TextRows, tuple[int, int, int]] | None


class NativeRecord(NamedTuple):
    """One execution. `source` is the text of a query, or the parameters of a prepared statement."""

    client: Any
    tag: Any
    source: str | _Row
    age_s: float
    latency_s: float
    lock_wait_s: float
    rows_sent: int
    rows_affected: int


#: The fields of a `NativeRecord`, as the core returns them. The first two are objects that Python has given it.
RecordFields = tuple[Any, Any, str | _Row, float, float, float, int, int]
#: What the statement of a native session is doing.
NativeState = Literal["running", "lock_wait", "page_wait", "commit_queued", "committing"]
#: A "stalled" commit has timed out in the log, and gets another outcome later. An "unwritten" one has timed out before.
CommitOutcome = Literal["visible", "stalled", "unwritten", "fenced", "disks_full", "malformed"]


class NativeTotals(NamedTuple):
    """The sums of several executions of one statement. `buckets` has a count and a total time per latency bucket."""

    first_age_s: float
    last_age_s: float
    min_s: float
    lock_wait_s: float
    rows_sent: int
    rows_affected: int
    buckets: list[tuple[int, float]]


class NativeCounts(NamedTuple):
    """The core's counters since they were last taken."""

    received_bytes: int
    sent_bytes: int
    parallel_statements: int
    latch_wait_ns: int
    #: The routed reads that have waited for redo, and their total time.
    read_waits: int
    read_wait_us: int


class LockEntry(NamedTuple):
    """A lock that is held, or a request that has waited for `waited_s`. `mode` may also be G (gap) or I (insertion)."""

    resource: _Row
    owner_id: int
    session_id: int
    mode: str
    waited_s: float | None


class LockCounts(NamedTuple):
    """The numbers of an owner's locks. `all` counts the gap locks of a table as one."""

    all: int
    rows: int
    tables: int
    gaps: int


class LockStatistics(NamedTuple):
    """The owners that wait now, and totals since the start. The durations are those of the waits that have ended."""

    waiting: int
    waits: int
    timeouts: int
    deadlocks: int
    total_wait_s: float
    max_wait_s: float


class Effects(NamedTuple):
    """What the statements that the core has run leave in their session."""

    statements: int
    row_count: int
    found_rows: int | None
    last_insert_id: int | None
    commit_lsn: Lsn
    #: The tag of the last statement, if it has warnings.
    warned: Any
    #: The number of COM_RESET_CONNECTION commands.
    resets: int


class PostgresqlState(NamedTuple):
    """The further state of a PostgreSQL session that has left the core."""

    is_block: bool
    #: The value of now() in the open block, in microseconds since 1970.
    started_us: int | None
    #: The last answer has ended with ReadyForQuery.
    is_ready: bool
    #: The core has replaced the unnamed statement with the one that has the tag `unnamed`, or has dropped it.
    has_new_unnamed: bool
    unnamed: Any
    #: The last generated id of each table, the newest last.
    last_ids: list[tuple[int, int]]


class Departure(NamedTuple):
    """The state of a session that has left the core."""

    #: The fields of `Effects`.
    effects: tuple[int, int, int | None, int | None, Lsn, object, int]
    transaction: Transaction | None
    #: The ticket, the response and the record of a statement whose commit is in flight.
    commit: tuple[int, bytes, RecordFields] | None
    #: The error number and the record of a statement whose lock wait has failed. It has no response yet.
    failed: tuple[int, RecordFields] | None
    #: Decrypted packets, or a link's frames, whose commands have had no effect.
    unread: bytes
    #: Bytes that the socket has not taken.
    unsent: bytes
    is_broken: bool
    #: The `PythonReason` for which the core has not run the next command, if the core knows one.
    declined: str | None
    #: For a command with several statements that has begun: the next packet's number, and a command with the rest.
    continuation: tuple[int, bytes] | None


class ProgramOptions(NamedTuple):
    """The session state that the steps of a stored program depend on."""

    #: The number of a case of `ReadLocks` in `native/src/transaction/programs.rs`.
    read_locks: int
    counts_found_rows: bool
    checks_foreign_keys: bool
    clock_us: int | None
    max_string_bytes: int
    values: SessionValues


class StatementScope(NamedTuple):
    """The encoded values of CURRENT_USER() and DATABASE(), and the user variables that a plan treats as constants."""

    account: bytes
    database: bytes
    reads: Sequence[str]


class StepPart(NamedTuple):
    """A command. Each of its parameters is the variable with a number, or else a constant."""

    command: Plan
    variables: Sequence[int | None]
    constants: _Row
    scope: StatementScope
    #: The variables in LIMIT.
    limits: Sequence[int] = ()


class ProgramStep(NamedTuple):
    """A compiled instruction of a stored program. `action` is JSON, and `columns` are those of a cursor."""

    action: str
    parts: Sequence[StepPart]
    callee: Routine | None = None
    columns: object = None


class RaisedCondition(NamedTuple):
    level: str
    errno: int
    sqlstate: str
    message: str
