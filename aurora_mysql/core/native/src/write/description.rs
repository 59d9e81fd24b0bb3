//! What the row writer knows about a table and a statement. `sql/statements/row_writer/` writes the JSON, which is never stored.
//!
//! A `call` is the number under which Python has the same step, for the values that the core can't handle.

use std::sync::{Arc, OnceLock};

use serde::Deserialize;

use super::storage::Storage;
use crate::base::ids::TableId;
use crate::exec::machine::Program;
use crate::exec::plan::{Index, KeyPart};
use crate::transaction::programs::{Event, Timing};

/// A value of the row executor. Its program takes some literals of the statement, and then some columns of the row.
#[derive(Deserialize)]
pub struct Expr {
    /// The number of the program, unless only Python can compute the value.
    pub program: Option<usize>,
    pub literals: Vec<usize>,
    pub columns: Vec<usize>,
    /// The value is a JSON document in its stored form.
    pub is_json: bool,
}

pub struct Table {
    pub definition: Definition,
    /// Has no instructions, but the collations of the keys and the session's time zone.
    pub keys: Arc<Program>,
    pub programs: Vec<Arc<Program>>,
    /// The encoded row that a new row starts from. It has the constant defaults.
    pub initial: Vec<u8>,
    pub size_bytes: usize,
}

impl std::ops::Deref for Table {
    type Target = Definition;

    fn deref(&self) -> &Definition {
        &self.definition
    }
}

#[derive(Deserialize)]
pub struct Definition {
    pub identity: Identity,
    /// Without the hidden key, which follows them in a row.
    pub columns: Vec<Column>,
    pub has_hidden_key: bool,
    /// The position and the greatest value of the AUTO_INCREMENT column.
    pub auto_increment: Option<(usize, u64)>,
    /// The multi-valued indexes come last.
    pub unique: Vec<Unique>,
    pub checks: Vec<Check>,
    pub parents: Vec<ForeignKey>,
    pub children: Vec<ForeignKey>,
    pub triggers: Vec<(Timing, Event)>,
}

/// What names the rows of a table.
#[derive(Deserialize)]
pub struct Identity {
    pub id: TableId,
    pub key: Key,
}

/// Columns whose values are compared by their equality keys.
#[derive(Deserialize)]
pub struct Key {
    pub parts: Vec<KeyPart>,
    /// Set if Python computes the keys: they are those of an older release, or of prefixes.
    pub call: Option<usize>,
}

/// Finds the newest rows that may have some values. Python does so if there is no index or it is not loaded.
#[derive(Deserialize)]
pub struct Lookup {
    pub index: Option<Index>,
    pub call: usize,
}

#[derive(Deserialize)]
pub struct Unique {
    /// `None` for the primary key.
    pub name: Option<String>,
    pub key: Key,
    pub lookup: Lookup,
    /// The first column of the key is an array, each of whose elements is unique with the other columns.
    pub is_multi_valued: bool,
}

#[derive(Deserialize)]
pub struct Column {
    pub storage: Storage,
    pub is_nullable: bool,
    pub is_indexed: bool,
    pub default: DefaultValue,
    pub generated: Option<Expr>,
    /// A VIRTUAL column without an index, whose stored value may be that of a session with other settings.
    pub is_computed_on_read: bool,
    /// ON UPDATE CURRENT_TIMESTAMP
    pub has_update_time: bool,
}

#[derive(Deserialize)]
pub enum DefaultValue {
    /// The value in `Table::initial`.
    Initial,
    Computed(Expr),
    /// The column has none, which is an error or a warning.
    Missing,
}

#[derive(Deserialize)]
pub struct Check {
    pub condition: Expr,
    pub accepts_null: bool,
    /// The condition is that of a view, and applies only to a row that REPLACE deletes.
    pub is_for_replaced_row: bool,
}

/// A foreign key, as one of its two tables sees it.
#[derive(Deserialize)]
pub struct ForeignKey {
    /// Tells the key apart from the others of its child table.
    pub name: String,
    /// `None` if the parent doesn't exist.
    pub other: Option<Identity>,
    pub positions: Vec<usize>,
    pub other_positions: Vec<usize>,
    /// The referenced columns, whose rules decide which values are equal.
    pub referenced: Key,
    /// The referenced columns are the parent's primary key, in its order.
    pub is_primary: bool,
    pub lookup: Lookup,
    pub on_delete: Action,
    pub on_update: Action,
    /// A parent's value may not fit into the child's column.
    pub has_other_types: bool,
    /// PostgreSQL's rules apply: a check locks only keys, a cascade has any depth, and both respect a snapshot.
    pub is_postgresql: bool,
    /// As in PostgreSQL, a child doesn't wait for a parent that another transaction has inserted but not committed.
    pub skips_uncommitted: bool,
    /// The parent has a unique key besides its primary key. In PostgreSQL, a change of any of them conflicts with a child.
    pub has_other_unique_keys: bool,
    /// Whether the event loop checks a violation again later: after a deletion, and after any other write.
    pub postpones: (bool, bool),
    /// The child table, which is described when a cascade first reaches it.
    #[serde(skip)]
    pub child: OnceLock<Arc<Table>>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
pub enum Action {
    Restrict,
    Cascade,
    SetNull,
}

/// What a statement does to one table, for each of its input rows.
pub struct Plan {
    pub table: Arc<Table>,
    pub rules: Rules,
    pub programs: Vec<Arc<Program>>,
    /// Encoded values.
    pub constants: Vec<u8>,
    /// The memory of the plan without its table.
    pub size_bytes: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// Assigns the values of an input row of INSERT to their columns.
    pub given: Vec<Assignment>,
    /// The rows of VALUES. Their literals are the values of the input row.
    pub new_rows: Vec<Vec<Assignment>>,
    /// The columns to which INSERT assigns nothing.
    pub omitted: Vec<usize>,
    pub is_replace: bool,
    pub zero_generates_id: bool,
    /// SET, or ON DUPLICATE KEY UPDATE. The latter reads the existing row, the proposed row, and then the input row
    /// from `start` on.
    pub assignments: Option<Vec<Assignment>>,
    /// Where UPDATE and DELETE find the table's columns in an input row.
    pub start: usize,
    /// The values of an input row that say whether the changed row stays in a view.
    pub view_checks: Vec<usize>,
    /// Several input rows may have the same row of the table.
    pub has_repeated_rows: bool,
    /// As in PostgreSQL, NULL is refused when the row is complete, and doesn't generate an id.
    pub checks_nulls_last: bool,
    /// As in PostgreSQL, an update that changes no value still makes a new version of its row.
    pub writes_unchanged_rows: bool,
    /// The caller checks the parents of inserted rows when all of them are written.
    pub checks_parents_last: bool,
    /// As with PostgreSQL's sequences, stored ids don't advance the counter, and generated ones don't skip them.
    pub uses_sequence: bool,
    /// The last value of the sequence, if its type is not the column's.
    pub sequence_maximum: Option<u64>,
    /// The input rows have JSON documents in their stored form.
    pub has_documents: bool,
}

#[derive(Deserialize)]
pub struct Assignment {
    pub position: usize,
    pub source: Source,
    pub call: usize,
}

#[derive(Deserialize)]
pub enum Source {
    Input(usize),
    Literal(usize),
    Constant(usize),
    Computed(Expr),
    Default,
    /// The input value at the position `selector` is the number of the assignment that applies to the row.
    OneOf {
        selector: usize,
        options: Vec<Assignment>,
    },
}
