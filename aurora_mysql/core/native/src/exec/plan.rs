//! The plan format, which `sql/native/` writes as JSON. Plans are never stored, so the format may change freely.
//!
//! An execution has one array of values, called slots. It starts with the literals, and also holds the constants, the
//! current row of each source and the aggregates of the current group. A correlated subquery just reads outer slots.

use serde::Deserialize;

use super::functions::Opcode;
use super::output::Output;
use super::storage::Storage;
use crate::ids::TableId;
use crate::value::Kind;

pub type Slot = usize;
/// An index into the plan's list of collations.
pub type CollationId = usize;

#[derive(Deserialize)]
pub struct Plan {
    /// The kind of each literal, or `None` for NULL.
    pub literals: Vec<Option<Kind>>,
    /// A literal or a result with a larger byte is outside the session's character set.
    pub max_byte: u8,
    pub slot_count: usize,
    /// These are evaluated first, so that an invalid literal declines even if no row is compared with it.
    pub constants: Vec<(Slot, Expr)>,
    /// The tables of plain reads.
    pub tables: Vec<TableId>,
    pub statement: Statement,
}

#[derive(Deserialize)]
pub enum Statement {
    Select(Query, Output),
    Insert(Target, Insert),
    Update(Target, Source, Assignments),
    /// The lookups find rows that reference a deleted row.
    Delete(Source, Vec<Lookup>),
}

#[derive(Deserialize)]
pub enum Expr {
    Slot(Slot),
    Null,
    Int(i128),
    Text(String),
    /// The statement's start time in UTC, with this many fractional digits.
    Now(u32),
    Call(Opcode, Vec<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Case(Vec<(Expr, Expr)>, Box<Expr>),
    Key(CollationId, Box<Expr>),
    SortKey(CollationId, Box<Expr>),
    In(Box<Expr>, Choices),
    Exists(Box<Query>),
    Scalar(Box<Query>),
}

#[derive(Deserialize)]
pub enum Choices {
    List(Vec<Expr>),
    Query(Box<Query>),
}

#[derive(Deserialize)]
pub struct Query {
    /// The nested loops, outermost first.
    pub sources: Vec<Source>,
    pub grouping: Option<Grouping>,
    pub having: Vec<Expr>,
    pub items: Vec<Expr>,
    /// The values that rows are compared by. The first `distinct_keys` of them identify duplicates.
    pub keys: Vec<Expr>,
    pub distinct_keys: usize,
    /// An index into `keys`, and whether the order is descending.
    pub order: Vec<(usize, bool)>,
    pub limit: Option<Expr>,
    pub offset: Option<Expr>,
    /// Identifies an uncorrelated subquery, which runs only once.
    pub cache_id: Option<usize>,
}

#[derive(Deserialize)]
pub struct Grouping {
    pub keys: Vec<Expr>,
    pub aggregates: Vec<Aggregate>,
    /// The only aggregate is MIN or MAX, and the first row has its value.
    pub needs_one_row: bool,
}

#[derive(Deserialize)]
pub struct Aggregate {
    pub function: AggregateFunction,
    pub argument: Expr,
    /// The value that MIN, MAX and DISTINCT compare.
    pub key: Option<Expr>,
    pub slot: Slot,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AggregateFunction {
    Count,
    Sum,
    Min,
    Max,
}

#[derive(Deserialize)]
pub struct Source {
    pub access: Access,
    pub first_slot: Slot,
    /// The number of leading columns that the statement uses.
    pub width: usize,
    pub filters: Vec<Expr>,
    /// A LEFT JOIN: if no row passes `filters`, the source has one row of NULLs.
    pub is_optional: bool,
    /// The conditions that also apply to that row.
    pub late_filters: Vec<Expr>,
}

#[derive(Deserialize)]
pub enum Access {
    Read(Search),
    Lock(Search, Locking),
    Derived(Box<Query>),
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
}

#[derive(Deserialize)]
pub struct Search {
    pub index: Index,
    /// The normalized values of the first columns, and inclusive bounds for the next one.
    pub prefix: Vec<Choices>,
    pub low: Option<Expr>,
    pub high: Option<Expr>,
    pub backwards: bool,
    /// Return the rows in the order of their stored primary keys, or else of `sort_keys` if there are any.
    pub sorts_rows: bool,
    pub sort_keys: Vec<Expr>,
}

#[derive(Deserialize)]
pub struct Locking {
    pub primary_key: Index,
    pub is_exclusive: bool,
    pub may_wait: bool,
}

/// Searches `index` for the values that another row has at `positions`.
#[derive(Deserialize)]
pub struct Lookup {
    pub index: Index,
    pub positions: Vec<usize>,
}

/// The table that a statement writes, and its constraints.
#[derive(Deserialize)]
pub struct Target {
    /// Where assignments and checks read the row.
    pub first_slot: Slot,
    pub columns: Vec<Column>,
    pub primary_key: Index,
    pub unique_keys: Vec<(String, Index)>,
    pub parents: Vec<Lookup>,
    pub checks: Vec<Expr>,
}

#[derive(Deserialize)]
pub struct Column {
    pub storage: Storage,
    pub is_nullable: bool,
    pub is_indexed: bool,
    /// A change would move the row, advance a counter or affect child rows, so Python must make it.
    pub is_fixed: bool,
}

#[derive(Deserialize)]
pub struct Assignments {
    pub explicit: Vec<(usize, Expr)>,
    /// ON UPDATE CURRENT_TIMESTAMP, which applies only if the row changed.
    pub automatic: Vec<(usize, Expr)>,
}

#[derive(Deserialize)]
pub struct Insert {
    /// Each row has a value for every column.
    pub rows: Vec<Vec<Expr>>,
    /// The position of the AUTO_INCREMENT column, which is the whole primary key.
    pub auto_position: Option<usize>,
    pub zero_generates_id: bool,
    /// ON DUPLICATE KEY UPDATE of a single row: where the assignments read the proposed row, and the assignments.
    pub on_duplicate: Option<(Slot, Assignments)>,
}
