//! Builds compiled statements, and converts their records.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::{encode_tuple, to_tuple, untag};
use super::plan::Plan;
use crate::session::protocol::Query;
use crate::session::statement::{self, Action, Template};
use crate::session::statistics::{Measurement, Record, Source, Totals};
use crate::value::Values;

#[pyclass(frozen)]
pub struct Statement(pub Arc<statement::Statement>);

#[pymethods]
impl Statement {
    #[new]
    fn new(
        action: &Bound<PyAny>,
        tag: Py<PyAny>,
        params: &Bound<PyTuple>,
        given: Vec<usize>,
        pinned: Vec<usize>,
        header: Option<(Vec<u8>, u8)>,
    ) -> PyResult<Self> {
        let action = match action.extract() {
            Ok("BEGIN") => Action::Begin,
            Ok("COMMIT") => Action::Commit,
            Ok("ROLLBACK") => Action::Rollback,
            _ => Action::Run(action.cast::<Plan>()?.get().0.clone()),
        };
        if given.iter().any(|&position| position >= params.len()) {
            return Err(PyValueError::new_err("no such parameter"));
        }
        let mut template = Template { sample: Vec::new(), count: params.len(), given, pinned };
        encode_tuple(params, &mut template.sample)?;
        let totals = Default::default();
        Ok(Self(Arc::new(statement::Statement { action, template, header, tag: Arc::new(tag), totals })))
    }
}

#[pyclass(frozen)]
pub struct StatementCache(pub Arc<statement::StatementCache>);

#[pymethods]
impl StatementCache {
    #[new]
    fn new(short_decimal_digits: usize) -> Self {
        Self(Arc::new(statement::StatementCache { by_key: Default::default(), short_decimal_digits }))
    }

    fn add(&self, sql: &str, statement: &Statement) -> PyResult<()> {
        let query = Query::parse(sql.as_bytes(), self.0.short_decimal_digits);
        let key = query.ok_or_else(|| PyValueError::new_err("the text can't be cached"))?.key;
        self.0.by_key.write().unwrap().insert(key, statement.0.clone());
        Ok(())
    }

    fn clear(&self) {
        let removed = std::mem::take(&mut *self.0.by_key.write().unwrap());
        drop(removed); // Outside the lock, because this can run Python code.
    }
}

pub fn convert_record(py: Python<'_>, record: Record) -> PyResult<Bound<'_, PyTuple>> {
    let source = match &record.source {
        Source::Text(sql) => PyString::from_bytes(py, sql)?.into_any(),
        Source::Parameters(row) => to_tuple(py, Values(row))?.into_any(),
    };
    let Measurement { started, latency_s, lock_wait_s, rows_sent, rows_affected } = record.measurement;
    let (client, statement, age_s) =
        (untag(py, &record.client), untag(py, &record.statement), started.elapsed().as_secs_f64());
    (client, statement, source, age_s, latency_s, lock_wait_s, rows_sent, rows_affected).into_pyobject(py)
}

pub fn convert_totals(py: Python<'_>, totals: Totals) -> PyResult<Bound<'_, PyTuple>> {
    let Totals { slowest, first, last, min_s, lock_wait_s, rows_sent, rows_affected, buckets } = totals;
    let buckets: Vec<_> = buckets.into_values().collect();
    let (first_age_s, last_age_s) = (first.elapsed().as_secs_f64(), last.elapsed().as_secs_f64());
    let sums = (first_age_s, last_age_s, min_s, lock_wait_s, rows_sent, rows_affected, buckets);
    (convert_record(py, slowest)?, sums).into_pyobject(py)
}
