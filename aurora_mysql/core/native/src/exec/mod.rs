//! The row executor, which runs short statements over the row store.
//!
//! It asks Python for what it can't compute, and so for every warning and error. A thread of the core can't ask, so it
//! declines the statement, and the event loop runs the same program again.

mod access;
mod buffer;
pub mod command;
mod compare;
mod decimal;
pub mod functions;
mod grouping;
mod insert;
mod locking;
pub mod machine;
mod output;
mod plan;
mod ranges;
mod storage;
pub mod temporal;
mod window;
mod write;

use crate::value::Value;

/// Other sessions wait while a statement runs, so its work is limited. A unit is one instruction, or roughly 10 ns.
const MAX_WORK: usize = 400_000;
const ROW_WORK: usize = 20;
const SEARCH_WORK: usize = 70;
const BYTES_PER_WORK: usize = 16;

pub type Row<'a> = &'a [Value<'a>];
