//! Finds rows through an index, and overlays the transaction's own changes on them.

use bumpalo::Bump;
use bumpalo::collections::Vec as ArenaVec;

use super::plan::{Expr, Index, Search, Source};
use super::query::Sink;
use super::{BYTES_PER_WORK, Execution, MAX_WORK, ROW_WORK, Row, SEARCH_WORK};
use crate::context::{Attempt, Declined, TableSnapshot};
use crate::key;
use crate::store::scan::{KeyRange, Scan};
use crate::value::{Value, Values};

/// If the first rows of a range were not enough, the range is read again with a limit that is this much larger.
const LIMIT_GROWTH: usize = 8;
const OWN_ROWS_PER_STEP: usize = 256;
const SKIPPED_ENTRY_WORK: usize = 2;
/// This allows a statement 20 ms of page reads. Python would have to read the same pages.
const READ_WORK_PER_US: usize = 10;

/// An encoded primary key and row.
#[derive(Clone, Copy, PartialEq)]
pub struct StoredRow<'a> {
    pub key: &'a [u8],
    pub data: &'a [u8],
}

fn copy_row<'a>(arena: &'a Bump, key: &[u8], data: &[u8]) -> StoredRow<'a> {
    StoredRow { key: arena.alloc_slice_copy(key), data: arena.alloc_slice_copy(data) }
}

/// Encodes normalized values of the first columns of an index.
pub fn encode_key(index: &Index, values: &[Value]) -> Attempt<Vec<u8>> {
    let mut encoded = Vec::with_capacity(32);
    for (part, &value) in index.parts.iter().zip(values) {
        key::append(&mut encoded, part.kind, value).map_err(|_| Declined::Value)?;
    }
    Ok(encoded)
}

/// Returns the entries that start with `prefix`, and whose next value is within the inclusive bounds.
fn make_range(index: &Index, prefix: &[Value], low: Option<Value>, high: Option<Value>) -> Attempt<KeyRange> {
    if index.is_whole_key && prefix.len() == index.parts.len() {
        return Ok(KeyRange::Point(encode_key(index, prefix)?));
    }
    let (mut start, mut end) = (encode_key(index, prefix)?, encode_key(index, prefix)?);
    for (encoded, bound) in [(&mut start, low), (&mut end, high)] {
        if let Some(bound) = bound {
            key::append(encoded, index.parts[prefix.len()].kind, bound).map_err(|_| Declined::Value)?;
        }
    }
    if low.is_none() && high.is_some() {
        start.push(key::AFTER_NULL);
    }
    end.push(key::END);
    Ok(KeyRange::Between(start, end))
}

impl<'a> Execution<'a> {
    pub fn visit_search(
        &mut self,
        source: &'a Source,
        search: &'a Search,
        wanted: usize,
        sink: Sink<'_, 'a>,
    ) -> Attempt<bool> {
        let index = &search.index;
        let (_, snapshot) = self.snapshots.iter().find(|(table, _)| *table == index.table).ok_or(Declined::Value)?;
        let (low, high) = (self.evaluate_bound(&search.low)?, self.evaluate_bound(&search.high)?);
        if low == Some(Value::Null) || high == Some(Value::Null) {
            return Ok(true);
        }
        let mut unsorted = ArenaVec::new_in(self.arena);
        for prefix in self.list_prefixes(search)? {
            let range = make_range(index, prefix, low, high)?;
            if search.sorts_rows {
                unsorted.extend_from_slice(self.fetch(snapshot, index, &range, usize::MAX, false)?);
                continue;
            }
            let (mut visited, mut limit) = (&[][..], wanted.max(1));
            loop {
                let rows = self.fetch(snapshot, index, &range, limit, search.backwards)?;
                // Own rows can reorder the ties of an index that has further columns.
                if !self.visit_stored(source, rows.strip_prefix(visited).ok_or(Declined::Value)?, sink)? {
                    return Ok(false);
                }
                if rows.len() < limit || matches!(range, KeyRange::Point(_)) {
                    break;
                }
                (visited, limit) = (rows, limit * LIMIT_GROWTH);
            }
        }
        self.sort_rows(source, search, &mut unsorted)?;
        self.visit_stored(source, &unsorted, sink)
    }

    pub fn visit_stored(&mut self, source: &Source, rows: &[StoredRow<'a>], sink: Sink<'_, 'a>) -> Attempt<bool> {
        for row in rows {
            self.load(source, row);
            if !sink(self)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Decodes the columns that the statement uses into the source's slots.
    pub fn load(&mut self, source: &Source, row: &StoredRow<'a>) {
        let slots = &mut self.slots[source.first_slot..][..source.width];
        slots.iter_mut().zip(Values(row.data)).for_each(|(slot, value)| *slot = value);
    }

    pub fn decode(&self, data: &'a [u8]) -> Row<'a> {
        ArenaVec::from_iter_in(Values(data), self.arena).into_bump_slice()
    }

    pub fn sort_rows(&mut self, source: &Source, search: &'a Search, rows: &mut [StoredRow<'a>]) -> Attempt<()> {
        rows.sort_by_key(|row| row.key);
        if rows.len() > 1 && !search.sort_keys.is_empty() {
            let keyed = self.arena.alloc_slice_try_fill_iter(rows.iter().map(|row| {
                self.load(source, row);
                Ok((self.evaluate_keys(&search.sort_keys)?, *row))
            }))?;
            keyed.sort_by_key(|(keys, _)| *keys);
            rows.iter_mut().zip(keyed).for_each(|(row, (_, sorted))| *row = *sorted);
        }
        Ok(())
    }

    fn evaluate_bound(&mut self, bound: &'a Option<Expr>) -> Attempt<Option<Value<'a>>> {
        bound.as_ref().map(|bound| self.evaluate(bound)).transpose()
    }

    /// Returns the distinct combinations of the searched values, in index order and without NULLs.
    pub fn list_prefixes(&mut self, search: &'a Search) -> Attempt<&'a [Row<'a>]> {
        let arena = self.arena;
        let mut prefixes = bumpalo::vec![in arena; Row::default()];
        for choices in &search.prefix {
            let values = self.evaluate_choices(choices)?;
            self.charge(prefixes.len() * values.len() * ROW_WORK)?;
            for prefix in std::mem::replace(&mut prefixes, ArenaVec::new_in(arena)) {
                for value in values.iter().filter(|value| !value.is_null()) {
                    prefixes.push(arena.alloc_slice_fill_with(prefix.len() + 1, |at| *prefix.get(at).unwrap_or(value)));
                }
            }
        }
        prefixes.iter().copied().flatten().try_for_each(|&value| self.charge_for(value))?;
        // A value that can't be encoded declines when its range is built.
        prefixes.sort_by_cached_key(|prefix| encode_key(&search.index, prefix).ok());
        prefixes.dedup();
        Ok(prefixes.into_bump_slice())
    }

    /// Returns the normalized values that `row` has in an index.
    pub fn extract_key(&self, index: &Index, row: &[Value<'a>]) -> Attempt<Row<'a>> {
        let values = index.parts.iter().map(|part| self.normalize(part.collation, row[part.position]));
        Ok(self.arena.alloc_slice_try_fill_iter(values)?)
    }

    /// Returns the first row that has the normalized `values` in an index.
    pub fn find(&mut self, snapshot: &TableSnapshot, index: &Index, values: Row) -> Attempt<Option<StoredRow<'a>>> {
        Ok(self.fetch(snapshot, index, &make_range(index, values, None, None)?, 1, false)?.first().copied())
    }

    /// Returns the first `limit` rows of a range, as the transaction sees them.
    fn fetch(
        &mut self,
        snapshot: &TableSnapshot,
        index: &Index,
        range: &KeyRange,
        limit: usize,
        backwards: bool,
    ) -> Attempt<&'a [StoredRow<'a>]> {
        self.charge(SEARCH_WORK)?;
        let own_index = self.update_own_index(index)?;
        let (arena, writes, mut work) =
            (self.arena, self.context.writes(index.table).map(|writes| &*writes), self.work);
        let row_work = if index.number == 0 { ROW_WORK } else { SEARCH_WORK };
        let mut rows = ArenaVec::new_in(self.arena);
        let ranges = std::slice::from_ref(range);
        let scan = Scan { index: index.number, ranges, lsn: snapshot.lsn, limit, backwards, ..Scan::default() };
        let cost = snapshot.store.visit(&snapshot.table, &scan, |key, data| {
            work += row_work + data.len() / BYTES_PER_WORK;
            if writes.is_none_or(|writes| writes.get(key).is_none()) {
                rows.push(copy_row(arena, key, data));
            }
            rows.len() < limit && work <= MAX_WORK
        });
        // After a storage error, Python repeats the read and replaces the store.
        let Ok(Some(cost)) = cost else { return Err(Declined::NotInRowStore) };
        work +=
            (cost.entries - rows.len()) * SKIPPED_ENTRY_WORK + cost.read_time.as_micros() as usize * READ_WORK_PER_US;
        let committed = rows.len();
        if let Some(writes) = writes {
            let (low, high) = match range {
                KeyRange::Point(key) => (key, &[key, &[key::END][..]].concat()),
                KeyRange::Between(low, high) => (low, high),
            };
            let mut found = writes.search(own_index.as_ref().map(|name| &name[..]), low, high);
            while let Some((key, change)) = if backwards { found.next_back() } else { found.next() } {
                work += ROW_WORK + change.row.len() / BYTES_PER_WORK;
                if work > MAX_WORK || rows.len() - committed == limit {
                    break;
                }
                rows.extend(change.after().map(|data| copy_row(arena, key, data)));
            }
        }
        if rows.len() > committed.max(1) {
            self.restore_order(index, &mut rows, backwards)?;
            rows.truncate(limit);
        }
        self.charge(work - self.work)?;
        Ok(rows.into_bump_slice())
    }

    fn encode_entry(&self, index: &Index, row: &[u8]) -> Attempt<Vec<u8>> {
        encode_key(index, self.extract_key(index, self.decode(self.arena.alloc_slice_copy(row)))?)
    }

    /// Indexes the transaction's own rows for a search of a secondary index, and returns the name of that index.
    ///
    /// The rows stay indexed even if there are too many for this statement, so a later one can succeed.
    fn update_own_index(&mut self, index: &Index) -> Attempt<Option<[u8; 3]>> {
        let name = [0, index.number as u8, index.parts.len() as u8];
        while let Some(writes) = self.context.writes(index.table).filter(|_| index.number > 0) {
            let changes = writes.list_unindexed(&name, OWN_ROWS_PER_STEP);
            let (mut keys, mut work) = (Vec::with_capacity(changes.len()), 0);
            for (slot, change) in &changes {
                work += ROW_WORK + change.row.len() / BYTES_PER_WORK;
                keys.push((*slot, change.after().map(|row| self.encode_entry(index, row)).transpose()?));
                if work > MAX_WORK {
                    break;
                }
            }
            match self.context.writes(index.table) {
                Some(writes) if !keys.is_empty() => writes.add_to_index(&name, keys),
                _ => return Ok(Some(name)),
            }
            self.charge(work)?;
        }
        Ok(None)
    }

    fn restore_order(&self, index: &Index, rows: &mut [StoredRow<'a>], backwards: bool) -> Attempt<()> {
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
