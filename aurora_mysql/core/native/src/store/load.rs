//! Fills the trees of a new table, and those of the indexes that a schema change has added. Commits continue meanwhile.
//! It also fills the cache after a start.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::definition::UNINDEXABLE;
use super::entry_buffer::EntryBuffer;
use super::record::{Record, split_entry};
use super::sorter::{Run, Sorter};
use super::trees::EVERYTHING;
use super::writer::{Pair, insert_missing, insert_with_room};
use super::{Store, Table};
use crate::base::bloom::KeyHash;
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;

/// Rows and index entries become sorted runs when they take this much memory.
const MAX_BUFFERED_BYTES: usize = if cfg!(test) { 1 << 10 } else { 32 << 20 };
/// They are added to their tree in transactions of this size.
const WRITE_BYTES: usize = if cfg!(test) { 8 << 10 } else { 4 << 20 };
/// One step of an index build or a prefetch reads this much.
const STEP_BYTES: usize = if cfg!(test) { 16 << 10 } else { 8 << 20 };
const DUPLICATE_KEY: Error = Error::Unstorable("several rows have the same primary key");

/// Counts the keys that a filler has collected for all trees, and those that it has written.
#[derive(Default)]
pub struct Progress {
    collected: AtomicUsize,
    written: AtomicUsize,
}

impl Progress {
    pub fn get_written_share(&self) -> f64 {
        self.written.load(Relaxed) as f64 / self.collected.load(Relaxed).max(1) as f64
    }
}

/// The unwritten keys of one index: those in memory, and the sorted runs.
#[derive(Default)]
struct Pending {
    number: usize,
    buffer: EntryBuffer,
    runs: Vec<Run>,
}

/// Fills a table's unfinished trees, each of which has one partition. The rows of commits take precedence.
pub struct Filler {
    store: Arc<Store>,
    table: Arc<Table>,
    rows: Pending,
    indexes: Vec<Pending>,
    /// The sorter is created in `directory` when it is first needed.
    sorter: Option<Sorter>,
    directory: PathBuf,
    /// The last row that a load has written, or the next one that a build reads.
    position: Vec<u8>,
    buffers: [Vec<u8>; 2],
    pub progress: Arc<Progress>,
}

impl Filler {
    /// Prepares the load of a new table.
    pub fn for_load(store: Arc<Store>, table: Arc<Table>, directory: PathBuf) -> Self {
        let indexes = (1..table.schema().indexes.len()).map(|number| Pending { number, ..<_>::default() }).collect();
        let (rows, position, buffers, progress) = Default::default();
        Self { store, table, rows, indexes, sorter: None, directory, position, buffers, progress }
    }

    /// Prepares the build of the indexes that a table has got up to the commit `lsn`.
    pub fn for_build(store: Arc<Store>, table: Arc<Table>, directory: PathBuf, lsn: Lsn) -> Result<Self> {
        // The memtable has no entries for the versions that an earlier definition wrote.
        let writing = store.write_lock.lock();
        store.flush_tables(std::slice::from_ref(&table), lsn, lsn)?;
        drop(writing);
        let mut filler = Self::for_load(store, table, directory);
        filler.indexes.retain(|index| !filler.table.is_built(index.number));
        Ok(filler)
    }

    /// Takes a part of the table's initial records. As long as the parts arrive in key order, they need no sorting.
    pub fn load(&mut self, records: &EntryBuffer) -> Result<()> {
        let is_in_order = self.rows.buffer.len() == 0 && self.rows.runs.is_empty();
        for (key, record) in records.list_pairs() {
            self.table.note_record(Record(record));
            self.collect(key, Record(record))?;
            self.rows.buffer.push_pair(key, self.table.definition.shrink(Record(record), &mut self.buffers[0]));
        }
        if is_in_order && [&self.position[..]].into_iter().chain(records.list_keys()).is_sorted() {
            self.write(0, &self.rows.buffer, false)?;
            self.rows.buffer.clear();
            records.list_pairs().next_back().inspect(|(last, _)| self.position = last.to_vec());
        }
        self.spill_if_full()
    }

    /// Reads some of the table's rows for a build. Returns false when none is left.
    pub fn build(&mut self) -> Result<bool> {
        let tree = self.store.get_snapshot().tree(self.table.locate(0))?;
        // The file may have records of a later shape.
        if !self.table.is_current() {
            return Ok(false);
        }
        let (start, mut read_bytes) = (std::mem::replace(&mut self.position, EVERYTHING.end.to_vec()), 0);
        let is_done = tree.walk(&start..EVERYTHING.end, false, |key, record| {
            if read_bytes >= STEP_BYTES {
                self.position = key.to_vec();
                return Ok(false);
            }
            read_bytes += key.len() + record.len();
            self.collect(key, Record(record)).map(|()| true)
        })?;
        // An open tree keeps redb from reusing pages.
        drop(tree);
        self.spill_if_full()?;
        Ok(!is_done)
    }

    /// Writes all that was collected. `after_part` is called between the parts, while no lock of the store is held.
    pub fn finish(&mut self, after_part: &dyn Fn() -> Result<()>) -> Result<()> {
        let all: Vec<_> = [std::mem::take(&mut self.rows)].into_iter().chain(self.indexes.drain(..)).collect();
        self.progress.collected.fetch_add(all.iter().map(|pending| pending.buffer.len()).sum(), Relaxed);
        all.into_iter().try_for_each(|pending| self.write_sorted(pending, after_part))?;
        // No write was skipped, because a table never becomes current again. The lock waits for a running flush.
        let _writing = self.store.write_lock.lock();
        if self.table.is_current() {
            self.table.unbuilt.write().unwrap().clear();
            *self.table.flushed_keys.lock().unwrap() = None;
        }
        Ok(())
    }

    fn collect(&mut self, key: &[u8], record: Record) -> Result<()> {
        let definition = &self.table.definition;
        for Pending { number, buffer, .. } in &mut self.indexes {
            for index_key in definition.read_index_keys(record, *number).ok_or(UNINDEXABLE)?.iter() {
                buffer.push(definition.encode_entry(*number, index_key, key, &mut self.buffers));
            }
        }
        Ok(())
    }

    fn spill_if_full(&mut self) -> Result<()> {
        let size_bytes: usize = self.indexes.iter().chain([&self.rows]).map(|it| it.buffer.size_bytes()).sum();
        if size_bytes <= MAX_BUFFERED_BYTES {
            return Ok(());
        }
        let sorter = self.sorter.take().map_or_else(|| Sorter::create(&self.directory), Ok)?;
        let sorter = self.sorter.insert(sorter);
        for pending in self.indexes.iter_mut().chain([&mut self.rows]).filter(|it| it.buffer.len() > 0) {
            self.progress.collected.fetch_add(pending.buffer.len(), Relaxed);
            pending.runs.push(sorter.spill(&mut pending.buffer)?);
        }
        Ok(())
    }

    fn write_sorted(
        &self,
        Pending { number, mut buffer, mut runs }: Pending,
        after_part: &dyn Fn() -> Result<()>,
    ) -> Result<()> {
        let mut part = EntryBuffer::default();
        let mut accept = |key: &[u8], value: &[u8]| {
            part.push_pair(key, value);
            if part.size_bytes() >= WRITE_BYTES {
                self.write(number, &part, true)?;
                self.progress.written.fetch_add(part.len(), Relaxed);
                part.clear();
                after_part()?;
            }
            Ok(self.table.is_current())
        };
        if let Some(sorter) = self.sorter.as_ref().filter(|_| !runs.is_empty()) {
            runs.push(sorter.spill(&mut buffer)?);
            drop(buffer);
            sorter.merge(runs, accept)?;
        } else {
            buffer.sort().list_pairs().try_for_each(|(key, value)| accept(key, value).map(drop))?;
        }
        self.write(number, &part, true)
    }

    /// Writes ascending keys, unless the table was dropped or redefined. If they were scattered, later ones will be too.
    fn write(&self, number: usize, part: &EntryBuffer, was_scattered: bool) -> Result<()> {
        let mut pairs: Vec<_> = part.list_pairs().collect();
        if !pairs.is_sorted_by(|one, next| one.0 != next.0) {
            return Err(DUPLICATE_KEY);
        }
        let writing = (!pairs.is_empty()).then(|| self.store.write_lock.lock());
        if writing.is_none() || !self.table.is_current() {
            return Ok(());
        }
        if number > 0 {
            pairs = self.remove_outdated(number, pairs)?;
        }
        let check = |old: &[u8]| if number == 0 && Record(old).is_loaded() { Err(DUPLICATE_KEY) } else { Ok(()) };
        let (writer, insert) =
            (self.store.begin_write()?, if was_scattered { insert_with_room } else { insert_missing });
        insert(&mut writer.open(self.table.locate(number), 0)?, &pairs, check)?;
        self.store.publish(writer)
    }

    /// Leaves out the entries that a flush has made obsolete since they were collected. The caller holds the write lock.
    fn remove_outdated<'a>(&self, number: usize, entries: Vec<Pair<'a>>) -> Result<Vec<Pair<'a>>> {
        let flushed_keys = self.table.flushed_keys.lock().unwrap();
        let Some(flushed_keys) = flushed_keys.as_ref().and_then(|it| it.get()) else { return Ok(entries) };
        let (definition, rows) = (&self.table.definition, self.store.get_snapshot().tree(self.table.locate(0))?);
        let (mut kept, mut buffer) = (Vec::with_capacity(entries.len()), Vec::new());
        for pair in entries {
            let entry = definition.get_codec(number).map_or(pair.0, |codec| codec.decode(pair.0, &mut buffer));
            let (index_key, key) = split_entry(entry);
            let has_key = |record: &[u8]| definition.has_index_key(Record(record), number, index_key);
            if !flushed_keys.may_contain(KeyHash::new(key)) || rows.get(key)?.is_some_and(|it| has_key(it.value())) {
                kept.push(pair);
            }
        }
        Ok(kept)
    }
}

impl Store {
    /// Reads some of an index's pages into the cache, from the key `start` on. Returns where to continue, if anywhere.
    pub fn prefetch(&self, table: &Table, number: usize, start: &[u8]) -> Result<Option<Vec<u8>>> {
        let tree = self.get_snapshot().tree(table.locate(number))?;
        let (mut read_bytes, mut next) = (0, None);
        tree.walk(start..EVERYTHING.end, false, |key, value| {
            next = (read_bytes >= STEP_BYTES).then(|| key.to_vec());
            read_bytes += key.len() + value.len();
            Result::Ok(next.is_none())
        })?;
        Ok(next)
    }
}
