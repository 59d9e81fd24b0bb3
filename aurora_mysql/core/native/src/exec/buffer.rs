//! Row buffers, which hold results, sorted rows, groups and the keys of DISTINCT.

use std::cmp::Ordering;

use foldhash::HashMap;

use super::BYTES_PER_WORK;
use super::compare::{ascending, compare, encode_key, sort};
use super::grouping::Accumulator;
use super::machine::{Cursor, State};
use super::plan::{BufferId, CursorId, Register};
use crate::context::{Attempt, Declined, require};
use crate::values::{Row, Value};

/// The work of encoding a key, and of hashing or sorting it.
pub const KEY_WORK: usize = 10;

#[derive(Default)]
pub struct Buffer<'a> {
    pub rows: Vec<Row<'a>>,
    /// A count or a group's number for each key.
    pub keys: HashMap<Vec<u8>, usize>,
    /// After `append_by_key`, the positions of the rows that have each key, by the key's number.
    pub positions: Vec<Vec<usize>>,
    /// The aggregates of all groups, and the position of the selected group's first one.
    pub accumulators: Vec<Accumulator<'a>>,
    pub selected: usize,
    /// Once `find` has sorted the rows, the number of those without NULL in their key. They come first.
    pub complete_keys: Option<usize>,
    /// Those keys, if each is one integer. A search among them follows no pointers.
    pub integer_keys: Option<Vec<i64>>,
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

    pub fn append_by_key(&mut self, buffer: BufferId, key: &[Register], values: &[Register]) -> Attempt<()> {
        let Some(key) = self.encode_strings(key)? else { return Ok(()) };
        self.charge(values.len())?;
        let row = self.collect(values);
        let Buffer { rows, keys, positions, .. } = &mut self.buffers[buffer];
        let number = *keys.entry(key).or_insert(positions.len());
        positions.resize_with(keys.len(), Vec::new);
        positions[number].push(rows.len());
        rows.push(row);
        Ok(())
    }

    pub fn gather(&mut self, buffer: BufferId, source: BufferId, key: &[Register]) -> Attempt<()> {
        let key = self.encode_strings(key)?;
        let Buffer { rows, keys, positions, .. } = &self.buffers[source];
        let found = key.and_then(|key| keys.get(&key)).map_or(&[][..], |&number| &positions[number]);
        self.buffers[buffer].rows = found.iter().map(|&at| rows[at]).collect();
        self.charge(self.buffers[buffer].rows.len())
    }

    /// Returns a key in which a text equals its bytes, as in a comparison, or `None` if a value is NULL.
    fn encode_strings(&mut self, registers: &[Register]) -> Attempt<Option<Vec<u8>>> {
        let mut key = Vec::new();
        for &at in registers {
            match self.registers[at] {
                Value::Text(data) | Value::Bytes(data) => {
                    key.extend_from_slice(&data.len().to_le_bytes());
                    key.extend_from_slice(data);
                }
                Value::Null => return Ok(None),
                _ => return Err(Declined::Value),
            }
        }
        self.charge(KEY_WORK + key.len() / BYTES_PER_WORK)?;
        Ok(Some(key))
    }

    /// Runs `Instruction::Find`.
    pub fn find(&mut self, buffer: BufferId, key: &[Register], others: &[Register]) -> Attempt<Value<'a>> {
        let key = self.collect(key);
        let complete = self.buffers[buffer].complete_keys.map_or_else(|| self.sort_by_key(buffer, key.len()), Ok)?;
        let (rows, mut is_comparable) = (&self.buffers[buffer].rows, true);
        let mut compare_with_key = |row: Row| {
            let ordering = compare_known(row, key);
            is_comparable &= ordering.is_some();
            ordering.unwrap_or(Ordering::Less)
        };
        let (sorted, unsure) = rows.split_at(if key.iter().any(Value::is_null) { 0 } else { complete });
        let first = match self.buffers[buffer].integer_keys.as_ref().zip(to_integer(key)) {
            Some((keys, wanted)) => {
                let at = keys.partition_point(|&other| other < wanted);
                sorted.get(at).filter(|_| keys[at] == wanted)
            }
            None => sorted.get(sorted.partition_point(|row| compare_with_key(row).is_lt())),
        };
        self.work += KEY_WORK + key.iter().map(Value::count_bytes).sum::<usize>() / BYTES_PER_WORK;
        let result = if let Some(row) = first.filter(|row| compare_with_key(row).is_eq()) {
            others.iter().zip(&row[key.len()..]).for_each(|(&at, value)| self.registers[at] = *value);
            Value::Int(1)
        } else {
            let undecided = unsure.iter().position(|row| compare_with_key(row).is_eq());
            self.work += undecided.unwrap_or(unsure.len());
            undecided.map_or(Value::Int(0), |_| Value::Null)
        };
        is_comparable.then_some(result).ok_or(Declined::Value)
    }

    /// Sorts a buffer stably by its first columns, and returns `complete_keys`.
    fn sort_by_key(&mut self, buffer: BufferId, width: usize) -> Attempt<usize> {
        self.charge(self.buffers[buffer].rows.len() * width * KEY_WORK)?;
        let buffer = &mut self.buffers[buffer];
        let has_null = |row: &Row| row[..width].iter().any(Value::is_null);
        buffer.rows.sort_by_key(has_null);
        let complete = buffer.rows.partition_point(|row| !has_null(row));
        // Doubles and exact numbers have no common order, because several integers may equal one double.
        let is_alike = |(&one, &other): (&Value, &Value)| {
            matches!(one, Value::Float(_)) == matches!(other, Value::Float(_)) && compare(one, other).is_some()
        };
        let rows = &mut buffer.rows[..complete];
        require(rows.iter().all(|row| row[..width].iter().zip(rows[0]).all(is_alike)), Declined::Value)?;
        if rows.iter().all(|row| to_integer(&row[..width]).is_some()) {
            rows.sort_by_cached_key(|row| to_integer(&row[..width]));
            buffer.integer_keys = rows.iter().map(|row| to_integer(&row[..width])).collect();
        } else {
            rows.sort_by(|one, other| compare_known(one, &other[..width]).unwrap_or(Ordering::Equal));
        }
        Ok(*buffer.complete_keys.insert(complete))
    }

    /// Returns a copy of `row` with more values.
    pub fn extend_row(&self, row: Row<'a>, more: &[Value<'a>]) -> Row<'a> {
        let width = row.len();
        self.arena.alloc_slice_fill_with(width + more.len(), |at| if at < width { row[at] } else { more[at - width] })
    }
}

#[inline]
fn to_integer(key: &[Value]) -> Option<i64> {
    if let [Value::Int(number)] = *key { number.try_into().ok() } else { None }
}

/// Compares the start of a row with a key, apart from the columns in which either has NULL.
#[inline]
fn compare_known(row: &[Value], key: &[Value]) -> Option<Ordering> {
    let pairs = row.iter().zip(key).filter(|(one, other)| !one.is_null() && !other.is_null());
    pairs
        .map(|(&one, &other)| compare(one, other))
        .find(|it| *it != Some(Ordering::Equal))
        .unwrap_or(Some(Ordering::Equal))
}
