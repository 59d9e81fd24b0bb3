//! The Python classes through which DuckDB scans a table of the row store. Their reads release the GIL.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use super::rows::Rows;
use super::table::Table;
use crate::base::ids::Lsn;
use crate::store::column_scan;
use crate::store::view::View;
use crate::values::columns::ArrowType;

#[pyclass(frozen)]
pub struct RunView {
    table: Table,
    view: Arc<View>,
}

#[pymethods]
impl RunView {
    #[staticmethod]
    fn open(table: &Table, lsn: Lsn) -> Option<Self> {
        let view = View::open(&table.table, lsn)?.into();
        Some(Self { table: Table { store: table.store.clone(), table: table.table.clone() }, view })
    }

    #[getter]
    fn is_local(&self) -> PyResult<bool> {
        Ok(self.view.copy_trees()?.get(0).is_local())
    }

    fn close(&self) {
        self.view.close();
    }

    fn scan(&self, py: Python, index: usize, ranges: Vec<(Bound<PyTuple>, Bound<PyTuple>)>) -> PyResult<ColumnScan> {
        let ranges =
            ranges.iter().map(|(low, high)| self.table.encode_range(index, low, high)).collect::<PyResult<_>>()?;
        Ok(ColumnScan(py.detach(|| column_scan::ColumnScan::new(self.view.clone(), index, ranges))?))
    }
}

#[pyclass]
pub struct ColumnScan(column_scan::ColumnScan);

#[pymethods]
impl ColumnScan {
    #[getter]
    fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    fn take_part(&mut self, py: Python) -> PyResult<ScanPart> {
        Ok(ScanPart(py.detach(|| self.0.take_part())?))
    }
}

#[pyclass]
pub struct ScanPart(column_scan::Part);

#[pymethods]
impl ScanPart {
    #[getter]
    fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    fn read_rows(&mut self, py: Python) -> PyResult<Rows> {
        Ok(py.detach(|| self.0.read_rows())?.into())
    }

    fn read<'py>(&mut self, py: Python<'py>, columns: &str) -> PyResult<(usize, Vec<[Bound<'py, PyBytes>; 3]>)> {
        let columns: Vec<(usize, ArrowType)> =
            serde_json::from_str(columns).map_err(|error| PyValueError::new_err(error.to_string()))?;
        if !self.0.can_read(&columns) {
            return Err(PyValueError::new_err("the positions don't ascend, or don't match the table"));
        }
        let batch = py.detach(|| self.0.read(&columns))?;
        let buffers = batch.arrays.into_iter().map(|it| [it.validity, it.fixed, it.strings]);
        Ok((batch.rows, buffers.map(|all| all.map(|data| PyBytes::new(py, &data))).collect()))
    }
}
