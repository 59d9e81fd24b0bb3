//! Ids, errors and utilities that depend on no other module.

mod allocator;
pub mod bloom;
pub mod error;
pub mod error_numbers;
pub mod ids;
