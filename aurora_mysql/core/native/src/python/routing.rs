//! The Python classes of the router's packet path.

use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use pyo3::exceptions::PyKeyError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyDict, PyTuple};

use super::convert::duplicate_descriptor;
use super::tls::TlsSession;
use crate::routing::link::{Counters, Report};
use crate::routing::session::{End, Link, Options, ReadRoute, Running, Session};
use crate::routing::{commands, relay, state};
use crate::transaction::Isolation;
use crate::wire::socket::Socket;

/// The names of variables and statements may have lone surrogates, which stand for invalid bytes.
const KEY_CODEC: (&str, &str) = ("utf-8", "surrogateescape");

#[pyfunction]
pub fn is_query(text: &[u8]) -> bool {
    commands::is_query(text)
}

#[pyfunction]
pub fn is_kill(text: &[u8]) -> bool {
    commands::is_kill(text)
}

#[pyfunction]
pub fn is_worth_reader(text: &[u8]) -> bool {
    commands::is_worth_reader(text)
}

#[pyfunction]
pub fn ends_transaction(text: &[u8]) -> bool {
    commands::ends_transaction(text)
}

#[pyfunction]
pub fn ends_lost_transaction(text: &[u8]) -> bool {
    commands::ends_lost_transaction(text)
}

#[pyfunction]
pub fn may_commit(payload: &[u8], text: &[u8], autocommit: bool, in_transaction: bool) -> bool {
    commands::may_commit(payload, text, autocommit, in_transaction)
}

#[pyclass(frozen)]
pub struct SharedState(Arc<Mutex<state::SharedState>>);

#[pymethods]
impl SharedState {
    #[new]
    fn new() -> Self {
        Self(Arc::default())
    }

    #[getter]
    fn lsn(&self) -> u64 {
        self.0.lock().unwrap().lsn
    }

    #[getter]
    fn flags(&self) -> u8 {
        self.0.lock().unwrap().flags
    }

    #[getter]
    fn counters(&self) -> Counters {
        self.0.lock().unwrap().counters
    }

    fn set_counters(&self, counters: Counters) {
        self.0.lock().unwrap().counters = counters;
    }

    fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.0.lock().unwrap().values.get(key.as_bytes()).map(|value| value.to_vec())
    }

    fn get_text(&self, payload: &[u8]) -> Vec<u8> {
        self.0.lock().unwrap().get_text(payload).to_vec()
    }

    fn close_statement(&self, payload: &[u8]) {
        self.0.lock().unwrap().close_statement(payload);
    }

    fn may_be_read(&self, payload: &[u8], writer: Option<&StateCopy>, reader: Option<&StateCopy>) -> bool {
        let (state, [writer, reader]) =
            (self.0.lock().unwrap(), [writer, reader].map(|it| it.map(|it| it.copy.lock().unwrap())));
        state.may_be_read(payload, writer.as_deref(), reader.as_deref())
    }
}

#[pyclass(frozen)]
pub struct StateCopy {
    state: Arc<Mutex<state::SharedState>>,
    copy: Arc<Mutex<state::StateCopy>>,
}

impl StateCopy {
    fn with_both<T>(&self, visit: impl FnOnce(&mut state::StateCopy, &mut state::SharedState) -> T) -> T {
        let mut state = self.state.lock().unwrap();
        visit(&mut self.copy.lock().unwrap(), &mut state)
    }
}

#[pymethods]
impl StateCopy {
    #[new]
    fn new(state: &SharedState) -> Self {
        Self { state: state.0.clone(), copy: Arc::default() }
    }

    #[getter]
    fn flags(&self) -> u8 {
        self.copy.lock().unwrap().flags
    }

    #[getter]
    fn isolation(&self) -> Option<&'static str> {
        self.copy.lock().unwrap().isolation.map(Isolation::label)
    }

    #[getter]
    fn is_pinned(&self) -> bool {
        self.copy.lock().unwrap().is_pinned()
    }

    #[getter]
    fn is_same_login(&self) -> bool {
        self.with_both(|copy, state| copy.is_same_login(state))
    }

    fn catch_up<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let changes = PyDict::new(py);
        for (key, value) in self.with_both(|copy, state| copy.catch_up(state)) {
            changes.set_item(PyBytes::new(py, &key).call_method1("decode", KEY_CODEC)?, value.as_deref())?;
        }
        Ok(changes)
    }

    fn publish(&self, changes: Option<&Bound<PyDict>>) -> PyResult<()> {
        let convert = |(key, value): (Bound<PyAny>, Bound<PyAny>)| {
            Ok((key.call_method1("encode", KEY_CODEC)?.extract()?, value.extract()?))
        };
        let owned: Vec<(PyBackedBytes, Option<PyBackedBytes>)> =
            changes.into_iter().flatten().map(convert).collect::<PyResult<_>>()?;
        let changes = owned.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
        self.with_both(|copy, state| copy.publish(state, &changes));
        Ok(())
    }

    fn record(&self, body: &[u8]) -> PyResult<()> {
        let report = Report::read(body)?;
        self.with_both(|copy, state| copy.record(state, &report));
        Ok(())
    }

    fn encode_command(&self, payload: &[u8], options: u8, read_only_isolation: Option<&str>) -> PyResult<Vec<u8>> {
        let (request, mut frame) = ((payload, options, read_only_isolation.map(str::as_bytes)), Vec::new());
        self.with_both(|copy, state| copy.write_request(state, request, &mut frame))?;
        Ok(frame)
    }
}

fn borrow_socket(socket: &Bound<PyAny>, tls: Option<&TlsSession>) -> PyResult<End> {
    let socket = Socket { descriptor: duplicate_descriptor(socket)?, tls: tls.map(|tls| tls.0.clone()) };
    Ok(End { socket, unread: Vec::new(), unsent: Vec::new() })
}

/// The fields of `RelayOptions` in `core/types.py`.
#[derive(FromPyObject)]
struct RelayOptions {
    reads_on_reader: Option<bool>,
    route_valid_s: f64,
    max_command_bytes: usize,
    is_writer_local: bool,
}

type LentLink<'py> = (Bound<'py, PyAny>, Bound<'py, StateCopy>);

#[pyclass(frozen)]
pub struct Relay(Arc<relay::Relay>);

#[pymethods]
impl Relay {
    #[new]
    fn new(slow_read_s: f64) -> PyResult<Self> {
        Ok(Self(relay::Relay::start(Duration::from_secs_f64(slow_read_s))?))
    }

    fn fileno(&self) -> RawFd {
        self.0.event.0.as_raw_fd()
    }

    fn close(&self) {
        self.0.close();
    }

    fn outdate_routes(&self) {
        self.0.generation.fetch_add(1, SeqCst);
    }

    fn lend(
        &self,
        id: u64,
        client: (Bound<PyAny>, Option<Bound<TlsSession>>),
        writer: LentLink,
        reader: Option<LentLink>,
        options: RelayOptions,
    ) -> PyResult<()> {
        let (state, since) = (writer.1.get().state.clone(), Instant::now());
        let borrow = |(socket, copy): LentLink| {
            PyResult::Ok(Link { end: borrow_socket(&socket, None)?, copy: copy.get().copy.clone() })
        };
        let options = Options {
            route: match options.reads_on_reader {
                Some(true) if reader.is_some() => ReadRoute::Reader,
                Some(false) => ReadRoute::Writer,
                _ => ReadRoute::Unopened,
            },
            route_until: Duration::try_from_secs_f64(options.route_valid_s.max(0.0)).ok().map(|valid| since + valid),
            generation: self.0.generation.load(SeqCst),
            max_command_bytes: options.max_command_bytes,
            is_writer_local: options.is_writer_local,
        };
        let client = borrow_socket(&client.0, client.1.as_ref().map(Bound::get))?;
        let (writer, reader, running) = (borrow(writer)?, reader.map(borrow).transpose()?, None);
        Ok(self.0.add(
            id,
            Session { client, writer, reader, state, options, running, since, is_broken: false, counts: [0; 3] },
        )?)
    }

    fn list_stopped(&self) -> Vec<u64> {
        self.0.list_stopped()
    }

    fn list_activity(&self) -> Vec<(u64, f64, u64, u64)> {
        let mut found = Vec::new();
        self.0.visit(|id, session| {
            let idle_s = if session.running.is_some() { 0.0 } else { session.since.elapsed().as_secs_f64() };
            found.push((id, idle_s, session.counts[1], session.counts[2]));
        });
        found
    }

    fn take_back<'py>(&self, py: Python<'py>, id: u64) -> PyResult<Bound<'py, PyTuple>> {
        let mut session = self.0.remove(id).ok_or_else(|| PyKeyError::new_err(id))?;
        let running = session.running.map(|Running { is_on_reader, options, has_started, has_answered }| {
            let command = session.get_command().to_vec();
            session.remove_command();
            (command, is_on_reader, options, has_started, has_answered)
        });
        let split = |end: End| (end.unread, end.unsent);
        let buffers =
            (split(session.client), split(session.writer.end), session.reader.map(|reader| split(reader.end)));
        let [commands, on_writer, on_reader] = session.counts;
        let age_s = session.since.elapsed().as_secs_f64();
        (buffers.0, buffers.1, buffers.2, running, age_s, session.is_broken, commands, on_writer, on_reader)
            .into_pyobject(py)
    }
}
