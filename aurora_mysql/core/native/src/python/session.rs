//! Python's handle on a native session.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use super::convert::{duplicate_descriptor, untag};
use super::core::Core;
use super::statement::{PreparedText, Statement, StatementCache, convert_record};
use super::tls::TlsSession;
use super::transaction::{Transaction, parse_isolation};
use crate::context::{Declined, SessionFlags};
use crate::ids::{Lsn, OwnerId, SessionId};
use crate::postgresql::messages::{Request, measure_request};
use crate::session::connection::{Connection, Departure};
use crate::session::link::{Consistency, Gate, Link};
use crate::session::postgresql::Status;
use crate::session::prepared::Change;
use crate::session::protocol::{Frame, STATUS_AUTOCOMMIT};
use crate::session::runner::{Effects, Settings, Wait};
use crate::socket::Socket;

/// The fields of `SessionOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct Options {
    cache: Py<StatementCache>,
    client: Py<PyAny>,
    database: Vec<u8>,
    status: u16,
    deprecates_eof: bool,
    max_command_bytes: usize,
    record_above_s: f64,
    counts_found_rows: bool,
    checks_foreign_keys: bool,
    uses_real_time: bool,
    isolation: String,
    is_read_only: bool,
    lock_timeout_s: Option<f64>,
    tracks_autocommit: bool,
    tracks_transactions: bool,
}

/// The fields of `LinkOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct LinkOptions {
    consistency: String,
    fixed_flags: u8,
    settings: [Vec<u8>; 2],
}

impl TryFrom<Options> for Settings {
    type Error = PyErr;

    fn try_from(options: Options) -> PyResult<Self> {
        let Options { counts_found_rows, checks_foreign_keys, uses_real_time, .. } = options;
        Ok(Self {
            cache: options.cache.get().0.clone(),
            client: Arc::new(options.client),
            database: options.database,
            flags: SessionFlags {
                counts_found_rows,
                checks_foreign_keys,
                uses_real_time,
                max_string_bytes: options.max_command_bytes,
                ..Default::default()
            },
            isolation: parse_isolation(&options.isolation)?,
            is_read_only: options.is_read_only,
            lock_timeout: options.lock_timeout_s.and_then(|timeout_s| Duration::try_from_secs_f64(timeout_s).ok()),
            status: options.status,
            deprecates_eof: options.deprecates_eof,
            max_command_bytes: options.max_command_bytes,
            record_above_s: options.record_above_s,
            tracks_autocommit: options.tracks_autocommit,
            tracks_transactions: options.tracks_transactions,
        })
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
        let mut sessions = self.core.sessions.write().unwrap();
        // A session gets a new object when its statement cache changes.
        if sessions.get(&self.id).is_some_and(|current| Arc::ptr_eq(current, &self.connection)) {
            sessions.remove(&self.id);
        }
    }
}

#[pymethods]
impl Session {
    #[new]
    fn new(core: &Core, id: SessionId, options: Options) -> PyResult<Self> {
        let connection = Arc::new(Mutex::new(Connection::new(id, options.try_into()?)));
        let replaced = core.0.sessions.write().unwrap().insert(id, connection.clone());
        drop(replaced); // Outside the lock, because this can run Python code.
        Ok(Self { id, core: core.0.clone(), connection })
    }

    fn configure(&self, options: Options) -> PyResult<()> {
        let replaced = std::mem::replace(&mut self.lock().runner.settings, options.try_into()?);
        drop(replaced); // Outside the lock, because this can run Python code.
        Ok(())
    }

    fn enter(&self, transaction: Option<&Transaction>, last_statement_id: u32, statement_room: usize) {
        let runner = &mut self.lock().runner;
        runner.transaction = transaction.map(|transaction| transaction.handle.clone());
        (runner.prepared.last_id, runner.prepared.room) = (last_statement_id, statement_room);
    }

    fn enter_postgresql(&self, is_block: bool, started_us: Option<i64>, may_end: bool) {
        self.lock().runner.postgresql.get_or_insert_default().status =
            Status { is_block, started_us, may_end, is_ready: true };
    }

    fn set_postgresql_statement(&self, name: &[u8], statement: Option<&Statement>) {
        let mut connection = self.lock();
        let prepared = &mut connection.runner.postgresql.get_or_insert_default().prepared;
        let replaced = match statement {
            Some(statement) => prepared.insert(name.to_vec(), statement.0.clone()),
            None => prepared.remove(name),
        };
        drop((connection, replaced)); // The lock first, because this can run Python code.
    }

    fn knows_postgresql_request(&self, input: &[u8]) -> bool {
        let runner = &self.lock().runner;
        let Frame::Command(command) = measure_request(input, runner.settings.max_command_bytes) else { return false };
        Request::parse(command).and_then(|request| runner.find_postgresql(request.subject)).is_some()
    }

    fn take_postgresql_state<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let mut connection = self.lock();
        let session = connection.runner.postgresql.get_or_insert_default();
        let (Status { is_block, started_us, is_ready, .. }, unnamed) =
            (session.status, session.prepared.get(&b""[..]).cloned());
        let (has_new_unnamed, last_ids) =
            (std::mem::take(&mut session.has_new_unnamed), std::mem::take(&mut session.last_ids));
        drop(connection);
        let unnamed = unnamed.map(|statement| untag(py, &statement.tag));
        (is_block, started_us, is_ready, has_new_unnamed, unnamed, last_ids).into_pyobject(py)
    }

    fn bind_prepared(&self, id: u32, text: &PreparedText, types: &[u8]) {
        self.lock().runner.prepared.bind(id, text.0.clone(), types);
    }

    fn unbind_prepared(&self, id: u32) {
        self.lock().runner.prepared.unbind(id);
    }

    fn take_prepared_changes<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let (last_id, changes) = {
            let prepared = &mut self.lock().runner.prepared;
            (prepared.last_id, prepared.take_changes())
        };
        let convert = |(id, change): &Change| {
            let tag = change.as_ref().and_then(|(tag, _)| tag.as_ref()).map(|tag| untag(py, tag));
            (*id, tag, change.as_ref().map(|(_, types)| types.clone()))
        };
        (last_id, changes.iter().map(convert).collect::<Vec<_>>()).into_pyobject(py)
    }

    fn execute<'py>(&self, py: Python<'py>, command: &[u8], is_replicated_read: bool) -> Option<Bound<'py, PyBytes>> {
        let mut connection = self.lock();
        connection.runner.is_replicated_read = is_replicated_read;
        let response = connection.run_inline(&self.core, command);
        connection.runner.is_replicated_read = false;
        drop(connection);
        Some(PyBytes::new(py, &response.ok()?))
    }

    fn resume<'py>(&self, py: Python<'py>) -> Option<Bound<'py, PyBytes>> {
        let response = self.lock().resume_inline(&self.core)?;
        Some(PyBytes::new(py, &response))
    }

    fn try_keep_waiting(&self) -> bool {
        let runner = &mut self.lock().runner;
        runner.settings.flags.has_old_catalog = true;
        matches!(runner.wait, Some(Wait::Retry { .. }))
    }

    fn get_waiting_owner(&self) -> Option<OwnerId> {
        if let Some(Wait::Retry { owner, .. }) = self.lock().runner.wait { Some(owner.id) } else { None }
    }

    fn lend_socket(
        &self,
        socket: &Bound<PyAny>,
        tls: Option<&TlsSession>,
        link: Option<LinkOptions>,
        unread: &[u8],
    ) -> PyResult<()> {
        let (descriptor, worker) =
            (duplicate_descriptor(socket)?, self.core.workers.get_or_start(self.id, &self.core)?);
        let mut connection = self.lock();
        let link = link.map(|LinkOptions { consistency, fixed_flags, settings }| Link {
            consistency: match &*consistency {
                "EVENTUAL" => Consistency::Eventual,
                "SESSION" => Consistency::Session,
                _ => Consistency::Global,
            },
            fixed_flags,
            settings,
            has_reported_autocommit: connection.runner.settings.status & STATUS_AUTOCOMMIT != 0,
            frames: Vec::new(),
            request: (0, Lsn(0)),
            gate: Gate::Open,
        });
        connection.attach(Socket { descriptor, tls: tls.map(|tls| tls.0.clone()) }, worker, link)?;
        if !unread.is_empty() {
            connection.add_input(unread);
        }
        Ok(())
    }

    fn get_activity<'py>(&self, py: Python<'py>) -> PyResult<(f64, Option<Bound<'py, PyTuple>>)> {
        let connection = self.lock();
        let (started, record) = (connection.runner.started, connection.describe_waiting());
        drop(connection);
        Ok((started.elapsed().as_secs_f64(), record.map(|record| convert_record(py, record)).transpose()?))
    }

    fn leave<'py>(&self, py: Python<'py>, is_killed: bool) -> PyResult<Bound<'py, PyTuple>> {
        let Departure { effects, transaction, commit, failed, unread, unsent, is_broken, declined } =
            self.lock().leave(&self.core, is_killed);
        let Effects { statements, row_count, found_rows, last_insert_id, commit_lsn, warned, settings } = effects;
        let transaction = transaction.map(|handle| {
            let mut open = handle.lock().unwrap();
            if !open.is_registered() {
                open.register(&mut self.core.shared.latch(), &handle);
            }
            Transaction::wrap(&self.core, open.owner.id, handle.clone())
        });
        let commit = commit.map(|(response, record)| convert_record(py, record).map(|record| (response, record)));
        let commit = commit.transpose()?;
        let failed = failed.map(|(error, record)| convert_record(py, record).map(|record| (error as u16, record)));
        let failed = failed.transpose()?;
        let warned = warned.as_ref().map(|tag| untag(py, tag));
        (
            (statements, row_count, found_rows, last_insert_id, commit_lsn, warned, settings),
            transaction,
            commit,
            failed,
            unread,
            unsent,
            is_broken,
            declined.and_then(Declined::name),
        )
            .into_pyobject(py)
    }
}
