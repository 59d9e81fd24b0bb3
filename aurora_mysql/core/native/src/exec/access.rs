//! Finds rows through an index, and overlays the transaction's own changes on them.

use bumpalo::Bump;
use bumpalo::collections::Vec as ArenaVec;

use super::candidates::Step;
use super::machine::{Cursor, Execution, State};
use super::plan::{CursorId, Index, Search};
use super::ranges::encode_key;
use super::{BYTES_PER_WORK, MAX_WORK, ROW_WORK, Row, SEARCH_WORK};
use crate::context::{Attempt, Declined, TableSnapshot, require};
use crate::key;
use crate::store::record::MAX_SORT_KEY_BYTES;
use crate::store::scan::{KeyRange, Scan, ScanCost};
use crate::transaction::context::Context;
use crate::value::{Value, Values};

/// If the first rows of a range were not enough, the range is read again with a limit that is this much larger.
const LIMIT_GROWTH: usize = 8;
const OWN_ROWS_PER_STEP: usize = 256;
const SKIPPED_ENTRY_WORK: usize = 2;
/// This allows a statement 20 ms of page reads. Python would have to read the same pages.
const READ_WORK_PER_US: usize = 20;
/// The sort key of a shorter text is stored whole.
const MIN_TRUNCATED_BYTES: usize = 32;

/// An encoded primary key and row.
#[derive(Clone, Copy, PartialEq)]
pub struct StoredRow<'a> {
    pub key: &'a [u8],
    pub data: &'a [u8],
}

fn copy_row<'a>(arena: &'a Bump, key: &[u8], data: &[u8]) -> StoredRow<'a> {
    StoredRow { key: arena.alloc_slice_copy(key), data: arena.alloc_slice_copy(data) }
}

/// The position in a search.
#[derive(Default)]
pub struct TableCursor<'a> {
    /// The rows that were read from the last of `ranges` or an earlier one, and how many of them were returned.
    rows: &'a [StoredRow<'a>],
    returned: usize,
    /// The remaining ranges, the current one last.
    ranges: Vec<KeyRange>,
    source: Option<(&'a Search, TableSnapshot)>,
    /// The limit with which `rows` were read, if they may be only the start of the current range.
    partial_limit: Option<usize>,
    wanted: usize,
}

impl<'a> TableCursor<'a> {
    fn of_rows(rows: &'a [StoredRow<'a>]) -> Self {
        Self { rows, ..Self::default() }
    }

    pub fn of_data(rows: &[&'a [u8]], arena: &'a Bump) -> Self {
        Self::of_rows(arena.alloc_slice_fill_iter(rows.iter().map(|data| StoredRow { key: &[], data })))
    }
}

impl ScanCost {
    pub fn count_read_work(&self) -> usize {
        self.read_time.as_micros() as usize * READ_WORK_PER_US
    }
}

impl State<'_> {
    /// Returns what the store has found, or declines. After an error, the event loop repeats the read and replaces the store.
    pub fn require_found<T>(&mut self, outcome: crate::error::Result<Option<T>>) -> Attempt<T> {
        outcome.map_err(|error| self.failure = Some(error)).ok().flatten().ok_or(Declined::NotInRowStore)
    }
}

impl<'a> Execution<'a, '_> {
    /// Starts a search. Returns `None` if its table is not in the row store.
    pub fn open_search(&mut self, search: &'a Search) -> Attempt<Option<TableCursor<'a>>> {
        let (state, table) = (&mut *self.state, search.scans[0].index.table);
        let Some(snapshot) = state.snapshots[state.find_table(table)?].clone() else { return Ok(None) };
        let [scan] = &search.scans[..] else {
            let mut rows = Vec::new();
            for scan in &search.scans {
                for range in self.state.list_ranges(scan)? {
                    rows.extend_from_slice(self.fetch(&snapshot, &scan.index, &range, usize::MAX, false)?);
                }
            }
            rows.sort_by_key(|row| row.key);
            rows.dedup_by_key(|row| row.key);
            return Ok(Some(TableCursor::of_rows(self.state.arena.alloc_slice_copy(&rows))));
        };
        let mut ranges = state.list_ranges(scan)?;
        if !search.backwards {
            ranges.reverse();
        }
        let wanted = state.count_wanted(search);
        Ok(Some(TableCursor { ranges, source: Some((search, snapshot)), wanted, ..TableCursor::default() }))
    }

    pub fn next_row(&mut self, at: CursorId) -> Attempt<Step<Option<StoredRow<'a>>>> {
        if let Cursor::Table(_) = self.state.cursors[at] {
            return self.next_in_ranges(at).map(Step::Done);
        }
        let mut cursor = std::mem::take(&mut self.state.cursors[at]);
        let step = match &mut cursor {
            Cursor::Locking(cursor) => self.next_locked(cursor).map(Step::Done),
            Cursor::Candidates(cursor) => self.next_candidate(cursor),
            _ => Err(Declined::Value),
        };
        self.state.cursors[at] = cursor;
        step
    }

    fn next_in_ranges(&mut self, at: CursorId) -> Attempt<Option<StoredRow<'a>>> {
        loop {
            let Cursor::Table(cursor) = &mut self.state.cursors[at] else { return Err(Declined::Value) };
            if let Some(row) = cursor.rows.get(cursor.returned) {
                cursor.returned += 1;
                return Ok(Some(*row));
            }
            if cursor.ranges.is_empty() {
                return Ok(None);
            }
            let mut cursor = std::mem::take(cursor);
            self.refill(&mut cursor)?;
            self.state.cursors[at] = Cursor::Table(cursor);
        }
    }

    fn refill(&mut self, cursor: &mut TableCursor<'a>) -> Attempt<()> {
        let ((search, snapshot), range) = cursor.source.as_ref().zip(cursor.ranges.last()).ok_or(Declined::Value)?;
        let index = &search.scans[0].index;
        let limit = cursor.partial_limit.map_or(cursor.wanted, |limit| limit.saturating_mul(LIMIT_GROWTH));
        let rows = self.fetch(snapshot, index, range, limit, search.backwards)?;
        if cursor.partial_limit.is_none() {
            cursor.returned = 0;
        }
        let is_complete = rows.len() < limit || matches!(range, KeyRange::Point(_));
        (cursor.rows, cursor.partial_limit) = (rows, (!is_complete).then_some(limit));
        if is_complete {
            cursor.ranges.pop();
        }
        self.check_order(index, rows, is_complete)
    }

    /// Declines if rows may be out of order, because the index has only the common start of their long texts.
    pub(super) fn check_order(&mut self, index: &Index, rows: &[StoredRow<'a>], is_complete: bool) -> Attempt<()> {
        for part in index.parts.iter().filter(|part| part.is_sorted && (rows.len() > 1 || !is_complete)) {
            let mut truncated = None;
            for row in rows {
                let text = Values(row.data).nth(part.position).unwrap_or(Value::Null);
                let is_long = text.count_bytes() >= MIN_TRUNCATED_BYTES;
                let key = if is_long { self.state.normalize(part, text)? } else { Value::Null };
                require(truncated.is_none_or(|(other_key, other)| other_key != key || other == text), Declined::Value)?;
                truncated = (key.count_bytes() >= MAX_SORT_KEY_BYTES).then_some((key, text));
            }
            require(is_complete || truncated.is_none(), Declined::Value)?;
        }
        Ok(())
    }

    /// Returns the normalized values that `row` has in an index.
    fn extract_key(&mut self, index: &Index, row: &[Value<'a>]) -> Attempt<Row<'a>> {
        let arena = self.state.arena;
        Ok(arena
            .alloc_slice_try_fill_iter(index.parts.iter().map(|part| self.state.normalize(part, row[part.position])))?)
    }

    /// Returns the first `limit` rows of a range, as the transaction sees them.
    pub fn fetch(
        &mut self,
        snapshot: &TableSnapshot,
        index: &Index,
        range: &KeyRange,
        limit: usize,
        backwards: bool,
    ) -> Attempt<&'a [StoredRow<'a>]> {
        self.state.charge(SEARCH_WORK)?;
        let own_index = self.update_own_index(snapshot, index)?;
        let (arena, max_work, mut work) = (self.state.arena, self.state.max_work, self.state.work);
        let transaction = self.context.map(Context::transaction);
        let writes = transaction.as_ref().and_then(|it| it.writes.get(index.table)).filter(|it| it.count_rows() > 0);
        let row_work = if index.number == 0 { ROW_WORK } else { SEARCH_WORK };
        let mut rows = ArenaVec::new_in(self.state.arena);
        let ranges = std::slice::from_ref(range);
        let scan = Scan { index: index.number, ranges, lsn: snapshot.lsn, limit, backwards, ..Scan::default() };
        let cost = snapshot.store.visit(&snapshot.table, &scan, |key, data| {
            work += row_work + data.len() / BYTES_PER_WORK;
            if writes.is_none_or(|writes| writes.get(key).is_none()) {
                rows.push(copy_row(arena, key, data));
            }
            rows.len() < limit && work <= max_work
        });
        let cost = self.state.require_found(cost)?;
        work += (cost.entries - rows.len()) * SKIPPED_ENTRY_WORK + cost.count_read_work();
        let committed = rows.len();
        if let Some(writes) = writes {
            let (low, high) = match range {
                KeyRange::Point(key) => (key, &[key, &[key::END][..]].concat()),
                KeyRange::Between(low, high) => (low, high),
            };
            let mut found = writes.search(own_index.as_ref().map(|name| &name[..]), low, high);
            while let Some((key, change)) = if backwards { found.next_back() } else { found.next() } {
                work += ROW_WORK + change.row.len() / BYTES_PER_WORK;
                if work > max_work || rows.len() - committed == limit {
                    break;
                }
                rows.extend(change.after().map(|data| copy_row(arena, key, data)));
            }
        }
        drop(transaction);
        self.state.charge(work - self.state.work)?;
        if rows.len() > committed.max(1) {
            self.restore_order(index, &mut rows, backwards)?;
            rows.truncate(limit);
        }
        Ok(rows.into_bump_slice())
    }

    pub(super) fn encode_entry(&mut self, index: &Index, row: &[u8]) -> Attempt<Vec<u8>> {
        let row = self.state.decode(self.state.arena.alloc_slice_copy(row));
        encode_key(index, self.extract_key(index, row)?)
    }

    /// Indexes the transaction's own rows for a search of a secondary index, and returns the name of that index.
    ///
    /// The rows stay indexed even if there are too many for this statement, so a later one can succeed.
    pub(super) fn update_own_index(&mut self, snapshot: &TableSnapshot, index: &Index) -> Attempt<Option<[u8; 3]>> {
        let schema = snapshot.table.schema();
        let is_inverted = schema.get_splitter(index.number).is_some();
        let name = [0, index.number as u8, if is_inverted { 0 } else { index.parts.len() as u8 }];
        let Some(mut transaction) = self.context.filter(|_| index.number > 0).map(Context::transaction) else {
            return Ok(None);
        };
        while let Some(writes) = transaction.writes.get_mut(index.table).filter(|writes| writes.count_rows() > 0) {
            let changes = writes.list_unindexed(&name, OWN_ROWS_PER_STEP);
            let (mut keys, mut work) = (Vec::with_capacity(changes.len()), 0);
            for (slot, change) in &changes {
                work += ROW_WORK + change.row.len() / BYTES_PER_WORK;
                let own_keys = match change.after() {
                    None => Vec::new(),
                    Some(row) if is_inverted => {
                        let terms = schema.compute_keys(index.number, row).map_err(|_| Declined::Value)?;
                        work += terms.iter().count() * ROW_WORK;
                        terms.iter().map(<[u8]>::to_vec).collect()
                    }
                    Some(row) => vec![self.encode_entry(index, row)?],
                };
                keys.push((*slot, own_keys));
                if work > MAX_WORK {
                    break;
                }
            }
            if keys.is_empty() {
                return Ok(Some(name));
            }
            writes.add_to_index(&name, keys);
            self.state.charge(work)?;
        }
        Ok(None)
    }

    fn restore_order(&mut self, index: &Index, rows: &mut [StoredRow<'a>], backwards: bool) -> Attempt<()> {
        rows.sort_by_key(|row| row.key);
        if index.number > 0 {
            let entries = rows.iter().map(|row| Ok((self.encode_entry(index, row.data)?, *row)));
            let mut entries = entries.collect::<Attempt<Vec<_>>>()?;
            entries.sort_by(|a, b| a.0.cmp(&b.0));
            rows.iter_mut().zip(entries).for_each(|(row, (_, sorted))| *row = sorted);
        }
        if backwards {
            rows.reverse();
        }
        Ok(())
    }
}
