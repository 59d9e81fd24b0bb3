//! Tells the core which statement Python is running, and reports contained panics as the errors of statements.

use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyTuple;

use crate::base::error_numbers::ER_INTERNAL_ERROR;
use crate::context::panics;
use crate::quarantine::{self, Identity};

#[pyfunction]
pub fn watch_quarantine(directory: PathBuf, key: &[u8], hides_messages: bool) -> PyResult<()> {
    panics::HIDES_MESSAGES.store(hides_messages, Relaxed);
    Ok(quarantine::watch(directory, key)?)
}

#[pyclass(frozen)]
pub struct StatementIdentity(Identity);

#[pymethods]
impl StatementIdentity {
    #[new]
    fn new(database: &[u8], text: &[u8], values: Vec<Option<PyBackedBytes>>) -> Self {
        Self(Identity::new(database, text, values.iter().map(Option::as_deref)))
    }

    #[staticmethod]
    fn get_running() -> Option<Self> {
        Identity::get_running().map(Self)
    }

    fn find_refusal_s(&self) -> Option<u64> {
        self.0.find_refusal_s()
    }

    #[pyo3(signature = (function, *arguments))]
    fn call<'py>(&self, function: &Bound<'py, PyAny>, arguments: &Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyAny>> {
        let _running = self.0.clone().enter();
        function.call1(arguments)
    }
}

/// Returns the MySQLError for a statement whose computation has panicked.
pub fn make_panic_error(py: Python) -> PyErr {
    let arguments = (ER_INTERNAL_ERROR, "the computation of a value failed, see the server's log");
    let error = py.import("aurora_mysql.errors").and_then(|errors| errors.call_method1("mysql_error", arguments));
    error.map_or_else(|failure| failure, PyErr::from_value)
}

/// Returns the result of `compute`, or raises that error. `panics::contain` says what `compute` may do.
pub fn contain<T>(py: Python, compute: impl FnOnce() -> T) -> PyResult<T> {
    panics::contain(compute).map_err(|_| make_panic_error(py))
}
