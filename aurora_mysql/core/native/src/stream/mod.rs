//! Both ends of the redo stream, which carries durable records from the writer to its readers.
//!
//! Python makes the handshake and then gives the socket to a thread here. `docs/internals/formats.md` has the protocol.

mod faults;
pub mod follower;
mod frames;
mod ring;
pub mod sender;

pub use sender::Sender;

use std::time::{SystemTime, UNIX_EPOCH};

fn get_unix_time_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as i64)
}
