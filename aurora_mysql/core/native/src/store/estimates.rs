//! Estimates numbers of rows from bounded reads of an index, which need no maintenance.
//!
//! The counts ignore snapshots, and include the entries of replaced and deleted rows, which a scan must pass too.

use std::hash::BuildHasher;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use foldhash::HashMap;

use super::reader::run_read;
use super::recent::Recent;
use super::scan::KeyRange;
use super::{Store, Table};
use crate::base::error::Result;
use crate::runs::NEWEST;
use crate::runs::page_waits::PAGES_READ;
use crate::values::key;

/// Counting fewer entries again is cheap, and small ranges change quickly.
const MIN_CACHED_ENTRIES: usize = 256;
/// A probe with this limit continues until its count can be cached, because longer ones of its range usually follow.
const MIN_EXTENDED_LIMIT: usize = 64;
const MAX_CACHED: usize = 256;
const MAX_AGE: Duration = Duration::from_secs(2);
/// A range counts as a large one if this many of its pages are not in the cache.
const MAX_PAGES: usize = 2048;
/// The rows per key are averaged over this many keys from each end of an index, and counted up to the second number.
const SAMPLED_KEYS: usize = 24;
const MAX_SAMPLED_ENTRIES: usize = 128;

#[derive(Hash)]
enum Subject<'a> {
    Range(usize, &'a [u8], &'a [u8]),
    RowsPerKey(usize, usize),
}

#[derive(Clone, Copy)]
struct Estimate {
    rows: usize,
    is_lower_bound: bool,
    made_at: Instant,
}

/// Has the recent estimates of a table that were expensive, such as the size of its largest tenant.
#[derive(Default)]
pub struct EstimateCache(Mutex<HashMap<u64, Estimate>>);

impl EstimateCache {
    fn get(&self, subject: &Subject) -> Option<Estimate> {
        let cache = self.0.lock().unwrap();
        cache.get(&cache.hasher().hash_one(subject)).copied().filter(|it| it.made_at.elapsed() < MAX_AGE)
    }

    fn put(&self, subject: &Subject, rows: usize, is_lower_bound: bool) {
        let mut cache = self.0.lock().unwrap();
        if cache.len() >= MAX_CACHED {
            cache.clear();
        }
        let hash = cache.hasher().hash_one(subject);
        cache.insert(hash, Estimate { rows, is_lower_bound, made_at: Instant::now() });
    }
}

impl Store {
    /// Returns about how many rows a table has. A recently updated row counts twice.
    pub fn estimate_rows(&self, table: &Table) -> Result<usize> {
        let recent = table.data.memtable.read().unwrap().rows.len();
        Ok(recent + table.data.trees.get().get(0).count_keys())
    }

    /// Counts the entries of a range up to `limit`. Returns `None` if the index can't be read.
    pub fn count_entries(&self, table: &Table, index: usize, range: &KeyRange, limit: usize) -> Result<Option<usize>> {
        if !table.is_built(index) || !table.is_current() {
            return Ok(None);
        }
        let KeyRange::Between(start, end) = range else { return Ok(Some(limit.min(1))) };
        let subject = Subject::Range(index, start, end);
        let cached = (limit >= MIN_EXTENDED_LIMIT).then(|| table.estimates.get(&subject)).flatten();
        if let Some(cached) = cached.filter(|it| it.rows >= limit || !it.is_lower_bound) {
            return Ok(Some(cached.rows.min(limit)));
        }
        let (wanted, limit) = (limit, if limit < MIN_EXTENDED_LIMIT { limit } else { limit.max(MIN_CACHED_ENTRIES) });
        let (mut count, max_pages) = (0, PAGES_READ.get() + MAX_PAGES);
        self.visit_keys(table, index, start, end, false, |_| {
            count = if PAGES_READ.get() > max_pages && count > MAX_SAMPLED_ENTRIES { limit } else { count + 1 };
            count < limit
        })?;
        if count >= MIN_CACHED_ENTRIES {
            table.estimates.put(&subject, count, count >= limit);
        }
        Ok(Some(count.min(wanted)))
    }

    /// Returns the average number of rows that have the same values in the first `parts` columns of an index.
    pub fn estimate_rows_per_key(&self, table: &Table, index: usize, parts: usize) -> Result<usize> {
        let subject = Subject::RowsPerKey(index, parts);
        if let Some(cached) = table.estimates.get(&subject) {
            return Ok(cached.rows);
        }
        let (mut start, mut end, mut keys, mut entries) = (vec![key::AFTER_NULL], vec![key::END], 0, 0);
        let (mut has_large_key, max_pages) = (false, PAGES_READ.get() + MAX_PAGES);
        while keys < 2 * SAMPLED_KEYS && PAGES_READ.get() < max_pages {
            let (backwards, mut prefix, mut count) = (keys % 2 == 1, None, 0);
            self.visit_keys(table, index, &start, &end, backwards, |entry| {
                let is_same = entry.starts_with(
                    prefix.get_or_insert_with(|| key::take_prefix(entry, parts).unwrap_or(entry).to_vec()),
                );
                count += usize::from(is_same);
                is_same && count < MAX_SAMPLED_ENTRIES
            })?;
            let Some(prefix) = prefix else {
                entries = if has_large_key { self.estimate_rows(table)? } else { entries };
                break;
            };
            if backwards {
                end = prefix;
            } else {
                start = [&prefix, &[key::END; 3][..]].concat();
            }
            (keys, entries, has_large_key) = (keys + 1, entries + count, has_large_key || count == MAX_SAMPLED_ENTRIES);
        }
        let rows = (entries + keys / 2) / keys.max(1);
        table.estimates.put(&subject, rows, false);
        Ok(rows)
    }

    /// Passes each key of the memtable and the file in a range to `accept`, until that returns false.
    fn visit_keys(
        &self,
        table: &Table,
        index: usize,
        start: &[u8],
        end: &[u8],
        backwards: bool,
        mut accept: impl FnMut(&[u8]) -> bool,
    ) -> Result<()> {
        if start >= end {
            return Ok(());
        }
        let (trees, recent) = (table.data.trees.get(), Recent { table, lsn: NEWEST, is_empty: false });
        let visit = |key: &[u8], _: Option<&[u8]>, _: Option<&[u8]>| Ok(accept(key));
        run_read(|| recent.merge(index, trees.get(table.definition.get_index_id(index)), start..end, backwards, visit))
            .map(drop)
    }
}
