//! The event loop's handles on the threads of the redo stream.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use super::convert::duplicate_descriptor;
use super::core::Core;
use crate::stream::Sender;
use crate::stream::follower::Status;
use crate::stream::sender::Limits;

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
