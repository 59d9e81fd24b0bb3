//! The row store's Python classes. Calls that write to the file release the GIL.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyTuple;

use super::UnstorableError;
use super::collation::{Collation, parse_kind};
use super::convert::{duplicate_descriptor, encode_tuple};
use super::rows::Rows;
use crate::columns::Column;
use crate::error::Result;
use crate::ids::Lsn;
use crate::store::record::{IndexPart, Record, Schema, Write};
use crate::store::scan::{KeyRange, Scan};
use crate::value::Values;
use crate::{key, store};

/// A number of rows, and the three buffers of each of their columns.
type Batch = (usize, Vec<(PyBackedBytes, PyBackedBytes, PyBackedBytes)>);

/// A column of an index, and the collation that orders it.
type Part<'py> = (usize, Option<Bound<'py, Collation>>);

#[pyclass(frozen)]
pub struct Store(Arc<store::Store>);

#[pymethods]
impl Store {
    #[new]
    fn new(py: Python, file: &Bound<PyAny>, cache_bytes: usize, limit_bytes: u64) -> PyResult<Self> {
        let file = duplicate_descriptor(file)?;
        Ok(Self(Arc::new(py.detach(|| store::Store::create(file.into(), cache_bytes, limit_bytes))?)))
    }

    fn create_table(&self, kinds: Vec<String>, width: usize, indexes: Vec<Vec<Part>>) -> PyResult<Table> {
        let kinds = kinds.iter().map(|name| parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
        if width > kinds.len() || indexes.is_empty() || indexes.iter().flatten().any(|part| part.0 >= kinds.len()) {
            return Err(PyValueError::new_err("the indexes don't match the columns"));
        }
        let convert = |(position, collation): &Part| IndexPart {
            position: *position,
            collation: collation.as_ref().map(|collation| collation.get().0.clone()),
        };
        let indexes = indexes.iter().map(|parts| parts.iter().map(convert).collect()).collect();
        Ok(Table { table: self.0.create_table(Schema { kinds, width, indexes }), store: self.0.clone() })
    }

    fn flush(&self, py: Python, horizon_lsn: Lsn) -> PyResult<usize> {
        Ok(py.detach(|| self.0.flush(horizon_lsn))?)
    }

    fn set_file_limit(&self, limit_bytes: u64) {
        self.0.usage.limit_bytes.store(limit_bytes, Relaxed);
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
        self.0.usage.size_bytes.load(Relaxed)
    }

    #[getter]
    fn pages_read(&self) -> u64 {
        self.0.usage.pages_read.load(Relaxed)
    }
}

#[pyclass(frozen)]
pub struct Table {
    pub store: Arc<store::Store>,
    pub table: Arc<store::Table>,
}

impl Table {
    fn encode_key(&self, index: usize, values: &Bound<PyTuple>) -> PyResult<Vec<u8>> {
        if self.table.schema.indexes.get(index).is_none_or(|positions| values.len() > positions.len()) {
            return Err(PyValueError::new_err("the key doesn't match the index"));
        }
        let (mut row, mut key) = (Vec::with_capacity(64), Vec::with_capacity(64));
        encode_tuple(values, &mut row)?;
        self.table.schema.append_key(&mut key, index, Values(&row))?;
        Ok(key)
    }

    fn encode_range(&self, index: usize, low: &Bound<PyTuple>, high: &Bound<PyTuple>) -> PyResult<KeyRange> {
        let (start, mut end) = (self.encode_key(index, low)?, self.encode_key(index, high)?);
        if index == 0 && start == end && low.len() == self.table.schema.indexes[0].len() {
            return Ok(KeyRange::Point(start));
        }
        end.push(key::END);
        Ok(KeyRange::Between(start, end))
    }

    fn encode_batches(&self, batches: &[Batch], is_loaded: bool) -> Result<Vec<Write>> {
        let schema = &self.table.schema;
        let (mut writes, mut values, mut scratch) = (Vec::new(), Vec::new(), Vec::new());
        for (count, buffers) in batches {
            let columns: Vec<_> = (schema.kinds.iter().zip(buffers))
                .map(|(&kind, (validity, fixed, strings))| Column { kind, validity, fixed, strings })
                .collect();
            for row in 0..*count {
                values.clear();
                values.extend(columns.iter().map(|column| column.get(row)));
                writes.push(schema.encode(&values, is_loaded, &mut scratch)?);
            }
        }
        Ok(writes)
    }

    /// Runs a scan, unless a bound has another type than its column: comparing those needs SQL's conversion rules.
    fn read(&self, py: Python, ranges: PyResult<Vec<KeyRange>>, scan: Scan) -> PyResult<Option<Rows>> {
        match ranges {
            Ok(ranges) => Ok(self.store.scan(&self.table, &Scan { ranges: &ranges, ..scan })?.map(Rows)),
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
        if index >= self.table.schema.indexes.len() {
            return Err(PyValueError::new_err("no such index"));
        }
        let ranges = ranges.iter().map(|(low, high)| self.encode_range(index, low, high)).collect();
        self.read(py, ranges, Scan { index, ranges: &[], lsn, offset, limit, backwards, sort_by_key })
    }

    fn apply(&self, deleted: &Bound<PyAny>, rows: &Bound<PyAny>, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        let (mut writes, mut encoded, mut scratch) = (Vec::new(), Vec::with_capacity(512), Vec::with_capacity(512));
        for key in deleted.try_iter()? {
            writes.push((self.encode_key(0, key?.cast()?)?.into(), Record::TOMBSTONE.0.into()));
        }
        for row in rows.try_iter()? {
            encode_tuple(row?.cast()?, &mut encoded)?;
            writes.push(self.table.schema.encode(&Values(&encoded).collect::<Vec<_>>(), false, &mut scratch)?);
        }
        self.store.apply(&self.table, writes, lsn, horizon_lsn);
        Ok(())
    }

    fn apply_batch(&self, py: Python, batch: Batch, lsn: Lsn, horizon_lsn: Lsn) -> PyResult<()> {
        py.detach(|| {
            self.store.apply(&self.table, self.encode_batches(std::slice::from_ref(&batch), false)?, lsn, horizon_lsn);
            Ok(())
        })
    }

    fn load(&self, py: Python, batches: Vec<Batch>, is_last: bool) -> PyResult<()> {
        Ok(py.detach(|| self.store.load(&self.table, self.encode_batches(&batches, true)?, is_last))?)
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
