//! Remembers which rows were written after the snapshots of PostgreSQL's transactions and statements.
//!
//! There, any newer version of a row counts, even one with the same values: it is a conflict, or at READ COMMITTED the
//! row is evaluated again. An update that changes nothing has no redo, so the row store can't tell. Nothing is recorded
//! while no such snapshot is open.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use foldhash::HashMap;
use foldhash::quality::FixedState;

use super::write_set::WriteSet;
use crate::base::ids::{Lsn, OwnerId, TableId};

const MAX_ROWS: usize = 200_000;

/// An LSN, and a number that orders the commits without redo that have followed it.
pub type Stamp = (Lsn, u64);

fn hash_key(key: &[u8]) -> u64 {
    FixedState::default().hash_one(key)
}

/// When a row was last updated or deleted, and when it was last inserted or deleted.
#[derive(Clone, Copy, Default)]
struct Version {
    written: Stamp,
    replaced: Stamp,
}

impl Version {
    fn new(stamp: Stamp, is_written: bool, is_replaced: bool) -> Self {
        let pick = |is_set| if is_set { stamp } else { Stamp::default() };
        Self { written: pick(is_written), replaced: pick(is_replaced) }
    }

    fn merge(&mut self, other: Self) {
        *self = Self { written: self.written.max(other.written), replaced: self.replaced.max(other.replaced) };
    }
}

#[derive(Default)]
struct TableVersions {
    /// By the hash of the stored key.
    rows: HashMap<u64, Version>,
    /// Covers the rows for which there was no room.
    forgotten: Version,
    /// Covers all rows.
    newest: Version,
}

/// What has happened to a row since a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Changes {
    /// The row was, or may have been, updated or deleted.
    pub is_written: bool,
    /// The row is known to have been inserted or deleted.
    pub is_replaced: bool,
    pub may_be_replaced: bool,
}

#[derive(Default)]
pub struct RowVersions {
    snapshots: BTreeMap<OwnerId, Stamp>,
    /// The snapshots of statements. These ask only for the rows that are known, so they keep none when room is short.
    statements: BTreeMap<OwnerId, Stamp>,
    tables: HashMap<TableId, TableVersions>,
    last_number: u64,
}

impl RowVersions {
    pub fn is_watched(&self) -> bool {
        !self.snapshots.is_empty() || !self.statements.is_empty()
    }

    /// Records the writes from now on, and returns the number for the stamp of a snapshot that is taken next.
    pub fn watch(&mut self, owner: OwnerId, collected_lsn: Lsn, is_statement: bool) -> u64 {
        let watchers = if is_statement { &mut self.statements } else { &mut self.snapshots };
        watchers.insert(owner, (collected_lsn, self.last_number));
        self.last_number
    }

    pub fn unwatch(&mut self, owner: OwnerId) {
        self.snapshots.remove(&owner);
        self.statements.remove(&owner);
        if !self.is_watched() {
            self.tables.clear();
        }
    }

    pub fn stamp_without_redo(&mut self, visible_lsn: Lsn) -> Stamp {
        self.last_number += 1;
        (visible_lsn, self.last_number)
    }

    pub fn add_commit(&mut self, stamp: Stamp, writes: &WriteSet) {
        for (table, rows) in writes.list_tables().filter(|(table, _)| *table < TableId::FIRST_TEMPORARY) {
            if rows.is_spilled() || rows.count_rows() > MAX_ROWS / 2 {
                let only_inserts = rows.count_added_rows() == rows.count_rows() as i64;
                self.add(table, None, Version::new(stamp, !only_inserts, true));
                continue;
            }
            for (key, change) in rows.list_with_keys() {
                let has_existed = change.before.is_some();
                self.add(
                    table,
                    Some(hash_key(key)),
                    Version::new(stamp, has_existed, !has_existed || change.is_deleted),
                );
            }
            self.make_room();
        }
        for (_, change) in &writes.key_changes {
            self.add(change.table, Some(hash_key(&change.key)), Version::new(stamp, false, true));
        }
        self.make_room();
    }

    fn add(&mut self, table: TableId, hash: Option<u64>, version: Version) {
        let TableVersions { rows, forgotten, newest } = self.tables.entry(table).or_default();
        newest.merge(version);
        hash.map_or(forgotten, |hash| rows.entry(hash).or_default()).merge(version);
    }

    fn count_entries(&self) -> usize {
        self.tables.values().map(|table| 1 + table.rows.len()).sum()
    }

    /// Drops what no snapshot needs, and then the rows of the largest tables.
    fn make_room(&mut self) {
        if self.count_entries() <= MAX_ROWS {
            return;
        }
        let oldest = self.snapshots.values().min().copied().unwrap_or((Lsn(u64::MAX), 0));
        let is_needed = |version: &Version| version.written.max(version.replaced) > oldest;
        self.tables.retain(|_, table| is_needed(&table.newest));
        self.tables.values_mut().for_each(|table| table.rows.retain(|_, version| is_needed(version)));
        while self.count_entries() > MAX_ROWS * 3 / 4
            && let Some(table) = self.tables.values_mut().max_by_key(|table| table.rows.len())
            && !table.rows.is_empty()
        {
            (table.rows, table.forgotten) = (HashMap::default(), table.newest);
        }
    }

    /// Returns true if a row is known to have been updated or deleted since the snapshot of a statement.
    pub fn is_written_since(&self, owner: OwnerId, table: TableId, key: &[u8]) -> bool {
        let version = self.tables.get(&table).and_then(|table| table.rows.get(&hash_key(key)));
        version.zip(self.statements.get(&owner)).is_some_and(|(version, snapshot)| version.written > *snapshot)
    }

    /// Returns what has happened since `snapshot` to the row with a stored key, or without one to any row of the table.
    pub fn find_changes(&self, table: TableId, key: Option<&[u8]>, snapshot: Stamp) -> Changes {
        let Some(TableVersions { rows, forgotten, newest }) = self.tables.get(&table) else {
            return Changes::default();
        };
        let known = key.map_or(*newest, |key| rows.get(&hash_key(key)).copied().unwrap_or_default());
        Changes {
            is_written: known.written.max(forgotten.written) > snapshot,
            is_replaced: known.replaced > snapshot,
            may_be_replaced: known.replaced.max(forgotten.replaced) > snapshot,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_statement_does_not_make_a_table_count_as_written() {
        let mut versions = RowVersions::default();
        versions.watch(OwnerId(1), Lsn(1), true);
        let written_at = |lsn| Version::new((Lsn(lsn), 0), true, false);
        (0..MAX_ROWS as u64).for_each(|hash| versions.add(TableId(1), Some(hash), written_at(2)));
        let snapshot = (Lsn(2), versions.watch(OwnerId(2), Lsn(2), false));
        versions.add(TableId(1), Some(hash_key(b"a")), written_at(3));
        versions.make_room();
        assert!(!versions.find_changes(TableId(1), Some(b"b"), snapshot).is_written);
        assert!(versions.is_written_since(OwnerId(1), TableId(1), b"a"));
    }

    #[test]
    fn a_table_whose_rows_were_forgotten_counts_as_written() {
        let mut versions = RowVersions::default();
        let snapshot = (Lsn(5), versions.watch(OwnerId(1), Lsn(5), false));
        let stamp = versions.stamp_without_redo(Lsn(5));
        versions.add(TableId(2), Some(hash_key(b"a")), Version::new(stamp, true, false));
        (0..MAX_ROWS as u64).for_each(|hash| versions.add(TableId(1), Some(hash), Version::new(stamp, true, false)));
        versions.make_room();
        assert!(versions.count_entries() < 10);
        let is_written = |table, key: &[u8], since| versions.find_changes(TableId(table), Some(key), since).is_written;
        assert!(is_written(1, b"b", snapshot) && is_written(2, b"a", snapshot));
        assert!(!is_written(2, b"b", snapshot) && !is_written(1, b"b", stamp));
    }
}
