//! Immutable sorted runs: their format, their cursors, their merges, and the local file that holds them.
//!
//! A *tree* is a list of runs, of which a newer one overrides the older ones. A *run* is a list of *files* with disjoint
//! ranges of keys, and a file is a sequence of *blocks*. This module compares keys as bytes, and knows no tables.

pub mod block;
mod cache;
pub mod cipher;
pub mod cold_disk;
mod cursor;
pub mod disk;
mod disk_cache;
#[cfg(test)]
pub mod distorted_entries;
pub mod extents;
pub mod file;
pub mod header;
pub mod injected_bugs;
pub mod local_file;
pub mod manifest_page;
pub mod merge;
mod merge_input;
pub mod objects;
pub mod page_waits;
pub mod policy;
mod sealed_blocks;
#[cfg(test)]
pub mod simulated_disk;
#[cfg(test)]
pub mod simulated_objects;
mod space;
pub mod sums;
pub mod tree;
pub mod writer;

use crate::base::ids::Lsn;

/// A read at this LSN sees every version.
pub const NEWEST: Lsn = Lsn(u64::MAX);
/// A version that every read view sees has this LSN.
pub const OLDEST: Lsn = Lsn(0);

#[cfg(test)]
pub use block::{Block, BlockBuilder};
