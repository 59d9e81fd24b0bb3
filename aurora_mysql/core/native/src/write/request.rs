//! What the row writer can ask of Python. `sql/statements/row_writer/requests.py` has a method for each request.

use super::to_value;
use crate::base::ids::TableId;
use crate::locks::mode::Mode;
use crate::transaction::programs::{Event, Timing};
use crate::values::{Row, Value, encode_values};

/// The name of the request whose argument is the pages that the operation has missed.
pub const FETCH_PAGES: &str = "fetch_pages";
/// The name of the request that only lets other sessions run.
pub const PAUSE: &str = "pause";

/// A request about one table. Python's method receives the fields in their order.
///
/// `call` identifies a function or a lookup in the table's description, and `position` is that of a column.
#[derive(Clone, Copy)]
pub enum Request<'r> {
    /// Checks that the session may use a table, with this intention lock if there is one.
    Open { table_id: TableId, mode: Option<Mode> },
    /// Returns the description of a table that a cascade has reached.
    Describe,
    /// Waits for the lock for which the transaction is queued.
    Wait,
    /// Lets other sessions run.
    Pause,
    /// Reads the pages that the operation has missed. The binding adds them as the argument.
    FetchPages,
    /// Moves the transaction's rows to a temporary file.
    Spill,
    /// Runs triggers, and returns `new` as they have left it. A row that doesn't exist is empty.
    Fire { timing: Timing, event: Event, old: Row<'r>, new: Row<'r> },

    /// Returns the equality keys of the values of an index.
    Normalize { call: usize, values: Row<'r> },
    /// Returns the newest rows that may have these values.
    Find { call: usize, values: Row<'r> },
    /// Returns the newest row with a primary key.
    FindByKey { table_id: TableId, key: Row<'r> },
    /// Returns the first batch of a row's children, at this depth of a cascade.
    FindChildren { call: usize, depth: usize, values: Row<'r> },
    /// Returns the next batch of `FindChildren`.
    ReadChildren { depth: usize },
    /// Reports an error if several rows have this key. Returns 1 if any key of the table has several rows.
    RequireSingleRow { key: Row<'r> },
    /// Returns 1 if the table has committed changes that the transaction's read view doesn't show.
    HasStaleView,

    /// Computes and converts an assignment for the input row `at`. Warnings name the row by its `number`.
    Store { call: usize, at: usize, position: usize, number: u64, row: Row<'r> },
    /// Computes and converts a column's default.
    StoreDefault { position: usize, number: u64, row: Row<'r> },
    /// Computes and converts a generated column.
    StoreGenerated { position: usize, number: u64, allows_null: bool, row: Row<'r> },
    /// Converts a generated id for the AUTO_INCREMENT column.
    StoreId { value: i128, number: u64 },
    /// Converts the values that the referencing key with this number passes on to a child's row.
    StoreCascaded { number: usize, parent_row: Row<'r>, row: Row<'r> },
    /// Returns the value that replaces NULL in a NOT NULL column, or reports an error.
    ReplaceNull { position: usize },
    /// Does the same for all columns of a row.
    EnforceNotNull { row: Row<'r> },

    /// Reserves values of the session's AUTO_INCREMENT sequence, and returns the first.
    ReserveIds { count: u64 },
    /// Makes the AUTO_INCREMENT counter continue above an id.
    AdvanceCounter { stored: u64 },
    /// Reserves hidden keys, and returns the first.
    GenerateHiddenKeys { count: u64 },
    /// Reports a double in the AUTO_INCREMENT column that is too large for an integer.
    ReportHugeId { value: Value<'r> },

    /// Evaluates the CHECK constraint with this number, and reports a violation.
    Check { number: usize, row: Row<'r> },
    /// Reports that a row has a duplicate in the unique index with this number.
    RefuseDuplicate { number: usize, row: Row<'r> },
    /// Reports that the referencing key `number` would give a child's row a duplicate in the index `unique`.
    RefuseCascadedDuplicate { number: usize, unique: usize, parent_row: Row<'r>, row: Row<'r> },
    /// Records that a row lacks the parent of the foreign key with this number, which is checked later.
    PostponeOrphan { number: usize, row: Row<'r> },
    /// Records that a row has children through the referencing key with this number, which is checked later.
    PostponeReferenced { number: usize, row: Row<'r> },
    /// Reports that a row lacks the parent of the foreign key with this number.
    RefuseOrphan { number: usize, row: Row<'r> },
    /// Reports that the referencing key with this number forbids a change, or that its cascade is too deep.
    RefuseReferenced { number: usize, row: Row<'r> },
    /// Reports an error unless the snapshot shows this child, which the referencing key with this number will change.
    RequireVisibleChild { number: usize, row: Row<'r> },
    /// Records that `ApplyKey` changes a row of a referenced table. `new` is empty if it deletes the row.
    ReportCascaded { number: usize, old: Row<'r>, new: Row<'r> },
    /// Reports that a row fails the CHECK OPTION with this number.
    RefuseOutsideView { number: usize },
}

/// A request that owns its data, so that it can leave the paused operation.
pub struct EncodedRequest {
    pub name: &'static str,
    /// The table that a cascade has reached, or `None` for the statement's own.
    pub table: Option<TableId>,
    /// The arguments are these encoded values, followed by the encoded rows.
    pub values: Vec<u8>,
    pub rows: Vec<Vec<u8>>,
}

impl Request<'_> {
    pub fn encode(self, table: Option<TableId>) -> EncodedRequest {
        let build = |name, values: &[Value], rows: &[Row]| {
            let rows = rows.iter().map(|row| encode_values(row)).collect();
            EncodedRequest { name, table, values: encode_values(values), rows }
        };
        match self {
            Self::Open { table_id, mode } => {
                let mode = mode.map_or(Value::Null, |mode| Value::Text(mode.label().as_bytes()));
                build("open", &[to_value(table_id.0), mode], &[])
            }
            Self::Describe => build("describe", &[], &[]),
            Self::Wait => build("wait", &[], &[]),
            Self::Pause => build(PAUSE, &[], &[]),
            Self::FetchPages => build(FETCH_PAGES, &[], &[]),
            Self::Spill => build("spill", &[], &[]),
            Self::Fire { timing, event, old, new } => {
                build("fire", &[to_value(timing as usize), to_value(event as usize)], &[old, new])
            }
            Self::Normalize { call, values } => build("normalize", &[to_value(call)], &[values]),
            Self::Find { call, values } => build("find", &[to_value(call)], &[values]),
            Self::FindByKey { table_id, key } => build("find_by_key", &[to_value(table_id.0)], &[key]),
            Self::FindChildren { call, depth, values } => {
                build("find_children", &[to_value(call), to_value(depth)], &[values])
            }
            Self::ReadChildren { depth } => build("read_children", &[to_value(depth)], &[]),
            Self::RequireSingleRow { key } => build("require_single_row", &[], &[key]),
            Self::HasStaleView => build("has_stale_view", &[], &[]),
            Self::Store { call, at, position, number, row } => {
                build("store", &[to_value(call), to_value(at), to_value(position), to_value(number)], &[row])
            }
            Self::StoreDefault { position, number, row } => {
                build("store_default", &[to_value(position), to_value(number)], &[row])
            }
            Self::StoreGenerated { position, number, allows_null, row } => {
                build("store_generated", &[to_value(position), to_value(number), to_value(allows_null)], &[row])
            }
            Self::StoreId { value, number } => build("store_id", &[Value::Int(value), to_value(number)], &[]),
            Self::StoreCascaded { number, parent_row, row } => {
                build("store_cascaded", &[to_value(number)], &[parent_row, row])
            }
            Self::ReplaceNull { position } => build("replace_null", &[to_value(position)], &[]),
            Self::EnforceNotNull { row } => build("enforce_not_null", &[], &[row]),
            Self::ReserveIds { count } => build("reserve_ids", &[to_value(count)], &[]),
            Self::AdvanceCounter { stored } => build("advance_counter", &[to_value(stored)], &[]),
            Self::GenerateHiddenKeys { count } => build("generate_hidden_keys", &[to_value(count)], &[]),
            Self::ReportHugeId { value } => build("report_huge_id", &[value], &[]),
            Self::Check { number, row } => build("check", &[to_value(number)], &[row]),
            Self::RefuseDuplicate { number, row } => build("refuse_duplicate", &[to_value(number)], &[row]),
            Self::RefuseCascadedDuplicate { number, unique, parent_row, row } => {
                build("refuse_cascaded_duplicate", &[to_value(number), to_value(unique)], &[parent_row, row])
            }
            Self::PostponeOrphan { number, row } => build("postpone_orphan", &[to_value(number)], &[row]),
            Self::PostponeReferenced { number, row } => build("postpone_referenced", &[to_value(number)], &[row]),
            Self::RefuseOrphan { number, row } => build("refuse_orphan", &[to_value(number)], &[row]),
            Self::RefuseReferenced { number, row } => build("refuse_referenced", &[to_value(number)], &[row]),
            Self::RequireVisibleChild { number, row } => build("require_visible_child", &[to_value(number)], &[row]),
            Self::ReportCascaded { number, old, new } => build("report_cascaded", &[to_value(number)], &[old, new]),
            Self::RefuseOutsideView { number } => build("refuse_outside_view", &[to_value(number)], &[]),
        }
    }
}
