//! The row store's Python classes. Calls that write to the file release the GIL.

use std::fs::File;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyTuple};

use super::UnstorableError;
use super::collation::{Collation, parse_kind};
use super::convert::{duplicate_descriptor, encode_tuple};
use super::full_text::Tokenizer;
use super::rows::{Rows, run_sized, to_row_set};
use crate::columns::Column;
use crate::error::Result;
use crate::ids::Lsn;
use crate::inverted::Splitter;
use crate::store::cipher::Secret;
use crate::store::definition::Origin;
use crate::store::prune::PrunePosition;
use crate::store::record::{IndexPart, Record, Schema};
use crate::store::save::Position;
use crate::store::scan::{KeyRange, Scan};
use crate::value::{Kind, Value, Values};
use crate::{key, store};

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
pub struct Store(Arc<store::Store>);

#[pymethods]
impl Store {
    #[new]
    fn new(py: Python, file: &Bound<PyAny>, secret: Vec<u8>, cache_bytes: usize, limit_bytes: u64) -> PyResult<Self> {
        let disk = Box::new(File::from(duplicate_descriptor(file)?));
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

    fn finish_opening(&self, py: Python) -> PyResult<()> {
        Ok(py.detach(|| self.0.finish_opening())?)
    }

    fn create_table(&self, layout: Layout) -> PyResult<Table> {
        Ok(Table { table: self.0.create_table(parse_schema(layout)?)?, store: self.0.clone() })
    }

    fn get_position(&self) -> (u64, u64) {
        let position = self.0.position.lock().unwrap();
        (position.lsn, position.commit_time_us)
    }

    fn advance(&self, lsn: u64, commit_time_us: u64) {
        let mut position = self.0.position.lock().unwrap();
        if lsn > position.lsn {
            *position = Position { lsn, commit_time_us };
        }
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

    fn hurry(&self) {
        self.0.file.hurry();
    }

    fn close(&self, py: Python) {
        py.detach(|| self.0.close());
    }

    fn flush(&self, py: Python, horizon_lsn: Lsn) -> PyResult<usize> {
        Ok(py.detach(|| self.0.flush(horizon_lsn))?)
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
        self.0.cache_bytes()
    }

    #[getter]
    fn file_bytes(&self) -> u64 {
        self.0.file.size_bytes.load(Relaxed)
    }

    #[getter]
    fn pages_read(&self) -> u64 {
        self.0.file.pages_read.load(Relaxed)
    }
}

#[pyclass(frozen)]
pub struct Table {
    pub store: Arc<store::Store>,
    pub table: Arc<store::Table>,
}

impl Table {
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
    fn read(&self, py: Python, ranges: PyResult<Vec<KeyRange>>, scan: Scan) -> PyResult<Option<Rows>> {
        match ranges {
            Ok(ranges) => Ok(self.store.scan(&self.table, &Scan { ranges: &ranges, ..scan })?.map(Rows::from)),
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
            let (mut values, mut scratch) = (Vec::new(), Vec::with_capacity(512));
            for key in deleted.iter() {
                scratch.clear();
                self.table.schema().append_key(&mut scratch, 0, key)?;
                writes.push((scratch[..].into(), Record::TOMBSTONE.0.into()));
            }
            for row in rows.iter() {
                values.clear();
                values.extend(row);
                writes.push(self.table.definition.encode(&values, &mut scratch)?);
            }
            self.store.apply(&self.table, writes, lsn, horizon_lsn);
            Result::Ok(())
        })?)
    }

    fn apply_batch(&self, py: Python, batch: Batch, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        py.detach(|| {
            let (mut writes, mut scratch) = (Vec::with_capacity(batch.0), Vec::new());
            visit_rows(&self.table.schema().kinds, &batch, |values| {
                self.table.definition.encode(values, &mut scratch).map(|write| writes.push(write))
            })?;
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

    fn encode_for_load(&self, py: Python, batches: Vec<Batch>) -> PyResult<LoadedRows> {
        let buffers = batches.iter().flat_map(|batch| &batch.1);
        let size_bytes = buffers.map(|(_, fixed, strings)| fixed.len() + strings.len()).sum::<usize>();
        let mut rows =
            store::load::LoadedRows::with_capacity(batches.iter().map(|batch| batch.0).sum(), size_bytes * 3 / 2);
        let kinds = &self.table.schema().kinds;
        py.detach(|| batches.iter().try_for_each(|batch| visit_rows(kinds, batch, |row| rows.push(&self.table, row))))?;
        Ok(LoadedRows(rows))
    }

    fn begin_load(&self) -> Filler {
        Filler(Mutex::new(store::load::Filler::for_load(self.store.clone(), self.table.clone())))
    }

    fn begin_build(&self, py: Python, lsn: Lsn) -> PyResult<Filler> {
        Ok(Filler(Mutex::new(
            py.detach(|| store::load::Filler::for_build(self.store.clone(), self.table.clone(), lsn))?,
        )))
    }

    fn prefetch(&self, py: Python, index: usize, start: &[u8]) -> PyResult<Option<Vec<u8>>> {
        if index >= self.table.schema().indexes.len() {
            return Err(PyValueError::new_err("no such index"));
        }
        Ok(py.detach(|| self.store.prefetch(&self.table, index, start))?)
    }

    fn prune(&self, py: Python, position: Option<PrunePosition>) -> PyResult<Option<PrunePosition>> {
        Ok(py.detach(|| self.store.prune(&self.table, position))?)
    }

    #[getter]
    fn has_exact_indexes(&self) -> bool {
        self.table.has_exact_indexes()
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

#[pyclass(frozen)]
pub struct LoadedRows(store::load::LoadedRows);

#[pyclass(frozen)]
pub struct Filler(Mutex<store::load::Filler>);

#[pymethods]
impl Filler {
    fn load(&self, py: Python, rows: &LoadedRows) -> PyResult<()> {
        Ok(py.detach(|| self.0.lock().unwrap().load(&rows.0))?)
    }

    fn build(&self, py: Python) -> PyResult<bool> {
        Ok(py.detach(|| self.0.lock().unwrap().build())?)
    }

    fn finish(&self, py: Python) -> PyResult<()> {
        Ok(py.detach(|| self.0.lock().unwrap().finish())?)
    }
}
