//! Runs INSERT. AUTO_INCREMENT values are reserved last, because a declined statement can't always return them.

use bumpalo::collections::Vec as ArenaVec;

use super::Row;
use super::access::StoredRow;
use super::command::{Insert, Target};
use super::machine::Execution;
use super::plan::Expr;
use super::ranges::encode_key;
use crate::context::{Attempt, Declined, Written, require};
use crate::locks::mode::Mode::Exclusive;
use crate::transaction::write_set::RowChange;
use crate::value::Value;

/// The keys of the statement's earlier rows, each with the number of its unique index, or `None` for the primary key.
type ClaimedKeys<'a> = ArenaVec<'a, (Option<usize>, Row<'a>)>;

fn read_id(value: Value) -> Attempt<u64> {
    let Value::Int(id @ 1..) = value else { return Err(Declined::Value) };
    id.try_into().map_err(|_| Declined::Value)
}

impl<'a> Execution<'a, '_> {
    pub fn insert(&mut self, target: &'a Target, insert: &'a Insert) -> Attempt<Written> {
        let (arena, table) = (self.state.arena, target.primary_key.table);
        let rows =
            arena.alloc_slice_try_fill_iter(insert.rows.iter().map(|row| self.build_row(target, insert, row)))?;
        let find_missing_id = |row: &[Value]| insert.auto_position.filter(|&at| row[at].is_null());
        let generated = find_missing_id(rows[0]);
        require(rows.iter().all(|row| find_missing_id(row) == generated), Declined::Value)?;

        let mut claimed = ArenaVec::new_in(arena);
        for row in rows.iter() {
            if let Some(existing) = self.claim_keys(target, row, &mut claimed, insert.on_duplicate.is_some())? {
                return self.update_duplicate(target, insert, existing, row);
            }
            target.parents.iter().try_for_each(|parent| self.lock_parent(parent, row))?;
        }
        let count = rows.len() as u64;
        let mut written = Written { affected_rows: count, ..Written::default() };
        if let Some(position) = generated {
            written.insert_id = self.number_rows(target, position, rows)?;
            written.last_insert_id = Some(written.insert_id);
        }
        for row in rows.iter() {
            if let (Some(position), None) = (insert.auto_position, generated) {
                written.insert_id = read_id(row[position])?;
                self.context.record_id(table, written.insert_id)?;
            }
            let key = encode_key(&target.primary_key, self.extract_key(&target.primary_key, row)?)?;
            let after = self.encode_row(row)?;
            self.context.check_no_gap_locks(table, &after, None)?;
            let change = RowChange { before: None, row: after, is_deleted: false };
            self.context.write(table, &key, change)?;
        }
        if count > 1 {
            written.info = format!("Records: {count}  Duplicates: 0  Warnings: 0");
        }
        Ok(written)
    }

    /// Returns the stored values of a row, with NULL for an id that must be generated.
    fn build_row(&mut self, target: &'a Target, insert: &Insert, exprs: &'a [Expr]) -> Attempt<&'a mut [Value<'a>]> {
        let row = self.state.arena.alloc_slice_try_fill_with(exprs.len(), |at| {
            let value = self.evaluate(&exprs[at])?;
            let is_missing = value.is_null() || (insert.zero_generates_id && value == Value::Int(0));
            if is_missing && insert.auto_position == Some(at) {
                Ok(Value::Null)
            } else {
                self.convert(&target.columns[at], value)
            }
        })?;
        if let Some(position) = insert.auto_position.filter(|&at| !row[at].is_null()) {
            read_id(row[position])?;
        }
        self.check_row(target, row)?;
        Ok(row)
    }

    /// Locks a row's primary and unique keys, up to the first one that another row has, and returns that row.
    fn claim_keys(
        &mut self,
        target: &Target,
        row: &[Value<'a>],
        claimed: &mut ClaimedKeys<'a>,
        is_upsert: bool,
    ) -> Attempt<Option<StoredRow<'a>>> {
        for number in std::iter::once(None).chain((0..target.unique_keys.len()).map(Some)) {
            let unique = number.map(|number| &target.unique_keys[number]);
            let key = self.extract_key(unique.map_or(&target.primary_key, |(_, index)| index), row)?;
            if key.contains(&Value::Null) {
                continue;
            }
            require(!claimed.contains(&(number, key)), Declined::Constraint)?;
            claimed.push((number, key));
            let existing = match unique {
                Some((name, index)) => self.lock_unique_value(name, index, key, is_upsert)?,
                None => self.lock_key(&target.primary_key, key, Exclusive, is_upsert)?,
            };
            if existing.is_some() {
                return Ok(existing);
            }
        }
        Ok(None)
    }

    /// Generates and locks the rows' ids, and returns the first.
    fn number_rows(&mut self, target: &Target, position: usize, rows: &mut [&mut [Value<'a>]]) -> Attempt<u64> {
        let table = target.primary_key.table;
        let first = self.context.generate_ids(table, rows.len() as u64)?;
        for (row, id) in rows.iter_mut().zip(i128::from(first)..) {
            row[position] = self.convert(&target.columns[position], Value::Int(id))?;
            require(
                self.lock_key(&target.primary_key, &[row[position]], Exclusive, false)?.is_none(),
                Declined::Constraint,
            )?;
        }
        Ok(first)
    }

    fn update_duplicate(
        &mut self,
        target: &'a Target,
        insert: &'a Insert,
        existing: StoredRow<'a>,
        proposed: &[Value<'a>],
    ) -> Attempt<Written> {
        let (first_register, assignments) = insert.on_duplicate.as_ref().ok_or(Declined::Constraint)?;
        self.lock_found_row(&target.primary_key, existing, Exclusive, true)?;
        self.state.set_registers(*first_register, proposed);
        let has_changed = self.update_row(target, existing, assignments)?;
        let affected_rows = if has_changed { 2 } else { self.context.flags().counts_found_rows.into() };
        let mut written = Written { affected_rows, ..Written::default() };
        if let Some(position) = insert.auto_position {
            if has_changed {
                written.insert_id = read_id(self.state.registers[target.first_register + position])?;
            }
            if proposed[position].is_null() {
                // As in InnoDB, the proposed row uses up an id.
                self.context.generate_ids(target.primary_key.table, 1)?;
            }
        }
        Ok(written)
    }
}
