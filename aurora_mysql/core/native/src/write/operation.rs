//! The operations that Python can have the writer carry out for each of some input rows.

use super::ids::read_id;
use super::insert::NewRow;
use super::keys::Claims;
use super::{Input, Outcome, Writer};
use crate::context::Declined;
use crate::locks::mode::Mode;
use crate::values::{Row, Value};

/// The first four take the input rows of the plan. The others take stored rows, unless they say otherwise.
#[derive(Clone, Copy, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Insert,
    InsertValues,
    Update,
    Delete,
    /// Returns the complete row that `Insert` would write.
    Build,
    /// Writes a complete row.
    Add,
    /// Takes a locked row followed by its new image, fires the triggers, and returns the row as it is stored.
    Replace,
    /// Takes the same, and stores the new image as it is.
    Overwrite,
    /// Deletes a locked row, whose children `Cascade` deals with later.
    Remove,
    Cascade,
    /// Takes the number of a referencing key, a row as it was, and the row that has replaced it, if any.
    ApplyKey,
    /// Takes a row, followed by the one that it has replaced, if any.
    RequireParents,
    /// Takes the number of a unique index, the label of a lock mode, and a row. Returns the row with the same values.
    Claim,
}

impl Operation {
    pub fn parse(name: &str) -> Option<Self> {
        use serde::de::value::{Error, StrDeserializer};
        serde::Deserialize::deserialize(StrDeserializer::<Error>::new(name)).ok()
    }
}

impl<'a> Writer<'a> {
    /// Returns the first of one or two stored rows, and the second.
    fn split_rows(&self, values: Row<'a>) -> Outcome<(Row<'a>, Option<Row<'a>>)> {
        let width = self.table.columns.len() + usize::from(self.table.has_hidden_key);
        let (first, second) = values.split_at_checked(width).ok_or(Declined::Value)?;
        Ok((first, (second.len() == width).then_some(second)))
    }

    pub async fn run(&mut self, operation: Operation, input: Input<'a>) -> Outcome<Option<Row<'a>>> {
        let (table, row) = (self.table, input.values);
        self.pace().await?;
        match operation {
            Operation::Insert => self.insert(&self.plan.rules.given, input).await?,
            Operation::InsertValues => self.insert_values(input).await?,
            Operation::Update => _ = self.update(input).await?,
            Operation::Delete => self.delete(input).await?,
            Operation::Build => return Ok(Some(self.build(&self.plan.rules.given, input).await?.values)),
            Operation::Add => self.add(NewRow { values: row, generated_id: None }, input).await?,
            Operation::Replace => return self.replace(&row[..row.len() / 2], &row[row.len() / 2..]).await.map(Some),
            Operation::Overwrite => self.overwrite(&row[..row.len() / 2], &row[row.len() / 2..]).await?,
            Operation::Remove => self.remove(input).await?,
            Operation::Cascade => self.cascade_deletion(row, |_| true).await?,
            Operation::ApplyKey => {
                let (old, new) = self.split_rows(row.get(1..).ok_or(Declined::Value)?)?;
                self.apply_key(read_id(row[0]) as usize, old, new).await?;
            }
            Operation::RequireParents => {
                let (new, old) = self.split_rows(row)?;
                self.require_changed_parents(table, new, old, None).await?;
            }
            Operation::Claim => {
                let [number, Value::Text(label), row @ ..] = row else { return Err(Declined::Value.into()) };
                let mode = Mode::ALL.into_iter().find(|one| one.label().as_bytes() == *label).ok_or(Declined::Value)?;
                let unique = &table.unique[read_id(*number) as usize];
                return self.claim(table, unique, self.pick_key(&unique.key, row), mode, &mut Claims::new()).await;
            }
        }
        Ok(None)
    }
}
