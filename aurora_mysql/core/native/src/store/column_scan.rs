//! Reads some columns of a view into Arrow arrays for DuckDB, or reads its whole rows.
//!
//! A scan divides its ranges of primary keys into *parts* of similar size, which any threads may read at the same time.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use super::long_rows::{PIECES, complete};
use super::record::Record;
use super::scan::KeyRange;
use super::view::{Slice, View};
use crate::base::error::{Error, Result};
use crate::runs::file::Access;
use crate::runs::page_waits::{Waits, run_with};
use crate::runs::tree::{EVERYTHING, Walk};
use crate::values::columns::{ArrayBuilder, ArrowType};
use crate::values::rows::{RowSet, RowSetBuilder};
use crate::values::{Kind, Value, Values};

/// A part covers about this much of each run, or this many single keys.
const PART_BYTES: u64 = if cfg!(test) { 2 << 10 } else { 2 << 20 };
const PART_KEYS: usize = if cfg!(test) { 8 } else { 1024 };
/// A batch ends when it has read this much, or this many keys of the memtable.
const MAX_BATCH_BYTES: usize = 4 * PART_BYTES as usize;
const MAX_RECENT_KEYS: usize = if cfg!(test) { 40 } else { 32_768 };
/// With more entries in the ranges of a secondary index, the scan reads all rows instead.
const MAX_ENTRIES: usize = if cfg!(test) { 100 } else { 100_000 };
const EXPECTED_ROWS: usize = 64;
const MISFIT: Error = Error::Unstorable("a row does not fit the columns of its table");

pub struct ColumnScan {
    view: Arc<View>,
    /// The ranges that no part has yet, in ascending order.
    ranges: VecDeque<Range<Vec<u8>>>,
    /// Each range has one whole key.
    are_keys: bool,
}

/// Returns the range that has only this key.
fn enclose(key: Vec<u8>) -> Range<Vec<u8>> {
    let end = [&key[..], &[0]].concat();
    key..end
}

/// Sorts ranges, and joins those that overlap.
fn join_ranges(mut ranges: Vec<Range<Vec<u8>>>) -> Vec<Range<Vec<u8>>> {
    ranges.retain(|range| !range.is_empty());
    ranges.sort_unstable_by(|one, other| one.start.cmp(&other.start));
    ranges.dedup_by(|next, last| {
        let overlaps = next.start < last.end;
        if overlaps && next.end > last.end {
            last.end = std::mem::take(&mut next.end);
        }
        overlaps
    });
    ranges
}

impl ColumnScan {
    /// Prepares a scan that finds at least the rows in some ranges of an index, in the order of their primary keys.
    pub fn new(view: Arc<View>, index: usize, ranges: Vec<KeyRange>) -> Result<Self> {
        let are_keys = ranges.iter().all(|range| matches!(range, KeyRange::Point(_)));
        let convert = |range| match range {
            KeyRange::Point(key) => enclose(key),
            KeyRange::Between(start, end) => start..end,
        };
        let ranges = join_ranges(ranges.into_iter().map(convert).collect());
        if index == 0 {
            return Ok(Self { view, ranges: ranges.into(), are_keys });
        }
        Ok(match run_with(Waits::ForOneFetch, || view.find_keys(index, &ranges, MAX_ENTRIES)).0? {
            Some(keys) => {
                Self { view, ranges: join_ranges(keys.into_iter().map(enclose).collect()).into(), are_keys: true }
            }
            None => Self { view, ranges: [Vec::new()..EVERYTHING.end.to_vec()].into(), are_keys: false },
        })
    }

    pub fn is_finished(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Returns the next part, whose keys follow those of the earlier ones.
    pub fn take_part(&mut self) -> Result<Part> {
        let mut count = self.ranges.len().min(PART_KEYS);
        if let Some(first) = self.ranges.front().filter(|_| !self.are_keys) {
            let tree = self.view.copy_trees()?.by_id.remove(&0);
            let find_end = || tree.map_or(Ok(None), |tree| tree.find_key_after(&first.start, PART_BYTES));
            if let Some(end) = run_with(Waits::ForOneFetch, find_end).0?.map(|key| enclose(key).end) {
                count = count.min(self.ranges.partition_point(|range| range.start < end));
                if self.ranges[count - 1].end > end {
                    let rest = end.clone()..std::mem::replace(&mut self.ranges[count - 1].end, end);
                    self.ranges.insert(count, rest);
                }
            }
        }
        Ok(Part { view: self.view.clone(), ranges: self.ranges.drain(..count).collect(), are_keys: self.are_keys })
    }
}

pub struct Part {
    view: Arc<View>,
    /// The ranges that are still to be read.
    ranges: Vec<Range<Vec<u8>>>,
    are_keys: bool,
}

pub struct Batch {
    pub rows: usize,
    pub arrays: Vec<ArrayBuilder>,
}

impl Part {
    pub fn is_finished(&self) -> bool {
        self.ranges.is_empty()
    }

    pub fn can_read(&self, columns: &[(usize, ArrowType)]) -> bool {
        let positions = columns.iter().map(|&(position, _)| position);
        positions.chain([self.view.table.schema().width]).is_sorted_by(|one, next| one < next)
    }

    /// Reads the next rows, of which there may be none. `columns` has ascending positions, each with its type.
    pub fn read(&mut self, columns: &[(usize, ArrowType)]) -> Result<Batch> {
        let arrays = columns.iter().map(|&(_, kind)| ArrayBuilder::new(kind, EXPECTED_ROWS)).collect();
        let (mut batch, positions) = (Batch { rows: 0, arrays }, Vec::from_iter(columns.iter().map(|it| it.0)));
        self.visit(&positions, |row| {
            let (mut values, mut next) = (Values(row), 0);
            for (&position, array) in positions.iter().zip(&mut batch.arrays) {
                (next..position).for_each(|_| _ = values.next_encoded());
                values.next().and_then(|value| array.push(value)).ok_or(MISFIT)?;
                next = position + 1;
            }
            batch.rows += 1;
            Ok(())
        })?;
        Ok(batch)
    }

    /// Like `read`, but returns whole encoded rows.
    pub fn read_rows(&mut self) -> Result<RowSet> {
        let mut rows = RowSetBuilder::default();
        self.visit(&Vec::from_iter(0..self.view.table.schema().width), |row| {
            rows.push(Some(row));
            Ok(())
        })?;
        Ok(rows.finish())
    }

    /// Passes the next rows to `accept`. Only their values at `positions` are sure to be right.
    fn visit(&mut self, positions: &[usize], accept: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
        let (slice, buffers) = (&self.view.read_slice(&self.ranges, MAX_RECENT_KEYS)?, Default::default());
        let mut reader = SliceReader { view: &self.view, slice, positions, accept, read_bytes: 0, buffers };
        let end = run_with(Waits::ForOneFetch, || reader.read(&self.ranges, self.are_keys)).0?;
        self.ranges.retain(|range| end.as_ref().is_some_and(|end| range.end > *end));
        if let (Some(first), Some(end)) = (self.ranges.first_mut(), end) {
            first.start = std::mem::take(&mut first.start).max(end);
        }
        Ok(())
    }
}

struct SliceReader<'a, Accept> {
    view: &'a View,
    slice: &'a Slice,
    positions: &'a [usize],
    accept: Accept,
    read_bytes: usize,
    /// For a row in the current columns, and for the whole form of an abridged one.
    buffers: [Vec<u8>; 2],
}

impl<Accept: FnMut(&[u8]) -> Result<()>> SliceReader<'_, Accept> {
    /// Returns the first key that the batch doesn't cover, unless it covers all ranges.
    fn read(&mut self, ranges: &[Range<Vec<u8>>], are_keys: bool) -> Result<Option<Vec<u8>>> {
        let (slice, lsn, mut end) = (self.slice, self.view.lsn, None);
        let (tree, mut recent) = (slice.trees.get(0), slice.recent.iter().peekable());
        if are_keys {
            tree.fetch_in_parallel(ranges, |range| &range.start)?;
        }
        let mut add = |key: &[u8], record: Record| {
            if self.read_bytes >= MAX_BATCH_BYTES {
                end = Some(key.to_vec());
                return Ok(false);
            }
            self.add(key, record).map(|()| true)
        };
        'ranges: for range in ranges {
            let range = &range.start[..]..slice.end.as_deref().map_or(&range.end[..], |end| end.min(&range.end));
            if range.is_empty() {
                break;
            }
            let mut visit = |key: &[u8], stored: Option<&[u8]>| {
                while let Some((other, record)) = recent.next_if(|(other, _)| **other <= *key) {
                    let goes_on = add(other, Record(record))?;
                    if !goes_on || **other == *key {
                        return Ok(goes_on);
                    }
                }
                add(key, stored.map_or(Record::TOMBSTONE, Record))
            };
            let goes_on = if are_keys {
                visit(range.start, tree.get(range.start, lsn)?.as_ref().map(|found| found.get_value()))?
            } else {
                tree.walk(&Walk { range: range.clone(), backwards: false, lsn, access: Access::Bypass }, visit)?
            };
            if !goes_on {
                break;
            }
            while let Some((key, record)) = recent.next_if(|(key, _)| **key < *range.end) {
                if !add(key, Record(record))? {
                    break 'ranges;
                }
            }
        }
        Ok(end.or(slice.end.as_deref().map(<[u8]>::to_vec)))
    }

    #[inline]
    fn add(&mut self, key: &[u8], record: Record) -> Result<()> {
        self.read_bytes += key.len() + record.0.len();
        if record.is_deleted() {
            return Ok(());
        }
        let (definition, [converted, whole]) = (&self.view.table.definition, &mut self.buffers);
        let mut row = definition.convert_row(record.shape(), record.get_kept_values(), converted);
        if record.is_abridged() && lacks_value(row, &definition.schema.kinds, self.positions) {
            let record = complete(self.slice.trees.get(PIECES), key, record, self.view.lsn, whole)?;
            row = definition.convert_row(record.shape(), record.get_kept_values(), converted);
        }
        // A record lacks the values of added columns, and those of a long row.
        self.read_bytes += row.len().saturating_sub(record.0.len());
        (self.accept)(row)
    }
}

/// Returns true if an abridged row lacks one of the values at `positions`.
fn lacks_value(row: &[u8], kinds: &[Kind], positions: &[usize]) -> bool {
    let values: Vec<_> = Values(row).collect();
    positions.iter().any(|&at| matches!((kinds[at], values[at]), (Kind::Text | Kind::Bytes, Value::Int(_))))
}
