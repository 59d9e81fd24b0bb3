//! Walks the entries of an index as of an LSN, by merging the memtable with the file.
//!
//! An entry in the file is valid unless the memtable has replaced its row, so a walk reads only the rows that its caller
//! asks for.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use super::definition::Definition;
use super::recent::Recent;
use super::record::{IndexPart, Record, join_entry, split_entry};
use super::scan::{KeyRange, MAX_RESULT_BYTES, ScanCost};
use super::trees::Trees;
use super::{Store, Table};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::runs::page_waits::{self, Waits, fetch_together};
use crate::runs::tree::Tree;
use crate::values::{MAX_ROW_BYTES, key};

/// A reader declines beyond this limit, because flushes wait while it is open.
const MAX_ENTRIES: usize = 200_000;
/// An old snapshot must not make every later read pass more tombstones than this.
const MAX_TOMBSTONES: usize = 100_000;
/// Searching this much of a record's keys takes as long as reading an entry.
const RECORD_BYTES_PER_ENTRY: usize = 256;

/// If a search of a secondary index must fetch a row, the rows of this many further entries are fetched with it.
const FETCHED_AHEAD: usize = 15;

/// Why a read has no result.
pub enum Stop {
    Declined,
    Failed(Box<Error>),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        if matches!(error, Error::TooManyVersions) { Self::Declined } else { Self::Failed(Box::new(error)) }
    }
}

pub type Read<T> = std::result::Result<T, Stop>;

/// An entry that the reader's snapshot sees. `key` is the primary key, which in index 0 is all of `bytes`.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    pub bytes: &'a [u8],
    pub key: &'a [u8],
    pub content: Content<'a>,
}

#[derive(Clone, Copy)]
pub enum Content<'a> {
    /// The file has the row.
    Unread,
    Record(Record<'a>),
    /// An encoded row that is not from the store.
    Row(&'a [u8]),
}

pub struct Reader<'a> {
    definition: &'a Definition,
    recent: Recent<'a>,
    /// The number of the wanted index, and of the one that is read. They differ until the former is built.
    wanted: usize,
    number: usize,
    rows: &'a Tree,
    /// The tree that is walked.
    index: &'a Tree,
    /// Holds a row whose record has an earlier shape.
    scratch: RefCell<Vec<u8>>,
    entries: Cell<usize>,
    lookups: Cell<usize>,
    /// The tombstones among the entries.
    tombstones: Cell<usize>,
}

impl Store {
    /// Runs `read` on an index. Returns `None` if the snapshot is too old or the read too expensive.
    ///
    /// The table's flushes wait for `read`, and any read of a block may end it (see `runs/page_waits.rs`).
    pub fn read<T>(
        &self,
        table: &Table,
        wanted: usize,
        lsn: Lsn,
        read: impl FnOnce(&Reader) -> Read<T>,
    ) -> Result<Option<(T, ScanCost)>> {
        let Some(number) = choose_index(table, wanted) else { return Ok(None) };
        if table.data.is_loading.load(SeqCst) {
            return Ok(None);
        }
        let (mut trees, earlier_pages) = (table.data.trees.get(), page_waits::PAGES_READ.get());
        if page_waits::get_waits() == Waits::ForOneFetch {
            // No flush waits for a copy, so this read may miss rows. It only fills the caches.
            trees = Arc::new(Trees::clone(&trees));
        }
        run_read(|| {
            let mut recent = Recent { table, lsn, is_empty: false };
            // The lock's checks follow the trees, which then are all that this definition has.
            let is_empty = recent.lock()?.rows.is_empty();
            recent.is_empty = is_empty;
            let (rows, index) = (trees.get(0), trees.get(table.definition.get_index_id(number)));
            let (definition, (scratch, entries, lookups, tombstones)) = (&table.definition, Default::default());
            let reader =
                Reader { definition, recent, wanted, number, rows, index, scratch, entries, lookups, tombstones };
            let result = read(&reader);
            if reader.tombstones.get() > MAX_TOMBSTONES && !self.keeps_snapshots.load(SeqCst) {
                self.drop_old_versions(table, lsn);
            }
            let (result, pages) = (result?, page_waits::PAGES_READ.get() - earlier_pages);
            Ok((result, ScanCost { entries: reader.entries.get(), lookups: reader.lookups.get(), pages }))
        })
    }

    /// Leaves the snapshots before `lsn` to DuckDB if the runs keep versions for them, so that merges can drop tombstones.
    #[cold]
    fn drop_old_versions(&self, table: &Table, lsn: Lsn) {
        let mut memtable = table.data.memtable.write().unwrap();
        let until_lsn = lsn.min(memtable.old_versions.lsn);
        memtable.retire(until_lsn, &table.data.trees);
        memtable.release_old_versions(lsn);
        drop(memtable);
        self.request_merge(table);
    }
}

/// Runs a read on behalf of a statement. Returns `None` if it declines.
pub(super) fn run_read<T>(read: impl FnOnce() -> Read<T>) -> Result<Option<T>> {
    match read() {
        Ok(result) => Ok(Some(result)),
        Err(Stop::Declined) => Ok(None),
        Err(Stop::Failed(error)) => Err(*error),
    }
}

/// Returns the wanted index if it is built, or else one with the same leading columns, which served its searches before.
fn choose_index(table: &Table, wanted: usize) -> Option<usize> {
    if table.is_built(wanted) {
        return Some(wanted);
    }
    let (indexes, leading) = (&table.schema().indexes, &table.schema().indexes[wanted]);
    let extends =
        |parts: &[IndexPart]| parts.len() > leading.len() && leading.iter().zip(parts).all(|(a, b)| a.is_same(b));
    let is_plain = |number: usize| table.schema().get_splitter(number).is_none();
    let serves = |&other: &usize| table.is_built(other) && is_plain(other) && extends(&indexes[other]);
    (1..indexes.len()).find(serves).filter(|_| is_plain(wanted))
}

impl Reader<'_> {
    /// Passes the entries of a range to `visit` until it returns false. Returns whether it has accepted them all.
    pub fn walk(&self, range: &KeyRange, backwards: bool, mut visit: impl FnMut(&Entry) -> Read<bool>) -> Read<bool> {
        let mut visit_record = |key: &[u8], record: Record| {
            self.count_entries(1)?;
            Ok(record.is_deleted() || visit(&Entry { bytes: key, key, content: Content::Record(record) })?)
        };
        match range {
            KeyRange::Point(key) => match self.recent.find_record(key)? {
                Some(record) => visit_record(key, Record(&record)),
                None => self.look_up(key, |record| visit_record(key, record)),
            },
            KeyRange::Between(low, high) if low >= high => Ok(true),
            KeyRange::Between(low, high) if self.number == 0 => {
                self.recent.merge(0, self.rows, low..high, backwards, |key, recent, stored| {
                    self.tombstones.update(|count| count + usize::from(recent.or(stored).is_none()));
                    visit_record(key, recent.or(stored).map_or(Record::TOMBSTONE, Record))
                })
            }
            KeyRange::Between(low, high) if self.number == self.wanted => self.walk_index(low..high, backwards, visit),
            KeyRange::Between(low, high) => self.walk_longer_index(low..high, backwards, &mut visit),
        }
    }

    /// Returns true if entries may have the same whole sort key for texts that are not equal.
    pub fn is_ambiguous(&self) -> bool {
        let schema = &self.definition.schema;
        schema.is_ambiguous(self.number) || schema.is_ambiguous(self.wanted)
    }

    /// Passes an entry's encoded row to `accept`. A long row would occupy the thread, so it is left to a `View`.
    pub fn read_row<T>(&self, entry: &Entry, accept: impl FnOnce(&[u8]) -> T) -> Read<T> {
        if let Content::Row(row) = entry.content {
            return Ok(accept(row));
        }
        self.read_record(entry, |record| {
            let row = record.row().filter(|row| row.len() <= MAX_ROW_BYTES).ok_or(Stop::Declined)?;
            Ok(accept(self.definition.convert_row(record.shape(), row, &mut self.scratch.borrow_mut())))
        })
    }

    fn read_record<T>(&self, entry: &Entry, accept: impl FnOnce(Record) -> Read<T>) -> Read<T> {
        if let Content::Record(record) = entry.content {
            return accept(record);
        }
        self.look_up(entry.key, |record| {
            if record.is_deleted() {
                return Err(Stop::Failed(Error::Storage("an index entry has no row".into()).into()));
            }
            accept(record)
        })
    }

    fn look_up<T>(&self, key: &[u8], accept: impl FnOnce(Record) -> Read<T>) -> Read<T> {
        self.lookups.update(|count| count + 1);
        let stored = self.rows.get(key, self.recent.lsn)?;
        accept(stored.as_ref().map_or(Record::TOMBSTONE, |record| Record(record.get_value())))
    }

    fn walk_index(
        &self,
        range: Range<&[u8]>,
        backwards: bool,
        mut visit: impl FnMut(&Entry) -> Read<bool>,
    ) -> Read<bool> {
        self.recent.merge(self.number, self.index, range.clone(), backwards, |bytes, _, stored| {
            let (index_key, key) = split_entry(bytes);
            self.count_entries(1)?;
            let Some(record) = self.recent.find_record(key)? else {
                self.tombstones.update(|count| count + usize::from(stored.is_none()));
                let rest = if backwards { range.start..bytes } else { bytes..range.end };
                let entry = Entry { bytes, key, content: Content::Unread };
                return Ok(stored.is_none() || visit(&entry).inspect_err(|_| self.fetch_ahead(rest, backwards))?);
            };
            if self.definition.schema.get_splitter(self.number).is_some() {
                self.count_entries(record.len() / RECORD_BYTES_PER_ENTRY)?;
            }
            let is_valid = self.definition.has_index_key(Record(&record), self.number, index_key);
            Ok(!is_valid || visit(&Entry { bytes, key, content: Content::Record(Record(&record)) })?)
        })
    }

    /// Adds the rows of the next entries to the fetch that a failed read is waiting for, if any.
    #[cold]
    fn fetch_ahead(&self, range: Range<&[u8]>, backwards: bool) {
        let mut keys = Vec::new();
        fetch_together(|| {
            // The repeated read meets any error again.
            drop(self.recent.merge(self.number, self.index, range, backwards, |bytes, _, _| {
                keys.push(split_entry(bytes).1.to_vec());
                Ok(keys.len() < FETCHED_AHEAD)
            }));
        });
        keys.iter().for_each(|key| fetch_together(|| drop(self.rows.get(key, self.recent.lsn))));
    }

    /// Computes the entries of an unbuilt index from the rows that the longer index finds.
    fn walk_longer_index(
        &self,
        range: Range<&[u8]>,
        backwards: bool,
        visit: &mut dyn FnMut(&Entry) -> Read<bool>,
    ) -> Read<bool> {
        // A bound may continue with the primary key, where the longer index has other columns.
        let cut = |bound: &[u8], suffix: &[u8]| {
            let shared = key::take_prefix(bound, self.definition.schema.indexes[self.wanted].len());
            let shared = shared.filter(|shared| bound.get(shared.len()).is_some_and(|&next| next != key::END));
            shared.map_or(bound.to_vec(), |shared| [shared, suffix].concat())
        };
        let (mut found, mut size_bytes) = (Vec::new(), 0);
        self.walk_index(&cut(range.start, &[])..&cut(range.end, &[key::END]), false, |entry| {
            self.read_record(entry, |record| {
                let keys = self.definition.read_index_keys(record, self.wanted).ok_or(Stop::Declined)?;
                found.extend(keys.iter().map(|index_key| (join_entry(index_key, entry.key), record.0.to_vec())));
                size_bytes += entry.bytes.len() + record.0.len();
                if size_bytes > MAX_RESULT_BYTES { Err(Stop::Declined) } else { Ok(true) }
            })
        })?;
        found.sort_unstable_by(|a, b| if backwards { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) });
        for (bytes, record) in found.iter().filter(|(bytes, _)| range.contains(&&**bytes)) {
            if !visit(&Entry { bytes, key: split_entry(bytes).1, content: Content::Record(Record(record)) })? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    #[inline]
    pub fn count_entries(&self, count: usize) -> Read<()> {
        let entries = self.entries.get() + count;
        self.entries.set(entries);
        if entries > MAX_ENTRIES { Err(Stop::Declined) } else { Ok(()) }
    }
}
