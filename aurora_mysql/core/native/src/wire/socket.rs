//! A socket that an event loop has lent to a native thread, and the eventfd with which threads wake each other.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};

use rustix::event::{EventfdFlags, eventfd};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::tls::TlsSession;

/// The connection was reset, or has violated the TLS protocol.
#[derive(PartialEq)]
pub struct Broken;

pub struct Socket {
    pub descriptor: OwnedFd,
    pub tls: Option<Arc<Mutex<TlsSession>>>,
}

impl Socket {
    /// Appends the available data to `input`, and returns false at its end. `buffer` is scratch space.
    pub fn receive(&self, buffer: &mut [u8], input: &mut Vec<u8>) -> Result<bool, Broken> {
        match (recv(&self.descriptor, &mut *buffer, RecvFlags::DONTWAIT), &self.tls) {
            (Err(Errno::AGAIN | Errno::INTR), _) => {}
            (Err(_), _) => return Err(Broken),
            (Ok((0, _)), _) => return Ok(false),
            (Ok((size, _)), None) => input.extend_from_slice(&buffer[..size]),
            (Ok((size, _)), Some(tls)) => tls.lock().unwrap().decrypt(&buffer[..size], input).map_err(|_| Broken)?,
        }
        Ok(true)
    }

    /// Returns the bytes that the socket has not taken. After an error, the event loop repeats the write and handles it.
    pub fn send(&self, data: &[u8]) -> Vec<u8> {
        let mut ciphertext = Vec::new();
        let data = self.tls.as_ref().map_or(data, |tls| {
            tls.lock().unwrap().encrypt(data, &mut ciphertext);
            &ciphertext
        });
        data[send(&self.descriptor, data, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).unwrap_or(0)..].to_vec()
    }

    /// Appends `data` to `output` in the form that `flush` sends.
    pub fn queue(&self, data: &[u8], output: &mut Vec<u8>) {
        match &self.tls {
            Some(tls) => tls.lock().unwrap().encrypt(data, output),
            None => output.extend_from_slice(data),
        }
    }

    /// Sends as much of `output` as the socket takes at once, and removes that part.
    pub fn flush(&self, output: &mut Vec<u8>) -> Result<(), Broken> {
        if !output.is_empty() {
            match send(&self.descriptor, output, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(size) => drop(output.drain(..size)),
                Err(Errno::AGAIN | Errno::INTR) => {}
                Err(_) => return Err(Broken),
            }
        }
        Ok(())
    }
}

/// An eventfd, which is readable from a signal until the next reset.
pub struct Event(pub OwnedFd);

impl Event {
    pub fn new() -> io::Result<Self> {
        Ok(Self(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?))
    }

    pub fn signal(&self) {
        rustix::io::write(&self.0, &1u64.to_ne_bytes()).expect("an eventfd accepts a signal");
    }

    pub fn reset(&self) {
        let result = rustix::io::read(&self.0, &mut [0; 8]);
        assert!(matches!(result, Ok(_) | Err(Errno::AGAIN)), "an eventfd can't be read: {result:?}");
    }
}
