//! Reads the trees in the store's file: one for each index of each table.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex};

use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata, StorageError, TableDefinition,
    TableError, TableHandle,
};

use super::entry_codec::EntryCodec;
use super::partitions::{Partition, Partitions, TreeId};
use crate::base::error::Result;
use crate::values::key;

pub type Slice = &'static [u8];
type BTree = ReadOnlyTable<Slice, Slice>;

/// The range of all keys.
pub const EVERYTHING: Range<&[u8]> = &[]..&key::AFTER_PREFIX;

/// The file as of one write. All readers share it, so that a statement opens no redb transaction.
pub struct Snapshot {
    transaction: ReadTransaction,
    pub partitions: Partitions,
    trees: Mutex<BTreeMap<TreeId, Arc<Tree>>>,
}

impl Snapshot {
    pub fn new(transaction: ReadTransaction, partitions: Partitions) -> Self {
        Self { transaction, partitions, trees: Mutex::default() }
    }

    pub fn tree(&self, id: TreeId) -> Result<Arc<Tree>> {
        if let Some(tree) = self.trees.lock().unwrap().get(&id) {
            return Ok(tree.clone());
        }
        // Opening may read the disk, so it holds no lock.
        let tree = Arc::new(self.open_partitions(id, self.partitions.get(id))?);
        self.trees.lock().unwrap().insert(id, tree.clone());
        Ok(tree)
    }

    pub fn open_partitions(&self, id: TreeId, partitions: &[Partition]) -> Result<Tree> {
        let mut parts = Vec::with_capacity(partitions.len());
        for partition in partitions {
            parts.extend(self.open(&id.name(partition.number))?.map(|tree| (partition.clone(), Arc::new(tree))));
        }
        // A partition without a filter costs a search, which a hit in another partition saves.
        parts.sort_by_key(|(partition, _)| partition.filter.is_none());
        Ok(Tree { id, parts })
    }

    /// Returns one of redb's B-trees, or `None` if nothing was ever written to it.
    pub fn open(&self, name: &str) -> Result<Option<BTree>> {
        match self.transaction.open_table(TableDefinition::new(name)) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            opened => Ok(Some(opened?)),
        }
    }

    /// Returns the partitions of all trees.
    pub fn list_trees(&self) -> Result<Vec<(TreeId, u64)>> {
        Ok(self.transaction.list_tables()?.filter_map(|tree| TreeId::parse(tree.name())).collect())
    }
}

/// The union of some partitions.
pub struct Tree {
    id: TreeId,
    parts: Vec<(Partition, Arc<BTree>)>,
}

/// The result of a visitor: whether it wants more keys.
type Visit<E> = std::result::Result<bool, E>;

impl Tree {
    pub fn count_keys(&self) -> Result<usize> {
        self.parts.iter().map(|(_, tree)| Ok(tree.len()? as usize)).sum()
    }

    /// Returns the keys of both trees. A walk visits a common key once, with either value.
    pub fn unite(&self, other: &Self) -> Self {
        Self { id: self.id, parts: [&self.parts[..], &other.parts].concat() }
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> redb::Result<Option<AccessGuard<'_, Slice>>> {
        if let [(_, only)] = &self.parts[..] {
            return only.get(key);
        }
        let hash = self.id.hash(key);
        let mut candidates = self.parts.iter().filter(|(partition, _)| partition.may_contain(hash));
        candidates.find_map(|(_, tree)| tree.get(key).transpose()).transpose()
    }

    /// Like `walk`, but for the entries of an index, which `codec` may have shortened.
    pub fn walk_entries<E: From<StorageError>>(
        &self,
        codec: Option<&EntryCodec>,
        range: Range<&[u8]>,
        backwards: bool,
        mut visit: impl FnMut(&[u8], &[u8]) -> Visit<E>,
    ) -> Visit<E> {
        let [mut start, mut end, mut entry] = [const { Vec::new() }; 3];
        let range = match codec {
            Some(codec) => codec.encode(range.start, &mut start)..codec.encode(range.end, &mut end),
            None => range,
        };
        self.walk(range, backwards, |key, value| visit(codec.map_or(key, |codec| codec.decode(key, &mut entry)), value))
    }

    /// Passes the keys of a range and their values to `visit` until it returns false. Returns whether it accepted all.
    pub fn walk<E: From<StorageError>>(
        &self,
        range: Range<&[u8]>,
        backwards: bool,
        mut visit: impl FnMut(&[u8], &[u8]) -> Visit<E>,
    ) -> Visit<E> {
        let [(_, only)] = &self.parts[..] else { return self.walk_partitions(range, backwards, &mut visit) };
        let mut cursor = only.lower_bound(Bound::Included(if backwards { range.end } else { range.start }))?;
        loop {
            // The guards are large, so they stay where redb has put them.
            let next = if backwards { cursor.prev() } else { cursor.next() };
            let Ok(Some((key, value))) = &next else { return Ok(next.map(|_| true)?) };
            if is_past(&range, backwards, key.value()) {
                return Ok(true);
            }
            if !visit(key.value(), value.value())? {
                return Ok(false);
            }
        }
    }

    #[allow(clippy::type_complexity)]
    fn walk_partitions<E: From<StorageError>>(
        &self,
        range: Range<&[u8]>,
        backwards: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit<E>,
    ) -> Visit<E> {
        let searched = key::take_prefix(range.start, 1).filter(|first| self.id.1 > 0 && range.end.starts_with(first));
        let (hash, start) = (searched.map(|it| self.id.hash(it)), if backwards { range.end } else { range.start });
        let parts = self.parts.iter().filter(|(partition, _)| hash.is_none_or(|hash| partition.may_contain(hash)));
        let mut cursors: Vec<_> =
            parts.map(|(_, tree)| tree.lower_bound(Bound::Included(start))).collect::<redb::Result<_>>()?;
        let mut heads: Vec<_> = cursors.iter().map(|_| (Vec::new(), None)).collect();
        // `order` has the cursors that stand at a key, with the earliest key last. `behind` has those that must move on.
        let (mut order, mut behind) = (Vec::<usize>::new(), Vec::from_iter(0..cursors.len()));
        loop {
            while let Some(at) = behind.pop() {
                let next = if backwards { cursors[at].prev() } else { cursors[at].next() };
                let Some((key, value)) = next? else { continue };
                let key = key.value();
                if is_past(&range, backwards, key) {
                    continue;
                }
                let compare = |other: &[u8]| if backwards { other.cmp(key) } else { key.cmp(other) };
                match order.binary_search_by(|&other| compare(&heads[other].0)) {
                    Ok(_) => behind.push(at),
                    Err(place) => order.insert(place, at),
                }
                key.clone_into(&mut heads[at].0);
                heads[at].1 = Some(value);
            }
            let Some(at) = order.pop() else { return Ok(true) };
            let (key, value) = &heads[at];
            if !visit(key, value.as_ref().expect("the cursor stands at a key").value())? {
                return Ok(false);
            }
            behind.push(at);
        }
    }
}

#[inline]
fn is_past(range: &Range<&[u8]>, backwards: bool, key: &[u8]) -> bool {
    if backwards { key < range.start } else { key >= range.end }
}
