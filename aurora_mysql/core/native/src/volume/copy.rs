//! What the state machine knows about one copy.
//!
//! A live copy is either *granted* to the machine, or *held* by its Python thread. The machine hands a copy back when it
//! meets anything unusual. The thread then writes the next batch itself, which yields the actual error if there is one.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use super::batch::Batch;
use super::format::{BATCH_HEADER_BYTES, Placement};
use super::job::{CopyFiles, FileHandle};
use super::link::Link;
use super::quorum::Quorum;

/// The open segment of a local copy.
pub struct Segment {
    pub files: CopyFiles,
    /// Where the next batch goes.
    pub placement: Placement,
    /// The start of the next segment, if that is being preallocated.
    pub below_lsn: u64,
    /// Python is woken when the offset reaches this, to preallocate the next segment.
    pub wake_offset: u64,
    /// When the last successful check of the paths began.
    pub verified_s: f64,
}

#[derive(Default)]
pub struct CopyState {
    pub id: u32,
    /// The LSN up to which the copy is durable and verified.
    pub scl: u64,
    /// The free space in its segment.
    pub free_bytes: u64,
    /// Whether it receives new batches.
    pub is_live: bool,
    pub is_granted: bool,
    /// Whether a job is writing to its segment.
    pub is_writing: bool,
    /// The error of a failed sync, after which only the journal may have some acknowledged batches.
    pub sync_error: Option<io::Error>,
    /// Changes with each grant, so that late results of an earlier one are ignored.
    pub(super) grant: u64,
    pub(super) queue: VecDeque<Arc<Batch>>,
    pub(super) queued_bytes: usize,
    /// The length of the queue when the copy joined.
    pub(super) backlog_batches: usize,
    /// When each of the first batches was started. These are not merged again: a journal may have entries for them.
    pub(super) started_s: VecDeque<f64>,
    /// The requests that a link has not answered.
    pub(super) requests: usize,
    /// When the first batch became durable, if it waits for a check of the paths.
    pub(super) written_s: Option<f64>,
    pub(super) segment: Option<Segment>,
    pub(super) link: Option<Arc<dyn Link>>,
    /// The journal's id, and its link in the copy's directory.
    pub(super) journal: Option<(u64, FileHandle)>,
    pub(super) is_checking: bool,
    pub(super) is_syncing: bool,
    pub(super) wakes_python: bool,
    writes: u64,
    total_write_s: f64,
}

impl CopyState {
    pub(super) fn new(id: u32) -> Self {
        Self { id, ..Self::default() }
    }

    /// Returns whether a write or a request is in flight, so that Python must not write yet.
    pub fn is_busy(&self) -> bool {
        self.is_writing || self.requests > 0
    }

    pub fn count_queued(&self) -> usize {
        self.queue.len()
    }

    /// Starts nothing more for the copy, and wakes its Python thread.
    pub fn hand_back(&mut self) {
        self.is_granted = false;
        self.written_s = None;
        self.wakes_python = true;
    }

    /// Stops queueing batches, and ignores the results of those in flight.
    pub(super) fn stop(&mut self) {
        self.wakes_python |= self.is_live;
        self.is_live = false;
        self.is_granted = false;
        self.written_s = None;
        self.queue.clear();
        self.queued_bytes = 0;
        self.started_s.clear();
        self.requests = 0;
    }

    /// Returns the batch at `position`. Unless it was started before, later ones are merged into it, up to `max_bytes`.
    ///
    /// A copy that lags can catch up only by merging. If separate batches shared a sync instead, a power loss could keep
    /// only a later one.
    pub(super) fn start_batch(&mut self, position: usize, mut max_bytes: usize, now_s: f64) -> Option<Arc<Batch>> {
        if position == self.started_s.len() && position < self.queue.len() {
            let mut below_lsn = u64::MAX;
            if let Some(segment) = &self.segment {
                below_lsn = segment.below_lsn;
                max_bytes = max_bytes.min((self.free_bytes as usize).saturating_sub(BATCH_HEADER_BYTES));
            }
            let mut size_bytes = 0;
            let fitting = self.queue.range(position..).take_while(|batch| {
                size_bytes += batch.body_bytes;
                size_bytes <= max_bytes && batch.last_lsn < below_lsn && !batch.is_spilled()
            });
            let count = fitting.count();
            if count > 1 {
                let batches: Vec<_> = self.queue.drain(position..position + count).collect();
                self.queue.insert(position, Batch::merge(&batches));
            }
            self.started_s.push_back(now_s);
        }
        self.queue.get(position).cloned()
    }

    pub(super) fn is_next(&self, last_lsn: u64) -> bool {
        self.queue.front().is_some_and(|batch| batch.last_lsn == last_lsn)
    }

    /// Counts the first batch, which is durable and verified, towards the quorum.
    pub(super) fn complete(&mut self, quorum: &mut Quorum, now_s: f64) -> Option<Arc<Batch>> {
        self.total_write_s += now_s - self.started_s.pop_front()?;
        self.writes += 1;
        let batch = self.queue.pop_front()?;
        self.queued_bytes -= batch.count_memory_bytes();
        self.scl = batch.last_lsn;
        quorum.acknowledge(self.id, self.scl);
        Some(batch)
    }

    /// Returns the mean latency of the writes since the last call, and the age of the oldest one in flight.
    pub fn take_latency_s(&mut self, now_s: f64) -> (Option<f64>, Option<f64>) {
        let writes = std::mem::take(&mut self.writes);
        let total_s = std::mem::take(&mut self.total_write_s);
        ((writes > 0).then(|| total_s / writes as f64), self.started_s.front().map(|started_s| now_s - started_s))
    }
}
