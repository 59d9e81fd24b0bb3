//! Compiled statements, and the cache in which equivalent sessions find them by their text.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, RwLock, Weak};

use foldhash::HashMap;

use super::postgresql::Interface;
use super::statistics::Totals;
use super::template::Template;
use crate::command::mysql::Command;
use crate::command::postgresql;
use crate::context::Tag;
use crate::wire::protocol::append_eof;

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
    /// Without a value here, the statement's only literal has it.
    SetAutocommit(Option<bool>),
    /// The statement belongs to a `Reply`, and is in no cache.
    Replay,
    Run(Arc<Command>),
    RunPostgresql(Arc<postgresql::Command>),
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

impl Statement {
    /// Appends the packets that precede the rows of a query, if it is one, and returns the next sequence number.
    pub fn append_header(&self, out: &mut Vec<u8>, status: u16, deprecates_eof: bool) -> u8 {
        let Some((header, sequence)) = &self.header else { return 1 };
        out.extend_from_slice(header);
        if !deprecates_eof {
            append_eof(out, *sequence, status, self.warning_count, false);
        }
        sequence.wrapping_add((!deprecates_eof).into())
    }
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
    /// Identifies the text, with its database and sql_mode, in every cache.
    pub key: Vec<u8>,
    /// The variants serve only the sessions that use this cache.
    pub cache: Weak<StatementCache>,
    pub variants: RwLock<Variants>,
    /// The statement was prepared in the sql_mode of its cache, so the folded statements there can serve it.
    pub may_fold: AtomicBool,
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
    pub texts: RwLock<HashMap<Vec<u8>, Arc<PreparedText>>>,
    pub preparations: RwLock<HashMap<Vec<u8>, Arc<Preparation>>>,
}
