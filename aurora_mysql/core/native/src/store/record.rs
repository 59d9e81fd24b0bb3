//! A record is a row together with its keys in the secondary indexes.
//!
//! In the memtable, those keys let a scan recognize outdated index entries by comparing bytes. A record in the file has
//! them only if they can't be computed cheaply from its row. A commit need not read the old row in either case, because the
//! flush finds the outdated entries from the record that it replaces (see also `before_images.rs`).
//!
//! Layout: three bytes with the flags and the shape (see `definition.rs`), the number of index keys, each key after its
//! length, and the encoded row. A length has 16 bits, or is `LONG_KEY` and 32 bits. For an inverted index, `KEY_LIST` and
//! 32 bits give the size of its keys, which follow in order. The file *abridges* a long row (see `long_rows.rs`).

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use xxhash_rust::xxh3::xxh3_64;

use super::entry_buffer::EntryBuffer;
use crate::base::error::{Error, Result};
use crate::collation::Collation;
use crate::inverted::Splitter;
use crate::values::inline_key::InlineKey;
use crate::values::key::{self, MAX_SORT_KEY_BYTES};
use crate::values::rows::RowSet;
use crate::values::{Kind, MAX_ROW_BYTES, Value, Values, encode_values};

const DELETED: u8 = 1;
const ABRIDGED: u8 = 2;
const FLAG_BITS: u32 = 2;
const HEADER_BYTES: usize = 4;
pub const MAX_SHAPES: usize = 1 << (24 - FLAG_BITS);
const KEY_LIST: u16 = u16::MAX;
const LONG_KEY: u16 = u16::MAX - 1;
/// An `EntryBuffer` has offsets of 32 bits.
const MAX_RECORD_BYTES: usize = 3 << 30;
/// An abridged row has the hash of a string with a longer encoding in place of that string.
const MAX_KEPT_VALUE_BYTES: usize = 256;
const WRONG_WIDTH: Error = Error::Unstorable("a row has the wrong number of columns");

pub type Bytes = Arc<[u8]>;

/// A primary key and its new record.
pub type Write = (Bytes, Bytes);

#[derive(Clone, Copy)]
pub struct Record<'a>(pub &'a [u8]);

fn make_header(shape: usize, key_count: u8) -> [u8; HEADER_BYTES] {
    ((shape as u32) << FLAG_BITS | u32::from(key_count) << 24).to_le_bytes()
}

impl<'a> Record<'a> {
    pub const TOMBSTONE: Record<'static> = Record(&[DELETED, 0, 0, 0]);

    pub fn without_keys(shape: usize, row: &[u8]) -> Bytes {
        make_header(shape, 0).iter().chain(row).copied().collect()
    }

    pub fn is_deleted(self) -> bool {
        self.0[0] & DELETED != 0
    }

    pub fn is_abridged(self) -> bool {
        self.0[0] & ABRIDGED != 0
    }

    /// Returns the size of the row if the file abridges it, and otherwise 0.
    #[inline]
    pub fn measure_long_row(self) -> usize {
        if self.is_abridged() {
            return u32::from_le_bytes(*self.split().1.first_chunk().expect("an abridged row has its size")) as usize;
        }
        let size_bytes = if self.0.len() > MAX_ROW_BYTES { self.split().1.len() } else { 0 };
        if size_bytes > MAX_ROW_BYTES { size_bytes } else { 0 }
    }

    /// Returns the record of a long row with its index keys, the row's size, and its short values.
    pub fn abridge(self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let (head, row) = self.split();
        head.clone_into(buffer);
        buffer[0] |= ABRIDGED;
        buffer.extend((row.len() as u32).to_le_bytes());
        let mut values = Values(row);
        std::iter::from_fn(|| values.next_encoded()).for_each(|value| buffer.extend(&*abridge_encoded(value)));
        buffer
    }

    /// Begins the whole form of an abridged record, to which the caller appends the row.
    pub fn begin_whole(self, buffer: &mut Vec<u8>) {
        self.split().0.clone_into(buffer);
        buffer[0] &= !ABRIDGED;
    }

    /// Returns the record without its index keys.
    pub fn remove_keys(self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        if self.count_keys() == 0 {
            return self.0;
        }
        buffer.clear();
        buffer.extend([self.0[0], self.0[1], self.0[2], 0]);
        buffer.extend_from_slice(self.split().1);
        buffer
    }

    pub fn shape(self) -> usize {
        (u32::from_le_bytes([self.0[0], self.0[1], self.0[2], 0]) >> FLAG_BITS) as usize
    }

    fn count_keys(self) -> u8 {
        self.0[HEADER_BYTES - 1]
    }

    /// Returns the record's keys in each index of its shape.
    pub fn index_keys(self) -> impl Iterator<Item = IndexKeys<'a>> {
        let mut rest = &self.0[HEADER_BYTES..];
        (0..self.count_keys()).map(move |_| IndexKeys(Cow::Borrowed(take_keys(&mut rest))))
    }

    /// Returns the header with the index keys, and what follows them.
    #[inline]
    fn split(self) -> (&'a [u8], &'a [u8]) {
        let mut rest = &self.0[HEADER_BYTES..];
        (0..self.count_keys()).for_each(|_| _ = take_keys(&mut rest));
        self.0.split_at(self.0.len() - rest.len())
    }

    /// Returns the encoded row, unless it is abridged.
    #[inline]
    pub fn row(self) -> Option<&'a [u8]> {
        (!self.is_abridged()).then(|| self.split().1)
    }

    /// Returns the encoded row, in which an integer stands for each string that an abridged record lacks.
    #[inline]
    pub fn get_kept_values(self) -> &'a [u8] {
        &self.split().1[if self.is_abridged() { size_of::<u32>() } else { 0 }..]
    }
}

/// Returns the form that an encoded value has in an abridged row.
#[inline]
pub fn abridge_encoded(value: &[u8]) -> Cow<'_, [u8]> {
    if value.len() <= MAX_KEPT_VALUE_BYTES {
        value.into()
    } else {
        encode_values(&[Value::Int(xxh3_64(value).into())]).into()
    }
}

/// Returns where the content follows the length at the start of `data`.
#[inline]
fn locate_framed(data: &[u8]) -> Range<usize> {
    match u16::from_le_bytes([data[0], data[1]]) {
        KEY_LIST | LONG_KEY => 6..6 + u32::from_le_bytes([data[2], data[3], data[4], data[5]]) as usize,
        length => 2..2 + usize::from(length),
    }
}

/// Removes the keys of one index from the start of `rest`, and returns them, each after its length.
#[inline]
fn take_keys<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let content = locate_framed(rest);
    let start = if rest.starts_with(&KEY_LIST.to_le_bytes()) { content.start } else { 0 };
    let keys;
    (keys, *rest) = rest[start..].split_at(content.end - start);
    keys
}

/// The distinct keys that a row has in one index, in ascending order. Only an inverted index has other than one.
#[derive(Default, PartialEq)]
pub struct IndexKeys<'a>(Cow<'a, [u8]>);

impl IndexKeys<'_> {
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || {
            let content = (!rest.is_empty()).then(|| locate_framed(rest))?;
            rest.split_off(..content.end).map(|framed| &framed[content.start..])
        })
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.iter().any(|own| own == key)
    }
}

/// Returns an entry of a secondary index: the index key, the primary key, and the length of the former.
pub fn join_entry(index_key: &[u8], primary_key: &[u8]) -> InlineKey {
    InlineKey::concat(&[index_key, primary_key, encode_entry_end(index_key, &mut [0; 6])])
}

/// Returns the length with which an entry ends. That of a long key is big-endian, so it sorts before `key::AFTER_PREFIX`.
#[inline]
pub fn encode_entry_end<'a>(index_key: &[u8], buffer: &'a mut [u8; 6]) -> &'a [u8] {
    let length = index_key.len().min(LONG_KEY.into()) as u16;
    buffer[..4].copy_from_slice(&(index_key.len() as u32).to_be_bytes());
    buffer[4..].copy_from_slice(&length.to_le_bytes());
    &buffer[if length == LONG_KEY { 0 } else { 4 }..]
}

/// Returns the index key and the primary key of an entry.
#[inline]
pub fn split_entry(entry: &[u8]) -> (&[u8], &[u8]) {
    let (keys, length) = entry.split_last_chunk().expect("an index entry ends with a length");
    if u16::from_le_bytes(*length) != LONG_KEY {
        return keys.split_at(u16::from_le_bytes(*length).into());
    }
    let (keys, length) = keys.split_last_chunk().expect("the length of a long key has two parts");
    keys.split_at(u32::from_be_bytes(*length) as usize)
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
    pub fn encode(&self, values: &[Value], shape: usize, out: &mut Vec<u8>) -> Result<usize> {
        if values.len() != self.kinds.len() {
            return Err(WRONG_WIDTH);
        }
        self.encode_with(values, shape, out, |out| values[..self.width].iter().for_each(|value| value.write(out)))
    }

    /// Passes the primary key and the record of each encoded row to `sink`. The record gets the row's bytes as they are.
    pub fn encode_rows(&self, rows: &RowSet, shape: usize, mut sink: impl FnMut(&[u8], &[u8])) -> Result<()> {
        let key_width = self.indexes.iter().flatten().map(|part| part.position + 1).max().unwrap_or(0);
        let (mut values, mut out) = (Vec::with_capacity(key_width), Vec::with_capacity(512));
        for mut rest in rows.iter() {
            let (row, mut row_bytes) = (rest.0, 0);
            values.clear();
            for position in 0..self.kinds.len() {
                if position < key_width {
                    values.push(rest.next().ok_or(WRONG_WIDTH)?);
                } else {
                    rest.next_encoded().ok_or(WRONG_WIDTH)?;
                }
                row_bytes = if position < self.width { row.len() - rest.0.len() } else { row_bytes };
            }
            if !rest.0.is_empty() {
                return Err(WRONG_WIDTH);
            }
            out.clear();
            let key_bytes = self.encode_with(&values, shape, &mut out, |out| out.extend(&row[..row_bytes]))?;
            sink(&out[..key_bytes], &out[key_bytes..]);
        }
        Ok(())
    }

    /// `values` are a row's first ones, which include those of all indexes.
    fn encode_with(
        &self,
        values: &[Value],
        shape: usize,
        out: &mut Vec<u8>,
        append_row: impl FnOnce(&mut Vec<u8>),
    ) -> Result<usize> {
        let pick = |index: usize| self.indexes[index].iter().map(|part| values[part.position]);
        let key_start = out.len();
        self.append_key(out, 0, pick(0))?;
        let key_bytes = out.len() - key_start;
        let count = u8::try_from(self.indexes.len() - 1).map_err(|_| Error::Unstorable("it has too many indexes"))?;
        out.extend(make_header(shape, count));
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
        append_row(out);
        if out.len() - key_start > MAX_RECORD_BYTES {
            return Err(Error::Unstorable("a row and its keys take more than 3 GiB"));
        }
        Ok(key_bytes)
    }
}

/// Appends the key that `write` appends, after its length.
fn append_framed(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
    out.extend([0, 0]);
    let start = out.len();
    write(out)?;
    let length = out.len() - start;
    out[start - 2..start].copy_from_slice(&(length.min(LONG_KEY.into()) as u16).to_le_bytes());
    if length >= LONG_KEY.into() {
        let length = u32::try_from(length).map_err(|_| Error::Unstorable("a key is longer than 4 GiB"))?;
        out.splice(start..start, length.to_le_bytes());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::rows::RowSetBuilder;

    fn encode_row(schema: &Schema, values: &[Value]) -> Result<Vec<u8>> {
        let (mut rows, mut out) = (RowSetBuilder::default(), Vec::new());
        rows.push(Some(&encode_values(values)));
        schema.encode_rows(&rows.finish(), 1, |key, record| out = [key, record].concat()).map(|()| out)
    }

    #[test]
    fn an_encoded_row_gets_the_same_record_as_its_values() {
        let values = [Value::Int(300), Value::Null, Value::Text(b"Name"), Value::Text(b"name"), Value::Null];
        for positions in [[0, 1], [2, 0], [3, 0]] {
            let schema = Schema {
                kinds: vec![Kind::Int, Kind::Int, Kind::Text, Kind::Text],
                width: 3,
                derived: vec![None],
                indexes: positions.map(|position| vec![IndexPart::new(position, None)]).into(),
                splitters: Vec::new(),
            };
            let mut expected = Vec::new();
            assert!(schema.encode(&values[..4], 1, &mut expected).is_ok());
            assert_eq!(encode_row(&schema, &values[..4]).ok(), Some(expected));
            assert!(encode_row(&schema, &values[..3]).is_err() && encode_row(&schema, &values).is_err());
        }
    }
}
