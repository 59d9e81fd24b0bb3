//! The Python classes of a table in the row store, and of its loads.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyTuple;

use super::UnstorableError;
use super::collation::{Collation, parse_kind};
use super::convert::encode_tuple;
use super::full_text::Tokenizer;
use super::rows::{Rows, run_sized, to_row_set};
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::inverted::Splitter;
use crate::runs::page_waits::fetch_by_repeating;
use crate::store::before_images::{BeforeImages, Replaced, estimate_bytes};
use crate::store::definition::{Definition, Origin};
use crate::store::entry_buffer::EntryBuffer;
use crate::store::record::{IndexPart, Record, Schema, Write};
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
pub enum Inversion<'py> {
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
pub type Layout<'py> =
    (Vec<String>, usize, Vec<Option<(usize, Bound<'py, Collation>)>>, Vec<Vec<Part<'py>>>, Vec<Option<Inversion<'py>>>);

pub fn parse_schema((kinds, width, derived, indexes, splitters): Layout) -> PyResult<Schema> {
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

/// The fields of Python's `RowsBefore`.
type Before<'py> = (Option<Bound<'py, PyAny>>, Bound<'py, PyAny>);

fn convert_before((old_values, deleted): Before) -> PyResult<BeforeImages> {
    Ok((old_values.as_ref().map(to_row_set).transpose()?, to_row_set(&deleted)?))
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
pub struct Table {
    pub store: Arc<store::Store>,
    pub table: Arc<store::Table>,
}

/// Receives a primary key and its record.
type Sink<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

impl Table {
    fn encode_rows(&self, deleted: &RowSet, rows: &RowSet, sink: Sink) -> Result<()> {
        let mut scratch = Vec::new();
        for key in deleted.iter() {
            scratch.clear();
            self.table.schema().append_key(&mut scratch, 0, key)?;
            sink(&scratch, Record::TOMBSTONE.0);
        }
        self.table.schema().encode_rows(rows, self.table.definition.shape(), sink)
    }

    fn encode_batches(&self, batches: &[Batch], sink: Sink) -> Result<()> {
        let (schema, shape, mut out) = (self.table.schema(), self.table.definition.shape(), Vec::new());
        let mut encode = |values: &[Value]| {
            out.clear();
            let key_bytes = schema.encode(values, shape, &mut out)?;
            sink(&out[..key_bytes], &out[key_bytes..]);
            Ok(())
        };
        batches.iter().try_for_each(|batch| visit_rows(&schema.kinds, batch, &mut encode))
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

    pub fn encode_range(&self, index: usize, low: &Bound<PyTuple>, high: &Bound<PyTuple>) -> PyResult<KeyRange> {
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

    #[pyo3(signature = (deleted, rows, lsn, horizon_lsn, batches=Vec::new(), before=None))]
    fn apply(
        &self,
        deleted: &Bound<PyAny>,
        rows: &Bound<PyAny>,
        lsn: Lsn,
        horizon_lsn: Lsn,
        batches: Vec<Batch>,
        before: Option<Before>,
    ) -> PyResult<()> {
        let (py, deleted, rows) = (rows.py(), to_row_set(deleted)?, to_row_set(rows)?);
        let before = before.map(convert_before).transpose()?;
        Ok(run_sized(py, if batches.is_empty() { rows.count_bytes() } else { usize::MAX }, || {
            let mut writes: Vec<Write> = Vec::with_capacity(deleted.len() + rows.len());
            let mut push = |key: &[u8], record: &[u8]| writes.push((key.into(), record.into()));
            self.encode_rows(&deleted, &rows, &mut push).and(self.encode_batches(&batches, &mut push))?;
            let pairs = writes.iter().map(|(key, record)| (&**key, &**record));
            let replaced = before.map(|before| self.table.list_replaced(pairs, &before)).unwrap_or_default();
            self.store.apply(&self.table, writes, replaced, lsn, horizon_lsn);
            Result::Ok(())
        })?)
    }

    #[pyo3(signature = (layout, columns, indexes, added, lsn, snapshots=Vec::new(), is_fork=false))]
    #[expect(clippy::too_many_arguments)]
    fn redefine(
        &self,
        layout: Layout,
        columns: Vec<Option<usize>>,
        indexes: Vec<Option<usize>>,
        added: Option<Batch>,
        lsn: Lsn,
        snapshots: Vec<Lsn>,
        is_fork: bool,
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
        let define = if is_fork { store::Store::fork } else { store::Store::redefine };
        let table = define(&self.store, &self.table, Definition::new(schema, history)?, lsn, &snapshots)?;
        Ok(Self { table, store: self.store.clone() })
    }

    #[pyo3(signature = (records, deleted, rows, batches, before=None))]
    fn collect(
        &self,
        records: &mut Records,
        deleted: &Bound<PyAny>,
        rows: &Bound<PyAny>,
        batches: Vec<Batch>,
        before: Option<Before>,
    ) -> PyResult<()> {
        let (py, deleted, rows) = (rows.py(), to_row_set(deleted)?, to_row_set(rows)?);
        let (before, start) = (before.map(convert_before).transpose()?, records.entries.len());
        Ok(py.detach(|| {
            let mut push = |key: &[u8], record: &[u8]| records.entries.push_pair(key, record);
            self.encode_rows(&deleted, &rows, &mut push).and(self.encode_batches(&batches, &mut push))?;
            if let Some(before) = before {
                let replaced = self.table.list_replaced(records.entries.list_pairs().skip(start), &before);
                records.replaced_bytes += replaced.iter().map(|(key, old)| estimate_bytes(key, old)).sum::<usize>();
                records.replaced.extend(replaced);
            }
            Result::Ok(())
        })?)
    }

    fn ingest(&self, py: Python, records: &mut Records, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        let replaced = std::mem::take(&mut records.replaced);
        py.detach(|| self.store.ingest(&self.table, &mut records.entries, replaced, lsn, horizon_lsn))?;
        records.entries.clear();
        records.replaced_bytes = 0;
        Ok(())
    }

    fn encode_for_load(&self, py: Python, batches: Vec<Batch>) -> PyResult<Records> {
        let mut records = EntryBuffer::default();
        py.detach(|| self.encode_batches(&batches, &mut |key, record| records.push_pair(key, record)))?;
        Ok(Records { entries: records, ..Records::default() })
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
    fn needs_before_images(&self) -> bool {
        self.table.needs_before_images()
    }

    #[getter]
    fn value_stats_version(&self) -> u64 {
        self.table.get_value_stats_version()
    }

    fn sample_values(&self) -> Vec<(String, bool)> {
        self.table.list_value_stats().iter().map(|it| (it.make_sample(), it.has_irregular_dates())).collect()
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
#[derive(Default)]
pub struct Records {
    entries: EntryBuffer,
    replaced: Replaced,
    replaced_bytes: usize,
}

#[pymethods]
impl Records {
    #[new]
    fn new() -> Self {
        Self::default()
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.entries.size_bytes() + self.replaced_bytes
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
        Ok(py.detach(|| self.0.lock().unwrap().load(&rows.entries))?)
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
