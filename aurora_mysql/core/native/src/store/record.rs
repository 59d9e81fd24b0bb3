//! A record is a row together with its keys in the secondary indexes.
//!
//! In the memtable, those keys let a scan recognize outdated index entries by comparing bytes. A record in the file has
//! them only if they can't be computed cheaply from its row. A commit need not read the old row in either case, because the
//! flush finds the outdated entries from the record that it replaces (see also `before_images.rs`).
//!
//! Layout: flags, the shape (see `definition.rs`), the number of index keys, each key after its 16-bit length, and the encoded row.
//! For an inverted index, `KEY_LIST` and a 32-bit length take the place of that length, and such keys follow in order.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use super::entry_buffer::EntryBuffer;
use crate::base::error::{Error, Result};
use crate::collation::Collation;
use crate::inverted::Splitter;
use crate::values::inline_key::InlineKey;
use crate::values::key::{self, MAX_SORT_KEY_BYTES};
use crate::values::{Kind, MAX_ROW_BYTES, Value, Values};

const DELETED: u8 = 1;
const OVERSIZED: u8 = 2;
const KEY_LIST: u16 = u16::MAX;

pub type Bytes = Arc<[u8]>;

/// A primary key and its new record.
pub type Write = (Bytes, Bytes);

#[derive(Clone, Copy)]
pub struct Record<'a>(pub &'a [u8]);

impl<'a> Record<'a> {
    pub const TOMBSTONE: Record<'static> = Record(&[DELETED, 0, 0]);

    pub fn without_keys(shape: u8, row: &[u8]) -> Bytes {
        [0, shape, 0].iter().chain(row).copied().collect()
    }

    pub fn is_deleted(self) -> bool {
        self.0[0] & DELETED != 0
    }

    pub fn is_oversized(self) -> bool {
        self.0[0] & OVERSIZED != 0
    }

    /// Returns the record without its index keys, unless it lacks the row from which they follow.
    pub fn remove_keys(self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let Some(row) = self.row().filter(|_| self.0[2] > 0) else { return self.0 };
        buffer.clear();
        buffer.extend([self.0[0], self.0[1], 0]);
        buffer.extend_from_slice(row);
        buffer
    }

    pub fn shape(self) -> usize {
        self.0[1].into()
    }

    /// Returns the record's keys in each index of its shape.
    pub fn index_keys(self) -> impl Iterator<Item = IndexKeys<'a>> {
        let mut rest = &self.0[3..];
        (0..self.0[2]).map(move |_| IndexKeys(Cow::Borrowed(take_keys(&mut rest))))
    }

    /// Returns the encoded row, or `None` if it was too large to store.
    pub fn row(self) -> Option<&'a [u8]> {
        let mut rest = &self.0[3..];
        (0..self.0[2]).for_each(|_| _ = take_keys(&mut rest));
        (!self.is_oversized()).then_some(rest)
    }
}

/// Removes the keys of one index from the start of `rest`, and returns them, each after its length.
fn take_keys<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let (start, length) = match u16::from_le_bytes([rest[0], rest[1]]) {
        KEY_LIST => (6, u32::from_le_bytes([rest[2], rest[3], rest[4], rest[5]]) as usize),
        length => (0, 2 + usize::from(length)),
    };
    let keys;
    (keys, *rest) = rest[start..].split_at(length);
    keys
}

/// The distinct keys that a row has in one index, in ascending order. Only an inverted index has other than one.
#[derive(Default, PartialEq)]
pub struct IndexKeys<'a>(Cow<'a, [u8]>);

impl IndexKeys<'_> {
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || (!rest.is_empty()).then(|| &take_keys(&mut rest)[2..]))
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.iter().any(|own| own == key)
    }
}

/// Returns an entry of a secondary index: the index key, the primary key, and the length of the former.
pub fn join_entry(index_key: &[u8], primary_key: &[u8]) -> InlineKey {
    InlineKey::concat(&[index_key, primary_key, &(index_key.len() as u16).to_le_bytes()])
}

/// Returns the index key and the primary key of an entry.
#[inline]
pub fn split_entry(entry: &[u8]) -> (&[u8], &[u8]) {
    let (keys, length) = entry.split_last_chunk().expect("an index entry ends with a length");
    keys.split_at(u16::from_le_bytes(*length).into())
}

/// Describes the input rows of a table. Values after the first `width` occur only in keys, such as collation keys.
pub struct Schema {
    pub kinds: Vec<Kind>,
    pub width: usize,
    /// For each of those values, the column and collation whose equality key it is. `None` if only Python can compute it.
    pub derived: Vec<Option<(usize, Arc<Collation>)>>,
    /// Index 0 is the primary key.
    pub indexes: Vec<Vec<IndexPart>>,
    /// For each index, how it splits its first columns into terms if it is inverted.
    pub splitters: Vec<Option<Splitter>>,
}

pub struct IndexPart {
    pub position: usize,
    /// The index has the start of the text's sort key in this collation. A search gives such a start as bytes.
    pub collation: Option<Arc<Collation>>,
    /// Set for good once the index has got a text that `Collation::is_ambiguous`.
    is_ambiguous: AtomicBool,
}

impl IndexPart {
    pub fn new(position: usize, collation: Option<Arc<Collation>>) -> Self {
        Self { position, collation, is_ambiguous: false.into() }
    }

    fn note_text(&self, value: Value) {
        if let (Some(collation), Value::Text(text)) = (&self.collation, value)
            && collation.is_ambiguous(text)
        {
            self.is_ambiguous.store(true, SeqCst);
        }
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.position == other.position
            && self.collation.as_ref().map(Arc::as_ptr) == other.collation.as_ref().map(Arc::as_ptr)
    }

    fn append(&self, out: &mut Vec<u8>, kind: Kind, value: Value) -> Result<()> {
        match (&self.collation, value) {
            (Some(collation), Value::Text(text)) => {
                self.note_text(value);
                let mut sort_key = Vec::with_capacity(text.len());
                collation.append_sort_key(&mut sort_key, text);
                sort_key.truncate(MAX_SORT_KEY_BYTES);
                key::append(out, Kind::Bytes, Value::Bytes(&sort_key))
            }
            (Some(_), _) => key::append(out, Kind::Bytes, value),
            (None, _) => key::append(out, kind, value),
        }
    }
}

impl Schema {
    /// Appends a key of an index, or a prefix of one.
    pub fn append_key<'a>(
        &self,
        out: &mut Vec<u8>,
        index: usize,
        values: impl Iterator<Item = Value<'a>>,
    ) -> Result<()> {
        self.indexes[index]
            .iter()
            .zip(values)
            .try_for_each(|(part, value)| part.append(out, self.kinds[part.position], value))
    }

    /// Returns true if entries of an index may have the same sort key for texts that are not equal.
    pub fn is_ambiguous(&self, index: usize) -> bool {
        self.indexes[index].iter().any(|part| part.is_ambiguous.load(SeqCst))
    }

    /// Updates `is_ambiguous` for a row whose key was computed elsewhere. An unknown row may have any text.
    pub fn note_texts(&self, index: usize, row: Option<&[u8]>) {
        for part in self.indexes[index].iter().filter(|part| part.collation.is_some()) {
            match row.and_then(|row| Values(row).nth(part.position)) {
                Some(value) => part.note_text(value),
                None => part.is_ambiguous.store(true, SeqCst),
            }
        }
    }

    /// Returns true if `compute_keys` is cheap, and works for every secondary index.
    pub fn can_compute_keys(&self) -> bool {
        let is_known =
            |part: &IndexPart| part.position < self.width || self.derived[part.position - self.width].is_some();
        self.splitters.iter().all(Option::is_none) && self.indexes[1..].iter().flatten().all(is_known)
    }

    pub fn get_splitter(&self, index: usize) -> Option<&Splitter> {
        self.splitters.get(index)?.as_ref()
    }

    /// Appends the keys of an inverted index, each after its length. `values` are those of the index's columns.
    fn append_terms(&self, out: &mut Vec<u8>, index: usize, splitter: &Splitter, values: &[Value]) -> Result<()> {
        let (inputs, mut suffix, mut terms) = (splitter.count_inputs(values.len()), Vec::new(), EntryBuffer::default());
        for (part, &value) in self.indexes[index].iter().zip(values).skip(inputs) {
            part.append(&mut suffix, self.kinds[part.position], value)?;
        }
        splitter.split(&values[..inputs], |term| terms.push(term));
        let mut previous = None;
        for term in terms.sort().list_keys().filter(|&term| previous.replace(term) != Some(term)) {
            append_framed(out, |out| {
                out.extend(term.iter().chain(&suffix));
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Returns the keys that an encoded row has in an index.
    pub fn compute_keys(&self, index: usize, row: &[u8]) -> Result<IndexKeys<'static>> {
        let mut keys = Vec::with_capacity(64);
        if let Some(splitter) = self.get_splitter(index) {
            let read = |part: &IndexPart| Values(row).nth(part.position).unwrap_or(Value::Null);
            self.append_terms(&mut keys, index, splitter, &self.indexes[index].iter().map(read).collect::<Vec<_>>())?;
        } else {
            append_framed(&mut keys, |out| self.compute_key(out, index, row))?;
        }
        Ok(IndexKeys(Cow::Owned(keys)))
    }

    fn compute_key(&self, out: &mut Vec<u8>, index: usize, row: &[u8]) -> Result<()> {
        const UNKNOWN: Error = Error::Unstorable("a key can't be computed");
        let mut equality_key = Vec::new();
        for part in &self.indexes[index] {
            let value = match part.position.checked_sub(self.width) {
                None => Values(row).nth(part.position).ok_or(UNKNOWN)?,
                Some(at) => {
                    let (position, collation) = self.derived[at].as_ref().ok_or(UNKNOWN)?;
                    match Values(row).nth(*position).ok_or(UNKNOWN)? {
                        Value::Text(text) => {
                            equality_key.clear();
                            collation.append_equality_key(&mut equality_key, text);
                            Value::Text(&equality_key)
                        }
                        other => other,
                    }
                }
            };
            part.append(out, self.kinds[part.position], value)?;
        }
        Ok(())
    }

    /// Appends a row's primary key and then its record, and returns the length of the key.
    pub fn encode(&self, values: &[Value], shape: u8, out: &mut Vec<u8>) -> Result<usize> {
        if values.len() != self.kinds.len() {
            return Err(Error::Unstorable("a row has the wrong number of columns"));
        }
        let pick = |index: usize| self.indexes[index].iter().map(|part| values[part.position]);
        let key_start = out.len();
        self.append_key(out, 0, pick(0))?;
        let (key_bytes, flags_at) = (measure_key(&out[key_start..])?, out.len());
        let count = u8::try_from(self.indexes.len() - 1).map_err(|_| Error::Unstorable("it has too many indexes"))?;
        out.extend([0, shape, count]);
        for index in 1..self.indexes.len() {
            let Some(splitter) = self.get_splitter(index) else {
                append_framed(out, |out| self.append_key(out, index, pick(index)))?;
                continue;
            };
            out.extend(KEY_LIST.to_le_bytes().into_iter().chain([0; 4]));
            let start = out.len();
            self.append_terms(out, index, splitter, &pick(index).collect::<Vec<_>>())?;
            let length = u32::try_from(out.len() - start).map_err(|_| Error::Unstorable("a row has too many keys"))?;
            out[start - 4..start].copy_from_slice(&length.to_le_bytes());
        }
        let (start, row) = (out.len(), &values[..self.width]);
        let has_huge_strings = row.iter().map(Value::count_bytes).sum::<usize>() > MAX_ROW_BYTES;
        row.iter().filter(|_| !has_huge_strings).for_each(|value| value.write(out));
        if has_huge_strings || out.len() - start > MAX_ROW_BYTES {
            out.truncate(start);
            out[flags_at] |= OVERSIZED;
        }
        Ok(key_bytes.into())
    }
}

fn measure_key(key: &[u8]) -> Result<u16> {
    let length = u16::try_from(key.len()).ok().filter(|&length| length != KEY_LIST);
    length.ok_or(Error::Unstorable("a key is longer than 64 KiB"))
}

/// Appends the key that `write` appends, after its length.
fn append_framed(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
    out.extend([0, 0]);
    let start = out.len();
    write(out)?;
    let length = measure_key(&out[start..])?;
    out[start - 2..start].copy_from_slice(&length.to_le_bytes());
    Ok(())
}
