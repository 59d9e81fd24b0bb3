//! Lists the partitions of each tree, and decides which of them to merge.
//!
//! A tree is usually one B-tree of redb. Inserting scattered keys into a large one rewrites a page for each key, so a bulk
//! write adds its sorted keys as another B-tree, a *partition*. No key is in two partitions of a tree, and each is changed
//! and removed where it is. There are thus no versions to reconcile, and a merge may stop at any point.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::definition::IndexId;
use crate::base::bloom::{BloomFilter, KeyHash};
use crate::values::key;

/// While bulk writes continue, this many partitions of similar size are merged.
const FAN_IN: usize = if cfg!(test) { 4 } else { 16 };
/// If the merges fall this far behind, bulk writes insert into an existing partition.
pub const MAX_PARTITIONS: usize = 4 * FAN_IN;
/// A partition that is this many times as large as all others together takes their keys, instead of being rewritten.
const MIN_DOMINANCE: usize = if cfg!(test) { 8 } else { 16 };

/// A table's number in the store, and the id of one of its indexes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TreeId(pub u64, pub IndexId);

/// The partitions of this tree wait to be freed (`dropped.rs`), except for the first, which never has a B-tree.
pub const DROPPED: TreeId = TreeId(u64::MAX, 1);

impl TreeId {
    pub fn name(self, partition: u64) -> String {
        format!("{}.{}.{partition}", self.0, self.1)
    }

    pub fn parse(name: &str) -> Option<(Self, u64)> {
        let mut parts = name.split('.');
        Some((Self(parts.next()?.parse().ok()?, parts.next()?.parse().ok()?), parts.next()?.parse().ok()?))
    }

    /// Returns what the filters have of a key: all of a primary key, and otherwise the first column.
    pub fn hash(self, key: &[u8]) -> KeyHash {
        KeyHash::new(if self.1 == 0 { key } else { key::take_prefix(key, 1).unwrap_or(key) })
    }
}

#[derive(Clone, Default)]
pub struct Partition {
    pub number: u64,
    /// Filters exist only in memory, and only while they fit their share of it.
    pub filter: Option<Arc<BloomFilter>>,
    /// The partition into which a running merge moves this one's keys. That partition names itself.
    pub target: Option<u64>,
}

impl Partition {
    pub fn may_contain(&self, key: KeyHash) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.may_contain(key))
    }
}

/// Has the trees that consist of anything but partition 0. New keys go to the last partition of a list.
#[derive(Clone, Default)]
pub struct Partitions(pub Arc<BTreeMap<TreeId, Vec<Partition>>>);

impl Partitions {
    pub fn from_names(names: Vec<(TreeId, u64)>) -> Self {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for (id, number) in [(DROPPED, 0)].into_iter().chain(names) {
            all.entry(id).or_default().push(Partition { number, ..Partition::default() });
        }
        all.retain(|_, list| list.iter().any(|partition| partition.number > 0));
        Self(Arc::new(all))
    }

    /// Returns the name and the target of each partition whose keys are being moved.
    pub fn list_merges(&self) -> Vec<(String, u64)> {
        let all = self.0.iter().flat_map(|(id, list)| list.iter().map(move |partition| (id, partition)));
        all.filter_map(|(id, it)| Some((id.name(it.number), it.target.filter(|&to| to != it.number)?))).collect()
    }

    /// Continues a merge from `list_merges`. A partition that has never had a key may be missing.
    pub fn resume_merge(&mut self, id: TreeId, source: u64, target: u64) {
        let find = |number| self.get(id).iter().position(|partition| partition.number == number);
        if let (Some(source_at), Some(target_at)) = (find(source), find(target)) {
            let list = self.get_mut(id);
            (list[source_at].target, list[target_at].target) = (Some(target), Some(target));
            list.swap(0, target_at); // New keys in the target would keep the merge from appending.
        }
    }

    pub fn get(&self, id: TreeId) -> &[Partition] {
        static FIRST: [Partition; 1] = [Partition { number: 0, filter: None, target: None }];
        self.0.get(&id).map_or(&FIRST, |list| list)
    }

    pub fn get_mut(&mut self, id: TreeId) -> &mut Vec<Partition> {
        Arc::make_mut(&mut self.0).entry(id).or_insert_with(|| vec![Partition::default()])
    }

    pub fn remove(&mut self, id: TreeId) {
        if self.0.contains_key(&id) {
            Arc::make_mut(&mut self.0).remove(&id);
        }
    }

    /// Returns a tree's next partition. The filters of primary keys may take `limit_bytes`, and all others a third of that.
    pub fn create(&self, id: TreeId, keys: usize, limit_bytes: usize) -> Partition {
        let similar = self.0.iter().filter(|(other, _)| (other.1 == 0) == (id.1 == 0)).flat_map(|(_, list)| list);
        let used_keys: usize = similar.filter_map(|it| Some(it.filter.as_ref()?.capacity())).sum();
        let fits = BloomFilter::compute_bytes(used_keys + keys) < limit_bytes / if id.1 == 0 { 1 } else { 3 };
        let number = self.get(id).iter().map(|partition| partition.number + 1).max().unwrap_or(0);
        Partition { number, filter: fits.then(|| Arc::new(BloomFilter::new(keys))), target: None }
    }
}

/// The positions of the partitions to merge, and of the one among them that takes the others' keys, if it isn't a new one.
#[derive(Debug, PartialEq)]
pub struct MergePlan {
    pub members: Vec<usize>,
    pub target: Option<usize>,
}

/// Plans a merge of partitions, which are given as their sizes and positions.
pub fn plan_merge(mut sizes: Vec<(usize, usize)>, merges_all: bool) -> Option<MergePlan> {
    sizes.sort_unstable();
    let sum = |group: &[(usize, usize)]| group.iter().map(|(size, _)| size).sum::<usize>();
    let is_even = |group: &&[(usize, usize)]| 3 * group[FAN_IN - 1].0 <= sum(group);
    let group = if merges_all { &sizes[..] } else { sizes.windows(FAN_IN).find(is_even)? };
    let (largest, others) = group.split_last().filter(|(_, others)| !others.is_empty())?;
    let target = (largest.0 >= MIN_DOMINANCE * sum(others)).then_some(largest.1);
    Some(MergePlan { members: group.iter().map(|&(_, position)| position).collect(), target })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_partition_is_not_rewritten_for_small_ones() {
        let plan = |sizes: &[usize], merges_all| plan_merge(sizes.iter().copied().zip(0..).collect(), merges_all);
        assert_eq!(plan(&[900, 10, 10, 10], false), None);
        assert_eq!(plan(&[900, 9, 10, 11, 12], false), Some(MergePlan { members: vec![1, 2, 3, 4], target: None }));
        assert_eq!(plan(&[900, 10], true), Some(MergePlan { members: vec![1, 0], target: Some(0) }));
        assert_eq!(plan(&[900, 500], true), Some(MergePlan { members: vec![1, 0], target: None }));
        assert_eq!(plan(&[900], true), None);
    }
}
