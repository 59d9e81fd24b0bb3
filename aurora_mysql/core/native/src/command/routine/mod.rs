//! Runs stored procedures, functions, triggers and events. `sql/routines/` compiles them.
//!
//! A `Frame` holds one invocation and makes all decisions about control flow. Each expression or statement is a `Step` of
//! row programs, which Python compiles when an invocation first reaches it. A step may decline, like any statement.
//!
//! - The event loop drives a frame one instruction at a time. It undoes a step that declines, and runs it as a plain statement.
//! - A statement of the core runs a frame to its end. If a step declines, so does that statement.

mod call;
pub mod code;
pub mod dynamic_sql;
pub mod frame;
pub mod links;
mod results;
mod run;
pub mod step;
pub mod user_targets;
mod variants;

pub use call::{append_computed, call_procedure, list_arguments};
pub use run::Session;
