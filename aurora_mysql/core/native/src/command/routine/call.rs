//! Runs a client's CALL in a native session.
//!
//! The core must be able to undo the whole CALL, so it commits only at the CALL's end. Other sessions must see a
//! procedure's commit before its next statement reads or locks a row. The core therefore declines a CALL that uses a table
//! after it has committed changes, and the event loop then commits each transaction by itself.

use std::cell::Cell;
use std::sync::Arc;

use bumpalo::Bump;

use super::frame::Frame;
use super::links::{Links, find_read_locks};
use super::results::{ResultFormat, ResultWriter};
use super::run::Session;
use crate::context::{Attempt, Declined, ResultSets, Written, require};
use crate::exec::machine::{Execution, Program, State};
use crate::transaction::context::Context;
use crate::values::{Row, Value};
use crate::wire::protocol::STATUS_IN_TRANSACTION;

/// The part of a session's state that only a client's CALL can change.
pub struct Client {
    results: ResultWriter,
    /// The procedure has run START TRANSACTION, and no COMMIT since.
    pub is_in_transaction: bool,
    /// START TRANSACTION or COMMIT has ended a transaction with changes.
    has_committed: bool,
}

impl Client {
    pub fn send(&mut self, context: &Context, format: &ResultFormat, rows: &[Row]) -> Attempt<()> {
        let status = context.flags.status | if self.is_in_transaction { STATUS_IN_TRANSACTION } else { 0 };
        self.results.append(format, rows, status)
    }

    /// Runs COMMIT, or START TRANSACTION if `begins`.
    pub fn control_transaction(&mut self, context: &Context, begins: bool) -> Attempt<()> {
        require(context.options.is_autocommit, Declined::TransactionControl)?;
        self.is_in_transaction = begins;
        self.has_committed = has_changes(context);
        context.forget_read_lsn();
        Ok(())
    }

    /// Declines a statement that may use tables if it follows a commit of changes.
    pub fn require_no_pending_commit(&self, context: &Context) -> Attempt<()> {
        let is_between_transactions = context.options.is_autocommit && !self.is_in_transaction;
        let is_pending = self.has_committed || (is_between_transactions && has_changes(context));
        require(!is_pending, Declined::TransactionControl)
    }
}

fn has_changes(context: &Context) -> bool {
    context.transaction().writes.count_rows() > 0
}

/// Returns the literals of a CALL, followed by the values of its expressions, which share one value of NOW().
pub fn append_computed<'a>(
    literals: Row<'a>,
    expressions: &'a [Arc<Program>],
    context: &Context,
    arena: &'a Bump,
) -> Attempt<Row<'a>> {
    let values = arena.alloc_slice_fill_copy(literals.len() + expressions.len(), Value::Null);
    values[..literals.len()].copy_from_slice(literals);
    let (mut start_time_us, mut work) = (None, 0);
    for (value, program) in values[literals.len()..].iter_mut().zip(expressions) {
        let mut state = State::new(program, arena, &[], Vec::new());
        (state.start_time_us, state.work) = (start_time_us, work);
        let request = Execution { state: &mut state, flags: context.flags, context: Some(context) }.run()?;
        require(request.is_none(), Declined::Value)?;
        (*value, start_time_us, work) = (state.get_result()[0][0], state.start_time_us, state.work);
    }
    Ok(values)
}

pub fn list_arguments<'a>(sources: &[(usize, bool)], literals: Row<'a>, arena: &'a Bump) -> Attempt<Row<'a>> {
    let read = |&(at, is_negated): &(usize, bool)| match literals[at] {
        value if !is_negated => Ok(value),
        Value::Int(number) => Ok(Value::Int(-number)),
        Value::Float(number) => Ok(Value::Float(-number)),
        Value::Decimal(digits) => Ok(Value::Decimal(arena.alloc_slice_copy(&[b"-", digits].concat()))),
        _ => Err(Declined::Value),
    };
    Ok(arena.alloc_slice_try_fill_iter(sources.iter().map(read))?)
}

pub fn call_procedure(
    context: &Context,
    links: &Links,
    arguments: Row,
    is_binary: bool,
    arena: &Bump,
) -> Attempt<Written> {
    let (link, work) = (links.programs.first().ok_or(Declined::NotCompiled)?, Cell::new(0));
    let results = ResultWriter { sets: ResultSets::default(), is_binary, deprecates_eof: context.flags.deprecates_eof };
    let mut client = Client { results, is_in_transaction: false, has_committed: false };
    let mut session = Session::new(context.flags, &work, find_read_locks(context, false), false);
    (session.client, session.flags.results.row_count) = (Some(&mut client), Some(0));
    let mut frame = Frame::new(&link.routine.code);
    link.routine.assign(&mut frame, &link.parameters, arguments, None, arena)?;
    session.run_to_end(context, &link.routine, &mut frame)?;
    require(session.diagnostics.added.is_none() && session.diagnostics.rounded.is_empty(), Declined::Value)?;
    let values = session.flags.results;
    require(!client.is_in_transaction, Declined::TransactionControl)?;
    Ok(Written {
        affected_rows: values.row_count.unwrap_or(0).max(0) as u64,
        last_insert_id: values.last_insert_id,
        results: Some(Box::new(ResultSets { found_rows: values.found_rows, ..client.results.sets })),
        ..Written::default()
    })
}
