//! Sorts more index entries than fit in memory. Adding them to a tree in any other order is over ten times as slow.
//!
//! Sorted runs wait in a temporary tree of the store's file, so they are encrypted and count towards its limit.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use redb::ReadableTable;

use super::entry_buffer::EntryBuffer;
use super::trees::{TreeId, append};
use super::{Store, Table};
use crate::error::{Error, Result};

/// A run is stored in blocks of about this size, each of which fills 16 pages.
const BLOCK_BYTES: usize = 60 << 10;
const BLOCKS_PER_WRITE: usize = 64;
/// The ids of temporary trees are above those of all indexes.
static NEXT_TREE: AtomicUsize = AtomicUsize::new(1 << 30);

/// A run's blocks have consecutive numbers.
pub type Run = Range<u64>;

pub struct Sorter {
    store: Arc<Store>,
    table: Arc<Table>,
    tree: TreeId,
    next_block: u64,
}

impl Sorter {
    pub fn new(store: Arc<Store>, table: Arc<Table>) -> Self {
        let tree = TreeId(table.data.id, NEXT_TREE.fetch_add(1, Relaxed));
        table.data.temporary_trees.lock().unwrap().push(tree.1);
        Self { store, table, tree, next_block: 0 }
    }

    /// Moves entries to the file, in order.
    pub fn spill(&mut self, mut buffer: EntryBuffer) -> Result<Run> {
        let (first, mut entries) = (self.next_block, buffer.sort().peekable());
        while entries.peek().is_some() {
            let mut blocks = Vec::new();
            while blocks.len() < BLOCKS_PER_WRITE && entries.peek().is_some() {
                let mut block = Vec::with_capacity(BLOCK_BYTES + 1024);
                while let Some(entry) = entries.next_if(|_| block.len() < BLOCK_BYTES) {
                    block.extend((entry.len() as u32).to_le_bytes());
                    block.extend_from_slice(entry);
                }
                blocks.push((self.next_block.to_be_bytes(), block));
                self.next_block += 1;
            }
            let items = blocks.iter().map(|(number, block)| (&number[..], &block[..]));
            self.store.write_table(&self.table, |transaction| append(&mut self.tree.open(transaction)?, items))?;
        }
        Ok(first..self.next_block)
    }

    /// Passes the entries of `runs` to `accept` in order, unless the table is dropped or redefined meanwhile.
    pub fn merge(&self, runs: Vec<Run>, mut accept: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
        let mut heads = BinaryHeap::new();
        for blocks in runs {
            let mut head = Head { block: Vec::new(), entry: 0..0, blocks };
            if self.advance(&mut head)? {
                heads.push(Reverse(head));
            }
        }
        while let Some(mut first) = heads.peek_mut() {
            accept(first.0.get())?;
            if !self.advance(&mut first.0)? {
                PeekMut::pop(first);
            }
        }
        Ok(())
    }

    /// Moves to a run's next entry. Returns false at its end.
    fn advance(&self, head: &mut Head) -> Result<bool> {
        if head.entry.end == head.block.len() {
            let snapshot = self.store.snapshot.read().unwrap().clone();
            let Some(number) = head.blocks.next().filter(|_| self.table.is_current()) else { return Ok(false) };
            let tree = snapshot.tree(self.tree)?;
            let block = tree.as_ref().map(|tree| tree.get(&number.to_be_bytes()[..])).transpose()?.flatten();
            head.block = block.ok_or_else(|| Error::Storage("a sorted run is incomplete".into()))?.value().to_vec();
            head.entry = 0..0;
        }
        let length = head.block[head.entry.end..].first_chunk().expect("an entry begins with its length");
        let start = head.entry.end + length.len();
        head.entry = start..start + u32::from_le_bytes(*length) as usize;
        Ok(true)
    }
}

impl Drop for Sorter {
    fn drop(&mut self) {
        self.table.data.dropped_trees.lock().unwrap().push(self.tree.1);
        self.table.data.temporary_trees.lock().unwrap().retain(|&id| id != self.tree.1);
    }
}

/// The current entry of a run.
#[derive(PartialEq, Eq)]
struct Head {
    entry: Range<usize>,
    blocks: Run,
    block: Vec<u8>,
}

impl Head {
    fn get(&self) -> &[u8] {
        &self.block[self.entry.clone()]
    }
}

impl Ord for Head {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.get().cmp(other.get()).then(self.blocks.start.cmp(&other.blocks.start))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
