//! A transaction's uncommitted rows of one table, with indexes that are built on demand.
//!
//! A row in memory is newer than its versions on disk. The errors are those of the spill file.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Result;

use super::key_map::{Entries, KeyMap};
use super::spilled_rows::{SpilledRows, decode_change};
use super::undo_log::Undo;
use super::write_set::RowChange;
use crate::spill::merge::Merge;
use crate::spill::run::Record;
use crate::store::record::Bytes;
use crate::values::inline_key::InlineKey;
use crate::values::key;

/// The memory of a changed row apart from its images and its key, and that of an index entry.
const ROW_OVERHEAD_BYTES: usize = 256;
const ENTRY_BYTES: usize = 160;

/// The position of a change among those of its table in memory, which are in the order of their first writes.
pub type Slot = u32;

/// Identifies a change that an index lacks.
pub enum Place {
    Memory(Slot),
    Disk(Record),
}

/// Finds changes by keys that the index's user computes. Each entry is such a key followed by the primary key.
#[derive(Default)]
struct OwnIndex {
    entries: BTreeMap<InlineKey, Slot>,
    /// The entries of each change that the index has seen. Later slots are not indexed yet.
    by_slot: Vec<Vec<InlineKey>>,
    /// The slots that have changed since they were indexed.
    outdated: BTreeSet<Slot>,
}

impl OwnIndex {
    fn invalidate(&mut self, slot: Slot) {
        if let Some(entries) = self.by_slot.get_mut(slot as usize) {
            entries.drain(..).for_each(|entry| _ = self.entries.remove(&entry));
            self.outdated.insert(slot);
        }
    }
}

#[derive(Clone)]
pub(super) struct Written {
    pub key: InlineKey,
    pub change: RowChange,
    /// The position of its last write in the undo log.
    pub written_at: usize,
    /// If the row has a version on disk, whether that is a deletion.
    pub is_deleted_on_disk: Option<bool>,
}

impl Written {
    /// Returns whether the row existed before its first write in memory.
    pub fn has_existed(&self) -> bool {
        self.is_deleted_on_disk.map_or(self.change.before.is_some(), |is_deleted| !is_deleted)
    }

    fn measure_bytes(&self) -> usize {
        ROW_OVERHEAD_BYTES + 2 * self.key.len() + self.change.measure_images()
    }
}

/// The entries from `low` to before `high`, in the primary key or in an index that is up to date.
#[derive(Clone, Copy, Default)]
pub struct Search<'a> {
    pub index: Option<&'a [u8]>,
    pub low: &'a [u8],
    pub high: &'a [u8],
    pub backwards: bool,
    /// `low` is a whole key of the index, and the range has no other.
    pub is_equality: bool,
}

enum Keys<'a> {
    Memory(&'a [u8], &'a [u8]),
    Disk(Record, Record),
}

pub struct Found<'a> {
    keys: Keys<'a>,
    pub change: Cow<'a, RowChange>,
}

impl Found<'_> {
    pub fn entry(&self) -> &[u8] {
        match &self.keys {
            Keys::Memory(entry, _) => entry,
            Keys::Disk(entry, _) => entry.get().key,
        }
    }

    /// Returns the primary key.
    pub fn key(&self) -> &[u8] {
        match &self.keys {
            Keys::Memory(_, key) => key,
            Keys::Disk(_, row) => row.get().key,
        }
    }
}

/// Merges what a search finds in memory and on disk.
pub struct Cursor<'a> {
    writes: &'a TableWrites,
    search: Search<'a>,
    entries: Entries<'a>,
    records: Merge,
    in_memory: Option<Found<'a>>,
    on_disk: Option<Found<'a>>,
}

impl<'a> Cursor<'a> {
    pub fn next(&mut self) -> Result<Option<Found<'a>>> {
        let (writes, backwards) = (self.writes, self.search.backwards);
        if self.in_memory.is_none() {
            self.in_memory = self.entries.next().map(|(entry, slot)| {
                let Written { key, change, .. } = &writes.changes[slot as usize];
                Found { keys: Keys::Memory(entry, key), change: Cow::Borrowed(change) }
            });
        }
        while let (None, Some(spilled)) = (&self.on_disk, &writes.spilled)
            && let Some((entry, row)) = spilled.continue_search(&self.search, &mut self.records)?
        {
            if writes.rewritten_rows == 0 || writes.by_key.get(&InlineKey::concat(&[row.get().key])).is_none() {
                self.on_disk = Some(Found { change: Cow::Owned(decode_change(&row)), keys: Keys::Disk(entry, row) });
            }
        }
        let is_first =
            |it: &mut Found| self.in_memory.as_ref().is_none_or(|own| (it.entry() < own.entry()) != backwards);
        Ok(self.on_disk.take_if(is_first).or_else(|| self.in_memory.take()))
    }
}

/// Tracks whether the changes that were encoded for the redo before the commit are still the final ones.
#[derive(Default)]
pub struct EarlyRead {
    /// The changes of all smaller keys have been read.
    pub end: Vec<u8>,
    /// One of those keys has been written since, or a write has been undone.
    pub is_outdated: bool,
    /// The approximate size of the images that have not been read.
    pub unread_bytes: usize,
}

impl EarlyRead {
    pub(super) fn invalidate(&mut self) {
        self.is_outdated = !self.end.is_empty();
    }
}

#[derive(Default)]
pub struct TableWrites {
    changes: Vec<Written>,
    /// The keys are the row store's encoding of the normalized primary key.
    by_key: KeyMap,
    indexes: BTreeMap<Vec<u8>, OwnIndex>,
    pub(super) spilled: Option<Box<SpilledRows>>,
    /// The number of `changes` that have a version on disk.
    rewritten_rows: usize,
    size_bytes: usize,
    /// Grows with every change, so that a copy of the rows can tell that it is outdated.
    pub version: u64,
    /// The positions of the key's columns, once the row writer has deleted a row.
    pub key_positions: Vec<usize>,
    pub early_read: EarlyRead,
}

impl TableWrites {
    pub fn is_spilled(&self) -> bool {
        self.spilled.is_some()
    }

    /// Returns the number of written keys.
    pub fn count_rows(&self) -> usize {
        self.changes.len() - self.rewritten_rows + self.spilled.as_ref().map_or(0, |spilled| spilled.count().keys)
    }

    /// Returns the number of inserted rows minus that of deleted ones.
    pub fn count_added_rows(&self) -> i64 {
        let added = self.changes.iter().map(|one| i64::from(!one.change.is_deleted) - i64::from(one.has_existed()));
        added.sum::<i64>() + self.spilled.as_ref().map_or(0, |spilled| spilled.count().added_rows)
    }

    /// Returns the memory that a spill would free.
    pub fn measure_bytes(&self) -> usize {
        self.size_bytes + self.indexes.values().map(|index| index.entries.len() * ENTRY_BYTES).sum::<usize>()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, RowChange>>> {
        match self.by_key.get(&InlineKey::concat(&[key])) {
            Some(slot) => Ok(Some(Cow::Borrowed(&self.changes[slot as usize].change))),
            None => Ok(find_on_disk(self.spilled.as_deref(), key)?.map(Cow::Owned)),
        }
    }

    /// Returns the changes in memory from `start` on, in the order of their first writes.
    pub fn list(&self, start: usize) -> impl Iterator<Item = &RowChange> {
        self.changes.get(start..).unwrap_or_default().iter().map(|one| &one.change)
    }

    /// Returns the changes in memory whose keys follow `after`, in key order.
    pub(super) fn list_after<'a>(&'a self, after: &[u8]) -> impl Iterator<Item = (Slot, &'a Written)> + use<'a> {
        let slots = self.by_key.search(&[after, &[0]].concat(), &[key::END], false);
        slots.map(|(_, slot)| (slot, &self.changes[slot as usize]))
    }

    /// Returns the greatest key in memory.
    pub fn get_greatest_key(&self) -> Option<&[u8]> {
        self.by_key.get_greatest().map(|key| &**key)
    }

    /// Copies up to `limit` changes from `low` to before `high`, and subtracts what `measure` returns for each from
    /// `size_bytes`, until that is 0. Also returns the key of the next change, if the range has one.
    pub fn copy_range(
        &self,
        (low, high): (&[u8], &[u8]),
        limit: usize,
        size_bytes: &mut usize,
        measure: impl Fn(&RowChange) -> usize,
    ) -> Result<(Vec<RowChange>, Option<Vec<u8>>)> {
        let mut rows = self.search(Search { low, high, ..Search::default() })?;
        let mut changes = Vec::with_capacity(limit.min(self.count_rows()));
        while let Some(found) = rows.next()? {
            if changes.len() == limit || *size_bytes == 0 {
                return Ok((changes, Some(found.key().to_vec())));
            }
            *size_bytes = size_bytes.saturating_sub(measure(&found.change));
            changes.push(found.change.into_owned());
        }
        Ok((changes, None))
    }

    pub fn search<'a>(&'a self, search: Search<'a>) -> Result<Cursor<'a>> {
        let Search { index, low, high, backwards, .. } = search;
        let entries = match index {
            None => Some(self.by_key.search(low, high, backwards)),
            Some(name) => {
                self.indexes.get(name).map(|index| Entries::search_tree(&index.entries, low, high, backwards))
            }
        };
        let records = self.spilled.as_ref().map(|spilled| spilled.start_search(&search)).transpose()?;
        let (entries, records) = (entries.unwrap_or_default(), records.unwrap_or_default());
        Ok(Cursor { writes: self, search, entries, records, in_memory: None, on_disk: None })
    }

    pub fn is_indexed(&self, name: &[u8]) -> bool {
        self.list_unindexed_slots(name).next().is_none() && self.spilled.as_ref().is_none_or(|it| it.is_indexed(name))
    }

    fn list_unindexed_slots(&self, name: &[u8]) -> impl Iterator<Item = Slot> {
        let index = self.indexes.get(name);
        let outdated = index.into_iter().flat_map(|index| index.outdated.iter().copied());
        outdated.chain(index.map_or(0, |index| index.by_slot.len()) as Slot..self.changes.len() as Slot)
    }

    /// Returns up to `limit` changes that an index lacks. The caller computes their keys and calls `add_to_index`.
    pub fn list_unindexed(&mut self, name: &[u8], limit: usize) -> Result<Vec<(RowChange, Place)>> {
        if let Some(spilled) = self.spilled.as_mut().filter(|spilled| !spilled.is_indexed(name)) {
            let records = spilled.list_unindexed(name, limit)?.into_iter();
            return Ok(records.map(|record| (decode_change(&record), Place::Disk(record))).collect());
        }
        let slots = self.list_unindexed_slots(name).take(limit);
        Ok(slots.map(|slot| (self.changes[slot as usize].change.clone(), Place::Memory(slot))).collect())
    }

    /// Indexes the changes that `list_unindexed` has just returned, or the first of them. Each may have any number of keys.
    pub fn add_to_index(&mut self, name: &[u8], keys: Vec<(Place, impl IntoIterator<Item = Vec<u8>>)>) -> Result<()> {
        let index = self.indexes.entry(name.to_vec()).or_default();
        for (place, keys) in keys {
            let slot = match place {
                Place::Memory(slot) => slot,
                Place::Disk(record) => {
                    self.spilled.as_mut().expect("the record was just listed").add_to_index(name, &record, keys)?;
                    continue;
                }
            };
            if slot as usize == index.by_slot.len() {
                index.by_slot.push(Vec::new());
            }
            index.outdated.remove(&slot);
            let join = |key: Vec<u8>| InlineKey::concat(&[&key, &self.changes[slot as usize].key]);
            index.by_slot[slot as usize] = keys.into_iter().map(join).collect();
            index.entries.extend(index.by_slot[slot as usize].iter().map(|entry| (entry.clone(), slot)));
        }
        Ok(())
    }

    /// Records a change. Returns the entry that undoes it, and whether the transaction had deleted the row.
    pub(super) fn write(&mut self, key: &[u8], mut change: RowChange, written_at: usize) -> Result<(Undo, bool)> {
        let early = &mut self.early_read;
        early.is_outdated |= !early.end.is_empty() && *key < *early.end;
        early.unread_bytes += change.measure_images();
        let inline_key = InlineKey::concat(&[key]);
        if let Some(slot) = self.by_key.get(&inline_key) {
            let was_deleted = self.changes[slot as usize].change.is_deleted;
            return Ok((self.replace(slot, change.row, change.is_deleted, written_at), was_deleted));
        }
        let mut is_deleted_on_disk = None;
        if let Some(earlier) = find_on_disk(self.spilled.as_deref(), key)? {
            (change.before, is_deleted_on_disk) = (earlier.before, Some(earlier.is_deleted));
            self.rewritten_rows += 1;
        }
        self.by_key.push(inline_key.clone(), self.changes.len() as Slot);
        let written = Written { key: inline_key, change, written_at, is_deleted_on_disk };
        self.size_bytes += written.measure_bytes();
        self.changes.push(written);
        Ok((Undo::FirstWrite, is_deleted_on_disk == Some(true)))
    }

    /// Removes the newest change in memory. Returns its row if that change had inserted it.
    pub(super) fn pop(&mut self) -> Option<Bytes> {
        let written = self.changes.pop()?;
        self.size_bytes -= written.measure_bytes();
        self.rewritten_rows -= usize::from(written.is_deleted_on_disk.is_some());
        self.by_key.pop(&written.key);
        let slot = self.changes.len() as Slot;
        for index in self.indexes.values_mut() {
            index.invalidate(slot);
            index.outdated.remove(&slot);
            index.by_slot.truncate(slot as usize);
        }
        (written.change.before.is_none() && written.is_deleted_on_disk.is_none()).then_some(written.change.row)
    }

    /// Gives a changed row another image, and returns the entry that undoes this.
    pub(super) fn replace(&mut self, slot: Slot, row: Bytes, is_deleted: bool, written_at: usize) -> Undo {
        self.indexes.values_mut().for_each(|index| index.invalidate(slot));
        let written = &mut self.changes[slot as usize];
        self.size_bytes -= written.change.measure_images();
        let row = std::mem::replace(&mut written.change.row, row);
        self.size_bytes += written.change.measure_images();
        let is_deleted = std::mem::replace(&mut written.change.is_deleted, is_deleted);
        let written_at = std::mem::replace(&mut written.written_at, written_at);
        Undo::Replaced { slot, row, is_deleted, written_at }
    }

    /// Removes all rows, and returns them for the caller to free.
    pub(super) fn take(&mut self) -> Self {
        let early_read = std::mem::take(&mut self.early_read);
        std::mem::replace(self, Self { version: self.version + 1, early_read, ..Self::default() })
    }
}

fn find_on_disk(spilled: Option<&SpilledRows>, key: &[u8]) -> Result<Option<RowChange>> {
    Ok(spilled.map_or(Ok(None), |spilled| spilled.find(key))?.as_ref().map(decode_change))
}
