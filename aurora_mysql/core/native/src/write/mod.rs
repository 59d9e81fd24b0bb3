//! The row writer. It builds rows, enforces all constraints, cascades changes, and adds the rows to the transaction.
//!
//! Its functions are asynchronous, so that they can pause anywhere to ask Python: for a wait, a trigger that declines,
//! the rows of a table that isn't loaded, an unusual value, or a warning or an error. `request.rs` lists the requests.
//! A thread of the core can't ask, so it declines the statement, and the event loop runs it again.

mod cascade;
mod change;
mod conversion_cache;
pub mod description;
mod footprint;
mod foreign_keys;
mod ids;
mod insert;
mod keys;
pub mod operation;
mod postgresql;
pub mod progress;
pub mod request;
pub mod storage;
mod values;

use std::cell::Cell;
use std::sync::Arc;
use std::task::Poll;

use bumpalo::Bump;

use crate::base::ids::TableId;
use crate::context::Declined;
use crate::exec::MAX_WORK;
use crate::exec::machine::State;
use crate::store::record::Bytes;
use crate::transaction::context::Context;
use crate::transaction::programs::{Event, Site, Timing};
use crate::transaction::undo_log::WriteMark;
use crate::values::{Row, Value};
use description::{Plan, Table};
use progress::Progress;
use request::{EncodedRequest, Request};

const ROW_WORK: usize = 150;

/// Why the writer doesn't go on with a row.
pub enum Stop {
    Declined(Declined),
    /// IGNORE has turned an error into a warning.
    Skipped,
}

impl From<Declined> for Stop {
    fn from(reason: Declined) -> Self {
        Self::Declined(reason)
    }
}

pub type Outcome<T = ()> = Result<T, Stop>;

pub enum Answer {
    Rows(Vec<Vec<u8>>),
    Table(Arc<Table>),
    Skip,
}

/// Passes a request out of a paused operation, and the answer back in.
#[derive(Default)]
pub struct Exchange {
    pub request: Cell<Option<EncodedRequest>>,
    pub answer: Cell<Option<Answer>>,
}

/// Says that Python must convert a value of an input row, because its class has a meaning.
#[derive(Clone, Copy, PartialEq)]
pub enum Mark {
    Plain,
    Special,
    Default,
}

#[derive(Clone, Copy, Default)]
pub struct Input<'a> {
    pub values: Row<'a>,
    /// Empty if all values are plain.
    pub marks: &'a [Mark],
    /// The row's position among those of the operation.
    pub number: usize,
}

/// Runs one operation of a statement on some input rows.
pub struct Writer<'a> {
    context: &'a Context<'a>,
    exchange: Option<&'a Exchange>,
    plan: &'a Plan,
    table: &'a Table,
    literals: Input<'a>,
    arena: &'a Bump,
    /// Searches the row store, and counts the work since the last pause.
    state: State<'a>,
    progress: &'a mut Progress,
    /// The decoded row that a new row starts from.
    initial: Option<Row<'a>>,
    /// An input row with its encoding, which serves as the before-image if it is the row that a write replaces.
    pub encoded_input: (Row<'a>, &'a [u8]),
    /// Holds a row while it is encoded.
    buffer: Vec<u8>,
}

impl<'a> Writer<'a> {
    pub fn new(
        context: &'a Context<'a>,
        exchange: Option<&'a Exchange>,
        plan: &'a Plan,
        literals: Input<'a>,
        arena: &'a Bump,
        progress: &'a mut Progress,
    ) -> Self {
        let mut state = State::new(&plan.table.keys, arena, &[], Vec::new());
        state.max_work = 2 * MAX_WORK;
        Self {
            context,
            exchange,
            plan,
            table: &plan.table,
            literals,
            arena,
            state,
            progress,
            initial: None,
            encoded_input: (&[], &[]),
            buffer: Vec::new(),
        }
    }

    /// Returns a writer for a cascade, which keeps its values in another arena. The caller takes its work back.
    fn with_arena<'b>(&'b mut self, arena: &'b Bump) -> Writer<'b> {
        let mut writer = Writer::new(self.context, self.exchange, self.plan, self.literals, arena, self.progress);
        writer.state.work = self.state.work;
        writer
    }

    fn into_work(self) -> usize {
        self.state.work
    }

    /// Exchanges the work since the last pause, so that it can pass from one writer of an operation to the next.
    pub fn replace_work(&mut self, work: usize) -> usize {
        std::mem::replace(&mut self.state.work, work)
    }

    /// Stops at an error of the spill file, which the event loop reports.
    fn check_spill<T>(&mut self, outcome: std::io::Result<T>) -> Outcome<T> {
        outcome.map_err(|error| {
            self.progress.spill_error = Some(error);
            Declined::LargeTransaction.into()
        })
    }

    /// Pauses until Python has answered. Without Python, declines for `reason`.
    async fn exchange(&mut self, request: Request<'_>, table: Option<TableId>, reason: Declined) -> Outcome<Answer> {
        let exchange = self.exchange.ok_or(reason)?;
        exchange.request.set(Some(request.encode(table)));
        match std::future::poll_fn(|_| exchange.answer.take().map_or(Poll::Pending, Poll::Ready)).await {
            Answer::Skip => Err(Stop::Skipped),
            answer => Ok(answer),
        }
    }

    /// Sends a request about a table to Python, and returns the rows of its answer.
    async fn ask(&mut self, request: Request<'_>, table: &Table, reason: Declined) -> Outcome<&'a [Row<'a>]> {
        let table = (!std::ptr::eq(table, self.table)).then_some(table.identity.id);
        let Answer::Rows(rows) = self.exchange(request, table, reason).await? else { return Err(reason.into()) };
        Ok(self.arena.alloc_slice_fill_iter(rows.iter().map(|row| self.decode_copy(row))))
    }

    async fn ask_for_row(&mut self, request: Request<'_>, table: &Table) -> Outcome<Row<'a>> {
        Ok(self.ask(request, table, Declined::Value).await?.first().ok_or(Declined::Value)?)
    }

    async fn ask_for_value(&mut self, request: Request<'_>, table: &Table) -> Outcome<Value<'a>> {
        Ok(*self.ask_for_row(request, table).await?.first().ok_or(Declined::Value)?)
    }

    /// Has Python report a violated constraint. The operation goes on only under IGNORE, without the row.
    async fn refuse(&mut self, request: Request<'_>, table: &Table) -> Stop {
        self.ask(request, table, Declined::Constraint).await.err().unwrap_or(Declined::Constraint.into())
    }

    /// Counts a row's work, and lets other sessions run now and then.
    async fn pace(&mut self) -> Outcome {
        self.state.work += ROW_WORK;
        if self.state.work > MAX_WORK {
            self.ask(Request::Pause, self.table, Declined::ManyRows).await?;
            self.context.forget_table_locks();
            self.state.work = 0;
        }
        Ok(())
    }

    fn has_trigger(&self, timing: Timing, event: Event) -> bool {
        self.table.triggers.contains(&(timing, event))
    }

    /// Runs the triggers of an event, and returns `new` as they have left it. A row that doesn't exist is empty.
    async fn fire(&mut self, timing: Timing, event: Event, old: Row<'a>, new: Row<'a>) -> Outcome<Row<'a>> {
        if !self.has_trigger(timing, event) {
            return Ok(new);
        }
        let site = Site::Trigger { table: self.table.identity.id, timing, event };
        match self.context.fire_triggers(&site, (old, new), self.arena, &mut self.state.work) {
            Err(reason) if self.exchange.is_some() || matches!(reason, Declined::Program) => {}
            outcome => return Ok(outcome?),
        }
        let rows = self.ask(Request::Fire { timing, event, old, new }, self.table, Declined::Trigger).await?;
        Ok(rows.first().ok_or(Declined::Trigger)?)
    }

    fn mark_writes(&self) -> WriteMark {
        self.context.transaction().writes.hold_mark()
    }

    /// Undoes the writes after `mark` if IGNORE has skipped a row.
    fn undo_if_skipped<T>(&self, mark: WriteMark, outcome: Outcome<T>) -> Outcome<T> {
        if let Err(Stop::Skipped) = outcome {
            self.context.transaction().writes.roll_back(mark.position(), usize::MAX, |_, _| {});
        }
        outcome
    }

    fn encode(&mut self, row: Row<'a>) -> Bytes {
        if std::ptr::eq(row, self.encoded_input.0) {
            return self.encoded_input.1.into();
        }
        self.buffer.clear();
        self.buffer.reserve(row.iter().map(|value| 10 + value.count_bytes()).sum());
        row.iter().for_each(|value| value.write(&mut self.buffer));
        self.buffer[..].into()
    }

    fn decode_copy(&self, row: &[u8]) -> Row<'a> {
        self.state.decode(self.arena.alloc_slice_copy(row))
    }

    fn pick(&self, row: &[Value<'a>], positions: &[usize]) -> Row<'a> {
        self.arena.alloc_slice_fill_iter(positions.iter().map(|&at| row[at]))
    }
}

/// Returns the result of a row's steps, or `None` if IGNORE has skipped the row.
fn unless_skipped<T>(outcome: Outcome<T>) -> Outcome<Option<T>> {
    if let Err(Stop::Skipped) = outcome { Ok(None) } else { outcome.map(Some) }
}

fn to_value(number: impl TryInto<i128>) -> Value<'static> {
    number.try_into().map_or(Value::Null, Value::Int)
}

fn is_same(one: &[Value], other: &[Value]) -> bool {
    std::ptr::eq(one, other) || one.iter().zip(other).all(|(one, other)| one.is_identical(other))
}
