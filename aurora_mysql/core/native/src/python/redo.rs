//! Converts between Python's `TableChange` and the rows of redo records.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};
use pyo3::{IntoPyObjectExt, intern};

use super::UnstorableError;
use super::rows::{Projection, Rows, run_sized, to_row_set};
use crate::redo::WrittenRows;
use crate::redo::change::{Change, Part, read_body};
use crate::redo::net_change::{self, OldValues};
use crate::wire::msgpack::{Malformed, Token};

/// The new rows, their old values unless all are new, the deleted rows, and the transactions of those and of the new.
pub type NetChanges = (Rows, Option<Rows>, Rows, Vec<u8>);

pub fn convert_written(rows: WrittenRows) -> NetChanges {
    let old_values = rows.has_updates.then(|| rows.old_values.finish().into());
    (rows.upserts.finish().into(), old_values, rows.deleted.finish().into(), rows.transactions.concat())
}

impl From<Malformed> for PyErr {
    fn from(error: Malformed) -> Self {
        PyValueError::new_err(error.0)
    }
}

fn to_part<'a>(rows: &'a Bound<PyAny>) -> PyResult<Part<'a>> {
    if let Ok(stream) = rows.cast::<PyBytes>() {
        return Ok(Part::Arrow(stream.as_bytes()));
    }
    to_row_set(rows).map(Part::Rows).map_err(|error| {
        if error.is_instance_of::<UnstorableError>(rows.py()) { PyTypeError::new_err(error.to_string()) } else { error }
    })
}

#[pyfunction]
pub fn encode_change<'py>(change: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyBytes>> {
    let py = change.py();
    let (upserts, deletes) = (change.getattr(intern!(py, "upserts"))?, change.getattr(intern!(py, "deletes"))?);
    let (before, transactions) = (change.getattr(intern!(py, "before"))?, change.getattr(intern!(py, "transactions"))?);
    let read = || PyResult::Ok((before.getattr(intern!(py, "upserts"))?, before.getattr(intern!(py, "deletes"))?));
    let before = (!before.is_none()).then(read).transpose()?;
    let change = Change {
        table: change.getattr(intern!(py, "table_id"))?.extract()?,
        upserts: to_part(&upserts)?,
        deletes: to_part(&deletes)?,
        before: match &before {
            Some((old, deleted)) => Some(((!old.is_none()).then(|| to_part(old)).transpose()?, to_part(deleted)?)),
            None => None,
        },
        transactions: transactions.extract()?,
    };
    let parts = [Some(&change.upserts), change.before.as_ref().map(|before| &before.1)].into_iter().flatten();
    let size_bytes = parts.map(|part| if let Part::Rows(rows) = part { rows.count_bytes() } else { 0 }).sum();
    let mut out = Vec::with_capacity(size_bytes + 256);
    run_sized(py, size_bytes, || change.write(&mut out)).map_err(|error| PyTypeError::new_err(error.0))?;
    Ok(PyBytes::new(py, &out))
}

#[pyfunction]
pub fn decode_changes<'py>(py: Python<'py>, body: &[u8]) -> PyResult<(i64, Vec<Bound<'py, PyTuple>>, Vec<u8>)> {
    let (commit_time_us, changes, rest) = run_sized(py, body.len(), || read_body(body))?;
    let convert = |part: Part| match part {
        Part::Rows(rows) => Rows::from(rows).into_bound_py_any(py),
        Part::Arrow(stream) => stream.into_bound_py_any(py),
    };
    let changes = changes.into_iter().map(|Change { table, upserts, deletes, before, transactions }| {
        let before = before.map(|(old, deleted)| PyResult::Ok((old.map(convert).transpose()?, convert(deleted)?)));
        (table, convert(upserts)?, convert(deletes)?, before.transpose()?, transactions).into_pyobject(py)
    });
    let mut pair = Vec::with_capacity(1 + rest.len());
    Token::Array(2).write(&mut pair)?;
    pair.extend_from_slice(rest);
    Ok((commit_time_us, changes.collect::<PyResult<_>>()?, pair))
}

#[pyclass(frozen)]
pub struct NetChange {
    of_rows: Py<Projection>,
    of_deletes: Py<Projection>,
    changes: Mutex<Vec<net_change::Change>>,
    rows: AtomicUsize,
}

#[pymethods]
impl NetChange {
    #[new]
    fn new(of_rows: Py<Projection>, of_deletes: Py<Projection>) -> Self {
        Self { of_rows, of_deletes, changes: Mutex::default(), rows: 0.into() }
    }

    fn add(&self, change: &Bound<PyAny>) -> PyResult<usize> {
        let py = change.py();
        let upserts = to_row_set(&change.getattr(intern!(py, "upserts"))?)?;
        let deletes = to_row_set(&change.getattr(intern!(py, "deletes"))?)?;
        let before = change.getattr(intern!(py, "before"))?;
        let old_values = match (!before.is_none()).then(|| before.getattr(intern!(py, "upserts"))).transpose()? {
            None => OldValues::Unknown,
            Some(old_values) if old_values.is_none() => OldValues::None,
            Some(old_values) => OldValues::Each(to_row_set(&old_values)?),
        };
        let deleted_keys = Arc::new(self.of_deletes.get().project(py, &deletes, false)?);
        let keys = Arc::new(self.of_rows.get().project(py, &upserts, false)?);
        let count = upserts.len() + deletes.len();
        self.changes.lock().unwrap().push(net_change::Change { deleted_keys, keys, upserts, old_values });
        Ok(self.rows.fetch_add(count, Relaxed) + count)
    }

    fn merge(&self, py: Python) -> (Rows, Rows) {
        let changes = std::mem::take(&mut *self.changes.lock().unwrap());
        let size_bytes = changes.iter().map(|change| change.upserts.count_bytes() + change.deleted_keys.count_bytes());
        let (replaced, rows) = run_sized(py, size_bytes.sum(), move || net_change::merge(&changes));
        (replaced.into(), rows.into())
    }
}
