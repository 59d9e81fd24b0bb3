//! A cursor that locks the rows and the gaps that it passes, as InnoDB does.
//!
//! The cursor reads a snapshot, so a row may have changed before its lock was granted. The caller therefore runs the
//! program again, with its locks, until a pass has seen no commit or needed no further lock. A wait also ends a pass.

use std::sync::Arc;

use super::access::StoredRow;
use super::candidates::{CandidateCursor, Probe, Step};
use super::machine::{Cursor, Execution};
use super::plan::{CursorId, IndexScan, KeyPart, Locking, OnConflict, Search};
use crate::base::ids::{Lsn, TableId};
use crate::context::{Attempt, Declined, require};
use crate::inverted::ANY_TERM;
use crate::locks::gaps;
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::store::TableSnapshot;
use crate::store::scan::KeyRange;
use crate::transaction::context::{Context, Grant};
use crate::values::key::{self, AFTER_PREFIX, MAX_SORT_KEY_BYTES, OrderedIndex};
use crate::values::{Row, Value, Values};

const FIRST_PAGE_ROWS: usize = 64;
const MAX_PAGE_ROWS: usize = 1024;
const PAGE_GROWTH: usize = 4;
const LOCK_WORK: usize = 60;

/// The rows that Python has found for a search of a table that the row store lacks. Some may be outside its ranges.
#[derive(Default)]
pub struct SuppliedRows<'a> {
    pub rows: Vec<StoredRow<'a>>,
    /// The search has further rows after these.
    pub is_partial: bool,
}

enum Source<'a> {
    /// The number of the table's snapshot, and the LSN of the read view if the cursor reads that.
    Stored(usize, Option<Lsn>),
    /// Rows with their positions in the index, in ascending order, and whether they are partial.
    Supplied(Vec<(Vec<u8>, StoredRow<'a>)>, bool),
    /// The page has all rows, and the cursor has passed their ranges.
    Collected,
    /// The rows of inverted indexes, whose gaps the cursor has already locked.
    Candidates(CandidateCursor<'a>),
}

/// A union that waits for a page. Starting it again for each page would take quadratic time and memory.
pub struct PausedUnion<'a> {
    scan: usize,
    cursor: LockingCursor<'a>,
    rows: Vec<StoredRow<'a>>,
    work: usize,
}

pub struct LockingCursor<'a> {
    search: &'a Search,
    scan: &'a IndexScan,
    lock: &'a Locking,
    /// `None` if the rows need no locks.
    mode: Option<Mode>,
    /// Without gaps, only the rows that pass the conditions are locked, by `lock_match`.
    locks_gaps: bool,
    source: Source<'a>,
    /// The parts of the ranges that the cursor has not passed, the current one last.
    ranges: Vec<KeyRange>,
    page: &'a [StoredRow<'a>],
    page_rows: usize,
    is_last_page: bool,
    /// The current range has a row that its unique key names.
    has_found: bool,
    current: Option<StoredRow<'a>>,
    gap_index: Option<Arc<OrderedIndex>>,
}

/// Returns the lock of a row. The equality keys of strings come from the stored key, because Python may have made them.
pub fn name_row(table: TableId, parts: &[KeyPart], mut stored_key: &[u8], data: &[u8]) -> Name {
    let read = |part: &KeyPart| Values(data).nth(part.position).unwrap_or(Value::Null);
    if parts.iter().all(|part| part.collation.is_none()) {
        return Name::of_key(table, None, parts.iter().map(read));
    }
    let texts: Vec<_> = parts.iter().map(|part| key::take_string(&mut stored_key, part.kind, read(part))).collect();
    Name::of_key(
        table,
        None,
        parts.iter().zip(&texts).map(|(part, text)| match (part.collation, text) {
            (Some(_), Some(text)) => Value::Text(text),
            _ => read(part),
        }),
    )
}

pub fn to_gap(range: KeyRange) -> gaps::KeyRange {
    match range {
        KeyRange::Between(start, end) => start..end,
        KeyRange::Point(key) => key.clone()..[&key, &AFTER_PREFIX[..]].concat(),
    }
}

/// Takes a lock. Returns false if SKIP LOCKED passes it over.
fn acquire(context: &Context, lock: &Locking, name: &Name, mode: Mode) -> Attempt<bool> {
    match (context.try_lock(name, mode), lock.on_conflict) {
        (Grant::Busy, OnConflict::Skip) => Ok(false),
        (Grant::Busy, OnConflict::Fail) => Err(Declined::LockWait),
        (Grant::Busy, OnConflict::Wait) => context.lock(name, mode).map(|()| true),
        _ => Ok(true),
    }
}

impl<'a> Execution<'a, '_> {
    /// Starts a search. Returns `None` if Python must supply its rows first.
    pub fn open_locking(&mut self, search: &'a Search, lock: &'a Locking) -> Attempt<Option<LockingCursor<'a>>> {
        let context = self.context.ok_or(Declined::SessionState)?;
        let placeholder = search.scans[0].index.table;
        let table = self.state.program.resolve(placeholder);
        let locks_gaps = context.options.isolation.locks_gaps();
        let skips_locks = self.flags.skips_locks || self.state.choices.is_dry_run();
        let mut mode = lock.mode.filter(|_| !skips_locks && (locks_gaps || lock.at_read_committed));
        let mut is_skipped = false;
        if let Some(wanted) = mode {
            let mut is_whole = context.try_lock_table(table, wanted)?;
            if is_whole.is_none() && acquire(context, lock, &Name::of_table(Kind::Table, table), wanted.intention())? {
                is_whole = context.try_lock_table(table, wanted)?;
            }
            (mode, is_skipped) = (mode.filter(|_| is_whole == Some(false)), is_whole.is_none());
        }
        let wanted = self.state.count_wanted(search);
        let open = |scan, source, ranges| LockingCursor {
            search,
            scan,
            lock,
            mode,
            locks_gaps,
            source,
            ranges,
            page: &[],
            page_rows: wanted.min(FIRST_PAGE_ROWS),
            is_last_page: false,
            has_found: false,
            current: None,
            gap_index: None,
        };
        let (number, supplied) = (self.state.find_table(placeholder)?, self.state.supplied.take());
        let paused = self.state.paused_union.take().filter(|it| std::ptr::eq(it.cursor.search, search));
        // As in InnoDB, the view opens only now, and so has the commits for which earlier searches have waited.
        let reads_view = lock.reads_view && !self.state.choices.is_dry_run();
        let view_lsn = if reads_view { context.open_lasting_view() } else { None };
        if !is_skipped && !search.inverted.is_empty() {
            let snapshot = self.get_snapshot_at(number, view_lsn)?;
            let newest = self.state.snapshots[number].replace(snapshot);
            let candidates = self.open_inverted(search);
            self.state.snapshots[number] = newest;
            let mut cursor = open(&search.scans[0], Source::Candidates(candidates?), Vec::new());
            self.lock_terms(&mut cursor)?;
            return Ok(Some(cursor));
        }
        if !is_skipped && supplied.is_none() && self.state.snapshots[number].is_none() {
            return Ok(None);
        }
        let (mut rows, mut first_scan) = (Vec::new(), 0);
        if let Some(paused) = paused {
            (self.state.work, first_scan) = (paused.work, paused.scan + 1);
            rows = self.extend_union(paused.scan, paused.cursor, paused.rows)?;
        }
        for (at, scan) in search.scans.iter().enumerate().skip(first_scan).filter(|_| !is_skipped) {
            let mut cursor = open(scan, Source::Stored(number, view_lsn), self.state.list_ranges(scan)?);
            if !search.backwards {
                cursor.ranges.reverse();
            }
            if let Some(SuppliedRows { rows, is_partial }) = &supplied {
                require(!is_partial || search.scans.len() == 1, Declined::ManyRows)?;
                let located = rows.iter().map(|&row| Ok((self.locate(&cursor, row)?, row)));
                let mut located = located.collect::<Attempt<Vec<_>>>()?;
                located.sort_by(|one, other| one.0.cmp(&other.0));
                cursor.source = Source::Supplied(located, *is_partial);
            }
            if search.scans.len() == 1 {
                return Ok(Some(cursor));
            }
            rows = self.extend_union(at, cursor, rows)?;
        }
        rows.sort_by_key(|row| row.key);
        rows.dedup_by_key(|row| row.key);
        if search.backwards {
            rows.reverse();
        }
        let page = self.state.arena.alloc_slice_copy(&rows);
        Ok(Some(LockingCursor { page, ..open(&search.scans[0], Source::Collected, Vec::new()) }))
    }

    fn get_snapshot_at(&self, number: usize, view_lsn: Option<Lsn>) -> Attempt<TableSnapshot> {
        let newest = self.state.snapshots[number].clone().ok_or(Declined::NotInRowStore)?;
        Ok(TableSnapshot { lsn: view_lsn.unwrap_or(newest.lsn), ..newest })
    }

    /// Appends all rows of the cursor of one of a union's scans.
    fn extend_union(
        &mut self,
        scan: usize,
        mut cursor: LockingCursor<'a>,
        mut rows: Vec<StoredRow<'a>>,
    ) -> Attempt<Vec<StoredRow<'a>>> {
        loop {
            match self.next_locked(&mut cursor) {
                Ok(Step::Done(Some(row))) => rows.push(row),
                Ok(Step::Unfinished) => {}
                Err(Declined::PageWait) => break,
                ended => return ended.map(|_| rows),
            }
        }
        self.state.paused_union = Some(Box::new(PausedUnion { scan, cursor, rows, work: self.state.work }));
        Err(Declined::PageWait)
    }

    pub fn next_locked(&mut self, cursor: &mut LockingCursor<'a>) -> Attempt<Step<Option<StoredRow<'a>>>> {
        loop {
            if let Some(&row) = cursor.page.split_off_first() {
                if matches!(cursor.source, Source::Collected) || self.pass_row(cursor, row)? {
                    cursor.current = Some(row);
                    return Ok(Step::Done(Some(row)));
                }
            } else if let Source::Candidates(candidates) = &mut cursor.source {
                match self.next_candidate(candidates)? {
                    Step::Done(None) => return Ok(Step::Done(None)),
                    Step::Done(Some(row)) => cursor.page = self.state.arena.alloc_slice_copy(&[row]),
                    Step::Unfinished => {}
                }
            } else if cursor.is_last_page {
                self.pass_end(cursor)?;
                if self.state.work > self.state.next_pause {
                    return Ok(Step::Unfinished); // Many ranges in a row may be empty.
                }
            } else if cursor.ranges.is_empty() {
                return Ok(Step::Done(None));
            } else {
                self.read_page(cursor)?;
            }
        }
    }

    /// Locks the current row at READ COMMITTED, once it has passed its conditions. Returns false if it is skipped.
    pub fn lock_match(&mut self, at: CursorId) -> Attempt<bool> {
        if let Some(trace) = self.state.searches.trace.get_mut(at) {
            trace.matches += 1;
        }
        let (Cursor::Locking(cursor), Some(context)) = (&self.state.cursors[at], self.context) else { return Ok(true) };
        let Some((mode, row)) = cursor.mode.zip(cursor.current).filter(|_| !cursor.locks_gaps) else { return Ok(true) };
        self.state.work += LOCK_WORK;
        let placeholder = cursor.scan.index.table;
        let table = self.state.program.resolve(placeholder);
        let lsn = self.state.snapshots[self.state.find_table(placeholder)?].as_ref().map(|snapshot| snapshot.lsn);
        let is_locked = acquire(context, cursor.lock, &name_row(table, &cursor.lock.key, row.key, row.data), mode);
        Ok(is_locked.inspect_err(|_| context.awaited_row_lsn.set(lsn))? && context.is_same_row(table, row.key))
    }

    fn read_page(&mut self, cursor: &mut LockingCursor<'a>) -> Attempt<()> {
        let (range, limit) = (cursor.ranges.last().ok_or(Declined::Value)?, cursor.page_rows);
        let (index, backwards) = (&cursor.scan.index, cursor.search.backwards);
        cursor.page = match &cursor.source {
            Source::Supplied(located, is_partial) => {
                let gaps::KeyRange { start, end } = to_gap(range.clone());
                let [first, last] = [start, end].map(|bound| located.partition_point(|(key, _)| *key < bound));
                let rows =
                    self.state.arena.alloc_slice_fill_iter(located[first..last.max(first)].iter().map(|it| it.1));
                cursor.is_last_page = !is_partial || if backwards { first > 0 } else { last < located.len() };
                require(cursor.is_last_page || !rows.is_empty(), Declined::ManyRows)?;
                if backwards {
                    rows.reverse();
                }
                rows
            }
            &Source::Stored(number, view_lsn) => {
                let snapshot = self.get_snapshot_at(number, view_lsn)?;
                // Each uncached page makes the read start again, so it continues with a single row.
                let rows =
                    self.fetch(&snapshot, index, range, limit, backwards).inspect_err(|_| cursor.page_rows = 1)?;
                cursor.is_last_page = rows.len() < limit;
                rows
            }
            Source::Collected | Source::Candidates(_) => &[],
        };
        cursor.is_last_page |= matches!(range, KeyRange::Point(_));
        cursor.page_rows = (limit * PAGE_GROWTH).min(MAX_PAGE_ROWS);
        if cursor.lock.keeps_order { self.check_order(index, cursor.page, cursor.is_last_page) } else { Ok(()) }
    }

    /// Returns the start of a row's entry in the index, which no other row's entry has.
    fn locate(&mut self, cursor: &LockingCursor<'a>, row: StoredRow<'a>) -> Attempt<Vec<u8>> {
        if cursor.scan.index.number == 0 {
            return Ok(row.key.to_vec());
        }
        let mut position = self.encode_entry(&cursor.scan.index, row.data)?;
        if cursor.lock.key.iter().any(|part| part.collation.is_some()) {
            position.extend_from_slice(row.key);
        }
        Ok(position)
    }

    /// Moves past a row, and locks it with the gap before it. Returns false if the row is skipped.
    fn pass_row(&mut self, cursor: &mut LockingCursor<'a>, row: StoredRow<'a>) -> Attempt<bool> {
        let mut gap = None;
        if let Some(KeyRange::Between(start, _)) = cursor.ranges.last() {
            let is_unique = cursor.lock.is_unique && start.len() < MAX_SORT_KEY_BYTES;
            let mut position = self.locate(cursor, row)?;
            let Some(KeyRange::Between(start, end)) = cursor.ranges.last_mut() else { return Err(Declined::Value) };
            let passed = if cursor.search.backwards {
                position.clone()..std::mem::replace(end, position)
            } else {
                position.extend(AFTER_PREFIX);
                std::mem::replace(start, position.clone())..position
            };
            gap = (!is_unique).then_some(passed);
        }
        cursor.has_found = gap.is_none();
        let (Some(mode), Some(context)) = (cursor.mode, self.context) else { return Ok(true) };
        self.state.charge(LOCK_WORK)?;
        let table = self.state.program.resolve(cursor.scan.index.table);
        let (lock, name) = (cursor.lock, name_row(table, &cursor.lock.key, row.key, row.data));
        // A transaction that waits for a row must not hold the gap before it, where the row's owner may still insert.
        gap.as_ref().map_or(Ok(()), |gap| self.wait_for_incoming(cursor, gap))?;
        let needs_lock = cursor.locks_gaps || !(lock.is_semi_consistent || context.is_available(&name, mode));
        if needs_lock && !acquire(context, lock, &name, mode)? {
            return Ok(false);
        }
        gap.map_or(Ok(()), |gap| self.lock_gap(cursor, gap)).map(|()| true)
    }

    /// Locks the rest of the current range, and moves to the next one.
    fn pass_end(&mut self, cursor: &mut LockingCursor<'a>) -> Attempt<()> {
        let rest = cursor.ranges.pop().filter(|_| !cursor.has_found && cursor.mode.is_some());
        (cursor.is_last_page, cursor.has_found) = (false, false);
        let ranges = match (rest, &cursor.lock.gaps) {
            (None, _) => return Ok(()),
            (Some(rest), None) => vec![rest],
            // The gap of a key that has a row is harmless, so one missing key locks those of all keys.
            (Some(_), Some(_)) if cursor.gap_index.is_some() => return Ok(()),
            (Some(_), Some(scan)) => self.state.list_ranges(scan)?,
        };
        for gap in ranges.into_iter().map(to_gap) {
            self.wait_for_incoming(cursor, &gap)?;
            self.lock_gap(cursor, gap)?;
        }
        Ok(())
    }

    /// Locks the gaps of all terms that a search of inverted indexes reads.
    fn lock_terms(&mut self, cursor: &mut LockingCursor<'a>) -> Attempt<()> {
        if cursor.mode.is_none() {
            return Ok(());
        }
        for scan in &cursor.search.inverted {
            let (table, number) = (self.get_snapshot(&scan.index)?.table, scan.index.number);
            let split = move |row: &[u8]| match table.schema().compute_keys(number, row) {
                Ok(keys) => keys.iter().map(<[u8]>::to_vec).collect(),
                Err(_) => vec![ANY_TERM.to_vec()], // Every search locks this term.
            };
            let index = OrderedIndex { columns: Vec::new(), inverted: Some((number as u8, Box::new(split))) };
            cursor.gap_index = Some(Arc::new(index));
            let unsplit = Probe::of_prefix(&scan.index, ANY_TERM.to_vec(), false);
            for probe in self.list_probes(scan, true)?.into_iter().chain([unsplit]) {
                self.state.charge(LOCK_WORK)?;
                self.wait_for_incoming(cursor, &probe.range)?;
                self.lock_gap(cursor, probe.range)?;
            }
        }
        Ok(())
    }

    fn open_gap_index(&self, cursor: &mut LockingCursor<'a>) -> Arc<OrderedIndex> {
        let parts = &cursor.lock.gaps.as_ref().unwrap_or(cursor.scan).index.parts;
        cursor.gap_index.get_or_insert_with(|| Arc::new(self.state.program.order_by(parts))).clone()
    }

    fn lock_gap(&mut self, cursor: &mut LockingCursor<'a>, gap: gaps::KeyRange) -> Attempt<()> {
        let Some(context) = self.context.filter(|_| cursor.locks_gaps) else { return Ok(()) };
        context.lock_gap(
            self.state.program.resolve(cursor.scan.index.table),
            &self.open_gap_index(cursor),
            gap.clone(),
        );
        self.wait_for_incoming(cursor, &gap)
    }

    /// Waits for a row that another transaction has brought into a gap and not committed.
    fn wait_for_incoming(&mut self, cursor: &mut LockingCursor<'a>, gap: &gaps::KeyRange) -> Attempt<()> {
        let (lock, table) = (cursor.lock, self.state.program.resolve(cursor.scan.index.table));
        let (Some(mode), Some(context)) = (cursor.mode, self.context) else { return Ok(()) };
        if lock.on_conflict == OnConflict::Skip || (lock.is_semi_consistent && !cursor.locks_gaps) {
            return Ok(());
        }
        let (index, backwards) = (self.open_gap_index(cursor), cursor.search.backwards);
        // A lock that is granted at once shows that the row's transaction has ended since, but others may remain.
        while let Some(name) =
            context.find_incoming(table, &index, gap, backwards, |key, row| name_row(table, &lock.key, key, row))?
        {
            self.state.charge(LOCK_WORK)?;
            acquire(context, lock, &name, mode)?;
        }
        Ok(())
    }

    /// Returns the values that limit a search, for Python: the number of wanted rows, and then for each range the
    /// number of its scan, the length of its prefix, the prefix, both bounds, and the start of a text.
    pub fn describe_ranges(&mut self, search: &Search) -> Attempt<Row<'a>> {
        let mut values = vec![search.wanted.map_or(Value::Null, |at| self.state.registers[at])];
        for (number, scan) in (0..).zip(&search.scans) {
            for range in &scan.ranges {
                let limits = [range.low.map(|low| low.0), range.high.map(|high| high.0), range.starts_with];
                if limits.iter().flatten().any(|&at| self.state.registers[at].is_null()) {
                    continue;
                }
                for prefix in self.state.list_prefixes(&scan.index, &range.prefix, false)? {
                    values.extend([Value::Int(number), Value::Int(prefix.len() as i128)]);
                    values.extend_from_slice(prefix);
                    values.extend(limits.map(|limit| limit.map_or(Value::Null, |at| self.state.registers[at])));
                }
            }
        }
        Ok(self.state.arena.alloc_slice_copy(&values))
    }
}
