//! Sorts more rows or index entries than fit in memory.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::entry_buffer::EntryBuffer;
use crate::base::error::{Error, Result};
use crate::spill::file::SpillFile;

const BLOCK_BYTES: usize = if cfg!(test) { 256 } else { 128 << 10 };
const LENGTH_BYTES: usize = size_of::<u32>();
/// A merge has one block of each run in memory, so more runs take several passes.
const MAX_MERGED_RUNS: usize = if cfg!(test) { 4 } else { 256 };
/// The space of a run is freed in steps of this size while it is read.
const FREED_BYTES: u64 = 2 << 20;

/// The places of a run's blocks, which are adjacent in the file.
pub type SpilledRun = VecDeque<Range<u64>>;

pub struct Sorter(Arc<SpillFile>);

impl Sorter {
    pub fn create(directory: &Path) -> Result<Self> {
        SpillFile::create(directory).map(Self).map_err(|_| UNUSABLE)
    }

    /// Moves a buffer's pairs to the file, in order.
    pub fn spill(&self, buffer: &mut EntryBuffer) -> Result<SpilledRun> {
        let (mut run, mut block) = Default::default();
        buffer.sort().list_pairs().try_for_each(|(key, value)| self.push(&mut run, &mut block, key, value))?;
        buffer.clear();
        self.write(&mut run, &mut block).map(|()| run)
    }

    /// Passes the pairs of `runs` to `accept` in order, until that returns false.
    pub fn merge(&self, mut runs: Vec<SpilledRun>, accept: impl FnMut(&[u8], &[u8]) -> Result<bool>) -> Result<()> {
        while runs.len() > MAX_MERGED_RUNS {
            let (mut run, mut block) = Default::default();
            let copy = |key: &[u8], value: &[u8]| self.push(&mut run, &mut block, key, value).map(|()| true);
            self.merge_once(runs.drain(..MAX_MERGED_RUNS).collect(), copy)?;
            self.write(&mut run, &mut block)?;
            runs.push(run);
        }
        self.merge_once(runs, accept)
    }

    fn merge_once(&self, runs: Vec<SpilledRun>, mut accept: impl FnMut(&[u8], &[u8]) -> Result<bool>) -> Result<()> {
        let mut heads = BinaryHeap::new();
        for rest in runs {
            let freed_to = rest.front().map_or(0, |first| first.start);
            let mut head = Box::new(Head { block: Vec::new(), key: 0..0, value: 0..0, freed_to, rest });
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

    fn push(&self, run: &mut SpilledRun, block: &mut Vec<u8>, key: &[u8], value: &[u8]) -> Result<()> {
        for part in [key, value] {
            block.extend((part.len() as u32).to_le_bytes());
            block.extend_from_slice(part);
        }
        if block.len() < BLOCK_BYTES { Ok(()) } else { self.write(run, block) }
    }

    fn write(&self, run: &mut SpilledRun, block: &mut Vec<u8>) -> Result<()> {
        if !block.is_empty() {
            run.push_back(self.0.append(block).map_err(|_| UNUSABLE)?);
            block.clear();
        }
        Ok(())
    }

    /// Moves to a run's next pair. Returns false at its end.
    fn advance(&self, head: &mut Head) -> Result<bool> {
        if head.value.end == head.block.len() {
            let Some(extent) = head.rest.pop_front() else { return Ok(false) };
            (head.block, head.value) = (self.0.read(&extent).map_err(|_| UNUSABLE)?, 0..0);
            if head.rest.is_empty() || extent.end - head.freed_to >= FREED_BYTES {
                self.0.release(std::mem::replace(&mut head.freed_to, extent.end)..extent.end);
            }
        }
        let locate = |at: usize| at + LENGTH_BYTES..at + LENGTH_BYTES + read_length(&head.block[at..]);
        head.key = locate(head.value.end);
        head.value = locate(head.key.end);
        Ok(true)
    }
}

/// The store's own file is unaffected, so only one table fails.
const UNUSABLE: Error = Error::Unstorable("the disk is too full to sort it, or has failed");

fn read_length(data: &[u8]) -> usize {
    u32::from_le_bytes(*data.first_chunk().expect("a block has whole lengths")) as usize
}

/// The current pair of a run.
#[derive(PartialEq, Eq)]
struct Head {
    key: Range<usize>,
    value: Range<usize>,
    block: Vec<u8>,
    rest: SpilledRun,
    freed_to: u64,
}

impl Head {
    fn get_key(&self) -> &[u8] {
        &self.block[self.key.clone()]
    }
}

impl Ord for Head {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.get_key().cmp(other.get_key()).then(self.freed_to.cmp(&other.freed_to))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
