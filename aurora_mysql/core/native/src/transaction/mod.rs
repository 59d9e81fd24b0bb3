//! Native transactions: read views, locks and write sets.
//!
//! Committed rows change only on Python's event loop, which makes a commit visible before its locks are released.

pub mod counters;
pub mod gaps;
pub mod locks;
pub mod shared;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use crate::context::{
    Attempt, Context, Declined, LockMode, LockRequest, RowChange, SessionFlags, TableId, TableSnapshot, TableWrites,
    require,
};
use crate::store::record::Bytes;
use locks::{Grant, LockName, name_lock};
use shared::{LOCKS_ROWS, OPENS, Registration, Shared, State, WRITES};

pub type SessionId = u64;
pub type WriteSet = BTreeMap<TableId, TableWrites>;

// A larger transaction continues in Python, so that handing one over takes only milliseconds.
const MAX_LOCKS: usize = 1000;
const MAX_WRITTEN_ROWS: usize = 1000;
const MAX_WRITTEN_BYTES: usize = 1 << 20;

/// What is needed to undo or to complete the running statement.
#[derive(Default)]
struct StatementLog {
    replaced: Vec<(TableId, Bytes, Option<RowChange>)>,
    /// The number of locks from earlier statements, once this statement has asked for one.
    earlier_locks: Option<usize>,
    generated_ids: Vec<(TableId, Range<u64>)>,
    explicit_ids: Vec<(TableId, u64)>,
}

pub struct Transaction {
    session: SessionId,
    started: Instant,
    is_registered: bool,
    statement: StatementLog,
    /// The transaction ends with its first statement.
    pub is_autocommit: bool,
    /// No statement of the transaction has completed.
    pub is_new: bool,
    pub uses_counters: bool,
    pub writes: WriteSet,
    pub written_rows: usize,
    pub written_bytes: usize,
}

/// A transaction that continues in Python.
pub struct HandedOver {
    pub started: Instant,
    pub registration: Registration,
    pub locks: Vec<(LockName, LockMode)>,
    pub writes: WriteSet,
}

impl Transaction {
    pub fn new(session: SessionId, started: Instant, is_autocommit: bool) -> Self {
        Self {
            session,
            started,
            is_registered: false,
            statement: StatementLog::default(),
            is_autocommit,
            is_new: true,
            uses_counters: false,
            writes: WriteSet::new(),
            written_rows: 0,
            written_bytes: 0,
        }
    }

    pub fn uses_tables(&self) -> bool {
        self.is_registered
    }

    /// Makes the running statement's changes part of the transaction.
    pub fn complete_statement(&mut self, shared: &Shared) {
        self.raise_counters(shared);
        self.statement = StatementLog::default();
        self.is_new = false;
    }

    /// Moves the counters above the explicit ids of the running statement, which can no longer fail.
    pub fn raise_counters(&mut self, shared: &Shared) {
        let log = &mut self.statement;
        self.uses_counters |= !log.generated_ids.is_empty() || !log.explicit_ids.is_empty();
        for (table, value) in log.explicit_ids.drain(..) {
            shared.counters.update(table, |counter| counter.record_explicit(value, 1));
        }
    }

    /// Undoes the running statement's changes, but keeps its locks for another attempt.
    pub fn undo_changes(&mut self, shared: &Shared) {
        for (table, key, previous) in self.statement.replaced.drain(..).rev() {
            let writes = self.writes.entry(table).or_default();
            match previous {
                Some(change) => writes.insert(key, change),
                None => writes.remove(&key),
            };
        }
        self.writes.retain(|_, writes| !writes.is_empty());
        self.statement.explicit_ids.clear();
        for (table, values) in self.statement.generated_ids.drain(..).rev() {
            shared.counters.update(table, |counter| counter.release(values));
        }
    }

    pub fn undo_statement(&mut self, shared: &Shared) {
        if let Some(kept) = self.statement.earlier_locks.take() {
            shared.release(|state| state.locks.release(self.session, kept));
        }
        self.undo_changes(shared);
    }

    /// Releases the locks and the read view.
    pub fn end(self, shared: &Shared) {
        if self.is_registered {
            shared.release(|state| {
                state.transactions.remove(&self.session);
                state.locks.release(self.session, 0);
            });
        }
    }

    pub fn hand_over(self, shared: &Shared) -> HandedOver {
        let mut state = shared.latch();
        HandedOver {
            started: self.started,
            registration: state.transactions.remove(&self.session).unwrap_or_default(),
            locks: state.locks.hand_over(self.session),
            writes: self.writes,
        }
    }
}

/// One attempt to run a statement.
pub struct Execution<'a> {
    shared: &'a Shared,
    transaction: &'a mut Transaction,
    flags: SessionFlags,
    read_lsn: Option<u64>,
    /// The statement has declined because it is queued for a lock.
    pub is_queued: bool,
}

impl<'a> Execution<'a> {
    pub fn new(shared: &'a Shared, transaction: &'a mut Transaction, flags: SessionFlags) -> Self {
        Self { shared, transaction, flags, read_lsn: None, is_queued: false }
    }

    fn open_for_locking(&mut self, state: &mut State, table: TableId, mode: LockMode) -> Attempt<TableSnapshot> {
        let uses = OPENS | LOCKS_ROWS | if mode == LockMode::Exclusive { WRITES } else { 0 };
        let snapshot = state.open(table, uses)?;
        state.register(self.transaction.session, table, uses);
        self.transaction.is_registered = true;
        Ok(snapshot)
    }
}

impl Context for Execution<'_> {
    fn flags(&self) -> SessionFlags {
        self.flags
    }

    fn is_autocommit(&self) -> bool {
        self.transaction.is_autocommit
    }

    fn read(&mut self, table: TableId) -> Attempt<TableSnapshot> {
        let mut state = self.shared.latch();
        let mut snapshot = state.open(table, OPENS)?;
        if !self.transaction.is_autocommit {
            self.transaction.is_registered = true;
            let newest_lsn = state.allows_views.then_some(snapshot.lsn);
            let registration = state.register(self.transaction.session, table, OPENS);
            if self.flags.is_repeatable_read {
                registration.view_lsn = registration.view_lsn.or(newest_lsn);
                snapshot.lsn = registration.view_lsn.ok_or(Declined::InstanceState)?;
            }
        }
        snapshot.lsn = *self.read_lsn.get_or_insert(snapshot.lsn);
        Ok(snapshot)
    }

    fn lock(&mut self, request: LockRequest) -> Attempt<TableSnapshot> {
        let name = name_lock(request.table, request.index, request.key).ok_or(Declined::Value)?;
        let mut state = self.shared.latch();
        let snapshot = self.open_for_locking(&mut state, request.table, request.mode)?;
        let session = self.transaction.session;
        let held = state.locks.count_held(session);
        require(held < MAX_LOCKS, Declined::LargeTransaction)?;
        require(!self.is_queued, Declined::LockWait)?;
        self.transaction.statement.earlier_locks.get_or_insert(held);
        // Another attempt would generate other ids, while it kept the locks on the first ones.
        let may_wait = request.may_wait && self.transaction.statement.generated_ids.is_empty();
        let grant = state.locks.acquire(session, name, request.mode, may_wait);
        self.is_queued = grant == Grant::Queued;
        if grant == Grant::Granted { Ok(snapshot) } else { Err(Declined::LockWait) }
    }

    fn read_latest(&mut self, table: TableId, mode: LockMode) -> Attempt<TableSnapshot> {
        self.open_for_locking(&mut self.shared.latch(), table, mode)
    }

    fn check_no_gap_locks(&mut self, table: TableId, row: &Bytes) -> Attempt<()> {
        let mut state = self.shared.latch();
        if state.gaps.get(&table).is_some_and(|gaps| gaps.iter().any(|(_, gap)| gap.may_cover(row))) {
            return Err(Declined::GapLock);
        }
        state.register(self.transaction.session, table, OPENS).inserted.push((table, row.clone()));
        self.transaction.is_registered = true;
        Ok(())
    }

    fn writes(&self, table: TableId) -> Option<&TableWrites> {
        self.transaction.writes.get(&table)
    }

    fn write(&mut self, table: TableId, key: Bytes, mut change: RowChange) -> Attempt<()> {
        let transaction = &mut *self.transaction;
        transaction.written_rows += 1;
        transaction.written_bytes += change.before.iter().chain(&change.after).map(|row| row.len()).sum::<usize>();
        if transaction.written_rows > MAX_WRITTEN_ROWS || transaction.written_bytes > MAX_WRITTEN_BYTES {
            return Err(Declined::LargeTransaction);
        }
        let writes = transaction.writes.entry(table).or_default();
        if let Some(earlier) = writes.get(&key) {
            change.before = earlier.before.clone();
        }
        let previous = writes.insert(key.clone(), change);
        transaction.statement.replaced.push((table, key, previous));
        Ok(())
    }

    fn generate_ids(&mut self, table: TableId, count: u64) -> Attempt<u64> {
        // A schema change or a bulk insert that has locked the table relies on its counter standing still.
        self.read_latest(table, LockMode::Exclusive)?;
        let values = self.shared.counters.reserve(table, count).ok_or(Declined::InstanceState)?;
        self.transaction.statement.generated_ids.push((table, values.clone()));
        Ok(values.start)
    }

    fn record_id(&mut self, table: TableId, value: u64) -> Attempt<()> {
        self.shared.counters.reserve(table, 0).ok_or(Declined::InstanceState)?;
        self.transaction.statement.explicit_ids.push((table, value));
        Ok(())
    }
}
