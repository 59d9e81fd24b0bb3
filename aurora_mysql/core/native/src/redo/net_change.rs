//! Reduces a batch's changes to one table to the keys that DuckDB must delete and the rows that it must insert.
//!
//! Earlier releases allowed a key to be inserted twice. All such rows are kept, so that the table's contents don't
//! depend on the boundaries of batches.

use std::sync::Arc;

use foldhash::HashMap;

use crate::values::inline_key::InlineKey;
use crate::values::rows::{RowSet, RowSetBuilder};
use crate::values::{Values, key};

/// The number of a change, and of one of its upserts.
type Place = (usize, usize);

pub struct Change {
    /// The normalized keys of the deleted rows, and those of the upserts.
    pub deleted_keys: Arc<RowSet>,
    pub keys: Arc<RowSet>,
    pub upserts: Arc<RowSet>,
    pub old_values: OldValues,
}

/// Says which upserts may replace a stored row.
pub enum OldValues {
    None,
    Unknown,
    /// An upsert is new if its entry is absent.
    Each(Arc<RowSet>),
}

/// Returns the keys that may exist in DuckDB, and the rows to insert after deleting those.
pub fn merge(changes: &[Change]) -> (RowSet, RowSet) {
    let mut merger = Merger::default();
    let is_insertion = |change: &Change| change.deleted_keys.len() == 0 && matches!(change.old_values, OldValues::None);
    // No later change can replace the rows of these last insertions, so their keys don't matter.
    let appended = changes.iter().rposition(|change| !is_insertion(change)).map_or(0, |last| last + 1);
    merger.slots.reserve(changes[..appended].iter().map(|it| it.keys.len() + it.deleted_keys.len()).max().unwrap_or(0));
    for (number, change) in changes[..appended].iter().enumerate() {
        change.deleted_keys.iter().for_each(|key| merger.add(key, None, true));
        for (row, key) in change.keys.iter().enumerate() {
            let replaces = match &change.old_values {
                OldValues::None => false,
                OldValues::Unknown => true,
                OldValues::Each(old_values) => old_values.get(row).is_some(),
            };
            merger.add(key, Some((number, row)), replaces);
        }
    }
    let (mut rows, get) = (RowSetBuilder::default(), |(change, row): Place| changes[change].upserts.get(row));
    let list_rows = || {
        let merged = merger.images.iter().flatten().map(|&place| get(place));
        let duplicates = merger.duplicates.values().flatten().map(|&place| get(place));
        merged.chain(changes[appended..].iter().flat_map(|change| change.upserts.entries())).chain(duplicates)
    };
    rows.reserve(list_rows().count(), list_rows().flatten().map(<[u8]>::len).sum());
    list_rows().for_each(|row| rows.push(row));
    (merger.replaced.finish(), rows.finish())
}

#[derive(Default)]
struct Merger {
    slots: HashMap<InlineKey, usize>,
    /// The last row of each key, or `None` if it was deleted.
    images: Vec<Option<Place>>,
    duplicates: std::collections::BTreeMap<usize, Vec<Place>>,
    replaced: RowSetBuilder,
    scratch: Vec<u8>,
}

impl Merger {
    fn add(&mut self, key: Values, image: Option<Place>, replaces: bool) {
        self.scratch.clear();
        Values(key.0).for_each(|value| key::append_number_as(&mut self.scratch, None, value));
        let slot = *self.slots.entry(InlineKey::concat(&[&self.scratch])).or_insert(self.images.len());
        if slot == self.images.len() {
            self.images.push(image);
            if replaces {
                self.replaced.push(Some(key.0));
            }
            return;
        }
        // The key's stored row is already accounted for.
        match std::mem::replace(&mut self.images[slot], image) {
            Some(earlier) if !replaces => self.duplicates.entry(slot).or_default().push(earlier),
            _ => _ = self.duplicates.remove(&slot),
        }
    }
}
