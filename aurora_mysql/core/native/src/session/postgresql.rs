//! Runs the requests of a PostgreSQL session. The core never has an implicit transaction open between two requests.

use std::io::Write;
use std::sync::Arc;

use foldhash::HashMap;

use super::Core;
use super::runner::{Runner, admit};
use super::statement::{Action, Statement};
use super::statistics::Source;
use super::waits::run_or_wait;
use crate::base::ids::{Lsn, TableId};
use crate::command::postgresql::{Command, Counts};
use crate::context::panics::contain;
use crate::context::{Attempt, Declined, Written, require};
use crate::exec::machine::read_clock;
use crate::locks::Waker;
use crate::postgresql::messages::{Binding, Formats, Request, Subject, append_description, append_message, find_query};
use crate::quarantine::Identity;
use crate::transaction::context::Context;
use crate::transaction::{Handle, Isolation};
use crate::values::{Value, encode_values};

/// A statement's text, and what a client is told about the statement.
#[derive(Default)]
pub struct Interface {
    pub sql: Vec<u8>,
    /// The command tag without its number of rows.
    pub tag: String,
    /// The body of ParameterDescription.
    pub parameters: Vec<u8>,
    pub fields: Option<Vec<Vec<u8>>>,
}

/// The state that the core and Python pass to each other. `PostgresqlState` in `core/types.py` explains the fields.
#[derive(Clone, Copy, Default)]
pub struct Status {
    pub is_block: bool,
    pub started_us: Option<i64>,
    pub may_end: bool,
    pub is_ready: bool,
}

/// The effects of a request, which apply once it has its answer.
#[derive(Default)]
struct Completion {
    status: Status,
    unnamed: Option<Option<Arc<Statement>>>,
    counts: Counts,
}

#[derive(Default)]
pub struct Session {
    pub status: Status,
    pub prepared: HashMap<Vec<u8>, Arc<Statement>>,
    /// The core has replaced or dropped the unnamed statement.
    pub has_new_unnamed: bool,
    /// The last generated id of each table, the newest last.
    pub last_ids: Vec<(TableId, i128)>,
    answer: Vec<u8>,
    completion: Completion,
    /// The time and the LSN that the first attempt of the running statement had.
    first_attempt: (i64, Option<Lsn>),
}

impl Session {
    /// Appends the answer of the running request, applies its effects, and returns its counts.
    pub fn complete(&mut self, out: &mut Vec<u8>) -> Counts {
        let Completion { status, unnamed, counts } = std::mem::take(&mut self.completion);
        out.append(&mut self.answer);
        self.status = status;
        if let Some(unnamed) = unnamed {
            self.has_new_unnamed = true;
            match unnamed {
                Some(statement) => self.prepared.insert(Vec::new(), statement),
                None => self.prepared.remove(&b""[..]),
            };
        }
        if let Some(last) = counts.last_id {
            self.last_ids.retain(|(table, _)| *table != last.0);
            self.last_ids.push(last);
        }
        counts
    }
}

/// Returns the text of a simple query, or the values of another request.
pub fn describe_request(command: &[u8]) -> Source {
    match Request::parse(command) {
        Some(Request { subject: Subject::Query(sql), .. }) => Source::Text(sql.to_vec()),
        request => {
            let Binding { values, formats, .. } = request.and_then(|request| request.binding).unwrap_or_default();
            let convert = |(at, value): (usize, Option<_>)| match value {
                Some(data) if formats.is_binary(at) || str::from_utf8(data).is_err() => Value::Bytes(data),
                text => text.map_or(Value::Null, Value::Text),
            };
            let values: Vec<_> = values.iter().map(Option::as_deref).enumerate().map(convert).collect();
            Source::Parameters(encode_values(&values))
        }
    }
}

impl Runner {
    fn session(&mut self) -> &mut Session {
        self.postgresql.as_mut().expect("the session uses PostgreSQL's protocol")
    }

    /// Returns the statement of a request, and the values if it is a simple query.
    pub fn find_postgresql<'a>(&self, subject: Subject<'a>) -> Option<(Arc<Statement>, Option<Binding<'a>>)> {
        let find = |key: &[u8]| self.settings.cache.by_key.read().unwrap().get(key)?.first().cloned();
        match subject {
            Subject::Nothing => None,
            Subject::Query(sql) => find_query(sql, find).map(|(statement, binding)| (statement, Some(binding))),
            Subject::Parsed(key) => Some((find(key)?, None)),
            Subject::Named(name) => Some((self.postgresql.as_ref()?.prepared.get(name)?.clone(), None)),
        }
    }

    pub(super) fn attempt_postgresql(
        &mut self,
        core: &Core,
        command: &[u8],
        is_resumed: bool,
        out: &mut Vec<u8>,
        waker: Waker,
    ) -> Attempt<()> {
        let request = contain(|| Request::parse(command))?.ok_or(Declined::NotCompiled)?;
        let found = self.find_postgresql(request.subject);
        require(found.is_some() || matches!(request.subject, Subject::Nothing), Declined::NotCompiled)?;
        let (statement, literals) = found.unzip();
        let _running = self.identify_request(&request, statement.as_deref()).map(admit).transpose()?;
        let mut completion = Completion { status: self.session().status, ..Completion::default() };
        let mut answer = std::mem::take(&mut self.session().answer);
        answer.clear();
        let binding = literals.flatten();
        let binding = binding.as_ref().or(request.binding.as_ref());
        if let Some(statement) = &statement {
            append_start(&mut answer, &request, &statement.interface);
            completion.unnamed = match request.subject {
                Subject::Query(_) => Some(None),
                Subject::Parsed(_) => Some(Some(statement.clone())),
                _ => None,
            };
        }
        let executed = statement.as_ref().zip(binding);
        if let Some((statement, binding)) = executed {
            if !is_resumed {
                self.session().first_attempt = (read_clock(self.settings.flags).ok_or(Declined::SessionState)?, None);
            }
            let Completion { status, counts, .. } = &mut completion;
            if let Action::RunPostgresql(plan) = &statement.action {
                require(status.is_block || request.is_last, Declined::TransactionControl)?;
                *counts = self.run_postgresql(core, statement, plan, binding, &mut answer, waker)?;
                require(request.max_rows == 0 || counts.sent < request.max_rows as u64, Declined::ManyRows)?;
            } else {
                require(binding.values.is_empty(), Declined::Value)?;
                self.control_block(core, &statement.action, status)?;
            }
            append_tag(&mut answer, statement, counts);
        }
        completion.status.is_ready = request.is_last;
        if request.is_last {
            append_message(&mut answer, b'Z', |out| out.push(if completion.status.is_block { b'T' } else { b'I' }));
        }
        (self.session().answer, self.session().completion) = (answer, completion);
        match executed {
            Some((statement, _)) => self.conclude(core, statement, command, Written::default().into(), out),
            None => Ok(_ = self.session().complete(out)),
        }
    }

    /// Returns the identity of the statement that a request runs, as `postgresql/session/protocol.py` computes it.
    fn identify_request(&self, request: &Request, statement: Option<&Statement>) -> Option<Identity> {
        if let Subject::Query(sql) = request.subject {
            return Some(Identity::new(&self.settings.database, sql, []));
        }
        let values = request.binding.as_ref()?.values.iter().map(Option::as_deref);
        Some(Identity::new(&self.settings.database, &statement?.interface.sql, values))
    }

    /// Runs BEGIN, COMMIT or ROLLBACK. As in Python, the engine's transaction begins with the first other statement.
    fn control_block(&mut self, core: &Core, action: &Action, status: &mut Status) -> Attempt<()> {
        let begins = matches!(action, Action::Begin(_));
        let is_usual = status.is_block != begins && self.settings.isolation == Isolation::ReadCommitted;
        require(is_usual && status.may_end, Declined::TransactionControl)?;
        (status.is_block, status.started_us) = (begins, begins.then_some(self.session().first_attempt.0));
        if begins { Ok(()) } else { self.control_transaction(core, action) }
    }

    fn run_postgresql(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        plan: &Command,
        binding: &Binding,
        out: &mut Vec<u8>,
        waker: Waker,
    ) -> Attempt<Counts> {
        let (Status { is_block, started_us, .. }, (time_us, seen_lsn)) =
            (self.session().status, self.session().first_attempt);
        // Python takes the snapshot of the other levels, even for a statement without tables.
        let needs_snapshot = is_block && self.settings.isolation != Isolation::ReadCommitted;
        require(self.transaction.is_some() || !needs_snapshot, Declined::TransactionControl)?;
        // Python decides whether the statement would see a row that the transaction's own row hides.
        let reuses_keys = |handle: &Handle| !handle.lock().unwrap().tables_with_reused_keys.is_empty();
        require(!self.transaction.as_ref().is_some_and(reuses_keys), Declined::SessionState)?;
        let handle = self.transaction.take().unwrap_or_else(|| self.begin(core, !is_block, false));
        let handle = self.transaction.insert(handle).clone();
        let may_wait = self.settings.lock_timeout.is_some() && plan.may_wait();
        let context = Context::new(&core.shared, &handle, self.settings.flags, may_wait.then_some(waker));
        context.seen_lsn.set(seen_lsn);
        let execute = || plan.execute(&context, binding, started_us.unwrap_or(time_us), out);
        let (result, wait) = run_or_wait(core, &context, statement, self.allow_page_wait(waker), execute);
        self.wait = wait;
        if context.is_queued.get() {
            self.session().first_attempt.1 = seen_lsn.or(context.awaited_row_lsn.get());
        }
        result
    }
}

/// Appends the answers that precede a statement's rows.
fn append_start(out: &mut Vec<u8>, request: &Request, interface: &Interface) {
    let fields = interface.fields.as_deref();
    match request.subject {
        Subject::Query(_) if fields.is_some() => append_description(out, fields, Formats::default()),
        Subject::Parsed(_) => append_message(out, b'1', |_| {}),
        _ => {}
    }
    if request.describes_statement {
        append_message(out, b't', |out| out.extend_from_slice(&interface.parameters));
        append_description(out, fields, Formats::default());
    }
    if let Some(binding) = &request.binding {
        append_message(out, b'2', |_| {});
        if request.describes_portal {
            append_description(out, fields, binding.result_formats);
        }
    }
}

fn append_tag(out: &mut Vec<u8>, statement: &Statement, counts: &Counts) {
    append_message(out, b'C', |out| {
        out.extend_from_slice(statement.interface.tag.as_bytes());
        if let Action::RunPostgresql(_) = statement.action {
            write!(out, " {}", counts.sent.max(counts.written)).expect("a vector takes all bytes");
        }
        out.push(0);
    });
}
