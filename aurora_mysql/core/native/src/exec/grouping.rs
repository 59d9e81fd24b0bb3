//! Computes groups and their aggregates. Groups keep the order of their first rows.

use std::collections::BTreeSet;

use bumpalo::Bump;

use super::buffer::KEY_WORK;
use super::compaction::{copy_value, measure_key};
use super::compare::{ascending, compare, encode_key};
use super::machine::State;
use super::plan::{Aggregate, AggregateFunction, BufferId, Register};
use super::{BYTES_PER_WORK, MAX_WORK};
use crate::context::{Attempt, Declined};
use crate::values::Value;
use crate::values::decimal::Decimal;

#[derive(Clone, Default)]
enum Total<'a> {
    #[default]
    Empty,
    Exact(Decimal),
    Double(f64),
    Bits(u64),
    /// The mean, and the sum of the squared distances from it.
    Moments(f64, f64),
    /// The value that sorts first, and the value by which it sorts.
    First(Value<'a>, Value<'a>),
    /// Each text with its sort key.
    Texts(Vec<(Vec<u8>, &'a [u8])>),
}

#[derive(Clone, Default)]
pub struct Accumulator<'a> {
    count: u64,
    total: Total<'a>,
    seen: BTreeSet<Vec<u8>>,
}

impl<'a> Accumulator<'a> {
    /// Adds the aggregate's value in `row`, and returns the work that this took, or `None` after an overflow.
    pub fn add(&mut self, aggregate: &Aggregate, row: &[Value<'a>]) -> Option<usize> {
        use AggregateFunction::*;
        let (value, mut work) = (row[aggregate.value], 2);
        if value.is_null() || aggregate.distinct.iter().any(|&at| row[at].is_null()) {
            return Some(work);
        }
        if !aggregate.distinct.is_empty() {
            let key = encode_key(row, ascending(&aggregate.distinct));
            work += KEY_WORK + key.len() / BYTES_PER_WORK;
            if !self.seen.insert(key) {
                return Some(work);
            }
        }
        self.count += 1;
        self.total = match (&aggregate.function, std::mem::take(&mut self.total), value) {
            (Count, ..) => Total::Empty,
            (Sum, Total::Double(sum), Value::Float(number)) => Total::Double(sum + number),
            (Sum, _, Value::Float(number)) => Total::Double(0.0 + number),
            (Sum, Total::Exact(sum), _) => Total::Exact(sum.add(Decimal::from_value(value)?)?),
            (Sum, ..) => Total::Exact(Decimal::from_value(value)?),
            (First, total, _) => {
                let &(at, descends) = aggregate.order.first()?;
                let wins = |other| compare(row[at], other).map(|by| if descends { by.is_gt() } else { by.is_lt() });
                match total {
                    Total::First(_, key) if !wins(key)? => total,
                    _ => Total::First(value, row[at]),
                }
            }
            (Join(_), total, Value::Text(text) | Value::Bytes(text)) => {
                let mut texts = if let Total::Texts(texts) = total { texts } else { Vec::new() };
                let key = encode_key(row, aggregate.order.iter().copied());
                work += KEY_WORK + (key.len() + text.len()) / BYTES_PER_WORK;
                texts.push((key, text));
                Total::Texts(texts)
            }
            (BitAnd, Total::Bits(bits), Value::Int(number)) => Total::Bits(bits & number as u64),
            (BitOr, Total::Bits(bits), Value::Int(number)) => Total::Bits(bits | number as u64),
            (BitXor, Total::Bits(bits), Value::Int(number)) => Total::Bits(bits ^ number as u64),
            (BitAnd | BitOr | BitXor, _, Value::Int(number)) => Total::Bits(number as u64),
            (VarPop | VarSamp, Total::Moments(mean, squares), Value::Float(number)) => {
                let next_mean = mean + (number - mean) / self.count as f64;
                Total::Moments(next_mean, squares + (number - mean) * (number - next_mean))
            }
            (VarPop | VarSamp, _, Value::Float(number)) => Total::Moments(number, 0.0),
            _ => return None,
        };
        Some(work)
    }

    pub fn count_bytes(&self) -> usize {
        let total_bytes = match &self.total {
            Total::First(value, key) => value.count_bytes() + key.count_bytes(),
            Total::Texts(texts) => texts.iter().map(|(key, text)| measure_key(key) + text.len()).sum(),
            _ => 0,
        };
        size_of::<Self>() + total_bytes + self.seen.iter().map(measure_key).sum::<usize>()
    }

    pub fn relocate(self, arena: &Bump) -> Accumulator<'_> {
        let total = match self.total {
            Total::Empty => Total::Empty,
            Total::Exact(sum) => Total::Exact(sum),
            Total::Double(sum) => Total::Double(sum),
            Total::Bits(bits) => Total::Bits(bits),
            Total::Moments(mean, squares) => Total::Moments(mean, squares),
            Total::First(value, key) => Total::First(copy_value(value, arena), copy_value(key, arena)),
            Total::Texts(texts) => {
                Total::Texts(texts.into_iter().map(|(key, text)| (key, &*arena.alloc_slice_copy(text))).collect())
            }
        };
        Accumulator { count: self.count, total, seen: self.seen }
    }

    pub fn finish(&self, function: &AggregateFunction, arena: &'a Bump) -> Option<Value<'a>> {
        use AggregateFunction::*;
        let finite = |number: f64| number.is_finite().then_some(Value::Float(number));
        Some(match (function, &self.total) {
            (Count, _) => Value::Int(self.count.into()),
            (_, Total::Exact(sum)) => sum.to_value(arena)?,
            (_, Total::Double(sum)) => finite(*sum)?,
            (_, Total::Bits(bits)) => Value::Int((*bits).into()),
            (_, Total::First(value, _)) => *value,
            (BitAnd, _) => Value::Int(u64::MAX.into()),
            (BitOr | BitXor, _) => Value::Int(0),
            (VarPop, Total::Moments(_, squares)) => finite(squares / self.count as f64)?,
            (VarSamp, Total::Moments(_, squares)) if self.count > 1 => finite(squares / (self.count - 1) as f64)?,
            (Join(separator), Total::Texts(texts)) => {
                if separator.len().saturating_mul(texts.len()) > MAX_WORK * BYTES_PER_WORK {
                    return None;
                }
                let mut sorted: Vec<_> = texts.iter().collect();
                sorted.sort_by_key(|(key, _)| key);
                let texts: Vec<_> = sorted.iter().map(|(_, text)| *text).collect();
                Value::Text(arena.alloc_slice_copy(&texts.join(separator.as_bytes())))
            }
            _ => Value::Null,
        })
    }
}

impl State<'_> {
    pub fn select_group(&mut self, at: BufferId, key: &[Register], saved: &[Register], count: usize) -> Attempt<()> {
        let groups = self.buffers[at].rows.len();
        let number = if key.is_empty() {
            0
        } else {
            let key = self.encode_registers(key)?;
            *self.buffers[at].keys.entry(key).or_insert(groups)
        };
        if number == groups {
            self.charge(saved.len() + 4 * count)?;
            let (row, buffer) = (self.collect(saved), &mut self.buffers[at]);
            buffer.rows.push(row);
            buffer.accumulators.resize_with((groups + 1) * count, Accumulator::default);
        }
        self.buffers[at].selected = number * count;
        Ok(())
    }

    pub fn accumulate(&mut self, at: BufferId, number: usize, aggregate: &Aggregate) -> Attempt<()> {
        let buffer = &mut self.buffers[at];
        let work = buffer.accumulators[buffer.selected + number].add(aggregate, self.registers);
        self.charge(work.ok_or(Declined::Value)?)
    }

    pub fn finish_groups(&mut self, at: BufferId, functions: &[AggregateFunction]) -> Attempt<()> {
        let accumulators = std::mem::take(&mut self.buffers[at].accumulators);
        for (number, group) in accumulators.chunks(functions.len().max(1)).enumerate() {
            let results = group.iter().zip(functions).map(|(one, function)| one.finish(function, self.arena));
            let results = results.collect::<Option<Vec<_>>>().ok_or(Declined::Value)?;
            results.iter().try_for_each(|&value| self.charge_for(value))?;
            self.buffers[at].rows[number] = self.extend_row(self.buffers[at].rows[number], &results);
        }
        Ok(())
    }
}
