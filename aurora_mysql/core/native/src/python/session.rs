//! Python's handle on a native session.

use std::sync::{Arc, Mutex, MutexGuard};

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};

use super::convert::{duplicate_descriptor, untag};
use super::core::Core;
use super::session_state::{Modes, SessionState, parse_modes};
use super::session_values::{ScopeFields, SessionValues};
use super::statement::{PreparedText, Statement, convert_record};
use super::tls::TlsSession;
use super::transaction::Transaction;
use crate::base::ids::{Lsn, OwnerId, SessionId};
use crate::context::Declined;
use crate::postgresql::messages::{Request, measure_request};
use crate::session::connection::{Connection, Departure};
use crate::session::link::{Consistency, Gate, Link};
use crate::session::postgresql::Status;
use crate::session::prepared::Change;
use crate::session::runner::{Effects, Runner, Wait};
use crate::transaction::Isolation;
use crate::wire::protocol::{Frame, STATUS_AUTOCOMMIT};
use crate::wire::socket::Socket;

/// The fields of `LinkOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct LinkOptions {
    consistency: String,
    fixed_flags: u8,
    settings: [Vec<u8>; 2],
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
        // A session gets a new object when its statements become invalid.
        if sessions.get(&self.id).is_some_and(|current| Arc::ptr_eq(current, &self.connection)) {
            sessions.remove(&self.id);
        }
    }
}

#[pymethods]
impl Session {
    #[new]
    fn new(core: &Core, id: SessionId, state: &SessionState, client: Py<PyAny>) -> Self {
        let connection = Arc::new(Mutex::new(Connection::new(Runner::new(id, state.0.clone(), Arc::new(client)))));
        let replaced = core.0.sessions.write().unwrap().insert(id, connection.clone());
        drop(replaced); // Outside the lock, because this can run Python code.
        Self { id, core: core.0.clone(), connection }
    }

    fn configure(&self, state: &SessionState, client: Py<PyAny>) {
        let mut connection = self.lock();
        let (is_autocommit, runner) = (connection.runner.is_autocommit(), &mut connection.runner);
        let old_state = runner.switch_state(state.0.clone(), is_autocommit);
        let old_client = std::mem::replace(&mut runner.client, Arc::new(client));
        drop((connection, old_state, old_client)); // The lock first, because this can run Python code.
    }

    fn set_values(&self, values: &SessionValues, scope: ScopeFields) {
        let runner = &mut self.lock().runner;
        runner.values = Some(values.0.clone());
        runner.scope = scope.into();
    }

    #[pyo3(signature = (transaction, last_statement_id, statement_room, modes = (false, None, None), may_reset = false, allows_multi_statements = false))]
    fn enter(
        &self,
        transaction: Option<&Transaction>,
        last_statement_id: u32,
        statement_room: usize,
        modes: Modes,
        may_reset: bool,
        allows_multi_statements: bool,
    ) -> PyResult<()> {
        let (is_autocommit, next) = parse_modes(modes)?;
        let runner = &mut self.lock().runner;
        runner.transaction = transaction.map(|transaction| transaction.handle.clone());
        (runner.prepared.last_id, runner.prepared.room) = (last_statement_id, statement_room);
        (runner.next, runner.may_reset, runner.allows_multi_statements) = (next, may_reset, allows_multi_statements);
        runner.set_autocommit_flag(is_autocommit);
        Ok(())
    }

    fn get_state<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let (tag, is_autocommit, next) = {
            let runner = &self.lock().runner;
            (runner.state.tag.clone(), runner.is_autocommit(), runner.next)
        };
        (untag(py, &tag), is_autocommit, next.isolation.map(Isolation::label), next.is_read_only).into_pyobject(py)
    }

    fn is_disposable(&self) -> bool {
        let runner = &self.lock().runner;
        runner.transaction.is_none() && runner.wait.is_none() && runner.effects.resets == 0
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

    #[pyo3(signature = (command, is_replicated_read, has_more_results = false))]
    fn execute<'py>(
        &self,
        py: Python<'py>,
        command: &[u8],
        is_replicated_read: bool,
        has_more_results: bool,
    ) -> Option<Bound<'py, PyBytes>> {
        let mut connection = self.lock();
        connection.runner.has_more_results = has_more_results;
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

    fn get_lock_time_left_s(&self) -> Option<f64> {
        self.lock().runner.get_lock_time_left().map(|left| left.as_secs_f64())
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
        let Departure { effects, transaction, commit, failed, unread, unsent, is_broken, declined, continuation } =
            self.lock().leave(&self.core, is_killed);
        let Effects { statements, row_count, found_rows, last_insert_id, commit_lsn, warned, resets } = effects;
        let transaction = transaction.map(|handle| {
            let mut open = handle.lock().unwrap();
            if !open.is_registered() {
                open.register(&mut self.core.shared.latch(), &handle);
            }
            Transaction::wrap(&self.core, open.owner.id, handle.clone())
        });
        let commit =
            commit.map(|(ticket, response, record)| convert_record(py, record).map(|it| (ticket, response, it)));
        let commit = commit.transpose()?;
        let failed = failed.map(|(error, record)| convert_record(py, record).map(|record| (error as u16, record)));
        let failed = failed.transpose()?;
        let warned = warned.as_ref().map(|tag| untag(py, tag));
        (
            (statements, row_count, found_rows, last_insert_id, commit_lsn, warned, resets),
            transaction,
            commit,
            failed,
            unread,
            unsent,
            is_broken,
            declined.and_then(Declined::name),
            continuation,
        )
            .into_pyobject(py)
    }
}
