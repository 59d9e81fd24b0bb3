//! The steps of PostgreSQL's writes that differ from MySQL's, for statements that the core runs by itself.

use super::description::Action;
use super::insert::NewRow;
use super::keys::{Claims, encode_identity, name_values};
use super::{Input, Mark, Outcome, Writer};
use crate::context::Declined;
use crate::locks::mode::Mode;
use crate::locks::name::Name;
use crate::values::{Row, Value};

impl<'a> Writer<'a> {
    /// Declines unless the session may write the table, even if the statement has no rows.
    pub async fn lock_own_table(&mut self) -> Outcome {
        self.lock_table(self.table.identity.id, Mode::Exclusive).await.map(drop)
    }

    /// Builds a row whose values at `defaults` stand for DEFAULT. If `id` is among them, it is the counter's next value.
    pub async fn build_numbered(
        &mut self,
        values: Row<'a>,
        defaults: &[usize],
        id: Option<usize>,
    ) -> Outcome<NewRow<'a>> {
        let (values, mut generated_id) = (self.arena.alloc_slice_copy(values), None);
        let marks = self.arena.alloc_slice_fill_copy(values.len(), Mark::Plain);
        for &at in defaults {
            if id == Some(at) {
                let number = self.context.generate_ids(self.table.identity.id, 1, self.plan.rules.uses_sequence);
                let number = number.filter(|&number| self.plan.rules.sequence_maximum.is_none_or(|max| number <= max));
                values[at] = Value::Int(*generated_id.insert(number.ok_or(Declined::InstanceState)?.into()));
            } else {
                marks[at] = Mark::Default;
            }
        }
        let built = self.build(&self.plan.rules.given, Input { values, marks, number: 0 }).await?;
        Ok(NewRow { generated_id, ..built })
    }

    /// Locks a row's values in some unique indexes, and returns the first row that has one of them.
    ///
    /// That row stays locked in `mode`, unless this is `Shared`, which stands for DO NOTHING.
    pub async fn find_arbiter_row(&mut self, row: Row<'a>, arbiters: &[usize], mode: Mode) -> Outcome<Option<Row<'a>>> {
        let (table, mark) =
            (self.table, (mode == Mode::Shared && !arbiters.is_empty()).then(|| self.context.mark_locks()));
        for (at, &number) in arbiters.iter().enumerate() {
            let unique = &table.unique[number];
            let values = self.pick_key(&unique.key, row);
            if let Some(existing) = self.claim(table, unique, values, mode, &mut Claims::new()).await? {
                if let Some(mark) = mark {
                    self.context.release_row_locks(mark);
                    self.release_earlier_claims(row, &arbiters[..=at], existing).await?;
                }
                return Ok(Some(existing));
            }
        }
        Ok(None)
    }

    /// Releases the locks that a skipped row has from the attempts before a wait. The last of `arbiters` has found `existing`.
    async fn release_earlier_claims(&mut self, row: Row<'a>, mut arbiters: &[usize], existing: Row<'a>) -> Outcome {
        let (table, identity) = (self.table, &self.table.identity);
        let key = self.identify(table, &identity.key, existing).await?;
        if self.find_own(&encode_identity(identity, key))?.is_some() {
            // An earlier row of the statement may be the one in the way, and needs its locks.
            arbiters = &arbiters[..arbiters.len() - 1];
        } else {
            self.context.release_statement_lock(&Name::of_key(identity.id, None, key.iter().copied()));
        }
        for unique in arbiters.iter().map(|&number| &table.unique[number]) {
            let values = self.pick_key(&unique.key, row);
            if !values.contains(&Value::Null) {
                let normalized = self.normalize(table, &unique.key, values).await?;
                self.context.release_statement_lock(&name_values(table, unique, normalized));
            }
        }
        Ok(())
    }

    /// Deletes locked rows, and then deals with their children, so that a row can go together with its children.
    ///
    /// All checks precede the actions. If a check finds a child, the order of the keys matters, and the core declines.
    pub async fn delete_all(&mut self, rows: &[Row<'a>]) -> Outcome {
        for &values in rows {
            self.remove(Input { values, ..Input::default() }).await?;
        }
        for &row in rows {
            self.cascade_deletion(row, |key| key.on_delete == Action::Restrict).await?;
        }
        for &row in rows {
            self.cascade_deletion(row, |key| key.on_delete != Action::Restrict).await?;
        }
        Ok(())
    }
}
