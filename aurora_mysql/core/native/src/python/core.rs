//! The engine's handle on the core. Only the event loop calls these methods, unless they say otherwise.

use std::os::fd::{AsRawFd, RawFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use foldhash::HashMap;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::collation::parse_kind;
use super::convert::{duplicate_descriptor, to_tuple};
use super::counters::Counters;
use super::statement::{convert_record, convert_totals};
use super::table::Table;
use super::transaction::Transaction;
use super::write_set::encode_key;
use crate::base::ids::{Lsn, OwnerId, SessionId, TableId};
use crate::session::sampling::{Holder, Sample};
use crate::session::{self, Notices};
use crate::transaction::key_changes::Fate;
use crate::values::Values;

type WaitingRead = (SessionId, u64);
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
        self.0.mailbox.event.0.as_raw_fd()
    }

    fn poll(&self) -> (Vec<SessionId>, Vec<OwnerId>, Vec<OwnerId>, Vec<WaitingRead>) {
        self.0.mailbox.event.reset();
        let Notices { returned, woken, ended_views, waiting_reads } =
            std::mem::take(&mut *self.0.mailbox.notices.lock().unwrap());
        (returned, woken, ended_views, waiting_reads)
    }

    fn stop(&self) {
        self.0.workers.stop();
    }

    fn publish(&self, collected_lsn: Lsn, is_writer: bool, is_write_guarded: bool) {
        let mut state = self.0.shared.latch();
        state.collected_lsn = state.collected_lsn.max(collected_lsn);
        state.visible_lsn = state.visible_lsn.max(collected_lsn);
        (state.is_writer, state.is_write_guarded) = (is_writer, is_write_guarded);
        drop(state);
        self.0.announce();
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
        self.0.announce();
    }

    fn limit_uncommitted_rows(&self, limit_bytes: usize) {
        self.0.shared.uncommitted_limit_bytes.store(limit_bytes, Relaxed);
    }

    fn set_table_locks(&self, has_table_locks: bool) {
        self.0.has_table_locks.store(has_table_locks, SeqCst);
        self.0.announce();
    }

    fn keep_commit_mark(&self, file: &Bound<PyAny>, token: u64) -> PyResult<()> {
        *self.0.freshness.own.lock().unwrap() = Some((duplicate_descriptor(file)?.into(), token));
        self.0.announce();
        Ok(())
    }

    fn follow_commit_mark(&self, py: Python, path: PathBuf) -> PyResult<()> {
        Ok(py.detach(|| self.0.freshness.follow(&path))?)
    }

    fn find_newest_lsn(&self) -> Option<Lsn> {
        self.0.freshness.find_newest_lsn()
    }

    fn resume_reads(&self, reads: Vec<WaitingRead>) {
        reads.into_iter().for_each(|(id, ticket)| _ = self.0.with_session(id, |it| it.resume_read(ticket)));
    }

    fn record_history(&self, is_on: bool) {
        self.0.shared.records_history.store(is_on, Relaxed);
    }

    fn keep_key_changes(&self) {
        self.0.shared.latch().keeps_key_changes = true;
    }

    fn follow_row<'py>(
        &self,
        table: TableId,
        key: &Bound<'py, PyTuple>,
        key_kinds: Vec<String>,
        seen_lsn: Lsn,
    ) -> PyResult<(&'static str, Bound<'py, PyTuple>)> {
        let kinds = key_kinds.iter().map(|name| parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
        let encoded = encode_key(key, &kinds)?;
        let (name, values) = match self.0.shared.latch().key_changes.follow(table, &encoded, seen_lsn) {
            Fate::Unmoved => ("unmoved", Vec::new()),
            Fate::Moved(values) => ("moved", values.to_vec()),
            Fate::Deleted => ("deleted", Vec::new()),
            Fate::Unknown => ("unknown", Vec::new()),
        };
        Ok((name, to_tuple(key.py(), Values(&values))?))
    }

    fn get_horizon_lsn(&self) -> Lsn {
        self.0.shared.latch().find_horizon_lsn()
    }

    fn list_views_before(&self, lsn: Lsn) -> Vec<(OwnerId, Lsn)> {
        let state = self.0.shared.latch();
        state.views.iter().map(|(&id, view)| (id, view.lsn)).filter(|&(_, view_lsn)| view_lsn < lsn).collect()
    }

    fn watch_view(&self, transaction: OwnerId, lsn: Lsn) -> bool {
        let mut state = self.0.shared.latch();
        state.views.get_mut(&transaction).filter(|view| view.lsn == lsn).map(|view| view.is_watched = true).is_some()
    }

    fn list_transactions(&self) -> Vec<Transaction> {
        let state = self.0.shared.latch();
        state.transactions.iter().map(|(&id, handle)| Transaction::wrap(&self.0, id, handle.clone())).collect()
    }

    fn list_writers(&self, table: TableId) -> Vec<Transaction> {
        let writers = self.0.shared.latch().list_writers(table);
        writers.into_iter().map(|(owner, handle)| Transaction::wrap(&self.0, owner.id, handle)).collect()
    }

    fn finish_commit(&self, session: SessionId) -> Option<Vec<u8>> {
        self.0.with_session(session, |connection| connection.finish_inline_commit(&self.0))?
    }

    fn take_records<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        self.0.statistics.take_records().into_iter().map(|record| convert_record(py, record)).collect()
    }

    fn take_totals<'py>(&self, py: Python<'py>) -> PyResult<Tuples<'py>> {
        self.0.statistics.take_totals().into_iter().map(|totals| convert_totals(py, totals)).collect()
    }

    /// The sampler's thread calls this and the next method. They release the GIL, which a session's thread may need.
    fn take_samples<'py>(&self, py: Python<'py>) -> PyResult<Vec<(SessionId, &'static str, Bound<'py, PyTuple>)>> {
        let convert = |it: Sample| Ok((it.session, it.state.label(), convert_record(py, it.record)?));
        py.detach(|| self.0.take_samples()).into_iter().map(convert).collect()
    }

    fn describe_holder<'py>(
        &self,
        py: Python<'py>,
        session: SessionId,
        owner: OwnerId,
    ) -> PyResult<(Option<f64>, Option<Bound<'py, PyTuple>>)> {
        let Holder { transaction_age, statement } = py.detach(|| self.0.describe_holder(session, owner));
        let statement = statement.map(|record| convert_record(py, record)).transpose()?;
        Ok((transaction_age.map(|age| age.as_secs_f64()), statement))
    }

    fn take_hits(&self) -> HashMap<TableId, u64> {
        std::mem::take(&mut self.0.shared.latch().hits)
    }

    fn take_counts(&self) -> [u64; 6] {
        let statistics = &self.0.statistics;
        let counters = [
            &statistics.received_bytes,
            &statistics.sent_bytes,
            &statistics.parallel_statements,
            &self.0.shared.latch_wait_ns,
            &self.0.freshness.waits[0],
            &self.0.freshness.waits[1],
        ];
        counters.map(|counter| counter.swap(0, Relaxed))
    }
}
