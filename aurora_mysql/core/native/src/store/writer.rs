//! Changes the trees in the store's file.

use std::ops::Bound;

use redb::{ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction};

use super::partitions::{MAX_PARTITIONS, Partition, Partitions, TreeId};
use super::trees::Slice;
use crate::base::error::Result;

pub type BTreeMut<'a> = redb::Table<'a, Slice, Slice>;
/// A key and its value.
pub type Pair<'a> = (&'a [u8], &'a [u8]);

/// A bulk write adds no partition to a smaller tree, and none for fewer keys.
const MIN_PARTITIONED_KEYS: usize = if cfg!(test) { 50 } else { 20_000 };
const MIN_PARTITION_KEYS: usize = if cfg!(test) { 5 } else { 1000 };
/// `insert_with_room` leaves about this much of each page of 4 KiB free.
const ROOM_BYTES: usize = 500;
const FILLED_BYTES: usize = 3500;
/// After this many keys that exist, the next one is written without a search first.
const MIN_HITS: usize = if cfg!(test) { 1 } else { 8 };
const PAIR_OVERHEAD_BYTES: usize = 8;

/// A transaction of redb, and the partitions that the file will have after it.
pub struct Writer {
    pub transaction: WriteTransaction,
    pub partitions: Partitions,
    pub filter_limit_bytes: usize,
    pub file_bytes: u64,
}

impl Writer {
    pub fn open(&self, id: TreeId, partition: u64) -> Result<BTreeMut<'_>> {
        Ok(self.transaction.open_table(TableDefinition::new(&id.name(partition)))?)
    }

    pub fn delete_partition(&self, id: TreeId, partition: u64) -> Result<()> {
        self.transaction.delete_table(TableDefinition::<Slice, Slice>::new(&id.name(partition)))?;
        Ok(())
    }

    /// Opens a tree to change the keys that it has.
    pub fn open_existing(&self, id: TreeId) -> Result<ExistingKeys<'_>> {
        let mut parts = Vec::new();
        for partition in self.partitions.get(id) {
            let tree = self.open(id, partition.number)?;
            let last_key = tree.last()?.map(|(key, _)| key.value().to_vec());
            parts.extend(last_key.map(|last_key| (partition, last_key, tree)));
        }
        parts.sort_by_key(|(partition, ..)| partition.filter.is_none());
        Ok(ExistingKeys { id, parts, hits: 0 })
    }

    /// Adds ascending keys. A tree of one partition keeps those that it has, and any other tree must lack them.
    ///
    /// A bulk write passes `later_keys`, the number of keys that may follow these in order.
    pub fn insert(&mut self, id: TreeId, pairs: &[Pair], later_keys: Option<usize>) -> Result<()> {
        if pairs.is_empty() {
            return Ok(());
        }
        if let Some(later_keys) = later_keys
            && self.needs_partition(id, pairs)?
        {
            let partition = self.partitions.create(id, pairs.len() + later_keys, self.filter_limit_bytes);
            self.partitions.get_mut(id).push(partition);
        }
        let partition = self.partitions.get(id).last().expect("a tree has a partition");
        let mut tree = self.open(id, partition.number)?;
        add_to_filter(id, partition, pairs);
        let (inside, after) = split_at_end(&tree, pairs)?;
        insert_missing(&mut tree, inside, |_| Ok(()))?;
        append(&mut tree, after.iter().copied())
    }

    fn needs_partition(&self, id: TreeId, pairs: &[Pair]) -> Result<bool> {
        let partitions = self.partitions.get(id);
        let Some(last) = partitions.last().filter(|_| partitions.len() < MAX_PARTITIONS) else { return Ok(false) };
        let tree = self.open(id, last.number)?;
        let (keys, scattered) = (tree.len()? as usize, split_at_end(&tree, pairs)?.0.len());
        let is_filter_full = last.filter.as_ref().is_some_and(|filter| keys + pairs.len() > 3 * filter.capacity() / 2);
        let is_large = partitions.len() > 1 || keys >= MIN_PARTITIONED_KEYS;
        Ok(is_large && MIN_PARTITION_KEYS <= if is_filter_full { pairs.len() } else { scattered })
    }
}

pub struct ExistingKeys<'a> {
    id: TreeId,
    /// The partitions that are not empty, each with its last key.
    parts: Vec<(&'a Partition, Vec<u8>, BTreeMut<'a>)>,
    /// The number of keys that were found in the first partition since one was not.
    hits: usize,
}

impl ExistingKeys<'_> {
    /// Replaces the value of a key, or with `None` removes the key. Returns false, having done nothing, if it is absent.
    pub fn replace(&mut self, key: &[u8], value: Option<&[u8]>, old: &mut Vec<u8>) -> Result<bool> {
        let (hash, hits) = (self.id.hash(key), std::mem::take(&mut self.hits));
        for (number, (partition, last_key, tree)) in self.parts.iter_mut().enumerate() {
            if !partition.may_contain(hash) || key > &last_key[..] {
                continue;
            }
            let found = match value {
                None => tree.remove(key)?,
                Some(_) if (number > 0 || hits < MIN_HITS) && tree.get(key)?.is_none() => continue,
                Some(value) => tree.insert(key, value)?,
            };
            if found.map(|found| found.value().clone_into(old)).is_some() {
                self.hits = if number == 0 { hits + 1 } else { 0 };
                return Ok(true);
            }
            if value.is_some() {
                tree.remove(key)?;
            }
        }
        Ok(false)
    }
}

pub fn add_to_filter(id: TreeId, partition: &Partition, pairs: &[Pair]) {
    if let Some(filter) = &partition.filter {
        pairs.iter().for_each(|(key, _)| filter.insert(id.hash(key)));
    }
}

/// Splits sorted pairs into those up to the tree's last key and those after it, which are cheaper to append.
fn split_at_end<'a>(tree: &BTreeMut, pairs: &'a [Pair<'a>]) -> Result<(&'a [Pair<'a>], &'a [Pair<'a>])> {
    let count = tree.last()?.map_or(0, |(last, _)| pairs.partition_point(|pair| pair.0 <= last.value()));
    Ok(pairs.split_at(count))
}

pub fn append<'a>(tree: &mut BTreeMut, pairs: impl Iterator<Item = Pair<'a>>) -> Result<()> {
    let mut cursor = tree.upper_bound_mut(Bound::<&[u8]>::Unbounded)?;
    for (key, value) in pairs {
        cursor.insert_before(key, value)?;
    }
    Ok(cursor.close()?)
}

/// Inserts the ascending `pairs` whose keys the tree lacks, and passes the tree's values of the others to `check`.
///
/// One cursor serves each run of pairs between two existing keys. That is several times as fast as single insertions.
pub fn insert_missing(tree: &mut BTreeMut, mut pairs: &[Pair], check: impl Fn(&[u8]) -> Result<()>) -> Result<()> {
    while let Some(&(first, first_value)) = pairs.first() {
        let mut cursor = tree.lower_bound_mut(Bound::Included(first))?;
        let count = match cursor.peek_next()? {
            Some((next, value)) if next.value() == first => check(value.value()).map(|()| 0)?,
            Some((next, _)) => pairs.iter().take_while(|pair| pair.0 < next.value()).count(),
            None => pairs.len(),
        };
        if count == 1 {
            // The cursor would rebuild the page and its parent.
            cursor.close()?;
            tree.insert(first, first_value)?;
        } else {
            pairs[..count].iter().try_for_each(|(key, value)| cursor.insert_before(key, value))?;
            cursor.close()?;
        }
        pairs = &pairs[count.max(1)..];
    }
    Ok(())
}

/// Like `insert_missing`, but leaves room in the pages that it appends.
///
/// redb fills those pages completely, so a few percent more scattered keys would split them all, and double the tree. It has
/// no fill factor, so one value in each page is first written with padding.
pub fn insert_with_room(tree: &mut BTreeMut, pairs: &[Pair], check: impl Fn(&[u8]) -> Result<()>) -> Result<()> {
    let (inside, after) = split_at_end(tree, pairs)?;
    insert_missing(tree, inside, check)?;
    let (mut cursor, mut padded, mut filled_bytes) = (tree.upper_bound_mut(Bound::<&[u8]>::Unbounded)?, Vec::new(), 0);
    for &(key, value) in after {
        let size_bytes = key.len() + value.len() + PAIR_OVERHEAD_BYTES;
        filled_bytes += if size_bytes <= ROOM_BYTES { size_bytes } else { 0 };
        if filled_bytes < FILLED_BYTES {
            cursor.insert_before(key, value)?;
            continue;
        }
        cursor.insert_before(key, &[0; 2 * ROOM_BYTES][..value.len() + ROOM_BYTES])?;
        padded.push((key, value));
        filled_bytes -= FILLED_BYTES;
    }
    cursor.close()?;
    Ok(padded.into_iter().try_for_each(|(key, value)| tree.insert(key, value).map(drop))?)
}
