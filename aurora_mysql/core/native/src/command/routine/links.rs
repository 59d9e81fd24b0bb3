//! Runs the stored functions and triggers that a statement invokes.

use std::cell::Cell;
use std::sync::Arc;

use bumpalo::Bump;

use super::frame::Frame;
use super::run::Session;
use super::step::{Routine, Target};
use crate::context::{Attempt, Declined, SessionFlags, require};
use crate::exec::machine::read_clock;
use crate::transaction::Isolation;
use crate::transaction::context::Context;
use crate::transaction::programs::{Caller, Programs, ReadLocks, Site};
use crate::values::{Row, Value};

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

/// `has_begun` says that a procedure has started a transaction.
pub fn find_read_locks(context: &Context, has_begun: bool) -> ReadLocks {
    let options = context.options;
    let locks = options.isolation == Isolation::Serializable && (has_begun || !options.is_autocommit);
    if locks && context.is_writer() { ReadLocks::All } else { ReadLocks::None }
}

impl Links {
    /// Runs a client's statement, with one value of NOW() for it and its programs.
    pub fn provide<T>(&self, context: &Context, is_write: bool, run: impl FnOnce(&Context) -> T) -> T {
        if self.programs.is_empty() {
            return run(context);
        }
        let locks = find_read_locks(context, false).for_programs(context, is_write);
        let flags = SessionFlags { clock_us: read_clock(context.flags), ..context.flags };
        context.nest(flags, Caller { links: self, work: &Cell::new(0), locks }, context.session, true, run)
    }
}

impl Programs for Links {
    fn call_function<'a>(
        &self,
        context: &Context,
        caller: Caller,
        name: &str,
        arguments: Row,
        arena: &'a Bump,
    ) -> Attempt<Value<'a>> {
        let is_called = |link: &&Link| matches!(&link.site, Site::Call(other) if other == name);
        let Link { parameters, routine, .. } = self.programs.iter().find(is_called).ok_or(Declined::Program)?;
        let mut frame = Frame::new(&routine.code);
        routine.assign(&mut frame, parameters, arguments, Some(&mut Vec::new()), arena)?;
        Session::new(context.flags, caller.work, caller.locks, true).run_to_end(context, routine, &mut frame)?;
        require(frame.has_returned, Declined::Program).map(|()| frame.get(parameters.len(), arena))
    }

    fn fire_triggers<'a>(
        &self,
        context: &Context,
        caller: Caller,
        site: &Site,
        (old, new): (Row<'a>, Row<'a>),
        arena: &'a Bump,
    ) -> Attempt<Row<'a>> {
        let mut triggers = self.programs.iter().filter(|link| link.site == *site).peekable();
        triggers.peek().ok_or(Declined::Program)?;
        let new = arena.alloc_slice_copy(new);
        for Link { routine, .. } in triggers {
            let mut frame = Frame::new(&routine.code);
            let columns = routine.variables.iter().enumerate().filter_map(|(at, one)| Some((at, one.column?)));
            for (at, (is_new, position)) in columns.clone() {
                frame.set(at, if is_new { new[position] } else { old[position] });
            }
            Session::new(context.flags, caller.work, caller.locks, true).run_to_end(context, routine, &mut frame)?;
            for (at, (_, position)) in columns.filter(|(_, (is_new, _))| *is_new) {
                new[position] = frame.get(at, arena);
            }
        }
        Ok(&*new)
    }
}
