//! The event loop's handles on the threads of the redo stream.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use super::convert::duplicate_descriptor;
use super::core::Core;
use crate::stream::follower::Status;
use crate::stream::inbox::Delivery;
use crate::stream::receiver::{Receiver, Report};
use crate::stream::sender::Limits;
use crate::stream::{Sender, lag};

#[pyclass(frozen)]
pub struct RedoSender(pub Arc<Sender>);

#[pymethods]
impl RedoSender {
    #[new]
    fn new(
        core: &Core,
        epoch: u64,
        vdl: u64,
        ring_bytes: usize,
        backlog_bytes: usize,
        frame_bytes: usize,
    ) -> PyResult<Self> {
        let limits = Limits { ring_bytes, backlog_bytes, frame_bytes };
        Ok(Self(Arc::new(Sender::new(core.0.clone(), epoch, vdl, limits)?)))
    }

    fn start(&self) -> PyResult<()> {
        Ok(self.0.clone().start()?)
    }

    fn stop(&self) {
        self.0.stop();
    }

    fn fileno(&self) -> RawFd {
        self.0.notice.0.as_raw_fd()
    }

    fn take_warnings(&self) -> Vec<String> {
        self.0.take_warnings()
    }

    fn wake(&self) {
        self.0.wake();
    }

    fn publish(&self, last_lsn: u64, parts: Vec<PyBackedBytes>) {
        self.0.publish(last_lsn, &parts);
    }

    fn skip_to(&self, last_lsn: u64) {
        self.0.skip_to(last_lsn);
    }

    fn attach(
        &self,
        socket: &Bound<PyAny>,
        id: String,
        session_id: String,
        read_port: u16,
        from_lsn: u64,
        greeting: &[u8],
    ) -> PyResult<Option<u64>> {
        let status = Status { id, session_id, read_port, ..Status::default() };
        Ok(self.0.attach(status, duplicate_descriptor(socket)?, from_lsn, greeting).err())
    }

    fn send_status(&self, frames: &[u8], topology: &[u8]) {
        self.0.send_status(frames, topology);
    }

    fn list_followers(&self) -> Vec<Status> {
        self.0.list_followers()
    }

    fn take_skipped(&self) -> HashMap<String, u64> {
        self.0.take_skipped()
    }

    fn get_pressure(&self) -> f64 {
        self.0.get_pressure()
    }

    fn add_fault(&self, reader: Option<String>, percent: f64, duration_s: f64) {
        self.0.add_fault(reader, percent, duration_s);
    }

    fn should_fail(&self, reader: &str) -> bool {
        self.0.should_fail(reader)
    }
}

#[pyclass(frozen)]
pub struct RedoReceiver(Arc<Receiver>);

type Frames = Vec<(u8, Vec<u8>)>;

#[pymethods]
impl RedoReceiver {
    #[new]
    fn new(core: &Core, lag: &LagMeter, socket: &Bound<PyAny>, next_lsn: u64, timeout_s: f64) -> PyResult<Self> {
        let socket = duplicate_descriptor(socket)?.into();
        Ok(Self(Receiver::start(core.0.clone(), lag.0.clone(), socket, next_lsn, Duration::from_secs_f64(timeout_s))?))
    }

    fn close(&self, py: Python) {
        py.detach(|| self.0.close());
    }

    fn fileno(&self) -> RawFd {
        self.0.inbox.event.0.as_raw_fd()
    }

    fn take_frames(&self) -> (Frames, bool, Option<PyErr>) {
        let Delivery { frames, is_awaited, error } = self.0.inbox.take();
        let convert = |error: io::Error| match error.kind() {
            io::ErrorKind::InvalidData => PyValueError::new_err(error.to_string()),
            _ => error.into(),
        };
        (frames, is_awaited, error.map(convert))
    }

    fn resume(&self) {
        self.0.inbox.resume();
    }

    fn take_status(&self) -> HashMap<u8, Vec<u8>> {
        std::mem::take(&mut self.0.status.lock().unwrap())
    }

    fn send(&self, frames: &[u8]) {
        self.0.send(frames);
    }

    fn report(&self, cpu_percent: f64, wants_heartbeat: bool) {
        *self.0.report.lock().unwrap() = Report { cpu_percent, wants_heartbeat };
    }
}

#[pyclass(frozen, get_all)]
pub struct LagSummary {
    samples: usize,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
}

#[pyclass(frozen)]
pub struct LagMeter(Arc<Mutex<lag::LagMeter>>);

#[pymethods]
impl LagMeter {
    #[classattr]
    const MIN_LAG_MS: f64 = lag::MIN_LAG_MS;

    #[classattr]
    const MAX_LAG_MS: u32 = lag::MAX_LAG_MS;

    #[new]
    fn new() -> Self {
        Self(Arc::default())
    }

    #[getter]
    fn vdl(&self) -> u64 {
        self.0.lock().unwrap().vdl
    }

    #[getter]
    fn in_sync_us(&self) -> i64 {
        self.0.lock().unwrap().in_sync_us
    }

    fn set_offset(&self, offset_us: i64) {
        self.0.lock().unwrap().set_offset(offset_us);
    }

    fn record_visible(&self, commit_time_us: i64, now_us: i64) {
        self.0.lock().unwrap().record_visible(commit_time_us, now_us);
    }

    fn lag_ms(&self, now_us: i64) -> Option<f64> {
        self.0.lock().unwrap().get_lag_ms(now_us)
    }

    fn lag_lsn(&self, visible_lsn: u64) -> u64 {
        self.vdl().saturating_sub(visible_lsn)
    }

    fn clear_samples(&self) {
        self.0.lock().unwrap().samples_ms.clear();
    }

    fn summary(&self) -> LagSummary {
        let mut ordered = Vec::from(self.0.lock().unwrap().samples_ms.clone());
        ordered.sort_unstable_by(f64::total_cmp);
        let rank =
            |percent: usize| (ordered.len() * percent).div_ceil(100).checked_sub(1).map_or(0.0, |it| ordered[it]);
        LagSummary { samples: ordered.len(), p50_ms: rank(50), p99_ms: rank(99), max_ms: rank(100) }
    }
}
