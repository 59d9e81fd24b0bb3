//! Turns the values of a search into ranges of an index's keys.

use super::ROW_WORK;
use super::machine::State;
use super::plan::{Choices, Index, IndexScan, KeyPart, Range, Register};
use crate::collation::trim_spaces;
use crate::context::{Attempt, Declined};
use crate::store::Table;
use crate::store::scan::KeyRange;
use crate::values::decimal::{Decimal, Rounding, to_double};
use crate::values::key::{self, AFTER_PREFIX, MAX_SORT_KEY_BYTES};
use crate::values::{Kind, Row, Value};

/// Above this, several integers are equal to one double.
const MAX_EXACT_DOUBLE: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
/// So many ranges are first sorted by abbreviations, because comparing their keys would miss the processor's cache.
const MIN_PRESORTED_RANGES: usize = 256;

/// Returns a number that sorts like the start of a key.
fn abbreviate(key: &[u8]) -> u128 {
    u128::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
}

/// Encodes normalized values of the first columns of an index.
pub fn encode_key(index: &Index, values: &[Value]) -> Attempt<Vec<u8>> {
    let mut encoded = Vec::with_capacity(32);
    index.parts.iter().zip(values).try_for_each(|(part, &value)| append(&mut encoded, part, value))?;
    Ok(encoded)
}

fn append(encoded: &mut Vec<u8>, part: &KeyPart, value: Value) -> Attempt<()> {
    match (part.kind, value) {
        (Kind::Date | Kind::DateTime, Value::Date(_) | Value::DateTime(_))
        | (Kind::Text | Kind::Bytes, Value::Text(_) | Value::Bytes(_)) => key::append_unchecked(encoded, value),
        _ => key::append(encoded, part.kind, value).map_err(|_| Declined::Value)?,
    }
    Ok(())
}

/// Returns the entries that start with normalized values.
pub fn make_prefix_range(index: &Index, values: &[Value]) -> Attempt<KeyRange> {
    let start = encode_key(index, values)?;
    if index.is_whole_key && values.len() == index.parts.len() {
        return Ok(KeyRange::Point(start));
    }
    let end = [&start, &AFTER_PREFIX[..]].concat();
    Ok(KeyRange::Between(start, end))
}

impl<'a> State<'a> {
    /// Returns the form in which an index stores a value of its column.
    pub fn normalize(&mut self, part: &KeyPart, value: Value<'a>) -> Attempt<Value<'a>> {
        let Some(collation) = part.collation else { return Ok(value) };
        Ok(match self.compute_key(collation, value, part.is_sorted)? {
            Value::Text(key) if part.is_sorted => Value::Text(&key[..key.len().min(MAX_SORT_KEY_BYTES)]),
            other => other,
        })
    }

    /// Returns the normalized value of a column's type that is nearest to `value`, and whether the two are equal.
    fn convert(&mut self, part: &KeyPart, value: Value<'a>, rounding: Rounding) -> Attempt<(Value<'a>, bool)> {
        let converted = match (part.kind, value) {
            (Kind::Int | Kind::Unsigned, Value::Float(number)) if number.abs() < MAX_EXACT_DOUBLE => {
                let whole = if rounding == Rounding::Floor { number.floor() } else { number.ceil() };
                Some((Value::Int(whole as i128), whole == number))
            }
            (Kind::Int | Kind::Unsigned, Value::Decimal(_)) => Decimal::from_value(value)
                .and_then(|exact| Some((Value::Int(exact.round(0, rounding)?.units), exact.rescale(0).is_some()))),
            (Kind::Decimal, Value::Int(_) | Value::Float(_)) => {
                Decimal::from_number(value).and_then(|exact| Some((exact.to_value(self.arena)?, true)))
            }
            (Kind::Float, Value::Int(_) | Value::Decimal(_)) => to_double(value).map(|it| (Value::Float(it), true)),
            _ => {
                let key = self.normalize(part, value)?;
                Some((key, !part.is_sorted || key.count_bytes() < MAX_SORT_KEY_BYTES))
            }
        };
        converted.ok_or(Declined::Value)
    }

    /// Returns the combinations of the values of the first columns: normalized if `is_for_index`, or else as given.
    pub fn list_prefixes(&mut self, index: &Index, prefix: &[Choices], is_for_index: bool) -> Attempt<Vec<Row<'a>>> {
        // Each prefix remembers its row of the last buffer whose column was taken.
        let (mut prefixes, mut last_buffer) = (vec![(Row::default(), 0)], None);
        for (part, choices) in index.parts.iter().zip(prefix) {
            let (given, earlier) = (self.list_choices(choices), std::mem::take(&mut prefixes));
            let buffer = if let Choices::Column { buffer, .. } = *choices { Some(buffer) } else { None };
            let accept = |state: &mut Self, value: Value<'a>| -> Attempt<_> {
                if value.is_null() && !matches!(choices, Choices::NullSafe(_)) {
                    return Ok(None);
                }
                let (value, is_equal) =
                    if is_for_index { state.convert(part, value, Rounding::Floor)? } else { (value, true) };
                Ok((is_equal || part.is_sorted).then_some(value))
            };
            if buffer.is_some() && buffer == last_buffer {
                self.charge(earlier.len() * ROW_WORK)?;
                for (prefix, row) in earlier {
                    prefixes.extend(accept(self, given[row])?.map(|value| (self.extend_row(prefix, &[value]), row)));
                }
                continue;
            }
            self.charge(earlier.len().saturating_mul(given.len()).saturating_mul(ROW_WORK))?;
            for (number, &value) in given.iter().enumerate() {
                if let Some(value) = accept(self, value)? {
                    let extend =
                        |&(prefix, row): &_| (self.extend_row(prefix, &[value]), buffer.map_or(row, |_| number));
                    prefixes.extend(earlier.iter().map(extend));
                }
            }
            last_buffer = buffer.or(last_buffer);
        }
        Ok(prefixes.into_iter().map(|(prefix, _)| prefix).collect())
    }

    #[inline]
    fn list_choices(&self, choices: &Choices) -> Row<'a> {
        let list_column = |at: usize, column: usize| {
            self.arena.alloc_slice_fill_iter(self.buffers[at].rows.iter().map(|row| row[column]))
        };
        match *choices {
            Choices::Values(ref registers) => self.collect(registers),
            Choices::NullSafe(register) => self.collect(&[register]),
            Choices::Buffer(at) => list_column(at, 0),
            Choices::Column { buffer, column } => list_column(buffer, column),
        }
    }

    /// Returns true if a searched text may have the sort key of a text that is not equal to it.
    pub fn has_ambiguous_text(&self, scan: &IndexScan) -> bool {
        scan.ranges.iter().flat_map(|range| scan.index.parts.iter().zip(&range.prefix)).any(|(part, choices)| {
            let Some(collation) = part.collation.map(|at| &self.program.collations[at]) else { return false };
            self.list_choices(choices)
                .iter()
                .any(|value| matches!(value, Value::Text(text) if collation.is_ambiguous(text)))
        })
    }

    /// Returns disjoint ranges in ascending order.
    pub fn list_ranges(&mut self, scan: &IndexScan) -> Attempt<Vec<KeyRange>> {
        let mut ranges = Vec::new();
        for range in &scan.ranges {
            for prefix in self.list_prefixes(&scan.index, &range.prefix, true)? {
                ranges.extend(self.make_range(&scan.index, prefix, range)?);
            }
        }
        if ranges.len() >= MIN_PRESORTED_RANGES {
            ranges.sort_by_cached_key(|range| abbreviate(range.get_start()));
        }
        ranges.sort_by(|one, other| one.get_start().cmp(other.get_start()));
        if ranges.iter().any(|range| matches!(range, KeyRange::Between(..))) {
            for range in &mut ranges {
                if let KeyRange::Point(key) = range {
                    *range = KeyRange::Between(key.clone(), [key, &AFTER_PREFIX[..]].concat());
                }
            }
        }
        ranges.dedup_by(|later, earlier| match (earlier, later) {
            (KeyRange::Between(_, end), KeyRange::Between(start, later_end)) if *start <= *end => {
                if later_end > end {
                    std::mem::swap(end, later_end);
                }
                true
            }
            (KeyRange::Point(one), KeyRange::Point(other)) => one == other,
            _ => false,
        });
        Ok(ranges)
    }

    fn make_range(&mut self, index: &Index, prefix: Row, range: &Range) -> Attempt<Option<KeyRange>> {
        let limits = [range.low.map(|low| low.0), range.high.map(|high| high.0), range.starts_with];
        if limits.iter().all(Option::is_none) && !range.skips_nulls {
            return make_prefix_range(index, prefix).map(Some);
        }
        if limits.iter().flatten().any(|&at| self.registers[at].is_null()) {
            return Ok(None);
        }
        let (part, prefix) = (&index.parts[prefix.len()], encode_key(index, prefix)?);
        let mut start = [&prefix, &[key::AFTER_NULL][..]].concat();
        let mut end = [&prefix, &AFTER_PREFIX[..]].concat();
        let widens = range.is_inequality && limits.iter().flatten().any(|&at| self.is_ambiguous(index, part, at));
        let widen = |(register, is_included): (Register, bool)| (register, is_included || widens);
        if let Some(low) = range.low.map(widen) {
            start = self.encode_bound(&prefix, part, low, Rounding::Ceiling)?;
        }
        if let Some(high) = range.high.map(widen) {
            end = self.encode_bound(&prefix, part, high, Rounding::Floor)?;
        }
        if let Some(Value::Text(text) | Value::Bytes(text)) = range.starts_with.map(|at| self.registers[at]) {
            let mut first = prefix;
            append(&mut first, part, self.normalize(part, Value::Text(trim_spaces(text)))?)?;
            first.truncate(first.len() - key::STRING_END.len());
            let mut after = first.clone();
            while after.pop_if(|byte| *byte == u8::MAX).is_some() {}
            after.last_mut().into_iter().for_each(|byte| *byte += 1);
            (start, end) = (start.max(first), end.min(after));
        }
        Ok((start < end).then_some(KeyRange::Between(start, end)))
    }

    /// Returns true if an index may have a text that is unequal to that of a register, but has the same sort key.
    fn is_ambiguous(&self, index: &Index, part: &KeyPart, at: Register) -> bool {
        let (Some(collation), Value::Text(text)) = (part.collation, self.registers[at]) else { return false };
        let snapshot = self.find_table(index.table).ok().and_then(|number| self.snapshots[number].as_ref());
        let is_known = |table: &Table| table.is_built(index.number);
        self.program.collations[collation].is_ambiguous(text)
            || snapshot.is_none_or(|it| !is_known(&it.table) || it.table.schema().is_ambiguous(index.number))
    }

    /// Returns the start of a range, whose value is rounded up, or its end, whose value is rounded down.
    fn encode_bound(
        &mut self,
        prefix: &[u8],
        part: &KeyPart,
        (register, is_included): (Register, bool),
        rounding: Rounding,
    ) -> Attempt<Vec<u8>> {
        let ((value, is_equal), mut encoded) =
            (self.convert(part, self.registers[register], rounding)?, prefix.to_vec());
        append(&mut encoded, part, value)?;
        if (is_included || !is_equal) == (rounding == Rounding::Floor) {
            encoded.extend(AFTER_PREFIX);
        }
        Ok(encoded)
    }
}
