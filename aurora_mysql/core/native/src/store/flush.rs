//! Moves committed rows to new runs: from the memtables, or straight from a large commit.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

use super::before_images::{Replaced, Stored};
use super::entry_buffer::EntryBuffer;
use super::long_rows::{PIECES, PieceWriter, complete_for_indexes, split_into_pieces};
use super::memtable::{Memtable, OldVersions, Version};
use super::record::Record;
use super::row_sums::RowSums;
use super::table::ROWS_PER_LOCK;
use super::trees::{Trees, choose_filter_kind};
use super::value_stats::ValueStats;
use super::{Store, Table};
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::runs::block::compare;
use crate::runs::injected_bugs::count_writes;
use crate::runs::sums::{NewestSums, Sum, hash_entry, report_difference};
use crate::runs::tree::{Effect, Run};
use crate::runs::writer::{Options, RunWriter};
use crate::runs::{NEWEST, OLDEST};
use crate::values::inline_key::InlineKey;

/// Old snapshots read a table in DuckDB once its runs keep this much for them, or 1/N of the room that the file has left.
const MAX_OLD_BYTES: u64 = 1 << 30;
const OLD_ROOM_DIVISOR: u64 = 8;
/// The runs end when their index entries take this much memory. A deleted row may have had thousands.
const MAX_ENTRY_BYTES: usize = if cfg!(test) { 4 << 10 } else { 64 << 20 };
/// The replaced rows of this many changes are fetched together. More might leave the caches before they are used.
const FETCHED_CHANGES: usize = if cfg!(test) { 32 } else { 2048 };
/// A block has this much for an entry besides its key and its value.
const ENTRY_BYTES: usize = 8;

/// One version of a row.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub key: &'a [u8],
    pub lsn: Lsn,
    pub record: Record<'a>,
}

impl Change<'_> {
    #[inline]
    fn has_same_key(&self, other: &Self) -> bool {
        compare(self.key, other.key).is_eq()
    }
}

impl Store {
    /// Moves the versions up to `horizon_lsn` to runs, and deletes dropped trees. Returns the freed memory.
    ///
    /// With `moves_all`, later versions follow, each with its LSN.
    pub fn flush(&self, horizon_lsn: Lsn, moves_all: bool) -> Result<usize> {
        let tables: Vec<_> = self.tables.lock().unwrap().values().cloned().collect();
        tables.iter().for_each(|table| table.release_snapshots(horizon_lsn));
        self.flush_and_merge(&tables, || {
            let (_writing, last_lsn) = (self.write_lock.lock(), if moves_all { NEWEST } else { horizon_lsn });
            tables.iter().map(|table| self.flush_table(table, horizon_lsn, last_lsn)).sum()
        })
    }

    /// Writes records of the commit `lsn` past the memtable. No read may be at that LSN or a later one meanwhile.
    pub fn ingest(
        &self,
        table: &Arc<Table>,
        records: &mut EntryBuffer,
        mut replaced: Replaced,
        lsn: Lsn,
        horizon_lsn: Lsn,
    ) -> Result<()> {
        let records = records.sort();
        if !table.data.memtable.read().unwrap().precedes(lsn) {
            replaced.clear();
        }
        // A later change of a key may have replaced the row of an earlier one.
        if !replaced.is_empty() {
            for (key, _) in records.list_keys().zip(records.list_keys().skip(1)).filter(|(key, next)| key == next) {
                replaced.remove(key);
            }
        }
        let mut stats = ValueStats::default();
        records.list_pairs().for_each(|(_, record)| stats.add_record(&table.definition, Record(record)));
        table.data.memtable.write().unwrap().value_stats.merge(&stats);
        self.flush_and_merge(std::slice::from_ref(table), || {
            let changes = records.list_pairs().map(|(key, record)| Change { key, lsn, record: Record(record) });
            let changes: Vec<_> = changes.inspect(|change| table.note_record(change.record)).collect();
            let _writing = self.write_lock.lock();
            self.flush_table(table, horizon_lsn, NEWEST)?;
            if table.is_current() && !changes.is_empty() {
                self.write_changes(
                    table,
                    changes,
                    std::mem::take(&mut replaced),
                    horizon_lsn,
                    self.file.has_free_cache(),
                )?;
                table.data.trees.wait_for_earlier_readers();
                table.data.memtable.write().unwrap().count = None;
            }
            Ok(())
        })
    }

    /// The caller holds the write lock.
    pub(super) fn flush_table(&self, listed: &Table, horizon_lsn: Lsn, last_lsn: Lsn) -> Result<usize> {
        let horizon_lsn = listed.data.memtable.read().unwrap().limit_horizon(horizon_lsn);
        let last_lsn = if last_lsn == NEWEST { NEWEST } else { horizon_lsn };
        let (is_dropped, mut versions) =
            (listed.data.is_dropped.load(SeqCst), listed.list_recent(horizon_lsn, last_lsn));
        // The definition is taken after the records, so that it knows all their shapes.
        let Some(table) = self.tables.lock().unwrap().get(&listed.data.id).cloned() else { return Ok(0) };
        if is_dropped {
            self.tables.lock().unwrap().remove(&table.data.id);
            let freed_bytes = self.change_memtable(&table, |memtable| {
                memtable.retire(NEWEST, &table.data.trees);
                // The scans of the open views are planned with the statistics.
                let Memtable { views, value_stats, .. } = std::mem::replace(memtable, Memtable::new(Vec::new()));
                (memtable.min_lsn, memtable.views, memtable.value_stats) = (NEWEST, views, value_stats);
            });
            table.data.trees.change(|trees| *trees = Trees::default());
            return Ok(freed_bytes);
        }
        table.note_placement();
        let is_used = |id: &_| table.definition.list_tree_ids().any(|used| used == *id);
        if !table.data.trees.get().by_id.keys().all(is_used) {
            table.data.trees.change(|trees| trees.by_id.retain(|id, _| is_used(id)));
        }
        let has_old_versions = {
            let memtable = &mut *table.data.memtable.write().unwrap();
            memtable.horizon_lsn = memtable.horizon_lsn.max(horizon_lsn);
            memtable.release_old_versions(horizon_lsn)
        };
        if has_old_versions {
            self.request_merge(&table);
        }
        if versions.is_empty() {
            return Ok(0);
        }
        if table.data.memtable.read().unwrap().count.is_some() {
            self.count_rows(&table)?;
        }
        let changes = versions.iter().map(|(key, it)| Change { key, lsn: it.lsn, record: Record(&it.record) });
        let (replaced, mut freed_bytes) = self.take_replaced(&table, &versions);
        self.write_changes(&table, changes.collect(), replaced, horizon_lsn, true)?;
        table.data.trees.wait_for_earlier_readers();
        while !versions.is_empty() {
            // The records are freed outside the lock, which gives waiting statements time to take it.
            let part = versions.split_off(versions.len().saturating_sub(ROWS_PER_LOCK));
            freed_bytes += self.change_memtable(&table, |memtable| {
                part.iter().for_each(|(key, version)| memtable.remove_flushed(key, &version.record));
            });
        }
        Ok(freed_bytes)
    }

    /// Removes the before-images of the versions' keys from the memtable. Returns them, and the freed memory.
    fn take_replaced(&self, table: &Table, versions: &[(InlineKey, Version)]) -> (Replaced, usize) {
        let (mut replaced, mut freed_bytes) = (Replaced::new(), 0);
        for part in versions.chunks(ROWS_PER_LOCK).take_while(|_| table.data.memtable.read().unwrap().has_replaced()) {
            freed_bytes += self.change_memtable(table, |memtable| {
                replaced.extend(part.iter().filter_map(|(key, _)| memtable.take_replaced(key)));
            });
        }
        (replaced, freed_bytes)
    }

    /// Writes changes that are ordered by key and then by LSN.
    fn write_changes(
        &self,
        table: &Table,
        mut changes: Vec<Change>,
        replaced: Replaced,
        horizon_lsn: Lsn,
        is_hot: bool,
    ) -> Result<()> {
        let max_old_bytes = MAX_OLD_BYTES.min(self.file.measure_room_bytes() / OLD_ROOM_DIVISOR);
        let max_old_bytes = (!self.keeps_snapshots.load(SeqCst)).then_some(max_old_bytes);
        let seen_lsn = prepare_snapshots(table, &changes, horizon_lsn, max_old_bytes);
        let mut unproved = VecDeque::with_capacity(changes.len());
        unproved.extend(changes.chunk_by(Change::has_same_key).map(|all| all[all.len() - 1]));
        changes.iter_mut().filter(|change| change.lsn <= seen_lsn).for_each(|change| change.lsn = OLDEST);
        if unproved.len() < changes.len() {
            // Each row's versions then go from the newest to the oldest, with the last one of each commit.
            changes.chunk_by_mut(Change::has_same_key).for_each(<[_]>::reverse);
            changes.dedup_by(|next, one| next.lsn == one.lsn && next.has_same_key(one));
        }
        let mut rest = &changes[..];
        while !rest.is_empty() {
            rest = &rest[self.add_runs(table, rest, &mut unproved, &replaced, is_hot)?..];
        }
        Ok(())
    }

    /// Adds a run to each tree that the first changes affect, and returns their number.
    ///
    /// `unproved` has the newest version of each key as it came from the redo. The runs are proved against the first of those.
    fn add_runs(
        &self,
        table: &Table,
        changes: &[Change],
        unproved: &mut VecDeque<Change>,
        replaced: &Replaced,
        is_hot: bool,
    ) -> Result<usize> {
        let has_lsns = changes.iter().any(|change| change.lsn != changes[0].lsn);
        let (stored, is_loading) = (table.data.trees.copy_tree(0), table.data.is_loading.load(SeqCst));
        let open = |id| {
            let options = Options { filter_kind: choose_filter_kind(id), has_lsns, is_base: false };
            RunWriter::new(self.file.clone(), options)
        };
        let (mut writer, mut effect, mut old_bytes) = (open(0), Effect::default(), 0);
        let (stored_pieces, mut pieces) = (table.data.trees.copy_tree(PIECES), PieceWriter::new(open(PIECES)));
        let (mut indexes, mut buffer, mut count) = (IndexChanges::new(table), Vec::new(), 0);
        let (mut fetched, mut whole) = (0, Vec::new());
        let (mut row_sums, mut sum_buffers, mut omitted) = (RowSums::default(), Default::default(), Sum::default());
        for versions in changes.chunk_by(Change::has_same_key) {
            if indexes.entries.iter().map(EntryBuffer::size_bytes).sum::<usize>() > MAX_ENTRY_BYTES {
                break;
            }
            if count >= fetched {
                fetched = changes.len().min(count + FETCHED_CHANGES);
                let keys = changes[count..fetched].iter().map(|change| change.key);
                let unknown = Vec::from_iter(keys.filter(|&key| !replaced.contains_key(key)));
                // The lookups below meet any error again.
                drop(stored.fetch_in_parallel(&unknown, |key| key));
            }
            count += versions.len();
            let found = Stored::find(&stored, versions[0].key, replaced)?;
            let (key, record) = (versions[0].key, found.get_record());
            let first = complete_for_indexes(&table.definition, &stored_pieces, key, record, NEWEST, &mut whole)?;
            // During a load, a deleted row leaves a tombstone, which keeps the load from bringing it back.
            if first.is_deleted() && !is_loading && versions.iter().all(|it| it.record.is_deleted()) {
                omitted += hash_entry(key, None);
                continue;
            }
            old_bytes += pieces.push(versions, first)?;
            row_sums.replace(&table.definition, key, [first, versions[0].record], &mut sum_buffers);
            effect.added_keys += i64::from(first.is_deleted()) - i64::from(versions[0].record.is_deleted());
            for (at, &Change { key, lsn, record: new }) in versions.iter().enumerate() {
                let old = versions.get(at + 1).map_or(first, |earlier| earlier.record);
                let value = (!new.is_deleted()).then(|| table.definition.shrink(new, &mut buffer));
                for _ in 0..count_writes("a flush", key, value.is_none()) {
                    writer.push(key, lsn, value, is_hot)?;
                }
                let removed_bytes = usize::from(new.is_deleted()) * (ENTRY_BYTES + key.len());
                let replaced_bytes = usize::from(!old.is_deleted()) * (ENTRY_BYTES + key.len() + measure_stored(old));
                let unused_bytes = (removed_bytes + replaced_bytes) as u64;
                effect.replaced_bytes += unused_bytes;
                old_bytes += if lsn > OLDEST { unused_bytes } else { 0 };
                indexes.add(key, lsn, old, new);
            }
        }
        let written = NewestSums { tombstones: writer.newest.tombstones + omitted, ..writer.newest };
        let covered =
            changes.get(count).map_or(unproved.len(), |next| unproved.partition_point(|it| it.key < next.key));
        if sum_changes(table, unproved.drain(..covered)) != (written, pieces.sum_newest()) {
            return Err(report_difference("a flush would change a row"));
        }
        let mut runs = vec![(0, Run::new(writer.take_files()?, effect)), (PIECES, pieces.finish()?)];
        for (id, mut entries) in table.definition.list_index_ids().zip(indexes.entries).filter(|it| it.1.len() > 0) {
            runs.push((id, write_entries(open(id), &mut entries, is_hot)?));
        }
        table.data.memtable.write().unwrap().old_versions.size_bytes += old_bytes;
        table.data.trees.change(|trees| {
            let written = runs.into_iter().filter(|(_, run)| !run.files.is_empty());
            written.for_each(|(id, run)| trees.get_mut(id).runs.insert(0, run));
            trees.row_sums.add(&row_sums);
        });
        *table.data.written_at.lock().unwrap() = Instant::now();
        self.request_merge(table);
        Ok(count)
    }
}

/// Returns the sums that the primary run must have for the newest versions of some rows, and that of their pieces.
fn sum_changes<'a>(table: &Table, changes: impl Iterator<Item = Change<'a>>) -> (NewestSums, Sum) {
    let (mut sums, mut pieces, mut buffer) = (NewestSums::default(), Sum::default(), Vec::new());
    for Change { key, record, .. } in changes {
        let value = (!record.is_deleted()).then(|| table.definition.shrink(record, &mut buffer));
        sums.add(hash_entry(key, value), value.is_none());
        let long_row = &record.get_kept_values()[..record.measure_long_row()];
        split_into_pieces(key, long_row).for_each(|(key, piece)| pieces += hash_entry(&key, Some(piece)));
    }
    (sums, pieces)
}

/// Returns about how much a record takes in the primary tree.
fn measure_stored(record: Record) -> usize {
    record.0.len() - if record.is_abridged() { 0 } else { record.measure_long_row() }
}

/// Tells the snapshots that the runs can't serve after `changes` to give up. Returns an LSN that all others see.
fn prepare_snapshots(table: &Table, changes: &[Change], horizon_lsn: Lsn, max_old_bytes: Option<u64>) -> Lsn {
    let find_newest = |last| changes.iter().map(|it| it.lsn).filter(|&lsn| lsn <= last).max().unwrap_or_default();
    let horizon_lsn = table.data.memtable.read().unwrap().limit_horizon(horizon_lsn);
    let (seen_lsn, newest_lsn) = (find_newest(horizon_lsn), find_newest(NEWEST));
    let memtable = &mut *table.data.memtable.write().unwrap();
    let OldVersions { lsn, size_bytes } = &mut memtable.old_versions;
    let is_served = memtable.min_lsn <= memtable.horizon_lsn;
    let is_allowed = max_old_bytes.is_none_or(|max_bytes| is_served && *size_bytes < max_bytes);
    let keeps_old = newest_lsn > horizon_lsn && is_allowed && !table.data.is_loading.load(SeqCst);
    if keeps_old {
        *lsn = newest_lsn.max(*lsn);
    }
    memtable.retire(if keeps_old { seen_lsn } else { newest_lsn }, &table.data.trees);
    memtable.min_lsn
}

/// Collects what changed rows mean for a table's secondary indexes, to write it in key order.
struct IndexChanges<'a> {
    table: &'a Table,
    /// By the index's number. A value has the LSN, and then whether the entry is new.
    entries: Vec<EntryBuffer>,
    buffers: [Vec<u8>; 2],
}

impl<'a> IndexChanges<'a> {
    fn new(table: &'a Table) -> Self {
        Self { table, entries: vec![EntryBuffer::default(); table.schema().indexes.len()], buffers: <_>::default() }
    }

    /// Adds each entry that only one of the records has.
    ///
    /// A record whose key can't be computed has no entry. It fails the index's build unless it is replaced before.
    fn add(&mut self, key: &[u8], lsn: Lsn, old: Record, new: Record) {
        let (definition, mut value) = (&self.table.definition, [0; 9]);
        value[..8].copy_from_slice(&lsn.0.to_le_bytes());
        for (number, entries) in self.entries.iter_mut().enumerate().skip(1) {
            let [old, new] = [old, new].map(|it| definition.read_index_keys(it, number).unwrap_or_default());
            let mut old_keys = old.iter().peekable();
            let mut add = |index_key, is_new| {
                value[8] = u8::from(is_new);
                entries.push_pair(definition.encode_entry(number, index_key, key, &mut self.buffers), &value);
            };
            for index_key in new.iter() {
                while let Some(removed) = old_keys.next_if(|&old_key| old_key < index_key) {
                    add(removed, false);
                }
                if old_keys.next_if_eq(&index_key).is_none() {
                    add(index_key, true);
                }
            }
            old_keys.for_each(|removed| add(removed, false));
        }
    }
}

/// Writes what `IndexChanges` has collected for one index.
fn write_entries(mut writer: RunWriter, entries: &mut EntryBuffer, is_hot: bool) -> Result<Arc<Run>> {
    let mut effect = Effect::default();
    for (entry, value) in entries.sort().list_pairs() {
        let (lsn, is_new) = value.split_first_chunk().expect("an entry has its LSN");
        writer.push(entry, Lsn(u64::from_le_bytes(*lsn)), (is_new == [1]).then_some(&[]), is_hot)?;
        effect.replaced_bytes += if is_new == [1] { 0 } else { 2 * (ENTRY_BYTES + entry.len()) as u64 };
    }
    Ok(Run::new(writer.take_files()?, effect))
}
