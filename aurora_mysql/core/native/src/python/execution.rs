//! An execution of a query's program on the event loop, which can pause for Python's answers.

use std::sync::{Arc, Mutex};

use bumpalo::Bump;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyTuple};

use super::collation::parse_kind;
use super::convert::{encode_row, to_object};
use super::plan::Program;
use super::quarantine::make_panic_error;
use super::store::Table;
use super::transaction::Transaction;
use super::write_set::encode_key;
use crate::context::{Declined, SessionFlags, TableSnapshot};
use crate::exec::StoredRow;
use crate::exec::estimates::{LoopTrace, MAX_PROBE_ENTRIES};
use crate::exec::machine::{self, Destination, State};
use crate::ids::Lsn;
use crate::transaction::context::Context;
use crate::value::Value;

struct Storage {
    program: Arc<machine::Program>,
    arena: Bump,
}

self_cell::self_cell!(
    struct StateCell {
        owner: Storage,
        #[not_covariant]
        dependent: State,
    }
);

/// Python's garbage collector may drop an execution on any thread.
struct MovableState(StateCell);

// SAFETY: only the state's references to its arena are not `Send`, and the arena moves with all of them.
#[allow(unsafe_code)]
unsafe impl Send for MovableState {}

#[pyclass]
pub struct Execution {
    state: Mutex<MovableState>,
    flags: SessionFlags,
    awaited: Option<Destination>,
    #[pyo3(get)]
    has_new_locks: bool,
    #[pyo3(get)]
    is_queued: bool,
}

fn convert_row<'py>(py: Python<'py>, row: &[Value]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, row.iter().map(|&value| to_object(py, value)).collect::<PyResult<Vec<_>>>()?)
}

#[pymethods]
impl Execution {
    #[new]
    fn new(
        program: &Program,
        params: &Bound<PyTuple>,
        tables: Vec<Option<(Bound<Table>, Lsn)>>,
        uses_real_time: bool,
        max_string_bytes: usize,
        skips_locks: bool,
    ) -> PyResult<Self> {
        let open = |(table, lsn): (Bound<Table>, Lsn)| {
            let Table { store, table } = table.get();
            TableSnapshot { store: store.clone(), table: table.clone(), lsn }
        };
        let (params, snapshots) = (encode_row(params)?, tables.into_iter().map(|table| table.map(open)).collect());
        let storage = Storage { program: program.0.clone(), arena: Bump::new() };
        let state = StateCell::new(storage, |Storage { program, arena }| {
            let params: Vec<_> = crate::value::Values(arena.alloc_slice_copy(&params)).collect();
            State::new(program, arena, arena.alloc_slice_copy(&params), snapshots)
        });
        Ok(Self {
            state: Mutex::new(MovableState(state)),
            flags: SessionFlags { uses_real_time, max_string_bytes, skips_locks, ..Default::default() },
            awaited: None,
            has_new_locks: false,
            is_queued: false,
        })
    }

    fn step<'py>(&mut self, py: Python<'py>, transaction: Option<&Transaction>) -> PyResult<Bound<'py, PyAny>> {
        let (flags, awaited) = (self.flags, &mut self.awaited);
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            let context = transaction.map(|it| Context::assisted(&it.core.shared, &it.handle, flags));
            if let Some(context) = context.as_ref().filter(|_| state.program.code.is_locking && state.work > 0) {
                // The store forgets old snapshots during a long pause.
                let lsn = context.get_visible_lsn();
                state.snapshots.iter_mut().flatten().for_each(|snapshot| snapshot.lsn = lsn);
            }
            let outcome = machine::Execution { state, flags, context: context.as_ref() }.run();
            if let Some(context) = context {
                self.has_new_locks |= context.has_new_locks.get();
                self.is_queued = context.is_queued.get();
            }
            match outcome {
                Ok(None) => {
                    let rows = state.get_result().iter().map(|row| convert_row(py, row));
                    PyList::new(py, rows.collect::<PyResult<Vec<_>>>()?)?.into_bound_py_any(py)
                }
                Ok(Some(request)) => {
                    *awaited = Some(request.destination);
                    (request.call, convert_row(py, request.arguments)?).into_bound_py_any(py)
                }
                Err(Declined::Panic) => Err(make_panic_error(py)),
                Err(declined) => {
                    state.failure.take().map_or(declined.name().into_bound_py_any(py), |error| Err(error.into()))
                }
            }
        })
    }

    fn answer(&mut self, rows: Vec<Bound<PyTuple>>, work: usize) -> PyResult<()> {
        let destination = self.awaited.take().ok_or_else(|| PyRuntimeError::new_err("there is no request"))?;
        let rows = rows.iter().map(encode_row).collect::<PyResult<Vec<_>>>()?;
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            state.work += work;
            state.answer(destination, &rows);
        });
        Ok(())
    }

    fn supply(
        &mut self,
        rows: Vec<(Bound<PyTuple>, Bound<PyTuple>)>,
        key_kinds: Vec<String>,
        is_partial: bool,
    ) -> PyResult<()> {
        let kinds = key_kinds.iter().map(|name| parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            let (arena, supplied) = (state.arena, state.supplied.get_or_insert_default());
            supplied.is_partial = is_partial;
            for (key, row) in &rows {
                let [key, data] = [encode_key(key, &kinds)?, encode_row(row)?].map(|it| &*arena.alloc_slice_copy(&it));
                supplied.rows.push(StoredRow { key, data });
            }
            Ok(())
        })
    }

    fn set_work_limit(&mut self, max_work: Option<usize>) {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| state.max_work = max_work.unwrap_or(usize::MAX));
    }

    fn start_trace(&mut self) {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            state.searches.trace = vec![LoopTrace::default(); state.cursors.len()];
        });
    }

    fn read_trace<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.state.lock().unwrap().0.with_dependent(|_, state| {
            let describe = |it: &LoopTrace| {
                let is_lower_bound = it.probed.contains(&MAX_PROBE_ENTRIES);
                (it.search, it.seeks, it.rows, it.matches, it.probed.clone(), is_lower_bound)
            };
            (&state.choices.trace, state.searches.trace.iter().map(describe).collect::<Vec<_>>()).into_bound_py_any(py)
        })
    }

    fn recover(&mut self) -> bool {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| state.recover())
    }

    #[getter]
    fn found_rows(&self) -> u64 {
        self.state.lock().unwrap().0.with_dependent(|_, state| state.count_found_rows())
    }
}
