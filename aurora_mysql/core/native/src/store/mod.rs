//! The row store: all rows and indexes of the loaded tables, readable as of an LSN.
//!
//! A commit only adds versions to a table's memtable. A flush moves the versions that every snapshot sees to a redb
//! file in key order. It raises the table's `min_lsn`, publishes the new file snapshot, and only then trims the
//! memtable, once the readers of earlier file snapshots are done. A reader thus finds each version in one of the two.
//!
//! Only a save makes the file's state durable (`save.rs`). The next process continues from the last one.

mod bulk_writes;
pub mod cipher;
#[cfg(test)]
mod crash_test;
pub mod definition;
pub mod disk;
mod dropped;
pub mod entry_buffer;
mod entry_codec;
mod estimates;
pub mod file;
mod flush;
pub mod load;
mod memtable;
mod merge;
pub mod page_waits;
mod partitions;
pub mod reader;
mod recent;
pub mod record;
mod row_count;
pub mod save;
pub mod scan;
mod sorter;
mod table;
mod trees;
mod undo;
mod writer;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock, Weak};
use std::time::Duration;

use parking_lot::FairMutex;
use redb::{Database, Durability, ReadableDatabase};

use crate::base::error::Result;
use crate::base::ids::Lsn;
use cipher::Secret;
use definition::{Definition, History};
use disk::Disk;
use file::{Backend, EncryptedFile};
use memtable::{Memtable, Version};
use partitions::{DROPPED, Partitions};
use record::{Record, Schema, Write};
use save::Position;
use table::define_first;
pub use table::{Table, TableSnapshot};
use trees::Snapshot;
use writer::Writer;

/// During bulk writes, the Bloom filters of primary keys may take 1/N of the cache's size in addition.
const FILTER_DIVISOR: usize = 3;
const READER_POLL: Duration = Duration::from_micros(200);

pub struct Store {
    snapshot: RwLock<Arc<Snapshot>>,
    /// The replaced snapshots that may still have readers.
    earlier_snapshots: Mutex<Vec<Weak<Snapshot>>>,
    database: Database,
    filter_limit_bytes: usize,
    /// Held from the start of a write until its snapshot is published. It is fair, so a load can't starve the flushes.
    write_lock: FairMutex<()>,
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
        file.reports_misses.store(true, SeqCst);
        let database = Database::builder()
            .set_cache_size(cache_bytes)
            .set_repair_callback(|repair| repair.abort()) // A saved state needs none, and a load would be as fast.
            .create_with_backend(Backend(file.clone()))?;
        let mut snapshot = Snapshot::new(database.begin_read()?, Partitions::default());
        let trees = snapshot.list_trees()?;
        let next_table_id = trees.iter().filter(|it| it.0 != DROPPED).map(|(tree, _)| tree.0 + 1).max().unwrap_or(0);
        snapshot.partitions = Partitions::from_names(trees);
        Ok(Self {
            snapshot: RwLock::new(snapshot.into()),
            earlier_snapshots: Mutex::default(),
            database,
            filter_limit_bytes: cache_bytes / FILTER_DIVISOR,
            write_lock: FairMutex::default(),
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
        let _writing = self.write_lock.lock();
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

    /// Records that the store may get rows of the commit `lsn`.
    pub fn advance(&self, lsn: u64, commit_time_us: u64) {
        let mut position = self.position.lock().unwrap();
        if lsn > position.lsn {
            *position = Position { lsn, commit_time_us };
        }
    }

    /// Adds rows of the commit `lsn` without any I/O. No open snapshot is older than `horizon_lsn`.
    pub fn apply(&self, table: &Table, writes: Vec<Write>, lsn: Lsn, horizon_lsn: Lsn) {
        self.change_memtable(table, |memtable| {
            if table.is_current() {
                for (key, record) in writes {
                    table.note_record(Record(&record));
                    memtable.insert(&key, Version { lsn, record }, horizon_lsn);
                }
            }
        });
    }

    fn get_snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.read().unwrap().clone()
    }

    /// Begins a transaction that only the next save makes durable. The caller holds the write lock.
    fn begin_write(&self) -> Result<Writer> {
        let (mut transaction, partitions) = (self.database.begin_write()?, self.get_snapshot().partitions.clone());
        transaction.set_durability(Durability::None)?;
        let file_bytes = self.file.size_bytes.load(SeqCst);
        Ok(Writer { transaction, partitions, filter_limit_bytes: self.filter_limit_bytes, file_bytes })
    }

    fn publish(&self, writer: Writer) -> Result<()> {
        writer.transaction.commit()?;
        self.replace_snapshot(writer.partitions)
    }

    fn replace_snapshot(&self, partitions: Partitions) -> Result<()> {
        let snapshot = Arc::new(Snapshot::new(self.database.begin_read()?, partitions));
        let replaced = std::mem::replace(&mut *self.snapshot.write().unwrap(), snapshot);
        let mut earlier = self.earlier_snapshots.lock().unwrap();
        earlier.retain(|snapshot| snapshot.strong_count() > 0);
        earlier.push(Arc::downgrade(&replaced));
        Ok(())
    }

    /// Waits until all readers have the current snapshot. Polling spares them a notification at the end of each read.
    fn wait_for_earlier_readers(&self) {
        while self.earlier_snapshots.lock().unwrap().iter().any(|snapshot| snapshot.strong_count() > 0) {
            std::thread::sleep(READER_POLL);
        }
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
