//! Python's handle on a native session.

use std::sync::{Arc, Mutex, MutexGuard};

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use super::convert::{duplicate_descriptor, to_tuple};
use super::core::Core;
use super::resources::list_locks;
use super::statement::{Statement, StatementCache, convert_record};
use super::tls::TlsSession;
use crate::context::{Declined, SessionFlags};
use crate::session::connection::{Connection, Departure, Socket};
use crate::session::runner::{Effects, Settings, Wait};
use crate::store::record::Bytes;
use crate::transaction::{HandedOver, SessionId};
use crate::value::Values;

/// The fields of `SessionOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct Options {
    cache: Py<StatementCache>,
    client: Py<PyAny>,
    status: u16,
    deprecates_eof: bool,
    max_command_bytes: usize,
    record_above_s: f64,
    counts_found_rows: bool,
    checks_foreign_keys: bool,
    uses_real_time: bool,
    is_repeatable_read: bool,
}

impl From<Options> for Settings {
    fn from(options: Options) -> Self {
        let Options { counts_found_rows, checks_foreign_keys, uses_real_time, is_repeatable_read, .. } = options;
        Self {
            cache: options.cache.get().0.clone(),
            client: Arc::new(options.client),
            flags: SessionFlags { counts_found_rows, checks_foreign_keys, uses_real_time, is_repeatable_read },
            status: options.status,
            deprecates_eof: options.deprecates_eof,
            max_command_bytes: options.max_command_bytes,
            record_above_s: options.record_above_s,
        }
    }
}

#[pyclass(frozen)]
pub struct Session {
    #[pyo3(get)]
    id: SessionId,
    core: Arc<crate::session::Core>,
    connection: Arc<Mutex<Connection>>,
}

impl Session {
    fn lock(&self) -> MutexGuard<'_, Connection> {
        self.connection.lock().unwrap()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.core.sessions.write().unwrap().remove(&self.id);
    }
}

#[pymethods]
impl Session {
    #[new]
    fn new(core: &Core, id: SessionId, options: Options) -> Self {
        let connection = Arc::new(Mutex::new(Connection::new(id, options.into())));
        core.0.sessions.write().unwrap().insert(id, connection.clone());
        Self { id, core: core.0.clone(), connection }
    }

    fn bind_prepared(&self, id: u32, statement: &Statement, types: &[u8]) {
        self.lock().runner.prepared.insert(id, (statement.0.clone(), types.to_vec()));
    }

    fn unbind_prepared(&self, id: u32) {
        self.lock().runner.prepared.remove(&id);
    }

    fn execute<'py>(&self, py: Python<'py>, command: &[u8]) -> Option<Bound<'py, PyBytes>> {
        let response = self.lock().run_inline(&self.core, command).ok()?;
        Some(PyBytes::new(py, &response))
    }

    fn is_waiting_for_lock(&self) -> bool {
        matches!(self.lock().runner.wait, Some(Wait::Lock { .. }))
    }

    fn lend_socket(&self, socket: &Bound<PyAny>, tls: Option<&TlsSession>) -> PyResult<()> {
        let (descriptor, worker) =
            (duplicate_descriptor(socket)?, self.core.workers.get_or_start(self.id, &self.core)?);
        Ok(self.lock().attach(Socket { descriptor, tls: tls.map(|tls| tls.0.clone()), worker })?)
    }

    fn get_activity<'py>(&self, py: Python<'py>) -> PyResult<(f64, Option<Bound<'py, PyTuple>>)> {
        let connection = self.lock();
        let (started, record) = (connection.runner.started, connection.describe_waiting());
        drop(connection);
        Ok((started.elapsed().as_secs_f64(), record.map(|record| convert_record(py, record)).transpose()?))
    }

    fn leave<'py>(&self, py: Python<'py>, is_killed: bool) -> PyResult<Bound<'py, PyTuple>> {
        let Departure { effects, transaction, commit, killed, unread, unsent, is_broken, declined } =
            self.lock().leave(&self.core, is_killed);
        let Effects { statements, row_count, found_rows, last_insert_id, commit_lsn } = effects;
        let transaction = transaction.map(|transaction| convert_transaction(py, &transaction)).transpose()?;
        let commit = commit.map(|(response, record)| convert_record(py, record).map(|record| (response, record)));
        let commit = commit.transpose()?;
        let killed = killed.map(|record| convert_record(py, record)).transpose()?;
        (
            statements,
            row_count,
            found_rows,
            last_insert_id,
            commit_lsn,
            transaction,
            commit,
            killed,
            unread,
            unsent,
            is_broken,
            declined.and_then(Declined::name),
        )
            .into_pyobject(py)
    }
}

fn convert_transaction<'py>(py: Python<'py>, transaction: &HandedOver) -> PyResult<Bound<'py, PyTuple>> {
    let convert = |row: &Option<Bytes>| row.as_ref().map(|row| to_tuple(py, Values(row))).transpose();
    let mut rows = Vec::new();
    for (table, writes) in &transaction.writes {
        for change in writes.values() {
            rows.push((table, convert(&change.before)?, convert(&change.after)?));
        }
    }
    let (age_s, view_lsn) = (transaction.started.elapsed().as_secs_f64(), transaction.registration.view_lsn);
    (age_s, view_lsn, list_locks(py, transaction)?, rows).into_pyobject(py)
}
