//! The row store: all rows and indexes of the loaded tables, readable as of an LSN.
//!
//! A commit only adds versions to a table's memtable. A flush moves the versions that every snapshot sees to a new
//! run in each of the table's trees. It raises the table's `min_lsn`, publishes the new trees, and only then trims the
//! memtable, once the readers of the earlier trees are done. A reader thus finds each version in one of the two.
//!
//! Only a save makes the file's state durable (`save.rs`). The next process continues from the last one.

pub mod before_images;
pub mod column_scan;
pub mod definition;
pub mod entry_buffer;
mod entry_codec;
mod estimates;
mod flush;
pub mod index_check;
pub mod load;
mod long_rows;
mod memtable;
mod merge;
#[cfg(test)]
mod model_test;
pub mod paging;
#[cfg(test)]
mod proof_test;
pub mod reader;
mod recent;
pub mod record;
mod row_count;
mod row_sums;
pub mod save;
pub mod scan;
pub mod share;
#[cfg(test)]
mod sharing_test;
mod sorter;
mod table;
mod trees;
pub mod value_stats;
pub mod view;
#[cfg(test)]
mod view_test;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use parking_lot::FairMutex;

use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::runs::NEWEST;
use crate::runs::cipher::Secret;
use crate::runs::disk::Disk;
use crate::runs::local_file::LocalFile;
use before_images::Replaced;
use definition::Definition;
use memtable::{Memtable, Version};
use merge::RunningMerge;
use record::{Record, Schema, Write};
use save::{Position, SavedFiles};
use table::define_first;
pub use table::{Table, TableSnapshot};
use trees::Trees;

pub struct Store {
    /// Held by a flush, and by whatever must not see one half done. It is fair, so a bulk write can't starve the others.
    write_lock: FairMutex<()>,
    save_lock: Mutex<()>,
    saved: Mutex<SavedFiles>,
    /// The owner moves files to the shared objects when the local file fills up, so a merge of any size has room.
    pub is_overflowing: AtomicBool,
    /// Merges may fetch their inputs. Otherwise another instance merges those, or they are still being downloaded.
    pub merges_remote_files: AtomicBool,
    /// Nothing else has the rows of old snapshots, so the runs keep their versions whatever that costs.
    pub keeps_snapshots: AtomicBool,
    /// When a merge last failed to fetch an input.
    fetch_failed_at: Mutex<Option<Instant>>,
    /// Held during a step of a merge.
    merges: Mutex<Vec<RunningMerge>>,
    /// The tables for which a merge may be due, or become due without a write.
    unmerged_tables: Mutex<BTreeSet<u64>>,
    /// The current definition of each table.
    tables: Mutex<BTreeMap<u64, Arc<Table>>>,
    next_table_id: AtomicU64,
    memtable_bytes: AtomicUsize,
    /// Counts the changes that no commit has caused, such as the steps of merges, after which a save is due too.
    pub merge_steps: AtomicU64,
    /// The newest commit that the store may have rows of.
    pub position: Mutex<Position>,
    pub file: Arc<LocalFile>,
}

impl Store {
    /// Creates a store without tables. Unless the file is empty, `read_saved` must follow.
    pub fn open(disk: Box<dyn Disk>, secret: Secret, cache_bytes: usize, limit_bytes: u64) -> Result<Self> {
        Ok(Self {
            write_lock: FairMutex::default(),
            save_lock: Mutex::default(),
            saved: Mutex::default(),
            is_overflowing: false.into(),
            merges_remote_files: false.into(),
            keeps_snapshots: false.into(),
            fetch_failed_at: Mutex::default(),
            merges: Mutex::default(),
            unmerged_tables: Mutex::default(),
            tables: Mutex::default(),
            next_table_id: 0.into(),
            memtable_bytes: 0.into(),
            merge_steps: 0.into(),
            position: Mutex::default(),
            file: LocalFile::open(disk, secret, cache_bytes, limit_bytes)?,
        })
    }

    /// Waits for the running save, and refuses later writes. Another store may then open the file.
    pub fn close(&self) {
        self.file.set_spares_disk(false);
        self.file.fetcher.is_stopping.store(true, SeqCst);
        let _saving = self.save_lock.lock().unwrap();
        self.file.close();
    }

    pub fn memtable_bytes(&self) -> usize {
        self.memtable_bytes.load(SeqCst)
    }

    /// Adds an empty table, which accepts commits and loaded rows in any order until `finish_load`.
    pub fn create_table(&self, schema: Schema) -> Result<Arc<Table>> {
        Ok(self.register(Table::new(self.next_table_id.fetch_add(1, SeqCst), define_first(schema)?, true)))
    }

    /// Gives a table's rows a new definition from the commit `lsn` on, without any I/O.
    ///
    /// The older `snapshots` can still open views, until a flush's horizon passes them.
    pub fn redefine(&self, table: &Table, definition: Definition, lsn: Lsn, snapshots: &[Lsn]) -> Result<Arc<Table>> {
        Ok(self.register(table.replace(definition, lsn, snapshots)))
    }

    /// Returns a second table that begins with the rows of `table`, as `redefine` would show them, without any I/O.
    ///
    /// The two share the files that they have now. `table` must get no commit during the call.
    pub fn fork(&self, table: &Table, definition: Definition, lsn: Lsn, snapshots: &[Lsn]) -> Result<Arc<Table>> {
        let fork = Table::new(self.next_table_id.fetch_add(1, SeqCst), definition, false);
        // A flush publishes its runs before it trims the memtable, so the trees must be taken last.
        let recent = table.list_recent(NEWEST, NEWEST);
        let trees = table.data.trees.copy();
        if !table.is_current() {
            return Err(Error::Unstorable("its rows have left the store"));
        }
        let writes = recent.into_iter().map(|(key, version)| ((*key).into(), version.record)).collect();
        let fork = self.add_copy(fork, &trees, writes, lsn);
        fork.raise_min_lsn(lsn);
        fork.inherit_snapshots(table, lsn, snapshots);
        Ok(fork)
    }

    /// Fills an empty table with trees and recent records that have no commit after `copied_lsn`, and registers it.
    fn add_copy(&self, table: Table, trees: &Trees, recent: Vec<Write>, copied_lsn: Lsn) -> Arc<Table> {
        // The runs may have kept old versions, but for the snapshots of another table or process.
        let runs = trees.by_id.values().flat_map(|tree| &tree.runs);
        table.raise_min_lsn(runs.map(|run| run.find_last_lsn()).max().unwrap_or_default());
        table.data.trees.change(|own| own.clone_from(trees));
        table.data.memtable.write().unwrap().copied_lsn = Some(copied_lsn);
        table.note_placement();
        let table = self.register(table);
        self.apply(&table, recent, Replaced::new(), Lsn(0), Lsn(0));
        self.request_merge(&table);
        table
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
    pub fn apply(&self, table: &Table, writes: Vec<Write>, replaced: Replaced, lsn: Lsn, horizon_lsn: Lsn) {
        self.change_memtable(table, |memtable| {
            if table.is_current() {
                memtable.add_replaced(replaced, lsn);
                for (key, record) in writes {
                    table.note_record(Record(&record));
                    memtable.value_stats.add_record(&table.definition, Record(&record));
                    memtable.insert(&key, Version { lsn, record }, horizon_lsn);
                }
            }
        });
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
