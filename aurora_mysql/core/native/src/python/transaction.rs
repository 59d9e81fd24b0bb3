//! Python's handle on a transaction.
//!
//! Python objects are built only after the transaction's mutex is released, because that can run any Python code.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::Instant;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::convert::to_tuple;
use super::core::Core;
use super::rows::run_sized;
use super::write_set::{TableWrites, encode_key};
use crate::base::ids::{Lsn, OwnerId, SessionId, TableId};
use crate::locks::Owner;
use crate::redo::history::write_step;
use crate::session;
use crate::transaction::shared::View;
use crate::transaction::{self, Handle, Isolation, Options, SLICE, spilling, undo_log};
use crate::values::Values;

const MERGED_BYTES_PER_STEP: usize = 2 << 20;

/// Returns the MySQLError for a failure of a spill file.
pub fn make_spill_error(error: io::Error) -> PyErr {
    let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge);
    Python::attach(|py| {
        py.import("aurora_mysql.errors")
            .and_then(|errors| errors.call_method1("spill_error", (is_full, error.to_string())))
            .map_or_else(|failure| failure, PyErr::from_value)
    })
}

type TableRow<'py> = (TableId, Bound<'py, PyTuple>);

/// Keeps the images that a rollback to it needs, until Python drops it.
#[pyclass(frozen)]
struct WriteMark(undo_log::WriteMark);

type Mark = (WriteMark, usize);

fn wrap_mark((writes, locks): transaction::Mark) -> Mark {
    (WriteMark(writes), locks)
}

pub fn parse_isolation(label: &str) -> PyResult<Isolation> {
    let level = Isolation::ALL.into_iter().find(|level| level.label() == label);
    level.ok_or_else(|| PyValueError::new_err("unknown isolation level"))
}

#[pyclass(frozen)]
pub struct Transaction {
    #[pyo3(get)]
    id: OwnerId,
    pub core: Arc<session::Core>,
    pub handle: Handle,
}

impl Transaction {
    pub fn wrap(core: &Arc<session::Core>, id: OwnerId, handle: Handle) -> Self {
        Self { id, core: core.clone(), handle }
    }

    fn lock(&self) -> MutexGuard<'_, transaction::Transaction> {
        self.handle.lock().unwrap()
    }
}

#[pymethods]
impl Transaction {
    #[new]
    fn new(
        core: &Core,
        session: SessionId,
        isolation: &str,
        is_read_only: bool,
        is_autocommit: bool,
    ) -> PyResult<Self> {
        let (shared, isolation) = (&core.0.shared, parse_isolation(isolation)?);
        let owner = Owner { session, id: shared.allocate_owner_id() };
        let options = Options { isolation, is_read_only, is_autocommit };
        let handle = transaction::Transaction::create(owner, options, Instant::now());
        let mut transaction = handle.lock().unwrap();
        transaction.is_new = false;
        transaction.register(&mut shared.latch(), &handle);
        drop(transaction);
        Ok(Self::wrap(&core.0, owner.id, handle))
    }

    fn describe(&self) -> (SessionId, &'static str, bool, bool, f64) {
        let transaction = self.lock();
        let Options { isolation, is_read_only, is_autocommit } = transaction.options;
        let age_s = transaction.started.elapsed().as_secs_f64();
        (transaction.owner.session, isolation.label(), is_read_only, is_autocommit, age_s)
    }

    #[getter]
    fn is_active(&self) -> bool {
        self.lock().is_active
    }

    #[getter]
    fn is_read_only(&self) -> bool {
        self.lock().options.is_read_only
    }

    #[setter]
    fn set_is_read_only(&self, is_read_only: bool) {
        self.lock().options.is_read_only = is_read_only;
    }

    fn change_session(&self, session: SessionId) {
        self.lock().owner.session = session;
        self.core.shared.latch().locks.change_session(self.id, session);
    }

    fn uses_table(&self, table: TableId) -> bool {
        self.lock().tables.contains(&table)
    }

    fn add_table(&self, table: TableId) {
        self.lock().tables.insert(table);
    }

    fn list_tables(&self) -> Vec<TableId> {
        self.lock().tables.iter().copied().collect()
    }

    #[getter]
    fn view_lsn(&self) -> Lsn {
        self.lock().view_lsn.unwrap_or_default()
    }

    #[getter]
    fn holds_view(&self) -> bool {
        self.lock().holds_view
    }

    #[setter]
    fn set_holds_view(&self, holds_view: bool) {
        self.lock().holds_view = holds_view;
    }

    fn open_view(&self) -> Lsn {
        let mut transaction = self.lock();
        let state = &mut *self.core.shared.latch();
        transaction.open_view(state, state.collected_lsn)
    }

    fn end_view(&self) {
        self.lock().view_lsn = None;
        self.core.shared.latch().views.remove(&self.id);
    }

    fn open_statement_view(&self) -> (OwnerId, Lsn) {
        let id = self.core.shared.allocate_owner_id();
        self.lock().statement_views.push(id);
        let lsn = {
            let state = &mut *self.core.shared.latch();
            state.views.insert(id, View { lsn: state.collected_lsn, is_watched: false });
            state.collected_lsn
        };
        self.core.shared.watch_versions(id, lsn, true);
        (id, lsn)
    }

    fn end_statement_view(&self, id: OwnerId) {
        self.lock().statement_views.retain(|other| *other != id);
        self.core.shared.latch().views.remove(&id);
        self.core.shared.unwatch_versions(id);
    }

    fn is_written_since(
        &self,
        view: OwnerId,
        table: TableId,
        key: &Bound<PyTuple>,
        key_kinds: Vec<String>,
    ) -> PyResult<bool> {
        let kinds = key_kinds.iter().map(|name| super::collation::parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
        Ok(self.core.shared.is_written_since(view, table, &encode_key(key, &kinds)?))
    }

    fn list_statement_views(&self) -> Vec<OwnerId> {
        self.lock().statement_views.clone()
    }

    #[getter]
    fn write_position(&self) -> usize {
        self.lock().writes.mark()
    }

    #[getter]
    fn has_writes(&self) -> bool {
        !self.lock().writes.is_empty()
    }

    #[getter]
    fn rows_written(&self) -> usize {
        self.lock().writes.count_rows()
    }

    #[getter]
    fn size_bytes(&self) -> usize {
        self.lock().writes.measure_bytes()
    }

    fn spill(&self, py: Python, directory: PathBuf) -> PyResult<()> {
        py.detach(|| spilling::spill(&self.handle, &directory)).map_err(make_spill_error)
    }

    fn merge_runs(&self, py: Python) -> PyResult<bool> {
        py.detach(|| self.lock().writes.merge_runs(MERGED_BYTES_PER_STEP)).map_err(make_spill_error)
    }

    fn list_written_tables(&self) -> Vec<TableId> {
        self.lock().writes.list_tables().map(|(table, _)| table).collect()
    }

    #[pyo3(signature = (table, key_kinds, position = None))]
    fn open_writes(&self, table: TableId, key_kinds: Vec<String>, position: Option<usize>) -> PyResult<TableWrites> {
        let kinds = key_kinds.iter().map(|name| super::collation::parse_kind(name));
        Ok(TableWrites::new(self.core.clone(), self.handle.clone(), table, kinds.collect::<PyResult<_>>()?, position))
    }

    fn mark(&self) -> Mark {
        wrap_mark(self.lock().mark(&self.core.shared))
    }

    fn roll_back<'py>(&self, py: Python<'py>, mark: (PyRef<WriteMark>, usize)) -> PyResult<(bool, Vec<TableRow<'py>>)> {
        let mut removed = Vec::new();
        let is_done = self.lock().writes.roll_back(mark.0.0.position(), SLICE, |table, row| removed.push((table, row)));
        let rows = removed.iter().map(|(table, row)| Ok((*table, to_tuple(py, Values(row))?)));
        Ok((is_done, rows.collect::<PyResult<_>>()?))
    }

    fn add_savepoint(&self, name: String) {
        self.lock().add_savepoint(&self.core.shared, name);
    }

    fn find_savepoint(&self, name: &str) -> Option<(usize, Mark, Vec<String>)> {
        let savepoints = &self.lock().savepoints;
        let position = savepoints.iter().rposition(|savepoint| savepoint.name == name)?;
        let at_start = if savepoints[position].is_at_start { &savepoints[..=position] } else { &[] };
        let names = at_start.iter().map(|savepoint| savepoint.name.clone()).collect();
        Some((position, wrap_mark(savepoints[position].mark.clone()), names))
    }

    fn keep_savepoints(&self, count: usize) {
        self.lock().savepoints.truncate(count);
    }

    #[getter]
    fn needs_history(&self) -> bool {
        self.lock().writes.history.is_needed()
    }

    fn fits_in_memory(&self, size_bytes: usize) -> bool {
        let writes = &self.lock().writes;
        !writes.is_spilled() && writes.measure_bytes() <= size_bytes
    }

    fn read_history(&self, py: Python, start: usize, size_bytes: usize) -> PyResult<(Vec<u8>, Option<usize>)> {
        let mut piece = Vec::new();
        let mut outcome = Ok(());
        let work_bytes = if self.fits_in_memory(size_bytes) { 0 } else { usize::MAX };
        let next = run_sized(py, work_bytes, || {
            self.lock().writes.history.visit(start, |step| {
                let has_room = outcome.is_ok() && piece.len() < size_bytes;
                if has_room {
                    outcome = write_step(step, 0, &mut piece);
                }
                has_room
            })
        });
        outcome?;
        Ok((piece, next.map_err(make_spill_error)?))
    }

    fn publish_changes(&self, lsn: Option<Lsn>) {
        self.lock().publish_changes(&self.core.shared, lsn);
    }

    fn watch_versions(&self) {
        self.lock().watch_versions(&self.core.shared);
    }

    fn find_changes(
        &self,
        table: TableId,
        key: Option<&Bound<PyTuple>>,
        key_kinds: Vec<String>,
    ) -> PyResult<(bool, bool)> {
        let kinds = key_kinds.iter().map(|name| super::collation::parse_kind(name)).collect::<PyResult<Vec<_>>>()?;
        let encoded = key.map(|key| encode_key(key, &kinds)).transpose()?;
        let changes = self.lock().find_changes(&self.core.shared, table, encoded.as_deref());
        Ok((changes.is_written, changes.is_replaced))
    }

    fn list_tables_with_reused_keys(&self) -> Vec<TableId> {
        self.lock().tables_with_reused_keys.iter().copied().collect()
    }

    fn deactivate(&self) {
        self.lock().is_active = false;
        self.core.shared.latch().views.remove(&self.id);
    }

    fn end(&self) -> bool {
        let mut transaction = self.lock();
        let is_done = transaction.end(&self.core.shared, SLICE);
        transaction.writes.clear();
        is_done
    }
}
