//! Gives a running statement its transaction's locks and rows, and undoes or completes a statement of the core.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use super::dirty_reads::copy_uncommitted;
use super::key_changes::Fate;
use super::programs::{AssistedLinks, Caller};
use super::row_versions::Changes;
use super::shared::{Shared, State};
use super::spilling::must_spill;
use super::undo_log::WriteMark;
use super::write_set::RowChange;
use super::{Handle, Isolation, Options, Transaction};
use crate::base::ids::{Lsn, TableId};
use crate::context::session_values::{SessionValues, SessionView, StatementScope};
use crate::context::{Attempt, Declined, SessionFlags, require};
use crate::locks::gaps::{Insertion, KeyRange};
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::locks::{LockManager, Owner, Waiter, Waker};
use crate::store::TableSnapshot;
use crate::values::key::OrderedIndex;

/// What is needed to undo or to repeat the statement that the core runs by itself.
#[derive(Default)]
pub struct StatementLog {
    /// The marks in the write set and in the list of locks, from when the statement first locked a table.
    earlier_writes: Option<WriteMark>,
    earlier_locks: Option<usize>,
    generated_ids: Vec<(TableId, Range<u64>)>,
    /// The ids of an attempt that had to wait for a lock. The next attempt gets the same ones.
    kept_ids: VecDeque<(TableId, Range<u64>)>,
    /// A stored program has opened the read view, perhaps after it took a lock that the view must not precede.
    has_opened_view: bool,
}

impl Transaction {
    /// Makes the running statement's changes part of the transaction.
    pub fn complete_statement(&mut self) {
        self.statement = StatementLog::default();
        self.is_new = false;
    }

    /// Undoes the running statement's changes, but keeps its locks and ids for another attempt.
    pub fn undo_changes(&mut self) {
        let log = &mut self.statement;
        if let Some(mark) = &log.earlier_writes {
            self.writes.roll_back(mark.position(), usize::MAX, |_, _| {});
        }
        log.generated_ids.drain(..).rev().for_each(|ids| log.kept_ids.push_front(ids));
    }

    /// Undoes the running statement. The transaction keeps the tables that it has used, but not their new row locks.
    pub fn undo_statement(&mut self, shared: &Shared) {
        self.undo_changes();
        let log = std::mem::take(&mut self.statement);
        for (table, values) in log.kept_ids.into_iter().rev() {
            shared.counters.update(table, |counter| counter.release(values));
        }
        if log.has_opened_view {
            self.view_lsn = None;
            shared.change(|state| state.end_view(self.owner.id));
        }
        log.earlier_locks.inspect(|&mark| release_row_locks(shared, self.owner, mark));
    }
}

fn release_row_locks(shared: &Shared, owner: Owner, mark: usize) {
    shared.change(|state| {
        for entry in state.locks.list_held(owner.id, mark..usize::MAX) {
            if matches!(entry.name.kind(), Kind::Row | Kind::Unique) {
                state.locks.release(owner.id, &entry.name, mark);
            }
        }
    });
}

/// The outcome of a request for a lock that doesn't wait.
#[derive(Clone, Copy, PartialEq)]
pub enum Grant {
    /// The transaction had the lock already.
    Held,
    /// The transaction had the lock in no mode, or in this weaker one.
    New(Option<Mode>),
    Busy,
}

/// One attempt to run a statement. Its methods hold the transaction's mutex only while they run.
pub struct Context<'a> {
    shared: &'a Shared,
    handle: &'a Handle,
    owner: Owner,
    pub options: Options,
    pub flags: SessionFlags,
    /// `None` if the statement must not wait for a lock.
    waker: Option<Waker>,
    /// Python runs the statement: it checks that the session may use each table, and undoes the statement if it fails.
    is_assisted: bool,
    /// The transaction may last long, so even its plain reads with autocommit keep their tables from changing.
    keeps_tables: bool,
    /// A statement has one of these if it can invoke stored programs.
    pub caller: Option<Caller<'a>>,
    pub assisted_links: Option<&'a Mutex<Option<Arc<AssistedLinks>>>>,
    /// `None` if the statement must ask Python for user variables, USER() and the like.
    pub session: Option<SessionView<'a>>,
    read_lsn: Cell<Option<Lsn>>,
    /// The intention locks that the statement has taken, and whether the lock on the table covers its rows.
    intentions: RefCell<Vec<(TableId, Mode, bool)>>,
    /// The statement is in the queue of a lock.
    pub is_queued: Cell<bool>,
    /// The statement has locked a row, a gap or a table that the transaction didn't have.
    pub has_new_locks: Cell<bool>,
    /// The LSN of the row that this attempt waits for, and the same of an earlier attempt if the statement cares.
    pub awaited_row_lsn: Cell<Option<Lsn>>,
    pub seen_lsn: Cell<Option<Lsn>>,
}

impl<'a> Context<'a> {
    pub fn new(shared: &'a Shared, handle: &'a Handle, flags: SessionFlags, waker: Option<Waker>) -> Self {
        let Transaction { owner, options, .. } = *handle.lock().unwrap();
        let (read_lsn, intentions, is_queued, has_new_locks, awaited_row_lsn, seen_lsn) = Default::default();
        let is_assisted = false;
        Self {
            shared,
            handle,
            owner,
            options,
            flags,
            waker,
            is_assisted,
            keeps_tables: false,
            caller: None,
            assisted_links: None,
            session: None,
            read_lsn,
            intentions,
            is_queued,
            has_new_locks,
            awaited_row_lsn,
            seen_lsn,
        }
    }

    pub fn assisted(shared: &'a Shared, handle: &'a Handle, flags: SessionFlags) -> Self {
        Self { is_assisted: true, ..Self::new(shared, handle, flags, Some(Waker::EventLoop)) }
    }

    /// Returns the context for a stored program that the event loop runs. Its steps never wait, and end with `settle`.
    pub fn for_program(&self, flags: SessionFlags, values: &'a SessionValues) -> Self {
        let read_lsn = Cell::new(self.transaction().view_lsn);
        let session = Some(SessionView::new(values, None));
        Self { keeps_tables: true, read_lsn, session, ..Self::new(self.shared, self.handle, flags, None) }
    }

    /// Completes a step that has succeeded, and undoes one that has declined.
    pub fn settle<T>(&self, outcome: Attempt<T>) -> Attempt<T> {
        if let Some(mut variables) = self.session.map(|session| session.values.variables.lock().unwrap()) {
            if outcome.is_ok() { variables.keep_pending() } else { variables.discard_pending() }
        }
        let mut transaction = self.transaction();
        if outcome.is_ok() {
            transaction.complete_statement()
        } else {
            transaction.undo_statement(self.shared)
        }
        outcome
    }

    /// Returns the context for an expression of a stored program that uses no table.
    pub fn for_expression<'b>(&'b self, scope: &'b StatementScope) -> Context<'b> {
        let session = self.session.as_ref().map(|session| session.nest(scope));
        Context { session, ..Context::new(self.shared, self.handle, self.flags, None) }
    }

    /// Runs a statement that is undone together with this one.
    pub fn nest<T>(
        &self,
        flags: SessionFlags,
        caller: Caller,
        session: Option<SessionView>,
        may_wait: bool,
        run: impl FnOnce(&Context) -> T,
    ) -> T {
        let inner = Context {
            keeps_tables: self.keeps_tables,
            caller: Some(caller),
            session,
            read_lsn: self.read_lsn.clone(),
            ..Context::new(self.shared, self.handle, flags, self.waker.filter(|_| may_wait))
        };
        let result = run(&inner);
        self.read_lsn.set(inner.read_lsn.get());
        self.is_queued.set(self.is_queued.get() || inner.is_queued.get());
        self.has_new_locks.set(self.has_new_locks.get() || inner.has_new_locks.get());
        result
    }

    /// Lets the next statement of a procedure see newer commits.
    pub fn forget_read_lsn(&self) {
        self.read_lsn.set(None);
    }

    pub fn is_writer(&self) -> bool {
        self.shared.latch().is_writer
    }

    pub fn transaction(&self) -> MutexGuard<'a, Transaction> {
        self.handle.lock().unwrap()
    }

    pub fn get_visible_lsn(&self) -> Lsn {
        self.shared.latch().visible_lsn
    }

    /// Returns the table's newest visible rows, and keeps its definition from changing.
    fn open(&self, transaction: &mut Transaction, state: &mut State, table: TableId) -> Attempt<TableSnapshot> {
        let snapshot = state.open(table)?;
        if !transaction.tables.contains(&table) {
            require(!self.flags.has_old_catalog, Declined::LockWait)?;
            transaction.register(state, self.handle);
            let name = Name::of_table(Kind::Metadata, table);
            require(!state.is_writer || state.locks.try_acquire(self.owner, &name, Mode::Shared), Declined::LockWait)?;
            transaction.tables.insert(table);
        }
        Ok(snapshot)
    }

    /// Opens a table for a plain read. All plain reads of a statement see the same LSN.
    pub fn read(&self, table: TableId) -> Attempt<TableSnapshot> {
        let (mut transaction, mut state) = (self.transaction(), self.shared.latch());
        let mut snapshot = if self.options.is_autocommit && !self.keeps_tables && !self.flags.has_old_catalog {
            let is_free = !state.is_writer || state.locks.is_free(&Name::of_table(Kind::Metadata, table), Mode::Shared);
            require(is_free, Declined::LockWait)?;
            state.open(table)?
        } else {
            self.open(&mut transaction, &mut state, table)?
        };
        if transaction.holds_view || (!self.options.is_autocommit && self.options.isolation.locks_gaps()) {
            snapshot.lsn = self.open_view(&mut transaction, &mut state);
        }
        snapshot.lsn = self.read_lsn.get().unwrap_or(snapshot.lsn);
        self.read_lsn.set(Some(snapshot.lsn));
        Ok(snapshot)
    }

    /// Returns the LSN of the read view that lasts for the whole transaction, if it keeps one. The first call opens it.
    pub fn open_lasting_view(&self) -> Option<Lsn> {
        let keeps_view = !self.options.is_autocommit && self.options.isolation.locks_gaps();
        keeps_view.then(|| self.open_view(&mut self.transaction(), &mut self.shared.latch()))
    }

    fn open_view(&self, transaction: &mut Transaction, state: &mut State) -> Lsn {
        transaction.statement.has_opened_view |= self.caller.is_some() && transaction.view_lsn.is_none();
        transaction.open_view(state, state.visible_lsn)
    }

    /// Returns the rows that a plain read of `tables` overlays on the committed ones, unless they are only its own.
    pub fn copy_uncommitted(&self, tables: &[TableId]) -> Attempt<Option<Handle>> {
        match self.options.isolation {
            Isolation::ReadUncommitted => copy_uncommitted(self.shared, self.owner, self.options, tables),
            _ => Ok(None),
        }
    }

    /// Returns a context for plain reads of the result of `copy_uncommitted`.
    pub fn with_uncommitted<'b>(&'b self, copy: &'b Handle) -> Context<'b> {
        Context { session: self.session, ..Context::new(self.shared, copy, self.flags, None) }
    }

    /// Returns the table's newest committed rows. Those that the transaction has not locked may change afterwards.
    pub fn read_latest(&self, table: TableId) -> Attempt<TableSnapshot> {
        self.open(&mut self.transaction(), &mut self.shared.latch(), table)
    }

    /// Takes the lock on a table that precedes locks in `mode` on its rows. Returns whether those are unnecessary,
    /// because the transaction has the whole table, or `None` if the lock is busy.
    pub fn try_lock_table(&self, table: TableId, mode: Mode) -> Attempt<Option<bool>> {
        let (intention, mut known) = (mode.intention(), self.intentions.borrow_mut());
        if let Some(&(.., is_whole)) = known.iter().find(|one| (one.0, one.1) == (table, intention)) {
            return Ok(Some(is_whole));
        }
        let (mut transaction, mut state) = (self.transaction(), self.shared.latch());
        if !self.is_assisted {
            self.open(&mut transaction, &mut state, table)?;
            let may_write = state.is_writer && !state.is_write_guarded;
            require(may_write && state.locks.is_free(&Name::global(), Mode::IntentExclusive), Declined::InstanceState)?;
            require(intention == Mode::IntentShared || !self.options.is_read_only, Declined::SessionState)?;
            let Transaction { statement, writes, .. } = &mut *transaction;
            statement.earlier_writes.get_or_insert_with(|| writes.hold_mark());
            statement.earlier_locks.get_or_insert(state.locks.mark(self.owner.id));
        }
        let name = Name::of_table(Kind::Table, table);
        let held = match self.grant(&mut state.locks, &name, intention) {
            Grant::Busy => return require(self.is_assisted, Declined::LockWait).map(|()| None),
            Grant::New(None) => None,
            _ => state.locks.get_mode(self.owner.id, &name),
        };
        let is_whole = matches!(held, Some(Mode::Shared | Mode::Exclusive));
        known.push((table, intention, is_whole));
        Ok(Some(is_whole))
    }

    fn grant(&self, locks: &mut LockManager, name: &Name, mode: Mode) -> Grant {
        let earlier = locks.try_upgrade(self.owner, name, mode);
        if earlier.flatten().is_some_and(|held| held.join(mode) == held) {
            return Grant::Held;
        }
        self.has_new_locks.set(true);
        earlier.map_or(Grant::Busy, Grant::New)
    }

    pub fn try_lock(&self, name: &Name, mode: Mode) -> Grant {
        self.grant(&mut self.shared.latch().locks, name, mode)
    }

    /// Returns whether the transaction could take a lock without a wait.
    pub fn is_available(&self, name: &Name, mode: Mode) -> bool {
        let locks = &self.shared.latch().locks;
        locks.is_free(name, mode) || locks.get_mode(self.owner.id, name).is_some_and(|held| held.join(mode) == held)
    }

    /// Takes a lock, or declines after joining its queue.
    pub fn lock(&self, name: &Name, mode: Mode) -> Attempt<()> {
        self.has_new_locks.set(true);
        self.enqueue(|locks, waiter| locks.acquire(waiter, name, mode))
    }

    /// Declines after joining the queue for the gaps that block an insertion, unless they are gone.
    pub fn wait_for_gaps(&self, insertion: Insertion) -> Attempt<()> {
        self.enqueue(|locks, waiter| locks.request_insertion(waiter, insertion))
    }

    fn enqueue(&self, request: impl FnOnce(&mut LockManager, Waiter) -> bool) -> Attempt<()> {
        let (waker, written_rows) = (self.waker.ok_or(Declined::LockWait)?, self.transaction().writes.count_rows());
        let waiter = Waiter { owner: self.owner, written_rows, waker };
        self.is_queued.set(!self.shared.change(|state| request(&mut state.locks, waiter)));
        require(!self.is_queued.get(), Declined::LockWait)
    }

    pub fn mark_locks(&self) -> usize {
        self.shared.latch().locks.mark(self.owner.id)
    }

    pub fn release_row_locks(&self, mark: usize) {
        release_row_locks(self.shared, self.owner, mark);
    }

    /// Returns true if the core runs the statement by itself, and one of its attempts was the first to take a lock.
    pub fn is_statement_lock(&self, name: &Name) -> bool {
        let mark = self.transaction().statement.earlier_locks.filter(|_| !self.is_assisted);
        mark.is_some_and(|mark| self.shared.latch().locks.is_held_since(self.owner.id, name, mark))
    }

    pub fn release_statement_lock(&self, name: &Name) {
        if self.is_statement_lock(name) {
            self.weaken(name, None);
        }
    }

    /// Returns false if a row is not the one that had its key before the statement waited for it.
    pub fn is_same_row(&self, table: TableId, key: &[u8]) -> bool {
        let is_same =
            |lsn| matches!(self.shared.latch().key_changes.follow(table, key, lsn), Fate::Unmoved | Fate::Unknown);
        self.seen_lsn.get().is_none_or(is_same)
    }

    /// Returns what other transactions have done to a row since the snapshot. `encode_key` runs only if they may have.
    pub fn find_changes(&self, table: TableId, encode_key: impl FnOnce() -> Vec<u8>) -> Changes {
        let transaction = self.transaction();
        match transaction.find_changes(self.shared, table, None) {
            changes if changes == Changes::default() => changes,
            _ => transaction.find_changes(self.shared, table, Some(&encode_key())),
        }
    }

    /// Gives a lock the weaker `mode`, or releases it.
    pub fn weaken(&self, name: &Name, mode: Option<Mode>) {
        self.shared.change(|state| match mode {
            Some(mode) => state.locks.downgrade(self.owner, name, mode),
            None => state.locks.release(self.owner.id, name, 0),
        });
    }

    pub fn lock_gap(&self, table: TableId, index: &Arc<OrderedIndex>, range: KeyRange) {
        if self.shared.latch().locks.add_gap(self.owner, table, index, range) {
            self.has_new_locks.set(true);
        }
    }

    /// Returns the lock of the first row that another transaction has brought into a range and not committed.
    ///
    /// Two scans could deadlock if they waited for such rows in different orders. `name_row` receives the row's stored key and its data.
    pub fn find_incoming(
        &self,
        table: TableId,
        index: &OrderedIndex,
        range: &KeyRange,
        backwards: bool,
        name_row: impl Fn(&[u8], &[u8]) -> Name,
    ) -> Attempt<Option<Name>> {
        let writers = self.shared.latch().list_row_writers(table);
        let describe = |entry: &[u8], key: &[u8], row: &[u8]| (entry.to_vec(), name_row(key, row));
        let mut first: Option<(Vec<u8>, Name)> = None;
        for (_, handle) in writers.iter().filter(|(owner, _)| owner.session != self.owner.session) {
            let mut other = handle.lock().unwrap();
            if let Some((entry, name)) = other.find_incoming(table, index, range, backwards, describe)?
                && first.as_ref().is_none_or(|(earlier, _)| (entry < *earlier) != backwards)
            {
                // A row that was written under a table lock has no lock. As in InnoDB, it gets the lock when it is needed.
                self.shared.latch().locks.try_acquire(other.owner, &name, Mode::Exclusive);
                first = Some((entry, name));
            }
        }
        Ok(first.map(|(_, name)| name))
    }

    /// Returns the insertion of the encoded `row`, which replaces `before`, if another session's gap lock blocks it.
    pub fn find_blocked_insertion(&self, table: TableId, row: &[u8], before: Option<&[u8]>) -> Option<Insertion> {
        let indexes = self.shared.latch().locks.list_gap_indexes(self.owner, table);
        let insertion = (!indexes.is_empty()).then(|| Insertion::new(table, &indexes, row, before))?;
        let is_blocked = self.shared.latch().locks.find_gap_holders(self.owner, &insertion).next().is_some();
        is_blocked.then_some(insertion)
    }

    /// Buffers a change of a locked row. If the row `enters_indexes` and a gap lock blocks that, returns the insertion.
    ///
    /// The mutex covers both steps, so the owner of a new gap lock either blocks the row or finds it.
    pub fn write(
        &self,
        table: TableId,
        key: &[u8],
        change: RowChange,
        enters_indexes: bool,
    ) -> std::io::Result<Option<Insertion>> {
        let mut transaction = self.transaction();
        transaction.announce_write(self.shared, table);
        let blocked = enters_indexes.then(|| self.find_blocked_insertion(table, &change.row, change.before.as_deref()));
        let blocked = blocked.flatten();
        if blocked.is_none() {
            transaction.check_key_reuse(self.shared, table, key, &change);
            if transaction.writes.history.should_record(table, self.shared.records_history.load(Relaxed)) {
                transaction.writes.write_with_history(table, key, change, self.flags.checks_foreign_keys)?;
            } else {
                transaction.writes.write(table, key, change)?;
            }
        }
        Ok(blocked)
    }

    pub fn must_spill(&self) -> bool {
        must_spill(self.shared, self.handle)
    }

    /// Makes the statement look at its table locks again, which Python may have strengthened.
    pub fn forget_table_locks(&self) {
        self.intentions.borrow_mut().clear();
    }

    /// Returns whether the statement is known to have a table to itself.
    pub fn has_whole_table(&self, table: TableId) -> bool {
        self.intentions.borrow().contains(&(table, Mode::IntentExclusive, true))
    }

    /// Reserves `count` consecutive values of the table's counter and returns the first, unless Python must do that.
    pub fn generate_ids(&self, table: TableId, count: u64, is_sequence: bool) -> Option<u64> {
        let mut transaction = self.transaction();
        let log = &mut transaction.statement;
        let is_kept = log.kept_ids.front().is_some_and(|(id, ids)| *id == table && ids.end - ids.start == count);
        let ids = if is_kept {
            log.kept_ids.pop_front()?.1
        } else {
            self.shared.counters.reserve(table, count, is_sequence)?
        };
        log.generated_ids.extend((!self.is_assisted).then(|| (table, ids.clone())));
        transaction.uses_counters = true;
        Some(ids.start)
    }

    pub fn record_stored_id(&self, table: TableId, value: u64) {
        self.shared.counters.update(table, |counter| counter.record_stored(value));
    }

    /// Moves the table's counter above a stored value. Returns false if Python must do that.
    pub fn record_id(&self, table: TableId, value: u64) -> bool {
        let mut transaction = self.transaction();
        // Ids that were generated before this value could not be given back if the statement declined later.
        let has_generated = transaction.statement.generated_ids.iter().any(|(other, _)| *other == table);
        if has_generated || self.shared.counters.reserve(table, 0, true).is_none() {
            return false;
        }
        transaction.uses_counters = true;
        self.shared.counters.update(table, |counter| counter.record_explicit(value, 1));
        true
    }
}
