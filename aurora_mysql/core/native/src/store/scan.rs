//! Reads ranges of an index as of an LSN, by merging the memtable with the file.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use redb::ReadableTable;

use super::definition::Definition;
use super::file::READ_TIME;
use super::memtable::{Memtable, Version, find_visible};
use super::record::{IndexPart, Record, split_entry};
use super::trees::{Tree, TreeId};
use super::{Store, Table};
use crate::error::{Error, Result};
use crate::ids::Lsn;
use crate::rows::RowSet;

// A scan declines beyond these limits, because other sessions wait while it runs.
const MAX_ENTRIES: usize = 200_000;
/// Searching this much of a record's keys takes as long as reading an entry.
const RECORD_BYTES_PER_ENTRY: usize = 256;
const MAX_RESULT_BYTES: usize = 8 << 20;
const MAX_READ_TIME: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub enum KeyRange {
    /// One whole primary key.
    Point(Vec<u8>),
    /// The entries from the first key up to, but excluding, the second.
    Between(Vec<u8>, Vec<u8>),
}

#[derive(Clone, Copy, Default)]
pub struct Scan<'a> {
    pub index: usize,
    pub ranges: &'a [KeyRange],
    pub lsn: Lsn,
    pub offset: usize,
    pub limit: usize,
    pub backwards: bool,
    /// Sort the result by primary key, after `limit` was applied in the order of the index.
    pub sort_by_key: bool,
}

/// What a scan needed, including for the deleted and outdated entries that it skipped.
pub struct ScanCost {
    pub entries: usize,
    pub read_time: Duration,
}

/// Why a scan ends before the end of its ranges.
enum Stop {
    LimitReached,
    Declined,
    Failed(Error),
}

impl From<redb::StorageError> for Stop {
    fn from(error: redb::StorageError) -> Self {
        Self::Failed(error.into())
    }
}

type Step = std::result::Result<(), Stop>;

impl Store {
    /// Returns the rows in the scan's ranges, or `None` if the snapshot is too old or the scan too expensive.
    pub fn scan(&self, table: &Table, scan: &Scan) -> Result<Option<RowSet>> {
        // For each row, `found` has where its primary key starts in `data`, and the row that follows the key.
        let (mut data, mut found) = (Vec::new(), Vec::new());
        let cost = self.visit(table, scan, |key, row| {
            let start = data.len();
            if scan.sort_by_key {
                data.extend_from_slice(key);
            }
            found.push((start, data.len()..data.len() + row.len()));
            data.extend_from_slice(row);
            found.len() < scan.limit && data.len() <= MAX_RESULT_BYTES
        })?;
        if cost.is_none() || data.len() > MAX_RESULT_BYTES {
            return Ok(None);
        }
        if scan.sort_by_key {
            found.sort_by_key(|(start, row)| &data[*start..row.start]);
        }
        Ok(Some(RowSet::new(data, found.into_iter().map(|(_, row)| row).collect())))
    }

    /// Passes primary keys and rows to `accept` until it returns false. Returns `None` if the scan declines.
    ///
    /// `accept` applies the limit. It runs under the memtable's lock, so it must not use the store.
    pub fn visit(
        &self,
        table: &Table,
        scan: &Scan,
        mut accept: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        if !table.is_built(scan.index) {
            return self.visit_longer_index(table, scan, accept);
        }
        self.visit_records(table, scan, true, |key, _, row| accept(key, row))
    }

    /// Like `visit`, but passes the entries of an inverted index, and reads no row from the file.
    pub fn visit_entries(
        &self,
        table: &Table,
        scan: &Scan,
        mut accept: impl FnMut(&[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        if !table.is_built(scan.index) || table.schema().get_splitter(scan.index).is_none() {
            return Ok(None);
        }
        self.visit_records(table, scan, false, |entry, _, _| accept(entry))
    }

    /// Serves a scan of an unbuilt index from one that has the same leading columns and was used for such scans before.
    fn visit_longer_index(
        &self,
        table: &Table,
        scan: &Scan,
        mut accept: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        let (indexes, wanted) = (&table.schema().indexes, &table.schema().indexes[scan.index]);
        let extends =
            |parts: &[IndexPart]| parts.len() > wanted.len() && wanted.iter().zip(parts).all(|(a, b)| a.is_same(b));
        let is_plain = |number: usize| table.schema().get_splitter(number).is_none();
        let serves = |&other: &usize| table.is_built(other) && is_plain(other) && extends(&indexes[other]);
        let Some(index) = (1..indexes.len()).find(serves).filter(|_| is_plain(scan.index)) else {
            return Ok(None);
        };
        let (mut found, mut size_bytes, mut is_complete) = (Vec::new(), 0, true);
        let whole = Scan { index, offset: 0, limit: usize::MAX, ..*scan };
        let cost = self.visit_records(table, &whole, true, |key, record, row| {
            let keys = table.definition.read_index_keys(record, scan.index).unwrap_or_default();
            let index_key = keys.iter().next().map(<[u8]>::to_vec);
            size_bytes += key.len() + row.len();
            is_complete = index_key.is_some() && size_bytes <= MAX_RESULT_BYTES;
            found.push((index_key, key.to_vec(), row.to_vec()));
            is_complete
        })?;
        if cost.is_none() || !is_complete || (scan.ranges.len() > 1 && !scan.sort_by_key) {
            return Ok(None);
        }
        found.sort_unstable_by(|a, b| if scan.backwards { b.cmp(a) } else { a.cmp(b) });
        found.iter().skip(scan.offset).take_while(|_| scan.limit > 0).all(|(_, key, row)| accept(key, row));
        Ok(cost)
    }

    fn visit_records(
        &self,
        table: &Table,
        scan: &Scan,
        reads_rows: bool,
        accept: impl FnMut(&[u8], Record, &[u8]) -> bool,
    ) -> Result<Option<ScanCost>> {
        let (data, definition) = (&table.data, &table.definition);
        let memtable = data.memtable.read().unwrap();
        if scan.lsn < memtable.min_lsn || data.is_loading.load(SeqCst) {
            return Ok(None);
        }
        let snapshot = self.snapshot.read().unwrap().clone();
        // This follows the snapshot, which then has all of this definition's trees.
        if !table.is_current() {
            return Ok(None);
        }
        let rows = snapshot.tree(TreeId(data.id, 0))?;
        let index_id = definition.get_index_id(scan.index);
        let index = if scan.index == 0 { None } else { snapshot.tree(TreeId(data.id, index_id))? };
        let earlier_read_time = READ_TIME.get();
        let mut reader = Reader {
            scan,
            definition,
            reads_rows,
            scratch: Vec::new(),
            memtable: &memtable,
            rows: rows.as_deref(),
            index: index.as_deref(),
            accept,
            examined: 0,
            skipped: 0,
            max_read_time: earlier_read_time + MAX_READ_TIME,
        };
        let ranges = if scan.limit == 0 { &[] } else { scan.ranges };
        match ranges.iter().try_for_each(|range| reader.read(range)) {
            Ok(()) | Err(Stop::LimitReached) => {
                Ok(Some(ScanCost { entries: reader.examined, read_time: READ_TIME.get() - earlier_read_time }))
            }
            Err(Stop::Declined) => Ok(None),
            Err(Stop::Failed(error)) => Err(error),
        }
    }
}

struct Reader<'a, F> {
    scan: &'a Scan<'a>,
    definition: &'a Definition,
    /// Otherwise, `accept` gets each index entry in place of the primary key, without a record.
    reads_rows: bool,
    /// Holds a row whose record has an earlier shape.
    scratch: Vec<u8>,
    memtable: &'a Memtable,
    rows: Option<&'a Tree>,
    index: Option<&'a Tree>,
    accept: F,
    examined: usize,
    skipped: usize,
    max_read_time: Duration,
}

impl<F: FnMut(&[u8], Record, &[u8]) -> bool> Reader<'_, F> {
    fn read(&mut self, range: &KeyRange) -> Step {
        let (scan, memtable) = (self.scan, self.memtable);
        match range {
            KeyRange::Point(key) => self.look_up(key, None),
            KeyRange::Between(low, high) if low >= high => Ok(()),
            KeyRange::Between(low, high) if scan.index == 0 => {
                merge(&memtable.rows, self.rows, low..high, scan.backwards, |key, versions, stored| {
                    let recent = versions.and_then(|versions| find_visible(versions, scan.lsn));
                    self.examine(key, recent.map(|version| &*version.record).or(stored), None)
                })
            }
            KeyRange::Between(low, high) => {
                let recent = &memtable.indexes[self.definition.get_index_id(scan.index)];
                merge(recent, self.index, low..high, scan.backwards, |entry, _, stored| {
                    let (index_key, key) = split_entry(entry);
                    if self.reads_rows {
                        self.look_up(key, Some(index_key))
                    } else {
                        self.pass(entry, stored.is_some())
                    }
                })
            }
        }
    }

    fn count_entry(&mut self) -> Step {
        self.examined += 1;
        if self.examined > MAX_ENTRIES || READ_TIME.get() > self.max_read_time { Err(Stop::Declined) } else { Ok(()) }
    }

    /// Passes on an entry of an inverted index. One that `is_stored` is valid unless the memtable has replaced its row.
    fn pass(&mut self, entry: &[u8], is_stored: bool) -> Step {
        self.count_entry()?;
        let (index_key, key) = split_entry(entry);
        let version = self.memtable.rows.get(key).and_then(|versions| find_visible(versions, self.scan.lsn));
        self.examined += version.map_or(0, |version| version.record.len() / RECORD_BYTES_PER_ENTRY);
        let has_key =
            |version: &Version| self.definition.has_index_key(Record(&version.record), self.scan.index, index_key);
        let continues = !version.map_or(is_stored, has_key) || (self.accept)(entry, Record::TOMBSTONE, &[]);
        if continues { Ok(()) } else { Err(Stop::LimitReached) }
    }

    fn look_up(&mut self, key: &[u8], index_key: Option<&[u8]>) -> Step {
        if let Some(version) = self.memtable.rows.get(key).and_then(|versions| find_visible(versions, self.scan.lsn)) {
            return self.examine(key, Some(&version.record), index_key);
        }
        let stored = self.rows.map(|rows| rows.get(key)).transpose()?.flatten();
        self.examine(key, stored.as_ref().map(|record| record.value()), index_key)
    }

    /// Adds a record to the result, unless it is deleted or was reached through the entry of another version.
    fn examine(&mut self, key: &[u8], record: Option<&[u8]>, index_key: Option<&[u8]>) -> Step {
        self.count_entry()?;
        let record = record.map_or(Record::TOMBSTONE, Record);
        let is_outdated = |index_key| !self.definition.has_index_key(record, self.scan.index, index_key);
        if record.is_deleted() || index_key.is_some_and(is_outdated) {
            return Ok(());
        }
        if self.skipped < self.scan.offset {
            self.skipped += 1;
            return Ok(());
        }
        let row = self.definition.read_row(record, &mut self.scratch).ok_or(Stop::Declined)?;
        if (self.accept)(key, record, row) { Ok(()) } else { Err(Stop::LimitReached) }
    }
}

/// Visits each key in `range` once, with its values in `recent` and in `tree`.
fn merge<K: Ord + std::borrow::Borrow<[u8]>, V>(
    recent: &BTreeMap<K, V>,
    tree: Option<&Tree>,
    range: Range<&[u8]>,
    backwards: bool,
    mut visit: impl FnMut(&[u8], Option<&V>, Option<&[u8]>) -> Step,
) -> Step {
    let mut recent = recent.range::<[u8], _>((Bound::Included(range.start), Bound::Excluded(range.end)));
    let mut recent = std::iter::from_fn(|| if backwards { recent.next_back() } else { recent.next() }).peekable();
    let earlier = if backwards { Ordering::Greater } else { Ordering::Less };
    if let Some(tree) = tree {
        let mut stored = tree.range(range)?;
        while let Some(entry) = if backwards { stored.next_back() } else { stored.next() } {
            let (key, value) = entry?;
            let key = key.value();
            while let Some((other, value)) = recent.next_if(|&(other, _)| K::borrow(other).cmp(key) == earlier) {
                visit(other.borrow(), Some(value), None)?;
            }
            let same = recent.next_if(|&(other, _)| K::borrow(other) == key);
            visit(key, same.map(|(_, value)| value), Some(value.value()))?;
        }
    }
    recent.try_for_each(|(key, value)| visit(key.borrow(), Some(value), None))
}
