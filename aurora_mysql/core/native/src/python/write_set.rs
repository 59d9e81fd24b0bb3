//! Python's access to a transaction's uncommitted rows of one table. Keys are tuples of normalized values.

use std::io;
use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::{encode_row, to_tuple};
use super::redo::{NetChanges, convert_written};
use super::rows::{Rows, run_sized};
use super::transaction::make_spill_error;
use crate::base::ids::TableId;
use crate::redo::WrittenRows;
use crate::session::Core;
use crate::transaction::earlier_rows::VisibleWrites;
use crate::transaction::table_writes::{self, Search};
use crate::transaction::write_set::RowChange;
use crate::transaction::{Handle, SLICE};
use crate::values::rows::RowSetBuilder;
use crate::values::{Kind, Values, key};

/// A smaller row counts as this much, which limits the number of rows in a part.
const MIN_ROW_BYTES: usize = 100;

type Tuples<'py> = Vec<Bound<'py, PyTuple>>;
/// A key, the committed row, the new or the deleted row, and whether it is deleted.
type Change<'py> = (Bound<'py, PyTuple>, Option<Bound<'py, PyTuple>>, Bound<'py, PyTuple>, bool);

/// Encodes a key. Equal numbers of different types have the same key, as they do in Python. With the `kinds` of a
/// primary key's columns, the result is the row store's key.
pub fn encode_key(values: &Bound<PyTuple>, kinds: &[Kind]) -> PyResult<Vec<u8>> {
    let mut encoded = Vec::with_capacity(32);
    for (at, value) in Values(&encode_row(values)?).enumerate() {
        key::append_number_as(&mut encoded, kinds.get(at).copied(), value);
    }
    Ok(encoded)
}

fn encode_change((key, before, row, is_deleted): Change, kinds: &[Kind]) -> PyResult<(Vec<u8>, RowChange)> {
    let encoded: Arc<[u8]> = encode_row(&row)?.into();
    let encode =
        |before: Bound<PyTuple>| if before.is(&row) { Ok(encoded.clone()) } else { encode_row(&before).map(Arc::from) };
    Ok((encode_key(&key, kinds)?, RowChange { before: before.map(encode).transpose()?, row: encoded, is_deleted }))
}

fn measure(change: &RowChange) -> usize {
    change.measure_images().max(MIN_ROW_BYTES)
}

#[pyclass(frozen)]
pub struct TableWrites {
    core: Arc<Core>,
    handle: Handle,
    table: TableId,
    /// Empty unless the primary key has a DECIMAL or a floating-point column.
    key_kinds: Vec<Kind>,
    /// Reads leave out the writes from this position on, which the caller holds with a mark.
    position: Option<usize>,
}

impl TableWrites {
    pub fn new(core: Arc<Core>, handle: Handle, table: TableId, key_kinds: Vec<Kind>, position: Option<usize>) -> Self {
        Self { core, handle, table, key_kinds, position }
    }

    /// Returns the default if the transaction has not written to the table.
    fn read<T: Default>(&self, read: impl FnOnce(&table_writes::TableWrites) -> T) -> T {
        self.handle.lock().unwrap().writes.get(self.table).map(read).unwrap_or_default()
    }

    fn try_read<T: Default>(&self, read: impl FnOnce(VisibleWrites) -> io::Result<T>) -> io::Result<T> {
        self.handle.lock().unwrap().writes.read(self.table, self.position)?.map_or_else(|| Ok(T::default()), read)
    }

    /// Visits about `size_bytes` of changes in key order, from the key `start` on. Returns where the others start.
    fn visit(
        &self,
        py: Python,
        start: Vec<u8>,
        mut size_bytes: usize,
        mut visit: impl FnMut(&RowChange) + Send,
    ) -> PyResult<Option<Vec<u8>>> {
        let work_bytes = size_bytes.min(self.read(|it| if it.is_spilled() { usize::MAX } else { it.measure_bytes() }));
        let visit_slices = || {
            let mut next = Some(start);
            // Other sessions may need the transaction's lock meanwhile.
            while let Some(low) = next.take_if(|_| size_bytes > 0) {
                let changes;
                (changes, next) =
                    self.try_read(|writes| writes.copy_range((&low, &[key::END]), SLICE, &mut size_bytes, measure))?;
                changes.iter().for_each(&mut visit);
            }
            Ok(next)
        };
        run_sized(py, work_bytes, visit_slices).map_err(make_spill_error)
    }

    /// Continues the early read by a slice. It stays before the greatest key, which the row writer may be changing.
    fn copy_early_slice(&self, size_bytes: &mut usize) -> io::Result<Vec<RowChange>> {
        let mut transaction = self.handle.lock().unwrap();
        let Some(writes) = transaction.writes.get_mut(self.table) else { return Ok(Vec::new()) };
        let (low, high) = (&writes.early_read.end[..], writes.get_greatest_key().unwrap_or_default());
        if writes.early_read.is_outdated || high <= low {
            writes.early_read.unread_bytes = 0;
            return Ok(Vec::new());
        }
        let (changes, next) = writes.view_newest().copy_range((low, high), SLICE, size_bytes, measure)?;
        let read_bytes = if next.is_some() { changes.iter().map(RowChange::measure_images).sum() } else { usize::MAX };
        writes.early_read.end = next.unwrap_or_else(|| high.to_vec());
        writes.early_read.unread_bytes = writes.early_read.unread_bytes.saturating_sub(read_bytes);
        Ok(changes)
    }
}

#[pymethods]
impl TableWrites {
    #[getter]
    fn row_count(&self) -> usize {
        self.read(table_writes::TableWrites::count_rows)
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.read(table_writes::TableWrites::measure_bytes)
    }

    #[getter]
    fn is_spilled(&self) -> bool {
        self.read(table_writes::TableWrites::is_spilled)
    }

    #[getter]
    fn version(&self) -> PyResult<u64> {
        let version = self.try_read(|writes| Ok(Some(writes.get_version()))).map_err(make_spill_error)?;
        Ok(version.unwrap_or_else(|| self.read(|writes| writes.version)))
    }

    fn find_write_from(&self, key: &Bound<PyTuple>, start: usize) -> PyResult<Option<usize>> {
        let key = encode_key(key, &self.key_kinds)?;
        self.read(|writes| Some(writes.find_write_from(&key, start))).unwrap_or(Ok(None)).map_err(make_spill_error)
    }

    fn contains(&self, key: &Bound<PyTuple>) -> PyResult<bool> {
        let key = encode_key(key, &self.key_kinds)?;
        self.try_read(|writes| Ok(writes.get(&key)?.is_some())).map_err(make_spill_error)
    }

    fn find<'py>(&self, key: &Bound<'py, PyTuple>) -> PyResult<(bool, Option<Bound<'py, PyTuple>>)> {
        let encoded = encode_key(key, &self.key_kinds)?;
        let found = self.try_read(|writes| Ok(writes.get(&encoded)?.map(|change| change.after().cloned())));
        let found = found.map_err(make_spill_error)?;
        Ok((found.is_some(), found.flatten().map(|row| to_tuple(key.py(), Values(&row))).transpose()?))
    }

    fn write(&self, change: Change) -> PyResult<()> {
        let (key, change) = encode_change(change, &self.key_kinds)?;
        let mut transaction = self.handle.lock().unwrap();
        transaction.uses_counters = true;
        transaction.announce_write(&self.core.shared, self.table);
        transaction.check_key_reuse(&self.core.shared, self.table, &key, &change);
        let outcome = transaction.writes.write(self.table, &key, change);
        drop(transaction);
        outcome.map_err(make_spill_error)
    }

    fn search<'py>(&self, index: &str, values: &Bound<'py, PyTuple>, limit: Option<usize>) -> PyResult<Tuples<'py>> {
        let low = &encode_key(values, &[])?;
        let (index, high) = (Some(index.as_bytes()), &[low, &[key::END][..]].concat());
        let rows = self.try_read(|writes| {
            let mut cursor = writes.search(Search { index, low, high, backwards: false, is_equality: true })?;
            let mut rows = Vec::new();
            while Some(rows.len()) != limit
                && let Some(found) = cursor.next()?
            {
                rows.extend(found.change.after().cloned());
            }
            Ok(rows)
        });
        rows.map_err(make_spill_error)?.iter().map(|row| to_tuple(values.py(), Values(row))).collect()
    }

    fn update_index(&self, index: &str, compute_key: &Bound<PyAny>) -> PyResult<bool> {
        let name = index.as_bytes();
        let (version, changes) = match self.handle.lock().unwrap().writes.prepare_read(self.table, self.position) {
            Ok(Some(writes)) if !writes.is_indexed(name) => (writes.version, writes.list_unindexed(name, SLICE)),
            Err(error) => (0, Err(error)),
            _ => return Ok(true),
        };
        let mut keys = Vec::new();
        for (change, place) in changes.map_err(make_spill_error)? {
            let row = change.after().map(|row| to_tuple(compute_key.py(), Values(row))).transpose()?;
            let key = row.map(|row| compute_key.call1((row,))).transpose()?.filter(|key| !key.is_none());
            keys.push((place, key.map(|key| encode_key(key.cast()?, &[])).transpose()?));
        }
        let is_indexed = match self.handle.lock().unwrap().writes.get_mut(self.table) {
            Some(writes) if writes.version == version => {
                writes.add_to_index(name, keys).map(|()| writes.is_indexed(name))
            }
            _ => Ok(false),
        };
        is_indexed.map_err(make_spill_error)
    }

    fn read_rows(&self, py: Python, start: Vec<u8>, size_bytes: usize) -> PyResult<(Rows, Rows, Option<Vec<u8>>)> {
        let mut parts: [RowSetBuilder; 2] = Default::default();
        let next = self.visit(py, start, size_bytes, |one| parts[usize::from(one.is_deleted)].push(Some(&one.row)))?;
        let [rows, deleted] = parts.map(|part| part.finish().into());
        Ok((rows, deleted, next))
    }

    fn read_net_changes(
        &self,
        py: Python,
        start: Vec<u8>,
        size_bytes: usize,
    ) -> PyResult<(NetChanges, Option<Vec<u8>>)> {
        let mut rows = WrittenRows::default();
        let next = self.visit(py, start, size_bytes, |change| _ = rows.add(change, 0))?;
        Ok((convert_written(rows), next))
    }

    #[getter]
    fn unread_bytes(&self) -> usize {
        self.read(|writes| if writes.early_read.is_outdated { 0 } else { writes.early_read.unread_bytes })
    }

    #[getter]
    fn early_end(&self) -> Option<Vec<u8>> {
        self.read(|writes| (!writes.early_read.is_outdated).then(|| writes.early_read.end.clone()))
    }

    fn read_early_changes(&self, py: Python, mut size_bytes: usize) -> PyResult<NetChanges> {
        let read = || {
            let mut rows = WrittenRows::default();
            rows.upserts.reserve(0, size_bytes.min(self.unread_bytes()));
            loop {
                let changes = self.copy_early_slice(&mut size_bytes)?;
                changes.iter().for_each(|change| _ = rows.add(change, 0));
                if size_bytes == 0 || changes.len() < SLICE {
                    return Ok(convert_written(rows));
                }
            }
        };
        py.detach(read).map_err(make_spill_error)
    }

    fn list_net_changes(&self) -> NetChanges {
        let mut rows = WrittenRows::default();
        self.read(|writes| writes.list(0).for_each(|change| _ = rows.add(change, 0)));
        convert_written(rows)
    }
}
