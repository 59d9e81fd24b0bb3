//! TLS sessions that the event loop shares with the core's threads.

use std::sync::{Arc, Mutex, MutexGuard};

use pyo3::create_exception;
use pyo3::exceptions::{PyException, PyValueError};
use pyo3::prelude::*;

use super::convert::duplicate_descriptor;
use crate::wire::socket::Socket;
use crate::wire::{machine_tls, tls};

create_exception!(_native, TlsError, PyException);

impl From<tls::TlsError> for PyErr {
    fn from(error: tls::TlsError) -> Self {
        TlsError::new_err(error.0)
    }
}

#[pyclass(frozen)]
pub struct TlsConfig(tls::TlsConfig);

#[pymethods]
impl TlsConfig {
    #[new]
    fn new(chain: Vec<Vec<u8>>, key: Vec<u8>, cipher_suites: Vec<u16>) -> PyResult<Self> {
        Ok(Self(tls::TlsConfig::new(chain, key, &cipher_suites)?))
    }

    fn accept(&self, client_hello: &[u8]) -> PyResult<TlsSession> {
        Ok(TlsSession(Arc::new(Mutex::new(self.0.accept(client_hello)?))))
    }
}

#[pyclass(frozen)]
pub struct MachineTls(machine_tls::MachineTls);

#[pymethods]
impl MachineTls {
    #[new]
    fn new(authority: &str, certificate: &str, key: &str) -> PyResult<Self> {
        Ok(Self(machine_tls::MachineTls::new(authority.as_bytes(), certificate.as_bytes(), key.as_bytes())?))
    }

    fn connect(&self) -> PyResult<TlsSession> {
        Ok(TlsSession(Arc::new(Mutex::new(self.0.connect()?))))
    }

    fn accept(&self) -> PyResult<TlsSession> {
        Ok(TlsSession(Arc::new(Mutex::new(self.0.accept()?))))
    }
}

#[pyclass(frozen)]
pub struct DetachedSocket(Mutex<Option<(Socket, Vec<u8>)>>);

impl DetachedSocket {
    /// Returns the socket, and the data that Python has received from it but not consumed.
    pub fn take(&self) -> PyResult<(Socket, Vec<u8>)> {
        self.0.lock().unwrap().take().ok_or_else(|| PyValueError::new_err("the core already has this socket"))
    }
}

#[pymethods]
impl DetachedSocket {
    #[new]
    fn new(socket: &Bound<PyAny>, tls: Option<&TlsSession>, unread: &[u8]) -> PyResult<Self> {
        let socket = Socket { descriptor: duplicate_descriptor(socket)?, tls: tls.map(|tls| tls.0.clone()) };
        Ok(Self(Mutex::new(Some((socket, unread.to_vec())))))
    }
}

#[pyclass(frozen)]
pub struct TlsSession(pub Arc<Mutex<tls::TlsSession>>);

impl TlsSession {
    fn lock(&self) -> MutexGuard<'_, tls::TlsSession> {
        self.0.lock().expect("a panic ends the process")
    }
}

#[pymethods]
impl TlsSession {
    fn decrypt(&self, ciphertext: &[u8]) -> PyResult<Vec<u8>> {
        let mut plaintext = Vec::with_capacity(ciphertext.len());
        self.lock().decrypt(ciphertext, &mut plaintext)?;
        Ok(plaintext)
    }

    fn encrypt(&self, plaintext: &[u8]) -> Vec<u8> {
        let mut ciphertext = Vec::new();
        self.lock().encrypt(plaintext, &mut ciphertext);
        ciphertext
    }

    fn close(&self) {
        self.lock().close();
    }

    #[getter]
    fn is_established(&self) -> bool {
        self.lock().is_established()
    }

    #[getter]
    fn has_peer_closed(&self) -> bool {
        self.lock().has_peer_closed()
    }

    #[getter]
    fn peer_certificate(&self) -> Option<Vec<u8>> {
        self.lock().peer_certificate().map(<[u8]>::to_vec)
    }

    #[getter]
    fn cipher_suite(&self) -> u16 {
        self.lock().cipher_suite()
    }

    #[getter]
    fn version(&self) -> &'static str {
        self.lock().version()
    }
}
