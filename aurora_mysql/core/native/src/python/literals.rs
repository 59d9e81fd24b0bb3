//! Splits a statement into its plan cache key and its literals.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bumpalo::Bump;
use pyo3::exceptions::{PyUnicodeEncodeError, PyValueError};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyString, PyTuple};

use super::convert::{encode_row, to_object, to_tuple};
use super::quarantine::contain;
use super::statement::StatementCache;
use super::text_rows::{TextRows, run_contained};
use crate::collation::has_only_bytes_up_to;
use crate::exec::cost::estimate_list_work;
use crate::folding::{Limits, Run, Selection, fold};
use crate::values::temporal::format_time;
use crate::values::{Value, Values, encode_values, is_utf8};
use crate::wire::literal_kinds::{classify, measure};
use crate::wire::literals::{KIND_MARK, Query};
use crate::wire::multi_statements::{self, Quoting};
use crate::wire::protocol::read_parameters;
use crate::wire::quoted_names::to_backticks;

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

#[pyfunction]
pub fn quote_with_backticks<'py>(py: Python<'py>, sql: &[u8], has_backslash_escapes: bool) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &to_backticks(sql, has_backslash_escapes))
}

#[pyfunction]
pub fn split_command(command: &[u8], has_backslash_escapes: bool, has_ansi_quotes: bool) -> Option<(usize, usize)> {
    let split = multi_statements::split_command(command, Quoting { has_backslash_escapes, has_ansi_quotes })?;
    Some((split.end, split.next))
}

#[pyfunction]
pub fn renumber_packets(packets: &[u8], sequence: u8) -> (Vec<u8>, u8) {
    let mut packets = packets.to_vec();
    let next = multi_statements::renumber_packets(&mut packets, sequence);
    (packets, next)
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
    let (arena, sql) = (Bump::new(), cache.as_ref().map_or(sql.into(), |cache| cache.0.normalize(sql)));
    let Some(folded) = contain(py, || fold(&sql, bound.as_deref(), Limits::SESSION, &arena))? else { return Ok(None) };
    let convert = |values: &[Value]| values.iter().map(|&value| to_object(py, value)).collect::<PyResult<Vec<_>>>();
    let runs: Vec<_> = folded.runs.iter().map(Run::describe).collect();
    let is_compiled = cache.is_some_and(|cache| cache.0.find_folded(&folded).is_some());
    let (key, sample) = (PyBytes::new(py, &folded.key), decode_sql(py, folded.sample)?);
    let (bound, literals) = (convert(folded.bound)?, convert(&folded.literals)?);
    let layout = folded.values.as_ref().map(|list| (list.sample_rows, list.sample_width, list.column_count));
    (key, sample, bound, literals, runs, layout, folded.has_unusual_spelling, is_compiled).into_pyobject(py).map(Some)
}

/// The fields of `LongStatement` in `core/types.py`. `bound` and `literals` are encoded.
struct LongStatement {
    sample: Vec<u8>,
    bound: Vec<u8>,
    literals: Vec<u8>,
    runs: Vec<(Vec<usize>, usize, usize, bool)>,
    packed: Vec<Vec<u8>>,
    varying: BTreeSet<usize>,
    varying_in_size: BTreeSet<usize>,
    list_work: usize,
    rows: Option<(TextRows, (usize, usize, usize))>,
}

fn read_long_statement(sql: &[u8], values: Option<&[u8]>, max_byte: u8, limits: Limits) -> Option<LongStatement> {
    let arena = Bump::new();
    // `sql/parse/bound_values.py` binds a TIME as this string.
    let spell_time = |value| match value {
        Value::Time(time_us) => {
            Value::Text(arena.alloc_str(&format_time(time_us, if time_us % 1_000_000 == 0 { 0 } else { 6 })).as_bytes())
        }
        other => other,
    };
    let bound = values.map(|row| Values(row).map(spell_time).collect::<Vec<_>>());
    let is_valid = |_, value: Value| match value {
        Value::Text(text) => is_utf8(text) && has_only_bytes_up_to(text, max_byte),
        _ => true,
    };
    let folded = fold(sql, bound.as_deref(), limits, &arena).filter(|it| it.test_literals(is_valid))?;
    let (mut varying, mut varying_in_size) = (BTreeSet::new(), BTreeSet::new());
    for (at, value) in folded.runs.iter().flat_map(|run| run.list_literals()) {
        if !varying_in_size.contains(&at) && !folded.literals[at].is_identical(&value) {
            varying.insert(at);
            varying_in_size.extend((measure(folded.literals[at]) != measure(value)).then_some(at));
        }
    }
    let packed: Vec<_> = folded.runs.iter().map(|run| run.pack()).collect();
    let value_count = folded.runs.iter().map(|run| run.count_packed_values()).sum();
    Some(LongStatement {
        sample: folded.sample.to_vec(),
        bound: encode_values(folded.bound),
        literals: encode_values(&folded.literals),
        runs: folded.runs.iter().map(Run::describe).collect(),
        list_work: estimate_list_work(value_count, packed.iter().map(Vec::len).sum()),
        packed,
        varying,
        varying_in_size,
        rows: folded.values.map(|it| (TextRows(it.rows), (it.sample_rows, it.sample_width, it.column_count))),
    })
}

#[pyfunction]
pub fn fold_long_statement<'py>(
    py: Python<'py>,
    sql: &[u8],
    values: Option<Bound<'py, PyTuple>>,
    max_byte: u8,
    long_units: usize,
    selection: &str,
) -> PyResult<Option<Bound<'py, PyTuple>>> {
    let row = values.as_ref().map(encode_row).transpose()?;
    let size_bytes = sql.len() + row.as_ref().map_or(0, Vec::len);
    let selection = match selection {
        "all" => Selection::All,
        "long" => Selection::Long,
        "plain_lists" => Selection::PlainLists,
        _ => return Err(PyValueError::new_err("unknown selection of runs")),
    };
    let limits = Limits::for_event_loop(long_units, selection);
    let found = run_contained(py, size_bytes, || read_long_statement(sql, row.as_deref(), max_byte, limits))?;
    let Some(it) = found else { return Ok(None) };
    let (sample, bound, literals) =
        (decode_sql(py, &it.sample)?, to_tuple(py, Values(&it.bound))?, to_tuple(py, Values(&it.literals))?);
    let fields = (sample, bound, literals, it.runs, it.packed, it.varying, it.varying_in_size, it.list_work, it.rows);
    fields.into_pyobject(py).map(Some)
}

#[pyfunction]
pub fn unpack_units<'py>(py: Python<'py>, packed: &[u8]) -> PyResult<Bound<'py, PyTuple>> {
    to_tuple(py, Values(packed))
}

#[pyfunction]
pub fn read_plain_parameters<'py>(
    py: Python<'py>,
    body: &[u8],
    types: &[u8],
) -> PyResult<Option<Vec<Bound<'py, PyAny>>>> {
    let values = contain(py, || read_parameters(body, types))?;
    let values = values.filter(|all| all.iter().all(|&value| classify(value).is_some()));
    values.map(|all| all.into_iter().map(|value| to_object(py, value)).collect()).transpose()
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
