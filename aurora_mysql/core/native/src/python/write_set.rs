//! Python's access to a transaction's uncommitted rows of one table. Keys are tuples of normalized values.

use std::sync::Arc;

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::{encode_row, to_tuple, untag};
use super::redo::{NetChanges, convert_written};
use crate::context::Tag;
use crate::ids::TableId;
use crate::key;
use crate::redo::WrittenRows;
use crate::transaction::write_set::{self, RowChange};
use crate::transaction::{Handle, SLICE};
use crate::value::{Kind, Values};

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

#[pyclass(frozen)]
pub struct TableWrites {
    handle: Handle,
    table: TableId,
    /// Empty unless the primary key has a DECIMAL or a floating-point column.
    key_kinds: Vec<Kind>,
}

impl TableWrites {
    pub fn new(handle: Handle, table: TableId, key_kinds: Vec<Kind>) -> Self {
        Self { handle, table, key_kinds }
    }

    /// Returns the default if the transaction has not written to the table.
    fn read<T: Default>(&self, read: impl FnOnce(&write_set::TableWrites) -> T) -> T {
        self.handle.lock().unwrap().writes.get(self.table).map(read).unwrap_or_default()
    }

    fn copy_slice(&self, start: usize, count: usize) -> Vec<RowChange> {
        self.read(|writes| writes.list(start).take(count).cloned().collect())
    }
}

#[pymethods]
impl TableWrites {
    #[getter]
    fn row_count(&self) -> usize {
        self.read(write_set::TableWrites::count_rows)
    }

    #[getter]
    fn batch_row_count(&self) -> usize {
        self.read(write_set::TableWrites::count_batch_rows)
    }

    #[getter]
    fn version(&self) -> u64 {
        self.read(|writes| writes.version)
    }

    fn contains(&self, key: &Bound<PyTuple>) -> PyResult<bool> {
        let key = encode_key(key, &self.key_kinds)?;
        Ok(self.read(|writes| writes.get(&key).is_some()))
    }

    fn find<'py>(&self, key: &Bound<'py, PyTuple>) -> PyResult<(bool, Option<Bound<'py, PyTuple>>)> {
        let encoded = encode_key(key, &self.key_kinds)?;
        let found = self.read(|writes| writes.get(&encoded).map(|change| change.after().cloned()));
        Ok((found.is_some(), found.flatten().map(|row| to_tuple(key.py(), Values(&row))).transpose()?))
    }

    fn write(&self, change: Change) -> PyResult<bool> {
        let (key, change) = encode_change(change, &self.key_kinds)?;
        let mut transaction = self.handle.lock().unwrap();
        transaction.uses_counters = true;
        Ok(transaction.writes.write(self.table, &key, change))
    }

    fn search<'py>(
        &self,
        index: &str,
        low: &Bound<'py, PyTuple>,
        high: &Bound<PyTuple>,
        limit: Option<usize>,
    ) -> PyResult<Tuples<'py>> {
        let (start, mut end) = (encode_key(low, &[])?, encode_key(high, &[])?);
        end.push(key::END);
        let rows: Vec<_> = self.read(|writes| {
            let found = writes.search(Some(index.as_bytes()), &start, &end).filter_map(|(_, change)| change.after());
            found.take(limit.unwrap_or(usize::MAX)).cloned().collect()
        });
        rows.iter().map(|row| to_tuple(low.py(), Values(row))).collect()
    }

    fn update_index(&self, index: &str, compute_key: &Bound<PyAny>) -> PyResult<bool> {
        let (version, changes) = self.read(|writes| (writes.version, writes.list_unindexed(index.as_bytes(), SLICE)));
        let mut keys = Vec::with_capacity(changes.len());
        for (slot, change) in &changes {
            let row = change.after().map(|row| to_tuple(compute_key.py(), Values(row))).transpose()?;
            let key = row.map(|row| compute_key.call1((row,))).transpose()?.filter(|key| !key.is_none());
            keys.push((*slot, key.map(|key| encode_key(key.cast()?, &[])).transpose()?));
        }
        match self.handle.lock().unwrap().writes.get_mut(self.table) {
            Some(writes) if writes.version != version => return Ok(false),
            Some(writes) if !keys.is_empty() => writes.add_to_index(index.as_bytes(), keys),
            _ => {}
        }
        Ok(changes.len() < SLICE)
    }

    fn list_rows<'py>(
        &self,
        py: Python<'py>,
        start: usize,
        count: usize,
    ) -> PyResult<Vec<(Bound<'py, PyTuple>, bool)>> {
        self.copy_slice(start, count).iter().map(|one| Ok((to_tuple(py, Values(&one.row))?, one.is_deleted))).collect()
    }

    fn list_net_changes(&self, py: Python, start: usize, count: usize) -> Option<NetChanges> {
        let collect = || {
            let mut rows = WrittenRows::default();
            // Other sessions may need the transaction's lock meanwhile.
            for first in (start..start + count).step_by(SLICE) {
                let changes = self.copy_slice(first, SLICE.min(start + count - first));
                changes.iter().for_each(|change| _ = rows.add(change, 0));
            }
            (rows.len() > 0).then(|| convert_written(rows))
        };
        if count > SLICE { py.detach(collect) } else { collect() }
    }

    fn list_batches(&self, py: Python) -> Vec<Py<PyAny>> {
        let batches: Vec<_> = self.read(|writes| writes.list_batches().cloned().collect());
        batches.iter().map(|batch| untag(py, batch)).collect()
    }

    fn add_batch(&self, batch: Py<PyAny>, row_count: usize, size_bytes: usize) -> PyResult<()> {
        let mut transaction = self.handle.lock().unwrap();
        transaction.uses_counters = true;
        let is_added = transaction.writes.add_batch(self.table, Arc::new(batch), row_count, size_bytes);
        is_added.then_some(()).ok_or_else(|| PyRuntimeError::new_err("the table has changes of single rows"))
    }

    fn expand_batch(&self, changes: Vec<Change>, rest: Option<(Py<PyAny>, usize)>) -> PyResult<()> {
        let changes =
            changes.into_iter().map(|change| encode_change(change, &self.key_kinds)).collect::<PyResult<_>>()?;
        let rest = rest.map(|(batch, row_count)| (Arc::new(batch) as Tag, row_count));
        self.handle.lock().unwrap().writes.expand_batch(self.table, changes, rest);
        Ok(())
    }
}
