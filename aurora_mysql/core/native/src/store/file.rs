//! The file under redb: temporary, never synced, and encrypted page by page with a key that only this process has.
//!
//! Unencrypted clusters use the cipher too, because redb does not verify checksums when it reads a page.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use redb::{BackendError, StorageBackend};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SystemRandom, generate};

const PAGE_BYTES: usize = 4096;
/// A page is stored as its nonce, its ciphertext and a 16-byte tag.
const STORED_PAGE_BYTES: usize = NONCE_LEN + PAGE_BYTES + 16;

thread_local! {
    /// The total time that this thread has spent reading the file.
    pub static READ_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

#[derive(Debug, Default)]
pub struct FileUsage {
    pub size_bytes: AtomicU64,
    /// A write that would grow the file beyond this size fails.
    pub limit_bytes: AtomicU64,
    pub pages_read: AtomicU64,
}

#[derive(Debug)]
pub struct EncryptedFile {
    file: File,
    cipher: LessSafeKey,
    pages_written: AtomicU64,
    /// The length that redb has set. The real file grows only when pages are written.
    logical_bytes: AtomicU64,
    usage: Arc<FileUsage>,
}

impl EncryptedFile {
    pub fn new(file: File, usage: Arc<FileUsage>) -> io::Result<Self> {
        let key = generate::<[u8; 32]>(&SystemRandom::new())
            .and_then(|secret| UnboundKey::new(&AES_256_GCM, &secret.expose()))
            .map_err(|_| io::Error::other("no random key is available"))?;
        let cipher = LessSafeKey::new(key);
        let this = Self { file, cipher, pages_written: 0.into(), logical_bytes: 0.into(), usage };
        // redb's header is the only partial page that it writes, and a partial write reads the page first.
        this.store(0, &[0; PAGE_BYTES])?;
        Ok(this)
    }

    fn fetch(&self, page: u64, skip_bytes: usize, out: &mut [u8]) -> io::Result<()> {
        let mut stored = [0; STORED_PAGE_BYTES];
        let start = Instant::now();
        self.file.read_exact_at(&mut stored, page * STORED_PAGE_BYTES as u64)?;
        READ_TIME.set(READ_TIME.get() + start.elapsed());
        self.usage.pages_read.fetch_add(1, Relaxed);
        let (nonce, sealed) = stored.split_at_mut(NONCE_LEN);
        let content = Nonce::try_assume_unique_for_key(nonce)
            .and_then(|nonce| self.cipher.open_in_place(nonce, Aad::from(page.to_be_bytes()), sealed))
            .map_err(|_| io::Error::other(format!("page {page} is damaged")))?;
        out.copy_from_slice(&content[skip_bytes..][..out.len()]);
        Ok(())
    }

    fn store(&self, page: u64, content: &[u8]) -> io::Result<()> {
        let end = (page + 1) * STORED_PAGE_BYTES as u64;
        if end > self.usage.size_bytes.load(Relaxed).max(self.usage.limit_bytes.load(Relaxed)) {
            return Err(io::Error::other("the file has reached its size limit"));
        }
        let mut stored = [0; STORED_PAGE_BYTES];
        let (nonce, rest) = stored.split_at_mut(NONCE_LEN);
        let (body, tag) = rest.split_at_mut(PAGE_BYTES);
        nonce[..8].copy_from_slice(&self.pages_written.fetch_add(1, Relaxed).to_be_bytes());
        body.copy_from_slice(content);
        let computed = Nonce::try_assume_unique_for_key(nonce)
            .and_then(|nonce| self.cipher.seal_in_place_separate_tag(nonce, Aad::from(page.to_be_bytes()), body))
            .map_err(|_| io::Error::other("a page could not be encrypted"))?;
        tag.copy_from_slice(computed.as_ref());
        self.file.write_all_at(&stored, page * STORED_PAGE_BYTES as u64)?;
        self.usage.size_bytes.fetch_max(end, Relaxed);
        Ok(())
    }
}

/// Splits a request at page boundaries. Yields the page, the offset in it, and the matching part of the buffer.
fn split_by_page(offset: u64, length: usize) -> impl Iterator<Item = (u64, usize, std::ops::Range<usize>)> {
    let (start, end) = (offset as usize, offset as usize + length);
    (start / PAGE_BYTES..end.div_ceil(PAGE_BYTES)).map(move |page| {
        let (from, to) = (start.max(page * PAGE_BYTES), end.min((page + 1) * PAGE_BYTES));
        (page as u64, from % PAGE_BYTES, from - start..to - start)
    })
}

impl StorageBackend for EncryptedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.logical_bytes.load(Relaxed))
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.logical_bytes.store(length, Relaxed);
        let stored_bytes = length.div_ceil(PAGE_BYTES as u64) * STORED_PAGE_BYTES as u64;
        if self.usage.size_bytes.fetch_min(stored_bytes, Relaxed) > stored_bytes {
            self.file.set_len(stored_bytes)?;
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        for (page, skip_bytes, part) in split_by_page(offset, out.len()) {
            self.fetch(page, skip_bytes, &mut out[part])?;
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        for (page, skip_bytes, part) in split_by_page(offset, data.len()) {
            if part.len() == PAGE_BYTES {
                self.store(page, &data[part])?;
            } else {
                let mut content = [0; PAGE_BYTES];
                self.fetch(page, 0, &mut content)?;
                content[skip_bytes..][..part.len()].copy_from_slice(&data[part]);
                self.store(page, &content)?;
            }
        }
        Ok(())
    }
}
