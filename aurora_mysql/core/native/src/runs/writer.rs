//! Writes the files of a run.

use std::cmp::Ordering::{Equal, Less};
use std::sync::Arc;

use sbbf_rs_safe::Filter;

use super::block::{BLOCK_BYTES, Block, BlockBuilder, compare};
use super::cache::Cached;
use super::cipher::{Key, compress, generate_salt};
use super::extents::{EXTENT_BYTES, Extents};
use super::file::{
    Descriptor, File, FilterKind, KEY_PURPOSE, MAX_BLOCK_BYTES, MAX_PINNED_BYTES, POINTER_BYTES, Pointer,
};
use super::local_file::LocalFile;
use super::sums::{NewestSums, hash_entry};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;

/// A file ends at the next key when its data blocks have the store's size for files, or its root has this size.
pub const MAX_ROOT_BYTES: usize = 16 * BLOCK_BYTES;
/// An index block has at least this many entries, however long its keys are.
const MIN_INDEX_ENTRIES: usize = if cfg!(test) { 2 } else { 16 };
/// This gives about 0.5% of false positives.
const FILTER_BITS_PER_KEY: usize = 12;
/// The second level has no entropy coding, which halves the time for a run that is soon merged.
const COMPACT_LEVEL: i32 = 1;
const FAST_LEVEL: i32 = -1;
const DISORDER: &str = "a run would get a key twice or out of order, which is a bug or a fault of the memory";
const TOO_LARGE: Error = Error::Unstorable("one of its rows has too many keys or versions");

#[derive(Clone, Copy)]
pub struct Options {
    pub filter_kind: FilterKind,
    /// Otherwise all entries have the same LSN, and a key has only one.
    pub has_lsns: bool,
    /// A load or a merge writes the oldest run of a tree, which has most of the bytes and is seldom rewritten.
    pub is_base: bool,
}

/// Takes entries in ascending order of their keys, and the versions of a key from the newest on.
pub struct RunWriter {
    local: Arc<LocalFile>,
    options: Options,
    files: Vec<Arc<File>>,
    /// The plain size of the new ones among those.
    ended_bytes: u64,
    open: Option<FileWriter>,
    /// The LSN of the last entry.
    lsn: Lsn,
    /// The sums of the entries, without those of existing files. The caller resets them.
    pub newest: NewestSums,
    /// See `File::open`.
    is_private: bool,
    /// Replaces the store's size for files.
    max_file_bytes: Option<u64>,
}

impl RunWriter {
    pub fn new(local: Arc<LocalFile>, options: Options) -> Self {
        let (files, lsn, newest) = Default::default();
        Self { local, options, files, ended_bytes: 0, open: None, lsn, newest, is_private: false, max_file_bytes: None }
    }

    /// Returns a writer for the files of a manifest.
    pub fn for_manifest(local: Arc<LocalFile>) -> Self {
        let options = Options { filter_kind: FilterKind::WholeKey, has_lsns: false, is_base: false };
        Self { is_private: true, ..Self::new(local, options) }
    }

    pub fn for_page(local: Arc<LocalFile>) -> Self {
        Self { max_file_bytes: Some(u64::MAX), ..Self::for_manifest(local) }
    }

    /// Adds an entry. A block also goes to the cache if at least half of its entries are `is_hot`.
    #[inline]
    pub fn push(&mut self, key: &[u8], lsn: Lsn, value: Option<&[u8]>, is_hot: bool) -> Result<()> {
        #[cfg(test)]
        return super::distorted_entries::distort(key, value)
            .iter()
            .try_for_each(|it| self.add(key, lsn, it.as_deref(), is_hot));
        #[cfg(not(test))]
        self.add(key, lsn, value, is_hot)
    }

    /// Returns the last key since `take_files`.
    #[inline]
    fn get_last_key(&self) -> Option<&[u8]> {
        let of_ended_file = || self.files.last().map(|file| &file.descriptor.last_key[..]);
        self.open.as_ref().map(FileWriter::get_last_key).or_else(of_ended_file)
    }

    #[inline]
    fn add(&mut self, key: &[u8], lsn: Lsn, value: Option<&[u8]>, is_hot: bool) -> Result<()> {
        let (order, hash) = (self.get_last_key().map_or(Less, |last| compare(last, key)), hash_entry(key, value));
        let is_older_version = self.options.has_lsns && self.open.is_some() && lsn < self.lsn;
        match order {
            Less => self.newest.add(hash, value.is_none()),
            Equal if is_older_version => {}
            _ => return Err(Error::Storage(DISORDER.into())),
        }
        self.lsn = lsn;
        if order == Less && self.open.as_ref().is_some_and(FileWriter::is_full) {
            self.end_file()?;
        }
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(FileWriter::new(&self.local, self.options, key, self.max_file_bytes)?),
        };
        open.descriptor.sum += hash;
        open.push(key, lsn, value, is_hot)
    }

    /// Adds an existing file, whose keys follow those so far.
    pub fn push_file(&mut self, file: Arc<File>) -> Result<()> {
        if self.get_last_key().is_some_and(|last| last >= &file.descriptor.first_key[..]) {
            return Err(Error::Storage(DISORDER.into()));
        }
        self.end_file()?;
        self.files.push(file);
        Ok(())
    }

    /// Returns the plain size of what was written since `take_files`.
    pub fn measure_untaken_bytes(&self) -> u64 {
        self.ended_bytes + self.open.as_ref().map_or(0, |open| open.descriptor.plain_bytes)
    }

    pub fn count_untaken_files(&self) -> usize {
        self.files.len()
    }

    /// Ends the open file, and returns the files since the last call.
    pub fn take_files(&mut self) -> Result<Vec<Arc<File>>> {
        self.end_file()?;
        self.ended_bytes = 0;
        Ok(std::mem::take(&mut self.files))
    }

    fn end_file(&mut self) -> Result<()> {
        self.ended_bytes = self.measure_untaken_bytes();
        self.files.extend(self.open.take().map(FileWriter::finish).transpose()?.map(|it| it.publish(self.is_private)));
        Ok(())
    }
}

struct FileWriter {
    descriptor: Descriptor,
    options: Options,
    output: Output,
    data: BlockBuilder,
    index: BlockBuilder,
    root: BlockBuilder,
    hot_entries: usize,
    max_bytes: u64,
    /// The hashes of the keys under the open index block.
    hashes: Vec<u64>,
    /// The last key that was written to a data block.
    last_key: Vec<u8>,
}

impl FileWriter {
    fn new(local: &Arc<LocalFile>, options: Options, first_key: &[u8], max_bytes: Option<u64>) -> Result<Self> {
        let (salt, first_key, has_lsns) = (generate_salt()?, first_key.to_vec(), options.has_lsns);
        let descriptor = Descriptor { salt, first_key, has_lsns, ..Descriptor::default() };
        let output = Output {
            key: local.secret.derive(KEY_PURPOSE, &salt),
            extents: Extents::new(local.clone()),
            number: local.assign_file_numbers(1),
            level: if options.is_base { COMPACT_LEVEL } else { FAST_LEVEL },
            blocks: 0,
            plain: Vec::new(),
            unwritten: Vec::new(),
        };
        let (data, index, root, hot_entries, hashes, last_key) = Default::default();
        let max_bytes = max_bytes.unwrap_or_else(|| local.choose_file_bytes());
        Ok(Self { descriptor, options, output, data, index, root, hot_entries, max_bytes, hashes, last_key })
    }

    fn is_full(&self) -> bool {
        self.descriptor.plain_bytes >= self.max_bytes || self.root.size_bytes() >= MAX_ROOT_BYTES
    }

    fn get_last_key(&self) -> &[u8] {
        let stored = self.data.get_last_key();
        &stored[..stored.len() - if self.options.has_lsns { size_of::<u64>() } else { 0 }]
    }

    #[inline]
    fn push(&mut self, key: &[u8], lsn: Lsn, value: Option<&[u8]>, is_hot: bool) -> Result<()> {
        let suffix = lsn.0.to_le_bytes();
        let suffix = if self.options.has_lsns { &suffix[..] } else { &[] };
        if self.data.len() > 0 && !self.data.has_room(key.len() + suffix.len() + value.map_or(0, <[u8]>::len)) {
            self.end_data_block()?;
            if self.index.len() >= MIN_INDEX_ENTRIES && !self.index.has_room(self.last_key.len() + POINTER_BYTES) {
                self.end_index_block()?;
            }
        }
        self.data.push([key, suffix], value);
        let hash = self.options.filter_kind.hash(key);
        self.hashes.extend((self.hashes.last() != Some(&hash)).then_some(hash));
        self.hot_entries += usize::from(is_hot);
        self.descriptor.last_lsn = self.descriptor.last_lsn.max(lsn.0);
        self.descriptor.has_tombstones |= value.is_none();
        Ok(())
    }

    fn end_data_block(&mut self) -> Result<()> {
        self.data.get_last_key().clone_into(&mut self.last_key);
        self.descriptor.plain_bytes += self.data.size_bytes() as u64;
        let is_hot = 2 * std::mem::take(&mut self.hot_entries) >= self.data.len();
        let pointer = self.output.write_block(&mut self.data, is_hot)?;
        self.index.push([&self.last_key, &[]], Some(&pointer.encode()));
        Ok(())
    }

    fn end_index_block(&mut self) -> Result<()> {
        let mut filter = Filter::new(FILTER_BITS_PER_KEY, self.hashes.len());
        self.hashes.drain(..).for_each(|hash| _ = filter.insert_hash(hash));
        let pointers = [self.output.write_block(&mut self.index, true)?, self.output.write_filter(filter)?];
        self.root.push([&self.last_key, &[]], Some(pointers.map(Pointer::encode).as_flattened()));
        Ok(())
    }

    fn finish(mut self) -> Result<File> {
        self.descriptor.last_key = self.get_last_key().to_vec();
        self.end_data_block()?;
        self.end_index_block()?;
        let is_pinned = self.root.size_bytes() <= MAX_PINNED_BYTES;
        self.descriptor.root = self.output.write_block(&mut self.root, !is_pinned)?;
        let root = is_pinned.then(|| self.output.parse_plain()).transpose()?;
        let Output { mut extents, mut unwritten, number, .. } = self.output;
        extents.append(&mut unwritten)?;
        Ok(File::new(self.descriptor, extents, number, root))
    }
}

/// Seals a file's blocks, and stores them an extent at a time.
struct Output {
    key: Key,
    extents: Extents,
    number: u64,
    level: i32,
    blocks: u32,
    plain: Vec<u8>,
    unwritten: Vec<u8>,
}

impl Output {
    fn write_block(&mut self, builder: &mut BlockBuilder, is_hot: bool) -> Result<Pointer> {
        builder.finish(&mut self.plain);
        let pointer = self.write_plain()?;
        if is_hot {
            let block = self.parse_plain()?;
            self.extents.local.cache.insert((self.number, pointer.number), Cached::Entries(block));
        }
        Ok(pointer)
    }

    fn parse_plain(&self) -> Result<Block> {
        let fill = |out: &mut [u8]| {
            out.copy_from_slice(&self.plain);
            Some(())
        };
        Block::parse(self.plain.len(), fill).ok_or(TOO_LARGE)
    }

    fn write_filter(&mut self, filter: Filter) -> Result<Pointer> {
        filter.as_bytes().clone_into(&mut self.plain);
        let pointer = self.write_plain()?;
        self.extents.local.cache.insert((self.number, pointer.number), Cached::Filter(Arc::new(filter)));
        Ok(pointer)
    }

    fn write_plain(&mut self) -> Result<Pointer> {
        let start = self.unwritten.len();
        let offset = u32::try_from(self.extents.size_bytes() + start as u64).map_err(|_| TOO_LARGE)?;
        if self.plain.len() > MAX_BLOCK_BYTES {
            return Err(TOO_LARGE);
        }
        compress(&self.plain, self.level, &mut self.unwritten)?;
        self.key.seal(offset.into(), &mut self.unwritten, start);
        let (stored_bytes, plain_bytes) = ((self.unwritten.len() - start) as u32, self.plain.len() as u32);
        if self.unwritten.len() >= EXTENT_BYTES {
            let rest = self.unwritten.split_off(self.unwritten.len() / EXTENT_BYTES * EXTENT_BYTES);
            self.extents.append(&mut self.unwritten)?;
            rest.clone_into(&mut self.unwritten);
        }
        self.blocks += 1;
        Ok(Pointer { number: self.blocks - 1, offset, stored_bytes, plain_bytes })
    }
}
