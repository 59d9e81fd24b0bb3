//! Sums of hashes, by which a flush or a merge proves its result before that replaces anything.
//!
//! The writer sums what it gets, and the caller derives the same sums from its input by other code. A row that was dropped,
//! replaced by an older version or revived changes one side. The writer refuses a repeated one, because keys must ascend.

use std::num::Wrapping;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::base::error::Error;

pub type Sum = Wrapping<u64>;

/// The files' descriptors have sums of this hash, so a change needs a new variant of `Content`.
#[inline]
pub fn hash_entry(key: &[u8], value: Option<&[u8]>) -> Sum {
    combine_hashes(xxh3_64(key), value.map_or(0, xxh3_64))
}

#[inline]
pub fn combine_hashes(first: u64, second: u64) -> Sum {
    Wrapping(xxh3_64_with_seed(&second.to_le_bytes(), first))
}

pub fn report_difference(what: &str) -> Error {
    Error::Storage(format!("the sums of hashes show that {what}, which is a bug or a fault of the memory"))
}

/// The sums of the newest version of each key.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct NewestSums {
    pub values: Sum,
    pub tombstones: Sum,
}

impl NewestSums {
    #[inline]
    pub fn add(&mut self, hash: Sum, is_tombstone: bool) {
        *(if is_tombstone { &mut self.tombstones } else { &mut self.values }) += hash;
    }
}

/// Sees each entry that a merge reads, and finds out on its own which of them the result must show.
pub struct MergeInputs {
    /// For each input, the sum of the entries that were read or kept.
    pub passed: Vec<Sum>,
    newest: NewestSums,
    key: Vec<u8>,
    /// The age of the newest input that has that key, the hash of its entry, and whether that is a tombstone.
    candidate: Option<(usize, Sum, bool)>,
}

impl MergeInputs {
    pub fn new(count: usize) -> Self {
        Self { passed: vec![Sum::default(); count], newest: NewestSums::default(), key: Vec::new(), candidate: None }
    }

    #[inline]
    pub fn add(&mut self, age: usize, key: &[u8], value: Option<&[u8]>) {
        let hash = hash_entry(key, value);
        self.passed[age] += hash;
        if self.key != key {
            self.end_key();
            key.clone_into(&mut self.key);
        }
        if self.candidate.is_none_or(|(newest_age, ..)| age < newest_age) {
            self.candidate = Some((age, hash, value.is_none()));
        }
    }

    fn end_key(&mut self) {
        if let Some((_, hash, is_tombstone)) = self.candidate.take() {
            self.newest.add(hash, is_tombstone);
        }
    }

    /// Returns the sums since the last call, which must come between two keys.
    pub fn take_newest(&mut self) -> NewestSums {
        self.end_key();
        std::mem::take(&mut self.newest)
    }
}
