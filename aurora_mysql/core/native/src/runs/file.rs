//! Reads one file of a run. docs/internals/formats.md specifies the format.
//!
//! A *root* block lists the file's *index* blocks and their Bloom filters, and each index block lists *data* blocks. Both
//! name a block by its last key. The file's `Descriptor` is stored outside it, in a manifest.

use std::borrow::Cow;
use std::cmp::Ordering::{Greater, Less};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use sbbf_rs_safe::Filter;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::block::{BLOCK_BYTES, Block, compare};
use super::cache::Cached;
use super::cipher::{Key, Salt, decompress};
use super::extents::Extents;
use super::manifest_page::PageSummary;
use super::page_waits::PAGES_READ;
use super::sums::Sum;
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::values::key;

pub const KEY_PURPOSE: &str = "run";
pub(super) const MAX_BLOCK_BYTES: usize = 1 << 30;
/// Every read needs its file's root, so one of up to this size stays outside the cache. Only long keys give a larger one.
pub(super) const MAX_PINNED_BYTES: usize = 2 * BLOCK_BYTES;
pub(super) const POINTER_BYTES: usize = 16;

/// Says where a block is.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Pointer {
    /// Counts the file's blocks.
    pub number: u32,
    pub offset: u32,
    pub stored_bytes: u32,
    pub plain_bytes: u32,
}

impl Pointer {
    pub(super) fn to_range(self) -> Range<u64> {
        self.offset.into()..u64::from(self.offset) + u64::from(self.stored_bytes)
    }

    pub(super) fn encode(self) -> [u8; POINTER_BYTES] {
        let words = [self.number, self.offset, self.stored_bytes, self.plain_bytes].map(u32::to_le_bytes);
        words.as_flattened().try_into().expect("a pointer has four words")
    }

    /// Returns one of the pointers in the value of a block's entry.
    #[inline]
    pub(super) fn decode(block: &Block, at: usize, position: usize) -> Result<Self> {
        let bytes = block.get_value(at).and_then(|value| value.as_chunks::<POINTER_BYTES>().0.get(position));
        let words = bytes.ok_or_else(|| Error::Storage("an index block is damaged".into()))?.as_chunks().0;
        let [number, offset, stored_bytes, plain_bytes] = std::array::from_fn(|at| u32::from_le_bytes(words[at]));
        Ok(Self { number, offset, stored_bytes, plain_bytes })
    }
}

/// What the Bloom filters of a tree have of each key.
#[derive(Clone, Copy)]
pub enum FilterKind {
    WholeKey,
    FirstColumn,
}

impl FilterKind {
    pub fn hash(self, key: &[u8]) -> u64 {
        xxh3_64(match self {
            Self::WholeKey => key,
            Self::FirstColumn => key::take_prefix(key, 1).unwrap_or(key),
        })
    }
}

/// The position of a variant is stored, as the version of the file's format.
#[derive(Clone, Default, Serialize, Deserialize)]
pub enum Content {
    Unused0,
    Unused1,
    #[default]
    Entries,
    Page(Box<PageSummary>),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Descriptor {
    pub content: Content,
    /// It is random, so it also names the file.
    pub salt: Salt,
    pub first_key: Vec<u8>,
    pub last_key: Vec<u8>,
    /// Each key in the blocks is followed by its version's LSN. Otherwise all entries have `last_lsn`.
    pub has_lsns: bool,
    pub last_lsn: u64,
    pub has_tombstones: bool,
    /// The size of the data blocks before compression.
    pub plain_bytes: u64,
    /// The sum of `hash_entry` over all entries.
    pub sum: Sum,
    /// This is the last block.
    pub root: Pointer,
}

/// How a read uses the cache.
#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Search,
    /// The next block of a range.
    Scan,
    /// A scan that leaves the cache as it is.
    Bypass,
}

/// The place before the first entry that has a greater key, or this key and an LSN below `end_lsn`.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub key: &'a [u8],
    pub end_lsn: u64,
}

impl<'a> Target<'a> {
    pub fn before(key: &'a [u8]) -> Self {
        Self { key, end_lsn: u64::MAX }
    }

    pub fn after(key: &'a [u8]) -> Self {
        Self { key, end_lsn: 0 }
    }

    /// The place of the newest version that a read at `lsn` sees.
    pub fn at(key: &'a [u8], lsn: Lsn) -> Self {
        Self { key, end_lsn: lsn.0.saturating_add(1) }
    }
}

/// Returns the key and the LSN of an entry in a file that `has_lsns`.
#[inline]
pub(super) fn split_lsn(stored: &[u8]) -> (&[u8], u64) {
    stored.split_last_chunk().map_or((stored, 0), |(key, lsn)| (key, u64::from_le_bytes(*lsn)))
}

pub struct File {
    pub descriptor: Descriptor,
    /// The saved state keeps these after the file was dropped.
    pub extents: Arc<Extents>,
    /// The shared objects have the file, as far as the store's owner knows.
    pub is_shared: AtomicBool,
    /// Identifies the file in the cache. The members of a page have the following numbers.
    pub(super) number: u64,
    /// A read has opened it from a page, and its blocks stay in the cache after that read.
    is_member: bool,
    pub(super) key: OnceLock<Key>,
    root: OnceLock<Block>,
}

impl File {
    /// `number` is from `assign_file_numbers`.
    pub(super) fn new(descriptor: Descriptor, extents: Extents, number: u64, root: Option<Block>) -> Self {
        let (root, extents) = (root.map_or_else(OnceLock::new, OnceLock::from), Arc::new(extents));
        Self { descriptor, extents, is_shared: false.into(), number, is_member: false, key: OnceLock::new(), root }
    }

    pub(super) fn new_member(descriptor: Descriptor, extents: Extents, number: u64) -> Self {
        let mut file = Self::new(descriptor, extents, number, None);
        file.is_member = true;
        file
    }

    /// A file that `is_private` belongs to a manifest, and is not listed among those of the runs.
    pub fn open(descriptor: Descriptor, extents: Extents, is_private: bool) -> Result<Arc<Self>> {
        let members = match &descriptor.content {
            Content::Entries => 0,
            Content::Page(summary) => summary.count,
            Content::Unused0 | Content::Unused1 => return Err(Error::Storage("a run has an unknown format".into())),
        };
        let number = extents.local.assign_file_numbers(1 + u64::from(members));
        Ok(Self::new(descriptor, extents, number, None).publish(is_private))
    }

    pub(super) fn publish(self, is_private: bool) -> Arc<Self> {
        if is_private { Arc::new(self) } else { self.extents.local.clone().register(self) }
    }

    /// Returns the number of a block's entries before `target`. Unless the file `has_lsns`, only the key counts.
    #[inline]
    pub(super) fn search(&self, block: &Block, target: Target) -> usize {
        if !self.descriptor.has_lsns {
            return block.search(|key| compare(key, target.key) == Less);
        }
        block.search(|stored| {
            let (key, lsn) = split_lsn(stored);
            compare(key, target.key).then(if lsn >= target.end_lsn { Less } else { Greater }) == Less
        })
    }

    /// Asks the filter that covers the first entry from `key` on for `hash`. Returns false without such an entry.
    #[inline]
    pub(super) fn may_have(&self, key: &[u8], hash: u64) -> Result<bool> {
        let root = &*self.read_root()?;
        let at = self.search(root, Target::before(key));
        Ok(at < root.len() && self.read_filter(Pointer::decode(root, at, 1)?)?.contains_hash(hash))
    }

    /// Finds the version of a key that a read at `lsn` sees. Unless the key `is_likely`, a filter is asked first.
    #[inline]
    pub(super) fn find(&self, key: &[u8], lsn: Lsn, hash: u64, is_likely: bool) -> Result<Option<(Block, usize)>> {
        let (root, target) = (&*self.read_root()?, Target::at(key, lsn));
        let at = self.search(root, target);
        if at == root.len() || !self.descriptor.has_lsns && self.descriptor.last_lsn > lsn.0 {
            return Ok(None);
        }
        // A likely key needs the filter only to save a read of the disk.
        let mut is_checked = false;
        let mut descend = |parent: &Block, place| {
            let pointer = Pointer::decode(parent, place, 0)?;
            let cached = (is_likely && !is_checked).then(|| self.get_cached(pointer, Access::Search)).flatten();
            let needs_check = cached.is_none() && !std::mem::replace(&mut is_checked, true);
            if needs_check && !self.read_filter(Pointer::decode(root, at, 1)?)?.contains_hash(hash) {
                return Ok(None);
            }
            let block = cached.map_or_else(|| self.read_block(pointer, Access::Search).map(|read| read.0), Ok)?;
            self.search_child(&block, target).map(|place| Some((block, place)))
        };
        let Some((index, place)) = descend(root, at)? else { return Ok(None) };
        Ok(descend(&index, place)?.filter(|(block, place)| key == self.strip_lsn(block.get_key(*place))))
    }

    /// Like `search`, for a block whose last entry follows `target` according to its parent.
    #[inline]
    pub(super) fn search_child(&self, block: &Block, target: Target) -> Result<usize> {
        let at = self.search(block, target);
        if at < block.len() { Ok(at) } else { Err(Error::Storage("a run's index is wrong".into())) }
    }

    #[inline]
    pub(super) fn read_root(&self) -> Result<Cow<'_, Block>> {
        if let Some(root) = self.root.get() {
            return Ok(Cow::Borrowed(root));
        }
        if self.is_member || self.descriptor.root.plain_bytes as usize > MAX_PINNED_BYTES {
            return Ok(Cow::Owned(self.read_block(self.descriptor.root, Access::Search)?.0));
        }
        let root = self.read_block(self.descriptor.root, Access::Bypass)?.0;
        Ok(Cow::Borrowed(self.root.get_or_init(|| root)))
    }

    #[inline]
    pub(super) fn strip_lsn<'a>(&self, stored: &'a [u8]) -> &'a [u8] {
        if self.descriptor.has_lsns { split_lsn(stored).0 } else { stored }
    }

    /// Passes on the data blocks that are in memory, unless their index is not.
    pub(super) fn visit_cached_blocks(&self, mut visit: impl FnMut(&Block)) {
        let get = |parent: &Block, at| self.get_cached(Pointer::decode(parent, at, 0).ok()?, Access::Bypass);
        let root = self.root.get().cloned().or_else(|| self.get_cached(self.descriptor.root, Access::Bypass));
        for index in root.iter().flat_map(|root| (0..root.len()).filter_map(|at| get(root, at))) {
            (0..index.len()).filter_map(|at| get(&index, at)).for_each(|block| visit(&block));
        }
    }

    /// Subtracts the data blocks from `start` on from `left_bytes`, and returns the key at which nothing is left.
    ///
    /// It reads an index block only if that covers more than is left.
    pub(super) fn find_key_after(&self, start: &[u8], left_bytes: &mut u64) -> Result<Option<Vec<u8>>> {
        let (root, target) = (&*self.read_root()?, Target::before(start));
        let average_bytes = self.descriptor.plain_bytes / root.len() as u64;
        let needs_index = average_bytes > *left_bytes;
        let mut pass = |block: &Block, at, size_bytes| {
            *left_bytes = left_bytes.saturating_sub(size_bytes);
            (*left_bytes == 0).then(|| self.strip_lsn(block.get_key(at)).to_vec())
        };
        for at in self.search(root, target)..root.len() {
            if !needs_index {
                if let Some(key) = pass(root, at, average_bytes) {
                    return Ok(Some(key));
                }
                continue;
            }
            let (index, _) = self.read_block(Pointer::decode(root, at, 0)?, Access::Bypass)?;
            for at in self.search(&index, target)..index.len() {
                if let Some(key) = pass(&index, at, Pointer::decode(&index, at, 0)?.plain_bytes.into()) {
                    return Ok(Some(key));
                }
            }
        }
        Ok(None)
    }

    /// Reads the filters for a range of keys into the cache.
    pub(super) fn prefetch_filters(&self, range: &Range<&[u8]>) -> Result<()> {
        let root = &*self.read_root()?;
        let [first, last] = [range.start, range.end].map(|key| self.search(root, Target::before(key)));
        (first..root.len().min(last + 1)).try_for_each(|at| self.read_filter(Pointer::decode(root, at, 1)?).map(drop))
    }

    #[inline]
    pub(super) fn get_cached(&self, pointer: Pointer, access: Access) -> Option<Block> {
        let (cache, id) = (&self.extents.local.cache, (self.number, pointer.number));
        match if access == Access::Bypass { cache.peek(&id) } else { cache.get(&id) } {
            Some(Cached::Entries(block)) => Some(block),
            _ => None,
        }
    }

    /// Returns a block, and whether it was cached in memory or in the disk cache.
    #[inline]
    pub(super) fn read_block(&self, pointer: Pointer, access: Access) -> Result<(Block, bool)> {
        if let Some(block) = self.get_cached(pointer, access) {
            return Ok((block, true));
        }
        let (block, is_cached) =
            self.load(pointer, access, |frame, size| Block::parse(size, |out| decompress(frame, out)))?;
        if access != Access::Bypass {
            self.extents.local.cache.insert((self.number, pointer.number), Cached::Entries(block.clone()));
        }
        Ok((block, is_cached))
    }

    #[inline]
    fn read_filter(&self, pointer: Pointer) -> Result<Arc<Filter>> {
        let (cache, id) = (&self.extents.local.cache, (self.number, pointer.number));
        if let Some(Cached::Filter(filter)) = cache.get(&id) {
            return Ok(filter);
        }
        let filter = Arc::new(
            self.load(pointer, Access::Search, |frame, size_bytes| {
                let mut bits = vec![0; size_bytes];
                decompress(frame, &mut bits).and_then(|()| Filter::from_bytes(&bits))
            })?
            .0,
        );
        cache.insert(id, Cached::Filter(filter.clone()));
        Ok(filter)
    }

    #[cold]
    fn load<T>(
        &self,
        pointer: Pointer,
        access: Access,
        parse: impl Fn(&[u8], usize) -> Option<T>,
    ) -> Result<(T, bool)> {
        let found = self.read_sealed(pointer, access, parse)?;
        if access != Access::Bypass {
            PAGES_READ.set(PAGES_READ.get() + 1);
            self.extents.local.blocks_read.fetch_add(1, Relaxed);
        }
        Ok(found)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        if !self.is_member {
            let blocks = self.descriptor.root.number.saturating_add(1);
            self.extents.local.note_dropped(self.descriptor.salt, self.number, blocks);
        }
    }
}
