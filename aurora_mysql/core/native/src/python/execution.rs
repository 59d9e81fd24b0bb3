//! An execution of a query's program in steps, each of which runs on the event loop or on a worker thread.

use std::sync::{Arc, Mutex};

use bumpalo::Bump;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::{PyByteArray, PyList, PyTuple};

use super::collation::parse_kind;
use super::convert::{encode_row, to_object, to_tuple};
use super::packet_batch::PacketBatch;
use super::page_waits::MissedPages;
use super::plan::Program;
use super::quarantine::make_panic_error;
use super::result::PacketEncoder;
use super::routine::{Links, Options};
use super::table::Table;
use super::transaction::Transaction;
use super::write_set::encode_key;
use crate::base::ids::Lsn;
use crate::context::panics::contain;
use crate::context::{Attempt, Declined, SessionFlags, require};
use crate::exec::compaction::{NEW_ARENA_BYTES, Reservation, measure_row};
use crate::exec::cost::Consumer;
use crate::exec::estimates::{LoopTrace, MAX_PROBE_ENTRIES};
use crate::exec::machine::{self, Destination, State};
use crate::exec::plan::CallId;
use crate::exec::{MAX_WORK, StoredRow};
use crate::result::EncodeError;
use crate::runs::page_waits::{Waits, run_with, without_waiting};
use crate::store::TableSnapshot;
use crate::transaction::context::Context;
use crate::transaction::programs::AssistedLinks;
use crate::values::{Value, Values, encode_values};

/// A query with a budget leaves the event loop once it is expected to need more work than this.
const INLINE_STEP_WORK: usize = MAX_WORK / 2;
/// KILL takes effect between steps.
const WORKER_STEP_WORK: usize = 4 * MAX_WORK;
/// One instruction, such as a sort, can't pause. On a worker thread it may do this much work.
const MAX_WORKER_INSTRUCTION_WORK: usize = 10 * MAX_WORK;
/// Python sends smaller results faster as values than as a batch of packets.
const MAX_UNENCODED_BYTES: usize = 16 << 10;
/// An execution without a budget never compacts its arena, so long lists must not make that larger than this.
const MAX_LIST_ARENA_BYTES: usize = 256 << 20;
/// An execution with long lists pauses after it has converted about this much of its result to objects.
const CONVERTED_STEP_BYTES: usize = 1 << 20;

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

/// An execution moves between the event loop and worker threads.
struct MovableState(StateCell);

// SAFETY: only the state's references to its arena are not `Send`, and the arena moves with all of them.
#[allow(unsafe_code)]
unsafe impl Send for MovableState {}

#[pyclass]
pub struct Execution {
    state: Mutex<MovableState>,
    flags: SessionFlags,
    links: Mutex<Option<Arc<AssistedLinks>>>,
    awaited: Option<Destination>,
    packets: Option<PacketBatch>,
    memory: Reservation,
    has_halted: bool,
    /// See `estimate_list_work`.
    list_work: usize,
    /// The result rows that earlier steps have converted.
    converted: Vec<Py<PyTuple>>,
    /// The limit replaces that of the budget, whose estimates then only set `prefers_duckdb`.
    has_work_limit: bool,
    #[pyo3(get)]
    prefers_duckdb: bool,
    #[pyo3(get)]
    is_finished: bool,
    #[pyo3(get)]
    has_new_locks: bool,
    #[pyo3(get)]
    is_queued: bool,
}

fn convert_row<'py>(py: Python<'py>, row: &[Value]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, row.iter().map(|&value| to_object(py, value)).collect::<PyResult<Vec<_>>>()?)
}

/// Why a step has ended.
enum Stop {
    Halted,
    Paused,
    /// The arguments are encoded.
    Request(CallId, Vec<u8>),
    Packets,
    Unencodable(EncodeError),
}

impl Execution {
    fn with_state<T>(&mut self, work: impl FnOnce(&mut State) -> T) -> T {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| work(state))
    }

    fn run_step(&mut self, transaction: Option<&Transaction>, is_on_worker: bool) -> Attempt<Stop> {
        let start_work = self.with_state(|state| state.work);
        loop {
            if let Some(stop) = self.collect_rows()? {
                return Ok(stop);
            }
            if is_on_worker {
                self.compact_if_due()?;
            }
            let max_work = if is_on_worker { MAX_WORKER_INSTRUCTION_WORK } else { MAX_WORK };
            match self.run_until_pause(transaction, max_work + self.list_work)? {
                Stop::Paused => {}
                Stop::Halted => continue,
                request => return Ok(request),
            }
            match self.with_state(|state| state.review()) {
                Err(Declined::ManyRows) if self.has_work_limit => self.prefers_duckdb = true,
                outcome => outcome?,
            }
            let (work, budget) = self.with_state(|state| (state.work, state.budget));
            let Some(budget) = budget else {
                let size_bytes = self.with_state(|state| state.arena.allocated_bytes() - state.arena.chunk_capacity());
                require(self.list_work == 0 || size_bytes <= MAX_LIST_ARENA_BYTES, Declined::ManyRows)?;
                return Ok(Stop::Paused);
            };
            if !is_on_worker && work.saturating_add(budget.remaining_work) > INLINE_STEP_WORK {
                return Ok(Stop::Paused);
            }
            if is_on_worker && work - start_work > WORKER_STEP_WORK {
                return Ok(Stop::Paused);
            }
        }
    }

    /// Continues the program. With a budget, it declines after `max_work` without a pause.
    fn run_until_pause(&mut self, transaction: Option<&Transaction>, max_work: usize) -> Attempt<Stop> {
        let flags = self.flags;
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            let mut context = transaction.map(|it| Context::assisted(&it.core.shared, &it.handle, flags));
            context.iter_mut().for_each(|context| context.assisted_links = Some(&self.links));
            if let Some(context) = context.as_ref().filter(|_| state.program.code.is_locking && state.work > 0) {
                // The store forgets old snapshots during a long pause.
                let lsn = context.get_visible_lsn();
                state.snapshots.iter_mut().flatten().for_each(|snapshot| snapshot.lsn = lsn);
            }
            if let Some(budget) = state.budget.filter(|_| !self.has_work_limit) {
                state.max_work = budget.get_max_work().min(state.work + max_work);
            }
            let outcome = machine::Execution { state, flags, context: context.as_ref() }.run();
            if let Some(context) = context {
                self.has_new_locks |= context.has_new_locks.get();
                self.is_queued = context.is_queued.get();
            }
            let Some(request) = outcome? else {
                state.program.record_success();
                self.has_halted = true;
                return Ok(Stop::Halted);
            };
            self.awaited = Some(request.destination);
            Ok(request.call.map_or(Stop::Paused, |call| Stop::Request(call, encode_values(request.arguments))))
        })
    }

    /// Encodes the result rows that may be sent, and returns `None` if the program should continue.
    fn collect_rows(&mut self) -> Attempt<Option<Stop>> {
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| {
            let is_small = || {
                state.taken_rows == 0
                    && state.get_result().iter().copied().map(measure_row).sum::<usize>() <= MAX_UNENCODED_BYTES
            };
            let Some(packets) = self.packets.as_mut().filter(|it| (it.is_streamed || self.has_halted) && !is_small())
            else {
                self.is_finished = self.has_halted;
                return Ok(self.has_halted.then_some(Stop::Halted));
            };
            state.weigh_new_results();
            let is_full = match contain(|| packets.fill(state))? {
                Ok(is_full) => is_full,
                Err(error) => return Ok(Some(Stop::Unencodable(error))),
            };
            self.is_finished = self.has_halted && state.get_result().is_empty();
            Ok((is_full || self.has_halted).then_some(Stop::Packets))
        })
    }

    fn compact_if_due(&mut self) -> Attempt<()> {
        let cell = &mut self.state.get_mut().unwrap().0;
        if cell.with_dependent(|_, state| state.budget.map_or(Ok(false), |_| self.memory.renew_if_due(state)))? {
            *cell = cell.with_dependent_mut(|old, state| {
                let storage = Storage { program: old.program.clone(), arena: Bump::with_capacity(NEW_ARENA_BYTES) };
                StateCell::new(storage, |new| state.relocate(&new.program, &new.arena))
            });
        }
        Ok(())
    }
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
            let params: Vec<_> = Values(arena.alloc_slice_copy(&params)).collect();
            State::new(program, arena, arena.alloc_slice_copy(&params), snapshots)
        });
        Ok(Self {
            state: Mutex::new(MovableState(state)),
            flags: SessionFlags { uses_real_time, max_string_bytes, skips_locks, ..Default::default() },
            links: Mutex::default(),
            awaited: None,
            packets: None,
            memory: Reservation::default(),
            has_halted: false,
            list_work: 0,
            converted: Vec::new(),
            has_work_limit: false,
            prefers_duckdb: false,
            is_finished: false,
            has_new_locks: false,
            is_queued: false,
        })
    }

    #[pyo3(signature = (transaction, is_on_worker = false))]
    fn step<'py>(
        &mut self,
        py: Python<'py>,
        transaction: Option<&Transaction>,
        is_on_worker: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        let run = || self.run_step(transaction, is_on_worker);
        let (outcome, missed) =
            if is_on_worker { py.detach(|| run_with(Waits::ForDisk, run)) } else { without_waiting(run) };
        self.state.get_mut().unwrap().0.with_dependent_mut(|_, state| match outcome {
            Ok(Stop::Halted) => {
                let mut size_bytes = 0;
                for row in &state.get_result()[self.converted.len()..] {
                    if size_bytes > CONVERTED_STEP_BYTES {
                        return (py.None(), PyTuple::empty(py)).into_bound_py_any(py);
                    }
                    size_bytes += if self.list_work > 0 { measure_row(row) } else { 0 };
                    self.converted.push(convert_row(py, row)?.unbind());
                }
                PyList::new(py, std::mem::take(&mut self.converted))?.into_bound_py_any(py)
            }
            Ok(Stop::Paused) => (py.None(), PyTuple::empty(py)).into_bound_py_any(py),
            Ok(Stop::Request(call, arguments)) => (call, to_tuple(py, Values(&arguments))?).into_bound_py_any(py),
            Ok(Stop::Packets) => py.None().into_bound_py_any(py),
            Ok(Stop::Unencodable(error)) => Err(error.into()),
            Err(Declined::PageWait) => (py.None(), (missed.map(MissedPages),)).into_bound_py_any(py),
            Err(Declined::Panic) => Err(make_panic_error(py)),
            Err(declined) => {
                if let Declined::ManyRows = declined {
                    state.program.record_restart(state.work);
                }
                state.failure.take().map_or(declined.name().into_bound_py_any(py), |error| Err(error.into()))
            }
        })
    }

    fn encode_with(&mut self, encoder: Py<PacketEncoder>, is_binary: bool, is_streamed: bool) {
        self.packets = Some(PacketBatch::new(encoder, is_binary, is_streamed));
    }

    fn link(&self, links: &Links, options: Options) {
        *self.links.lock().unwrap() = Some(links.assist(options));
    }

    fn read_at(&mut self, position: usize) {
        self.flags.own_position = Some(position);
    }

    fn start_budget(&mut self) {
        let consumer = if self.packets.is_some() { Consumer::Packets } else { Consumer::Objects };
        self.with_state(|state| state.start_budget(consumer));
    }

    fn take_packets<'py>(&mut self, py: Python<'py>) -> PyResult<(Bound<'py, PyByteArray>, Vec<u8>)> {
        Ok(self.packets.as_mut().ok_or_else(|| PyRuntimeError::new_err("there is no encoder"))?.take(py))
    }

    fn answer(&mut self, rows: Vec<Bound<PyTuple>>, work: usize) -> PyResult<()> {
        let destination = self.awaited.take().ok_or_else(|| PyRuntimeError::new_err("there is no request"))?;
        let rows = rows.iter().map(encode_row).collect::<PyResult<Vec<_>>>()?;
        self.with_state(|state| {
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
        self.with_state(|state| {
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
        self.has_work_limit = true;
        self.with_state(|state| state.max_work = max_work.unwrap_or(usize::MAX));
    }

    fn allow_list_work(&mut self, list_work: usize) {
        self.list_work = list_work;
        self.with_state(|state| state.allow_list_work(list_work));
    }

    fn start_trace(&mut self) {
        self.with_state(|state| {
            state.searches.trace = vec![LoopTrace::default(); state.cursors.len()];
            // EXPLAIN describes the query as a client would run it.
            state.budget.iter_mut().for_each(|budget| budget.consumer = Consumer::Packets);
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
        self.with_state(|state| state.recover())
    }

    #[getter]
    fn found_rows(&self) -> u64 {
        self.state.lock().unwrap().0.with_dependent(|_, state| state.count_found_rows())
    }
}
