//! Types and utilities that know nothing about SQL.

mod allocator;
pub mod bloom;
pub mod error;
pub mod ids;
