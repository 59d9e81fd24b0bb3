//! TLS sessions that the event loop shares with the core's threads.

use std::sync::{Arc, Mutex, MutexGuard};

use pyo3::create_exception;
use pyo3::exceptions::PyException;
use pyo3::prelude::*;

use crate::wire::tls;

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
    fn cipher_suite(&self) -> u16 {
        self.lock().cipher_suite()
    }

    #[getter]
    fn version(&self) -> &'static str {
        self.lock().version()
    }
}
