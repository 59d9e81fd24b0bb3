//! The statements and stored programs that the core runs by itself, with the row executor and the row writer.
//!
//! They are one module because each contains the other: a statement invokes programs, whose steps are statements.

pub mod mysql;
pub mod postgresql;
pub mod routine;

use std::cell::RefCell;
use std::task::{self, Poll, Waker};

use bumpalo::Bump;

use crate::context::{Attempt, Declined, require};
use crate::exec::cost::Consumer;
use crate::exec::machine::{Execution, Program, State};
use crate::transaction::context::Context;
use crate::values::Row;
use crate::write::{self, Input, Stop};

/// A thread frees its arena if a statement made it larger than this.
const MAX_IDLE_ARENA_BYTES: usize = 4 << 20;
/// A locking program is left to Python if its rows change during this many passes.
const MAX_PASSES: usize = 4;

thread_local! {
    /// A stored program takes one for each level of its calls.
    static ARENAS: RefCell<Vec<Bump>> = RefCell::default();
}

/// Runs an operation of a writer that has nobody to ask, and so never pauses.
fn complete<T>(operation: impl Future<Output = write::Outcome<T>>) -> Attempt<T> {
    match std::pin::pin!(operation).poll(&mut task::Context::from_waker(Waker::noop())) {
        Poll::Ready(Ok(result)) => Ok(result),
        Poll::Ready(Err(Stop::Declined(reason))) => Err(reason),
        Poll::Ready(Err(Stop::Skipped)) | Poll::Pending => Err(Declined::Constraint),
    }
}

fn to_input(values: Row) -> Input {
    Input { values, ..Input::default() }
}

/// Lends one of the thread's arenas to a statement.
fn with_arena<T>(run: impl FnOnce(&Bump) -> T) -> T {
    let mut arena = ARENAS.with_borrow_mut(Vec::pop).unwrap_or_default();
    let result = run(&arena);
    if arena.allocated_bytes() <= MAX_IDLE_ARENA_BYTES {
        arena.reset();
        ARENAS.with_borrow_mut(|idle| idle.push(arena));
    }
    result
}

/// Runs a program. `exec/locking.rs` explains why a locking one may need several passes.
fn find_rows<'a>(
    program: &'a Program,
    context: &'a Context<'a>,
    arena: &'a Bump,
    literals: Row<'a>,
) -> Attempt<State<'a>> {
    require(!program.should_skip(), Declined::ManyRows)?;
    let open = if program.code.is_locking { Context::read_latest } else { Context::read };
    let uncommitted = if program.code.is_locking { None } else { context.copy_uncommitted(&program.tables)? };
    let dirty = uncommitted.as_ref().map(|copy| context.with_uncommitted(copy));
    for pass in 0..MAX_PASSES {
        let snapshots = program.tables.iter().map(|&table| open(context, table).map(Some));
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
