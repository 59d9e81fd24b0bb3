//! Builds compiled statements, and converts their records.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::{encode_row, to_tuple, untag};
use super::literals::{decode_sql, encode_sql};
use super::plan::Plan;
use super::postgresql::PostgresqlCommand;
use super::session_values::SessionValues;
use crate::postgresql::literals::make_key;
use crate::session::column_names::ColumnName;
use crate::session::postgresql::Interface;
use crate::session::statement::{self, Action, Preparation, add_variant, remove_variant};
use crate::session::statistics::{Measurement, Record, Source, Totals};
use crate::session::template::Template;
use crate::values::Values;
use crate::wire::literals::Query;

/// The fields of `Template` in `core/types.py`.
#[derive(FromPyObject)]
struct TemplateFields<'py> {
    params: Bound<'py, PyTuple>,
    given: Vec<usize>,
    pinned: Vec<usize>,
    sized: Vec<usize>,
    kinds: Vec<String>,
    numeric: Vec<usize>,
    has_cells: bool,
    hex_cells: Vec<usize>,
    same_length: Vec<usize>,
    names: Vec<(usize, Vec<String>, Vec<usize>, bool)>,
    names_columns: bool,
    max_folded_byte: Option<u8>,
    variables: Option<(Vec<String>, Bound<'py, SessionValues>)>,
}

fn parse_action(action: &Bound<PyAny>) -> PyResult<Action> {
    let Ok(name) = action.extract::<&str>() else { return Ok(Action::Run(action.cast::<Plan>()?.get().0.clone())) };
    Ok(match name {
        "BEGIN" | "BEGIN READ ONLY" => Action::Begin(name != "BEGIN"),
        "COMMIT" => Action::Commit,
        "ROLLBACK" => Action::Rollback,
        "SAVEPOINT" => Action::Savepoint,
        "RELEASE" => Action::Release,
        "AUTOCOMMIT" => Action::SetAutocommit(None),
        "AUTOCOMMIT ON" | "AUTOCOMMIT OFF" => Action::SetAutocommit(Some(name == "AUTOCOMMIT ON")),
        "REPLAY" => Action::Replay,
        _ => return Err(PyValueError::new_err("no such action")),
    })
}

#[pyclass(frozen)]
pub struct Statement(pub Arc<statement::Statement>);

#[pymethods]
impl Statement {
    #[new]
    fn new(
        action: &Bound<PyAny>,
        tag: Py<PyAny>,
        template: TemplateFields,
        header: Option<(Vec<u8>, u8)>,
        warning_count: u16,
    ) -> PyResult<Self> {
        let TemplateFields {
            params,
            given,
            pinned,
            sized,
            kinds,
            numeric,
            has_cells,
            hex_cells,
            names_columns,
            max_folded_byte,
            same_length,
            names,
            variables,
        } = template;
        if given.iter().chain(&pinned).chain(&sized).any(|&position| position >= params.len()) {
            return Err(PyValueError::new_err("no such parameter"));
        }
        let (sample, count) = (encode_row(&params)?, params.len());
        let template = Template {
            sample,
            count,
            given,
            pinned,
            sized,
            kinds,
            numeric,
            has_cells,
            hex_cells,
            names_columns,
            max_folded_byte,
            same_length,
            variables: variables.map(|(names, values)| values.get().list_types(names)).unwrap_or_default(),
            names: names
                .into_iter()
                .map(|(column, texts, literals, uses_value)| ColumnName { column, texts, literals, uses_value })
                .collect(),
        };
        let (action, tag, totals) = (parse_action(action)?, Arc::new(tag), Default::default());
        Ok(Self(Arc::new(statement::Statement {
            action,
            template,
            interface: Interface::default(),
            header,
            warning_count,
            tag,
            totals,
            is_replicated_read: false.into(),
            usage: Default::default(),
        })))
    }

    fn __sizeof__(&self) -> usize {
        self.0.measure_bytes()
    }

    fn take_use(&self) -> bool {
        self.0.usage.take()
    }

    #[staticmethod]
    fn for_postgresql(
        action: &Bound<PyAny>,
        tag: Py<PyAny>,
        sql: Vec<u8>,
        command_tag: String,
        parameters: Vec<u8>,
        fields: Option<Vec<Vec<u8>>>,
    ) -> PyResult<Self> {
        let command = action.cast::<PostgresqlCommand>().map(|command| Action::RunPostgresql(command.get().0.clone()));
        Ok(Self(Arc::new(statement::Statement {
            action: command.or_else(|_| parse_action(action))?,
            template: Template::default(),
            interface: Interface { sql, tag: command_tag, parameters, fields },
            header: None,
            warning_count: 0,
            tag: Arc::new(tag),
            totals: Default::default(),
            is_replicated_read: false.into(),
            usage: Default::default(),
        })))
    }
}

#[pyclass(frozen)]
pub struct PreparedText(pub Arc<statement::PreparedText>);

#[pymethods]
impl PreparedText {
    fn allow_folding(&self) {
        self.0.may_fold.store(true, Relaxed);
    }

    fn add(&self, statement: &Statement) {
        let mut variants = self.0.variants.write().unwrap();
        let added = add_variant(&variants, &statement.0);
        let replaced = std::mem::replace(&mut *variants, added);
        drop((variants, replaced)); // The lock first, because this can run Python code.
    }

    fn remove(&self, statement: &Statement) {
        let mut variants = self.0.variants.write().unwrap();
        *variants = remove_variant(&variants, &statement.0);
    }
}

fn make_text_key(cache: &statement::StatementCache, sql: &Bound<PyString>) -> PyResult<Vec<u8>> {
    let key = encode_sql(sql)?.and_then(|sql| Some(Query::parse(&cache.normalize(&sql))?.key));
    key.ok_or_else(|| PyValueError::new_err("the text can't be cached"))
}

#[pyclass(frozen)]
pub struct StatementCache(pub Arc<statement::StatementCache>);

#[pymethods]
impl StatementCache {
    #[new]
    #[pyo3(signature = (has_ansi_quotes = false))]
    fn new(has_ansi_quotes: bool) -> Self {
        Self(Arc::new(statement::StatementCache { has_ansi_quotes, ..Default::default() }))
    }

    fn add(&self, sql: &Bound<PyString>, statement: &Statement) -> PyResult<()> {
        self.add_variant(make_text_key(&self.0, sql)?, statement);
        Ok(())
    }

    fn remove(&self, sql: &Bound<PyString>, statement: &Statement) -> PyResult<()> {
        self.remove_variant(&make_text_key(&self.0, sql)?, statement);
        Ok(())
    }

    fn remove_variant(&self, key: &[u8], statement: &Statement) {
        let mut by_key = self.0.by_key.write().unwrap();
        let Some(variants) = by_key.get_mut(key) else { return };
        *variants = remove_variant(variants, &statement.0);
        if variants.is_empty() {
            by_key.remove(key);
        }
    }

    fn add_variant(&self, key: Vec<u8>, statement: &Statement) {
        let mut by_key = self.0.by_key.write().unwrap();
        let variants = by_key.entry(key).or_default();
        let replaced = std::mem::replace(variants, add_variant(variants, &statement.0));
        drop((by_key, replaced));
    }

    fn add_postgresql(&self, sql: &str, types: Vec<u32>, statement: &Statement) {
        let replaced =
            self.0.by_key.write().unwrap().insert(make_key(sql.into(), &types), [statement.0.clone()].into());
        drop(replaced);
    }

    fn open_prepared(&self, sql: &[u8], context: &[u8]) -> PreparedText {
        let key: Arc<[u8]> = [context, sql].concat().into();
        let mut texts = self.0.texts.write().unwrap();
        if let Some(text) = texts.get(&key).and_then(Weak::upgrade) {
            return PreparedText(text);
        }
        let (sql, cache, variants) = (sql.to_vec(), Arc::downgrade(&self.0), Default::default());
        let text = Arc::new(statement::PreparedText { sql, key: key.clone(), cache, variants, may_fold: false.into() });
        texts.insert(key, Arc::downgrade(&text));
        PreparedText(text)
    }

    fn add_preparation(&self, sql: &str, text: &PreparedText, parameter_count: usize, response: &[u8], tag: Py<PyAny>) {
        let (text, response, tag) = (text.0.clone(), response.to_vec(), Arc::new(tag));
        let preparation = Arc::new(Preparation { text, parameter_count, response, tag, usage: Default::default() });
        let replaced = self.0.preparations.write().unwrap().insert(sql.into(), preparation);
        drop(replaced);
    }

    fn take_preparation_use(&self, sql: &str) -> bool {
        self.0.preparations.read().unwrap().get(sql.as_bytes()).is_some_and(|preparation| preparation.usage.take())
    }

    fn remove_preparation(&self, sql: &str) {
        let removed = self.0.preparations.write().unwrap().remove(sql.as_bytes());
        drop(removed);
    }

    fn clear(&self) {
        let statements = std::mem::take(&mut *self.0.by_key.write().unwrap());
        let preparations = std::mem::take(&mut *self.0.preparations.write().unwrap());
        let texts = std::mem::take(&mut *self.0.texts.write().unwrap());
        drop((statements, preparations, texts)); // Outside the locks, because this can run Python code.
    }
}

pub fn convert_record(py: Python<'_>, record: Record) -> PyResult<Bound<'_, PyTuple>> {
    let source = match &record.source {
        Source::Text(sql) => decode_sql(py, sql)?,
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
