from collections.abc import Callable, Iterable, Sequence
from typing import IO, Any, TypeAlias, final, overload

_Row: TypeAlias = tuple[Any, ...]
#: The positions and values of an index's leading integer columns. Empty means unbounded.
_Bound: TypeAlias = Sequence[tuple[int, int]]
#: A row count, and each column's Arrow buffers: validity, fixed-width values or offsets, and string data.
_Batch: TypeAlias = tuple[int, list[tuple[bytes, bytes, bytes]]]

class StoreError(Exception):
    """The store's file is full, damaged or unreadable. The whole store must be replaced."""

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
class TlsSession:
    """Holds the TLS state of one connection, which any thread may use."""

    is_established: bool
    cipher_suite: int
    version: str

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Return the data of the records that are now complete. After a TlsError, every call raises it again."""
    def encrypt(self, plaintext: bytes) -> bytes:
        """Return the pending protocol records, followed by the records for `plaintext`."""
    def close(self) -> None:
        """Queue the close_notify alert."""

def register_zero_dates(zero_date: type[Any], decode: Callable[[int, int | None], Any]) -> None:
    """Set the class of zero dates, and the function that builds one from a day number and a time of day."""

@final
class Rows(Sequence[_Row]):
    """Holds the encoded rows that a scan found. Each access creates new tuples."""

    def __len__(self) -> int: ...
    @overload
    def __getitem__(self, index: int) -> _Row: ...
    @overload
    def __getitem__(self, index: slice) -> Rows: ...
    def column(self, position: int) -> list[Any]: ...
    def translate_column(self, position: int, table: bytes, unmapped: int, trims: bool) -> list[bytes] | None:
        """Map the bytes of a text column through `table`. Return None if a value is NULL or has an `unmapped` byte."""
    def take(self, numbers: Sequence[int]) -> Rows: ...

@final
class Counters:
    """Holds the next AUTO_INCREMENT value of each table, or 0 while the table's definition decides it."""

    def get(self, table: int) -> int: ...
    def get_all(self) -> dict[int, int]: ...
    def compare_and_set(self, table: int, expected: int, next: int) -> bool: ...
    def raise_to(self, table: int, next: int) -> None: ...
    def record_explicit(self, table: int, value: int, initial: int) -> None: ...
    def release(self, table: int, first: int, end: int) -> None: ...
    def is_checked(self, table: int) -> bool: ...
    def mark_checked(self, table: int) -> None: ...
    def reset_checks(self) -> None: ...
    def forget(self, table: int) -> None: ...

@final
class Core:
    """Holds an instance's native sessions and their threads. `core/types.py` names the fields of the tuples."""

    def __init__(self, counters: Counters, threads: int) -> None: ...
    def fileno(self) -> int:
        """Return a descriptor that becomes readable when there are commits, records or sessions to take."""
    def poll(self) -> list[int]:
        """Reset the descriptor, and return the sessions that Python must recall."""
    def stop(self) -> None: ...
    def publish(self, visible_lsn: int, allows_views: bool, is_writer: bool) -> None: ...
    def publish_table(self, id: int, table: Table | None) -> None:
        """Make a table readable or unreadable. A readable table must have every visible commit."""
    def set_deadline(self, monotonic_s: float) -> None:
        """Decline all statements after this time."""
    def get_horizon_lsn(self) -> int: ...
    def find_views_before(self, lsn: int) -> list[int]: ...
    def find_writers(self, table: int) -> list[int]: ...
    def find_inserters(self, table: int, low: _Bound, high: _Bound) -> list[int]:
        """Return the sessions whose uncommitted rows may have entered an inclusive range of an index."""
    def add_gap(self, table: int, owner: int, low: _Bound, high: _Bound) -> list[int]:
        """Decline writes into a range until :meth:`remove_gaps`, and return the sessions that have made one."""
    def remove_gaps(self, owner: int) -> None: ...
    def claim(self, resources: Iterable[object]) -> list[int]:
        """Stop granting the lock manager's `resources`, and return the sessions that hold them."""
    def unclaim(self, resources: Sequence[object]) -> None: ...
    def is_key_locked(self, resource: object) -> bool: ...
    def take_commits(self) -> tuple[list[int], float, list[_Row]]:
        """Return the next group's sessions, total queue time and changes. Later, finish it or take another one."""
    def clear_commits(self) -> list[int]:
        """Empty the commit queue, and return its sessions, which Python must recall."""
    def finish_commits(self, sessions: Sequence[int], lsn: int) -> list[tuple[int, bytes]]:
        """Release a visible group's locks and respond. Return the responses for sockets that the core doesn't have."""
    def take_records(self) -> list[_Row]: ...
    def take_totals(self) -> list[tuple[_Row, _Row]]:
        """Return the slowest execution and the totals of each statement that has run without a record."""
    def take_hits(self) -> dict[int, int]: ...
    def take_counts(self) -> list[int]: ...

@final
class Statement:
    """Wraps a plan, or "BEGIN", "COMMIT" or "ROLLBACK".

    A command's values replace `params` at the positions `given`, and must equal them at those that are `pinned`.
    `header` has a query's column packets and the next sequence number. Records contain `tag`.
    """

    def __init__(
        self,
        action: Plan | str,
        tag: object,
        params: _Row,
        given: Sequence[int],
        pinned: Sequence[int],
        header: tuple[bytes, int] | None,
    ) -> None: ...

@final
class StatementCache:
    def __init__(self, short_decimal_digits: int) -> None: ...
    def add(self, sql: str, statement: Statement) -> None:
        """Use `statement` for every text that differs from `sql` only in its literals."""
    def clear(self) -> None: ...

@final
class Session:
    """Runs one client's commands. Call :meth:`leave` before Python uses the session's state, and before dropping it."""

    id: int

    def __init__(self, core: Core, id: int, options: _Row) -> None: ...
    def bind_prepared(self, id: int, statement: Statement, types: bytes) -> None: ...
    def unbind_prepared(self, id: int) -> None: ...
    def execute(self, command: bytes) -> bytes | None:
        """Return the response, which is empty if the command waits. Return None if Python must run the command."""
    def is_waiting_for_lock(self) -> bool:
        """Return whether the command waits for a lock, not a commit. It continues only with a lent socket."""
    def lend_socket(self, socket: Any, tls: TlsSession | None) -> None:
        """Serve the socket on a worker thread until :meth:`leave`. Raises OSError without a thread or descriptor."""
    def get_activity(self) -> tuple[float, _Row | None]:
        """Return the age of the last command, and its record if it is waiting."""
    def leave(self, is_killed: bool) -> _Row:
        """Return the session's state. A waiting command is undone, and returned as unread unless `is_killed`."""

@final
class Store:
    """Keeps tables in an empty temporary `file`. Any thread may call the methods of a store and of its tables."""

    memtable_bytes: int
    cache_bytes: int
    file_bytes: int
    pages_read: int

    def __init__(self, file: IO[bytes], cache_bytes: int, limit_bytes: int) -> None: ...
    def create_table(self, kinds: Sequence[str], width: int, indexes: Sequence[Sequence[int]]) -> Table:
        """Add a table. Values after the first `width` occur only in `indexes`, of which the first is the key."""
    def flush(self, horizon_lsn: int) -> int:
        """Move the row versions up to `horizon_lsn` to the file, and return the number of bytes freed."""
    def set_file_limit(self, limit_bytes: int) -> None: ...

@final
class Table:
    """Reads return None if `lsn` is too old, a key has the wrong type, or they would take too long."""

    memtable_bytes: int

    def get(self, key: _Row, lsn: int) -> Rows | None: ...
    def scan(
        self,
        index: int,
        ranges: Sequence[tuple[_Row, _Row]],
        lsn: int,
        limit: int,
        offset: int,
        backwards: bool,
        sort_by_key: bool,
    ) -> Rows | None:
        """Read `ranges` of an index. Both bounds are inclusive, and may be prefixes of a key."""
    def apply(self, deleted: Iterable[_Row], rows: Iterable[_Row], lsn: int, horizon_lsn: int) -> None:
        """Add the commit `lsn` without I/O. No open snapshot is older than `horizon_lsn`."""
    def apply_batch(self, batch: _Batch, lsn: int, horizon_lsn: int) -> None: ...
    def load(self, batches: Sequence[_Batch], is_last: bool) -> None:
        """Write initial rows to the file. They never replace rows of commits. The last call completes the indexes."""
    def finish_load(self, min_lsn: int) -> None: ...
    def drop(self) -> None: ...

@final
class RowEncoder:
    """Encodes rows as packets. A column is its position, its format, and an encoder for values of other types."""

    def __init__(
        self, columns: Sequence[tuple[int, str, Callable[[Any], bytes]]], is_binary: bool, sequence: int
    ) -> None: ...
    def __call__(self, row: Sequence[Any]) -> bytes: ...
    def encode_all(self, rows: Sequence[_Row]) -> list[bytes]: ...

@final
class Collation:
    """Holds each code point's key and weights, or None if it isn't covered. Binary collations have neither."""

    def __init__(
        self, pads: bool, max_byte: int, keys: Sequence[bytes | None] | None, levels: Sequence[Sequence[bytes | None]]
    ) -> None: ...

@final
class Plan:
    """Holds a statement that the core can execute. `native/src/exec/plan.rs` defines the JSON document."""

    def __init__(self, json: str, collations: Sequence[Collation]) -> None: ...

def join_packets(packets: Sequence[bytes], sequence: int, max_bytes: int) -> bytes | None:
    """Concatenate packets and number them from `sequence`. Return None if they exceed `max_bytes`."""

def split_literals(sql: str, short_decimal_digits: int) -> tuple[tuple[str, ...], list[Any]] | None:
    """Return the text between the literals, alternating with each literal's kind, and the literals' values."""

@final
class CopyFiles:
    """Holds a copy's segment and fence open for a `JournalThread`, with descriptors of its own."""

    def __init__(self, segment: int, fence: int) -> None: ...

@final
class JournalCompletions:
    """Collects the results of journal threads. Its descriptor is readable while there are any."""

    def fileno(self) -> int: ...
    def take(self) -> list[tuple[Callable[[str | None, bytes | None], object], str | None, bytes | None]]:
        """Return the callback of each finished write, with its two arguments."""

@final
class JournalThread:
    """Implements the storage layer's `JournalWriter`. The thread ends with the last reference to this object."""

    def __init__(self, descriptor: int, flags: int, completions: JournalCompletions) -> None: ...
    def submit(
        self,
        writes: list[tuple[Any, bytes, int]],
        entries: bytes,
        offset: int,
        done: Callable[[str | None, bytes | None], object],
    ) -> None:
        """Start a write. The first item of each of `writes` has a `CopyFiles` as its attribute `handle`."""
