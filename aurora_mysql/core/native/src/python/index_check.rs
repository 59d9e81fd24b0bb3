//! Lets CHECK TABLE compare the row store's secondary indexes with its rows.

use pyo3::prelude::*;

use super::table::Table;
use crate::store::index_check;

#[pyclass]
pub struct IndexCheck(index_check::IndexCheck);

#[pymethods]
impl IndexCheck {
    #[new]
    fn new(table: &Table) -> Self {
        Self(index_check::IndexCheck::new(table.table.clone()))
    }

    fn save(&self) -> Vec<u8> {
        self.0.save()
    }

    fn resume(&mut self, saved: &[u8]) -> PyResult<()> {
        Ok(self.0.resume(saved)?)
    }

    fn step(&mut self, py: Python) -> PyResult<Option<Vec<usize>>> {
        Ok(py.detach(|| self.0.step())?)
    }
}
