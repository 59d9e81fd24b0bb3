//! The recent row versions of one table, which readers consult before the file.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::before_images::{self, Replaced};
use super::definition::IndexId;
use super::record::{Bytes, Record, join_entry};
use super::row_count::RowCount;
use super::value_stats::ValueStats;
use super::view::OpenViews;
use crate::base::ids::Lsn;
use crate::values::inline_key::{INLINE_BYTES, InlineKey};

/// The approximate cost of a map entry and its allocations.
pub(super) const ENTRY_BYTES: usize = 96;

#[derive(Clone)]
pub struct Version {
    pub lsn: Lsn,
    pub record: Bytes,
}

/// Returns the newest of the ascending `versions` that a snapshot at `lsn` sees.
pub fn find_visible(versions: &[Version], lsn: Lsn) -> Option<&Version> {
    versions[..versions.partition_point(|version| version.lsn <= lsn)].last()
}

/// Describes the replaced versions that a table's runs keep for old snapshots.
#[derive(Default)]
pub struct OldVersions {
    /// The snapshots before this LSN need them.
    pub lsn: Lsn,
    pub size_bytes: u64,
}

/// The entries of a secondary index, each with the number of versions that have it.
type Index = BTreeMap<InlineKey, usize>;

#[derive(Default)]
pub struct Memtable {
    pub rows: BTreeMap<InlineKey, Vec<Version>>,
    /// The indexes by id. A version has entries only in those whose keys are in its record.
    pub indexes: Vec<Index>,
    /// The ids of those indexes, for each shape.
    shapes: Vec<Vec<IndexId>>,
    pub size_bytes: usize,
    /// An older snapshot can't be served, because a version that it needs may be gone.
    pub min_lsn: Lsn,
    /// The newest horizon that has raised `min_lsn`. A flush that has waited for its turn may bring an older one.
    pub horizon_lsn: Lsn,
    pub old_versions: OldVersions,
    /// Set once a search has needed the number of rows.
    pub count: Option<RowCount>,
    /// The runs may have got rows of the commits up to this one from a load or a save. It is unknown during a load.
    pub copied_lsn: Option<Lsn>,
    /// What the runs have for some keys of `rows`.
    replaced: Replaced,
    /// It covers all rows that the table has had, also those in the runs.
    pub value_stats: ValueStats,
    pub views: OpenViews,
}

impl Memtable {
    pub fn new(shapes: Vec<Vec<IndexId>>) -> Self {
        let mut memtable = Self::default();
        memtable.set_shapes(shapes);
        memtable
    }

    /// Takes the shapes of a new definition, which include the earlier ones.
    pub fn set_shapes(&mut self, shapes: Vec<Vec<IndexId>>) {
        self.indexes.resize_with(shapes.iter().flatten().max().map_or(0, |last| last + 1), Index::new);
        self.shapes = shapes;
    }

    /// Lets merges drop the old versions that no snapshot from `horizon_lsn` on needs. Returns true if there are any.
    pub fn release_old_versions(&mut self, horizon_lsn: Lsn) -> bool {
        let last_lsn = self.old_versions.lsn;
        self.min_lsn = self.min_lsn.max(self.limit_horizon(horizon_lsn).min(last_lsn));
        if last_lsn <= self.min_lsn {
            self.old_versions = OldVersions::default();
        }
        last_lsn > Lsn(0)
    }

    /// Returns the record of a row that a snapshot at `lsn` sees, unless it sees the one in the file.
    #[inline]
    pub fn find_record(&self, key: &[u8], lsn: Lsn) -> Option<&Bytes> {
        let versions =
            if key.len() > INLINE_BYTES { self.rows.get(key) } else { self.rows.get(&InlineKey::concat(&[key])) };
        find_visible(versions?, lsn).map(|version| &version.record)
    }

    /// Adds the newest version of a row, and drops those that no snapshot at or after `horizon_lsn` sees.
    pub fn insert(&mut self, key: &[u8], version: Version, horizon_lsn: Lsn) {
        let horizon_lsn = self.limit_horizon(horizon_lsn);
        self.size_bytes += estimate_bytes(key, &version);
        visit_entries(&self.shapes, key, &version, |id, entry| *self.indexes[id].entry(entry).or_default() += 1);
        let versions = self.rows.entry(InlineKey::concat(&[key])).or_insert_with(|| Vec::with_capacity(1));
        if let Some(count) = &mut self.count {
            count.add(key, versions.last().map(|last| Record(&last.record)), Record(&version.record));
        }
        versions.push(version);
        let obsolete = versions.partition_point(|version| version.lsn <= horizon_lsn).saturating_sub(1);
        if obsolete > 0 {
            self.min_lsn = self.min_lsn.max(versions[obsolete].lsn);
            self.horizon_lsn = self.horizon_lsn.max(horizon_lsn);
            self.size_bytes -= release(&mut self.indexes, &self.shapes, key, versions.drain(..obsolete));
        }
    }

    /// Returns true if the table has every commit before `lsn`, and no row of this one or a later one.
    pub fn precedes(&self, lsn: Lsn) -> bool {
        self.copied_lsn.is_some_and(|copied_lsn| copied_lsn < lsn)
    }

    /// Keeps the records that the commit `lsn` replaces in the runs. This precedes the insertion of its versions.
    pub fn add_replaced(&mut self, replaced: Replaced, lsn: Lsn) {
        for (key, record) in replaced {
            if self.precedes(lsn) && !self.rows.contains_key(&key) {
                self.size_bytes += before_images::estimate_bytes(&key, &record);
                self.replaced.insert(key, record);
            }
        }
    }

    pub fn has_replaced(&self) -> bool {
        !self.replaced.is_empty()
    }

    /// Removes what the runs have for a key, because a flush is about to change that.
    pub fn take_replaced(&mut self, key: &InlineKey) -> Option<(InlineKey, Bytes)> {
        self.replaced
            .remove_entry(key)
            .inspect(|(key, record)| self.size_bytes -= before_images::estimate_bytes(key, record))
    }

    /// Drops a version that the file now has, and all older ones.
    pub fn remove_flushed(&mut self, key: &InlineKey, record: &Bytes) {
        let Entry::Occupied(mut entry) = self.rows.entry(key.clone()) else { return };
        let versions = entry.get_mut();
        if let Some(last) = versions.iter().position(|version| Arc::ptr_eq(&version.record, record)) {
            self.size_bytes -= release(&mut self.indexes, &self.shapes, key, versions.drain(..=last));
        }
        if versions.is_empty() {
            entry.remove();
        }
    }
}

fn visit_entries(shapes: &[Vec<IndexId>], key: &[u8], version: &Version, mut visit: impl FnMut(IndexId, InlineKey)) {
    let record = Record(&version.record);
    for (&id, keys) in shapes[record.shape()].iter().zip(record.index_keys()) {
        keys.iter().for_each(|index_key| visit(id, join_entry(index_key, key)));
    }
}

/// Removes the index entries of dropped versions, and returns the memory that the versions used.
fn release(
    indexes: &mut [Index],
    shapes: &[Vec<IndexId>],
    key: &[u8],
    versions: impl Iterator<Item = Version>,
) -> usize {
    let mut size_bytes = 0;
    for version in versions {
        size_bytes += estimate_bytes(key, &version);
        visit_entries(shapes, key, &version, |id, entry| {
            let Entry::Occupied(mut count) = indexes[id].entry(entry) else {
                unreachable!("every version has its index entries")
            };
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        });
    }
    size_bytes
}

fn estimate_bytes(key: &[u8], version: &Version) -> usize {
    let measure = |index_key: &[u8]| ENTRY_BYTES + index_key.len() + key.len();
    let entries = Record(&version.record).index_keys().map(|keys| keys.iter().map(measure).sum::<usize>());
    2 * ENTRY_BYTES + key.len() + version.record.len() + entries.sum::<usize>()
}
