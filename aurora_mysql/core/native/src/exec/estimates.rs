//! Probes the ranges of searches, and chooses the search of a loop that reads the fewest rows.

use super::SEARCH_WORK;
use super::machine::{Execution, Request};
use super::plan::{Choices, CursorId, Search};
use crate::context::{Attempt, Declined};

/// Probes start with this limit, which grows until one search ends below it. They thus cost a fraction of that search.
pub const FIRST_PROBE_ENTRIES: usize = 16;
pub const PROBE_GROWTH: usize = 4;
pub const MAX_PROBE_ENTRIES: usize = 1 << 16;
/// A plain read takes a search of this size without probing the others. A locking one should lock no needless row.
const FEW_ROWS: usize = 6;
/// The store caches larger counts, so they usually cost no more work than this one.
const MAX_CHARGED_ENTRIES: usize = 1024;
/// A probe takes the items of such a list for distinct, instead of sorting them again for each limit.
const MIN_UNPROBED_ITEMS: usize = 2048;
/// The count of a search that the row store can't run.
pub const UNUSABLE: usize = usize::MAX;
/// A trace probes this many executions of each search.
const TRACED_SEEKS: usize = 16;

/// Describes what one loop has read, for EXPLAIN.
#[derive(Clone, Default)]
pub struct LoopTrace {
    /// The number of the search that the loop has used last.
    pub search: usize,
    pub seeks: usize,
    pub rows: usize,
    /// The rows that have passed its filters.
    pub matches: usize,
    /// The entries in the ranges of its first executions.
    pub probed: Vec<usize>,
}

#[derive(Default)]
pub struct SearchChoices {
    /// The last choice of each cursor. An inner loop probes that search first.
    last: Vec<usize>,
    /// The sizes of the searches that Python has supplied so far, and the smallest once Python must supply it again.
    supplied_counts: Vec<usize>,
    supplied_best: Option<usize>,
    /// Has an element for each cursor if the execution is traced, and otherwise none.
    pub trace: Vec<LoopTrace>,
}

impl<'a> Execution<'a, '_> {
    /// Counts the entries of a search up to `limit`, or returns `UNUSABLE`. Of many ranges, an empty one counts too.
    pub fn probe(&mut self, search: &'a Search, limit: usize) -> Attempt<usize> {
        match self.count_search(search, limit) {
            Err(Declined::Value) => Ok(UNUSABLE),
            outcome => outcome,
        }
    }

    fn count_search(&mut self, search: &'a Search, limit: usize) -> Attempt<usize> {
        let mut count = 0;
        for scan in &search.inverted {
            for probe in self.list_probes(scan, false)? {
                count += if count < limit { self.count_entries(&probe, limit - count)? } else { 0 };
            }
        }
        for scan in search.scans.iter().filter(|_| search.inverted.is_empty()) {
            let snapshot = self.get_snapshot(&scan.index)?;
            let is_long = |choices: &Choices| match *choices {
                Choices::Column { buffer, .. } => {
                    self.state.buffers[buffer].rows.len() >= limit.max(MIN_UNPROBED_ITEMS)
                }
                _ => false,
            };
            if scan.ranges.iter().flat_map(|range| &range.prefix).any(is_long) {
                return Ok(limit);
            }
            let ranges = self.state.list_ranges(scan)?;
            for range in &ranges {
                if count >= limit || ranges.len() >= limit.max(FIRST_PROBE_ENTRIES) {
                    return Ok(limit);
                }
                let found = snapshot.store.count_entries(&snapshot.table, scan.index.number, range, limit - count);
                let Some(found) = self.state.require_found(found.map(Some))? else { return Ok(UNUSABLE) };
                self.state.charge(SEARCH_WORK + 2 * found.min(MAX_CHARGED_ENTRIES))?;
                count += found.max(usize::from(ranges.len() >= FIRST_PROBE_ENTRIES));
            }
        }
        Ok(count.min(limit))
    }

    /// Opens a cursor on the smallest of several searches, or returns a request as `seek` does.
    pub fn seek_best(&mut self, at: CursorId, searches: &'a [Search]) -> Attempt<Option<Request<'a>>> {
        let takes_locks = searches[0].locking.as_ref().is_some_and(|lock| lock.mode.is_some());
        let best = if self.get_snapshot(&searches[0].scans[0].index).is_ok() {
            self.state.searches.last.resize(self.state.cursors.len(), 0);
            let best =
                self.find_smallest(searches, self.state.searches.last[at], if takes_locks { 1 } else { FEW_ROWS })?;
            self.state.searches.last[at] = best;
            best
        } else if takes_locks {
            self.compare_supplied(searches)
        } else {
            0
        };
        if let Some(trace) = self.state.searches.trace.get_mut(at) {
            trace.search = best;
        }
        let request = self.seek(at, &searches[best])?;
        if request.is_none() {
            (self.state.searches.supplied_counts, self.state.searches.supplied_best) = (Vec::new(), None);
        }
        Ok(request)
    }

    /// Returns the search with the fewest entries, or one with at most `few`. Among equal ones, `first` wins.
    fn find_smallest(&mut self, searches: &'a [Search], first: usize, few: usize) -> Attempt<usize> {
        let mut limit = FIRST_PROBE_ENTRIES;
        loop {
            let (mut best, mut fewest) = (first, UNUSABLE);
            for number in (first..searches.len()).chain(0..first) {
                let count = self.probe(&searches[number], fewest.min(limit))?;
                if count <= few {
                    return Ok(number);
                } else if count < fewest {
                    (best, fewest) = (number, count);
                }
            }
            if fewest != limit || limit >= MAX_PROBE_ENTRIES {
                return Ok(best);
            }
            limit *= PROBE_GROWTH;
        }
    }

    /// Returns the next search whose rows Python must supply, or the smallest, for a table that the row store lacks.
    fn compare_supplied(&mut self, searches: &[Search]) -> usize {
        let SearchChoices { supplied_counts: counts, supplied_best: best, .. } = &mut self.state.searches;
        if best.is_none() {
            let (supplied, last) = (self.state.supplied.take(), counts.len());
            counts.extend(supplied.as_ref().map(|it| if it.is_partial { UNUSABLE - 1 } else { it.rows.len() }));
            counts.extend(searches[counts.len()..].iter().take_while(|it| !it.inverted.is_empty()).map(|_| UNUSABLE));
            if counts.len() == searches.len() || counts.iter().any(|&count| count <= 1) {
                *best = (0..counts.len()).min_by_key(|&number| counts[number]);
                self.state.supplied = supplied.filter(|_| *best == Some(last));
            }
        }
        best.unwrap_or(counts.len())
    }

    /// Records that a cursor is opened, if the execution is traced.
    pub fn trace_seek(&mut self, at: CursorId, search: &'a Search) -> Attempt<()> {
        let Some(trace) = self.state.searches.trace.get_mut(at) else { return Ok(()) };
        trace.seeks += 1;
        let is_sampled = trace.seeks <= TRACED_SEEKS && trace.probed.iter().sum::<usize>() < MAX_PROBE_ENTRIES;
        if is_sampled && self.get_snapshot(&search.scans[0].index).is_ok() {
            let count = self.probe(search, MAX_PROBE_ENTRIES)?;
            self.state.searches.trace[at].probed.extend((count != UNUSABLE).then_some(count));
        }
        Ok(())
    }
}
