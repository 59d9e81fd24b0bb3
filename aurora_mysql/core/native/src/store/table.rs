//! A table in the store. Its rows outlive its definitions.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};

use super::definition::{Definition, History, IndexId};
use super::estimates::EstimateCache;
use super::memtable::{Memtable, find_visible};
use super::record::{Bytes, Schema};
use crate::error::Result;
use crate::ids::Lsn;
use crate::inline_key::InlineKey;

/// A background thread releases a memtable's lock after this many rows, so that statements wait only briefly.
pub const ROWS_PER_LOCK: usize = 256;

pub struct TableData {
    /// The table's number in the file.
    pub id: u64,
    pub memtable: RwLock<Memtable>,
    /// The trees in which loads and builds sort entries.
    pub temporary_trees: Mutex<Vec<IndexId>>,
    /// The next flush deletes these trees: temporary ones, and indexes that a schema change has removed.
    pub dropped_trees: Mutex<Vec<IndexId>>,
    pub is_loading: AtomicBool,
    pub is_dropped: AtomicBool,
    pub has_exact_indexes: AtomicBool,
}

/// One definition of a table. It can't be read once a later one has replaced it.
pub struct Table {
    pub(super) data: Arc<TableData>,
    pub definition: Definition,
    /// The indexes that scans must not use yet.
    pub(super) unbuilt: RwLock<BTreeSet<IndexId>>,
    /// While an index is being filled, the primary keys that flushes have written. Those flushes write all of
    /// their entries and the filler none, so the index has no outdated entry, and a search need not read the rows.
    pub(super) flushed_keys: Mutex<Option<BTreeSet<InlineKey>>>,
    is_replaced: AtomicBool,
    pub(super) estimates: EstimateCache,
}

impl Table {
    pub(super) fn new(id: u64, definition: Definition, is_loading: bool) -> Self {
        let memtable = RwLock::new(Memtable::new(definition.history.list_index_ids()));
        let (temporary_trees, dropped_trees, is_dropped) = Default::default();
        let (is_loading, has_exact_indexes) = (is_loading.into(), definition.history.has_exact_indexes.into());
        let data =
            TableData { id, memtable, temporary_trees, dropped_trees, is_loading, is_dropped, has_exact_indexes };
        Self::over(Arc::new(data), definition)
    }

    fn over(data: Arc<TableData>, definition: Definition) -> Self {
        let unbuilt = definition.history.unbuilt.clone();
        let is_unfilled = |id| data.is_loading.load(SeqCst) || unbuilt.contains(&id);
        let flushed_keys = definition.list_index_ids().skip(1).any(is_unfilled).then(BTreeSet::new).into();
        Self {
            data,
            unbuilt: unbuilt.into(),
            flushed_keys,
            definition,
            is_replaced: false.into(),
            estimates: EstimateCache::default(),
        }
    }

    /// Returns the next definition of the same rows, which snapshots from `lsn` on may read.
    pub(super) fn replace(&self, definition: Definition, lsn: Lsn) -> Self {
        self.is_replaced.store(true, SeqCst);
        self.data.memtable.write().unwrap().set_shapes(definition.history.list_index_ids());
        self.raise_min_lsn(lsn);
        Self::over(self.data.clone(), definition)
    }

    pub fn schema(&self) -> &Schema {
        &self.definition.schema
    }

    /// Returns the history, without the builds that have ended since the definition was made.
    pub fn describe(&self) -> History {
        let mut history = self.definition.history.clone();
        history.unbuilt.clone_from(&self.unbuilt.read().unwrap());
        history.has_exact_indexes = self.has_exact_indexes();
        let ambiguous = (1..self.schema().indexes.len()).filter(|&number| self.schema().is_ambiguous(number));
        history.ambiguous = ambiguous.map(|number| self.definition.get_index_id(number)).collect();
        history
    }

    pub fn has_exact_indexes(&self) -> bool {
        self.data.has_exact_indexes.load(SeqCst)
    }

    pub fn is_built(&self, number: usize) -> bool {
        number == 0 || !self.unbuilt.read().unwrap().contains(&self.definition.get_index_id(number))
    }

    /// Returns false once the table was dropped or has a later definition.
    pub fn is_current(&self) -> bool {
        !self.is_replaced.load(SeqCst) && !self.data.is_dropped.load(SeqCst)
    }

    /// Makes the table readable by snapshots at or after `min_lsn`.
    pub fn finish_load(&self, min_lsn: Lsn) {
        self.raise_min_lsn(min_lsn);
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
        let mut memtable = self.data.memtable.write().unwrap();
        memtable.min_lsn = memtable.min_lsn.max(lsn);
    }

    /// Returns the memtable's records as of `lsn` in key order, and the LSN of the newest one.
    pub(super) fn list_recent(&self, lsn: Lsn) -> (Vec<(InlineKey, Bytes)>, Lsn) {
        let (mut writes, mut newest_lsn, mut from) = (Vec::new(), Lsn(0), Bound::<InlineKey>::Unbounded);
        loop {
            let memtable = self.data.memtable.read().unwrap();
            let mut rows = memtable.rows.range((from, Bound::Unbounded));
            for (key, versions) in rows.by_ref().take(ROWS_PER_LOCK) {
                if let Some(version) = find_visible(versions, lsn) {
                    newest_lsn = newest_lsn.max(version.lsn);
                    writes.push((key.clone(), version.record.clone()));
                }
            }
            let Some((key, _)) = rows.next() else { return (writes, newest_lsn) };
            from = Bound::Included(key.clone());
        }
    }
}

/// Returns the definition of a table that has had no other.
pub fn define_first(schema: Schema) -> Result<Definition> {
    let history = History::new(&schema);
    Definition::new(schema, history)
}
