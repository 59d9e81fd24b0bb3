//! Counts a table's newest rows, for the ranking of full-text searches.
//!
//! A commit doesn't read the file, so it takes a key that is new to the memtable for a new row. The next count corrects
//! that. Rows that were deleted while the table was being loaded still count.

use redb::{ReadableTable, ReadableTableMetadata};

use super::record::Record;
use super::trees::TreeId;
use super::{Store, Table};
use crate::error::Result;
use crate::inline_key::InlineKey;

pub struct RowCount {
    rows: i64,
    /// The keys that were taken for new ones. They must be looked up before a flush writes them.
    unchecked: Vec<InlineKey>,
}

impl RowCount {
    /// Counts a new version. `previous` is the memtable's last one.
    pub fn add(&mut self, key: &[u8], previous: Option<Record>, new: Record) {
        self.rows += i64::from(!new.is_deleted()) - i64::from(previous.is_some_and(|record| !record.is_deleted()));
        self.unchecked.extend(previous.is_none().then(|| InlineKey::concat(&[key])));
    }
}

impl Store {
    /// Returns the number of rows. From the first call on, the table's commits keep it up to date.
    pub fn count_rows(&self, table: &Table) -> Result<u64> {
        if let Some(count) = table.data.memtable.read().unwrap().count.as_ref().filter(|it| it.unchecked.is_empty()) {
            return Ok(count.rows.max(0).cast_unsigned());
        }
        let memtable = &mut *table.data.memtable.write().unwrap();
        let tree = self.snapshot.read().unwrap().tree(TreeId(table.data.id, 0))?;
        let stored_rows = tree.as_ref().map_or(Ok(0), |tree| tree.len())?;
        let count = memtable.count.get_or_insert_with(|| {
            let mut count = RowCount { rows: stored_rows.cast_signed(), unchecked: Vec::new() };
            for (key, versions) in &memtable.rows {
                count.add(key, None, versions.last().map_or(Record::TOMBSTONE, |version| Record(&version.record)));
            }
            count
        });
        while let Some(key) = count.unchecked.pop() {
            count.rows -= i64::from(tree.as_ref().map(|tree| tree.get(&*key)).transpose()?.flatten().is_some());
        }
        Ok(count.rows.max(0).cast_unsigned())
    }
}
