//! Sorts more rows or index entries than fit in memory. Adding them to a tree in any other order is over ten times as slow.
//!
//! Sorted runs wait in a temporary file, which is encrypted with a random key.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::cipher::{Cipher, SEAL_BYTES, Secret};
use super::disk::Disk;
use super::entry_buffer::EntryBuffer;
use crate::error::{Error, Result};

/// A run is stored in blocks of about this size: the content's length, its seal, and the content.
const BLOCK_BYTES: usize = if cfg!(test) { 256 } else { 64 << 10 };
const LENGTH_BYTES: usize = size_of::<u32>();
const HEADER_BYTES: usize = LENGTH_BYTES + SEAL_BYTES;
/// A merge has one block of each run in memory, so more runs take several passes.
const MAX_MERGED_RUNS: usize = if cfg!(test) { 4 } else { 512 };
/// The space of a run is freed in steps of this size while it is read.
const FREED_BYTES: u64 = 2 << 20;

/// A run's place in the file.
pub type Run = Range<u64>;

pub struct Sorter {
    disk: Box<dyn Disk>,
    cipher: Cipher,
    size_bytes: AtomicU64,
}

impl Sorter {
    pub fn new(disk: Box<dyn Disk>) -> Result<Self> {
        Ok(Self { disk, cipher: Cipher::new(Secret::generate()?, &[])?, size_bytes: 0.into() })
    }

    pub fn size_bytes(&self) -> u64 {
        self.size_bytes.load(Relaxed)
    }

    /// Moves a buffer's pairs to the file, in order.
    pub fn spill(&self, buffer: &mut EntryBuffer) -> Result<Run> {
        let (start, mut block) = (self.size_bytes(), vec![0; HEADER_BYTES]);
        buffer.sort().list_pairs().try_for_each(|(key, value)| self.push(&mut block, key, value))?;
        buffer.clear();
        Ok(start..self.write(&mut block)?)
    }

    /// Passes the pairs of `runs` to `accept` in order, until that returns false.
    pub fn merge(&self, mut runs: Vec<Run>, accept: impl FnMut(&[u8], &[u8]) -> Result<bool>) -> Result<()> {
        while runs.len() > MAX_MERGED_RUNS {
            let (start, mut block) = (self.size_bytes(), vec![0; HEADER_BYTES]);
            let copy = |key: &[u8], value: &[u8]| self.push(&mut block, key, value).map(|()| true);
            self.merge_once(runs.drain(..MAX_MERGED_RUNS).collect(), copy)?;
            runs.push(start..self.write(&mut block)?);
        }
        self.merge_once(runs, accept)
    }

    fn merge_once(&self, runs: Vec<Run>, mut accept: impl FnMut(&[u8], &[u8]) -> Result<bool>) -> Result<()> {
        let mut heads = BinaryHeap::new();
        for rest in runs {
            let mut head = Box::new(Head { block: Vec::new(), key: 0..0, value: 0..0, freed_to: rest.start, rest });
            if self.advance(&mut head)? {
                heads.push(Reverse(head));
            }
        }
        while let Some(mut first) = heads.peek_mut() {
            if !accept(first.0.get_key(), &first.0.block[first.0.value.clone()])? {
                break;
            }
            if !self.advance(&mut first.0)? {
                PeekMut::pop(first);
            }
        }
        Ok(())
    }

    fn push(&self, block: &mut Vec<u8>, key: &[u8], value: &[u8]) -> Result<()> {
        for part in [key, value] {
            block.extend((part.len() as u32).to_le_bytes());
            block.extend_from_slice(part);
        }
        if block.len() < BLOCK_BYTES { Ok(()) } else { self.write(block).map(drop) }
    }

    /// Appends a block unless it is empty, and returns the file's new size.
    fn write(&self, block: &mut Vec<u8>) -> Result<u64> {
        if block.len() > HEADER_BYTES {
            let offset = self.size_bytes.fetch_add(block.len() as u64, Relaxed);
            let (header, content) = block.split_at_mut(HEADER_BYTES);
            header[..LENGTH_BYTES].copy_from_slice(&(content.len() as u32).to_le_bytes());
            header[LENGTH_BYTES..].copy_from_slice(&self.cipher.seal(offset, content));
            self.disk.write(offset, block).map_err(|_| UNUSABLE)?;
            block.truncate(HEADER_BYTES);
        }
        Ok(self.size_bytes())
    }

    /// Moves to a run's next pair. Returns false at its end.
    fn advance(&self, head: &mut Head) -> Result<bool> {
        if head.value.end == head.block.len() {
            if head.rest.is_empty() {
                return Ok(false);
            }
            self.read_block(head).ok_or(UNUSABLE)?;
        }
        let locate = |at: usize| at + LENGTH_BYTES..at + LENGTH_BYTES + read_length(&head.block[at..]);
        head.key = locate(head.value.end);
        head.value = locate(head.key.end);
        Ok(true)
    }

    fn read_block(&self, head: &mut Head) -> Option<()> {
        let (offset, mut header) = (head.rest.start, [0; HEADER_BYTES]);
        self.disk.read(offset, &mut header).ok()?;
        head.rest.start =
            Some(offset + (HEADER_BYTES + read_length(&header)) as u64).filter(|&it| it <= head.rest.end)?;
        (head.key, head.value) = (0..0, 0..0);
        head.block.resize(read_length(&header), 0);
        self.disk.read(offset + HEADER_BYTES as u64, &mut head.block).ok()?;
        if head.rest.is_empty() || head.rest.start - head.freed_to >= FREED_BYTES {
            self.disk.free(std::mem::replace(&mut head.freed_to, head.rest.start)..head.rest.start).ok()?;
        }
        self.cipher.open(offset, &mut head.block, &header[LENGTH_BYTES..])
    }
}

/// The store's own file is unaffected, so only one table fails.
const UNUSABLE: Error = Error::Unstorable("the temporary file in which it is sorted can't be written or read");

fn read_length(data: &[u8]) -> usize {
    u32::from_le_bytes(*data.first_chunk().expect("a block has whole lengths")) as usize
}

/// The current pair of a run.
#[derive(PartialEq, Eq)]
struct Head {
    key: Range<usize>,
    value: Range<usize>,
    block: Vec<u8>,
    rest: Run,
    freed_to: u64,
}

impl Head {
    fn get_key(&self) -> &[u8] {
        &self.block[self.key.clone()]
    }
}

impl Ord for Head {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.get_key().cmp(other.get_key()).then(self.rest.end.cmp(&other.rest.end))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
