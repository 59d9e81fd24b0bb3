//! Performs the steps of jobs on real files.

use std::fs::File;
use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

use parking_lot::Mutex;
use rustix::fs::OFlags;

use super::job::{Findings, Job, Step};

/// The alignment of direct writes, large enough for any device.
const BLOCK_BYTES: usize = 4096;
/// Larger writes go through the page cache.
pub const MAX_DIRECT_BYTES: usize = 252 << 10;
const MAX_FENCE_BYTES: usize = 128;
/// O_DSYNC. rustix's `OFlags::DSYNC` may be O_SYNC, which also writes the file's times.
const DATA_SYNC: u32 = 0o10000;

pub fn perform(job: &Job) -> io::Result<Findings> {
    let mut findings = Findings::default();
    job.run(|file, step| {
        let file: &LocalFile = file.downcast_ref().ok_or(io::ErrorKind::Unsupported)?;
        match step {
            Step::Write(data, offset) => file.write_cached(&data, offset)?,
            Step::WriteSynced(data, offset) => file.write_synced(&data, offset)?,
            Step::Sync => file.sync()?,
            // The copy's Python thread reads an unreadable fence again, and handles the error.
            Step::ReadFence => findings.fences.push(file.read_fence().unwrap_or_default()),
            Step::CheckPath => findings.has_moved |= !file.is_at_path(),
        }
        Ok(())
    })?;
    Ok(findings)
}

pub struct LocalFile {
    cached: File,
    /// Linux reports a lost write once to each descriptor, so a synced write must not take that error from `sync`.
    synced: Option<File>,
    direct: Mutex<Option<DirectAppender>>,
    path: PathBuf,
    inode: u64,
}

impl LocalFile {
    /// Opens a file again, so that a write in flight doesn't depend on a descriptor that Python may close.
    pub fn reopen(descriptor: RawFd, path: PathBuf, is_writable: bool) -> io::Result<Self> {
        let source = format!("/proc/self/fd/{descriptor}");
        let open = |flags: u32| File::options().read(true).write(is_writable).custom_flags(flags as i32).open(&source);
        let cached = open(0)?;
        let synced = is_writable.then(|| open(DATA_SYNC)).transpose()?;
        // Some file systems have no direct I/O.
        let direct = is_writable.then(|| open(DATA_SYNC | OFlags::DIRECT.bits())).and_then(Result::ok);
        let direct = direct.map(|file| DirectAppender { file, memory: Vec::new(), tail: Vec::new(), end: 0 });
        Ok(Self { inode: cached.metadata()?.ino(), cached, synced, direct: Mutex::new(direct), path })
    }

    pub fn write_cached(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.cached.write_all_at(data, offset)
    }

    /// Appends durably. The rest of the last block may be overwritten with zeros.
    pub fn write_synced(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let mut direct = self.direct.lock();
        if let Some(appender) = direct.as_mut().filter(|_| data.len() <= MAX_DIRECT_BYTES) {
            match appender.append(data, offset) {
                // The device needs another alignment.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => *direct = None,
                result => return result,
            }
        }
        self.synced.as_ref().ok_or(io::ErrorKind::PermissionDenied)?.write_all_at(data, offset)
    }

    pub fn sync(&self) -> io::Result<()> {
        self.cached.sync_data()
    }

    pub fn read_fence(&self) -> io::Result<Vec<u8>> {
        let mut content = [0; MAX_FENCE_BYTES];
        let length = self.cached.read_at(&mut content, 0)?;
        Ok(content[..length].to_vec())
    }

    pub fn is_at_path(&self) -> bool {
        self.path.metadata().is_ok_and(|found| found.ino() == self.inode)
    }
}

/// Appends in whole blocks. The last block is padded with zeros and rewritten until it is full. Its earlier bytes are
/// rewritten unchanged, so a write that is torn between sectors damages nothing durable.
struct DirectAppender {
    file: File,
    memory: Vec<u8>,
    /// The used part of the last block, which ends at the offset `end`.
    tail: Vec<u8>,
    end: u64,
}

impl DirectAppender {
    fn append(&mut self, data: &[u8], offset: u64) -> io::Result<()> {
        let kept = offset as usize % BLOCK_BYTES;
        let used = kept + data.len();
        let size = used.next_multiple_of(BLOCK_BYTES);
        self.memory.resize(self.memory.len().max(size + BLOCK_BYTES), 0);
        let start = self.memory.as_ptr().align_offset(BLOCK_BYTES);
        let blocks = &mut self.memory[start..][..size];
        if kept > 0 && offset != std::mem::take(&mut self.end) {
            // Another thread has written the start of the block.
            let length = self.file.read_at(&mut blocks[..BLOCK_BYTES], offset - kept as u64)?;
            (length >= kept).then_some(()).ok_or(io::ErrorKind::UnexpectedEof)?;
        } else {
            blocks[..kept].copy_from_slice(&self.tail[..kept]);
        }
        blocks[kept..used].copy_from_slice(data);
        blocks[used..].fill(0);
        self.file.write_all_at(blocks, offset - kept as u64)?;
        blocks[used - used % BLOCK_BYTES..used].clone_into(&mut self.tail);
        self.end = offset + data.len() as u64;
        Ok(())
    }
}
