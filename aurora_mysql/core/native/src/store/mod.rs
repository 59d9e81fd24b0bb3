//! The row store: all rows and indexes of the loaded tables, readable as of an LSN.
//!
//! A commit only adds versions to a table's memtable. A flush moves the versions that every snapshot sees to a redb
//! file in key order. It raises the table's `min_lsn`, publishes the new file snapshot, and only then trims the
//! memtable. A reader locks the memtable before it takes the file snapshot, so it finds each version in one of them.
//!
//! Only a save makes the file's state durable (`save.rs`). The next process continues from the last one.

pub mod cipher;
#[cfg(test)]
mod crash_test;
pub mod definition;
pub mod disk;
mod entry_buffer;
mod estimates;
pub mod file;
pub mod load;
mod memtable;
pub mod prune;
pub mod reader;
pub mod record;
mod row_count;
pub mod save;
pub mod scan;
mod sorter;
mod table;
mod trees;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use redb::{Database, Durability, ReadableDatabase, WriteTransaction};

use crate::error::Result;
use crate::ids::Lsn;
use cipher::Secret;
use definition::{Definition, History};
use disk::Disk;
use file::{Backend, EncryptedFile};
use memtable::{Memtable, Version};
use record::{Schema, Write};
use save::Position;
pub use table::Table;
use table::{ROWS_PER_LOCK, define_first};
use trees::{IndexChanges, Snapshot, TreeId, write_records};

/// A flush commits after this many rows, so that it can reuse the pages that it has replaced.
const ROWS_PER_WRITE: usize = 4096;

pub struct Store {
    snapshot: RwLock<Arc<Snapshot>>,
    database: Database,
    /// Held from the start of a write until its snapshot is published.
    write_lock: Mutex<()>,
    /// The current definition of each table.
    tables: Mutex<BTreeMap<u64, Arc<Table>>>,
    next_table_id: AtomicU64,
    memtable_bytes: AtomicUsize,
    /// The newest commit that the store may have rows of.
    pub position: Mutex<Position>,
    pub file: Arc<EncryptedFile>,
}

impl Store {
    /// Opens the last saved state of a file, or creates a store in an empty one. See `read_saved` for the next step.
    pub fn open(disk: Box<dyn Disk>, secret: Secret, cache_bytes: usize, limit_bytes: u64) -> Result<Self> {
        let file = EncryptedFile::open(disk, secret, limit_bytes)?;
        let database = Database::builder()
            .set_cache_size(cache_bytes)
            .set_repair_callback(|repair| repair.abort()) // A saved state needs none, and a load would be as fast.
            .create_with_backend(Backend(file.clone()))?;
        let snapshot = Snapshot::new(database.begin_read()?);
        let next_table_id = snapshot.list_trees()?.iter().map(|tree| tree.0 + 1).max().unwrap_or(0);
        Ok(Self {
            snapshot: RwLock::new(snapshot),
            database,
            write_lock: Mutex::default(),
            tables: Mutex::default(),
            next_table_id: next_table_id.into(),
            memtable_bytes: 0.into(),
            position: Mutex::default(),
            file,
        })
    }

    /// Waits for the running write, and refuses later ones. Another store may then open the file.
    pub fn close(&self) {
        self.file.hurry();
        let _writing = self.write_lock.lock().unwrap();
        self.file.close();
    }

    pub fn memtable_bytes(&self) -> usize {
        self.memtable_bytes.load(SeqCst)
    }

    pub fn cache_bytes(&self) -> usize {
        self.database.cache_stats().used_bytes()
    }

    /// Adds an empty table, which accepts commits and loaded rows in any order until `finish_load`.
    pub fn create_table(&self, schema: Schema) -> Result<Arc<Table>> {
        Ok(self.register(Table::new(self.next_table_id.fetch_add(1, SeqCst), define_first(schema)?, true)))
    }

    /// Gives a table's rows a new definition from the commit `lsn` on, without any I/O.
    pub fn redefine(&self, table: &Table, schema: Schema, history: History, lsn: Lsn) -> Result<Arc<Table>> {
        let new = self.register(table.replace(Definition::new(schema, history)?, lsn));
        let is_dropped = |&id: &_| new.definition.list_index_ids().all(|kept| kept != id);
        table.data.dropped_trees.lock().unwrap().extend(table.definition.list_index_ids().filter(is_dropped));
        Ok(new)
    }

    fn register(&self, table: Table) -> Arc<Table> {
        let table = Arc::new(table);
        self.tables.lock().unwrap().insert(table.data.id, table.clone());
        table
    }

    /// Adds rows of the commit `lsn` without any I/O. No open snapshot is older than `horizon_lsn`.
    pub fn apply(&self, table: &Table, writes: Vec<Write>, lsn: Lsn, horizon_lsn: Lsn) {
        self.change_memtable(table, |memtable| {
            if table.is_current() {
                for (key, record) in writes {
                    memtable.insert(&key, Version { lsn, record }, horizon_lsn);
                }
            }
        });
    }

    /// Moves the versions up to `horizon_lsn` to the file, and deletes dropped trees. Returns the freed memory.
    pub fn flush(&self, horizon_lsn: Lsn) -> Result<usize> {
        let tables: Vec<_> = self.tables.lock().unwrap().values().cloned().collect();
        self.flush_tables(&tables, horizon_lsn)
    }

    fn flush_tables(&self, tables: &[Arc<Table>], horizon_lsn: Lsn) -> Result<usize> {
        let _writing = self.write_lock.lock().unwrap();
        let mut transaction = self.begin_write()?;
        let (mut flushed, mut freed_bytes) = (Vec::new(), 0);
        for listed in tables {
            let data = &listed.data;
            let (is_dropped, mut dropped_trees) = (data.is_dropped.load(SeqCst), Vec::new());
            if is_dropped && let Some(table) = self.tables.lock().unwrap().remove(&data.id) {
                dropped_trees.extend(table.definition.list_index_ids());
                dropped_trees.append(&mut data.temporary_trees.lock().unwrap());
            }
            dropped_trees.append(&mut data.dropped_trees.lock().unwrap());
            dropped_trees.into_iter().try_for_each(|id| TreeId(data.id, id).delete(&transaction))?;
            if is_dropped {
                freed_bytes += self.change_memtable(listed, |memtable| *memtable = Memtable::new(Vec::new()));
                continue;
            }
            let (writes, newest_lsn) = listed.list_recent(horizon_lsn);
            if !writes.is_empty() {
                listed.raise_min_lsn(newest_lsn);
                // The definition is taken after the records, so that it knows all their shapes.
                let table = self.tables.lock().unwrap()[&data.id].clone();
                if data.memtable.read().unwrap().count.is_some() {
                    self.count_rows(&table)?;
                }
                let keys = writes.iter().map(|(key, _)| key.clone());
                let is_filling = table.flushed_keys.lock().unwrap().as_mut().map(|all| all.extend(keys)).is_some();
                let mut changes = IndexChanges::new(&table.definition, is_filling);
                for part in writes.chunks(ROWS_PER_WRITE) {
                    write_records(&transaction, data.id, &mut changes, part, data.is_loading.load(SeqCst))?;
                    if part.len() == ROWS_PER_WRITE {
                        // Readers can't tell that the flush is incomplete, because the memtable still has these rows.
                        self.publish(transaction)?;
                        transaction = self.begin_write()?;
                    }
                }
                changes.write(&transaction, data.id)?;
                flushed.push((listed, writes));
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

    /// Runs `write` in a transaction of its own, unless the table was dropped or redefined.
    fn write_table(&self, table: &Table, write: impl FnOnce(&WriteTransaction) -> Result<()>) -> Result<()> {
        let _writing = self.write_lock.lock().unwrap();
        if !table.is_current() {
            return Ok(());
        }
        let transaction = self.begin_write()?;
        write(&transaction)?;
        self.publish(transaction)
    }

    /// Begins a transaction that only the next save makes durable. The caller holds the write lock.
    fn begin_write(&self) -> Result<WriteTransaction> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(Durability::None)?;
        Ok(transaction)
    }

    fn publish(&self, transaction: WriteTransaction) -> Result<()> {
        transaction.commit()?;
        let snapshot = Snapshot::new(self.database.begin_read()?);
        *self.snapshot.write().unwrap() = snapshot;
        Ok(())
    }

    /// Runs `change` under the memtable's lock, updates the total size, and returns the freed memory.
    fn change_memtable(&self, table: &Table, change: impl FnOnce(&mut Memtable)) -> usize {
        let mut memtable = table.data.memtable.write().unwrap();
        let before_bytes = memtable.size_bytes;
        change(&mut memtable);
        self.memtable_bytes.fetch_add(memtable.size_bytes.wrapping_sub(before_bytes), SeqCst);
        before_bytes.saturating_sub(memtable.size_bytes)
    }
}

impl Drop for Store {
    /// Keeps redb from committing as it closes, which could reuse pages of the saved state.
    fn drop(&mut self) {
        self.file.close();
    }
}
