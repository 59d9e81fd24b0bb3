"""The searches of the row executor, and its choices between plans.

`core/native/src/exec/plan.rs` and `choice.rs` explain the fields.
"""

from typing import Literal, NamedTuple, NotRequired, TypedDict

from aurora_mysql.core.programs.commands import Kind
from aurora_mysql.core.programs.operands import BufferId, CallId, CollationId, Label, Register
from aurora_mysql.core.types import LockMode

Needed = Literal["All", "First", "Extremes"]
OnConflict = Literal["Wait", "Fail", "Skip"]
#: A counter to which a cursor may add its first rows instead of returning them, and how many, unless all.
Counted = tuple[Register, Register | None]


class KeyPart(TypedDict):
    position: int
    kind: Kind
    collation: CollationId | None
    is_sorted: bool


class Index(TypedDict):
    table: int
    number: int
    parts: list[KeyPart]
    is_whole_key: bool


class BufferColumn(NamedTuple):
    buffer: BufferId
    column: int


class Choices(TypedDict, total=False):
    Values: list[Register]
    NullSafe: Register
    Buffer: BufferId
    Column: BufferColumn


class Range(TypedDict):
    prefix: list[Choices]
    low: NotRequired[tuple[Register, bool]]
    high: NotRequired[tuple[Register, bool]]
    starts_with: NotRequired[Register | None]
    is_inequality: NotRequired[bool]
    skips_nulls: NotRequired[bool]


class IndexScan(TypedDict):
    index: Index
    ranges: list[Range]


class _Region(TypedDict):
    srid: int
    is_geographic: bool


class _RegionTerms(TypedDict):
    region: _Region


Terms = Literal["any_element", "all_elements", "words"] | _RegionTerms


class InvertedScan(TypedDict):
    index: Index
    terms: Terms
    value: Register
    prefix: list[Choices]
    guard: Register | None


class Locking(TypedDict):
    mode: LockMode | None
    reads_view: bool
    on_conflict: OnConflict
    at_read_committed: bool
    is_semi_consistent: bool
    is_unique: bool
    keeps_order: bool
    key: list[KeyPart]
    gaps: IndexScan | None
    supply: CallId


class _EntryPart(TypedDict):
    part: int
    scale: int


class _KnownColumn(TypedDict, total=False):
    Key: _EntryPart
    Searched: Register


ColumnSource = Literal["Unused", "Run"] | _KnownColumn


class Reading(TypedDict):
    columns: list[ColumnSource] | None
    counted: Counted | None
    run_parts: int
    needed: Needed


class Search(TypedDict):
    scans: list[IndexScan]
    inverted: list[InvertedScan]
    backwards: bool
    tie_parts: NotRequired[int]
    wanted: Register | None
    fetch: NotRequired[tuple[CallId, list[Register]]]
    locking: NotRequired[Locking]
    reading: NotRequired[Reading]


class JoinedKey(NamedTuple):
    index_number: int
    parts: int


class Read(TypedDict, total=False):
    Probe: int
    Key: JoinedKey
    Rows: int
    Buffer: BufferId


class Loop(TypedDict):
    table: int | None
    reads: list[Read]
    probes: list[int]
    is_optional: bool
    subqueries: int


class Candidate(TypedDict):
    start: Label
    end: Label
    loops: list[Loop]
    stops_early: bool


class Choice(TypedDict):
    probes: list[Search]
    candidates: list[Candidate]
    wanted: Register | None
    matches: Register
