//! Fills the trees of a new table, and those of the indexes that a schema change has added. Commits continue meanwhile.
//! It also fills the cache after a start.

use std::ops::Bound;
use std::sync::Arc;

use redb::ReadableTable;

use super::definition::UNINDEXABLE;
use super::entry_buffer::EntryBuffer;
use super::record::{Record, join_entry, split_entry};
use super::sorter::{Run, Sorter};
use super::trees::{DUPLICATE_KEY, TreeId, insert_entries, insert_loaded};
use super::{Store, Table};
use crate::error::Result;
use crate::ids::Lsn;
use crate::value::Value;

/// Index entries become sorted runs when they take this much memory.
const MAX_BUFFERED_BYTES: usize = if cfg!(test) { 1 << 10 } else { 32 << 20 };
/// Entries are added to their index in transactions of this size.
const WRITE_BYTES: usize = 4 << 20;
/// One step of an index build or a prefetch reads this much.
const STEP_BYTES: usize = if cfg!(test) { 16 << 10 } else { 8 << 20 };

/// Encoded rows of a load.
#[derive(Default)]
pub struct LoadedRows {
    data: Vec<u8>,
    /// Where each row's key begins, where its record begins, and where that ends.
    spans: Vec<[usize; 3]>,
}

impl LoadedRows {
    pub fn with_capacity(rows: usize, size_bytes: usize) -> Self {
        Self { data: Vec::with_capacity(size_bytes), spans: Vec::with_capacity(rows) }
    }

    pub fn push(&mut self, table: &Table, values: &[Value]) -> Result<()> {
        let start = self.data.len();
        let key_bytes = table.schema().encode(values, table.definition.shape(), true, &mut self.data)?;
        self.spans.push([start, start + key_bytes, self.data.len()]);
        Ok(())
    }

    fn sort(&self) -> Result<Vec<(&[u8], &[u8])>> {
        let split = |&[key, record, end]: &[usize; 3]| (&self.data[key..record], &self.data[record..end]);
        let mut writes: Vec<_> = self.spans.iter().map(split).collect();
        if !writes.is_sorted_by(|a, b| a.0 < b.0) {
            writes.sort_by_key(|write| write.0);
            if writes.windows(2).any(|pair| pair[0].0 == pair[1].0) {
                return Err(DUPLICATE_KEY);
            }
        }
        Ok(writes)
    }
}

/// Fills a table's unfinished indexes. It leaves out the rows that a flush has written meanwhile.
pub struct Filler {
    store: Arc<Store>,
    table: Arc<Table>,
    /// The number of each index, and its entries: those in memory, and the sorted runs.
    entries: Vec<(usize, EntryBuffer, Vec<Run>)>,
    sorter: Sorter,
    /// The last row that a build has read.
    last_key: Option<Vec<u8>>,
}

impl Filler {
    /// Prepares the load of a new table.
    pub fn for_load(store: Arc<Store>, table: Arc<Table>) -> Self {
        let entries =
            (1..table.schema().indexes.len()).map(|number| (number, EntryBuffer::default(), Vec::new())).collect();
        Self { sorter: Sorter::new(store.clone(), table.clone()), store, table, entries, last_key: None }
    }

    /// Prepares the build of the indexes that a table has got up to the commit `lsn`.
    pub fn for_build(store: Arc<Store>, table: Arc<Table>, lsn: Lsn) -> Result<Self> {
        // The memtable has no entries for the versions that an earlier definition wrote.
        store.flush_tables(std::slice::from_ref(&table), lsn)?;
        let mut filler = Self::for_load(store, table);
        filler.entries.retain(|(number, ..)| !filler.table.is_built(*number));
        Ok(filler)
    }

    /// Writes a part of the table's initial rows to the file.
    pub fn load(&mut self, rows: &LoadedRows) -> Result<()> {
        let writes = rows.sort()?;
        if !writes.is_empty() {
            self.store
                .write_table(&self.table, |transaction| insert_loaded(transaction, self.table.data.id, &writes))?;
        }
        writes.into_iter().try_for_each(|(key, record)| self.collect(key, Record(record)))?;
        self.spill_if_full()
    }

    /// Reads some of the table's rows for a build. Returns false when none is left.
    pub fn build(&mut self) -> Result<bool> {
        let snapshot = self.store.snapshot.read().unwrap().clone();
        let Some(tree) = snapshot.tree(TreeId(self.table.data.id, 0))? else { return Ok(false) };
        // The file may have records of a later shape.
        if !self.table.is_current() {
            return Ok(false);
        }
        let (start, mut read_bytes) = (self.last_key.take(), 0);
        for entry in tree.range((start.as_deref().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))? {
            let (key, record) = entry?;
            self.collect(key.value(), Record(record.value()))?;
            read_bytes += key.value().len() + record.value().len();
            if read_bytes >= STEP_BYTES {
                self.last_key = Some(key.value().to_vec());
                break;
            }
        }
        // An open snapshot keeps redb from reusing pages.
        drop((tree, snapshot));
        self.spill_if_full()?;
        Ok(self.last_key.is_some())
    }

    /// Completes the indexes.
    pub fn finish(&mut self) -> Result<()> {
        for (number, buffer, runs) in std::mem::take(&mut self.entries) {
            self.write_index(number, buffer, runs)?;
        }
        // No write was skipped, because a table never becomes current again.
        if self.table.is_current() {
            self.table.unbuilt.write().unwrap().clear();
            *self.table.flushed_keys.lock().unwrap() = None;
        }
        Ok(())
    }

    fn collect(&mut self, key: &[u8], record: Record) -> Result<()> {
        for (number, buffer, _) in &mut self.entries {
            let keys = self.table.definition.read_index_keys(record, *number).ok_or(UNINDEXABLE)?;
            keys.iter().for_each(|index_key| buffer.push(&join_entry(index_key, key)));
        }
        Ok(())
    }

    fn spill_if_full(&mut self) -> Result<()> {
        if self.entries.iter().map(|(_, buffer, _)| buffer.size_bytes()).sum::<usize>() > MAX_BUFFERED_BYTES {
            for (_, buffer, runs) in &mut self.entries {
                runs.push(self.sorter.spill(std::mem::take(buffer))?);
            }
        }
        Ok(())
    }

    fn write_index(&mut self, number: usize, mut buffer: EntryBuffer, mut runs: Vec<Run>) -> Result<()> {
        let tree = TreeId(self.table.data.id, self.table.definition.get_index_id(number));
        let write = |part: EntryBuffer| {
            self.store.write_table(&self.table, |transaction| {
                let flushed = self.table.flushed_keys.lock().unwrap();
                let flushed = flushed.as_ref();
                let is_current = |entry: &&[u8]| flushed.is_none_or(|keys| !keys.contains(split_entry(entry).1));
                insert_entries(transaction, tree, &part.iter().filter(is_current).collect::<Vec<_>>())
            })
        };
        let mut part = EntryBuffer::default();
        let mut accept = |entry: &[u8]| {
            part.push(entry);
            if part.size_bytes() < WRITE_BYTES { Ok(()) } else { write(std::mem::take(&mut part)) }
        };
        if runs.is_empty() {
            buffer.sort().try_for_each(&mut accept)?;
        } else {
            runs.push(self.sorter.spill(buffer)?);
            self.sorter.merge(runs, accept)?;
        }
        if part.size_bytes() == 0 { Ok(()) } else { write(part) }
    }
}

impl Store {
    /// Reads some of an index's pages into the cache, from the key `start` on. Returns where to continue, if anywhere.
    pub fn prefetch(&self, table: &Table, number: usize, start: &[u8]) -> Result<Option<Vec<u8>>> {
        let snapshot = self.snapshot.read().unwrap().clone();
        let Some(tree) = snapshot.tree(TreeId(table.data.id, table.definition.get_index_id(number)))? else {
            return Ok(None);
        };
        let mut read_bytes = 0;
        for entry in tree.range(start..)? {
            let (key, value) = entry?;
            if read_bytes >= STEP_BYTES {
                return Ok(Some(key.value().to_vec()));
            }
            read_bytes += key.value().len() + value.value().len();
        }
        Ok(None)
    }
}
