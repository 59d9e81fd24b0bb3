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

    #[getter]
    fn is_remote(&self) -> bool {
        self.0.is_remote()
    }

    fn start_fetch(&self, on_fetched: Py<PyAny>) -> bool {
        self.0.clone().try_start_fetch(move || {
            Python::try_attach(|py| on_fetched.call0(py).map_err(|error| error.write_unraisable(py, None)).is_ok());
        })
    }
}

#[pyfunction]
pub fn call_without_waiting<'py>(read: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    match page_waits::without_waiting(|| read.call0()) {
        (Err(_), Some(pages)) => Ok(Bound::new(read.py(), MissedPages(pages))?.into_any()),
        (result, _) => result,
    }
}
