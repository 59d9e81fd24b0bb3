//! Finds the statement that serves a command with any number of rows, list items or branches.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bumpalo::Bump;

use super::runner::{Found, Runner};
use super::statement::{Statement, StatementCache};
use crate::folding::{Folded, Limits, fold};
use crate::wire::protocol::{COM_QUERY, COM_STMT_EXECUTE, STATUS_NO_BACKSLASH_ESCAPES, read_parameters};

/// A longer text is rarely cached as it is, so its folded form is looked for first.
pub const LONG_TEXT_BYTES: usize = 1024;

impl StatementCache {
    pub fn find_folded(&self, folded: &Folded) -> Option<Arc<Statement>> {
        let variants = self.by_key.read().unwrap().get(&folded.key)?.clone();
        variants.iter().find(|one| one.template.accepts_folded(folded)).cloned()
    }
}

impl Runner {
    pub(super) fn find_folded<'a>(
        &self,
        command: &'a [u8],
        resumed: Option<Arc<Statement>>,
        arena: &'a Bump,
    ) -> Option<Found<'a>> {
        let (sql, bound) = match command {
            [COM_QUERY, sql @ ..] => (sql, None),
            [COM_STMT_EXECUTE, body @ ..] => {
                let (id, body) = body.split_first_chunk()?;
                let prepared = self.prepared.get(u32::from_le_bytes(*id))?;
                let is_own = prepared.text.cache.as_ptr() == Arc::as_ptr(&self.settings.cache);
                (resumed.is_some() || (is_own && prepared.text.may_fold.load(Relaxed))).then_some(())?;
                let values = read_parameters(body, &prepared.types)?;
                (&*arena.alloc_slice_copy(&prepared.text.sql), Some(&*arena.alloc_slice_copy(&values)))
            }
            _ => return None,
        };
        if self.settings.status & STATUS_NO_BACKSLASH_ESCAPES != 0 && sql.contains(&b'\\') {
            return None;
        }
        let sql = match self.settings.cache.normalize(sql) {
            Cow::Borrowed(sql) => sql,
            Cow::Owned(sql) => arena.alloc_slice_copy(&sql),
        };
        let folded = fold(sql, bound, Limits::SESSION, arena)?;
        Some((resumed.or_else(|| self.settings.cache.find_folded(&folded))?, folded.to_parameters(arena)))
    }
}
