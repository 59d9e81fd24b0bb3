//! Runs the row writer for Python, on the event loop or on a worker thread. It pauses for Python's answers.

use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Instant;

use bumpalo::Bump;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::{PyRuntimeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyFloat, PyInt, PyList, PyString, PyTuple};

use super::convert::{encode_row, encode_value, to_object, to_tuple};
use super::page_waits::MissedPages;
use super::paused_operation::PausedOperation;
use super::plan::{Program, to_value_error};
use super::quarantine::make_panic_error;
use super::routine::{self, Links};
use super::rows::Rows;
use super::transaction::{Transaction, make_spill_error};
use crate::context::{Declined, SessionFlags, Written};
use crate::runs::page_waits::without_waiting;
use crate::session::Core;
use crate::transaction::Handle;
use crate::transaction::context::Context;
use crate::transaction::programs::AssistedLinks;
use crate::values::rows::RowSet;
use crate::values::{Value, Values, encode_values};
use crate::write::description::{Plan, Table};
use crate::write::operation::Operation;
use crate::write::progress::{Progress, describe_update};
use crate::write::request::{EncodedRequest, FETCH_PAGES, PAUSE};
use crate::write::{Answer, Exchange, Input, Mark, Outcome, Stop, Writer};

fn unwrap_programs(programs: Vec<Bound<Program>>) -> Vec<Arc<crate::exec::machine::Program>> {
    programs.iter().map(|program| program.get().0.clone()).collect()
}

#[pyclass(frozen)]
pub struct TableDescription(Arc<Table>);

#[pymethods]
impl TableDescription {
    #[new]
    fn new(json: &str, keys: &Program, programs: Vec<Bound<Program>>, initial: &Bound<PyTuple>) -> PyResult<Self> {
        let (definition, programs) = (serde_json::from_str(json).map_err(to_value_error)?, unwrap_programs(programs));
        Ok(Self(Arc::new(Table::new(definition, keys.0.clone(), programs, encode_row(initial)?))))
    }

    fn __sizeof__(&self) -> usize {
        self.0.size_bytes
    }
}

#[pyclass(frozen)]
pub struct WritePlan(pub Arc<Plan>);

#[pymethods]
impl WritePlan {
    #[new]
    fn new(
        table: &TableDescription,
        json: &str,
        programs: Vec<Bound<Program>>,
        constants: &Bound<PyTuple>,
    ) -> PyResult<Self> {
        let (rules, programs) = (serde_json::from_str(json).map_err(to_value_error)?, unwrap_programs(programs));
        Ok(Self(Arc::new(Plan::new(table.0.clone(), rules, programs, encode_row(constants)?))))
    }

    fn __sizeof__(&self) -> usize {
        self.0.size_bytes
    }
}

/// An input row, with the marks of its values unless all are plain.
#[derive(Default)]
struct EncodedInput(Vec<u8>, Vec<Mark>);

impl EncodedInput {
    /// `default` is the object that stands for the keyword DEFAULT.
    fn new(row: &Bound<PyAny>, default: &Bound<PyAny>) -> PyResult<Self> {
        let mut input = Self::default();
        for object in row.try_iter()? {
            let object = object?;
            let is_subclass = (object.is_instance_of::<PyString>() && !object.is_exact_instance_of::<PyString>())
                || (object.is_instance_of::<PyInt>() && !object.is_exact_instance_of::<PyInt>())
                || (object.is_instance_of::<PyFloat>() && !object.is_exact_instance_of::<PyFloat>());
            input.1.push(if object.is(default) || encode_value(&object, &mut input.0).is_err() {
                Value::Null.write(&mut input.0);
                if object.is(default) { Mark::Default } else { Mark::Special }
            } else if is_subclass {
                Mark::Special
            } else {
                Mark::Plain
            });
        }
        Ok(input)
    }

    fn decode<'a>(&'a self, arena: &'a Bump, number: usize) -> Input<'a> {
        Input { values: Values(&self.0).collect_in(arena, self.1.len()), marks: &self.1, number }
    }
}

/// The input rows of an operation.
enum Inputs {
    Objects(Vec<EncodedInput>),
    /// Rows whose values were never Python objects.
    Encoded(Arc<RowSet>),
}

impl Inputs {
    fn get_encoded(&self, number: usize) -> &[u8] {
        match self {
            Self::Objects(inputs) => &inputs[number].0,
            Self::Encoded(rows) => rows.get(number).unwrap_or_default(),
        }
    }

    fn decode<'a>(&'a self, arena: &'a Bump, number: usize, width: usize) -> Option<Input<'a>> {
        match self {
            Self::Objects(inputs) => Some(inputs.get(number)?.decode(arena, number)),
            Self::Encoded(rows) => {
                Some(Input { values: Values(rows.get(number)?).collect_in(arena, width), marks: &[], number })
            }
        }
    }
}

/// The arena keeps the values of every row, so an operation empties it at this size, which fits the CPU's cache.
const MAX_ARENA_BYTES: usize = 256 << 10;

/// What all operations of a statement share.
struct Statement {
    core: Arc<Core>,
    handle: Handle,
    plan: Arc<Plan>,
    flags: SessionFlags,
    literals: EncodedInput,
    links: Mutex<Option<Arc<AssistedLinks>>>,
}

impl Statement {
    /// Returns the encoded rows that the operation produces.
    async fn run(
        &self,
        operation: Operation,
        inputs: &Inputs,
        exchange: &Exchange,
        progress: &mut Progress,
    ) -> Outcome<Vec<Vec<u8>>> {
        let mut context = Context::assisted(&self.core.shared, &self.handle, self.flags);
        context.assisted_links = Some(&self.links);
        let (mut rows, mut arena, mut number, mut work) = (Vec::new(), Bump::new(), 0, 0);
        let measure = |arena: &Bump| arena.allocated_bytes() - arena.chunk_capacity();
        loop {
            arena.reset();
            let literals = self.literals.decode(&arena, 0);
            let mut writer = Writer::new(&context, Some(exchange), &self.plan, literals, &arena, progress);
            let max_bytes = 8 * measure(&arena) + MAX_ARENA_BYTES;
            writer.replace_work(work);
            while measure(&arena) < max_bytes {
                let Some(input) = inputs.decode(&arena, number, self.plan.table.columns.len()) else { return Ok(rows) };
                writer.encoded_input = (input.values, inputs.get_encoded(number));
                rows.extend(writer.run(operation, input).await?.map(encode_values));
                number += 1;
            }
            work = writer.replace_work(0);
        }
    }
}

/// The progress after an operation, and its encoded rows.
type Finished = (Progress, Outcome<Vec<Vec<u8>>>);

#[pyclass]
pub struct RowWriter {
    statement: Arc<Statement>,
    default: Py<PyAny>,
    progress: Progress,
    running: Mutex<Option<PausedOperation<Finished>>>,
}

/// The fields of `WriterOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct Options {
    counts_found_rows: bool,
    checks_foreign_keys: bool,
    start_time_us: i64,
    id_step: Option<i128>,
    max_string_bytes: usize,
    postpones_keys: bool,
}

fn convert_written(written: Written) -> (u64, u64, String) {
    (written.affected_rows, written.insert_id, written.info)
}

#[pyfunction]
pub fn summarize_update(matched: u64, changed: u64, counts_found_rows: bool, warnings: u64) -> (u64, u64, String) {
    convert_written(describe_update(matched, changed, counts_found_rows, warnings))
}

fn run_slice(
    running: &mut PausedOperation<Finished>,
    mut answer: Option<Answer>,
    slice_s: f64,
) -> (Poll<Finished>, Option<EncodedRequest>) {
    let started = Instant::now();
    loop {
        let (step, request) = (running.resume(answer), running.take_request());
        if request.as_ref().is_none_or(|request| request.name != PAUSE) || started.elapsed().as_secs_f64() >= slice_s {
            return (step, request);
        }
        answer = Some(Answer::Rows(Vec::new()));
    }
}

impl RowWriter {
    /// Continues the operation. With `slice_s`, it releases the GIL, and skips the pauses of that time.
    fn poll<'py>(
        &mut self,
        py: Python<'py>,
        answer: Option<Answer>,
        slice_s: Option<f64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let slot = self.running.get_mut().unwrap();
        let running = slot.as_mut().ok_or_else(|| PyRuntimeError::new_err("no operation is running"))?;
        let ((step, request), missed) = match slice_s {
            None => without_waiting(|| (running.resume(answer), running.take_request())),
            Some(slice_s) => py.detach(|| without_waiting(|| run_slice(running, answer, slice_s))),
        };
        if let Poll::Ready((progress, outcome)) = step {
            (self.progress, *slot) = (progress, None);
            self.progress.spill_error.take().map_or(Ok(()), |error| Err(make_spill_error(error)))?;
            let rows = outcome.map_err(|stop| {
                let reason = if let Stop::Declined(reason) = stop { reason } else { Declined::Constraint };
                match reason {
                    Declined::Panic => make_panic_error(py),
                    _ => PyRuntimeError::new_err(format!("the row writer has stopped: {reason:?}")),
                }
            })?;
            let rows = rows.iter().map(|row| to_tuple(py, Values(row))).collect::<PyResult<Vec<_>>>()?;
            return PyList::new(py, rows)?.into_bound_py_any(py);
        }
        let request = request.ok_or_else(|| PyRuntimeError::new_err("there is no request"))?;
        if request.name == FETCH_PAGES {
            return (request.name, request.table, [missed.map(MissedPages)]).into_bound_py_any(py);
        }
        let values = Values(&request.values).map(|value| to_object(py, value));
        let rows = request.rows.iter().map(|row| to_tuple(py, Values(row)).map(Bound::into_any));
        (request.name, request.table, values.chain(rows).collect::<PyResult<Vec<_>>>()?).into_bound_py_any(py)
    }
}

#[pymethods]
impl RowWriter {
    #[new]
    fn new(
        plan: &WritePlan,
        transaction: &Transaction,
        literals: &Bound<PyAny>,
        default: Bound<PyAny>,
        options: Options,
    ) -> PyResult<Self> {
        let Options { counts_found_rows, checks_foreign_keys, start_time_us, id_step, max_string_bytes, .. } = options;
        let statement = Arc::new(Statement {
            core: transaction.core.clone(),
            handle: transaction.handle.clone(),
            plan: plan.0.clone(),
            flags: SessionFlags { counts_found_rows, checks_foreign_keys, max_string_bytes, ..Default::default() },
            literals: EncodedInput::new(literals, &default)?,
            links: Mutex::default(),
        });
        let mut progress = Progress::new(Some(start_time_us));
        progress.ids.step = id_step;
        progress.postpones_keys = options.postpones_keys;
        Ok(Self { statement, default: default.unbind(), progress, running: Mutex::default() })
    }

    #[pyo3(signature = (operation, rows, slice_s=None))]
    fn start<'py>(
        &mut self,
        operation: &str,
        rows: &Bound<'py, PyAny>,
        slice_s: Option<f64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let py = rows.py();
        let operation = Operation::parse(operation).ok_or_else(|| PyValueError::new_err("unknown operation"))?;
        let inputs = if let Ok(encoded) = rows.cast::<Rows>() {
            Inputs::Encoded(encoded.get().set.clone())
        } else {
            let inputs = rows.try_iter()?.map(|row| EncodedInput::new(&row?, self.default.bind(py)));
            Inputs::Objects(inputs.collect::<PyResult<_>>()?)
        };
        let (statement, mut progress) = (self.statement.clone(), self.progress.take());
        *self.running.get_mut().unwrap() = Some(PausedOperation::new(async move |exchange: &Exchange| {
            let outcome = statement.run(operation, &inputs, exchange, &mut progress).await;
            (progress, outcome)
        }));
        self.poll(py, None, slice_s)
    }

    fn answer<'py>(&mut self, answer: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let converted = if let Ok(table) = answer.cast::<TableDescription>() {
            Answer::Table(table.get().0.clone())
        } else if answer.is_none() {
            Answer::Rows(Vec::new())
        } else {
            Answer::Rows(answer.try_iter()?.map(|row| encode_row(row?.cast()?)).collect::<PyResult<_>>()?)
        };
        self.poll(answer.py(), Some(converted), None)
    }

    fn resume<'py>(&mut self, py: Python<'py>, slice_s: f64) -> PyResult<Bound<'py, PyAny>> {
        self.poll(py, Some(Answer::Rows(Vec::new())), Some(slice_s))
    }

    fn skip_row<'py>(&mut self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.poll(py, Some(Answer::Skip), None)
    }

    fn link(&self, links: &Links, options: routine::Options) {
        *self.statement.links.lock().unwrap() = Some(links.assist(options));
    }

    fn get_counts(&self) -> (u64, u64, u64, u64, u64, u64, u64, i128) {
        let Progress { rows, matched, affected, unchanged, duplicates, deleted, first_id, last_id, .. } = self.progress;
        (rows, matched, affected, unchanged, duplicates, deleted, first_id, last_id)
    }

    fn set_counts(&mut self, counts: (u64, u64, u64, u64, u64, u64, u64, i128)) {
        let it = &mut self.progress;
        (it.rows, it.matched, it.affected, it.unchanged, it.duplicates, it.deleted, it.first_id, it.last_id) = counts;
    }

    fn expect_rows(&mut self, count: u64) {
        self.progress.ids.expected_rows = count;
    }

    fn expect_empty_table(&mut self) {
        self.progress.last_committed_key = Some(Vec::new());
    }

    fn summarize_insert(&self, has_several_rows: bool, warnings: u64, function_id: i128) -> (u64, u64, String) {
        let counts_found = self.statement.flags.counts_found_rows;
        convert_written(self.progress.describe_insert(counts_found, has_several_rows, warnings, function_id as u64))
    }
}
