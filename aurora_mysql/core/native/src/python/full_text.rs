//! Full-text search for Python: the tokenizer of an index, with which DuckDB's functions search a batch of rows.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;

use super::collation::Collation;
use super::plan::to_value_error;
use super::quarantine::{contain, make_panic_error};
use crate::context::panics;
use crate::inverted::relevance::Statistics;
use crate::inverted::text_query::{Mode, Query, QueryError};
use crate::inverted::words::{self, Folding};
use crate::values::Value;

fn map_texts<T: Send>(py: Python, texts: &[PyBackedStr], compute: impl Fn(&[Value]) -> T + Sync) -> PyResult<Vec<T>> {
    let compute_all = || texts.iter().map(|text| compute(&[Value::Text(text.as_bytes())])).collect();
    py.detach(|| panics::contain(compute_all)).map_err(|_| make_panic_error(py))
}

#[pyclass(frozen)]
pub struct Tokenizer(pub Arc<words::Tokenizer>);

#[pymethods]
impl Tokenizer {
    #[new]
    fn new(ngram_size: Option<usize>, folds_case: bool, collation: Option<&Collation>, stopwords: Vec<String>) -> Self {
        let plain = if folds_case { Folding::Case } else { Folding::None };
        let folding = collation.map_or(plain, |collation| Folding::Collation(collation.0.clone()));
        Self(Arc::new(words::Tokenizer::new(ngram_size, folding, &stopwords)))
    }

    fn list_words(&self, py: Python, texts: Vec<PyBackedStr>) -> PyResult<Vec<Vec<String>>> {
        map_texts(py, &texts, |columns| {
            let mut words = Vec::new();
            self.0.visit_indexed(columns, |key| words.push(String::from_utf8_lossy(key).into_owned()));
            words
        })
    }

    fn parse(&self, py: Python, mode: &str, text: &[u8]) -> PyResult<TextQuery> {
        let mode = serde_json::from_value(mode.into()).map_err(to_value_error)?;
        let query = contain(py, || Query::parse(&String::from_utf8_lossy(text), mode, &self.0))?
            .map_err(|QueryError(errno, message)| PyValueError::new_err((errno, message)))?;
        Ok(TextQuery { tokenizer: self.0.clone(), query, mode })
    }
}

#[pyclass(frozen)]
pub struct TextQuery {
    tokenizer: Arc<words::Tokenizer>,
    query: Query,
    mode: Mode,
}

#[pymethods]
impl TextQuery {
    fn list_counted(&self, py: Python, texts: Vec<PyBackedStr>) -> PyResult<Vec<Vec<usize>>> {
        map_texts(py, &texts, |columns| {
            let counts = self.mode != Mode::Expansion || self.query.matches(&self.tokenizer, columns);
            if counts { self.query.list_counted(&self.tokenizer, columns) } else { Vec::new() }
        })
    }

    fn rank(&self, py: Python, rows: u64, counts: Vec<(usize, u64)>, texts: Vec<PyBackedStr>) -> PyResult<Vec<f32>> {
        let mut statistics = Statistics { rows, counts: vec![0; self.query.terms.len()] };
        for (id, count) in counts {
            *statistics.counts.get_mut(id).ok_or_else(|| PyValueError::new_err("no such term"))? = count;
        }
        map_texts(py, &texts, |columns| self.query.rank(&self.tokenizer, &statistics, columns))
    }
}
