//! A copy to which a storage service appends for a writer on another machine. Python creates its files.
//!
//! Invariants:
//!
//! - A batch is acknowledged only if, after its sync, the fence is still the writer's, and the paths of the fence and
//!   the segment still refer to the open files.
//! - After its first failure, the copy is never written or synced again. A sync may succeed after one that lost data.

use std::io;
use std::sync::Arc;

use rustix::io::Errno;

use super::messages::{Append, Outcome};
use crate::volume::files::LocalFile;
use crate::volume::format::{BATCH_HEADER_BYTES, Placement};

/// The I/O of an appender, which the simulator replaces.
pub trait File: Send + Sync {
    fn write_cached(&self, data: &[u8], offset: u64) -> io::Result<()>;
    /// Makes `data` durable, but not necessarily the earlier writes.
    fn write_synced(&self, data: &[u8], offset: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
    fn has_fence(&self, fence: &[u8]) -> io::Result<bool>;
    fn is_at_path(&self) -> io::Result<bool>;
}

impl File for LocalFile {
    fn write_cached(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.write_cached(data, offset)
    }

    fn write_synced(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.write_synced(data, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync()
    }

    fn has_fence(&self, fence: &[u8]) -> io::Result<bool> {
        Ok(self.read_fence()?.starts_with(fence))
    }

    fn is_at_path(&self) -> io::Result<bool> {
        Ok(self.is_at_path())
    }
}

pub struct Segment {
    pub file: Arc<dyn File>,
    pub fence_file: Arc<dyn File>,
    pub size_bytes: u64,
    /// Where the next batch belongs.
    pub end: Placement,
}

pub struct OpenCopy {
    fence: Vec<u8>,
    pub next_lsn: u64,
    segment: io::Result<Segment>,
}

impl OpenCopy {
    pub fn new(fence: Vec<u8>, segment: Segment) -> Self {
        Self { fence, next_lsn: segment.end.start_lsn, segment: Ok(segment) }
    }

    /// Continues in a new segment. The caller has synced and checked the previous one.
    pub fn begin_segment(&mut self, segment: Segment) {
        self.expect_lsn(segment.end.start_lsn);
        if let Ok(current) = &mut self.segment {
            *current = segment;
        }
    }

    pub fn close(&mut self) {
        self.attempt(|_| Err(io::Error::other("it was closed")));
    }

    pub fn get_failure(&self) -> Option<&io::Error> {
        self.segment.as_ref().err()
    }

    pub fn get_end(&self) -> Option<Placement> {
        self.segment.as_ref().ok().map(|segment| segment.end)
    }

    pub fn needs_segment(&self, body_bytes: usize) -> bool {
        self.count_free_bytes().is_some_and(|free_bytes| free_bytes < (BATCH_HEADER_BYTES + body_bytes) as u64)
    }

    /// Fails the copy unless the batch continues its log and fits into its segment. This precedes every write.
    pub fn admit(&mut self, append: &Append) {
        self.expect_lsn(append.first_lsn);
        if self.needs_segment(append.batch.body.len()) {
            self.attempt(|_| Err(Errno::NOSPC.into()));
        }
    }

    pub fn write_cached(&mut self, append: &Append) {
        self.attempt(|Segment { file, end, .. }| file.write_cached(&append.batch.store(end.seed), end.offset));
    }

    pub fn write_synced(&mut self, append: &Append) {
        self.attempt(|Segment { file, end, .. }| file.write_synced(&append.batch.store(end.seed), end.offset));
    }

    /// Returns whether all batches are now durable in the segment.
    pub fn sync(&mut self) -> bool {
        self.attempt(|segment| segment.file.sync());
        self.segment.is_ok()
    }

    /// Checks the fence and the paths.
    pub fn check(&mut self) {
        if let Ok(segment) = &self.segment
            && let Err(error) = segment.check(&self.fence)
        {
            self.segment = Err(error);
        }
    }

    /// Completes a batch that has been synced, in the segment or in a journal.
    pub fn acknowledge(&mut self, append: &Append) -> Outcome {
        self.check();
        self.segment.as_mut().ok()?.end.offset += (BATCH_HEADER_BYTES + append.batch.body.len()) as u64;
        self.next_lsn = append.last_lsn.saturating_add(1);
        self.count_free_bytes()
    }

    fn expect_lsn(&mut self, lsn: u64) {
        if lsn != self.next_lsn {
            let gap = format!("it continues at LSN {}, not at {lsn}", self.next_lsn);
            self.attempt(|_| Err(io::Error::other(gap)));
        }
    }

    fn count_free_bytes(&self) -> Option<u64> {
        self.segment.as_ref().ok().map(|segment| segment.size_bytes.saturating_sub(segment.end.offset))
    }

    fn attempt(&mut self, work: impl FnOnce(&Segment) -> io::Result<()>) {
        if let Ok(Err(error)) = self.segment.as_ref().map(work) {
            self.segment = Err(error);
        }
    }
}

impl Segment {
    fn check(&self, fence: &[u8]) -> io::Result<()> {
        if !self.fence_file.has_fence(fence)? {
            return Err(io::Error::other("its fence has changed"));
        }
        if self.fence_file.is_at_path()? && self.file.is_at_path()? { Ok(()) } else { Err(Errno::NOENT.into()) }
    }
}
