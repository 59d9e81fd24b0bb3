//! A cursor that reads the rows of a search in bounded pages, each of which starts where the last one has ended.

use bumpalo::Bump;

use super::access::StoredRow;
use super::candidates::Step;
use super::machine::{Cursor, Execution};
use super::page::{Page, Progress};
use super::plan::{CursorId, Index, Search};
use crate::context::{Attempt, Declined};
use crate::store::TableSnapshot;
use crate::store::reader::Stop;
use crate::store::scan::KeyRange;
use crate::values::Value;
use crate::values::key::{AFTER_PREFIX, take_prefix};

const MAX_PAGE_ROWS: usize = 256;
/// If the wanted rows were not enough, each further page is this much larger.
const PAGE_GROWTH: usize = 2;
/// A union keeps and sorts each key.
const UNION_KEY_WORK: usize = 15;
/// Of more ranges, an estimate counts only a sample.
const MAX_COUNTED_RANGES: usize = 32;

/// The position in a search.
#[derive(Default)]
pub struct TableCursor<'a> {
    /// The rest of the current page.
    rows: &'a [StoredRow<'a>],
    /// `None` after the last page.
    rest: Option<(&'a Search, Box<Unread>)>,
}

struct Unread {
    snapshot: TableSnapshot,
    /// The remaining ranges, the current one last. Those of a union are the primary keys that it has found.
    ranges: Vec<KeyRange>,
    /// The ranges whose keys a union still has to find, each with the number of its scan.
    united: Vec<(usize, KeyRange)>,
    /// For `Search::tie_parts`, the ranges that follow those of `ranges`.
    later: Vec<KeyRange>,
    page_rows: usize,
    progress: Progress,
}

impl<'a> TableCursor<'a> {
    pub fn of_data(rows: &[&'a [u8]], arena: &'a Bump) -> Self {
        Self { rows: arena.alloc_slice_fill_iter(rows.iter().map(|data| StoredRow { key: &[], data })), rest: None }
    }

    pub fn is_exhausted(&self) -> bool {
        self.rows.is_empty() && self.rest.is_none()
    }

    pub fn count_buffered(&self) -> usize {
        self.rows.len()
    }

    /// Returns false if the cursor has skipped entries, so that their number says nothing about its cost.
    pub fn is_countable(&self) -> bool {
        self.rest.as_ref().is_none_or(|(_, unread)| !unread.progress.has_skipped)
    }

    /// Estimates the entries that follow the current page. The count may stop at `limit`.
    pub fn count_unread(&self, limit: usize) -> crate::base::error::Result<usize> {
        let Some((search, unread)) = &self.rest else { return Ok(0) };
        let Unread { snapshot: TableSnapshot { store, table, .. }, ranges, later, .. } = &**unread;
        let (stride, mut count) = ((ranges.len() + later.len()).div_ceil(MAX_COUNTED_RANGES).max(1), 0);
        for range in ranges.iter().chain(later).step_by(stride) {
            let wanted = (limit - count).div_ceil(stride);
            count += stride * store.count_entries(table, search.scans[0].index.number, range, wanted)?.unwrap_or(0);
            if count >= limit {
                break;
            }
        }
        Ok(count)
    }

    /// Moves the rest of the page to another arena. `find` returns the cursor's search with that arena's lifetime.
    pub fn move_to<'b>(self, arena: &'b Bump, find: impl FnOnce(&'a Search) -> &'b Search) -> TableCursor<'b> {
        let rows = arena.alloc_slice_fill_iter(self.rows.iter().map(|row| StoredRow::copy(arena, row.key, row.data)));
        TableCursor { rows, rest: self.rest.map(|(search, unread)| (find(search), unread)) }
    }
}

impl<'a> Execution<'a, '_> {
    /// Starts a search. Returns `None` if its table is not in the row store.
    pub fn open_search(&mut self, search: &'a Search) -> Attempt<Option<TableCursor<'a>>> {
        let (state, table) = (&mut *self.state, search.scans[0].index.table);
        let Some(snapshot) = state.snapshots[state.find_table(table)?].clone() else { return Ok(None) };
        let (mut ranges, mut united) = (Vec::new(), Vec::new());
        if let [scan] = &search.scans[..] {
            ranges = state.list_ranges(scan)?;
            // One primary key needs no pages.
            if let [key @ KeyRange::Point(_)] = &ranges[..] {
                return Ok(Some(TableCursor { rows: self.fetch(&snapshot, &scan.index, key, 1, false)?, rest: None }));
            }
        } else {
            for (number, scan) in search.scans.iter().enumerate() {
                united.extend(state.list_ranges(scan)?.into_iter().map(|range| (number, range)));
            }
        }
        if !search.backwards {
            ranges.reverse();
        }
        let to_count = match search.reading.counted.map(|(_, limit)| limit.map(|at| state.registers[at])) {
            None => 0,
            Some(None) => usize::MAX,
            Some(Some(Value::Int(count))) => {
                // With LIMIT 0, the program must see the last skipped row to stop.
                usize::try_from(count.max(0)).unwrap_or(usize::MAX).min(state.count_wanted(search) - 1)
            }
            Some(Some(_)) => return Err(Declined::Value),
        };
        let page_rows = state.count_wanted(search).saturating_sub(to_count).clamp(1, MAX_PAGE_ROWS);
        let progress = Progress::new(to_count, state.has_ambiguous_text(&search.scans[0]));
        let later = if search.tie_parts > 0 { std::mem::take(&mut ranges) } else { Vec::new() };
        let unread = Unread { snapshot, ranges, united, later, page_rows, progress };
        Ok(Some(TableCursor { rows: &[], rest: Some((search, Box::new(unread))) }))
    }

    #[inline]
    pub fn next_row(&mut self, at: CursorId) -> Attempt<Step<Option<StoredRow<'a>>>> {
        if let Cursor::Table(cursor) = &mut self.state.cursors[at]
            && (!cursor.rows.is_empty() || cursor.rest.is_none())
        {
            return Ok(Step::Done(cursor.rows.split_off_first().copied()));
        }
        let mut cursor = std::mem::take(&mut self.state.cursors[at]);
        let step = match &mut cursor {
            Cursor::Table(cursor) => {
                let earlier_work = self.state.work;
                self.refill(at, cursor).map(|counted| {
                    self.state.loops[at].record_page(counted, self.state.work - earlier_work);
                    Step::Unfinished
                })
            }
            Cursor::Locking(cursor) => self.next_locked(cursor),
            Cursor::Candidates(cursor) => self.next_candidate(cursor),
            _ => Err(Declined::Value),
        };
        self.state.cursors[at] = cursor;
        step
    }

    /// Reads the next page, which may have no row. Returns the number of entries that it has only counted.
    fn refill(&mut self, at: CursorId, cursor: &mut TableCursor<'a>) -> Attempt<usize> {
        let (search, unread) = cursor.rest.as_mut().ok_or(Declined::Value)?;
        if !unread.united.is_empty() {
            return self.unite_keys(search, unread).map(|()| 0);
        }
        if unread.ranges.is_empty() {
            self.split_at_ties(search, unread)?;
        }
        let index = match &search.scans[..] {
            [scan] => &scan.index,
            scans => &Index { table: scans[0].index.table, number: 0, parts: Vec::new(), is_whole_key: true },
        };
        let Unread { snapshot, ranges, later, page_rows, progress, .. } = &mut **unread;
        let page = self.view_index(snapshot, index, |view, state| {
            Page::read(view, state, search, index, ranges, progress, *page_rows)
        });
        // Each uncached page makes the read start again and leaves its rows in the arena, so it continues with a single row.
        let page = page.inspect_err(|_| *page_rows = 1)?;
        if let Some((counter, _)) = search.reading.counted {
            let Value::Int(count) = &mut self.state.registers[counter] else { return Err(Declined::Value) };
            *count += page.counted as i128;
            if let Some(trace) = self.state.searches.trace.get_mut(at) {
                trace.rows += page.counted;
                trace.matches += page.counted;
            }
        }
        cursor.rows = page.rows.into_bump_slice();
        if page.has_cut_keys {
            self.check_order(index, cursor.rows, true)?;
        }
        *page_rows = (cursor.rows.len() * PAGE_GROWTH).clamp(*page_rows, MAX_PAGE_ROWS);
        if ranges.is_empty() && later.is_empty() {
            cursor.rest = None;
        }
        Ok(page.counted)
    }

    /// Takes the next range from the end of the later ones: either one run of ties, or entries that have no ties.
    fn split_at_ties(&mut self, search: &Search, unread: &mut Unread) -> Attempt<()> {
        let Some(mut range) = unread.later.last().cloned() else { return Ok(()) };
        let (mut last, mut runs, mut has_stopped) = (Vec::new(), 0, false);
        self.view_index(&unread.snapshot, &search.scans[0].index, |view, _| {
            view.walk(&range, true, |entry| {
                let run = take_prefix(entry.bytes, search.tie_parts).ok_or(Stop::Declined)?;
                runs += usize::from(run != last);
                has_stopped = run == last || runs > unread.page_rows;
                run.clone_into(&mut last);
                Ok(!has_stopped)
            })
        })?;
        unread.later.pop();
        unread.progress.is_in_ties = runs == 1;
        if let (KeyRange::Between(start, _), true) = (&mut range, has_stopped) {
            let boundary = if runs == 1 { last } else { [&last, &AFTER_PREFIX[..]].concat() };
            if boundary > *start {
                unread.later.push(KeyRange::Between(std::mem::replace(start, boundary.clone()), boundary));
            }
        }
        unread.ranges.push(range);
        Ok(())
    }

    /// Finds some primary keys of a union, without their rows. After the last one, it sorts them.
    fn unite_keys(&mut self, search: &Search, unread: &mut Unread) -> Attempt<()> {
        let Unread { snapshot, ranges: keys, united, .. } = unread;
        let (number, mut range) = united.last().cloned().ok_or(Declined::Value)?;
        let (earlier, mut last) = (keys.len(), None);
        if let KeyRange::Point(key) = &mut range {
            keys.push(KeyRange::Point(std::mem::take(key)));
        } else {
            self.view_index(snapshot, &search.scans[number].index, |view, _| {
                view.walk(&range, false, |entry| {
                    keys.push(KeyRange::Point(entry.key.to_vec()));
                    last = (keys.len() - earlier == MAX_PAGE_ROWS).then(|| entry.bytes.to_vec());
                    Ok(last.is_none())
                })
            })
            .inspect_err(|_| keys.truncate(earlier))?;
        }
        united.pop();
        self.state.charge((keys.len() - earlier) * UNION_KEY_WORK)?;
        if let Some(last) = last {
            range.advance_past(&last, false);
            united.push((number, range));
        } else if united.is_empty() {
            keys.sort_by(|one, other| one.get_start().cmp(other.get_start()));
            keys.dedup_by(|one, other| one.get_start() == other.get_start());
            if !search.backwards {
                keys.reverse();
            }
        }
        Ok(())
    }
}
