//! The native core of aurora-mysql, which Python imports as `aurora_mysql.core._native`.
//!
//! Only the `python` module calls the interpreter. Everything else can run on any thread without the GIL.

mod allocator;
mod binlog;
mod bloom;
mod collation;
mod columns;
mod context;
mod error;
mod exec;
mod folding;
#[cfg(test)]
mod fuzz;
mod geometry;
mod ids;
mod inline_key;
mod inverted;
mod journal;
mod key;
mod literal_kinds;
mod literals;
mod locks;
mod msgpack;
mod packet;
mod panics;
mod postgresql;
mod python;
mod quarantine;
mod redo;
mod result;
mod routine;
mod routing;
mod rows;
mod session;
mod socket;
mod spill;
mod store;
mod text_rows;
mod tls;
mod transaction;
mod value;
mod write;
