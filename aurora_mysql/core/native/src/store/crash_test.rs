//! Cuts the power during flushes, index builds and saves, damages the file, and compares what opens with a model.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::cipher::Secret;
use super::definition::Origin;
use super::disk::Disk;
use super::entry_buffer::EntryBuffer;
use super::load::Filler;
use super::record::{IndexPart, Record, Schema, Write};
use super::scan::{KeyRange, Scan};
use super::{Store, Table};
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::locks::model_test::Random;
use crate::values::{Kind, Value, Values, key};

const SECTOR_BYTES: usize = 512;
const KEYS: usize = 600;
const PADDING: &[u8] = &[b'x'; 100];

/// A disk that keeps an arbitrary part of the sectors that were written since the last sync.
#[derive(Default)]
struct Sectors {
    cached: Vec<u8>,
    synced: Vec<u8>,
    unsynced: Vec<(usize, Vec<u8>)>,
    /// Each write or sync uses one up. The power is off at 0.
    operations: usize,
}

#[derive(Clone)]
struct Simulated(Arc<Mutex<Sectors>>);

fn put(file: &mut Vec<u8>, offset: usize, data: &[u8]) {
    file.resize(file.len().max(offset + data.len()), 0);
    file[offset..][..data.len()].copy_from_slice(data);
}

impl Simulated {
    fn new(content: Vec<u8>, operations: usize) -> Self {
        Self(Arc::new(Mutex::new(Sectors { cached: content.clone(), synced: content, operations, unsynced: vec![] })))
    }

    fn change(&self, change: impl FnOnce(&mut Sectors)) -> io::Result<()> {
        let mut sectors = self.0.lock().unwrap();
        sectors.operations = sectors.operations.checked_sub(1).ok_or_else(|| io::Error::other("the power is off"))?;
        change(&mut sectors);
        Ok(())
    }

    /// Returns what the disk has after a power loss, or with `keeps_all` after the process was killed.
    fn recover(&self, random: &mut Random, keeps_all: bool) -> Vec<u8> {
        let sectors = self.0.lock().unwrap();
        let mut content = sectors.synced.clone();
        for (offset, data) in sectors.unsynced.iter().filter(|_| keeps_all || random.below(2) == 0) {
            put(&mut content, *offset, data);
        }
        content
    }
}

impl Disk for Simulated {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let sectors = self.0.lock().unwrap();
        out.copy_from_slice(
            sectors.cached.get(offset as usize..offset as usize + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?,
        );
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.change(|sectors| {
            let offset = offset as usize;
            put(&mut sectors.cached, offset, data);
            for start in (offset / SECTOR_BYTES * SECTOR_BYTES..offset + data.len()).step_by(SECTOR_BYTES) {
                let end = sectors.cached.len().min(start + SECTOR_BYTES);
                sectors.unsynced.push((start, sectors.cached[start..end].to_vec()));
            }
        })
    }

    fn measure(&self) -> io::Result<u64> {
        Ok(self.0.lock().unwrap().cached.len() as u64)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.change(|sectors| {
            [&mut sectors.cached, &mut sectors.synced].iter_mut().for_each(|file| file.truncate(length as usize))
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.change(|sectors| {
            std::mem::take(&mut sectors.unsynced).iter().for_each(|(at, data)| put(&mut sectors.synced, *at, data));
        })
    }
}

/// A table has a key, padding and some numbers, of which the last has an index.
#[derive(Clone, Default, PartialEq, Debug)]
struct Model {
    lsn: u64,
    numbers: usize,
    rows: BTreeMap<i128, Vec<i128>>,
}

fn make_schema(numbers: usize) -> Schema {
    let kinds = [vec![Kind::Int, Kind::Text], vec![Kind::Int; numbers]].concat();
    let indexes = [0, numbers + 1].map(|position| vec![IndexPart::new(position, None)]);
    Schema { width: kinds.len(), kinds, derived: Vec::new(), indexes: indexes.into(), splitters: Vec::new() }
}

struct Process {
    store: Arc<Store>,
    table: Arc<Table>,
    model: Model,
    horizon_lsn: Lsn,
}

impl Process {
    fn open(disk: &Simulated, saved: &[Model]) -> Result<Self> {
        let is_new = disk.measure()? == 0;
        let store = Arc::new(Store::open(Box::new(disk.clone()), Secret(b"secret".into()), 64 << 10, 1 << 30)?);
        if is_new {
            let table = store.create_table(make_schema(1))?;
            table.finish_load(Lsn(0));
            return Ok(Self { store, table, model: Model { numbers: 1, ..Model::default() }, horizon_lsn: Lsn(0) });
        }
        let (_, tables) = store.read_saved()?;
        let model = saved.iter().find(|model| tables[0].note == model.lsn.to_le_bytes()).expect("the state was saved");
        let table = store.open_table(&tables[0], make_schema(model.numbers))?;
        store.finish_opening()?;
        Ok(Self { store, table, model: model.clone(), horizon_lsn: Lsn(0) })
    }

    fn commit(&mut self, random: &mut Random) -> Result<()> {
        let mut writes = Vec::<Write>::new();
        for _ in 0..1 + random.below(60) {
            let (id, numbers) = (random.below(KEYS) as i128, vec![random.below(20) as i128; self.model.numbers]);
            let values =
                [Value::Int(id), Value::Text(PADDING)].into_iter().chain(numbers.iter().copied().map(Value::Int));
            let (mut data, shape) = (Vec::new(), self.table.definition.shape());
            let key_bytes = self.table.schema().encode(&values.collect::<Vec<_>>(), shape, false, &mut data)?;
            let (key, record) = (data[..key_bytes].into(), data[key_bytes..].into());
            if random.below(5) == 0 {
                self.model.rows.remove(&id);
                writes.push((key, Record::TOMBSTONE.0.into()));
            } else {
                self.model.rows.insert(id, numbers);
                writes.push((key, record));
            }
        }
        if random.below(2) == 0 {
            self.table.expect_bulk_rows(writes.len());
        }
        if random.below(4) == 0 {
            let mut records = EntryBuffer::default();
            writes.iter().for_each(|(key, record)| records.push_pair(key, record));
            return self.store.ingest(&self.table, &mut records, Lsn(self.model.lsn), self.horizon_lsn);
        }
        self.store.apply(&self.table, writes, Lsn(self.model.lsn), self.horizon_lsn);
        Ok(())
    }

    /// Adds a column with an index, drops the old index, and perhaps drops the first number.
    fn alter(&mut self, drops: bool) -> Result<()> {
        let (kept, mut value) = (2 + usize::from(drops)..self.model.numbers + 2, Vec::new());
        Value::Int(7).write(&mut value);
        let columns = (0..2).chain(kept).map(Origin::Kept).chain([Origin::Added(value)]).collect();
        let history = self.table.describe().evolve(columns, vec![Origin::Added(())])?;
        self.model.numbers += usize::from(!drops);
        self.model.rows.values_mut().for_each(|row| *row = [&row[usize::from(drops)..], &[7]].concat());
        self.table = self.store.redefine(&self.table, make_schema(self.model.numbers), history, Lsn(self.model.lsn))?;
        Ok(())
    }

    fn build(&mut self, random: &mut Random) -> Result<()> {
        let scratch = std::env::temp_dir();
        let mut filler = Filler::for_build(self.store.clone(), self.table.clone(), scratch, Lsn(self.model.lsn))?;
        while filler.build()? {}
        self.commit(random)?;
        self.store.flush(Lsn(self.model.lsn), false)?;
        filler.finish(&|| Ok(()))
    }

    /// Changes the table until the power is off. `saved` keeps the states that the next process may find.
    fn run(&mut self, random: &mut Random, saved: &mut Vec<Model>) -> Result<()> {
        loop {
            self.model.lsn += 1;
            match random.below(24) {
                0..10 => self.commit(random)?,
                10..14 => drop(self.store.flush(Lsn(self.model.lsn.saturating_sub(random.below(3) as u64)), false)?),
                20.. => self.merge(random)?,
                14 => self.alter(random.below(2) == 0)?,
                15 | 16 if !self.table.is_built(1) => self.build(random)?,
                15 | 16 => self.check()?,
                _ => {
                    saved.push(self.model.clone());
                    assert!(self.store.save(
                        "",
                        &[(self.table.clone(), self.model.lsn.to_le_bytes().into())],
                        false
                    )?);
                    saved.drain(..saved.len() - 1);
                }
            }
        }
    }

    fn merge(&self, random: &mut Random) -> Result<()> {
        let quiet_time = if random.below(8) == 0 { Duration::ZERO } else { Duration::MAX };
        (0..random.below(8)).try_for_each(|_| self.store.merge(quiet_time).map(drop))
    }

    fn check(&self) -> Result<()> {
        self.check_snapshot(&self.model, Lsn(u64::MAX))
    }

    fn check_snapshot(&self, model: &Model, lsn: Lsn) -> Result<()> {
        for index in (0..2).filter(|&index| self.table.is_built(index)) {
            let (ranges, mut found) = (&[KeyRange::Between(Vec::new(), vec![key::END])], Vec::new());
            let scan = Scan { index, ranges, lsn, limit: usize::MAX, backwards: model.lsn % 2 == 1, ..Scan::default() };
            let cost = self.store.visit(&self.table, &scan, |_, row| {
                let mut numbers =
                    Values(row).filter_map(|value| if let Value::Int(n) = value { Some(n) } else { None });
                found.push((numbers.next().unwrap(), numbers.collect::<Vec<_>>()));
                true
            })?;
            let mut expected: Vec<_> = model.rows.clone().into_iter().collect();
            expected.sort_by_key(|(_, numbers)| numbers.last().copied().filter(|_| index == 1));
            if scan.backwards {
                expected.reverse();
            }
            assert!(cost.is_some() && found == expected, "index {index}");
        }
        Ok(())
    }
}

/// Returns a file with a saved state, and that state.
fn make_saved_file(random: &mut Random) -> (Vec<u8>, Vec<Model>) {
    let disk = Simulated::new(Vec::new(), usize::MAX);
    let mut process = Process::open(&disk, &[]).unwrap();
    (0..30).try_for_each(|_| process.commit(random)).unwrap();
    process.store.flush(Lsn(0), false).unwrap();
    process.store.save("", &[(process.table.clone(), 0u64.to_le_bytes().into())], false).unwrap();
    (disk.recover(random, false), vec![process.model])
}

#[test]
fn the_last_saved_state_survives_a_crash() {
    for seed in 0..12 {
        let random = &mut Random(seed);
        let (mut content, mut saved) = make_saved_file(random);
        for _ in 0..12 {
            let disk = Simulated::new(content, usize::MAX);
            let mut process = Process::open(&disk, &saved).unwrap();
            process.check().unwrap();
            saved = vec![process.model.clone()];
            disk.0.lock().unwrap().operations = random.below(500);
            process.run(random, &mut saved).unwrap_err();
            let keeps_all = random.below(3) == 0;
            content = disk.recover(random, keeps_all);
        }
    }
}

#[test]
fn every_open_snapshot_sees_its_rows_during_bulk_writes_and_merges() {
    for seed in 0..4 {
        let (random, disk) = (&mut Random(seed), Simulated::new(Vec::new(), usize::MAX));
        let (mut process, mut open, mut had_partitions) = (Process::open(&disk, &[]).unwrap(), Vec::new(), false);
        for lsn in 1..80 {
            process.model.lsn = lsn;
            process.commit(random).unwrap();
            open.push(process.model.clone());
            match random.below(8) {
                0 => process.horizon_lsn = Lsn(open[random.below(open.len())].lsn),
                1 => process.horizon_lsn = Lsn(lsn),
                2 | 3 => drop(process.store.flush(process.horizon_lsn, random.below(2) == 0).unwrap()),
                _ => process.merge(random).unwrap(),
            }
            open.retain(|model| model.lsn >= process.horizon_lsn.0);
            let model = &open[random.below(open.len())];
            process.check_snapshot(model, Lsn(model.lsn)).unwrap();
            had_partitions |= process.store.count_unmerged() > 0;
        }
        process.store.flush(Lsn(u64::MAX), false).unwrap();
        while process.store.merge(Duration::ZERO).unwrap() {}
        process.check().unwrap();
        assert!(had_partitions && process.store.get_snapshot().list_trees().unwrap().len() == 2);
    }
}

#[test]
fn damage_never_gives_a_wrong_row() {
    let random = &mut Random(1);
    let (first, mut saved) = make_saved_file(random);
    let (disk, mut all) = (Simulated::new(first.clone(), 3000), saved.clone());
    Process::open(&disk, &saved).unwrap().run(random, &mut saved).unwrap_err();
    let (last, mut refused) = (disk.recover(random, true), 0);
    all.extend(saved);
    for round in 0..120 {
        let (mut content, at) = (last.clone(), random.below(last.len()));
        match round % 4 {
            // A copy that read the headers first, and the pages much later.
            _ if round == 0 => content[..8192].copy_from_slice(&first[..8192]),
            0 => content.truncate(at.max(1)),
            1 => content[at] ^= 1,
            2 => content[at..].iter_mut().take(20_000).for_each(|byte| *byte = 0),
            _ => content.copy_within(8192..12_288.min(last.len() - at + 8192), at),
        }
        let opened = Process::open(&Simulated::new(content, usize::MAX), &all).and_then(|process| process.check());
        assert!(round > 0 || opened.is_err());
        refused += usize::from(opened.is_err());
    }
    assert!((20..120).contains(&refused), "{refused}");
}
