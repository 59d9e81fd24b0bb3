//! Runs one session's commands, without any I/O.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::Core;
use super::protocol::{
    COM_PING, COM_QUERY, COM_STMT_EXECUTE, Query, STATUS_AUTOCOMMIT, STATUS_IN_TRANSACTION,
    STATUS_NO_BACKSLASH_ESCAPES, STATUS_READ_ONLY, append_eof, append_ok, read_parameters,
};
use super::statement::{Action, Statement, StatementCache};
use super::statistics::{Measurement, Record, Source};
use crate::context::{Attempt, Declined, Executable, Outcome, SessionFlags, Tag, Written, require};
use crate::ids::{Lsn, SessionId};
use crate::locks::{Ending, Owner, WaitState, Waker};
use crate::transaction::execution::Execution;
use crate::transaction::{Handle, Isolation, Options, Transaction};
use crate::value::Value;

/// The session's settings. Only a command that runs in Python can change them.
pub struct Settings {
    pub cache: Arc<StatementCache>,
    pub client: Tag,
    pub flags: SessionFlags,
    /// The isolation level and the access mode of a new transaction.
    pub isolation: Isolation,
    pub is_read_only: bool,
    /// `None` if Python must do the waiting.
    pub lock_timeout: Option<Duration>,
    pub status: u16,
    pub deprecates_eof: bool,
    pub max_command_bytes: usize,
    /// A slower statement produces a record.
    pub record_above_s: f64,
}

/// The values of ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID() that statements have set, and the last commit's LSN.
#[derive(Default)]
pub struct Effects {
    pub statements: u64,
    pub row_count: i64,
    pub found_rows: Option<u64>,
    pub last_insert_id: Option<u64>,
    pub commit_lsn: Lsn,
}

/// Why a command has no response yet.
pub enum Wait {
    Lock { statement: Arc<Statement>, owner: Owner, since: Instant },
    Commit { statement: Arc<Statement>, written: Written, is_submitted: bool },
}

/// Why a lock wait has ended its statement. The values are MySQL's error numbers.
#[derive(Clone, Copy)]
pub enum WaitError {
    Timeout = 1205,
    Deadlock = 1213,
    Killed = 1317,
}

pub struct Runner {
    id: SessionId,
    pub settings: Settings,
    /// The statement and the parameter types of each prepared statement id.
    pub prepared: HashMap<u32, (Arc<Statement>, Vec<u8>)>,
    pub transaction: Option<Handle>,
    pub wait: Option<Wait>,
    pub effects: Effects,
    /// When the running or the last command arrived.
    pub started: Instant,
    lock_wait_s: f64,
}

impl Runner {
    pub fn new(id: SessionId, settings: Settings) -> Self {
        let (prepared, effects) = Default::default();
        Self {
            id,
            settings,
            prepared,
            transaction: None,
            wait: None,
            effects,
            started: Instant::now(),
            lock_wait_s: 0.0,
        }
    }

    /// Runs a command, or repeats it after a lock wait. This either appends the response to `out` or sets `wait`.
    ///
    /// `waker` is the calling thread, which continues the command after a lock wait.
    pub fn run(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>, waker: Waker) -> Attempt<()> {
        let resumed = self.wait.take().map(|(Wait::Lock { statement, .. } | Wait::Commit { statement, .. })| statement);
        if resumed.is_none() {
            (self.started, self.lock_wait_s) = (Instant::now(), 0.0);
        }
        if core.statistics.executing.fetch_add(1, Relaxed) > 0 {
            core.statistics.parallel_statements.fetch_add(1, Relaxed);
        }
        let start = out.len();
        let result = self.attempt(core, command, resumed, out, waker);
        core.statistics.executing.fetch_sub(1, Relaxed);
        if result.is_ok() {
            return result;
        }
        out.truncate(start);
        if let (Some(_), Some(transaction)) = (&self.wait, &self.transaction) {
            transaction.lock().unwrap().undo_changes(&core.shared);
            return Ok(());
        }
        self.cancel(core);
        result
    }

    /// Ends the command's lock wait if the lock was granted or refused, or its time is up. Returns whether it still waits.
    pub fn poll_lock_wait(&mut self, core: &Core) -> Result<bool, WaitError> {
        let Some(Wait::Lock { owner, since, .. }) = self.wait else { return Ok(false) };
        let has_time = self.settings.lock_timeout.is_some_and(|timeout| since.elapsed() < timeout);
        let ended = core.shared.change(|state| {
            (!(has_time && state.locks.is_waiting(owner))).then(|| state.locks.end_wait(owner, Ending::Resumed))
        });
        let Some(state) = ended else { return Ok(true) };
        self.lock_wait_s += since.elapsed().as_secs_f64();
        match state {
            Some(WaitState::Granted) | None => Ok(false),
            Some(WaitState::Waiting) => Err(WaitError::Timeout),
            Some(WaitState::Victim) => Err(WaitError::Deadlock),
        }
    }

    /// Takes the command out of its lock's queue. Returns an error if the command has lost a deadlock meanwhile.
    pub fn abandon_lock_wait(&mut self, core: &Core) -> Option<WaitError> {
        let Some(Wait::Lock { owner, since, .. }) = self.wait else { return None };
        let state = core.shared.change(|state| state.locks.end_wait(owner, Ending::Abandoned))?;
        self.lock_wait_s += since.elapsed().as_secs_f64();
        (state == WaitState::Victim).then_some(WaitError::Deadlock)
    }

    /// Undoes the running command. It must not be queued for a lock, and its commit must not have been submitted.
    pub fn cancel(&mut self, core: &Core) {
        self.wait = None;
        let Some(mut transaction) = self.transaction.as_ref().map(|handle| handle.lock().unwrap()) else { return };
        transaction.undo_statement(&core.shared);
        if transaction.is_new {
            drop(transaction);
            self.end_transaction(core);
        }
    }

    /// Ends the transaction after its commit has become visible, and appends the response.
    pub fn finish_commit(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>, lsn: Lsn) {
        if let Some(Wait::Commit { statement, written, .. }) = self.wait.take() {
            self.end_transaction(core);
            self.effects.commit_lsn = lsn;
            self.finish(core, &statement, command, Outcome::Written(written), out);
        }
    }

    /// Runs a command. A `resumed` one keeps its statement, which may have left the cache during the wait.
    fn attempt(
        &mut self,
        core: &Core,
        command: &[u8],
        resumed: Option<Arc<Statement>>,
        out: &mut Vec<u8>,
        waker: Waker,
    ) -> Attempt<()> {
        require(resumed.is_some() || !self.settings.flags.has_old_catalog, Declined::NotCompiled)?;
        if !core.may_serve() {
            return Err(Declined::InstanceState);
        }
        if command == [COM_PING] {
            append_ok(out, self.status(), &Written::default());
            return Ok(());
        }
        let query;
        let (statement, given) = if let [COM_QUERY, sql @ ..] = command {
            query = Query::parse(sql, self.settings.cache.short_decimal_digits).ok_or(Declined::NotCompiled)?;
            (resumed.or_else(|| self.find_by_text(&query)).ok_or(Declined::NotCompiled)?, query.values())
        } else {
            self.find_prepared(command).ok_or(Declined::NotCompiled)?
        };
        let outcome = match &statement.action {
            Action::Run(plan) => self.execute(core, &statement, &**plan, given, out, waker)?,
            action => self.control_transaction(core, action).map(|()| Outcome::Written(Written::default()))?,
        };
        if let Some(handle) = &self.transaction {
            let mut transaction = handle.lock().unwrap();
            let ends = transaction.options.is_autocommit || matches!(statement.action, Action::Commit);
            if ends && !transaction.writes.is_empty() {
                let Outcome::Written(written) = outcome else { return Err(Declined::Value) };
                require(transaction.is_small(&core.shared), Declined::LargeTransaction)?;
                transaction.raise_counters(&core.shared);
                self.wait = Some(Wait::Commit { statement, written, is_submitted: false });
                return Ok(());
            }
            transaction.complete_statement(&core.shared);
            drop(transaction);
            if ends {
                self.end_transaction(core);
            }
        }
        self.finish(core, &statement, command, outcome, out);
        Ok(())
    }

    /// Runs BEGIN, COMMIT or ROLLBACK, but leaves a transaction with rows to commit open.
    fn control_transaction(&mut self, core: &Core, action: &Action) -> Attempt<()> {
        if let Some(transaction) = self.transaction.as_ref().map(|handle| handle.lock().unwrap()) {
            match (action, transaction.writes.is_empty()) {
                (Action::Commit, false) => return Ok(()),
                (Action::Begin, false) => return Err(Declined::TransactionControl),
                // Python logs the counters, so that the next writer doesn't generate the same ids.
                (Action::Rollback, _) if transaction.uses_counters => return Err(Declined::TransactionControl),
                _ => require(transaction.is_small(&core.shared), Declined::LargeTransaction)?,
            }
        }
        self.end_transaction(core);
        self.transaction = matches!(action, Action::Begin).then(|| self.begin(core, false));
        Ok(())
    }

    fn begin(&self, core: &Core, is_autocommit: bool) -> Handle {
        let Settings { isolation, is_read_only, .. } = self.settings;
        let owner = Owner { session: self.id, id: core.shared.allocate_owner_id() };
        Transaction::create(owner, Options { isolation, is_read_only, is_autocommit }, self.started)
    }

    fn find_by_text(&self, query: &Query) -> Option<Arc<Statement>> {
        let statement = self.settings.cache.by_key.read().unwrap().get(&query.key)?.clone();
        // A column name may show how a pinned literal is written.
        let allows_escapes =
            self.settings.status & STATUS_NO_BACKSLASH_ESCAPES == 0 && statement.template.pinned.is_empty();
        (allows_escapes || !query.has_escapes).then_some(statement)
    }

    fn find_prepared<'a>(&self, command: &'a [u8]) -> Option<(Arc<Statement>, Vec<Value<'a>>)> {
        let (id, body) = command.strip_prefix(&[COM_STMT_EXECUTE])?.split_first_chunk()?;
        let (statement, types) = self.prepared.get(&u32::from_le_bytes(*id))?;
        Some((statement.clone(), read_parameters(body, types)?))
    }

    fn execute(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        plan: &dyn Executable,
        given: Vec<Value>,
        out: &mut Vec<u8>,
        waker: Waker,
    ) -> Attempt<Outcome> {
        let values = statement.template.bind(given)?;
        let Settings { status, flags, deprecates_eof, lock_timeout, .. } = self.settings;
        let handle = self.transaction.take().unwrap_or_else(|| self.begin(core, status & STATUS_AUTOCOMMIT != 0));
        let handle = &*self.transaction.insert(handle);
        let mut transaction = handle.lock().unwrap();
        let status = status | describe_status(transaction.options);
        let mut sequence = 1;
        if let Some((header, next)) = &statement.header {
            out.extend_from_slice(header);
            sequence = *next;
            if !deprecates_eof {
                append_eof(out, sequence, status, false);
                sequence = sequence.wrapping_add(1);
            }
        }
        let mut execution =
            Execution::new(&core.shared, handle, &mut transaction, flags, lock_timeout.and(Some(waker)));
        let result = plan.execute(&mut execution, &values, out, sequence);
        if execution.is_queued {
            self.wait =
                Some(Wait::Lock { statement: statement.clone(), owner: transaction.owner, since: Instant::now() });
            return Err(Declined::LockWait);
        }
        // Python decides whether a statement without tables starts a transaction.
        if result.is_ok() && transaction.is_new && !transaction.options.is_autocommit && transaction.tables.is_empty() {
            return Err(Declined::TransactionControl);
        }
        if let Ok(Outcome::Rows(count)) = result {
            append_eof(out, sequence.wrapping_add(count as u8), status, deprecates_eof);
        }
        result
    }

    fn status(&self) -> u16 {
        let open = self.transaction.as_ref().map(|handle| handle.lock().unwrap().options);
        self.settings.status | open.map_or(0, describe_status)
    }

    fn end_transaction(&mut self, core: &Core) {
        if let Some(handle) = self.transaction.take() {
            let mut transaction = handle.lock().unwrap();
            if transaction.is_registered() {
                transaction.end(&core.shared, usize::MAX);
            }
        }
    }

    /// Completes the response of a successful statement, and records the statement.
    fn finish(&mut self, core: &Core, statement: &Arc<Statement>, command: &[u8], outcome: Outcome, out: &mut Vec<u8>) {
        let measurement = match outcome {
            Outcome::Rows(count) => {
                (self.effects.row_count, self.effects.found_rows) = (-1, Some(count as u64));
                self.measure(count as u64, 0)
            }
            Outcome::Written(written) => self.acknowledge(&written, out),
        };
        self.effects.statements += 1;
        let describe = || self.describe(statement, command, measurement);
        if measurement.latency_s <= self.settings.record_above_s {
            core.statistics.add_to_totals(statement, measurement, describe);
        } else if core.statistics.add_record(describe()) {
            core.mailbox.event.signal();
        }
    }

    /// Appends the OK packet of a statement without rows, and applies the statement's effects on the session.
    pub fn acknowledge(&mut self, written: &Written, out: &mut Vec<u8>) -> Measurement {
        append_ok(out, self.status(), written);
        self.effects.row_count = written.affected_rows as i64;
        self.effects.last_insert_id = written.last_insert_id.or(self.effects.last_insert_id);
        self.measure(0, written.affected_rows)
    }

    pub fn measure(&self, rows_sent: u64, rows_affected: u64) -> Measurement {
        let latency_s = self.started.elapsed().as_secs_f64();
        Measurement { started: self.started, latency_s, lock_wait_s: self.lock_wait_s, rows_sent, rows_affected }
    }

    pub fn describe(&self, statement: &Statement, command: &[u8], measurement: Measurement) -> Record {
        let source = match self.find_prepared(command) {
            Some((_, values)) => {
                let mut row = Vec::new();
                values.iter().for_each(|value| value.write(&mut row));
                Source::Parameters(row)
            }
            None => Source::Text(command[1..].to_vec()),
        };
        Record { client: self.settings.client.clone(), statement: statement.tag.clone(), source, measurement }
    }
}

/// Returns the protocol's status flags for an open transaction.
fn describe_status(options: Options) -> u16 {
    match options {
        Options { is_autocommit: true, .. } => 0,
        Options { is_read_only: true, .. } => STATUS_IN_TRANSACTION | STATUS_READ_ONLY,
        _ => STATUS_IN_TRANSACTION,
    }
}
