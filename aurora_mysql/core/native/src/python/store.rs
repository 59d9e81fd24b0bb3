//! The row store's Python classes. Calls that write to the file release the GIL.

use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyTuple};

use super::UnstorableError;
use super::collation::{Collation, parse_kind};
use super::convert::{duplicate_descriptor, encode_tuple};
use super::full_text::Tokenizer;
use super::rows::{Rows, run_sized, to_row_set};
use super::shared_runs::{PythonObjects, RunFile};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::inverted::Splitter;
use crate::runs::cipher::Secret;
use crate::runs::cold_disk::{CachedPages, ColdDisk};
use crate::runs::disk::Disk;
use crate::runs::page_waits::fetch_by_repeating;
use crate::store::definition::Origin;
use crate::store::entry_buffer::EntryBuffer;
use crate::store::record::{IndexPart, Record, Schema};
use crate::store::scan::{KeyRange, Scan};
use crate::store::{self, load};
use crate::values::columns::Column;
use crate::values::rows::RowSet;
use crate::values::{Kind, Value, Values, key};

/// A number of rows, and the three buffers of each of their columns.
type Batch = (usize, Vec<(PyBackedBytes, PyBackedBytes, PyBackedBytes)>);

/// A column of an index, and the collation that orders it.
type Part<'py> = (usize, Option<Bound<'py, Collation>>);

/// The forms of `_Splitter` in `_native.pyi`.
#[derive(FromPyObject)]
enum Inversion<'py> {
    Words(Bound<'py, Tokenizer>),
    Named(String),
}

fn parse_splitter(inversion: Inversion) -> PyResult<Splitter> {
    Ok(match inversion {
        Inversion::Words(tokenizer) => Splitter::Words(tokenizer.get().0.clone()),
        Inversion::Named(name) => match name.as_str() {
            "elements" => Splitter::Elements,
            "plane" | "globe" => Splitter::Cells { is_geographic: name == "globe" },
            _ => return Err(PyValueError::new_err("unknown kind of inverted index")),
        },
    })
}

/// The fields of a `Schema`, in the order of `StoreLayout.schema`.
type Layout<'py> =
    (Vec<String>, usize, Vec<Option<(usize, Bound<'py, Collation>)>>, Vec<Vec<Part<'py>>>, Vec<Option<Inversion<'py>>>);

fn parse_schema((kinds, width, derived, indexes, splitters): Layout) -> PyResult<Schema> {
    let kinds = kinds.iter().map(|name| parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
    let has_unknown_part = indexes.iter().flatten().any(|part| part.0 >= kinds.len());
    if width + derived.len() != kinds.len() || indexes.is_empty() || has_unknown_part {
        return Err(PyValueError::new_err("the indexes don't match the columns"));
    }
    let convert =
        |(position, collation): &Part| IndexPart::new(*position, collation.as_ref().map(|it| it.get().0.clone()));
    let indexes = indexes.iter().map(|parts| parts.iter().map(convert).collect()).collect();
    let derived = derived.into_iter().map(|one| one.map(|(at, collation)| (at, collation.get().0.clone()))).collect();
    let splitters = splitters.into_iter().map(|one| one.map(parse_splitter).transpose()).collect::<PyResult<_>>()?;
    Ok(Schema { kinds, width, derived, indexes, splitters })
}

/// Passes the values of each row of a batch to `visit`.
fn visit_rows(kinds: &[Kind], (count, buffers): &Batch, mut visit: impl FnMut(&[Value]) -> Result<()>) -> Result<()> {
    let columns: Vec<_> = (kinds.iter().zip(buffers))
        .map(|(&kind, (validity, fixed, strings))| Column { kind, validity, fixed, strings })
        .collect();
    let mut values = Vec::with_capacity(columns.len());
    (0..*count).try_for_each(|row| {
        values.clear();
        values.extend(columns.iter().map(|column| column.get(row)));
        visit(&values)
    })
}

#[pyclass(frozen)]
pub struct SavedTable(store::save::SavedTable);

#[pymethods]
impl SavedTable {
    #[getter]
    fn note<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.note)
    }
}

#[pyclass(frozen)]
pub struct PageCache(CachedPages);

#[pymethods]
impl PageCache {
    #[new]
    fn new() -> Self {
        Self(CachedPages::default())
    }

    fn clear(&self) {
        self.0.lock().unwrap().clear();
    }
}

#[pyclass(frozen)]
pub struct Store(Arc<store::Store>);

#[pymethods]
impl Store {
    #[new]
    #[pyo3(signature = (file, secret, cache_bytes, limit_bytes, page_cache=None))]
    fn new(
        py: Python,
        file: &Bound<PyAny>,
        secret: Vec<u8>,
        cache_bytes: usize,
        limit_bytes: u64,
        page_cache: Option<&PageCache>,
    ) -> PyResult<Self> {
        let file = File::from(duplicate_descriptor(file)?);
        let disk: Box<dyn Disk> = match page_cache {
            Some(cache) => Box::new(ColdDisk(file, cache.0.clone())),
            None => Box::new(file),
        };
        let store = py.detach(|| store::Store::open(disk, Secret(secret), cache_bytes, limit_bytes))?;
        store.discard_on_panic();
        Ok(Self(Arc::new(store)))
    }

    fn read_saved(&self, py: Python) -> PyResult<(String, Vec<SavedTable>)> {
        let (volume, tables) = py.detach(|| self.0.read_saved())?;
        Ok((volume, tables.into_iter().map(SavedTable).collect()))
    }

    fn open_table(&self, py: Python, saved: &SavedTable, layout: Layout) -> PyResult<Table> {
        let schema = parse_schema(layout)?;
        Ok(Table { table: py.detach(|| self.0.open_table(&saved.0, schema))?, store: self.0.clone() })
    }

    fn create_table(&self, layout: Layout) -> PyResult<Table> {
        Ok(Table { table: self.0.create_table(parse_schema(layout)?)?, store: self.0.clone() })
    }

    fn get_position(&self) -> (u64, u64) {
        let position = self.0.position.lock().unwrap();
        (position.lsn, position.commit_time_us)
    }

    fn advance(&self, lsn: u64, commit_time_us: u64) {
        self.0.advance(lsn, commit_time_us);
    }

    fn save(
        &self,
        py: Python,
        volume: &str,
        tables: Vec<(Bound<Table>, PyBackedBytes)>,
        spares_disk: bool,
    ) -> PyResult<bool> {
        let tables: Vec<_> = tables.iter().map(|(table, note)| (table.get().table.clone(), note.to_vec())).collect();
        Ok(py.detach(|| self.0.save(volume, &tables, spares_disk))?)
    }

    fn set_objects(&self, read: Py<PyAny>) -> PyResult<()> {
        let outcome = self.0.file.fetcher.objects.set(Box::new(PythonObjects(read)));
        outcome.map_err(|_| PyValueError::new_err("the store already has its objects"))
    }

    fn stop_fetching(&self) {
        self.0.file.fetcher.is_stopping.store(true, SeqCst);
    }

    fn export(
        &self,
        py: Python,
        tables: Vec<(Bound<Table>, PyBackedBytes)>,
    ) -> PyResult<Option<(Vec<u8>, Vec<RunFile>)>> {
        let tables: Vec<_> = tables.iter().map(|(table, note)| (table.get().table.clone(), note.to_vec())).collect();
        let export = py.detach(|| self.0.export(&tables))?;
        Ok(export.map(|it| (it.root, it.files.into_iter().map(RunFile).collect())))
    }

    fn open_shared(&self, py: Python, root: &[u8]) -> PyResult<((u64, u64), Vec<SavedTable>)> {
        let (position, tables) = py.detach(|| self.0.open_shared(root))?;
        Ok(((position.lsn, position.commit_time_us), tables.into_iter().map(SavedTable).collect()))
    }

    fn list_files(&self) -> Vec<RunFile> {
        self.0.file.list_files().into_iter().map(RunFile).collect()
    }

    fn set_overflow(&self, is_overflowing: bool, merges_remote_files: bool) {
        self.0.is_overflowing.store(is_overflowing, SeqCst);
        self.0.merges_remote_files.store(merges_remote_files, SeqCst);
    }

    fn maintain_cache(&self, py: Python, is_needed: bool) -> PyResult<bool> {
        Ok(py.detach(|| self.0.maintain_cache(is_needed))?)
    }

    #[getter]
    fn fetch_counts(&self) -> (u64, u64, u64) {
        let file = &self.0.file;
        [&file.fetched_blocks, &file.fetcher.requests, &file.fetcher.fetched_bytes].map(|it| it.load(Relaxed)).into()
    }

    #[getter]
    fn uses_objects(&self) -> bool {
        self.0.file.disk_cache.size_bytes() > 0 || self.0.file.list_files().iter().any(|file| !file.is_local())
    }

    fn note_change(&self) {
        self.0.merge_steps.fetch_add(1, Relaxed);
    }

    fn hurry(&self) {
        self.0.file.set_spares_disk(false);
    }

    fn close(&self, py: Python) {
        py.detach(|| self.0.close());
    }

    #[pyo3(signature = (horizon_lsn, moves_all = false))]
    fn flush(&self, py: Python, horizon_lsn: Lsn, moves_all: bool) -> PyResult<usize> {
        Ok(py.detach(|| self.0.flush(horizon_lsn, moves_all))?)
    }

    fn merge(&self, py: Python, quiet_s: f64) -> PyResult<bool> {
        Ok(py.detach(|| self.0.merge(Duration::from_secs_f64(quiet_s)))?)
    }

    #[getter]
    fn unmerged_runs(&self) -> usize {
        self.0.count_unmerged()
    }

    #[getter]
    fn merge_steps(&self) -> u64 {
        self.0.merge_steps.load(Relaxed)
    }

    #[getter]
    fn used_bytes(&self) -> u64 {
        self.0.file.measure_used_bytes()
    }

    #[getter]
    fn unfreed_bytes(&self) -> u64 {
        self.0.measure_unfreed_bytes()
    }

    #[getter]
    fn written_bytes(&self) -> u64 {
        self.0.file.written_bytes.load(Relaxed)
    }

    fn set_file_limit(&self, limit_bytes: u64) {
        self.0.file.limit_bytes.store(limit_bytes, Relaxed);
    }

    #[getter]
    fn memtable_bytes(&self) -> usize {
        self.0.memtable_bytes()
    }

    #[getter]
    fn cache_bytes(&self) -> usize {
        self.0.file.measure_cache_bytes()
    }

    #[getter]
    fn file_bytes(&self) -> u64 {
        self.0.file.size_bytes.load(Relaxed)
    }

    #[getter]
    fn blocks_read(&self) -> u64 {
        self.0.file.blocks_read.load(Relaxed)
    }
}

#[pyclass(frozen)]
pub struct Table {
    pub store: Arc<store::Store>,
    pub table: Arc<store::Table>,
}

/// Receives a primary key and its record.
type Sink<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

impl Table {
    fn encode_record(&self, values: &[Value], scratch: &mut Vec<u8>, sink: Sink) -> Result<()> {
        scratch.clear();
        let key_bytes = self.table.schema().encode(values, self.table.definition.shape(), scratch)?;
        sink(&scratch[..key_bytes], &scratch[key_bytes..]);
        Ok(())
    }

    fn encode_rows(&self, deleted: &RowSet, rows: &RowSet, sink: Sink) -> Result<()> {
        let (mut values, mut scratch) = (Vec::new(), Vec::with_capacity(512));
        for key in deleted.iter() {
            scratch.clear();
            self.table.schema().append_key(&mut scratch, 0, key)?;
            sink(&scratch, Record::TOMBSTONE.0);
        }
        rows.iter().try_for_each(|row| {
            values.clear();
            values.extend(row);
            self.encode_record(&values, &mut scratch, sink)
        })
    }

    fn encode_batches(&self, batches: &[Batch], sink: Sink) -> Result<()> {
        let (kinds, scratch) = (&self.table.schema().kinds, &mut Vec::new());
        batches.iter().try_for_each(|it| visit_rows(kinds, it, |row| self.encode_record(row, scratch, sink)))
    }

    fn encode_key(&self, index: usize, values: &Bound<PyTuple>) -> PyResult<Vec<u8>> {
        if self.table.schema().indexes.get(index).is_none_or(|positions| values.len() > positions.len()) {
            return Err(PyValueError::new_err("the key doesn't match the index"));
        }
        let (mut row, mut key) = (Vec::with_capacity(64), Vec::with_capacity(64));
        encode_tuple(values, &mut row)?;
        self.table.schema().append_key(&mut key, index, Values(&row))?;
        Ok(key)
    }

    fn encode_range(&self, index: usize, low: &Bound<PyTuple>, high: &Bound<PyTuple>) -> PyResult<KeyRange> {
        let (start, mut end) = (self.encode_key(index, low)?, self.encode_key(index, high)?);
        if index == 0 && start == end && low.len() == self.table.schema().indexes[0].len() {
            return Ok(KeyRange::Point(start));
        }
        end.push(key::END);
        Ok(KeyRange::Between(start, end))
    }

    /// Runs a scan, unless a bound has another type than its column: comparing those needs SQL's conversion rules.
    fn read(&self, py: Python, ranges: PyResult<Vec<KeyRange>>, scan: Scan<'static>) -> PyResult<Option<Rows>> {
        match ranges {
            Ok(ranges) => {
                let found = self.store.scan(&self.table, &Scan { ranges: &ranges, ..scan });
                if let Err(Error::Uncached) = found {
                    // The caller's next attempt reports an error.
                    let (store, table) = (self.store.clone(), self.table.clone());
                    fetch_by_repeating(move || drop(store.scan(&table, &Scan { ranges: &ranges, ..scan })));
                }
                Ok(found?.map(Rows::from))
            }
            Err(error) if error.is_instance_of::<UnstorableError>(py) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[pymethods]
impl Table {
    fn get(&self, key: &Bound<PyTuple>, lsn: Lsn) -> PyResult<Option<Rows>> {
        let ranges = self.encode_key(0, key).map(|key| vec![KeyRange::Point(key)]);
        self.read(key.py(), ranges, Scan { lsn, limit: 1, ..Scan::default() })
    }

    #[allow(clippy::too_many_arguments)]
    fn scan(
        &self,
        py: Python,
        index: usize,
        ranges: Vec<(Bound<PyTuple>, Bound<PyTuple>)>,
        lsn: Lsn,
        limit: usize,
        offset: usize,
        backwards: bool,
        sort_by_key: bool,
    ) -> PyResult<Option<Rows>> {
        if index >= self.table.schema().indexes.len() {
            return Err(PyValueError::new_err("no such index"));
        }
        let ranges = ranges.iter().map(|(low, high)| self.encode_range(index, low, high)).collect();
        self.read(py, ranges, Scan { index, ranges: &[], lsn, offset, limit, backwards, sort_by_key })
    }

    fn apply(&self, deleted: &Bound<PyAny>, rows: &Bound<PyAny>, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        let (py, deleted, rows) = (rows.py(), to_row_set(deleted)?, to_row_set(rows)?);
        Ok(run_sized(py, rows.count_bytes(), || {
            let mut writes = Vec::with_capacity(deleted.len() + rows.len());
            self.encode_rows(&deleted, &rows, &mut |key, record| writes.push((key.into(), record.into())))?;
            self.store.apply(&self.table, writes, lsn, horizon_lsn);
            Result::Ok(())
        })?)
    }

    fn apply_batch(&self, py: Python, batch: Batch, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        py.detach(|| {
            let mut writes = Vec::with_capacity(batch.0);
            self.encode_batches(&[batch], &mut |key, record| writes.push((key.into(), record.into())))?;
            self.store.apply(&self.table, writes, lsn, horizon_lsn);
            Ok(())
        })
    }

    fn redefine(
        &self,
        layout: Layout,
        columns: Vec<Option<usize>>,
        indexes: Vec<Option<usize>>,
        added: Option<Batch>,
        lsn: Lsn,
    ) -> PyResult<Self> {
        let (schema, mut row) = (parse_schema(layout)?, Vec::new());
        if let Some(batch) = &added {
            visit_rows(&schema.kinds, batch, |values| {
                values.iter().for_each(|value| value.write(&mut row));
                Ok(())
            })?;
        }
        let mut values = Values(&row);
        let columns = columns.into_iter().map(|origin| match (origin, values.next()) {
            (Some(position), _) => Ok(Origin::Kept(position)),
            (None, Some(value)) => {
                let mut encoded = Vec::new();
                value.write(&mut encoded);
                Ok(Origin::Added(encoded))
            }
            (None, None) => Err(PyValueError::new_err("an added column has no value")),
        });
        let indexes = indexes.into_iter().map(|origin| origin.map_or(Origin::Added(()), Origin::Kept)).collect();
        let history = self.table.describe().evolve(columns.collect::<PyResult<_>>()?, indexes)?;
        Ok(Self { table: self.store.redefine(&self.table, schema, history, lsn)?, store: self.store.clone() })
    }

    fn collect(
        &self,
        records: &mut Records,
        deleted: &Bound<PyAny>,
        rows: &Bound<PyAny>,
        batches: Vec<Batch>,
    ) -> PyResult<()> {
        let (py, deleted, rows) = (rows.py(), to_row_set(deleted)?, to_row_set(rows)?);
        let mut push = |key: &[u8], record: &[u8]| records.0.push_pair(key, record);
        Ok(py.detach(|| self.encode_rows(&deleted, &rows, &mut push).and(self.encode_batches(&batches, &mut push)))?)
    }

    fn ingest(&self, py: Python, records: &mut Records, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        py.detach(|| self.store.ingest(&self.table, &mut records.0, lsn, horizon_lsn))?;
        records.0.clear();
        Ok(())
    }

    fn encode_for_load(&self, py: Python, batches: Vec<Batch>) -> PyResult<Records> {
        let mut records = EntryBuffer::default();
        py.detach(|| self.encode_batches(&batches, &mut |key, record| records.push_pair(key, record)))?;
        Ok(Records(records))
    }

    fn begin_load(&self, directory: PathBuf) -> Filler {
        load::Filler::for_load(self.store.clone(), self.table.clone(), directory).into()
    }

    fn begin_build(&self, py: Python, directory: PathBuf, lsn: Lsn) -> PyResult<Filler> {
        Ok(py.detach(|| load::Filler::for_build(self.store.clone(), self.table.clone(), directory, lsn))?.into())
    }

    fn prefetch(&self, py: Python, index: usize, start: &[u8]) -> PyResult<Option<Vec<u8>>> {
        if index >= self.table.schema().indexes.len() {
            return Err(PyValueError::new_err("no such index"));
        }
        Ok(py.detach(|| self.store.prefetch(&self.table, index, start))?)
    }

    fn list_hot_keys(&self, py: Python, limit: usize) -> Vec<Vec<Vec<u8>>> {
        let count = self.table.schema().indexes.len();
        py.detach(|| (0..count).map(|number| store::Store::list_hot_keys(&self.table, number, limit / count)).collect())
    }

    fn warm(&self, py: Python, keys: Vec<Vec<Vec<u8>>>) -> PyResult<()> {
        let mut indexes = keys.iter().enumerate().take(self.table.schema().indexes.len());
        Ok(py.detach(|| indexes.try_for_each(|(number, keys)| store::Store::warm(&self.table, number, keys)))?)
    }

    #[getter]
    fn has_oversized_rows(&self) -> bool {
        self.table.has_oversized_rows()
    }

    #[getter]
    fn has_unbuilt_indexes(&self) -> bool {
        (1..self.table.schema().indexes.len()).any(|number| !self.table.is_built(number))
    }

    fn finish_load(&self, min_lsn: Lsn) {
        self.table.finish_load(min_lsn);
    }

    fn drop(&self) {
        self.table.mark_dropped();
    }

    #[getter]
    fn memtable_bytes(&self) -> usize {
        self.table.memtable_bytes()
    }
}

#[pyclass]
pub struct Records(EntryBuffer);

#[pymethods]
impl Records {
    #[new]
    fn new() -> Self {
        Self(EntryBuffer::default())
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.0.size_bytes()
    }
}

#[pyclass(frozen)]
pub struct Filler(Mutex<load::Filler>, Arc<load::Progress>);

impl From<load::Filler> for Filler {
    fn from(filler: load::Filler) -> Self {
        let progress = filler.progress.clone();
        Self(Mutex::new(filler), progress)
    }
}

#[pymethods]
impl Filler {
    #[getter]
    fn written_share(&self) -> f64 {
        self.1.get_written_share()
    }

    fn load(&self, py: Python, rows: &Records) -> PyResult<()> {
        Ok(py.detach(|| self.0.lock().unwrap().load(&rows.0))?)
    }

    fn build(&self, py: Python) -> PyResult<bool> {
        Ok(py.detach(|| self.0.lock().unwrap().build())?)
    }

    #[pyo3(signature = (after_part=None))]
    fn finish(&self, py: Python, after_part: Option<Py<PyAny>>) -> PyResult<()> {
        let call = |callback: &Py<PyAny>| {
            Python::attach(|py| {
                callback.call0(py).map(drop).map_err(|error| Error::Storage(error.value(py).to_string()))
            })
        };
        Ok(py.detach(|| self.0.lock().unwrap().finish(&|| after_part.iter().try_for_each(call)))?)
    }
}
