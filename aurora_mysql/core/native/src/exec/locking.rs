//! Locks the rows of writes and locking reads, which are named by whole primary or unique keys.
//!
//! For a key without a matching row, Python decides which gap to lock. The plan therefore declines, unless the lock
//! would end with the statement.

use super::Row;
use super::access::StoredRow;
use super::machine::{Execution, passes};
use super::plan::{Index, LockedSearch, Test};
use super::ranges::encode_key;
use crate::context::{Attempt, Declined, LockRequest, require};
use crate::locks::mode::Mode;
use crate::value::Value;

impl<'a> Execution<'a, '_> {
    /// Locks the newest versions of the rows, and returns them in the order of their stored keys.
    ///
    /// An UPDATE that `keeps_keys` changes no unique value, and so needs a weaker lock.
    pub fn lock_rows(&mut self, search: &LockedSearch, keeps_keys: bool) -> Attempt<&'a [StoredRow<'a>]> {
        let mode = match (search.is_exclusive, keeps_keys) {
            (true, true) => Mode::Update,
            (true, false) => Mode::Exclusive,
            (false, _) => Mode::Shared,
        };
        let mut keys = self.state.list_prefixes(&search.index, &search.keys)?;
        keys.sort_by_cached_key(|key| encode_key(&search.index, key).ok());
        keys.dedup();
        // LIMIT decides which rows Python locks, so a locking read must not name more.
        let limit = search.limit.map(|register| self.state.registers[register]);
        let is_cut = matches!(limit, Some(Value::Int(limit)) if limit < keys.len() as i128);
        require(!keys.is_empty() && !is_cut, Declined::Value)?;
        if let ([key], [], true) = (&keys[..], &search.filters[..], search.index.is_whole_key) {
            let row = self.lock_key(&search.index, key, mode, search.may_wait)?;
            require(row.is_some() || self.context.is_autocommit(), Declined::GapLock)?;
            return Ok(self.state.arena.alloc_slice_fill_iter(row));
        }
        // Python doesn't lock rows that fail the condition, so all rows are tested before any is locked.
        let latest = self.context.read_latest(search.index.table, mode)?;
        let mut rows = bumpalo::collections::Vec::new_in(self.state.arena);
        for key in keys {
            let row = self.find(&latest, &search.index, key)?.ok_or(Declined::GapLock)?;
            self.load(search.first_register, search.width, row.data);
            for filter in &search.filters {
                require(passes(Test::True, self.evaluate(filter)?)?, Declined::GapLock)?;
            }
            rows.push(row);
        }
        rows.sort_by_key(|row| row.key);
        for &row in &rows {
            self.lock_found_row(&search.primary_key, row, mode, search.may_wait)?;
        }
        Ok(rows.into_bump_slice())
    }

    /// Locks a row that was read without a lock, and declines if it has changed since.
    pub fn lock_found_row(&mut self, primary: &Index, row: StoredRow<'a>, mode: Mode, may_wait: bool) -> Attempt<()> {
        let key = self.extract_key(primary, self.state.decode(row.data))?;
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
