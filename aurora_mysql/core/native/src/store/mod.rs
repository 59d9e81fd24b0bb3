//! The row store: all rows and indexes of the loaded tables, readable as of an LSN.
//!
//! A commit only adds versions to a table's memtable. A flush moves the versions that every snapshot sees to a redb
//! file in key order. It raises the table's `min_lsn`, publishes the new file snapshot, and only then trims the
//! memtable. A reader locks the memtable before it takes the file snapshot, so it finds each version in one of them.

mod entry_buffer;
mod file;
mod memtable;
pub mod record;
pub mod scan;
mod trees;

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use redb::{Database, ReadableDatabase, WriteTransaction};

use crate::error::Result;
use crate::ids::Lsn;
use crate::inline_key::InlineKey;
use entry_buffer::EntryBuffer;
use file::{EncryptedFile, FileUsage};
use memtable::{Memtable, Version, find_visible};
use record::{Bytes, Record, Schema, Write, join_entry};
use trees::{DUPLICATE_KEY, IndexChanges, Snapshot, TreeId, insert_entries, write_records};

/// A background thread releases a memtable's lock after this many rows, so that statements wait only briefly.
const ROWS_PER_LOCK: usize = 256;
/// A flush commits after this many rows, so that it can reuse the pages that it has replaced.
const ROWS_PER_WRITE: usize = 4096;
/// A load writes its index entries when they take this much memory, in transactions of this many entries.
const MAX_BUFFERED_BYTES: usize = 96 << 20;
const ENTRIES_PER_WRITE: usize = 100_000;

pub struct Table {
    id: u64,
    pub schema: Schema,
    memtable: RwLock<Memtable>,
    /// The index entries of loaded rows that are not in the file yet. Scans ignore any that a commit outdates.
    loaded_entries: Mutex<Vec<EntryBuffer>>,
    is_loading: AtomicBool,
    is_dropped: AtomicBool,
}

impl Table {
    /// Makes the table readable by snapshots at or after `min_lsn`.
    pub fn finish_load(&self, min_lsn: Lsn) {
        self.raise_min_lsn(min_lsn);
        self.is_loading.store(false, SeqCst);
    }

    /// Makes the table unreadable. The next flush frees its memory and pages.
    pub fn mark_dropped(&self) {
        self.is_dropped.store(true, SeqCst);
    }

    pub fn memtable_bytes(&self) -> usize {
        self.memtable.read().unwrap().size_bytes
    }

    fn raise_min_lsn(&self, lsn: Lsn) {
        let mut memtable = self.memtable.write().unwrap();
        memtable.min_lsn = memtable.min_lsn.max(lsn);
    }

    /// Returns the memtable's records as of `horizon_lsn`, and refuses the snapshots that don't see them all.
    fn prepare_flush(&self, horizon_lsn: Lsn) -> Vec<(InlineKey, Bytes)> {
        let (mut writes, mut newest_lsn, mut from) = (Vec::new(), Lsn(0), Bound::<InlineKey>::Unbounded);
        loop {
            let memtable = self.memtable.read().unwrap();
            let mut rows = memtable.rows.range((from, Bound::Unbounded));
            for (key, versions) in rows.by_ref().take(ROWS_PER_LOCK) {
                if let Some(version) = find_visible(versions, horizon_lsn) {
                    newest_lsn = newest_lsn.max(version.lsn);
                    writes.push((key.clone(), version.record.clone()));
                }
            }
            let Some((key, _)) = rows.next() else { break };
            from = Bound::Included(key.clone());
        }
        self.raise_min_lsn(newest_lsn);
        writes
    }
}

pub struct Store {
    snapshot: RwLock<Arc<Snapshot>>,
    database: Database,
    /// Held from the start of a write until its snapshot is published.
    write_lock: Mutex<()>,
    tables: Mutex<BTreeMap<u64, Arc<Table>>>,
    next_table_id: AtomicU64,
    memtable_bytes: AtomicUsize,
    pub usage: Arc<FileUsage>,
}

impl Store {
    /// Creates a store in an empty file.
    pub fn create(file: File, cache_bytes: usize, limit_bytes: u64) -> Result<Self> {
        let usage = Arc::new(FileUsage { limit_bytes: limit_bytes.into(), ..FileUsage::default() });
        let backend = EncryptedFile::new(file, usage.clone())?;
        let database = Database::builder().set_cache_size(cache_bytes).create_with_backend(backend)?;
        Ok(Self {
            snapshot: RwLock::new(Snapshot::new(database.begin_read()?)),
            database,
            write_lock: Mutex::default(),
            tables: Mutex::default(),
            next_table_id: 0.into(),
            memtable_bytes: 0.into(),
            usage,
        })
    }

    pub fn memtable_bytes(&self) -> usize {
        self.memtable_bytes.load(SeqCst)
    }

    pub fn cache_bytes(&self) -> usize {
        self.database.cache_stats().used_bytes()
    }

    /// Adds an empty table, which accepts commits and loaded rows in any order until `finish_load`.
    pub fn create_table(&self, schema: Schema) -> Arc<Table> {
        let id = self.next_table_id.fetch_add(1, SeqCst);
        let memtable = RwLock::new(Memtable::new(schema.indexes.len() - 1));
        let loaded_entries = Mutex::new(vec![EntryBuffer::default(); schema.indexes.len() - 1]);
        let table =
            Arc::new(Table { id, schema, memtable, loaded_entries, is_loading: true.into(), is_dropped: false.into() });
        self.tables.lock().unwrap().insert(id, table.clone());
        table
    }

    /// Adds rows of the commit `lsn` without any I/O. No open snapshot is older than `horizon_lsn`.
    pub fn apply(&self, table: &Table, writes: Vec<Write>, lsn: Lsn, horizon_lsn: Lsn) {
        self.change_memtable(table, |memtable| {
            if !table.is_dropped.load(SeqCst) {
                for (key, record) in writes {
                    memtable.insert(&key, Version { lsn, record }, horizon_lsn);
                }
            }
        });
    }

    /// Writes a part of the table's initial rows to the file. The indexes are complete after the part that `is_last`.
    pub fn load(&self, table: &Table, mut writes: Vec<Write>, is_last: bool) -> Result<()> {
        writes.sort_by(|a, b| a.0.cmp(&b.0));
        if writes.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(DUPLICATE_KEY);
        }
        if !writes.is_empty() {
            self.write_table(table, |transaction| {
                write_records(transaction, table.id, &mut IndexChanges::new(0), &writes, true)
            })?;
        }
        let mut buffers = table.loaded_entries.lock().unwrap();
        for (key, record) in writes {
            for (buffer, index_key) in buffers.iter_mut().zip(Record(&record).index_keys()) {
                buffer.push(&join_entry(index_key, &key));
            }
        }
        if is_last || buffers.iter().map(EntryBuffer::size_bytes).sum::<usize>() > MAX_BUFFERED_BYTES {
            for (mut buffer, index) in buffers.iter_mut().map(std::mem::take).zip(1..) {
                let mut entries = buffer.sort().peekable();
                while entries.peek().is_some() {
                    let part: Vec<_> = entries.by_ref().take(ENTRIES_PER_WRITE).collect();
                    self.write_table(table, |transaction| insert_entries(transaction, TreeId(table.id, index), &part))?;
                }
            }
        }
        Ok(())
    }

    /// Runs `write` in a transaction of its own, unless the table was dropped.
    fn write_table(&self, table: &Table, write: impl FnOnce(&WriteTransaction) -> Result<()>) -> Result<()> {
        let _writing = self.write_lock.lock().unwrap();
        if table.is_dropped.load(SeqCst) {
            return Ok(());
        }
        let transaction = self.database.begin_write()?;
        write(&transaction)?;
        self.publish(transaction)
    }

    /// Moves the versions up to `horizon_lsn` to the file, and deletes dropped tables. Returns the freed memory.
    pub fn flush(&self, horizon_lsn: Lsn) -> Result<usize> {
        let _writing = self.write_lock.lock().unwrap();
        let tables: Vec<_> = self.tables.lock().unwrap().values().cloned().collect();
        let mut transaction = self.database.begin_write()?;
        let (mut flushed, mut freed_bytes) = (Vec::new(), 0);
        for table in &tables {
            if table.is_dropped.load(SeqCst) {
                self.tables.lock().unwrap().remove(&table.id);
                freed_bytes += self.change_memtable(table, |memtable| *memtable = Memtable::new(0));
                (0..table.schema.indexes.len()).try_for_each(|index| TreeId(table.id, index).delete(&transaction))?;
                continue;
            }
            let writes = table.prepare_flush(horizon_lsn);
            if !writes.is_empty() {
                let mut changes = IndexChanges::new(table.schema.indexes.len() - 1);
                for part in writes.chunks(ROWS_PER_WRITE) {
                    write_records(&transaction, table.id, &mut changes, part, table.is_loading.load(SeqCst))?;
                    if part.len() == ROWS_PER_WRITE {
                        // Readers can't tell that the flush is incomplete, because the memtable still has these rows.
                        self.publish(transaction)?;
                        transaction = self.database.begin_write()?;
                    }
                }
                changes.write(&transaction, table.id)?;
                flushed.push((table, writes));
            }
        }
        self.publish(transaction)?;
        for (table, mut writes) in flushed {
            while !writes.is_empty() {
                // The records are freed outside the lock, which gives waiting statements time to take it.
                let part = writes.split_off(writes.len().saturating_sub(ROWS_PER_LOCK));
                freed_bytes += self.change_memtable(table, |memtable| {
                    part.iter().for_each(|(key, record)| memtable.remove_flushed(key, record));
                });
            }
        }
        Ok(freed_bytes)
    }

    fn publish(&self, transaction: WriteTransaction) -> Result<()> {
        transaction.commit()?;
        let snapshot = Snapshot::new(self.database.begin_read()?);
        *self.snapshot.write().unwrap() = snapshot;
        Ok(())
    }

    /// Runs `change` under the memtable's lock, updates the total size, and returns the freed memory.
    fn change_memtable(&self, table: &Table, change: impl FnOnce(&mut Memtable)) -> usize {
        let mut memtable = table.memtable.write().unwrap();
        let before_bytes = memtable.size_bytes;
        change(&mut memtable);
        self.memtable_bytes.fetch_add(memtable.size_bytes.wrapping_sub(before_bytes), SeqCst);
        before_bytes.saturating_sub(memtable.size_bytes)
    }
}
