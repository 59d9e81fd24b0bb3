//! The native core of aurora-mysql, which Python imports as `aurora_mysql.core._native`.
//!
//! Only the `python` module calls the interpreter. Everything else can run on any thread without the GIL.
//!
//! Each group of modules below is a layer, and a module imports only from the layers that precede its own.
//! `tests/unit/core/test_crate_layers.py` enforces that.

mod base;
mod collation;

mod spill;
mod values;
mod volume;

mod binlog;
mod context;
mod inverted;
mod locks;
mod runs;

mod store;
mod wire;

mod postgresql;
mod quarantine;
mod remote;
mod result;
mod text_rows;
mod transaction;
mod tunnels;

mod exec;
mod folding;
mod redo;
mod routing;

mod install;

mod stream;
mod write;

mod command;

mod session;

#[cfg(test)]
mod fuzz;
mod python;
