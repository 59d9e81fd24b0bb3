//! Carries batches to the copies on other machines (docs/internals/design/storage.md, "Append streams").
//!
//! An append stream is one connection from the writer to one disk of a machine. `pipeline` and `appender` make the
//! decisions of its two ends, and the simulator runs them too. `link` and `service` connect them to sockets.

pub mod appender;
pub mod link;
pub mod messages;
pub mod open_copy;
pub mod pipeline;
pub mod service;

use std::io;
use std::time::Duration;

use rustix::event::{PollFd, Timespec, poll};
use rustix::io::Errno;

use crate::wire::socket::{Broken, Socket};

const RECEIVE_BYTES: usize = 64 << 10;

/// Waits until a descriptor is ready, and returns false after the timeout or a signal.
fn wait(descriptors: &mut [PollFd], timeout: Option<Duration>) -> io::Result<bool> {
    match poll(descriptors, timeout.and_then(|timeout| Timespec::try_from(timeout).ok()).as_ref()) {
        Err(Errno::INTR) => Ok(false),
        result => Ok(result? > 0),
    }
}

fn receive(socket: &Socket, scratch: &mut [u8], input: &mut Vec<u8>) -> io::Result<()> {
    if socket.receive(scratch, input) == Ok(true) { Ok(()) } else { Err(describe_end(Broken)) }
}

fn describe_end(_: Broken) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the connection has ended")
}
