//! Reads several runs as one.

use std::io::Result;
use std::sync::Arc;

use super::run::{Record, Run};

#[derive(Default)]
pub struct Merge {
    /// The next record of each run. The one that comes first is at the end.
    heads: Vec<(Record, Arc<Run>)>,
    backwards: bool,
}

impl Merge {
    /// Starts at `key`, or with `backwards` before it.
    pub fn new<'a>(runs: impl IntoIterator<Item = &'a Arc<Run>>, key: &[u8], backwards: bool) -> Result<Self> {
        let mut merge = Self { heads: Vec::new(), backwards };
        for run in runs {
            merge.insert(run.seek(key, backwards)?, run.clone());
        }
        Ok(merge)
    }

    fn insert(&mut self, record: Option<Record>, run: Arc<Run>) {
        let Some(record) = record else { return };
        let rank = record.get().rank();
        let is_later = |(other, _): &(Record, _)| (other.get().rank() > rank) != self.backwards;
        // With sorted input, one run stays ahead.
        let is_first = self.heads.last().is_none_or(is_later);
        let at = if is_first { self.heads.len() } else { self.heads.partition_point(is_later) };
        self.heads.insert(at, (record, run));
    }

    pub fn peek(&self) -> Option<&Record> {
        self.heads.last().map(|(record, _)| record)
    }

    /// Returns the next record. After an error, the merge must be dropped.
    pub fn pop(&mut self) -> Result<Option<Record>> {
        let Some((record, run)) = self.heads.pop() else { return Ok(None) };
        self.insert(run.step(&record, self.backwards)?, run);
        Ok(Some(record))
    }
}
