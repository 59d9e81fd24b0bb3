//! Both ends of the redo stream, which carries durable records from the writer to its readers.
//!
//! Python connects and decides on the handshake. `docs/internals/formats.md` has the protocol.

mod faults;
pub mod follower;
mod frames;
pub mod inbox;
pub mod lag;
pub mod receiver;
mod ring;
pub mod sender;

pub use sender::Sender;

use std::time::{SystemTime, UNIX_EPOCH};

fn get_unix_time_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as i64)
}
