//! Transactions: a read view, a write set and savepoints. Their locks are in the lock manager.
//!
//! The core and Python run statements in the same transaction, one statement at a time. Other sessions read its write
//! set for dirty reads and gap locks.
//!
//! Committed rows can change at any time. A commit is visible before its locks are released.

pub mod context;
pub mod counters;
mod dirty_reads;
pub mod earlier_rows;
pub mod history;
pub mod key_changes;
mod key_map;
#[cfg(test)]
mod model_test;
pub mod programs;
pub mod row_versions;
pub mod shared;
mod spilled_rows;
pub mod spilling;
pub mod table_writes;
pub mod undo_log;
pub mod write_set;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::base::ids::{Lsn, OwnerId, TableId};
use crate::context::{Attempt, Declined, require};
use crate::locks::Owner;
use crate::locks::gaps::KeyRange;
use crate::values::key::OrderedIndex;
use context::StatementLog;
use row_versions::Changes;
use shared::{Shared, State, View};
use table_writes::Search;
use undo_log::WriteMark;
use write_set::{RowChange, WriteSet};

/// A thread locks a transaction after its session and before the latch, and never two transactions at a time.
pub type Handle = Arc<Mutex<Transaction>>;

/// The number of rows or locks that one call indexes, undoes or releases, which takes about a millisecond.
pub const SLICE: usize = 2000;
/// The core ends only transactions up to this size, which take one step. Python ends larger ones in slices.
pub const MAX_ENDED_ROWS: usize = 1000;
const MAX_ENDED_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, PartialEq)]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl Isolation {
    pub const ALL: [Self; 4] = [Self::ReadUncommitted, Self::ReadCommitted, Self::RepeatableRead, Self::Serializable];

    /// Returns whether locking reads and writes keep the ranges that they search free of new rows.
    pub fn locks_gaps(self) -> bool {
        matches!(self, Self::RepeatableRead | Self::Serializable)
    }

    /// Returns the value of the variable transaction_isolation.
    pub fn label(self) -> &'static str {
        ["READ-UNCOMMITTED", "READ-COMMITTED", "REPEATABLE-READ", "SERIALIZABLE"][self as usize]
    }
}

#[derive(Clone, Copy)]
pub struct Options {
    pub isolation: Isolation,
    pub is_read_only: bool,
    /// The transaction ends with its first statement.
    pub is_autocommit: bool,
}

/// A point in the write set, and in the list of the transaction's locks.
pub type Mark = (WriteMark, usize);

pub struct Savepoint {
    pub name: String,
    pub mark: Mark,
    /// The transaction had used no table and had no read view.
    pub is_at_start: bool,
}

pub struct Transaction {
    pub owner: Owner,
    pub options: Options,
    pub started: Instant,
    /// False from the start of the commit or rollback. The locks and rows stay until `end`.
    pub is_active: bool,
    /// The core has begun the transaction implicitly, and its first statement has not completed.
    pub is_new: bool,
    /// The transaction may have advanced an AUTO_INCREMENT counter, which even a rollback must log.
    pub uses_counters: bool,
    pub writes: WriteSet,
    /// The memory of `writes` when it was last compared with that of the other transactions.
    allowed_bytes: usize,
    /// The tables whose definitions the transaction relies on. On the writer it has their metadata locks.
    pub tables: BTreeSet<TableId>,
    pub view_lsn: Option<Lsn>,
    /// The statement that Python runs keeps one read view, although the transaction would have none.
    pub holds_view: bool,
    /// The ids of the further read views that statements have opened. They may nest, and end with the transaction.
    pub statement_views: Vec<OwnerId>,
    pub savepoints: Vec<Savepoint>,
    /// Set if the transaction asks for `RowVersions`. With `view_lsn`, it is the stamp of the snapshot.
    version_number: Option<u64>,
    /// The tables in which an inserted row may have the key of a row that only PostgreSQL's snapshot still has.
    pub tables_with_reused_keys: BTreeSet<TableId>,
    statement: StatementLog,
    is_registered: bool,
    /// The transaction's entries in `State::written_tables`.
    written_tables: Vec<TableId>,
}

impl Transaction {
    pub fn create(owner: Owner, options: Options, started: Instant) -> Handle {
        let (writes, tables, savepoints, statement) = Default::default();
        Arc::new(Mutex::new(Self {
            owner,
            options,
            started,
            is_active: true,
            is_new: true,
            uses_counters: false,
            writes,
            allowed_bytes: 0,
            tables,
            view_lsn: None,
            holds_view: false,
            statement_views: Vec::new(),
            savepoints,
            version_number: None,
            tables_with_reused_keys: BTreeSet::new(),
            statement,
            is_registered: false,
            written_tables: Vec::new(),
        }))
    }

    /// Lets other sessions find the transaction. An autocommit query doesn't need that.
    pub fn register(&mut self, state: &mut State, handle: &Handle) {
        if !std::mem::replace(&mut self.is_registered, true) {
            state.transactions.insert(self.owner.id, handle.clone());
        }
    }

    /// Lets the owners of new gap locks find the transaction's rows. This must precede a write and its check of gaps.
    pub fn announce_write(&mut self, shared: &Shared, table: TableId) {
        if self.is_registered && !self.written_tables.contains(&table) {
            self.written_tables.push(table);
            shared.latch().written_tables.insert((table, self.owner.id));
        }
    }

    /// Returns false once the transaction's rows and locks have begun to go away.
    pub fn is_registered(&self) -> bool {
        self.is_registered
    }

    /// Opens the read view at `lsn` unless the transaction has one, and returns its LSN.
    pub fn open_view(&mut self, state: &mut State, lsn: Lsn) -> Lsn {
        *self.view_lsn.get_or_insert_with(|| {
            state.views.insert(self.owner.id, View { lsn, is_watched: false });
            lsn
        })
    }

    pub fn mark(&mut self, shared: &Shared) -> Mark {
        (self.writes.hold_mark(), shared.latch().locks.mark(self.owner.id))
    }

    /// Sets a savepoint, and removes an older one of that name.
    pub fn add_savepoint(&mut self, shared: &Shared, name: String) {
        self.savepoints.retain(|savepoint| savepoint.name != name);
        let is_at_start = self.tables.is_empty() && self.writes.is_empty() && self.view_lsn.is_none();
        let mark = self.mark(shared);
        self.savepoints.push(Savepoint { name, mark, is_at_start });
    }

    /// Returns whether the core can commit or roll back the transaction.
    pub fn is_small(&self, shared: &Shared) -> bool {
        self.writes.count_undo_entries() <= SLICE
            && self.writes.count_rows() <= MAX_ENDED_ROWS
            && self.writes.measure_bytes() <= MAX_ENDED_BYTES
            && !self
                .writes
                .list_tables()
                .any(|(table, writes)| table >= TableId::FIRST_TEMPORARY || writes.is_spilled())
            && (self.options.is_autocommit || shared.latch().locks.mark(self.owner.id) <= 2 * SLICE)
    }

    /// Has later commits record the rows that they write. This must precede the read view.
    pub fn watch_versions(&mut self, shared: &Shared) {
        let collected_lsn = shared.latch().collected_lsn;
        self.version_number = Some(shared.watch_versions(self.owner.id, collected_lsn, false));
    }

    /// Returns what other transactions have done since the read view to a row, or without a key to a table's rows.
    pub fn find_changes(&self, shared: &Shared, table: TableId, key: Option<&[u8]>) -> Changes {
        let find = |snapshot| shared.row_versions.lock().unwrap().find_changes(table, key, snapshot);
        self.view_lsn.zip(self.version_number).map(find).unwrap_or_default()
    }

    /// Notes the table if a change inserts a key whose row another transaction may have deleted since the read view.
    pub fn check_key_reuse(&mut self, shared: &Shared, table: TableId, key: &[u8], change: &RowChange) {
        if change.before.is_none() && self.find_changes(shared, table, Some(key)).is_written {
            self.tables_with_reused_keys.insert(table);
        }
    }

    /// Must follow the commit and precede `end`. A commit without redo has no `lsn`.
    pub fn publish_changes(&mut self, shared: &Shared, lsn: Option<Lsn>) {
        if shared.has_version_watchers.load(SeqCst) && !self.writes.is_empty() {
            let visible_lsn = shared.latch().visible_lsn;
            let mut versions = shared.row_versions.lock().unwrap();
            let stamp = lsn.map_or_else(|| versions.stamp_without_redo(visible_lsn), |lsn| (lsn, 0));
            if versions.is_watched() {
                versions.add_commit(stamp, &self.writes);
            }
        }
        let Some(lsn) = lsn else { return };
        if !self.writes.key_changes.is_empty() {
            let state = &mut *shared.latch();
            let changes = self.writes.key_changes.drain(..).filter(|_| state.keeps_key_changes);
            state.key_changes.add(lsn, changes.map(|(_, change)| change));
        }
    }

    /// Ends the read view, and releases up to `limit` locks. Returns true if no lock remains.
    pub fn end(&mut self, shared: &Shared, limit: usize) -> bool {
        self.is_active = false;
        self.is_registered = false;
        if self.version_number.take().is_some() {
            shared.unwatch_versions(self.owner.id);
        }
        self.statement_views.iter().for_each(|&id| shared.unwatch_versions(id));
        shared.change(|state| {
            state.end_view(self.owner.id);
            self.statement_views.drain(..).for_each(|id| state.end_view(id));
            state.transactions.remove(&self.owner.id);
            for table in self.written_tables.drain(..) {
                state.written_tables.remove(&(table, self.owner.id));
            }
            state.locks.release_all(self.owner.id, limit)
        })
    }

    /// Passes the index entry, the stored key and the data of the first row that this transaction has brought into a
    /// range to `accept`.
    ///
    /// Declines if the caller must call again: this call has indexed only some of many rows.
    pub fn find_incoming<T>(
        &mut self,
        table: TableId,
        index: &OrderedIndex,
        range: &KeyRange,
        backwards: bool,
        accept: impl Fn(&[u8], &[u8], &[u8]) -> T,
    ) -> Attempt<Option<T>> {
        let Some(writes) = self.writes.get_mut(table).filter(|_| self.is_registered) else { return Ok(None) };
        let name = [b"gaps ", &index.compute_name()[..]].concat();
        let keys: Vec<_> = (writes.list_unindexed(&name, SLICE)?.into_iter())
            .map(|(one, place)| {
                (place, one.after().map_or(Vec::new(), |row| index.list_new_keys(row, one.before.as_deref())))
            })
            .collect();
        writes.add_to_index(&name, keys)?;
        require(writes.is_indexed(&name), Declined::BulkRows)?;
        // A row that was in the range before is found and locked like any committed row. A spatial search may skip it.
        let is_new = |before: Option<&[u8]>| {
            before.is_none_or(|row| index.inverted.is_some() || !range.contains(&index.encode_row(row)))
        };
        let mut rows = writes.view_newest().search(Search {
            index: Some(&name),
            low: &range.start,
            high: &range.end,
            backwards,
            ..Search::default()
        })?;
        while let Some(found) = rows.next()? {
            if is_new(found.change.before.as_deref()) {
                return Ok(Some(accept(found.entry(), found.key(), &found.change.row)));
            }
        }
        Ok(None)
    }
}

/// A statement declines if a spill file fails. Python then reads the rows itself, and reports the error.
impl From<std::io::Error> for Declined {
    fn from(_: std::io::Error) -> Self {
        Self::LargeTransaction
    }
}
