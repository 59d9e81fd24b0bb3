//! A Bloom filter that one thread extends while others search it. All bits of a key are in one word.

use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use foldhash::quality::FixedState;

/// This gives about 1% of false positives.
const KEYS_PER_WORD: usize = 5;
const BITS_PER_KEY: u64 = 5;

pub struct BloomFilter(Box<[AtomicU64]>);

#[derive(Clone, Copy)]
pub struct KeyHash {
    hash: u64,
    bits: u64,
}

impl KeyHash {
    pub fn new(key: &[u8]) -> Self {
        let hash = FixedState::default().hash_one(key);
        Self { hash, bits: (0..BITS_PER_KEY).fold(0, |bits, number| bits | 1 << (hash >> (6 * number) & 63)) }
    }
}

impl BloomFilter {
    pub fn new(keys: usize) -> Self {
        Self((0..=keys / KEYS_PER_WORD).map(|_| AtomicU64::new(0)).collect())
    }

    pub fn compute_bytes(keys: usize) -> usize {
        keys / KEYS_PER_WORD * size_of::<u64>()
    }

    /// Returns the number of keys beyond which false positives become frequent.
    pub fn capacity(&self) -> usize {
        self.0.len() * KEYS_PER_WORD
    }

    pub fn insert(&self, key: KeyHash) {
        let word = self.find_word(key);
        word.store(word.load(Relaxed) | key.bits, Relaxed);
    }

    pub fn may_contain(&self, key: KeyHash) -> bool {
        self.find_word(key).load(Relaxed) & key.bits == key.bits
    }

    fn find_word(&self, key: KeyHash) -> &AtomicU64 {
        &self.0[((u128::from(key.hash) * self.0.len() as u128) >> 64) as usize]
    }
}
