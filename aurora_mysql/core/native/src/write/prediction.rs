//! Predicts the rows that a statement will write, so that Python can look their keys up in batches.
//!
//! A prediction has no effects. It ignores triggers, and has NULL for each value that only Python can compute.

use super::description::{Assignment, Source};
use super::request::Request;
use super::{Input, Outcome, Writer};
use crate::values::{Row, Value, Values};

impl<'a> Writer<'a> {
    /// Returns the new rows of an INSERT's input row, one after the other.
    pub(super) async fn predict_insert(&mut self, rows: &'a [Vec<Assignment>], input: Input<'a>) -> Outcome<Row<'a>> {
        let mut values = Vec::new();
        for assignments in rows {
            let row = self.state.decode_mut(&self.table.initial);
            self.predict(assignments, (input, input), row).await?;
            values.extend_from_slice(row);
        }
        Ok(self.arena.alloc_slice_copy(&values))
    }

    pub(super) async fn predict_update(&mut self, input: Input<'a>) -> Outcome<Row<'a>> {
        let (rules, width) = (&self.plan.rules, self.table.columns.len() + usize::from(self.table.has_hidden_key));
        let row = self.arena.alloc_slice_copy(&input.values[rules.start..][..width]);
        self.predict(rules.assignments.as_deref().unwrap_or_default(), (input, self.literals), row).await?;
        Ok(row)
    }

    async fn predict(
        &mut self,
        assignments: &'a [Assignment],
        (input, literals): (Input<'a>, Input<'a>),
        row: &mut [Value<'a>],
    ) -> Outcome {
        let (table, plan) = (self.table, self.plan);
        for &Assignment { position, ref source, .. } in assignments.iter().map(|one| input.choose(one)) {
            let value = match source {
                &Source::Input(at) => input.values.get(at).copied(),
                &Source::Literal(at) => literals.values.get(at).copied(),
                &Source::Constant(at) => Values(&plan.constants).nth(at),
                Source::OneOf { .. } => None,
                Source::Default => Values(&table.initial).nth(position),
                Source::Computed(expr) => self.evaluate(expr, &plan.programs, literals.values, row)?,
            };
            row[position] = self.predict_stored(position, value).await?;
        }
        for (position, column) in table.columns.iter().enumerate() {
            if let Some(expr) = &column.generated {
                let value = self.evaluate(expr, &table.programs, &[], row)?;
                row[position] = self.predict_stored(position, value).await?;
            }
        }
        // Only keys are looked up, and the other values may be large.
        row.iter_mut().zip(&table.columns).filter(|it| !it.1.is_indexed).for_each(|it| *it.0 = Value::Null);
        Ok(())
    }

    async fn predict_stored(&mut self, position: usize, value: Option<Value<'a>>) -> Outcome<Value<'a>> {
        let (table, value) = (self.table, value.unwrap_or(Value::Null));
        match self.convert(table, position, value, false)? {
            None if table.columns[position].is_indexed => {
                self.ask_for_value(Request::PredictStored { position, value }, table).await
            }
            stored => Ok(stored.unwrap_or(Value::Null)),
        }
    }
}
