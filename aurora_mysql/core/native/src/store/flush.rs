//! Moves committed rows to the file: from the memtables, or straight from a large commit.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

use super::entry_buffer::EntryBuffer;
use super::memtable::Memtable;
use super::partitions::TreeId;
use super::record::Record;
use super::table::ROWS_PER_LOCK;
use super::undo::{self, MAX_UNDO_BYTES, UNDO_ROOM_DIVISOR};
use super::writer::Writer;
use super::{Store, Table};
use crate::base::bloom::{BloomFilter, KeyHash};
use crate::base::error::Result;
use crate::base::ids::Lsn;

/// A flush commits after this many changes of scattered keys, so that it can reuse the pages that it has replaced.
const KEYS_PER_WRITE: usize = if cfg!(test) { 40 } else { 4096 };
/// If more rows change while an index is being filled, the filler looks up more rows in vain.
const FLUSHED_KEYS: usize = if cfg!(test) { 20 } else { 2_000_000 };
const NEWEST: Lsn = Lsn(u64::MAX);

/// One version of a row.
struct Change<'a> {
    key: &'a [u8],
    lsn: Lsn,
    record: Record<'a>,
}

impl Store {
    /// Moves the versions up to `horizon_lsn` to the file, and deletes dropped trees. Returns the freed memory.
    ///
    /// With `moves_all`, later versions follow, and the snapshots from `horizon_lsn` on use the undo trees.
    pub fn flush(&self, horizon_lsn: Lsn, moves_all: bool) -> Result<usize> {
        let tables: Vec<_> = self.tables.lock().unwrap().values().cloned().collect();
        let _writing = self.write_lock.lock();
        self.flush_tables(&tables, horizon_lsn, if moves_all { NEWEST } else { horizon_lsn })
    }

    /// Writes records of the commit `lsn` past the memtable. Reads from `lsn` on decline meanwhile.
    pub fn ingest(&self, table: &Arc<Table>, records: &mut EntryBuffer, lsn: Lsn, horizon_lsn: Lsn) -> Result<()> {
        let changes = records.sort().list_pairs().map(|(key, record)| Change { key, lsn, record: Record(record) });
        let changes: Vec<_> = changes.inspect(|change| table.note_record(change.record)).collect();
        let _writing = self.write_lock.lock();
        self.flush_tables(std::slice::from_ref(table), horizon_lsn, NEWEST)?;
        if table.is_current() {
            table.data.memtable.write().unwrap().ingested_lsn = Some(lsn);
            self.publish(self.write_changes(self.begin_write()?, table, &changes, horizon_lsn)?)?;
            self.wait_for_earlier_readers();
            let mut memtable = table.data.memtable.write().unwrap();
            (memtable.ingested_lsn, memtable.count) = (None, None);
        }
        Ok(())
    }

    /// The caller holds the write lock.
    pub(super) fn flush_tables(&self, tables: &[Arc<Table>], horizon_lsn: Lsn, last_lsn: Lsn) -> Result<usize> {
        let (mut writer, mut flushed, mut freed_bytes) = (self.begin_write()?, Vec::new(), 0);
        for listed in tables {
            let (is_dropped, versions) =
                (listed.data.is_dropped.load(SeqCst), listed.list_recent(horizon_lsn, last_lsn));
            // The definition is taken after the records, so that it knows all their shapes.
            let Some(table) = self.tables.lock().unwrap().get(&listed.data.id).cloned() else { continue };
            delete_unused_trees(&mut writer, &table, is_dropped, horizon_lsn)?;
            if is_dropped {
                self.tables.lock().unwrap().remove(&table.data.id);
                freed_bytes += self.change_memtable(listed, |memtable| *memtable = Memtable::new(Vec::new()));
            } else if !versions.is_empty() {
                if table.data.memtable.read().unwrap().count.is_some() {
                    self.count_rows(&table)?;
                }
                let changes = versions.iter().map(|(key, it)| Change { key, lsn: it.lsn, record: Record(&it.record) });
                writer = self.write_changes(writer, &table, &changes.collect::<Vec<_>>(), horizon_lsn)?;
                flushed.push((listed, versions));
            }
        }
        self.publish(writer)?;
        if !flushed.is_empty() {
            self.wait_for_earlier_readers();
        }
        for (table, mut versions) in flushed {
            while !versions.is_empty() {
                // The records are freed outside the lock, which gives waiting statements time to take it.
                let part = versions.split_off(versions.len().saturating_sub(ROWS_PER_LOCK));
                freed_bytes += self.change_memtable(table, |memtable| {
                    part.iter().for_each(|(key, version)| memtable.remove_flushed(key, &version.record));
                });
            }
        }
        Ok(freed_bytes)
    }

    /// Writes changes that are ordered by key and then by LSN.
    ///
    /// Readers can't tell when this is half done: they find each row in the memtable, or check it in the undo trees.
    fn write_changes(&self, mut writer: Writer, table: &Table, changes: &[Change], horizon_lsn: Lsn) -> Result<Writer> {
        let (id, is_loading) = (table.locate(0), table.data.is_loading.load(SeqCst));
        let room_bytes = self.file.limit_bytes.load(SeqCst).saturating_sub(self.file.size_bytes.load(SeqCst));
        let max_undo_bytes = MAX_UNDO_BYTES.min(room_bytes / UNDO_ROOM_DIVISOR);
        let mut derived = DerivedChanges::new(table, prepare_snapshots(table, changes, horizon_lsn, max_undo_bytes));
        if let Some(flushed_keys) = &*table.flushed_keys.lock().unwrap() {
            let flushed_keys = flushed_keys.get_or_init(|| BloomFilter::new(FLUSHED_KEYS));
            changes.iter().for_each(|change| flushed_keys.insert(KeyHash::new(change.key)));
        }
        let later_rows = table.data.bulk_writes.lock().unwrap().record_written(changes.len(), Instant::now());
        let bulk_rows = later_rows.filter(|_| !is_loading);
        let (mut new_rows, mut old, mut buffer) = (EntryBuffer::default(), Vec::new(), Vec::new());
        let mut rows = changes.chunk_by(|one, next| one.key == next.key).peekable();
        while rows.peek().is_some() {
            let (mut existing, mut scattered) = (writer.open_existing(id)?, 0);
            while let Some(versions) = rows.next_if(|_| scattered < KEYS_PER_WRITE) {
                let Change { key, record, .. } = versions[versions.len() - 1];
                // During a load, a deleted row leaves a tombstone, which keeps the load from bringing it back.
                let stored = (is_loading || !record.is_deleted()).then(|| table.definition.shrink(record, &mut buffer));
                let is_found = existing.replace(key, stored, &mut old)?;
                if let Some(stored) = stored.filter(|_| !is_found) {
                    new_rows.push_pair(key, stored);
                }
                derived.add(if is_found { Record(&old) } else { Record::TOMBSTONE }, versions);
                scattered += usize::from(is_found || bulk_rows.is_none());
            }
            drop(existing);
            derived.write_undo(&mut writer)?;
            // The searches have just cached the pages for the new rows. Those of a bulk write form one partition instead.
            if bulk_rows.is_none() || rows.peek().is_none() {
                writer.insert(id, &new_rows.list_pairs().collect::<Vec<_>>(), bulk_rows)?;
                new_rows.clear();
            }
            writer = self.commit_if(writer, rows.peek().is_some())?;
        }
        drop(new_rows);
        for (number, mut index) in derived.indexes.into_iter().enumerate().skip(1) {
            if index.removed.len() > 0 {
                let mut existing = writer.open_existing(table.locate(number))?;
                index.removed.sort().list_keys().try_for_each(|it| existing.replace(it, None, &mut old).map(drop))?;
            }
            let later_keys = (later_rows.is_some() && !index.is_filling).then_some(0);
            writer.insert(table.locate(number), &index.inserted.sort().list_pairs().collect::<Vec<_>>(), later_keys)?;
            writer = self.commit_if(writer, index.removed.len() + index.inserted.len() >= KEYS_PER_WRITE)?;
        }
        Ok(writer)
    }

    fn commit_if(&self, writer: Writer, is_due: bool) -> Result<Writer> {
        if !is_due {
            return Ok(writer);
        }
        self.publish(writer)?;
        self.begin_write()
    }
}

/// Tells the snapshots before `changes` to use the undo trees or to give up. Returns the LSN after which to keep undo.
fn prepare_snapshots(table: &Table, changes: &[Change], horizon_lsn: Lsn, max_undo_bytes: u64) -> Lsn {
    let find_newest = |last| changes.iter().map(|it| it.lsn).filter(|&lsn| lsn <= last).max().unwrap_or_default();
    let (seen_lsn, newest_lsn) = (find_newest(horizon_lsn), find_newest(NEWEST));
    let memtable = &mut *table.data.memtable.write().unwrap();
    let is_served = memtable.min_lsn <= horizon_lsn && !table.data.is_loading.load(SeqCst);
    let keeps_undo = newest_lsn > horizon_lsn && is_served && memtable.undo.size_bytes < max_undo_bytes;
    memtable.min_lsn = memtable.min_lsn.max(if keeps_undo { seen_lsn } else { newest_lsn });
    if !keeps_undo {
        return NEWEST;
    }
    memtable.undo.lsn = newest_lsn.max(memtable.undo.lsn);
    horizon_lsn
}

fn delete_unused_trees(writer: &mut Writer, table: &Table, is_dropped: bool, horizon_lsn: Lsn) -> Result<()> {
    let mut dropped = std::mem::take(&mut *table.data.dropped_trees.lock().unwrap());
    dropped.extend(table.definition.list_index_ids().filter(|_| is_dropped));
    for id in dropped.into_iter().map(|index| TreeId(table.data.id, index)) {
        writer.delete(id)?;
        writer.delete(undo::locate_entries(id))?;
    }
    let mut memtable = table.data.memtable.write().unwrap();
    if memtable.undo.size_bytes > 0 && (is_dropped || memtable.undo.lsn <= horizon_lsn.max(memtable.min_lsn)) {
        memtable.min_lsn = memtable.min_lsn.max(std::mem::take(&mut memtable.undo).lsn);
        drop(memtable);
        writer.delete(undo::locate_records(table.data.id))?;
        (0..table.schema().indexes.len()).try_for_each(|at| writer.delete(undo::locate_entries(table.locate(at))))?;
    }
    Ok(())
}

#[derive(Default)]
struct IndexChanges {
    removed: EntryBuffer,
    inserted: EntryBuffer,
    /// The entries that only old snapshots still see.
    undo: EntryBuffer,
    /// The index may lack the entries of replaced records.
    is_filling: bool,
}

/// Collects what changed rows mean for a table's secondary indexes and undo trees, to write it in key order.
struct DerivedChanges<'a> {
    table: &'a Table,
    indexes: Vec<IndexChanges>,
    undo_after_lsn: Lsn,
    undo_records: EntryBuffer,
    buffers: [Vec<u8>; 2],
}

impl<'a> DerivedChanges<'a> {
    fn new(table: &'a Table, undo_after_lsn: Lsn) -> Self {
        let is_loading = table.data.is_loading.load(SeqCst);
        let open = |at| IndexChanges { is_filling: is_loading || !table.is_built(at), ..IndexChanges::default() };
        let (indexes, (undo_records, buffers)) =
            ((0..table.schema().indexes.len()).map(open).collect(), <_>::default());
        Self { table, indexes, undo_after_lsn, undo_records, buffers }
    }

    /// Adds the versions of one row, which follow the `stored` one.
    fn add<'r>(&mut self, stored: Record<'r>, versions: &[Change<'r>]) {
        let (key, mut old) = (versions[0].key, stored);
        for commit in versions.chunk_by(|one, next| one.lsn == next.lsn) {
            let Change { lsn, record: new, .. } = commit[commit.len() - 1];
            if lsn > self.undo_after_lsn {
                self.undo_records.push_pair(&undo::join_key(key, lsn), old.0);
                if new.is_deleted() {
                    self.indexes[0].undo.push(key);
                }
                self.compare_entries(key, old, new, |index, is_new| (!is_new).then_some(&mut index.undo));
            }
            old = new;
        }
        self.compare_entries(key, stored, old, |it, is_new| {
            Some(if is_new { &mut it.inserted } else { &mut it.removed })
        });
    }

    /// Adds each entry that only one of the records has to the buffer that `choose` returns for an old or a new entry.
    ///
    /// A record whose key can't be computed has no entry. It fails the index's build unless it is replaced before.
    fn compare_entries(
        &mut self,
        key: &[u8],
        old: Record,
        new: Record,
        choose: impl Fn(&mut IndexChanges, bool) -> Option<&mut EntryBuffer>,
    ) {
        let definition = &self.table.definition;
        for (number, index) in self.indexes.iter_mut().enumerate().skip(1) {
            let [old, new] = [old, new].map(|it| definition.read_index_keys(it, number).unwrap_or_default());
            let (mut old_keys, is_filling) = (old.iter().peekable(), index.is_filling);
            let mut add = |index_key, is_new| {
                if let Some(entries) = choose(index, is_new) {
                    entries.push(definition.encode_entry(number, index_key, key, &mut self.buffers));
                }
            };
            for index_key in new.iter() {
                while let Some(removed) = old_keys.next_if(|&old_key| old_key < index_key) {
                    add(removed, false);
                }
                if old_keys.next_if_eq(&index_key).is_none() || is_filling {
                    add(index_key, true);
                }
            }
            old_keys.for_each(|removed| add(removed, false));
        }
    }

    fn write_undo(&mut self, writer: &mut Writer) -> Result<()> {
        let table = self.table;
        let entries = (0..).map(|at| undo::locate_entries(table.locate(at)));
        let entries = self.indexes.iter_mut().map(|index| &mut index.undo).zip(entries);
        for (buffer, id) in entries.chain([(&mut self.undo_records, undo::locate_records(table.data.id))]) {
            if buffer.len() > 0 {
                table.data.memtable.write().unwrap().undo.size_bytes += buffer.size_bytes() as u64;
            }
            let mut pairs: Vec<_> = buffer.sort().list_pairs().collect();
            pairs.dedup();
            writer.insert(id, &pairs, None)?;
            buffer.clear();
        }
        Ok(())
    }
}
