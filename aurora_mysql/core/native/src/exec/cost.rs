//! Estimates the work that a query has left, and decides from it where the query runs.
//!
//! A query that ends before `FIRST_REVIEW_WORK` pays nothing. A longer one has then measured the work per row of its open
//! loops, and counts the index entries that they have yet to read, but no more of them than could change the decision.

use super::MAX_WORK;
use super::machine::{Cursor, State};
use super::plan::{CursorId, Instruction};
use crate::context::{Attempt, Declined, require};

const FIRST_REVIEW_WORK: usize = 10_000;
const MAX_REVIEW_INTERVAL_WORK: usize = 50_000;
/// The average of fewer rows is unreliable.
const MIN_SAMPLE_ROWS: usize = 16;
/// A range with more entries counts as unlimited.
const MAX_COUNTED_ENTRIES: usize = 128_000;

/// DuckDB needs this much work to start a query.
const DUCKDB_START_WORK: f64 = 150_000.0;
/// DuckDB scans the searched columns. This leaves ranges of up to about 1% of a large table to the row executor.
const DUCKDB_WORK_PER_TABLE_ROW: f64 = 1.5;
/// DuckDB also evaluates the query for at least one whole row group, this many times faster for each row.
const DUCKDB_SPEEDUP: f64 = 12.0;
const ROW_GROUP_ROWS: f64 = 122_880.0;
/// More work for one row comes from inner loops, which DuckDB replaces with a hash join.
const MAX_COMPARABLE_ROW_WORK: f64 = 300.0;
/// A query may exceed DuckDB's cost by this factor, because the estimates leave out what follows its loops.
const TOLERANCE: f64 = 2.0;
const RESULT_BYTES_PER_WORK: usize = 4;
const RESULT_VALUE_WORK: usize = 4;
/// Python's objects for all rows are built at once, with the GIL.
const MAX_OBJECT_WORK: usize = 3 * MAX_WORK;

/// Python must read a long list for DuckDB, which then builds a hash table of it.
const DUCKDB_WORK_PER_LIST_VALUE: usize = 300;
const DUCKDB_WORK_PER_LIST_BYTE: usize = 4;

/// Estimates how much the packed runs of a statement add to DuckDB's work.
pub fn estimate_list_work(value_count: usize, size_bytes: usize) -> usize {
    value_count * DUCKDB_WORK_PER_LIST_VALUE + size_bytes * DUCKDB_WORK_PER_LIST_BYTE
}

/// Identifies the caller that runs a query and takes its rows.
#[derive(Clone, Copy, PartialEq)]
pub enum Consumer {
    /// A native session, whose thread serves other sessions too, and which sends its response at once.
    Session,
    /// Python, which converts each row to objects.
    Objects,
    /// A stream of packets.
    Packets,
}

impl Consumer {
    /// Returns how much a result row counts against the row executor. For packets, DuckDB would also sort and convert it.
    fn weigh_result(self, result_work: usize) -> f64 {
        result_work as f64 * if self == Self::Packets { -2.0 } else { 1.0 }
    }
}

/// Records what a loop over a table has done since its cursor was opened.
#[derive(Clone, Copy, Default)]
pub struct LoopProgress {
    /// The loop probably ends after this many entries.
    wanted: usize,
    rows: usize,
    /// The entries that it has passed without rows, for COUNT(*) or OFFSET.
    counted: usize,
    /// The work of reading pages, which runs ahead of `rows`.
    read_work: usize,
    /// The other work, and the number of result rows, after the first row. That row also pays for constant subqueries.
    start: (usize, usize),
    /// All rows of the cursor, once they are counted.
    total_rows: Option<usize>,
}

impl LoopProgress {
    pub fn new(wanted: usize) -> Self {
        Self { wanted, ..Self::default() }
    }

    pub fn record_page(&mut self, counted: usize, work: usize) {
        self.counted += counted;
        self.read_work += work;
    }
}

#[derive(Clone, Copy)]
pub struct Budget {
    pub consumer: Consumer,
    /// The work that the query may do, apart from what its result rows add.
    allowed_work: f64,
    result_work: usize,
    result_rows: usize,
    /// The weight of a recent result row.
    row_weight: f64,
    /// The work that the open loops had left at the last review.
    pub remaining_work: usize,
    /// See `estimate_list_work`.
    pub list_work: usize,
}

impl Budget {
    pub fn get_max_work(&self) -> usize {
        (self.allowed_work - self.consumer.weigh_result(self.result_work).min(0.0)) as usize
    }
}

impl State<'_> {
    /// Makes the execution pause early and often. After each pause, the caller must call `review`.
    pub fn start_budget(&mut self, consumer: Consumer) {
        let (result_work, result_rows, row_weight, remaining_work, list_work) = Default::default();
        let allowed_work = MAX_WORK as f64;
        self.budget =
            Some(Budget { consumer, allowed_work, result_work, result_rows, row_weight, remaining_work, list_work });
        self.next_pause = FIRST_REVIEW_WORK;
    }

    /// Allows the execution more work, because its lists would also make DuckDB slower.
    pub fn allow_list_work(&mut self, list_work: usize) {
        let allowed_work = TOLERANCE * list_work as f64;
        self.max_work = self.max_work.saturating_add(allowed_work as usize);
        if let Some(budget) = &mut self.budget {
            (budget.list_work, budget.allowed_work) = (list_work, budget.allowed_work + allowed_work);
        }
    }

    /// Records that a cursor has returned a row.
    #[inline]
    pub fn record_row(&mut self, at: CursorId) {
        let progress = &mut self.loops[at];
        progress.rows += 1;
        if progress.rows == 2 {
            self.loops[at].start = (self.work - progress.read_work, self.count_result_rows());
        }
    }

    /// Declines if the rest of the query is too long for a native session, or would be faster in DuckDB.
    pub fn review(&mut self) -> Attempt<()> {
        self.weigh_new_results();
        let Some(mut budget) = self.budget else { return Ok(()) };
        self.next_pause = self.work + (self.work / 2).min(MAX_REVIEW_INTERVAL_WORK);
        require(budget.consumer != Consumer::Objects || budget.result_work <= MAX_OBJECT_WORK, Declined::ManyRows)?;
        // The cost includes the weight of the result rows.
        let (mut work, mut cost, mut duckdb_work) = (0.0, 0.0, 0.0);
        for at in self.list_open_loops().into_iter().rev() {
            let Some((row_work, results_per_row)) = self.measure_row(at) else {
                // The estimates of the inner loops don't justify more work if this loop may repeat them.
                duckdb_work = if self.is_at_last_row(at) { duckdb_work } else { 0.0 };
                continue;
            };
            let mut max_cost = MAX_WORK.saturating_sub(self.work) as f64;
            if budget.consumer != Consumer::Session {
                duckdb_work = self.estimate_duckdb_work(row_work)? + budget.list_work as f64;
                max_cost = max_cost.max(duckdb_work);
            }
            let row_cost = row_work + results_per_row * budget.row_weight;
            let max_rows = if row_cost > 0.0 { ((max_cost - cost) / row_cost) as usize } else { usize::MAX };
            let rows = self.count_remaining_rows(at, results_per_row, max_rows)?;
            require(rows <= max_rows, Declined::ManyRows)?;
            work += rows as f64 * row_work;
            cost += rows as f64 * row_cost.max(0.0);
        }
        budget.allowed_work = budget.allowed_work.max(TOLERANCE * duckdb_work);
        budget.remaining_work = work as usize;
        self.budget = Some(budget);
        Ok(())
    }

    /// Adds the new result rows to the budget. This must precede their removal from the buffer.
    pub fn weigh_new_results(&mut self) {
        let Some(mut budget) = self.budget else { return };
        let count = self.count_result_rows().saturating_sub(budget.result_rows);
        let values = self.get_result().iter().rev().take(count).copied().flatten();
        let work: usize = values.map(|value| RESULT_VALUE_WORK + value.count_bytes() / RESULT_BYTES_PER_WORK).sum();
        if let Some(row_work) = work.checked_div(count) {
            budget.row_weight = budget.consumer.weigh_result(row_work);
        }
        budget.result_rows += count;
        budget.result_work += work;
        self.budget = Some(budget);
    }

    /// Returns the cursors of the loops around the next instruction, the outermost first.
    fn list_open_loops(&self) -> Vec<CursorId> {
        let code = &self.program.code;
        let find_cursor = |instruction: &Instruction| match *instruction {
            Instruction::NextRow { cursor, end, .. } | Instruction::NextBuffered { cursor, end, .. }
                if code.labels[end] > self.position =>
            {
                Some(cursor)
            }
            _ => None,
        };
        code.instructions[..=self.position].iter().filter_map(find_cursor).collect()
    }

    fn is_at_last_row(&self, at: CursorId) -> bool {
        match &self.cursors[at] {
            Cursor::Table(cursor) => cursor.is_exhausted(),
            &Cursor::Buffer(buffer, next) => next == self.buffers[buffer].rows.len(),
            _ => true,
        }
    }

    /// Returns a loop's work and its result rows for each of its rows.
    fn measure_row(&self, at: CursorId) -> Option<(f64, f64)> {
        let LoopProgress { rows, counted, read_work, start: (start_work, start_results), .. } = self.loops[at];
        let Cursor::Table(cursor) = &self.cursors[at] else { return None };
        if rows.max(counted) < MIN_SAMPLE_ROWS || !cursor.is_countable() {
            return None;
        }
        let per_row = |total: usize| if rows < MIN_SAMPLE_ROWS { 0.0 } else { total as f64 / (rows - 1) as f64 };
        let read_row_work = read_work as f64 / (counted + rows + cursor.count_buffered()) as f64;
        let results = self.count_result_rows().saturating_sub(start_results);
        Some((read_row_work + per_row(self.work - read_work - start_work), per_row(results)))
    }

    /// Estimates how many more rows a loop reads. The result is precise only in whether it exceeds `max_rows`.
    fn count_remaining_rows(&mut self, at: CursorId, results_per_row: f64, max_rows: usize) -> Attempt<usize> {
        let Cursor::Table(cursor) = &self.cursors[at] else { return Ok(0) };
        let LoopProgress { wanted, rows, counted, total_rows, .. } = self.loops[at];
        let (rows, buffered) = (counted + rows, cursor.count_buffered());
        // If filters have made a loop read more rows than its LIMIT, the estimate assumes the same excess again.
        let limited =
            ((wanted.saturating_sub(counted) as f64 / results_per_row.max(1.0)) as usize).abs_diff(rows - counted);
        let limited = limited.min(self.choices.find_next_review().saturating_sub(self.rows_read));
        if total_rows.is_some() || limited <= max_rows {
            return Ok(total_rows.map_or(limited, |total| total.saturating_sub(rows).min(limited)));
        }
        let listed = self.budget.map_or(0, |budget| budget.list_work / DUCKDB_WORK_PER_LIST_VALUE);
        let limit = max_rows.min(MAX_COUNTED_ENTRIES + listed) + 1;
        let unread = cursor.count_unread(limit);
        let unread = self.require_found(unread.map(Some))?;
        if unread >= limit {
            return Ok(limited);
        }
        self.loops[at].total_rows = Some(rows + buffered + unread);
        Ok(buffered + unread)
    }

    /// Estimates DuckDB's work for the query, without that for its result rows.
    fn estimate_duckdb_work(&mut self, row_work: f64) -> Attempt<f64> {
        let sizes = self.snapshots.iter().flatten().map(|snapshot| snapshot.store.estimate_rows(&snapshot.table));
        let table_rows = sizes.sum::<crate::base::error::Result<usize>>();
        let table_rows = self.require_found(table_rows.map(Some))? as f64;
        let scan_work = table_rows * DUCKDB_WORK_PER_TABLE_ROW;
        let evaluation_work = table_rows.min(ROW_GROUP_ROWS) * row_work.min(MAX_COMPARABLE_ROW_WORK) / DUCKDB_SPEEDUP;
        Ok(DUCKDB_START_WORK + scan_work + evaluation_work)
    }
}
