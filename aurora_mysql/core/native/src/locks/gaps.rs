//! Gap locks: ranges of an index that a transaction keeps free of new entries, so that it reads no phantoms.
//!
//! InnoDB locks the gaps between the records of a range, up to the next record. Here a gap ends where the condition does.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::ops::Range;
use std::sync::Arc;

use super::{Held, LockManager, Owner};
use crate::base::ids::{OwnerId, TableId};
use crate::values::key::OrderedIndex;

/// Keys that `OrderedIndex` has encoded.
pub type KeyRange = Range<Vec<u8>>;

/// Maps the start of each of a set of disjoint ranges to its end.
#[derive(Default)]
struct RangeSet(BTreeMap<Vec<u8>, Vec<u8>>);

impl RangeSet {
    fn find_last_from(&self, key: &[u8]) -> Option<(&Vec<u8>, &Vec<u8>)> {
        self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.find_last_from(key).is_some_and(|(_, end)| key < &end[..])
    }

    /// Adds a range, and returns false if the set had all of it.
    fn insert(&mut self, Range { mut start, mut end }: KeyRange) -> bool {
        // An ascending scan extends its range with each row.
        if let Some(mut last) = self.0.last_entry().filter(|last| *last.get() == start && start < end) {
            last.insert(end);
            return true;
        }
        if start >= end || self.find_last_from(&start).is_some_and(|(_, other_end)| *other_end >= end) {
            return false;
        }
        while let Some((other_start, other_end)) = self.find_last_from(&end).filter(|(_, other)| **other >= start) {
            let (other_start, other_end) = (other_start.clone(), other_end.clone());
            self.0.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.0.insert(start, end);
        true
    }
}

/// The gaps that one owner has locked in one index.
struct IndexGaps {
    name: Vec<u8>,
    index: Arc<OrderedIndex>,
    ranges: RangeSet,
}

#[derive(Default)]
pub(super) struct GapLocks(BTreeMap<(TableId, OwnerId), Vec<IndexGaps>>);

impl GapLocks {
    fn of_table(&self, table: TableId) -> impl Iterator<Item = (OwnerId, &[IndexGaps])> {
        self.0.range((table, OwnerId(0))..=(table, OwnerId(u64::MAX))).map(|(&(_, owner), gaps)| (owner, &gaps[..]))
    }

    pub fn list(&self) -> impl Iterator<Item = (TableId, OwnerId)> {
        self.0.keys().copied()
    }
}

/// The entries that a written row adds to the indexes in which there are gap locks.
///
/// A gap lock in another index is younger than the row. Its owner finds the row in the write set, and waits for that.
#[derive(Clone)]
pub struct Insertion {
    pub table: TableId,
    keys: Vec<(Vec<u8>, Vec<Vec<u8>>)>,
}

impl Insertion {
    /// Describes the encoded `row`, which replaces `before`. `indexes` are those of `list_gap_indexes`.
    pub fn new(table: TableId, indexes: &[Arc<OrderedIndex>], row: &[u8], before: Option<&[u8]>) -> Self {
        let keys = indexes.iter().map(|index| (index.compute_name(), index.list_new_keys(row, before)));
        Self { table, keys: keys.collect() }
    }

    fn enters(&self, gaps: &IndexGaps) -> bool {
        self.keys.iter().any(|(name, keys)| *name == gaps.name && keys.iter().any(|key| gaps.ranges.contains(key)))
    }
}

impl LockManager {
    /// Locks a gap. This never waits, because gap locks don't conflict with each other. Returns false if the owner
    /// had all of it.
    pub fn add_gap(&mut self, owner: Owner, table: TableId, index: &Arc<OrderedIndex>, range: KeyRange) -> bool {
        let held = self.owners.entry(owner.id).or_insert_with(|| Held::new(owner.session));
        let all = self.gaps.0.entry((table, owner.id)).or_insert_with(|| {
            held.gap_tables.push(table);
            Vec::new()
        });
        let position = all.iter().position(|gaps| Arc::ptr_eq(&gaps.index, index)).unwrap_or_else(|| {
            let name = index.compute_name();
            all.iter().position(|gaps| gaps.name == name).unwrap_or_else(|| {
                all.push(IndexGaps { name, index: index.clone(), ranges: RangeSet::default() });
                all.len() - 1
            })
        });
        let is_new = all[position].ranges.insert(range);
        held.gap_count += usize::from(is_new);
        is_new
    }

    /// Returns the indexes of a table in which other sessions have gap locks.
    pub fn list_gap_indexes(&self, owner: Owner, table: TableId) -> Vec<Arc<OrderedIndex>> {
        let mut indexes = BTreeMap::new();
        for (_, all) in self.gaps.of_table(table).filter(|(holder, _)| self.owners[holder].session != owner.session) {
            indexes.extend(all.iter().map(|gaps| (&gaps.name, &gaps.index)));
        }
        indexes.into_values().cloned().collect()
    }

    /// Returns the owners whose gap locks block an insertion.
    pub fn find_gap_holders<'a>(&'a self, owner: Owner, insertion: &'a Insertion) -> impl Iterator<Item = Owner> + 'a {
        let holders =
            self.gaps.of_table(insertion.table).filter(|(_, all)| all.iter().any(|one| insertion.enters(one)));
        let holders = holders.map(|(id, _)| Owner { session: self.owners[&id].session, id });
        holders.filter(move |holder| holder.session != owner.session)
    }

    pub(super) fn release_gaps(&mut self, owner: OwnerId) {
        let Some(held) = self.owners.get_mut(&owner).filter(|held| !held.gap_tables.is_empty()) else { return };
        let released: BTreeMap<_, _> =
            held.gap_tables.drain(..).filter_map(|table| Some((table, self.gaps.0.remove(&(table, owner))?))).collect();
        held.gap_count = 0;
        if held.names.is_empty() {
            self.owners.remove(&owner);
        }
        self.admit_inserters(|insertion| {
            released.get(&insertion.table).is_some_and(|all| all.iter().any(|gaps| insertion.enters(gaps)))
        });
    }
}
