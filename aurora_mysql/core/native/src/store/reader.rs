//! Walks the entries of an index as of an LSN, by merging the memtable with the file.
//!
//! An entry in the file is valid unless the memtable has replaced its row, so a walk reads only the rows that its caller
//! asks for.

use std::borrow::Borrow;
use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use redb::ReadableTable;

use super::definition::Definition;
use super::file::READ_TIME;
use super::memtable::{Memtable, find_visible};
use super::record::{IndexPart, Record, join_entry, split_entry};
use super::scan::{KeyRange, MAX_RESULT_BYTES, ScanCost};
use super::trees::{Tree, TreeId};
use super::{Store, Table};
use crate::error::{Error, Result};
use crate::ids::Lsn;
use crate::key;

// A reader declines beyond these limits, because commits wait while it is open.
const MAX_ENTRIES: usize = 200_000;
const MAX_READ_TIME: Duration = Duration::from_millis(50);
const ENTRIES_PER_CHECK: usize = 8;
/// Searching this much of a record's keys takes as long as reading an entry.
const RECORD_BYTES_PER_ENTRY: usize = 256;

/// Why a read has no result.
pub enum Stop {
    Declined,
    Failed(Box<Error>),
}

impl From<redb::StorageError> for Stop {
    fn from(error: redb::StorageError) -> Self {
        Self::Failed(Box::new(error.into()))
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
    memtable: RwLockReadGuard<'a, Memtable>,
    lsn: Lsn,
    /// The number of the wanted index, and of the one that is read. They differ until the former is built.
    wanted: usize,
    number: usize,
    /// Otherwise, each entry must be compared with its row (see `prune.rs`).
    is_exact: bool,
    rows: Option<Arc<Tree>>,
    index: Option<Arc<Tree>>,
    /// Holds a row whose record has an earlier shape.
    scratch: RefCell<Vec<u8>>,
    entries: Cell<usize>,
    next_check: Cell<usize>,
    lookups: Cell<usize>,
    earlier_read_time: Duration,
}

impl Store {
    /// Runs `read` on an index. Returns `None` if the snapshot is too old or the read too expensive.
    ///
    /// `read` runs under the memtable's lock, so it must not use the store.
    pub fn read<T>(
        &self,
        table: &Table,
        wanted: usize,
        lsn: Lsn,
        read: impl FnOnce(&Reader) -> Read<T>,
    ) -> Result<Option<(T, ScanCost)>> {
        let (data, definition) = (&table.data, &table.definition);
        let Some(number) = choose_index(table, wanted) else { return Ok(None) };
        let is_exact = table.has_exact_indexes() || table.schema().get_splitter(number).is_some();
        let memtable = data.memtable.read().unwrap();
        if lsn < memtable.min_lsn || data.is_loading.load(SeqCst) {
            return Ok(None);
        }
        let snapshot = self.snapshot.read().unwrap().clone();
        // This follows the snapshot, which then has all of this definition's trees.
        if !table.is_current() {
            return Ok(None);
        }
        let reader = Reader {
            definition,
            memtable,
            lsn,
            wanted,
            number,
            is_exact,
            rows: snapshot.tree(TreeId(data.id, 0))?,
            index: if number == 0 { None } else { snapshot.tree(TreeId(data.id, definition.get_index_id(number)))? },
            scratch: RefCell::default(),
            entries: 0.into(),
            next_check: ENTRIES_PER_CHECK.into(),
            lookups: 0.into(),
            earlier_read_time: READ_TIME.get(),
        };
        match read(&reader) {
            Ok(result) => Ok(Some((result, reader.measure_cost()))),
            Err(Stop::Declined) => Ok(None),
            Err(Stop::Failed(error)) => Err(*error),
        }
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
            KeyRange::Point(key) => match self.memtable.find_record(key, self.lsn) {
                Some(record) => visit_record(key, record),
                None => self.look_up(key, |record| visit_record(key, record)),
            },
            KeyRange::Between(low, high) if low >= high => Ok(true),
            KeyRange::Between(low, high) if self.number == 0 => {
                merge(&self.memtable.rows, self.rows.as_deref(), low..high, backwards, |key, versions, stored| {
                    let recent = versions.and_then(|versions| find_visible(versions, self.lsn));
                    visit_record(key, recent.map(|it| &*it.record).or(stored).map_or(Record::TOMBSTONE, Record))
                })
            }
            KeyRange::Between(low, high) if self.number == self.wanted => self.walk_index(low..high, backwards, visit),
            KeyRange::Between(low, high) => self.walk_longer_index(low..high, backwards, &mut visit),
        }
    }

    /// Returns true if entries may have the same whole sort key for texts that are not equal.
    pub fn is_ambiguous(&self) -> bool {
        let schema = &self.definition.schema;
        let has_texts = || schema.indexes[self.number].iter().any(|part| part.collation.is_some());
        if self.is_exact { schema.is_ambiguous(self.number) || schema.is_ambiguous(self.wanted) } else { has_texts() }
    }

    /// Passes an entry's encoded row to `accept`.
    pub fn read_row<T>(&self, entry: &Entry, accept: impl FnOnce(&[u8]) -> T) -> Read<T> {
        if let Content::Row(row) = entry.content {
            return Ok(accept(row));
        }
        self.read_record(entry, |record| {
            self.definition.read_row(record, &mut self.scratch.borrow_mut()).map(accept).ok_or(Stop::Declined)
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
        let stored = self.rows.as_ref().map(|rows| rows.get(key)).transpose()?.flatten();
        accept(stored.as_ref().map_or(Record::TOMBSTONE, |record| Record(record.value())))
    }

    fn walk_index(
        &self,
        range: Range<&[u8]>,
        backwards: bool,
        mut visit: impl FnMut(&Entry) -> Read<bool>,
    ) -> Read<bool> {
        let recent = &self.memtable.indexes[self.definition.get_index_id(self.number)];
        merge(recent, self.index.as_deref(), range, backwards, |bytes, _, stored| {
            let (index_key, key) = split_entry(bytes);
            let record = self.memtable.find_record(key, self.lsn);
            self.count_entries(1)?;
            if record.is_none() && self.is_exact {
                return Ok(stored.is_none() || visit(&Entry { bytes, key, content: Content::Unread })?);
            }
            let mut verify = |record: Record| {
                if self.definition.schema.get_splitter(self.number).is_some() {
                    self.count_entries(record.0.len() / RECORD_BYTES_PER_ENTRY)?;
                }
                let is_valid = self.definition.has_index_key(record, self.number, index_key);
                Ok(!is_valid || visit(&Entry { bytes, key, content: Content::Record(record) })?)
            };
            if let Some(record) = record { verify(record) } else { self.look_up(key, verify) }
        })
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
        if entries < self.next_check.get() {
            return Ok(());
        }
        self.next_check.set(entries + ENTRIES_PER_CHECK);
        if entries > MAX_ENTRIES || self.measure_cost().read_time > MAX_READ_TIME {
            Err(Stop::Declined)
        } else {
            Ok(())
        }
    }

    fn measure_cost(&self) -> ScanCost {
        let read_time = READ_TIME.get() - self.earlier_read_time;
        ScanCost { entries: self.entries.get(), lookups: self.lookups.get(), read_time }
    }
}

/// Visits each key in `range` once, with its values in `recent` and in `tree`, until `visit` returns false.
fn merge<K: Ord + Borrow<[u8]>, V>(
    recent: &BTreeMap<K, V>,
    tree: Option<&Tree>,
    range: Range<&[u8]>,
    backwards: bool,
    mut visit: impl FnMut(&[u8], Option<&V>, Option<&[u8]>) -> Read<bool>,
) -> Read<bool> {
    let mut recent = recent.range::<[u8], _>((Bound::Included(range.start), Bound::Excluded(range.end)));
    let mut advance = || if backwards { recent.next_back() } else { recent.next() };
    let mut pending = advance();
    let earlier = if backwards { Ordering::Greater } else { Ordering::Less };
    if let Some(tree) = tree {
        let mut cursor = tree.lower_bound(Bound::Included(if backwards { range.end } else { range.start }))?;
        loop {
            // The guards are large, so they stay where redb has put them.
            let next = if backwards { cursor.prev() } else { cursor.next() };
            let Ok(Some((key, value))) = &next else {
                next?;
                break;
            };
            let key = key.value();
            let is_outside = if backwards { key < range.start } else { key >= range.end };
            if is_outside {
                break;
            }
            let mut same = None;
            while let Some((other, value)) = pending {
                match K::borrow(other).cmp(key) {
                    Ordering::Equal => same = Some(value),
                    order if order != earlier => break,
                    _ if !visit(other.borrow(), Some(value), None)? => return Ok(false),
                    _ => {}
                }
                pending = advance();
            }
            if !visit(key, same, Some(value.value()))? {
                return Ok(false);
            }
        }
    }
    for (key, value) in pending.into_iter().chain(std::iter::from_fn(advance)) {
        if !visit(key.borrow(), Some(value), None)? {
            return Ok(false);
        }
    }
    Ok(true)
}
