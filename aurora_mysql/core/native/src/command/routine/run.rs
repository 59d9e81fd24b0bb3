//! Runs the instructions of a frame.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;

use bumpalo::Bump;

use super::call::Client;
use super::code::{Condition, Operation};
use super::dynamic_sql::Shape;
use super::frame::{Cursor, Diagnostics, Frame};
use super::links::find_read_locks;
use super::step::{Action, Part, PreparedText, Routine, Step, Target};
use super::user_targets::UserTarget;
use crate::command::{find_rows, with_arena};
use crate::context::{Attempt, Declined, Outcome, SessionFlags, require};
use crate::exec::compaction::copy_value;
use crate::exec::machine::{Execution, State, read_clock};
use crate::exec::{BYTES_PER_WORK, MAX_WORK};
use crate::transaction::context::Context;
use crate::transaction::programs::{Caller, ReadLocks};
use crate::values::decimal::to_double;
use crate::values::{Row, Value};

const INSTRUCTION_WORK: usize = 10;
const STATEMENT_WORK: usize = 50;
/// An invocation that declines after this much work counts as a failure.
const WASTED_WORK: usize = MAX_WORK / 100;
/// A routine with this many failures in a row is tried ever more rarely, up to the second number.
const MIN_BACKOFF: u32 = 4;
const MAX_BACKOFF: u32 = 64;

/// The session's state as a program sees it. A function or trigger has a copy, and a procedure shares its caller's.
pub struct Session<'a> {
    pub flags: SessionFlags,
    pub diagnostics: Diagnostics,
    pub(super) client: Option<&'a mut Client>,
    work: &'a Cell<usize>,
    locks: ReadLocks,
    /// The program runs within a statement, which has invoked a function or trigger.
    is_nested: bool,
    /// After a failed lock wait, the whole statement is undone. So it may not wait where a part would have to stay.
    may_wait: bool,
}

/// The position of a column in a row, and the variable that gets it.
type Column<T> = (usize, T);

/// How a step has ended.
enum Ending {
    Done,
    False,
    /// SELECT ... INTO has found no row.
    NoRow,
    /// The step has added this many notes about rounded values, for which the program has no handler.
    Rounded(usize),
}

impl<'a> Session<'a> {
    pub fn new(flags: SessionFlags, work: &'a Cell<usize>, locks: ReadLocks, is_nested: bool) -> Self {
        Self { flags, diagnostics: Diagnostics::default(), client: None, work, locks, is_nested, may_wait: is_nested }
    }

    fn charge(&self, work: usize) {
        self.work.set(self.work.get() + work);
    }

    pub(super) fn run_to_end(&mut self, context: &Context, routine: &Routine, frame: &mut Frame) -> Attempt<()> {
        let (failures, start_work) = (routine.failures.load(Relaxed), self.work.get());
        if failures > MIN_BACKOFF && !(failures.is_power_of_two() || failures.is_multiple_of(MAX_BACKOFF)) {
            routine.failures.fetch_add(1, Relaxed);
            return Err(Declined::Program);
        }
        self.may_wait &= routine.code.scopes.is_empty();
        while !frame.has_ended(&routine.code) {
            let has_time = require(self.work.get() <= MAX_WORK, Declined::ManyRows);
            has_time.and_then(|()| self.advance(context, routine, frame)).inspect_err(|reason| {
                let is_wait = matches!(reason, Declined::LockWait | Declined::PageWait);
                routine.failures.fetch_add((!is_wait && self.work.get() - start_work > WASTED_WORK).into(), Relaxed);
            })?;
        }
        if failures > 0 {
            routine.failures.store(0, Relaxed);
        }
        Ok(())
    }

    /// Runs one instruction. If that declines, only the transaction and the pending user variables have changed.
    pub fn advance(&mut self, context: &Context, routine: &Routine, frame: &mut Frame) -> Attempt<()> {
        use Operation::*;
        let (code, position) = (&*routine.code, frame.position);
        self.charge(INSTRUCTION_WORK);
        let ending = match code.instructions[position].operation {
            Open(at) if frame.cursors[at].is_some() => return Err(Declined::Program),
            Fetch(at) | Close(at) if frame.cursors[at].is_none() => return Err(Declined::Program),
            Fetch(at) if frame.cursors[at].as_ref().and_then(Cursor::peek).is_none() => {
                let is_handled = frame.try_handle(code, position, Condition::no_data("Error"), &mut self.diagnostics);
                self.flags.results.row_count = Some(-1);
                return require(is_handled, Declined::Program);
            }
            Run | JumpUnless(_) | Return | Open(_) | Fetch(_) => {
                let values = context.session.ok_or(Declined::Program)?.values;
                let (_, variant) =
                    routine.steps[position][self.locks as usize].find(values).ok_or(Declined::Program)?;
                let (step, results) = (variant.step.as_ref().ok_or(Declined::Program)?, self.flags.results);
                with_arena(|arena| self.run_step(context, routine, frame, (step, variant.shape.as_ref()), arena))
                    .inspect_err(|_| self.flags.results = results)?
            }
            Close(_) | Reset { .. } => Ending::Done,
            Jump(_) | EndHandler(_) | Halt => {
                frame.proceed(code, true, &mut self.diagnostics);
                return Ok(());
            }
        };
        frame.unhandled_count = match ending {
            Ending::Done | Ending::False => 0,
            Ending::NoRow => 1,
            Ending::Rounded(count) => count,
        };
        if let Ending::NoRow = ending {
            if frame.try_handle(code, position, Condition::no_data("Warning"), &mut self.diagnostics) {
                return Ok(());
            }
            self.diagnostics.replace(Some(Condition::no_data("Warning")));
        }
        frame.proceed(code, !matches!(ending, Ending::False), &mut self.diagnostics);
        Ok(())
    }

    fn run_step(
        &mut self,
        context: &Context,
        routine: &Routine,
        frame: &mut Frame,
        (step, shape): (&Step, Option<&Shape>),
        arena: &Bump,
    ) -> Attempt<Ending> {
        let (first, session) = (step.parts.first().ok_or(Declined::Program), context.session.ok_or(Declined::Program)?);
        let mut values = first.map_or(Ok(&[][..]), |part| routine.list_parameters(frame, part, arena))?;
        if let (Some(shape), Ok(part)) = (shape, first) {
            values = shape
                .fill(values, session.values, arena)
                .filter(|it| part.command.accepts(it))
                .ok_or(Declined::Value)?;
        }
        self.charge(values.iter().map(|value| 1 + value.count_bytes() / BYTES_PER_WORK).sum());
        let row_count = match (&step.action, &routine.code.instructions[frame.position].operation) {
            (Action::Test, _) => {
                return Ok(if is_true(self.evaluate(context, first?, values, arena)?)? {
                    Ending::Done
                } else {
                    Ending::False
                });
            }
            (Action::Assign(targets), _) => {
                let row = arena.alloc_slice_fill_copy(targets.len(), self.evaluate(context, first?, values, arena)?);
                return self.assign(routine, frame, targets, row, arena);
            }
            (&Action::Open(width), &Operation::Open(at)) => {
                let mut cursor = Cursor::new(step.columns.clone(), width);
                self.query(context, first?, values, arena, |_, rows| {
                    rows.iter().for_each(|row| cursor.append(row.iter().copied()));
                    Ok(())
                })?;
                frame.cursors[at] = Some(cursor);
                return Ok(Ending::Done);
            }
            (Action::Into { locals, users }, &Operation::Fetch(at)) => {
                let row = frame.peek_row(at, arena).ok_or(Declined::Program)?;
                let ending = self.assign_row(context, (routine, frame), (locals, users), row, arena)?;
                frame.cursors[at].iter_mut().for_each(Cursor::skip_row);
                return Ok(ending);
            }
            (Action::Call { inputs, outputs }, _) => {
                return self.call(context, (routine, frame), step, (inputs, outputs), arena);
            }
            (Action::Into { locals, users }, _) => {
                return self.query(context, first?, values, arena, |session, rows| {
                    require(rows.len() <= 1, Declined::Value)?;
                    let earlier = session.diagnostics.rounded.len();
                    let ending = match rows.first() {
                        Some(row) => session.assign_row(context, (routine, frame), (locals, users), row, arena)?,
                        None => Ending::NoRow,
                    };
                    let rounded = session.diagnostics.rounded.split_off(earlier);
                    session.diagnostics.replace(None);
                    (session.diagnostics.rounded, session.flags.results.row_count) = (rounded, Some(rows.len() as i64));
                    Ok(ending)
                });
            }
            (Action::Set(target), _) => {
                target.assign(context, self.evaluate(context, first?, values, arena)?)?;
                0
            }
            (Action::Send(format), _) => {
                self.get_client()?;
                self.query(context, first?, values, arena, |it, rows| it.get_client()?.send(context, format, rows))?;
                -1
            }
            (Action::Write, _) => self.write(context, first?, values, arena)?,
            (Action::Begin | Action::Commit, _) => {
                let begins = matches!(step.action, Action::Begin);
                self.get_client()?.control_transaction(context, begins)?;
                self.locks = find_read_locks(context, begins);
                0
            }
            (Action::Prepare { name, text, origin }, _) => {
                let sql = match text {
                    PreparedText::Variable(variable) => session.read(variable, arena).ok_or(Declined::Program)?,
                    PreparedText::Constant(sql) => Value::Text(sql.as_bytes()),
                };
                session.values.prepare(name, sql, origin).map(|()| 0)?
            }
            (Action::Deallocate(name), _) => session.values.deallocate(name).map(|()| 0)?,
            (Action::Open(_), _) => return Err(Declined::Program),
        };
        self.diagnostics.replace(None);
        self.flags.results.row_count = Some(row_count);
        Ok(Ending::Done)
    }

    fn assign_row(
        &mut self,
        context: &Context,
        (routine, frame): (&Routine, &mut Frame),
        (locals, users): (&[Column<Target>], &[Column<UserTarget>]),
        row: Row,
        arena: &Bump,
    ) -> Attempt<Ending> {
        require(row.len() == locals.len() + users.len(), Declined::Value)?;
        // These come first, because only their assignments can be undone.
        users.iter().try_for_each(|(at, target)| target.assign(context, row[*at]))?;
        let targets = arena.alloc_slice_fill_iter(locals.iter().map(|&(_, target)| target));
        self.assign(routine, frame, targets, arena.alloc_slice_fill_iter(locals.iter().map(|&(at, _)| row[at])), arena)
    }

    /// Assigns variables. Python rounds a decimal only if a handler would catch the note.
    fn assign(
        &mut self,
        routine: &Routine,
        frame: &mut Frame,
        targets: &[Target],
        row: Row,
        arena: &Bump,
    ) -> Attempt<Ending> {
        routine.assign(frame, targets, row, None, arena).map(|()| Ending::Done).or_else(|reason| {
            require(routine.code.find_handler(frame.position, &Condition::rounding()).is_none(), reason)?;
            let mut rounded = Vec::new();
            routine.assign(frame, targets, row, Some(&mut rounded), arena)?;
            let ending = Ending::Rounded(rounded.len());
            self.diagnostics.rounded.append(&mut rounded);
            Ok(ending)
        })
    }

    fn get_client(&mut self) -> Attempt<&mut Client> {
        self.client.as_deref_mut().ok_or(Declined::Program)
    }

    /// Calls `run` with the context of one of the program's statements.
    fn enter<T>(
        &mut self,
        context: &Context,
        part: &Part,
        run: impl FnOnce(&mut Self, &Context) -> Attempt<T>,
    ) -> Attempt<T> {
        let (links, mut flags, mut locks) = (&*part.command.links, self.flags, self.locks);
        let (is_write, has_programs) = (!part.command.writes.is_empty(), !links.programs.is_empty());
        self.charge(STATEMENT_WORK);
        if !self.is_nested {
            locks = locks.for_programs(context, is_write);
            if !(context.options.isolation.locks_gaps() && self.client.as_ref().is_some_and(|it| it.is_in_transaction))
            {
                context.forget_read_lsn();
            }
        }
        if has_programs {
            flags.clock_us = read_clock(flags);
        }
        if let Some(client) = self.client.as_ref().filter(|_| has_programs || part.command.uses_tables()) {
            client.require_no_pending_commit(context)?;
        }
        let session = context.session.as_ref().map(|session| session.nest(&part.scope));
        context.nest(flags, Caller { links, work: self.work, locks }, session, self.may_wait, |inner| run(self, inner))
    }

    fn query<T>(
        &mut self,
        context: &Context,
        part: &Part,
        values: Row,
        arena: &Bump,
        consume: impl FnOnce(&mut Self, &[Row]) -> Attempt<T>,
    ) -> Attempt<T> {
        let program = part.command.program.as_deref().ok_or(Declined::Program)?;
        self.enter(context, part, |session, inner| {
            let state = find_rows(program, inner, arena, values)?;
            session.flags.results.found_rows = Some(state.count_found_rows());
            part.command.assign_variables(context, state.get_result())?;
            consume(session, state.get_result())
        })
    }

    fn evaluate<'b>(
        &mut self,
        context: &Context,
        part: &'b Part,
        values: Row<'b>,
        arena: &'b Bump,
    ) -> Attempt<Value<'b>> {
        let program = part.command.program.as_deref().ok_or(Declined::Program)?;
        if !program.code.tables.is_empty() || !part.command.links.programs.is_empty() {
            let copy = |row: &Row| copy_value(row[0], arena);
            return self.query(context, part, values, arena, |_, rows| Ok(rows.first().map_or(Value::Null, copy)));
        }
        let mut state = State::new(program, arena, values, Vec::new());
        let inner = part.reads_session.then(|| context.for_expression(&part.scope));
        let outcome = Execution { state: &mut state, flags: self.flags, context: inner.as_ref() }.run();
        self.charge(state.work);
        require(outcome?.is_none(), Declined::Value)?;
        Ok(state.get_result().first().map_or(Value::Null, |row| row[0]))
    }

    /// Returns the number of affected rows.
    fn write(&mut self, context: &Context, part: &Part, values: Row, arena: &Bump) -> Attempt<i64> {
        let outcome =
            self.enter(context, part, |_, inner| part.command.run(inner, arena, values, &mut Vec::new(), 0))?;
        let Outcome::Written(written) = outcome else { return Err(Declined::Program) };
        self.flags.results.last_insert_id = written.last_insert_id.or(self.flags.results.last_insert_id);
        Ok(written.affected_rows as i64)
    }

    fn call(
        &mut self,
        context: &Context,
        (routine, frame): (&Routine, &mut Frame),
        step: &Step,
        (inputs, outputs): (&[Target], &[(usize, Target)]),
        arena: &Bump,
    ) -> Attempt<Ending> {
        let callee = step.callee.as_deref().ok_or(Declined::Program)?;
        let mut inner = Frame::new(&callee.code);
        for (part, &target) in step.parts.iter().zip(inputs) {
            let value = self.evaluate(context, part, routine.list_parameters(frame, part, arena)?, arena)?;
            callee.assign(&mut inner, &[target], &[value], None, arena)?;
        }
        let earlier = std::mem::take(&mut self.diagnostics);
        self.diagnostics.replace(None);
        let outcome = self.run_to_end(context, callee, &mut inner).and_then(|()| {
            let ending = match inner.unhandled_count {
                0 => Ending::Done,
                _ if self.diagnostics.rounded.is_empty() => Ending::NoRow,
                count => {
                    let handler = routine.code.find_handler(frame.position, &Condition::rounding());
                    require(handler.is_none(), Declined::Value)?;
                    Ending::Rounded(count)
                }
            };
            let values = outputs.iter().map(|&(at, _)| callee.read(&inner, at, arena)).collect::<Attempt<Vec<_>>>()?;
            let targets: Vec<_> = outputs.iter().map(|&(_, to)| to).collect();
            routine.assign(frame, &targets, &values, None, arena).map(|()| ending)
        });
        outcome.inspect_err(|_| self.diagnostics = earlier)
    }
}

fn is_true(value: Value) -> Attempt<bool> {
    match value {
        Value::Null => Ok(false),
        Value::Int(number) => Ok(number != 0),
        Value::Float(_) | Value::Decimal(_) => Ok(to_double(value).ok_or(Declined::Value)? != 0.0),
        _ => Err(Declined::Value),
    }
}
