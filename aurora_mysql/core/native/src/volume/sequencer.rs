//! Numbers the appended records, forms batches of them, and keeps those until they are durable.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::batch::{Batch, Parts, Record};
use super::cipher::Keys;

/// The memory that a batch uses in addition to its payloads and their encoding.
const BATCH_OVERHEAD_BYTES: usize = 512;

#[derive(Default)]
pub struct Sequencer {
    pub epoch: u64,
    keys: Option<Keys>,
    /// The records after `packed_lsn`, which are in no batch yet.
    waiting: VecDeque<Record>,
    pub packed_lsn: u64,
    /// The batches above the VDL.
    pub retained: VecDeque<Arc<Batch>>,
    /// The size of the waiting and retained payloads.
    pub queued_bytes: usize,
    /// The LSNs at which a batch must start, because a preallocated segment does.
    boundaries: BTreeSet<u64>,
    /// The latest durable batches. Without them, a copy would never catch up if commits arrived during each refill.
    recent: VecDeque<Arc<Batch>>,
    recent_bytes: usize,
    pub max_recent_bytes: usize,
}

impl Sequencer {
    pub fn new(epoch: u64, vdl: u64, keys: Option<Keys>) -> Self {
        Self { epoch, keys, packed_lsn: vdl, ..Self::default() }
    }

    pub fn get_last_lsn(&self) -> u64 {
        self.packed_lsn + self.waiting.len() as u64
    }

    pub fn push(&mut self, parts: &Parts) {
        for number in 0..parts.count() {
            let key = self.keys.as_mut().map(|keys| keys.assign(parts.measure(number)));
            self.waiting.push_back(Record { parts: parts.clone(), number, key });
            self.queued_bytes += parts.measure(number);
        }
    }

    /// Forms the next batch, which exceeds `max_bytes` only if its first record does.
    pub fn pack(&mut self, max_bytes: usize, vdl: u64) -> Option<Arc<Batch>> {
        let first_lsn = self.packed_lsn + 1;
        let boundary = self.boundaries.range(first_lsn + 1..).next().copied().unwrap_or(u64::MAX);
        let mut size_bytes = 0;
        let fitting = (first_lsn..boundary).zip(&self.waiting).take_while(|(_, record)| {
            size_bytes += record.count_plain_bytes();
            size_bytes <= max_bytes && !record.is_spilled()
        });
        let count = fitting.count().max(1);
        if self.waiting.is_empty() {
            return None;
        }
        let batch = Batch::new(self.epoch, first_lsn, self.waiting.drain(..count).collect(), vdl);
        self.packed_lsn = batch.last_lsn;
        self.retained.push_back(batch.clone());
        Some(batch)
    }

    /// Stops retaining the batches up to `vdl`.
    pub fn release(&mut self, vdl: u64) {
        let measure = |batch: &Batch| batch.body_bytes + BATCH_OVERHEAD_BYTES;
        let count = self.retained.iter().take_while(|batch| batch.last_lsn <= vdl).count();
        for batch in self.retained.drain(..count) {
            // A spilled batch would keep its whole temporary file.
            let max_bytes = if batch.is_spilled() { 0 } else { self.max_recent_bytes };
            self.queued_bytes -= batch.plain_bytes;
            self.recent_bytes += measure(&batch);
            self.recent.push_back(batch);
            while self.recent_bytes > max_bytes
                && let Some(oldest) = self.recent.pop_front()
            {
                self.recent_bytes -= measure(&oldest);
            }
        }
    }

    /// Returns the batches after `scl`, or `None` if some are no longer kept.
    pub fn list_backlog(&self, scl: u64) -> Option<VecDeque<Arc<Batch>>> {
        let kept = self.recent.iter().chain(&self.retained);
        let first_lsn = kept.clone().next().map_or(self.packed_lsn + 1, |batch| batch.first_lsn);
        (first_lsn <= scl + 1)
            .then(|| kept.filter(|batch| batch.last_lsn > scl).map(|batch| batch.slice_after(scl)).collect())
    }

    /// Returns the retained and the waiting records, with their LSNs.
    pub fn list_pending(&self) -> Vec<(u64, Record)> {
        let first_lsn = self.retained.front().map_or(self.packed_lsn + 1, |batch| batch.first_lsn);
        (first_lsn..).zip(self.retained.iter().flat_map(|batch| &batch.records).chain(&self.waiting).cloned()).collect()
    }

    /// Returns an LSN near `lsn` at which a future batch will start. Similarly full copies share one.
    pub fn reserve_boundary(&mut self, lsn: u64) -> u64 {
        let lsn = lsn.max(self.packed_lsn + 1);
        self.boundaries.retain(|boundary| *boundary > self.packed_lsn);
        let nearest = self.boundaries.iter().copied().min_by_key(|boundary| boundary.abs_diff(lsn));
        let boundary = nearest.filter(|nearest| nearest.abs_diff(lsn) <= (lsn - self.packed_lsn) / 4).unwrap_or(lsn);
        self.boundaries.insert(boundary);
        boundary
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_end_at_boundaries_which_similarly_full_copies_share() {
        let mut sequencer = Sequencer::new(1, 100, None);
        assert_eq!([200, 190, 220, 150].map(|lsn| sequencer.reserve_boundary(lsn)), [200, 200, 200, 150]);
        sequencer.push(&Parts::Memory(vec![vec![0]; 200].into()));
        let ends: Vec<_> = std::iter::from_fn(|| sequencer.pack(80, 100)).map(|batch| batch.last_lsn).collect();
        assert_eq!(ends, [149, 199, 279, 300]);
        assert_eq!(sequencer.reserve_boundary(90), 301);
    }
}
