//! Splits a statement into its plan cache key and its literals.

use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::to_object;
use crate::literals::{Literal, find_literals};
use crate::value::Value;

type Split<'py> = (Bound<'py, PyTuple>, Vec<Bound<'py, PyAny>>);

#[pyfunction]
pub fn split_literals<'py>(sql: &Bound<'py, PyString>, short_decimal_digits: usize) -> PyResult<Option<Split<'py>>> {
    let py = sql.py();
    // A string with surrogates holds binary data, which the full tokenizer handles.
    let Ok(sql) = sql.to_str() else { return Ok(None) };
    let Some(literals) = find_literals(sql.as_bytes()) else { return Ok(None) };
    let (mut key, mut values, mut end) = (Vec::with_capacity(2 * literals.len() + 1), Vec::new(), 0);
    for (literal, span) in literals {
        let text = &sql.as_bytes()[span.clone()];
        let (mark, value) = match literal {
            Literal::Integer(number) => (intern!(py, "i"), Value::Int(number.into())),
            Literal::String => (intern!(py, "s"), Value::Text(&text[1..text.len() - 1])),
            Literal::Decimal { integer_digits } if integer_digits <= short_decimal_digits => {
                (intern!(py, "d"), Value::Decimal(text))
            }
            Literal::Decimal { .. } => (intern!(py, "D"), Value::Decimal(text)),
        };
        key.extend([PyString::new(py, &sql[end..span.start]), mark.clone()]);
        values.push(to_object(py, value)?);
        end = span.end;
    }
    key.push(PyString::new(py, &sql[end..]));
    Ok(Some((PyTuple::new(py, key)?, values)))
}
