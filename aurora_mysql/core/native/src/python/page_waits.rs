//! Lets the event loop read the row store without waiting for the disk.

use pyo3::prelude::*;

use crate::runs::page_waits;

#[pyclass(frozen)]
pub struct MissedPages(pub page_waits::MissedPages);

#[pymethods]
impl MissedPages {
    fn fetch(&self, py: Python) {
        py.detach(|| self.0.fetch());
    }
}

#[pyfunction]
pub fn call_without_waiting<'py>(read: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    match page_waits::without_waiting(|| read.call0()) {
        (Err(_), Some(pages)) => Ok(Bound::new(read.py(), MissedPages(pages))?.into_any()),
        (result, _) => result,
    }
}
