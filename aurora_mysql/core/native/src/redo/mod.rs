//! The rows of redo records (docs/internals/formats.md, "Redo records"). Python handles the header, compression and the catalog.

pub mod change;
pub mod history;
pub mod net_change;
mod values;
mod written;

pub use written::WrittenRows;
