//! The file under redb, encrypted page by page.
//!
//! The file has two headers, and then groups of 128 pages, each after a page with their seals. All pages are aligned with
//! the disk's. redb never overwrites a page of the saved state, and a write of seals repeats those of the saved pages, so a
//! torn write damages nothing that is needed. A save replaces the older header, after it has synced the pages.
//!
//! Unencrypted clusters use the cipher too, because redb does not verify checksums when it reads a page.

use std::cell::Cell;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

use redb::{BackendError, StorageBackend};
use rustix::fs::Advice;

use super::cipher::{Cipher, PAGE_BYTES, ROOT_BYTES, SEAL_BYTES, SavedState, Seal, Secret};
use super::disk::Disk;
use super::page_waits::{PAGES_READ, abandon_read, must_not_wait};

const PAGE: u64 = PAGE_BYTES as u64;
const HEADER_PAGES: u64 = 2;
const GROUP_PAGES: u64 = (PAGE_BYTES / SEAL_BYTES) as u64;
/// If the kernel still lacks a page after this many reads, its file system can't say what is cached.
const MAX_FETCHES: usize = 8;
const READ_AHEAD_BYTES: u64 = 256 << 10;
/// One step of `read_ahead` has this many parts. The kernel may cut a larger request short.
const PARTS_PER_STEP: u64 = 32;
const PART_BYTES: u64 = 128 << 10;

pub struct EncryptedFile {
    disk: Box<dyn Disk>,
    cipher: Cipher,
    /// What the next header will say.
    state: Mutex<SavedState>,
    /// redb's syncs count only while this is set. Those with which it opens and closes a file change nothing on disk.
    is_saving: AtomicBool,
    /// The running save writes slowly.
    spares_disk: AtomicBool,
    is_closed: AtomicBool,
    pub size_bytes: AtomicU64,
    /// A write that would grow the file beyond this size fails.
    pub limit_bytes: AtomicU64,
    pub pages_read: AtomicU64,
    /// Counts the reads of pages that the kernel had not cached.
    pub disk_waits: AtomicU64,
    /// Otherwise, every thread waits for the disk (see `page_waits.rs`).
    pub reports_misses: AtomicBool,
}

impl EncryptedFile {
    /// Opens the saved state of a file, or begins a new one in an empty file.
    pub fn open(disk: Box<dyn Disk>, secret: Secret, limit_bytes: u64) -> io::Result<Arc<Self>> {
        // In a partly cached file, the kernel takes lookups for scans and scans for lookups. See `continues_scan`.
        disk.advise(0, 0, Advice::Random);
        let size_bytes = disk.measure()?;
        let (cipher, state) = if size_bytes == 0 {
            (Cipher::new(secret, &[])?, SavedState { number: 0, logical_bytes: 0, root: [0; ROOT_BYTES] })
        } else {
            let mut headers = [[0; PAGE_BYTES]; 2];
            disk.read(0, &mut headers.as_flattened_mut()[..size_bytes.min(HEADER_PAGES * PAGE) as usize])?;
            Cipher::resume(secret, headers)?
        };
        Ok(Arc::new(Self {
            disk,
            cipher,
            state: Mutex::new(state),
            is_saving: false.into(),
            spares_disk: false.into(),
            is_closed: false.into(),
            size_bytes: size_bytes.into(),
            limit_bytes: limit_bytes.into(),
            pages_read: 0.into(),
            disk_waits: 0.into(),
            reports_misses: false.into(),
        }))
    }

    /// Runs a durable commit of redb, whose state the file then keeps.
    pub fn save<T>(&self, spares_disk: bool, commit: impl FnOnce() -> T) -> T {
        self.spares_disk.store(spares_disk, SeqCst);
        self.is_saving.store(true, SeqCst);
        let result = commit();
        self.is_saving.store(false, SeqCst);
        result
    }

    pub fn hurry(&self) {
        self.spares_disk.store(false, SeqCst);
    }

    /// Refuses all further writes. The saved state stays.
    pub fn close(&self) {
        self.is_closed.store(true, SeqCst);
    }

    /// Makes the file unusable for the next process.
    pub fn erase_headers(&self) -> io::Result<()> {
        self.check_open()?;
        self.disk.write(0, &[0; HEADER_PAGES as usize * PAGE_BYTES])
    }

    pub(super) fn check_open(&self) -> io::Result<()> {
        if self.is_closed.load(SeqCst) { Err(io::Error::other("the file is closed")) } else { Ok(()) }
    }

    fn may_wait(&self) -> bool {
        !(must_not_wait() && self.reports_misses.load(Relaxed))
    }

    /// Has the kernel cache some pages. If that fails, all later reads wait, so that the next one reports the error.
    pub(super) fn fetch(&self, mut numbers: Range<u64>) {
        let mut page = [0; PAGE_BYTES];
        let mut try_fetch = |number| {
            // A save may have cut the page off since it was missed.
            [true, false]
                .into_iter()
                .all(|may_wait| matches!(self.read_sealed(number, &mut page, may_wait), Ok(Some(_))))
                || number * PAGE >= self.state.lock().unwrap().logical_bytes
        };
        if !numbers.all(|number| (0..MAX_FETCHES).any(|_| try_fetch(number))) {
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

    /// Reads an encrypted page and returns its seal, unless that needs a wait.
    fn read_sealed(&self, number: u64, page: &mut [u8], may_wait: bool) -> io::Result<Option<Seal>> {
        let (mut seal, (seal_at, page_at)) = (Seal::default(), locate(number));
        let read =
            |at, out| if may_wait { self.disk.read(at, out).map(|()| true) } else { self.disk.try_read(at, out) };
        Ok((read(page_at, page)? & read(seal_at, &mut seal)?).then_some(seal))
    }

    /// Returns false if the page is not cached and the thread must not wait.
    fn read_page(&self, number: u64, page: &mut [u8]) -> io::Result<bool> {
        let describe = |error| io::Error::other(format!("page {number} can't be read: {error}"));
        let (may_wait, is_scan) = (self.may_wait(), continues_scan(number));
        let mut seal = self.read_sealed(number, page, false).map_err(describe)?;
        if seal.is_none() {
            self.disk_waits.fetch_add(1, Relaxed);
        }
        if seal.is_none() && may_wait {
            if is_scan {
                self.disk.advise(locate(number).1, READ_AHEAD_BYTES, Advice::WillNeed);
            }
            seal = self.read_sealed(number, page, true).map_err(describe)?;
        }
        let Some(seal) = seal else { return Ok(false) };
        PAGES_READ.set(PAGES_READ.get() + 1);
        self.pages_read.fetch_add(1, Relaxed);
        self.cipher.open(number, page, &seal).ok_or_else(|| io::Error::other(format!("page {number} is damaged")))?;
        Ok(true)
    }

    fn write_page(&self, number: u64, content: &[u8; PAGE_BYTES]) -> io::Result<()> {
        let (seal_at, page_at) = locate(number);
        if page_at + PAGE > self.size_bytes.load(Relaxed).max(self.limit_bytes.load(Relaxed)) {
            return Err(io::Error::other("the file has reached its size limit"));
        }
        let mut page = *content;
        let seal = self.cipher.seal(number, &mut page);
        self.disk.write(page_at, &page)?;
        self.size_bytes.fetch_max(page_at + PAGE, Relaxed);
        self.disk.write(seal_at, &seal)
    }
}

/// Notes that the thread reads a page, and returns true if it has lately read at least two of the four pages before it.
fn continues_scan(number: u64) -> bool {
    const SLOTS: usize = 1021;
    thread_local! {
        static RECENT: [Cell<u32>; SLOTS] = const { [const { Cell::new(0) }; SLOTS] };
    }
    RECENT.with(|recent| {
        recent[number as usize % SLOTS].set(number as u32);
        (number.saturating_sub(4)..number).filter(|&page| recent[page as usize % SLOTS].get() == page as u32).count()
            >= 2
    })
}

/// Returns the offsets of the seal and of the content of one of redb's pages.
fn locate(number: u64) -> (u64, u64) {
    let (seals, place) = (HEADER_PAGES + number / GROUP_PAGES * (GROUP_PAGES + 1), number % GROUP_PAGES);
    (seals * PAGE + place * SEAL_BYTES as u64, (seals + 1 + place) * PAGE)
}

/// Returns the number of the first page of a request, which must cover whole pages.
fn find_first_page(offset: u64, length: usize) -> io::Result<u64> {
    let is_aligned = offset > 0 && offset.is_multiple_of(PAGE) && length.is_multiple_of(PAGE_BYTES);
    is_aligned
        .then_some(offset / PAGE)
        .ok_or_else(|| io::Error::other(format!("{length} bytes at {offset} are no pages")))
}

pub struct Backend(pub Arc<EncryptedFile>);

impl fmt::Debug for Backend {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("the row store's file")
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.state.lock().unwrap().logical_bytes)
    }

    /// The real file grows only when pages are written, and shrinks only after a save.
    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.0.state.lock().unwrap().logical_bytes = length;
        if self.0.is_saving.load(SeqCst) {
            let stored_bytes = locate(length.div_ceil(PAGE)).1;
            if self.0.size_bytes.fetch_min(stored_bytes, Relaxed) > stored_bytes {
                self.0.disk.truncate(stored_bytes)?;
            }
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let file = &self.0;
        if file.is_saving.load(SeqCst) {
            file.check_open()?;
            file.disk.write_back(&|| file.spares_disk.load(SeqCst))?;
            file.disk.sync()?;
            let mut state = file.state.lock().unwrap();
            state.number += 1;
            let (header, place) = (file.cipher.encode_header(&state)?, state.number % HEADER_PAGES);
            drop(state);
            file.disk.write(place * PAGE, &header)?;
            file.disk.sync()?;
        }
        Ok(())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if offset as usize + out.len() <= ROOT_BYTES {
            out.copy_from_slice(&self.0.state.lock().unwrap().root[offset as usize..][..out.len()]);
            return Ok(());
        }
        let numbers = find_first_page(offset, out.len())?..(offset + out.len() as u64) / PAGE;
        for (number, page) in numbers.clone().zip(out.chunks_mut(PAGE_BYTES)) {
            if !self.0.read_page(number, page)? {
                abandon_read(self.0.clone(), numbers);
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.check_open()?;
        if !self.0.may_wait() {
            // redb's readers try to write changed pages to make room. If that fails, they evict an unchanged page.
            return Err(io::Error::from(io::ErrorKind::WouldBlock).into());
        }
        if offset as usize + data.len() <= ROOT_BYTES {
            self.0.state.lock().unwrap().root[offset as usize..][..data.len()].copy_from_slice(data);
            return Ok(());
        }
        for (number, page) in (find_first_page(offset, data.len())?..).zip(data.as_chunks().0) {
            self.0.write_page(number, page)?;
        }
        Ok(())
    }
}
