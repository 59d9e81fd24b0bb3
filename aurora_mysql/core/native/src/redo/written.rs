//! Converts the changes in write sets to the rows of one change of a redo record.

use crate::transaction::write_set::RowChange;
use crate::values::rows::RowSetBuilder;
use crate::values::{Value, Values};

#[derive(Default)]
pub struct WrittenRows {
    pub upserts: RowSetBuilder,
    /// For each upsert, the positions and old values of the columns that differ. It is absent for a new row.
    pub old_values: RowSetBuilder,
    pub has_updates: bool,
    pub deleted: RowSetBuilder,
    /// The transactions of the deleted rows and of the upserts, as little-endian numbers of 16 bits.
    pub transactions: [Vec<u8>; 2],
}

impl WrittenRows {
    pub fn len(&self) -> usize {
        self.upserts.len() + self.deleted.len()
    }

    /// Adds a change, and returns false if it has no effect.
    pub fn add(&mut self, change: &RowChange, transaction: u16) -> bool {
        match (&change.before, change.after()) {
            (None, None) => return false,
            (Some(before), None) => self.deleted.push(Some(before)),
            (None, Some(_)) => self.old_values.push(None),
            (Some(before), Some(after)) => {
                for (position, (old, new)) in (0..).zip(Values(before).zip(Values(after))) {
                    if !old.is_identical(&new) {
                        [Value::Int(position), old].iter().for_each(|value| value.write(&mut self.old_values.data));
                    }
                }
                self.old_values.end_row();
                self.has_updates = true;
            }
        }
        change.after().inspect(|after| self.upserts.push(Some(after)));
        self.transactions[usize::from(!change.is_deleted)].extend(transaction.to_le_bytes());
        true
    }
}
