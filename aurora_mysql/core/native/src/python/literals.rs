//! Splits a statement into its plan cache key and its literals.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bumpalo::Bump;
use pyo3::exceptions::PyUnicodeEncodeError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyString, PyTuple};

use super::convert::{encode_row, to_object};
use super::quarantine::contain;
use super::statement::StatementCache;
use crate::folding::fold;
use crate::literal_kinds::measure;
use crate::literals::{KIND_MARK, Query};
use crate::session::protocol::read_parameters;
use crate::value::{Value, Values};

type Split<'py> = (Bound<'py, PyTuple>, Vec<Bound<'py, PyAny>>, bool);

#[pyfunction]
pub fn split_literals<'py>(sql: &Bound<'py, PyString>) -> PyResult<Option<Split<'py>>> {
    let py = sql.py();
    let Some(sql) = encode_sql(sql)? else { return Ok(None) };
    let Some(query) = contain(py, || Query::parse(&sql))? else { return Ok(None) };
    let mut key = Vec::new();
    for (number, part) in query.key.split(|&byte| byte == KIND_MARK).enumerate() {
        let (kind, text) = part.split_at(number.min(1));
        key.extend((number > 0).then(|| PyString::from_bytes(py, kind)).transpose()?);
        key.push(PyString::from_bytes(py, text)?);
    }
    let values = query.values().into_iter().map(|value| to_object(py, value)).collect::<PyResult<_>>()?;
    Ok(Some((PyTuple::new(py, key)?, values, query.has_unusual_spelling)))
}

/// Returns the fields of `Folded` in `core/types.py`. `execution` has the body and the types of a COM_STMT_EXECUTE.
#[pyfunction]
pub fn fold_statement<'py>(
    py: Python<'py>,
    sql: &[u8],
    execution: Option<(PyBackedBytes, PyBackedBytes)>,
    cache: Option<PyRef<StatementCache>>,
) -> PyResult<Option<Bound<'py, PyTuple>>> {
    let bound = match execution.as_ref().map(|(body, types)| read_parameters(body, types)) {
        Some(None) => return Ok(None),
        bound => bound.flatten(),
    };
    let arena = Bump::new();
    let Some(folded) = contain(py, || fold(sql, bound.as_deref(), &arena))? else { return Ok(None) };
    let convert = |values: &[Value]| values.iter().map(|&value| to_object(py, value)).collect::<PyResult<Vec<_>>>();
    let runs: Vec<_> = folded.runs.iter().map(|run| &run.starts).collect();
    let is_compiled = cache.is_some_and(|cache| cache.0.find_folded(&folded).is_some());
    let (key, sample) = (PyBytes::new(py, &folded.key), decode_sql(py, folded.sample)?);
    let (bound, literals) = (convert(folded.bound)?, convert(&folded.literals)?);
    let layout = folded.values.as_ref().map(|list| (list.sample_rows, list.sample_width, list.column_count));
    (key, sample, bound, literals, runs, layout, folded.has_unusual_spelling, is_compiled).into_pyobject(py).map(Some)
}

/// Returns the fields of `FoldedRuns` in `core/types.py`. A prepared statement has `values`.
#[pyfunction]
pub fn fold_runs<'py>(
    py: Python<'py>,
    sql: &str,
    values: Option<Bound<'py, PyTuple>>,
) -> PyResult<Option<Bound<'py, PyTuple>>> {
    let (row, arena) = (values.as_ref().map(encode_row).transpose()?, Bump::new());
    let bound: Option<Vec<_>> = row.as_ref().map(|row| Values(row).collect());
    let Some(folded) = contain(py, || fold(sql.as_bytes(), bound.as_deref(), &arena))? else { return Ok(None) };
    let (mut varying, mut varying_in_size) = (BTreeSet::new(), BTreeSet::new());
    for (at, value) in folded.runs.iter().flat_map(|run| run.list_literals()) {
        varying.extend((!folded.literals[at].is_identical(&value)).then_some(at));
        varying_in_size.extend((measure(folded.literals[at]) != measure(value)).then_some(at));
    }
    let convert = |values: &[Value]| values.iter().map(|&value| to_object(py, value)).collect::<PyResult<Vec<_>>>();
    let (runs, packed): (Vec<_>, Vec<_>) =
        folded.runs.iter().map(|run| (&run.starts, PyBytes::new(py, &run.pack()))).unzip();
    let (sample, bound, literals) =
        (decode_sql(py, folded.sample)?, convert(folded.bound)?, convert(&folded.literals)?);
    (sample, bound, literals, runs, packed, varying, varying_in_size).into_pyobject(py).map(Some)
}

/// Returns a text with the client's invalid bytes in place of their surrogates, unless they would then be valid UTF-8.
pub fn encode_sql<'a>(sql: &'a Bound<PyString>) -> PyResult<Option<Cow<'a, [u8]>>> {
    if let Ok(text) = sql.to_str() {
        return Ok(Some(text.as_bytes().into()));
    }
    let data = match sql.call_method1("encode", ("utf-8", "surrogateescape")) {
        Err(error) if error.is_instance_of::<PyUnicodeEncodeError>(sql.py()) => return Ok(None),
        encoded => encoded?.cast::<PyBytes>()?.as_bytes().to_vec(),
    };
    Ok(decode_sql(sql.py(), &data)?.eq(sql)?.then_some(data.into()))
}

pub fn decode_sql<'py>(py: Python<'py>, sql: &[u8]) -> PyResult<Bound<'py, PyAny>> {
    match str::from_utf8(sql) {
        Ok(text) => Ok(PyString::new(py, text).into_any()),
        Err(_) => PyBytes::new(py, sql).call_method1("decode", ("utf-8", "surrogateescape")),
    }
}
