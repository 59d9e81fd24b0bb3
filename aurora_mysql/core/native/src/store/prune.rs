//! Removes the outdated index entries of a table that an earlier release has saved.
//!
//! The loads and builds of those releases kept the entries of rows that changed meanwhile. Flushes add no such entries.
//! The same pass finds the ambiguous texts, which those releases didn't record.

use std::sync::atomic::Ordering::SeqCst;

use redb::ReadableTable;

use super::record::{Record, split_entry};
use super::trees::TreeId;
use super::{Store, Table};
use crate::error::Result;

/// Flushes wait for a step.
const STEP_ENTRIES: usize = if cfg!(test) { 64 } else { 4096 };

/// The number of a secondary index, and an entry in it.
pub type PrunePosition = (usize, Vec<u8>);

impl Store {
    /// Checks some entries, from the first one or from `position` on. Returns where to continue, if anywhere.
    pub fn prune(&self, table: &Table, position: Option<PrunePosition>) -> Result<Option<PrunePosition>> {
        let ((number, start), definition) = (position.unwrap_or((1, Vec::new())), &table.definition);
        if table.has_exact_indexes() || !table.is_current() {
            return Ok(None);
        }
        if number >= definition.schema.indexes.len() {
            table.data.has_exact_indexes.store(true, SeqCst);
            return Ok(None);
        }
        let mut next = (number + 1, Vec::new());
        if definition.schema.get_splitter(number).is_some() {
            return Ok(Some(next));
        }
        self.write_table(table, |transaction| {
            let rows = TreeId(table.data.id, 0).open(transaction)?;
            let mut index = TreeId(table.data.id, definition.get_index_id(number)).open(transaction)?;
            let (mut outdated, mut scratch) = (Vec::new(), Vec::new());
            for (count, entry) in index.range(&start[..]..)?.enumerate() {
                let (entry, _) = entry?;
                if count == STEP_ENTRIES {
                    next = (number, entry.value().to_vec());
                    break;
                }
                let (index_key, key) = split_entry(entry.value());
                let stored = rows.get(key)?;
                let record = stored.as_ref().map_or(Record::TOMBSTONE, |stored| Record(stored.value()));
                if definition.has_index_key(record, number, index_key) {
                    definition.schema.note_texts(number, definition.read_row(record, &mut scratch));
                } else {
                    outdated.push(entry.value().to_vec());
                }
            }
            Ok(outdated.iter().try_for_each(|entry| index.remove(&entry[..]).map(drop))?)
        })?;
        Ok(Some(next))
    }
}
