//! Keeps a table readable as of one LSN, for a read of any length on a thread that may wait.
//!
//! A view holds the table's horizon back, as a transaction's snapshot does. Unlike that snapshot, it is never declined
//! later. Before the table gives up the versions that a view needs, it *retires* a copy of its state, which shares the files.
//! A new definition does the same for the transactions' snapshots, so that those can still open views.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use super::Table;
use super::memtable::{Memtable, Version, find_visible};
use super::record::{Bytes, split_entry};
use super::table::ROWS_PER_LOCK;
use super::trees::{CurrentTrees, Trees};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::runs::file::Access;
use crate::runs::tree::Walk;
use crate::values::inline_key::InlineKey;

/// What a table had for the views at some LSNs. The memtable's other versions are left out.
struct Retired {
    lsns: Range<Lsn>,
    /// The snapshots that may open further views.
    snapshots: Vec<Lsn>,
    rows: BTreeMap<InlineKey, Vec<Version>>,
    trees: Trees,
}

#[derive(Default)]
pub struct OpenViews {
    /// The number of views at each LSN.
    counts: BTreeMap<Lsn, usize>,
    retired: Vec<Arc<Retired>>,
    /// No snapshot is older.
    horizon_lsn: Lsn,
}

impl OpenViews {
    /// Removes the states that neither a view nor a snapshot needs. The caller frees them outside the lock.
    fn take_unused(&mut self) -> Vec<Arc<Retired>> {
        let Self { counts, retired, horizon_lsn } = self;
        let is_used = |it: &Retired| {
            counts.range(it.lsns.clone()).next().is_some() || it.snapshots.iter().any(|lsn| lsn >= horizon_lsn)
        };
        retired.extract_if(.., |it| !is_used(it)).collect()
    }
}

impl Table {
    /// Frees the retired states of the snapshots before `horizon_lsn`, which have ended.
    pub(super) fn release_snapshots(&self, horizon_lsn: Lsn) {
        if !self.data.memtable.read().unwrap().views.retired.is_empty() {
            let mut memtable = self.data.memtable.write().unwrap();
            memtable.views.horizon_lsn = memtable.views.horizon_lsn.max(horizon_lsn);
            let unused = memtable.views.take_unused();
            drop(memtable);
            drop(unused);
        }
    }

    /// Lets the `snapshots` before `lsn` read in this fork what they read in its source.
    pub(super) fn inherit_snapshots(&self, source: &Table, lsn: Lsn, snapshots: &[Lsn]) {
        let memtable = source.data.memtable.read().unwrap();
        let earlier = memtable.views.retired.iter().filter(|it| !it.snapshots.is_empty()).cloned();
        let present = memtable.copy_state(memtable.min_lsn..lsn, snapshots, None, &source.data.trees);
        let retired = earlier.chain(present).collect();
        drop(memtable);
        self.data.memtable.write().unwrap().views.retired = retired;
    }
}

impl Memtable {
    /// Returns a horizon that keeps the versions of the views that the table itself still serves.
    #[inline]
    pub fn limit_horizon(&self, horizon_lsn: Lsn) -> Lsn {
        self.views.counts.range(self.min_lsn..).next().map_or(horizon_lsn, |(&lsn, _)| lsn.min(horizon_lsn))
    }

    /// Raises `min_lsn`, and keeps the present state for the views that are older.
    pub fn retire(&mut self, until_lsn: Lsn, trees: &CurrentTrees) {
        self.retire_for(&[], until_lsn, trees);
    }

    /// Like `retire`, but also keeps the state for the older ones of `snapshots`.
    pub fn retire_for(&mut self, snapshots: &[Lsn], until_lsn: Lsn, trees: &CurrentTrees) {
        let lsns = self.min_lsn..until_lsn.max(self.min_lsn);
        let view_lsn = self.views.counts.range(lsns.clone()).next_back().map(|(&lsn, _)| lsn);
        let retired = self.copy_state(lsns.clone(), snapshots, view_lsn, trees);
        self.views.retired.extend(retired);
        self.min_lsn = lsns.end;
    }

    /// Returns the state for those of `snapshots` that lie in `lsns`, and for the views up to `view_lsn`, if there are any.
    fn copy_state(
        &self,
        lsns: Range<Lsn>,
        snapshots: &[Lsn],
        view_lsn: Option<Lsn>,
        trees: &CurrentTrees,
    ) -> Option<Arc<Retired>> {
        let snapshots = Vec::from_iter(snapshots.iter().copied().filter(|lsn| lsns.contains(lsn)));
        let last_lsn = snapshots.iter().copied().chain(view_lsn).max()?;
        let copy = |(key, versions): (&InlineKey, &Vec<Version>)| {
            let seen = &versions[..versions.partition_point(|it| it.lsn <= last_lsn)];
            (!seen.is_empty()).then(|| (key.clone(), seen.to_vec()))
        };
        let (rows, trees) = (self.rows.iter().filter_map(copy).collect(), Trees::clone(&trees.get()));
        Some(Arc::new(Retired { lsns, snapshots, rows, trees }))
    }
}

/// A range of a view's rows. The `recent` records, which are in key order, override those in the trees.
pub struct Slice {
    pub recent: Vec<(InlineKey, Bytes)>,
    pub trees: Trees,
    /// The first key that the slice doesn't cover, if the memtable has too many in the requested range.
    pub end: Option<InlineKey>,
}

pub struct View {
    pub table: Arc<Table>,
    pub lsn: Lsn,
    /// It changes under the memtable's lock.
    is_closed: AtomicBool,
}

impl View {
    /// Returns `None` if the table can't serve that LSN. The caller's horizon must not have passed it.
    pub fn open(table: &Arc<Table>, lsn: Lsn) -> Option<Self> {
        let memtable = &mut *table.data.memtable.write().unwrap();
        let has_rows = lsn >= memtable.min_lsn || memtable.views.retired.iter().any(|it| it.snapshots.contains(&lsn));
        (has_rows && table.is_current() && !table.data.is_loading.load(SeqCst)).then(|| {
            *memtable.views.counts.entry(lsn).or_default() += 1;
            Self { table: table.clone(), lsn, is_closed: false.into() }
        })
    }

    /// What a read has taken from the table before this call is valid only if the result is `None`.
    fn find_retired(&self) -> Result<Option<Arc<Retired>>> {
        let memtable = self.table.data.memtable.read().unwrap();
        if self.is_closed.load(SeqCst) {
            return Err(Error::Unavailable("the scan has ended".into()));
        }
        let find = || memtable.views.retired.iter().find(|it| it.lsns.contains(&self.lsn)).cloned();
        Ok((self.lsn < memtable.min_lsn).then(|| find().expect("the state of an open view was retired")))
    }

    /// Returns the trees alone, which may lack recent rows.
    pub fn copy_trees(&self) -> Result<Trees> {
        let trees = Trees::clone(&self.table.data.trees.get());
        Ok(self.find_retired()?.map_or(trees, |retired| retired.trees.clone()))
    }

    /// Returns the rows in ascending, disjoint ranges of primary keys, or a first part with about `max_recent` keys.
    pub fn read_slice(&self, ranges: &[Range<Vec<u8>>], max_recent: usize) -> Result<Slice> {
        // A flush publishes its runs before it trims the memtable, so the trees must be taken last.
        let (recent, end) = self.copy_recent(None, ranges, max_recent);
        let trees = Trees::clone(&self.table.data.trees.get());
        let Some(retired) = self.find_retired()? else { return Ok(Slice { recent, trees, end }) };
        let (recent, end) = self.copy_recent(Some(&retired), ranges, max_recent);
        Ok(Slice { recent, trees: retired.trees.clone(), end })
    }

    fn copy_recent(
        &self,
        retired: Option<&Retired>,
        ranges: &[Range<Vec<u8>>],
        max_keys: usize,
    ) -> (Vec<(InlineKey, Bytes)>, Option<InlineKey>) {
        let (mut recent, mut passed) = (Vec::new(), 0);
        for range in ranges {
            let mut next = Some(InlineKey::concat(&[&range.start]));
            while let Some(start) = next {
                if passed >= max_keys {
                    return (recent, Some(start));
                }
                let memtable = self.table.data.memtable.read().unwrap();
                let rows = retired.map_or(&memtable.rows, |retired| &retired.rows);
                let mut rest = rows.range::<[u8], _>((Bound::Included(&*start), Bound::Excluded(&range.end[..])));
                for (key, versions) in rest.by_ref().take(ROWS_PER_LOCK.min(max_keys)) {
                    recent.extend(find_visible(versions, self.lsn).map(|it| (key.clone(), it.record.clone())));
                    passed += 1;
                }
                next = rest.next().map(|(key, _)| key.clone());
            }
        }
        (recent, None)
    }

    /// Returns at least the primary keys of the rows in some ranges of a secondary index, unless it meets over `limit`
    /// entries, or the index can't be read.
    pub fn find_keys(&self, number: usize, ranges: &[Range<Vec<u8>>], limit: usize) -> Result<Option<Vec<Vec<u8>>>> {
        let (table, mut keys) = (&self.table, Vec::new());
        if !table.is_built(number) {
            return Ok(None);
        }
        let id = table.definition.get_index_id(number);
        for range in ranges {
            let mut start = Bound::Included(InlineKey::concat(&[&range.start]));
            while keys.len() <= limit {
                let memtable = table.data.memtable.read().unwrap();
                let Some(entries) = memtable.indexes.get(id) else { return Ok(None) };
                let rest = entries.range::<[u8], _>((start.as_ref().map(|it| &**it), Bound::Excluded(&range.end[..])));
                let found = rest.take(ROWS_PER_LOCK).inspect(|(entry, _)| keys.push(split_entry(entry).1.to_vec()));
                let Some((last, _)) = found.last() else { break };
                start = Bound::Excluded(last.clone());
            }
        }
        let tree = table.data.trees.copy_tree(id);
        // A later definition may have dropped the index.
        if self.find_retired()?.is_some() || !table.is_current() {
            return Ok(None);
        }
        let (codec, [mut start, mut end, mut entry]) = (table.definition.get_codec(number), [const { Vec::new() }; 3]);
        let mut passed = keys.len();
        for range in ranges {
            let range = match codec {
                Some(codec) => codec.encode(&range.start, &mut start)..codec.encode(&range.end, &mut end),
                None => &range.start[..]..&range.end[..],
            };
            tree.walk(&Walk { range, backwards: false, lsn: self.lsn, access: Access::Bypass }, |stored, value| {
                let decoded = codec.map_or(stored, |codec| codec.decode(stored, &mut entry));
                keys.extend(value.map(|_| split_entry(decoded).1.to_vec()));
                passed += 1;
                Result::Ok(passed <= limit)
            })?;
            if passed > limit {
                return Ok(None);
            }
        }
        Ok(Some(keys))
    }

    /// Releases the versions and the files that the view keeps. Further reads fail.
    pub fn close(&self) {
        let mut memtable = self.table.data.memtable.write().unwrap();
        if self.is_closed.swap(true, SeqCst) {
            return;
        }
        let entry = memtable.views.counts.entry(self.lsn);
        let Entry::Occupied(mut count) = entry else { unreachable!("an open view is counted") };
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
        let unused = memtable.views.take_unused();
        // Commits need not wait while the files are freed.
        drop(memtable);
        drop(unused);
    }
}

impl Drop for View {
    fn drop(&mut self) {
        self.close();
    }
}
