//! Reads several runs as one.

use std::io::Result;
use std::sync::Arc;

use super::run::{Record, Run};

#[derive(Default)]
pub struct Merge {
    /// The next record of each run. The one that comes first is at the end.
    heads: Vec<(Record, Arc<Run>)>,
    /// The runs that start after the next record, in the same order. They take no memory until the merge reaches them.
    waiting: Vec<Arc<Run>>,
    backwards: bool,
}

impl Merge {
    /// Starts at `key`, or with `backwards` before it.
    pub fn new<'a>(runs: impl IntoIterator<Item = &'a Arc<Run>>, key: &[u8], backwards: bool) -> Result<Self> {
        let mut merge = Self { backwards, ..Self::default() };
        for run in runs {
            if backwards || run.get_first_rank().0 < key {
                merge.insert(run.seek(key, backwards)?, run.clone());
            } else {
                merge.waiting.push(run.clone());
            }
        }
        merge.waiting.sort_by(|one, other| other.get_first_rank().cmp(&one.get_first_rank()));
        merge.enter_reached_runs()?;
        Ok(merge)
    }

    fn enter_reached_runs(&mut self) -> Result<()> {
        while let Some(run) = self.waiting.last()
            && self.peek().is_none_or(|next| run.get_first_rank() <= next.get().rank())
        {
            self.insert(run.seek(&[], false)?, run.clone());
            self.waiting.pop();
        }
        Ok(())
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
        self.enter_reached_runs()?;
        Ok(Some(record))
    }
}
