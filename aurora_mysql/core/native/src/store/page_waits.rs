//! Lets a thread that serves many sessions read the store without waiting for the disk.
//!
//! Inside `without_waiting`, a read of a page that neither redb nor the kernel has cached ends with `Error::Uncached`. The
//! caller has another thread fetch that page, and then repeats the read.
//!
//! redb fails for good after any error of its file, so the file unwinds the stack instead, without the panic hook. A read
//! of redb holds no lock at that point but a shared one, which unwinding doesn't poison.

use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, LazyLock, Mutex};

use super::file::EncryptedFile;
use crate::base::error::{Error, Result};

/// This many pages of native sessions are read at a time, and the second number may queue.
const FETCH_THREADS: usize = 16;
const MAX_QUEUED_FETCHES: usize = 4096;

thread_local! {
    /// The number of pages that this thread has read from the file.
    pub static PAGES_READ: Cell<usize> = const { Cell::new(0) };
    static AVOIDS_WAITS: Cell<bool> = const { Cell::new(false) };
    static MAY_UNWIND: Cell<bool> = const { Cell::new(false) };
    static MISSED: Cell<Option<MissedPages>> = const { Cell::new(None) };
}

pub struct MissedPages {
    file: Arc<EncryptedFile>,
    numbers: Range<u64>,
    /// Repeats the whole read, which also caches the other pages that it needs.
    read_all: Option<Box<dyn Fn() + Send + Sync>>,
}

type Fetch = (MissedPages, Box<dyn FnOnce() + Send>);

static FETCHES: Mutex<VecDeque<Fetch>> = Mutex::new(VecDeque::new());
static HAS_FETCHES: Condvar = Condvar::new();

impl MissedPages {
    /// Waits until the kernel has cached the pages.
    pub fn fetch(&self) {
        self.file.fetch(self.numbers.clone());
        self.read_all.iter().for_each(|read| read());
    }

    /// Has another thread fetch the pages and call `on_fetched`. Returns false if no thread can take them.
    pub fn try_start_fetch(self, on_fetched: impl FnOnce() + Send + 'static) -> bool {
        static THREADS: LazyLock<usize> = LazyLock::new(start_fetch_threads);
        let (has_threads, mut fetches) = (*THREADS > 0, FETCHES.lock().unwrap());
        if !has_threads || fetches.len() >= MAX_QUEUED_FETCHES {
            return false;
        }
        fetches.push_back((self, Box::new(on_fetched)));
        drop(fetches);
        HAS_FETCHES.notify_one();
        true
    }
}

/// Starts as many of the threads as the system allows, and returns their number.
fn start_fetch_threads() -> usize {
    fn serve() {
        let take = || HAS_FETCHES.wait_while(FETCHES.lock().unwrap(), |all| all.is_empty()).unwrap().pop_front();
        for (pages, on_fetched) in std::iter::from_fn(take) {
            pages.fetch();
            on_fetched();
        }
    }
    (0..FETCH_THREADS)
        .take_while(|_| std::thread::Builder::new().name("page-reader".into()).spawn(serve).is_ok())
        .count()
}

/// Runs `work`, and also returns the pages for which its last failed read would have had to wait.
#[inline]
pub fn without_waiting<T>(work: impl FnOnce() -> T) -> (T, Option<MissedPages>) {
    let before = AVOIDS_WAITS.replace(true);
    let result = work();
    AVOIDS_WAITS.set(before);
    (result, MISSED.take())
}

/// Runs a read of redb that may be abandoned at any page. It must not hold a mutex while it reads.
#[inline]
pub(super) fn catch_miss<T>(read: impl FnOnce() -> T) -> Result<T> {
    let before = MAY_UNWIND.replace(AVOIDS_WAITS.get());
    let result = catch_unwind(AssertUnwindSafe(read));
    MAY_UNWIND.set(before);
    result.map_err(|payload| {
        MISSED.set(Some(*payload.downcast().unwrap_or_else(|panic| resume_unwind(panic))));
        Error::Uncached
    })
}

/// Makes the fetch for the read that has just failed repeat that read. A long one would otherwise restart for each page.
pub fn fetch_by_repeating(read: impl Fn() + Send + Sync + 'static) {
    MISSED.set(MISSED.take().map(|pages| MissedPages { read_all: Some(Box::new(read)), ..pages }));
}

pub(super) fn must_not_wait() -> bool {
    MAY_UNWIND.get()
}

pub(super) fn abandon_read(file: Arc<EncryptedFile>, numbers: Range<u64>) -> ! {
    resume_unwind(Box::new(MissedPages { file, numbers, read_all: None }))
}
