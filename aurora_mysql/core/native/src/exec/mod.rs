//! The row executor, which runs statements over the row store.
//!
//! It asks Python for what it can't compute, and so for every warning and error. A thread of the core can't ask, so it
//! declines the statement, and the event loop runs the same program again.

mod access;
mod buffer;
mod candidates;
mod choice;
pub mod compaction;
mod compare;
pub mod cost;
mod cursor;
pub mod estimates;
pub mod footprint;
pub mod functions;
mod grouping;
pub mod locking;
pub mod machine;
pub mod output;
mod page;
pub mod plan;
mod program;
pub mod ranges;
pub mod shared_code;
mod text_search;
mod window;

pub use access::StoredRow;

/// The most work that a statement does at once while other sessions wait. A unit is one instruction, or roughly 10 ns.
pub const MAX_WORK: usize = 400_000;
const ROW_WORK: usize = 20;
const SEARCH_WORK: usize = 70;
pub const BYTES_PER_WORK: usize = 16;
