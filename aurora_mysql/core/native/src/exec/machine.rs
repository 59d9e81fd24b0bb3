//! Runs the instructions of a program, until it halts or needs something from Python.

use std::hash::{BuildHasher, RandomState};
use std::time::UNIX_EPOCH;

use bumpalo::Bump;

use super::buffer::Buffer;
use super::candidates::{CandidateCursor, Step};
use super::choice::Choices;
use super::cost::{Budget, LoopProgress};
use super::cursor::TableCursor;
use super::estimates::SearchChoices;
use super::functions::Environment;
use super::locking::{LockingCursor, PausedUnion, SuppliedRows};
use super::plan::{BufferId, CallId, CollationId, CursorId, Instruction, Label, RESULT, Register, Search, Test};
pub use super::program::{Program, PureFunction};
use super::{BYTES_PER_WORK, MAX_WORK, ROW_WORK, compare, text_search};
use crate::base::error::Error;
use crate::base::ids::TableId;
use crate::context::panics::{contain, inject};
use crate::context::{Attempt, Declined, SessionFlags, require};
use crate::store::TableSnapshot;
use crate::transaction::context::Context;
use crate::values::{Row, Value, Values, encode_values, temporal};

/// Text outside ASCII takes about this many units of work per byte to weigh.
const COLLATION_WORK_PER_BYTE: usize = 2;
const CALL_WORK: usize = 3;
/// The event loop's calls of Python functions are limited, because it serves no other session meanwhile.
const MAX_PYTHON_CALLS: usize = 100;
const MAX_PYTHON_ARGUMENT_BYTES: usize = 4096;
const PYTHON_CALL_WORK: usize = 200;

#[derive(Default)]
pub enum Cursor<'a> {
    #[default]
    Closed,
    Table(TableCursor<'a>),
    Locking(Box<LockingCursor<'a>>),
    Candidates(Box<CandidateCursor<'a>>),
    /// The number of the next row.
    Buffer(BufferId, usize),
}

/// Where the answer to a request goes.
#[derive(Clone, Copy)]
pub enum Destination {
    Register(Register),
    Buffer(BufferId),
    Cursor(CursorId),
    /// The rows go to `State::supplied`, and the search starts again.
    Search,
}

pub struct Request<'a> {
    /// `None` if a long execution only lets other sessions run.
    pub call: Option<CallId>,
    pub arguments: Row<'a>,
    pub destination: Destination,
}

/// All that an execution keeps while it pauses. Its values point into the program or the arena.
pub struct State<'a> {
    pub program: &'a Program,
    pub arena: &'a Bump,
    pub registers: &'a mut [Value<'a>],
    pub cursors: Vec<Cursor<'a>>,
    /// The progress of each cursor.
    pub(super) loops: &'a mut [LoopProgress],
    pub buffers: Vec<Buffer<'a>>,
    /// The snapshot of each table of the program, unless it is not in the row store.
    pub snapshots: Vec<Option<TableSnapshot>>,
    pub supplied: Option<SuppliedRows<'a>>,
    pub(super) paused_union: Option<Box<PausedUnion<'a>>>,
    pub text_searches: Vec<text_search::TextSearch<'a>>,
    pub choices: Choices,
    pub searches: SearchChoices,
    /// How often the cursors have been asked for a row.
    pub rows_read: usize,
    pub(super) position: usize,
    pub start_time_us: Option<i64>,
    pub work: usize,
    pub max_work: usize,
    pub(super) next_pause: usize,
    pub budget: Option<Budget>,
    /// The result rows that have left their buffer as packets.
    pub taken_rows: usize,
    pub(super) on_failure: Option<Label>,
    /// Space for the collation key that is being computed.
    pub(super) key: Vec<u8>,
    /// The error with which the store has made the execution decline.
    pub failure: Option<Error>,
}

impl<'a> State<'a> {
    pub fn new(program: &'a Program, arena: &'a Bump, params: Row<'a>, snapshots: Vec<Option<TableSnapshot>>) -> Self {
        inject("a read", params);
        let code = &program.code;
        let registers = arena.alloc_slice_fill_copy(code.register_count, Value::Null);
        registers.iter_mut().zip(params).for_each(|(register, value)| *register = *value);
        code.constants.iter().zip(Values(&program.constants)).for_each(|(&at, value)| registers[at] = value);
        Self {
            program,
            arena,
            registers,
            cursors: std::iter::repeat_with(Cursor::default).take(code.cursor_count).collect(),
            loops: arena.alloc_slice_fill_default(code.cursor_count),
            buffers: std::iter::repeat_with(Buffer::default).take(code.buffer_count).collect(),
            snapshots,
            supplied: None,
            paused_union: None,
            text_searches: Vec::new(),
            choices: Choices::default(),
            searches: SearchChoices::default(),
            rows_read: 0,
            position: code.labels[0],
            start_time_us: None,
            work: 0,
            max_work: MAX_WORK,
            next_pause: MAX_WORK,
            budget: None,
            taken_rows: 0,
            on_failure: None,
            key: Vec::new(),
            failure: None,
        }
    }

    pub fn get_result(&self) -> &[Row<'a>] {
        &self.buffers[RESULT].rows
    }

    pub fn take_result(&mut self) -> Vec<Row<'a>> {
        std::mem::take(&mut self.buffers[RESULT].rows)
    }

    pub fn count_result_rows(&self) -> usize {
        self.taken_rows + self.get_result().len()
    }

    pub fn count_found_rows(&self) -> u64 {
        match self.program.code.found_rows.map(|register| self.registers[register]) {
            Some(Value::Int(count)) => count as u64,
            _ => self.count_result_rows() as u64,
        }
    }

    /// Supplies the encoded rows that a request has asked for. A value is one row with one column.
    pub fn answer(&mut self, destination: Destination, rows: &[Vec<u8>]) {
        let rows: Vec<&[u8]> = rows.iter().map(|row| &*self.arena.alloc_slice_copy(row)).collect();
        self.work += rows.iter().map(|row| ROW_WORK + row.len() / BYTES_PER_WORK).sum::<usize>();
        match destination {
            Destination::Register(at) => {
                self.registers[at] = rows.first().and_then(|row| Values(row).next()).unwrap_or(Value::Null);
            }
            Destination::Buffer(at) => self.buffers[at].rows = rows.iter().map(|row| self.decode(row)).collect(),
            Destination::Cursor(at) => self.cursors[at] = Cursor::Table(TableCursor::of_data(&rows, self.arena)),
            Destination::Search => {}
        }
    }

    /// Continues at the label of `OnFailure`, and returns false if there is none.
    pub fn recover(&mut self) -> bool {
        self.on_failure.take().inspect(|&label| self.position = self.program.code.labels[label]).is_some()
    }

    /// Returns the request that lets other sessions run.
    fn pause(&mut self) -> Request<'a> {
        self.next_pause = self.work + MAX_WORK;
        Request { call: None, arguments: &[], destination: Destination::Search }
    }

    pub fn decode(&self, data: &'a [u8]) -> Row<'a> {
        self.decode_mut(data)
    }

    pub fn decode_mut(&self, data: &'a [u8]) -> &'a mut [Value<'a>] {
        bumpalo::collections::Vec::from_iter_in(Values(data), self.arena).into_bump_slice_mut()
    }

    /// Returns the number of a table's snapshot.
    pub fn find_table(&self, table: TableId) -> Attempt<usize> {
        self.program.code.tables.iter().position(|&other| other == table).ok_or(Declined::Value)
    }

    pub fn count_wanted(&self, search: &Search) -> usize {
        match search.wanted.map(|register| self.registers[register]) {
            Some(Value::Int(count)) => usize::try_from(count.max(1)).unwrap_or(usize::MAX),
            _ => usize::MAX,
        }
    }

    pub fn collect(&self, registers: &[Register]) -> Row<'a> {
        self.arena.alloc_slice_fill_iter(registers.iter().map(|&at| self.registers[at]))
    }

    #[inline]
    pub fn charge(&mut self, work: usize) -> Attempt<()> {
        self.work = self.work.saturating_add(work);
        require(self.work <= self.max_work, Declined::ManyRows)
    }

    /// Charges for an operation that reads all of `value`.
    #[inline]
    pub fn charge_for(&mut self, value: Value) -> Attempt<()> {
        self.charge(1 + value.count_bytes() / BYTES_PER_WORK)
    }

    /// Replaces text with its sort key or its equality key, and returns other values unchanged.
    pub fn compute_key(&mut self, collation: CollationId, value: Value<'a>, is_sorted: bool) -> Attempt<Value<'a>> {
        let Value::Text(text) = value else { return Ok(value) };
        self.charge(CALL_WORK + if text.is_ascii() { text.len() / 8 } else { text.len() * COLLATION_WORK_PER_BYTE })?;
        let (collation, key) = (&*self.program.collations[collation], &mut self.key);
        key.clear();
        contain(|| {
            if is_sorted { collation.append_sort_key(key, text) } else { collation.append_equality_key(key, text) }
        })?;
        Ok(Value::Text(self.arena.alloc_slice_copy(key)))
    }
}

/// An execution while it runs.
pub struct Execution<'a, 'r> {
    pub state: &'r mut State<'a>,
    pub flags: SessionFlags,
    /// `None` if the program needs neither locks nor the transaction's own rows.
    pub context: Option<&'r Context<'r>>,
}

/// Returns the microseconds since 1970, unless `SET timestamp` has fixed the session's time.
pub fn read_clock(flags: SessionFlags) -> Option<i64> {
    flags.clock_us.or_else(|| UNIX_EPOCH.elapsed().ok().filter(|_| flags.uses_real_time)?.as_micros().try_into().ok())
}

impl<'a> Execution<'a, '_> {
    /// Continues the program. Returns `None` when it has halted, or a request to `answer` before the next call.
    pub fn run(&mut self) -> Attempt<Option<Request<'a>>> {
        let mut request = self.run_until_request()?;
        for _ in 0..if self.flags.may_call_python { MAX_PYTHON_CALLS } else { 0 } {
            let Some(Request { call: Some(call), arguments, destination }) = request else { break };
            let (function, data) = (self.state.program.functions[call].as_ref(), encode_values(arguments));
            let Some(result) = function.filter(|_| data.len() <= MAX_PYTHON_ARGUMENT_BYTES).and_then(|it| it(&data))
            else {
                break;
            };
            self.state.work += PYTHON_CALL_WORK;
            self.state.answer(destination, &[result]);
            request = self.run_until_request()?;
        }
        Ok(request)
    }

    /// After `Declined::PageWait`, the execution can continue: an instruction changes nothing before it has read its pages.
    fn run_until_request(&mut self) -> Attempt<Option<Request<'a>>> {
        let mut earlier_work = 0;
        let outcome = self.run_instructions(&mut earlier_work);
        if let Err(Declined::PageWait) = outcome {
            (self.state.position, self.state.work) = (self.state.position - 1, earlier_work);
        }
        outcome
    }

    #[inline]
    fn run_instructions(&mut self, earlier_work: &mut usize) -> Attempt<Option<Request<'a>>> {
        use Instruction::*;
        let (program, arena) = (self.state.program, self.state.arena);
        let code = &program.code;
        let SessionFlags { max_string_bytes, results, .. } = self.flags;
        let environment = Environment { arena, zone: &program.zone, max_string_bytes, results };
        let session = self.context.and_then(|context| context.session.as_ref());
        loop {
            let state = &mut *self.state;
            state.charge(1)?;
            let instruction = &code.instructions[state.position];
            (state.position, *earlier_work) = (state.position + 1, state.work);
            let request =
                |call: &CallId, arguments, destination| self::Request { call: Some(*call), arguments, destination };
            let (mut jump, mut is_unfinished) = (None, false);
            match instruction {
                Copy { to, source } => state.registers[*to] = state.registers[*source],
                Increment { to, step } => {
                    let Value::Int(number) = &mut state.registers[*to] else { return Err(Declined::Value) };
                    *number = number.saturating_add((*step).into());
                }
                Call { to, function, arguments: registers, fallback } => {
                    let arguments: &[Value] = match registers[..] {
                        [only] => &[state.registers[only]],
                        [left, right] => &[state.registers[left], state.registers[right]],
                        _ => state.collect(registers),
                    };
                    state.charge(CALL_WORK + arguments.iter().map(Value::count_bytes).sum::<usize>() / 4)?;
                    let compute = || {
                        inject("a function", arguments);
                        function.call(arguments, &environment, session)
                    };
                    let Some(result) = contain(compute)? else {
                        let call = fallback.as_ref().ok_or(Declined::Value)?;
                        return Ok(Some(request(call, state.collect(registers), Destination::Register(*to))));
                    };
                    state.charge_for(result)?;
                    state.registers[*to] = result;
                }
                Compare { to, comparison, left, right } => {
                    let (left, right) = (state.registers[*left], state.registers[*right]);
                    state.work += left.count_bytes().min(right.count_bytes()) / BYTES_PER_WORK;
                    state.registers[*to] =
                        contain(|| compare::test(*comparison, left, right))?.ok_or(Declined::Value)?;
                }
                EqualityKey { to, source, collation } => {
                    state.registers[*to] = state.compute_key(*collation, state.registers[*source], false)?;
                }
                SortKey { to, source, collation } => {
                    state.registers[*to] = state.compute_key(*collation, state.registers[*source], true)?;
                }
                Now { to, digits, call } => {
                    state.start_time_us = state.start_time_us.or_else(|| read_clock(self.flags));
                    let Some(time_us) = state.start_time_us else {
                        return Ok(Some(request(call, &[], Destination::Register(*to))));
                    };
                    state.registers[*to] = Value::DateTime(temporal::truncate(time_us, *digits));
                }
                Random(to) => {
                    let bits = RandomState::new().hash_one(state.work) >> (u64::BITS - f64::MANTISSA_DIGITS);
                    state.registers[*to] = Value::Float(bits as f64 / (1u64 << f64::MANTISSA_DIGITS) as f64);
                }
                Request { to, call, arguments } => {
                    return Ok(Some(request(call, state.collect(arguments), Destination::Register(*to))));
                }
                Invoke { to, name, call, arguments } => {
                    let arguments = state.collect(arguments);
                    match self.context.map(|it| (it.call_function(name, arguments, arena, &mut state.work), it.caller))
                    {
                        Some((Ok(result), _)) => state.registers[*to] = result,
                        Some((Err(reason), Some(_))) => return Err(reason),
                        _ => return Ok(Some(request(call, arguments, Destination::Register(*to)))),
                    }
                }

                Jump(label) if state.work > state.next_pause => {
                    state.position = code.labels[*label];
                    return Ok(Some(state.pause()));
                }
                Jump(label) => jump = Some(label),
                JumpIf { test, value, target } => jump = passes(*test, state.registers[*value])?.then_some(target),
                Once { flag, target } => {
                    jump = (!std::mem::replace(&mut state.registers[*flag], Value::Int(1)).is_null()).then_some(target);
                }
                OnFailure(label) => state.on_failure = *label,
                Choose(choice) => jump = Some(self.choose(choice, self.state.position - 1)?),
                EndChoice => jump = self.end_choice()?,
                Halt => return Ok(None),

                Seek { cursor, search } => {
                    if let Some(request) = self.seek(*cursor, search)? {
                        return Ok(Some(request));
                    }
                }
                SeekBest { cursor, searches } => {
                    if let Some(request) = self.seek_best(*cursor, searches)? {
                        return Ok(Some(request));
                    }
                }
                LockMatch { cursor, skipped } => jump = (!self.lock_match(*cursor)?).then_some(skipped),
                NextRow { cursor, first, width, end } => match self.next_row(*cursor)? {
                    Step::Done(Some(row)) => {
                        self.load(*first, *width, row.data);
                        self.state.record_row(*cursor);
                        jump = self.count_read(*cursor)?;
                    }
                    Step::Done(None) => (jump, self.state.rows_read) = (Some(end), self.state.rows_read + 1),
                    Step::Unfinished => is_unfinished = true,
                },
                TextSearch { to, index, mode, query, refusal } => match state.registers[*query] {
                    Value::Text(text) | Value::Bytes(text) => match self.prepare_text_search(index, *mode, text)? {
                        Step::Done(Some(number)) => self.state.registers[*to] = Value::Int(number as i128),
                        Step::Done(None) => {
                            return Ok(Some(request(
                                refusal,
                                self.state.collect(&[*query]),
                                Destination::Register(*to),
                            )));
                        }
                        Step::Unfinished => is_unfinished = true,
                    },
                    other => state.registers[*to] = other.is_null().then_some(other).ok_or(Declined::Value)?,
                },
                Relevance { to, search, columns } => {
                    let (search, columns) = (state.registers[*search], state.collect(columns));
                    self.state.registers[*to] = contain(|| self.rank(search, columns))??;
                }

                Clear(buffer) => state.buffers[*buffer] = Buffer::default(),
                Append { buffer, values } => {
                    state.charge(values.len())?;
                    let row = state.collect(values);
                    state.buffers[*buffer].rows.push(row);
                }
                Load { buffer, call, arguments } => {
                    return Ok(Some(request(call, state.collect(arguments), Destination::Buffer(*buffer))));
                }
                Unpack { buffer, source, width } => {
                    let Value::Bytes(data @ [_, ..]) = state.registers[*source] else { return Err(Declined::Value) };
                    state.charge(data.len() / 2)?;
                    state.buffers[*buffer].rows = state.decode(data).chunks(*width).collect();
                }
                Find { to, buffer, key, others } => {
                    state.registers[*to] = contain(|| state.find(*buffer, key, others))??
                }
                AppendByKey { buffer, key, values } => state.append_by_key(*buffer, key, values)?,
                Gather { buffer, source, key } => state.gather(*buffer, *source, key)?,
                Sort { buffer, order } => contain(|| state.sort(*buffer, order))??,
                Scan { cursor, buffer } => state.cursors[*cursor] = Cursor::Buffer(*buffer, 0),
                NextBuffered { cursor, values, end } => {
                    jump = (!state.next_buffered(*cursor, values)?).then_some(end);
                }
                CountKey { to, buffer, key, step } => {
                    state.registers[*to] = contain(|| state.count_key(*buffer, key, *step))??
                }

                Group { buffer, key, saved, aggregate_count } => {
                    contain(|| state.select_group(*buffer, key, saved, *aggregate_count))??
                }
                Accumulate { buffer, number, aggregate } => contain(|| state.accumulate(*buffer, *number, aggregate))??,
                FinishGroups { buffer, functions } => contain(|| state.finish_groups(*buffer, functions))??,
                Window { buffer, window } => contain(|| state.compute_window(*buffer, window))??,
            }
            if let Some(label) = jump {
                self.state.position = code.labels[*label];
            } else if is_unfinished {
                self.state.position -= 1;
                if self.state.work > self.state.next_pause {
                    return Ok(Some(self.state.pause()));
                }
            }
        }
    }

    /// Opens a cursor, or returns the request for the rows of a table that is not in the row store.
    pub fn seek(&mut self, at: CursorId, search: &'a Search) -> Attempt<Option<Request<'a>>> {
        self.trace_seek(at, search)?;
        let scan = &search.scans[0];
        if scan.ranges[0].is_inequality
            && let Ok(snapshot) = self.get_snapshot(&scan.index)
        {
            self.update_own_index(&snapshot, &scan.index)?; // The ranges depend on the texts of the own rows too.
        }
        self.state.loops[at] = LoopProgress::new(self.state.count_wanted(search));
        let opened = match &search.locking {
            Some(locking) => self.open_locking(search, locking)?.map(|cursor| Cursor::Locking(Box::new(cursor))),
            None if !search.inverted.is_empty() => Some(Cursor::Candidates(Box::new(self.open_inverted(search)?))),
            None => self.open_search(search)?.map(Cursor::Table),
        };
        if let Some(cursor) = opened {
            self.state.cursors[at] = cursor;
            return Ok(None);
        }
        let (call, arguments, destination) = if let Some(locking) = &search.locking {
            self.state.position -= 1;
            (locking.supply, self.describe_ranges(search)?, Destination::Search)
        } else {
            let (call, key) = search.fetch.as_ref().ok_or(Declined::NotInRowStore)?;
            (*call, self.state.collect(key), Destination::Cursor(at))
        };
        Ok(Some(Request { call: Some(call), arguments, destination }))
    }

    /// Decodes the first `width` columns of a stored row into registers.
    fn load(&mut self, first: Register, width: usize, data: &'a [u8]) {
        self.state.work += width;
        self.state.registers[first..][..width].iter_mut().zip(Values(data)).for_each(|(at, value)| *at = value);
    }
}

#[inline]
fn passes(test: Test, value: Value) -> Attempt<bool> {
    Ok(match (test, value) {
        (Test::Null, _) => value.is_null(),
        (Test::NotNull, _) => !value.is_null(),
        (_, Value::Null) => matches!(test, Test::NotTrue),
        (_, Value::Int(number)) => (number != 0) == matches!(test, Test::True),
        _ => return Err(Declined::Value),
    })
}
