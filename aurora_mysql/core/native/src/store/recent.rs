//! Reads a table's memtable under brief locks, so that no commit waits while a reader waits for the disk.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range};
use std::sync::RwLockReadGuard;

use super::Table;
use super::memtable::{Memtable, find_visible};
use super::reader::{Read, Stop};
use super::record::Bytes;
use crate::base::ids::Lsn;
use crate::runs::file::Access;
use crate::runs::tree::{Tree, Walk};
use crate::values::inline_key::InlineKey;

/// A walk copies this many keys at first, and then twice as many each time, up to the second number.
const FIRST_KEYS: usize = 4;
const MAX_KEYS: usize = 128;

/// A key in the memtable. A primary key comes with the record that the snapshot sees, if the memtable has that.
type Item = (InlineKey, Option<Bytes>);

pub struct Recent<'a> {
    pub table: &'a Table,
    pub lsn: Lsn,
    /// The memtable was empty when the read began.
    pub is_empty: bool,
}

impl Recent<'_> {
    /// Declines once the memtable may lack a version that the snapshot needs.
    pub fn lock(&self) -> Read<RwLockReadGuard<'_, Memtable>> {
        let memtable = self.table.data.memtable.read().unwrap();
        if self.lsn >= memtable.min_lsn && self.table.is_current() { Ok(memtable) } else { Err(Stop::Declined) }
    }

    /// Returns the record of a row, unless the snapshot sees the one in the file.
    #[inline]
    pub fn find_record(&self, key: &[u8]) -> Read<Option<Bytes>> {
        if self.is_empty { Ok(None) } else { Ok(self.lock()?.find_record(key, self.lsn).cloned()) }
    }

    /// Visits each key in `range` of an index once, with its record here and its value in `tree`, while `visit` agrees.
    ///
    /// A key that the tree has deleted may come with neither.
    pub fn merge(
        &self,
        number: usize,
        tree: &Tree,
        range: Range<&[u8]>,
        backwards: bool,
        mut visit: impl FnMut(&[u8], Option<&[u8]>, Option<&[u8]>) -> Read<bool>,
    ) -> Read<bool> {
        let mut cursor =
            Cursor { recent: self, number, range: range.clone(), backwards, items: VecDeque::new(), step: 0 };
        if !self.is_empty {
            cursor.fill(None)?;
        }
        let earlier = if backwards { Ordering::Greater } else { Ordering::Less };
        let (codec, [mut start, mut end, mut entry]) =
            (self.table.definition.get_codec(number), [const { Vec::new() }; 3]);
        let range = match codec {
            Some(codec) => codec.encode(range.start, &mut start)..codec.encode(range.end, &mut end),
            None => range,
        };
        let mut goes_on =
            tree.walk(&Walk { range, backwards, lsn: self.lsn, access: Access::Search }, |key, value| {
                let key = codec.map_or(key, |codec| codec.decode(key, &mut entry));
                let mut same = None;
                while let Some((other, record)) = cursor.items.front_mut() {
                    match (**other).cmp(key) {
                        Ordering::Equal => same = record.take(),
                        order if order != earlier => break,
                        _ if !visit(other, record.as_deref(), None)? => return Ok(false),
                        _ => {}
                    }
                    cursor.advance()?;
                }
                visit(key, same.as_deref(), value)
            })?;
        while let Some((key, record)) = cursor.items.front().filter(|_| goes_on) {
            goes_on = visit(key, record.as_deref(), None)?;
            cursor.advance()?;
        }
        Ok(goes_on)
    }
}

struct Cursor<'a> {
    recent: &'a Recent<'a>,
    number: usize,
    range: Range<&'a [u8]>,
    backwards: bool,
    /// The next keys. There are none only at the end of the range.
    items: VecDeque<Item>,
    /// The number of keys that were last copied, or 0 if they reach the end of the range.
    step: usize,
}

impl Cursor<'_> {
    fn advance(&mut self) -> Read<()> {
        match self.items.pop_front() {
            Some((last, _)) if self.items.is_empty() && self.step > 0 => self.fill(Some(&last)),
            _ => Ok(()),
        }
    }

    fn fill(&mut self, last: Option<&[u8]>) -> Read<()> {
        let recent = self.recent;
        let memtable = recent.lock()?;
        match recent.table.definition.get_index_id(self.number) {
            0 => self.copy(&memtable.rows, last, |all| find_visible(all, recent.lsn).map(|it| it.record.clone())),
            id => self.copy(&memtable.indexes[id], last, |_| None),
        }
        Ok(())
    }

    fn copy<V>(&mut self, keys: &BTreeMap<InlineKey, V>, last: Option<&[u8]>, read: impl Fn(&V) -> Option<Bytes>) {
        let (mut start, mut end) = (Bound::Included(self.range.start), Bound::Excluded(self.range.end));
        if let Some(last) = last {
            *(if self.backwards { &mut end } else { &mut start }) = Bound::Excluded(last);
        }
        let (mut rest, step) = (keys.range::<[u8], _>((start, end)), (2 * self.step).clamp(FIRST_KEYS, MAX_KEYS));
        let next = std::iter::from_fn(|| if self.backwards { rest.next_back() } else { rest.next() });
        self.items.extend(next.take(step).map(|(key, value)| (key.clone(), read(value))));
        self.step = if self.items.len() == step { step } else { 0 };
    }
}
