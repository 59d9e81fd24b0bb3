"""The operations, requests and descriptions of the row writer. `core/native/src/write/` explains them."""

from collections.abc import Sequence
from typing import Literal, NamedTuple, TypedDict

from aurora_mysql.core.programs.opcodes import ElementType
from aurora_mysql.core.programs.searches import Index, KeyPart

#: What Python has the writer do for each of some input rows.
Operation = Literal[
    "insert", "insert_values", "update", "delete", "build", "add", "replace", "overwrite", "remove", "cascade",
    "apply_key", "require_parents", "claim",
]  # fmt: skip
#: What the writer asks of Python. The handlers in `sql/statements/row_writer/requests.py` name the operands.
Request = Literal[
    "open", "describe", "wait", "pause", "fetch_pages", "spill", "fire",
    "normalize", "find", "find_by_key", "find_children", "read_children",
    "require_single_row", "has_stale_view",
    "store", "store_default", "store_generated", "store_id", "store_cascaded", "replace_null", "enforce_not_null",
    "reserve_ids", "advance_counter", "generate_hidden_keys", "report_huge_id",
    "check", "refuse_duplicate", "refuse_cascaded_duplicate", "postpone_orphan", "postpone_referenced",
    "refuse_orphan", "refuse_referenced", "require_visible_child", "report_cascaded", "refuse_outside_view",
]  # fmt: skip
ReferentialAction = Literal["Restrict", "Cascade", "SetNull"]


class Expr(TypedDict):
    program: int | None
    literals: Sequence[int]
    columns: Sequence[int]
    is_json: bool


class _IntLimits(TypedDict):
    min: int
    max: int


class _DecimalLimits(TypedDict):
    precision: int
    scale: int
    is_unsigned: bool


class _TextLimits(TypedDict):
    max_length: int
    counts_chars: bool
    trims: bool
    max_byte: int


class _BytesLimits(TypedDict):
    min_length: int
    max_length: int


class _DateTimeRules(TypedDict):
    digits: int
    rounds: bool
    is_timestamp: bool


class _LimitedStorage(TypedDict, total=False):
    Int: _IntLimits
    Decimal: _DecimalLimits
    Bit: int
    Elements: ElementType
    Point: int | None
    Text: _TextLimits
    Bytes: _BytesLimits
    Enum: list[str]
    Set: list[str]
    Time: int
    DateTime: _DateTimeRules


#: How the core converts the usual values of a column.
Storage = Literal["Double", "Float", "Json", "Date", "Other"] | _LimitedStorage


class _ComputedDefault(TypedDict):
    Computed: Expr


DefaultValue = Literal["Initial", "Missing"] | _ComputedDefault


class Column(TypedDict):
    storage: Storage
    is_nullable: bool
    is_indexed: bool
    default: DefaultValue
    generated: Expr | None
    is_computed_on_read: bool
    has_update_time: bool


class Key(TypedDict):
    parts: list[KeyPart]
    call: int | None


class Identity(TypedDict):
    id: int
    key: Key


class Lookup(TypedDict):
    index: Index | None
    call: int


class Unique(TypedDict):
    name: str | None
    key: Key
    lookup: Lookup
    is_multi_valued: bool


class Check(TypedDict):
    condition: Expr
    accepts_null: bool
    is_for_replaced_row: bool


class ForeignKey(TypedDict):
    name: str
    other: Identity | None
    positions: Sequence[int]
    other_positions: Sequence[int]
    referenced: Key
    is_primary: bool
    lookup: Lookup
    on_delete: ReferentialAction
    on_update: ReferentialAction
    has_other_types: bool
    is_postgresql: bool
    skips_uncommitted: bool
    has_other_unique_keys: bool
    postpones: tuple[bool, bool]


class Definition(TypedDict):
    identity: Identity
    columns: list[Column]
    has_hidden_key: bool
    auto_increment: tuple[int, int] | None
    unique: list[Unique]
    checks: list[Check]
    parents: list[ForeignKey]
    children: list[ForeignKey]
    #: Pairs of a timing and an event, as the catalog has them.
    triggers: list[tuple[str, str]]


class Alternatives(NamedTuple):
    selector: int
    options: Sequence[Assignment]


class _GivenSource(TypedDict, total=False):
    Input: int
    Literal: int
    Constant: int
    Computed: Expr
    OneOf: Alternatives


Source = Literal["Default"] | _GivenSource


class Assignment(TypedDict):
    position: int
    source: Source
    call: int


class Rules(TypedDict):
    given: list[Assignment]
    new_rows: list[list[Assignment]]
    omitted: list[int]
    is_replace: bool
    zero_generates_id: bool
    assignments: list[Assignment] | None
    start: int
    view_checks: list[int]
    has_repeated_rows: bool
    checks_nulls_last: bool
    writes_unchanged_rows: bool
    checks_parents_last: bool
    uses_sequence: bool
    sequence_maximum: int | None
    has_documents: bool
