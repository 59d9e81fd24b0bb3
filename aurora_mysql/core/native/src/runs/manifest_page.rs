//! A *manifest page* takes the place of consecutive remote files, its *members*, in the list of a run.
//!
//! It is a file whose entries have the members' descriptors under their last keys, so a read fetches and caches only the
//! blocks that it needs. Its own descriptor covers the members' keys, LSNs and plain sizes. A page is never local.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use serde::{Deserialize, Serialize};

use super::OLDEST;
use super::block::Block;
use super::cursor::{Cursor, find_file};
use super::extents::Extents;
use super::file::{Access, Content, Descriptor, File};
use super::local_file::LocalFile;
use super::objects::PART_BYTES;
use super::sums::Sum;
use super::writer::RunWriter;
use crate::base::error::{Error, Result};

pub const MAX_MEMBERS: usize = if cfg!(test) { 6 } else { 1024 };
/// A page replaces at least this many files or small pages.
const MIN_REPLACED: usize = if cfg!(test) { 2 } else { 8 };

/// The name of the unencrypted chunk that lists the members for garbage collection.
pub type IndexName = [u8; 20];

/// What a page's descriptor says about the members, where its other fields describe its own blocks.
#[derive(Clone, Serialize, Deserialize)]
pub struct PageSummary {
    pub count: u32,
    pub has_lsns: bool,
    pub sum: Sum,
    pub stored_bytes: u64,
    pub index: IndexName,
}

fn report_damage() -> Error {
    Error::Storage("a page of its manifest is damaged".into())
}

impl File {
    #[inline]
    pub fn get_summary(&self) -> Option<&PageSummary> {
        if let Content::Page(summary) = &self.descriptor.content { Some(summary) } else { None }
    }

    /// Returns the sum of the entries that the file stands for.
    pub fn sum_entries(&self) -> Sum {
        self.get_summary().map_or(self.descriptor.sum, |summary| summary.sum)
    }

    /// Returns the size of the file and of its members.
    pub fn measure_total_bytes(&self) -> u64 {
        self.stored_bytes() + self.get_summary().map_or(0, |summary| summary.stored_bytes)
    }

    /// Returns this file, or its first member that has a key from `key` on. `key` must not follow the file.
    #[inline]
    pub(super) fn resolve<'a>(self: &'a Arc<Self>, key: &[u8]) -> Result<Cow<'a, Arc<Self>>> {
        if self.get_summary().is_none() { Ok(Cow::Borrowed(self)) } else { self.find_member(key).map(Cow::Owned) }
    }

    fn seek_entry<'a>(self: &'a Arc<Self>, key: &[u8], access: Access) -> Result<Cursor<'a>> {
        Cursor::seek_in_page(self, key, access)?.ok_or_else(report_damage)
    }

    pub(super) fn find_member(self: &Arc<Self>, key: &[u8]) -> Result<Arc<Self>> {
        self.open_member(self.seek_entry(key, Access::Search)?.get_value())
    }

    pub(super) fn find_neighbour(self: &Arc<Self>, member: &Self, backwards: bool) -> Result<Option<Arc<Self>>> {
        let mut cursor = self.seek_entry(&member.descriptor.last_key, Access::Search)?;
        cursor.step(backwards)?.then(|| self.open_member(cursor.get_value())).transpose()
    }

    /// A member is opened for each read. Its number stays the same, so the cache keeps its blocks.
    fn open_member(&self, entry: Option<&[u8]>) -> Result<Arc<Self>> {
        let (position, descriptor) = self.decode_member(entry)?;
        let extents = Extents::new(self.extents.local.clone());
        Ok(Arc::new(Self::new_member(descriptor, extents, self.number + 1 + u64::from(position))))
    }

    fn decode_member(&self, entry: Option<&[u8]>) -> Result<(u32, Descriptor)> {
        let count = self.get_summary().map_or(0, |summary| summary.count);
        let is_valid = |(position, it): &(u32, Descriptor)| *position < count && matches!(it.content, Content::Entries);
        entry.and_then(|entry| postcard::from_bytes(entry).ok()).filter(is_valid).ok_or_else(report_damage)
    }

    /// Returns the descriptors of the files that this one stands for.
    pub fn list_members(self: &Arc<Self>) -> Result<Vec<Descriptor>> {
        let Some(summary) = self.get_summary() else { return Ok(vec![self.descriptor.clone()]) };
        let mut cursor = self.seek_entry(&[], Access::Bypass)?;
        let mut members = vec![self.decode_member(cursor.get_value())?.1];
        while cursor.step(false)? {
            members.push(self.decode_member(cursor.get_value())?.1);
        }
        let sum: Sum = members.iter().map(|member| member.sum).sum();
        if (members.len(), sum) == (summary.count as usize, summary.sum) { Ok(members) } else { Err(report_damage()) }
    }

    /// Opens the members as files that the store lists, so that they are pinned when the page is gone.
    pub fn expand(self: &Arc<Self>) -> Result<Vec<Arc<Self>>> {
        let local = &self.extents.local;
        let open = |descriptor: Descriptor| {
            let known = local.find_file(&descriptor.salt);
            let file = known.map_or_else(|| Self::open(descriptor, Extents::new(local.clone()), false), Ok)?;
            file.is_shared.store(true, SeqCst);
            Ok(file)
        };
        self.list_members()?.into_iter().map(open).collect()
    }

    /// Adds the last keys of the data blocks that are in memory, unless their index is not.
    pub fn list_cached_keys(&self, keys: &mut Vec<Vec<u8>>) {
        self.visit_cached_blocks(|block: &Block| match self.get_summary() {
            None => keys.push(self.strip_lsn(block.get_key(block.len() - 1)).to_vec()),
            // A damaged entry fails the reads that need it.
            Some(_) => (0..block.len())
                .filter_map(|at| self.open_member(block.get_value(at)).ok())
                .for_each(|member| member.list_cached_keys(keys)),
        });
    }
}

/// Passes the files of a run that have keys from `start` on to `visit`, with members in place of pages, while it returns true.
pub(super) fn visit_files(
    files: &[Arc<File>],
    start: &[u8],
    mut visit: impl FnMut(&File) -> Result<bool>,
) -> Result<()> {
    for listed in &files[find_file(files, start)..] {
        let mut next = Some(listed.resolve(start)?.into_owned());
        while let Some(file) = next.take() {
            if !visit(&file)? {
                return Ok(());
            }
            if listed.get_summary().is_some() {
                next = listed.find_neighbour(&file, false)?;
            }
        }
    }
    Ok(())
}

/// Returns the ranges of a run's list that should become pages.
///
/// `counts` has the number of files that each item stands for, or `None` if the item must stay.
pub fn choose_pages(counts: &[Option<usize>]) -> Vec<Range<usize>> {
    let is_movable = |count: &Option<usize>| count.is_some_and(|count| count <= MAX_MEMBERS / 2);
    let (mut ranges, mut end) = (Vec::new(), 0);
    for sequence in counts.chunk_by(|one, next| is_movable(one) && is_movable(next)) {
        let total: usize = sequence.iter().flatten().sum();
        let (limit, mut start, mut members) = (total.div_ceil(total.div_ceil(MAX_MEMBERS).max(1)), end, 0);
        for count in sequence.iter().map(|count| count.unwrap_or(0)) {
            if members + count > limit {
                ranges.push(std::mem::replace(&mut start, end)..end);
                members = 0;
            }
            (members, end) = (members + count, end + 1);
        }
        ranges.push(start..end);
    }
    ranges.retain(|range| range.len() >= MIN_REPLACED);
    ranges
}

/// Returns the content of a page's index chunk: the salt and the number of parts of each member, in the order of the salts.
pub fn encode_index(members: &[Descriptor]) -> Vec<u8> {
    let encode = |member: &Descriptor| {
        let parts = member.root.to_range().end.div_ceil(PART_BYTES) as u32;
        [&member.salt[..], &parts.to_be_bytes()].concat()
    };
    let mut entries: Vec<_> = members.iter().map(encode).collect();
    entries.sort_unstable();
    entries.concat()
}

/// A page that is not in the shared objects yet.
pub struct NewPage {
    pub members: Vec<Descriptor>,
    /// Has the page's blocks, on the local disk.
    pub file: Arc<File>,
}

impl NewPage {
    /// Returns `None` if the keys are so long that the page would need several files.
    pub fn write(local: &Arc<LocalFile>, replaced: &[Arc<File>]) -> Result<Option<Self>> {
        let members = replaced.iter().map(File::list_members).collect::<Result<Vec<_>>>()?.concat();
        let mut writer = RunWriter::for_page(local.clone());
        for (position, member) in (0_u32..).zip(&members) {
            let entry = postcard::to_vec(&(position, member)).expect("a descriptor has only types with a known length");
            writer.push(&member.last_key, OLDEST, Some(&entry), false)?;
        }
        let Ok([file]) = <[_; 1]>::try_from(writer.take_files()?) else { return Ok(None) };
        Ok(Some(Self { members, file }))
    }

    /// Returns the page, once the shared objects have its file and its index chunk. This reads it back from there.
    pub fn open(&self, index: IndexName) -> Result<Arc<File>> {
        let members = || self.members.iter();
        let summary = PageSummary {
            count: self.members.len() as u32,
            has_lsns: members().any(|it| it.has_lsns),
            sum: members().map(|it| it.sum).sum(),
            stored_bytes: members().map(|it| it.root.to_range().end).sum(),
            index,
        };
        let descriptor = Descriptor {
            content: Content::Page(Box::new(summary)),
            first_key: self.members[0].first_key.clone(),
            last_lsn: members().map(|it| it.last_lsn).max().unwrap_or(0),
            has_tombstones: members().any(|it| it.has_tombstones),
            plain_bytes: members().map(|it| it.plain_bytes).sum(),
            ..self.file.descriptor.clone()
        };
        let page = File::open(descriptor, Extents::new(self.file.extents.local.clone()), false)?;
        page.is_shared.store(true, SeqCst);
        page.list_members()?;
        // The members' rows stay readable during an outage of the objects, as far as they are cached.
        members().try_for_each(|member| page.find_member(&member.last_key).map(drop))?;
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_replace_neighbours_in_even_parts() {
        let choose = |counts: &[usize]| choose_pages(&Vec::from_iter(counts.iter().map(|&it| (it > 0).then_some(it))));
        assert_eq!(choose(&[1; 7]), [0..4, 4..7]);
        assert_eq!(choose(&[1, 0, 1, 1, 6, 3, 1, 4, 1]), [2..4, 5..7]);
        assert_eq!(choose(&[3, 3, 3, 3, 0]), [0..2, 2..4]);
        assert!(choose(&[]).is_empty() && choose(&[0, 0, 6, 6]).is_empty());
    }
}
