//! Fills the trees of a new table, and those of the indexes that a schema change has added. It also fills the cache after
//! a start.
//!
//! Commits continue meanwhile, and their flushes add runs to the unfinished trees. The filler's run goes below those.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::definition::{IndexId, UNINDEXABLE};
use super::entry_buffer::EntryBuffer;
use super::long_rows::{PIECES, complete_for_indexes, get_row_key, split_into_pieces};
use super::record::Record;
use super::row_sums::RowSums;
use super::sorter::{Sorter, SpilledRun};
use super::trees::{Trees, choose_filter_kind};
use super::value_stats::ValueStats;
use super::{Store, Table};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::runs::file::{Access, FilterKind};
use crate::runs::page_waits::{Waits, run_in_background, run_with};
use crate::runs::tree::{EVERYTHING, Effect, Run, Tree, Walk};
use crate::runs::writer::{Options, RunWriter};
use crate::runs::{NEWEST, OLDEST};

/// Rows and index entries are sorted and spilled when they take this much memory.
const MAX_BUFFERED_BYTES: usize = if cfg!(test) { 1 << 10 } else { 32 << 20 };
/// The caller of `finish` can pause or end it each time that it has written this much.
const PART_BYTES: usize = if cfg!(test) { 8 << 10 } else { 4 << 20 };
/// One step of an index build or a prefetch reads this much.
const STEP_BYTES: usize = if cfg!(test) { 16 << 10 } else { 8 << 20 };
const DUPLICATE_KEY: Error = Error::Unstorable("several rows have the same primary key");

type AfterPart<'a> = &'a dyn Fn() -> Result<()>;

/// Counts the keys that a filler has collected for all trees, and those that it has written.
#[derive(Default)]
pub struct Progress {
    collected: AtomicUsize,
    written: AtomicUsize,
}

impl Progress {
    pub fn get_written_share(&self) -> f64 {
        (self.written.load(Relaxed) as f64 / self.collected.load(Relaxed).max(1) as f64).min(1.0)
    }
}

/// The unwritten keys of one index: those in memory, and those that were spilled.
#[derive(Default)]
struct Pending {
    number: usize,
    buffer: EntryBuffer,
    spilled: Vec<SpilledRun>,
}

enum Source {
    /// The rows of a load that have arrived in key order, and their number.
    Load(Box<RunWriter>, i64),
    /// A build reads the rows as of one LSN, which no snapshot of the table precedes.
    Build(Trees, Lsn),
    Finished,
}

/// Fills a table's unfinished trees. The rows of commits take precedence.
pub struct Filler {
    store: Arc<Store>,
    table: Arc<Table>,
    source: Source,
    rows: Pending,
    /// The pieces of a load's long rows, and the keys of those rows that commits have replaced.
    pieces: Pending,
    replaced_long_rows: BTreeSet<Vec<u8>>,
    /// Those of the loaded rows that no commit has replaced before they were published.
    row_sums: RowSums,
    indexes: Vec<Pending>,
    /// The sorter is created in `directory` when it is first needed.
    sorter: Option<Sorter>,
    directory: PathBuf,
    /// The last row that a load has written, or the next one that a build reads.
    position: Vec<u8>,
    buffers: [Vec<u8>; 2],
    pub progress: Arc<Progress>,
}

impl Filler {
    /// Prepares the load of a new table.
    pub fn for_load(store: Arc<Store>, table: Arc<Table>, directory: PathBuf) -> Self {
        let indexes = (1..table.schema().indexes.len()).map(|number| Pending { number, ..<_>::default() }).collect();
        let (rows, pieces, replaced_long_rows, row_sums, sorter, position, buffers, progress) = Default::default();
        let source = Source::Load(Box::new(open_writer(&store, 0)), 0);
        Self {
            store,
            table,
            source,
            rows,
            pieces,
            replaced_long_rows,
            row_sums,
            indexes,
            sorter,
            directory,
            position,
            buffers,
            progress,
        }
    }

    /// Prepares the build of the indexes that a table has got up to the commit `lsn`.
    pub fn for_build(store: Arc<Store>, table: Arc<Table>, directory: PathBuf, lsn: Lsn) -> Result<Self> {
        // The memtable has no entries for the versions that an earlier definition wrote.
        let writing = store.write_lock.lock();
        run_in_background(|| store.flush_table(&table, lsn, lsn))?;
        let mut trees = Trees::clone(&table.data.trees.get());
        trees.by_id.retain(|&id, _| id == 0 || id == PIECES);
        let source = Source::Build(trees, table.data.memtable.read().unwrap().min_lsn);
        drop(writing);
        let mut filler = Self { source, ..Self::for_load(store, table, directory) };
        filler.indexes.retain(|index| !filler.table.is_built(index.number));
        Ok(filler)
    }

    /// Takes a part of the table's initial records. As long as the parts arrive in key order, they need no sorting.
    pub fn load(&mut self, records: &EntryBuffer) -> Result<()> {
        let is_in_order = self.rows.buffer.len() == 0
            && self.rows.spilled.is_empty()
            && [&self.position[..]].into_iter().chain(records.list_keys()).is_sorted_by(|one, next| one < next);
        let is_hot = self.store.file.has_free_cache();
        self.store.make_room(PART_BYTES.max(records.size_bytes()))?;
        let mut stats = ValueStats::default();
        for (key, record) in records.list_pairs() {
            self.table.note_record(Record(record));
            stats.add_record(&self.table.definition, Record(record));
            self.row_sums.replace(&self.table.definition, key, [Record::TOMBSTONE, Record(record)], &mut self.buffers);
            if Record(record).measure_long_row() > 0 {
                self.collect_pieces(key, Record(record).get_kept_values())?;
            }
            self.collect(key, Record(record))?;
            let stored = self.table.definition.shrink(Record(record), &mut self.buffers[0]);
            if let (Source::Load(writer, count), true) = (&mut self.source, is_in_order) {
                writer.push(key, OLDEST, Some(stored), is_hot)?;
                *count += 1;
                key.clone_into(&mut self.position);
            } else {
                self.rows.buffer.push_pair(key, stored);
            }
        }
        self.table.data.memtable.write().unwrap().value_stats.merge(&stats);
        self.spill_if_full()
    }

    fn collect_pieces(&mut self, key: &[u8], row: &[u8]) -> Result<()> {
        split_into_pieces(key, row).try_for_each(|(key, piece)| {
            self.pieces.buffer.push_pair(&key, piece);
            self.spill_if_full()
        })
    }

    /// Reads some of the table's rows for a build. Returns false when none is left.
    pub fn build(&mut self) -> Result<bool> {
        run_in_background(|| self.read_rows())
    }

    fn read_rows(&mut self) -> Result<bool> {
        // The tree of a replaced definition may have records of a later shape.
        let (Source::Build(trees, lsn), true) = (&self.source, self.table.is_current()) else { return Ok(false) };
        let (trees, lsn, table, mut whole) = (trees.clone(), *lsn, self.table.clone(), Vec::new());
        let (start, mut read_bytes) = (std::mem::replace(&mut self.position, EVERYTHING.end.to_vec()), 0);
        let walk = Walk { range: &start..EVERYTHING.end, backwards: false, lsn, access: Access::Bypass };
        let is_done = trees.get(0).walk(&walk, |key, record| {
            if read_bytes >= STEP_BYTES {
                self.position = key.to_vec();
                return Ok(false);
            }
            let record = record.map_or(Record::TOMBSTONE, Record);
            let record = complete_for_indexes(&table.definition, trees.get(PIECES), key, record, lsn, &mut whole)?;
            read_bytes += key.len() + record.0.len();
            self.collect(key, record).map(|()| true)
        })?;
        self.spill_if_full()?;
        Ok(!is_done)
    }

    /// Writes all that was collected. `after_part` is called between the parts, while no lock of the store is held.
    pub fn finish(&mut self, after_part: AfterPart) -> Result<()> {
        let buffered = self.indexes.iter().chain([&self.rows, &self.pieces]).map(|pending| pending.buffer.len());
        self.progress.collected.fetch_add(buffered.sum(), Relaxed);
        let mut runs = Vec::new();
        if let Source::Load(writer, count) = std::mem::replace(&mut self.source, Source::Finished) {
            runs.push((0, run_in_background(|| self.finish_rows(*writer, count, after_part))?));
            runs.push((PIECES, self.write_pieces(after_part)?));
        }
        for pending in std::mem::take(&mut self.indexes) {
            let id = self.table.definition.get_index_id(pending.number);
            runs.push((id, self.write_index(pending, after_part)?));
        }
        // No write was skipped, because a table never becomes current again. The lock keeps a save from coming in between.
        let _writing = self.store.write_lock.lock();
        if self.table.is_current() {
            self.add_oldest_runs(runs);
            self.table.data.trees.change(|trees| trees.row_sums.add(&self.row_sums));
            self.table.unbuilt.write().unwrap().clear();
        }
        Ok(())
    }

    /// Publishes the loaded rows, and cancels the index entries of those that commits have replaced.
    ///
    /// Returns a run without files that corrects the number of rows.
    fn finish_rows(&mut self, mut writer: RunWriter, count: i64, after_part: AfterPart) -> Result<Arc<Run>> {
        let mut loaded = Tree { runs: vec![make_run(&mut writer, count)?], filter_kind: FilterKind::WholeKey };
        let (rows, mut previous, mut count) = (std::mem::take(&mut self.rows), Vec::new(), 0);
        self.sort(rows, after_part, |key, record, is_hot| {
            if key == previous || loaded.get(key, NEWEST)?.is_some() {
                return Err(DUPLICATE_KEY);
            }
            key.clone_into(&mut previous);
            count += 1;
            writer.push(key, OLDEST, Some(record), is_hot)
        })?;
        loaded.runs.push(make_run(&mut writer, count)?);
        // Later flushes find the loaded rows, and so remove their entries themselves.
        let (writing, mut replaced) = (self.store.write_lock.lock(), 0);
        let changed = self.table.data.trees.copy_tree(0);
        if self.table.is_current() {
            self.add_oldest_runs(loaded.runs.iter().map(|run| (0, run.clone())).collect());
        }
        drop(writing);
        changed.walk(
            &Walk { range: EVERYTHING, backwards: false, lsn: NEWEST, access: Access::Bypass },
            |key, _| {
                if let Some(found) = loaded.get(key, NEWEST)? {
                    replaced += 1;
                    let records = [Record(found.get_value()), Record::TOMBSTONE];
                    self.row_sums.replace(&self.table.definition, key, records, &mut self.buffers);
                    self.replaced_long_rows.extend(Record(found.get_value()).is_abridged().then(|| key.to_vec()));
                    self.collect(key, Record(found.get_value()))?;
                    self.spill_if_full()?;
                }
                Result::Ok(self.table.is_current())
            },
        )?;
        make_run(&mut writer, -replaced)
    }

    fn write_pieces(&mut self, after_part: AfterPart) -> Result<Arc<Run>> {
        let (mut writer, pieces) = (open_writer(&self.store, PIECES), std::mem::take(&mut self.pieces));
        self.sort(pieces, after_part, |key, piece, _| {
            let is_replaced = self.replaced_long_rows.contains(get_row_key(key));
            if is_replaced { Ok(()) } else { writer.push(key, OLDEST, Some(piece), false) }
        })?;
        make_run(&mut writer, 0)
    }

    /// Writes the entries that were collected once. A second occurrence cancels an entry.
    fn write_index(&self, pending: Pending, after_part: AfterPart) -> Result<Arc<Run>> {
        let mut writer = open_writer(&self.store, self.table.definition.get_index_id(pending.number));
        let mut held = Vec::new();
        self.sort(pending, after_part, |entry, _, is_hot| {
            if entry == held {
                held.clear();
                return Ok(());
            }
            if !held.is_empty() {
                writer.push(&held, OLDEST, Some(&[]), is_hot)?;
            }
            entry.clone_into(&mut held);
            Ok(())
        })?;
        if !held.is_empty() {
            writer.push(&held, OLDEST, Some(&[]), self.store.file.has_free_cache())?;
        }
        make_run(&mut writer, 0)
    }

    fn add_oldest_runs(&self, runs: Vec<(IndexId, Arc<Run>)>) {
        self.table.data.trees.change(|trees| {
            for (id, run) in runs {
                let runs = &mut trees.get_mut(id).runs;
                match runs.last_mut() {
                    _ if !run.files.is_empty() => runs.push(run),
                    Some(last) => *last = last.add_keys(run.effect.added_keys),
                    None => {}
                }
            }
        });
        self.store.request_merge(&self.table);
    }

    fn collect(&mut self, key: &[u8], record: Record) -> Result<()> {
        let definition = &self.table.definition;
        for Pending { number, buffer, .. } in &mut self.indexes {
            for index_key in definition.read_index_keys(record, *number).ok_or(UNINDEXABLE)?.iter() {
                buffer.push(definition.encode_entry(*number, index_key, key, &mut self.buffers));
            }
        }
        Ok(())
    }

    fn spill_if_full(&mut self) -> Result<()> {
        let size_bytes: usize =
            self.indexes.iter().chain([&self.rows, &self.pieces]).map(|it| it.buffer.size_bytes()).sum();
        if size_bytes <= MAX_BUFFERED_BYTES {
            return Ok(());
        }
        let sorter = self.sorter.take().map_or_else(|| Sorter::create(&self.directory), Ok)?;
        let sorter = self.sorter.insert(sorter);
        for pending in
            self.indexes.iter_mut().chain([&mut self.rows, &mut self.pieces]).filter(|it| it.buffer.len() > 0)
        {
            self.progress.collected.fetch_add(pending.buffer.len(), Relaxed);
            pending.spilled.push(sorter.spill(&mut pending.buffer)?);
        }
        Ok(())
    }

    /// Passes the pending pairs to `write` in order, until the table is dropped or redefined.
    ///
    /// The last argument of `write` says whether the cache has room for the pair.
    fn sort(
        &self,
        Pending { mut buffer, mut spilled, .. }: Pending,
        after_part: AfterPart,
        mut write: impl FnMut(&[u8], &[u8], bool) -> Result<()>,
    ) -> Result<()> {
        let (mut part_bytes, mut part_keys, mut is_hot) = (0, 0, self.store.file.has_free_cache());
        let mut accept = |key: &[u8], value: &[u8]| {
            if part_keys == 0 {
                self.store.make_room(PART_BYTES)?;
            }
            write(key, value, is_hot)?;
            (part_bytes, part_keys) = (part_bytes + key.len() + value.len(), part_keys + 1);
            if part_bytes >= PART_BYTES {
                self.progress.written.fetch_add(part_keys, Relaxed);
                (part_bytes, part_keys, is_hot) = (0, 0, self.store.file.has_free_cache());
                after_part()?;
            }
            Ok(self.table.is_current())
        };
        if let Some(sorter) = self.sorter.as_ref().filter(|_| !spilled.is_empty()) {
            spilled.push(sorter.spill(&mut buffer)?);
            drop(buffer);
            return sorter.merge(spilled, accept);
        }
        buffer.sort().list_pairs().try_for_each(|(key, value)| accept(key, value).map(drop))
    }
}

fn open_writer(store: &Store, id: IndexId) -> RunWriter {
    RunWriter::new(store.file.clone(), Options { filter_kind: choose_filter_kind(id), has_lsns: false, is_base: true })
}

fn make_run(writer: &mut RunWriter, added_keys: i64) -> Result<Arc<Run>> {
    Ok(Run::new(writer.take_files()?, Effect { added_keys, replaced_bytes: 0 }))
}

impl Store {
    /// Reads some of an index's blocks into the cache, from the key `start` on. Returns where to continue, if anywhere.
    pub fn prefetch(&self, table: &Table, number: usize, start: &[u8]) -> Result<Option<Vec<u8>>> {
        let (tree, mut read_bytes, mut next) =
            (table.data.trees.copy_tree(table.definition.get_index_id(number)), 0, None);
        let walk = Walk { range: start..EVERYTHING.end, backwards: false, lsn: NEWEST, access: Access::Scan };
        let read = || {
            tree.walk(&walk, |key, value| {
                next = (read_bytes >= STEP_BYTES).then(|| key.to_vec());
                read_bytes += key.len() + value.map_or(0, <[u8]>::len);
                Result::Ok(next.is_none())
            })?;
            tree.prefetch_filters(&(start..next.as_deref().unwrap_or(EVERYTHING.end)))
        };
        match run_with(Waits::ForDisk, read).0 {
            // Only the blocks that are in use are worth a request.
            Err(Error::Uncached | Error::Unavailable(_)) => Ok(None),
            outcome => outcome.map(|()| next),
        }
    }
}
