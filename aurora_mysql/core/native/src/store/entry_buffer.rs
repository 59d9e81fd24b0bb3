//! Collects keys, with or without values, in one allocation.

/// A key's first bytes, which decide most comparisons, and where the key begins, the value begins and the value ends.
#[derive(Clone)]
struct Slot(u64, [u32; 3]);

impl Slot {
    fn split<'a>(&self, data: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let [key, value, end] = self.1.map(|offset| offset as usize);
        (&data[key..value], &data[value..end])
    }
}

#[derive(Clone, Default)]
pub struct EntryBuffer {
    data: Vec<u8>,
    slots: Vec<Slot>,
}

impl EntryBuffer {
    pub fn push(&mut self, key: &[u8]) {
        self.push_pair(key, &[]);
    }

    pub fn push_pair(&mut self, key: &[u8], value: &[u8]) {
        let prefix = u64::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)));
        let locate = |at| u32::try_from(self.data.len() + at).expect("the buffer is written long before it has 4 GiB");
        self.slots.push(Slot(prefix, [0, key.len(), key.len() + value.len()].map(locate)));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
    }

    pub fn clear(&mut self) {
        self.data.clear();
        self.slots.clear();
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.data.len() + size_of_val(&self.slots[..])
    }

    pub fn list_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.list_pairs().map(|(key, _)| key)
    }

    pub fn list_pairs(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.slots.iter().map(|slot| slot.split(&self.data))
    }

    /// Sorts by key. Equal keys stay in the order in which they were added.
    pub fn sort(&mut self) -> &Self {
        let get = |slot: &Slot| (slot.split(&self.data).0, slot.1[0]);
        self.slots.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| get(a).cmp(&get(b))));
        self
    }
}
