//! Lets the row executor and the row writer invoke a statement's stored functions and triggers.
//!
//! The programs consist of statements, so a higher layer runs them: `command/routine/links.rs` implements `Programs`.

use std::cell::Cell;
use std::sync::Arc;

use bumpalo::Bump;
use serde::Deserialize;

use super::context::Context;
use crate::base::ids::TableId;
use crate::context::session_values::SessionValues;
use crate::context::{Attempt, Declined, SessionFlags};
use crate::values::{Row, Value};

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Timing {
    Before,
    After,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Event {
    Insert,
    Update,
    Delete,
}

/// Says from where a statement invokes a program.
#[derive(PartialEq, Deserialize)]
pub enum Site {
    /// The name in an `Invoke` instruction.
    Call(String),
    Trigger {
        table: TableId,
        timing: Timing,
        event: Event,
    },
}

/// Says which plain reads take shared locks. A statement has a step for each case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadLocks {
    None,
    /// The subqueries of SET, IF and RETURN do, because a write has invoked the program.
    Values,
    /// SERIALIZABLE
    All,
}

impl ReadLocks {
    pub const CASES: [Self; 3] = [Self::None, Self::Values, Self::All];

    /// Returns the case for the programs of a statement that is not itself in a function or trigger.
    pub fn for_programs(self, context: &Context, is_write: bool) -> Self {
        if is_write && context.options.isolation.locks_gaps() { self.max(Self::Values) } else { self }
    }
}

/// The stored functions and triggers of one statement.
pub trait Programs: Send + Sync {
    /// Returns the result of the function that the statement has linked under `name`.
    fn call_function<'a>(
        &self,
        context: &Context,
        caller: Caller,
        name: &str,
        arguments: Row,
        arena: &'a Bump,
    ) -> Attempt<Value<'a>>;

    /// Runs the triggers of an event for an old and a new row, and returns the new row as they have left it.
    fn fire_triggers<'a>(
        &self,
        context: &Context,
        caller: Caller,
        site: &Site,
        rows: (Row<'a>, Row<'a>),
        arena: &'a Bump,
    ) -> Attempt<Row<'a>>;
}

/// What a statement of the event loop needs to invoke programs. Python replaces it after each request for a program.
pub struct AssistedLinks {
    pub links: Arc<dyn Programs>,
    pub flags: SessionFlags,
    pub values: Arc<SessionValues>,
    pub locks: ReadLocks,
}

/// A statement of the core that invokes programs, or is a part of one.
#[derive(Clone, Copy)]
pub struct Caller<'a> {
    pub links: &'a dyn Programs,
    /// The work of the client's statement, with all its programs.
    pub work: &'a Cell<usize>,
    pub locks: ReadLocks,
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
        let context = self.for_program(SessionFlags { has_old_catalog: true, ..assisted.flags }, &assisted.values);
        let caller = Caller { links: &*assisted.links, work: &Cell::new(0), locks: assisted.locks };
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
        self.invoke(work, |context, caller| caller.links.call_function(context, caller, name, arguments, arena))
    }

    /// Runs the triggers of an event for an old and a new row, and returns the new row as they have left it.
    pub fn fire_triggers<'a>(
        &self,
        site: &Site,
        rows: (Row<'a>, Row<'a>),
        arena: &'a Bump,
        work: &mut usize,
    ) -> Attempt<Row<'a>> {
        self.invoke(work, |context, caller| caller.links.fire_triggers(context, caller, site, rows, arena))
    }

    /// Counts work of a statement that is a part of a program.
    pub fn charge(&self, work: usize) {
        self.caller.inspect(|caller| caller.work.set(caller.work.get() + work));
    }
}
