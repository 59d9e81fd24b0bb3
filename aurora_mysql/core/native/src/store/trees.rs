//! The B-trees in the store's file: one for each index of each table.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex};

use redb::{ReadOnlyTable, ReadTransaction, ReadableTable, TableDefinition, TableError, TableHandle, WriteTransaction};

use super::definition::{Definition, IndexId};
use super::record::{Bytes, Record, join_entry, split_entry};
use crate::error::{Error, Result};
use crate::inline_key::InlineKey;

type Slice = &'static [u8];
pub type Tree = ReadOnlyTable<Slice, Slice>;
pub type TreeMut<'a> = redb::Table<'a, Slice, Slice>;

/// A table's number in the store, and the id of one of its indexes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TreeId(pub u64, pub IndexId);

impl TreeId {
    fn name(self) -> String {
        format!("{}.{}", self.0, self.1)
    }

    fn parse(name: &str) -> Option<Self> {
        let (table, index) = name.split_once('.')?;
        Some(Self(table.parse().ok()?, index.parse().ok()?))
    }

    pub fn open(self, transaction: &WriteTransaction) -> Result<TreeMut<'_>> {
        Ok(transaction.open_table(TableDefinition::new(&self.name()))?)
    }

    pub fn delete(self, transaction: &WriteTransaction) -> Result<()> {
        transaction.delete_table(TableDefinition::<Slice, Slice>::new(&self.name()))?;
        Ok(())
    }
}

/// The file as of one write. All readers share it, so that a statement opens no redb transaction.
pub struct Snapshot {
    transaction: ReadTransaction,
    trees: Mutex<BTreeMap<TreeId, Option<Arc<Tree>>>>,
}

impl Snapshot {
    pub fn new(transaction: ReadTransaction) -> Arc<Self> {
        Arc::new(Self { transaction, trees: Mutex::default() })
    }

    /// Returns a tree, or `None` if nothing was ever written to it.
    pub fn tree(&self, id: TreeId) -> Result<Option<Arc<Tree>>> {
        let mut trees = self.trees.lock().unwrap();
        if let Some(tree) = trees.get(&id) {
            return Ok(tree.clone());
        }
        let tree = self.open(&id.name())?.map(Arc::new);
        trees.insert(id, tree.clone());
        Ok(tree)
    }

    pub fn open(&self, name: &str) -> Result<Option<Tree>> {
        match self.transaction.open_table(TableDefinition::new(name)) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            opened => Ok(Some(opened?)),
        }
    }

    /// Returns the trees of all tables.
    pub fn list_trees(&self) -> Result<Vec<TreeId>> {
        Ok(self.transaction.list_tables()?.filter_map(|tree| TreeId::parse(tree.name())).collect())
    }
}

/// An index entry, and whether it is inserted rather than removed.
type EntryChange = (InlineKey, bool);

/// Collects the changes to a table's secondary indexes, to write them in key order.
pub struct IndexChanges<'a> {
    definition: &'a Definition,
    by_index: Vec<Vec<EntryChange>>,
    /// The indexes may lack the entries of replaced records.
    is_filling: bool,
}

impl<'a> IndexChanges<'a> {
    pub fn new(definition: &'a Definition, is_filling: bool) -> Self {
        Self { definition, by_index: vec![Vec::new(); definition.schema.indexes.len() - 1], is_filling }
    }

    /// A record whose key can't be computed has no entry. It fails the index's build unless it is replaced before.
    fn replace(&mut self, key: &[u8], old: Record, new: Record) {
        for (changes, number) in self.by_index.iter_mut().zip(1..) {
            let [old, new] = [old, new].map(|it| self.definition.read_index_keys(it, number).unwrap_or_default());
            let mut old_keys = old.iter().peekable();
            for index_key in new.iter() {
                while let Some(removed) = old_keys.next_if(|&old_key| old_key < index_key) {
                    changes.push((join_entry(removed, key), false));
                }
                if old_keys.next_if_eq(&index_key).is_none() || self.is_filling {
                    changes.push((join_entry(index_key, key), true));
                }
            }
            changes.extend(old_keys.map(|removed| (join_entry(removed, key), false)));
        }
    }

    pub fn write(self, transaction: &WriteTransaction, table: u64) -> Result<()> {
        for (mut changes, number) in self.by_index.into_iter().zip(1..).filter(|(changes, _)| !changes.is_empty()) {
            changes.sort_unstable();
            let mut tree = TreeId(table, self.definition.get_index_id(number)).open(transaction)?;
            let (inside, after) = split_at_end(&tree, &changes, |change| &change.0)?;
            // New rows add runs of entries to the frequent terms of an inverted index.
            for run in inside.chunk_by(|one, next| one.1 && next.1 && split_entry(&one.0).0 == split_entry(&next.0).0) {
                match run {
                    [(entry, false)] => drop(tree.remove(&**entry)?),
                    [(entry, true)] => drop(tree.insert(&**entry, &[][..])?),
                    _ => insert_missing(&mut tree, run, |(entry, _)| (entry, &[]), |_| Ok(()))?,
                }
            }
            append(&mut tree, after.iter().filter(|change| change.1).map(|(entry, _)| (&**entry, &[][..])))?;
        }
        Ok(())
    }
}

/// Splits sorted items into those up to the tree's last key and those after it, which are cheaper to append.
fn split_at_end<'a, T>(tree: &TreeMut, items: &'a [T], key: impl Fn(&T) -> &[u8]) -> Result<(&'a [T], &'a [T])> {
    let count = tree.last()?.map_or(0, |(last, _)| items.partition_point(|item| key(item) <= last.value()));
    Ok(items.split_at(count))
}

pub fn append<'a>(tree: &mut TreeMut, entries: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Result<()> {
    let mut cursor = tree.upper_bound_mut(Bound::<&[u8]>::Unbounded)?;
    for (key, value) in entries {
        cursor.insert_before(key, value)?;
    }
    Ok(cursor.close()?)
}

/// Inserts the ascending `items` whose keys the tree lacks, and passes the tree's values of the others to `check`.
///
/// One cursor serves each run of items between two existing keys. That is several times as fast as single insertions.
fn insert_missing<T>(
    tree: &mut TreeMut,
    mut items: &[T],
    split: impl Fn(&T) -> (&[u8], &[u8]),
    check: impl Fn(&[u8]) -> Result<()>,
) -> Result<()> {
    while let Some(first) = items.first() {
        let mut cursor = tree.lower_bound_mut(Bound::Included(split(first).0))?;
        let count = match cursor.peek_next()? {
            Some((next, value)) if next.value() == split(first).0 => check(value.value()).map(|()| 0)?,
            Some((next, _)) => items.iter().take_while(|item| split(item).0 < next.value()).count(),
            None => items.len(),
        };
        items[..count].iter().map(&split).try_for_each(|(key, value)| cursor.insert_before(key, value))?;
        cursor.close()?;
        items = &items[count.max(1)..];
    }
    Ok(())
}

pub fn insert_entries(transaction: &WriteTransaction, id: TreeId, entries: &[&[u8]]) -> Result<()> {
    insert_missing(&mut id.open(transaction)?, entries, |entry| (entry, &[]), |_| Ok(()))
}

pub const DUPLICATE_KEY: Error = Error::Unstorable("several rows have the same primary key");

/// Writes loaded records with distinct, ascending keys. They never replace a committed one.
pub fn insert_loaded(transaction: &WriteTransaction, table: u64, writes: &[(&[u8], &[u8])]) -> Result<()> {
    let check = |existing: &[u8]| if Record(existing).is_loaded() { Err(DUPLICATE_KEY) } else { Ok(()) };
    insert_missing(&mut TreeId(table, 0).open(transaction)?, writes, |write| *write, check)
}

/// Writes committed records with distinct, ascending keys, and adds what the indexes need to `changes`.
///
/// While `is_loading`, deleted rows leave tombstones, which keep the load from bringing them back.
pub fn write_records(
    transaction: &WriteTransaction,
    table: u64,
    changes: &mut IndexChanges,
    writes: &[(InlineKey, Bytes)],
    is_loading: bool,
) -> Result<()> {
    let mut rows = TreeId(table, 0).open(transaction)?;
    let is_stored = |record: &[u8]| is_loading || !Record(record).is_deleted();
    let (inside, after) = split_at_end(&rows, writes, |write| &write.0)?;
    for (key, record) in inside {
        let old = if is_stored(record) { rows.insert(&**key, &**record)? } else { rows.remove(&**key)? };
        changes.replace(key, old.as_ref().map_or(Record::TOMBSTONE, |old| Record(old.value())), Record(record));
    }
    for (key, record) in after {
        changes.replace(key, Record::TOMBSTONE, Record(record));
    }
    append(&mut rows, after.iter().map(|(key, record)| (&**key, &**record)).filter(|(_, record)| is_stored(record)))
}
