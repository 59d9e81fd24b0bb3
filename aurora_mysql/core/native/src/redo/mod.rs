//! The rows of redo records (docs/internals/formats.md, "Redo records"). Python handles large commits and the catalog.

pub mod change;
pub mod history;
pub mod net_change;
pub mod payload;
mod values;
mod written;

pub use written::WrittenRows;
