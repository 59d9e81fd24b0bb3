//! Updates and deletes rows that the statement has found and locked.

use std::collections::BTreeSet;

use super::description::{Assignment, Table};
use super::ids::read_id;
use super::keys::{Claims, changes_indexes, encode_identity, name_values};
use super::request::Request;
use super::{Input, Outcome, Writer, is_same, unless_skipped};
use crate::locks::mode::Mode;
use crate::transaction::programs::{Event, Timing};
use crate::values::{Row, Value, encode_values};

impl<'a> Writer<'a> {
    /// Returns the table's row of an input row, as earlier rows with their cascades and triggers have left it.
    ///
    /// Returns `None` if it is gone, has occurred before, or is an outer join's row of NULLs.
    async fn find_target(&mut self, input: Input<'a>) -> Outcome<Option<Row<'a>>> {
        self.pace().await?;
        self.progress.rows += 1;
        let table = self.table;
        let row = &input.values[self.plan.rules.start..][..table.columns.len() + usize::from(table.has_hidden_key)];
        if table.identity.key.parts.iter().any(|part| row[part.position].is_null()) {
            return Ok(None);
        }
        self.lock_table(table.identity.id, Mode::Exclusive).await?;
        let key = encode_identity(&table.identity, self.identify(table, &table.identity.key, row).await?);
        let current = self.find_current(&key, row)?;
        Ok(current.filter(|_| !self.plan.rules.has_repeated_rows || self.progress.visited.insert(key)))
    }

    /// Returns the transaction's version of the locked row with this key, or `None` if the transaction has removed it.
    fn find_current(&mut self, key: &[u8], row: Row<'a>) -> Outcome<Option<Row<'a>>> {
        Ok(self.find_own(key)?.unwrap_or(Some(row)))
    }

    /// Reads a locked row again. A trigger or a stored function may have changed its parent.
    async fn refresh(&mut self, row: Row<'a>) -> Outcome<Option<Row<'a>>> {
        let table = self.table;
        if (self.exchange.is_none() && self.context.caller.is_none()) || table.parents.is_empty() {
            return Ok(Some(row));
        }
        let key = encode_identity(&table.identity, self.identify(table, &table.identity.key, row).await?);
        match self.find_current(&key, row)? {
            Some(current) => Ok(Some(self.compute_virtual(current).await?)),
            None => Ok(None),
        }
    }

    /// Returns the row as it is stored, unless it is skipped.
    pub async fn update(&mut self, input: Input<'a>) -> Outcome<Option<Row<'a>>> {
        let Some(old) = self.find_target(input).await? else { return Ok(None) };
        let old = self.compute_virtual(old).await?;
        self.progress.matched += 1;
        let stored = unless_skipped(self.update_target(input, old).await)?;
        self.progress.affected += u64::from(stored.is_some_and(|stored| !is_same(old, stored)));
        Ok(stored)
    }

    async fn update_target(&mut self, input: Input<'a>, old: Row<'a>) -> Outcome<Row<'a>> {
        let rules = &self.plan.rules;
        let new = self.apply(rules.assignments.as_deref().unwrap_or_default(), input, old, &[]).await?;
        let is_outside = |&(_, &at): &(usize, &usize)| matches!(input.values[at], Value::Null | Value::Int(0));
        if let Some((number, _)) = rules.view_checks.iter().enumerate().find(is_outside).filter(|_| !is_same(old, new))
        {
            return Err(self.refuse(Request::RefuseOutsideView { number }, self.table).await);
        }
        self.replace(old, new).await
    }

    /// Returns `old` after assignments, whose expressions read its columns and then `others`.
    pub(super) async fn apply(
        &mut self,
        assignments: &'a [Assignment],
        input: Input<'a>,
        old: Row<'a>,
        others: &[Value<'a>],
    ) -> Outcome<Row<'a>> {
        let width = self.table.columns.len();
        let row = self.arena.alloc_slice_fill_with(width + others.len(), |at| {
            *old[..width].get(at).unwrap_or_else(|| &others[at - width])
        });
        self.assign(assignments, (input, self.literals), row, Event::Update).await?;
        let new = self.arena.alloc_slice_copy(old);
        new[..width].copy_from_slice(&row[..width]);
        if !is_same(old, new) {
            self.stamp(assignments, new)?;
        }
        Ok(new)
    }

    /// Replaces the locked row `old`, with triggers and generated columns. Returns the row as it is stored.
    pub async fn replace(&mut self, mut old: Row<'a>, new: Row<'a>) -> Outcome<Row<'a>> {
        let (table, new) = (self.table, self.arena.alloc_slice_copy(new));
        if self.has_trigger(Timing::Before, Event::Update) {
            self.generate(table, new, true).await?;
            let changed = self.fire(Timing::Before, Event::Update, old, self.arena.alloc_slice_copy(new)).await?;
            new.copy_from_slice(changed);
            self.enforce_not_null(new).await?;
        } else if self.plan.rules.checks_nulls_last {
            self.enforce_not_null(new).await?;
        }
        let current = if is_same(old, new) { Some(old) } else { self.refresh(old).await? };
        if let Some(current) = current {
            // As in InnoDB, the columns that the statement doesn't change keep what a cascade has given them.
            for ((new, old), current) in new.iter_mut().zip(old).zip(current) {
                if new.is_identical(old) {
                    *new = *current;
                }
            }
            old = current;
        }
        if !is_same(old, new) || self.has_trigger(Timing::Before, Event::Update) {
            self.generate(table, new, false).await?;
        }
        if !is_same(old, new) {
            let mark = self.mark_writes();
            let mut outcome = self.overwrite(old, new).await;
            if outcome.is_ok() && current.is_none() {
                // A cascade had removed the row, so even its unchanged references may have lost their parents.
                outcome = self.require_parents(table, new, None, None).await;
            }
            self.undo_if_skipped(mark, outcome)?;
        } else if self.plan.rules.writes_unchanged_rows {
            self.try_write(table, Some(old), Some(old)).await?;
        }
        self.fire(Timing::After, Event::Update, old, new).await
    }

    /// Writes `new` in place of the locked row `old`. This enforces the constraints, but fires no trigger.
    pub async fn overwrite(&mut self, old: Row<'a>, new: Row<'a>) -> Outcome {
        let (table, mut claims) = (self.table, Claims::new());
        self.lock_table(table.identity.id, Mode::Exclusive).await?;
        while changes_indexes(table, old, new) {
            if let Some(number) = self.find_duplicate(table, old, new, Mode::Shared, &mut claims).await? {
                return Err(self.refuse(Request::RefuseDuplicate { number, row: new }, table).await);
            }
            let find = || {
                self.context.find_blocked_insertion(table.identity.id, &encode_values(new), Some(&encode_values(old)))
            };
            let Some(insertion) = (!claims.is_empty()).then(find).flatten() else { break };
            self.wait_for_gaps(insertion, &mut claims).await?;
        }
        self.check(table, new, None).await?;
        self.require_parents(table, new, Some(old), None).await?;
        self.write_with_cascades(old, Some(new)).await?;
        match table.auto_increment {
            Some((at, _)) if old[at] == new[at] => Ok(()),
            // As in MySQL, an upsert keeps its reserved ids unless it has just used one of them.
            Some((at, _)) if read_id(new[at]) < self.progress.ids.end => self.skip_past(read_id(new[at])).await,
            Some((at, _)) => self.raise_counter(read_id(new[at])).await,
            None => Ok(()),
        }
    }

    /// Claims the unique values in which `new` differs from `old`. Returns the number of an index where one is taken.
    pub(super) async fn find_duplicate(
        &mut self,
        table: &'a Table,
        old: Row<'a>,
        new: Row<'a>,
        mode: Mode,
        claims: &mut Claims,
    ) -> Outcome<Option<usize>> {
        for (number, unique) in table.unique.iter().enumerate() {
            let (before, after) = (self.pick_key(&unique.key, old), self.pick_key(&unique.key, new));
            if before == after || after.contains(&Value::Null) {
                continue;
            }
            // A value that the row keeps is not claimed. Earlier releases may have given it to other rows too.
            let mut kept = BTreeSet::new();
            for &values in self.list_unique_values(unique, old) {
                kept.insert(name_values(table, unique, self.normalize(table, &unique.key, values).await?));
            }
            for &values in self.list_unique_values(unique, new) {
                let stays =
                    kept.contains(&name_values(table, unique, self.normalize(table, &unique.key, values).await?));
                if !stays && self.claim(table, unique, values, mode, claims).await?.is_some() {
                    return Ok(Some(number));
                }
            }
        }
        Ok(None)
    }

    pub async fn delete(&mut self, input: Input<'a>) -> Outcome {
        if let Some(old) = self.find_target(input).await? {
            self.progress.affected += u64::from(unless_skipped(self.delete_row(old).await)?.is_some());
        }
        Ok(())
    }

    /// Deletes a locked row. If IGNORE skips it, the writes of its BEFORE triggers stay, as in MySQL.
    pub(super) async fn delete_row(&mut self, old: Row<'a>) -> Outcome {
        let old = if self.table.triggers.is_empty() { old } else { self.compute_virtual(old).await? };
        self.fire(Timing::Before, Event::Delete, old, &[]).await?;
        let (current, mark) = (self.refresh(old).await?.unwrap_or(old), self.mark_writes());
        let outcome = self.write_with_cascades(current, None).await;
        self.undo_if_skipped(mark, outcome)?;
        self.fire(Timing::After, Event::Delete, old, &[]).await.map(|_| ())
    }

    /// Deletes a locked row without regard to its children, which the caller passes to `cascade_deletion` later.
    pub async fn remove(&mut self, input: Input<'a>) -> Outcome {
        match self.find_target(input).await? {
            Some(old) => self.write(self.table, Some(old), None).await,
            None => Ok(()),
        }
    }
}
