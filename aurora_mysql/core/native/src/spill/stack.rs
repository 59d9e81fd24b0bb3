//! Runs in the order of their creation. Those of similar size are merged, so that a search has few to look at.

use std::io::Result;
use std::sync::Arc;

use super::drop_in_background;
use super::merge::Merge;
use super::run::{Run, RunBuilder};

const MERGED_RUNS: usize = if cfg!(test) { 2 } else { 8 };
/// Runs of this size are not merged if their keys ascend, because a search then skips all but one anyway.
const MIN_KEPT_RECORDS: usize = 20_000;
const MIN_KEPT_BYTES: u64 = 4 << 20;

#[derive(Default)]
pub struct RunStack {
    /// Each run, with the number of merges that it has been through.
    runs: Vec<(Arc<Run>, usize)>,
    /// The position of the first of the runs that are being merged, their remaining records, and the result.
    merging: Option<(usize, Merge, RunBuilder)>,
}

impl RunStack {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Run>> {
        self.runs.iter().map(|(run, _)| run)
    }

    pub fn push(&mut self, run: Arc<Run>) {
        self.runs.push((run, 0));
    }

    /// Removes the newest runs, as long as all their records have at least this number.
    pub fn remove_from(&mut self, number: usize) {
        let kept = self.runs.iter().rposition(|(run, _)| run.min_number < number).map_or(0, |last| last + 1);
        if kept < self.runs.len() {
            drop_in_background((self.runs.split_off(kept), self.merging.take()));
        }
    }

    /// Merges records of about `size_bytes`. Returns true if there was nothing to merge. An error loses no record.
    pub fn merge(&mut self, mut size_bytes: usize) -> Result<bool> {
        let merging = if self.merging.is_some() { self.merging.take() } else { self.start_merge()? };
        let Some((first, mut records, mut merged)) = merging else { return Ok(true) };
        while let Some(record) = records.pop()? {
            let fields = record.get();
            merged.push(fields)?;
            size_bytes = size_bytes.saturating_sub(fields.key.len() + fields.value.len());
            if size_bytes == 0 {
                self.merging = Some((first, records, merged));
                return Ok(false);
            }
        }
        let result = (merged.finish()?, self.runs[first].1 + 1);
        drop_in_background(self.runs.splice(first..first + MERGED_RUNS, [result]).collect::<Vec<_>>());
        Ok(false)
    }

    fn start_merge(&self) -> Result<Option<(usize, Merge, RunBuilder)>> {
        let is_large = |run: &Run| run.count >= MIN_KEPT_RECORDS || run.measure_bytes() >= MIN_KEPT_BYTES;
        let should_merge = |runs: &[(Arc<Run>, usize)]| {
            runs.iter().all(|(_, merges)| *merges == runs[0].1)
                && !runs.is_sorted_by(|(one, _), (next, _)| one.precedes(next) && is_large(one))
        };
        let Some(first) = self.runs.windows(MERGED_RUNS).position(should_merge) else { return Ok(None) };
        let runs = || self.iter().skip(first).take(MERGED_RUNS);
        let merged = RunBuilder::new(self.runs[first].0.file.clone(), runs().map(|run| run.count).sum());
        Ok(Some((first, Merge::new(runs(), &[], false)?, merged)))
    }
}
