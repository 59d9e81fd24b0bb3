//! Collects the entries of a secondary index during a load. Writing them in order is several times cheaper.

use std::ops::Range;

#[derive(Clone, Default)]
pub struct EntryBuffer {
    data: Vec<u8>,
    /// The first bytes of each entry, which decide most comparisons, and the entry's place in `data`.
    entries: Vec<(u64, Range<u32>)>,
}

impl EntryBuffer {
    pub fn push(&mut self, entry: &[u8]) {
        let prefix = u64::from_be_bytes(std::array::from_fn(|at| entry.get(at).copied().unwrap_or(0)));
        let offset = |length: usize| u32::try_from(length).expect("the buffer is written long before it has 4 GiB");
        self.entries.push((prefix, offset(self.data.len())..offset(self.data.len() + entry.len())));
        self.data.extend_from_slice(entry);
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.entries.iter().map(|(_, span)| &self.data[span.start as usize..span.end as usize])
    }

    pub fn size_bytes(&self) -> usize {
        self.data.len() + size_of_val(&self.entries[..])
    }

    pub fn sort(&mut self) -> impl Iterator<Item = &[u8]> {
        let get = |span: &Range<u32>| &self.data[span.start as usize..span.end as usize];
        self.entries.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| get(&a.1).cmp(get(&b.1))));
        self.iter()
    }
}
