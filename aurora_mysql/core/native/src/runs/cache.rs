//! The cache of decoded blocks in memory.

use std::sync::Arc;

use foldhash::fast::FixedState;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use sbbf_rs_safe::Filter;

use super::block::Block;

/// The cache's own memory for an entry.
const ENTRY_BYTES: usize = 96;
/// The cache divides itself into shards of at least 32 entries of this size. A larger block may not fit in its shard.
const ESTIMATED_BLOCK_BYTES: usize = 16 << 10;

/// The number that a file has in this process, and that of a block in the file.
pub type BlockId = (u64, u32);

#[derive(Clone)]
pub enum Cached {
    Entries(Block),
    Filter(Arc<Filter>),
}

#[derive(Clone)]
pub struct ByBytes;

impl Weighter<BlockId, Cached> for ByBytes {
    fn weight(&self, _: &BlockId, cached: &Cached) -> u64 {
        let size_bytes = match cached {
            Cached::Entries(block) => block.memory_bytes(),
            Cached::Filter(filter) => filter.as_bytes().len(),
        };
        (ENTRY_BYTES + size_bytes) as u64
    }
}

pub type BlockCache = Cache<BlockId, Cached, ByBytes, FixedState>;

pub fn create_cache(size_bytes: usize) -> BlockCache {
    let entries = size_bytes / ESTIMATED_BLOCK_BYTES;
    Cache::with(entries, size_bytes as u64, ByBytes, FixedState::default(), DefaultLifecycle::default())
}
