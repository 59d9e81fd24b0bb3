//! Reads VALUES lists and delimited text.

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyInt, PyList, PyString};

use super::convert::to_object;
use super::quarantine::make_panic_error;
use super::rows::{Rows, run_sized};
use crate::context::panics;
use crate::text_rows::delimited::{self, Delimiters};
use crate::text_rows::{self, CellKind, Field, values_list};
use crate::values::Value;
use crate::values::text::parse;

type ReadValues = (TextRows, Vec<u8>, (usize, usize, usize), usize);

#[pyclass(frozen)]
pub struct TextRows(pub text_rows::TextRows);

#[pymethods]
impl TextRows {
    #[staticmethod]
    fn read_values(py: Python, text: &[u8]) -> PyResult<Option<ReadValues>> {
        let options = values_list::Options { max_rows: usize::MAX, has_surrogates: true };
        let found = run_contained(py, text.len(), || values_list::read(text, &[], options))?;
        Ok(found.map(|list| {
            (
                Self(list.rows),
                list.sample,
                (list.sample_rows, list.sample_width, list.column_count),
                text.len() - list.rest.len(),
            )
        }))
    }

    #[staticmethod]
    fn read_lines(
        py: Python,
        text: &[u8],
        delimiters: [PyBackedBytes; 5],
        lines_to_skip: u64,
        is_last: bool,
    ) -> PyResult<(Self, usize, u64)> {
        let [field_end, quote, escape, line_start, line_end] = &delimiters;
        let delimiters = Delimiters { field_end, quote, escape, line_start, line_end };
        let (rows, end, lines_to_skip) =
            run_contained(py, text.len(), || delimited::read(text, delimiters, lines_to_skip, is_last))?;
        Ok((Self(rows), end, lines_to_skip))
    }

    fn __len__(&self) -> usize {
        self.0.len()
    }

    #[getter]
    fn width(&self) -> usize {
        if self.0.len() == 0 { 0 } else { self.0.get_row(0).len() }
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.0.count_bytes()
    }

    fn has_one_value(&self, py: Python, position: usize) -> bool {
        let cells = (0..self.0.len()).filter_map(|row| self.0.get_cell(row, position));
        let mut cells = cells.filter(|(kind, _)| *kind != CellKind::Null);
        run_sized(py, self.0.count_bytes(), || cells.next().is_none_or(|first| cells.all(|cell| cell == first)))
    }

    fn encode(&self, py: Python, start: usize, stop: usize, fields: Vec<(bool, bool)>) -> PyResult<Option<Rows>> {
        let fields: Vec<_> =
            fields.into_iter().map(|(is_binary, accepts_null)| Field { is_binary, accepts_null }).collect();
        let encode = || self.0.encode(start..stop.min(self.0.len()), &fields).map(Rows::from);
        run_contained(py, self.0.count_bytes(), encode)
    }

    fn list_literals<'py>(
        &self,
        start: usize,
        stop: usize,
        hex_class: &Bound<'py, PyAny>,
    ) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let py = hex_class.py();
        let convert = |(kind, data): (CellKind, &[u8])| match kind {
            CellKind::Hex => hex_class.call1((data,)),
            CellKind::Integer => match parse::<i64>(data) {
                Some(number) => to_object(py, Value::Int(number.into())),
                None => py.get_type::<PyInt>().call1((data,)),
            },
            _ => to_object(py, kind.to_value(data)),
        };
        (start..stop.min(self.0.len())).flat_map(|row| self.0.get_row(row)).map(convert).collect()
    }

    fn list_lines<'py>(
        &self,
        py: Python<'py>,
        start: usize,
        stop: usize,
        errors: &str,
    ) -> PyResult<Vec<Bound<'py, PyList>>> {
        let convert = |(kind, data)| match (kind, str::from_utf8(data)) {
            (CellKind::Null, _) => to_object(py, Value::Null),
            (_, Ok(text)) => Ok(PyString::new(py, text).into_any()),
            (_, Err(_)) => PyBytes::new(py, data).call_method1("decode", ("utf-8", errors)),
        };
        let convert_row = |row| PyList::new(py, self.0.get_row(row).map(convert).collect::<PyResult<Vec<_>>>()?);
        (start..stop.min(self.0.len())).map(convert_row).collect()
    }
}

/// Runs `work`, without the GIL if it is large. A panic fails only the statement.
pub fn run_contained<T: Send>(py: Python, size_bytes: usize, work: impl FnOnce() -> T + Send) -> PyResult<T> {
    run_sized(py, size_bytes, || panics::contain(work)).map_err(|_| make_panic_error(py))
}
