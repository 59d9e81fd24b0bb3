//! A client's statement that the core runs by itself: a program, the writes for its rows, or both.

use std::cell::RefCell;
use std::sync::Arc;
use std::task::{self, Poll, Waker};

use bumpalo::Bump;
use serde::Deserialize;

use crate::collation::has_only_bytes_up_to;
use crate::context::{Attempt, Declined, Outcome, Written, require};
use crate::exec::Row;
use crate::exec::cost::Consumer;
use crate::exec::machine::{Execution, Program, State};
use crate::exec::output::Output;
use crate::panics::contain;
use crate::routine::links::Links;
use crate::routine::{append_computed, call_procedure, list_arguments};
use crate::transaction::MAX_ENDED_ROWS;
use crate::transaction::context::Context;
use crate::value::{Kind, Value};
use crate::write::description::Plan;
use crate::write::progress::{Progress, describe_update};
use crate::write::{self, Input, Stop, Writer};

/// A thread frees its arena if a statement made it larger than this.
const MAX_IDLE_ARENA_BYTES: usize = 4 << 20;
/// A locking program is left to Python if its rows change during this many passes.
const MAX_PASSES: usize = 4;

thread_local! {
    /// A stored program takes one for each level of its calls.
    static ARENAS: RefCell<Vec<Bump>> = RefCell::default();
}

/// `sql/executor/commands.py` writes the JSON.
#[derive(Deserialize)]
pub struct Description {
    /// The kind of each literal, or `None` for NULL.
    literals: Vec<Option<Kind>>,
    /// A literal or a result with a larger byte is outside the session's character set.
    max_byte: u8,
    /// The number of warnings about the statement's syntax.
    warnings: u64,
    action: Action,
}

#[derive(Deserialize)]
enum Action {
    Select(Output),
    /// The literals of a folded statement are followed by the number of its rows, and by their cells.
    Insert,
    Update,
    Delete,
    /// A stored program takes the rows.
    Fetch,
    /// Each argument is a literal and whether it is negated.
    Call {
        arguments: Vec<(usize, bool)>,
        is_binary: bool,
        merges_commits: bool,
    },
}

pub struct Command {
    pub program: Option<Arc<Program>>,
    pub writes: Vec<Arc<Plan>>,
    /// The computed arguments of a CALL, which have no inputs. Their values follow its literals.
    pub expressions: Vec<Arc<Program>>,
    pub description: Description,
    pub links: Arc<Links>,
}

/// Runs an operation of a writer that has nobody to ask, and so never pauses.
pub fn complete<T>(operation: impl Future<Output = write::Outcome<T>>) -> Attempt<T> {
    match std::pin::pin!(operation).poll(&mut task::Context::from_waker(Waker::noop())) {
        Poll::Ready(Ok(result)) => Ok(result),
        Poll::Ready(Err(Stop::Declined(reason))) => Err(reason),
        Poll::Ready(Err(Stop::Skipped)) | Poll::Pending => Err(Declined::Constraint),
    }
}

pub fn to_input(values: Row) -> Input {
    Input { values, ..Input::default() }
}

/// Lends one of the thread's arenas to a statement.
pub fn with_arena<T>(run: impl FnOnce(&Bump) -> T) -> T {
    let mut arena = ARENAS.with_borrow_mut(Vec::pop).unwrap_or_default();
    let result = run(&arena);
    if arena.allocated_bytes() <= MAX_IDLE_ARENA_BYTES {
        arena.reset();
        ARENAS.with_borrow_mut(|idle| idle.push(arena));
    }
    result
}

/// Runs a program. `exec/locking.rs` explains why a locking one may need several passes.
pub fn find_rows<'a>(
    program: &'a Program,
    context: &'a Context<'a>,
    arena: &'a Bump,
    literals: Row<'a>,
) -> Attempt<State<'a>> {
    require(!program.should_skip(), Declined::ManyRows)?;
    let open = if program.code.is_locking { Context::read_latest } else { Context::read };
    let uncommitted = if program.code.is_locking { None } else { context.copy_uncommitted(&program.code.tables)? };
    let dirty = uncommitted.as_ref().map(|copy| context.with_uncommitted(copy));
    for pass in 0..MAX_PASSES {
        let snapshots = program.code.tables.iter().map(|&table| open(context, table).map(Some));
        let mut state = State::new(program, arena, literals, snapshots.collect::<Attempt<_>>()?);
        context.has_new_locks.set(false);
        if !program.code.is_locking {
            state.start_budget(Consumer::Session);
        }
        while let Some(request) =
            (Execution { state: &mut state, flags: context.flags, context: dirty.as_ref().or(Some(context)) }).run()?
        {
            require(request.call.is_none(), Declined::Value)?;
            state.review()?;
        }
        program.record_success();
        context.charge(state.work);
        let first_lsn = state.snapshots.iter().flatten().map(|snapshot| snapshot.lsn).min();
        let is_stable = !program.code.is_locking || (pass > 0 && !context.has_new_locks.get());
        if is_stable || first_lsn.is_none_or(|lsn| lsn == context.get_visible_lsn()) {
            return Ok(state);
        }
    }
    Err(Declined::LockWait)
}

impl Command {
    /// Runs the statement. A query appends its row packets to `response`, numbered from `sequence`.
    pub fn execute(
        &self,
        context: &Context,
        literals: &[Value],
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        require(self.accepts(literals), Declined::Value)?;
        let start = response.len();
        let run = |context: &Context| with_arena(|arena| self.run(context, arena, literals, response, sequence));
        let outcome = if let Action::Call { arguments, is_binary, merges_commits } = &self.description.action {
            with_arena(|arena| {
                let arguments =
                    list_arguments(arguments, append_computed(literals, &self.expressions, context, arena)?, arena)?;
                call_procedure(context, &self.links, arguments, *is_binary, *merges_commits, arena)
                    .map(Outcome::Written)
            })
        } else {
            self.links.provide(context, !self.writes.is_empty(), run)
        };
        outcome.inspect_err(|_| response.truncate(start))
    }

    pub fn uses_tables(&self) -> bool {
        !self.writes.is_empty() || self.program.as_ref().is_some_and(|program| !program.code.tables.is_empty())
    }

    pub fn calls_python(&self) -> bool {
        self.program
            .iter()
            .chain(&self.expressions)
            .chain(self.writes.iter().flat_map(|plan| &plan.programs))
            .any(|one| one.calls_python)
    }

    fn accepts(&self, literals: &[Value]) -> bool {
        let Description { literals: kinds, max_byte, action, .. } = &self.description;
        (literals.len() == kinds.len() || (literals.len() > kinds.len() && matches!(action, Action::Insert)))
            && kinds.iter().zip(literals).all(|pair| match pair {
                (None, Value::Null)
                | (Some(Kind::Decimal), Value::Decimal(_))
                | (Some(Kind::Float), Value::Float(_))
                | (Some(Kind::Bytes), Value::Bytes(_)) => true,
                // Larger integers are decimals in MySQL.
                (Some(Kind::Int), Value::Int(number)) => (i64::MIN.into()..=u64::MAX.into()).contains(number),
                (Some(Kind::Text), Value::Text(text)) => {
                    str::from_utf8(text).is_ok() && has_only_bytes_up_to(text, *max_byte)
                }
                _ => false,
            })
    }

    pub fn run<'a>(
        &'a self,
        context: &'a Context<'a>,
        arena: &'a Bump,
        literals: Row<'a>,
        response: &mut Vec<u8>,
        sequence: u8,
    ) -> Attempt<Outcome> {
        let Description { action, max_byte, warnings, .. } = &self.description;
        if let Action::Insert = action {
            return self.insert(context, arena, literals).map(Outcome::Written);
        }
        let state = find_rows(self.program.as_deref().ok_or(Declined::NotCompiled)?, context, arena, literals)?;
        let rows = state.get_result();
        if let Action::Select(output) = action {
            contain(|| output.append_rows(rows, *max_byte, response, sequence))??;
            return Ok(Outcome::Rows { sent: rows.len() as u64, found: state.count_found_rows() });
        }
        // Only the event loop commits more rows, so writing them here would be in vain.
        require(rows.len() <= MAX_ENDED_ROWS || !context.options.is_autocommit, Declined::LargeTransaction)?;
        let (mut matched, mut affected_rows, mut start_time_us) = (0, 0, state.start_time_us);
        for plan in &self.writes {
            let mut progress = Progress::new(start_time_us);
            let mut writer = Writer::new(context, None, plan, to_input(literals), arena, &mut progress);
            for input in rows.iter().copied().map(to_input) {
                if let Action::Update = action {
                    complete(writer.update(input)).map(drop)
                } else {
                    complete(writer.delete(input))
                }?;
            }
            context.charge(writer.replace_work(0));
            drop(writer);
            (matched, affected_rows) = (matched + progress.matched, affected_rows + progress.affected);
            start_time_us = progress.start_time_us;
        }
        Ok(Outcome::Written(match action {
            Action::Update => describe_update(matched, affected_rows, context.flags.counts_found_rows, *warnings),
            _ => Written { affected_rows, ..Written::default() },
        }))
    }

    fn insert<'a>(&'a self, context: &'a Context<'a>, arena: &'a Bump, literals: Row<'a>) -> Attempt<Written> {
        let plan = self.writes.first().ok_or(Declined::NotCompiled)?;
        let (first, row_count, cells) = match literals.split_at(self.description.literals.len()) {
            (first, [Value::Int(row_count), cells @ ..]) => (first, *row_count as usize, cells),
            _ => (literals, 1, literals),
        };
        let width = cells.len() / row_count;
        let rows = (0..row_count).map(|row| &cells[row * width..][..width]);
        let (mut progress, count) = (Progress::new(None), row_count * plan.rules.new_rows.len());
        progress.ids.expected_rows = count as u64;
        let mut writer = Writer::new(context, None, plan, to_input(first), arena, &mut progress);
        complete(async {
            for row in rows {
                writer.insert_values(to_input(row)).await?;
            }
            Ok(())
        })?;
        context.charge(writer.replace_work(0));
        drop(writer);
        Ok(progress.describe_insert(context.flags.counts_found_rows, count > 1, self.description.warnings, 0))
    }
}
