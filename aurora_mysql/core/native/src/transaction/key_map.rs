//! Finds a table's changes in memory by their keys. Bulk writes have ascending keys, which need no tree.

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound::{Excluded, Included};

use super::table_writes::Slot;
use crate::values::inline_key::InlineKey;

#[derive(Default)]
pub struct KeyMap {
    /// The keys that were greater than all others when they were added.
    appended: Vec<(InlineKey, Slot)>,
    others: BTreeMap<InlineKey, Slot>,
}

impl KeyMap {
    pub fn get_greatest(&self) -> Option<&InlineKey> {
        self.appended.last().map(|(key, _)| key)
    }

    pub fn get(&self, key: &InlineKey) -> Option<Slot> {
        if self.get_greatest()? < key {
            return None;
        }
        match self.appended.binary_search_by(|(other, _)| other.cmp(key)) {
            Ok(at) => Some(self.appended[at].1),
            Err(_) => self.others.get(key).copied(),
        }
    }

    /// Adds a key that the map doesn't have.
    pub fn push(&mut self, key: InlineKey, slot: Slot) {
        if self.get_greatest().is_none_or(|greatest| *greatest < key) {
            self.appended.push((key, slot));
        } else {
            self.others.insert(key, slot);
        }
    }

    /// Removes `key`, which must be the one that was added last.
    pub fn pop(&mut self, key: &InlineKey) {
        if self.appended.pop_if(|(greatest, _)| greatest == key).is_none() {
            self.others.remove(key);
        }
    }

    /// Returns the entries from `low` to before `high`.
    pub fn search(&self, low: &[u8], high: &[u8], backwards: bool) -> Entries<'_> {
        let [start, end] = [low, high].map(|bound| self.appended.partition_point(|(key, _)| **key < *bound));
        let appended = self.appended.get(start..end).unwrap_or_default();
        Entries { appended, ..Entries::search_tree(&self.others, low, high, backwards) }
    }
}

/// Iterates over a range of keys in one direction.
#[derive(Default)]
pub struct Entries<'a> {
    appended: &'a [(InlineKey, Slot)],
    others: btree_map::Range<'a, InlineKey, Slot>,
    next_other: Option<(&'a InlineKey, &'a Slot)>,
    backwards: bool,
}

impl<'a> Entries<'a> {
    pub fn search_tree(tree: &'a BTreeMap<InlineKey, Slot>, low: &[u8], high: &[u8], backwards: bool) -> Self {
        let others =
            if low < high { tree.range::<[u8], _>((Included(low), Excluded(high))) } else { Default::default() };
        Self { others, backwards, ..Self::default() }
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = (&'a InlineKey, Slot);

    fn next(&mut self) -> Option<Self::Item> {
        let backwards = self.backwards;
        if self.next_other.is_none() {
            self.next_other = if backwards { self.others.next_back() } else { self.others.next() };
        }
        let appended = if backwards { self.appended.last() } else { self.appended.first() };
        let is_first = |(key, _): &mut (&InlineKey, _)| appended.is_none_or(|(other, _)| (*key < other) != backwards);
        if let Some((key, &slot)) = self.next_other.take_if(is_first) {
            return Some((key, slot));
        }
        let (key, slot) = if backwards { self.appended.split_off_last() } else { self.appended.split_off_first() }?;
        Some((key, *slot))
    }
}

#[test]
fn appended_and_other_keys_are_found_in_order() {
    let make_key = |byte: u8| InlineKey::concat(&[&[byte]]);
    let mut map = KeyMap::default();
    for byte in [3, 5, 1, 4, 8, 7, 9, 2] {
        map.push(make_key(byte), byte.into());
    }
    map.pop(&make_key(2));
    map.pop(&make_key(9));
    let list = |low, high, backwards| map.search(&[low], &[high], backwards).map(|it| it.1).collect::<Vec<_>>();
    assert_eq!(list(0, 10, false), [1, 3, 4, 5, 7, 8]);
    assert_eq!(list(3, 8, true), [7, 5, 4, 3]);
    assert!(list(8, 3, false).is_empty());
    assert_eq!([2, 4, 5, 9].map(|byte| map.get(&make_key(byte))), [None, Some(4), Some(5), None]);
}
