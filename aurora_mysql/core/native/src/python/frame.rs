//! Runs an invocation of a stored program on the event loop, where it stops for the instructions that need Python.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Instant;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::{encode_row, encode_value, to_object, to_tuple, untag};
use super::core::Core;
use super::routine::{ControlFlow, Options, Routine};
use super::transaction::{Transaction, parse_isolation};
use crate::base::ids::SessionId;
use crate::command::routine::Session;
use crate::command::routine::code::{Code, Condition};
use crate::command::routine::frame::{self, Cursor, Diagnostics};
use crate::context::SessionResults;
use crate::exec::MAX_WORK;
use crate::locks::Owner;
use crate::runs::page_waits::without_waiting;
use crate::session;
use crate::transaction::context::Context;
use crate::transaction::{self, Handle};
use crate::values::{Value, Values};

/// Other sessions get a turn after this much work.
const SLICE_WORK: usize = MAX_WORK / 16;

/// The fields of `RaisedCondition` in `core/types.py`.
type ConditionFields<'py> = (String, i64, String, Bound<'py, PyAny>);
/// The values of ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID().
type Results = (Option<i64>, Option<u64>, Option<u64>);

fn decode<'py>(py: Python<'py>, data: &[u8]) -> PyResult<Bound<'py, PyAny>> {
    to_object(py, Values(data).next().unwrap_or(Value::Null))
}

fn convert_condition(py: Python<'_>, condition: Condition) -> PyResult<ConditionFields<'_>> {
    Ok((condition.level, condition.errno, condition.sqlstate, decode(py, &condition.message)?))
}

/// The transaction of the statements, or else an isolation level and whether the session has autocommit.
#[derive(FromPyObject)]
enum Scope<'py> {
    Open(PyRef<'py, Transaction>),
    Without(String, bool),
}

#[pyclass]
pub struct Frame {
    core: Arc<session::Core>,
    session: SessionId,
    code: Arc<Code>,
    frame: frame::Frame,
    diagnostics: Diagnostics,
    is_nested: bool,
}

impl Frame {
    /// Returns a transaction for the steps that need no commit.
    fn begin_read_only(&self, isolation: &str) -> PyResult<Handle> {
        let options =
            transaction::Options { isolation: parse_isolation(isolation)?, is_read_only: true, is_autocommit: true };
        let owner = Owner { session: self.session, id: self.core.shared.allocate_owner_id() };
        Ok(transaction::Transaction::create(owner, options, Instant::now()))
    }
}

#[pymethods]
impl Frame {
    #[new]
    fn new(flow: &ControlFlow, core: &Core, session: u64, is_nested: bool) -> Self {
        let (code, frame, diagnostics) = (flow.0.clone(), frame::Frame::new(&flow.0), Diagnostics::default());
        Self { core: core.0.clone(), session: SessionId(session), code, frame, diagnostics, is_nested }
    }

    fn run(
        &mut self,
        routine: &Routine,
        scope: Scope,
        options: Options,
        results: Results,
        is_single: bool,
    ) -> PyResult<(&'static str, Results)> {
        if !Arc::ptr_eq(&routine.0.code, &self.code) {
            return Err(PyValueError::new_err("the routine has another body"));
        }
        let (row_count, found_rows, last_insert_id) = results;
        let ((locks, mut flags, values), work) = (options.unpack(), Cell::new(0));
        (flags.may_call_python, flags.results) = (true, SessionResults { row_count, found_rows, last_insert_id });
        // Without autocommit, the first use of a table begins a transaction, which only Python can do.
        flags.has_old_catalog = matches!(scope, Scope::Without(_, false));
        let handle = match &scope {
            Scope::Open(transaction) => transaction.handle.clone(),
            Scope::Without(isolation, _) => self.begin_read_only(isolation)?,
        };
        let context = Context::new(&self.core.shared, &handle, flags, None).for_program(flags, &values);
        let mut session = Session::new(flags, &work, locks, self.is_nested);
        session.diagnostics = std::mem::take(&mut self.diagnostics);
        let (stop, _) = without_waiting(|| {
            while !self.frame.has_ended(&self.code) {
                if context.settle(session.advance(&context, &routine.0, &mut self.frame)).is_err() {
                    return "declined";
                }
                if is_single || work.get() > SLICE_WORK {
                    return "paused";
                }
            }
            "ended"
        });
        if matches!(scope, Scope::Without(..)) && context.transaction().is_registered() {
            context.transaction().end(&self.core.shared, usize::MAX);
        }
        let SessionResults { row_count, found_rows, last_insert_id } = session.flags.results;
        self.diagnostics = session.diagnostics;
        Ok((stop, (row_count, found_rows, last_insert_id)))
    }

    fn take_diagnostics<'py>(&mut self, py: Python<'py>) -> PyResult<(bool, Vec<ConditionFields<'py>>, Vec<String>)> {
        let Diagnostics { is_cleared, added, removed, rounded, .. } = std::mem::take(&mut self.diagnostics);
        let conditions = added.into_iter().chain(removed).map(|one| convert_condition(py, one));
        Ok((is_cleared, conditions.collect::<PyResult<_>>()?, rounded))
    }

    fn proceed(&mut self, is_true: bool, unhandled_count: usize) {
        self.frame.unhandled_count = unhandled_count;
        self.frame.proceed(&self.code, is_true, &mut self.diagnostics);
    }

    fn try_handle(&mut self, position: usize, fields: ConditionFields) -> PyResult<bool> {
        let (level, errno, sqlstate, text) = fields;
        let mut condition = Condition { level, errno, sqlstate, message: Vec::new() };
        encode_value(&text, &mut condition.message)?;
        Ok(self.frame.try_handle(&self.code, position, condition, &mut self.diagnostics))
    }

    #[getter]
    fn handled<'py>(&self, py: Python<'py>) -> PyResult<Option<ConditionFields<'py>>> {
        self.frame.get_handled().map(|one| convert_condition(py, one.clone())).transpose()
    }

    #[getter]
    fn position(&self) -> usize {
        self.frame.position
    }

    #[getter]
    fn unhandled_count(&self) -> usize {
        self.frame.unhandled_count
    }

    #[getter]
    fn has_returned(&self) -> bool {
        self.frame.has_returned
    }

    fn get<'py>(&self, py: Python<'py>, variable: usize) -> PyResult<Bound<'py, PyAny>> {
        decode(py, &self.frame.variables[variable])
    }

    fn set(&mut self, variable: usize, value: &Bound<PyAny>) -> PyResult<()> {
        self.frame.variables[variable].clear();
        encode_value(value, &mut self.frame.variables[variable])
    }

    fn get_cursor_columns(&self, py: Python, cursor: usize) -> Option<Py<PyAny>> {
        self.frame.cursors[cursor].as_ref().map(|cursor| untag(py, &cursor.columns))
    }

    fn add_cursor_rows(&mut self, cursor: usize, columns: Bound<PyAny>, rows: Vec<Bound<PyTuple>>) -> PyResult<()> {
        let width = columns.len()?;
        let cursor = self.frame.cursors[cursor].get_or_insert_with(|| Cursor::new(Arc::new(columns.unbind()), width));
        rows.iter().try_for_each(|row| encode_row(row).map(|row| cursor.append(Values(&row))))
    }

    fn fetch<'py>(&mut self, py: Python<'py>, cursor: usize) -> PyResult<Option<Bound<'py, PyTuple>>> {
        let Some(cursor) = &mut self.frame.cursors[cursor] else { return Ok(None) };
        let row = cursor.peek().map(|row| to_tuple(py, Values(row)));
        cursor.skip_row();
        row.transpose()
    }
}
