//! The log as a state machine, without I/O, threads or a clock. `local.rs` and `link.rs` have its other parts.
//!
//! Its driver sets `now_s`, passes one input, and then calls `step` for the I/O to start. One batch is in flight at a
//! time, and the records that arrive meanwhile form the next.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::batch::{Batch, Parts, Record};
use super::cipher::Keys;
use super::copy::CopyState;
use super::job::Job;
use super::link::{Link, Request};
use super::local::Journal;
use super::quorum::Quorum;
use super::sequencer::Sequencer;

const MAX_WARNINGS: usize = 16;

/// See Python's `VolumeOptions`.
#[derive(Default)]
pub struct Options {
    pub batch_bytes: usize,
    pub max_queued_bytes: usize,
    pub copy_queue_batches: usize,
    pub copy_queue_bytes: usize,
    pub journal_bytes: usize,
    pub journal_round_s: f64,
    pub journal_after_batches: u64,
    /// How often Python compares the copies' latencies while there are commits; 0 means never.
    pub latency_interval_s: f64,
}

/// Why a commit was not queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Fenced,
    Closed,
    Empty,
    QueueFull,
    /// The queue is full, because full disks prevent a write quorum.
    DisksFull,
}

#[derive(Clone, Copy)]
pub struct State {
    pub vdl: u64,
    /// The LSN that a write quorum has reached, which may be inside a commit.
    pub complete_lsn: u64,
    pub last_lsn: u64,
    pub has_batch_in_flight: bool,
    pub is_writable: bool,
    pub may_grow: bool,
    /// The totals since the volume was opened, counted once for all copies.
    pub batches: u64,
    pub appended_bytes: u64,
}

/// The I/O to start.
#[derive(Default)]
pub struct Outputs {
    pub jobs: Vec<Job>,
    pub requests: Vec<(Arc<dyn Link>, Request)>,
}

/// What Python has to attend to.
#[derive(Default)]
pub struct Notices {
    pub copies: BTreeSet<u32>,
    pub warnings: Vec<String>,
    pub has_latencies: bool,
    /// A new VDL, if Python has asked for them.
    pub vdl: Option<u64>,
}

impl Notices {
    pub fn is_empty(&self) -> bool {
        self.copies.is_empty() && self.warnings.is_empty() && !self.has_latencies && self.vdl.is_none()
    }

    pub(super) fn warn(&mut self, message: String) {
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(message);
        }
    }
}

#[derive(Default)]
pub struct Machine {
    pub now_s: f64,
    pub notices: Notices,
    pub reports_vdl: bool,
    pub has_quorum: bool,
    pub has_full_disks: bool,
    pub(super) is_closed: bool,
    pub(super) options: Options,
    /// The contents of this writer's fence.
    pub(super) fence: Vec<u8>,
    pub(super) sequencer: Sequencer,
    pub(super) quorum: Quorum,
    pub(super) copies: Vec<CopyState>,
    pub(super) journals: Vec<Journal>,
    pub(super) writing_journals: Vec<u64>,
    pub(super) last_journal: u64,
    pub(super) outputs: Outputs,
    is_fenced: bool,
    batches: u64,
    appended_bytes: u64,
    /// The volume may grow until `appended_bytes` reaches this.
    max_appended_bytes: u64,
    latencies_due_s: Option<f64>,
}

/// Returns a copy's state. An unknown copy is added, and is not live.
pub(super) fn find_copy(copies: &mut Vec<CopyState>, id: u32) -> &mut CopyState {
    let position = copies.iter().position(|copy| copy.id == id).unwrap_or_else(|| {
        copies.push(CopyState::new(id));
        copies.len() - 1
    });
    &mut copies[position]
}

impl Machine {
    /// The VDL is 0 until a write quorum has joined with everything up to `recovered_lsn`.
    pub fn new(epoch: u64, recovered_lsn: u64, fence: Vec<u8>, options: Options, keys: Option<Keys>) -> Self {
        let sequencer = Sequencer::new(epoch, recovered_lsn, keys);
        let mut machine = Self { options, fence, sequencer, max_appended_bytes: u64::MAX, ..Self::default() };
        machine.quorum.expect(recovered_lsn);
        machine
    }

    pub fn get_state(&self) -> State {
        State {
            vdl: self.quorum.vdl,
            complete_lsn: self.quorum.complete_lsn,
            last_lsn: self.sequencer.get_last_lsn(),
            has_batch_in_flight: !self.sequencer.retained.is_empty(),
            is_writable: self.has_quorum && !self.is_fenced && !self.is_closed,
            may_grow: self.appended_bytes < self.max_appended_bytes,
            batches: self.batches,
            appended_bytes: self.appended_bytes,
        }
    }

    pub fn find_copy(&mut self, id: u32) -> &mut CopyState {
        find_copy(&mut self.copies, id)
    }

    pub fn list_pending(&self) -> Vec<(u64, Record)> {
        self.sequencer.list_pending()
    }

    /// Queues a commit, and returns its last LSN. An empty queue takes a commit of any size.
    pub fn append(&mut self, parts: &Parts) -> Result<u64, Refusal> {
        let size_bytes = parts.count_bytes();
        let queued_bytes = self.sequencer.queued_bytes;
        if self.is_fenced {
            Err(Refusal::Fenced)
        } else if self.is_closed {
            Err(Refusal::Closed)
        } else if parts.count() == 0 {
            Err(Refusal::Empty)
        } else if queued_bytes > 0 && queued_bytes + size_bytes > self.options.max_queued_bytes {
            Err(if self.has_full_disks { Refusal::DisksFull } else { Refusal::QueueFull })
        } else {
            self.sequencer.push(parts);
            self.appended_bytes += size_bytes as u64;
            self.quorum.expect(self.sequencer.get_last_lsn());
            Ok(self.sequencer.get_last_lsn())
        }
    }

    pub fn set_room(&mut self, room_bytes: u64) {
        self.max_appended_bytes = self.appended_bytes.saturating_add(room_bytes);
    }

    pub fn regroup(&mut self, sets: &[Vec<u32>], needed: usize) {
        self.quorum.regroup(sets, needed);
    }

    /// Keeps durable batches for a while from now on, so that a copy can join while commits continue.
    pub fn keep_recent_batches(&mut self) {
        self.sequencer.max_recent_bytes = self.options.copy_queue_bytes / 4;
    }

    /// Makes a copy that is filled up to `scl` live and held. Returns false if it must catch up further first.
    pub fn join(&mut self, id: u32, scl: u64) -> bool {
        let Some(backlog) = self.sequencer.list_backlog(scl).filter(|_| !self.is_fenced) else {
            self.keep_recent_batches();
            return false;
        };
        let copy = self.find_copy(id);
        copy.stop();
        copy.is_live = true;
        copy.sync_error = None;
        copy.scl = scl;
        copy.backlog_batches = backlog.len();
        copy.queued_bytes = backlog.iter().map(|batch| batch.count_memory_bytes()).sum();
        copy.queue = backlog;
        self.quorum.acknowledge(id, scl);
        true
    }

    /// Stops writing and counting a copy, and lets go of its files.
    pub fn withdraw(&mut self, id: u32) {
        let copy = self.find_copy(id);
        copy.stop();
        copy.segment = None;
        copy.link = None;
        self.quorum.withdraw(id);
    }

    /// Returns the batch that Python must write next for a held copy.
    pub fn start_held_batch(&mut self, id: u32) -> Option<Arc<Batch>> {
        let copy = find_copy(&mut self.copies, id);
        if copy.is_granted || copy.is_busy() {
            return None;
        }
        copy.start_batch(0, self.options.batch_bytes, self.now_s)
    }

    /// Records that Python has synced that batch, and has verified the fence afterwards.
    pub fn complete_held_batch(&mut self, id: u32, last_lsn: u64) {
        let copy = find_copy(&mut self.copies, id);
        if copy.is_next(last_lsn) {
            copy.complete(&mut self.quorum, self.now_s);
        }
    }

    /// Acknowledges nothing more, because a newer writer exists.
    pub fn fence(&mut self) {
        self.is_fenced = true;
        self.copies.iter_mut().for_each(CopyState::stop);
    }

    /// Draws the consequences of the last input.
    pub fn step(&mut self) -> Outputs {
        if !self.is_fenced {
            self.quorum.advance();
        }
        self.sequencer.release(self.quorum.vdl);
        // A batch that ends inside a commit is retained although it is complete.
        let is_complete = self.sequencer.retained.is_empty() || self.quorum.complete_lsn >= self.sequencer.packed_lsn;
        if is_complete
            && !self.is_closed
            && let Some(batch) = self.sequencer.pack(self.options.batch_bytes, self.quorum.vdl)
        {
            self.distribute(&batch);
            self.count_batch();
        }
        self.start_requests();
        self.start_jobs();
        for copy in &mut self.copies {
            if std::mem::take(&mut copy.wakes_python) {
                self.notices.copies.insert(copy.id);
            }
        }
        std::mem::take(&mut self.outputs)
    }

    /// Queues a batch for the live copies. A copy whose queue overflows stops being live, and Python refills it.
    fn distribute(&mut self, batch: &Arc<Batch>) {
        for copy in self.copies.iter_mut().filter(|copy| copy.is_live) {
            copy.queued_bytes += batch.count_memory_bytes();
            let has_too_many =
                copy.segment.is_some() && copy.queue.len() >= self.options.copy_queue_batches + copy.backlog_batches;
            if !copy.queue.is_empty() && (has_too_many || copy.queued_bytes > self.options.copy_queue_bytes) {
                copy.stop();
                continue;
            }
            copy.wakes_python |= !copy.is_granted && copy.queue.is_empty();
            copy.queue.push_back(batch.clone());
        }
    }

    fn count_batch(&mut self) {
        self.batches += 1;
        if self.batches == self.options.journal_after_batches {
            self.wake_live_copies();
        }
        let interval_s = self.options.latency_interval_s;
        if interval_s > 0.0 && self.now_s >= *self.latencies_due_s.get_or_insert(self.now_s + interval_s) {
            self.latencies_due_s = Some(self.now_s + interval_s);
            self.notices.has_latencies = true;
        }
    }

    pub(super) fn wake_live_copies(&mut self) {
        self.copies.iter_mut().for_each(|copy| copy.wakes_python |= copy.is_live);
    }
}
