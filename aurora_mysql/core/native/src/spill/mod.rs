//! Keeps what a transaction has no memory for in sorted runs on disk: its rows, their indexes, and a statement's input.
//!
//! A run is written once and in order, so random keys cost no more than ascending ones.

pub mod file;
pub mod merge;
pub mod run;
pub mod sort_buffer;
pub mod stack;

/// Frees a value on a thread of its own, because that takes long for many rows or a large file.
pub fn drop_in_background(value: impl Send + 'static) {
    // If no thread can start, this one drops the closure and with it the value.
    _ = std::thread::Builder::new().name("free-rows".into()).spawn(move || drop(value));
}
