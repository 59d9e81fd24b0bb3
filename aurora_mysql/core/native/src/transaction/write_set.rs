//! A transaction's uncommitted rows, with an undo log and indexes that are built on demand.
//!
//! A bulk change stays an Arrow batch, which the core only keeps, until a statement needs its rows by key. Python then
//! expands it. A table gets no batch once it has a row from elsewhere, so expanded rows precede all others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use super::key_changes::KeyChange;
use super::undo_log::{Undo, UndoLog, WriteMark};
use crate::context::Tag;
use crate::ids::TableId;
use crate::inline_key::InlineKey;
use crate::store::record::Bytes;

/// The memory of a changed row apart from its images and its key: its entries in the write set, and its lock.
const ROW_OVERHEAD_BYTES: usize = 256;

/// The net change of one row.
#[derive(Clone, Debug, PartialEq)]
pub struct RowChange {
    /// The committed row, if there is one.
    pub before: Option<Bytes>,
    /// The new row, or the last image of a deleted one. A deletion hides the row in older read views too.
    pub row: Bytes,
    pub is_deleted: bool,
}

impl RowChange {
    pub fn after(&self) -> Option<&Bytes> {
        (!self.is_deleted).then_some(&self.row)
    }

    fn measure_images(&self) -> usize {
        let before = self.before.as_ref().filter(|before| !Arc::ptr_eq(before, &self.row));
        self.row.len() + before.map_or(0, |before| before.len())
    }
}

/// The position of a change among those of its table, which are in the order of their first writes.
pub type Slot = u32;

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

struct Batch {
    /// The part that is not expanded yet, and its number of rows.
    pending: Option<(Tag, usize)>,
    /// The number of changes that were expanded from it.
    expanded: usize,
    /// The memory of its columns, which is freed when the last part is expanded.
    size_bytes: usize,
    /// Its position in the undo log.
    written_at: usize,
}

#[derive(Default)]
pub struct TableWrites {
    changes: Vec<(InlineKey, RowChange)>,
    /// For each change, the position of its last write in the undo log.
    written_at: Vec<usize>,
    /// The keys are the row store's encoding of the normalized primary key.
    by_key: BTreeMap<InlineKey, Slot>,
    indexes: BTreeMap<Vec<u8>, OwnIndex>,
    batches: Vec<Batch>,
    /// The number of rows in batches that are not expanded.
    batch_rows: usize,
    size_bytes: usize,
    /// Grows with every change, so that a copy of the rows can tell that it is outdated.
    pub version: u64,
}

impl TableWrites {
    /// Returns the number of changes that can be found by key.
    pub fn count_rows(&self) -> usize {
        self.changes.len()
    }

    pub fn count_batch_rows(&self) -> usize {
        self.batch_rows
    }

    pub fn get(&self, key: &[u8]) -> Option<&RowChange> {
        self.by_key.get(key).map(|&slot| &self.changes[slot as usize].1)
    }

    /// Returns the changes from `start` on, in the order of their first writes.
    pub fn list(&self, start: usize) -> impl Iterator<Item = &RowChange> {
        self.changes.get(start..).unwrap_or_default().iter().map(|(_, change)| change)
    }

    pub fn list_batches(&self) -> impl Iterator<Item = &Tag> {
        self.batches.iter().filter_map(|batch| Some(&batch.pending.as_ref()?.0))
    }

    /// Returns the primary keys and changes from `low` to before `high`, in the primary key or in an index. The index
    /// must be up to date.
    pub fn search<'a>(
        &'a self,
        index: Option<&[u8]>,
        low: &[u8],
        high: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a RowChange)> + use<'a> {
        self.search_entries(index, low, high).map(|(_, key, change)| (key, change))
    }

    /// Like `search`, but each item starts with its entry in the index.
    pub fn search_entries<'a>(
        &'a self,
        index: Option<&[u8]>,
        low: &[u8],
        high: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8], &'a RowChange)> + use<'a> {
        let entries = index.map_or(Some(&self.by_key), |name| self.indexes.get(name).map(|index| &index.entries));
        let range = entries.filter(|_| low < high).map(|all| all.range::<[u8], _>((Included(low), Excluded(high))));
        range.into_iter().flatten().map(|(entry, &slot)| {
            let (key, change) = &self.changes[slot as usize];
            (&**entry, &**key, change)
        })
    }

    /// Returns up to `limit` changes that an index lacks. The caller computes their keys and calls `add_to_index`.
    pub fn list_unindexed(&self, name: &[u8], limit: usize) -> Vec<(Slot, RowChange)> {
        let index = self.indexes.get(name);
        let outdated = index.into_iter().flat_map(|index| index.outdated.iter().copied());
        let new = index.map_or(0, |index| index.by_slot.len()) as Slot..self.changes.len() as Slot;
        outdated.chain(new).take(limit).map(|slot| (slot, self.changes[slot as usize].1.clone())).collect()
    }

    /// Indexes the changes that `list_unindexed` has just returned, or the first of them. Each may have any number of keys.
    pub fn add_to_index(&mut self, name: &[u8], keys: Vec<(Slot, impl IntoIterator<Item = Vec<u8>>)>) {
        let index = self.indexes.entry(name.to_vec()).or_default();
        for (slot, keys) in keys {
            if slot as usize == index.by_slot.len() {
                index.by_slot.push(Vec::new());
            }
            index.outdated.remove(&slot);
            let join = |key: Vec<u8>| InlineKey::concat(&[&key, &self.changes[slot as usize].0]);
            index.by_slot[slot as usize] = keys.into_iter().map(join).collect();
            index.entries.extend(index.by_slot[slot as usize].iter().map(|entry| (entry.clone(), slot)));
        }
    }

    fn push(&mut self, key: &[u8], change: RowChange, written_at: usize) {
        self.size_bytes += measure_change(key, &change);
        self.written_at.push(written_at);
        let key = InlineKey::concat(&[key]);
        self.by_key.insert(key.clone(), self.changes.len() as Slot);
        self.changes.push((key, change));
    }

    fn pop(&mut self) -> Option<RowChange> {
        let (key, change) = self.changes.pop()?;
        self.size_bytes -= measure_change(&key, &change);
        self.written_at.pop();
        self.by_key.remove(&key);
        let slot = self.changes.len() as Slot;
        for index in self.indexes.values_mut() {
            index.invalidate(slot);
            index.outdated.remove(&slot);
            index.by_slot.truncate(slot as usize);
        }
        Some(change)
    }

    /// Gives a changed row another image, and returns the entry that undoes this.
    fn replace(&mut self, slot: Slot, row: Bytes, is_deleted: bool, written_at: usize) -> Undo {
        self.indexes.values_mut().for_each(|index| index.invalidate(slot));
        let change = &mut self.changes[slot as usize].1;
        self.size_bytes -= change.measure_images();
        let row = std::mem::replace(&mut change.row, row);
        self.size_bytes += change.measure_images();
        let is_deleted = std::mem::replace(&mut change.is_deleted, is_deleted);
        let written_at = std::mem::replace(&mut self.written_at[slot as usize], written_at);
        Undo::Replaced { slot, row, is_deleted, written_at }
    }
}

/// A key is stored twice in the write set, and once in its lock.
fn measure_change(key: &[u8], change: &RowChange) -> usize {
    ROW_OVERHEAD_BYTES + 3 * key.len() + change.measure_images()
}

#[derive(Default)]
pub struct WriteSet {
    tables: BTreeMap<TableId, TableWrites>,
    /// The tables in the order of their first writes. A table stays here when its changes are undone.
    order: Vec<TableId>,
    undo_log: UndoLog,
    /// Each with the mark before its write.
    pub key_changes: Vec<(usize, KeyChange)>,
}

impl WriteSet {
    pub fn get(&self, table: TableId) -> Option<&TableWrites> {
        self.tables.get(&table)
    }

    pub fn get_mut(&mut self, table: TableId) -> Option<&mut TableWrites> {
        self.tables.get_mut(&table)
    }

    pub fn list_tables(&self) -> impl Iterator<Item = (TableId, &TableWrites)> {
        self.order.iter().map(|table| (*table, &self.tables[table]))
    }

    pub fn is_empty(&self) -> bool {
        self.undo_log.len() == 0
    }

    /// Returns the number of steps that a rollback of single rows takes.
    pub fn count_undo_entries(&self) -> usize {
        self.undo_log.len()
    }

    /// Returns the approximate memory of the rows, their undo entries and their locks.
    pub fn measure_bytes(&self) -> usize {
        let rows_bytes: usize = self.tables.values().map(|writes| writes.size_bytes).sum();
        rows_bytes + self.undo_log.size_bytes() + self.key_changes.len() * ROW_OVERHEAD_BYTES
    }

    pub fn count_rows(&self) -> usize {
        self.tables.values().map(|writes| writes.count_rows() + writes.batch_rows).sum()
    }

    /// Records a change. If the row was changed before, the first change's `before` stays. Returns false, and records
    /// nothing, while the table has batches that are not expanded.
    #[must_use]
    pub fn write(&mut self, table: TableId, key: &[u8], change: RowChange) -> bool {
        let position = self.mark();
        let writes = self.open(table);
        if writes.batch_rows > 0 {
            return false;
        }
        let undo = match writes.by_key.get(key) {
            Some(&slot) => {
                let undo = writes.replace(slot, change.row, change.is_deleted, position);
                if matches!(undo, Undo::Replaced { is_deleted: true, .. }) && !change.is_deleted {
                    self.key_changes.push((position, KeyChange { table, key: key.to_vec(), successor: None }));
                }
                undo
            }
            None => {
                writes.push(key, change, position);
                Undo::FirstWrite
            }
        };
        self.undo_log.push(table, undo);
        true
    }

    /// Adds a batch whose keys are in no other. Returns false, and adds nothing, if the table has a row from no batch.
    #[must_use]
    pub fn add_batch(&mut self, table: TableId, batch: Tag, rows: usize, size_bytes: usize) -> bool {
        let written_at = self.mark();
        let writes = self.open(table);
        if writes.count_rows() > writes.batches.iter().map(|batch| batch.expanded).sum() {
            return false;
        }
        writes.batches.push(Batch { pending: Some((batch, rows)), expanded: 0, size_bytes, written_at });
        writes.size_bytes += size_bytes;
        writes.batch_rows += rows;
        self.undo_log.push(table, Undo::Batch);
        true
    }

    /// Replaces the table's first pending batch with `changes`, and with the `rest` of its rows if there are any.
    pub fn expand_batch(&mut self, table: TableId, changes: Vec<(Vec<u8>, RowChange)>, rest: Option<(Tag, usize)>) {
        let Some(writes) = self.tables.get_mut(&table) else { return };
        let Some(batch) = writes.batches.iter_mut().find(|batch| batch.pending.is_some()) else { return };
        let count = |pending: &Option<(Tag, usize)>| pending.as_ref().map_or(0, |(_, rows)| *rows);
        writes.batch_rows = writes.batch_rows - count(&batch.pending) + count(&rest);
        (batch.pending, batch.expanded) = (rest, batch.expanded + changes.len());
        if batch.pending.is_none() {
            writes.size_bytes -= std::mem::take(&mut batch.size_bytes);
        }
        let written_at = batch.written_at;
        for (key, change) in changes {
            writes.push(&key, change, written_at);
        }
    }

    /// Returns the position of the next write. A rollback to it needs `hold_mark`.
    pub fn mark(&self) -> usize {
        self.undo_log.next_position()
    }

    /// Returns a point to which `roll_back` can return while the caller keeps it.
    pub fn hold_mark(&mut self) -> WriteMark {
        self.undo_log.hold_mark()
    }

    /// Undoes up to `limit` of the changes after `mark`, newest first, and calls `on_removed` with each inserted row
    /// that is gone. Returns true if the write set is back at `mark`, which is 0 or the position of a held mark.
    pub fn roll_back(&mut self, mark: usize, limit: usize, mut on_removed: impl FnMut(TableId, Bytes)) -> bool {
        self.key_changes.truncate(self.key_changes.partition_point(|(at, _)| *at < mark));
        for _ in 0..limit {
            let Some(entry) = self.undo_log.last_from(mark) else { return true };
            let (table, undo) = (entry.table, &entry.undo);
            let writes = self.tables.get_mut(&table).expect("a written table has an entry");
            writes.version += 1;
            if let (Undo::Batch, Some(Batch { expanded: expanded @ 1.., .. })) = (undo, writes.batches.last_mut()) {
                *expanded -= 1;
                writes.pop();
                continue;
            }
            match self.undo_log.pop().expect("the entry was just seen").undo {
                Undo::FirstWrite => {
                    if let Some(RowChange { before: None, row, .. }) = writes.pop() {
                        on_removed(table, row);
                    }
                }
                Undo::Replaced { slot, row, is_deleted, written_at } => {
                    writes.replace(slot, row, is_deleted, written_at);
                }
                Undo::Batch => {
                    let batch = writes.batches.pop().expect("each entry of a batch has one");
                    writes.batch_rows -= batch.pending.map_or(0, |(_, rows)| rows);
                    writes.size_bytes -= batch.size_bytes;
                }
            }
        }
        self.undo_log.last_from(mark).is_none()
    }

    fn open(&mut self, table: TableId) -> &mut TableWrites {
        let writes = self.tables.entry(table).or_insert_with(|| {
            self.order.push(table);
            TableWrites::default()
        });
        writes.version += 1;
        writes
    }
}
