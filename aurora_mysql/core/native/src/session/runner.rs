//! Runs one session's commands, without any I/O.

use std::cell::OnceCell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use bumpalo::Bump;

use super::column_names::rename;
use super::commits::queue::Ticket;
use super::folded::LONG_TEXT_BYTES;
use super::prepared::PreparedStatements;
use super::state::{NextTransaction, SessionState};
use super::statement::{Action, Statement, StatementCache};
use super::statistics::Record;
use super::waits::run_or_wait;
use super::{Core, postgresql};
use crate::base::error_numbers::{ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_QUERY_INTERRUPTED};
use crate::base::ids::{Lsn, SessionId};
use crate::command::mysql::Command;
use crate::context::panics::contain;
use crate::context::session_values::{SessionValues, SessionView, StatementScope, UserVariables};
use crate::context::{Attempt, Declined, Outcome, SessionFlags, SessionResults, Tag, Written, require};
use crate::locks::{Owner, Waker};
use crate::quarantine::{Entered, Identity};
use crate::transaction::context::Context;
use crate::transaction::{Handle, Isolation, Options};
use crate::values::Value;
use crate::wire::literals::Query;
use crate::wire::multi_statements::{Quoting, Split, split_command};
use crate::wire::protocol::{
    COM_PING, COM_QUERY, COM_STMT_CLOSE, COM_STMT_EXECUTE, COM_STMT_PREPARE, STATUS_AUTOCOMMIT, STATUS_IN_TRANSACTION,
    STATUS_MORE_RESULTS, STATUS_NO_BACKSLASH_ESCAPES, STATUS_READ_ONLY, append_eof, append_ok, read_parameters,
    split_parameters,
};

/// The settings of a `SessionState`. In a session's copy, the cache and the status flags follow its transactions.
#[derive(Clone)]
pub struct Settings {
    pub cache: Arc<StatementCache>,
    pub database: Vec<u8>,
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
    /// Whether the client is told about a change of autocommit.
    pub tracks_autocommit: bool,
}

/// The values of ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID() that statements have set, and the last commit's LSN.
#[derive(Default)]
pub struct Effects {
    pub statements: u64,
    pub row_count: i64,
    pub found_rows: Option<u64>,
    pub last_insert_id: Option<u64>,
    pub commit_lsn: Lsn,
    /// The tag of the last statement, if it has warnings.
    pub warned: Option<Tag>,
    /// The number of COM_RESET_CONNECTION commands.
    pub resets: u64,
}

/// Why a command has no response yet.
pub enum Wait {
    /// The command waits for pages if it has `is_fetched`, and otherwise for a lock.
    Retry { statement: Arc<Statement>, owner: Owner, since: Instant, is_fetched: Option<Arc<AtomicBool>> },
    Commit {
        statement: Arc<Statement>,
        written: Written,
        /// Set once the commit pipeline has the transaction, which can then no longer be undone.
        ticket: Option<Arc<Ticket>>,
    },
}

/// Why a lock wait has ended its statement. The values are MySQL's error numbers.
#[derive(Clone, Copy)]
#[repr(u16)]
pub enum WaitError {
    Timeout = ER_LOCK_WAIT_TIMEOUT,
    Deadlock = ER_LOCK_DEADLOCK,
    Killed = ER_QUERY_INTERRUPTED,
}

/// A statement, and the literals that a command gives it.
pub(super) type Found<'a> = (Arc<Statement>, Vec<Value<'a>>);

pub struct Runner {
    pub(super) id: SessionId,
    /// Identifies the session in its records.
    pub client: Tag,
    pub state: Arc<SessionState>,
    pub settings: Settings,
    /// `None` in a PostgreSQL session.
    pub values: Option<Arc<SessionValues>>,
    pub scope: StatementScope,
    pub next: NextTransaction,
    /// The running statement counts as a transaction, even with autocommit.
    pub(super) has_used_tables: bool,
    /// The session has nothing that only Python can reset.
    pub may_reset: bool,
    pub prepared: PreparedStatements,
    /// Set if the session uses PostgreSQL's protocol.
    pub postgresql: Option<postgresql::Session>,
    pub transaction: Option<Handle>,
    pub wait: Option<Wait>,
    pub effects: Effects,
    /// When the running or the last command arrived.
    pub started: Instant,
    /// The second in which the command's thread found it ready to run or to continue.
    pub(super) ready_second: u64,
    /// Reports of lock waits show this while the session is idle in its transaction.
    pub(super) last_statement: Option<Record>,
    pub(super) lock_wait_s: f64,
    /// Other sessions were queued behind a lock that this one has waited for since its last commit.
    pub(super) has_hot_lock: bool,
    pub(super) page_waits: usize,
    /// The commands come from a link, whose reports can't have most changes of the session's state.
    pub is_routed: bool,
    /// A routed command may run only if a reader could run it.
    pub allows_only_reads: bool,
    /// Python has found that the command reads only replicated data.
    pub is_replicated_read: bool,
    /// The client may send several statements in one command.
    pub allows_multi_statements: bool,
    /// Another statement of the same command follows the running one.
    pub has_more_results: bool,
}

impl Runner {
    pub fn new(id: SessionId, state: Arc<SessionState>, client: Tag) -> Self {
        let (prepared, effects) = Default::default();
        Self {
            id,
            client,
            settings: state.settings.clone(),
            state,
            values: None,
            scope: StatementScope::default(),
            next: NextTransaction::default(),
            has_used_tables: false,
            may_reset: false,
            prepared,
            postgresql: None,
            transaction: None,
            wait: None,
            effects,
            started: Instant::now(),
            ready_second: 0,
            last_statement: None,
            lock_wait_s: 0.0,
            has_hot_lock: false,
            page_waits: 0,
            is_routed: false,
            allows_only_reads: false,
            is_replicated_read: false,
            allows_multi_statements: false,
            has_more_results: false,
        }
    }

    /// Runs a command, or repeats it after a lock wait. This either appends the response to `out` or sets `wait`.
    ///
    /// `waker` is the calling thread, which continues the command after a lock wait.
    pub fn run(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>, waker: Waker) -> Attempt<()> {
        let resumed =
            self.wait.take().map(|(Wait::Retry { statement, .. } | Wait::Commit { statement, .. })| statement);
        if resumed.is_none() {
            (self.started, self.lock_wait_s, self.page_waits) = (Instant::now(), 0.0, 0);
        } else {
            self.discard_assignments();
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
            transaction.lock().unwrap().undo_changes();
            return Ok(());
        }
        self.cancel(core);
        result
    }

    /// Undoes the running command. It must not be queued for a lock, and its commit must not have been submitted.
    pub fn cancel(&mut self, core: &Core) {
        (self.wait, self.has_used_tables) = (None, false);
        self.discard_assignments();
        let Some(mut transaction) = self.transaction.as_ref().map(|handle| handle.lock().unwrap()) else { return };
        transaction.undo_statement(&core.shared);
        if transaction.is_new {
            drop(transaction);
            self.end_transaction(core);
        }
    }

    pub(super) fn lock_variables(&self) -> Option<MutexGuard<'_, UserVariables>> {
        self.values.as_ref().map(|values| values.variables.lock().unwrap())
    }

    /// Keeps the user variables that the command has assigned, once it is certain that it will not run again.
    pub(super) fn keep_assignments(&self) {
        self.lock_variables().iter_mut().for_each(|variables| variables.keep_pending());
    }

    fn discard_assignments(&self) {
        self.lock_variables().iter_mut().for_each(|variables| variables.discard_pending());
    }

    /// Ends the transaction after its commit has become visible, and appends the response.
    pub fn finish_commit(&mut self, core: &Core, command: &[u8], out: &mut Vec<u8>, lsn: Lsn) {
        if let Some(Wait::Commit { statement, written, .. }) = self.wait.take() {
            self.transaction.iter().for_each(|it| it.lock().unwrap().publish_changes(&core.shared, Some(lsn)));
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
        if self.postgresql.is_some() {
            return self.attempt_postgresql(core, command, resumed.is_some(), out, waker);
        }
        let _running = self.identify(command).map(admit).transpose()?;
        if let Some(reply) = self.find_reply(command) {
            return self.replay(core, &reply, command, out);
        }
        self.select_cache();
        let text = match command {
            [COM_QUERY, sql @ ..] => self.settings.cache.normalize(sql),
            _ => command.get(1..).unwrap_or_default().into(),
        };
        let (arena, query) = (Bump::new(), OnceCell::new());
        let is_folded = resumed.as_ref().map(|statement| statement.template.max_folded_byte.is_some());
        let found = match command {
            [COM_STMT_EXECUTE, body @ ..] if self.is_routed && self.prepared.has_new_types(body) => None,
            _ if is_folded == Some(true) => contain(|| self.find_folded(command, resumed, &arena))?,
            [COM_QUERY, sql @ ..] => contain(|| {
                let find_exact =
                    || self.find_by_text(query.get_or_init(|| Query::parse(&text)).as_ref()?, command, resumed);
                let find_folded = || self.find_folded(command, None, &arena);
                if sql.len() > LONG_TEXT_BYTES && is_folded.is_none() {
                    find_folded().or_else(find_exact)
                } else {
                    find_exact().or_else(find_folded)
                }
            })?,
            [COM_STMT_EXECUTE, body @ ..] => match self.find_prepared(body, resumed, &arena) {
                None => contain(|| self.find_folded(command, None, &arena))?,
                found => found,
            },
            _ if self.is_routed && command != [COM_PING] => None,
            _ => return self.run_without_statement(command, out).ok_or(Declined::NotCompiled),
        };
        let (statement, given) = found.ok_or(Declined::NotCompiled)?;
        self.admit_routed(&statement)?;
        let values = statement.template.fill(given, &arena);
        let outcome = match &statement.action {
            Action::Run(plan) => self.execute(core, &statement, plan, (&text, &values), out, waker)?,
            &Action::SetAutocommit(value) => {
                return self.set_autocommit(core, &statement, value, &values, command, out);
            }
            action @ (Action::Savepoint | Action::Release) => {
                self.change_savepoints(core, action, &values).map(|()| Outcome::Written(Written::default()))?
            }
            action => self.control_transaction(core, action).map(|()| Outcome::Written(Written::default()))?,
        };
        // Only Python can report a user variable to a router.
        require(!(self.is_routed && self.lock_variables().is_some_and(|it| it.has_pending())), Declined::NotCompiled)?;
        self.conclude(core, &statement, command, outcome, out)
    }

    /// Returns the identity of a command's statement, as `session/mysql/commands.py` computes it.
    fn identify(&self, command: &[u8]) -> Option<Identity> {
        match command {
            [COM_QUERY, ..] => Some(Identity::new(&self.settings.database, command, [])),
            [COM_STMT_EXECUTE, body @ ..] => {
                let (id, body) = body.split_first_chunk()?;
                let prepared = self.prepared.get(u32::from_le_bytes(*id))?;
                let values = split_parameters(body, prepared.parameter_count)?;
                Some(Identity::new(&self.settings.database, &prepared.text.sql, values.map(Some)))
            }
            _ => None,
        }
    }

    /// Answers a statement that has run, or has it wait for its commit.
    pub(super) fn conclude(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        command: &[u8],
        outcome: Outcome,
        out: &mut Vec<u8>,
    ) -> Attempt<()> {
        let is_autocommit = self.transaction.as_ref().is_none_or(|it| it.lock().unwrap().options.is_autocommit);
        let ends = is_autocommit || matches!(statement.action, Action::Commit);
        self.note_statement(core, statement, command, !ends);
        if let Some(handle) = &self.transaction {
            let mut transaction = handle.lock().unwrap();
            if ends && transaction.writes.needs_commit() {
                let Outcome::Written(written) = outcome else { return Err(Declined::Value) };
                require(transaction.is_small(&core.shared), Declined::LargeTransaction)?;
                self.wait = Some(Wait::Commit { statement: statement.clone(), written, ticket: None });
                return Ok(());
            }
            transaction.complete_statement();
            if ends {
                transaction.publish_changes(&core.shared, None);
            }
            drop(transaction);
            if ends {
                self.end_transaction(core);
            }
        }
        self.finish(core, statement, command, outcome, out);
        Ok(())
    }

    /// Declines a link's statement that Python must run.
    pub(super) fn admit_routed(&self, statement: &Statement) -> Attempt<()> {
        if self.is_replicated_read {
            statement.is_replicated_read.store(true, Relaxed);
        }
        require(!self.is_routed || self.may_run_routed(statement), Declined::NotCompiled)
    }

    /// Returns whether a link can report the statement's effects, and whether `ReadPolicy` would let it run.
    fn may_run_routed(&self, statement: &Statement) -> bool {
        let Settings { isolation, is_read_only, status, .. } = self.settings;
        let has_snapshots = matches!(isolation, Isolation::RepeatableRead | Isolation::ReadCommitted);
        match statement.action {
            _ if statement.warning_count > 0 || self.next.is_set() => false,
            _ if !self.allows_only_reads => true,
            Action::Commit | Action::Rollback => true,
            Action::Begin(is_declared) => (is_declared || is_read_only) && has_snapshots,
            _ if !statement.is_replicated_read.load(Relaxed) => false,
            _ if self.transaction.is_some() => true,
            _ if status & STATUS_AUTOCOMMIT != 0 => isolation != Isolation::ReadUncommitted,
            _ => is_read_only && has_snapshots,
        }
    }

    fn run_without_statement(&mut self, command: &[u8], out: &mut Vec<u8>) -> Option<()> {
        match command {
            [COM_PING] => append_ok(out, self.status(), 0, &Written::default()),
            [COM_STMT_CLOSE, id @ ..] => self.prepared.close(u32::from_le_bytes(id.try_into().ok()?))?,
            [COM_STMT_PREPARE, sql @ ..] => {
                let preparation = self.settings.cache.preparations.read().unwrap().get(sql)?.clone();
                self.prepared.open(&preparation, self.status(), out)?;
            }
            _ => return None,
        }
        Some(())
    }

    /// Returns the statement that serves the literals of a text, and those literals.
    fn find_by_text<'a>(&self, query: &'a Query, command: &[u8], resumed: Option<Arc<Statement>>) -> Option<Found<'a>> {
        let given = query.values();
        if self.settings.status & STATUS_NO_BACKSLASH_ESCAPES != 0 && command.contains(&b'\\') {
            return None;
        }
        let serves = |one: &&Arc<Statement>| {
            one.template.accepts(&given) && one.template.accepts_variables(self.values.as_deref())
        };
        let find = || self.settings.cache.by_key.read().unwrap().get(&query.key)?.iter().find(serves).cloned();
        Some((resumed.or_else(find)?, given))
    }

    fn find_prepared<'a>(
        &mut self,
        body: &'a [u8],
        resumed: Option<Arc<Statement>>,
        arena: &'a Bump,
    ) -> Option<Found<'a>> {
        let (id, body) = body.split_first_chunk()?;
        self.prepared.follow_cache(u32::from_le_bytes(*id), &self.settings.cache)?;
        let prepared = self.prepared.update_types(u32::from_le_bytes(*id), body)?;
        let values = read_parameters(body, &prepared.types).filter(|all| all.len() == prepared.parameter_count)?;
        let bind = |one: &Arc<Statement>| one.template.to_literals(&values, arena).map(|given| (one.clone(), given));
        let has_variables = |one: &&Arc<Statement>| one.template.accepts_variables(self.values.as_deref());
        match resumed {
            Some(statement) => bind(&statement),
            None => prepared.text.variants.read().unwrap().iter().filter(has_variables).find_map(bind),
        }
    }

    fn execute(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        plan: &Command,
        (sql, values): (&[u8], &[Value]),
        out: &mut Vec<u8>,
        waker: Waker,
    ) -> Attempt<Outcome> {
        let Settings { status, mut flags, deprecates_eof, lock_timeout, .. } = self.settings;
        flags.may_call_python = waker == Waker::EventLoop;
        flags.results = SessionResults {
            row_count: (self.effects.statements > 0).then_some(self.effects.row_count),
            found_rows: self.effects.found_rows,
            last_insert_id: self.effects.last_insert_id,
        };
        // As in MySQL, a statement without tables leaves no transaction open.
        let has_programs = !plan.links.programs.is_empty();
        require(!(has_programs && self.next.is_set()), Declined::SessionState)?;
        self.has_used_tables = plan.uses_tables() || has_programs;
        let more_results = self.describe_more_results();
        let is_autocommit = status & STATUS_AUTOCOMMIT != 0 || !self.has_used_tables;
        let handle = self.transaction.take().unwrap_or_else(|| self.begin(core, is_autocommit, false));
        let (page_waker, handle) = (self.allow_page_wait(waker), &*self.transaction.insert(handle));
        // A statement that declined after its wait would lose its place in the lock's queue.
        let may_wait = lock_timeout.is_some() && (flags.may_call_python || !plan.calls_python());
        let mut context = Context::new(&core.shared, handle, flags, may_wait.then_some(waker));
        context.session = self.values.as_deref().map(|values| SessionView::new(values, Some(&self.scope)));
        let status = status | describe_status(context.options) | more_results;
        (context.flags.status, context.flags.deprecates_eof) = (status, deprecates_eof);
        let start = out.len();
        let sequence = statement.append_header(out, status, deprecates_eof);
        rename(out, start, &statement.template.names, sql, values).ok_or(Declined::ChangedLiteral)?;
        let execute = || plan.execute(&context, values, out, sequence);
        let (result, wait) = run_or_wait(core, &context, statement, page_waker, execute);
        self.wait = wait;
        if has_programs && result.is_ok() && !context.options.is_autocommit {
            let transaction = context.transaction();
            require(!(transaction.is_new && transaction.tables.is_empty()), Declined::TransactionControl)?;
        }
        if let Ok(Outcome::Rows { sent, .. }) = result {
            append_eof(out, sequence.wrapping_add(sent as u8), status, statement.warning_count, deprecates_eof);
        }
        result
    }

    pub(super) fn status(&self) -> u16 {
        let open = self.transaction.as_ref().map(|handle| handle.lock().unwrap().options);
        self.settings.status | open.map_or(0, describe_status) | self.describe_more_results()
    }

    fn describe_more_results(&self) -> u16 {
        if self.has_more_results { STATUS_MORE_RESULTS } else { 0 }
    }

    /// Returns where the first statement of a command ends, if others follow that may run separately.
    pub(super) fn split_command(&self, command: &[u8]) -> Option<Split> {
        let has_backslash_escapes = self.settings.status & STATUS_NO_BACKSLASH_ESCAPES == 0;
        let quoting = Quoting { has_backslash_escapes, has_ansi_quotes: self.settings.cache.has_ansi_quotes };
        (self.allows_multi_statements && !self.is_routed).then(|| split_command(command, quoting))?
    }
}

/// Makes a statement the thread's running one, or declines it if it is in quarantine.
pub(super) fn admit(statement: Identity) -> Attempt<Entered> {
    require(statement.find_refusal_s().is_none(), Declined::InstanceState).map(|()| statement.enter())
}

/// Returns the protocol's status flags for an open transaction.
fn describe_status(options: Options) -> u16 {
    match options {
        Options { is_autocommit: true, .. } => 0,
        Options { is_read_only: true, .. } => STATUS_IN_TRANSACTION | STATUS_READ_ONLY,
        _ => STATUS_IN_TRANSACTION,
    }
}
