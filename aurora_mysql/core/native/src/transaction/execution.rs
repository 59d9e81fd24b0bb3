//! Connects a running plan to its transaction, and undoes or completes the statement.

use std::ops::Range;

use super::shared::{Shared, State};
use super::write_set::{RowChange, TableWrites};
use super::{Handle, Isolation, Transaction};
use crate::context::{Attempt, Context, Declined, LockRequest, SessionFlags, TableSnapshot, require};
use crate::ids::{Lsn, TableId};
use crate::locks::gaps::Insertion;
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::locks::{Waiter, Waker};

/// What is needed to undo or to complete the running native statement.
#[derive(Default)]
pub struct StatementLog {
    /// The marks in the write set and in the list of locks, from the statement's first write and first row lock.
    earlier_writes: Option<usize>,
    earlier_locks: Option<usize>,
    generated_ids: Vec<(TableId, Range<u64>)>,
    explicit_ids: Vec<(TableId, u64)>,
}

impl Transaction {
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
        if let Some(mark) = self.statement.earlier_writes.take() {
            self.writes.roll_back(mark, usize::MAX, |_, _| {});
        }
        self.statement.explicit_ids.clear();
        for (table, values) in self.statement.generated_ids.drain(..).rev() {
            shared.counters.update(table, |counter| counter.release(values));
        }
    }

    /// Undoes the running statement. The transaction keeps the tables that it has used, but not their new row locks.
    pub fn undo_statement(&mut self, shared: &Shared) {
        self.undo_changes(shared);
        let Some(mark) = self.statement.earlier_locks.take() else { return };
        shared.change(|state| {
            for entry in state.locks.list_held(self.owner.id, mark..usize::MAX) {
                if matches!(entry.name.kind(), Kind::Row | Kind::Unique) {
                    state.locks.release(self.owner.id, &entry.name, mark);
                }
            }
        });
    }
}

/// One attempt to run a statement.
pub struct Execution<'a> {
    shared: &'a Shared,
    handle: &'a Handle,
    transaction: &'a mut Transaction,
    flags: SessionFlags,
    /// `None` if the statement must not wait for a lock.
    waker: Option<Waker>,
    read_lsn: Option<Lsn>,
    /// The table whose intention lock the statement has checked last, and the lock's mode.
    locked_table: Option<(TableId, Mode)>,
    /// The statement has declined because it is queued for a lock.
    pub is_queued: bool,
}

impl<'a> Execution<'a> {
    pub fn new(
        shared: &'a Shared,
        handle: &'a Handle,
        transaction: &'a mut Transaction,
        flags: SessionFlags,
        waker: Option<Waker>,
    ) -> Self {
        Self { shared, handle, transaction, flags, waker, read_lsn: None, locked_table: None, is_queued: false }
    }

    fn open(&self, state: &mut State, table: TableId) -> Attempt<TableSnapshot> {
        let has_batches = self.transaction.writes.get(table).is_some_and(|writes| writes.count_batch_rows() > 0);
        require(!has_batches, Declined::BulkRows)?;
        require(!self.flags.has_old_catalog || self.transaction.tables.contains(&table), Declined::LockWait)?;
        state.open(table)
    }

    /// Keeps the table's definition from changing. Waits for whole tables are rare, and left to Python.
    fn use_table(&mut self, state: &mut State, table: TableId) -> Attempt<()> {
        let transaction = &mut *self.transaction;
        transaction.register(state, self.handle);
        if state.is_writer && !transaction.tables.contains(&table) {
            let name = Name::of_table(Kind::Metadata, table);
            require(state.locks.try_acquire(transaction.owner, &name, Mode::Shared), Declined::LockWait)?;
        }
        transaction.tables.insert(table);
        Ok(())
    }

    fn open_for_locking(&mut self, state: &mut State, table: TableId, mode: Mode) -> Attempt<TableSnapshot> {
        let (snapshot, intention) = (self.open(state, table)?, mode.intention());
        if self.locked_table != Some((table, intention)) {
            let may_write = state.is_writer && !state.is_write_guarded;
            require(may_write && state.locks.is_free(&Name::global(), Mode::IntentExclusive), Declined::InstanceState)?;
            require(intention == Mode::IntentShared || !self.transaction.options.is_read_only, Declined::SessionState)?;
            self.use_table(state, table)?;
            let name = Name::of_table(Kind::Table, table);
            require(state.locks.try_acquire(self.transaction.owner, &name, intention), Declined::LockWait)?;
            self.locked_table = Some((table, intention));
        }
        Ok(snapshot)
    }
}

impl Context for Execution<'_> {
    fn flags(&self) -> SessionFlags {
        self.flags
    }

    fn is_autocommit(&self) -> bool {
        self.transaction.options.is_autocommit
    }

    fn read(&mut self, table: TableId) -> Attempt<TableSnapshot> {
        let mut state = self.shared.latch();
        let mut snapshot = self.open(&mut state, table)?;
        if self.is_autocommit() {
            let is_free = !state.is_writer || state.locks.is_free(&Name::of_table(Kind::Metadata, table), Mode::Shared);
            require(is_free, Declined::LockWait)?;
        } else {
            self.use_table(&mut state, table)?;
            if self.transaction.options.isolation == Isolation::RepeatableRead {
                require(state.allows_views || self.transaction.view_lsn.is_some(), Declined::InstanceState)?;
                snapshot.lsn = self.transaction.open_view(&mut state);
            }
        }
        snapshot.lsn = *self.read_lsn.get_or_insert(snapshot.lsn);
        Ok(snapshot)
    }

    fn lock(&mut self, request: LockRequest) -> Attempt<TableSnapshot> {
        require(!self.is_queued, Declined::LockWait)?;
        let name = Name::of_key(request.table, request.index, request.key);
        self.shared.change(|state| {
            let snapshot = self.open_for_locking(state, request.table, request.mode)?;
            let (owner, log) = (self.transaction.owner, &mut self.transaction.statement);
            log.earlier_locks.get_or_insert_with(|| state.locks.mark(owner.id));
            if state.locks.try_acquire(owner, &name, request.mode) {
                return Ok(snapshot);
            }
            // Another attempt would generate other ids, while it kept the locks on the first ones.
            if let Some(waker) = self.waker.filter(|_| request.may_wait && log.generated_ids.is_empty()) {
                let waiter = Waiter { owner, written_rows: self.transaction.writes.count_rows(), waker };
                self.is_queued = !state.locks.acquire(waiter, &name, request.mode);
            }
            Err(Declined::LockWait)
        })
    }

    fn read_latest(&mut self, table: TableId, mode: Mode) -> Attempt<TableSnapshot> {
        self.open_for_locking(&mut self.shared.latch(), table, mode)
    }

    fn check_no_gap_locks(&mut self, table: TableId, row: &[u8], before: Option<&[u8]>) -> Attempt<()> {
        let owner = self.transaction.owner;
        let indexes = self.shared.latch().locks.list_gap_indexes(owner, table);
        if indexes.is_empty() {
            return Ok(());
        }
        let insertion = Insertion::new(table, &indexes, row, before);
        require(self.shared.latch().locks.find_gap_holders(owner, &insertion).next().is_none(), Declined::GapLock)
    }

    fn writes(&mut self, table: TableId) -> Option<&mut TableWrites> {
        self.transaction.writes.get_mut(table).filter(|writes| writes.count_rows() > 0)
    }

    fn write(&mut self, table: TableId, key: &[u8], change: RowChange) -> Attempt<()> {
        let transaction = &mut *self.transaction;
        transaction.statement.earlier_writes.get_or_insert(transaction.writes.mark());
        require(transaction.writes.write(table, key, change), Declined::BulkRows)
    }

    fn generate_ids(&mut self, table: TableId, count: u64) -> Attempt<u64> {
        // A schema change or a bulk insert that has locked the table relies on its counter standing still.
        self.read_latest(table, Mode::Exclusive)?;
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
