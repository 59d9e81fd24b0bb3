//! The writer's side of the redo log, from the append of a commit until a write quorum has it.
//!
//! `Machine` makes all decisions and does no I/O. `Log` puts it behind a lock and passes its jobs to native threads, or
//! to the simulator. See docs/internals/design/storage.md.

pub mod batch;
pub mod cipher;
pub mod copy;
pub mod files;
pub mod format;
pub mod job;
pub mod journal_space;
mod link;
mod local;
mod log;
pub mod machine;
mod pool;
mod quorum;
mod sequencer;

pub use batch::{Batch, Parts, SpilledRecords};
pub use link::{Answer, Link, Request, Target};
pub use log::{Listener, Log};
pub use machine::Refusal;
