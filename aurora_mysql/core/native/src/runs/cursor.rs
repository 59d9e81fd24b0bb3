//! Moves through the entries of one run, in both directions.

use std::ops::Range;
use std::sync::Arc;

use super::block::{Block, compare};
use super::file::{Access, File, Pointer, Target, split_lsn};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;

/// A statement's cursor fails when it has passed this many keys that its read view doesn't see.
const MAX_SKIPPED_KEYS: usize = 200_000;

/// An entry of a block.
struct Place {
    block: Block,
    at: usize,
}

impl Place {
    /// Moves to the adjacent entry. Returns false, without moving, at the block's end.
    #[inline]
    fn step(&mut self, backwards: bool) -> bool {
        let next = if backwards { self.at.wrapping_sub(1) } else { self.at + 1 };
        let is_inside = next < self.block.len();
        self.at = if is_inside { next } else { self.at };
        is_inside
    }

    fn enter(block: Block, backwards: bool) -> Self {
        Self { at: if backwards { block.len() - 1 } else { 0 }, block }
    }
}

/// One file of a run.
#[derive(Clone)]
struct Source<'a> {
    files: &'a [Arc<File>],
    number: usize,
    /// Set if the run has a page at that place.
    member: Option<Arc<File>>,
}

impl<'a> Source<'a> {
    /// Takes the listed file, or its first member that has a key from `key` on.
    #[inline]
    fn open(files: &'a [Arc<File>], number: usize, key: &[u8]) -> Result<Self> {
        let member = files[number].get_summary().map(|_| files[number].find_member(key)).transpose()?;
        Ok(Self { files, number, member })
    }

    /// Takes the listed file, or the member that a walk meets first.
    fn enter(files: &'a [Arc<File>], number: usize, backwards: bool) -> Result<Self> {
        Self::open(files, number, if backwards { &files[number].descriptor.last_key } else { &[] })
    }

    #[inline]
    fn get(&self) -> &File {
        self.member.as_ref().unwrap_or_else(|| &self.files[self.number])
    }

    fn find_next(&self, backwards: bool) -> Result<Option<Self>> {
        if let Some(member) = &self.member
            && let Some(next) = self.files[self.number].find_neighbour(member, backwards)?
        {
            return Ok(Some(Self { member: Some(next), ..*self }));
        }
        let next = if backwards { self.number.wrapping_sub(1) } else { self.number + 1 };
        (next < self.files.len()).then(|| Self::enter(self.files, next, backwards)).transpose()
    }
}

/// Stands at an entry. A method that returns false has passed the run's end, and the cursor is then of no further use.
pub struct Cursor<'a> {
    source: Source<'a>,
    has_lsns: bool,
    /// For the blocks that the cursor steps into.
    access: Access,
    root: Place,
    index: Place,
    data: Place,
    /// The data block was in the cache.
    pub is_cached: bool,
    skipped_keys: usize,
}

impl<'a> Cursor<'a> {
    /// Finds the first entry of one file after `target`.
    #[inline]
    fn seek_in_file(source: Source<'a>, target: Target, access: Access) -> Result<Option<Self>> {
        let (file, block) = (source.get(), source.get().read_root()?.into_owned());
        let root = Place { at: file.search(&block, target), block };
        if root.at == root.block.len() {
            return Ok(None);
        }
        let descend = |parent: &Place| {
            let (block, is_cached) = file.read_block(Pointer::decode(&parent.block, parent.at, 0)?, access)?;
            Result::Ok((Place { at: file.search_child(&block, target)?, block }, is_cached))
        };
        let (index, _) = descend(&root)?;
        let (data, is_cached) = descend(&index)?;
        let access = if access == Access::Search { Access::Scan } else { access };
        let has_lsns = file.descriptor.has_lsns;
        Ok(Some(Self { source, has_lsns, access, root, index, data, is_cached, skipped_keys: 0 }))
    }

    /// Stands at the first or the last entry of a file.
    fn enter(source: Source<'a>, backwards: bool, access: Access) -> Result<Self> {
        let file = source.get();
        let root = Place::enter(file.read_root()?.into_owned(), backwards);
        let index = Place::enter(file.read_block(Pointer::decode(&root.block, root.at, 0)?, access)?.0, backwards);
        let (block, is_cached) = file.read_block(Pointer::decode(&index.block, index.at, 0)?, access)?;
        let (data, has_lsns) = (Place::enter(block, backwards), file.descriptor.has_lsns);
        Ok(Self { source, has_lsns, access, root, index, data, is_cached, skipped_keys: 0 })
    }

    /// Finds the newest version of the first key from `key` on.
    #[inline]
    pub fn seek(files: &'a [Arc<File>], key: &[u8], access: Access) -> Result<Option<Self>> {
        let number = find_file(files, key);
        if number == files.len() {
            return Ok(None);
        }
        Self::seek_in_file(Source::open(files, number, key)?, Target::before(key), access)
    }

    /// Like `seek`, for the entries of a page itself.
    pub fn seek_in_page(page: &'a Arc<File>, key: &[u8], access: Access) -> Result<Option<Self>> {
        let source = Source { files: std::slice::from_ref(page), number: 0, member: None };
        Self::seek_in_file(source, Target::before(key), access)
    }

    /// Finds the first key of a range that has a version for a read at `lsn`, and stands at that version.
    ///
    /// It may also stand at a key beyond the range.
    #[inline]
    pub fn seek_visible(
        files: &'a [Arc<File>],
        range: &Range<&[u8]>,
        backwards: bool,
        lsn: Lsn,
        access: Access,
    ) -> Result<Option<Self>> {
        let first = find_file(files, range.start);
        if files.get(first).is_none_or(|file| &file.descriptor.first_key[..] >= range.end) {
            return Ok(None);
        }
        let found = if backwards {
            let last = files.partition_point(|file| &file.descriptor.first_key[..] < range.end) - 1;
            match Self::seek(&files[..=last], range.end, access)? {
                Some(mut cursor) => cursor.step(true)?.then_some(cursor),
                None => Some(Self::enter(Source::enter(files, last, true)?, true, access)?),
            }
        } else {
            Self::seek(files, range.start, access)?
        };
        let Some(mut cursor) = found else { return Ok(None) };
        Ok(cursor.settle(range, backwards, lsn)?.then_some(cursor))
    }

    #[inline]
    pub fn get_key(&self) -> &[u8] {
        let stored = self.data.block.get_key(self.data.at);
        if self.has_lsns { split_lsn(stored).0 } else { stored }
    }

    #[inline]
    pub fn get_lsn(&self) -> Lsn {
        let last_lsn = self.source.get().descriptor.last_lsn;
        Lsn(if self.has_lsns { split_lsn(self.data.block.get_key(self.data.at)).1 } else { last_lsn })
    }

    /// Returns `None` for a deleted key.
    #[inline]
    pub fn get_value(&self) -> Option<&[u8]> {
        self.data.block.get_value(self.data.at)
    }

    /// Moves to the adjacent entry, which may be another version of the same key.
    #[inline]
    pub fn step(&mut self, backwards: bool) -> Result<bool> {
        if self.data.step(backwards) { Ok(true) } else { self.leave_block(backwards) }
    }

    fn leave_block(&mut self, backwards: bool) -> Result<bool> {
        let (file, access) = (self.source.get(), self.access);
        let read_child = |parent: &Place| file.read_block(Pointer::decode(&parent.block, parent.at, 0)?, access);
        if !self.index.step(backwards) {
            if !self.root.step(backwards) {
                return self.leave_file(backwards);
            }
            self.index = Place::enter(read_child(&self.root)?.0, backwards);
        }
        let (block, is_cached) = read_child(&self.index)?;
        (self.data, self.is_cached) = (Place::enter(block, backwards), is_cached);
        Ok(true)
    }

    fn leave_file(&mut self, backwards: bool) -> Result<bool> {
        let Some(next) = self.source.find_next(backwards)? else { return Ok(false) };
        *self = Self { skipped_keys: self.skipped_keys, ..Self::enter(next, backwards, self.access)? };
        Ok(true)
    }

    /// Moves to the next key that has a version for a read at `lsn`, unless that is far beyond `range`.
    #[inline]
    pub fn advance(&mut self, range: &Range<&[u8]>, backwards: bool, lsn: Lsn) -> Result<bool> {
        if !self.has_lsns && self.data.step(backwards) {
            return Ok(true);
        }
        Ok(self.leave_key(backwards)? && self.settle(range, backwards, lsn)?)
    }

    /// Passes all versions of the current key, of which a frequently changed one may have millions.
    fn leave_key(&mut self, backwards: bool) -> Result<bool> {
        if !self.has_lsns {
            return self.step(backwards);
        }
        let key = self.get_key().to_vec();
        if !self.step(backwards)? {
            return Ok(false);
        }
        match self.get_key() == key {
            false => Ok(true),
            true if backwards => Ok(self.jump(Target::before(&key))? && self.step(true)?),
            true => self.jump(Target::after(&key)),
        }
    }

    /// Moves to the first entry after a place in the current file.
    fn jump(&mut self, target: Target) -> Result<bool> {
        match Self::seek_in_file(self.source.clone(), target, self.access)? {
            Some(found) => *self = Self { skipped_keys: self.skipped_keys, ..found },
            None => return self.leave_file(false),
        }
        Ok(true)
    }

    /// Moves on from the first entry of a key, in the direction of the walk, to a version that a read at `lsn` sees.
    #[inline]
    fn settle(&mut self, range: &Range<&[u8]>, backwards: bool, lsn: Lsn) -> Result<bool> {
        loop {
            let is_visible = self.get_lsn() <= lsn;
            // A walk backwards meets a key's oldest version first.
            if is_visible && !(backwards && self.has_lsns) {
                return Ok(true);
            }
            self.skipped_keys += usize::from(!is_visible && self.access != Access::Bypass);
            if self.skipped_keys > MAX_SKIPPED_KEYS {
                return Err(Error::TooManyVersions);
            }
            let key = self.get_key().to_vec();
            let goes_on = match (self.has_lsns, backwards) {
                _ if is_past(range, backwards, &key) => false,
                (false, _) => self.leave_file(backwards)?,
                (true, true) if is_visible => return self.jump(Target::at(&key, lsn)),
                (true, true) => self.leave_key(true)?,
                (true, false) => self.step(false)? && (self.get_key() != key || self.jump(Target::at(&key, lsn))?),
            };
            if !goes_on {
                return Ok(false);
            }
        }
    }
}

/// Returns the number of the first file that has a key from `key` on.
#[inline]
pub fn find_file(files: &[Arc<File>], key: &[u8]) -> usize {
    files.partition_point(|file| compare(&file.descriptor.last_key, key).is_lt())
}

#[inline]
pub fn is_past(range: &Range<&[u8]>, backwards: bool, key: &[u8]) -> bool {
    if backwards { compare(key, range.start).is_lt() } else { compare(key, range.end).is_ge() }
}
