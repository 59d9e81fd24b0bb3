//! A scan's result as a Python sequence of tuples, which are created on demand.

use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyIndexError;
use pyo3::prelude::*;
use pyo3::types::{PyIterator, PyList, PySlice};

use super::convert::{to_object, to_tuple};
use crate::rows::RowSet;

#[pyclass(frozen, sequence)]
pub struct Rows(pub RowSet);

pub fn out_of_range() -> PyErr {
    PyIndexError::new_err("no such row or column")
}

#[pymethods]
impl Rows {
    fn __len__(&self) -> usize {
        self.0.len()
    }

    fn __iter__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyIterator>> {
        PyList::new(py, self.0.iter().map(|row| to_tuple(py, row)).collect::<PyResult<Vec<_>>>()?)?.try_iter()
    }

    fn __getitem__<'py>(&self, py: Python<'py>, index: &Bound<PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let length = self.0.len() as isize;
        if let Ok(slice) = index.cast::<PySlice>() {
            let part = slice.indices(length)?;
            let numbers = (0..part.slicelength as isize).map(|number| (part.start + number * part.step) as usize);
            return Self(self.0.take(numbers).ok_or_else(out_of_range)?).into_bound_py_any(py);
        }
        let index: isize = index.extract()?;
        let row = self.0.iter().nth(if index < 0 { index + length } else { index } as usize);
        Ok(to_tuple(py, row.ok_or_else(out_of_range)?)?.into_any())
    }

    fn column<'py>(&self, py: Python<'py>, position: usize) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.0.iter().map(|mut row| to_object(py, row.nth(position).ok_or_else(out_of_range)?)).collect()
    }

    fn take(&self, numbers: Vec<usize>) -> PyResult<Self> {
        self.0.take(numbers.into_iter()).map(Self).ok_or_else(out_of_range)
    }
}
