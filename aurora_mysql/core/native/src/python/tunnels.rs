//! A gateway's relay thread.

use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use super::tls::DetachedSocket;
use crate::tunnels::{Codec, Command, Relay, Tunnel};

#[pyclass(frozen)]
pub struct TunnelThread {
    relay: Arc<Relay>,
    linger: Duration,
}

#[pymethods]
impl TunnelThread {
    #[new]
    fn new(linger_ms: u32) -> PyResult<Self> {
        Ok(Self { relay: Relay::start()?, linger: Duration::from_millis(linger_ms.into()) })
    }

    fn fileno(&self) -> RawFd {
        self.relay.has_ended.0.as_raw_fd()
    }

    fn add(&self, id: u64, client: &DetachedSocket, server: &DetachedSocket, codec: &str) -> PyResult<()> {
        let codec = match codec {
            "plain" => Codec::Plain,
            "compress" => Codec::create_compressor()?,
            "decompress" => Codec::create_decompressor()?,
            _ => return Err(PyValueError::new_err(format!("unknown codec {codec}"))),
        };
        let tunnel = Tunnel::new(client.take()?, server.take()?, codec, self.linger);
        self.relay.submit(Command::Add(id, Box::new(tunnel)));
        Ok(())
    }

    fn abort(&self, id: u64) {
        self.relay.submit(Command::Abort(id));
    }

    fn take_ended(&self) -> Vec<(u64, Option<String>)> {
        self.relay.take_ended()
    }

    fn close(&self) {
        self.relay.submit(Command::Stop);
    }
}
