//! The one file on the instance's disk in which all files of runs are stored.
//!
//! It has two headers, and then pages. A stored file consists of extents, which are ranges of pages. No page of the saved
//! state is reused before the next save, and a save syncs the pages before it replaces the older header.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock, Weak};

use rustix::fs::Advice;

use super::cache::{BlockCache, create_cache};
use super::cipher::{Salt, Secret};
use super::disk::Disk;
use super::disk_cache::DiskCache;
use super::extents::{EXTENT_BYTES, Location, PAGE};
use super::file::File;
use super::header::{HEADER_BYTES, decode_header, encode_header};
use super::objects::Fetcher;
use super::page_waits::{Waits, get_waits, report_miss};
use super::space::Space;
use crate::base::error::{Error, Result};

/// If the kernel still lacks a page after this many reads, its file system can't say what is cached.
const MAX_FETCHES: usize = 8;
/// The largest size of a file of a run, and the share 1/N of the store that such a file should have at most.
const MAX_FILE_BYTES: u64 = if cfg!(test) { 16 << 10 } else { 64 << 20 };
const FILE_DIVISOR: u64 = 16;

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
    /// The files of all runs, also of unfinished ones.
    files: Mutex<BTreeMap<Salt, Weak<File>>>,
    /// The dropped files whose blocks may still be cached, with their numbers and how many blocks they had.
    dropped_files: Mutex<Vec<(Salt, u64, u32)>>,
    pub disk_cache: DiskCache,
    pub fetcher: Fetcher,
    pub(super) secret: Secret,
    pub(super) cache: BlockCache,
    pub size_bytes: AtomicU64,
    /// A write that would grow the file beyond this size fails.
    pub limit_bytes: AtomicU64,
    /// Counts the blocks that were read for the cache.
    pub blocks_read: AtomicU64,
    /// Counts those of them that came from the shared objects.
    pub fetched_blocks: AtomicU64,
    pub written_bytes: AtomicU64,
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
            files: Mutex::default(),
            dropped_files: Mutex::default(),
            disk_cache: DiskCache::default(),
            fetcher: Fetcher::default(),
            fetched_blocks: 0.into(),
            secret,
            cache: create_cache(cache_bytes),
            limit_bytes: limit_bytes.into(),
            blocks_read: 0.into(),
            written_bytes: 0.into(),
            reports_misses: true.into(),
        }))
    }

    /// Takes all pages of a saved location, or none.
    pub(super) fn claim(&self, location: &Location) -> bool {
        let end = self.size_bytes.load(SeqCst) / PAGE;
        let is_whole = location.first_pages.len() as u64 == location.size_bytes.div_ceil(EXTENT_BYTES as u64);
        if !is_whole || location.first_pages.iter().any(|&page| page >= end) {
            return false;
        }
        let mut space = self.space.lock().unwrap();
        let count = location.list_pages().take_while(|pages| pages.end <= end && space.claim(pages.clone())).count();
        if count < location.first_pages.len() {
            location.list_pages().take(count).for_each(|pages| space.release(pages));
        }
        count == location.first_pages.len()
    }

    pub(super) fn release(&self, location: &Location) {
        let mut space = self.space.lock().unwrap();
        location.list_pages().for_each(|pages| space.release(pages));
    }

    /// Appends whole extents, or the end of a file. `data` is padded to whole pages.
    pub(super) fn append(&self, location: &mut Location, data: &mut Vec<u8>) -> Result<()> {
        let end_bytes = location.size_bytes + data.len() as u64;
        // The kernel would have to read a page before it could overwrite a part of it.
        data.resize(data.len().next_multiple_of(PAGE as usize), 0);
        for part in data.chunks(EXTENT_BYTES) {
            let first = self.allocate(part.len() as u64 / PAGE)?;
            location.first_pages.push(first);
            location.size_bytes = end_bytes.min(location.size_bytes + part.len() as u64);
            self.write(first * PAGE, part)?;
        }
        Ok(())
    }

    fn allocate(&self, count: u64) -> Result<u64> {
        loop {
            let limit = self.size_bytes.load(Relaxed).max(self.limit_bytes.load(Relaxed)) / PAGE;
            let first = self.space.lock().unwrap().allocate(count, limit);
            if first.is_some() || !self.disk_cache.evict(self) {
                return first.ok_or(Error::Full);
            }
        }
    }

    /// Reads a range of a stored file. A scan has the kernel read the following extent too.
    pub(super) fn read(self: &Arc<Self>, location: &Location, range: Range<u64>, is_scan: bool) -> Result<Vec<u8>> {
        if range.end > location.size_bytes {
            return Err(Error::Storage("a block is outside its file".into()));
        }
        let (mut data, mut filled) = (vec![0; (range.end - range.start) as usize], 0);
        for part in location.locate(range.clone()) {
            let out = &mut data[filled..][..(part.end - part.start) as usize];
            filled += out.len();
            if self.disk.try_read(part.start, out)? {
                continue;
            }
            if get_waits() == Waits::Never && self.reports_misses.load(Relaxed) {
                return Err(report_miss(self.clone(), location.locate(range).collect()));
            }
            let ahead = range.start..location.size_bytes.min(range.end + 2 * EXTENT_BYTES as u64);
            for next in location.locate(ahead).filter(|_| is_scan) {
                self.disk.advise(next.start, next.end - next.start, Advice::WillNeed);
            }
            self.disk.read(part.start, out)?;
        }
        Ok(data)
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
        self.disk.write(offset, data).map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::Full,
            _ => error.into(),
        })?;
        self.size_bytes.fetch_max(offset + data.len() as u64, SeqCst);
        self.written_bytes.fetch_add(data.len() as u64, Relaxed);
        Ok(())
    }

    /// Leaves out the disk cache, which yields its pages.
    pub fn measure_used_bytes(&self) -> u64 {
        let used_pages = self.space.lock().unwrap().used_pages;
        (used_pages * PAGE).saturating_sub(self.disk_cache.size_bytes())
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

    pub(super) fn assign_file_numbers(&self, count: u64) -> u64 {
        self.next_file_number.fetch_add(count, Relaxed)
    }

    pub(super) fn register(&self, file: File) -> Arc<File> {
        let file = Arc::new(file);
        self.files.lock().unwrap().insert(file.descriptor.salt, Arc::downgrade(&file));
        file
    }

    pub fn find_file(&self, salt: &Salt) -> Option<Arc<File>> {
        self.files.lock().unwrap().get(salt)?.upgrade()
    }

    pub fn list_files(&self) -> Vec<Arc<File>> {
        self.files.lock().unwrap().values().filter_map(Weak::upgrade).collect()
    }

    /// Leaves the eviction of a file's blocks to `evict_dropped`, because a statement's thread may drop the file.
    pub(super) fn note_dropped(&self, salt: Salt, number: u64, blocks: u32) {
        self.dropped_files.lock().unwrap().push((salt, number, blocks));
    }

    pub fn evict_dropped(&self) {
        let dropped = std::mem::take(&mut *self.dropped_files.lock().unwrap());
        for (salt, number, blocks) in dropped {
            let mut files = self.files.lock().unwrap();
            if files.get(&salt).is_some_and(|file| file.strong_count() == 0) {
                files.remove(&salt);
            }
            drop(files);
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
}
