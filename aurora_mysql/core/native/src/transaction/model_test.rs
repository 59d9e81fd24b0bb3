//! Compares the write set with a model that replays a list of changes, on random sequences of operations.

use std::sync::Arc;

use super::undo_log::WriteMark;
use super::write_set::{RowChange, WriteSet};
use crate::context::Tag;
use crate::ids::TableId;
use crate::locks::model_test::Random;

const KEYS: usize = 24;
const VALUES: usize = 6;
const TABLES: [TableId; 2] = [TableId(7), TableId(3)];
/// The only byte of an index's name is the position of the byte in a row that it indexes.
const INDEXES: [&[u8]; 2] = [&[0], &[1]];

/// A primary key and its change.
type Row = (Vec<u8>, RowChange);

enum Entry {
    Write(Row),
    Batch { expanded: Vec<Row>, pending: Vec<Row> },
}

/// Some keys are too long to be stored inline.
fn make_key(number: usize) -> Vec<u8> {
    vec![number as u8; if number.is_multiple_of(3) { 20 } else { 1 }]
}

/// An index leaves out deleted rows and the value zero.
fn compute_index_key(index: &[u8], change: &RowChange) -> Option<Vec<u8>> {
    change.after().map(|row| vec![row[usize::from(index[0])]]).filter(|key| key[0] != 0)
}

fn make_batch(rows: &[Row]) -> (Tag, usize) {
    (Arc::new(rows.to_vec()), rows.len())
}

struct World {
    random: Random,
    writes: WriteSet,
    log: Vec<(TableId, Entry)>,
    /// The marks of the write set, with the lengths that the log had then.
    marks: Vec<(WriteMark, usize)>,
}

impl World {
    fn entries(&self, table: TableId) -> impl Iterator<Item = &Entry> {
        self.log.iter().filter(move |(other, _)| *other == table).map(|(_, entry)| entry)
    }

    /// Returns the net changes that can be found by key, in the order of their first writes.
    fn replay(&self, table: TableId) -> Vec<Row> {
        let mut rows = Vec::<Row>::new();
        for entry in self.entries(table) {
            match entry {
                Entry::Batch { expanded, .. } => rows.extend_from_slice(expanded),
                Entry::Write((key, change)) => match rows.iter_mut().find(|(other, _)| other == key) {
                    Some((_, old)) => *old = RowChange { before: old.before.clone(), ..change.clone() },
                    None => rows.push((key.clone(), change.clone())),
                },
            }
        }
        rows
    }

    fn list_pending(&self, table: TableId) -> Vec<&Vec<Row>> {
        let batches = self.entries(table).filter_map(|entry| match entry {
            Entry::Batch { pending, .. } if !pending.is_empty() => Some(pending),
            _ => None,
        });
        batches.collect()
    }

    fn make_row(&mut self) -> Row {
        let [before, row] = [(); 2].map(|()| Arc::from([(); 2].map(|()| self.random.below(VALUES) as u8)));
        let (before, is_deleted) = ((self.random.below(2) == 0).then_some(before), self.random.below(4) == 0);
        (make_key(self.random.below(KEYS)), RowChange { before, row, is_deleted })
    }

    fn step(&mut self, table: TableId) {
        match self.random.below(16) {
            0..5 => self.write(table),
            5 | 6 => self.add_batch(table),
            7..10 => self.expand_batch(table),
            10 => self.marks.push((self.writes.hold_mark(), self.log.len())),
            11 | 12 => self.roll_back(),
            _ => {
                let (index, limit) = (INDEXES[self.random.below(2)], self.random.below(6));
                let count = self.random.below(6);
                self.update_index(table, index, limit, count);
            }
        }
    }

    fn write(&mut self, table: TableId) {
        let (key, change) = self.make_row();
        let is_allowed = self.list_pending(table).is_empty();
        assert_eq!(self.writes.write(table, &key, change.clone()), is_allowed);
        if is_allowed {
            self.log.push((table, Entry::Write((key, change))));
        }
    }

    fn add_batch(&mut self, table: TableId) {
        let mut used = self.replay(table);
        let is_expanded = |entry: &Entry, key: &[u8]| match entry {
            Entry::Batch { expanded, .. } => expanded.iter().any(|(other, _)| other == key),
            Entry::Write(_) => false,
        };
        let is_allowed = used.iter().all(|(key, _)| self.entries(table).any(|entry| is_expanded(entry, key)));
        used.extend(self.list_pending(table).into_iter().flatten().cloned());
        let mut pending = Vec::new();
        for _ in 0..=self.random.below(6) {
            let row = self.make_row();
            if used.iter().chain(&pending).all(|(key, _)| *key != row.0) {
                pending.push(row);
            }
        }
        if let (batch, count @ 1..) = make_batch(&pending) {
            assert_eq!(self.writes.add_batch(table, batch, count, 100 * count), is_allowed);
            self.log.extend(is_allowed.then_some((table, Entry::Batch { expanded: Vec::new(), pending })));
        }
    }

    fn expand_batch(&mut self, table: TableId) {
        for (_, entry) in self.log.iter_mut().filter(|(other, _)| *other == table) {
            if let Entry::Batch { expanded, pending } = entry
                && !pending.is_empty()
            {
                let part: Vec<_> = pending.drain(..=self.random.below(pending.len())).collect();
                expanded.extend_from_slice(&part);
                return self.writes.expand_batch(table, part, (!pending.is_empty()).then(|| make_batch(pending)));
            }
        }
    }

    /// Undoes one slice. Any other operation may follow before the next slice.
    fn roll_back(&mut self) {
        let chosen = self.marks.get(self.random.below(self.marks.len() + 1));
        let (mark, length) = chosen.map_or((0, 0), |(mark, length)| (mark.position(), *length));
        let (limit, mut removed, mut expected) = ([0, 1, 2, 3, 5, 100][self.random.below(6)], Vec::new(), Vec::new());
        let is_done = self.writes.roll_back(mark, limit, |table, row| removed.push((table, row)));
        for _ in 0..limit {
            if let Some((_, Entry::Batch { expanded, .. })) = self.log[length..].last_mut()
                && expanded.pop().is_some()
            {
                continue;
            }
            if self.log.len() > length
                && let Some((table, Entry::Write((key, change)))) = self.log.pop()
                && change.before.is_none()
                && self.replay(table).iter().all(|(other, _)| *other != key)
            {
                expected.push((table, change.row));
            }
        }
        assert_eq!((is_done, removed), (self.log.len() == length, expected));
        self.marks.retain(|&(_, length)| length <= self.log.len());
    }

    /// Lists up to `limit` changes that an index lacks, and indexes the first `count` of them.
    fn update_index(&mut self, table: TableId, index: &[u8], limit: usize, count: usize) {
        let Some(writes) = self.writes.get_mut(table) else { return };
        let (lacking, changes) = (writes.list_unindexed(index, KEYS).len(), writes.list_unindexed(index, limit));
        assert_eq!(changes.len(), lacking.min(limit));
        let keys = changes.iter().take(count).map(|(slot, change)| (*slot, compute_index_key(index, change)));
        writes.add_to_index(index, keys.collect());
        assert_eq!(writes.list_unindexed(index, KEYS).len(), lacking - changes.len().min(count));
    }

    fn compare(&mut self, table: TableId) {
        let (rows, key) = (self.replay(table), make_key(self.random.below(KEYS)));
        assert_eq!(self.writes.is_empty(), self.log.is_empty());
        assert_eq!(self.writes.measure_bytes() == 0, self.log.is_empty());
        let Some(writes) = self.writes.get(table) else { return assert_eq!(self.entries(table).count(), 0) };
        let (start, pending) = (self.random.below(3), self.list_pending(table));
        assert!(writes.list(start).eq(rows.iter().skip(start).map(|(_, change)| change)));
        assert_eq!(writes.get(&key), rows.iter().find(|(other, _)| *other == key).map(|(_, change)| change));
        assert!(writes.list_batches().map(|batch| batch.downcast_ref::<Vec<Row>>().unwrap()).eq(pending.clone()));
        assert_eq!(writes.count_rows(), rows.len());
        assert_eq!(writes.count_batch_rows(), pending.into_iter().flatten().count());
        self.compare_search(table, None, &rows);
        for index in INDEXES {
            if self.random.below(8) == 0 {
                self.update_index(table, index, KEYS, KEYS);
            }
            if self.writes.get(table).unwrap().list_unindexed(index, 1).is_empty() {
                self.compare_search(table, Some(index), &rows);
            }
        }
    }

    fn compare_search(&mut self, table: TableId, index: Option<&[u8]>, rows: &[Row]) {
        let end = if index.is_some() { VALUES } else { KEYS };
        let (low, high) = (vec![self.random.below(end / 2) as u8], vec![self.random.below(end + 1) as u8]);
        let entries = rows.iter().filter_map(|(key, change)| {
            let entry = index.map_or(Some(key.clone()), |index| compute_index_key(index, change))?;
            (low <= entry && entry < high).then_some((entry, &key[..], change))
        });
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by(|a, b| (&a.0, a.1).cmp(&(&b.0, b.1)));
        let expected = entries.iter().map(|&(_, key, change)| (key, change));
        let writes = self.writes.get(table).unwrap();
        assert!(writes.search(index, &low, &high).eq(expected.clone()));
        assert!(writes.search(index, &low, &high).rev().eq(expected.rev()));
    }

    /// Returns a table's version, and its rows regardless of whether they are expanded.
    fn copy_rows(&self, table: TableId) -> (u64, Vec<Row>) {
        let mut rows = self.replay(table);
        rows.extend(self.list_pending(table).into_iter().flatten().cloned());
        (self.writes.get(table).map_or(0, |writes| writes.version), rows)
    }
}

#[test]
fn the_write_set_agrees_with_its_model() {
    for seed in 0..40 {
        let mut world = World { random: Random(seed), writes: WriteSet::default(), log: Vec::new(), marks: Vec::new() };
        let mut copies = TABLES.map(|table| world.copy_rows(table));
        for _ in 0..200 {
            let table = TABLES[world.random.below(2)];
            world.step(table);
            for (table, copy) in TABLES.into_iter().zip(&mut copies) {
                world.compare(table);
                let (version, rows) = std::mem::replace(copy, world.copy_rows(table));
                assert!(version < copy.0 || rows == copy.1, "the version has missed a change");
            }
            assert_eq!(world.writes.count_rows(), copies.iter().map(|(_, rows)| rows.len()).sum::<usize>());
        }
    }
}
