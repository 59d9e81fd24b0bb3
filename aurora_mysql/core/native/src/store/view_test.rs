//! Compares the scans of views with a model, in a table that has long rows and long index keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::before_images::Replaced;
use super::column_scan::ColumnScan;
use super::definition::{Definition, Origin};
use super::entry_buffer::EntryBuffer;
use super::index_check::IndexCheck;
use super::load::Filler;
use super::long_rows::PIECES;
use super::model_test::list_seeds;
use super::record::{IndexPart, Record, Schema, Write};
use super::scan::KeyRange;
use super::view::View;
use super::{Store, Table};
use crate::base::error::Result;
use crate::base::ids::Lsn;
use crate::locks::model_test::Random;
use crate::runs::NEWEST;
use crate::runs::cipher::Secret;
use crate::runs::simulated_disk::Simulated;
use crate::values::columns::ArrowType;
use crate::values::rows::RowSetBuilder;
use crate::values::{Kind, Value, encode_values, key};

const KEYS: usize = 300;
/// The short values of the text column, some that give a long row, and those around the limit of a short index key.
const LENGTHS: [usize; 12] = [0, 10, 10, 10, 10, 50, 50, 300, 1100, 1400, 3000, 65_531];

/// The byte that each row's text repeats, and the text's length.
type Rows = BTreeMap<i64, (u8, usize)>;

/// A table has a key and a text, and perhaps an index of the text.
fn make_schema(has_index: bool) -> Schema {
    let indexes = (0..=usize::from(has_index)).map(|position| vec![IndexPart::new(position, None)]).collect();
    Schema { kinds: vec![Kind::Int, Kind::Text], width: 2, derived: Vec::new(), indexes, splitters: Vec::new() }
}

fn encode_key(value: Value) -> Vec<u8> {
    let mut encoded = Vec::new();
    key::append_unchecked(&mut encoded, value);
    encoded
}

struct World {
    disk: Simulated,
    store: Arc<Store>,
    table: Arc<Table>,
    lsn: Lsn,
    rows: Rows,
    views: Vec<(Arc<View>, Rows)>,
    /// Those of transactions, which open a view only when they read.
    snapshots: Vec<(Lsn, Rows)>,
}

impl World {
    fn open_store(disk: &Simulated) -> Result<Arc<Store>> {
        Store::open(Box::new(disk.clone()), Secret(Vec::new()), 32 << 10, 1 << 30).map(Arc::new)
    }

    fn new() -> Result<Self> {
        let disk = Simulated::new(Vec::new(), usize::MAX);
        let store = Self::open_store(&disk)?;
        let table = store.create_table(make_schema(true))?;
        table.finish_load(Lsn(0));
        Ok(Self { disk, store, table, lsn: Lsn(0), rows: Rows::new(), views: Vec::new(), snapshots: Vec::new() })
    }

    fn has_index(&self) -> bool {
        self.table.schema().indexes.len() > 1
    }

    fn encode(&self, id: i64, row: Option<(u8, usize)>) -> Result<Write> {
        let Some((byte, length)) = row else {
            return Ok((encode_key(Value::Int(id.into())).into(), Record::TOMBSTONE.0.into()));
        };
        let (text, mut data) = (vec![byte; length], Vec::new());
        let values = [Value::Int(id.into()), Value::Text(&text)];
        let key_bytes = self.table.schema().encode(&values, self.table.definition.shape(), &mut data)?;
        Ok((data[..key_bytes].into(), data[key_bytes..].into()))
    }

    fn collect(&self, changes: &[(i64, Option<(u8, usize)>)]) -> Result<EntryBuffer> {
        let mut records = EntryBuffer::default();
        for &(id, row) in changes {
            let (key, record) = self.encode(id, row)?;
            records.push_pair(&key, &record);
        }
        Ok(records)
    }

    fn list_snapshots(&self) -> Vec<Lsn> {
        self.snapshots.iter().map(|(lsn, _)| *lsn).collect()
    }

    fn find_horizon(&self) -> Lsn {
        self.snapshots.first().map_or(self.lsn, |(lsn, _)| *lsn)
    }

    fn commit(&mut self, random: &mut Random) -> Result<()> {
        let (horizon_lsn, keys) = (self.find_horizon(), [KEYS, 5][random.below(2)]);
        let mut make_change = || {
            let length = LENGTHS[random.below(LENGTHS.len())];
            // The longest texts are rare, because they take most of the test's time.
            let length = if length > 10_000 && random.below(8) > 0 { 20 } else { length + random.below(2) };
            (random.below(keys) as i64, (random.below(4) > 0).then(|| (b'a' + random.below(3) as u8, length)))
        };
        let changes: Vec<_> = std::iter::repeat_with(&mut make_change).take(30).collect();
        for &(id, row) in &changes {
            _ = row.map_or(self.rows.remove(&id), |row| self.rows.insert(id, row));
        }
        self.lsn.0 += 1;
        let mut records = self.collect(&changes)?;
        if random.below(4) == 0 {
            return self.store.ingest(&self.table, &mut records, Replaced::new(), self.lsn, horizon_lsn);
        }
        let writes = records.list_pairs().map(|(key, record)| (key.into(), record.into())).collect();
        self.store.apply(&self.table, writes, Replaced::new(), self.lsn, horizon_lsn);
        Ok(())
    }

    fn change(&mut self, random: &mut Random) -> Result<()> {
        match random.below(6) {
            0..3 => self.commit(random),
            3 | 4 => self.store.flush(self.find_horizon(), random.below(2) == 0).map(drop),
            _ => (0..random.below(40)).try_for_each(|_| self.store.merge(Duration::ZERO).map(drop)),
        }
    }

    /// Adds or drops the index.
    fn alter(&mut self) -> Result<()> {
        let added = Vec::from_iter((!self.has_index()).then_some(Origin::Added(())));
        let history = self.table.describe().evolve(vec![Origin::Kept(0), Origin::Kept(1)], added)?;
        self.lsn.0 += 1;
        let definition = Definition::new(make_schema(!self.has_index()), history)?;
        self.table = self.store.redefine(&self.table, definition, self.lsn, &self.list_snapshots())?;
        Ok(())
    }

    /// Continues with a fork, which then loses the table that it came from.
    fn fork(&mut self) -> Result<()> {
        let definition = Definition::new(make_schema(self.has_index()), self.table.describe())?;
        let fork = self.store.fork(&self.table, definition, self.lsn, &self.list_snapshots())?;
        fork.finish_load(self.lsn);
        std::mem::replace(&mut self.table, fork).mark_dropped();
        Ok(())
    }

    fn build(&mut self, random: &mut Random) -> Result<()> {
        let mut filler = Filler::for_build(self.store.clone(), self.table.clone(), std::env::temp_dir(), self.lsn)?;
        while filler.build()? {
            self.change(random)?;
        }
        filler.finish(&|| Ok(()))
    }

    fn reload(&mut self, random: &mut Random) -> Result<()> {
        self.snapshots.clear();
        self.table.mark_dropped();
        self.table = self.store.create_table(make_schema(self.has_index()))?;
        let mut filler = Filler::for_load(self.store.clone(), self.table.clone(), std::env::temp_dir());
        for part in Vec::from_iter(self.rows.iter().map(|(&id, &row)| (id, Some(row)))).chunks(60) {
            filler.load(&self.collect(part)?)?;
            self.change(random)?;
        }
        filler.finish(&|| Ok(()))?;
        self.table.finish_load(self.lsn);
        Ok(())
    }

    /// Continues with the saved state in a new store. The views keep the old one.
    fn restart(&mut self) -> Result<()> {
        assert!(self.store.save("", &[(self.table.clone(), Vec::new())], false)?);
        self.snapshots.clear();
        self.disk = Simulated::new(self.disk.recover(|| false), usize::MAX);
        self.store = Self::open_store(&self.disk)?;
        self.table = self.store.open_table(&self.store.read_saved()?.1[0], make_schema(self.has_index()))?;
        self.table.finish_load(self.lsn);
        Ok(())
    }

    /// Scans while the table changes.
    fn scan(&mut self, view: &Arc<View>, index: usize, ranges: Vec<KeyRange>, random: &mut Random) -> Result<Rows> {
        let (mut scan, mut found) = (ColumnScan::new(view.clone(), index, ranges)?, Vec::new());
        while !scan.is_finished() {
            let mut part = scan.take_part()?;
            while !part.is_finished() {
                let batch = part.read(&[(0, ArrowType::Int64), (1, ArrowType::String)])?;
                let ends = Vec::from_iter(batch.arrays[1].fixed.as_chunks().0.iter().map(|it| i32::from_ne_bytes(*it)));
                for (id, ends) in batch.arrays[0].fixed.as_chunks().0.iter().zip(ends.windows(2)) {
                    let text = &batch.arrays[1].strings[ends[0] as usize..ends[1] as usize];
                    assert!(*text == *vec![text.first().copied().unwrap_or(0); text.len()]);
                    found.push((i64::from_ne_bytes(*id), (text.first().copied().unwrap_or(0), text.len())));
                }
                if random.below(20) == 0 {
                    self.change(random)?;
                }
            }
        }
        assert!(found.is_sorted_by(|one, next| one.0 < next.0));
        Ok(found.into_iter().collect())
    }

    fn check(&mut self, (view, rows): (Arc<View>, Rows), random: &mut Random) -> Result<()> {
        let select = |rows: &Rows, accepts: &dyn Fn(i64, (u8, usize)) -> bool| {
            let normalize =
                |(&id, &(byte, length)): (&i64, &(u8, usize))| (id, (if length > 0 { byte } else { 0 }, length));
            Vec::from_iter(rows.iter().map(normalize).filter(|&(id, row)| accepts(id, row)))
        };
        let encode_id = |id: i64| encode_key(Value::Int(id.into()));
        let starts = Vec::from_iter((0..1 + random.below(12)).map(|_| random.below(KEYS) as i64 - 20));
        let width = [1, 30, 2 * KEYS as i64][random.below(3)];
        let make_range = |&id: &i64| match width {
            1 => KeyRange::Point(encode_id(id)),
            _ => KeyRange::Between(encode_id(id), encode_id(id + width)),
        };
        let found = self.scan(&view, 0, starts.iter().map(make_range).collect(), random)?;
        let is_wanted = |id, _| starts.iter().any(|&start| (start..start + width).contains(&id));
        assert_eq!(select(&found, &|_, _| true), select(&rows, &is_wanted), "at LSN {}", view.lsn.0);
        if view.table.schema().indexes.len() > 1 {
            let wanted = (b'b', LENGTHS[1 + random.below(LENGTHS.len() - 1)]);
            let start = encode_key(Value::Text(&vec![wanted.0; wanted.1]));
            let range = KeyRange::Between(start.clone(), [start, vec![key::END]].concat());
            let found = self.scan(&view, 1, vec![range], random)?;
            assert_eq!(select(&found, &|_, row| row == wanted), select(&rows, &|_, row| row == wanted));
            assert!(found.iter().all(|(id, row)| rows[id].1 == row.1));
        }
        Ok(())
    }

    fn step(&mut self, random: &mut Random) -> Result<()> {
        self.store.keeps_snapshots.store(!self.snapshots.is_empty(), SeqCst);
        match random.below(47) {
            40..42 => self.snapshots.push((self.lsn, self.rows.clone())),
            42 => drop(self.snapshots.drain(..random.below(self.snapshots.len() + 1))),
            43.. if !self.snapshots.is_empty() => {
                let (lsn, rows) = self.snapshots[random.below(self.snapshots.len())].clone();
                self.check((View::open(&self.table, lsn).unwrap().into(), rows), random)?;
            }
            0..18 => self.change(random)?,
            18..22 => self.views.push((View::open(&self.table, self.lsn).unwrap().into(), self.rows.clone())),
            22..24 => drop(self.views.drain(..random.below(self.views.len() + 1))),
            24 => self.alter()?,
            25 => self.reload(random)?,
            26 => self.restart()?,
            // The next flush then gives the old versions up.
            27 => self.table.data.memtable.write().unwrap().old_versions.size_bytes = 1 << 40,
            28 => self.fork()?,
            29..33 if self.has_index() && !self.table.is_built(1) => self.build(random)?,
            _ if !self.views.is_empty() => self.check(self.views[random.below(self.views.len())].clone(), random)?,
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn views_keep_their_rows_and_merges_free_all_pieces() {
    for mut random in list_seeds(1) {
        let mut world = World::new().unwrap();
        for _ in 0..6 {
            (0..40).try_for_each(|_| world.step(&mut random)).unwrap();
            let mut check = IndexCheck::new(world.table.clone());
            assert!(std::iter::repeat_with(|| check.step().unwrap()).flatten().next().unwrap().is_empty());
        }
        world.views.iter().for_each(|(view, _)| view.close());
        assert!(world.views.iter().all(|(view, _)| view.copy_trees().is_err()));
        let writes = world.rows.keys().map(|&id| world.encode(id, None).unwrap()).collect();
        world.store.apply(&world.table, writes, Replaced::new(), Lsn(world.lsn.0 + 1), NEWEST);
        world.store.flush(NEWEST, false).unwrap();
        while world.store.merge(Duration::ZERO).unwrap() {}
        assert!([0, PIECES].iter().all(|&id| world.table.data.trees.get().get(id).runs.is_empty()));
    }
}

#[test]
fn rows_survive_more_shapes_than_a_byte_can_number() {
    let (mut world, random) = (World::new().unwrap(), &mut Random(0));
    for round in 0..300 {
        world.alter().unwrap();
        if round % 60 == 0 || round > 297 {
            world.commit(random).unwrap();
        }
    }
    assert_eq!(world.table.definition.shape(), 300);
    world.build(random).and_then(|()| world.restart()).unwrap();
    let view = (Arc::new(View::open(&world.table, world.lsn).unwrap()), world.rows.clone());
    (0..5).try_for_each(|_| world.check(view.clone(), random)).unwrap();
}

#[test]
fn a_dropped_table_keeps_the_statistics_of_its_views() {
    let mut world = World::new().unwrap();
    world.commit(&mut Random(0)).unwrap();
    let (_view, stats) = (View::open(&world.table, world.lsn).unwrap(), world.table.list_value_stats());
    world.table.mark_dropped();
    world.store.flush(world.lsn, false).unwrap();
    assert!(stats[1] != Default::default() && world.table.list_value_stats() == stats);
}

#[test]
fn the_values_of_an_added_column_count_toward_a_batch() {
    let world = World::new().unwrap();
    let writes = (0..30).map(|id| world.encode(id, Some((b'a', 1))).unwrap()).collect();
    world.store.apply(&world.table, writes, Replaced::new(), Lsn(1), Lsn(0));
    let columns = vec![Origin::Kept(0), Origin::Added(encode_values(&[Value::Text(&[b'b'; 5000])]))];
    let history = world.table.describe().evolve(columns, Vec::new()).unwrap();
    let table =
        world.store.redefine(&world.table, Definition::new(make_schema(false), history).unwrap(), Lsn(2), &[]).unwrap();
    let everything = vec![KeyRange::Between(Vec::new(), vec![key::END])];
    let mut scan = ColumnScan::new(View::open(&table, Lsn(2)).unwrap().into(), 0, everything).unwrap();
    assert_eq!(scan.take_part().unwrap().read_rows().unwrap().len(), 2);
}

#[test]
fn no_before_image_stands_for_a_row_that_lost_its_long_column() {
    let world = World::new().unwrap();
    let write = world.encode(1, Some((b'a', 3000))).unwrap();
    world.store.apply(&world.table, vec![write], Replaced::new(), Lsn(1), Lsn(0));
    let count_images = |table: &Table| {
        let mut deleted = RowSetBuilder::default();
        deleted.push(Some(&encode_values(&[Value::Int(2), Value::Text(b"b")])));
        let key = encode_key(Value::Int(2));
        table.list_replaced([(&key[..], Record::TOMBSTONE.0)].into_iter(), &(None, deleted.finish().into())).len()
    };
    assert_eq!(count_images(&world.table), 1);
    let columns = vec![Origin::Kept(0), Origin::Added(encode_values(&[Value::Text(b"b")]))];
    let history = world.table.describe().evolve(columns, Vec::new()).unwrap();
    assert_eq!(
        count_images(
            &world
                .store
                .redefine(&world.table, Definition::new(make_schema(false), history).unwrap(), Lsn(2), &[])
                .unwrap()
        ),
        0
    );
}
