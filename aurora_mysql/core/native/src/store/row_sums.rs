//! Sums of the hashes of a table's values, which each flush advances by the changes of the redo.
//!
//! A merge never changes them, so reading all rows proves the runs against them at any later time. Each column has its own
//! sum, which therefore survives a schema change. The value that an added column has in earlier rows counts as 0.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::definition::Definition;
use super::record::{Record, abridge_encoded};
use crate::runs::sums::{Sum, combine_hashes};
use crate::values::Values;

/// The sums by column id.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct RowSums(Vec<Sum>);

impl RowSums {
    /// Replaces one record of a key by another. Either may be a tombstone or abridged.
    pub fn replace(&mut self, definition: &Definition, key: &[u8], records: [Record; 2], buffers: &mut [Vec<u8>; 2]) {
        let [old_buffer, new_buffer] = buffers;
        let [mut old, mut new] = [(records[0], old_buffer), (records[1], new_buffer)].map(|(record, buffer)| {
            let is_deleted = record.is_deleted();
            Values(if is_deleted {
                &[]
            } else {
                definition.convert_row(record.shape(), record.get_kept_values(), buffer)
            })
        });
        let key_hash = xxh3_64(key);
        for &id in definition.get_column_ids(definition.shape()) {
            let (old, new) = (old.next_encoded(), new.next_encoded());
            if old != new {
                let added = definition.history.get_added_value(id);
                *self.get_mut(id) += hash_value(key_hash, new.or(added)) - hash_value(key_hash, old.or(added));
            }
        }
    }

    pub fn add(&mut self, other: &Self) {
        other.0.iter().enumerate().for_each(|(id, sum)| *self.get_mut(id) += sum);
    }

    /// Compares the sums of the definition's columns.
    pub fn agrees_with(&self, other: &Self, definition: &Definition) -> bool {
        let get = |sums: &Self, id: usize| sums.0.get(id).copied().unwrap_or_default();
        definition.get_column_ids(definition.shape()).iter().all(|&id| get(self, id) == get(other, id))
    }

    #[inline]
    fn get_mut(&mut self, id: usize) -> &mut Sum {
        if id >= self.0.len() {
            self.0.resize(id + 1, Sum::default());
        }
        &mut self.0[id]
    }
}

#[inline(always)]
fn hash_value(key_hash: u64, value: Option<&[u8]>) -> Sum {
    let Some(value) = value else { return Sum::default() };
    combine_hashes(key_hash, xxh3_64(&abridge_encoded(value)))
}
