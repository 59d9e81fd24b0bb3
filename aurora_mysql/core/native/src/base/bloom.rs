//! A Bloom filter that one thread extends while others search it. A key has one bit in each word of one cache line.

use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use foldhash::quality::FixedState;

/// Two bytes per key give about 0.1% of false positives, each of which may cost a read from the disk.
const KEYS_PER_BLOCK: usize = 32;
/// Multiplying by this odd number makes a hash's upper bits depend on those that don't select the block.
const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Default)]
#[repr(align(64))]
struct Block([AtomicU64; 8]);

pub struct BloomFilter(Box<[Block]>);

#[derive(Clone, Copy)]
pub struct KeyHash(u64);

impl KeyHash {
    pub fn new(key: &[u8]) -> Self {
        Self(FixedState::default().hash_one(key))
    }
}

impl BloomFilter {
    pub fn new(keys: usize) -> Self {
        Self((0..=keys / KEYS_PER_BLOCK).map(|_| Block::default()).collect())
    }

    pub fn insert(&self, key: KeyHash) {
        self.list_bits(key).for_each(|(word, bit)| word.store(word.load(Relaxed) | bit, Relaxed));
    }

    /// This has one predictable branch, so the cache misses of several filters overlap.
    #[inline]
    pub fn may_contain(&self, key: KeyHash) -> bool {
        self.list_bits(key).fold(0, |missing, (word, bit)| missing | bit & !word.load(Relaxed)) == 0
    }

    #[inline]
    fn list_bits(&self, KeyHash(hash): KeyHash) -> impl Iterator<Item = (&AtomicU64, u64)> {
        let (block, mixed) =
            (&self.0[((u128::from(hash) * self.0.len() as u128) >> 64) as usize], hash.wrapping_mul(MIXER));
        block.0.iter().enumerate().map(move |(number, word)| (word, 1 << (mixed >> (16 + 6 * number) & 63)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_filter_has_all_its_keys_and_few_others() {
        let (filter, hash) = (BloomFilter::new(20_000), |number: u32| KeyHash::new(&number.to_be_bytes()));
        (0..20_000).for_each(|number| filter.insert(hash(number)));
        assert!((0..20_000).all(|number| filter.may_contain(hash(number))));
        assert!((20_000..120_000).filter(|&number| filter.may_contain(hash(number))).count() < 200);
    }
}
