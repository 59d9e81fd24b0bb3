//! A table in the store. Its rows outlive its definitions.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Instant;

use super::Store;
use super::definition::{Definition, History, IndexId};
use super::estimates::EstimateCache;
use super::memtable::{Memtable, Version};
use super::record::{Record, Schema};
use super::trees::CurrentTrees;
use super::value_stats::ColumnStats;
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::values::inline_key::InlineKey;

/// A background thread releases a memtable's lock after this many rows, so that statements wait only briefly.
pub const ROWS_PER_LOCK: usize = 256;

pub struct TableData {
    /// The table's number in the file.
    pub id: u64,
    pub memtable: RwLock<Memtable>,
    pub trees: CurrentTrees,
    /// When a flush last added runs.
    pub written_at: Mutex<Instant>,
    pub is_loading: AtomicBool,
    pub is_dropped: AtomicBool,
    has_long_rows: AtomicBool,
    /// The primary tree had a file that is not on the disk, when the table was opened or last flushed.
    pub has_remote_rows: AtomicBool,
}

/// One definition of a table. It can't be read once a later one has replaced it.
pub struct Table {
    pub(super) data: Arc<TableData>,
    pub definition: Definition,
    /// The indexes that scans must not use yet.
    pub(super) unbuilt: RwLock<BTreeSet<IndexId>>,
    is_replaced: AtomicBool,
    pub(super) estimates: EstimateCache,
}

impl Table {
    pub(super) fn new(id: u64, definition: Definition, is_loading: bool) -> Self {
        let mut memtable = Memtable::new(definition.history.list_index_ids());
        memtable.value_stats.clone_from(&definition.history.value_stats);
        let memtable = RwLock::new(memtable);
        let (trees, written_at, is_dropped) = (CurrentTrees::default(), Instant::now().into(), false.into());
        let (is_loading, has_long_rows) = (is_loading.into(), definition.history.has_long_rows.into());
        let has_remote_rows = false.into();
        let data =
            TableData { id, memtable, trees, written_at, is_loading, is_dropped, has_long_rows, has_remote_rows };
        Self::over(Arc::new(data), definition)
    }

    fn over(data: Arc<TableData>, definition: Definition) -> Self {
        let unbuilt = definition.history.unbuilt.clone().into();
        Self { data, unbuilt, definition, is_replaced: false.into(), estimates: EstimateCache::default() }
    }

    /// Returns the next definition of the same rows. Snapshots from `lsn` on may search it, and `snapshots` may scan it.
    pub(super) fn replace(&self, definition: Definition, lsn: Lsn, snapshots: &[Lsn]) -> Self {
        self.is_replaced.store(true, SeqCst);
        let memtable = &mut *self.data.memtable.write().unwrap();
        memtable.set_shapes(definition.history.list_index_ids());
        memtable.value_stats.merge(&definition.history.value_stats);
        memtable.retire_for(snapshots, lsn, &self.data.trees);
        Self::over(self.data.clone(), definition)
    }

    pub fn schema(&self) -> &Schema {
        &self.definition.schema
    }

    /// Returns the history, without the builds that have ended since the definition was made.
    pub fn describe(&self) -> History {
        let mut history = self.definition.history.clone();
        history.unbuilt.clone_from(&self.unbuilt.read().unwrap());
        history.has_long_rows = self.has_long_rows();
        history.value_stats.clone_from(&self.data.memtable.read().unwrap().value_stats);
        let ambiguous = (1..self.schema().indexes.len()).filter(|&number| self.schema().is_ambiguous(number));
        history.ambiguous = ambiguous.map(|number| self.definition.get_index_id(number)).collect();
        history
    }

    /// Returns true if the table has had a row that is stored in pieces.
    pub fn has_long_rows(&self) -> bool {
        self.data.has_long_rows.load(SeqCst)
    }

    pub(super) fn note_record(&self, record: Record) {
        if record.measure_long_row() > 0 {
            self.data.has_long_rows.store(true, SeqCst);
        }
    }

    pub fn get_value_stats_version(&self) -> u64 {
        self.data.memtable.read().unwrap().value_stats.version
    }

    /// Returns the stats of each column.
    pub fn list_value_stats(&self) -> Vec<ColumnStats> {
        let stats = &self.data.memtable.read().unwrap().value_stats;
        self.definition.get_column_ids(self.definition.shape()).iter().map(|&id| stats.get(id)).collect()
    }

    pub fn is_built(&self, number: usize) -> bool {
        number == 0 || !self.unbuilt.read().unwrap().contains(&self.definition.get_index_id(number))
    }

    /// Returns false once the table was dropped or has a later definition.
    pub fn is_current(&self) -> bool {
        !self.is_replaced.load(SeqCst) && !self.data.is_dropped.load(SeqCst)
    }

    /// Makes the table readable by snapshots at or after `min_lsn`. Its loaded or saved rows have no later commit.
    pub fn finish_load(&self, min_lsn: Lsn) {
        self.raise_min_lsn(min_lsn);
        self.data.memtable.write().unwrap().copied_lsn.get_or_insert(min_lsn);
        self.data.is_loading.store(false, SeqCst);
    }

    /// Makes the table unreadable. The next flush frees its memory and pages.
    pub fn mark_dropped(&self) {
        self.data.is_dropped.store(true, SeqCst);
    }

    pub fn memtable_bytes(&self) -> usize {
        self.data.memtable.read().unwrap().size_bytes
    }

    pub(super) fn raise_min_lsn(&self, lsn: Lsn) {
        self.data.memtable.write().unwrap().retire(lsn, &self.data.trees);
    }

    /// Returns the memtable's versions that the snapshots from `first_lsn` to `last_lsn` see, by key and then by LSN.
    pub(super) fn list_recent(&self, first_lsn: Lsn, last_lsn: Lsn) -> Vec<(InlineKey, Version)> {
        let (mut found, mut from) = (Vec::new(), Bound::<InlineKey>::Unbounded);
        loop {
            let memtable = self.data.memtable.read().unwrap();
            let mut rows = memtable.rows.range((from, Bound::Unbounded));
            for (key, versions) in rows.by_ref().take(ROWS_PER_LOCK) {
                let [first, end] = [first_lsn, last_lsn].map(|lsn| versions.partition_point(|it| it.lsn <= lsn));
                found.extend(versions[first.saturating_sub(1)..end].iter().map(|it| (key.clone(), it.clone())));
            }
            let Some((key, _)) = rows.next() else { return found };
            from = Bound::Included(key.clone());
        }
    }
}

/// Returns the definition of a table that has had no other.
pub fn define_first(schema: Schema) -> Result<Definition> {
    let history = History::new(&schema);
    Definition::new(schema, history)
}

/// A table's committed rows as of an LSN.
#[derive(Clone)]
pub struct TableSnapshot {
    pub store: Arc<Store>,
    pub table: Arc<Table>,
    pub lsn: Lsn,
}
