//! Compiled statements, and the cache in which equivalent sessions find them by their text.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, RwLock, Weak};

use foldhash::HashMap;

use super::postgresql::Interface;
use super::statistics::Totals;
use super::template::Template;
use crate::command::mysql::Command;
use crate::command::postgresql;
use crate::context::Tag;
use crate::wire::protocol::append_eof;
use crate::wire::quoted_names::to_backticks;

/// The most plans of one text. They differ in the values or the kinds of its parameters.
const MAX_VARIANTS: usize = 32;
/// The memory for the position and the kind of a parameter.
const PARAMETER_BYTES: usize = 48;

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

/// Tells the plan cache's budget that a session has used an entry.
#[derive(Default)]
pub struct Usage(AtomicBool);

impl Usage {
    pub fn mark(&self) {
        // Writing every time would move the cache line between the threads.
        if !self.0.load(Relaxed) {
            self.0.store(true, Relaxed);
        }
    }

    pub fn take(&self) -> bool {
        self.0.swap(false, Relaxed)
    }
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
    pub usage: Usage,
}

impl Statement {
    /// Returns the approximate memory of a MySQL statement, without its tag and its stored programs.
    pub fn measure_bytes(&self) -> usize {
        // The command has the format of each column, which takes less than the column's definition.
        let header_bytes = self.header.as_ref().map_or(0, |(packets, _)| packets.len() * 3 / 2);
        let template_bytes = self.template.sample.capacity() + PARAMETER_BYTES * self.template.count;
        let own_bytes = size_of::<Self>() + header_bytes + template_bytes;
        let Action::Run(command) = &self.action else { return own_bytes };
        let programs = command.program.iter().chain(&command.expressions).map(|program| program.size_bytes);
        let writes = command.writes.iter().map(|plan| plan.size_bytes + plan.table.size_bytes);
        own_bytes + size_of::<Command>() + programs.chain(writes).sum::<usize>()
    }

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

pub fn remove_variant(variants: &Variants, statement: &Arc<Statement>) -> Variants {
    variants.iter().filter(|other| !Arc::ptr_eq(other, statement)).cloned().collect()
}

/// The text of a prepared statement.
pub struct PreparedText {
    pub sql: Vec<u8>,
    /// Identifies the text, with its database and sql_mode, in every cache.
    pub key: Arc<[u8]>,
    /// The variants serve only the sessions that use this cache.
    pub cache: Weak<StatementCache>,
    pub variants: RwLock<Variants>,
    /// The statement was prepared in the sql_mode of its cache, so the folded statements there can serve it.
    pub may_fold: AtomicBool,
}

impl Drop for PreparedText {
    fn drop(&mut self) {
        let Some(cache) = self.cache.upgrade() else { return };
        let mut texts = cache.texts.write().unwrap();
        if texts.get(&self.key).is_some_and(|text| text.strong_count() == 0) {
            texts.remove(&self.key);
        }
    }
}

/// What answers COM_STMT_PREPARE. Python finds its own description of the statement in the tag.
pub struct Preparation {
    pub text: Arc<PreparedText>,
    pub parameter_count: usize,
    pub response: Vec<u8>,
    pub tag: Tag,
    pub usage: Usage,
}

/// Python bounds the size of the cache, and recalls its sessions when its statements become invalid.
#[derive(Default)]
pub struct StatementCache {
    pub by_key: RwLock<HashMap<Vec<u8>, Variants>>,
    /// A text lasts as long as a session, a preparation or Python holds it.
    pub texts: RwLock<HashMap<Arc<[u8]>, Weak<PreparedText>>>,
    pub preparations: RwLock<HashMap<Vec<u8>, Arc<Preparation>>>,
    /// Its sessions have ANSI_QUOTES.
    pub has_ansi_quotes: bool,
}

impl StatementCache {
    /// Returns a client's text as the scanners must read it. They never get a backslash that is not an escape.
    pub fn normalize<'a>(&self, sql: &'a [u8]) -> Cow<'a, [u8]> {
        if self.has_ansi_quotes { to_backticks(sql, true) } else { sql.into() }
    }
}
