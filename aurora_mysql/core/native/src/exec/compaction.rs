//! Bounds the memory of a long execution, by moving the values that it still needs to a new arena.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bumpalo::Bump;

use super::buffer::Buffer;
use super::grouping::Accumulator;
use super::machine::{Cursor, Program, State};
use super::plan::{Instruction, Search};
use crate::context::{Attempt, Declined, require};
use crate::values::{Row, Value};

/// The limits on the rows and keys that one execution keeps, and all together. DuckDB can spill larger ones to disk.
const MAX_KEPT_BYTES: usize = 32 << 20;
const MAX_TOTAL_KEPT_BYTES: usize = 128 << 20;
/// An arena of this size stays in the processor's cache.
const MIN_COMPACTED_BYTES: usize = 256 << 10;
pub const NEW_ARENA_BYTES: usize = 2 * MIN_COMPACTED_BYTES;
/// Keys outside the arena grow too, by no more than about this many bytes for a unit of work.
const KEY_BYTES_PER_WORK: usize = 4;

static TOTAL_KEPT_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The memory that an execution kept at its last compaction.
#[derive(Default)]
pub struct Reservation {
    size_bytes: usize,
    work: usize,
}

impl Reservation {
    /// Returns whether the state should move to a new arena now. Declines if it keeps too much.
    pub fn renew_if_due(&mut self, state: &State) -> Attempt<bool> {
        let used_bytes = state.arena.allocated_bytes() - state.arena.chunk_capacity();
        let size_bytes = used_bytes.max((state.work - self.work) * KEY_BYTES_PER_WORK);
        if size_bytes < MIN_COMPACTED_BYTES + 2 * self.size_bytes {
            return Ok(false);
        }
        let size_bytes = measure_row(state.registers) + state.buffers.iter().map(Buffer::count_bytes).sum::<usize>();
        TOTAL_KEPT_BYTES.fetch_add(size_bytes, Relaxed);
        *self = Self { size_bytes, work: state.work };
        // A list takes less than a byte for each unit of its work.
        let list_bytes = state.budget.map_or(0, |budget| budget.list_work.min(2 * MAX_KEPT_BYTES));
        let fits = size_bytes <= MAX_KEPT_BYTES + list_bytes && TOTAL_KEPT_BYTES.load(Relaxed) <= MAX_TOTAL_KEPT_BYTES;
        require(fits || size_bytes < MIN_COMPACTED_BYTES, Declined::ManyRows)?;
        Ok(used_bytes > size_bytes + size_bytes / 2)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.size_bytes > 0 {
            TOTAL_KEPT_BYTES.fetch_sub(self.size_bytes, Relaxed);
        }
    }
}

pub fn measure_row(row: &[Value]) -> usize {
    size_of::<Row>() + size_of_val(row) + row.iter().map(Value::count_bytes).sum::<usize>()
}

pub fn measure_key(key: &Vec<u8>) -> usize {
    size_of_val(key) + key.capacity()
}

pub fn copy_value<'b>(value: Value, arena: &'b Bump) -> Value<'b> {
    match value {
        Value::Text(data) => Value::Text(arena.alloc_slice_copy(data)),
        Value::Bytes(data) => Value::Bytes(arena.alloc_slice_copy(data)),
        Value::Decimal(data) => Value::Decimal(arena.alloc_slice_copy(data)),
        Value::Null => Value::Null,
        Value::Int(number) => Value::Int(number),
        Value::Float(number) => Value::Float(number),
        Value::Date(days) => Value::Date(days),
        Value::DateTime(time_us) => Value::DateTime(time_us),
        Value::Time(time_us) => Value::Time(time_us),
    }
}

fn copy_row<'b>(row: &[Value], arena: &'b Bump) -> &'b mut [Value<'b>] {
    arena.alloc_slice_fill_iter(row.iter().map(|&value| copy_value(value, arena)))
}

/// Returns one of the program's searches with the program's lifetime.
fn find_search<'b>(program: &'b Program, search: &Search) -> &'b Search {
    let mut searches = program.code.instructions.iter().flat_map(|instruction| match instruction {
        Instruction::Seek { search, .. } => std::slice::from_ref(&**search),
        Instruction::SeekBest { searches, .. } => searches,
        _ => &[],
    });
    searches.find(|&other| std::ptr::eq(other, search)).expect("only these instructions open a cursor")
}

impl Buffer<'_> {
    fn count_bytes(&self) -> usize {
        let rows = self.rows.iter().copied().map(measure_row);
        rows.chain(self.keys.keys().map(measure_key))
            .chain(self.positions.iter().map(|list| size_of_val(list) + size_of_val(&list[..])))
            .chain(self.accumulators.iter().map(Accumulator::count_bytes))
            .sum()
    }

    fn relocate(self, arena: &Bump) -> Buffer<'_> {
        Buffer {
            rows: self.rows.into_iter().map(|row| &*copy_row(row, arena)).collect(),
            keys: self.keys,
            positions: self.positions,
            complete_keys: self.complete_keys,
            integer_keys: self.integer_keys,
            accumulators: self.accumulators.into_iter().map(|one| one.relocate(arena)).collect(),
            selected: self.selected,
        }
    }
}

impl State<'_> {
    /// Returns a paused state with a budget in another arena. `program` is the same program.
    pub fn relocate<'b>(&mut self, program: &'b Program, arena: &'b Bump) -> State<'b> {
        let move_cursor = |cursor: Cursor| match cursor {
            Cursor::Closed => Cursor::Closed,
            Cursor::Buffer(buffer, next) => Cursor::Buffer(buffer, next),
            Cursor::Table(cursor) => Cursor::Table(cursor.move_to(arena, |search| find_search(program, search))),
            Cursor::Locking(_) | Cursor::Candidates(_) => unreachable!("such programs have no budget"),
        };
        State {
            program,
            arena,
            registers: copy_row(self.registers, arena),
            cursors: self.cursors.drain(..).map(move_cursor).collect(),
            loops: arena.alloc_slice_copy(self.loops),
            buffers: self.buffers.drain(..).map(|buffer| buffer.relocate(arena)).collect(),
            snapshots: std::mem::take(&mut self.snapshots),
            supplied: None,
            paused_union: None,
            text_searches: Vec::new(),
            choices: std::mem::take(&mut self.choices),
            searches: std::mem::take(&mut self.searches),
            rows_read: self.rows_read,
            position: self.position,
            start_time_us: self.start_time_us,
            work: self.work,
            max_work: self.max_work,
            next_pause: self.next_pause,
            budget: self.budget,
            taken_rows: self.taken_rows,
            on_failure: self.on_failure,
            key: Vec::new(),
            failure: None,
        }
    }
}
