//! The one file on the instance's disk in which all files of runs are stored.
//!
//! It has two headers, and then pages. A stored file consists of extents, which are ranges of pages. No page of the saved
//! state is reused before the next save, and a save syncs the pages before it replaces the older header.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use rustix::fs::Advice;
use serde::{Deserialize, Serialize};

use super::cache::{BlockCache, create_cache};
use super::cipher::Secret;
use super::disk::Disk;
use super::header::{HEADER_BYTES, decode_header, encode_header};
use super::page_waits::{must_not_wait, report_miss};
use super::space::Space;
use crate::base::error::{Error, Result};

/// Every extent of a file has this size, except for the last one.
pub const EXTENT_BYTES: usize = if cfg!(test) { 2 * PAGE as usize } else { 128 << 10 };

const PAGE: u64 = if cfg!(test) { 512 } else { 4096 };
/// If the kernel still lacks a page after this many reads, its file system can't say what is cached.
const MAX_FETCHES: usize = 8;
/// The largest size of a file of a run, and the share 1/N of the store that such a file should have at most.
const MAX_FILE_BYTES: u64 = if cfg!(test) { 16 << 10 } else { 64 << 20 };
const FILE_DIVISOR: u64 = 16;
/// One step of `read_ahead` has this many parts. The kernel may cut a larger request short.
const PARTS_PER_STEP: u64 = 32;
const PART_BYTES: u64 = 128 << 10;

/// Says where a stored file is.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Location {
    pub size_bytes: u64,
    first_pages: Vec<u64>,
}

impl Location {
    /// Returns the parts of the local file that have a range of this one.
    fn locate(&self, range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        const EXTENT: u64 = EXTENT_BYTES as u64;
        (range.start / EXTENT..range.end.div_ceil(EXTENT)).map(move |number| {
            let (start, base) = (number * EXTENT, self.first_pages[number as usize] * PAGE);
            base + range.start.saturating_sub(start)..base + (range.end - start).min(EXTENT)
        })
    }

    fn list_pages(&self) -> impl Iterator<Item = Range<u64>> {
        self.locate(0..self.size_bytes).map(|part| part.start / PAGE..part.end.div_ceil(PAGE))
    }
}

/// A stored file. Its pages are free again when this is dropped.
pub struct Extents {
    pub local: Arc<LocalFile>,
    pub location: Location,
}

impl Extents {
    pub fn new(local: Arc<LocalFile>) -> Self {
        Self { local, location: Location::default() }
    }

    /// Takes the pages of a file of the saved state.
    pub fn claim(local: Arc<LocalFile>, location: Location) -> Result<Self> {
        let end = local.size_bytes.load(SeqCst) / PAGE;
        let is_whole = location.first_pages.len() as u64 == location.size_bytes.div_ceil(EXTENT_BYTES as u64);
        let is_valid = is_whole && location.first_pages.iter().all(|&page| page < end) && {
            let mut space = local.space.lock().unwrap();
            location.list_pages().all(|pages| pages.end <= end && space.claim(pages))
        };
        if is_valid { Ok(Self { local, location }) } else { Err(Error::Storage("it lacks saved pages".into())) }
    }

    /// Appends whole extents, or the end of the file. `data` is padded to whole pages.
    pub fn append(&mut self, data: &mut Vec<u8>) -> Result<()> {
        let (local, end_bytes) = (&self.local, self.location.size_bytes + data.len() as u64);
        // The kernel would have to read a page before it could overwrite a part of it.
        data.resize(data.len().next_multiple_of(PAGE as usize), 0);
        for part in data.chunks(EXTENT_BYTES) {
            let limit = local.size_bytes.load(Relaxed).max(local.limit_bytes.load(Relaxed)) / PAGE;
            let first = local.space.lock().unwrap().allocate(part.len() as u64 / PAGE, limit).ok_or(Error::Full)?;
            self.location.first_pages.push(first);
            self.location.size_bytes = end_bytes.min(self.location.size_bytes + part.len() as u64);
            local.write(first * PAGE, part)?;
        }
        Ok(())
    }

    /// Reads a part of the file. A scan has the kernel read the following extent too.
    pub fn read(&self, offset: u64, size_bytes: usize, is_scan: bool) -> Result<Vec<u8>> {
        let (local, end) = (&self.local, offset + size_bytes as u64);
        if end > self.location.size_bytes {
            return Err(Error::Storage("a block is outside its file".into()));
        }
        let (mut data, mut filled) = (vec![0; size_bytes], 0);
        for part in self.location.locate(offset..end) {
            let out = &mut data[filled..][..(part.end - part.start) as usize];
            filled += out.len();
            if local.disk.try_read(part.start, out)? {
                continue;
            }
            local.disk_waits.fetch_add(1, Relaxed);
            if must_not_wait() && local.reports_misses.load(Relaxed) {
                return Err(report_miss(local.clone(), self.location.locate(offset..end).collect()));
            }
            let ahead = offset..self.location.size_bytes.min(end + 2 * EXTENT_BYTES as u64);
            for next in self.location.locate(ahead).filter(|_| is_scan) {
                local.disk.advise(next.start, next.end - next.start, Advice::WillNeed);
            }
            local.disk.read(part.start, out)?;
        }
        Ok(data)
    }
}

impl Drop for Extents {
    fn drop(&mut self) {
        let mut space = self.local.space.lock().unwrap();
        self.location.list_pages().for_each(|pages| space.release(pages));
    }
}

pub struct LocalFile {
    disk: Box<dyn Disk>,
    space: Mutex<Space>,
    /// Each write holds this lock, so none is running once it is set.
    is_closed: RwLock<bool>,
    /// Counts the saves. Its parity chooses the header's place.
    saves: AtomicU64,
    /// The running save writes slowly.
    spares_disk: AtomicBool,
    next_file_number: AtomicU64,
    /// The numbers of the dropped files whose blocks may still be cached, and how many blocks they had.
    dropped_files: Mutex<Vec<(u64, u32)>>,
    pub(super) secret: Secret,
    pub(super) cache: BlockCache,
    pub size_bytes: AtomicU64,
    /// A write that would grow the file beyond this size fails.
    pub limit_bytes: AtomicU64,
    /// Counts the blocks that were read for the cache.
    pub blocks_read: AtomicU64,
    pub written_bytes: AtomicU64,
    /// Counts the reads of pages that the kernel had not cached.
    pub disk_waits: AtomicU64,
    /// Otherwise, every thread waits for the disk (see `page_waits.rs`).
    reports_misses: AtomicBool,
}

impl LocalFile {
    pub fn open(disk: Box<dyn Disk>, secret: Secret, cache_bytes: usize, limit_bytes: u64) -> Result<Arc<Self>> {
        // In a partly cached file, the kernel takes lookups for scans and scans for lookups.
        disk.advise(0, 0, Advice::Random);
        Ok(Arc::new(Self {
            size_bytes: disk.measure()?.into(),
            disk,
            space: Space::new(2 * HEADER_BYTES as u64 / PAGE).into(),
            is_closed: false.into(),
            saves: 0.into(),
            spares_disk: false.into(),
            next_file_number: 0.into(),
            dropped_files: Mutex::default(),
            secret,
            cache: create_cache(cache_bytes),
            limit_bytes: limit_bytes.into(),
            blocks_read: 0.into(),
            written_bytes: 0.into(),
            disk_waits: 0.into(),
            reports_misses: true.into(),
        }))
    }

    /// Returns the content of the newer of the two headers that is intact.
    pub fn read_header(&self) -> Result<Vec<u8>> {
        let mut headers = [[0; HEADER_BYTES]; 2];
        let size_bytes = self.size_bytes.load(SeqCst).min(size_of_val(&headers) as u64);
        self.disk.read(0, &mut headers.as_flattened_mut()[..size_bytes as usize])?;
        let (saves, content) = match headers.map(|header| decode_header(&self.secret, header)) {
            [Ok(first), Ok(second)] => first.max(second),
            [Ok(header), Err(_)] | [Err(_), Ok(header)] => header,
            [Err(first), Err(second)] => return Err(Error::Storage(first.max(second).explain())),
        };
        self.saves.store(saves, SeqCst);
        Ok(content)
    }

    /// Makes all written pages durable, and then a header with `content`. One thread at a time calls this.
    pub fn save(&self, content: &[u8]) -> Result<()> {
        drop(self.check_open()?);
        self.disk.write_back(&|| self.spares_disk.load(SeqCst))?;
        self.disk.sync()?;
        let saves = self.saves.load(SeqCst) + 1;
        self.write(saves % 2 * HEADER_BYTES as u64, &encode_header(&self.secret, saves, content)?)?;
        self.disk.sync()?;
        self.saves.store(saves, SeqCst);
        Ok(())
    }

    /// Says whether the next save pauses between its writes. This also affects a running one.
    pub fn set_spares_disk(&self, spares_disk: bool) {
        self.spares_disk.store(spares_disk, SeqCst);
    }

    /// Cuts off the free pages at the end.
    pub fn shrink(&self) -> Result<()> {
        // Pages that are allocated meanwhile are written after the truncation.
        #[allow(clippy::readonly_write_lock)]
        let is_closed = self.is_closed.write().unwrap();
        let end_bytes = self.space.lock().unwrap().end * PAGE;
        if !*is_closed && self.size_bytes.fetch_min(end_bytes, SeqCst) > end_bytes {
            self.disk.truncate(end_bytes)?;
        }
        Ok(())
    }

    /// Waits for the running writes, and refuses later ones. The saved state stays.
    pub fn close(&self) {
        *self.is_closed.write().unwrap() = true;
    }

    /// Makes the file unusable for the next process. This doesn't wait for a lock, so a panicking thread may call it.
    pub fn erase_headers(&self) -> io::Result<()> {
        let is_closed = self.is_closed.try_read().is_ok_and(|is_closed| *is_closed);
        if is_closed { Ok(()) } else { self.disk.write(0, &[0; 2 * HEADER_BYTES]) }
    }

    /// Durably removes the saved state, so that its pages can be reused. No save may be running.
    pub fn erase_saved_state(&self) -> Result<()> {
        self.write(0, &[0; 2 * HEADER_BYTES])?;
        Ok(self.disk.sync()?)
    }

    fn check_open(&self) -> Result<std::sync::RwLockReadGuard<'_, bool>> {
        let is_closed = self.is_closed.read().unwrap();
        if *is_closed { Err(Error::Storage("the file is closed".into())) } else { Ok(is_closed) }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        let _open = self.check_open()?;
        self.disk.write(offset, data)?;
        self.size_bytes.fetch_max(offset + data.len() as u64, SeqCst);
        self.written_bytes.fetch_add(data.len() as u64, Relaxed);
        Ok(())
    }

    pub fn measure_used_bytes(&self) -> u64 {
        self.space.lock().unwrap().used_pages * PAGE
    }

    /// Returns how much more the file can take, in its free pages and by growing.
    pub fn measure_room_bytes(&self) -> u64 {
        self.size_bytes.load(SeqCst).max(self.limit_bytes.load(SeqCst)).saturating_sub(self.measure_used_bytes())
    }

    /// Returns the plain size for new files. A merge needs room for two, so they are a small part of a small store.
    pub fn choose_file_bytes(&self) -> u64 {
        let by_size = (self.measure_used_bytes() / FILE_DIVISOR).clamp(MAX_FILE_BYTES / 64, MAX_FILE_BYTES);
        by_size.min(self.limit_bytes.load(Relaxed) / (2 * FILE_DIVISOR)).max(16 * PAGE)
    }

    pub fn measure_cache_bytes(&self) -> usize {
        self.cache.weight() as usize
    }

    /// Returns true if loads and bulk writes can cache their blocks without displacing others.
    pub fn has_free_cache(&self) -> bool {
        self.cache.weight() < self.cache.capacity() / 4 * 3
    }

    pub(super) fn assign_file_number(&self) -> u64 {
        self.next_file_number.fetch_add(1, Relaxed)
    }

    /// Leaves the eviction of a file's blocks to `evict_dropped`, because a statement's thread may drop the file.
    pub(super) fn note_dropped(&self, number: u64, blocks: u32) {
        self.dropped_files.lock().unwrap().push((number, blocks));
    }

    pub fn evict_dropped(&self) {
        let dropped = std::mem::take(&mut *self.dropped_files.lock().unwrap());
        for (number, blocks) in dropped {
            (0..blocks).for_each(|block| drop(self.cache.remove(&(number, block))));
        }
    }

    /// Has the kernel cache a part of the file. If that fails, all later reads wait, so the next one reports the error.
    pub(super) fn fetch(&self, part: &Range<u64>) {
        let mut data = vec![0; (part.end - part.start) as usize];
        let mut try_fetch = || {
            let outcome =
                self.disk.read(part.start, &mut data).and_then(|()| self.disk.try_read(part.start, &mut data));
            // A save may have cut the part off since it was missed.
            matches!(outcome, Ok(true)) || part.end > self.size_bytes.load(SeqCst)
        };
        if !(0..MAX_FETCHES).any(|_| try_fetch()) {
            self.reports_misses.store(false, Relaxed);
        }
    }

    /// Has the kernel cache some of the file from `offset` on, and returns where to continue.
    pub fn read_ahead(&self, offset: u64) -> io::Result<u64> {
        (0..PARTS_PER_STEP).for_each(|part| self.disk.advise(offset + part * PART_BYTES, PART_BYTES, Advice::WillNeed));
        // Waiting for the last page keeps the disk's queue short for commits.
        let end = offset + PARTS_PER_STEP * PART_BYTES;
        match self.disk.read(end - 1, &mut [0]) {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => Ok(end),
        }
    }
}
