//! Row buffers, which hold results, sorted rows, groups and the keys of DISTINCT.

use foldhash::HashMap;

use super::compare::{ascending, encode_key, sort};
use super::grouping::Accumulator;
use super::machine::{Cursor, State};
use super::plan::{BufferId, CursorId, Register};
use super::{BYTES_PER_WORK, Row};
use crate::context::{Attempt, Declined};
use crate::value::Value;

/// The work of encoding a key, and of hashing or sorting it.
pub const KEY_WORK: usize = 10;

#[derive(Default)]
pub struct Buffer<'a> {
    pub rows: Vec<Row<'a>>,
    /// A count or a group's number for each key.
    pub keys: HashMap<Vec<u8>, usize>,
    /// The aggregates of all groups, and the position of the selected group's first one.
    pub accumulators: Vec<Accumulator<'a>>,
    pub selected: usize,
}

impl<'a> State<'a> {
    pub fn encode_registers(&mut self, registers: &[Register]) -> Attempt<Vec<u8>> {
        let key = encode_key(self.registers, ascending(registers));
        self.charge(KEY_WORK + key.len() / BYTES_PER_WORK)?;
        Ok(key)
    }

    pub fn sort(&mut self, buffer: BufferId, order: &[(usize, bool)]) -> Attempt<()> {
        let rows = &self.buffers[buffer].rows;
        if rows.len() > 1 {
            let key_bytes = rows.iter().flat_map(|row| order.iter().map(|(at, _)| row[*at].count_bytes() + 8));
            self.charge(rows.len() * KEY_WORK + key_bytes.sum::<usize>() / BYTES_PER_WORK)?;
            sort(&mut self.buffers[buffer].rows, order);
        }
        Ok(())
    }

    /// Copies the cursor's next row into `registers`. Returns false after the last row.
    pub fn next_buffered(&mut self, cursor: CursorId, registers: &[Register]) -> Attempt<bool> {
        let Cursor::Buffer(buffer, next) = &mut self.cursors[cursor] else { return Err(Declined::Value) };
        let Some(row) = self.buffers[*buffer].rows.get(*next) else { return Ok(false) };
        *next += 1;
        registers.iter().zip(*row).for_each(|(&at, value)| self.registers[at] = *value);
        self.work += registers.len() / 2;
        Ok(true)
    }

    pub fn count_key(&mut self, buffer: BufferId, key: &[Register], step: i64) -> Attempt<Value<'a>> {
        let key = self.encode_registers(key)?;
        let keys = &mut self.buffers[buffer].keys;
        let counter = if step > 0 { Some(keys.entry(key).or_default()) } else { keys.get_mut(&key) };
        let count = counter.map_or(0, |count| std::mem::replace(count, count.saturating_add_signed(step as isize)));
        Ok(Value::Int(count as i128))
    }

    /// Returns a copy of `row` with more values.
    pub fn extend_row(&self, row: Row<'a>, more: &[Value<'a>]) -> Row<'a> {
        let width = row.len();
        self.arena.alloc_slice_fill_with(width + more.len(), |at| if at < width { row[at] } else { more[at - width] })
    }
}
