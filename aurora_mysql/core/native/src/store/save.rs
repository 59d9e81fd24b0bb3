//! Saves the store's state for the next process, and opens that state again.
//!
//! A save takes its state between two flushes. It also stores each memtable's newest versions, so it needs no flush, and an
//! old snapshot can't hold it back. A saved table has every commit up to the LSN that Python has noted for it, and may have
//! rows of commits up to the store's position. Applying those commits again is harmless.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, Once, Weak};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::definition::{Definition, History, IndexId, Origin};
use super::long_rows::{get_row_key, split_into_pieces};
use super::record::{Bytes, Schema};
use super::row_sums::RowSums;
use super::share::describe_shared;
use super::trees::Trees;
use super::{Store, Table};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::context::panics;
use crate::runs::extents::{Extents, Location};
use crate::runs::file::{Access, Descriptor, File, FilterKind};
use crate::runs::local_file::LocalFile;
use crate::runs::page_waits::{Waits, run_with};
use crate::runs::tree::{Effect, Run, Tree, Walk};
use crate::runs::writer::RunWriter;
use crate::runs::{NEWEST, OLDEST};

/// Identifies a commit, and with it the history up to there.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Position {
    pub lsn: u64,
    pub commit_time_us: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredFile {
    pub descriptor: Descriptor,
    pub location: Location,
    pub is_shared: bool,
}

type StoredFiles = Vec<StoredFile>;

/// It is the only value in a run of its own, which the header names.
#[derive(Serialize, Deserialize)]
struct Manifest {
    volume: String,
    position: Position,
    tables: Vec<StoredTable>,
    /// A run of the pieces of the memtables' records, under their tables' numbers, their primary keys and their own numbers.
    recent: StoredFiles,
    /// The segments of the disk cache.
    cached: Vec<Location>,
}

pub(super) struct OpenedManifest {
    volume: String,
    pub position: Position,
    pub tables: Vec<SavedTable>,
    cached: Vec<Location>,
    files: SavedFiles,
}

#[derive(Serialize, Deserialize)]
struct StoredTable {
    id: u64,
    history: History,
    note: Vec<u8>,
    row_sums: RowSums,
    /// The runs of each tree, the newest first.
    runs: Vec<(IndexId, Effect, StoredFiles)>,
}

/// Keeps the pages of the saved state from being reused.
#[derive(Default)]
pub struct SavedFiles {
    trees: Vec<Arc<Extents>>,
    /// The manifest and the memtables' records.
    private: Vec<Arc<Extents>>,
}

/// A table of the saved state. The next save leaves it out unless it is opened.
#[derive(Clone)]
pub struct SavedTable {
    id: u64,
    history: History,
    trees: Trees,
    recent: Tree,
    position: Position,
    pub note: Vec<u8>,
}

impl SavedTable {
    /// Returns the table with other secondary indexes. The added ones must be built.
    pub fn with_indexes(&self, width: usize, indexes: Vec<Origin<()>>) -> Result<Self> {
        let history = self.history.clone().evolve((0..width).map(Origin::Kept).collect(), indexes)?;
        Ok(Self { history, ..self.clone() })
    }
}

impl Store {
    /// Makes `tables` durable, each with a note. Returns false, having done nothing, if one has got a new definition.
    pub fn save(&self, volume: &str, tables: &[(Arc<Table>, Vec<u8>)], spares_disk: bool) -> Result<bool> {
        match self.try_save(volume, tables, spares_disk) {
            Err(Error::Full) if self.release_saved_state()? => self.try_save(volume, tables, spares_disk),
            result => result,
        }
    }

    fn try_save(&self, volume: &str, tables: &[(Arc<Table>, Vec<u8>)], spares_disk: bool) -> Result<bool> {
        let _saving = self.save_lock.lock().unwrap();
        self.file.set_spares_disk(spares_disk);
        self.file.disk_cache.write(&self.file, !spares_disk)?;
        let mut kept = SavedFiles::default();
        let written = self.write_manifest(volume, tables, self.file.disk_cache.describe(), |file| {
            let is_private = self.file.find_file(&file.descriptor.salt).is_none();
            if is_private { &mut kept.private } else { &mut kept.trees }.push(file.extents.clone());
            let (descriptor, location) = (file.descriptor.clone(), file.extents.describe());
            StoredFile { descriptor, location, is_shared: file.is_shared.load(SeqCst) }
        })?;
        let Some(header) = written.map(|root| encode(&root)) else { return Ok(false) };
        // During a merge, two runs may have the same file.
        kept.trees.sort_by_key(Arc::as_ptr);
        kept.trees.dedup_by(|one, other| Arc::ptr_eq(one, other));
        if let Err(error) = self.file.save(&header) {
            // The file may have either state.
            self.saved.lock().unwrap().private.extend(kept.trees.into_iter().chain(kept.private));
            return Err(error);
        }
        *self.saved.lock().unwrap() = kept;
        self.file.shrink()?;
        Ok(true)
    }

    /// Writes the manifest of `tables`, and returns its own files, unless one of the tables has got a new definition.
    pub(super) fn write_manifest(
        &self,
        volume: &str,
        tables: &[(Arc<Table>, Vec<u8>)],
        cached: Vec<Location>,
        mut describe: impl FnMut(&Arc<File>) -> StoredFile,
    ) -> Result<Option<StoredFiles>> {
        let writing = self.write_lock.lock();
        let mut tables: Vec<_> = tables.iter().filter(|(table, _)| !table.data.is_dropped.load(SeqCst)).collect();
        tables.sort_by_key(|(table, _)| table.data.id);
        let recent: Vec<_> = tables.iter().map(|(table, _)| table.list_recent(NEWEST, NEWEST)).collect();
        // These two follow the records, so that they cover all of them.
        let position = *self.position.lock().unwrap();
        if !tables.iter().all(|(table, _)| table.is_current()) {
            return Ok(None);
        }
        let stored = tables.iter().map(|(table, note)| describe_table(table, note, &mut describe)).collect();
        drop(writing);
        let mut writer = RunWriter::for_manifest(self.file.clone());
        for ((table, _), versions) in tables.iter().zip(recent) {
            for (key, version) in versions {
                let key = [&table.data.id.to_be_bytes(), &*key].concat();
                for (key, piece) in split_into_pieces(&key, &version.record) {
                    writer.push(&key, OLDEST, Some(piece), false)?;
                }
            }
        }
        let recent = writer.take_files()?.iter().map(&mut describe).collect();
        let manifest = Manifest { volume: volume.into(), position, tables: stored, recent, cached };
        writer.push(&[], OLDEST, Some(&encode(&manifest)), false)?;
        Ok(Some(writer.take_files()?.iter().map(describe).collect()))
    }

    /// Returns the size of the replaced files that the saved state has, which the next save frees.
    pub fn measure_unfreed_bytes(&self) -> u64 {
        let saved = self.saved.lock().unwrap();
        saved.trees.iter().filter(|it| Arc::strong_count(it) == 1).map(|extents| extents.size_bytes()).sum()
    }

    /// Erases the saved state if it has replaced files, and returns whether it had. A crash then loses the store.
    pub(super) fn release_saved_state(&self) -> Result<bool> {
        self.file.set_spares_disk(false);
        let _saving = self.save_lock.lock().unwrap();
        let frees_pages = self.measure_unfreed_bytes() > 0;
        if frees_pages {
            self.file.erase_saved_state()?;
            *self.saved.lock().unwrap() = SavedFiles::default();
            self.merge_steps.fetch_add(1, SeqCst);
        }
        Ok(frees_pages)
    }

    /// Erases the saved state if a load needs its pages for the next `size_bytes`. Fails before flushes would.
    pub(super) fn make_room(&self, size_bytes: usize) -> Result<()> {
        // Flushes continue meanwhile.
        if self.file.measure_room_bytes() < 2 * size_bytes as u64 && self.measure_unfreed_bytes() > 0 {
            self.release_saved_state()?;
        }
        if self.has_spare_room() { Ok(()) } else { Err(Error::Full) }
    }

    /// Returns the volume and the tables of the saved state, and continues at its position.
    pub fn read_saved(&self) -> Result<(String, Vec<SavedTable>)> {
        let opened = self.open_manifest(decode(&self.file.read_header()?)?)?;
        self.file.disk_cache.claim(&self.file, opened.cached);
        *self.saved.lock().unwrap() = opened.files;
        *self.position.lock().unwrap() = opened.position;
        Ok((opened.volume, opened.tables))
    }

    pub(super) fn open_manifest(&self, root: StoredFiles) -> Result<OpenedManifest> {
        let mut kept = SavedFiles::default();
        let mut open_run = |stored: StoredFiles, effect, is_private| {
            let open = |StoredFile { descriptor, location, is_shared }| {
                let known = self.file.find_file(&descriptor.salt);
                let is_new = known.is_none();
                let open = || File::open(descriptor, Extents::claim(self.file.clone(), location), is_private);
                let file = known.map_or_else(open, Ok)?;
                if !is_shared && !file.is_local() {
                    return Err(Error::Storage("it lacks saved pages".into()));
                }
                file.is_shared.fetch_or(is_shared, SeqCst);
                if is_private { &mut kept.private } else { &mut kept.trees }
                    .extend(is_new.then(|| file.extents.clone()));
                Ok(file)
            };
            Result::Ok(Run::new(stored.into_iter().map(open).collect::<Result<_>>()?, effect))
        };
        let make_tree = |run| Tree { runs: vec![run], filter_kind: FilterKind::WholeKey };
        let root = make_tree(open_run(root, Effect::default(), true)?);
        let Manifest { volume, position, tables: stored, recent, cached } =
            decode(root.get(&[], NEWEST)?.as_ref().map_or(&[], |found| found.get_value()))?;
        let (recent, mut tables) = (make_tree(open_run(recent, Effect::default(), true)?), Vec::new());
        for StoredTable { id, history, note, row_sums, runs } in stored {
            let mut trees = Trees { row_sums, ..Trees::default() };
            for (index, effect, files) in runs {
                trees.get_mut(index).runs.push(open_run(files, effect, false)?);
            }
            tables.push(SavedTable { id, history, trees, recent: recent.clone(), position, note });
        }
        Ok(OpenedManifest { volume, position, tables, cached, files: kept })
    }

    /// Writes the manifest of an export again, without pages and with the files that `replace` returns. Returns its files.
    pub(super) fn replace_files(
        &self,
        root: StoredFiles,
        mut replace: impl FnMut(Descriptor) -> Result<Descriptor>,
    ) -> Result<Vec<Arc<File>>> {
        let open = |it: StoredFile| File::open(it.descriptor, Extents::new(self.file.clone()), true);
        let run = Run::new(root.into_iter().map(open).collect::<Result<_>>()?, Effect::default());
        let found = Tree { runs: vec![run], filter_kind: FilterKind::WholeKey }.get(&[], NEWEST)?;
        let mut manifest: Manifest = decode(found.as_ref().map_or(&[], |found| found.get_value()))?;
        let runs = manifest.tables.iter_mut().flat_map(|table| &mut table.runs);
        for files in runs.map(|(_, _, files)| files).chain([&mut manifest.recent]) {
            for listed in std::mem::take(files) {
                for descriptor in open(listed)?.list_members()? {
                    files.push(describe_shared(replace(descriptor)?));
                }
            }
        }
        let mut writer = RunWriter::for_manifest(self.file.clone());
        writer.push(&[], OLDEST, Some(&encode(&manifest)), false)?;
        writer.take_files()
    }

    /// Opens a saved table. `finish_load` must say which snapshots may read it.
    pub fn open_table(&self, saved: &SavedTable, schema: Schema) -> Result<Arc<Table>> {
        let (start, end) = (saved.id.to_be_bytes(), (saved.id + 1).to_be_bytes());
        let mut records = Vec::<(Bytes, Vec<u8>)>::new();
        let walk = Walk { range: &start..&end, backwards: false, lsn: NEWEST, access: Access::Bypass };
        let visit = |key: &[u8], piece: Option<&[u8]>| {
            let (key, piece) = (get_row_key(&key[start.len()..]), piece.unwrap_or_default());
            match records.last_mut() {
                Some((last_key, record)) if **last_key == *key => record.extend_from_slice(piece),
                _ => records.push((key.into(), piece.into())),
            }
            Result::Ok(true)
        };
        run_with(Waits::ForOneFetch, || saved.recent.walk(&walk, visit)).0?;
        let definition = Definition::new(schema, saved.history.clone())?;
        let table = Table::new(self.next_table_id.fetch_add(1, SeqCst), definition, false);
        let writes = records.into_iter().map(|(key, record)| (key, record.into())).collect();
        Ok(self.add_copy(table, &saved.trees, writes, Lsn(saved.position.lsn)))
    }

    /// Discards the saved state if a panic aborts the process. The state may be the cause, and would then end every later process.
    pub fn discard_on_panic(&self) {
        static FILES: Mutex<Vec<Weak<LocalFile>>> = Mutex::new(Vec::new());
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            panics::run_before_abort(|| {
                for file in FILES.try_lock().iter().flat_map(|files| files.iter()).filter_map(Weak::upgrade) {
                    if let Err(error) = file.erase_headers() {
                        panics::report(format_args!("the row store's file can't be discarded: {error}"));
                    }
                }
            });
        });
        let mut files = FILES.lock().unwrap();
        files.retain(|file| file.strong_count() > 0);
        files.push(Arc::downgrade(&self.file));
    }
}

fn describe_table(table: &Table, note: &[u8], describe: &mut impl FnMut(&Arc<File>) -> StoredFile) -> StoredTable {
    let trees = table.data.trees.get();
    let runs = table.definition.list_tree_ids().flat_map(|id| trees.get(id).runs.iter().map(move |run| (id, run)));
    let runs = runs.map(|(id, run)| (id, run.effect, run.files.iter().map(&mut *describe).collect())).collect();
    StoredTable {
        id: table.data.id,
        history: table.describe(),
        note: note.to_vec(),
        row_sums: trees.row_sums.clone(),
        runs,
    }
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("a manifest has only types with a known length")
}

pub(super) fn decode<T: DeserializeOwned>(data: &[u8]) -> Result<T> {
    postcard::from_bytes(data).map_err(|error| Error::Storage(format!("its manifest is damaged: {error}")))
}
