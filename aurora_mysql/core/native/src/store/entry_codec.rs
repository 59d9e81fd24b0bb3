//! Shortens the stored entries of an index that contains the whole primary key.
//!
//! With a primary key of text, an entry has that text twice: as a sort key for the order, and as an equality key to find the
//! row. For ASCII, the second follows from the first. The file therefore has the index key, a byte that compares the rest of
//! the entry with its prediction, and that rest only if the two differ. This keeps the order of entries and of any bounds.

use std::cmp::Ordering;

use super::record::{IndexPart, Schema, encode_entry_end};
use crate::values::key;

const PREDICTED: u8 = 1;

pub struct EntryCodec {
    parts: usize,
    /// For each column of the primary key, its part of the index, and for a text how the bytes of its sort key translate.
    sources: Vec<(usize, Option<[u8; 256]>)>,
}

impl EntryCodec {
    /// Returns `None` if the index's entries are stored as they are.
    pub fn new(schema: &Schema, number: usize) -> Option<Self> {
        let parts = &schema.indexes[number];
        let find_source = |key_part: &IndexPart| {
            let Some(derived) = key_part.position.checked_sub(schema.width) else {
                return Some((parts.iter().position(|part| part.is_same(key_part))?, None));
            };
            let (position, collation) = schema.derived[derived].as_ref()?;
            let at = parts.iter().position(|part| part.position == *position && part.collation.is_some())?;
            Some((at, Some(collation.map_sort_bytes_to_equality_bytes())))
        };
        let sources: Vec<_> = schema.indexes[0].iter().map(find_source).collect::<Option<_>>()?;
        let has_text = sources.iter().any(|source| source.1.is_some());
        (has_text && schema.get_splitter(number).is_none()).then_some(Self { parts: parts.len(), sources })
    }

    /// Returns the stored form of an entry, or of a bound of a range.
    pub fn encode<'a>(&self, entry: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let Some((index_key, rest)) = self.split(entry) else { return entry };
        self.predict(index_key, buffer);
        let order = rest.cmp(&buffer[index_key.len()..]);
        buffer.truncate(index_key.len());
        buffer.push(PREDICTED.wrapping_add_signed(order as i8));
        buffer.extend_from_slice(if order == Ordering::Equal { &[] } else { rest });
        buffer
    }

    pub fn decode<'a>(&self, stored: &[u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let (index_key, rest) = self.split(stored).expect("a stored entry continues after its index key");
        if rest == [PREDICTED] {
            self.predict(index_key, buffer);
        } else {
            index_key.clone_into(buffer);
            buffer.extend_from_slice(&rest[1..]);
        }
        buffer
    }

    fn split<'a>(&self, entry: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        Some(entry.split_at(key::take_prefix(entry, self.parts)?.len())).filter(|(_, rest)| !rest.is_empty())
    }

    /// Writes the entry that an index key most likely belongs to, as `join_entry` would.
    fn predict(&self, index_key: &[u8], entry: &mut Vec<u8>) {
        entry.clear();
        entry.reserve(2 * index_key.len() + 2);
        entry.extend_from_slice(index_key);
        let find_end = |count| match count == self.parts {
            true => index_key.len(),
            false => key::take_prefix(index_key, count).expect("an index key has all its parts").len(),
        };
        for (at, table) in &self.sources {
            let start = entry.len();
            entry.extend_from_slice(&index_key[find_end(*at)..find_end(at + 1)]);
            if let (Some(table), [_, text @ .., _, _]) = (table, &mut entry[start..]) {
                text.iter_mut().for_each(|byte| *byte = table[usize::from(*byte)]);
            }
        }
        entry.extend_from_slice(encode_entry_end(index_key, &mut [0; 6]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::record::join_entry;
    use crate::values::Value;

    #[test]
    fn entries_and_bounds_keep_their_order() {
        let lower = std::array::from_fn(|byte| (byte as u8).to_ascii_lowercase());
        let (codec, mut all) = (EntryCodec { parts: 1, sources: vec![(0, Some(lower))] }, Vec::new());
        let texts = ["", "A", "AB", "B", "a", "a\0", "ab", "b"].map(|text| {
            let mut key = Vec::new();
            key::append_unchecked(&mut key, Value::Text(text.as_bytes()));
            key
        });
        for (sorted, equal) in texts.iter().flat_map(|one| texts.iter().map(move |other| (one, other))) {
            let entry = join_entry(sorted, equal);
            let stored = codec.encode(&entry, &mut Vec::new()).to_vec();
            assert_eq!(codec.decode(&stored, &mut Vec::new()), &*entry);
            assert_eq!(stored.len() < entry.len(), sorted.to_ascii_lowercase() == *equal);
            for length in 0..=entry.len() {
                all.extend([entry[..length].to_vec(), [&entry[..length], &key::AFTER_PREFIX].concat()]);
            }
        }
        all.sort();
        all.dedup();
        assert!(all.iter().map(|one| codec.encode(one, &mut Vec::new()).to_vec()).is_sorted_by(|a, b| a < b));
    }
}
