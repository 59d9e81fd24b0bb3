//! Lets a flush take the rows that it replaces from the redo, instead of fetching them from the shared objects.
//!
//! A before-image stands for the row in the runs only if its commit is the first to change that key since the last flush,
//! and the runs have exactly the earlier commits. A flush uses each one once, so a repeated flush reads the runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::Table;
use super::memtable::ENTRY_BYTES;
use super::record::{Bytes, Record};
use crate::base::error::{Error, Result};
use crate::runs::NEWEST;
use crate::runs::page_waits::{Waits, run_with};
use crate::runs::tree::{Found, Tree};
use crate::values::inline_key::InlineKey;
use crate::values::rows::RowSet;
use crate::values::{MAX_ROW_BYTES, Values, restore_row};

/// The old values of a change's upserts, unless all of those are new, and its deleted rows.
pub type BeforeImages = (Option<Arc<RowSet>>, Arc<RowSet>);

/// The records that some keys have in the runs. A tombstone stands for an absent row.
pub type Replaced = BTreeMap<InlineKey, Bytes>;

/// Returns the memory of an entry of `Replaced`.
pub fn estimate_bytes(key: &[u8], record: &[u8]) -> usize {
    ENTRY_BYTES + key.len() + record.len()
}

impl Table {
    /// Returns true if a flush might have to fetch the rows that commits replace.
    pub fn needs_before_images(&self) -> bool {
        self.data.has_remote_rows.load(Relaxed)
    }

    pub(super) fn note_placement(&self) {
        self.data.has_remote_rows.store(!self.data.trees.get().get(0).is_local(), Relaxed);
    }

    /// Returns what the `writes` of one change replace, as far as its before-images tell that.
    pub fn list_replaced<'a>(
        &self,
        writes: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        (old_values, deleted): &BeforeImages,
    ) -> Replaced {
        // The image of a row whose long value was in a dropped column doesn't tell which pieces the row has.
        if self.has_long_rows() && self.definition.history.has_dropped_columns() {
            return Replaced::new();
        }
        let (mut old_values, mut deleted) = (old_values.as_ref().map(|all| all.entries()), deleted.entries());
        let mut find_old = |new: Record| {
            let image =
                if new.is_deleted() { deleted.next() } else { old_values.as_mut().map_or(Some(None), Iterator::next) };
            match image? {
                None => Some(Record::TOMBSTONE.0.into()),
                Some(row) if new.is_deleted() => self.make_record(row),
                Some(old_values) => self.make_record(&restore_row(new.row()?, old_values)?),
            }
        };
        let mut first_images = BTreeMap::new();
        for (key, new) in writes {
            first_images.entry(InlineKey::concat(&[key])).or_insert(find_old(Record(new)));
        }
        first_images.into_iter().filter_map(|(key, old)| Some((key, old?))).collect()
    }

    /// Returns the record that the runs have for a row, unless that has index keys which don't follow from the row.
    fn make_record(&self, row: &[u8]) -> Option<Bytes> {
        let is_plain = self.definition.can_compute_keys && row.len() <= MAX_ROW_BYTES;
        let fits = is_plain && Values(row).count() == self.schema().width;
        fits.then(|| Record::without_keys(self.definition.shape(), row))
    }
}

/// The newest record of a key in the runs.
pub(super) enum Stored<'a> {
    Read(Option<Found>),
    Known(&'a Bytes),
}

impl<'a> Stored<'a> {
    /// Reads a key, unless that needs a fetch and `replaced` has its record.
    #[inline]
    pub(super) fn find(tree: &Tree, key: &[u8], replaced: &'a Replaced) -> Result<Self> {
        let Some(known) = replaced.get(key) else { return tree.get(key, NEWEST).map(Self::Read) };
        match run_with(Waits::ForDisk, || tree.get(key, NEWEST)).0 {
            Err(Error::Uncached | Error::Unavailable(_)) => Ok(Self::Known(known)),
            outcome => outcome.map(Self::Read),
        }
    }

    #[inline]
    pub(super) fn get_record(&self) -> Record<'_> {
        match self {
            Self::Read(found) => found.as_ref().map_or(Record::TOMBSTONE, |found| Record(found.get_value())),
            Self::Known(record) => Record(record),
        }
    }
}
