//! Counts a table's newest rows, for the ranking of full-text searches.
//!
//! A commit doesn't read the file, so it takes a key that is new to the memtable for a new row. The next count corrects
//! that.

use super::record::Record;
use super::{Store, Table};
use crate::base::error::Result;
use crate::runs::NEWEST;
use crate::values::inline_key::InlineKey;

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
        loop {
            // The file is read without the memtable's lock. The result counts only if no flush has come in between.
            let trees = table.data.trees.get();
            let (tree, is_current) = (trees.get(0), || std::sync::Arc::ptr_eq(&trees, &table.data.trees.get()));
            let mut guard = table.data.memtable.write().unwrap();
            if !is_current() {
                continue;
            }
            let (memtable, stored_rows) = (&mut *guard, tree.count_keys());
            let count = memtable.count.get_or_insert_with(|| {
                let mut count = RowCount { rows: stored_rows as i64, unchecked: Vec::new() };
                for (key, versions) in &memtable.rows {
                    count.add(key, None, versions.last().map_or(Record::TOMBSTONE, |version| Record(&version.record)));
                }
                count
            });
            let Some(key) = count.unchecked.last().cloned() else { return Ok(count.rows.max(0).cast_unsigned()) };
            drop(guard);
            let is_stored = tree.get(&key, NEWEST)?.is_some();
            if let Some(count) = &mut table.data.memtable.write().unwrap().count
                && let Some(at) = count.unchecked.iter().rposition(|other| *other == key).filter(|_| is_current())
            {
                count.unchecked.swap_remove(at);
                count.rows -= i64::from(is_stored);
            }
        }
    }
}
