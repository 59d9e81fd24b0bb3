//! Lets a statement invoke its stored functions and triggers.

use std::cell::Cell;
use std::sync::Arc;

use bumpalo::Bump;

use super::frame::Frame;
use super::run::Session;
use super::step::{ReadLocks, Routine, Target};
use crate::context::{Attempt, Declined, SessionFlags, require};
use crate::exec::Row;
use crate::exec::machine::read_clock;
use crate::ids::TableId;
use crate::transaction::Isolation;
use crate::transaction::context::Context;
use crate::value::Value;
use crate::write::description::{Event, Timing};

#[derive(PartialEq, serde::Deserialize)]
pub enum Site {
    /// The name in an `Invoke` instruction.
    Call(String),
    Trigger {
        table: TableId,
        timing: Timing,
        event: Event,
    },
}

pub struct Link {
    pub site: Site,
    pub parameters: Vec<Target>,
    pub routine: Arc<Routine>,
}

/// The programs of a statement. Sessions of different accounts share row programs, so these are not a part of them.
#[derive(Default)]
pub struct Links {
    pub programs: Vec<Link>,
}

/// What a statement of the event loop needs to invoke programs. Python replaces it after each request for a program.
pub struct AssistedLinks {
    pub links: Arc<Links>,
    pub flags: SessionFlags,
    pub locks: ReadLocks,
}

/// A statement of the core that invokes programs, or is a part of one.
#[derive(Clone, Copy)]
pub struct Caller<'a> {
    pub links: &'a Links,
    /// The work of the client's statement, with all its programs.
    pub work: &'a Cell<usize>,
    pub locks: ReadLocks,
}

/// `has_begun` says that a procedure has started a transaction.
pub fn find_read_locks(context: &Context, has_begun: bool) -> ReadLocks {
    let options = context.options;
    let locks = options.isolation == Isolation::Serializable && (has_begun || !options.is_autocommit);
    if locks && context.is_writer() { ReadLocks::All } else { ReadLocks::None }
}

impl ReadLocks {
    /// Returns the case for the programs of a statement that is not itself in a function or trigger.
    pub fn for_programs(self, context: &Context, is_write: bool) -> Self {
        if is_write && context.options.isolation.locks_gaps() { self.max(Self::Values) } else { self }
    }
}

impl Links {
    /// Runs a client's statement, with one value of NOW() for it and its programs.
    pub fn provide<T>(&self, context: &Context, is_write: bool, run: impl FnOnce(&Context) -> T) -> T {
        if self.programs.is_empty() {
            return run(context);
        }
        let locks = find_read_locks(context, false).for_programs(context, is_write);
        let flags = SessionFlags { clock_us: read_clock(context.flags), ..context.flags };
        context.nest(flags, Caller { links: self, work: &Cell::new(0), locks }, true, run)
    }
}

impl Context<'_> {
    /// Runs programs for the statement, and adds their work to `work` if the event loop runs that statement.
    ///
    /// Programs that decline are then undone, so that Python can run them instead.
    fn invoke<T>(&self, work: &mut usize, run: impl FnOnce(&Context, Caller) -> Attempt<T>) -> Attempt<T> {
        if let Some(caller) = self.caller {
            return run(self, caller);
        }
        let assisted = self.assisted_links.and_then(|links| links.lock().unwrap().clone()).ok_or(Declined::Program)?;
        // The catalog may have changed during a pause, so only Python may open further tables.
        let context = self.for_program(SessionFlags { has_old_catalog: true, ..assisted.flags });
        let caller = Caller { links: &assisted.links, work: &Cell::new(0), locks: assisted.locks };
        let outcome = context.settle(run(&context, caller));
        *work += caller.work.get();
        self.has_new_locks.set(self.has_new_locks.get() || context.has_new_locks.get());
        outcome
    }

    pub fn call_function<'a>(
        &self,
        name: &str,
        arguments: Row,
        arena: &'a Bump,
        work: &mut usize,
    ) -> Attempt<Value<'a>> {
        self.invoke(work, |context, caller| {
            let is_called = |link: &&Link| matches!(&link.site, Site::Call(other) if other == name);
            let Link { parameters, routine, .. } =
                caller.links.programs.iter().find(is_called).ok_or(Declined::Program)?;
            let mut frame = Frame::new(&routine.code);
            routine.assign(&mut frame, parameters, arguments, Some(&mut Vec::new()), arena)?;
            Session::new(context.flags, caller.work, caller.locks, true).run_to_end(context, routine, &mut frame)?;
            require(frame.has_returned, Declined::Program).map(|()| frame.get(parameters.len(), arena))
        })
    }

    /// Runs the triggers of an event, and returns `new` as they have left it.
    pub fn fire_triggers<'a>(
        &self,
        site: &Site,
        (old, new): (Row<'a>, Row<'a>),
        arena: &'a Bump,
        work: &mut usize,
    ) -> Attempt<Row<'a>> {
        self.invoke(work, |context, caller| {
            let mut triggers = caller.links.programs.iter().filter(|link| link.site == *site).peekable();
            triggers.peek().ok_or(Declined::Program)?;
            let new = arena.alloc_slice_copy(new);
            for Link { routine, .. } in triggers {
                let mut frame = Frame::new(&routine.code);
                let columns = routine.variables.iter().enumerate().filter_map(|(at, one)| Some((at, one.column?)));
                for (at, (is_new, position)) in columns.clone() {
                    frame.set(at, if is_new { new[position] } else { old[position] });
                }
                Session::new(context.flags, caller.work, caller.locks, true)
                    .run_to_end(context, routine, &mut frame)?;
                for (at, (_, position)) in columns.filter(|(_, (is_new, _))| *is_new) {
                    new[position] = frame.get(at, arena);
                }
            }
            Ok(&*new)
        })
    }

    /// Counts work of a statement that is a part of a program.
    pub fn charge(&self, work: usize) {
        self.caller.inspect(|caller| caller.work.set(caller.work.get() + work));
    }
}
