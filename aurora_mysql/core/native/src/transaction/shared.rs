//! The state that all transactions share. One latch guards it, and is never held while rows are read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use foldhash::HashMap;

use super::Handle;
use super::counters::Counters;
use super::key_changes::KeyChanges;
use super::row_versions::RowVersions;
use crate::base::ids::{Lsn, OwnerId, TableId};
use crate::context::{Attempt, Declined};
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::locks::{LockManager, Owner, Waker};
use crate::store::{Store, Table, TableSnapshot};

pub struct View {
    pub lsn: Lsn,
    /// Python keeps a DuckDB snapshot for the view, and must be told when the view ends.
    pub is_watched: bool,
}

#[derive(Default)]
pub struct State {
    pub visible_lsn: Lsn,
    /// Python's state has the commits up to here, and Python may read at this LSN without a read view.
    pub collected_lsn: Lsn,
    pub is_writer: bool,
    /// `read_only` or a similar guard is on, whose exceptions only Python knows.
    pub is_write_guarded: bool,
    /// The tables that have every visible commit.
    pub readable: HashMap<TableId, (Arc<Store>, Arc<Table>)>,
    /// The number of reads of each table that Python has not collected.
    pub hits: HashMap<TableId, u64>,
    pub locks: LockManager,
    pub key_changes: KeyChanges,
    /// A PostgreSQL session may ask for `key_changes`.
    pub keeps_key_changes: bool,
    pub transactions: BTreeMap<OwnerId, Handle>,
    /// The tables in which registered transactions have written rows, or are about to.
    pub(super) written_tables: BTreeSet<(TableId, OwnerId)>,
    pub views: BTreeMap<OwnerId, View>,
    /// The watched views that have ended since the last wake-up.
    ended_views: Vec<OwnerId>,
}

impl State {
    /// Returns the oldest LSN whose row versions must be kept.
    pub fn find_horizon_lsn(&self) -> Lsn {
        self.views.values().map(|view| view.lsn).fold(self.collected_lsn, Lsn::min)
    }

    /// Returns the table's newest visible rows.
    pub fn open(&mut self, id: TableId) -> Attempt<TableSnapshot> {
        let (store, table) = self.readable.get(&id).ok_or(Declined::NotInRowStore)?.clone();
        *self.hits.entry(id).or_default() += 1;
        Ok(TableSnapshot { store, table, lsn: self.visible_lsn })
    }

    /// Returns the transactions that may have uncommitted rows or exclusive row locks in a table.
    pub fn list_writers(&self, table: TableId) -> Vec<(Owner, Handle)> {
        let holders = self.locks.list_holders(&Name::of_table(Kind::Table, table)).into_iter();
        let writers = holders.filter(|(_, mode)| mode.intention() == Mode::IntentExclusive);
        writers.filter_map(|(owner, _)| Some((owner, self.transactions.get(&owner.id)?.clone()))).collect()
    }

    /// Returns those of `list_writers` that have written to the table. The sessions that queue for a row cost nothing.
    pub(super) fn list_row_writers(&self, table: TableId) -> Vec<(Owner, Handle)> {
        let written = self.written_tables.range((table, OwnerId(0))..=(table, OwnerId(u64::MAX)));
        written.filter_map(|&(_, id)| Some((self.locks.find_owner(id)?, self.transactions.get(&id)?.clone()))).collect()
    }

    pub fn end_view(&mut self, transaction: OwnerId) {
        if self.views.remove(&transaction).is_some_and(|view| view.is_watched) {
            self.ended_views.push(transaction);
        }
    }
}

/// Continues the owners whose lock waits have ended, and tells the event loop about ended read views.
pub type Wake = Box<dyn Fn(Vec<(Owner, Waker)>, Vec<OwnerId>) + Send + Sync>;

pub struct Shared {
    state: Mutex<State>,
    wake: Wake,
    last_owner: AtomicU64,
    pub counters: Arc<Counters>,
    pub latch_wait_ns: AtomicU64,
    pub uncommitted_limit_bytes: AtomicUsize,
    /// The binary log is on.
    pub records_history: AtomicBool,
    /// Apart from the latch, because a large commit holds it for milliseconds.
    pub(super) row_versions: Mutex<RowVersions>,
    pub(super) has_version_watchers: AtomicBool,
}

impl Shared {
    pub fn new(counters: Arc<Counters>, wake: Wake) -> Self {
        let (state, last_owner, latch_wait_ns) = Default::default();
        Self {
            state,
            wake,
            last_owner,
            counters,
            latch_wait_ns,
            uncommitted_limit_bytes: usize::MAX.into(),
            records_history: false.into(),
            row_versions: Mutex::default(),
            has_version_watchers: false.into(),
        }
    }

    pub fn allocate_owner_id(&self) -> OwnerId {
        OwnerId(self.last_owner.fetch_add(1, Relaxed) + 1)
    }

    /// Has later commits record their rows for `owner`, and returns the number for the stamp of its snapshot.
    pub fn watch_versions(&self, owner: OwnerId, lsn: Lsn, is_statement: bool) -> u64 {
        let mut versions = self.row_versions.lock().unwrap();
        self.has_version_watchers.store(true, SeqCst);
        versions.watch(owner, lsn, is_statement)
    }

    pub fn unwatch_versions(&self, owner: OwnerId) {
        let mut versions = self.row_versions.lock().unwrap();
        versions.unwatch(owner);
        self.has_version_watchers.store(versions.is_watched(), SeqCst);
    }

    pub fn is_written_since(&self, owner: OwnerId, table: TableId, key: &[u8]) -> bool {
        self.row_versions.lock().unwrap().is_written_since(owner, table, key)
    }

    /// Locks the state. A caller that may end a wait or a read view uses `change` instead.
    pub fn latch(&self) -> MutexGuard<'_, State> {
        self.state.try_lock().unwrap_or_else(|_| {
            let started = Instant::now();
            let state = self.state.lock().unwrap();
            self.latch_wait_ns.fetch_add(started.elapsed().as_nanos() as u64, Relaxed);
            state
        })
    }

    /// Runs `change` under the latch, and then reports the waits and read views that it has ended.
    pub fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.latch();
        let result = change(&mut state);
        if !state.locks.woken.is_empty() || !state.ended_views.is_empty() {
            let (woken, views) = (std::mem::take(&mut state.locks.woken), std::mem::take(&mut state.ended_views));
            drop(state);
            (self.wake)(woken, views);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::SessionId;
    use crate::transaction::{Isolation, Options, Transaction};

    #[test]
    fn a_gap_lock_searches_only_the_transactions_that_have_written_to_its_table() {
        let shared = Shared::new(Arc::default(), Box::new(|_, _| {}));
        let hot = TableId(1);
        let begin = |session| {
            let owner = Owner { session: SessionId(session), id: shared.allocate_owner_id() };
            let options = Options { isolation: Isolation::RepeatableRead, is_read_only: false, is_autocommit: false };
            let handle = Transaction::create(owner, options, Instant::now());
            handle.lock().unwrap().register(&mut shared.latch(), &handle);
            handle.lock().unwrap().announce_write(&shared, TableId(2));
            assert!(shared.latch().locks.try_acquire(owner, &Name::of_table(Kind::Table, hot), Mode::IntentExclusive));
            handle
        };
        for handle in (0..350).map(begin).collect::<Vec<_>>() {
            handle.lock().unwrap().announce_write(&shared, hot);
            assert_eq!(shared.latch().list_row_writers(hot).len(), 1);
            handle.lock().unwrap().end(&shared, usize::MAX);
        }
        assert!(shared.latch().written_tables.is_empty());
    }
}
