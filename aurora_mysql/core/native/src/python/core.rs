//! The engine's handle on the core. Only the event loop calls these methods.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::{to_object, to_tuple};
use super::counters::Counters;
use super::resources::{Resource, parse_resource};
use super::statement::{convert_record, convert_totals};
use super::store::Table;
use crate::context::{RowChange, TableId};
use crate::session;
use crate::transaction::SessionId;
use crate::transaction::gaps::{Gap, GapBound};
use crate::transaction::shared::WRITES;
use crate::value::{Value, Values};

type Tuples<'py> = Vec<Bound<'py, PyTuple>>;

#[pyclass(frozen)]
pub struct Core(pub Arc<session::Core>);

#[pymethods]
impl Core {
    #[new]
    fn new(counters: &Counters, threads: usize) -> PyResult<Self> {
        Ok(Self(Arc::new(session::Core::new(counters.0.clone(), threads)?)))
    }

    fn fileno(&self) -> RawFd {
        self.0.event.0.as_raw_fd()
    }

    fn poll(&self) -> Vec<SessionId> {
        self.0.event.reset();
        std::mem::take(&mut self.0.returned.lock().unwrap())
    }

    fn stop(&self) {
        self.0.workers.stop();
    }

    fn publish(&self, visible_lsn: u64, allows_views: bool, is_writer: bool) {
        let mut state = self.0.shared.latch();
        (state.visible_lsn, state.allows_views, state.is_writer) = (visible_lsn, allows_views, is_writer);
    }

    fn publish_table(&self, id: TableId, table: Option<&Table>) {
        let replaced = match table {
            Some(table) => self.0.shared.latch().readable.insert(id, (table.store.clone(), table.table.clone())),
            None => self.0.shared.latch().readable.remove(&id),
        };
        drop(replaced); // Outside the latch, because this may close a store.
    }

    fn set_deadline(&self, monotonic_s: f64) {
        self.0.deadline_ns.store((monotonic_s * 1e9) as u64, SeqCst);
    }

    fn get_horizon_lsn(&self) -> u64 {
        let state = self.0.shared.latch();
        state.transactions.values().filter_map(|open| open.view_lsn).min().unwrap_or(state.visible_lsn)
    }

    fn find_views_before(&self, lsn: u64) -> Vec<SessionId> {
        self.0.shared.latch().find_sessions(|open| open.view_lsn.is_some_and(|view_lsn| view_lsn < lsn))
    }

    fn find_writers(&self, table: TableId) -> Vec<SessionId> {
        self.0.shared.latch().find_users(table, WRITES)
    }

    fn find_inserters(&self, table: TableId, low: GapBound, high: GapBound) -> Vec<SessionId> {
        self.0.shared.latch().find_inserters(table, &Gap { low, high })
    }

    fn add_gap(&self, table: TableId, owner: u64, low: GapBound, high: GapBound) -> Vec<SessionId> {
        let (mut state, gap) = (self.0.shared.latch(), Gap { low, high });
        let inserters = state.find_inserters(table, &gap);
        state.gaps.entry(table).or_default().push((owner, gap));
        inserters
    }

    fn remove_gaps(&self, owner: u64) {
        self.0.shared.latch().gaps.retain(|_, gaps| {
            gaps.retain(|&(other, _)| other != owner);
            !gaps.is_empty()
        });
    }

    fn claim(&self, resources: &Bound<PyAny>) -> PyResult<Vec<SessionId>> {
        let mut holders = Vec::new();
        for resource in resources.try_iter()? {
            let Some(resource) = parse_resource(&resource?) else { continue };
            let mut state = self.0.shared.latch();
            match resource {
                Resource::Key(name) => holders.extend(state.locks.claim(name)),
                Resource::Table(table, uses) => {
                    state.set_blocked(table, uses, true);
                    holders.extend(state.find_users(table, uses));
                }
                Resource::Global => state.has_global_read_lock = true,
            }
        }
        Ok(holders)
    }

    fn unclaim(&self, resources: Vec<Bound<PyAny>>) {
        for resource in resources.iter().filter_map(parse_resource) {
            self.0.shared.release(|state| match resource {
                Resource::Key(name) => state.locks.unclaim(name),
                Resource::Table(table, uses) => state.set_blocked(table, uses, false),
                Resource::Global => state.has_global_read_lock = false,
            });
        }
    }

    fn is_key_locked(&self, resource: &Bound<PyAny>) -> bool {
        let Some(Resource::Key(name)) = parse_resource(resource) else { return false };
        self.0.shared.latch().locks.has_native_holder(&name)
    }

    fn take_commits<'py>(&self, py: Python<'py>) -> PyResult<(Vec<SessionId>, f64, Tuples<'py>)> {
        let group = self.0.commits.take_group(&self.0);
        let changes = group.changes.iter().map(|(&table, changes)| convert_changes(py, table, changes));
        Ok((group.sessions, group.queued_s, changes.collect::<PyResult<_>>()?))
    }

    fn clear_commits(&self) -> Vec<SessionId> {
        self.0.commits.clear()
    }

    fn finish_commits(&self, sessions: Vec<SessionId>, lsn: u64) -> Vec<(SessionId, Vec<u8>)> {
        self.0.commits.finish_group(&self.0, &sessions, lsn)
    }

    fn take_records<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        self.0.statistics.take_records().into_iter().map(|record| convert_record(py, record)).collect()
    }

    fn take_totals<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        self.0.statistics.take_totals().into_iter().map(|totals| convert_totals(py, totals)).collect()
    }

    fn take_hits(&self) -> HashMap<TableId, u64> {
        std::mem::take(&mut self.0.shared.latch().hits)
    }

    fn take_counts(&self) -> [u64; 7] {
        let statistics = &self.0.statistics;
        let counters = [
            &statistics.received_bytes,
            &statistics.sent_bytes,
            &statistics.parallel_statements,
            &self.0.shared.latch_wait_ns,
            &statistics.lock_waits,
            &statistics.lock_wait_us,
            &statistics.max_lock_wait_us,
        ];
        counters.map(|counter| counter.swap(0, Relaxed))
    }
}

/// Returns the table, its new rows, their old values in the format of `RowsBefore.upserts`, and its deleted rows.
fn convert_changes<'py>(py: Python<'py>, table: TableId, changes: &[RowChange]) -> PyResult<Bound<'py, PyTuple>> {
    let (mut upserts, mut old_values, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
    for change in changes {
        match (&change.before, &change.after) {
            (before, Some(after)) => {
                upserts.push(to_tuple(py, Values(after))?);
                old_values.push(before.as_ref().map(|before| diff_rows(py, before, after)).transpose()?);
            }
            (Some(before), None) => deleted.push(to_tuple(py, Values(before))?),
            (None, None) => {}
        }
    }
    let old_values = old_values.iter().any(Option::is_some).then_some(old_values);
    (table, upserts, old_values, deleted).into_pyobject(py)
}

fn diff_rows<'py>(py: Python<'py>, before: &[u8], after: &[u8]) -> PyResult<Bound<'py, PyTuple>> {
    let mut diff = Vec::new();
    for (position, (old, new)) in (0..).zip(Values(before).zip(Values(after))) {
        if !old.is_identical(&new) {
            diff.extend([to_object(py, Value::Int(position))?, to_object(py, old)?]);
        }
    }
    PyTuple::new(py, diff)
}
