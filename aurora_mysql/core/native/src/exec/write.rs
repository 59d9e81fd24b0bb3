//! Runs UPDATE and DELETE, and checks the constraints of written rows.

use super::Row;
use super::access::StoredRow;
use super::command::{Assignments, Column, Lookup, Target};
use super::machine::{Execution, passes};
use super::plan::{Expr, LockedSearch, Test};
use crate::context::{Attempt, Declined, Written, require};
use crate::locks::mode::Mode;
use crate::store::record::Bytes;
use crate::transaction::write_set::RowChange;
use crate::value::{MAX_ROW_BYTES, Value};

impl<'a> Execution<'a, '_> {
    pub fn update(
        &mut self,
        target: &'a Target,
        search: &LockedSearch,
        assignments: &'a Assignments,
    ) -> Attempt<Written> {
        let mut keys = target.unique_keys.iter().map(|(_, index)| index).chain([&target.primary_key]);
        let assigned = || assignments.explicit.iter().chain(&assignments.automatic).map(|(position, _)| *position);
        let changes_keys = keys.any(|index| index.parts.iter().any(|part| assigned().any(|at| at == part.position)));
        let rows = self.lock_rows(search, !changes_keys)?;
        let (matched, mut changed) = (rows.len() as u64, 0);
        for &row in rows {
            changed += u64::from(self.update_row(target, row, assignments)?);
        }
        Ok(Written {
            affected_rows: if self.context.flags().counts_found_rows { matched } else { changed },
            info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: 0"),
            ..Written::default()
        })
    }

    pub fn delete(&mut self, search: &LockedSearch, children: &[Lookup]) -> Attempt<Written> {
        let children = if self.context.flags().checks_foreign_keys { children } else { &[] };
        let rows = self.lock_rows(search, false)?;
        for row in rows {
            // No child can appear meanwhile, because its writer would have to lock this row.
            for child in children {
                if let Some(key) = self.extract_reference(child, self.state.decode(row.data))? {
                    let latest = self.context.read_latest(child.index.table, Mode::Shared)?;
                    require(self.find(&latest, &child.index, key)?.is_none(), Declined::Constraint)?;
                }
            }
            let data = Bytes::from(row.data);
            let change = RowChange { before: Some(data.clone()), row: data, is_deleted: true };
            self.context.write(search.index.table, row.key, change)?;
        }
        Ok(Written { affected_rows: rows.len() as u64, ..Written::default() })
    }

    /// Applies assignments to a locked row, and returns true if that changed it.
    pub fn update_row(
        &mut self,
        target: &'a Target,
        row: StoredRow<'a>,
        assignments: &'a Assignments,
    ) -> Attempt<bool> {
        let (table, old) = (target.primary_key.table, self.state.decode(row.data));
        self.state.set_registers(target.first_register, old);
        if self.assign(target, &assignments.explicit)?.iter().zip(old).all(|(new, old)| new.is_identical(old)) {
            return Ok(false);
        }
        let new = &*self.state.arena.alloc_slice_copy(self.assign(target, &assignments.automatic)?);
        let has_changed = |position: usize| !old[position].is_identical(&new[position]);
        let changes_any =
            |test: fn(&Column) -> bool| (0..old.len()).any(|at| test(&target.columns[at]) && has_changed(at));
        require(!changes_any(|column| column.is_fixed), Declined::Constraint)?;
        for (name, index) in &target.unique_keys {
            if index.parts.iter().any(|part| has_changed(part.position)) {
                let key = self.extract_key(index, new)?;
                let is_free = key.contains(&Value::Null) || self.lock_unique_value(name, index, key, false)?.is_none();
                require(is_free, Declined::Constraint)?;
            }
        }
        self.check_row(target, new)?;
        for parent in target.parents.iter().filter(|parent| parent.positions.iter().copied().any(has_changed)) {
            self.lock_parent(parent, new)?;
        }
        let after = self.encode_row(new)?;
        if changes_any(|column| column.is_indexed) {
            self.context.check_no_gap_locks(table, &after, Some(row.data))?;
        }
        let change = RowChange { before: Some(row.data.into()), row: after, is_deleted: false };
        self.context.write(table, row.key, change)?;
        Ok(true)
    }

    /// Changes the row in the target's registers, so that each assignment sees the earlier ones, and returns it.
    fn assign(&mut self, target: &Target, assignments: &'a [(usize, Expr)]) -> Attempt<&[Value<'a>]> {
        for (position, expr) in assignments {
            let value = self.evaluate(expr)?;
            self.state.registers[target.first_register + position] = self.convert(&target.columns[*position], value)?;
        }
        Ok(&self.state.registers[target.first_register..][..target.columns.len()])
    }

    pub fn convert(&self, column: &Column, value: Value<'a>) -> Attempt<Value<'a>> {
        match value {
            Value::Null => require(column.is_nullable, Declined::Constraint).map(|()| value),
            _ => column.storage.convert(value, self.state.arena).ok_or(Declined::Value),
        }
    }

    pub fn encode_row(&mut self, row: &[Value]) -> Attempt<Bytes> {
        let mut data = Vec::with_capacity(256);
        for &value in row {
            self.state.charge_for(value)?;
            value.write(&mut data);
        }
        require(data.len() <= MAX_ROW_BYTES, Declined::Value)?;
        Ok(data.into())
    }

    /// Declines if a CHECK constraint is false.
    pub fn check_row(&mut self, target: &'a Target, row: &[Value<'a>]) -> Attempt<()> {
        self.state.set_registers(target.first_register, row);
        target
            .checks
            .iter()
            .try_for_each(|check| require(!passes(Test::False, self.evaluate(check)?)?, Declined::Constraint))
    }

    pub fn lock_parent(&mut self, parent: &Lookup, row: &[Value<'a>]) -> Attempt<()> {
        if self.context.flags().checks_foreign_keys
            && let Some(key) = self.extract_reference(parent, row)?
        {
            self.lock_key(&parent.index, key, Mode::Shared, true)?.ok_or(Declined::Constraint)?;
        }
        Ok(())
    }

    /// Returns the normalized values of a foreign key, or `None` if one is NULL.
    fn extract_reference(&mut self, lookup: &Lookup, row: &[Value<'a>]) -> Attempt<Option<Row<'a>>> {
        let (arena, parts) = (self.state.arena, lookup.index.parts.iter().zip(&lookup.positions));
        let key = arena.alloc_slice_try_fill_iter(parts.map(|(part, &at)| self.state.normalize(part, row[at])))?;
        Ok((!key.contains(&Value::Null)).then_some(key))
    }
}
