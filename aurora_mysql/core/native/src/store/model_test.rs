//! Compares the store with a model, under commits, loads, index builds, flushes, merges, old snapshots and crashes.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use super::before_images::Replaced;
use super::definition::{Definition, Origin};
use super::entry_buffer::EntryBuffer;
use super::index_check::IndexCheck;
use super::load::Filler;
use super::record::{Bytes, IndexPart, Record, Schema, Write};
use super::scan::{KeyRange, Scan};
use super::{Store, Table};
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::locks::model_test::Random;
use crate::runs::NEWEST;
use crate::runs::cipher::Secret;
use crate::runs::disk::Disk;
use crate::runs::objects::Objects;
use crate::runs::page_waits::run_in_background;
use crate::runs::simulated_disk::Simulated;
use crate::runs::simulated_objects::SimulatedObjects;
use crate::values::rows::RowSetBuilder;
use crate::values::{Kind, Value, Values, key};

const KEYS: usize = 600;
const NUMBERS: usize = 20;
const PADDING: &[u8] = &[b'x'; 100];

/// A table has a key, padding and some numbers, of which the last has an index.
#[derive(Clone, Default, PartialEq, Debug)]
pub(super) struct Model {
    pub lsn: u64,
    pub numbers: usize,
    pub rows: BTreeMap<i128, Vec<i128>>,
}

pub(super) fn make_schema(numbers: usize) -> Schema {
    let kinds = [vec![Kind::Int, Kind::Text], vec![Kind::Int; numbers]].concat();
    let indexes = [0, numbers + 1].map(|position| vec![IndexPart::new(position, None)]);
    Schema { width: kinds.len(), kinds, derived: Vec::new(), indexes: indexes.into(), splitters: Vec::new() }
}

/// AURORA_MYSQL_FUZZ_SCALE multiplies the number of seeds.
pub(super) fn list_seeds(count: u64) -> impl Iterator<Item = Random> {
    let scale = std::env::var("AURORA_MYSQL_FUZZ_SCALE").map_or(1, |text| text.parse().expect("a number"));
    (0..count * scale).inspect(|seed| println!("seed {seed}")).map(Random)
}

pub(super) struct Process {
    pub store: Arc<Store>,
    pub table: Arc<Table>,
    pub model: Model,
    /// The states that open snapshots see, the oldest first.
    pub snapshots: Vec<Model>,
    /// The states that the next process may find.
    pub saved: Vec<Model>,
    pub filler: Option<Filler>,
}

impl Process {
    pub(super) fn open(disk: &Simulated, saved: &[Model]) -> Result<Self> {
        Self::open_with(disk, saved, SimulatedObjects::default())
    }

    pub(super) fn open_with(disk: &Simulated, saved: &[Model], objects: impl Objects + 'static) -> Result<Self> {
        let is_new = disk.measure()? == 0;
        let store = Arc::new(Store::open(Box::new(disk.clone()), Secret(b"secret".into()), 32 << 10, 1 << 30)?);
        store.file.fetcher.objects.get_or_init(|| Box::new(objects));
        let (table, model) = if is_new {
            (store.create_table(make_schema(1))?, Model { numbers: 1, ..Model::default() })
        } else {
            let (_, tables) = store.read_saved()?;
            let model = saved.iter().find(|it| tables[0].note == it.lsn.to_le_bytes()).expect("the state was saved");
            (store.open_table(&tables[0], make_schema(model.numbers))?, model.clone())
        };
        table.finish_load(Lsn(model.lsn));
        Ok(Self { store, table, saved: vec![model.clone()], model, snapshots: Vec::new(), filler: None })
    }

    pub(super) fn get_horizon_lsn(&self) -> Lsn {
        Lsn(self.snapshots.first().unwrap_or(&self.model).lsn)
    }

    pub(super) fn encode(&self, id: i128, numbers: &[i128]) -> Result<Write> {
        let values = [Value::Int(id), Value::Text(PADDING)].into_iter().chain(numbers.iter().copied().map(Value::Int));
        let (mut data, shape) = (Vec::new(), self.table.definition.shape());
        let key_bytes = self.table.schema().encode(&values.collect::<Vec<_>>(), shape, &mut data)?;
        Ok((data[..key_bytes].into(), data[key_bytes..].into()))
    }

    /// Changes scattered rows, a few hot ones, or a range, which leaves some files of the other runs as they are.
    pub(super) fn commit(&mut self, random: &mut Random) -> Result<()> {
        self.commit_rows(random, true)
    }

    /// Changes no key twice, like a commit in the redo.
    pub(super) fn commit_net_change(&mut self, random: &mut Random) -> Result<()> {
        self.commit_rows(random, false)
    }

    fn commit_rows(&mut self, random: &mut Random, repeats_keys: bool) -> Result<()> {
        let (horizon_lsn, mut writes) = (self.get_horizon_lsn(), Vec::<(Write, _)>::new());
        let (first, width) = [(0, KEYS), (300, 3), (random.below(KEYS - 60), 60)][random.below(3)];
        let deleted_share = [1, 1, 1, 5][random.below(4)];
        self.model.lsn += 1;
        for _ in 0..1 + random.below(90) {
            let (id, numbers) =
                ((first + random.below(width)) as i128, vec![random.below(NUMBERS) as i128; self.model.numbers]);
            let (key, record) = self.encode(id, &numbers)?;
            if !repeats_keys && writes.iter().any(|((earlier, _), _)| *earlier == key) {
                continue;
            }
            let (record, old) = if random.below(5) < deleted_share {
                (Record::TOMBSTONE.0.into(), self.model.rows.remove(&id))
            } else {
                (record, self.model.rows.insert(id, numbers))
            };
            writes.push(((key, record), old.map(|numbers| self.encode(id, &numbers)).transpose()?.map(|old| old.1)));
        }
        let lsn = Lsn(self.model.lsn);
        self.store.advance(lsn.0, 0);
        if random.below(4) > 0 {
            let replaced = self.list_replaced(&writes);
            self.store.apply(&self.table, writes.into_iter().map(|it| it.0).collect(), replaced, lsn, horizon_lsn);
            return Ok(());
        }
        writes.chunks(40).try_for_each(|part| {
            let mut records = EntryBuffer::default();
            part.iter().for_each(|((key, record), _)| records.push_pair(key, record));
            self.store.ingest(&self.table, &mut records, self.list_replaced(part), lsn, horizon_lsn)
        })
    }

    /// Passes the records that `writes` replace through the form that they have in the redo.
    fn list_replaced(&self, writes: &[(Write, Option<Bytes>)]) -> Replaced {
        let (mut old_values, mut deleted) = (RowSetBuilder::default(), RowSetBuilder::default());
        for ((_, new), old) in writes {
            match old.as_ref().and_then(|old| Record(old).row()) {
                row if Record(new).is_deleted() => deleted.push(row),
                None => old_values.push(None),
                Some(row) => {
                    for (position, value) in (0..).zip(Values(row)).skip(2) {
                        [Value::Int(position), value].into_iter().for_each(|it| it.write(&mut old_values.data));
                    }
                    old_values.end_row();
                }
            }
        }
        let before = (Some(old_values.finish().into()), deleted.finish().into());
        self.table.list_replaced(writes.iter().map(|((key, new), _)| (&**key, &**new)), &before)
    }

    pub(super) fn change(&mut self, random: &mut Random) -> Result<()> {
        match random.below(8) {
            0..4 => self.commit(random),
            4 | 5 => self.store.flush(self.get_horizon_lsn(), random.below(2) == 0).map(drop),
            _ => {
                let quiet_time = if random.below(4) == 0 { Duration::ZERO } else { Duration::MAX };
                (0..random.below(30)).try_for_each(|_| self.store.merge(quiet_time).map(drop))
            }
        }
    }

    /// Adds a column with an index, drops the old index, and perhaps drops the first number.
    fn alter(&mut self, drops: bool) -> Result<()> {
        let (kept, mut value) = (2 + usize::from(drops)..self.model.numbers + 2, Vec::new());
        Value::Int(7).write(&mut value);
        let columns = (0..2).chain(kept).map(Origin::Kept).chain([Origin::Added(value)]).collect();
        let history = self.table.describe().evolve(columns, vec![Origin::Added(())])?;
        (self.model.lsn, self.filler, self.snapshots) = (self.model.lsn + 1, None, Vec::new());
        self.model.numbers += usize::from(!drops);
        self.model.rows.values_mut().for_each(|row| *row = [&row[usize::from(drops)..], &[7]].concat());
        self.table = self.store.redefine(
            &self.table,
            Definition::new(make_schema(self.model.numbers), history)?,
            Lsn(self.model.lsn),
            &[],
        )?;
        Ok(())
    }

    /// Runs one step of an index build.
    fn build(&mut self) -> Result<()> {
        let Some(filler) = &mut self.filler else {
            let (store, table, lsn) = (self.store.clone(), self.table.clone(), self.get_horizon_lsn());
            self.filler = Some(Filler::for_build(store, table, std::env::temp_dir(), lsn)?);
            return Ok(());
        };
        if !filler.build()? {
            filler.finish(&|| Ok(()))?;
            self.filler = None;
        }
        Ok(())
    }

    /// Replaces the table by a new copy, which is read from a later state while commits continue.
    fn reload(&mut self, random: &mut Random) -> Result<()> {
        self.table.mark_dropped();
        self.table = self.store.create_table(make_schema(self.model.numbers))?;
        (self.filler, self.snapshots) = (None, Vec::new());
        let mut filler = Filler::for_load(self.store.clone(), self.table.clone(), std::env::temp_dir());
        (0..random.below(4)).try_for_each(|_| self.change(random))?;
        let mut rows = Vec::from_iter(self.model.rows.clone());
        // The parts are in order up to a random row.
        let ordered = random.below(rows.len() + 1);
        rows[..ordered].rotate_left(ordered / 8);
        for part in rows.chunks(100) {
            let mut records = EntryBuffer::default();
            for (id, numbers) in part {
                let (key, record) = self.encode(*id, numbers)?;
                records.push_pair(&key, &record);
            }
            filler.load(&records)?;
            self.change(random)?;
        }
        let shared = std::cell::RefCell::new((&mut *self, random));
        filler.finish(&|| {
            let (process, random) = &mut *shared.borrow_mut();
            process.change(random)
        })?;
        self.table.finish_load(Lsn(self.model.lsn));
        Ok(())
    }

    pub(super) fn save(&mut self) -> Result<()> {
        self.saved.push(self.model.clone());
        assert!(self.store.save("", &[(self.table.clone(), self.model.lsn.to_le_bytes().into())], false)?);
        self.saved = vec![self.model.clone()];
        Ok(())
    }

    pub(super) fn run(&mut self, random: &mut Random, steps: usize) -> Result<()> {
        (0..steps).try_for_each(|_| {
            match random.below(100) {
                0..52 => self.change(random)?,
                52..60 => self.snapshots.push(self.model.clone()),
                60..64 => drop(self.snapshots.drain(..random.below(self.snapshots.len() + 1))),
                64 => self.alter(random.below(2) == 0)?,
                65 => self.reload(random)?,
                66..70 => self.save()?,
                70..88 if !self.table.is_built(1) => self.build()?,
                _ => self
                    .check(self.snapshots.get(random.below(self.snapshots.len() + 1)).unwrap_or(&self.model), random)?,
            }
            Ok(())
        })
    }

    pub(super) fn find_wrong_indexes(&self) -> Result<Vec<usize>> {
        let mut check = IndexCheck::new(self.table.clone());
        std::iter::repeat_with(|| check.step()).find_map(Result::transpose).expect("the steps don't end")
    }

    /// Reads all of each index, a range of it and some single keys, as a snapshot of `model` would.
    pub(super) fn check(&self, model: &Model, random: &mut Random) -> Result<()> {
        run_in_background(|| self.compare(model, random))
    }

    fn compare(&self, model: &Model, random: &mut Random) -> Result<()> {
        let encode = |index, number| {
            let mut key = Vec::new();
            self.table.schema().append_key(&mut key, index, [Value::Int(number)].into_iter()).map(|()| key)
        };
        for index in (0..2).filter(|&index| self.table.is_built(index)) {
            let (end, mut rows) = ([KEYS, NUMBERS][index], Vec::from_iter(model.rows.clone()));
            let pick = |(id, numbers): &(i128, Vec<i128>)| if index == 0 { *id } else { numbers[numbers.len() - 1] };
            rows.sort_by_key(pick);
            for width in [2 * end, random.below(end / 4), 0, 0, 0] {
                let low = if width > end { 0 } else { random.below(end) as i128 };
                let (high, backwards) = (low + width as i128, random.below(2) == 0);
                let ranges = &[match (index, width) {
                    (0, 0) => KeyRange::Point(encode(index, low)?),
                    _ => KeyRange::Between(encode(index, low)?, [encode(index, high)?, vec![key::END]].concat()),
                }];
                let scan = Scan { index, ranges, lsn: Lsn(model.lsn), limit: usize::MAX, backwards, ..Scan::default() };
                let mut found = Vec::new();
                let cost = self.store.visit(&self.table, &scan, |_, row| {
                    let mut numbers = Values(row).filter_map(|it| if let Value::Int(n) = it { Some(n) } else { None });
                    found.push((numbers.next().unwrap(), numbers.collect::<Vec<_>>()));
                    true
                })?;
                if backwards {
                    found.reverse();
                }
                let expected = rows.iter().filter(|row| (low..=high).contains(&pick(row)));
                assert!(cost.is_some(), "the read of index {index} at LSN {} was declined", model.lsn);
                assert!(found.iter().eq(expected), "index {index} from {low} to {high}");
            }
        }
        assert_eq!(self.store.count_rows(&self.table)?, self.model.rows.len() as u64);
        Ok(())
    }
}

/// Returns a file with a saved state, and that state.
fn make_saved_file(random: &mut Random) -> (Vec<u8>, Vec<Model>) {
    let disk = Simulated::new(Vec::new(), usize::MAX);
    let mut process = Process::open(&disk, &[]).unwrap();
    (0..40).try_for_each(|_| process.change(random)).and_then(|()| process.save()).unwrap();
    (disk.recover(|| false), process.saved)
}

#[test]
fn the_last_saved_state_survives_a_crash() {
    for mut random in list_seeds(1) {
        let (mut content, mut saved) = make_saved_file(&mut random);
        for _ in 0..12 {
            let disk = Simulated::new(content, usize::MAX);
            let mut process = Process::open(&disk, &saved).unwrap();
            process.check(&process.model, &mut random).unwrap();
            disk.cut_power_after(random.below(400));
            process.run(&mut random, usize::MAX).unwrap_err();
            let keeps_all = random.below(3) == 0;
            (content, saved) = (disk.recover(|| keeps_all || random.below(2) == 0), process.saved);
        }
    }
}

#[test]
fn a_crash_at_any_write_of_a_save_leaves_one_of_the_two_states() {
    let (content, saved) = make_saved_file(&mut Random(0));
    for operations in 0.. {
        let (disk, random) = (Simulated::new(content.clone(), operations), &mut Random(1));
        let mut process = Process::open(&disk, &saved).unwrap();
        let outcome = (0..10).try_for_each(|_| process.change(random)).and_then(|()| process.save());
        let next = Process::open(&Simulated::new(disk.recover(|| random.below(2) == 0), 0), &process.saved).unwrap();
        next.check(&next.model, random).unwrap();
        if outcome.is_ok() {
            return assert!(operations > 3 && next.model == process.model);
        }
    }
}

#[test]
fn every_snapshot_sees_its_rows_and_merges_free_the_rest() {
    for mut random in list_seeds(2) {
        let mut process = Process::open(&Simulated::new(Vec::new(), usize::MAX), &[]).unwrap();
        for _ in 0..20 {
            process.run(&mut random, 20).unwrap();
            assert!(process.find_wrong_indexes().unwrap().is_empty());
        }
        let delete = |(id, numbers): (_, Vec<_>)| (process.encode(id, &numbers).unwrap().0, Record::TOMBSTONE.0.into());
        let writes = process.model.rows.clone().into_iter().map(delete).collect();
        process.store.apply(&process.table, writes, Replaced::new(), Lsn(process.model.lsn + 1), NEWEST);
        (process.model.lsn, process.model.rows, process.snapshots) = (process.model.lsn + 1, [].into(), Vec::new());
        while !process.table.is_built(1) {
            process.build().unwrap();
        }
        process.store.flush(NEWEST, false).unwrap();
        while process.store.merge(Duration::ZERO).unwrap() {}
        process.check(&process.model, &mut random).unwrap();
        process.save().unwrap();
        assert!(process.table.data.trees.get().get(0).runs.is_empty() && process.store.count_unmerged() == 0);
        assert!(process.store.file.measure_used_bytes() < 16 << 10);
    }
}

#[test]
fn a_check_finds_an_index_that_lacks_a_flush() {
    let (mut process, random) = (Process::open(&Simulated::new(Vec::new(), usize::MAX), &[]).unwrap(), &mut Random(0));
    (0..20).try_for_each(|_| process.commit(random)).and_then(|()| process.store.flush(NEWEST, false)).unwrap();
    let earlier = process.table.data.trees.copy_tree(1);
    process.commit(random).and_then(|()| process.store.flush(NEWEST, false)).unwrap();
    assert!(process.find_wrong_indexes().unwrap().is_empty());
    process.table.data.trees.change(|trees| *trees.get_mut(1) = earlier);
    assert_eq!(process.find_wrong_indexes().unwrap(), [1]);
}

#[test]
fn a_flush_with_an_outdated_horizon_keeps_the_versions_of_open_snapshots() {
    let mut process = Process::open(&Simulated::new(Vec::new(), usize::MAX), &[]).unwrap();
    for lsn in 1..=4 {
        let write = process.encode(0, &[lsn.into()]).unwrap();
        process.store.apply(&process.table, vec![write], Replaced::new(), Lsn(lsn), Lsn(lsn.min(3) - 1));
    }
    process.store.flush(Lsn(0), true).unwrap();
    process.model = Model { lsn: 2, numbers: 1, rows: [(0, vec![2])].into() };
    process.check(&process.model, &mut Random(0)).unwrap();
}

#[test]
fn reads_flushes_merges_and_saves_may_run_at_the_same_time() {
    for mut random in list_seeds(1) {
        let disk = Simulated::new(Vec::new(), usize::MAX);
        let mut process = Process::open(&disk, &[]).unwrap();
        let (store, table) = (process.store.clone(), process.table.clone());
        let (horizon_lsn, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
        let jobs: [&(dyn Fn(usize) -> Result<()> + Sync); 3] = [
            &|round| store.flush(Lsn(horizon_lsn.load(SeqCst)), round % 3 == 0).map(drop),
            &|_| store.merge(Duration::ZERO).map(drop),
            &|_| store.save("", &[(table.clone(), Vec::new())], false).map(drop),
        ];
        std::thread::scope(|scope| {
            for (job, is_over) in jobs.map(|job| (job, &is_over)) {
                scope.spawn(move || (0..).take_while(|_| !is_over.load(SeqCst)).try_for_each(job).unwrap());
            }
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                for _ in 0..30 {
                    process.commit(&mut random).unwrap();
                    process.snapshots.push(process.model.clone());
                    process.snapshots.drain(..process.snapshots.len().saturating_sub(1 + random.below(20)));
                    horizon_lsn.store(process.get_horizon_lsn().0, SeqCst);
                    process.check(&process.snapshots[random.below(process.snapshots.len())], &mut random).unwrap();
                }
            }));
            is_over.store(true, SeqCst);
            outcome.unwrap();
        });
        process.save().unwrap();
        let next = Process::open(&Simulated::new(disk.recover(|| false), 0), &process.saved).unwrap();
        next.check(&process.model, &mut random).unwrap();
    }
}

#[test]
fn damage_never_gives_a_wrong_row() {
    let random = &mut Random(1);
    let (first, mut all) = make_saved_file(random);
    let disk = Simulated::new(first.clone(), usize::MAX);
    let mut process = Process::open(&disk, &all).unwrap();
    for _ in 0..4 {
        (0..30).try_for_each(|_| process.change(random)).and_then(|()| process.save()).unwrap();
        all.push(process.model.clone());
    }
    let (last, mut refused) = (disk.recover(|| true), 0);
    for round in 0..60 {
        let (mut content, at) = (last.clone(), random.below(last.len()));
        match round % 4 {
            // A copy that read the headers first, and the pages much later.
            _ if round == 0 => content[..8192].copy_from_slice(&first[..8192]),
            0 => content.truncate(at.max(1)),
            1 => content[at] ^= 1,
            2 => content[at..].iter_mut().take(2000).for_each(|byte| *byte = 0),
            _ => content.copy_within(8192..9216.min(last.len() - at + 8192), at),
        }
        let opened = Process::open(&Simulated::new(content, usize::MAX), &all);
        let outcome = opened.and_then(|process| process.check(&process.model, random));
        assert!(round > 0 || outcome.is_err());
        refused += usize::from(outcome.is_err());
    }
    assert!((10..60).contains(&refused), "{refused}");
}
