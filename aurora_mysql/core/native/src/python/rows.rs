//! Encoded rows as a Python sequence of tuples, which are created on demand, and projections of such rows.

use std::sync::Arc;

use pyo3::IntoPyObjectExt;
use pyo3::exceptions::{PyIndexError, PyValueError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyIterator, PyList, PySlice, PyTuple};

use super::collation::Collation;
use super::convert::{encode_value, to_object, to_tuple};
use crate::collation::has_only_bytes_up_to;
use crate::values::columns::{ArrayBuilder, ArrowType};
use crate::values::rows::{RowSet, RowSetBuilder};
use crate::values::{Value, Values};

/// Work on more bytes of rows releases the GIL. For less, getting the GIL back could take longer than the work.
pub const MAX_BYTES_WITH_GIL: usize = 128 << 10;

#[pyclass(frozen, sequence)]
pub struct Rows {
    pub set: Arc<RowSet>,
    /// Each DuckDB snapshot iterates over the unapplied commits, so their tuples are kept.
    tuples: PyOnceLock<Py<PyList>>,
}

impl<T: Into<Arc<RowSet>>> From<T> for Rows {
    fn from(set: T) -> Self {
        Self { set: set.into(), tuples: PyOnceLock::new() }
    }
}

pub fn out_of_range() -> PyErr {
    PyIndexError::new_err("no such row or column")
}

/// Runs `work`, which handles `size_bytes` of rows, and releases the GIL if that takes long.
pub fn run_sized<T: Send>(py: Python, size_bytes: usize, work: impl FnOnce() -> T + Send) -> T {
    if size_bytes > MAX_BYTES_WITH_GIL { py.detach(work) } else { work() }
}

/// Returns the rows of a `Rows` object, or encodes those of another iterable. None stands for an absent row.
pub fn to_row_set(rows: &Bound<PyAny>) -> PyResult<Arc<RowSet>> {
    if let Ok(rows) = rows.cast::<Rows>() {
        return Ok(rows.get().set.clone());
    }
    let mut builder = RowSetBuilder::default();
    for row in rows.try_iter()? {
        let row = row?;
        if row.is_none() {
            builder.push(None);
            continue;
        }
        match row.cast::<PyTuple>() {
            Ok(tuple) => tuple.iter_borrowed().try_for_each(|value| encode_value(&value, &mut builder.data))?,
            Err(_) => row.try_iter()?.try_for_each(|value| encode_value(&value?, &mut builder.data))?,
        }
        builder.end_row();
    }
    Ok(builder.finish().into())
}

fn to_entry<'py>(py: Python<'py>, row: Option<&[u8]>) -> PyResult<Option<Bound<'py, PyTuple>>> {
    row.map(|row| to_tuple(py, Values(row))).transpose()
}

impl Rows {
    fn list<'py>(&self, py: Python<'py>) -> PyResult<&Bound<'py, PyList>> {
        if self.tuples.get(py).is_none() {
            let tuples = self.set.entries().map(|row| to_entry(py, row)).collect::<PyResult<Vec<_>>>()?;
            // Another thread may have stored an equal list meanwhile.
            _ = self.tuples.set(py, PyList::new(py, tuples)?.unbind());
        }
        Ok(self.tuples.get(py).expect("the list was stored").bind(py))
    }
}

#[pymethods]
impl Rows {
    #[new]
    fn new(rows: &Bound<PyAny>) -> PyResult<Self> {
        to_row_set(rows).map(Self::from)
    }

    fn __len__(&self) -> usize {
        self.set.len()
    }

    fn __iter__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyIterator>> {
        self.list(py)?.try_iter()
    }

    fn __getitem__<'py>(&self, py: Python<'py>, index: &Bound<PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let length = self.set.len() as isize;
        if let Ok(slice) = index.cast::<PySlice>() {
            let part = slice.indices(length)?;
            let numbers = (0..part.slicelength as isize).map(|number| (part.start + number * part.step) as usize);
            return Self::from(self.set.take(numbers).ok_or_else(out_of_range)?).into_bound_py_any(py);
        }
        let index: isize = index.extract()?;
        let number = Some(if index < 0 { index + length } else { index }).filter(|at| (0..length).contains(at));
        to_entry(py, self.set.get(number.ok_or_else(out_of_range)? as usize))?.into_bound_py_any(py)
    }

    fn __eq__(&self, other: &Bound<PyAny>) -> PyResult<bool> {
        let Ok(items) = other.try_iter() else { return Ok(false) };
        self.list(other.py())?.eq(items.collect::<PyResult<Vec<_>>>()?)
    }

    fn __repr__(&self, py: Python) -> PyResult<String> {
        Ok(format!("Rows({})", self.list(py)?.repr()?))
    }

    fn count(&self, row: &Bound<PyAny>) -> PyResult<usize> {
        if row.is_none() {
            return Ok(self.set.entries().filter(Option::is_none).count());
        }
        self.list(row.py())?.call_method1("count", (row,))?.extract()
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.set.count_bytes()
    }

    fn column<'py>(&self, py: Python<'py>, position: usize) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.set.iter().map(|mut row| to_object(py, row.nth(position).ok_or_else(out_of_range)?)).collect()
    }

    fn take(&self, numbers: Vec<usize>) -> PyResult<Self> {
        self.set.take(numbers.into_iter()).map(Self::from).ok_or_else(out_of_range)
    }

    fn build_arrays<'py>(&self, py: Python<'py>, types: &str) -> PyResult<Vec<([Bound<'py, PyBytes>; 3], bool)>> {
        let types: Vec<ArrowType> = serde_json::from_str(types).map_err(|e| PyValueError::new_err(e.to_string()))?;
        let mut arrays: Vec<_> = types.iter().map(|&kind| ArrayBuilder::new(kind, self.set.len())).collect();
        let built = run_sized(py, self.set.count_bytes(), || {
            self.set.iter().try_for_each(|mut row| {
                arrays.iter_mut().try_for_each(|array| array.push(row.next()?))?;
                row.next().is_none().then_some(())
            })
        });
        built.ok_or_else(|| PyValueError::new_err("a row does not fit the columns of its table"))?;
        let convert = |array: ArrayBuilder| {
            (
                [array.validity, array.fixed, array.strings].map(|data| PyBytes::new(py, &data)),
                array.has_irregular_dates,
            )
        };
        Ok(arrays.into_iter().map(convert).collect())
    }
}

/// A position, and how to normalize its values: with a collation if that covers the value, or else with a function.
type Part = (usize, Option<Py<Collation>>, Option<Py<PyAny>>);

#[pyclass(frozen)]
pub struct Projection(Vec<Part>);

impl Projection {
    /// Appends the projected values of a row. This takes the GIL for the values that only Python can normalize.
    pub fn append(&self, values: &[Value], out: &mut Vec<u8>) -> PyResult<()> {
        let mut key = Vec::new();
        for (position, collation, function) in &self.0 {
            let value = *values.get(*position).ok_or_else(|| PyValueError::new_err("a row has too few values"))?;
            match (value, collation.as_ref().map(|collation| &collation.get().0), function) {
                (Value::Null, ..) | (_, _, None) => value.write(out),
                (Value::Text(text), Some(collation), _) if has_only_bytes_up_to(text, collation.max_byte) => {
                    key.clear();
                    collation.append_equality_key(&mut key, text);
                    Value::Text(&key).write(out);
                }
                (_, _, Some(function)) => {
                    Python::attach(|py| encode_value(&function.bind(py).call1((to_object(py, value)?,))?, out))?;
                }
            }
        }
        Ok(())
    }

    /// Returns the projected values of each row, after the row's own if `extends` is set.
    pub fn project(&self, py: Python, rows: &RowSet, extends: bool) -> PyResult<RowSet> {
        // Taking the GIL back for each value would cost far more than keeping it.
        let is_native =
            self.0.iter().all(|part| part.2.is_none() || part.1.as_ref().is_some_and(|it| it.get().0.max_byte > 0x7f));
        run_sized(py, if is_native { rows.count_bytes() } else { 0 }, || {
            let (mut projected, mut values) = (RowSetBuilder::default(), Vec::new());
            let width = self.0.iter().map(|part| part.0 + 1).max().unwrap_or(0);
            projected.reserve(rows.len(), if extends { rows.count_bytes() } else { 0 });
            for row in rows.iter() {
                projected.data.extend_from_slice(if extends { row.0 } else { &[] });
                values.clear();
                values.extend(row.take(width));
                self.append(&values, &mut projected.data)?;
                projected.end_row();
            }
            Ok(projected.finish())
        })
    }
}

#[pymethods]
impl Projection {
    #[new]
    fn new(parts: Vec<Part>) -> Self {
        Self(parts)
    }

    fn select(&self, rows: &Bound<PyAny>) -> PyResult<Rows> {
        self.project(rows.py(), &*to_row_set(rows)?, false).map(Rows::from)
    }

    fn extend(&self, rows: &Bound<PyAny>) -> PyResult<Rows> {
        let set = to_row_set(rows)?;
        if self.0.is_empty() { Ok(set.into()) } else { self.project(rows.py(), &set, true).map(Rows::from) }
    }
}
