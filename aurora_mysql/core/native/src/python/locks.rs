//! Python's access to the lock manager. A resource is a tuple, and an owner its id with that of its session.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::convert::{encode_value, to_object, to_tuple};
use super::core::Core;
use crate::base::ids::{OwnerId, SessionId, TableId};
use crate::locks::mode::Mode;
use crate::locks::name::{Kind, Name};
use crate::locks::report::{Counts, Entry};
use crate::locks::{Ending, Owner, WaitState, Waiter, Waker};
use crate::transaction::SLICE;
use crate::transaction::shared::Shared;
use crate::values::Values;

type Tuples<'py> = Vec<Bound<'py, PyTuple>>;

/// The fields of a `LockOwner`.
type Ids = (OwnerId, SessionId);

fn to_owner((id, session): Ids) -> Owner {
    Owner { session, id }
}

/// Returns the label of each mode, with those of its intention lock and its stored form.
#[pyfunction]
pub fn list_lock_modes() -> Vec<(&'static str, &'static str, &'static str)> {
    Mode::ALL.map(|mode| (mode.label(), mode.intention().label(), mode.stored().label())).into()
}

pub fn parse_mode(label: &str) -> PyResult<Mode> {
    Mode::ALL.into_iter().find(|mode| mode.label() == label).ok_or_else(|| PyValueError::new_err("unknown lock mode"))
}

fn parse_resource(resource: &Bound<PyTuple>) -> PyResult<Name> {
    let first = resource.get_borrowed_item(0)?;
    let label = first.cast::<PyString>()?;
    let label = label.to_str()?;
    let kind = Kind::ALL.into_iter().find(|kind| kind.label() == label);
    let mut values = Vec::with_capacity(64);
    for part in resource.iter_borrowed().skip(1) {
        match part.cast::<PyTuple>() {
            Ok(key) => key.iter_borrowed().try_for_each(|value| encode_value(&value, &mut values))?,
            Err(_) => encode_value(&part, &mut values)?,
        }
    }
    Ok(Name::new(kind.ok_or_else(|| PyValueError::new_err("unknown kind of lock"))?, Values(&values)))
}

fn convert_name<'py>(py: Python<'py>, name: &Name) -> PyResult<Bound<'py, PyTuple>> {
    let (mut parts, mut values) = (vec![PyString::intern(py, name.kind().label()).into_any()], name.values());
    let before_key = match name.kind() {
        Kind::Row => Some(1),
        Kind::Unique => Some(2),
        _ => None,
    };
    for value in values.by_ref().take(before_key.unwrap_or(usize::MAX)) {
        parts.push(to_object(py, value)?);
    }
    if before_key.is_some() {
        parts.push(to_tuple(py, values)?.into_any());
    }
    PyTuple::new(py, parts)
}

/// Returns the fields of a `LockEntry`.
fn convert_entry<'py>(py: Python<'py>, entry: &Entry) -> PyResult<Bound<'py, PyTuple>> {
    let waited_s = entry.waited.map(|waited| waited.as_secs_f64());
    (convert_name(py, &entry.name)?, entry.owner.id, entry.owner.session, entry.mode, waited_s).into_pyobject(py)
}

fn convert_entries<'py>(py: Python<'py>, entries: &[Entry]) -> PyResult<Tuples<'py>> {
    entries.iter().map(|entry| convert_entry(py, entry)).collect()
}

#[pyclass(frozen)]
pub struct Locks(Arc<crate::session::Core>);

impl Locks {
    fn shared(&self) -> &Shared {
        &self.0.shared
    }
}

#[pymethods]
impl Locks {
    #[new]
    fn new(core: &Core) -> Self {
        Self(core.0.clone())
    }

    fn allocate_owner_id(&self) -> OwnerId {
        self.shared().allocate_owner_id()
    }

    fn set_deadlock_detection(&self, is_on: bool) {
        self.shared().latch().locks.ignores_row_deadlocks = !is_on;
    }

    fn try_acquire(&self, owner: Ids, resource: &Bound<PyTuple>, mode: &str) -> PyResult<bool> {
        let (name, mode) = (parse_resource(resource)?, parse_mode(mode)?);
        Ok(self.shared().latch().locks.try_acquire(to_owner(owner), &name, mode))
    }

    fn try_acquire_all(&self, owner: Ids, resources: Vec<Bound<PyTuple>>, mode: &str) -> PyResult<bool> {
        let (owner, mode) = (to_owner(owner), parse_mode(mode)?);
        for part in resources.chunks(SLICE) {
            let names = part.iter().map(parse_resource).collect::<PyResult<Vec<_>>>()?;
            let mut state = self.shared().latch();
            if !names.iter().all(|name| state.locks.try_acquire(owner, name, mode)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn acquire(&self, owner: Ids, resource: &Bound<PyTuple>, mode: &str, written_rows: usize) -> PyResult<bool> {
        let (name, mode) = (parse_resource(resource)?, parse_mode(mode)?);
        let waiter = Waiter { owner: to_owner(owner), written_rows, waker: Waker::EventLoop };
        Ok(self.shared().change(|state| state.locks.acquire(waiter, &name, mode)))
    }

    fn is_waiting(&self, owner: Ids) -> bool {
        self.shared().latch().locks.is_waiting(to_owner(owner))
    }

    fn end_wait(&self, owner: Ids, is_abandoned: bool) -> &'static str {
        let ending = if is_abandoned { Ending::Abandoned } else { Ending::Resumed };
        match self.shared().change(|state| state.locks.end_wait(to_owner(owner), ending)) {
            Some(WaitState::Granted) => "granted",
            Some(WaitState::Victim) => "deadlock",
            Some(WaitState::Waiting) | None => "timeout",
        }
    }

    fn is_free(&self, resource: &Bound<PyTuple>, mode: &str) -> PyResult<bool> {
        let (name, mode) = (parse_resource(resource)?, parse_mode(mode)?);
        Ok(self.shared().latch().locks.is_free(&name, mode))
    }

    fn get_mode(&self, owner: Ids, resource: &Bound<PyTuple>) -> PyResult<Option<&'static str>> {
        let name = parse_resource(resource)?;
        Ok(self.shared().latch().locks.get_mode(owner.0, &name).map(Mode::label))
    }

    fn release(&self, owner: Ids, resource: &Bound<PyTuple>, mark: usize) -> PyResult<()> {
        let name = parse_resource(resource)?;
        self.shared().change(|state| state.locks.release(owner.0, &name, mark));
        Ok(())
    }

    fn release_all(&self, owner: Ids) {
        self.shared().change(|state| state.locks.release_all(owner.0, usize::MAX));
    }

    fn has_gaps(&self, owner: Ids, table: TableId) -> bool {
        !self.shared().latch().locks.list_gap_indexes(to_owner(owner), table).is_empty()
    }

    fn count_resources(&self) -> usize {
        self.shared().latch().locks.count_resources()
    }

    fn count_held(&self, owner: OwnerId) -> (usize, usize, usize, usize) {
        let Counts { all, rows, tables, gaps } = self.shared().latch().locks.count_held(owner);
        (all, rows, tables, gaps)
    }

    fn list_holders(&self, resource: &Bound<PyTuple>) -> PyResult<Vec<(SessionId, &'static str)>> {
        let name = parse_resource(resource)?;
        let holders = self.shared().latch().locks.list_holders(&name);
        Ok(holders.into_iter().map(|(holder, mode)| (holder.session, mode.label())).collect())
    }

    fn list_owners(&self) -> Vec<OwnerId> {
        self.shared().latch().locks.list_owners()
    }

    fn list_held<'py>(&self, py: Python<'py>, owner: OwnerId, start: usize) -> PyResult<(Tuples<'py>, Option<usize>)> {
        let state = self.shared().latch();
        let (entries, mark) = (state.locks.list_held(owner, start..start + SLICE), state.locks.mark(owner));
        drop(state);
        Ok((convert_entries(py, &entries)?, Some(start + SLICE).filter(|&next| next < mark)))
    }

    fn list_gap_locks<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        let entries = self.shared().latch().locks.list_gap_locks();
        convert_entries(py, &entries)
    }

    fn list_waits<'py>(&self, py: Python<'py>) -> PyResult<Vec<(Bound<'py, PyTuple>, Tuples<'py>)>> {
        let waits = self.shared().latch().locks.list_waits();
        waits.iter().map(|(wait, blockers)| Ok((convert_entry(py, wait)?, convert_entries(py, blockers)?))).collect()
    }

    fn list_first_blockers<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        let waits = self.shared().latch().locks.list_first_blockers();
        let convert = |(request, blocker): &(Entry, Option<Entry>)| {
            let blocker = blocker.as_ref().map(|entry| convert_entry(py, entry)).transpose()?;
            (convert_entry(py, request)?, blocker).into_pyobject(py)
        };
        waits.iter().map(convert).collect()
    }

    fn get_statistics(&self) -> (u64, u64, u64, u64, f64, f64) {
        let all = self.shared().latch().locks.statistics;
        (all.waiting, all.waits, all.timeouts, all.deadlocks, all.total_wait.as_secs_f64(), all.max_wait.as_secs_f64())
    }

    fn get_latest_deadlock<'py>(&self, py: Python<'py>) -> PyResult<Option<(f64, Tuples<'py>, OwnerId)>> {
        let Some(deadlock) = self.shared().latch().locks.latest_deadlock.clone() else { return Ok(None) };
        let time_s = deadlock.time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        Ok(Some((time_s, convert_entries(py, &deadlock.cycle)?, deadlock.victim)))
    }
}
