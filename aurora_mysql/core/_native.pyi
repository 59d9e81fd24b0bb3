from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import IO, Any, Literal, Protocol, final, overload

import pyarrow as pa
from _typeshed import HasFileno

from aurora_mysql.core.programs.writes import Operation, Request
from aurora_mysql.core.types import (
    CollationRules,
    CommitOutcome,
    LinkOptions,
    LockMode,
    NativeState,
    ProgramOptions,
    ProgramStep,
    RecordFields,
    RelayOptions,
    Runs,
    SessionOptions,
    StatementScope,
    Template,
    WriterOptions,
)
from aurora_mysql.util.lsn import Lsn

#: SQL values. The class of each depends on its column's type, which no annotation can express.
type _Row = tuple[Any, ...]
#: The id of an owner of locks, and that of its session.
type _Owner = tuple[int, int]
#: A point in a transaction's write set, and in the list of its locks.
type _Mark = tuple[object, int]
#: A normalized key, the committed row, the new or the deleted row, and whether it is deleted.
type _Change = tuple[_Row, _Row | None, _Row, bool]
#: The new rows, their old values as in `RowsBefore.upserts`, the deleted rows, and `TableChange.transactions`.
type _NetChanges = tuple[Rows, Rows | None, Rows, bytes]
#: The type, the body and the flags of a binary log event.
type _Event = tuple[int, bytes, int]
#: How an inverted index splits a row. See `engine/inverted_indexes.py`.
type _Splitter = Tokenizer | str | None
#: See `StoreLayout.schema`.
type _Schema = tuple[
    Sequence[str],
    int,
    Sequence[tuple[int, Collation] | None],
    Sequence[Sequence[tuple[int, Collation | None]]],
    Sequence[_Splitter],
]
#: A row count, and each column's Arrow buffers: validity, fixed-width values or offsets, and string data.
type _Batch = tuple[int, list[tuple[bytes, bytes, bytes]]]
#: The fields of a `RowsBefore`.
type _Before = tuple[Iterable[_Row | None] | None, Iterable[_Row | None]]

# The core returns plain tuples. These are the fields of the classes with the same names in `core/types.py`.
type _NativeTotals = tuple[float, float, float, float, int, int, list[tuple[int, float]]]
type _LockEntry = tuple[_Row, int, int, str, float | None]
type _LockCounts = tuple[int, int, int, int]
type _LockStatistics = tuple[int, int, int, int, float, float]
type _WriteCounts = tuple[int, int, int, int, int, int, int, int]
type _Runs = list[tuple[list[int], int, int, bool]]
type _Folded = tuple[bytes, str, list[object], list[object], _Runs, tuple[int, int, int] | None, bool, bool]
type _LongStatement = tuple[
    str, _Row, _Row, _Runs, list[bytes], set[int], set[int], int, tuple[TextRows, tuple[int, int, int]] | None
]
type _Effects = tuple[int, int, int | None, int | None, Lsn, object, int]
type _PostgresqlState = tuple[bool, int | None, bool, bool, object, list[tuple[int, int]]]
type _Departure = tuple[
    _Effects,
    Transaction | None,
    tuple[int, bytes, RecordFields] | None,
    tuple[int, RecordFields] | None,
    bytes,
    bytes,
    bool,
    str | None,
    tuple[int, bytes] | None,
]
type _RelayDeparture = tuple[
    tuple[bytes, bytes],
    tuple[bytes, bytes],
    tuple[bytes, bytes] | None,
    tuple[bytes, bool, int, bool, bool] | None,
    float,
    bool,
    int,
    int,
    int,
]

FIRST_TEMPORARY_TABLE_ID: int
#: An ordered index has this much of each sort key.
MAX_SORT_KEY_BYTES: int

class StoreError(Exception):
    """The store's file is full, damaged or unreadable. The whole store must be replaced."""

class StoreFullError(StoreError):
    """The file or the disk is full. A load that fails in this way leaves the other tables intact."""

class FetchError(Exception):
    """A shared file of the store can't be reached now."""

class UnstorableError(Exception):
    """The store can't hold one table's rows."""

class TlsError(Exception):
    """The peer violated the TLS protocol, or rustls doesn't support a key, certificate or client."""

@final
class TlsConfig:
    """Holds DER certificates, a PKCS #8 key, and the IANA numbers of the cipher suites in order of preference."""

    def __init__(self, chain: Sequence[bytes], key: bytes, cipher_suites: Sequence[int]) -> None: ...
    def accept(self, client_hello: bytes) -> TlsSession:
        """Start a session. Raise TlsError unless this one record settles all parameters."""

@final
class MachineTls:
    """Starts sessions between machines, from PEM texts. The caller must find the peer's certificate in the roster."""

    def __init__(self, authority: str, certificate: str, key: str) -> None: ...
    def connect(self) -> TlsSession: ...
    def accept(self) -> TlsSession: ...

@final
class DetachedSocket:
    """Holds a duplicate of a socket until the core takes it, with the data that Python has read but not consumed."""

    def __init__(self, socket: HasFileno, tls: TlsSession | None, unread: bytes) -> None: ...

@final
class TunnelThread:
    """Relays a gateway's tunnels. A half-closed tunnel ends once it has been idle for `linger_ms`."""

    def __init__(self, linger_ms: int) -> None: ...
    def fileno(self) -> int:
        """Return a descriptor that becomes readable when tunnels have ended."""
    def add(self, id: int, client: DetachedSocket, server: DetachedSocket, codec: str) -> None: ...
    def abort(self, id: int) -> None: ...
    def take_ended(self) -> list[tuple[int, str | None]]:
        """Return the ids of ended tunnels, each with its error unless a connection has simply closed or broken."""
    def close(self) -> None: ...

@final
class TlsSession:
    """Holds the TLS state of one connection, which any thread may use."""

    is_established: bool
    has_peer_closed: bool
    peer_certificate: bytes | None
    cipher_suite: int
    version: str

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Return the data of the records that are now complete. After a TlsError, every call raises it again."""
    def encrypt(self, plaintext: bytes) -> bytes:
        """Return the pending protocol records, followed by the records for `plaintext`."""
    def close(self) -> None:
        """Queue the close_notify alert."""

def register_zero_dates(zero_date: type[object], decode: Callable[[int, int | None], object]) -> None:
    """Set the class of zero dates, and the function that builds one from a day number and a time of day."""

@final
class Rows(Sequence[_Row]):
    """Holds encoded rows, and creates their tuples on demand. Among before-images, an entry may be None."""

    size_bytes: int

    def __init__(self, rows: Iterable[_Row | None]) -> None: ...
    def __len__(self) -> int: ...
    @overload
    def __getitem__(self, index: int) -> _Row: ...
    @overload
    def __getitem__(self, index: slice) -> Rows: ...
    def column(self, position: int) -> list[Any]: ...
    def take(self, numbers: Sequence[int]) -> Rows: ...
    def build_arrays(self, types: str) -> list[tuple[list[bytes], bool]]:
        """Return each column's Arrow buffers, and whether it has irregular dates. `types` is JSON for `ArrowType`."""

@final
class Projection:
    """Selects values by position. A part's function normalizes them, unless the part's collation can."""

    def __init__(self, parts: Sequence[tuple[int, Collation | None, Callable[[Any], object] | None]]) -> None: ...
    def select(self, rows: Iterable[_Row]) -> Rows: ...
    def extend(self, rows: Iterable[_Row]) -> Rows:
        """Append the selected values to each row."""

@final
class PacketEncoder:
    """Encodes result rows, given the `list_value_formats` of their columns.

    Both methods raise error 1690 for a number, and ValueError for any other value, that does not fit its column.
    """

    def __init__(self, formats: Sequence[tuple[int, int, int, int]]) -> None: ...
    def encode_batch(self, batch: pa.RecordBatch, is_binary: bool) -> tuple[bytearray, bytes]:
        """Encode an Arrow batch from DuckDB without the GIL, and return the fields of `EncodedRows`."""
    def encode_rows(
        self,
        rows: Iterable[Iterable[object]],
        is_binary: bool,
        sequence: int,
        is_utf8: bool,
        convert: Callable[[Any], object],
    ) -> tuple[bytes, int]:
        """Return the packets of the rows, and the next sequence number.

        `convert` encodes the strings that aren't sent as valid UTF-8, and replaces objects that no table stores.
        """

class _TableChange(Protocol):
    """The attributes of `TableChange` in `redo/record.py`."""

    @property
    def table_id(self) -> int: ...
    @property
    def upserts(self) -> Sequence[_Row] | bytes: ...
    @property
    def deletes(self) -> Sequence[_Row] | bytes: ...
    @property
    def before(self) -> object: ...
    @property
    def transactions(self) -> bytes | None: ...

def encode_change(change: _TableChange) -> bytes:
    """Encode a `TableChange`, in which bytes stand for an Arrow stream. Raise TypeError for an unstorable value."""

def decode_changes(body: bytes) -> tuple[int, list[tuple[Any, ...]], bytes]:
    """Return a record's time, the fields of its changes, and the rest as a msgpack pair. Raise ValueError."""

@final
class InstalledRecords:
    """Holds the records of a `CommitBatch`. Changes have the fields that :func:`decode_changes` returns."""

    def join_changes(self) -> list[tuple[Any, ...]]: ...
    def list_commits(self) -> list[tuple[Lsn, int, int, list[tuple[Any, ...]], dict[int, int], int]]:
        """Return the LSN, epoch, time, changes, counters and size of each commit."""
    def list_records(
        self, tables: Sequence[int], counters: Sequence[int]
    ) -> list[tuple[Lsn, int, list[bytes], int]]: ...

@final
class Installer:
    """Controls how the core makes durable records visible. `engine/collector.py` explains the calls."""

    def __init__(self, core: Core, collect_interval_s: float, max_rows: int) -> None: ...
    def fileno(self) -> int:
        """Return a timer that is readable from when a collection is due until :meth:`reset_timer`."""
    @property
    def visible_lsn(self) -> Lsn: ...
    def install(self, lsn: Lsn, epoch: int, content: object) -> Lsn:
        """Queue a durable payload, or an object for :meth:`take_waiting`. Return the visible LSN."""
    def add_target(self, id: int, table: Table, max_rows: int, max_bytes: int, has_exact_images: bool) -> None:
        """Let the core write a table's later commits to `table`. The installer must be paused and collected."""
    def remove_target(self, id: int) -> None: ...
    def set_backlogged(self, is_backlogged: bool) -> None:
        """Say whether a reader's records must go to Python, which waits until the stores have room."""
    def pause(self) -> None: ...
    def resume(self) -> None: ...
    def reset_timer(self) -> bool:
        """Return whether records wait for the event loop."""
    def collect(
        self,
    ) -> (
        tuple[InstalledRecords, Lsn, Lsn, int, int, int, int, dict[int, int], dict[int, tuple[Lsn, int, int, int]]]
        | None
    ):
        """Return the fields of a `CommitBatch` with the uncollected records, if there are any."""
    def take_waiting(self) -> list[tuple[Lsn, int, Any]]:
        """Return the LSN, the epoch, and the payload or Python's object of each record that is not visible yet."""
    def report_visible(self) -> None:
        """Install the records that have arrived during a pause, and finish the commits that are now visible."""

@final
class NetChange:
    """Coalesces one table's changes. The projections give the normalized keys of its rows and of its deletes."""

    def __init__(self, of_rows: Projection, of_deletes: Projection) -> None: ...
    def add(self, change: _TableChange) -> int:
        """Add a `TableChange`, and return the number of rows so far."""
    def merge(self) -> tuple[Rows, Rows]:
        """Return the keys that may be stored already, and the rows to insert after deleting those."""

def frame_event(event: _Event, time_us: int, server_id: int, end_position: int, has_checksum: bool) -> bytes: ...

@final
class RowEncoder:
    """Holds the fields of `Table` in `core/native/src/binlog/transactions.rs`."""

    def __init__(
        self,
        columns: Sequence[tuple[int, str, Callable[[str], bytes | None] | None]],
        bodies: tuple[bytes, bytes, bytes],
        rules: Sequence[bytes],
        unique: Sequence[Projection],
        arrays: Sequence[int],
    ) -> None: ...
    def encode_images(self, rows: Iterable[_Row]) -> bytes: ...

#: The upserts, their old values, the deleted rows and the transaction numbers of a change.
type _ChangeParts = tuple[Iterable[_Row], Iterable[_Row | None] | None, Iterable[_Row | None], bytes | None]

@final
class RowTransactions:
    """Holds a commit's transactions. Those that are in `history` are logged from it instead of from `tables`."""

    def __init__(
        self,
        tables: Sequence[tuple[RowEncoder, Sequence[_ChangeParts]]],
        history: bytes,
        find_encoder: Callable[[int], RowEncoder | None],
    ) -> None: ...
    def __len__(self) -> int: ...

@final
class PartEncoder:
    """Encodes one transaction in parts. The released keys of all parts must be recorded first."""

    def record_released_keys(self, part: RowTransactions) -> None: ...
    def encode(self, part: RowTransactions) -> list[_Event]:
        """Return rows events, each after its rules and its table map, or only an incident."""

@final
class EventWriter:
    """Continues a binary log. `end` has its offset and next GTID, `file` its file's offset and transaction count."""

    offset: int
    next_gtid: int

    def __init__(
        self,
        uuid: bytes,
        server_version: int,
        end: tuple[int, int],
        file: tuple[int, int],
        begin: _Event,
        commit: _Event,
    ) -> None: ...
    def use_tag(self, tagged: tuple[str, int] | None) -> None:
        """Number the following transactions with a tag, from the given number on, or again from `next_gtid`."""
    def start_file(self, magic: bytes, server_version: int) -> None: ...
    def add_event(self, event: _Event, time_us: int, server_id: int) -> None: ...
    def add_transaction(
        self, events: Sequence[_Event], time_us: int, server_id: int, commit_time_us: int, is_ddl: bool
    ) -> None:
        """Add a GTID event, and then `events`."""
    def add_gtid(self, count: int, body_bytes: int, time_us: int, server_id: int) -> None:
        """Begin a transaction of `count` more events, whose bodies have `body_bytes` in all."""
    def add_rows(self, rows: RowTransactions, time_us: int, server_id: int) -> None: ...
    def take_chunks(self, takes_last: bool) -> list[tuple[int, int, bytes]]:
        """Remove the chunks, and return their offsets, first GTIDs and events. The last one may not be full."""

@final
class Counters:
    """Holds the next AUTO_INCREMENT value of each table, or 0 while the table's definition decides it."""

    def get(self, table: int) -> int: ...
    def get_all(self) -> dict[int, int]: ...
    def compare_and_set(self, table: int, expected: int, next: int) -> bool: ...
    def raise_to(self, table: int, next: int) -> None: ...
    def record_stored(self, table: int, value: int) -> None: ...
    def get_highest_stored(self, table: int) -> int: ...
    def record_logged(self, table: int, next: int) -> None: ...
    def list_unlogged(self, tables: Sequence[int]) -> list[tuple[int, int]]: ...
    def record_explicit(self, table: int, value: int, initial: int) -> None: ...
    def release(self, table: int, first: int, end: int) -> None: ...
    def is_checked(self, table: int) -> bool: ...
    def mark_checked(self, table: int) -> None: ...
    def reset_checks(self) -> None: ...
    def forget(self, table: int) -> None: ...

@final
class Throttle:
    """Paces commits. Times are monotonic."""

    def __init__(self) -> None: ...
    @property
    def throttled_s(self) -> float: ...
    def set_row_s(self, row_s: float) -> None:
        """Set the time that each committed row takes up."""
    def set_table_row_s(self, table: int, row_s: float) -> None:
        """Set an additional time for the rows of one table."""
    def add(self, table: int, rows: int, now_s: float) -> None: ...
    def get_delay_s(self, now_s: float) -> float: ...

@final
class CommitPipeline:
    """Queues all commits of one term as the writer. A *ticket* identifies a group, or one of Python's commits."""

    def __init__(
        self, core: Core, log: VolumeLog, throttle: Throttle, last_time_us: int, bounds_s: Sequence[float]
    ) -> None: ...
    def close(self) -> None:
        """Fail the commits that are not known to be durable, and all later ones."""
    def set_stream(self, sender: RedoSender) -> None: ...
    def set_binlog(self, fields: tuple[int, int, bytes] | None) -> None:
        """Give the binary log's state table, its next GTID and an empty annotation, or None if the log is off."""
    def get_clock_offset_us(self) -> int:
        """Return the clock that commit times follow, as its difference from the time since the boot."""
    def follow_clock_jump(self, offset_us: int) -> None:
        """Let commit times follow the clock with this offset, even if they then go back."""
    def set_admitting(self, is_admitting: bool) -> None:
        """Choose whether sessions may commit in the core. Python repeats the commands of those that may not."""
    def set_writable(self, is_writable: bool, has_full_disks: bool) -> None:
        """Without a write quorum, hold commits back from the log, or fail them if full disks are the cause."""
    def reserve(self, gtid_count: int) -> tuple[int, int, dict[int, int]]:
        """Return a commit's ticket, time and GTID counter. Later commits wait until it is appended or cancelled."""
    def append(self, ticket: int, commit: object, payloads: Sequence[bytes], needs_python: bool) -> None: ...
    def cancel(self, ticket: int) -> None: ...
    def flush(self) -> None:
        """Log the next group, unless it must wait for an earlier one or for the throttle."""
    def watch_all(self) -> list[int]:
        """Have :meth:`poll` report all pending commits that have not timed out, and return their tickets."""
    def time_out(self, timeout_s: float) -> None: ...
    def poll(self) -> tuple[list[tuple[int, CommitOutcome, Lsn, list[int]]], bool]:
        """Return the ticket, outcome, LSN and unanswered sessions of each notice, and whether a commit is slow."""
    @property
    def is_throttled(self) -> bool: ...
    @property
    def appended_count(self) -> int: ...
    def get_durations(self) -> tuple[list[int], float]:
        """Return the number of commits in each bucket of `bounds_s`, and their total time."""

@final
class Core:
    """Holds an instance's native sessions and their threads. `core/types.py` names the fields of the tuples."""

    def __init__(self, counters: Counters, threads: int) -> None: ...
    def fileno(self) -> int:
        """Return a descriptor that becomes readable when there are commits, records or sessions to take."""
    def poll(self) -> tuple[list[int], list[int], list[int], list[tuple[int, int]]]:
        """Reset the descriptor. Return the sessions to take back, the owners whose waits have ended, the transactions
        whose watched read views have ended, and the sessions and tickets of the reads that need a SYNC."""
    def stop(self) -> None: ...
    def publish(self, collected_lsn: Lsn, is_writer: bool, is_write_guarded: bool) -> None: ...
    def publish_table(self, id: int, table: Table | None) -> None:
        """Make a table readable or unreadable. A readable table must have every visible commit."""
    def set_deadline(self, monotonic_s: float) -> None:
        """Decline all statements after this time."""
    def limit_uncommitted_rows(self, limit_bytes: int) -> None: ...
    def set_table_locks(self, has_table_locks: bool) -> None: ...
    def keep_commit_mark(self, file: IO[bytes], token: int) -> None: ...
    def follow_commit_mark(self, path: Path) -> None:
        """Open the mark that a file names. This waits for the disk, and raises OSError."""
    def find_newest_lsn(self) -> Lsn | None:
        """Return an LSN that includes every acknowledged commit, if the writer's commit mark proves one."""
    def resume_reads(self, reads: Sequence[tuple[int, int]]) -> None:
        """Continue the reads with these tickets. Ticket 0 makes a session's read prove its freshness again."""
    def record_history(self, is_on: bool) -> None:
        """Choose whether the transactions that have not written yet record the order of their writes."""
    def keep_key_changes(self) -> None:
        """Remember from now on which rows leave their primary keys, for :meth:`follow_row`."""
    def follow_row(self, table: int, key: _Row, key_kinds: Sequence[str], seen_lsn: Lsn) -> tuple[str, _Row]:
        """Say whether the row with a normalized key is "unmoved", "moved", "deleted" or "unknown", with its new key."""
    def get_horizon_lsn(self) -> Lsn: ...
    def list_views_before(self, lsn: Lsn) -> list[tuple[int, Lsn]]:
        """Return the id and the LSN of each older read view. That of a transaction has the same id."""
    def watch_view(self, transaction: int, lsn: Lsn) -> bool:
        """Have :meth:`poll` report the end of a read view in the core. Return False if the view has ended already."""
    def list_transactions(self) -> list[Transaction]: ...
    def list_writers(self, table: int) -> list[Transaction]:
        """Return the transactions that may have uncommitted rows in a table."""
    def finish_commit(self, session: int) -> bytes | None:
        """End the transaction and return the response, if the commit is visible and the event loop has the socket."""
    def take_records(self) -> list[RecordFields]: ...
    def take_totals(self) -> list[tuple[RecordFields, _NativeTotals]]:
        """Return the slowest execution and the totals of each statement that has run without a record."""
    def take_samples(self) -> list[tuple[int, NativeState, RecordFields]]:
        """Return the session id, state and record of each statement that waits, or ran when a second began."""
    def describe_holder(self, session_id: int, owner_id: int) -> tuple[float | None, RecordFields | None]:
        """Return the age of an owner's transaction, and the record of its session's current or last statement."""
    def take_hits(self) -> dict[int, int]: ...
    def take_counts(self) -> list[int]: ...

def list_lock_modes() -> list[tuple[LockMode, LockMode, LockMode]]:
    """Return each mode, with the intention lock that precedes it and the mode that a prepared XA transaction stores."""

@final
class Locks:
    """The lock manager. `engine/locks/manager.py` describes the resources, and `core/types.py` names the tuples."""

    def __init__(self, core: Core) -> None: ...
    def allocate_owner_id(self) -> int: ...
    def set_deadlock_detection(self, is_on: bool) -> None: ...
    def try_acquire(self, owner: _Owner, resource: _Row, mode: LockMode) -> bool: ...
    def try_acquire_all(self, owner: _Owner, resources: Sequence[_Row], mode: LockMode) -> bool: ...
    def acquire(self, owner: _Owner, resource: _Row, mode: LockMode, written_rows: int) -> bool:
        """Take a lock and return True, or queue the request. The caller must then call :meth:`end_wait`."""
    def is_waiting(self, owner: _Owner) -> bool: ...
    def end_wait(self, owner: _Owner, is_abandoned: bool) -> Literal["granted", "deadlock", "timeout"]:
        """Leave the queue. With `is_abandoned`, also give the lock back if it was granted."""
    def is_free(self, resource: _Row, mode: LockMode) -> bool: ...
    def get_mode(self, owner: _Owner, resource: _Row) -> LockMode | None: ...
    def release(self, owner: _Owner, resource: _Row, mark: int) -> None: ...
    def release_all(self, owner: _Owner) -> None: ...
    def has_gaps(self, owner: _Owner, table: int) -> bool: ...
    def count_resources(self) -> int: ...
    def count_held(self, owner: int) -> _LockCounts: ...
    def list_holders(self, resource: _Row) -> list[tuple[int, LockMode]]:
        """Return the session id and the mode of each holder."""
    def list_owners(self) -> list[int]: ...
    def list_held(self, owner: int, start: int) -> tuple[list[_LockEntry], int | None]:
        """Return a slice of an owner's locks from the mark `start` on, and the start of the next slice."""
    def list_gap_locks(self) -> list[_LockEntry]: ...
    def list_waits(self) -> list[tuple[_LockEntry, list[_LockEntry]]]: ...
    def list_first_blockers(self) -> list[tuple[_LockEntry, _LockEntry | None]]: ...
    def get_statistics(self) -> _LockStatistics: ...
    def get_latest_deadlock(self) -> tuple[float, list[_LockEntry], int] | None: ...

@final
class Transaction:
    """A handle on a transaction. Its id is also that of the owner of its locks."""

    id: int
    is_active: bool
    is_read_only: bool
    #: 0 without a read view.
    view_lsn: Lsn
    holds_view: bool
    has_writes: bool
    rows_written: int
    #: The approximate memory of the uncommitted rows that are not on disk.
    size_bytes: int

    def __init__(self, core: Core, session: int, isolation: str, is_read_only: bool, is_autocommit: bool) -> None: ...
    def describe(self) -> tuple[int, str, bool, bool, float]:
        """Return the arguments of the constructor after `core`, and the transaction's age in seconds."""
    def change_session(self, session: int) -> None: ...
    def uses_table(self, table: int) -> bool: ...
    def add_table(self, table: int) -> None: ...
    def list_tables(self) -> list[int]: ...
    def open_view(self) -> Lsn:
        """Return the LSN of the read view. A new one is at the collected LSN."""
    def end_view(self) -> None: ...
    def list_written_tables(self) -> list[int]:
        """Return the tables in the order of their first writes, including those whose changes were undone."""
    def open_writes(self, table: int, key_kinds: Sequence[str], position: int | None = None) -> TableWrites:
        """Return a table's rows. Their reads leave out the writes from `position` on, which a mark must hold."""
    @property
    def write_position(self) -> int:
        """The position of the next write. A rollback doesn't lower it."""
    def open_statement_view(self) -> tuple[int, Lsn]:
        """Open a further read view at the collected LSN, and return its id and that LSN."""
    def end_statement_view(self, id: int) -> None: ...
    def is_written_since(self, view: int, table: int, key: _Row, key_kinds: Sequence[str]) -> bool:
        """Return True if a commit after a statement's view is known to have written a row, with whatever values."""
    def list_statement_views(self) -> list[int]: ...
    def spill(self, directory: Path) -> None:
        """Move the rows in memory to a temporary file, without the GIL. Raises the errors of `spill_error`."""
    def merge_runs(self) -> bool:
        """Merge a slice of the sorted runs in that file, without the GIL. Return True if none needed it."""
    def mark(self) -> _Mark:
        """Return a point for `roll_back`. Replaced images are kept only while a mark that needs them exists."""
    def roll_back(self, mark: _Mark) -> tuple[bool, list[tuple[int, _Row]]]:
        """Undo a slice of the changes after `mark`. Return whether all are undone, and the inserted rows that went."""
    def add_savepoint(self, name: str) -> None: ...
    def find_savepoint(self, name: str) -> tuple[int, _Mark, list[str]] | None:
        """Return a savepoint's position and mark, and the names up to it if it is at the transaction's start."""
    def keep_savepoints(self, count: int) -> None: ...
    @property
    def needs_history(self) -> bool: ...
    def fits_in_memory(self, size_bytes: int) -> bool: ...
    def read_history(self, start: int, size_bytes: int) -> tuple[bytes, int | None]:
        """Return about `size_bytes` of the encoded history, and where the rest starts."""
    def publish_changes(self, lsn: Lsn | None) -> None:
        """Tell PostgreSQL's sessions which rows the commit has written. A commit without redo has no `lsn`."""
    def watch_versions(self) -> None:
        """Have later commits record their rows, for `find_changes`. This must precede the read view."""
    def find_changes(self, table: int, key: _Row | None, key_kinds: Sequence[str]) -> tuple[bool, bool]:
        """Return whether commits after the read view may have written a row, or have inserted or deleted it.

        Without a `key`, any row of the table counts.
        """
    def list_tables_with_reused_keys(self) -> list[int]:
        """Return the tables in which it has inserted a key whose row others may have deleted after the read view."""
    def deactivate(self) -> None:
        """End the read view. The locks and rows stay."""
    def end(self) -> bool:
        """Release the rows and a slice of the locks, and return True if none remains."""

@final
class TableWrites:
    """A transaction's uncommitted rows of one table. `engine/rows/own_rows.py` describes their use."""

    row_count: int
    size_bytes: int
    is_spilled: bool
    #: Grows with every change.
    version: int
    #: The approximate size of the rows that :meth:`read_early_changes` has not returned, or 0 if it returns no more.
    unread_bytes: int
    #: The stored key at which the other changes start, or None if the early ones are outdated.
    early_end: bytes | None

    def find_write_from(self, key: _Row, start: int) -> int | None:
        """Return the position of a row's last write, if that is `start` or later."""
    def contains(self, key: _Row) -> bool: ...
    def find(self, key: _Row) -> tuple[bool, _Row | None]: ...
    def write(self, change: _Change) -> None: ...
    def search(self, index: str, values: _Row, limit: int | None) -> list[_Row]:
        """Return the rows that have `values` in an index that is up to date."""
    def update_index(self, index: str, compute_key: Callable[[_Row], _Row | None]) -> bool:
        """Add a slice of the rows that an index lacks, and return True if it is now up to date."""
    def read_rows(self, start: bytes, size_bytes: int) -> tuple[Rows, Rows, bytes | None]:
        """Return the written and the deleted rows from a stored key on, and the key at which the next part starts."""
    def read_net_changes(self, start: bytes, size_bytes: int) -> tuple[_NetChanges, bytes | None]: ...
    def read_early_changes(self, size_bytes: int) -> _NetChanges:
        """Return the next changes in key order, while a statement may be writing greater keys on another thread."""
    def list_net_changes(self) -> _NetChanges:
        """Return the changes in the order of their first writes. None may be spilled."""

@final
class LagSummary:
    """Has the percentiles (nearest rank) of the last 10,000 commits at most, or zeros without any."""

    @property
    def samples(self) -> int: ...
    @property
    def p50_ms(self) -> float: ...
    @property
    def p99_ms(self) -> float: ...
    @property
    def max_ms(self) -> float: ...

@final
class LagMeter:
    """Measures replica lag. Times are Unix microseconds: `now_us` by this machine's clock, others by the writer's."""

    #: A reader never reports a lag of 0, which identifies the writer.
    MIN_LAG_MS: float
    #: The routing endpoint bypasses a reader that lags by more than this.
    MAX_LAG_MS: int

    @property
    def vdl(self) -> Lsn: ...
    @property
    def in_sync_us(self) -> int:
        """All commits made before this time are visible here."""

    def set_offset(self, offset_us: int) -> None:
        """Set how far the writer's clock is ahead of this machine's."""

    def record_visible(self, commit_time_us: int, now_us: int) -> None: ...
    def lag_ms(self, now_us: int) -> float | None:
        """Return the current lag, or None before the first measurement. It grows while the stream is broken."""

    def lag_lsn(self, visible_lsn: Lsn) -> int:
        """Return the number of records that the writer has reported durable and that are not visible here."""

    def clear_samples(self) -> None: ...
    def summary(self) -> LagSummary: ...

@final
class RedoReceiver:
    """Reads one connection of the redo stream on its own thread, which installs records and answers heartbeats."""

    def __new__(cls, core: Core, lag: LagMeter, socket: HasFileno, next_lsn: Lsn, timeout_s: float) -> RedoReceiver: ...
    def close(self) -> None:
        """End the connection, and wait for the thread."""

    def fileno(self) -> int:
        """Return a descriptor that is readable when :meth:`take_frames` should be called."""

    def take_frames(self) -> tuple[list[tuple[int, bytes]], bool, Exception | None]:
        """Return the frames for Python, whether the thread waits for :meth:`resume`, and the error that ended it."""

    def resume(self) -> None: ...
    def take_status(self) -> dict[int, bytes]:
        """Return the newest bodies of HEARTBEAT, READ_VIEWS and PROGRESS that have arrived since the last call."""

    def send(self, frames: bytes) -> None: ...
    def report(self, cpu_percent: float, wants_heartbeat: bool) -> None:
        """Set the CPU use that ACK carries, and whether Python gets every heartbeat even while no redo arrives."""

@final
class RedoSender:
    """Frames a writer's redo and sends it to the readers on its own thread. See `redo/stream.py`."""

    def __new__(
        cls, core: Core, epoch: int, vdl: Lsn, ring_bytes: int, backlog_bytes: int, frame_bytes: int
    ) -> RedoSender: ...
    def start(self) -> None: ...
    def stop(self) -> None: ...
    def fileno(self) -> int:
        """Return a descriptor that is readable if there are warnings, or if the writer's role needs confirming."""

    def take_warnings(self) -> list[str]:
        """Return the messages to log, and reset the descriptor."""

    def wake(self) -> None:
        """Make the thread look at the core's deadline again."""

    def publish(self, last_lsn: Lsn, parts: Sequence[bytes]) -> None: ...
    def skip_to(self, last_lsn: Lsn) -> None:
        """Make every reader get the redo up to `last_lsn` from the volume."""

    def attach(
        self, socket: HasFileno, id: str, session_id: str, read_port: int, from_lsn: Lsn, greeting: bytes
    ) -> Lsn | None:
        """Send WELCOME, the records and the frames in `greeting`, or return the VDL if the records are gone."""

    def send_status(self, frames: bytes, topology: bytes) -> None:
        """Send `frames` after the published records. Heartbeats carry the msgpack in `topology` from now on."""

    def list_followers(self) -> list[dict[str, Any]]:
        """Return the fields of each `Follower`."""

    def take_skipped(self) -> dict[str, Lsn]:
        """Return the visible LSN of each reader that `skip_to` has disconnected since the last call."""

    def get_pressure(self) -> float:
        """Return the highest backlog of a reader, as a share of its limit."""

    def add_fault(self, reader: str | None, percent: float, duration_s: float) -> None:
        """Fail `percent` of the frames for and the connection attempts of `reader` (None: all)."""

    def should_fail(self, reader: str) -> bool: ...

@final
class RowSpool:
    """Sorts rows by the columns `order`, on disk beyond `memory_bytes`. Raises the errors of `spill_error`.

    If `is_keyed`, it instead sorts by the first column, which it removes from the rows.
    """

    is_spilled: bool

    def __init__(self, directory: Path, memory_bytes: int, order: Sequence[int], is_keyed: bool) -> None: ...
    def __len__(self) -> int: ...
    def add_rows(self, rows: Rows) -> None: ...
    def add_arrays(self, arrays: Sequence[object], are_decimal: Sequence[bool]) -> None:
        """Add the rows of an Arrow batch from DuckDB."""
    def read(self, start: int, count: int) -> Rows:
        """Return up to `count` rows, or a few megabytes. `start` is 0 or the end of the previous read."""

@final
class Statement:
    """Wraps a plan, or the name that `classify_native` gives a statement without one.

    `header` has a query's column packets and the next sequence number. Records contain `tag`.
    """

    def __init__(
        self, action: Plan | str, tag: object, template: Template, header: tuple[bytes, int] | None, warning_count: int
    ) -> None: ...
    def take_use(self) -> bool:
        """Return True if the core has run the statement since the last call."""
    @staticmethod
    def for_postgresql(
        action: PostgresqlCommand | str,
        tag: object,
        sql: bytes,
        command_tag: str,
        parameters: bytes,
        fields: list[bytes] | None,
    ) -> Statement:
        """Return a statement. `Interface` in `session/postgresql.rs` explains the last four arguments."""

@final
class PreparedText:
    """Holds the statements that serve the executions of a prepared statement."""

    def add(self, statement: Statement) -> None: ...
    def remove(self, statement: Statement) -> None: ...
    def allow_folding(self) -> None:
        """Let the folded statements of the session's cache serve the executions too."""

@final
class StatementCache:
    def __init__(self, has_ansi_quotes: bool = False) -> None: ...
    def add_postgresql(self, sql: str, types: Sequence[int], statement: Statement) -> None: ...
    def open_prepared(self, sql: bytes, context: bytes) -> PreparedText:
        """Return the cache's object for a text that was prepared in the database and sql_mode that `context` names."""
    def add_preparation(self, sql: str, text: PreparedText, parameter_count: int, response: bytes, tag: object) -> None:
        """Answer COM_STMT_PREPARE of `sql` with `response`, under a new id and with the session's status flags."""
    def add(self, sql: str, statement: Statement) -> None:
        """Use `statement` for the texts that differ from `sql` only in literals that its template accepts."""
    def remove(self, sql: str, statement: Statement) -> None: ...
    def remove_variant(self, key: bytes, statement: Statement) -> None: ...
    def remove_preparation(self, sql: str) -> None: ...
    def take_preparation_use(self, sql: str) -> bool:
        """Return True if the core has answered a COM_STMT_PREPARE of `sql` since the last call."""
    def add_variant(self, key: bytes, statement: Statement) -> None:
        """Use `statement` for the folded statements with this key whose literals its template accepts."""
    def clear(self) -> None: ...

def fold_long_statement(
    sql: bytes, values: _Row | None, max_byte: int, long_units: int, selection: Literal["all", "long", "plain_lists"]
) -> _LongStatement | None:
    """Return the fields of `LongStatement`, unless a string has a larger byte. A prepared statement has `values`.

    `Limits` in `folding/mod.rs` explains the last two arguments.
    """

def unpack_units(packed: bytes) -> _Row:
    """Return the values of all rows of an item of `LongStatement.packed`."""

def read_plain_parameters(body: bytes, types: bytes) -> list[Any] | None:
    """Return the values in the bytes after the id of a COM_STMT_EXECUTE, unless some are unusual or malformed."""

def fold_statement(sql: bytes, execution: tuple[bytes, bytes] | None, cache: StatementCache | None) -> _Folded | None:
    """Return the fields of `Folded`. `execution` has the bytes after the id of a COM_STMT_EXECUTE, and the types."""

def make_postgresql_template(sql: str) -> tuple[str, list[int], list[str]] | None:
    """Return a simple query with parameters in place of its literals, their types, and their values."""

@final
class PostgresqlCodec:
    """Converts values. The JSON lists the `Parameter` of each input and the `Type` of each output.

    Each method returns None if a value is unusual or invalid. `zone` is that of :class:`Program`, or None if unknown.
    """

    def __init__(self, json: str, zone: bytes | int | None) -> None: ...
    def decode(self, values: Sequence[str | bytes | None]) -> _Row | None:
        """Read the inputs. `bytes` are in binary format."""
    def format(self, row: _Row) -> list[str | None] | None:
        """Return texts that PostgreSQL reads as the outputs, with timestamptz in UTC."""
    def encode(self, rows: Sequence[_Row], formats: Sequence[int]) -> bytes | None:
        """Return the DataRow messages of some rows of outputs."""

@final
class PostgresqlCommand:
    def __init__(
        self,
        json: str,
        program: Program,
        write: WritePlan | None = None,
        returning: Program | None = None,
        on_conflict: tuple[Program, WritePlan] | None = None,
    ) -> None: ...

@final
class SessionState:
    """Holds the `SessionOptions` of equivalent sessions, and their replies by the value of autocommit and a command."""

    def __init__(self, options: SessionOptions, locking_cache: StatementCache, tag: object) -> None: ...
    def add_row(self, key: tuple[bool, bytes], statement: Statement, row: bytes) -> None: ...
    def add_transition(
        self, key: tuple[bool, bytes], statement: Statement | None, target: SessionState, modes: _Modes, tracked: bytes
    ) -> None:
        """Replay a SET statement, or without `statement` a reset, for as long as `target` exists."""

#: The value of autocommit, and the isolation level and the access mode of only the next transaction.
_Modes = tuple[bool, str | None, bool | None]

@final
class Session:
    """Runs one client's commands. Call :meth:`leave` before Python uses the session's state, and before dropping it."""

    id: int

    def __init__(self, core: Core, id: int, state: SessionState, client: object) -> None:
        """`client` identifies the session in its records."""
    def configure(self, state: SessionState, client: object) -> None: ...
    def set_values(self, values: SessionValues, scope: StatementScope) -> None: ...
    def get_state(self) -> tuple[Any, bool, str | None, bool | None]:
        """Return the tag of the current state, followed by the modes."""
    def is_disposable(self) -> bool:
        """Return True if a session whose socket is not lent may end without :meth:`leave`."""
    def enter(
        self,
        transaction: Transaction | None,
        last_statement_id: int,
        statement_room: int,
        modes: _Modes = ...,
        may_reset: bool = ...,
        allows_multi_statements: bool = ...,
    ) -> None:
        """Continue an open transaction, and the ids of prepared statements, of which the core may open some."""
    def take_prepared_changes(self) -> tuple[int, list[tuple[int, Any, bytes | None]]]:
        """Return the last id, and each changed statement's id, its tag if it is new, and its types unless closed."""
    def enter_postgresql(self, is_block: bool, started_us: int | None, may_end: bool) -> None:
        """Continue a PostgreSQL session. Unless it `may_end` the transaction, the core declines COMMIT and ROLLBACK."""
    def set_postgresql_statement(self, name: bytes, statement: Statement | None) -> None: ...
    def knows_postgresql_request(self, input: bytes) -> bool:
        """Return whether the input starts with a complete request for a compiled statement."""
    def take_postgresql_state(self) -> _PostgresqlState:
        """Return the fields of `PostgresqlState`. This follows :meth:`leave`."""
    def bind_prepared(self, id: int, text: PreparedText, types: bytes) -> None: ...
    def unbind_prepared(self, id: int) -> None: ...
    def execute(self, command: bytes, is_replicated_read: bool, has_more_results: bool = ...) -> bytes | None:
        """Return the response, which is empty if the command waits. Return None if Python must run the command."""
    def try_keep_waiting(self) -> bool:
        """Decline all new commands because the catalog has changed. Return True if a command waits for a lock."""
    def get_waiting_owner(self) -> int | None:
        """Return the id of the transaction if the command waits for a lock, and None if it waits for its commit."""
    def get_lock_time_left_s(self) -> float | None:
        """Return the time until the command's lock wait times out, or None if it waits for something else."""
    def resume(self) -> bytes | None:
        """Continue a command that waits for a lock, and return as :meth:`execute` does."""
    def lend_socket(self, socket: HasFileno, tls: TlsSession | None, link: LinkOptions | None, unread: bytes) -> None:
        """Serve the socket on a worker thread until :meth:`leave`. Raises OSError without a thread or descriptor."""
    def get_activity(self) -> tuple[float, RecordFields | None]:
        """Return the age of the last command, and its record if it is waiting."""
    def leave(self, is_killed: bool) -> _Departure:
        """Return the session's state. A waiting command is undone, and returned as unread unless it has failed."""

@final
class RunFile:
    """A file of a run, which stays in its store while this object exists. The methods block."""

    #: The chunk store has the file, and this process has pinned it.
    is_shared: bool

    @property
    def name(self) -> str: ...
    @property
    def size_bytes(self) -> int:
        """For a page of the manifest, this includes the files that it lists."""
    @property
    def index(self) -> str:
        """The index chunk of a page of the manifest, or an empty string for another file. A page is never local."""
    @property
    def parts(self) -> int: ...
    @property
    def is_local(self) -> bool: ...
    def verify(self) -> None:
        """Raise StoreError if a block of a local file is damaged."""
    def read_part(self, number: int) -> bytes: ...
    def encode_index(self) -> bytes:
        """Return the content of a page's index chunk, from the page itself."""
    def evict(self) -> None:
        """Free the file's pages. Its indexes and the blocks that are in use move to the disk cache."""
    def download(self, threads: int) -> None: ...

@final
class PageCache:
    """Stands in for the kernel's cache of a store's file, so that a test decides which reads wait."""

    def __init__(self) -> None: ...
    def clear(self) -> None: ...

@final
class Store:
    """Keeps tables in `file`, which is empty or has a saved state. Any thread may call the methods of these classes.

    A store that was opened from a saved state needs `read_saved` before any write.
    """

    memtable_bytes: int
    cache_bytes: int
    file_bytes: int
    #: The part of the file that is in use, and the part of that which only the saved state uses.
    used_bytes: int
    unfreed_bytes: int
    written_bytes: int
    blocks_read: int
    #: The runs that merges will take up, unless further writes follow.
    unmerged_runs: int
    #: The largest number of runs in one tree.
    most_runs: int
    merge_steps: int
    #: The blocks that came from shared files, the requests for those files, and their bytes.
    fetch_counts: tuple[int, int, int]
    #: Some files are not local, or the disk cache still has blocks.
    uses_objects: bool

    def __init__(
        self, file: IO[bytes], secret: bytes, cache_bytes: int, limit_bytes: int, page_cache: PageCache | None = None
    ) -> None: ...
    def set_objects(self, read: Callable[[str, int, int, int, bool], bytes]) -> None:
        """Set the reader of shared files. It takes a name, a part, an offset, a size, and whether to check the part.

        It raises StoreError if the part is lost, and any other error if a later attempt may succeed.
        """
    def stop_fetching(self) -> None:
        """Make all further fetches raise FetchError, also those that background work is repeating."""
    def export(self, tables: Sequence[tuple[Table, bytes]]) -> tuple[bytes, list[RunFile]] | None:
        """Return the root and the files of tables with their notes, unless one has got a new definition."""
    def open_shared(self, root: bytes) -> tuple[tuple[Lsn, int], list[SavedTable]]:
        """Return the position and the tables of an export."""
    def reseal_shared(self, root: bytes, secret: bytes, write: Callable[[str, int, bytes], object]) -> bytes:
        """Copy an export to new files under another secret, and return its root.

        `write` gets the name, the number and the content of each part. Raises its errors, StoreError or FetchError.
        """
    def write_pages(self, upload: Callable[[RunFile, bytes], bytes]) -> None:
        """Replace sequences of remote files by pages. Raises StoreError, FetchError, or what `upload` raises.

        `upload` stores and pins the file and the index chunk of each page, and returns the digest of that chunk.
        """
    def expand_pages(self) -> bool:
        """Replace the tables' pages by the files that they list, and return whether there were any."""
    def list_files(self) -> list[RunFile]: ...
    def set_overflow(self, is_overflowing: bool, merges_remote_files: bool) -> None:
        """Say whether the caller evicts files to make room, and whether merges may read those that are not local."""
    def keep_snapshots(self) -> None:
        """Keep the versions of old snapshots from now on, whatever space and time they cost."""
    def maintain_cache(self, is_needed: bool) -> bool:
        """Write, index or empty some of the disk cache. Return True if more work is left."""
    def note_change(self) -> None:
        """Make the next save due although no commit has come."""
    def read_saved(self) -> tuple[str, list[SavedTable]]:
        """Return the volume and the tables of the last save."""
    def open_table(self, saved: SavedTable, schema: _Schema, indexes: Sequence[int | None] | None = None) -> Table: ...
    def create_table(self, schema: _Schema) -> Table: ...
    def get_position(self) -> tuple[Lsn, int]:
        """Return the LSN and the time of the newest commit that the store may have rows of."""
    def advance(self, lsn: Lsn, commit_time_us: int) -> None:
        """Move the position forward. This must precede the rows of that commit."""
    def save(self, volume: str, tables: Sequence[tuple[Table, bytes]], spares_disk: bool) -> bool:
        """Make the position and `tables` durable, each with a note. Return False if one of them has been redefined."""
    def hurry(self) -> None:
        """Let a running save use the disk's full speed."""
    def close(self) -> None:
        """Wait for the running save, and refuse later writes."""
    def flush(self, horizon_lsn: Lsn, moves_all: bool = False) -> int:
        """Move the row versions up to `horizon_lsn`, or all, to the file. Return the number of bytes freed."""
    def merge(self, quiet_s: float) -> bool:
        """Merge about 4 MiB of runs. Return False if no merge can run. A `quiet_s` of 0 makes every table quiet."""
    def set_file_limit(self, limit_bytes: int) -> None: ...

@final
class Table:
    """Reads return None if `lsn` is too old, a key has the wrong type, or they would take too long."""

    memtable_bytes: int
    has_unbuilt_indexes: bool
    #: Grows whenever the result of :meth:`sample_values` changes.
    value_stats_version: int
    #: Some rows are not on the disk, so a flush would fetch those that a change without `before` replaces.
    needs_before_images: bool

    def get(self, key: _Row, lsn: Lsn) -> Rows | None: ...
    def scan(
        self,
        index: int,
        ranges: Sequence[tuple[_Row, _Row]],
        lsn: Lsn,
        limit: int,
        offset: int,
        backwards: bool,
        sort_by_key: bool,
    ) -> Rows | None:
        """Read `ranges` of an index. Both bounds are inclusive, and may be prefixes of a key."""
    def apply(
        self,
        deleted: Iterable[_Row],
        rows: Iterable[_Row],
        lsn: Lsn,
        horizon_lsn: Lsn,
        batches: Sequence[_Batch] = ...,
        before: _Before | None = None,
    ) -> None:
        """Add the commit `lsn` without I/O. No open snapshot is older than `horizon_lsn`."""
    def redefine(
        self,
        schema: _Schema,
        columns: Sequence[int | None],
        indexes: Sequence[int | None],
        added: _Batch | None,
        lsn: Lsn,
        snapshots: Sequence[Lsn] = ...,
        is_fork: bool = False,
    ) -> Table:
        """Return the same rows under a new definition, which replaces this one from the commit `lsn` on.

        With `is_fork`, this table stays, and the result is an independent one. The older `snapshots` can still open a
        `RunView` of the result.

        `columns` and `indexes` have the old position of each column and the old number of each secondary index, or None
        for a new one. `added` is one row with the values of the new columns. A new index needs a build.
        """
    def collect(
        self,
        records: Records,
        deleted: Iterable[_Row],
        rows: Iterable[_Row],
        batches: Sequence[_Batch],
        before: _Before | None = None,
    ) -> None: ...
    def ingest(self, records: Records, lsn: Lsn, horizon_lsn: Lsn) -> None:
        """Move collected records of the commit `lsn` straight to the file."""
    def encode_for_load(self, batches: Sequence[_Batch]) -> Records: ...
    def begin_load(self, directory: Path) -> Filler:
        """Prepare the load, which sorts in a temporary file in `directory`."""
    def begin_build(self, directory: Path, lsn: Lsn) -> Filler:
        """Prepare to build the indexes that were added up to the commit `lsn`."""
    def list_hot_keys(self, limit: int) -> list[list[bytes]]:
        """Return, for each index, one key from each block that is in memory. The result has at most `limit` keys."""
    def warm(self, keys: Sequence[Sequence[bytes]]) -> None:
        """Fetch the shared blocks for the hot keys of another copy of the table. This blocks."""
    def prefetch(self, index: int, start: bytes) -> bytes | None:
        """Read some pages of an index into the cache. Return the next call's `start`, or None at the end."""
    def sample_values(self) -> list[tuple[str, bool]]:
        """Return for each column a text with its kinds of characters, and whether it has had an irregular date.

        The kinds are lower-case letters, upper-case letters, control characters, and each character beyond ASCII.
        """
    def finish_load(self, min_lsn: Lsn) -> None: ...
    def drop(self) -> None: ...

@final
class RunView:
    """Keeps a table's rows as of an LSN until it is closed. Reads block, and release the GIL."""

    #: All files of the rows are on the disk.
    is_local: bool

    @staticmethod
    def open(table: Table, lsn: Lsn) -> RunView | None:
        """Return None if `lsn` is too old for the table."""
    def close(self) -> None:
        """Make further reads raise FetchError, also those of its scans."""
    def scan(self, index: int, ranges: Sequence[tuple[_Row, _Row]]) -> ColumnScan:
        """Prepare to read at least the rows that `Table.scan` would find, in the order of their primary keys."""

@final
class ColumnScan:
    is_finished: bool

    def take_part(self) -> ScanPart:
        """Return the next keys. Different threads may read different parts."""

@final
class ScanPart:
    is_finished: bool

    def read_rows(self) -> Rows: ...
    def read(self, columns: str) -> tuple[int, list[list[bytes]]]:
        """Return a number of rows, and their Arrow buffers. `columns` lists positions and types as JSON."""

@final
class SavedTable:
    note: bytes

@final
class Records:
    size_bytes: int

@final
class MissedPages:
    def fetch(self) -> None:
        """Wait until the pages are in memory. If that fails, the repeated read raises the error."""
    @property
    def is_remote(self) -> bool:
        """True if the pages belong to a shared file that is not on the disk."""
    def start_fetch(self, on_fetched: Callable[[], object]) -> bool:
        """Have a thread of the core call `fetch` and then `on_fetched`. Return False if too many fetches wait."""

def call_without_waiting[Result](read: Callable[[], Result]) -> Result | MissedPages:
    """Call `read`, whose reads of the store raise BlockingIOError instead of waiting for the disk."""

def release_unused_memory() -> None:
    """Return the core's freed memory to the system. Its allocator otherwise does that only while it is busy."""

STORE_FORMAT_VERSION: int

@final
class IndexCheck:
    """Compares the runs of a loaded table's secondary indexes with those of its rows."""

    def __new__(cls, table: Table) -> IndexCheck: ...
    def save(self) -> bytes:
        """Return the progress, which includes a key of the table."""
    def resume(self, saved: bytes) -> None:
        """Continue a check of the same rows. Raises StoreError."""
    def step(self) -> list[int] | None:
        """Read on, and at the end return the numbers of the indexes that differ. Raises StoreError or FetchError."""

@final
class Filler:
    """Loads a new table or builds new indexes, while commits continue."""

    written_share: float

    def load(self, rows: Records) -> None:
        """Take initial rows, in any order. They never replace rows of commits."""
    def build(self) -> bool:
        """Index some of the stored rows. Return False when none is left."""
    def finish(self, after_part: Callable[[], None] | None = None) -> None:
        """Write the rows and index entries in key order. Raises StoreError, also if `after_part` fails."""

@final
class WeightTable:
    """Holds a table of `catalog/collations/unicode/tables.py`, which docs/internals/formats.md describes."""

    def __init__(
        self,
        base: WeightTable | None,
        levels: int,
        runs: tuple[list[int], list[int], list[int], list[int]],
        weights: list[int],
        spellings: tuple[list[int], list[int]],
        contractions: dict[str, list[int]],
    ) -> None: ...

def register_charset(codec: str, runs: Runs) -> None:
    """Give the core the table from code point to code of a character set that extends ASCII."""

@final
class Collation:
    """Holds the rules of each kind of key, with a translation table for ASCII strings if one applies."""

    def __init__(
        self,
        pads: bool,
        max_byte: int,
        equality: tuple[CollationRules, bytes | None],
        order: tuple[CollationRules, bytes | None],
    ) -> None: ...
    def compute_equality_key(self, text: str) -> str: ...
    def compute_sort_key(self, text: str) -> bytes: ...
    def compute_weight_string(self, text: str) -> bytes:
        """Return MySQL's WEIGHT_STRING. Raise ValueError if the collation sorts without a table of weights."""
    def is_ambiguous(self, text: str) -> bool: ...

@final
class Tokenizer:
    """Splits text into words or ngrams. A token's key is its equality key in `collation`, or else its text."""

    def __init__(
        self, ngram_size: int | None, folds_case: bool, collation: Collation | None, stopwords: Sequence[str]
    ) -> None: ...
    def list_words(self, texts: Sequence[str]) -> list[list[str]]:
        """Return the keys of the indexed tokens of each text."""
    def parse(self, mode: str, text: bytes) -> TextQuery:
        """Parse a search string. Raises ValueError with MySQL's error number and message."""

@final
class TextQuery:
    """Holds a parsed search string, whose terms are numbered."""

    def list_counted(self, texts: Sequence[str]) -> list[list[int]]:
        """Return the terms of each text, as often as it counts for them. In an expansion, it must match."""
    def rank(self, rows: int, counts: Sequence[tuple[int, int]], texts: Sequence[str]) -> list[float]:
        """Return the relevance of each text, given the table's number of rows and the count of each term."""

@final
class Program:
    """Holds a program of the row executor. `native/src/exec/plan.rs` defines the JSON document.

    `zone` is the file of the session's time zone, or its fixed offset in seconds. `functions` has the pure function of
    each request, which the core may call on the event loop. `tables` has the id for each of the code's placeholders.
    """

    def __init__(
        self,
        json: str,
        constants: _Row,
        collations: Sequence[Collation],
        zone: bytes | int,
        functions: Sequence[Callable[..., object] | None],
        tables: Sequence[int] = ...,
    ) -> None: ...
    def describe_code(self) -> tuple[int, int]:
        """Return the address and the bytes of the code, which programs with the same document share."""
    def should_skip(self) -> bool:
        """Return True if the recent executions have given up late, so that this one would probably do so too."""

class Execution:
    """Runs a query's program. `tables` has each of its tables with an LSN, or None for one that isn't readable."""

    #: The execution has taken a lock that the transaction didn't have.
    has_new_locks: bool
    #: The last step has declined because it has joined the queue of a lock.
    is_queued: bool
    #: DuckDB is estimated to be faster, but `set_work_limit` has overridden the budget.
    prefers_duckdb: bool

    def __init__(
        self,
        program: Program,
        params: _Row,
        tables: Sequence[tuple[Table, int] | None],
        uses_real_time: bool,
        max_string_bytes: int,
        skips_locks: bool,
    ) -> None: ...
    def step(
        self, transaction: Transaction | None, is_on_worker: bool = False
    ) -> list[_Row] | tuple[int | None, _Row] | str | None:
        """Run on, and return the rows, a request's number and arguments, or why it declined. Raises StoreError.

        A request without a number only lets other sessions run. None means that a batch of packets is ready. A step on
        a worker thread is longer, and releases the GIL.
        """

    def encode_with(self, encoder: PacketEncoder, is_binary: bool, is_streamed: bool) -> None:
        """Return all but small results as packets. Only if it `is_streamed` may the execution decline after a batch."""

    def link(self, links: Links, options: ProgramOptions) -> None:
        """Let the core invoke these stored programs by itself."""
    def read_at(self, position: int) -> None:
        """Leave out the transaction's writes from `position` on, which a mark must hold."""
    def start_budget(self) -> None:
        """Replace the fixed limit on work with a comparison to DuckDB's cost. Call this after `encode_with`."""

    def take_packets(self) -> tuple[bytearray, bytes]:
        """Return the fields of `EncodedRows` for the batch that is ready."""

    @property
    def is_finished(self) -> bool:
        """The last step has returned the rows, or the last batch."""

    def answer(self, rows: Sequence[_Row], work: int) -> None:
        """Answer the last request, whose cost counts as `work`. A value is one row with one column."""

    def supply(self, rows: Sequence[tuple[_Row, _Row]], key_kinds: Sequence[str], is_partial: bool) -> None:
        """Add normalized keys and their rows to those of the locking search that has asked for them."""

    def set_work_limit(self, max_work: int | None) -> None: ...
    def allow_list_work(self, list_work: int) -> None:
        """Raise the limits for `LongStatement.list_work`. Call this after `start_budget`."""

    def start_trace(self) -> None: ...
    def read_trace(self) -> tuple[list[int], list[tuple[int, int, int, int, list[int], bool]]]:
        """Return the labels of the candidates that have run, the most recent last, and each cursor's `LoopTrace`."""

    def recover(self) -> bool:
        """Continue with the program's other form of an operation that has failed. Return False if it has none."""

    @property
    def found_rows(self) -> int: ...

class Plan:
    """Holds a statement that the core can run by itself. `native/src/command/mysql.rs` defines the JSON document."""

    def __init__(
        self,
        program: Program | None,
        writes: Sequence[WritePlan],
        json: str,
        links: Links,
        expressions: Sequence[Program] = (),
    ) -> None: ...

@final
class ControlFlow:
    """Holds the instructions of a stored program. `native/src/command/routine/code.rs` defines the JSON document."""

    def __init__(self, json: str) -> None: ...

@final
class Routine:
    """Holds the compiled steps of a stored program. `variables` is JSON."""

    def __init__(self, flow: ControlFlow, variables: str, zone: bytes | int) -> None: ...
    def add_step(
        self,
        position: int,
        locks: int,
        step: ProgramStep | None,
        reads: Sequence[str],
        values: SessionValues,
        shape: str | None,
    ) -> bool:
        """Add a variant for the current types of the user variables `reads`. Return False if only Python can run it.

        `shape` has the `ShapeRules` of dynamic SQL as JSON, with which the variant serves texts like the current one.
        """
    def find_variant(self, position: int, locks: int, values: SessionValues) -> int | None:
        """Return the number of the instruction's variant that serves the session, in the order of their addition."""

@final
class SessionValues:
    """Holds the core's copy of a session's user variables, and the values of CONNECTION_ID() and USER()."""

    def __init__(self, connection_id: int, user: bytes | None) -> None: ...
    def set(self, name: str, value: object, collation: str | None) -> None: ...
    def has_values(self, names: Sequence[str]) -> bool:
        """Return False if only Python has the value of one of these variables."""
    def hide(self, name: str) -> None:
        """Note that only Python has the variable's value."""
    def remove(self, name: str) -> None: ...
    def set_statement(self, name: str, sql: str, origin: str) -> None: ...
    def read_literals(self, source: str) -> tuple[list[Any], bool] | None:
        """Return the literals at a `TextSource`, and whether one has an unusual spelling. None if that is unclear."""
    def take_changes(self, of_statements: bool = ...) -> list[tuple[str, Any, str | None]]:
        """Return the name, value and collation of each variable that the core has assigned since the last call.

        A named statement has its origin instead of a collation, or None if it is deallocated.
        """

@final
class Links:
    """Holds the stored programs that a statement invokes. See `Link` in `sql/routines/compiled.py`."""

    def __init__(self, programs: Sequence[tuple[str, Sequence[bool], Routine]]) -> None: ...

@final
class Frame:
    """Runs one invocation of a stored program. Conditions are `RaisedCondition`s, with None for a standard message."""

    position: int
    has_returned: bool
    #: The number of warnings and notes of the last statement, unless a handler has caught one.
    unhandled_count: int
    #: The condition of the innermost running handler.
    handled: _Row | None

    def __init__(self, flow: ControlFlow, core: Core, session: int, is_nested: bool) -> None: ...
    def run(
        self,
        routine: Routine,
        scope: Transaction | tuple[str, bool],
        options: ProgramOptions,
        results: tuple[int, int, int],
        is_single: bool,
    ) -> tuple[Literal["ended", "paused", "declined"], tuple[int, int, int]]:
        """Run some instructions, or a single one. `results` are ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID().

        Without a transaction, `scope` has the isolation level and autocommit, and all writes decline.
        """
    def take_diagnostics(self) -> tuple[bool, list[_Row], list[str]]:
        """Return True and the new content of the diagnostics area, or False and the conditions to remove.

        The last item has the variables whose values were rounded afterwards.
        """
    def proceed(self, is_true: bool, unhandled_count: int) -> None:
        """End the instruction that Python has run. `is_true` is the result of a test."""
    def try_handle(self, position: int, condition: _Row) -> bool:
        """Enter the handler for a condition of an instruction, if there is one."""
    def get(self, variable: int) -> Any: ...
    def set(self, variable: int, value: object) -> None: ...
    def get_cursor_columns(self, cursor: int) -> Sequence[Any] | None: ...
    def add_cursor_rows(self, cursor: int, columns: Sequence[object], rows: Sequence[_Row]) -> None:
        """Append rows to a cursor, and open it if it is closed."""
    def fetch(self, cursor: int) -> _Row | None: ...

@final
class TableDescription:
    """Holds a `Table` of `native/src/write/description.rs`."""

    def __init__(self, json: str, keys: Program, programs: Sequence[Program], initial: _Row) -> None: ...

@final
class WritePlan:
    """Holds a `Plan` of `native/src/write/description.rs`."""

    def __init__(self, table: TableDescription, json: str, programs: Sequence[Program], constants: _Row) -> None: ...

#: The rows that an operation has produced, or the name, the table and the arguments of a request.
type _WriterStep = list[_Row] | tuple[Request, int | None, list[Any]]

@final
class RowWriter:
    """Runs the operations of one statement. An input value that is `default` stands for the keyword DEFAULT."""

    def __init__(
        self,
        plan: WritePlan,
        transaction: Transaction,
        literals: Sequence[object],
        default: object,
        options: WriterOptions,
    ) -> None: ...
    def link(self, links: Links, options: ProgramOptions) -> None:
        """Let the core invoke these stored programs by itself."""
    def start(
        self, operation: Operation, rows: Sequence[Sequence[object]], slice_s: float | None = None
    ) -> _WriterStep:
        """Begin an operation. With `slice_s`, it runs without the GIL, and skips the pauses of that time."""
    def resume(self, slice_s: float) -> _WriterStep:
        """Continue after a pause, without the GIL, and skip the pauses of `slice_s`."""
    def answer(self, answer: Sequence[_Row] | TableDescription | None) -> _WriterStep: ...
    def skip_row(self) -> _WriterStep:
        """Answer with an error that IGNORE has turned into a warning."""
    def get_counts(self) -> _WriteCounts: ...
    def set_counts(self, counts: _WriteCounts) -> None: ...
    def expect_rows(self, count: int) -> None:
        """Set the number of ids to reserve when the first one is needed."""
    def expect_empty_table(self) -> None:
        """Have the writer look for primary keys only among the transaction's rows."""
    def summarize_insert(self, has_several_rows: bool, warnings: int, function_id: int) -> tuple[int, int, str]:
        """Return the affected rows, the insert id and the message for the client."""

def set_checkpoint_reserve(size_bytes: int) -> None:
    """Make the core's temporary files leave this much more of their disk free."""

def summarize_update(matched: int, changed: int, counts_found_rows: bool, warnings: int) -> tuple[int, int, str]: ...
def watch_quarantine(directory: Path, key: bytes, hides_messages: bool) -> None:
    """Record the statement that aborts this process in `directory`, and refuse those that are recorded there.

    `key` is that of the digests. With `hides_messages`, a panic logs only its location. Raises OSError.
    """

@final
class StatementIdentity:
    """Identifies a statement exactly, for the quarantine."""

    def __init__(self, database: bytes, text: bytes, values: Sequence[bytes | None]) -> None: ...
    @staticmethod
    def get_running() -> StatementIdentity | None: ...
    def call[Result, *Arguments](self, function: Callable[[*Arguments], Result], *arguments: *Arguments) -> Result:
        """Call `function` while this is the thread's running statement."""
    def find_refusal_s(self) -> int | None:
        """Return for how many more seconds the statement is refused, if it is."""

def quote_with_backticks(sql: bytes, has_backslash_escapes: bool) -> bytes:
    """Replace the double quotes around names with backticks."""

def split_command(command: bytes, has_backslash_escapes: bool, has_ansi_quotes: bool) -> tuple[int, int] | None:
    """Return the end of a COM_QUERY's first statement and the start of the next, if they can run separately."""

def renumber_packets(packets: bytes, sequence: int) -> tuple[bytes, int]:
    """Number the packets from `sequence` on, and also return the number after them."""

def split_literals(sql: str) -> tuple[tuple[str, ...], list[Any], bool] | None:
    """Return the fields of `Cut`, or None if the text must be tokenized."""

@final
class TextRows:
    """The rows of a VALUES list or of delimited text. Large texts are read without the GIL."""

    @staticmethod
    def read_values(text: bytes) -> tuple[TextRows, bytes, tuple[int, int, int], int] | None:
        """Return the cells of the rows that `text` starts with, their sample, its `Folded.values`, and their end.

        Return None if the text must be tokenized. It is UTF-8, encoded with surrogatepass.
        """
    @staticmethod
    def read_lines(
        text: bytes, delimiters: Sequence[bytes], lines_to_skip: int, is_last: bool
    ) -> tuple[TextRows, int, int]:
        """Return the complete lines, their end, and how many lines remain to be skipped.

        `delimiters` are the field terminator, the quote, the escape character, the line prefix and the line terminator.
        """
    def __len__(self) -> int: ...
    @property
    def width(self) -> int:
        """The number of values in the first row."""
    @property
    def size_bytes(self) -> int: ...
    def has_one_value(self, position: int) -> bool:
        """Return whether the rows agree in a cell, apart from NULLs."""
    def encode(self, start: int, stop: int, fields: Sequence[tuple[bool, bool]]) -> Rows | None:
        """Return a slice of the rows. Each field says whether it is binary, and whether it accepts NULL.

        Return None for a row of another width, or with a NULL that is not accepted.
        """
    def list_literals(self, start: int, stop: int, hex_class: type[bytes]) -> list[Any]:
        """Return the literals of a slice of the rows, as one list."""
    def list_lines(self, start: int, stop: int, errors: str) -> list[list[str | None]]:
        """Return the fields of a slice of the lines. `errors` is the error handler for invalid UTF-8."""

@final
class LogFile:
    """Holds a file open for a `VolumeLog`, with descriptors of its own."""

    def __init__(self, descriptor: int, path: Path, is_writable: bool) -> None: ...
    @staticmethod
    def simulate(number: int) -> LogFile:
        """Return a file that the steps of a `LogJob` identify by `number`."""

@final
class OpenCopy:
    """A copy to which a storage service appends. `segment` is a `NewSegment` of storage/remote/copy_appender.py.

    Methods wait for a write in flight. All but `close` raise the copy's first failure, as OSError or StorageError.
    """

    def __new__(cls, id: int, fence: bytes, start_lsn: Lsn, segment: object) -> OpenCopy: ...
    def find_next_segment_start(self, body_bytes: int) -> Lsn | None:
        """Return the next LSN if a batch of this size needs a new segment."""
    def begin_segment(self, start_lsn: Lsn, segment: object) -> None: ...
    def append(self, first_lsn: Lsn, last_lsn: Lsn, fields: bytes, body: bytes) -> int:
        """Write and sync a batch, check the fence and the paths, and return the segment's free bytes."""
    def sync(self) -> None: ...
    def check(self) -> None: ...
    def close(self) -> None: ...

@final
class Appender:
    """The service's end of an append stream. One thread uses it."""

    def __new__(cls, journal_bytes: int, round_s: float, after_batches: int, retry_s: float) -> Appender: ...
    def set_copies(self, copies: dict[int, OpenCopy]) -> None: ...
    def begin_journal(self, file: LogFile, seed: int, links: dict[int, LogFile]) -> None: ...
    def end_journal(self) -> str | None:
        """Stop using the journal, and return its error if it has failed."""
    def append(self, request: bytes, now_s: float) -> bytes | tuple[list[int], int, bool]:
        """Return the response, or what `AppendService.serve` returns. For the simulator, like the next method."""
    def sync_if_due(self, now_s: float) -> float | None: ...

@final
class AppendService:
    def __new__(cls, socket: DetachedSocket, roster: Path) -> AppendService: ...
    def serve(self, appender: Appender) -> tuple[list[int], int, bool]:
        """Answer requests without the GIL, until one needs Python or follows a change of the roster's file.

        Return the arguments for `DiskAppender.prepare`. Raises OSError when the connection ends.
        """

@final
class AppendPipeline:
    """The writer's end of an append stream."""

    def __new__(cls, log: VolumeLog) -> AppendPipeline: ...
    def start(self, socket: DetachedSocket, timeout_s: float) -> None:
        """Start the thread that serves the socket until `close`. The simulator calls the last three methods instead."""
    @property
    def failure(self) -> str | None: ...
    def attach(self, copy: int, handle: int) -> LogLink:
        """Set the handle of a copy's later requests, and return the link to which the copy can be granted."""
    def close(self) -> None: ...
    def take_request(self) -> bytes | None: ...
    def handle_response(self, response: bytes) -> None: ...
    def fail(self, reason: str) -> None: ...

@final
class LogLink:
    """Carries a `VolumeLog`'s batches to another machine."""

@final
class LogBatch:
    @property
    def first_lsn(self) -> Lsn: ...
    @property
    def last_lsn(self) -> Lsn: ...
    def encode(self) -> tuple[bytes, bytes]:
        """Return the header without its checksum, and the body. Raises OSError if a spilled record can't be read."""

@final
class LogJob:
    def list_steps(self) -> list[tuple[str, int, bytes, int]]:
        """Return the kind, the file, the data and the offset of each step (see `volume/job.rs`)."""

@final
class CopyProgress:
    """Describes a copy of a `VolumeLog`. It is busy while a write or a request of the log is in flight."""

    @property
    def scl(self) -> Lsn: ...
    @property
    def free_bytes(self) -> int: ...
    @property
    def queued_batches(self) -> int: ...
    @property
    def is_live(self) -> bool: ...
    @property
    def is_granted(self) -> bool: ...
    @property
    def is_busy(self) -> bool: ...

@final
class LogNotices:
    """Says which copies need their threads, and whether it is time to compare their latencies."""

    @property
    def copies(self) -> list[int]: ...
    @property
    def warnings(self) -> list[str]: ...
    @property
    def has_latencies(self) -> bool: ...
    @property
    def vdl(self) -> Lsn | None: ...

@final
class VolumeLog:
    """Drives the log's state machine, which `volume/machine.rs` documents. Only `take_notices` waits.

    `options` is a `VolumeOptions`, and `key` a `WriterKey` or None. A simulated log has no threads and no clock.
    """

    def __init__(
        self, epoch: int, recovered_lsn: Lsn, fence: bytes, options: object, key: object, *, is_simulated: bool = False
    ) -> None: ...
    @property
    def epoch(self) -> int: ...
    @property
    def vdl(self) -> Lsn: ...
    @property
    def complete_lsn(self) -> Lsn: ...
    @property
    def last_lsn(self) -> Lsn: ...
    @property
    def has_batch_in_flight(self) -> bool: ...
    @property
    def may_grow(self) -> bool: ...
    @property
    def batches(self) -> int: ...
    @property
    def appended_bytes(self) -> int: ...
    def append_group(self, commits: Sequence[Sequence[bytes]]) -> list[Lsn]: ...
    def list_pending(self) -> list[tuple[Lsn, bool, bytes]]:
        """Return the LSN, the end-of-commit flag and the payload of each queued record."""
    def set_writable(self, has_quorum: bool, has_full_disks: bool) -> None: ...
    def set_room(self, room_bytes: int) -> None:
        """Make `may_grow` false once this much more has been appended."""
    def report_vdl(self) -> None:
        """Include new VDLs in the notices from now on."""
    def has_notices(self) -> bool: ...
    def take_notices(self, timeout_s: float) -> LogNotices: ...
    def announce(self) -> None:
        """Report a VDL that `regroup`, `join` or `complete_held_batch` has advanced. The caller holds no lock."""
    def check_paths(self) -> None: ...
    def fence(self) -> None: ...
    def close(self) -> None: ...
    def regroup(self, sets: Sequence[Sequence[int]], needed: int) -> None: ...
    def keep_recent_batches(self) -> None: ...
    def join(self, copy: int, scl: Lsn) -> bool: ...
    def withdraw(self, copy: int) -> None: ...
    def get_progress(self, copy: int) -> CopyProgress: ...
    def set_scl(self, copy: int, scl: Lsn) -> None: ...
    def set_free_bytes(self, copy: int, free_bytes: int) -> None: ...
    def take_latency_s(self, copy: int, now_s: float) -> tuple[float | None, float | None]:
        """Return the mean latency since the last call, and the age of the oldest write in flight."""
    def raise_sync_error(self, copy: int) -> None:
        """Raise the OSError of a failed sync of the copy's segment, if there was one."""
    def set_segment(self, copy: int, segment: object) -> None:
        """Describe a held copy's `OpenSegment`."""
    def grant(self, copy: int) -> None: ...
    def grant_link(self, copy: int, link: LogLink) -> int: ...
    def revoke(self, copy: int) -> None: ...
    def start_held_batch(self, copy: int) -> LogBatch | None: ...
    def complete_held_batch(self, copy: int, last_lsn: Lsn) -> None: ...
    def reserve_boundary(self, copy: int, lsn: Lsn) -> Lsn: ...
    def add_journal(self, file: LogFile, seed: int) -> int: ...
    def join_journal(self, copy: int, journal: int, link: LogFile) -> None: ...
    def retire_journal(self, journal: int) -> None: ...
    def has_journal(self, journal: int) -> bool: ...
    def is_journal_writing(self, journal: int) -> bool: ...
    def set_simulated_time(self, now_s: float) -> None: ...
    def take_simulated_jobs(self) -> list[LogJob]: ...
    def finish_simulated_job(self, job: LogJob, errno: int, fences: Sequence[bytes], has_moved: bool) -> None: ...

def is_query(text: bytes) -> bool: ...
def is_kill(text: bytes) -> bool: ...
def ends_transaction(text: bytes) -> bool: ...
def ends_lost_transaction(text: bytes) -> bool:
    """Return True for ROLLBACK of a whole transaction, XA COMMIT and XA ROLLBACK."""

def is_worth_reader(text: bytes) -> bool:
    """Return False for a query that needs the writer, or reads only the session's own state."""

def may_commit(payload: bytes, text: bytes, autocommit: bool, in_transaction: bool) -> bool:
    """Return True unless the command certainly makes nothing durable."""

@final
class SharedState:
    """Holds a routed session's state as of its last completed command. `flags` are those of the last report."""

    lsn: Lsn
    flags: int
    counters: tuple[int, int, int]

    def set_counters(self, counters: tuple[int, int, int]) -> None: ...
    def get(self, key: str) -> bytes | None: ...
    def get_text(self, payload: bytes) -> bytes:
        """Return the beginning of the SQL text that a command runs or prepares, or b"" if it has none."""
    def close_statement(self, payload: bytes) -> None: ...
    def may_be_read(self, payload: bytes, writer: StateCopy | None, reader: StateCopy | None) -> bool:
        """Return True if a reader should be asked to run the command."""

@final
class StateCopy:
    """Tracks how much of the state one instance has, and that instance's last report."""

    flags: int
    isolation: str | None
    #: The session has a transaction or other state that exists only on this instance.
    is_pinned: bool
    is_same_login: bool

    def __init__(self, state: SharedState) -> None: ...
    def catch_up(self) -> dict[str, bytes | None]:
        """Return the changes that the instance lacks, and assume that it gets them."""
    def publish(self, changes: dict[str, bytes | None] | None) -> None:
        """Record changes that the instance has made. It must have caught up before it made them."""
    def record(self, body: bytes) -> None:
        """Record the report in a DONE frame. Raises ValueError if it is malformed."""
    def encode_command(self, payload: bytes, options: int, read_only_isolation: str | None) -> bytes:
        """Return the frame of a command, with the changes that the instance lacks."""

@final
class Relay:
    """Runs a thread that relays routed sessions. `core/types.py` names the fields of the tuples."""

    def __init__(self, slow_read_s: float) -> None: ...
    def fileno(self) -> int:
        """Return a descriptor that becomes readable when sessions have stopped."""
    def close(self) -> None: ...
    def outdate_routes(self) -> None: ...
    def lend(
        self,
        id: int,
        client: tuple[HasFileno, TlsSession | None],
        writer: tuple[HasFileno, StateCopy],
        reader: tuple[HasFileno, StateCopy] | None,
        options: RelayOptions,
    ) -> None: ...
    def list_stopped(self) -> list[int]: ...
    def list_activity(self) -> list[tuple[int, float, int, int]]:
        """Return each session's id, its idle time, and its numbers of statements on the writer and on the reader."""
    def take_back(self, id: int) -> _RelayDeparture: ...
