//! Frames records once for all readers, and keeps the newest frames for those that reconnect. There is no I/O here.

use std::collections::VecDeque;
use std::sync::Arc;

use super::frames::{self, REDO, Record, Redo};

pub type Frame = Arc<[u8]>;

/// The encoded records of one future frame.
#[derive(Default)]
struct Batch {
    records: Vec<u8>,
    count: usize,
    last_lsn: u64,
}

/// What has been published since the last flush.
#[derive(Default)]
pub struct Pending {
    batches: Vec<Batch>,
    pub size_bytes: usize,
    /// The records up to this LSN are only in the volume.
    pub skipped_lsn: Option<u64>,
    /// A record was committed while a session held a WRITE lock from LOCK TABLES.
    pub had_table_locks: bool,
}

impl Pending {
    /// Adds a record. One that exceeds `frame_bytes` gets a frame of its own.
    pub fn add(&mut self, record: &Record, frame_bytes: usize) {
        if self.batches.last().is_none_or(|batch| batch.records.len() + record.payload.len() > frame_bytes) {
            self.batches.push(Batch::default());
        }
        let batch = self.batches.last_mut().expect("there is a batch");
        record.write(&mut batch.records);
        batch.count += 1;
        batch.last_lsn = record.lsn;
        self.size_bytes += record.payload.len();
    }

    pub fn skip_to(&mut self, lsn: u64) {
        *self = Self { skipped_lsn: Some(lsn), ..Self::default() };
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.skipped_lsn.is_none()
    }
}

/// Has every record from `first_lsn` to `vdl`.
pub struct Ring {
    /// Each frame with the LSN of its last record.
    frames: VecDeque<(u64, Frame)>,
    size_bytes: usize,
    limit_bytes: usize,
    first_lsn: u64,
    pub vdl: u64,
}

impl Ring {
    pub fn new(vdl: u64, limit_bytes: usize) -> Self {
        Self { frames: VecDeque::new(), size_bytes: 0, limit_bytes, first_lsn: vdl + 1, vdl }
    }

    /// Adds the pending records, and returns their frames.
    pub fn extend(&mut self, pending: Pending) -> Vec<Frame> {
        if let Some(lsn) = pending.skipped_lsn {
            *self = Self::new(lsn, self.limit_bytes);
        }
        self.vdl = pending.batches.last().map_or(self.vdl, |batch| batch.last_lsn);
        pending.batches.into_iter().map(|batch| self.add(&batch)).collect()
    }

    fn add(&mut self, batch: &Batch) -> Frame {
        let head = Redo::make_head(self.vdl, batch.count);
        let frame = Frame::from(frames::encode(REDO, &head, &batch.records));
        self.size_bytes += frame.len();
        self.frames.push_back((batch.last_lsn, frame.clone()));
        while self.size_bytes > self.limit_bytes
            && let Some((last_lsn, oldest)) = self.frames.pop_front()
        {
            self.size_bytes -= oldest.len();
            self.first_lsn = last_lsn + 1;
        }
        frame
    }

    /// Returns the frames from `lsn` on, unless some are missing or they exceed `limit_bytes`.
    pub fn list_from(&self, lsn: u64, limit_bytes: usize) -> Option<Vec<Frame>> {
        let start = self.frames.partition_point(|&(last_lsn, _)| last_lsn < lsn);
        let missed = self.frames.range(start..).map(|(_, frame)| frame);
        let is_available = (self.first_lsn..=self.vdl + 1).contains(&lsn)
            && missed.clone().map(|frame| frame.len()).sum::<usize>() <= limit_bytes;
        is_available.then(|| missed.cloned().collect())
    }
}
