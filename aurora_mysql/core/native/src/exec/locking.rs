//! Locks the rows of writes and locking reads, which are named by whole primary or unique keys.
//!
//! For a key without a matching row, Python decides which gap to lock. The plan therefore declines, unless the lock
//! would end with the statement.

use bumpalo::collections::Vec as ArenaVec;

use super::access::StoredRow;
use super::plan::{Access, Index, Source};
use super::{Execution, Row};
use crate::context::{Attempt, Declined, LockRequest, require};
use crate::locks::mode::Mode;

impl<'a> Execution<'a> {
    /// Locks and returns the newest versions of a source's rows. Declines if it names more than `max_rows` keys.
    ///
    /// An UPDATE that `keeps_keys` changes no unique value, and so needs a weaker lock.
    pub fn lock_rows(&mut self, source: &'a Source, max_rows: usize, keeps_keys: bool) -> Attempt<&'a [StoredRow<'a>]> {
        let Access::Lock(search, locking) = &source.access else { return Err(Declined::Value) };
        let mode = match (locking.is_exclusive, keeps_keys) {
            (true, true) => Mode::Update,
            (true, false) => Mode::Exclusive,
            (false, _) => Mode::Shared,
        };
        let keys = self.list_prefixes(search)?;
        require((1..=max_rows).contains(&keys.len()), Declined::Value)?;
        if let ([key], [], true) = (keys, &source.filters[..], search.index.is_whole_key) {
            let row = self.lock_key(&search.index, key, mode, locking.may_wait)?;
            require(row.is_some() || self.context.is_autocommit(), Declined::GapLock)?;
            return Ok(self.arena.alloc_slice_fill_iter(row));
        }
        // Python doesn't lock rows that fail the condition, so all rows are tested before any is locked.
        let latest = self.context.read_latest(search.index.table, mode)?;
        let mut rows = ArenaVec::new_in(self.arena);
        for key in keys {
            let row = self.find(&latest, &search.index, key)?.ok_or(Declined::GapLock)?;
            self.load(source, &row);
            require(self.passes(&source.filters)?, Declined::GapLock)?;
            rows.push(row);
        }
        self.sort_rows(source, search, &mut rows)?;
        for &row in &rows {
            self.lock_found_row(&locking.primary_key, row, mode, locking.may_wait)?;
        }
        Ok(rows.into_bump_slice())
    }

    /// Locks a row that was read without a lock, and declines if it has changed since.
    pub fn lock_found_row(&mut self, primary: &Index, row: StoredRow<'a>, mode: Mode, may_wait: bool) -> Attempt<()> {
        let key = self.extract_key(primary, self.decode(row.data))?;
        require(self.lock_key(primary, key, mode, may_wait)? == Some(row), Declined::LockWait)
    }

    /// Locks a normalized primary key, and returns its row.
    pub fn lock_key(
        &mut self,
        primary: &Index,
        key: Row,
        mode: Mode,
        may_wait: bool,
    ) -> Attempt<Option<StoredRow<'a>>> {
        require(primary.is_whole_key, Declined::Value)?;
        let latest = self.context.lock(LockRequest { table: primary.table, index: None, key, mode, may_wait })?;
        self.find(&latest, primary, key)
    }

    /// Locks a normalized value of a unique index, and returns the row that has it.
    ///
    /// Only an upsert `may_wait`. For other writes a duplicate is an error, which needs no more than a shared lock.
    pub fn lock_unique_value(
        &mut self,
        name: &str,
        index: &Index,
        key: Row,
        may_wait: bool,
    ) -> Attempt<Option<StoredRow<'a>>> {
        let request = LockRequest { table: index.table, index: Some(name), key, mode: Mode::Exclusive, may_wait };
        let latest = self.context.lock(request)?;
        self.find(&latest, index, key)
    }
}
