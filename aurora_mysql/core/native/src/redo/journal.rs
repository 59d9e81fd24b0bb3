//! The thread that appends to a shared journal, or to the segment of a copy that has a disk of its own. It knows nothing
//! about formats or quorums.
//!
//! A journal's write puts data into several segments through the page cache, appends to the journal with a sync, and then reads
//! the fences. Any of these calls can wait for the disk, and together they cost the event loop a single wake-up.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

use rustix::event::{EventfdFlags, eventfd};

/// The alignment of direct writes, large enough for any device.
const BLOCK_BYTES: usize = 4096;
const MAX_FENCE_BYTES: usize = 128;

pub struct SegmentWrite {
    pub segment: Arc<File>,
    pub data: Vec<u8>,
    pub offset: u64,
    pub fence: Arc<File>,
}

pub struct Request<T> {
    pub segments: Vec<SegmentWrite>,
    pub entries: Vec<u8>,
    pub offset: u64,
    /// Returned with the outcome.
    pub token: T,
}

/// The outcome of a durable write has the contents of the fences after the sync, if they were readable and all equal.
pub type Outcome = io::Result<Option<Vec<u8>>>;

/// The finished writes of any number of journals. Each journal has at most one write in flight.
pub struct Completions<T> {
    finished: Mutex<Vec<(T, Outcome)>>,
    /// Readable while there are finished writes.
    pub event: OwnedFd,
}

impl<T> Completions<T> {
    pub fn new() -> io::Result<Self> {
        Ok(Self { finished: Mutex::default(), event: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)? })
    }

    pub fn take(&self) -> io::Result<Vec<(T, Outcome)>> {
        match rustix::io::read(&self.event, &mut [0; 8]) {
            Ok(_) | Err(rustix::io::Errno::AGAIN) => Ok(std::mem::take(&mut self.finished.lock().unwrap())),
            Err(error) => Err(error.into()),
        }
    }

    fn add(&self, token: T, outcome: Outcome) {
        self.finished.lock().unwrap().push((token, outcome));
        rustix::io::write(&self.event, &1_u64.to_ne_bytes()).expect("an eventfd accepts writes until it overflows");
    }
}

/// Starts a thread for a journal that was opened with O_DIRECT and O_DSYNC. It ends when the sender is dropped.
pub fn spawn<T: Send + 'static>(file: File, completions: Arc<Completions<T>>) -> io::Result<SyncSender<Request<T>>> {
    let (sender, requests) = sync_channel::<Request<T>>(1);
    let mut journal = DirectAppender { file, memory: Vec::new(), tail: Vec::new(), end: 0 };
    std::thread::Builder::new().name("journal".into()).spawn(move || {
        for Request { segments, entries, offset, token } in requests {
            let outcome = (segments.iter())
                .try_for_each(|write| write.segment.write_all_at(&write.data, write.offset))
                .and_then(|()| journal.append(&entries, offset))
                .map(|()| read_common_fence(&segments));
            completions.add(token, outcome);
        }
    })?;
    Ok(sender)
}

/// Starts a thread that looks up inode numbers. Its outcome has 8 bytes for each path, which are 0 after a failure.
pub fn spawn_lookups<T: Send + 'static>(completions: Arc<Completions<T>>) -> io::Result<SyncSender<(Vec<PathBuf>, T)>> {
    let (sender, requests) = sync_channel::<(Vec<PathBuf>, T)>(1);
    std::thread::Builder::new().name("inodes".into()).spawn(move || {
        for (paths, token) in requests {
            let inodes = paths.iter().flat_map(|path| path.metadata().map_or(0, |found| found.ino()).to_ne_bytes());
            completions.add(token, Ok(Some(inodes.collect())));
        }
    })?;
    Ok(sender)
}

/// Returns `None` for an unreadable fence too: each copy then reads its own, and handles the error.
fn read_common_fence(segments: &[SegmentWrite]) -> Option<Vec<u8>> {
    let mut fences = segments.iter().map(|write| {
        let mut content = [0; MAX_FENCE_BYTES];
        write.fence.read_at(&mut content, 0).ok().map(|length| (content, length))
    });
    let first @ (content, length) = fences.next()??;
    fences.all(|fence| fence == Some(first)).then(|| content[..length].to_vec())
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
