//! The state that all transactions share. One latch guards it, and is never held while rows are read.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use super::SessionId;
use super::counters::Counters;
use super::gaps::Gap;
use super::locks::LockTable;
use crate::context::{Attempt, Declined, TableId, TableSnapshot, require};
use crate::store::record::Bytes;
use crate::store::{Store, Table};

/// A set of ways to use a table. They stand for its table-level locks, which never conflict within the core.
pub type Uses = u8;
/// The shared metadata lock.
pub const OPENS: Uses = 1;
/// An intention lock of either mode.
pub const LOCKS_ROWS: Uses = 2;
/// The exclusive intention lock.
pub const WRITES: Uses = 4;

/// What Python must be able to find out about an open transaction.
#[derive(Default)]
pub struct Registration {
    pub view_lsn: Option<u64>,
    pub tables: Vec<(TableId, Uses)>,
    /// The uncommitted rows that add index entries, for which a new gap lock may have to wait.
    pub inserted: Vec<(TableId, Bytes)>,
}

#[derive(Default)]
pub struct State {
    pub visible_lsn: u64,
    /// False while DuckDB lacks a bulk change, because Python could then not continue a read view.
    pub allows_views: bool,
    pub is_writer: bool,
    pub has_global_read_lock: bool,
    /// The tables that have every visible commit.
    pub readable: HashMap<TableId, (Arc<Store>, Arc<Table>)>,
    /// The number of reads of each table that Python has not collected.
    pub hits: HashMap<TableId, u64>,
    pub locks: LockTable,
    /// Each table's gap locks, with the ids of their owners in Python.
    pub gaps: HashMap<TableId, Vec<(u64, Gap)>>,
    pub transactions: HashMap<SessionId, Registration>,
    /// The uses that conflict with a lock that is held or awaited in Python.
    blocked: HashMap<TableId, Uses>,
}

impl State {
    fn check_use(&self, table: TableId, uses: Uses) -> Attempt<()> {
        let is_blocked = self.blocked.get(&table).is_some_and(|blocked| blocked & uses != 0);
        let is_read_only = !self.is_writer || self.has_global_read_lock;
        require(!is_blocked, Declined::LockWait)?;
        require(!is_read_only || uses == OPENS, Declined::InstanceState)
    }

    /// Returns the table's newest visible rows, if `uses` are allowed.
    pub fn open(&mut self, id: TableId, uses: Uses) -> Attempt<TableSnapshot> {
        self.check_use(id, uses)?;
        let (store, table) = self.readable.get(&id).ok_or(Declined::NotInRowStore)?.clone();
        *self.hits.entry(id).or_default() += 1;
        Ok(TableSnapshot { store, table, lsn: self.visible_lsn })
    }

    pub fn register(&mut self, session: SessionId, table: TableId, uses: Uses) -> &mut Registration {
        let registration = self.transactions.entry(session).or_default();
        match registration.tables.iter_mut().find(|(id, _)| *id == table) {
            Some((_, earlier)) => *earlier |= uses,
            None => registration.tables.push((table, uses)),
        }
        registration
    }

    pub fn set_blocked(&mut self, table: TableId, uses: Uses, is_blocked: bool) {
        let others = self.blocked.remove(&table).unwrap_or(0) & !uses;
        if is_blocked || others != 0 {
            self.blocked.insert(table, if is_blocked { others | uses } else { others });
        }
    }

    pub fn find_sessions(&self, matches: impl Fn(&Registration) -> bool) -> Vec<SessionId> {
        self.transactions.iter().filter(|(_, registration)| matches(registration)).map(|(&id, _)| id).collect()
    }

    pub fn find_inserters(&self, table: TableId, gap: &Gap) -> Vec<SessionId> {
        self.find_sessions(|registration| {
            registration.inserted.iter().any(|(id, row)| *id == table && gap.may_cover(row))
        })
    }

    pub fn find_users(&self, table: TableId, uses: Uses) -> Vec<SessionId> {
        self.find_sessions(|registration| registration.tables.iter().any(|&(id, used)| id == table && used & uses != 0))
    }
}

/// Schedules sessions that have got the locks for which they waited.
pub type Wake = Box<dyn Fn(&[SessionId]) + Send + Sync>;

pub struct Shared {
    state: Mutex<State>,
    wake: Wake,
    pub counters: Arc<Counters>,
    pub latch_wait_ns: AtomicU64,
}

impl Shared {
    pub fn new(counters: Arc<Counters>, wake: Wake) -> Self {
        Self { state: Mutex::default(), wake, counters, latch_wait_ns: 0.into() }
    }

    pub fn latch(&self) -> MutexGuard<'_, State> {
        self.state.try_lock().unwrap_or_else(|_| {
            let started = Instant::now();
            let state = self.state.lock().unwrap();
            self.latch_wait_ns.fetch_add(started.elapsed().as_nanos() as u64, Relaxed);
            state
        })
    }

    /// Runs a change that may release locks, and then wakes their new holders.
    pub fn release(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.latch();
        change(&mut state);
        let granted = std::mem::take(&mut state.locks.granted);
        drop(state);
        if !granted.is_empty() {
            (self.wake)(&granted);
        }
    }
}
