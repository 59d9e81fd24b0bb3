//! Keeps the replaced rows that old snapshots need, once they no longer fit in the memtable.
//!
//! One tree has each replaced record, under its primary key and the LSN of the commit that replaced it. Each index also has
//! a tree of the entries that have left it. A table loses all these trees together, and no save keeps them.

use super::definition::IndexId;
use super::partitions::TreeId;
use super::trees::Tree;
use crate::base::ids::Lsn;
use crate::values::key;

/// Old snapshots read a table in DuckDB once its undo trees have this size, or 1/N of the room that the file has left.
pub const MAX_UNDO_BYTES: u64 = 1 << 30;
pub const UNDO_ROOM_DIVISOR: u64 = 8;
/// The ids of these trees are above those of all indexes.
const FIRST_ID: IndexId = 1 << 30;

/// Describes the undo trees of a table.
#[derive(Clone, Copy, Default)]
pub struct Undo {
    /// Snapshots before this LSN need the trees.
    pub lsn: Lsn,
    pub size_bytes: u64,
}

pub fn locate_records(table: u64) -> TreeId {
    TreeId(table, FIRST_ID)
}

pub fn locate_entries(index: TreeId) -> TreeId {
    TreeId(index.0, FIRST_ID + 1 + index.1)
}

pub fn join_key(key: &[u8], replaced_lsn: Lsn) -> Vec<u8> {
    [key, &replaced_lsn.0.to_be_bytes()].concat()
}

/// Returns the record that a snapshot at `lsn` sees, unless it sees the one in the table's own tree.
pub fn find_record(records: &Tree, key: &[u8], lsn: Lsn) -> redb::Result<Option<Vec<u8>>> {
    let (start, end, mut found) = (join_key(key, Lsn(lsn.0 + 1)), [key, &key::AFTER_PREFIX].concat(), None);
    records.walk(&start..&end, false, |_, record| {
        found = Some(record.to_vec());
        Ok::<_, redb::StorageError>(false)
    })?;
    Ok(found)
}
