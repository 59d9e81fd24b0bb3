//! A file whose cached pages a test controls.
//!
//! Evicting the kernel's pages is not enough: a read that must not wait still succeeds if the device answers at once.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use rustix::fs::Advice;

use super::disk::Disk;

const PAGE_BYTES: u64 = 4096;

/// The pages that have been read since the set was last cleared.
pub type CachedPages = Arc<Mutex<BTreeSet<u64>>>;

pub struct ColdDisk(pub File, pub CachedPages);

fn list_pages(offset: u64, length: u64) -> Range<u64> {
    offset / PAGE_BYTES..(offset + length).div_ceil(PAGE_BYTES)
}

impl Disk for ColdDisk {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.1.lock().unwrap().extend(list_pages(offset, out.len() as u64));
        self.0.read(offset, out)
    }

    fn try_read(&self, offset: u64, out: &mut [u8]) -> io::Result<bool> {
        let is_cached = list_pages(offset, out.len() as u64).all(|page| self.1.lock().unwrap().contains(&page));
        if is_cached { self.0.read(offset, out).map(|()| true) } else { Ok(false) }
    }

    fn advise(&self, offset: u64, length: u64, advice: Advice) {
        if advice == Advice::WillNeed {
            self.1.lock().unwrap().extend(list_pages(offset, length));
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write(offset, data)
    }

    fn measure(&self) -> io::Result<u64> {
        self.0.measure()
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.0.truncate(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}
