//! Compiled statements, and the cache in which equivalent sessions find them by their text.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, RwLock};

use foldhash::HashMap;

use super::command::Command;
use super::postgresql::Interface;
use super::statistics::Totals;
use super::template::Template;
use crate::context::Tag;
use crate::postgresql;
use crate::transaction::Isolation;

/// The most plans of one text. They differ in the values or the kinds of its parameters.
const MAX_VARIANTS: usize = 32;

pub enum Action {
    /// Begins a transaction, which is read-only if the flag or the session says so.
    Begin(bool),
    Commit,
    Rollback,
    /// The statement's only literal is the name of the savepoint.
    Savepoint,
    Release,
    Set(Setting),
    Run(Arc<Command>),
    RunPostgresql(Arc<postgresql::command::Command>),
}

#[derive(Clone, Copy)]
pub enum Setting {
    /// Without a value here, the statement's only literal has it.
    Autocommit(Option<bool>),
    Isolation(Isolation),
    ReadOnly(bool),
}

pub struct Statement {
    pub action: Action,
    pub template: Template,
    /// Empty for a MySQL statement.
    pub interface: Interface,
    /// The packets with a query's column count and definitions, and the sequence number after them.
    pub header: Option<(Vec<u8>, u8)>,
    /// The number of warnings about the statement's syntax, which Python finds in the tag.
    pub warning_count: u16,
    pub tag: Tag,
    pub totals: Mutex<Option<Totals>>,
    /// Python has found that the statement reads only replicated data.
    pub is_replicated_read: AtomicBool,
}

/// The statements of one text. A new list replaces the old one, so that a command can go on without a lock.
pub type Variants = Arc<[Arc<Statement>]>;

pub fn add_variant(variants: &Variants, statement: &Arc<Statement>) -> Variants {
    let others = variants.iter().filter(|other| !Arc::ptr_eq(other, statement)).take(MAX_VARIANTS - 1);
    std::iter::once(statement).chain(others).cloned().collect()
}

/// The text of a prepared statement.
pub struct PreparedText {
    pub sql: Vec<u8>,
    pub variants: RwLock<Variants>,
}

/// What answers COM_STMT_PREPARE. Python finds its own description of the statement in the tag.
pub struct Preparation {
    pub text: Arc<PreparedText>,
    pub parameter_count: usize,
    pub response: Vec<u8>,
    pub tag: Tag,
}

/// Python bounds the size of the cache, and recalls its sessions when its statements become invalid.
#[derive(Default)]
pub struct StatementCache {
    pub by_key: RwLock<HashMap<Vec<u8>, Variants>>,
    pub preparations: RwLock<HashMap<Vec<u8>, Arc<Preparation>>>,
}
