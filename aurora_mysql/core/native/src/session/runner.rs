//! Runs one session's commands, without any I/O.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::Core;
use super::protocol::{
    COM_PING, COM_QUERY, COM_STMT_EXECUTE, Query, STATUS_AUTOCOMMIT, STATUS_IN_TRANSACTION,
    STATUS_NO_BACKSLASH_ESCAPES, append_eof, append_ok, read_parameters,
};
use super::statement::{Action, Statement, StatementCache, Tag};
use super::statistics::{Measurement, Record, Source};
use crate::context::{Attempt, Declined, Executable, Outcome, SessionFlags, Written};
use crate::transaction::{Execution, SessionId, Transaction};
use crate::value::Value;

/// The session's settings. Only a command that runs in Python can change them.
pub struct Settings {
    pub cache: Arc<StatementCache>,
    pub client: Tag,
    pub flags: SessionFlags,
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
    pub commit_lsn: u64,
}

/// Why a command has no response yet.
pub enum Wait {
    Lock { statement: Arc<Statement>, since: Instant },
    Commit { statement: Arc<Statement>, written: Written, is_submitted: bool },
}

pub struct Runner {
    id: SessionId,
    pub settings: Settings,
    /// The statement and the parameter types of each prepared statement id.
    pub prepared: HashMap<u32, (Arc<Statement>, Vec<u8>)>,
    pub transaction: Option<Transaction>,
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
    pub fn run(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>) -> Attempt<()> {
        match self.wait.take() {
            Some(Wait::Lock { since, .. }) => self.lock_wait_s += core.statistics.record_lock_wait(since),
            _ => (self.started, self.lock_wait_s) = (Instant::now(), 0.0),
        }
        if core.statistics.executing.fetch_add(1, Relaxed) > 0 {
            core.statistics.parallel_statements.fetch_add(1, Relaxed);
        }
        let start = out.len();
        let result = self.attempt(core, command, out);
        core.statistics.executing.fetch_sub(1, Relaxed);
        if result.is_ok() {
            return result;
        }
        out.truncate(start);
        if let (Some(_), Some(transaction)) = (&self.wait, &mut self.transaction) {
            transaction.undo_changes(&core.shared);
            return Ok(());
        }
        self.cancel(core);
        result
    }

    /// Undoes the running command. Its commit must not have been submitted.
    pub fn cancel(&mut self, core: &Core) {
        self.wait = None;
        if let Some(transaction) = &mut self.transaction {
            transaction.undo_statement(&core.shared);
            if transaction.is_new {
                self.end_transaction(core);
            }
        }
    }

    /// Ends the transaction after its commit has become visible, and appends the response.
    pub fn finish_commit(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>, lsn: u64) {
        if let Some(Wait::Commit { statement, written, .. }) = self.wait.take() {
            self.end_transaction(core);
            self.effects.commit_lsn = lsn;
            self.finish(core, &statement, command, Outcome::Written(written), out);
        }
    }

    fn attempt(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>) -> Attempt<()> {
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
            (self.find_by_text(&query).ok_or(Declined::NotCompiled)?, query.values())
        } else {
            self.find_prepared(command).ok_or(Declined::NotCompiled)?
        };
        let has_writes = self.transaction.as_ref().is_some_and(|transaction| !transaction.writes.is_empty());
        let outcome = match &statement.action {
            Action::Run(plan) => self.execute(core, &statement, &**plan, given, out)?,
            Action::Begin if has_writes => return Err(Declined::TransactionControl),
            // Python logs the counters, so that the next writer doesn't generate the same ids.
            Action::Rollback if self.transaction.as_ref().is_some_and(|open| open.uses_counters) => {
                return Err(Declined::TransactionControl);
            }
            Action::Commit if has_writes => Outcome::Written(Written::default()),
            action => {
                self.end_transaction(core);
                self.transaction =
                    matches!(action, Action::Begin).then(|| Transaction::new(self.id, self.started, false));
                Outcome::Written(Written::default())
            }
        };
        if let Some(transaction) = &mut self.transaction {
            let ends = transaction.is_autocommit || matches!(statement.action, Action::Commit);
            if ends && !transaction.writes.is_empty() {
                let Outcome::Written(written) = outcome else { return Err(Declined::Value) };
                transaction.raise_counters(&core.shared);
                self.wait = Some(Wait::Commit { statement, written, is_submitted: false });
                return Ok(());
            }
            transaction.complete_statement(&core.shared);
            if ends {
                self.end_transaction(core);
            }
        }
        self.finish(core, &statement, command, outcome, out);
        Ok(())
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
    ) -> Attempt<Outcome> {
        let values = statement.template.bind(given)?;
        let Settings { status, flags, deprecates_eof, .. } = self.settings;
        let is_autocommit = status & STATUS_AUTOCOMMIT != 0;
        let transaction =
            self.transaction.get_or_insert_with(|| Transaction::new(self.id, self.started, is_autocommit));
        let status = if transaction.is_autocommit { status } else { status | STATUS_IN_TRANSACTION };
        let mut sequence = 1;
        if let Some((header, next)) = &statement.header {
            out.extend_from_slice(header);
            sequence = *next;
            if !deprecates_eof {
                append_eof(out, sequence, status, false);
                sequence = sequence.wrapping_add(1);
            }
        }
        let mut execution = Execution::new(&core.shared, transaction, flags);
        let result = plan.execute(&mut execution, &values, out, sequence);
        if execution.is_queued {
            self.wait = Some(Wait::Lock { statement: statement.clone(), since: Instant::now() });
            return Err(Declined::LockWait);
        }
        // Python decides whether a statement without tables starts a transaction.
        if result.is_ok() && transaction.is_new && !transaction.is_autocommit && !transaction.uses_tables() {
            return Err(Declined::TransactionControl);
        }
        if let Ok(Outcome::Rows(count)) = result {
            append_eof(out, sequence.wrapping_add(count as u8), status, deprecates_eof);
        }
        result
    }

    fn status(&self) -> u16 {
        self.settings.status | if self.transaction.is_some() { STATUS_IN_TRANSACTION } else { 0 }
    }

    fn end_transaction(&mut self, core: &Core) {
        if let Some(transaction) = self.transaction.take() {
            transaction.end(&core.shared);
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
            core.event.signal();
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
