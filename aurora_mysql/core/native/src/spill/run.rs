//! An immutable sequence of records on disk, in the order of their keys and then their numbers.
//!
//! Memory has the last key of each block, a Bloom filter of two bytes per record, and the block that was read last.

use std::io::Result;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use super::file::SpillFile;
use crate::base::bloom::{BloomFilter, KeyHash};

const BLOCK_BYTES: usize = if cfg!(test) { 100 } else { 16 << 10 };
const HEADER_BYTES: usize = 24;

#[derive(Clone, Copy)]
pub struct Fields<'a> {
    pub key: &'a [u8],
    /// The length of the part of `key` by which the filter knows the record.
    pub prefix_bytes: usize,
    pub number: usize,
    pub value: &'a [u8],
}

impl<'a> Fields<'a> {
    pub fn write(self, out: &mut Vec<u8>) {
        out.extend((self.key.len() as u64 | (self.prefix_bytes as u64) << 32).to_le_bytes());
        out.extend((self.number as u64).to_le_bytes());
        out.extend((self.value.len() as u64).to_le_bytes());
        out.extend_from_slice(self.key);
        out.extend_from_slice(self.value);
    }

    #[inline]
    pub fn read(data: &'a [u8]) -> Self {
        let word = |at: usize| u64::from_le_bytes(data.as_chunks().0[at]);
        let (key, rest) = data[HEADER_BYTES..].split_at(word(0) as u32 as usize);
        Self { key, prefix_bytes: (word(0) >> 32) as usize, number: word(1) as usize, value: &rest[..word(2) as usize] }
    }

    #[inline]
    pub fn rank(self) -> (&'a [u8], usize) {
        (self.key, self.number)
    }
}

struct Block {
    number: usize,
    data: Vec<u8>,
    starts: Vec<usize>,
}

/// A record, and its place in its run.
#[derive(Clone)]
pub struct Record {
    block: Arc<Block>,
    at: usize,
}

impl Record {
    #[inline]
    pub fn get(&self) -> Fields<'_> {
        Fields::read(&self.block.data[self.block.starts[self.at]..])
    }
}

pub struct Run {
    pub file: Arc<SpillFile>,
    /// The last key of each block, and where the block is.
    blocks: Vec<(Box<[u8]>, Range<u64>)>,
    first_key: Vec<u8>,
    first_number: usize,
    filter: Option<BloomFilter>,
    cached: Mutex<Option<Arc<Block>>>,
    pub count: usize,
    pub min_number: usize,
}

impl Run {
    pub fn may_have(&self, hash: KeyHash) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.may_contain(hash))
    }

    /// Returns whether the run may have keys from `low` up to and including `high`.
    pub fn overlaps(&self, low: &[u8], high: &[u8]) -> bool {
        self.blocks.last().is_some_and(|(last, _)| **last >= *low) && *self.first_key <= *high
    }

    /// Returns the rank of the first record, without I/O.
    pub fn get_first_rank(&self) -> (&[u8], usize) {
        (&self.first_key, self.first_number)
    }

    pub fn measure_bytes(&self) -> u64 {
        self.blocks.iter().map(|(_, extent)| extent.end - extent.start).sum()
    }

    pub fn precedes(&self, other: &Self) -> bool {
        self.blocks.last().is_none_or(|(last, _)| **last < *other.first_key)
    }

    /// Returns the first record from `key` on, or with `backwards` the last one before it.
    pub fn seek(&self, key: &[u8], backwards: bool) -> Result<Option<Record>> {
        let number = self.blocks.partition_point(|(last, _)| **last < *key);
        let Some(Record { block, .. }) = self.enter(number, false)? else {
            return if backwards { self.enter(number.wrapping_sub(1), true) } else { Ok(None) };
        };
        let at = block.starts.partition_point(|&start| Fields::read(&block.data[start..]).key < key);
        if backwards { self.step(&Record { block, at }, true) } else { Ok(Some(Record { block, at })) }
    }

    pub fn step(&self, from: &Record, backwards: bool) -> Result<Option<Record>> {
        let step = if backwards { -1 } else { 1 };
        match from.at.wrapping_add_signed(step) {
            at if at < from.block.starts.len() => Ok(Some(Record { block: from.block.clone(), at })),
            _ => self.enter(from.block.number.wrapping_add_signed(step), backwards),
        }
    }

    /// Returns the first or the last record of a block, if that block exists.
    fn enter(&self, number: usize, backwards: bool) -> Result<Option<Record>> {
        let block = (number < self.blocks.len()).then(|| self.read_block(number)).transpose()?;
        Ok(block.map(|block| Record { at: if backwards { block.starts.len() - 1 } else { 0 }, block }))
    }

    fn read_block(&self, number: usize) -> Result<Arc<Block>> {
        if let Some(block) = self.cached.lock().unwrap().as_ref().filter(|block| block.number == number) {
            return Ok(block.clone());
        }
        let (data, mut starts, mut start) = (self.file.read(&self.blocks[number].1)?, Vec::new(), 0);
        while start < data.len() {
            let Fields { key, value, .. } = Fields::read(&data[start..]);
            starts.push(start);
            start += HEADER_BYTES + key.len() + value.len();
        }
        let block = Arc::new(Block { number, data, starts });
        *self.cached.lock().unwrap() = (start <= 4 * BLOCK_BYTES).then(|| block.clone());
        Ok(block)
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        for adjacent in self.blocks.chunk_by(|one, next| one.1.end == next.1.start) {
            self.file.release(adjacent[0].1.start..adjacent[adjacent.len() - 1].1.end);
        }
    }
}

pub struct RunBuilder {
    run: Run,
    block: Vec<u8>,
    last_start: usize,
}

impl RunBuilder {
    /// The filter is sized for `filtered_records`. With 0, the run has none.
    pub fn new(file: Arc<SpillFile>, filtered_records: usize) -> Self {
        let filter = (filtered_records > 0).then(|| BloomFilter::new(filtered_records));
        let (blocks, first_key, cached) = Default::default();
        let run = Run { file, blocks, first_key, first_number: 0, filter, cached, count: 0, min_number: usize::MAX };
        Self { run, block: Vec::new(), last_start: 0 }
    }

    /// Appends a record, which must not sort before the previous one. After an error, the builder must be dropped.
    pub fn push(&mut self, fields: Fields) -> Result<()> {
        let run = &mut self.run;
        if run.count == 0 {
            run.first_key = fields.key.to_vec();
            run.first_number = fields.number;
        }
        if let Some(filter) = &run.filter {
            filter.insert(KeyHash::new(&fields.key[..fields.prefix_bytes]));
        }
        (run.count, run.min_number) = (run.count + 1, run.min_number.min(fields.number));
        self.last_start = self.block.len();
        fields.write(&mut self.block);
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    fn end_block(&mut self) -> Result<()> {
        if !self.block.is_empty() {
            let last_key = Fields::read(&self.block[self.last_start..]).key.into();
            self.run.blocks.push((last_key, self.run.file.append(&mut self.block)?));
            self.block.clear();
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Arc<Run>> {
        self.end_block()?;
        self.run.blocks.shrink_to_fit();
        Ok(Arc::new(self.run))
    }
}
