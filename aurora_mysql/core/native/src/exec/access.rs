//! Finds rows through an index, and overlays the transaction's own changes on them.

use std::cell::Cell;

use bumpalo::Bump;
use bumpalo::collections::Vec as ArenaVec;

use super::machine::{Execution, State};
use super::plan::Index;
use super::ranges::encode_key;
use super::{BYTES_PER_WORK, MAX_WORK, ROW_WORK, SEARCH_WORK};
use crate::context::{Attempt, Declined, require};
use crate::runs::page_waits::fetch_by_repeating;
use crate::store::TableSnapshot;
use crate::store::reader::{Content, Entry, Read, Reader, Stop};
use crate::store::scan::{KeyRange, MAX_RESULT_BYTES, Scan, ScanCost};
use crate::transaction::context::Context;
use crate::transaction::earlier_rows::VisibleWrites;
use crate::transaction::table_writes::Search;
use crate::values::key::{self, MAX_SORT_KEY_BYTES};
use crate::values::{Row, Value, Values};

const OWN_ROWS_PER_STEP: usize = 256;
/// Flushes wait while a worker thread reads ahead, so it stops after this many rows.
const MAX_READ_AHEAD_ROWS: usize = 1024;
const ENTRY_WORK: usize = 3;
const LOOKUP_WORK: usize = SEARCH_WORK - ROW_WORK;
/// Copying a page from the kernel and decrypting it takes about 3 µs.
const PAGE_WORK: usize = 60;
/// The sort key of a shorter text is stored whole.
const MIN_TRUNCATED_BYTES: usize = 32;

/// An encoded primary key and row.
#[derive(Clone, Copy, PartialEq)]
pub struct StoredRow<'a> {
    pub key: &'a [u8],
    pub data: &'a [u8],
}

impl<'a> StoredRow<'a> {
    pub fn copy(arena: &'a Bump, key: &[u8], data: &[u8]) -> Self {
        Self { key: arena.alloc_slice_copy(key), data: arena.alloc_slice_copy(data) }
    }
}

/// An index as a transaction sees it.
pub struct IndexView<'r> {
    pub reader: &'r Reader<'r>,
    writes: Option<VisibleWrites<'r>>,
    /// The name of the secondary index among those of `writes`.
    own_index: Option<&'r [u8]>,
    /// Each range has one whole key of `own_index`.
    is_equality: bool,
    /// The work beyond what the reader counts.
    work: &'r Cell<usize>,
}

/// An error of a spill file must not replace the row store. Python meets it again, and reports it.
fn decline(_: std::io::Error) -> Stop {
    Stop::Declined
}

/// Makes the fetch of the page that was just missed also cache the first `limit` rows of a range.
fn read_ahead(snapshot: TableSnapshot, index: usize, range: KeyRange, limit: usize) {
    let ranges = [range];
    fetch_by_repeating(move || {
        let scan = Scan { index, ranges: &ranges, lsn: snapshot.lsn, limit, ..Scan::default() };
        let (mut count, mut size_bytes) = (0_usize, 0_usize);
        // The statement's next attempt reports an error.
        drop(snapshot.store.visit(&snapshot.table, &scan, |_, row| {
            count += 1;
            size_bytes += row.len();
            count < limit && size_bytes < MAX_RESULT_BYTES
        }));
    });
}

impl IndexView<'_> {
    /// Passes the entries of a range to `visit` until it returns false. Returns whether it has accepted them all.
    ///
    /// An entry of the transaction may end differently than a stored one, but only after the parts that identify its row.
    pub fn walk(&self, range: &KeyRange, backwards: bool, mut visit: impl FnMut(&Entry) -> Read<bool>) -> Read<bool> {
        self.add_work(if matches!(range, KeyRange::Point(_)) { ROW_WORK } else { SEARCH_WORK });
        match self.writes {
            None => self.reader.walk(range, backwards, visit),
            Some(writes) => self.walk_with_writes(writes, range, backwards, &mut visit),
        }
    }

    fn walk_with_writes(
        &self,
        writes: VisibleWrites,
        range: &KeyRange,
        backwards: bool,
        visit: &mut dyn FnMut(&Entry) -> Read<bool>,
    ) -> Read<bool> {
        let (low, high) = match range {
            KeyRange::Point(key) if self.own_index.is_none() => {
                let Some(change) = writes.get(key).map_err(decline)? else {
                    return self.reader.walk(range, backwards, visit);
                };
                self.reader.count_entries(1)?;
                return change
                    .after()
                    .map_or(Ok(true), |row| visit(&Entry { bytes: key, key, content: Content::Row(row) }));
            }
            KeyRange::Point(key) => (key, &[key, &[key::END][..]].concat()),
            KeyRange::Between(low, high) => (low, high),
        };
        let search = Search { index: self.own_index, low, high, backwards, is_equality: self.is_equality };
        let mut own = writes.search(search).map_err(decline)?;
        let mut next = own.next().map_err(decline)?;
        let mut visit_up_to = |stored: Option<&Entry>| {
            while let Some(found) =
                next.take_if(|it| stored.is_none_or(|stored| (it.entry() < stored.bytes) != backwards))
            {
                self.reader.count_entries(1)?;
                if let Some(row) = found.change.after()
                    && !visit(&Entry { bytes: found.entry(), key: found.key(), content: Content::Row(row) })?
                {
                    return Ok(false);
                }
                next = own.next().map_err(decline)?;
            }
            match stored {
                Some(stored) if writes.get(stored.key).map_err(decline)?.is_none() => visit(stored),
                _ => Ok(true),
            }
        };
        Ok(self.reader.walk(range, backwards, |stored| visit_up_to(Some(stored)))? && visit_up_to(None)?)
    }

    pub fn copy_row<'a>(&self, entry: &Entry, arena: &'a Bump) -> Read<StoredRow<'a>> {
        let row = self.reader.read_row(entry, |data| StoredRow::copy(arena, entry.key, data))?;
        self.add_work(ROW_WORK - ENTRY_WORK + row.data.len() / BYTES_PER_WORK);
        Ok(row)
    }

    fn copy_rows<'a>(
        &self,
        state: &State<'a>,
        range: &KeyRange,
        limit: usize,
        backwards: bool,
    ) -> Read<&'a [StoredRow<'a>]> {
        let mut rows = ArenaVec::new_in(state.arena);
        self.walk(range, backwards, |entry| {
            rows.push(self.copy_row(entry, state.arena)?);
            Ok(rows.len() < limit && state.work + self.work.get() <= state.max_work)
        })?;
        Ok(rows.into_bump_slice())
    }

    pub fn add_work(&self, work: usize) {
        self.work.update(|earlier| earlier + work);
    }
}

impl ScanCost {
    pub fn count_read_work(&self) -> usize {
        self.pages * PAGE_WORK
    }
}

impl State<'_> {
    /// Returns what the store has found, or declines. After an error, the event loop repeats the read and replaces the store.
    pub fn require_found<T>(&mut self, outcome: crate::base::error::Result<Option<T>>) -> Attempt<T> {
        require(!matches!(outcome, Err(crate::base::error::Error::Uncached)), Declined::PageWait)?;
        outcome.map_err(|error| self.failure = Some(error)).ok().flatten().ok_or(Declined::NotInRowStore)
    }
}

impl<'a> Execution<'a, '_> {
    /// Runs `read` on an index, and charges for its work.
    pub(super) fn view_index<T>(
        &mut self,
        snapshot: &TableSnapshot,
        index: &Index,
        read: impl FnOnce(&IndexView, &State<'a>) -> Read<T>,
    ) -> Attempt<T> {
        let own_name = self.update_own_index(snapshot, index)?;
        let (own_index, work) = (own_name.as_ref().map(|name| &name[..]), &Cell::new(0));
        let mut transaction = self.context.map(Context::transaction);
        let table = self.state.program.resolve(index.table);
        let writes = transaction.as_mut().map_or(Ok(None), |it| it.writes.read(table, self.flags.own_position))?;
        let outcome = snapshot.store.read(&snapshot.table, index.number, snapshot.lsn, |reader| {
            read(&IndexView { reader, writes, own_index, is_equality: false, work }, self.state)
        });
        drop(transaction);
        let (result, cost) = self.state.require_found(outcome)?;
        self.state
            .charge(work.get() + cost.entries * ENTRY_WORK + cost.lookups * LOOKUP_WORK + cost.count_read_work())?;
        Ok(result)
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
        self.view_index(snapshot, index, |view, state| view.copy_rows(state, range, limit, backwards))
    }

    /// Returns the rows that have given values in all parts of `index`.
    ///
    /// The caller repeats the whole search after an uncached page. A failed attempt therefore leaves no rows in the
    /// state's arena, and has as many rows read ahead as it has found.
    pub fn fetch_equal(
        &mut self,
        snapshot: &TableSnapshot,
        index: &Index,
        range: &KeyRange,
    ) -> Attempt<&'a [StoredRow<'a>]> {
        let is_equality = snapshot.table.schema().get_splitter(index.number).is_none() && index.number > 0;
        let end = match range {
            KeyRange::Point(_) if index.number == 0 => return self.fetch(snapshot, index, range, usize::MAX, false),
            KeyRange::Point(_) => None,
            KeyRange::Between(_, end) => Some(end),
        };
        let scratch = Bump::new();
        let (mut rows, mut last) = (Vec::<StoredRow>::new(), Vec::<u8>::new());
        let outcome = self.view_index(snapshot, index, |view, state| {
            let view = IndexView { is_equality, ..*view };
            view.walk(range, false, |entry| {
                entry.bytes.clone_into(&mut last);
                rows.push(view.copy_row(entry, &scratch)?);
                Ok(state.work + view.work.get() <= state.max_work)
            })
        });
        if let (Err(Declined::PageWait), Some(end), false) = (&outcome, end, rows.is_empty()) {
            let rest = KeyRange::Between(last, end.clone());
            read_ahead(snapshot.clone(), index.number, rest, rows.len().min(MAX_READ_AHEAD_ROWS));
        }
        outcome?;
        let arena = self.state.arena;
        Ok(arena.alloc_slice_fill_iter(rows.iter().map(|row| StoredRow::copy(arena, row.key, row.data))))
    }

    pub(super) fn encode_entry(&mut self, index: &Index, row: &[u8]) -> Attempt<Vec<u8>> {
        let row = self.state.decode(self.state.arena.alloc_slice_copy(row));
        encode_key(index, self.extract_key(index, row)?)
    }

    /// Indexes the transaction's own rows for a search of a secondary index, and returns the name of that index.
    ///
    /// The rows stay indexed even if there are too many for this statement, so a later one can succeed.
    pub fn update_own_index(&mut self, snapshot: &TableSnapshot, index: &Index) -> Attempt<Option<[u8; 3]>> {
        let schema = snapshot.table.schema();
        let is_inverted = schema.get_splitter(index.number).is_some();
        let name = [0, index.number as u8, if is_inverted { 0 } else { index.parts.len() as u8 }];
        let Some(mut transaction) = self.context.filter(|_| index.number > 0).map(Context::transaction) else {
            return Ok(None);
        };
        let table = self.state.program.resolve(index.table);
        while let Some(writes) = transaction.writes.prepare_read(table, self.flags.own_position)? {
            let changes = writes.list_unindexed(&name, OWN_ROWS_PER_STEP)?;
            let (mut keys, mut work) = (Vec::with_capacity(changes.len()), 0);
            for (change, place) in changes {
                work += ROW_WORK + change.row.len() / BYTES_PER_WORK;
                let own_keys = match change.after() {
                    None => Vec::new(),
                    Some(row) if is_inverted => {
                        let terms = schema.compute_keys(index.number, row).map_err(|_| Declined::Value)?;
                        work += terms.iter().count() * ROW_WORK;
                        terms.iter().map(<[u8]>::to_vec).collect()
                    }
                    Some(row) => {
                        schema.note_texts(index.number, Some(row));
                        // The step is charged at its end, so that it always makes progress.
                        let max_work = std::mem::replace(&mut self.state.max_work, usize::MAX);
                        let entry = self.encode_entry(index, row);
                        self.state.max_work = max_work;
                        vec![entry?]
                    }
                };
                keys.push((place, own_keys));
                if work > MAX_WORK {
                    break;
                }
            }
            if keys.is_empty() {
                return Ok(Some(name));
            }
            writes.add_to_index(&name, keys)?;
            self.state.charge(work)?;
        }
        Ok(None)
    }
}
