//! Splits a statement into its plan cache key and its literals.

use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::to_object;
use super::quarantine::contain;
use crate::literals::{KIND_MARK, Query};

type Split<'py> = (Bound<'py, PyTuple>, Vec<Bound<'py, PyAny>>, bool);

#[pyfunction]
pub fn split_literals<'py>(sql: &Bound<'py, PyString>) -> PyResult<Option<Split<'py>>> {
    let py = sql.py();
    // A string with surrogates holds binary data, which the full tokenizer handles.
    let Ok(sql) = sql.to_str() else { return Ok(None) };
    let Some(query) = contain(py, || Query::parse(sql.as_bytes()))? else { return Ok(None) };
    let mut key = Vec::new();
    for (number, part) in query.key.split(|&byte| byte == KIND_MARK).enumerate() {
        let (kind, text) = part.split_at(number.min(1));
        key.extend((number > 0).then(|| PyString::from_bytes(py, kind)).transpose()?);
        key.push(PyString::from_bytes(py, text)?);
    }
    let values = query.values().into_iter().map(|value| to_object(py, value)).collect::<PyResult<_>>()?;
    Ok(Some((PyTuple::new(py, key)?, values, query.has_unusual_spelling)))
}
