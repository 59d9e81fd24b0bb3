//! A block of sorted entries. It has their number, the lengths of their keys, those of their values, the keys and the values.
//!
//! The numbers have 32 bits, and `TOMBSTONE` in a value's length marks a deleted key. Lengths compress better than
//! offsets, so only the copy in memory has the offsets at which the keys and values end.

use std::cmp::Ordering;
use std::sync::Arc;

/// A block ends before it would exceed this size, unless it has too few entries.
pub const BLOCK_BYTES: usize = if cfg!(test) { 512 } else { 4096 };
const WORD_BYTES: usize = size_of::<u32>();
const TOMBSTONE: u32 = 1 << 31;
/// The allocator keeps buffers of these sizes, rounded up to a power of two, in pools that all threads share.
const POOLED_BYTES: std::ops::RangeInclusive<usize> = 2049..=65_536;

/// Compares like `Ord`, but a word at a time. For short keys, a call of `memcmp` would take most of a search's time.
#[inline(always)]
pub fn compare(mut one: &[u8], mut other: &[u8]) -> Ordering {
    while let (Some((a, one_rest)), Some((b, other_rest))) = (one.split_first_chunk(), other.split_first_chunk()) {
        if a != b {
            return u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b));
        }
        (one, other) = (one_rest, other_rest);
    }
    one.iter().zip(other).find(|(a, b)| a != b).map_or(one.len().cmp(&other.len()), |(a, b)| a.cmp(b))
}

#[derive(Default)]
pub struct BlockBuilder {
    key_lengths: Vec<u8>,
    value_lengths: Vec<u8>,
    keys: Vec<u8>,
    values: Vec<u8>,
}

impl BlockBuilder {
    pub fn len(&self) -> usize {
        self.key_lengths.len() / WORD_BYTES
    }

    pub fn size_bytes(&self) -> usize {
        WORD_BYTES + 2 * self.key_lengths.len() + self.keys.len() + self.values.len()
    }

    pub fn has_room(&self, entry_bytes: usize) -> bool {
        self.size_bytes() + 2 * WORD_BYTES + entry_bytes <= BLOCK_BYTES
    }

    /// Adds an entry whose key consists of two parts. A deleted key has no value.
    pub fn push(&mut self, key: [&[u8]; 2], value: Option<&[u8]>) {
        self.key_lengths.extend(((key[0].len() + key[1].len()) as u32).to_le_bytes());
        self.value_lengths.extend(value.map_or(TOMBSTONE, |value| value.len() as u32).to_le_bytes());
        key.iter().for_each(|part| self.keys.extend_from_slice(part));
        self.values.extend_from_slice(value.unwrap_or_default());
    }

    pub fn get_last_key(&self) -> &[u8] {
        let length = self.key_lengths.last_chunk().map_or(0, |length| u32::from_le_bytes(*length));
        &self.keys[self.keys.len() - length as usize..]
    }

    /// Moves the block to `out`, in place of its content.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        out.clear();
        out.extend((self.len() as u32).to_le_bytes());
        for part in [&mut self.key_lengths, &mut self.value_lengths, &mut self.keys, &mut self.values] {
            out.append(part);
        }
    }
}

#[derive(Clone)]
pub struct Block {
    /// The first word is the offset of the first key, so each key and value begins where the previous one ends.
    data: Arc<[u8]>,
    len: usize,
}

impl Block {
    /// Parses the `size_bytes` that `fill` writes. Returns `None` if that fails, or they are no block with entries.
    pub fn parse(size_bytes: usize, fill: impl FnOnce(&mut [u8]) -> Option<()>) -> Option<Self> {
        let capacity = if POOLED_BYTES.contains(&size_bytes) { size_bytes.next_power_of_two() } else { size_bytes };
        let mut data: Arc<[u8]> = std::iter::repeat_n(0, capacity).collect();
        let content = &mut Arc::get_mut(&mut data)?[..size_bytes];
        fill(content)?;
        let (first, rest) = content.as_chunks_mut::<WORD_BYTES>().0.split_first_mut()?;
        let len = Some(u32::from_le_bytes(*first) as usize).filter(|&len| len > 0 && len <= rest.len() / 2)?;
        let mut end = (1 + 2 * len) * WORD_BYTES;
        *first = (end as u32).to_le_bytes();
        for (at, word) in rest[..2 * len].iter_mut().enumerate() {
            let length = u32::from_le_bytes(*word);
            let flag = if at >= len && length == TOMBSTONE { TOMBSTONE } else { 0 };
            end += (length ^ flag) as usize;
            *word = (end as u32 | flag).to_le_bytes();
        }
        (end == size_bytes && end < TOMBSTONE as usize).then_some(Self { data, len })
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn memory_bytes(&self) -> usize {
        self.data.len()
    }

    #[inline]
    fn read_bounds(&self, at: usize) -> (u32, u32) {
        let words = &self.data.as_chunks::<WORD_BYTES>().0[at..][..2];
        (u32::from_le_bytes(words[0]), u32::from_le_bytes(words[1]))
    }

    #[inline]
    pub fn get_key(&self, at: usize) -> &[u8] {
        let (start, end) = self.read_bounds(at);
        &self.data[start as usize..end as usize]
    }

    /// Returns `None` for a deleted key.
    #[inline]
    pub fn get_value(&self, at: usize) -> Option<&[u8]> {
        let (start, end) = self.read_bounds(self.len + at);
        (end & TOMBSTONE == 0).then(|| &self.data[(start & !TOMBSTONE) as usize..end as usize])
    }

    /// Returns the number of leading entries whose keys satisfy `is_before`.
    #[inline]
    pub fn search(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low.midpoint(high);
            if is_before(self.get_key(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }
}
