//! An execution of a query's program on the event loop, which can pause for Python's answers.

use std::sync::{Arc, Mutex};

use bumpalo::Bump;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyTuple};

use super::convert::{encode_row, to_object};
use super::plan::Program;
use super::store::Table;
use super::transaction::Transaction;
use crate::context::{Attempt, Context, Declined, LockRequest, SessionFlags, TableSnapshot};
use crate::exec::machine::{self, Destination, State};
use crate::ids::{Lsn, TableId};
use crate::locks::mode::Mode;
use crate::transaction::write_set::{RowChange, TableWrites, WriteSet};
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

/// Python has opened the tables and takes all locks, so a query needs only the transaction's own rows.
struct ReadContext<'a> {
    flags: SessionFlags,
    writes: Option<&'a mut WriteSet>,
}

impl Context for ReadContext<'_> {
    fn flags(&self) -> SessionFlags {
        self.flags
    }

    fn writes(&mut self, table: TableId) -> Option<&mut TableWrites> {
        self.writes.as_mut()?.get_mut(table).filter(|writes| writes.count_rows() > 0)
    }

    fn is_autocommit(&self) -> bool {
        false
    }

    fn read(&mut self, _: TableId) -> Attempt<TableSnapshot> {
        Err(Declined::SessionState)
    }

    fn lock(&mut self, _: LockRequest) -> Attempt<TableSnapshot> {
        Err(Declined::SessionState)
    }

    fn read_latest(&mut self, _: TableId, _: Mode) -> Attempt<TableSnapshot> {
        Err(Declined::SessionState)
    }

    fn check_no_gap_locks(&mut self, _: TableId, _: &[u8], _: Option<&[u8]>) -> Attempt<()> {
        Err(Declined::SessionState)
    }

    fn write(&mut self, _: TableId, _: &[u8], _: RowChange) -> Attempt<()> {
        Err(Declined::SessionState)
    }

    fn generate_ids(&mut self, _: TableId, _: u64) -> Attempt<u64> {
        Err(Declined::SessionState)
    }

    fn record_id(&mut self, _: TableId, _: u64) -> Attempt<()> {
        Err(Declined::SessionState)
    }
}

#[pyclass]
pub struct Execution {
    state: Mutex<MovableState>,
    flags: SessionFlags,
    awaited: Option<Destination>,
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
            flags: SessionFlags { uses_real_time, max_string_bytes, ..Default::default() },
            awaited: None,
        })
    }

    fn step<'py>(&mut self, py: Python<'py>, transaction: Option<&Transaction>) -> PyResult<Bound<'py, PyAny>> {
        let (flags, awaited) = (self.flags, &mut self.awaited);
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            let mut open = transaction.map(|transaction| transaction.handle.lock().unwrap());
            let context = &mut ReadContext { flags, writes: open.as_mut().map(|open| &mut open.writes) };
            let outcome = machine::Execution { state, context }.run();
            drop(open);
            match outcome {
                Ok(None) => {
                    let rows = state.get_result().iter().map(|row| convert_row(py, row));
                    PyList::new(py, rows.collect::<PyResult<Vec<_>>>()?)?.into_bound_py_any(py)
                }
                Ok(Some(request)) => {
                    *awaited = Some(request.destination);
                    (request.call, convert_row(py, request.arguments)?).into_bound_py_any(py)
                }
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

    fn remove_work_limit(&mut self) {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| state.max_work = usize::MAX);
    }

    fn recover(&mut self) -> bool {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| state.recover())
    }

    #[getter]
    fn found_rows(&self) -> u64 {
        self.state.lock().unwrap().0.with_dependent(|_, state| state.count_found_rows())
    }
}
