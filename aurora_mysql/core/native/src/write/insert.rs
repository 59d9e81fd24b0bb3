//! Runs INSERT, REPLACE and ON DUPLICATE KEY UPDATE.

use super::description::{Assignment, DefaultValue};
use super::ids::read_id;
use super::keys::Claims;
use super::request::Request;
use super::values::{is_default, is_forbidden_null};
use super::{Input, Outcome, Writer, is_same, unless_skipped};
use crate::context::panics::inject;
use crate::locks::mode::Mode;
use crate::locks::name::Name;
use crate::transaction::programs::{Event, Timing};
use crate::values::{Row, Value};

/// A complete row. Its hidden key is NULL until it is written.
#[derive(Clone, Copy)]
pub struct NewRow<'a> {
    pub values: Row<'a>,
    /// The id that was generated for the row.
    pub generated_id: Option<i128>,
}

impl<'a> Writer<'a> {
    /// Inserts the rows of VALUES with one list of literals.
    pub async fn insert_values(&mut self, literals: Input<'a>) -> Outcome {
        for assignments in &self.plan.rules.new_rows {
            self.insert(assignments, literals).await?;
        }
        Ok(())
    }

    pub async fn insert(&mut self, assignments: &'a [Assignment], input: Input<'a>) -> Outcome {
        let mut outcome = unless_skipped(self.build(assignments, input).await)?;
        if let Some(row) = outcome {
            // As in MySQL, what the BEFORE triggers wrote stays even if IGNORE skips the row.
            let mark = self.mark_writes();
            let written = self.add(row, input).await;
            outcome = unless_skipped(self.undo_if_skipped(mark, written))?.and(outcome);
        }
        self.progress.duplicates += u64::from(outcome.is_none());
        Ok(())
    }

    pub async fn build(&mut self, assignments: &'a [Assignment], input: Input<'a>) -> Outcome<NewRow<'a>> {
        self.pace().await?;
        self.progress.rows += 1;
        let (table, rules) = (self.table, &self.plan.rules);
        // A schema change that has locked the table relies on its counter standing still.
        self.lock_table(table.identity.id, Mode::Exclusive).await?;
        let row = self.arena.alloc_slice_copy(self.initial.get_or_insert_with(|| self.state.decode(&table.initial)));
        let has_trigger = self.has_trigger(Timing::Before, Event::Insert);
        for is_computed in [false, true] {
            for &at in &rules.omitted {
                match table.columns[at].default {
                    DefaultValue::Missing if !is_computed => self.assign_default(at, row, Event::Insert).await?,
                    DefaultValue::Computed(_) if is_computed => {
                        self.assign_default(at, row, Event::Insert).await?;
                        if !has_trigger && !rules.checks_nulls_last && is_forbidden_null(table, at, row) {
                            row[at] = self.replace_null(at).await?;
                        }
                    }
                    _ => {}
                }
            }
            if !is_computed {
                self.assign(assignments, (input, input), row, Event::Insert).await?;
                // As in MySQL, a default sees generated columns as they are before any default expression.
                let reads_generated = |&at: &usize| match &table.columns[at].default {
                    DefaultValue::Computed(expr) => {
                        expr.columns.iter().any(|&at| table.columns[at].generated.is_some())
                    }
                    _ => false,
                };
                if rules.omitted.iter().any(reads_generated) {
                    self.generate(table, row, true).await?;
                }
            }
        }
        let auto = table.auto_increment.map(|(at, _)| at).filter(|_| !rules.checks_nulls_last);
        let mut needs_id = auto.is_some_and(|at| rules.omitted.contains(&at));
        needs_id = self.clear_id(auto, row, needs_id);
        if has_trigger {
            self.generate(table, row, true).await?;
            let changed = self.fire(Timing::Before, Event::Insert, &[], self.arena.alloc_slice_copy(row)).await?;
            row.copy_from_slice(changed);
            let defaulted =
                assignments.iter().filter(|one| is_default(&input.choose(one).source, input)).map(|one| &one.position);
            for &at in rules.omitted.iter().chain(defaulted) {
                if matches!(table.columns[at].default, DefaultValue::Missing) && is_forbidden_null(table, at, row) {
                    row[at] = self.ask_for_default(at, row).await?;
                }
            }
            // The trigger may set the id, or clear it to have one generated.
            needs_id = self.clear_id(auto, row, needs_id);
        }
        self.enforce_not_null(row).await?;
        self.generate(table, row, false).await?;
        if !table.checks.is_empty() {
            self.check(table, self.arena.alloc_slice_copy(row), None).await?;
        }
        // Generated columns and checks can't read the id, and a row that they reject uses none.
        let mut generated_id = None;
        match table.auto_increment {
            Some((at, _)) if needs_id => {
                let id = *generated_id.insert(self.generate_id().await?);
                row[at] = match self.convert(table, at, Value::Int(id), false)? {
                    Some(stored) => stored,
                    None => {
                        self.ask_for_value(Request::StoreId { value: id, number: self.progress.rows }, table).await?
                    }
                };
            }
            Some((at, _)) if read_id(row[at]) != 0 => {
                self.check_id(at, row[at]).await?;
                self.progress.last_id = read_id(row[at]);
            }
            _ => {}
        }
        Ok(NewRow { values: row, generated_id })
    }

    /// Returns whether the row needs an id, and gives it 0 for now. Zero asks for an id only if `zero_counts`.
    fn clear_id(&self, auto: Option<usize>, row: &mut [Value<'a>], zero_counts: bool) -> bool {
        let Some(at) = auto else { return false };
        let is_zero = matches!(row[at], Value::Int(0) | Value::Float(0.0));
        let needs_id = row[at].is_null() || (is_zero && (zero_counts || self.plan.rules.zero_generates_id));
        if needs_id {
            row[at] = Value::Int(0);
        }
        needs_id
    }

    /// Locks a row's unique values up to the first that another row has. Returns that row, and the number of the index.
    async fn find_conflict(&mut self, row: Row<'a>, claims: &mut Claims) -> Outcome<Option<(usize, Row<'a>)>> {
        let (table, rules) = (self.table, &self.plan.rules);
        let mode = if rules.is_replace || rules.assignments.is_some() { Mode::Exclusive } else { Mode::Shared };
        for (number, unique) in table.unique.iter().enumerate() {
            for &values in self.list_unique_values(unique, row) {
                if let Some(existing) = self.claim(table, unique, values, mode, claims).await? {
                    return Ok(Some((number, existing)));
                }
            }
        }
        Ok(None)
    }

    /// Writes a complete row, or deals with the rows that are in its way.
    pub async fn add(&mut self, new: NewRow<'a>, input: Input<'a>) -> Outcome {
        let (table, rules, mut row) = (self.table, &self.plan.rules, new.values);
        inject("a write", row);
        let (mut claims, mut has_deleted) = (Claims::new(), false);
        let mut is_update = false;
        self.lock_table(table.identity.id, Mode::Exclusive).await?;
        loop {
            while let Some((number, existing)) = self.find_conflict(row, &mut claims).await? {
                // A generated id that is a duplicate neither replaces a row nor serves the next one.
                let parts = table.unique.get(number).map(|unique| &unique.key.parts[..]);
                let is_on_id =
                    matches!((parts, table.auto_increment), (Some([only]), Some((at, _))) if only.position == at);
                if !rules.is_replace || (is_on_id && new.generated_id.is_some()) {
                    new.generated_id.filter(|_| !is_on_id).inspect(|&id| self.progress.ids.give_back(id));
                    return match &rules.assignments {
                        Some(assignments) => self.update_duplicate(assignments, input, existing, row).await,
                        None => Err(self.refuse(Request::RefuseDuplicate { number, row }, table).await),
                    };
                }
                self.check_replaced(table, existing).await?;
                let is_unnoticed = table.children.is_empty() && table.triggers.iter().all(|one| one.1 != Event::Delete);
                if is_unnoticed && number + 1 == table.unique.len() && is_same(&row[..table.columns.len()], existing) {
                    return self.replace_identical(existing).await;
                }
                self.delete_row(existing).await?;
                is_update = is_unnoticed
                    || table.identity.key.parts.iter().all(|part| existing[part.position] == row[part.position]);
                let progress = &mut self.progress;
                (progress.affected, progress.deleted) = (progress.affected + 1, progress.deleted + 1);
                (progress.duplicates, has_deleted) = (progress.duplicates + 1, true);
            }
            if !rules.checks_parents_last {
                let outcome = self.require_parents(table, row, None, None).await;
                new.generated_id.filter(|_| outcome.is_err()).inspect(|&id| self.progress.ids.give_back(id));
                outcome?;
            }
            if table.has_hidden_key && row[table.columns.len()].is_null() {
                row = self.add_hidden_key(row).await?;
            }
            let Some(insertion) = self.try_write(table, None, Some(row)).await? else { break };
            // After REPLACE has deleted a row, the locks on the new row's values also cover that deletion.
            claims.retain(|_| !has_deleted);
            self.wait_for_gaps(insertion, &mut claims).await?;
        }
        if is_update {
            // A replica keeps its own columns and children of a row that REPLACE has overwritten.
            self.context.transaction().writes.history.join_as_update(table.identity.id);
        }
        if let (Some((at, _)), None) = (table.auto_increment, new.generated_id) {
            self.skip_past(read_id(row[at])).await?;
        }
        self.fire(Timing::After, Event::Insert, &[], row).await?;
        self.progress.affected += 1;
        if let (Some((at, _)), Some(_), 0) = (table.auto_increment, new.generated_id, self.progress.first_id) {
            self.progress.first_id = read_id(row[at]) as u64;
        }
        Ok(())
    }

    async fn add_hidden_key(&mut self, row: Row<'a>) -> Outcome<Row<'a>> {
        let (id, key, row) =
            (self.table.identity.id, self.generate_hidden_key().await?, self.arena.alloc_slice_copy(row));
        self.lock(id, &Name::of_key(id, None, [key]), Mode::Exclusive).await?;
        row[self.table.columns.len()] = key;
        Ok(row)
    }

    /// Replaces a row with itself, which MySQL counts as one inserted row.
    async fn replace_identical(&mut self, row: Row<'a>) -> Outcome {
        let view_lsn = self.context.transaction().view_lsn;
        // Only a write shows the row to a read view that is older than the row.
        if view_lsn.is_some_and(|lsn| lsn != self.context.get_visible_lsn())
            && self.ask_for_value(Request::HasStaleView, self.table).await? == Value::Int(1)
        {
            self.write(self.table, Some(row), Some(row)).await?;
        }
        self.fire(Timing::After, Event::Insert, &[], row).await?;
        self.progress.affected += 1;
        Ok(())
    }

    async fn update_duplicate(
        &mut self,
        assignments: &'a [Assignment],
        input: Input<'a>,
        old: Row<'a>,
        proposed: Row<'a>,
    ) -> Outcome {
        let old = self.compute_virtual(old).await?;
        let extras = input.values.get(self.plan.rules.start..).unwrap_or_default();
        let new =
            self.apply(assignments, input, old, &[&proposed[..self.table.columns.len()], extras].concat()).await?;
        self.progress.duplicates += 1;
        if is_same(old, self.replace(old, new).await?) {
            self.progress.unchanged += 1;
            return Ok(());
        }
        self.progress.affected += 2;
        self.progress.last_id = self.table.auto_increment.map_or(0, |(at, _)| read_id(new[at]));
        Ok(())
    }
}
