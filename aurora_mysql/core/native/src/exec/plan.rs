//! The format of a row program, which `sql/lower/rows/` writes as JSON. Programs are never stored, so it may change freely.
//!
//! A program is a flat list of instructions over registers, cursors and row buffers. These are all the state of an
//! execution, so it can pause at any instruction, and it never recurses. The first registers hold the parameters.

use serde::Deserialize;

use super::choice::Choice;
use super::functions::Function;
use crate::base::ids::TableId;
use crate::inverted::text_query::Mode as TextMode;
use crate::locks::mode::Mode;
use crate::values::Kind;

pub type Register = usize;
/// An index into `Code::labels`.
pub type Label = usize;
pub type CursorId = usize;
pub type BufferId = usize;
/// An index into the program's list of collations.
pub type CollationId = usize;
/// Identifies a Python function in a request.
pub type CallId = usize;

/// The buffer that has a query's result when the program halts.
pub const RESULT: BufferId = 0;

#[derive(Deserialize)]
pub struct Code {
    pub instructions: Vec<Instruction>,
    /// The position of each label in `instructions`. A program starts at label 0.
    pub labels: Vec<usize>,
    pub register_count: usize,
    pub cursor_count: usize,
    pub buffer_count: usize,
    /// The registers of the program's constants.
    pub constants: Vec<Register>,
    pub tables: Vec<TableId>,
    /// The program reads the newest rows, and all its searches have a `Locking`.
    pub is_locking: bool,
    /// Has the value of FOUND_ROWS() in the end, unless that is the number of result rows.
    pub found_rows: Option<Register>,
}

/// One step of a program. The register `to` receives its result.
///
/// Python sends the operands of a variant with named fields as an array, in the order of the fields. It sends a single
/// operand without the array, so such a variant has an unnamed field.
#[derive(Deserialize)]
pub enum Instruction {
    /// Copies a value.
    Copy { to: Register, source: Register },
    /// Adds `step` to the integer in `to`.
    Increment { to: Register, step: i64 },
    /// Computes a function. If it has no result for these arguments, the Python function `fallback` is requested. That
    /// is how all warnings and errors arise. Without a fallback, the execution is declined.
    Call { to: Register, function: Function, arguments: Vec<Register>, fallback: Option<CallId> },
    /// Compares two values. The result is 1, 0 or NULL.
    Compare { to: Register, comparison: Comparison, left: Register, right: Register },
    /// Computes the equality key of a text, and copies any other value.
    EqualityKey { to: Register, source: Register, collation: CollationId },
    /// Computes the sort key of a text, and copies any other value.
    SortKey { to: Register, source: Register, collation: CollationId },
    /// Reads the statement's start time in UTC, with `digits` fractional digits. `call` reads a time that SET has fixed.
    Now { to: Register, digits: u32, call: CallId },
    /// Puts a random double from 0 to below 1 into the register.
    Random(Register),
    /// Requests the result of a Python function.
    Request { to: Register, call: CallId, arguments: Vec<Register> },
    /// Calls the stored function that the statement has linked under `name`. If that declines, `call` is requested.
    Invoke { to: Register, name: Box<str>, call: CallId, arguments: Vec<Register> },

    /// Continues at the label.
    Jump(Label),
    /// Jumps if `value` passes the test.
    JumpIf { test: Test, value: Register, target: Label },
    /// Jumps unless this is the first time, which `flag` records.
    Once { flag: Register, target: Label },
    /// Sets or clears the label at which the program continues if an instruction can't compute its values.
    OnFailure(Option<Label>),
    /// Jumps to one of several plans, each of which continues at the same `EndChoice`.
    Choose(Box<Choice>),
    /// Follows the plans of a `Choose`.
    EndChoice,
    /// Ends the program.
    Halt,

    /// Opens a cursor on a search.
    Seek { cursor: CursorId, search: Box<Search> },
    /// Opens a cursor on the search that has the fewest rows.
    SeekBest { cursor: CursorId, searches: Vec<Search> },
    /// Decodes the first `width` columns of the cursor's next row into the registers that start at `first`. After the
    /// last row, it jumps to `end`.
    NextRow { cursor: CursorId, first: Register, width: usize, end: Label },
    /// Follows the conditions of a locking or traced search. Jumps if SKIP LOCKED passes over the cursor's row.
    LockMatch { cursor: CursorId, skipped: Label },
    /// Prepares the search of a full-text index for `query`, and returns its number. `refusal` reports an invalid query.
    TextSearch { to: Register, index: Box<Index>, mode: TextMode, query: Register, refusal: CallId },
    /// Ranks the columns of a row for the full-text search whose number is in `search`.
    Relevance { to: Register, search: Register, columns: Vec<Register> },

    /// Empties the buffer.
    Clear(BufferId),
    /// Adds a row to a buffer.
    Append { buffer: BufferId, values: Vec<Register> },
    /// Fills a buffer with the rows that a Python function returns.
    Load { buffer: BufferId, call: CallId, arguments: Vec<Register> },
    /// Fills a buffer with the encoded values in `source`. There must be at least one row of `width` values.
    Unpack { buffer: BufferId, source: Register, width: usize },
    /// Tests whether a row of a buffer starts with `key`, as IN does. The first such row's other values go to `others`.
    /// The buffer must not change afterwards.
    Find { to: Register, buffer: BufferId, key: Vec<Register>, others: Vec<Register> },
    /// Appends a row that `Gather` finds by the strings of `key`. A key with NULL is never found.
    AppendByKey { buffer: BufferId, key: Vec<Register>, values: Vec<Register> },
    /// Fills `buffer` with the rows that were appended to `source` with this key, in their order.
    Gather { buffer: BufferId, source: BufferId, key: Vec<Register> },
    /// Sorts a buffer stably. `order` lists columns, each with whether it is descending.
    Sort { buffer: BufferId, order: Vec<(usize, bool)> },
    /// Opens a cursor on a buffer. The cursor also sees rows that are appended later.
    Scan { cursor: CursorId, buffer: BufferId },
    /// Copies the next row of a buffer's cursor into `values`. After the last row, it jumps to `end`.
    NextBuffered { cursor: CursorId, values: Vec<Register>, end: Label },
    /// Reads how often the buffer has counted `key`, and then adds `step` to that number, which stays at least 0.
    CountKey { to: Register, buffer: BufferId, key: Vec<Register>, step: i64 },

    /// Selects the group of `key`. A new group gets a row with the values of `saved`, and `aggregate_count` aggregates.
    Group { buffer: BufferId, key: Vec<Register>, saved: Vec<Register>, aggregate_count: usize },
    /// Adds to the selected group's aggregate with this number.
    Accumulate { buffer: BufferId, number: usize, aggregate: Box<Aggregate> },
    /// Appends the results of the aggregates to the row of each group.
    FinishGroups { buffer: BufferId, functions: Vec<AggregateFunction> },
    /// Sorts a buffer for a window, and appends the function's result to each row.
    Window { buffer: BufferId, window: Box<Window> },
}

#[derive(Clone, Copy, Deserialize)]
pub enum Comparison {
    #[serde(rename = "=")]
    Equal,
    #[serde(rename = "<>")]
    NotEqual,
    #[serde(rename = "<")]
    Less,
    #[serde(rename = "<=")]
    LessOrEqual,
    #[serde(rename = ">")]
    Greater,
    #[serde(rename = ">=")]
    GreaterOrEqual,
    #[serde(rename = "<=>")]
    NullSafeEqual,
}

/// A condition is an integer or NULL.
#[derive(Clone, Copy, Deserialize)]
pub enum Test {
    True,
    NotTrue,
    False,
    Null,
    NotNull,
}

/// The leading columns of an index of the row store. Index 0 is the primary key.
#[derive(Deserialize)]
pub struct Index {
    pub table: TableId,
    pub number: usize,
    pub parts: Vec<KeyPart>,
    pub is_whole_key: bool,
}

#[derive(Deserialize)]
pub struct KeyPart {
    pub position: usize,
    pub kind: Kind,
    pub collation: Option<CollationId>,
    /// The index has the start of a text's sort key, instead of its equality key.
    pub is_sorted: bool,
}

/// Reads ranges of one index in its order, or the union of ranges of several indexes in the order of the stored key.
#[derive(Deserialize)]
pub struct Search {
    pub scans: Vec<IndexScan>,
    /// If there are any, their union takes the place of `scans`, in the order of the stored key.
    pub inverted: Vec<InvertedScan>,
    pub backwards: bool,
    /// Unless this is 0, a backward search without locks returns the entries that agree in this many parts forwards.
    #[serde(default)]
    pub tie_parts: usize,
    /// The query probably stops after this many rows.
    pub wanted: Option<Register>,
    /// Finds the rows by a whole primary key if the table is not in the row store.
    pub fetch: Option<(CallId, Vec<Register>)>,
    pub locking: Option<Locking>,
    #[serde(default)]
    pub reading: Reading,
}

/// Says what a search of one index without locks may leave out. Leaving out less gives the same result.
#[derive(Default, Deserialize)]
pub struct Reading {
    /// Where the row's first columns come from, if the program needs nothing else of it.
    pub columns: Option<Vec<ColumnSource>>,
    /// The first entries are only added to this register: as many as the second one says, or else all.
    pub counted: Option<(Register, Option<Register>)>,
    /// The entries that agree in this many parts form a run.
    pub run_parts: usize,
    pub needed: Needed,
}

#[derive(Deserialize)]
pub enum ColumnSource {
    Unused,
    /// A part of the entry. A decimal has `scale` fractional digits.
    Key {
        part: usize,
        scale: usize,
    },
    /// The searched text, which the column's collation considers equal.
    Searched(Register),
    /// An earlier row of the same run, whose text is equal in that sense. The first row of a run is read.
    Run,
}

/// The entries that a program needs.
#[derive(Default, PartialEq, Deserialize)]
pub enum Needed {
    #[default]
    All,
    /// The first of each run.
    First,
    /// Likewise, but of the runs that differ only in their last part, just NULL, the least and the greatest. Never backwards.
    Extremes,
}

/// How a search of the newest rows locks what it reads.
#[derive(Deserialize)]
pub struct Locking {
    /// `None` for a table that the statement reads without locks.
    pub mode: Option<Mode>,
    /// The search reads the transaction's read view, if it keeps one, instead of the newest rows.
    pub reads_view: bool,
    pub on_conflict: OnConflict,
    /// The rows are also locked at the isolation levels that lock no gaps.
    pub at_read_committed: bool,
    /// At those levels, the search doesn't wait for a row whose committed version fails the conditions.
    pub is_semi_consistent: bool,
    /// Each range has at most one row. If that exists, the range needs no gap lock.
    pub is_unique: bool,
    /// The program depends on the order of the rows.
    pub keeps_order: bool,
    /// The columns of the primary key.
    pub key: Vec<KeyPart>,
    /// The same ranges in the order of the index, if the search uses the equality keys of strings.
    pub gaps: Option<IndexScan>,
    /// Supplies the rows if the table is not in the row store.
    pub supply: CallId,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
pub enum OnConflict {
    Wait,
    /// NOWAIT
    Fail,
    /// SKIP LOCKED
    Skip,
}

#[derive(Deserialize)]
pub struct IndexScan {
    pub index: Index,
    pub ranges: Vec<Range>,
}

/// Finds at least the rows of an inverted index that pass a condition on `value`.
#[derive(Deserialize)]
pub struct InvertedScan {
    /// Its parts are the columns that follow the term.
    pub index: Index,
    pub terms: Terms,
    pub value: Register,
    pub prefix: Vec<Choices>,
    /// Unless this is true, rows without the terms may pass too, and the execution declines.
    pub guard: Option<Register>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Terms {
    /// The value is an array of stored elements.
    AnyElement,
    AllElements,
    /// The value is the number of a full-text search.
    Words,
    /// The value is a geometry whose box meets that of the row.
    Region {
        srid: u32,
        is_geographic: bool,
    },
}

/// Gives the values of the first columns, and limits the next one.
#[derive(Deserialize)]
pub struct Range {
    pub prefix: Vec<Choices>,
    /// A value, and whether it is included.
    pub low: Option<(Register, bool)>,
    pub high: Option<(Register, bool)>,
    pub starts_with: Option<Register>,
    /// The bound comes from `<>`, which an unequal text with the same sort key passes too.
    #[serde(default)]
    pub is_inequality: bool,
    /// Leaves out the NULLs of the next column, as any of the limits does.
    #[serde(default)]
    pub skips_nulls: bool,
}

#[derive(Deserialize)]
pub enum Choices {
    /// NULL matches no row.
    Values(Vec<Register>),
    NullSafe(Register),
    /// The first column of a buffer.
    Buffer(BufferId),
    /// A column of a buffer. The values that a prefix takes from one buffer in succession come from the same row.
    Column {
        buffer: BufferId,
        column: usize,
    },
}

/// Its numbers are registers, or in a window the columns of a row.
#[derive(Deserialize)]
pub struct Aggregate {
    pub function: AggregateFunction,
    pub value: usize,
    /// The values that identify duplicates, for DISTINCT.
    pub distinct: Vec<usize>,
    /// The values by which MIN and MAX choose, and GROUP_CONCAT sorts.
    pub order: Vec<(usize, bool)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AggregateFunction {
    Count,
    Sum,
    /// The value that sorts first.
    First,
    /// Joins texts with a separator.
    Join(String),
    BitAnd,
    BitOr,
    BitXor,
    VarPop,
    VarSamp,
}

/// Its numbers are columns of the buffer.
#[derive(Deserialize)]
pub struct Window {
    pub partition: Vec<usize>,
    pub order: Vec<(usize, bool)>,
    pub start: FrameBound,
    pub end: FrameBound,
    pub function: WindowFunction,
}

#[derive(Deserialize)]
pub enum FrameBound {
    Unbounded,
    /// The first or last of the rows that sort like the current one.
    Peers,
    /// A distance from the current row, which is negative for preceding rows.
    Rows(i64),
    /// The first or last row whose sort value is within the one in this column.
    Value(usize),
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile(usize),
    /// Reads `value` in the row that is `distance` rows earlier, or else `default` in the current row.
    Lag {
        value: usize,
        distance: usize,
        default: usize,
    },
    /// Reads `value` in the row that is `distance` rows later, or else `default` in the current row.
    Lead {
        value: usize,
        distance: usize,
        default: usize,
    },
    /// Reads `value` in the row of the frame that has this position, from 1.
    NthValue {
        value: usize,
        position: usize,
    },
    LastValue(usize),
    Aggregate(Aggregate),
}
